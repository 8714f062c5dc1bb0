//! The slots of this machine: the pool of [`ProcessRunner`]s.
//!
//! [`LocalPool`] is the executor that a run's scheduler sees. It queues leases in the pool's
//! [`Control`], from which the [`PoolThreads`] take them. Each thread is one `ProcessRunner`, which
//! makes the case, runs it, has it judged, and answers the scheduler itself. A job process uses the
//! same threads for cases that came through its pipe.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;

use actix::{Actor, Addr, Context, Handler, Recipient, SyncArbiter};
use flotilla_messages::Cases;
use flotilla_os::starting_threads;

use self::runner::RunNext;
use crate::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId, Lease, Order};

mod attempt;
mod baseline;
mod client_paths;
mod control;
mod debugging;
mod evidence;
mod launch;
mod once_map;
mod permits;
mod persistent;
mod prerequisites;
mod runner;
mod scratch_dir;
mod services;
mod stacks;

pub use self::baseline::BUILTIN_ENGINE;
pub use self::client_paths::ClientPaths;
pub use self::control::{Control, LeasedTest, QueuedTest, Review, Setup};
pub use self::debugging::{DebuggingError, debug};
pub use self::evidence::{ExpectedFileError, RunEvidence, expected_output};
pub use self::launch::{Site, TestLaunch};
pub use self::permits::{Permit, Permits};
pub use self::prerequisites::{SetupError, smoke_test_failure};
pub use self::runner::{EventSink, ProcessRunner};
pub use self::scratch_dir::{NAME as COMPILED_NAME, ScratchDir, read_tree_file};

/// An actor that hands the leases of a run to the threads of its pool, which answer the scheduler themselves.
pub struct LocalPool {
    threads: PoolThreads,
    cases: Arc<dyn Cases>,
}

impl LocalPool {
    /// Creates a pool of `slots` threads, already running, for leases of tests of `cases`. Must be called in an actix
    /// `System`.
    ///
    /// # Errors
    /// No descriptors or threads are left.
    pub fn new(
        executor: ExecutorId,
        slots: NonZeroUsize,
        setup: Setup,
        cases: Arc<dyn Cases>,
        scheduler: Recipient<ExecutorEvent>,
    ) -> io::Result<Self> {
        let answers = Arc::new(move |event| scheduler.do_send(event));
        Ok(Self {
            threads: PoolThreads::start(executor, slots, setup, answers)?,
            cases,
        })
    }

    /// Returns the means to stop the pool from outside.
    pub fn control(&self) -> Arc<Control> {
        self.threads.control()
    }

    /// Returns the number of leases that a pool takes: one for each thread, plus a queue so that no thread waits for
    /// the scheduler.
    pub fn credit(slots: NonZeroUsize) -> usize {
        const MIN_AHEAD: usize = 8;
        slots.get() + slots.get().max(MIN_AHEAD)
    }
}

impl Actor for LocalPool {
    type Context = Context<Self>;
}

impl Handler<Order> for LocalPool {
    type Result = ();

    fn handle(&mut self, order: Order, _: &mut Self::Context) {
        match order {
            Order::Assign(leases) => {
                let queued = |lease: Lease| QueuedTest {
                    lease: lease.id,
                    test: LeasedTest::Id {
                        id: lease.test,
                        attempt: lease.attempt,
                        cases: Arc::clone(&self.cases),
                    },
                    urgent: lease.urgent,
                    alone: lease.alone,
                };
                self.threads.run(leases.into_iter().map(queued).collect());
            }
            Order::Withdraw(leases) => self.control().withdraw(&leases),
            Order::Stop { kill } => self.control().stop(kill),
        }
    }
}

/// One [`ProcessRunner`] on each of a number of threads. They answer leases themselves.
pub struct PoolThreads {
    executor: ExecutorId,
    runners: Addr<ProcessRunner>,
    control: Arc<Control>,
    answers: EventSink,
}

impl PoolThreads {
    /// Starts this number of threads. Must be called in an actix `System`. `answers` receives the events of the leases.
    ///
    /// # Errors
    /// No descriptors or threads are left.
    pub fn start(
        executor: ExecutorId,
        slots: NonZeroUsize,
        setup: Setup,
        answers: EventSink,
    ) -> io::Result<Self> {
        let control = Arc::new(Control::new(slots, setup)?);
        let threads = slots.get();
        let shared = Arc::clone(&control);
        let sink = Arc::clone(&answers);
        let runner = move || ProcessRunner::new(executor, Arc::clone(&shared), Arc::clone(&sink));
        let runners = starting_threads(move || SyncArbiter::start(threads, runner))?;
        Ok(Self {
            executor,
            runners,
            control,
            answers,
        })
    }

    /// Returns the means to stop the threads from outside.
    pub fn control(&self) -> Arc<Control> {
        Arc::clone(&self.control)
    }

    /// Runs these leases, in this order, but urgent ones first. The caller limits the number of waiting leases.
    pub fn run(&self, tests: Vec<QueuedTest>) {
        let count = tests.len();
        self.control.enqueue(tests);
        for _ in 0..count {
            self.runners.do_send(RunNext);
        }
    }
}

impl Drop for PoolThreads {
    /// Kills what is running and sends [`ExecutorEventKind::Lost`], however the pool ends.
    fn drop(&mut self) {
        self.control.stop(true);
        let what = ExecutorEventKind::Lost {
            reason: "the local pool has stopped".into(),
        };
        (self.answers)(ExecutorEvent {
            executor: self.executor,
            kind: what,
        });
    }
}
