//! The actor on each thread of the pool.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use actix::{Actor, Handler, Message, SyncContext};
use flotilla_judge::RegexCache;
use flotilla_messages::TestCase;
use flotilla_os::process::Worker;

use super::attempt::Attempt;
use super::control::{Control, LeasedTest, QueuedTest};
use super::scratch_dir::ScratchDir;
use crate::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, Failed, LeaseId, LeaseResult, panic_text,
};

/// Takes the events of a pool, on its threads: passes them to the scheduler, or to the pipe of a job process.
pub type EventSink = Arc<dyn Fn(ExecutorEvent) + Send + Sync>;

/// An order to run the next lease that waits. The answer goes to the pool's scheduler.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RunNext;

/// An actor that runs one process at a time. A `SyncArbiter` holds one for each slot, on a thread of
/// its own.
pub struct ProcessRunner {
    executor: ExecutorId,
    control: Arc<Control>,
    slot: usize,
    /// Made for the first test.
    tools: Option<Tools>,
    answers: EventSink,
}

/// What a slot reuses from test to test.
struct Tools {
    worker: Worker,
    scratch_dir: ScratchDir,
    regexes: RegexCache,
    warm_doubt: Option<String>,
}

impl ProcessRunner {
    /// Creates the runner of the next free slot of a pool.
    pub(super) fn new(executor: ExecutorId, control: Arc<Control>, answers: EventSink) -> Self {
        Self {
            executor,
            slot: control.next_slot(),
            control,
            tools: None,
            answers,
        }
    }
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
        // Each lease that the scheduler assigned causes at most three messages, so they cannot pile up.
        (self.answers)(ExecutorEvent {
            executor: self.executor,
            kind: ExecutorEventKind::Finished { lease, ending },
        });
    }
}

impl ProcessRunner {
    /// Returns a result for the lease, even if its test panics.
    fn answer(&mut self, lease: LeaseId, test: LeasedTest, alone: bool) -> LeaseResult {
        let id = test.id(lease);
        let control = Arc::clone(&self.control);
        let Some(switch) = control.switch(self.slot) else {
            let reason = "internal error: a thread without a slot".to_owned();
            return LeaseResult::Failed(Box::new(Failed::nameless(id, reason)));
        };
        if !control.begin(lease, switch) {
            return LeaseResult::Withdrawn;
        }
        switch.output.begin(id);

        let mut serial_lock = None;
        let mut name = None;
        let answers = Arc::clone(&self.answers);
        let executor = self.executor;
        let mut started = |case: &TestCase| {
            name = Some(case.name.clone());
            switch.output.starts(&case.name);
            let kind = ExecutorEventKind::Started {
                lease,
                name: case.name.clone(),
                timeout: case.timeout,
            };
            answers(ExecutorEvent { executor, kind });
        };
        let attempted = catch_unwind(AssertUnwindSafe(|| {
            let tools = match self.tools() {
                Ok(tools) => tools,
                Err(error) => {
                    let reason = format!("cannot prepare for running processes: {error}");
                    return LeaseResult::ExecutorError { reason };
                }
            };
            let case = match test.into_case() {
                Ok(case) => case,
                Err(unrunnable) => {
                    return LeaseResult::Failed(Box::new(Failed::unrunnable(*unrunnable)));
                }
            };
            let attempt = Attempt {
                baseline_tried: &|smoke_test| {
                    let kind = ExecutorEventKind::BaselineTried(smoke_test);
                    answers(ExecutorEvent { executor, kind });
                },
                control: &control,
                lease,
                switch,
                worker: &mut tools.worker,
                scratch_dir: &mut tools.scratch_dir,
                regexes: &tools.regexes,
                warm_doubt: &mut tools.warm_doubt,
                serial_lock: &mut serial_lock,
                started: Some(&mut started),
            };
            attempt.run(case, alone)
        }));
        let result = attempted.unwrap_or_else(|panic| {
            // The panic may have left the tools in any state, so the next test gets new ones.
            self.tools = None;
            let mut failed =
                Failed::nameless(id, format!("internal error: {}", panic_text(&*panic)));
            if let Some(name) = name {
                failed.id = name.path();
                failed.name = name;
            }
            LeaseResult::Failed(Box::new(failed))
        });

        switch.output.ends();
        control.end(lease, switch);
        // Only now are the processes that the test left behind gone, with their ports.
        drop(serial_lock);
        if let Some(tools) = &mut self.tools {
            tools.scratch_dir.clear();
        }
        result
    }

    fn tools(&mut self) -> io::Result<&mut Tools> {
        let setup = &self.control.setup;
        let tools = match self.tools.take() {
            Some(tools) => tools,
            None => Tools {
                worker: Worker::new()?.measuring(setup.exec.memory),
                scratch_dir: ScratchDir::new(&setup.scratch, self.slot),
                regexes: RegexCache::default(),
                warm_doubt: None,
            },
        };
        Ok(self.tools.insert(tools))
    }
}
