//! The executor of this machine under `runner --sandbox`: its pool runs in a job process.
//!
//! A pool's thread makes the case of a lease, and reviews its result. The job process does not have the tree's tables, so
//! these two steps happen here.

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
    /// What tests may access. They also get a temporary directory, which is their HOME and TMPDIR.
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

/// The leases of a sandbox that have no result yet, and where results go.
struct OpenLeases {
    /// Takes events for the scheduler, each result with its test.
    events: mpsc::Sender<(Option<CaseId>, ExecutorEventKind)>,
    open: RefCell<BTreeMap<LeaseId, Lease>>,
}

impl OpenLeases {
    fn report(&self, kind: ExecutorEventKind) {
        let test = match &kind {
            // The run has chosen the credit.
            ExecutorEventKind::Ready { .. } => return,
            ExecutorEventKind::Finished { lease, .. } => {
                let closed = self.open.borrow_mut().remove(lease);
                closed.map(|lease| lease.test)
            }
            _ => None,
        };
        // The thread lives as long as the sender.
        let _ = self.events.send((test, kind));
    }

    fn finish(&self, lease: LeaseId, ending: LeaseResult) {
        self.report(ExecutorEventKind::Finished { lease, ending });
    }
}

/// Starts a thread that reviews results, which waits for the disk. Other events pass through it to stay in order.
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

/// A request to make the case of a lease, and where the case goes.
type MakeCase = (Lease, Recipient<MadeCase>);

/// The case of a lease, or why it has none.
#[derive(Message)]
#[rtype(result = "()")]
struct MadeCase(Lease, Result<Box<TestCase>, Box<Failed>>);

/// Starts a thread that makes cases, which reads files.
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

/// The job process of a run, which the pool's actor and the run's terminal share.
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

/// An actor that has the cases of its leases made, and hands them to the job process.
struct SandboxPool {
    job: RunningJob,
    maker: mpsc::Sender<MakeCase>,
    /// The leases that the job process does not have yet: their cases are being made.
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
                    // The thread lives as long as the sender.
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
            // The lease was withdrawn while its case was being made.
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
