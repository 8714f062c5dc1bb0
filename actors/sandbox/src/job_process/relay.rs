//! The job process's main loop: relays orders to the pool, and the pool's events to the owner.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::BytesMut;
use flotilla_messages::port::work::{RemoteLease, RemoteLeaseResult};
use flotilla_messages::wire::{EncodeError, FrameCodec};
use flotilla_os::ReadRoot;
use flotilla_os::files::DiskSpace;
use flotilla_os::process::{OrphanTracker, ProcessLauncher};
use flotilla_pool::executor::{ExecutorEventKind, LeaseId, LeaseResult};
use flotilla_pool::pool::{LeasedTest, PoolSettings, PoolThreads, QueuedTest, ResultReviewHook};
use tokio::sync::Notify;

use super::{EVENT_LIMITS, JobEvent, JobOrder, JobSetup, PIPE_CAPACITY, read_frame};
use crate::limits::LimitExceeded;
use crate::stubs::ProgramStubs;

/// The maximum size in MiB of a client file that is read: expected output, or part of a generated
/// file.
const MAX_CLIENT_FILE_MIB: u64 = 16;
/// How long an event may wait to be batched with others. Waking the owner for each one would slow
/// down short tests.
const BATCH_TIME: Duration = Duration::from_millis(10);
/// How long to wait for killed tests to exit.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Tells the owner why the engine cannot run any test, instead of starting the pool.
pub(super) fn report_engine_failure(reason: String) -> io::Result<()> {
    Outbox::new(0)?.send(&JobEvent::EngineFailed(reason));
    Ok(())
}

/// Runs the pool until the owner closes `orders`.
pub(super) fn serve(setup: JobSetup, stubs: Option<ProgramStubs>, orders: File) -> io::Result<()> {
    let outbox = Arc::new(Outbox::new(setup.jobs.get())?);
    let for_smoke_tests = Arc::clone(&outbox);
    let mut review: Option<ResultReviewHook> = None;
    if let Some(limits) = setup.limits
        && let Some(dir) = setup.confinement.write.first().cloned()
    {
        review = Some(Arc::new(move |_, result| {
            blame_disk(result, &dir, limits.free_disk);
        }));
    }
    let root = ReadRoot::restricted(setup.root.as_ref(), [])?.with_limit(MAX_CLIENT_FILE_MIB);
    let pool_settings = PoolSettings {
        // If this fails, processes that leave their test's group live until the job ends.
        orphans: OrphanTracker::adopt(&setup.run).ok(),
        run: setup.run,
        launcher: ProcessLauncher::new(root, setup.env).enter_root()?,
        builtin: setup.builtin,
        exec: setup.exec,
        scratch: setup.scratch.into(),
        client: setup.client,
        unsent: stubs.map(|stubs| Box::new(stubs) as _),
        permits: None,
        isolates_serial: false,
        review,
        smoke_test_failed: Arc::new(move |failure| {
            for_smoke_tests.send(&JobEvent::EngineFailed(failure.reason));
        }),
        viewer: None,
        verbose_notice: None,
    };
    actix_rt::System::new().block_on(async {
        actix_rt::spawn(Arc::clone(&outbox).flush_after_delay());
        let for_pool = Arc::clone(&outbox);
        let pool = PoolThreads::start(
            setup.jobs,
            pool_settings,
            Arc::new(move |event| for_pool.report(event)),
        )?;
        actix_rt::task::spawn_blocking(move || execute_orders(orders, &pool, &outbox))
            .await
            .map_err(io::Error::other)
    })
}

/// Replaces a result with an executor error if the workspace in `dir` was deleted. That includes an
/// expected one, since a missing file satisfies a negative test or a known failure.
///
/// Does the same for an unexpected result if the disk is full. The supervisor also terminates such a
/// job, but not immediately.
fn blame_disk(result: &mut LeaseResult, dir: &OsStr, keep_free: u64) {
    let Some(as_expected) = result.as_expected() else {
        return;
    };
    // A confined job still has the deleted directory mounted.
    let reason = if !std::fs::metadata(dir).is_ok_and(|found| found.nlink() > 0) {
        "its workspace was deleted".to_owned()
    } else if !as_expected
        && let Some(disk) = DiskSpace::measure(dir, keep_free)
        && disk.free < disk.floor.max(1)
    {
        LimitExceeded::FreeDisk(disk.floor.max(1)).to_string()
    } else {
        return;
    };
    *result = LeaseResult::ExecutorError { reason };
}

/// Executes orders until the pipe closes. Blocks.
fn execute_orders(orders: File, pool: &PoolThreads, outbox: &Outbox) {
    outbox.send(&JobEvent::Ready);
    let control = pool.shared_state();
    let mut orders = BufReader::with_capacity(PIPE_CAPACITY, orders);
    let mut batch = Vec::new();
    while let Ok(order) = read_frame(&mut orders) {
        // Any other order may refer to earlier leases, so submit those to the pool first.
        if !matches!(order, JobOrder::Run { .. }) {
            pool.run(std::mem::take(&mut batch));
        }
        match order {
            JobOrder::Run { lease, urgent } => {
                let RemoteLease {
                    lease,
                    case,
                    keep_output,
                } = *lease;
                outbox.state().open.insert(lease, keep_output);
                let test = LeasedTest::Case(Box::new(case));
                batch.push(QueuedTest {
                    lease: LeaseId(lease),
                    test,
                    urgent,
                    is_solo_rerun: false,
                });
                // Batch the leases that arrived together, so that the pool is woken only once.
                if orders.buffer().is_empty() {
                    pool.run(std::mem::take(&mut batch));
                }
            }
            JobOrder::Withdraw(leases) => {
                // The pool would only answer after a setup or another test has finished, and the client
                // may be waiting to run the test elsewhere.
                for lease in control.withdraw(&Vec::from_iter(leases.into_iter().map(LeaseId))) {
                    outbox.report(ExecutorEventKind::Finished {
                        lease,
                        ending: LeaseResult::Withdrawn,
                    });
                }
            }
            JobOrder::Reclaim => {
                let leases: Vec<_> = control.reclaim().into_iter().map(|lease| lease.0).collect();
                for lease in &leases {
                    outbox.state().open.remove(lease);
                }
                outbox.send(&JobEvent::Reclaimed(leases));
            }
        }
    }
    // The owner has closed the pipe, or has died.
    control.stop(true);
    control.await_idle(KILL_TIMEOUT);
    control.end_persistent_processes();
}

/// The pipe to the owner, shared by all threads.
#[derive(Debug)]
struct Outbox {
    state: Mutex<OutboxState>,
    /// The number of the pool's threads.
    thread_count: usize,
    /// Notified when a new batch is started.
    batch_started: Notify,
}

#[derive(Debug)]
struct OutboxState {
    pipe: File,
    codec: FrameCodec,
    /// The encoded events waiting to be written, and how many of them are results.
    frames: BytesMut,
    result_count: usize,
    /// The unanswered leases, and whether to keep their output even if the result is expected.
    open: BTreeMap<u64, bool>,
}

impl Outbox {
    fn new(thread_count: usize) -> io::Result<Self> {
        let state = Mutex::new(OutboxState {
            pipe: io::stdout().as_fd().try_clone_to_owned()?.into(),
            codec: FrameCodec::new(EVENT_LIMITS),
            frames: BytesMut::new(),
            result_count: 0,
            open: BTreeMap::new(),
        });
        Ok(Self {
            state,
            thread_count,
            batch_started: Notify::new(),
        })
    }

    fn state(&self) -> MutexGuard<'_, OutboxState> {
        flotilla_os::lock(&self.state)
    }

    /// Adds an event of the pool to the batch.
    fn report(&self, event: ExecutorEventKind) {
        let mut state = self.state();
        let is_first = state.frames.is_empty();
        match event {
            // This cannot fail: only a result can be too large for a frame.
            ExecutorEventKind::Started { lease, .. } => {
                let _ = state.push(&JobEvent::Started(lease.0));
            }
            ExecutorEventKind::Finished { lease, ending } => state.push_result(lease.0, ending),
            _ => return,
        }
        // The owner sends a new lease for each result, and it must arrive before the pool's queue
        // runs dry. So flush as soon as the batch has as many results as there are queued leases.
        if state.result_count >= state.open.len().saturating_sub(self.thread_count) {
            state.flush();
        } else if is_first {
            self.batch_started.notify_one();
        }
    }

    async fn flush_after_delay(self: Arc<Self>) {
        loop {
            self.batch_started.notified().await;
            actix_rt::time::sleep(BATCH_TIME).await;
            self.state().flush();
        }
    }

    /// Sends a small event immediately.
    fn send(&self, event: &JobEvent) {
        let mut state = self.state();
        let _ = state.push(event);
        state.flush();
    }
}

impl OutboxState {
    fn push(&mut self, event: &JobEvent) -> Result<(), EncodeError> {
        self.codec.encode(event, &mut self.frames)
    }

    fn push_result(&mut self, lease: u64, result: LeaseResult) {
        // A withdrawn lease may have been answered already.
        let Some(keep_output) = self.open.remove(&lease) else {
            return;
        };
        let ending = result.into_ending(keep_output);
        if let Err(error) = self.push(&JobEvent::Finished {
            lease,
            ending: Box::new(ending),
        }) {
            let ending = Box::new(RemoteLeaseResult::ExecutorError {
                reason: format!("cannot send the result: {error}"),
            });
            let _ = self.push(&JobEvent::Finished { lease, ending });
        }
        self.result_count += 1;
    }

    fn flush(&mut self) {
        // A failure means that the owner is gone. The order pipe then closes too, which ends the
        // job.
        let _ = self.pipe.write_all(&self.frames);
        self.frames.clear();
        self.result_count = 0;
    }
}
