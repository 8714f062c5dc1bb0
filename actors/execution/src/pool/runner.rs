//! The actor on each thread of the pool.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use actix::{Actor, Handler, Message, SyncContext};
use flotilla_messages::TestCase;
use flotilla_os::process::Worker;

use super::attempt::{WorkerState, attempt};
use super::control::Control;
use super::leased_test::{LeasedTest, QueuedTest};
use super::scratch_dir::ScratchDir;
use crate::executor::{ExecutorEvent, ExecutorEventKind, ExecutorId, Failed, LeaseId, LeaseResult};

/// Takes the events of a pool, on its threads: passes them to the scheduler, or to the pipe of a job process.
pub type EventSink = Arc<dyn Fn(ExecutorEvent) + Send + Sync>;

/// An order to run the next lease that waits. The answer goes to the pool's scheduler.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RunNext;

/// An actor that runs one process at a time. A `SyncArbiter` holds one per job slot, each on its own thread.
pub struct ProcessRunner {
    pub(super) executor: ExecutorId,
    pub(super) control: Arc<Control>,
    pub(super) worker_index: Option<usize>,
    /// Made for the first test, and again after a test during which it panicked.
    pub(super) worker: Option<Worker>,
    /// Made for the first test.
    pub(super) scratch_dir: Option<ScratchDir>,
    pub(super) answers: EventSink,
}

impl Actor for ProcessRunner {
    type Context = SyncContext<Self>;
}

impl Handler<RunNext> for ProcessRunner {
    type Result = ();

    fn handle(&mut self, _: RunNext, _: &mut Self::Context) {
        let Some(QueuedTest {
            lease, test, alone, ..
        }) = self.control.take()
        else {
            return;
        };
        let id = test.id(lease);
        let mut ending = self.answer(lease, test, alone);
        if let Some(review) = &self.control.setup.review {
            review(id, &mut ending);
        }
        self.report(ExecutorEventKind::Finished { lease, ending });
    }
}

impl ProcessRunner {
    /// Returns an ending for the lease, even if its test panics.
    fn answer(&mut self, lease: LeaseId, test: LeasedTest, alone: bool) -> LeaseResult {
        let nameless = test.id(lease);
        let control = Arc::clone(&self.control);
        let Some(switch) = self
            .worker_index
            .and_then(|worker_index| control.switch(worker_index))
        else {
            let reason = "internal error: a worker thread without an index".to_owned();
            return LeaseResult::Failed(Box::new(Failed::nameless(nameless, reason)));
        };
        if !control.begin(lease, switch) {
            return LeaseResult::Withdrawn;
        }
        switch.output.begin(nameless);
        // Taken out while in use, so that a worker is not reused after a panic.
        let new = || Worker::new().map(|worker| worker.measuring(control.setup.exec.memory));
        let worker = self.worker.take().map_or_else(new, Ok);
        let worker_index = self.worker_index.unwrap_or_default();
        let mut scratch_dir = self
            .scratch_dir
            .take()
            .unwrap_or_else(|| ScratchDir::new(&control.setup.scratch, worker_index));
        let mut serial_lock = None;
        let ending = match worker {
            Ok(mut worker) => {
                let mut known = None;
                let attempted = catch_unwind(AssertUnwindSafe(|| {
                    let mut started = |case: &TestCase| {
                        let name = case.name.clone();
                        let timeout = case.timeout;
                        known = Some(name.clone());
                        switch.output.starts(&name);
                        self.report(ExecutorEventKind::Started {
                            lease,
                            name,
                            timeout,
                        });
                    };
                    let state = WorkerState {
                        worker: &mut worker,
                        scratch_dir: &mut scratch_dir,
                        serial_lock: &mut serial_lock,
                    };
                    let ending =
                        attempt(state, &control, (lease, alone), test, switch, &mut started);
                    (worker, scratch_dir, ending)
                }));
                match attempted {
                    Ok((worker, scratch_dir, ending)) => {
                        self.worker = Some(worker);
                        self.scratch_dir = Some(scratch_dir);
                        ending
                    }
                    Err(panic) => {
                        let reason = format!("internal error: {}", panic_text(&*panic));
                        let mut failed = Failed::nameless(nameless, reason);
                        if let Some(name) = known {
                            failed.id = name.path();
                            failed.name = name;
                        }
                        LeaseResult::Failed(Box::new(failed))
                    }
                }
            }
            Err(error) => {
                let reason = format!("cannot prepare for running processes: {error}");
                match control.setup.client {
                    Some(_) => LeaseResult::Unable { reason },
                    None => LeaseResult::Failed(Box::new(Failed::nameless(nameless, reason))),
                }
            }
        };
        switch.output.ends();
        control.end(lease, switch);
        // Only now are the processes that the test left behind gone, with their ports.
        drop(serial_lock);
        if let Some(scratch_dir) = &mut self.scratch_dir {
            scratch_dir.clear();
        }
        ending
    }

    fn report(&self, what: ExecutorEventKind) {
        // At most two messages for each lease that the scheduler assigned, so they cannot pile up. If the scheduler has
        // ended, they are dropped.
        (self.answers)(ExecutorEvent {
            executor: self.executor,
            kind: what,
        });
    }
}

/// Returns the message of a panic.
pub fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("no explanation")
}
