//! Decides which lease of which job starts next: a state machine without clock, link or actor.
//!
//! A free job slot goes to the job that has the fewest. Among equals, jobs take turns by the time that their tests have
//! had, so that long tests gain nothing; within a turn, the job that will end first goes first. A running test is never
//! interrupted.
//!
//! A job that has the machine to itself gets a queue in its job process, because short tests must cross the pipes in
//! batches. That queue is recalled as soon as anybody else needs a slot.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::time::{Duration, Instant};

use flotilla_messages::port::local::Exclusion;
use flotilla_messages::port::work::Share;
use flotilla_net::link::LinkId;

use super::pace::least;
use super::permit_line::{Party, PermitLine};

/// How many times a local pool's queue the job process of a lone job gets, if the credit allows.
const POOL_QUEUES: usize = 5;
/// The time in job slots that a job has in one turn. What it takes beyond that counts against its next turns.
const TURN: Duration = Duration::from_millis(100);

/// What a session reports about its job. Leases have the client's numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Demand {
    /// The job is ready for tests; its run has about this many.
    Ready(u64),
    /// A lease has arrived.
    Waits(u64, Option<Exclusion>),
    /// A lease has come back from the job process, and waits again.
    Recalled(u64),
    /// A lease is answered, whether it has run or not.
    Ended(u64),
}

/// What a session is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Allotment {
    /// Pass this lease to the job process.
    Start(u64),
    /// Take back the leases that wait in the job process.
    Recall,
    /// Who uses the machine now.
    Share(Share),
}

/// An input of [`Sharing`].
#[derive(Debug)]
pub enum Input {
    /// A report of the session with this link.
    Job(LinkId, Demand),
    /// No process of this job is left.
    JobEnded(LinkId),
    /// This machine's own user has claimed this many job slots.
    Claimed(u16),
    /// All tests of the local runner with this link that have a permit or wait for one.
    Local(LinkId, Vec<(u64, Exclusion)>),
}

/// The job slots of this machine, and the jobs that are ready for tests.
#[derive(Debug)]
pub struct Sharing {
    slots: u16,
    claimed: u16,
    /// Whether each job has a network namespace. Its groups and serial tests then meet no others.
    isolated: bool,
    jobs: BTreeMap<LinkId, Sharer>,
    line: PermitLine,
    /// The number of the current turn.
    turn: u32,
    /// Until when the time of running tests is counted.
    counted: Option<Instant>,
}

/// A job that is ready for tests.
#[derive(Debug, Default)]
struct Sharer {
    /// Leases that need a permit, and are not in the line for it yet.
    excluding: VecDeque<(u64, Exclusion)>,
    /// Leases that need only a job slot.
    waiting: VecDeque<u64>,
    /// Leases that the job process has.
    held: BTreeSet<u64>,
    /// Whether the job process was given a queue since the last recall.
    has_queue: bool,
    /// How far it has got through the turns.
    position: Duration,
    /// Its time in job slots, the leases that have ended there, and the tests of its whole run.
    spent: Duration,
    ended: u64,
    tests: u64,
}

impl Sharer {
    fn has_work(&self) -> bool {
        !self.waiting.is_empty() || !self.held.is_empty()
    }

    fn turn(&self) -> u32 {
        u32::try_from(self.position.as_nanos() / TURN.as_nanos()).unwrap_or(u32::MAX)
    }

    /// Returns the microseconds that the rest of its run would take; 0 before its first result.
    fn rest(&self) -> u128 {
        let mean = self
            .spent
            .as_micros()
            .checked_div(self.ended.into())
            .unwrap_or(0);
        mean.saturating_mul(
            self.tests
                .saturating_sub(self.ended)
                .max(self.waiting.len() as u64)
                .into(),
        )
    }
}

impl Sharing {
    /// Creates the state of a machine with this many job slots. `isolated`: each job has a network namespace.
    pub fn new(slots: u16, isolated: bool) -> Self {
        let (jobs, line) = Default::default();
        Self {
            slots: slots.max(1),
            claimed: 0,
            isolated,
            jobs,
            line,
            turn: 0,
            counted: None,
        }
    }

    /// Returns who uses the machine. Clients keep one slot, since they would otherwise wait for a whole local run.
    pub fn share(&self) -> Share {
        Share {
            clients: u16::try_from(self.jobs.len()).unwrap_or(u16::MAX),
            slots: self.slots.saturating_sub(self.claimed).max(1),
            local_run: self.claimed > 0,
        }
    }

    /// Returns the tests of a local runner that may run.
    pub fn permits(&self, link: LinkId) -> Vec<u64> {
        self.line
            .of(Party::Local(link))
            .filter_map(|(test, permitted)| permitted.then_some(test))
            .collect()
    }

    /// Handles one input and appends what sessions must be told, in order.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<(LinkId, Allotment)>) {
        self.count_time(now);
        let before = self.share();
        match input {
            Input::Job(link, demand) => self.demand(link, demand),
            Input::JobEnded(link) => {
                self.jobs.remove(&link);
                self.line.leave(Party::Client(link), |_| true);
            }
            Input::Claimed(claimed) => self.claimed = claimed,
            Input::Local(link, tests) => {
                let party = Party::Local(link);
                self.line.leave(party, |test| {
                    tests.iter().all(|(listed, _)| *listed != test)
                });
                tests
                    .into_iter()
                    .for_each(|(test, exclusion)| self.line.enter(party, test, exclusion));
            }
        }
        let share = self.share();
        if share != before {
            effects.extend(
                self.jobs
                    .keys()
                    .map(|link| (*link, Allotment::Share(share))),
            );
        }
        for (party, lease) in self.line.permit().into_iter().rev() {
            if let Party::Client(link) = party
                && let Some(job) = self.jobs.get_mut(&link)
            {
                // Other tests wait for its end.
                job.waiting.push_front(lease);
            }
        }
        self.allot(effects);
    }

    fn is_contended(&self) -> bool {
        self.jobs.values().filter(|job| job.has_work()).count() > 1
    }

    fn count_time(&mut self, now: Instant) {
        let passed = now.saturating_duration_since(self.counted.replace(now).unwrap_or(now));
        let is_contended = self.is_contended();
        for job in self.jobs.values_mut() {
            let time = passed * job.held.len().min(self.slots.into()) as u32;
            job.spent += time;
            // Time that nobody else wanted is free.
            if is_contended {
                job.position += time;
            }
        }
    }

    fn demand(&mut self, link: LinkId, demand: Demand) {
        if let Demand::Ready(tests) = demand {
            // In the next turn: a stream of new jobs would otherwise keep this one from ending.
            let position = TURN * self.turn.saturating_add(1);
            self.jobs.insert(
                link,
                Sharer {
                    tests,
                    position,
                    ..Sharer::default()
                },
            );
        }
        let Some(job) = self.jobs.get_mut(&link) else {
            return;
        };
        let party = Party::Client(link);
        match demand {
            Demand::Ready(_) => {}
            Demand::Waits(lease, None) => job.waiting.push_back(lease),
            Demand::Waits(lease, Some(mut exclusion)) => {
                exclusion.group.take_if(|_| self.isolated);
                exclusion.serial &= !self.isolated;
                job.excluding.push_back((lease, exclusion));
            }
            Demand::Recalled(lease) => {
                if job.held.remove(&lease) {
                    job.waiting.push_front(lease);
                }
            }
            Demand::Ended(lease) => {
                self.line.leave(party, |test| test == lease);
                if job.held.remove(&lease) {
                    job.ended += 1;
                } else {
                    job.waiting.retain(|other| *other != lease);
                    job.excluding.retain(|(other, _)| *other != lease);
                }
            }
        }
        // No more than could run, so that one client cannot fill the line.
        while self.line.of(party).count() < self.slots.into()
            && let Some((lease, exclusion)) = job.excluding.pop_front()
        {
            self.line.enter(party, lease, exclusion);
        }
    }

    /// Gives out the free job slots.
    fn allot(&mut self, effects: &mut Vec<(LinkId, Allotment)>) {
        let is_alone = self.claimed == 0 && !self.is_contended();
        let most = if is_alone {
            POOL_QUEUES * least(self.slots) as usize
        } else {
            self.share().slots.into()
        };
        for (link, job) in &mut self.jobs {
            if !is_alone && mem::take(&mut job.has_queue) {
                effects.push((*link, Allotment::Recall));
            }
        }
        let held: usize = self.jobs.values().map(|job| job.held.len()).sum();
        for _ in held..most {
            let wanting = self
                .jobs
                .iter_mut()
                .filter(|(_, job)| !job.waiting.is_empty());
            let next = wanting.min_by_key(|(_, job)| (job.held.len(), job.turn(), job.rest()));
            let Some((link, job)) = next else { return };
            let Some(lease) = job.waiting.pop_front() else {
                return;
            };
            job.held.insert(lease);
            job.has_queue |= job.held.len() > self.slots.into();
            effects.push((*link, Allotment::Start(lease)));
            self.turn = job.turn();
            // Turns cannot be saved up.
            self.jobs
                .values_mut()
                .for_each(|job| job.position = job.position.max(TURN * self.turn));
        }
    }
}

#[cfg(test)]
#[path = "sharing_tests.rs"]
mod tests;
