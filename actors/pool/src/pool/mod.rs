//! The local executor: a pool of [`ProcessRunner`]s, one per slot.
//!
//! [`LocalPool`] is the executor that the scheduler talks to. It enqueues leases in the pool's
//! [`SharedPoolState`], where the [`PoolThreads`] pick them up. Each thread is a `ProcessRunner`, which
//! builds the case, runs and judges it, and replies directly to the scheduler. A job process uses
//! the same threads for the cases that it receives through its pipe.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;

use actix::{Actor, Addr, Context, Handler, Recipient, SyncArbiter};
use flotilla_messages::TestCaseProvider;
use flotilla_os::starting_threads;

use self::runner::RunNext;
use crate::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId, ExecutorOrder, Lease};

mod attempt;
mod baseline;
mod budget;
mod client_paths;
mod debugging;
mod engine_servers;
mod evidence;
mod google_test_report;
mod launch;
mod once_map;
mod permits;
mod persistent;
mod prerequisites;
mod runner;
mod scratch_dir;
mod services;
mod settings;
mod shared_state;
mod stacks;

pub use self::client_paths::ClientPathMap;
pub use self::debugging::{DebuggingError, debug};
pub use self::evidence::{EvidenceCollector, ExpectedFileError, expected_output};
pub use self::launch::{LaunchContext, TestLaunch};
pub use self::permits::{DaemonPermits, PermitClaim};
pub use self::prerequisites::{SetupError, smoke_test_failure};
pub use self::runner::{EventSink, ProcessRunner};
pub use self::scratch_dir::{NAME as COMPILED_NAME, ScratchDir, read_tree_file};
pub use self::settings::{PoolSettings, ResultReviewHook, UnsentProgramDetector};
pub use self::shared_state::{LeasedTest, QueuedTest, SharedPoolState};

/// An actor that dispatches a run's leases to the pool's threads, which reply directly to the
/// scheduler.
pub struct LocalPool {
    threads: PoolThreads,
    cases: Arc<dyn TestCaseProvider>,
}

impl LocalPool {
    /// Starts a pool of `slots` threads that runs tests from `cases`. Must be called in an actix
    /// `System`.
    ///
    /// # Errors
    /// Fails if the process is out of file descriptors or threads.
    pub fn new(
        executor: ExecutorId,
        slots: NonZeroUsize,
        pool_settings: PoolSettings,
        cases: Arc<dyn TestCaseProvider>,
        scheduler: Recipient<ExecutorEvent>,
    ) -> io::Result<Self> {
        let event_sink = Arc::new(move |kind| scheduler.do_send(ExecutorEvent { executor, kind }));
        Ok(Self {
            threads: PoolThreads::start(slots, pool_settings, event_sink)?,
            cases,
        })
    }

    /// Returns a handle for stopping the pool from outside.
    pub fn shared_state(&self) -> Arc<SharedPoolState> {
        self.threads.shared_state()
    }

    /// Returns the number of leases that a pool accepts: one per thread, plus a queue so that no
    /// thread has to wait for the scheduler.
    pub fn credit(slots: NonZeroUsize) -> usize {
        const MIN_AHEAD: usize = 8;
        slots.get() + slots.get().max(MIN_AHEAD)
    }
}

impl Actor for LocalPool {
    type Context = Context<Self>;
}

impl Handler<ExecutorOrder> for LocalPool {
    type Result = ();

    fn handle(&mut self, order: ExecutorOrder, _: &mut Self::Context) {
        match order {
            ExecutorOrder::Assign(leases) => {
                let queued = |lease: Lease| QueuedTest {
                    lease: lease.id,
                    test: LeasedTest::Id {
                        lease,
                        cases: Arc::clone(&self.cases),
                    },
                    urgent: lease.urgent,
                    is_solo_rerun: lease.is_solo_rerun,
                };
                self.threads.run(leases.into_iter().map(queued).collect());
            }
            ExecutorOrder::Withdraw(leases) => {
                self.shared_state().withdraw(&leases);
            }
            ExecutorOrder::DropIfSilent => {}
            ExecutorOrder::Stop { kill } => self.shared_state().stop(kill),
        }
    }
}

/// A set of threads with one [`ProcessRunner`] each. The runners answer leases directly.
pub struct PoolThreads {
    runners: Addr<ProcessRunner>,
    shared_state: Arc<SharedPoolState>,
    event_sink: EventSink,
}

impl PoolThreads {
    /// Starts `slots` threads. Must be called in an actix `System`. `event_sink` receives the lease
    /// events.
    ///
    /// # Errors
    /// Fails if the process is out of file descriptors or threads.
    pub fn start(
        slots: NonZeroUsize,
        pool_settings: PoolSettings,
        event_sink: EventSink,
    ) -> io::Result<Self> {
        let shared_state = Arc::new(SharedPoolState::new(slots, pool_settings)?);
        let thread_count = slots.get();
        let shared = Arc::clone(&shared_state);
        let sink = Arc::clone(&event_sink);
        let runner = move || ProcessRunner::new(Arc::clone(&shared), Arc::clone(&sink));
        let runners = starting_threads(move || SyncArbiter::start(thread_count, runner))?;
        Ok(Self {
            runners,
            shared_state,
            event_sink,
        })
    }

    /// Returns a handle for stopping the threads from outside.
    pub fn shared_state(&self) -> Arc<SharedPoolState> {
        Arc::clone(&self.shared_state)
    }

    /// Runs these leases in order, urgent ones first. The caller must bound the number of queued
    /// leases.
    pub fn run(&self, tests: Vec<QueuedTest>) {
        let count = tests.len();
        self.shared_state.enqueue(tests);
        for _ in 0..count {
            self.runners.do_send(RunNext);
        }
    }
}

impl Drop for PoolThreads {
    /// Kills all running tests and sends [`ExecutorEventKind::Lost`], regardless of why the pool
    /// stopped.
    fn drop(&mut self) {
        self.shared_state.stop(true);
        (self.event_sink)(ExecutorEventKind::Lost {
            reason: "the local pool has stopped".into(),
        });
    }
}
