//! The executors of a run as the scheduler sees them: the leases and the speed of each, and the peers that get no more
//! tests.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flotilla_execution::executor::ExecutorId;
use flotilla_messages::Place;

use super::leases::{Company, Leases};
use super::table::Constraint;

/// All executors that have joined and are not lost.
#[derive(Default)]
pub(super) struct Executors {
    /// Each executor at its number. Numbers are given out in order, one for each dial.
    by_number: Vec<Option<Box<Executor>>>,
    joined: BTreeSet<ExecutorId>,
    /// The executors that this machine has or had.
    local: Vec<ExecutorId>,
    quarantined: BTreeSet<String>,
}

impl Executors {
    /// Adds an executor, unless it has already joined.
    pub(super) fn join(&mut self, id: ExecutorId, executor: Executor) {
        if self.joined.insert(id) {
            if executor.is_local() {
                self.local.push(id);
            }
            let at = id.0 as usize;
            self.by_number
                .resize_with(self.by_number.len().max(at + 1), || None);
            self.by_number[at] = Some(Box::new(executor));
        }
    }

    pub(super) fn remove(&mut self, id: ExecutorId) -> Option<Executor> {
        self.joined.remove(&id);
        Some(*self.by_number.get_mut(id.0 as usize)?.take()?)
    }

    pub(super) fn get(&self, id: ExecutorId) -> Option<&Executor> {
        self.by_number.get(id.0 as usize)?.as_deref()
    }

    pub(super) fn get_mut(&mut self, id: ExecutorId) -> Option<&mut Executor> {
        self.by_number.get_mut(id.0 as usize)?.as_deref_mut()
    }

    /// Returns all executors in the order of their numbers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ExecutorId, &Executor)> {
        self.joined
            .iter()
            .filter_map(|&id| Some((id, self.get(id)?)))
    }

    /// Returns the executors of this machine.
    pub(super) fn local(&self) -> impl Iterator<Item = &Executor> {
        self.local.iter().filter_map(|&id| self.get(id))
    }

    /// Whether this is an executor of this machine.
    pub(super) fn is_local(&self, id: ExecutorId) -> bool {
        self.local.contains(&id)
    }

    pub(super) fn len(&self) -> usize {
        self.joined.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.joined.is_empty()
    }

    /// Returns where an executor runs its tests; this machine if the executor is lost.
    pub(super) fn place(&self, id: ExecutorId) -> Place {
        self.get(id)
            .map_or(Place::Local, |executor| executor.place.clone())
    }

    /// Whether this machine runs tests: it has an executor with credit.
    pub(super) fn has_local(&self) -> bool {
        self.local().any(|executor| executor.credit > 0)
    }

    /// Whether this machine runs tests, and can run the build of those with this constraint.
    pub(super) fn runs_locally(&self, constraint: Constraint) -> bool {
        self.local()
            .any(|executor| executor.credit > 0 && executor.fits(constraint))
    }

    /// Returns the executors that run tests: the peers, and this machine unless it has no slots.
    pub(super) fn working(&self) -> impl Iterator<Item = &Executor> {
        self.iter()
            .map(|(_, executor)| executor)
            .filter(|executor| !executor.is_local() || executor.credit > 0)
    }

    /// Whether no executor can run the build of tests with this constraint.
    pub(super) fn none_fits(&self, constraint: Constraint) -> bool {
        !self.working().any(|executor| executor.fits(constraint))
    }

    /// Returns the executors of a peer: more than one if it left and joined again before its loss was noticed.
    pub(super) fn belonging_to(&self, peer: &str) -> Vec<ExecutorId> {
        self.iter()
            .filter(|(_, executor)| executor.is_peer(peer))
            .map(|(id, _)| id)
            .collect()
    }

    /// Sets for all executors of a peer whether its results are in doubt.
    pub(super) fn set_in_doubt(&mut self, peer: &str, in_doubt: bool) {
        for executor in self
            .by_number
            .iter_mut()
            .flatten()
            .filter(|executor| executor.is_peer(peer))
        {
            executor.in_doubt = in_doubt;
        }
    }

    /// Excludes a peer from further tests in this run. Returns whether it was not excluded before.
    pub(super) fn quarantine(&mut self, peer: &str) -> bool {
        self.quarantined.insert(peer.to_owned())
    }

    /// Whether this place is a peer that gets no more tests.
    pub(super) fn is_quarantined(&self, place: &Place) -> bool {
        matches!(place, Place::Peer(peer) if self.quarantined.contains(peer))
    }

    /// Returns how fast peers are: the number of tests that each finishes while one slot of this machine finishes
    /// 1000. Leaves out peers that have run too little; empty if this machine has run too little to compare with.
    pub(super) fn rates(&self, now: Instant) -> Vec<(ExecutorId, u32)> {
        let here = self.local().next();
        let Some(slot) = here.and_then(|here| Some(here.measured(now)? / here.slots() as f64))
        else {
            return Vec::new();
        };
        let rate = |(id, executor): (ExecutorId, &Executor)| {
            let rate = executor.measured(now)?;
            Some((id, (1000.0 * rate / slot).clamp(1.0, 1e9) as u32))
        };
        self.iter()
            .filter(|(_, executor)| !executor.is_local())
            .filter_map(rate)
            .collect()
    }
}

/// The speed of an executor is known after this many typical tests in at least this many busy seconds.
const MEASURED_WORK: f64 = 20.0;
const MEASURED_TIME: f64 = 0.2;
/// After this many busy seconds, earlier measurements count half.
const HALF_LIFE: f64 = 8.0;

/// An executor that has joined the run.
pub(super) struct Executor {
    pub(super) place: Place,
    pub(super) credit: usize,
    pub(super) max_heavy: usize,
    /// The builds that it cannot run.
    pub(super) lacks: Vec<u32>,
    /// True if the executor has been silent for some seconds.
    pub(super) suspected: bool,
    /// True if too many of its unexpected results are unconfirmed.
    pub(super) in_doubt: bool,
    /// True while the executor has a suspect or a test that must run alone, and so gets nothing else.
    pub(super) isolated: bool,
    /// Number of leases that it has not answered.
    pub(super) leased: usize,
    /// Number of these leases that are of heavy tests.
    pub(super) heavy: usize,
    /// Number of these leases that are of serial tests.
    serial: usize,
    /// True if the executor gives each serial test a network namespace.
    pub(super) isolates_serial: bool,
    /// Number of tests that it has started.
    started: u64,
    /// Number of these leases that are withdrawn.
    pub(super) withdrawn: usize,
    /// Number of these leases whose tests have started.
    running: usize,
    /// The most tests that ran at a time, in the current window of answers and in the one before.
    peak_running: usize,
    last_peak: usize,
    /// Number of answers in the current window that came while more leases waited at the executor.
    answers_in_window: usize,
    /// Number of all answers.
    answered: usize,
    /// Number of consecutive leases that ended as unable.
    pub(super) executor_errors: u32,
    /// The work that it has done, in typical tests, and the seconds that it was busy.
    work: f64,
    busy: f64,
    busy_since: Option<Instant>,
    /// The executor's speed in earlier runs: the number of tests that it finished while one slot of this machine finished one.
    pub(super) rated: Option<f64>,
    /// The number of its slots, if it has reported them.
    reported_slots: Option<usize>,
    /// The number of its slots, as reported, or guessed from its first credit.
    guessed_slots: usize,
}

impl Executor {
    pub(super) fn new(place: Place, credit: usize, slots: Option<usize>, max_heavy: usize) -> Self {
        Self {
            place,
            credit,
            max_heavy: max_heavy.max(1),
            lacks: Vec::new(),
            suspected: false,
            in_doubt: false,
            isolated: false,
            leased: 0,
            heavy: 0,
            serial: 0,
            isolates_serial: false,
            started: 0,
            withdrawn: 0,
            running: 0,
            peak_running: 0,
            last_peak: 0,
            answers_in_window: 0,
            answered: 0,
            executor_errors: 0,
            work: 0.0,
            busy: 0.0,
            busy_since: None,
            rated: None,
            reported_slots: slots,
            guessed_slots: slots.unwrap_or(credit / 3).max(1),
        }
    }

    pub(super) fn is_local(&self) -> bool {
        self.place == Place::Local
    }

    /// Whether this is an executor of this peer.
    fn is_peer(&self, name: &str) -> bool {
        matches!(&self.place, Place::Peer(peer) if peer == name)
    }

    /// Whether the run can use the executor at the moment: it has credit, and is neither suspected nor in doubt.
    pub(super) fn is_usable(&self) -> bool {
        !self.suspected && !self.in_doubt && self.credit > 0
    }

    /// Whether the executor may get a confirmation now.
    pub(super) fn has_room(&self) -> bool {
        !self.suspected && !self.isolated && self.leased < self.credit
    }

    /// Whether the executor may get any lease now.
    pub(super) fn has_credit(&self) -> bool {
        self.has_room() && !self.in_doubt
    }

    /// Whether the executor may get a test with this constraint now, besides what is leased. A lease counts until it is answered, as
    /// its test may be running.
    pub(super) fn may_have(&self, constraint: Constraint, leases: &Leases) -> bool {
        (!constraint.heavy || self.heavy < self.max_heavy)
            && (!constraint.serial || self.serial == 0 || self.isolates_serial)
            && constraint.group.is_none_or(|group| leases.is_free(group))
            && self.fits(constraint)
    }

    /// Whether the executor can run the build of a test with this constraint.
    pub(super) fn fits(&self, constraint: Constraint) -> bool {
        constraint
            .build
            .is_none_or(|build| !self.lacks.contains(&build))
    }

    /// Whether the executor could start a test at once.
    pub(super) fn is_idle(&self) -> bool {
        self.has_credit() && self.live() < self.slots()
    }

    /// Returns how many tests must end in a slot before one more lease starts there; 0 if a slot is free. This assumes the most
    /// slots that the executor may have, since those that get no tests are never seen.
    pub(super) fn rounds_ahead(&self) -> usize {
        let most_slots = self.reported_slots.unwrap_or(self.credit);
        self.live() / most_slots.max(self.slots())
    }

    /// Returns the number of leases whose results count.
    pub(super) fn live(&self) -> usize {
        self.leased.saturating_sub(self.withdrawn)
    }

    /// Returns how many tests the executor runs at a time: the most that were seen running lately and, until enough answers have
    /// come, at least a guess. The number of its slots is no more than that: its owner and other clients may take slots
    /// away and give them back.
    pub(super) fn slots(&self) -> usize {
        // Credit grows when tests are short; the number of slots does not.
        let guessed_slots = self.guessed_slots.min((self.credit / 3).max(1));
        let seen = self.peak_running.max(self.last_peak);
        let slots = if self.answered < 2 * guessed_slots {
            guessed_slots.max(seen)
        } else {
            seen
        };
        slots.clamp(1, self.credit.max(1))
    }

    /// Counts a new lease.
    pub(super) fn count_lease(&mut self, now: Instant, constraint: Constraint) {
        self.leased += 1;
        self.heavy += usize::from(constraint.heavy);
        self.serial += usize::from(constraint.serial);
        self.busy_since.get_or_insert(now);
    }

    /// Counts a test that starts. Returns what [`Self::had_company`] needs when it has ended.
    pub(super) fn count_start(&mut self) -> Company {
        self.running += 1;
        self.started += 1;
        self.peak_running = self.peak_running.max(self.running);
        if self.running > 1 {
            Company::Others
        } else {
            Company::NoneAt(self.started)
        }
    }

    /// Whether other tests ran at any time beside one that has just ended.
    pub(super) fn had_company(&self, at_start: Company) -> bool {
        at_start != Company::NoneAt(self.started)
    }

    /// Counts an answered lease.
    pub(super) fn count_answer(&mut self, now: Instant, answered: Answered) {
        let Answered {
            constraint,
            started,
            withdrawn,
            work,
        } = answered;
        let more_waited = self.live() > self.running;
        self.leased = self.leased.saturating_sub(1);
        self.heavy = self.heavy.saturating_sub(usize::from(constraint.heavy));
        self.serial = self.serial.saturating_sub(usize::from(constraint.serial));
        self.running = self.running.saturating_sub(usize::from(started));
        self.withdrawn = self.withdrawn.saturating_sub(usize::from(withdrawn));
        self.isolated &= self.leased > 0;
        self.answered += 1;
        // The number of slots is read from the peak of running tests. A peak is forgotten after two windows of answers, so
        // that slots which were taken away are noticed. Only answers that came while more leases waited fill a window:
        // otherwise the executor did not run as many tests as it could.
        self.answers_in_window += usize::from(more_waited);
        if self.answers_in_window >= 2 * self.peak_running.max(4) {
            self.last_peak = self.peak_running;
            self.peak_running = self.running;
            self.answers_in_window = 0;
        }
        // The speed is the work done per busy second. Halving both keeps their ratio, and gives new answers more weight.
        self.work += work.unwrap_or_default();
        self.busy = self.busy_until(now);
        self.busy_since = (self.leased > 0).then_some(now);
        if self.busy > HALF_LIFE {
            self.busy /= 2.0;
            self.work /= 2.0;
        }
    }

    fn busy_until(&self, now: Instant) -> f64 {
        let going_on = self
            .busy_since
            .map_or(Duration::ZERO, |since| now.saturating_duration_since(since));
        self.busy + going_on.as_secs_f64()
    }

    /// Returns the executor's rate in typical tests per second, where such a test takes `typical` seconds on average. At first
    /// this is a guess from that average and its slots, or from its speed in earlier runs, which has the same weight.
    /// Later it approaches the measured rate, which includes the network and other work on its machine.
    pub(super) fn rate(&self, now: Instant, typical: f64) -> f64 {
        let slots = self.slots() as f64;
        // However busy a machine was, a factor of more than 32 is not credible.
        let first = self
            .rated
            .map_or(slots, |rated| rated.clamp(slots / 32.0, slots * 32.0));
        (self.work + first) / (self.busy_until(now) + typical.max(1e-3))
    }

    /// Returns the measured rate in typical tests per second, if it has done enough to measure it.
    fn measured(&self, now: Instant) -> Option<f64> {
        let busy = self.busy_until(now);
        (self.work >= MEASURED_WORK && busy >= MEASURED_TIME).then(|| self.work / busy)
    }

    /// Returns the seconds until it could start one more test, at this rate.
    pub(super) fn wait(&self, rate: f64) -> f64 {
        let ahead = self.live().saturating_sub(self.slots());
        ahead as f64 / rate
    }
}

/// The properties of an answered lease. `work`: its expected duration as a multiple of a typical one, if it ran to its
/// end.
pub(super) struct Answered {
    pub(super) constraint: Constraint,
    pub(super) started: bool,
    pub(super) withdrawn: bool,
    pub(super) work: Option<f64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREE: Constraint = Constraint {
        build: None,
        heavy: false,
        serial: false,
        group: None,
    };
    const RAN: Answered = Answered {
        constraint: FREE,
        started: true,
        withdrawn: false,
        work: Some(1.0),
    };

    #[test]
    fn slots_are_guessed_and_then_seen() {
        let now = Instant::now();
        let mut executor = Executor::new(Place::Local, 9, None, 1);
        assert_eq!(executor.slots(), 3);
        for _ in 0..6 {
            executor.count_lease(now, FREE);
            executor.count_start();
            executor.count_answer(now, RAN);
        }
        assert_eq!(executor.slots(), 1);
    }

    #[test]
    fn slots_that_the_owner_takes_and_gives_back_are_seen() {
        let now = Instant::now();
        let mut executor = Executor::new(Place::Local, 12, None, 1);
        for _ in 0..12 {
            executor.count_lease(now, FREE);
        }
        for slots in [4, 1, 6] {
            for _ in 0..30 {
                while executor.running < slots {
                    executor.count_start();
                }
                executor.count_answer(now, RAN);
                executor.count_lease(now, FREE);
            }
            assert_eq!(executor.slots(), slots);
        }
    }

    #[test]
    fn a_longer_queue_does_not_mean_more_slots() {
        let now = Instant::now();
        let mut executor = Executor::new(Place::Local, 10, None, 1);
        executor.credit = 400;
        assert_eq!(executor.slots(), 3);
        executor.credit = 3;
        assert_eq!(executor.slots(), 1);
        assert!(executor.measured(now).is_none());
    }

    #[test]
    fn what_earlier_runs_have_shown_is_where_the_rate_begins() {
        let begun = Instant::now();
        let mut executor = Executor::new(Place::Local, 9, None, 1);
        executor.rated = Some(0.75);
        assert!(
            (executor.rate(begun, 0.1) - 7.5).abs() < 1e-9,
            "a quarter of its three slots"
        );
        executor.rated = Some(0.0001);
        assert!(executor.rate(begun, 0.1) > 0.9, "no rate is hopeless");
        for i in 1..=100_u64 {
            executor.count_lease(begun + Duration::from_millis(100 * (i - 1)), FREE);
            executor.count_start();
            executor.count_answer(begun + Duration::from_millis(100 * i), RAN);
        }
        let now = begun + Duration::from_secs(10);
        assert!(
            (executor.rate(now, 0.1) - 10.0).abs() < 0.3,
            "{}",
            executor.rate(now, 0.1)
        );
        assert!((executor.measured(now).unwrap() - 10.0).abs() < 1e-6);
    }

    #[test]
    fn the_rate_approaches_what_is_done() {
        let begun = Instant::now();
        let mut executor = Executor::new(Place::Local, 9, None, 1);
        assert!((executor.rate(begun, 0.1) - 30.0).abs() < 1e-9);
        for i in 1..=1000_u64 {
            executor.count_lease(begun + Duration::from_millis(50 * (i - 1)), FREE);
            executor.count_start();
            executor.count_answer(begun + Duration::from_millis(50 * i), RAN);
        }
        let now = begun + Duration::from_secs(50);
        assert!(
            (executor.rate(now, 0.1) - 20.0).abs() < 0.5,
            "{}",
            executor.rate(now, 0.1)
        );
    }
}
