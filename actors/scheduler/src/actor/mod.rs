//! The actor that wraps the scheduler's core.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message, Recipient};
use flotilla_messages::{EventKind, ExecutionPlace, StopReason, TestCaseProvider};
use flotilla_pool::executor::{ExecutorEvent, ExecutorId, ExecutorOrder};
use flotilla_pool::pool::DaemonPermits;
use flotilla_runtime::{CoreActor, DeathWatch};

use crate::RunEndEvent;
use crate::aggregator::AggregatorMsg;
use crate::core::{CandidatePeers, Effect, Input, SchedulerCore};
use crate::lister::{self, ListerControl, ListingUpdate};
use crate::options::SchedulerOptions;

/// The interval of [`Input::Tick`], which is how often the core looks for tests that are stuck.
const TICK: Duration = Duration::from_millis(100);

/// Adds an executor to the run. The executor can change its credit later with
/// [`ExecutorEventKind::Ready`](flotilla_pool::executor::ExecutorEventKind::Ready).
#[derive(Message)]
#[rtype(result = "()")]
pub struct AddExecutor {
    /// The executor's id, which must be unique within the run.
    pub executor: ExecutorId,
    /// Where the executor runs tests.
    pub place: ExecutionPlace,
    /// Maximum number of outstanding leases, both running and queued.
    pub credit: usize,
    /// How many tests the executor runs concurrently.
    pub slots: usize,
    /// Maximum number of concurrent HEAVY tests. 0 is treated as 1.
    pub max_heavy: usize,
    /// The [builds](flotilla_messages::TestEntry::build) that the executor cannot run.
    pub lacks: Vec<u32>,
    /// The recipient of the executor's orders.
    pub orders: Recipient<ExecutorOrder>,
}

/// Requests the number of tests found so far.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "u64")]
pub struct CountTests;

/// Requests [`SchedulerCore::peers_wanted`].
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<usize>")]
pub struct GetPeersWanted;

/// Asks the scheduler to send [`RunIsLong`] once the run is [known to be
/// long](SchedulerCore::is_known_to_be_long).
#[derive(Message)]
#[rtype(result = "()")]
pub struct WatchForLongRun(pub Recipient<RunIsLong>);

/// The answer to [`WatchForLongRun`].
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct RunIsLong;

/// Stops the run early.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StopRun {
    /// Why the run is stopping.
    pub reason: StopReason,
    /// Whether to kill running tests immediately with SIGKILL.
    pub kill: bool,
}

/// The actor that owns the table of tests and leases them to executors.
pub struct Scheduler {
    core: SchedulerCore,
    executors: BTreeMap<ExecutorId, Recipient<ExecutorOrder>>,
    aggregator: Recipient<AggregatorMsg>,
    demand: Arc<ListerControl>,
    permits: Option<Arc<DaemonPermits>>,
    long_run_watcher: Option<Recipient<RunIsLong>>,
    /// Empty between inputs; kept to reuse its memory.
    effects: Vec<Effect>,
    watch: DeathWatch<RunEndEvent>,
    /// The times of the first lease and of the last verdict.
    span: Option<(Instant, Instant)>,
}

impl Scheduler {
    /// Starts a scheduler that reports to `aggregator`, and a thread that lists the tests for it.
    ///
    /// # Errors
    /// The system cannot start another thread.
    pub fn spawn(
        options: SchedulerOptions,
        cases: Arc<dyn TestCaseProvider>,
        aggregator: Recipient<AggregatorMsg>,
        watch: DeathWatch<RunEndEvent>,
    ) -> io::Result<Addr<Self>> {
        let context = Context::<Self>::new();
        let demand = Arc::new(ListerControl::default());
        // Request the first tests immediately, even if no executor has joined yet.
        demand.wants_more.store(true, Ordering::Relaxed);
        lister::start(cases, Arc::clone(&demand), context.address().recipient())?;
        Ok(context.run(Self {
            permits: options.permits.clone(),
            core: SchedulerCore::new(options),
            executors: BTreeMap::new(),
            aggregator,
            demand,
            long_run_watcher: None,
            effects: Vec::new(),
            watch,
            span: None,
        }))
    }

    /// Notifies the reporters and the run's owner that the run cannot continue.
    fn report_broken(&mut self, cause: String) {
        self.aggregator
            .do_send(AggregatorMsg::Broken(cause.clone()));
        self.watch.send(RunEndEvent::Broken(cause));
    }

    /// Records the time of the last verdict, and logs the progress of the run.
    fn note(&mut self, message: &AggregatorMsg) {
        match message {
            AggregatorMsg::Event(EventKind::Listed {
                tests,
                complete: true,
            }) => {
                log::info!("found all {tests} tests");
            }
            AggregatorMsg::Verdict { .. } => {
                if let Some((_, last)) = &mut self.span {
                    *last = Instant::now();
                }
            }
            AggregatorMsg::Over { .. } => {
                if let Some((first, last)) = self.span {
                    let span = last.saturating_duration_since(first).as_secs_f64();
                    log::info!("{span:.3} s from the first lease to the last verdict");
                }
            }
            _ => {}
        }
    }

    /// Sends an order without waiting; credit bounds how much is in flight to an executor. If the
    /// executor is gone, its loss is reported separately.
    fn order(&self, executor: ExecutorId, order: ExecutorOrder) {
        if let Some(orders) = self.executors.get(&executor) {
            orders.do_send(order);
        }
    }
}

impl CoreActor for Scheduler {
    type Input = Input;
    type Effect = Effect;

    fn effects(&mut self) -> &mut Vec<Effect> {
        &mut self.effects
    }

    fn step(&mut self, now: Instant, input: Input, effects: &mut Vec<Effect>) {
        self.core.handle(now, input, effects);
    }

    fn perform(&mut self, effect: Effect, _: &mut Context<Self>) {
        match effect {
            Effect::Assign { executor, leases } => {
                self.span
                    .get_or_insert_with(|| (Instant::now(), Instant::now()));
                self.order(executor, ExecutorOrder::Assign(leases));
            }
            Effect::Withdraw { executor, leases } => {
                self.order(executor, ExecutorOrder::Withdraw(leases));
            }
            Effect::DropIfSilent(executor) => self.order(executor, ExecutorOrder::DropIfSilent),
            Effect::StopExecutor { executor, kill } => {
                self.order(executor, ExecutorOrder::Stop { kill });
            }
            Effect::Tell(message) => {
                self.note(&message);
                // No backpressure is needed: the aggregator runs on the same arbiter, so it keeps
                // up.
                self.aggregator.do_send(message);
            }
            Effect::Stuck { reason } => self.report_broken(reason),
        }
    }

    fn after_input(&mut self, _: &mut Context<Self>) {
        self.demand
            .wants_more
            .store(self.core.wants_more(), Ordering::Relaxed);
        if let Some(permits) = &self.permits
            && let Some(slots) = self.core.local_slots_wanted()
        {
            permits.reserve_slots(slots);
        }
        if let Some(watcher) = self
            .long_run_watcher
            .take_if(|_| self.core.is_known_to_be_long())
        {
            watcher.do_send(RunIsLong);
        }
        if self.core.is_ending() {
            self.demand.stop.store(true, Ordering::Relaxed);
        }
    }
}

impl Actor for Scheduler {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        context.run_interval(TICK, |this, context| {
            if this.core.wants_ticks() {
                this.input(Input::Tick, context);
            }
        });
    }
}

impl Handler<AddExecutor> for Scheduler {
    type Result = ();

    fn handle(&mut self, join: AddExecutor, context: &mut Self::Context) {
        let AddExecutor {
            executor,
            place,
            credit,
            slots,
            max_heavy,
            lacks,
            orders,
        } = join;
        self.executors.insert(executor, orders);
        self.input(
            Input::Joined {
                executor,
                place,
                credit,
                slots,
                max_heavy,
                lacks,
            },
            context,
        );
    }
}

impl Handler<ExecutorEvent> for Scheduler {
    type Result = ();

    fn handle(&mut self, event: ExecutorEvent, context: &mut Self::Context) {
        self.input(Input::Executor(event), context);
    }
}

impl Handler<CandidatePeers> for Scheduler {
    type Result = ();

    fn handle(&mut self, candidates: CandidatePeers, context: &mut Self::Context) {
        self.input(Input::Candidates(candidates), context);
    }
}

impl Handler<ListingUpdate> for Scheduler {
    type Result = ();

    fn handle(&mut self, listing: ListingUpdate, context: &mut Self::Context) {
        match listing {
            ListingUpdate::Found(entries) => self.input(Input::Found(entries), context),
            ListingUpdate::Ended => self.input(Input::AllFound, context),
            ListingUpdate::Failed(reason) => {
                self.report_broken(format!("listing tests failed: {reason}"));
                self.input(
                    Input::Stop {
                        reason: StopReason::Broken,
                        kill: true,
                    },
                    context,
                );
            }
        }
    }
}

impl Handler<CountTests> for Scheduler {
    type Result = u64;

    fn handle(&mut self, _: CountTests, _: &mut Self::Context) -> u64 {
        self.core.found()
    }
}

impl Handler<GetPeersWanted> for Scheduler {
    type Result = Option<usize>;

    fn handle(&mut self, _: GetPeersWanted, _: &mut Self::Context) -> Self::Result {
        self.core.peers_wanted()
    }
}

impl Handler<WatchForLongRun> for Scheduler {
    type Result = ();

    fn handle(&mut self, WatchForLongRun(watcher): WatchForLongRun, context: &mut Self::Context) {
        self.long_run_watcher = Some(watcher);
        self.after_input(context);
    }
}

impl Handler<StopRun> for Scheduler {
    type Result = ();

    fn handle(&mut self, StopRun { reason, kill }: StopRun, context: &mut Self::Context) {
        self.input(Input::Stop { reason, kill }, context);
    }
}

#[cfg(test)]
mod tests;
