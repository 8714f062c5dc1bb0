//! Counts verdicts, and passes events to the reporters.
//!
//! Other actors report by sending an [`AggregatorMsg`] to the [`ResultAggregator`]. Its
//! [`AggregatorCore`] turns the messages into events that carry the running totals, so all
//! reporters see the same events in the same order.

mod attempt;
mod core;

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture};
use flotilla_messages::{
    CaseId, CrossCheck, Event, EventKind, InfraError, Reporter, TestCaseProvider, Timestamp,
};
use flotilla_runtime::DeathWatch;
use tokio::sync::oneshot;

use crate::RunEndEvent;

pub use self::attempt::AttemptResult;
pub use self::core::{AggregatorCore, FlakyPolicy, VerdictPolicy, report};

/// The time between two ticks.
const TICK: Duration = Duration::from_millis(100);

/// Counts verdicts and passes events to one reporter, which relays them to the others.
///
/// The actors keep running briefly after the end of a run, so that reporter must ignore the events
/// and ticks that follow [`EventKind::RunFinished`].
pub struct ResultAggregator {
    core: AggregatorCore,
    cases: Arc<dyn TestCaseProvider>,
    reporter: Box<dyn Reporter>,
    /// Emptied after each message; kept for its allocation.
    events: Vec<Event>,
    is_paused: bool,
    watch: DeathWatch<RunEndEvent>,
}

impl ResultAggregator {
    /// Creates the aggregator for a run that began at `begun`. `watch` is notified of the run's end
    /// after `reporter` has received the last event.
    pub fn new(
        policy: VerdictPolicy,
        begun: Instant,
        cases: Arc<dyn TestCaseProvider>,
        reporter: Box<dyn Reporter>,
        watch: DeathWatch<RunEndEvent>,
    ) -> Self {
        Self {
            core: AggregatorCore::new(policy, begun),
            cases,
            reporter,
            events: Vec::new(),
            is_paused: false,
            watch,
        }
    }
}

impl Actor for ResultAggregator {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        if self.reporter.wants_ticks() {
            context.run_interval(TICK, |this, _| {
                if this.is_paused {
                    return;
                }
                let now = now();
                let mut events = Vec::new();
                this.core.tick(now, &mut events);
                for event in &events {
                    this.reporter.event(event);
                }
                this.reporter.tick(&this.core.status(now));
            });
        }
    }
}

/// A message to the aggregator: an event to pass on, or something that it turns into events.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum AggregatorMsg {
    /// An event for the reporters, passed on unchanged.
    Event(EventKind),
    /// An attempt had an unexpected result, and the test will be rerun. This is not a verdict.
    Rerun {
        /// The test's number.
        test: CaseId,
        /// The unexpected attempt.
        attempt: AttemptResult,
    },
    /// An attempt has finished during a cross-check, and does not count for now.
    Held {
        /// The test's number.
        test: CaseId,
        /// The attempt.
        attempt: AttemptResult,
    },
    /// The verdict of a test. The scheduler sends exactly one per test.
    Verdict {
        /// The test's number.
        test: CaseId,
        /// The attempt that decides the verdict.
        attempt: AttemptResult,
        /// The preceding unexpected attempts, if the test was rerun.
        earlier: Vec<AttemptResult>,
        /// The cross-check of the test's first result, if there was one.
        cross_check: Option<CrossCheck<AttemptResult>>,
        /// See [`TestReport::is_checkable`](flotilla_messages::TestReport::is_checkable).
        is_checkable: bool,
    },
    /// A warm run's result differed from that of the subsequent cold run. It is recorded as an
    /// earlier attempt in the verdict.
    PersistentAttempt {
        /// The test's number.
        test: CaseId,
        /// The warm run.
        attempt: AttemptResult,
    },
    /// A warm engine is unreliable. The first line gives the reason, and the rest gives details.
    /// The engine's tests already have verdicts and the culprit is unknown, so the whole run fails.
    WarmEngineUnreliable(String),
    /// The run is aborted, for this reason.
    Broken(String),
    /// No executor could finish a test, so it is an infrastructure error and has no verdict.
    GivenUp(InfraError),
    /// A test has left its executor without a verdict: the executor is lost (this precedes the
    /// notice about that), or the verdict awaits the baseline check.
    Left(CaseId),
    /// The user has requested the list of running tests. Contains the tail of each local test's
    /// output so far.
    ShowRunning(Vec<(CaseId, Vec<u8>)>),
    /// The run resumes after a [`PauseRun`]. Local tests were paused for this long.
    Resumed(Duration),
    /// The end of the run: no test is running and none will start. Sent once, as the last message.
    Over {
        /// The listed tests without a verdict, in the order of the listing.
        not_run: Vec<CaseId>,
        /// Whether listing was complete.
        all_found: bool,
    },
}

/// The run is about to be paused (Ctrl-Z). Once this message is handled, the reporters receive
/// nothing until `resumed` fires. Otherwise the progress display could be redrawn after it was
/// erased, and would stay on the screen.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub struct PauseRun {
    /// Receives the length of the pause when the run resumes. Dropping the sender also resumes the
    /// run.
    pub resumed: oneshot::Receiver<Duration>,
}

impl AggregatorMsg {
    /// Creates a notice for the user.
    pub fn notice(text: String) -> Self {
        Self::Event(EventKind::Notice(text))
    }
}

impl Handler<PauseRun> for ResultAggregator {
    type Result = ();

    fn handle(&mut self, PauseRun { resumed }: PauseRun, context: &mut Self::Context) {
        self.handle(AggregatorMsg::Event(EventKind::Pausing), context);
        // No messages or ticks are handled while waiting, but a tick that is already due fires
        // before actix starts to wait. The flag suppresses it.
        self.is_paused = true;
        context.wait(resumed.into_actor(self).map(|paused_for, this, context| {
            this.is_paused = false;
            this.handle(
                AggregatorMsg::Resumed(paused_for.unwrap_or_default()),
                context,
            );
        }));
    }
}

impl Handler<AggregatorMsg> for ResultAggregator {
    type Result = ();

    fn handle(&mut self, message: AggregatorMsg, _: &mut Self::Context) {
        if matches!(message, AggregatorMsg::Over { .. }) {
            self.core.set_skipped(self.cases.skipped_count());
        }
        let mut events = std::mem::take(&mut self.events);
        self.core.handle(now(), message, &mut events);
        for event in events.drain(..) {
            self.reporter.event(&event);
            if let EventKind::RunFinished(end) = event.kind {
                self.watch.send(RunEndEvent::Done(end));
            }
        }
        self.events = events;
    }
}

/// Reads both clocks.
fn now() -> Timestamp {
    Timestamp {
        instant: Instant::now(),
        at: SystemTime::now(),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use flotilla_messages::RunStatus;
    use tokio::sync::{mpsc, oneshot};

    use super::*;
    use crate::fake::FakeTests;

    /// Records what it is told, and wants ticks as a display does.
    struct Display(Rc<RefCell<Vec<&'static str>>>);

    impl Reporter for Display {
        fn event(&mut self, event: &Event) {
            self.0
                .borrow_mut()
                .push(if event.kind == EventKind::Pausing {
                    "pausing"
                } else {
                    "event"
                });
        }

        fn wants_ticks(&self) -> bool {
            true
        }

        fn tick(&mut self, _: &RunStatus) {
            self.0.borrow_mut().push("tick");
        }
    }

    /// The bar was drawn again after Ctrl-Z had erased it, and the shell wrote its prompt over it.
    #[actix_rt::test]
    async fn nothing_is_shown_between_ctrl_z_and_the_moment_at_which_the_run_goes_on() {
        tokio::time::pause();
        let shown = Rc::default();
        let policy = VerdictPolicy::default();
        let watch = DeathWatch::new("aggregator", mpsc::unbounded_channel().0);
        let aggregator = ResultAggregator::new(
            policy,
            Instant::now(),
            Arc::new(FakeTests::scripts(0, "")),
            Box::new(Display(Rc::clone(&shown))),
            watch,
        )
        .start();
        let (resume, resumed) = oneshot::channel();
        let pause = aggregator.send(PauseRun { resumed });
        aggregator.do_send(AggregatorMsg::notice("a test has ended".into()));
        pause.await.unwrap();
        tokio::time::sleep(20 * TICK).await;
        assert_eq!(*shown.borrow(), ["pausing"]);
        resume.send(Duration::ZERO).unwrap();
        tokio::time::sleep(20 * TICK).await;
        assert!(
            shown.borrow().contains(&"event") && shown.borrow().contains(&"tick"),
            "{shown:?}"
        );
    }
}
