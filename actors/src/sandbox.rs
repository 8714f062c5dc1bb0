//! The executor of this machine under `runner --sandbox`: its pool runs in a job process.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Recipient};
use flotilla_cluster::proxy::{CaseMaker, MadeCases, Make};
use flotilla_execution::executor::{
    ExecutorEvent, ExecutorEventKind, ExecutorId, Lease, LeaseId, LeaseResult, Order,
};
use flotilla_execution::pool::{Permit, Permits, Review, Setup};
use flotilla_messages::port::work::RemoteLease;
use flotilla_messages::{CaseId, Cases, TestCase};
use flotilla_os::process::scratch;
use flotilla_runtime::shell::run_later;
use flotilla_sandbox::confine::Confinement;
use flotilla_sandbox::job_process::{JobOwner, JobProcess, JobSetup};

/// How the tests on this machine are confined.
#[derive(Clone, Debug)]
pub struct SandboxOptions {
    /// The command that starts a [job process](flotilla_sandbox::job_process).
    pub command: Vec<OsString>,
    /// What tests may access. They also get a temporary directory, which is their HOME and TMPDIR.
    pub confinement: Confinement,
}

/// The leases of a sandbox that have no result yet, and where results go.
struct SandboxLeases {
    executor: ExecutorId,
    events: ReviewQueue,
    open: RefCell<BTreeMap<LeaseId, Lease>>,
    permits: Option<Arc<Permits>>,
    claimed: RefCell<BTreeMap<LeaseId, Permit>>,
}

impl SandboxLeases {
    fn report(&self, kind: ExecutorEventKind) {
        let test = match &kind {
            // The run has chosen the credit.
            ExecutorEventKind::Ready { .. } => return,
            ExecutorEventKind::Finished { lease, .. } => {
                self.claimed.borrow_mut().remove(lease);
                self.open.borrow_mut().remove(lease).map(|lease| lease.test)
            }
            _ => None,
        };
        // The thread lives as long as the sender.
        let _ = self.events.send((
            test,
            ExecutorEvent {
                executor: self.executor,
                kind,
            },
        ));
    }
}

/// Takes events for the scheduler, each result with its test.
type ReviewQueue = mpsc::Sender<(Option<CaseId>, ExecutorEvent)>;

/// Starts a thread that reviews results, which waits for the disk. Other events pass through it to stay in order.
fn start_reviews(
    review: Option<Review>,
    scheduler: Recipient<ExecutorEvent>,
) -> io::Result<ReviewQueue> {
    let (queue, events): (ReviewQueue, _) = mpsc::channel();
    std::thread::Builder::new()
        .name("reviews".into())
        .spawn(move || {
            for (test, mut event) in events {
                if let (Some(review), Some(test), ExecutorEventKind::Finished { ending, .. }) =
                    (&review, test, &mut event.kind)
                {
                    review(test, ending);
                }
                scheduler.do_send(event);
            }
        })?;
    Ok(queue)
}

/// The job process of a run.
pub(super) struct Sandbox {
    pub host: JobProcess,
    leases: Rc<SandboxLeases>,
}

impl Sandbox {
    /// Starts a job process that runs tests as a pool with this setup would.
    pub fn start(
        executor: ExecutorId,
        jobs: NonZeroUsize,
        setup: Setup,
        SandboxOptions {
            command,
            confinement,
        }: SandboxOptions,
        scheduler: Recipient<ExecutorEvent>,
    ) -> io::Result<Self> {
        scratch::make(&setup.scratch)?;
        let host_setup = JobSetup {
            run: setup.run,
            jobs,
            builtin: setup.builtin,
            exec: setup.exec,
            viewed: setup.viewer.is_some(),
            ..JobSetup::of_sandbox(confinement, &setup.launcher, &setup.scratch)
        };
        let leases = Rc::new(SandboxLeases {
            executor,
            events: start_reviews(setup.review, scheduler)?,
            open: RefCell::default(),
            permits: setup.permits,
            claimed: RefCell::default(),
        });
        let for_events = Rc::clone(&leases);
        let owner = JobOwner {
            trial_failed: Box::new(move |reason| (setup.trial_failed)(reason)),
            viewer: setup.viewer,
            ..JobOwner::of(move |kind| for_events.report(kind))
        };
        Ok(Self {
            host: JobProcess::start(&command, &host_setup, owner)?,
            leases,
        })
    }

    /// Returns the last part of what each running test has printed.
    pub async fn outputs(&self) -> Vec<(CaseId, Vec<u8>)> {
        let outputs = self.host.outputs().await;
        let open = self.leases.open.borrow();
        outputs
            .into_iter()
            .filter_map(|(lease, text)| Some((open.get(&lease)?.test, text)))
            .collect()
    }
}

/// An actor that makes the cases of its leases and hands them to a sandbox.
pub(super) struct SandboxPool {
    sandbox: Rc<Sandbox>,
    maker: Addr<CaseMaker>,
    /// The leases whose cases are being made, or that wait for their permits.
    making: BTreeSet<LeaseId>,
}

impl SandboxPool {
    /// Starts the thread that makes cases.
    pub fn new(sandbox: Rc<Sandbox>, cases: Arc<dyn Cases>) -> io::Result<Self> {
        Ok(Self {
            sandbox,
            maker: CaseMaker::start(cases, None)?,
            making: BTreeSet::new(),
        })
    }

    /// Hands a test to the sandbox as soon as it has its permit, unless its lease ends first.
    fn run(&mut self, lease: LeaseId, case: TestCase, context: &mut Context<Self>) {
        let leases = &self.sandbox.leases;
        if leases
            .claimed
            .borrow()
            .get(&lease)
            .is_some_and(|permit| !permit.wait(Duration::ZERO))
        {
            run_later(context, Permits::LOOK, move |this, context| {
                this.run(lease, case, context)
            });
        } else if self.making.remove(&lease) {
            let urgent = leases
                .open
                .borrow()
                .get(&lease)
                .is_some_and(|lease| lease.urgent);
            self.sandbox.host.run(
                RemoteLease {
                    lease: lease.0,
                    case,
                    keep_output: true,
                },
                urgent,
            );
        }
    }

    fn answer(&self, lease: LeaseId, ending: LeaseResult) {
        self.sandbox
            .leases
            .report(ExecutorEventKind::Finished { lease, ending });
    }
}

impl Actor for SandboxPool {
    type Context = Context<Self>;
}

impl Handler<Order> for SandboxPool {
    type Result = ();

    fn handle(&mut self, order: Order, context: &mut Self::Context) {
        match order {
            Order::Assign(leases) => {
                self.making.extend(leases.iter().map(|lease| lease.id));
                self.sandbox
                    .leases
                    .open
                    .borrow_mut()
                    .extend(leases.iter().map(|lease| (lease.id, *lease)));
                self.maker.do_send(Make {
                    leases,
                    sent: Default::default(),
                    to: context.address().recipient(),
                });
            }
            Order::Withdraw(leases) => {
                let (here, there): (Vec<_>, _) = leases
                    .into_iter()
                    .partition(|lease| self.making.remove(lease));
                here.into_iter()
                    .for_each(|lease| self.answer(lease, LeaseResult::Withdrawn));
                self.sandbox
                    .host
                    .withdraw(there.into_iter().map(|lease| lease.0).collect());
            }
            Order::Stop { kill } => {
                for lease in std::mem::take(&mut self.making) {
                    self.answer(lease, LeaseResult::Withdrawn);
                }
                self.sandbox.host.stop(kill);
            }
        }
    }
}

impl Handler<MadeCases> for SandboxPool {
    type Result = ();

    fn handle(&mut self, MadeCases(made, _): MadeCases, context: &mut Self::Context) {
        for (lease, case) in made {
            match case {
                _ if !self.making.contains(&lease) => {}
                Ok(case) => {
                    let SandboxLeases {
                        permits, claimed, ..
                    } = &*self.sandbox.leases;
                    let permit = permits
                        .as_ref()
                        .and_then(|permits| permits.claim(&case, false));
                    claimed
                        .borrow_mut()
                        .extend(permit.map(|permit| (lease, permit)));
                    self.run(lease, *case, context);
                }
                Err(failed) => {
                    self.making.remove(&lease);
                    self.answer(lease, LeaseResult::Failed(failed));
                }
            }
        }
    }
}
