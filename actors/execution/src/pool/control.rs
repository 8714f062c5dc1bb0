//! The state that the pool's threads share with the code that stops them.

use std::collections::{BTreeSet, VecDeque};
use std::ffi::OsString;
use std::io;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flotilla_messages::{CaseId, Cases, ExecSettings, OutputViewer, TestCase, Unrunnable};
use flotilla_os::process::{Launcher, Orphans, PausedProcess, RunId, StopStage, StopSwitch};

use super::baseline::CheckBudget;
use super::client_paths::ClientPaths;
use super::evidence::OomKills;
use super::permits::Permits;
use super::persistent::PersistentProcesses;
use super::prerequisites::Setups;
use super::prerequisites::SmokeTests;
use super::services::Services;
use super::stacks::StackBudget;
use crate::executor::{LeaseId, LeaseResult};

/// Amends the result of a test that has just ended. It may block.
pub type Review = Arc<dyn Fn(CaseId, &mut LeaseResult) + Send + Sync>;

/// The settings that all tests of a run share on this machine.
pub struct Setup {
    /// The run's identity, for the marker of its processes.
    pub run: RunId,
    /// The directory and environment that commands run in.
    pub launcher: Launcher,
    /// The built-in shell's command.
    pub builtin: Vec<OsString>,
    /// How the run executes its tests.
    pub exec: ExecSettings,
    /// Ends orphaned grandchildren, on systems that allow it.
    pub orphans: Option<Orphans>,
    /// The directory of files that are put together for tests; created for the first such file.
    pub scratch: PathBuf,
    /// The client's paths, if the tests are from another machine. A program that this machine lacks is then
    /// [`ExecutorError`](LeaseResult::ExecutorError), not a failure.
    pub client: Option<ClientPaths>,
    /// Gets the reason why an engine cannot run any test. The run should end then.
    pub smoke_test_failed: Arc<dyn Fn(String) + Send + Sync>,
    /// Shows what tests print at once.
    pub viewer: Option<Arc<dyn OutputViewer>>,
    /// The permits from this machine's daemon, if tests need them.
    pub permits: Option<Arc<Permits>>,
    /// Whether serial tests get network namespaces of their own.
    pub isolates_serial: bool,
    /// Sees each result before it is sent.
    pub review: Option<Review>,
}

impl Setup {
    /// Creates the setup of a new run with the default settings, which nobody watches.
    pub fn new(launcher: Launcher, scratch: PathBuf) -> Self {
        Self {
            run: RunId::random(),
            launcher,
            builtin: Vec::new(),
            exec: ExecSettings::default(),
            orphans: None,
            scratch,
            client: None,
            smoke_test_failed: Arc::new(|_| ()),
            viewer: None,
            permits: None,
            isolates_serial: false,
            review: None,
        }
    }
}

/// Shared state of a pool's threads, and the means to stop them from any thread, even after the pool's actor has ended.
pub struct Control {
    pub(super) setup: Setup,
    /// The trials of the run's engines.
    pub(super) smoke_tests: SmokeTests,
    /// The setup commands of the run's tests.
    pub(super) setups: Setups,
    /// The services of the run's tests.
    pub(super) services: Services,
    /// The fork servers of the built-in shell.
    pub(super) servers: PersistentProcesses,
    /// The warm engines.
    pub(super) engines: PersistentProcesses,
    pub(super) oom_kills: OomKills,
    pub(super) stacks: StackBudget,
    pub(super) baseline_checks: CheckBudget,
    /// One stop switch per thread.
    switches: Vec<StopSwitch>,
    state: Mutex<ControlState>,
    idle: Condvar,
    /// Tells that leases were queued.
    arrival: Condvar,
}

#[derive(Default)]
struct ControlState {
    /// The leases that no thread has taken, in the order in which they start. Withdrawn ones are among them, because each
    /// is answered.
    waiting: VecDeque<QueuedTest>,
    /// Leases that no thread has begun and that are not withdrawn.
    queued: BTreeSet<LeaseId>,
    /// Leases that a thread has begun and not ended.
    running: BTreeSet<LeaseId>,
    /// The number of threads that have taken a slot.
    taken_slots: usize,
    /// The stage of a stop of the whole pool; from then on no lease is begun.
    stopped: StopStage,
}

impl Control {
    /// Creates the control of a pool with this number of threads.
    ///
    /// # Errors
    /// No descriptors are left.
    pub fn new(threads: NonZeroUsize, setup: Setup) -> io::Result<Self> {
        let switch = |_| Ok(StopSwitch::new()?.viewed_by(setup.viewer.clone()));
        let switches = (0..threads.get()).map(switch).collect::<io::Result<_>>()?;
        let report = Arc::clone(&setup.smoke_test_failed);
        Ok(Self {
            smoke_tests: SmokeTests::new(setup.exec.smoke_tests.clone(), move |reason| {
                report(reason)
            }),
            stacks: StackBudget::new(setup.exec.stacks),
            baseline_checks: CheckBudget::default(),
            setup,
            setups: Setups::default(),
            services: Services::default(),
            servers: PersistentProcesses::default(),
            engines: PersistentProcesses::default(),
            oom_kills: OomKills::from_now(),
            switches,
            state: Mutex::default(),
            idle: Condvar::new(),
            arrival: Condvar::new(),
        })
    }

    /// Gives the calling thread the number of its slot.
    pub(super) fn next_slot(&self) -> usize {
        let mut state = self.state();
        state.taken_slots += 1;
        state.taken_slots - 1
    }

    /// Returns the switch of a slot.
    pub(super) fn switch(&self, slot: usize) -> Option<&StopSwitch> {
        self.switches.get(slot)
    }

    /// Queues leases for the threads: the urgent ones behind those that are urgent too, the others at the end.
    pub(super) fn enqueue(&self, tests: impl IntoIterator<Item = QueuedTest>) {
        let mut state = self.state();
        for test in tests {
            state.queued.insert(test.lease);
            let mut at = state.waiting.len();
            if test.urgent {
                at = state
                    .waiting
                    .iter()
                    .position(|other| !other.urgent)
                    .unwrap_or(at);
            }
            state.waiting.insert(at, test);
        }
        self.arrival.notify_all();
    }

    /// Blocks until a lease waits for a thread, for at most `patience`; returns whether one does.
    pub(super) fn await_lease(&self, patience: Duration) -> bool {
        let waited = self
            .arrival
            .wait_timeout_while(self.state(), patience, |state| state.queued.is_empty());
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        !state.queued.is_empty()
    }

    /// Takes the next lease for the calling thread.
    pub(super) fn take(&self) -> Option<QueuedTest> {
        self.state().waiting.pop_front()
    }

    /// Begins this lease on the calling thread; false if it has been withdrawn or the pool is being stopped.
    pub(super) fn begin(&self, lease: LeaseId, switch: &StopSwitch) -> bool {
        // The switch first: a withdrawal that no longer finds the lease queued then finds it there.
        let stage = switch.begin(lease);
        let mut state = self.state();
        let wanted = state.queued.remove(&lease)
            && stage == StopStage::Run
            && state.stopped == StopStage::Run;
        if wanted {
            state.running.insert(lease);
        } else {
            switch.end();
        }
        wanted
    }

    /// Ends this lease on the calling thread.
    pub(super) fn end(&self, lease: LeaseId, switch: &StopSwitch) {
        switch.end();
        let mut state = self.state();
        state.running.remove(&lease);
        // A notification costs a system call even if nothing waits for it.
        if state.running.is_empty() {
            self.idle.notify_all();
        }
        drop(state);
        if let Some(orphans) = &self.setup.orphans {
            orphans.test_ended(lease, &|lease| !self.state().running.contains(&lease));
        }
    }

    /// Withdraws leases: queued ones will not be begun, running ones are ended.
    pub fn withdraw(&self, leases: &[LeaseId]) {
        for &lease in leases {
            let queued = self.state().queued.remove(&lease);
            if !queued {
                self.switches.iter().any(|switch| switch.withdraw(lease));
            }
        }
    }

    /// Removes the leases that no thread has taken, and returns them in order. The pool does not answer them.
    pub fn reclaim(&self) -> Vec<LeaseId> {
        let mut state = self.state();
        let leases: Vec<_> = state.waiting.drain(..).map(|test| test.lease).collect();
        for lease in &leases {
            state.queued.remove(lease);
        }
        leases
    }

    /// Ends all running tests; no more are begun.
    pub fn stop(&self, kill: bool) {
        let stage = if kill {
            StopStage::Kill
        } else {
            StopStage::Terminate
        };
        let mut state = self.state();
        state.stopped = state.stopped.max(stage);
        drop(state);
        for switch in &self.switches {
            switch.stop(stage);
        }
    }

    /// Stops all running tests and their clocks until the returned values are dropped. Meanwhile no process is started.
    /// A process that has left its test's group runs on.
    pub fn pause(&self) -> Vec<PausedProcess<'_>> {
        self.switches.iter().map(StopSwitch::pause).collect()
    }

    /// Returns the last part of what each thread's test has printed so far. The test may have ended meanwhile.
    pub fn outputs(&self) -> Vec<(CaseId, Vec<u8>)> {
        self.switches
            .iter()
            .filter_map(|switch| switch.output.look())
            .collect()
    }

    /// Returns the number of running tests.
    pub fn running(&self) -> usize {
        self.state().running.len()
    }

    /// Blocks until no test is running, for at most `patience`; returns whether none is.
    pub fn await_idle(&self, patience: Duration) -> bool {
        let waited = self
            .idle
            .wait_timeout_while(self.state(), patience, |state| !state.running.is_empty());
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.running.is_empty()
    }

    /// Ends resident processes, and those that outlived their tests. Must be called when no test is running. Returns
    /// whether nothing is left.
    pub fn end_orphans(&self) -> bool {
        self.end_persistent_processes();
        self.setup.orphans.as_ref().is_none_or(Orphans::end_all)
    }

    /// Ends the services, and the fork servers and warm engines that run no test.
    pub fn end_persistent_processes(&self) {
        self.services.end();
        self.servers.end();
        self.engines.end();
    }

    fn state(&self) -> MutexGuard<'_, ControlState> {
        flotilla_os::lock(&self.state)
    }
}

/// A lease that waits for a thread.
pub struct QueuedTest {
    /// The lease's number.
    pub lease: LeaseId,
    /// The lease's test.
    pub test: LeasedTest,
    /// True if it starts before those that are not urgent: other tests wait for its end.
    pub urgent: bool,
    /// As [`Lease::alone`](crate::executor::Lease::alone).
    pub alone: bool,
}

/// The test of a lease.
pub enum LeasedTest {
    /// The case is made on the thread that runs the test.
    Id {
        /// The test's number in its run.
        id: CaseId,
        /// The number of the attempt, from 1.
        attempt: u32,
        /// Makes the case.
        cases: Arc<dyn Cases>,
    },
    /// The case came with the lease.
    Case(Box<TestCase>),
}

impl LeasedTest {
    /// Returns the case, which may read files.
    pub(super) fn into_case(self) -> Result<TestCase, Box<Unrunnable>> {
        match self {
            Self::Id { id, attempt, cases } => Ok(TestCase {
                earlier_attempts: attempt.saturating_sub(1),
                ..cases.case(id)?
            }),
            Self::Case(case) => Ok(*case),
        }
    }

    /// Returns a number that names the test when nothing else is known: the lease's number if the case came with its
    /// lease.
    pub(super) fn id(&self, lease: LeaseId) -> CaseId {
        match self {
            Self::Id { id, .. } => *id,
            Self::Case(_) => CaseId(lease.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::TestCase;

    use super::super::LeasedTest;
    use super::*;

    fn control() -> Control {
        let launcher = Launcher::new("/".into(), Vec::new());
        let setup = Setup::new(launcher, PathBuf::new());
        Control::new(NonZeroUsize::MIN, setup).unwrap()
    }

    fn queued(lease: u64, urgent: bool) -> QueuedTest {
        let test = LeasedTest::Case(Box::new(TestCase::for_tests("a")));
        QueuedTest {
            lease: LeaseId(lease),
            test,
            urgent,
            alone: false,
        }
    }

    #[test]
    fn urgent_leases_start_first_and_in_order() {
        let control = control();
        control.enqueue([queued(1, false), queued(2, true), queued(3, false)]);
        control.enqueue([queued(4, true), queued(5, false)]);
        let order: Vec<u64> = std::iter::from_fn(|| control.take())
            .map(|test| test.lease.0)
            .collect();
        assert_eq!(order, [2, 4, 1, 3, 5]);
    }

    #[test]
    fn a_queued_lease_that_is_withdrawn_is_not_begun() {
        let control = control();
        let switch = control.switch(0).unwrap();
        control.enqueue([queued(1, false), queued(2, false)]);
        control.withdraw(&[LeaseId(1)]);
        assert!(!control.begin(LeaseId(1), switch));
        assert!(control.begin(LeaseId(2), switch));
        assert_eq!(control.running(), 1);
        assert!(!control.await_idle(Duration::ZERO));
        control.end(LeaseId(2), switch);
        assert!(control.await_idle(Duration::ZERO));
    }

    #[test]
    fn nothing_begins_after_a_stop() {
        let control = control();
        control.enqueue([queued(1, false)]);
        control.stop(false);
        assert!(!control.begin(LeaseId(1), control.switch(0).unwrap()));
    }

    #[test]
    fn there_is_one_slot_for_each_thread() {
        let control = control();
        assert!(control.switch(control.next_slot()).is_some());
        assert!(control.switch(control.next_slot()).is_none());
    }
}
