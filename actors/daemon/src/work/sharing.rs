//! The slot scheduler: decides which lease of which job starts next. A pure state machine (no
//! clock, links or actors).
//!
//! A free slot goes to the job that holds the fewest. Ties are broken round-robin, in turns
//! measured by the slot time that each job has consumed, so that long tests gain no advantage.
//! Within a turn, the job with the least remaining time goes first. A running test is never
//! preempted.
//!
//! A job that has the machine to itself may queue leases in its job process, because short tests
//! must cross the pipes in batches. That queue is reclaimed as soon as anyone else needs a slot.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::time::{Duration, Instant};

use flotilla_messages::port::local::Exclusion;
use flotilla_messages::port::work::Share;
use flotilla_net::link::LinkId;

use super::credit::min_credit;

/// The queue length for an uncontended job, as a multiple of a local pool's queue, if the credit
/// allows.
const UNCONTENDED_QUEUE_FACTOR: usize = 5;
/// The slot time that a job may use per turn. Any excess is charged to its next turns.
const TURN: Duration = Duration::from_millis(100);

/// An update from a session about its job. Leases are identified by the client's numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Demand {
    /// The job is ready for tests; its run has about this many.
    Ready(u64),
    /// A lease has arrived.
    Waits(u64, Option<Exclusion>),
    /// A lease was reclaimed from the job process, and is waiting again.
    Reclaimed(u64),
    /// A lease has ended, whether it ran or not.
    Ended(u64),
}

/// A scheduling decision for a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Allotment {
    /// Pass this lease to the job process.
    Start(u64),
    /// Reclaim the leases that are queued in the job process.
    Reclaim,
    /// How the machine is now shared.
    Share(Share),
}

/// An input to [`Sharing`].
#[derive(Debug)]
pub enum Input {
    /// An update from the session on this link.
    Job(LinkId, Demand),
    /// No process of this job is left.
    JobEnded(LinkId),
    /// The number of slots that local runners have claimed.
    Claimed(u16),
    /// All tests of the local runner on this link that hold a permit or are waiting for one.
    Local(LinkId, Vec<(u64, Exclusion)>),
}

/// The slots of this machine, and the jobs that are ready for tests.
#[derive(Debug, Default)]
pub struct Sharing {
    slots: u16,
    claimed: u16,
    /// Whether each job has a network namespace. If so, its groups and serial tests cannot conflict
    /// with other jobs.
    isolated: bool,
    jobs: BTreeMap<LinkId, JobState>,
    permit_queue: PermitQueue,
    /// The number of the current turn.
    turn: u32,
    /// The time up to which running tests have been accounted for.
    accounted_until: Option<Instant>,
}

/// A job that is ready for tests.
#[derive(Debug, Default)]
struct JobState {
    /// Leases that need a permit, and are not queued for it yet.
    needing_permit: VecDeque<(u64, Exclusion)>,
    /// Leases that need only a slot.
    waiting: VecDeque<u64>,
    /// Leases that were passed to the job process.
    held: BTreeSet<u64>,
    /// Whether leases were queued in the job process since the last reclaim.
    has_queue: bool,
    /// The job's virtual time, which determines its turn.
    virtual_time: Duration,
    /// The job's total slot time.
    spent: Duration,
    /// The number of leases that ended after they were passed to the job process.
    finished_count: u64,
    /// The number of tests in the job's run.
    tests: u64,
}

impl JobState {
    fn has_work(&self) -> bool {
        !self.waiting.is_empty() || !self.held.is_empty()
    }

    fn turn(&self) -> u32 {
        u32::try_from(self.virtual_time.as_nanos() / TURN.as_nanos()).unwrap_or(u32::MAX)
    }

    /// Estimates the remaining time of the job's run in microseconds; 0 before its first result.
    fn remaining_micros(&self) -> u128 {
        let mean = self
            .spent
            .as_micros()
            .checked_div(self.finished_count.into())
            .unwrap_or(0);
        mean.saturating_mul(
            self.tests
                .saturating_sub(self.finished_count)
                .max(self.waiting.len() as u64)
                .into(),
        )
    }
}

impl Sharing {
    /// Creates the scheduler for a machine with this many slots. `isolated` is whether each job has
    /// its own network namespace.
    pub fn new(slots: u16, isolated: bool) -> Self {
        Self {
            slots: slots.max(1),
            isolated,
            ..Self::default()
        }
    }

    /// Returns how the machine is shared. Clients always keep one slot, since they would otherwise
    /// wait for a whole local run.
    pub fn share(&self) -> Share {
        Share {
            clients: u16::try_from(self.jobs.len()).unwrap_or(u16::MAX),
            slots: self.slots.saturating_sub(self.claimed).max(1),
            local_run: self.claimed > 0,
        }
    }

    /// Returns the tests of a local runner that may run.
    pub fn permits(&self, link: LinkId) -> Vec<u64> {
        self.permit_queue
            .tests_of(Party::Local(link))
            .filter_map(|(test, permitted)| permitted.then_some(test))
            .collect()
    }

    /// Handles one input and appends the resulting decisions to `effects`, in order.
    pub fn handle(&mut self, now: Instant, input: Input, effects: &mut Vec<(LinkId, Allotment)>) {
        self.count_time(now);
        let before = self.share();
        match input {
            Input::Job(link, demand) => self.demand(link, demand),
            Input::JobEnded(link) => {
                self.jobs.remove(&link);
                self.permit_queue.leave(Party::Client(link), |_| true);
            }
            Input::Claimed(claimed) => self.claimed = claimed,
            Input::Local(link, tests) => {
                let party = Party::Local(link);
                self.permit_queue.leave(party, |test| {
                    tests.iter().all(|(listed, _)| *listed != test)
                });
                for (test, exclusion) in tests {
                    self.permit_queue.enter(party, test, exclusion);
                }
            }
        }
        let share = self.share();
        if share != before {
            log::debug!("{} jobs share {} slots", share.clients, share.slots);
            effects.extend(
                self.jobs
                    .keys()
                    .map(|link| (*link, Allotment::Share(share))),
            );
        }
        for (party, lease) in self.permit_queue.grant_available().into_iter().rev() {
            if let Party::Client(link) = party
                && let Some(job) = self.jobs.get_mut(&link)
            {
                // Run it first, because other tests are waiting for its permit.
                job.waiting.push_front(lease);
            }
        }
        self.allot(effects);
    }

    fn is_contended(&self) -> bool {
        self.jobs.values().filter(|job| job.has_work()).count() > 1
    }

    fn count_time(&mut self, now: Instant) {
        let passed =
            now.saturating_duration_since(self.accounted_until.replace(now).unwrap_or(now));
        let is_contended = self.is_contended();
        for job in self.jobs.values_mut() {
            let time = passed * job.held.len().min(self.slots.into()) as u32;
            job.spent += time;
            // Uncontended time is not charged.
            if is_contended {
                job.virtual_time += time;
            }
        }
    }

    fn demand(&mut self, link: LinkId, demand: Demand) {
        if let Demand::Ready(tests) = demand {
            // Start in the next turn, or a stream of new jobs could prevent the current turn from
            // ever ending.
            let virtual_time = TURN * self.turn.saturating_add(1);
            self.jobs.insert(
                link,
                JobState {
                    tests,
                    virtual_time,
                    ..JobState::default()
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
                if self.isolated {
                    exclusion.group = None;
                    exclusion.serial = false;
                }
                job.needing_permit.push_back((lease, exclusion));
            }
            Demand::Reclaimed(lease) => {
                if job.held.remove(&lease) {
                    job.waiting.push_front(lease);
                }
            }
            Demand::Ended(lease) => {
                self.permit_queue.leave(party, |test| test == lease);
                if job.held.remove(&lease) {
                    job.finished_count += 1;
                } else {
                    job.waiting.retain(|other| *other != lease);
                    job.needing_permit.retain(|(other, _)| *other != lease);
                }
            }
        }
        // Enqueue no more tests than could run, so that one client cannot fill the permit queue.
        while self.permit_queue.tests_of(party).count() < self.slots.into()
            && let Some((lease, exclusion)) = job.needing_permit.pop_front()
        {
            self.permit_queue.enter(party, lease, exclusion);
        }
    }

    /// Allocates the free slots.
    fn allot(&mut self, effects: &mut Vec<(LinkId, Allotment)>) {
        // An uncontended job is given far more leases than there are slots, so that its job process
        // never waits for the next one. That queue is reclaimed as soon as there is contention.
        let is_alone = self.claimed == 0 && !self.is_contended();
        let max_held = if is_alone {
            UNCONTENDED_QUEUE_FACTOR * min_credit(self.slots) as usize
        } else {
            self.share().slots.into()
        };
        for (link, job) in &mut self.jobs {
            if !is_alone && mem::take(&mut job.has_queue) {
                log::debug!("reclaiming the queue of the job on {link:?}");
                effects.push((*link, Allotment::Reclaim));
            }
        }

        // Leases that are being reclaimed stay in `held` until they are back, so no slot is
        // allocated twice. Each free slot goes to the job with the fewest slots, then the earliest
        // turn, then the least time left.
        let held: usize = self.jobs.values().map(|job| job.held.len()).sum();
        for _ in held..max_held {
            let wanting = self
                .jobs
                .iter_mut()
                .filter(|(_, job)| !job.waiting.is_empty());
            let next =
                wanting.min_by_key(|(_, job)| (job.held.len(), job.turn(), job.remaining_micros()));
            let Some((link, job)) = next else { return };
            let Some(lease) = job.waiting.pop_front() else {
                return;
            };
            job.held.insert(lease);
            job.has_queue |= job.held.len() > self.slots.into();
            effects.push((*link, Allotment::Start(lease)));
            self.turn = job.turn();
            // Turns cannot be saved up: a job that was idle must not shut the others out when it
            // returns.
            for job in self.jobs.values_mut() {
                job.virtual_time = job.virtual_time.max(TURN * self.turn);
            }
        }
    }
}

/// A run that uses this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Party {
    /// A client, by its link to the Work port.
    Client(LinkId),
    /// A runner on this machine, by its link to the Local port.
    Local(LinkId),
}

#[derive(Debug)]
struct PermitRequest {
    party: Party,
    test: u64,
    exclusion: Exclusion,
    permitted: bool,
}

/// Keeps HEAVY tests, serial tests and the tests of a group apart, across all runs that use this
/// machine.
///
/// Such tests stay in a single FIFO queue until they finish. A test is granted its permit once it
/// conflicts with none of the tests ahead of it, so that no test starves.
#[derive(Debug, Default)]
struct PermitQueue(Vec<PermitRequest>);

impl PermitQueue {
    /// Adds a test, unless it is already queued.
    fn enter(&mut self, party: Party, test: u64, exclusion: Exclusion) {
        if self.tests_of(party).all(|(other, _)| other != test) {
            self.0.push(PermitRequest {
                party,
                test,
                exclusion,
                permitted: false,
            });
        }
    }

    /// Removes a party's finished tests.
    fn leave(&mut self, party: Party, has_ended: impl Fn(u64) -> bool) {
        self.0
            .retain(|entry| entry.party != party || !has_ended(entry.test));
    }

    /// Returns the tests of a party, and whether each has its permit.
    fn tests_of(&self, party: Party) -> impl Iterator<Item = (u64, bool)> {
        self.0
            .iter()
            .filter(move |entry| entry.party == party)
            .map(|entry| (entry.test, entry.permitted))
    }

    /// Grants all permits that have become available, and returns the tests that received one.
    fn grant_available(&mut self) -> Vec<(Party, u64)> {
        let mut heavy = 0;
        let mut max_allowed = u16::MAX;
        let mut groups = BTreeSet::new();
        let mut new = Vec::new();
        let mut has_serial = false;
        for PermitRequest {
            party,
            test,
            exclusion,
            permitted,
        } in &mut self.0
        {
            // A test blocks those behind it whether or not it has a permit yet. Otherwise a stream
            // of later tests could starve it.
            let mut is_free = true;
            if let Some(group) = exclusion.group.as_deref() {
                is_free &= groups.insert(group);
            }
            if exclusion.serial {
                is_free &= !has_serial;
                has_serial = true;
            }
            if let Some(allowed) = exclusion.max_heavy {
                // The strictest run's limit applies.
                max_allowed = max_allowed.min(allowed.max(1));
                heavy += 1;
                is_free &= heavy <= usize::from(max_allowed);
            }
            if is_free && !*permitted {
                *permitted = true;
                new.push((*party, *test));
            }
        }
        new
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A run. Times are in milliseconds.
    #[derive(Clone, Debug, Default)]
    struct Run {
        begins: u64,
        tests: u64,
        length: u64,
        exclusion: Option<Exclusion>,
        /// The leases that wait in its job process, and those that run, with their ends.
        queue: VecDeque<u64>,
        running: Vec<(u64, u64)>,
        /// When its results came, from its beginning.
        results: Vec<u64>,
    }

    fn run(begins: u64, tests: u64, length: u64) -> Run {
        Run {
            begins,
            tests,
            length,
            ..Run::default()
        }
    }

    fn link(number: usize) -> LinkId {
        LinkId::Accepted(number as u64)
    }

    fn take(sharing: &mut Sharing, input: Input) -> Vec<Allotment> {
        let mut effects = Vec::new();
        sharing.handle(Instant::now(), input, &mut effects);
        effects
            .into_iter()
            .map(|(_, allotment)| allotment)
            .collect()
    }

    /// Returns the times of the results of each run. Checks at each moment what runs together.
    fn simulate(slots: u16, mut runs: Vec<Run>) -> Vec<Vec<u64>> {
        let mut sharing = Sharing::new(slots, false);
        let zero = Instant::now();
        let mut next = Some(0);
        while let Some(now) = next {
            let mut demands = VecDeque::new();
            for (number, run) in runs.iter_mut().enumerate() {
                if run.begins == now {
                    demands.push_back((number, Demand::Ready(run.tests)));
                    demands.extend(
                        (0..run.tests)
                            .map(|lease| (number, Demand::Waits(lease, run.exclusion.clone()))),
                    );
                }
                for (lease, _) in run.running.extract_if(.., |(_, end)| *end == now) {
                    run.results.push(now - run.begins);
                    demands.push_back((number, Demand::Ended(lease)));
                }
            }
            while let Some((number, demand)) = demands.pop_front() {
                let mut effects = Vec::new();
                sharing.handle(
                    zero + Duration::from_millis(now),
                    Input::Job(link(number), demand),
                    &mut effects,
                );
                for (to, allotment) in effects {
                    let to = (0..).find(|number| link(*number) == to).unwrap();
                    match allotment {
                        Allotment::Start(lease) => runs[to].queue.push_back(lease),
                        Allotment::Reclaim => {
                            demands.extend(
                                runs[to]
                                    .queue
                                    .drain(..)
                                    .map(|lease| (to, Demand::Reclaimed(lease))),
                            );
                        }
                        Allotment::Share(_) => {}
                    }
                }
            }
            for run in &mut runs {
                let count = run.queue.len().min(usize::from(slots) - run.running.len());
                run.running.extend(
                    run.queue
                        .drain(..count)
                        .map(|lease| (lease, now + run.length)),
                );
            }
            check(slots.into(), &runs, now);
            let times = runs
                .iter()
                .flat_map(|run| run.running.iter().map(|(_, end)| *end).chain([run.begins]));
            next = times.filter(|time| *time > now).min();
        }
        assert!(
            runs.iter().all(|run| run.results.len() as u64 == run.tests),
            "each test runs once"
        );
        runs.into_iter().map(|run| run.results).collect()
    }

    fn check(slots: usize, runs: &[Run], now: u64) {
        let running: Vec<_> = runs
            .iter()
            .flat_map(|run| run.running.iter().map(|_| &run.exclusion))
            .collect();
        let waits = |run: &Run| {
            run.begins <= now && run.results.len() + run.running.len() < run.tests as usize
        };
        assert!(running.len() <= slots);
        assert!(
            running.len() == slots || !runs.iter().any(|run| run.exclusion.is_none() && waits(run)),
            "a slot idles"
        );
        let exclusions = || running.iter().copied().flatten();
        let heavy: Vec<_> = exclusions()
            .filter_map(|exclusion| exclusion.max_heavy)
            .collect();
        assert!(heavy.iter().all(|most| heavy.len() <= usize::from(*most)));
        let mut groups = BTreeSet::new();
        assert!(
            exclusions()
                .flat_map(|exclusion| &exclusion.group)
                .all(|group| groups.insert(group))
        );
    }

    /// Regression: it waited for the whole long run.
    #[test]
    fn a_short_run_gets_half_of_the_machine_however_long_the_other_tests_are() {
        for (slots, length) in [(2, 200), (1, 200), (1, 1000), (3, 200)] {
            let results = simulate(slots, vec![run(0, 300, length), run(2050, 30, 100)]);
            let twice_alone = 6000 / u64::from(slots);
            assert!(
                results[1][29].abs_diff(twice_alone) <= 2 * length,
                "{slots}, {length}: {:?}",
                results[1]
            );
        }
    }

    #[test]
    fn more_jobs_than_slots_take_turns() {
        for results in simulate(2, (0..8).map(|number| run(number, 20, 200)).collect()) {
            assert!(results[0] <= 1000 && results[19] >= 14_000, "{results:?}");
        }
    }

    #[test]
    fn the_shorter_job_goes_first_within_a_turn() {
        let results = simulate(1, vec![run(0, 1, 10), run(1, 100, 10), run(1, 5, 10)]);
        assert!(results[2][4] < results[1][1], "{results:?}");
    }

    #[test]
    fn a_stream_of_new_jobs_starves_nobody() {
        let new = (1..100).map(|number| run(number * 100 - 50, 1, 100));
        assert!(simulate(1, [run(0, 5, 100)].into_iter().chain(new).collect())[0][4] < 5000);
    }

    #[test]
    fn a_lone_job_has_a_queue_until_somebody_else_needs_a_slot() {
        for other in [
            Input::Claimed(1),
            Input::Job(link(1), Demand::Waits(0, None)),
        ] {
            let mut sharing = Sharing::new(2, true);
            (0..2)
                .for_each(|job| drop(take(&mut sharing, Input::Job(link(job), Demand::Ready(0)))));
            for lease in 0..50 {
                assert_eq!(
                    take(
                        &mut sharing,
                        Input::Job(link(0), Demand::Waits(lease, None))
                    ),
                    [Allotment::Start(lease)]
                );
            }
            assert_eq!(take(&mut sharing, other).last(), Some(&Allotment::Reclaim));
        }
    }

    #[test]
    fn a_network_namespace_frees_groups_and_serial_tests_from_the_local_run_but_not_heavy_tests() {
        let group = Exclusion {
            group: Some("db".into()),
            ..Exclusion::default()
        };
        let heavy = Exclusion {
            max_heavy: Some(1),
            ..Exclusion::default()
        };
        let serial = Exclusion {
            serial: true,
            ..Exclusion::default()
        };
        for (exclusion, isolated, waits) in [
            (&group, false, true),
            (&group, true, false),
            (&heavy, true, true),
            (&serial, false, true),
            (&serial, true, false),
        ] {
            let mut sharing = Sharing::new(2, isolated);
            take(&mut sharing, Input::Job(link(0), Demand::Ready(0)));
            take(
                &mut sharing,
                Input::Local(link(0), vec![(1, exclusion.clone())]),
            );
            let lease = Input::Job(link(0), Demand::Waits(7, Some(exclusion.clone())));
            assert_eq!(take(&mut sharing, lease).is_empty(), waits);
            let next = Input::Local(link(0), vec![(2, exclusion.clone())]);
            assert_eq!(take(&mut sharing, next) == [Allotment::Start(7)], waits);
            assert_eq!(sharing.permits(link(0)).is_empty(), waits);
            take(&mut sharing, Input::JobEnded(link(0)));
            assert_eq!(sharing.permits(link(0)), [2]);
        }
    }

    fn any_run() -> impl Strategy<Value = Run> {
        let group = prop::sample::select(vec![None, Some("a".to_owned()), Some("b".to_owned())]);
        let exclusion =
            (prop::option::of(1..4_u16), group).prop_map(|(max_heavy, group)| Exclusion {
                max_heavy,
                group,
                serial: false,
            });
        (
            0..900_u64,
            1..15_u64,
            1..300_u64,
            prop::option::of(exclusion),
        )
            .prop_map(|(begins, tests, length, exclusion)| Run {
                exclusion,
                ..run(begins, tests, length)
            })
    }

    proptest! {
        #[test]
        fn all_tests_run_and_never_too_many_together(slots in 1..5_u16, runs in prop::collection::vec(any_run(), 1..6)) {
            simulate(slots, runs);
        }
    }
}
