//! The owner's handle to a job process, and detection of the strictest confinement that works on
//! this machine.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_messages::port::work::{RemoteLease, RemoteLeaseResult};
use flotilla_messages::untrusted::LONG;
use flotilla_messages::wire::FrameCodec;
use flotilla_messages::{ConfinementLevel, TestCase, untrusted_lines};
use flotilla_pool::executor::{ExecutorEventKind, LeaseId, LeaseResult};
use flotilla_pool::pool::LocalPool;
use serde::Serialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::sync::mpsc::unbounded_channel;
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::{
    EVENT_LIMITS, EXIT_UNFIT, JobEvent, JobOrder, JobSetup, LOCAL_FRAME_LIMITS, PIPE_CAPACITY,
};
use crate::confine::ConfinementPolicy;

/// The maximum time for a job process to start.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to wait for a job's processes to exit after they are killed.
const END_TIMEOUT: Duration = Duration::from_secs(8);

/// The callbacks that receive a job process's events.
pub struct JobEventHandlers {
    /// Receives executor events: `Ready` once tests can run, then lease events, and finally `Lost`
    /// or `Died`.
    pub events: Box<dyn Fn(ExecutorEventKind)>,
    /// Called with the ID and case of each lease returned by [`JobProcess::reclaim`], in reverse
    /// order.
    pub reclaimed: Box<dyn Fn(u64, TestCase)>,
}

impl JobEventHandlers {
    /// Returns an owner that never reclaims leases.
    pub fn new(events: impl Fn(ExecutorEventKind) + 'static) -> Self {
        Self {
            events: Box::new(events),
            reclaimed: Box::new(|_, _| ()),
        }
    }
}

/// Why a job process failed.
#[derive(Debug, thiserror::Error)]
pub enum JobProcessError {
    /// The process could not be spawned.
    #[error("cannot start a job process: {0}")]
    Start(#[source] io::Error),
    /// The process did not become ready in time.
    #[error("cannot start a job process: it did not respond")]
    Silent,
    /// The process has failed, for this reason.
    #[error("{0}")]
    Failed(String),
}

/// A running job process. Dropping it ends the job.
pub struct JobProcess {
    shared: Rc<JobChannel>,
    /// The task that owns the order pipe.
    writer: AbortHandle,
    /// Closed when the supervisor has exited.
    ended: watch::Receiver<()>,
}

/// The state shared between the handle and the pipe tasks.
struct JobChannel {
    owner: JobEventHandlers,
    /// Encoded orders waiting to be written.
    orders: RefCell<BytesMut>,
    orders_queued: Notify,
    /// The leases without a result, and what was last reported about them.
    open: RefCell<BTreeMap<u64, (TestCase, LeaseStage)>>,
}

/// How far a lease without a result has progressed.
#[derive(PartialEq)]
enum LeaseStage {
    Queued,
    Started,
}

impl JobProcess {
    /// Starts a job process. `command` must start a process that calls [`main`](super::main()).
    /// Must be called in an actix `System`. Leases may be submitted immediately.
    ///
    /// # Errors
    /// The process cannot be started. Later failures are reported as `Lost`.
    pub fn start(
        command: &[OsString],
        setup: &JobSetup,
        owner: JobEventHandlers,
    ) -> io::Result<Self> {
        let (program, args) = command
            .split_first()
            .ok_or_else(|| io::Error::other("no command is set"))?;
        let shared = Rc::new(JobChannel {
            owner,
            orders: RefCell::default(),
            orders_queued: Notify::new(),
            open: RefCell::default(),
        });
        // The supervisor reads the first copy from the pipe, and the job process the second.
        shared.send(setup)?;
        shared.send(setup)?;
        let (orders, stdin) = pipe::pipe()?;
        let (stdout, events) = pipe::pipe()?;
        let (stderr, errors) = pipe::pipe()?;
        // Neither the owner's environment nor its working directory may leak to the tests.
        let mut command = Command::new(program);
        // Without /proc, the supervisor locates its executable through `argv[0]`.
        if Path::new(program).starts_with("/proc") {
            command.arg0("flotilla");
        }
        let mut supervisor = command
            .args(args)
            .env_clear()
            .current_dir("/")
            .stdin(Stdio::from(stdin.into_blocking_fd()?))
            .stdout(Stdio::from(stdout.into_blocking_fd()?))
            .stderr(Stdio::from(stderr.into_blocking_fd()?))
            .spawn()?;
        let writer = actix_rt::spawn(Rc::clone(&shared).write_orders(orders)).abort_handle();
        let (ended_sender, ended) = watch::channel(());
        let process = Self {
            shared: Rc::clone(&shared),
            writer: writer.clone(),
            ended,
        };
        let codec = FrameCodec::new(EVENT_LIMITS);
        let credit = LocalPool::credit(setup.jobs);
        // This task outlives the handle. As soon as the event stream ends or the supervisor exits,
        // it aborts the writer. That closes the order pipe, which shuts down the rest of the job.
        actix_rt::spawn(async move {
            let read = async {
                let read = shared.read_events(events, codec, credit).await;
                writer.abort();
                read
            };
            let closer = writer.clone();
            // If the supervisor is killed, the job must not keep running without limits.
            let exit = actix_rt::task::spawn_blocking(move || {
                supervisor.wait().inspect(|_| closer.abort())
            });
            let (read, stderr, exit) = tokio::join!(read, read_stderr(errors), exit);
            let reason = stderr.unwrap_or_else(|| match read {
                Ok(()) => "the job process exited".to_owned(),
                Err(error) => format!("cannot read from the job process: {error}"),
            });
            // The client tries again after `Died`, so only report that if a test could be the
            // cause.
            let unfit = matches!(exit, Ok(Ok(status)) if status.code() == Some(EXIT_UNFIT.into()));
            let has_tests = !shared.open.borrow().is_empty();
            let event = if has_tests && !unfit {
                ExecutorEventKind::Died { reason }
            } else {
                ExecutorEventKind::Lost { reason }
            };
            (shared.owner.events)(event);
            drop(ended_sender);
        });
        Ok(process)
    }

    /// Runs a test, ahead of the queued ones if it is urgent. The caller must bound the number of
    /// queued leases.
    pub fn run(&self, lease: RemoteLease, urgent: bool) {
        let id = lease.lease;
        let order = JobOrder::Run {
            lease: Box::new(lease),
            urgent,
        };
        let sent = self.shared.send(&order);
        // Move the case back out of the order to avoid cloning it for every test.
        if let JobOrder::Run { lease, .. } = order {
            self.shared
                .open
                .borrow_mut()
                .insert(id, (lease.case, LeaseStage::Queued));
        }
        if let Err(error) = sent {
            let reason = error.to_string();
            self.shared
                .finish(id, RemoteLeaseResult::ExecutorError { reason });
        }
    }

    /// Withdraws these leases: queued ones never start, and running ones are stopped.
    pub fn withdraw(&self, leases: Vec<u64>) {
        self.order(&JobOrder::Withdraw(leases));
    }

    /// Reclaims the leases that are waiting for a thread; see [`JobEventHandlers::reclaimed`]. Running
    /// tests continue.
    pub fn reclaim(&self) {
        self.order(&JobOrder::Reclaim);
    }

    /// Kills the job's tests, stops its services, and waits for all of its processes to exit. Gives
    /// up after a few seconds.
    pub async fn kill_and_wait(&self) {
        self.writer.abort();
        if timeout(END_TIMEOUT, self.ended.clone().changed())
            .await
            .is_err()
        {
            log::warn!(
                "some test processes have not exited; their supervisor is still trying to kill them"
            );
        }
    }

    fn order(&self, order: &JobOrder) {
        // Only an order that contains a case can be too large to encode.
        let _ = self.shared.send(order);
    }
}

impl Drop for JobProcess {
    fn drop(&mut self) {
        self.writer.abort();
    }
}

impl JobChannel {
    fn send(&self, frame: &impl Serialize) -> io::Result<()> {
        self.orders_queued.notify_one();
        FrameCodec::new(LOCAL_FRAME_LIMITS)
            .encode(frame, &mut self.orders.borrow_mut())
            .map_err(io::Error::other)
    }

    async fn write_orders(self: Rc<Self>, mut pipe: pipe::Sender) -> io::Result<()> {
        loop {
            self.orders_queued.notified().await;
            pipe.write_all(&self.orders.take()).await?;
        }
    }

    async fn read_events(
        &self,
        mut pipe: pipe::Receiver,
        mut codec: FrameCodec,
        credit: usize,
    ) -> io::Result<()> {
        let mut frames = BytesMut::new();
        let mut ready = Some(ExecutorEventKind::Ready { credit });
        loop {
            while let Some(event) = codec.decode(&mut frames).map_err(io::Error::other)? {
                self.handle(event, &mut ready);
            }
            frames.reserve(PIPE_CAPACITY);
            if pipe.read_buf(&mut frames).await? == 0 {
                return Ok(());
            }
        }
    }

    /// Forwards an event. Duplicate `Ready` and lease events are dropped, so that a job process
    /// cannot flood its owner's mailbox with them.
    fn handle(&self, event: JobEvent, ready: &mut Option<ExecutorEventKind>) {
        let JobEventHandlers { events, reclaimed } = &self.owner;
        match event {
            JobEvent::Ready => {
                if let Some(ready) = ready.take() {
                    events(ready);
                }
            }
            JobEvent::Started(lease) => {
                if let Some((case, stage)) = self.open.borrow_mut().get_mut(&lease)
                    && *stage != LeaseStage::Started
                {
                    *stage = LeaseStage::Started;
                    events(ExecutorEventKind::started(LeaseId(lease), case));
                }
            }
            JobEvent::Finished { lease, ending } => self.finish(lease, *ending),
            JobEvent::Reclaimed(leases) => {
                for lease in leases.into_iter().rev() {
                    if let Entry::Occupied(open) = self.open.borrow_mut().entry(lease)
                        && let (_, LeaseStage::Queued) = open.get()
                    {
                        reclaimed(lease, open.remove().0);
                    }
                }
            }
            JobEvent::EngineFailed(reason) => events(ExecutorEventKind::EngineFailed { reason }),
        }
    }

    fn finish(&self, lease: u64, ending: RemoteLeaseResult) {
        let Some((case, _)) = self.open.borrow_mut().remove(&lease) else {
            return;
        };
        let ending = LeaseResult::from_remote(case, ending);
        (self.owner.events)(ExecutorEventKind::Finished {
            lease: LeaseId(lease),
            ending,
        });
    }
}

/// Returns the beginning of what the supervisor and job process write to standard error, if
/// anything.
async fn read_stderr(pipe: pipe::Receiver) -> Option<String> {
    let mut stderr = Vec::new();
    let _ = pipe.take(LONG as u64).read_to_end(&mut stderr).await;
    (!stderr.is_empty()).then(|| untrusted_lines(stderr.trim_ascii(), LONG))
}

/// The strictest confinement that works on this machine.
#[derive(Clone, Debug)]
pub struct BestConfinement {
    /// The confinement, with the extent that was achieved.
    pub confinement: ConfinementPolicy,
    /// If the confinement is not full, a user-facing explanation of what is missing and why.
    pub warning: Option<String>,
}

/// Returns the strictest confinement that works, which must be at least as strict as `least`.
/// `command` starts a job process. Takes a few milliseconds.
///
/// # Errors
/// Fails if even `least` does not work. The message begins with "cannot".
pub async fn detect(
    command: &[OsString],
    least: ConfinementPolicy,
) -> Result<BestConfinement, JobProcessError> {
    // The only way to know is to try: a security module may allow a namespace but forbid mounts
    // inside it.
    let least_extent = least.level;
    let mut setup = JobSetup::bare(least);
    let mut last_error = JobProcessError::Silent;
    for extent in [
        ConfinementLevel::Full,
        ConfinementLevel::Partial,
        ConfinementLevel::Off,
    ] {
        if extent < least_extent {
            break;
        }
        setup.confinement.level = extent;
        match try_confinement(command, &setup).await {
            Ok(()) => {
                return Ok(BestConfinement {
                    confinement: setup.confinement,
                    warning: extent
                        .caveat()
                        .map(|caveat| format!("{caveat} ({last_error})")),
                });
            }
            Err(error) => {
                log::debug!("the confinement {extent:?} does not work: {error}");
                last_error = error;
            }
        }
    }
    Err(last_error)
}

/// Starts a job process, waits until it is confined, and ends it.
async fn try_confinement(command: &[OsString], setup: &JobSetup) -> Result<(), JobProcessError> {
    let (sender, mut events) = unbounded_channel();
    let owner = JobEventHandlers::new(move |event| {
        let _ = sender.send(event);
    });
    let process = JobProcess::start(command, setup, owner).map_err(JobProcessError::Start)?;
    let first_event = timeout(START_TIMEOUT, events.recv()).await;
    process.kill_and_wait().await;
    match first_event {
        Ok(Some(ExecutorEventKind::Ready { .. })) => Ok(()),
        Ok(Some(ExecutorEventKind::Lost { reason })) => Err(JobProcessError::Failed(reason)),
        _ => Err(JobProcessError::Silent),
    }
}
