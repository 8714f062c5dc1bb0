//! The threads of a pool. They get tests from the executor of a run, or from the job of a peer.

use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;

use actix::{Addr, SyncArbiter};
use flotilla_os::starting_threads;

use super::control::{Control, Setup};
use super::leased_test::QueuedTest;
use super::runner::{EventSink, ProcessRunner, RunNext};
use crate::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId};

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
        jobs: NonZeroUsize,
        setup: Setup,
        answers: EventSink,
    ) -> io::Result<Self> {
        let control = Arc::new(Control::new(jobs, setup)?);
        let threads = jobs.get();
        let shared = Arc::clone(&control);
        let sink = Arc::clone(&answers);
        let runner = move || ProcessRunner {
            executor,
            worker_index: shared.worker_index(),
            control: Arc::clone(&shared),
            worker: None,
            scratch_dir: None,
            answers: Arc::clone(&sink),
        };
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
