//! The owner's side of a job process, and the search for the strictest confinement that works on this machine.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use flotilla_execution::executor::{Death, ExecutorEventKind, LeaseId, LeaseResult};
use flotilla_execution::pool::LocalPool;
use flotilla_messages::port::work::{RemoteEnding, RemoteLease};
use flotilla_messages::untrusted::LONG;
use flotilla_messages::wire::Codec;
use flotilla_messages::{CaseId, Extent, OutputViewer, TestCase, untrusted_lines};
use serde::Serialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::{JobEvent, JobOrder, JobSetup, LARGE, PIPE, UNFIT};
use crate::confine::Confinement;

/// The maximum time for a job process to start.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum time for the processes of a job to end once they are killed.
const END_TIMEOUT: Duration = Duration::from_secs(8);
/// The maximum time for a job process to answer a question.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// What the running tests have printed last. The pool of a job process numbers each case as its lease.
type LeaseOutputs = Vec<(CaseId, Vec<u8>)>;

/// Where the events of a job process go.
pub struct JobOwner {
    /// Gets the events of an executor: `Ready` once tests can run, those of the leases, and at last `Lost` or `Died`.
    pub events: Box<dyn Fn(ExecutorEventKind)>,
    /// Gets the reason why an engine has failed its trial.
    pub smoke_test_failed: Box<dyn Fn(String)>,
    /// Gets the number and the case of each lease that [`JobProcess::reclaim`] brings back, the last one first.
    pub reclaimed: Box<dyn Fn(u64, TestCase)>,
    /// Shows what tests print, if [`JobSetup::viewed`] is set.
    pub viewer: Option<Arc<dyn OutputViewer>>,
}

impl JobOwner {
    /// Returns an owner without a viewer, for which a failed trial is the loss of the executor.
    pub fn new(events: impl Fn(ExecutorEventKind) + Clone + 'static) -> Self {
        let lose = events.clone();
        let smoke_test_failed = Box::new(move |reason| lose(ExecutorEventKind::Lost { reason }));
        Self {
            events: Box::new(events),
            smoke_test_failed,
            reclaimed: Box::new(|_, _| ()),
            viewer: None,
        }
    }
}

/// Why a job process has not done what it was started for.
#[derive(Debug, thiserror::Error)]
pub enum JobProcessError {
    /// The system refuses to start the process.
    #[error("cannot start a job process: {0}")]
    Start(#[source] io::Error),
    /// The process has not become ready in time.
    #[error("cannot start a job process: it does not answer")]
    Silent,
    /// The process or its command has failed, for this reason.
    #[error("{0}")]
    Failed(String),
    /// The directory for temporary files cannot be created.
    #[error("cannot create {}: {}", .0.display(), .1)]
    Scratch(PathBuf, #[source] io::Error),
}

/// A running job process. Dropping it ends the job.
pub struct JobProcess {
    shared: Rc<JobChannel>,
    /// The task that holds the pipe for orders.
    writer: AbortHandle,
    /// Closed when the supervisor has exited.
    ended: watch::Receiver<()>,
}

/// What the handle shares with the tasks on the pipes.
struct JobChannel {
    owner: JobOwner,
    /// The orders that are not written yet.
    orders: RefCell<BytesMut>,
    ordered: Notify,
    /// The leases without a result, and whether their start was reported.
    open: RefCell<BTreeMap<u64, (TestCase, bool)>>,
    asking: RefCell<Option<oneshot::Sender<LeaseOutputs>>>,
}

impl JobProcess {
    /// Starts a job process. `command` must start a process that calls [`main`](super::main()). Must be called in an actix
    /// `System`. Leases may follow at once.
    ///
    /// # Errors
    /// The process cannot be started. Later failures are reported as `Lost`.
    pub fn start(command: &[OsString], setup: &JobSetup, owner: JobOwner) -> io::Result<Self> {
        let (program, args) = command
            .split_first()
            .ok_or_else(|| io::Error::other("no command is set"))?;
        let shared = Rc::new(JobChannel {
            owner,
            orders: RefCell::default(),
            ordered: Notify::new(),
            open: RefCell::default(),
            asking: RefCell::default(),
        });
        // The supervisor reads the first copy from the pipe, and the job process the second.
        shared.send(setup)?;
        shared.send(setup)?;
        let (orders, stdin) = pipe::pipe()?;
        let (stdout, events) = pipe::pipe()?;
        let (stderr, errors) = pipe::pipe()?;
        // Nothing of the owner may reach the tests: neither its variables nor its working directory.
        let mut command = Command::new(program);
        // Without /proc, the supervisor finds its program by this word.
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
        let (ending, ended) = watch::channel(());
        let process = Self {
            shared: Rc::clone(&shared),
            writer: writer.clone(),
            ended,
        };
        let codec = setup.event_codec();
        let credit = LocalPool::credit(setup.jobs);
        // This task outlives the handle. Whichever ends first, the events or the supervisor, it aborts the writer. That
        // closes the pipe for orders, which ends the rest of the job.
        actix_rt::spawn(async move {
            let read = async {
                let read = shared.read_events(events, codec, credit).await;
                writer.abort();
                read
            };
            let closer = writer.clone();
            // If the supervisor is killed, the job must not go on without limits.
            let exit = actix_rt::task::spawn_blocking(move || {
                supervisor.wait().inspect(|_| closer.abort())
            });
            let (read, said, exit) = tokio::join!(read, last_words(errors), exit);
            let reason = said.unwrap_or_else(|| match read {
                Ok(()) => "the job process has ended".to_owned(),
                Err(error) => format!("cannot read from the job process: {error}"),
            });
            // A death counts against the tests that were running. An end that no test can have caused is no death.
            let unfit = matches!(exit, Ok(Ok(status)) if status.code() == Some(UNFIT.into()));
            let has_tests = !shared.open.borrow().is_empty();
            let death = (has_tests && !unfit).then_some(Death::JobProcess);
            (shared.owner.events)(ExecutorEventKind::end(death, reason));
            drop(ending);
        });
        Ok(process)
    }

    /// Runs a test; if it is urgent, before those that wait. The caller limits the number of waiting leases.
    pub fn run(&self, lease: RemoteLease, urgent: bool) {
        let id = lease.lease;
        let order = JobOrder::Run {
            lease: Box::new(lease),
            urgent,
        };
        let sent = self.shared.send(&order);
        // The case is taken back out of the order, which spares a copy for each test.
        if let JobOrder::Run { lease, .. } = order {
            self.shared
                .open
                .borrow_mut()
                .insert(id, (lease.case, false));
        }
        if let Err(error) = sent {
            let reason = error.to_string();
            self.shared
                .finish(id, RemoteEnding::ExecutorError { reason });
        }
    }

    /// Ends these leases: waiting ones are not begun, and running tests are ended.
    pub fn withdraw(&self, leases: Vec<u64>) {
        self.order(&JobOrder::Withdraw(leases));
    }

    /// Takes back the leases that wait for a thread, see [`JobOwner::reclaimed`]. Running tests go on.
    pub fn reclaim(&self) {
        self.order(&JobOrder::Reclaim);
    }

    /// Ends all running tests, by SIGKILL or by SIGTERM first; no more are begun.
    pub fn stop(&self, kill: bool) {
        self.order(&JobOrder::Stop { kill });
    }

    /// Stops all running tests and their clocks until [`resume`](Self::resume).
    pub async fn pause(&self) {
        self.ask(&JobOrder::Pause).await;
    }

    /// Ends a pause.
    pub fn resume(&self) {
        self.order(&JobOrder::Resume);
    }

    /// Returns the last part of what each running test has printed.
    pub async fn outputs(&self) -> Vec<(LeaseId, Vec<u8>)> {
        let outputs = self.ask(&JobOrder::ShowOutputs).await;
        outputs
            .into_iter()
            .map(|(id, text)| (LeaseId(id.0), text))
            .collect()
    }

    /// Kills every process of the job and waits for their end, for some seconds if one does not die.
    pub async fn end(&self) {
        self.writer.abort();
        if timeout(END_TIMEOUT, self.ended.clone().changed())
            .await
            .is_err()
        {
            log::warn!(
                "some processes of tests do not exit; their supervisor keeps trying to kill them"
            );
        }
    }

    fn order(&self, order: &JobOrder) {
        // Only a case can be too large.
        let _ = self.shared.send(order);
    }

    async fn ask(&self, order: &JobOrder) -> LeaseOutputs {
        let (asking, answer) = oneshot::channel();
        self.shared.asking.replace(Some(asking));
        self.order(order);
        let Ok(Ok(outputs)) = timeout(ANSWER_TIMEOUT, answer).await else {
            log::debug!("the job process has not answered {order:?}");
            return Vec::new();
        };
        outputs
    }
}

impl Drop for JobProcess {
    fn drop(&mut self) {
        self.writer.abort();
    }
}

impl JobChannel {
    fn send(&self, frame: &impl Serialize) -> io::Result<()> {
        self.ordered.notify_one();
        Codec::new(LARGE)
            .encode(frame, &mut self.orders.borrow_mut())
            .map_err(io::Error::other)
    }

    async fn write_orders(self: Rc<Self>, mut pipe: pipe::Sender) -> io::Result<()> {
        loop {
            self.ordered.notified().await;
            pipe.write_all(&self.orders.take()).await?;
        }
    }

    async fn read_events(
        &self,
        mut pipe: pipe::Receiver,
        mut codec: Codec,
        credit: usize,
    ) -> io::Result<()> {
        let mut frames = BytesMut::new();
        let mut ready = Some(ExecutorEventKind::Ready { credit });
        loop {
            while let Some(event) = codec.decode(&mut frames).map_err(io::Error::other)? {
                self.handle(event, &mut ready);
            }
            frames.reserve(PIPE);
            if pipe.read_buf(&mut frames).await? == 0 {
                return Ok(());
            }
        }
    }

    /// Passes an event on. Repeated ones are dropped, so that a job process cannot fill its owner's mailbox.
    fn handle(&self, event: JobEvent, ready: &mut Option<ExecutorEventKind>) {
        let JobOwner {
            events,
            smoke_test_failed,
            reclaimed,
            viewer,
        } = &self.owner;
        match event {
            JobEvent::Ready => {
                if let Some(ready) = ready.take() {
                    events(ready);
                }
            }
            JobEvent::Started(lease) => {
                if let Some((case, started @ false)) = self.open.borrow_mut().get_mut(&lease) {
                    *started = true;
                    let name = case.name.clone();
                    let timeout = case.timeout;
                    events(ExecutorEventKind::Started {
                        lease: LeaseId(lease),
                        name,
                        timeout,
                    });
                }
            }
            JobEvent::Finished {
                lease,
                mut ending,
                started,
            } => {
                if let RemoteEnding::Judged(run) = &mut *ending {
                    run.output.started = started;
                }
                self.finish(lease, *ending);
            }
            JobEvent::SelectionSnapshot(leases) => {
                for lease in leases.into_iter().rev() {
                    if let Entry::Occupied(open) = self.open.borrow_mut().entry(lease)
                        && let (_, false) = open.get()
                    {
                        reclaimed(lease, open.remove().0);
                    }
                }
            }
            JobEvent::OutputStarts(test) => viewer.iter().for_each(|viewer| viewer.starts(&test)),
            JobEvent::Printed(to, bytes) => {
                viewer.iter().for_each(|viewer| viewer.prints(to, &bytes));
            }
            JobEvent::OutputEnds => viewer.iter().for_each(|viewer| viewer.ends()),
            JobEvent::SmokeTestFailed(reason) => smoke_test_failed(reason),
            JobEvent::Answer(outputs) => {
                if let Some(asking) = self.asking.take() {
                    let _ = asking.send(outputs);
                }
            }
        }
    }

    fn finish(&self, lease: u64, ending: RemoteEnding) {
        let Some((case, _)) = self.open.borrow_mut().remove(&lease) else {
            return;
        };
        let ending = LeaseResult::from_ending(case, ending);
        (self.owner.events)(ExecutorEventKind::Finished {
            lease: LeaseId(lease),
            ending,
        });
    }
}

/// Returns the start of what supervisor and job process write to standard error, if anything.
async fn last_words(pipe: pipe::Receiver) -> Option<String> {
    let mut words = Vec::new();
    let _ = pipe.take(LONG as u64).read_to_end(&mut words).await;
    (!words.is_empty()).then(|| untrusted_lines(words.trim_ascii(), LONG))
}

/// The strictest confinement that works on this machine.
#[derive(Clone, Debug)]
pub struct BestConfinement {
    /// The confinement, with the extent that was reached.
    pub confinement: Confinement,
    /// If that is not full: what it lacks and why, for users.
    pub warning: Option<String>,
}

/// Returns the strictest confinement that works, at least to the extent of `least`. `command` starts a job process. Takes
/// a few milliseconds.
///
/// # Errors
/// Why not even that works; the text begins with "cannot".
pub async fn detect(
    command: &[OsString],
    least: Confinement,
) -> Result<BestConfinement, JobProcessError> {
    // Only trying can tell: a security module may allow a namespace and forbid the mounts in it.
    let least_extent = least.extent;
    let mut setup = JobSetup::bare(least);
    let mut last_error = JobProcessError::Silent;
    for extent in [Extent::Full, Extent::Partial, Extent::Off] {
        if extent < least_extent {
            break;
        }
        setup.confinement.extent = extent;
        match ReadyJob::start(command, &setup).await {
            Ok(job) => {
                job.process.end().await;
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

/// A job process that has confined itself, with the events that follow `Ready`.
pub(super) struct ReadyJob {
    pub process: JobProcess,
    pub events: UnboundedReceiver<ExecutorEventKind>,
}

impl ReadyJob {
    /// Starts a job process, and waits until it is confined.
    pub async fn start(command: &[OsString], setup: &JobSetup) -> Result<Self, JobProcessError> {
        let (sender, mut events) = unbounded_channel();
        let owner = JobOwner::new(move |event| {
            let _ = sender.send(event);
        });
        let process = JobProcess::start(command, setup, owner).map_err(JobProcessError::Start)?;
        let error = match timeout(START_TIMEOUT, events.recv()).await {
            Ok(Some(ExecutorEventKind::Ready { .. })) => return Ok(Self { process, events }),
            Ok(Some(ExecutorEventKind::Lost { reason })) => JobProcessError::Failed(reason),
            _ => JobProcessError::Silent,
        };
        process.end().await;
        Err(error)
    }
}
