//! The actor on each thread of the pool.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use actix::{Actor, Handler, Message, SyncContext};
use flotilla_judge::RegexCache;
use flotilla_messages::TestCase;
use flotilla_os::process::ProcessSlot;

use super::attempt::RunningAttempt;
use super::scratch_dir::ScratchDir;
use super::shared_state::{LeasedTest, QueuedTest, SharedPoolState};
use crate::executor::{ExecutorEventKind, LeaseId, LeaseResult, UnjudgedFailure, panic_text};

/// Receives a pool's events, on the pool's threads, and forwards them to the scheduler or to a job
/// process's pipe.
pub type EventSink = Arc<dyn Fn(ExecutorEventKind) + Send + Sync>;

/// A request to run the next queued lease. The result is sent to the pool's scheduler.
///
/// The message does not contain the lease, because a mailbox cannot reorder or withdraw its
/// messages. Leases wait in [`SharedPoolState`] instead, where an urgent one can overtake the others.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RunNext;

/// An actor that runs one process at a time. A `SyncArbiter` runs one per slot, each on a dedicated
/// thread.
pub struct ProcessRunner {
    shared_state: Arc<SharedPoolState>,
    slot: usize,
    /// Created lazily for the first test.
    resources: Option<SlotResources>,
    event_sink: EventSink,
}

/// The resources that a slot reuses between tests.
struct SlotResources {
    process_slot: ProcessSlot,
    scratch_dir: ScratchDir,
    regexes: RegexCache,
    warm_warning: Option<String>,
}

impl ProcessRunner {
    /// Creates the runner of the next free slot of a pool.
    pub(super) fn new(shared_state: Arc<SharedPoolState>, event_sink: EventSink) -> Self {
        Self {
            slot: shared_state.claim_slot(),
            shared_state,
            resources: None,
            event_sink,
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
            lease,
            test,
            is_solo_rerun,
            ..
        }) = self.shared_state.take()
        else {
            return;
        };
        let id = test.id(lease);
        let mut ending = self.run_lease(lease, test, is_solo_rerun);
        if let Some(review) = &self.shared_state.pool_settings.review {
            review(id, &mut ending);
        }
        // Sending needs no backpressure: each lease that the scheduler assigned causes at most
        // three messages, so they cannot pile up.
        (self.event_sink)(ExecutorEventKind::Finished { lease, ending });
    }
}

impl ProcessRunner {
    /// Returns a result for the lease, even if its test panics.
    fn run_lease(&mut self, lease: LeaseId, test: LeasedTest, is_solo_rerun: bool) -> LeaseResult {
        let id = test.id(lease);
        let shared_state = Arc::clone(&self.shared_state);
        let Some(switch) = shared_state.switch(self.slot) else {
            let reason = "internal error: a thread without a slot".to_owned();
            return LeaseResult::Failed(Box::new(UnjudgedFailure::nameless(id, reason)));
        };
        if !shared_state.begin(lease, switch) {
            return LeaseResult::Withdrawn;
        }
        switch.output.begin(id);

        let mut serial_lock = None;
        let mut name = None;
        let event_sink = Arc::clone(&self.event_sink);
        let mut started = |case: &TestCase| {
            name = Some(case.name.clone());
            switch.output.starts(&case.name);
            event_sink(ExecutorEventKind::started(lease, case));
        };
        let attempted = catch_unwind(AssertUnwindSafe(|| {
            let resources = match self.resources() {
                Ok(resources) => resources,
                Err(error) => {
                    let reason = format!("cannot prepare for running processes: {error}");
                    return LeaseResult::ExecutorError { reason };
                }
            };
            let case = match test.into_case() {
                Ok(case) => *case,
                Err(failed) => return LeaseResult::Failed(failed),
            };
            let attempt = RunningAttempt {
                report: &*event_sink,
                shared_state: &shared_state,
                lease,
                isolated: shared_state.pool_settings.isolates(&case, is_solo_rerun),
                switch,
                process_slot: &mut resources.process_slot,
                scratch_dir: &mut resources.scratch_dir,
                regexes: &resources.regexes,
                warm_warning: &mut resources.warm_warning,
                serial_lock: &mut serial_lock,
                on_start: Some(&mut started),
            };
            attempt.run(case)
        }));
        let result = attempted.unwrap_or_else(|panic| {
            // The panic may have left the resources in any state, so the next test gets new ones.
            self.resources = None;
            let mut failed =
                UnjudgedFailure::nameless(id, format!("internal error: {}", panic_text(&*panic)));
            if let Some(name) = name {
                failed.id = name.path();
                failed.name = name;
            }
            LeaseResult::Failed(Box::new(failed))
        });

        switch.output.ends();
        shared_state.end(lease, switch);
        // Release the lock only now that the test's leftover processes are gone and their ports are
        // free.
        drop(serial_lock);
        if let Some(resources) = &mut self.resources {
            resources.scratch_dir.clear_test_dirs();
        }
        result
    }

    fn resources(&mut self) -> io::Result<&mut SlotResources> {
        let setup = &self.shared_state.pool_settings;
        let resources = match self.resources.take() {
            Some(resources) => resources,
            None => SlotResources {
                process_slot: ProcessSlot::new()?,
                scratch_dir: ScratchDir::new(&setup.scratch, self.slot),
                regexes: RegexCache::default(),
                warm_warning: None,
            },
        };
        Ok(self.resources.insert(resources))
    }
}
