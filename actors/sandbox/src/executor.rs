//! The local executor under `runner --sandbox`, whose pool runs in a job process.
//!
//! Normally a pool thread builds each lease's case and reviews its result. The job process has no
//! access to the tree's test tables, so those two steps happen here instead.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::{Arc, mpsc};

use actix::{Actor, AsyncContext, Context, Handler, Message, Recipient};
use flotilla_execution::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, Failed, Lease, LeaseId, LeaseResult, Order,
};
use flotilla_execution::pool::{Review, Setup};
use flotilla_execution::sandbox::{Answer, Sandbox, SandboxControl};
use flotilla_messages::port::work::RemoteLease;
use flotilla_messages::{CaseId, Cases, TestCase};
use flotilla_os::process::scratch;

use crate::confine::Confinement;
use crate::job_process::{JobOwner, JobProcess, JobProcessError, JobSetup};

/// How the tests on this machine are confined.
#[derive(Clone, Debug)]
pub struct SandboxOptions {
    /// The command that starts a [job process](crate::job_process).
    pub command: Vec<OsString>,
    /// What tests may access. A temporary directory is added, and used as their HOME and TMPDIR.
    pub confinement: Confinement,
}

impl Sandbox for SandboxOptions {
    fn start(
        self: Box<Self>,
        executor: ExecutorId,
        jobs: NonZeroUsize,
        setup: Setup,
        cases: Arc<dyn Cases>,
        scheduler: Recipient<ExecutorEvent>,
    ) -> io::Result<(Recipient<Order>, Box<dyn SandboxControl>)> {
        scratch::make(&setup.scratch).map_err(|error| {
            io::Error::other(JobProcessError::Scratch(setup.scratch.clone(), error))
        })?;
        let job_setup = JobSetup {
            run: setup.run,
            jobs,
            builtin: setup.builtin,
            exec: setup.exec,
            viewed: setup.viewer.is_some(),
            ..JobSetup::for_sandbox(self.confinement, &setup.launcher, &setup.scratch)
        };
        let leases = Rc::new(OpenLeases {
            events: start_reviews(executor, setup.review, scheduler)?,
            open: RefCell::default(),
        });
        let for_events = Rc::clone(&leases);
        let owner = JobOwner {
            smoke_test_failed: Box::new(move |reason| (setup.smoke_test_failed)(reason)),
            viewer: setup.viewer,
            ..JobOwner::new(move |kind| for_events.report(kind))
        };
        let job = RunningJob {
            process: Rc::new(JobProcess::start(&self.command, &job_setup, owner)?),
            leases,
        };
        let pool = SandboxPool {
            job: job.clone(),
            maker: start_case_maker(cases)?,
            waiting: BTreeSet::new(),
        };
        Ok((pool.start().recipient(), Box::new(job)))
    }
}

/// A sandbox's unanswered leases, and the channel for their results.
struct OpenLeases {
    /// Carries events to the scheduler. Each result is paired with its test.
    events: mpsc::Sender<(Option<CaseId>, ExecutorEventKind)>,
    open: RefCell<BTreeMap<LeaseId, Lease>>,
}

impl OpenLeases {
    fn report(&self, kind: ExecutorEventKind) {
        let test = match &kind {
            // The run has already set this executor's credit, so the scheduler does not need this
            // event.
            ExecutorEventKind::Ready { .. } => return,
            ExecutorEventKind::Finished { lease, .. } => {
                let closed = self.open.borrow_mut().remove(lease);
                closed.map(|lease| lease.test)
            }
            _ => None,
        };
        // Cannot fail: the thread lives as long as the sender.
        let _ = self.events.send((test, kind));
    }

    fn finish(&self, lease: LeaseId, ending: LeaseResult) {
        self.report(ExecutorEventKind::Finished { lease, ending });
    }
}

/// Starts a thread for reviewing results, since that blocks on the disk. Other events pass through
/// it to preserve ordering.
fn start_reviews(
    executor: ExecutorId,
    review: Option<Review>,
    scheduler: Recipient<ExecutorEvent>,
) -> io::Result<mpsc::Sender<(Option<CaseId>, ExecutorEventKind)>> {
    start_thread("reviews", move |(test, mut kind)| {
        if let Some(review) = &review
            && let Some(test) = test
            && let ExecutorEventKind::Finished { ending, .. } = &mut kind
        {
            review(test, ending);
        }
        scheduler.do_send(ExecutorEvent { executor, kind });
    })
}

/// A request to build a lease's case, and the recipient of the result.
type MakeCase = (Lease, Recipient<MadeCase>);

/// A lease's case, or why it could not be built.
#[derive(Message)]
#[rtype(result = "()")]
struct MadeCase(Lease, Result<Box<TestCase>, Box<Failed>>);

/// Starts a thread for building cases, since that reads files.
fn start_case_maker(cases: Arc<dyn Cases>) -> io::Result<mpsc::Sender<MakeCase>> {
    start_thread("cases", move |(lease, pool): MakeCase| {
        pool.do_send(MadeCase(lease, lease.make_case(&*cases)));
    })
}

/// Starts a thread that handles each item of a channel, in order, until the sender is dropped.
fn start_thread<T: Send + 'static>(
    name: &str,
    handle: impl FnMut(T) + Send + 'static,
) -> io::Result<mpsc::Sender<T>> {
    let (sender, items) = mpsc::channel();
    std::thread::Builder::new()
        .name(name.into())
        .spawn(move || items.into_iter().for_each(handle))?;
    Ok(sender)
}

/// A run's job process, shared between the pool's actor and the handle that pauses or ends it.
#[derive(Clone)]
struct RunningJob {
    process: Rc<JobProcess>,
    leases: Rc<OpenLeases>,
}

impl SandboxControl for RunningJob {
    fn outputs(&self) -> Answer<'_, Vec<(CaseId, Vec<u8>)>> {
        Box::pin(async {
            let outputs = self.process.outputs().await;
            let open = self.leases.open.borrow();
            outputs
                .into_iter()
                .filter_map(|(lease, text)| Some((open.get(&lease)?.test, text)))
                .collect()
        })
    }

    fn pause(&self) -> Answer<'_, ()> {
        Box::pin(self.process.pause())
    }

    fn resume(&self) {
        self.process.resume();
    }

    fn end(&self) -> Answer<'_, ()> {
        Box::pin(self.process.end())
    }
}

/// An actor that has the cases for its leases built, then forwards them to the job process.
struct SandboxPool {
    job: RunningJob,
    maker: mpsc::Sender<MakeCase>,
    /// The leases not yet sent to the job process, because their cases are still being built.
    waiting: BTreeSet<LeaseId>,
}

impl Actor for SandboxPool {
    type Context = Context<Self>;
}

impl Handler<Order> for SandboxPool {
    type Result = ();

    fn handle(&mut self, order: Order, context: &mut Self::Context) {
        let RunningJob { process, leases } = &self.job;
        match order {
            Order::Assign(assigned) => {
                for lease in assigned {
                    self.waiting.insert(lease.id);
                    leases.open.borrow_mut().insert(lease.id, lease);
                    // Cannot fail: the thread lives as long as the sender.
                    let _ = self.maker.send((lease, context.address().recipient()));
                }
            }
            Order::Withdraw(withdrawn) => {
                let mut sent = Vec::new();
                for lease in withdrawn {
                    if self.waiting.remove(&lease) {
                        leases.finish(lease, LeaseResult::Withdrawn);
                    } else {
                        sent.push(lease.0);
                    }
                }
                process.withdraw(sent);
            }
            Order::Stop { kill } => {
                for lease in std::mem::take(&mut self.waiting) {
                    leases.finish(lease, LeaseResult::Withdrawn);
                }
                process.stop(kill);
            }
        }
    }
}

impl Handler<MadeCase> for SandboxPool {
    type Result = ();

    fn handle(&mut self, MadeCase(lease, made): MadeCase, _: &mut Self::Context) {
        if !self.waiting.remove(&lease.id) {
            // The lease was withdrawn while its case was being built.
            return;
        }
        match made {
            Ok(case) => {
                let remote = RemoteLease {
                    lease: lease.id.0,
                    case: *case,
                    keep_output: true,
                };
                self.job.process.run(remote, lease.urgent);
            }
            Err(failed) => self
                .job
                .leases
                .finish(lease.id, LeaseResult::Failed(failed)),
        }
    }
}
