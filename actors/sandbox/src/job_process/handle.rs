//! The owner's side of a job process.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt;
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
use flotilla_messages::{OutputViewer, TestCase, untrusted_lines};
use serde::Serialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::pipe;
use tokio::sync::{Notify, oneshot, watch};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::protocol::{JobEvent, JobOrder, JobSetup, LARGE, PIPE, UNFIT};

/// The maximum time for the processes of a job to end once they are killed.
const END_TIMEOUT: Duration = Duration::from_secs(8);
/// The maximum time for a job process to answer a question.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// What the running tests have printed last.
type LeaseOutputs = Vec<(LeaseId, Vec<u8>)>;

/// Where the events of a job process go.
pub struct JobOwner {
    /// Gets the events of an executor: `Ready` once tests can run, those of the leases, and at last `Lost` or `Died`.
    pub events: Box<dyn Fn(ExecutorEventKind)>,
    /// Gets the reason why an engine has failed its trial.
    pub trial_failed: Box<dyn Fn(String)>,
    /// Gets the number and the case of each lease that [`JobProcess::recall`] brings back, the last one first.
    pub recalled: Box<dyn Fn(u64, TestCase)>,
    /// Shows what tests print, if [`JobSetup::viewed`] is set.
    pub viewer: Option<Arc<dyn OutputViewer>>,
}

impl JobOwner {
    /// Returns an owner without a viewer, for which a failed trial is the loss of the executor.
    pub fn of(events: impl Fn(ExecutorEventKind) + Clone + 'static) -> Self {
        let lose = events.clone();
        let trial_failed = Box::new(move |reason| lose(ExecutorEventKind::Lost { reason }));
        Self {
            events: Box::new(events),
            trial_failed,
            recalled: Box::new(|_, _| ()),
            viewer: None,
        }
    }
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
        let (orders, ordered, open, asking) = Default::default();
        let shared = Rc::new(JobChannel {
            owner,
            orders,
            ordered,
            open,
            asking,
        });
        // One for the supervisor, and one for the job process.
        shared.send(setup)?;
        shared.send(setup)?;
        let (orders, stdin) = pipe::pipe()?;
        let (stdout, events) = pipe::pipe()?;
        let (stderr, errors) = pipe::pipe()?;
        let mut supervisor = Command::new(program)
            .arg0("flotilla")
            .args(args)
            .env_clear()
            .current_dir("/")
            .stdin(Stdio::from(stdin.into_blocking_fd()?))
            .stdout(Stdio::from(stdout.into_blocking_fd()?))
            .stderr(Stdio::from(stderr.into_blocking_fd()?))
            .spawn()?;
        let writer = actix_rt::spawn(Rc::clone(&shared).write_orders(orders)).abort_handle();
        let (ending, ended) = watch::channel(());
        let host = Self {
            shared: Rc::clone(&shared),
            writer: writer.clone(),
            ended,
        };
        let codec = setup.event_codec();
        let credit = LocalPool::credit(setup.jobs);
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
            let unfit = matches!(exit, Ok(Ok(status)) if status.code() == Some(UNFIT.into()));
            let death = (!unfit && !shared.open.borrow().is_empty()).then_some(Death::JobProcess);
            (shared.owner.events)(ExecutorEventKind::end(death, reason));
            drop(ending);
        });
        Ok(host)
    }

    /// Runs a test; if it is urgent, before those that wait. The caller limits the number of waiting leases.
    pub fn run(&self, lease: RemoteLease, urgent: bool) {
        let order = JobOrder::Run {
            lease: Box::new(lease),
            urgent,
        };
        let sent = self.shared.send(&order);
        let JobOrder::Run { lease, .. } = order else {
            return;
        };
        self.shared
            .open
            .borrow_mut()
            .insert(lease.lease, (lease.case, false));
        if let Err(error) = sent {
            self.shared.finish(
                lease.lease,
                RemoteEnding::Unable {
                    reason: error.to_string(),
                },
            );
        }
    }

    /// Ends these leases: waiting ones are not begun, and running tests are ended.
    pub fn withdraw(&self, leases: Vec<u64>) {
        self.order(&JobOrder::Withdraw(leases));
    }

    /// Takes back the leases that wait for a thread, see [`JobOwner::recalled`]. Running tests go on.
    pub fn recall(&self) {
        self.order(&JobOrder::Recall);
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
        self.ask(&JobOrder::ShowOutputs).await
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
        timeout(ANSWER_TIMEOUT, answer)
            .await
            .ok()
            .and_then(Result::ok)
            .unwrap_or_default()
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
            trial_failed,
            recalled,
            viewer,
        } = &self.owner;
        match event {
            JobEvent::Ready => ready.take().into_iter().for_each(events),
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
            JobEvent::Recalled(leases) => {
                for lease in leases.into_iter().rev() {
                    if let Entry::Occupied(open) = self.open.borrow_mut().entry(lease)
                        && let (_, false) = open.get()
                    {
                        recalled(lease, open.remove().0);
                    }
                }
            }
            JobEvent::OutputStarts(test) => viewer.iter().for_each(|viewer| viewer.starts(&test)),
            JobEvent::Printed(to, bytes) => {
                viewer.iter().for_each(|viewer| viewer.prints(to, &bytes))
            }
            JobEvent::OutputEnds => viewer.iter().for_each(|viewer| viewer.ends()),
            JobEvent::TrialFailed(reason) => trial_failed(reason),
            JobEvent::Answer(outputs) => {
                if let Some(asking) = self.asking.take() {
                    let _ = asking.send(
                        outputs
                            .into_iter()
                            .map(|(id, text)| (LeaseId(id.0), text))
                            .collect(),
                    );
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
