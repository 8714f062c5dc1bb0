//! The slot scheduler: decides which lease of which job starts next. A pure state machine (no
//! clock, links or actors).
//!
//! Jobs share the slots that local runs have not claimed, which may be none. One extra slot is for
//! leases that no other machine can run.
//!
//! A free slot goes to the job that holds the fewest. Ties are broken round-robin, in turns
//! measured by the slot time that each job has consumed, so that long tests gain no advantage.
//! Within a turn, the job with the least remaining time goes first. A running test is never
//! preempted.
//!
//! A job that has the machine to itself may queue leases in its job process, because short tests
//! must cross the pipes in batches. That queue is reclaimed as soon as anyone else needs a slot.
//!
//! # Rules and limits
//!
//! The *owner* starts runs on this machine, and *guests* are runs from other machines. A peer is
//! *full* if its owner has reserved all of its slots. A *repeat* runs a failed test again on the
//! same peer, as part of a cross-check.
//!
//! - **An owner's run reserves the slots that it can use.** It reserves `-j` slots until all tests
//!   are listed, and then one per running or queued local test, up to `-j`. Guests share the
//!   remaining slots, if any. A guest that has local slots of its own doesn't send its files to a
//!   full peer until that peer has a free slot.
//! - **Repeats share one extra slot per machine.** Only the peer that reported a failure can repeat
//!   the test, so without the extra slot, a guest would wait for the owner's whole run. Repeats
//!   still obey HEAVY limits, groups and draining. A retry that can only run on full peers also
//!   uses the extra slot.
//! - **The owner's HEAVY tests don't wait for guests' HEAVY tests**, but guests' HEAVY tests wait
//!   for the owner's. An owner's HEAVY test may therefore start while a guest's is running. If
//!   memory runs out, the kernel kills the guest's test first.
//! - A run with `--local-jobs 0` waits while all peers are full. If only full peers could
//!   cross-check a failure, the failure is accepted unchecked, and the run prints a notice. A
//!   failure from a peer that has not passed any test still waits for its check.
//! - A full peer runs one repeat at a time. If many of a guest's tests have failed only on that
//!   peer when its owner starts a run, each test delays the guest by up to two repeats. This
//!   exceeds the overhead limit in docs/design/cross-checks.md.
//! - A repeat may also wait for other guests' repeats, or for another suite's setup on the peer. A
//!   HEAVY repeat waits for a gap between the owner's HEAVY tests, which may never come if the
//!   owner has two runs.
//! - A run that is suspended for more than about ten seconds permanently loses its reserved slots.
//! - If guests have no network namespaces, an owner's test waits for a guest's running test of the
//!   same group.
//! - A test that starts its own session, as a test with a terminal does, leaves the job's autogroup
//!   (see sched(7)), and so escapes that autogroup's lower priority.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::time::{Duration, Instant};

use flotilla_messages::TestCase;
use flotilla_messages::port::local::ConcurrencyLimits;
use flotilla_messages::port::work::SlotShare;
use flotilla_net::link::LinkId;

use super::credit::min_credit;

/// The queue length for an uncontended job, as a multiple of a local pool's queue, if the credit
/// allows.
const UNCONTENDED_QUEUE_FACTOR: usize = 5;
/// The slot time that a job may use per turn. Any excess is charged to its next turns.
const TURN: Duration = Duration::from_millis(100);

/// An update from a session about its job. Leases are identified by the client's numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobUpdate {
    /// The job will not be prepared until it is told of a [`SlotShare`] with a slot.
    Deferred,
    /// The job is ready for tests; its run has about this many.
    Ready(u64),
    /// A lease has arrived.
    Waits(u64, LeaseRequirements),
    /// A lease was reclaimed from the job process, and is waiting again.
    Reclaimed(u64),
    /// A lease has ended, whether it ran or not.
    Ended(u64),
}

/// What a lease needs in order to start. By default, that is just a slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseRequirements {
    /// The tests that it must not overlap with.
    exclusion: Option<ConcurrencyLimits>,
    /// Whether no other machine can run it, so that it may use the extra slot.
    this_machine: bool,
}

impl LeaseRequirements {
    /// Returns the needs of a case, in a run that allows `max_heavy` HEAVY tests at a time.
    pub fn of(case: &TestCase, max_heavy: u16) -> Self {
        let exclusion = if case.retires_engines {
            None
        } else {
            ConcurrencyLimits::from_case(case, max_heavy, false)
        };
        Self {
            exclusion,
            this_machine: case.uses_extra_slot || case.retires_engines,
        }
    }
}

/// A scheduling decision for a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotDecision {
    /// Pass this lease to the job process.
    Start(u64),
    /// Reclaim the leases that are queued in the job process.
    Reclaim,
    /// How the machine is now shared.
    Share(SlotShare),
}

/// An input to [`SlotScheduler`].
#[derive(Debug)]
pub enum Input {
    /// An update from the session on this link.
    Job(LinkId, JobUpdate),
    /// No process of this job is left.
    JobEnded(LinkId),
    /// The number of slots that local runners have claimed.
    Claimed(u16),
    /// All tests of the local runner on this link that hold a permit or are waiting for one.
    Local(LinkId, Vec<(u64, ConcurrencyLimits)>),
}

/// The slots of this machine, and the jobs that are ready for tests.
#[derive(Debug, Default)]
pub struct SlotScheduler {
    slots: u16,
    claimed: u16,
    /// Whether each job has a network namespace. If so, its groups and serial tests cannot conflict
    /// with other jobs.
    isolated: bool,
    jobs: BTreeMap<LinkId, JobState>,
    /// The jobs that are [deferred](JobUpdate::Deferred).
    deferred: BTreeSet<LinkId>,
    permit_queue: PermitQueue,
    /// The lease that occupies the extra slot.
    extra: Option<(LinkId, u64)>,
    /// The number of the current turn.
    turn: u32,
    /// The time up to which running tests have been accounted for.
    accounted_until: Option<Instant>,
}

/// A job that is ready for tests.
#[derive(Debug, Default)]
struct JobState {
    /// Leases that have not been passed to the job process, in the order in which they should start.
    waiting: VecDeque<(u64, LeaseRequirements)>,
    /// Leases that were passed to the job process.
    held: BTreeMap<u64, LeaseRequirements>,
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
    /// Queues a lease. Those with special needs go first, because other tests wait for them.
    fn enqueue(&mut self, lease: u64, needs: LeaseRequirements) {
        let position = if needs == LeaseRequirements::default() {
            self.waiting.len()
        } else {
            self.special().count()
        };
        self.waiting.insert(position, (lease, needs));
    }

    /// Returns the needs of the waiting leases that have any.
    fn special(&self) -> impl Iterator<Item = &LeaseRequirements> {
        let all = self.waiting.iter().map(|(_, needs)| needs);
        all.take_while(|needs| **needs != LeaseRequirements::default())
    }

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

impl SlotScheduler {
    /// Creates the scheduler for a machine with this many slots. `isolated` is whether each job has
    /// its own network namespace.
    pub fn new(slots: u16, isolated: bool) -> Self {
        Self {
            slots: slots.max(1),
            isolated,
            ..Self::default()
        }
    }

    /// Returns how the machine is shared.
    pub fn share(&self) -> SlotShare {
        SlotShare {
            clients: u16::try_from(self.jobs.len()).unwrap_or(u16::MAX),
            slots: self.slots.saturating_sub(self.claimed),
            local_run: self.claimed > 0,
        }
    }

    /// Returns the tests of a local runner that may run.
    pub fn permits(&self, link: LinkId) -> Vec<u64> {
        self.permit_queue.granted(SlotUser::Local(link))
    }

    /// Handles one input and appends the resulting decisions to `effects`, in order.
    pub fn handle(
        &mut self,
        now: Instant,
        input: Input,
        effects: &mut Vec<(LinkId, SlotDecision)>,
    ) {
        self.count_time(now);
        let before = self.share();
        match input {
            Input::Job(link, JobUpdate::Deferred) => {
                self.deferred.insert(link);
            }
            Input::Job(link, demand) => self.demand(link, demand),
            Input::JobEnded(link) => {
                self.deferred.remove(&link);
                self.jobs.remove(&link);
                self.permit_queue.leave(SlotUser::Client(link), |_| true);
            }
            Input::Claimed(claimed) => self.claimed = claimed,
            Input::Local(link, tests) => {
                let party = SlotUser::Local(link);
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
                    .map(|link| (*link, SlotDecision::Share(share))),
            );
        }
        if share.slots > 0 {
            for link in mem::take(&mut self.deferred) {
                effects.push((link, SlotDecision::Share(share)));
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

    fn demand(&mut self, link: LinkId, demand: JobUpdate) {
        if let JobUpdate::Ready(tests) = demand {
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
        let party = SlotUser::Client(link);
        match demand {
            JobUpdate::Deferred | JobUpdate::Ready(_) => {}
            JobUpdate::Waits(lease, mut needs) => {
                if self.isolated
                    && let Some(exclusion) = &mut needs.exclusion
                {
                    exclusion.group = None;
                    exclusion.serial = false;
                }
                job.enqueue(lease, needs);
            }
            JobUpdate::Reclaimed(lease) => {
                self.permit_queue.leave(party, |test| test == lease);
                if let Some(needs) = job.held.remove(&lease) {
                    job.waiting.insert(job.special().count(), (lease, needs));
                }
            }
            JobUpdate::Ended(lease) => {
                self.permit_queue.leave(party, |test| test == lease);
                if job.held.remove(&lease).is_some() {
                    job.finished_count += 1;
                } else {
                    job.waiting.retain(|(other, _)| *other != lease);
                }
            }
        }
    }

    /// Allocates the free slots.
    fn allot(&mut self, effects: &mut Vec<(LinkId, SlotDecision)>) {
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
                effects.push((*link, SlotDecision::Reclaim));
            }
        }

        if let Some((link, lease)) = self.extra
            && !self
                .jobs
                .get(&link)
                .is_some_and(|job| job.held.contains_key(&lease))
        {
            self.extra = None;
        }
        // Leases that are being reclaimed stay in `held` until they are back, so no slot is
        // allocated twice.
        let held: usize = self.jobs.values().map(|job| job.held.len()).sum();
        for _ in held..max_held + usize::from(self.extra.is_some()) {
            if self.start_next(Slot::Shared, effects).is_none() {
                return;
            }
        }
        if self.extra.is_none() {
            self.extra = self.start_next(Slot::Extra, effects);
        }
    }

    /// Returns the position of a job's first lease that could start in this slot now.
    fn first_startable(&self, job: &JobState, slot: Slot) -> Option<usize> {
        let is_permitted = |needs: &LeaseRequirements| {
            needs
                .exclusion
                .as_ref()
                .is_none_or(|exclusion| self.permit_queue.admits_guest(exclusion))
        };
        match slot {
            Slot::Shared => job
                .waiting
                .iter()
                .position(|(_, needs)| is_permitted(needs)),
            // The job process has no thread left.
            Slot::Extra if job.held.len() >= self.slots.into() => None,
            Slot::Extra => job
                .special()
                .position(|needs| needs.this_machine && is_permitted(needs)),
        }
    }

    /// Gives a slot to the job with the fewest slots, then the earliest turn, then the least time
    /// left. Returns the lease that starts, if any can.
    fn start_next(
        &mut self,
        slot: Slot,
        effects: &mut Vec<(LinkId, SlotDecision)>,
    ) -> Option<(LinkId, u64)> {
        let (link, _, position) = self
            .jobs
            .iter()
            .filter_map(|(link, job)| Some((*link, job, self.first_startable(job, slot)?)))
            .min_by_key(|(_, job, _)| (job.held.len(), job.turn(), job.remaining_micros()))?;
        let job = self.jobs.get_mut(&link)?;
        let (lease, needs) = job.waiting.remove(position)?;
        if let Some(exclusion) = needs.exclusion.clone() {
            self.permit_queue
                .enter(SlotUser::Client(link), lease, exclusion);
        }
        job.held.insert(lease, needs);
        job.has_queue |= job.held.len() > self.slots.into();
        effects.push((link, SlotDecision::Start(lease)));
        self.turn = job.turn();
        // Turns cannot be saved up: a job that was idle must not shut the others out when it
        // returns.
        for job in self.jobs.values_mut() {
            job.virtual_time = job.virtual_time.max(TURN * self.turn);
        }
        Some((link, lease))
    }
}

/// The kinds of slot that a job can get.
#[derive(Clone, Copy)]
enum Slot {
    /// One that local runs have not claimed.
    Shared,
    /// The one for leases that [need this machine](LeaseRequirements::this_machine).
    Extra,
}

/// A run that uses this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SlotUser {
    /// A client, by its link to the Work port.
    Client(LinkId),
    /// A runner on this machine, by its link to the Local port.
    Local(LinkId),
}

#[derive(Debug)]
struct PermitRequest {
    slot_user: SlotUser,
    test: u64,
    exclusion: ConcurrencyLimits,
}

/// Keeps HEAVY tests, serial tests and the tests of a group apart, across all runs that use this
/// machine.
///
/// Such tests stay in a single FIFO queue until they finish, and have their permit once they conflict
/// with none of the tests ahead. A guest's test only enters as it starts: if it waited here for a
/// slot, it could block the very run that has claimed the slots.
#[derive(Debug, Default)]
struct PermitQueue(Vec<PermitRequest>);

impl PermitQueue {
    /// Adds a test, unless it is already queued.
    fn enter(&mut self, slot_user: SlotUser, test: u64, exclusion: ConcurrencyLimits) {
        if !self
            .0
            .iter()
            .any(|entry| entry.slot_user == slot_user && entry.test == test)
        {
            self.0.push(PermitRequest {
                slot_user,
                test,
                exclusion,
            });
        }
    }

    /// Removes a party's finished tests.
    fn leave(&mut self, slot_user: SlotUser, has_ended: impl Fn(u64) -> bool) {
        self.0
            .retain(|entry| entry.slot_user != slot_user || !has_ended(entry.test));
    }

    /// Whether a guest's test would have its permit at once.
    fn admits_guest(&self, exclusion: &ConcurrencyLimits) -> bool {
        !shares_resource(exclusion, &self.0) && is_within_heavy_limit(exclusion, &self.0)
    }

    /// Returns the tests of a local run that have their permits.
    fn granted(&self, slot_user: SlotUser) -> Vec<u64> {
        let mut granted = Vec::new();
        for (position, entry) in self.0.iter().enumerate() {
            let ahead = &self.0[..position];
            // The owner does not wait for guests' HEAVY tests, which the kernel kills first if memory
            // runs out.
            let local = ahead
                .iter()
                .filter(|other| matches!(other.slot_user, SlotUser::Local(_)));
            if entry.slot_user == slot_user
                && !shares_resource(&entry.exclusion, ahead)
                && is_within_heavy_limit(&entry.exclusion, local)
            {
                granted.push(entry.test);
            }
        }
        granted
    }
}

/// Whether one of the other tests is in this test's group, or both are serial.
fn shares_resource(test: &ConcurrencyLimits, others: &[PermitRequest]) -> bool {
    others.iter().any(|PermitRequest { exclusion, .. }| {
        (test.serial && exclusion.serial) || (test.group.is_some() && test.group == exclusion.group)
    })
}

/// Whether a test may run beside the HEAVY ones among `others`. The strictest run's limit applies.
fn is_within_heavy_limit<'a>(
    test: &ConcurrencyLimits,
    others: impl IntoIterator<Item = &'a PermitRequest>,
) -> bool {
    let Some(mut limit) = test.max_heavy else {
        return true;
    };
    let mut count = 1;
    for other_limit in others
        .into_iter()
        .filter_map(|other| other.exclusion.max_heavy)
    {
        limit = limit.min(other_limit);
        count += 1;
    }
    count <= usize::from(limit.max(1))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// A run. Times are in milliseconds.
    #[derive(Clone, Debug, Default)]
    struct Run {
        begins: u64,
        tests: u64,
        length: u64,
        exclusion: Option<ConcurrencyLimits>,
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

    fn needs(exclusion: Option<ConcurrencyLimits>) -> LeaseRequirements {
        LeaseRequirements {
            exclusion,
            this_machine: false,
        }
    }

    fn link(number: usize) -> LinkId {
        LinkId::Accepted(number as u64)
    }

    fn take(slot_scheduler: &mut SlotScheduler, input: Input) -> Vec<SlotDecision> {
        let mut effects = Vec::new();
        slot_scheduler.handle(Instant::now(), input, &mut effects);
        effects
            .into_iter()
            .map(|(_, allotment)| allotment)
            .collect()
    }

    /// Returns the times of the results of each run. Checks at each moment what runs together.
    fn simulate(slots: u16, mut runs: Vec<Run>) -> Vec<Vec<u64>> {
        let mut slot_scheduler = SlotScheduler::new(slots, false);
        let zero = Instant::now();
        let mut next = Some(0);
        while let Some(now) = next {
            let mut demands = VecDeque::new();
            for (number, run) in runs.iter_mut().enumerate() {
                if run.begins == now {
                    demands.push_back((number, JobUpdate::Ready(run.tests)));
                    demands.extend((0..run.tests).map(|lease| {
                        (
                            number,
                            JobUpdate::Waits(lease, needs(run.exclusion.clone())),
                        )
                    }));
                }
                for (lease, _) in run.running.extract_if(.., |(_, end)| *end == now) {
                    run.results.push(now - run.begins);
                    demands.push_back((number, JobUpdate::Ended(lease)));
                }
            }
            while let Some((number, demand)) = demands.pop_front() {
                let mut effects = Vec::new();
                slot_scheduler.handle(
                    zero + Duration::from_millis(now),
                    Input::Job(link(number), demand),
                    &mut effects,
                );
                for (to, allotment) in effects {
                    let to = (0..).find(|number| link(*number) == to).unwrap();
                    match allotment {
                        SlotDecision::Start(lease) => runs[to].queue.push_back(lease),
                        SlotDecision::Reclaim => {
                            demands.extend(
                                runs[to]
                                    .queue
                                    .drain(..)
                                    .map(|lease| (to, JobUpdate::Reclaimed(lease))),
                            );
                        }
                        SlotDecision::Share(_) => {}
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
            Input::Job(link(1), JobUpdate::Waits(0, needs(None))),
        ] {
            let mut slot_scheduler = SlotScheduler::new(2, true);
            (0..2).for_each(|job| {
                drop(take(
                    &mut slot_scheduler,
                    Input::Job(link(job), JobUpdate::Ready(0)),
                ));
            });
            for lease in 0..50 {
                assert_eq!(
                    take(
                        &mut slot_scheduler,
                        Input::Job(link(0), JobUpdate::Waits(lease, needs(None)))
                    ),
                    [SlotDecision::Start(lease)]
                );
            }
            assert_eq!(
                take(&mut slot_scheduler, other).last(),
                Some(&SlotDecision::Reclaim)
            );
        }
    }

    #[test]
    fn a_network_namespace_frees_groups_and_serial_tests_from_the_local_run_but_not_heavy_tests() {
        let group = ConcurrencyLimits {
            group: Some("db".into()),
            ..ConcurrencyLimits::default()
        };
        let heavy = ConcurrencyLimits {
            max_heavy: Some(1),
            ..ConcurrencyLimits::default()
        };
        let serial = ConcurrencyLimits {
            serial: true,
            ..ConcurrencyLimits::default()
        };
        for (exclusion, isolated, waits) in [
            (&group, false, true),
            (&group, true, false),
            (&heavy, true, true),
            (&serial, false, true),
            (&serial, true, false),
        ] {
            let mut slot_scheduler = SlotScheduler::new(2, isolated);
            take(
                &mut slot_scheduler,
                Input::Job(link(0), JobUpdate::Ready(0)),
            );
            take(
                &mut slot_scheduler,
                Input::Local(link(0), vec![(1, exclusion.clone())]),
            );
            let lease = Input::Job(link(0), JobUpdate::Waits(7, needs(Some(exclusion.clone()))));
            assert_eq!(take(&mut slot_scheduler, lease).is_empty(), waits);
            let ended = Input::Local(link(0), Vec::new());
            assert_eq!(
                take(&mut slot_scheduler, ended) == [SlotDecision::Start(7)],
                waits
            );
            take(
                &mut slot_scheduler,
                Input::Local(link(0), vec![(2, exclusion.clone())]),
            );
            let owner_waits = waits && *exclusion != heavy;
            assert_eq!(slot_scheduler.permits(link(0)).is_empty(), owner_waits);
            take(&mut slot_scheduler, Input::JobEnded(link(0)));
            assert_eq!(slot_scheduler.permits(link(0)), [2]);
        }
    }

    /// Returns a machine with two jobs, whose owner has claimed all slots.
    fn full_machine() -> SlotScheduler {
        let mut slot_scheduler = SlotScheduler::new(4, false);
        take(&mut slot_scheduler, Input::Claimed(4));
        for job in 0..2 {
            take(
                &mut slot_scheduler,
                Input::Job(link(job), JobUpdate::Ready(0)),
            );
        }
        slot_scheduler
    }

    fn repeat(job: usize, lease: u64, exclusion: Option<ConcurrencyLimits>) -> Input {
        Input::Job(
            link(job),
            JobUpdate::Waits(
                lease,
                LeaseRequirements {
                    exclusion,
                    this_machine: true,
                },
            ),
        )
    }

    fn serial() -> ConcurrencyLimits {
        ConcurrencyLimits {
            serial: true,
            ..ConcurrencyLimits::default()
        }
    }

    #[test]
    fn a_guests_test_without_a_slot_holds_no_permit() {
        let mut sharing = full_machine();
        let waits = JobUpdate::Waits(7, needs(Some(serial())));
        assert_eq!(take(&mut sharing, Input::Job(link(0), waits)), []);
        take(&mut sharing, Input::Local(link(9), vec![(1, serial())]));
        assert_eq!(sharing.permits(link(9)), [1]);

        take(&mut sharing, Input::Local(link(9), Vec::new()));
        assert!(take(&mut sharing, Input::Claimed(3)).contains(&SlotDecision::Start(7)));
        take(&mut sharing, Input::Claimed(4));
        take(&mut sharing, Input::Local(link(9), vec![(2, serial())]));
        assert!(sharing.permits(link(9)).is_empty());
        take(&mut sharing, Input::Job(link(0), JobUpdate::Reclaimed(7)));
        assert_eq!(sharing.permits(link(9)), [2]);
    }

    #[test]
    fn the_repeats_of_all_jobs_share_one_extra_slot() {
        let mut sharing = full_machine();
        assert_eq!(
            take(&mut sharing, repeat(0, 1, None)),
            [SlotDecision::Start(1)]
        );
        assert_eq!(take(&mut sharing, repeat(0, 2, None)), []);
        assert_eq!(take(&mut sharing, repeat(1, 3, None)), []);
        assert_eq!(
            take(&mut sharing, Input::JobEnded(link(0))).last(),
            Some(&SlotDecision::Start(3))
        );
        assert_eq!(take(&mut sharing, repeat(1, 4, None)), []);
        assert_eq!(
            take(&mut sharing, Input::Job(link(1), JobUpdate::Ended(3))),
            [SlotDecision::Start(4)]
        );
    }

    #[test]
    fn repeats_and_other_local_runs_wait_for_the_owners_permits() {
        let heavy = ConcurrencyLimits {
            max_heavy: Some(1),
            ..ConcurrencyLimits::default()
        };
        for exclusion in [heavy, serial()] {
            let mut sharing = full_machine();
            for run in [8, 9] {
                take(
                    &mut sharing,
                    Input::Local(link(run), vec![(1, exclusion.clone())]),
                );
            }
            assert!(sharing.permits(link(9)).is_empty());
            assert_eq!(take(&mut sharing, repeat(0, 7, Some(exclusion))), []);
            assert_eq!(take(&mut sharing, Input::Local(link(8), Vec::new())), []);
            assert_eq!(
                take(&mut sharing, Input::Local(link(9), Vec::new())),
                [SlotDecision::Start(7)]
            );
        }
    }

    #[test]
    fn warm_engines_are_retired_on_a_full_machine() {
        let case = TestCase {
            retires_engines: true,
            ..TestCase::for_tests("a")
        };
        let waits = JobUpdate::Waits(7, LeaseRequirements::of(&case, 1));
        assert_eq!(
            take(&mut full_machine(), Input::Job(link(0), waits)),
            [SlotDecision::Start(7)]
        );
    }

    fn any_run() -> impl Strategy<Value = Run> {
        let group = prop::sample::select(vec![None, Some("a".to_owned()), Some("b".to_owned())]);
        let exclusion =
            (prop::option::of(1..4_u16), group).prop_map(|(max_heavy, group)| ConcurrencyLimits {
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
