//! The state that the pool's threads share with the code that stops them.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::num::NonZeroUsize;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flotilla_messages::{Baseline, CaseId, TestCase, TestCaseProvider};
use flotilla_os::process::{OrphanTracker, PausedProcess, StopSwitch, StopUrgency};

use super::budget::UsageBudget;
use super::engine_servers::EngineServers;
use super::evidence::OomKillCounter;
use super::persistent::PersistentProcesses;
use super::prerequisites::{SetupCommands, SmokeTests};
use super::services::ServiceManager;
use super::settings::PoolSettings;
use crate::executor::{Lease, LeaseId, UnjudgedFailure};

/// The shared state of a pool's threads. Can stop them from any thread, even after the pool's actor
/// has stopped.
pub struct SharedPoolState {
    pub(super) pool_settings: PoolSettings,
    /// The smoke tests of the run's engines.
    pub(super) smoke_tests: SmokeTests,
    /// The setup commands of the run's tests.
    pub(super) setup_commands: SetupCommands,
    /// The services of the run's tests.
    pub(super) services: ServiceManager,
    /// The fork servers of the built-in shell.
    pub(super) fork_servers: PersistentProcesses,
    /// The fork servers of other engines.
    pub(super) engine_servers: EngineServers,
    /// The fork servers of V8's unit tests.
    pub(super) unit_test_servers: PersistentProcesses,
    /// The warm engines.
    pub(super) warm_engines: PersistentProcesses,
    pub(super) oom_kills: OomKillCounter,
    /// The remaining number of failures for which this machine collects stacks (`--stacks`).
    pub(super) stack_budget: UsageBudget,
    /// The remaining number of baseline checks. Each runs one passing test on the baseline.
    pub(super) baseline_budget: UsageBudget,
    /// One stop switch per thread.
    switches: Vec<StopSwitch>,
    state: Mutex<ControlState>,
    idle: Condvar,
}

#[derive(Default)]
struct ControlState {
    /// The leases that no thread has taken yet, in start order. Includes withdrawn leases, because
    /// every lease must be answered.
    waiting: VecDeque<QueuedTest>,
    /// Leases that have not been withdrawn, and whose withdrawal would not stop a process: those
    /// that have not started, and those in [`SharedPoolState::defer_withdrawal`].
    queued: BTreeSet<LeaseId>,
    /// Leases that have started but not finished.
    running: BTreeSet<LeaseId>,
    /// The number of threads that have taken a slot.
    taken_slots: usize,
    /// How far a pool-wide stop has escalated. Once stopping, no new lease starts.
    stop_stage: StopUrgency,
}

impl SharedPoolState {
    /// Creates the shared state for a pool with this many threads.
    ///
    /// # Errors
    /// Fails if the process is out of file descriptors.
    pub fn new(threads: NonZeroUsize, pool_settings: PoolSettings) -> io::Result<Self> {
        let switch = |_| Ok(StopSwitch::new()?.viewed_by(pool_settings.viewer.clone()));
        let switches = (0..threads.get()).map(switch).collect::<io::Result<_>>()?;
        Ok(Self {
            smoke_tests: SmokeTests::new(pool_settings.exec.smoke_tests.clone()),
            stack_budget: UsageBudget::new(pool_settings.exec.stacks),
            baseline_budget: UsageBudget::new(Baseline::MAX_CHECKS),
            pool_settings,
            setup_commands: SetupCommands::default(),
            services: ServiceManager::default(),
            fork_servers: PersistentProcesses::default(),
            engine_servers: EngineServers::default(),
            unit_test_servers: PersistentProcesses::default(),
            warm_engines: PersistentProcesses::default(),
            oom_kills: OomKillCounter::from_now(),
            switches,
            state: Mutex::default(),
            idle: Condvar::new(),
        })
    }

    /// Returns the number of threads.
    pub(super) fn slot_count(&self) -> usize {
        self.switches.len()
    }

    /// Assigns the next slot number to the calling thread.
    pub(super) fn claim_slot(&self) -> usize {
        let mut state = self.state();
        state.taken_slots += 1;
        state.taken_slots - 1
    }

    /// Returns a slot's stop switch.
    pub(super) fn switch(&self, slot: usize) -> Option<&StopSwitch> {
        self.switches.get(slot)
    }

    /// Enqueues leases. Urgent ones go ahead of all non-urgent ones; otherwise the order is first
    /// in, first out.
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
    }

    /// Takes the next lease for the calling thread.
    pub(super) fn take(&self) -> Option<QueuedTest> {
        self.state().waiting.pop_front()
    }

    /// Marks the lease as running on the calling thread. Returns false if it was withdrawn or the
    /// pool is stopping.
    pub(super) fn begin(&self, lease: LeaseId, switch: &StopSwitch) -> bool {
        // Register with the switch first, so that a concurrent withdrawal finds the lease either in
        // the queue or on the switch.
        let stage = switch.begin(lease);
        let mut state = self.state();
        let wanted = state.queued.remove(&lease)
            && stage == StopUrgency::Run
            && state.stop_stage == StopUrgency::Run;
        if wanted {
            state.running.insert(lease);
        } else {
            switch.end();
        }
        wanted
    }

    /// Marks the calling thread's lease as finished, and kills its orphans.
    pub(super) fn end(&self, lease: LeaseId, switch: &StopSwitch) {
        switch.end();
        let mut state = self.state();
        state.running.remove(&lease);
        // Only notify when the pool becomes idle, since a notification costs a system call even if
        // no thread is waiting.
        if state.running.is_empty() {
            self.idle.notify_all();
        }
        drop(state);
        if let Some(orphans) = &self.pool_settings.orphans {
            orphans.kill_after_test(lease, &|lease| !self.state().running.contains(&lease));
        }
    }

    /// Withdraws leases: queued ones never start, and running ones are stopped. Returns those whose
    /// tests will never start. The pool still answers them, but only once a thread is free to.
    pub fn withdraw(&self, leases: &[LeaseId]) -> Vec<LeaseId> {
        let mut unstarted = Vec::new();
        for &lease in leases {
            let was_queued = self.state().queued.remove(&lease);
            if was_queued {
                unstarted.push(lease);
            } else {
                self.switches.iter().any(|switch| switch.withdraw(lease));
            }
        }
        unstarted
    }

    /// Runs a step of a lease that only a pool-wide stop may interrupt. Returns `None` if the lease
    /// was withdrawn in the meantime.
    pub(super) fn defer_withdrawal<T>(
        &self,
        lease: LeaseId,
        step: impl FnOnce() -> Option<T>,
    ) -> Option<T> {
        self.state().queued.insert(lease);
        let result = step();
        let is_wanted = self.state().queued.remove(&lease);
        if is_wanted { result } else { None }
    }

    /// Removes the leases that no thread has taken, and returns them in order. The pool does not
    /// answer them.
    pub fn reclaim(&self) -> Vec<LeaseId> {
        let mut state = self.state();
        let leases: Vec<_> = state.waiting.drain(..).map(|test| test.lease).collect();
        for lease in &leases {
            state.queued.remove(lease);
        }
        leases
    }

    /// Stops all running tests and prevents new ones from starting.
    pub fn stop(&self, kill: bool) {
        let stage = if kill {
            StopUrgency::Kill
        } else {
            StopUrgency::Terminate
        };
        let mut state = self.state();
        state.stop_stage = state.stop_stage.max(stage);
        drop(state);
        for switch in &self.switches {
            switch.stop(stage);
        }
    }

    /// Suspends all running tests and their timeouts until the returned guards are dropped. No
    /// process starts in the meantime. A process that has left its test's process group keeps
    /// running.
    pub fn pause(&self) -> Vec<PausedProcess<'_>> {
        self.switches.iter().map(StopSwitch::pause).collect()
    }

    /// Returns the tail of each thread's current test output. The test may have finished since.
    pub fn outputs(&self) -> Vec<(CaseId, Vec<u8>)> {
        self.switches
            .iter()
            .filter_map(|switch| switch.output.latest_tail())
            .collect()
    }

    /// Blocks for up to `timeout` until no test is running. Returns whether the pool is idle.
    pub fn await_idle(&self, timeout: Duration) -> bool {
        let waited = self
            .idle
            .wait_timeout_while(self.state(), timeout, |state| !state.running.is_empty());
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        state.running.is_empty()
    }

    /// Kills persistent processes and any processes that outlived their tests. No test may be
    /// running. Returns whether all of them are gone.
    pub fn end_all_processes(&self) -> bool {
        self.end_persistent_processes();
        self.pool_settings
            .orphans
            .as_ref()
            .is_none_or(OrphanTracker::end_all)
    }

    /// Stops the services, and kills all idle fork servers and warm engines.
    pub fn end_persistent_processes(&self) {
        self.services.stop_all();
        self.fork_servers.kill_all();
        self.engine_servers.processes.kill_all();
        self.unit_test_servers.kill_all();
        self.warm_engines.kill_all();
    }

    fn state(&self) -> MutexGuard<'_, ControlState> {
        flotilla_os::lock(&self.state)
    }
}

/// A lease waiting for a thread.
pub struct QueuedTest {
    /// The lease's ID.
    pub lease: LeaseId,
    /// The lease's test.
    pub test: LeasedTest,
    /// Whether other tests are blocked on this one. If so, it starts before non-urgent leases.
    pub urgent: bool,
    /// See [`Lease::is_solo_rerun`].
    pub is_solo_rerun: bool,
}

/// The test of a lease.
pub enum LeasedTest {
    /// The case is built on the thread that runs the test.
    Id {
        /// The scheduler's lease.
        lease: Lease,
        /// Builds the case.
        cases: Arc<dyn TestCaseProvider>,
    },
    /// The case was sent with the lease.
    Case(Box<TestCase>),
}

impl LeasedTest {
    /// Returns the case. Building it may read files.
    pub(super) fn into_case(self) -> Result<Box<TestCase>, Box<UnjudgedFailure>> {
        match self {
            Self::Id { lease, cases } => lease.make_case(&*cases),
            Self::Case(case) => Ok(case),
        }
    }

    /// Returns an ID that identifies the test when nothing else is known. If the case was sent with
    /// the lease, this is the lease's number.
    pub(super) fn id(&self, lease: LeaseId) -> CaseId {
        match self {
            Self::Id { lease, .. } => lease.test,
            Self::Case(_) => CaseId(lease.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use flotilla_messages::TestCase;
    use flotilla_os::process::ProcessLauncher;

    use super::super::LeasedTest;
    use super::*;

    fn shared_state() -> SharedPoolState {
        let launcher = ProcessLauncher::new("/".into(), Vec::new());
        let pool_settings = PoolSettings::new(launcher, PathBuf::new());
        SharedPoolState::new(NonZeroUsize::MIN, pool_settings).unwrap()
    }

    fn queued(lease: u64, urgent: bool) -> QueuedTest {
        let test = LeasedTest::Case(Box::new(TestCase::for_tests("a")));
        QueuedTest {
            lease: LeaseId(lease),
            test,
            urgent,
            is_solo_rerun: false,
        }
    }

    #[test]
    fn urgent_leases_start_first_and_in_order() {
        let shared_state = shared_state();
        shared_state.enqueue([queued(1, false), queued(2, true), queued(3, false)]);
        shared_state.enqueue([queued(4, true), queued(5, false)]);
        let order: Vec<u64> = std::iter::from_fn(|| shared_state.take())
            .map(|test| test.lease.0)
            .collect();
        assert_eq!(order, [2, 4, 1, 3, 5]);
    }

    #[test]
    fn a_setup_is_interrupted_by_a_stop_but_not_by_a_withdrawal() {
        let shared_state = shared_state();
        let switch = shared_state.switch(0).unwrap();
        let lease = LeaseId(1);
        shared_state.enqueue([queued(1, false)]);
        assert!(shared_state.begin(lease, switch));
        assert_eq!(shared_state.defer_withdrawal(lease, || Some(7)), Some(7));
        let result = shared_state.defer_withdrawal(lease, || {
            shared_state.withdraw(&[lease]);
            assert!(!switch.is_raised());
            shared_state.stop(false);
            assert!(switch.is_raised());
            Some(7)
        });
        assert_eq!(result, None);
    }

    #[test]
    fn a_queued_lease_that_is_withdrawn_is_not_begun() {
        let shared_state = shared_state();
        let switch = shared_state.switch(0).unwrap();
        shared_state.enqueue([queued(1, false), queued(2, false)]);
        shared_state.withdraw(&[LeaseId(1)]);
        assert!(!shared_state.begin(LeaseId(1), switch));
        assert!(shared_state.begin(LeaseId(2), switch));
        assert_eq!(shared_state.state().running.len(), 1);
        assert!(!shared_state.await_idle(Duration::ZERO));
        shared_state.end(LeaseId(2), switch);
        assert!(shared_state.await_idle(Duration::ZERO));
    }

    #[test]
    fn nothing_begins_after_a_stop() {
        let shared_state = shared_state();
        shared_state.enqueue([queued(1, false)]);
        shared_state.stop(false);
        assert!(!shared_state.begin(LeaseId(1), shared_state.switch(0).unwrap()));
    }

    #[test]
    fn there_is_one_slot_for_each_thread() {
        let shared_state = shared_state();
        assert!(shared_state.switch(shared_state.claim_slot()).is_some());
        assert!(shared_state.switch(shared_state.claim_slot()).is_none());
    }
}
