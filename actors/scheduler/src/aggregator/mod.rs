//! Counts verdicts, and passes events to the reporters.
//!
//! Other actors report by sending an [`AggregatorMsg`] to the [`ResultAggregator`]. Its
//! [`AggregatorCore`] turns the messages into events that carry the running totals, so all
//! reporters see the same events in the same order.

mod core;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, Message, WrapFuture};
use flotilla_messages::confinement::denial;
use flotilla_messages::subtests::is_fix;
use flotilla_messages::{
    CaseId, Cases, Comparison, CrashRule, CrossCheck, Event, EventKind, InfraError, Moment,
    Outcome, Place, Reporter, RunStatus, Times,
};
use flotilla_pool::executor::{LeaseResult, panic_text};
use flotilla_runtime::DeathWatch;
use tokio::sync::oneshot;

use crate::RunEvent;

pub use self::core::{AggregatorCore, VerdictPolicy};

/// One attempt at a test that ended with an outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The outcome, and the details behind it.
    pub ending: LeaseResult,
    /// Where the test ran.
    pub place: Place,
    /// The attempt's number for this test, from 1.
    pub number: u32,
    /// The overhead on top of the process's run time.
    pub times: Times,
}

impl Attempt {
    /// Whether the outcome is the expected one.
    pub fn as_expected(&self) -> bool {
        self.ending.as_expected() == Some(true)
    }

    /// Whether the only unexpected result is that the test, or some of its subtests, passed.
    pub fn is_fixed(&self) -> bool {
        let LeaseResult::Judged(judged) = &self.ending else {
            return false;
        };
        let subtests = judged.run.output.subtests.as_deref();
        !self.as_expected() && is_fix(judged.run.judgement.outcome, subtests)
    }

    /// Whether the test ran, and had this outcome.
    pub fn has_outcome(&self, outcome: Outcome) -> bool {
        matches!(&self.ending, LeaseResult::Judged(judged) if judged.run.judgement.outcome == outcome)
    }

    /// Whether the test passed, even if that was unexpected.
    pub fn is_pass(&self) -> bool {
        self.has_outcome(Outcome::Pass)
    }

    /// Whether the test skipped itself.
    pub fn is_skipped(&self) -> bool {
        self.has_outcome(Outcome::Skip)
    }

    /// Whether the test crashed and is not subject to the crash rule of V8 and Node. Such a crash
    /// is never tolerated as a known failure.
    pub fn is_strict_crash(&self) -> bool {
        let rule = self.ending.case().map(|case| case.judge.crash_rule());
        self.has_outcome(Outcome::Crash) && rule != Some(CrashRule::V8)
    }

    /// Returns the run time of the process; zero if none was started.
    pub fn duration(&self) -> Duration {
        match &self.ending {
            LeaseResult::Judged(judged) => judged.run.output.duration,
            _ => Duration::ZERO,
        }
    }

    /// Whether the baseline comparison is [`Comparison::AlreadyFailing`]. False once it has been
    /// changed to [`Comparison::Tolerated`].
    pub fn is_untolerated_baseline_failure(&self) -> bool {
        matches!(&self.ending, LeaseResult::Judged(judged) if judged.run.output.comparison() == Some(Comparison::AlreadyFailing))
    }

    /// Returns the error in the test's output that confinement may have caused, if there is one.
    pub fn denial(&self) -> Option<&'static str> {
        let LeaseResult::Judged(judged) = &self.ending else {
            return None;
        };
        denial(&judged.run.output)
    }

    /// Returns the test's own retry count, if it specifies one.
    pub fn retries(&self) -> Option<u32> {
        self.ending.case()?.retries
    }

    /// Whether the test used files that changed during the run.
    pub fn ran_with_changes(&self) -> bool {
        self.ending
            .changed()
            .is_some_and(|changed| !changed.files.is_empty())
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
        attempt: Attempt,
    },
    /// An attempt has finished during a cross-check, and does not count for now.
    Held {
        /// The test's number.
        test: CaseId,
        /// The attempt.
        attempt: Attempt,
    },
    /// The verdict of a test. The scheduler sends exactly one per test.
    Verdict {
        /// The test's number.
        test: CaseId,
        /// The attempt that decides the verdict.
        attempt: Attempt,
        /// The preceding unexpected attempts, if the test was rerun.
        earlier: Vec<Attempt>,
        /// The cross-check of the test's first result, if there was one.
        cross_check: Option<CrossCheck<Attempt>>,
    },
    /// A warm run's result differed from that of the subsequent cold run. It is recorded as an
    /// earlier attempt in the verdict.
    WarmAttempt {
        /// The test's number.
        test: CaseId,
        /// The warm run.
        attempt: Attempt,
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
    /// The run resumes after a [`Pause`]. Local tests were paused for this long.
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
pub struct Pause {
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

/// The time between two ticks.
const TICK: Duration = Duration::from_millis(100);

/// Counts verdicts and passes events to every reporter.
pub struct ResultAggregator {
    core: AggregatorCore,
    cases: Arc<dyn Cases>,
    reporters: Reporters,
    /// Emptied after each message; kept for its allocation.
    events: Vec<Event>,
    is_paused: bool,
    watch: DeathWatch<RunEvent>,
}

impl ResultAggregator {
    /// Creates the aggregator for a run that began at `begun`. `watch` is notified of the run's end
    /// after the reporters have received the last event.
    pub fn new(
        policy: VerdictPolicy,
        begun: Instant,
        cases: Arc<dyn Cases>,
        reporters: Vec<Box<dyn Reporter>>,
        watch: DeathWatch<RunEvent>,
    ) -> Self {
        Self {
            core: AggregatorCore::new(policy, begun),
            cases,
            reporters: Reporters::new(reporters),
            events: Vec::new(),
            is_paused: false,
            watch,
        }
    }
}

impl Actor for ResultAggregator {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        if self.reporters.want_ticks() {
            context.run_interval(TICK, |this, _| {
                if this.is_paused {
                    return;
                }
                let now = now();
                let mut events = Vec::new();
                this.core.tick(now, &mut events);
                for event in &events {
                    this.reporters.event(event);
                }
                this.reporters.tick(&this.core.status(now));
            });
        }
    }
}

impl Handler<Pause> for ResultAggregator {
    type Result = ();

    fn handle(&mut self, Pause { resumed }: Pause, context: &mut Self::Context) {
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
            self.reporters.event(&event);
            if let EventKind::RunFinished(end) = event.kind {
                self.watch.send(RunEvent::Done(end));
            }
        }
        self.events = events;
    }
}

/// Reads both clocks.
fn now() -> Moment {
    Moment {
        instant: Instant::now(),
        at: SystemTime::now(),
    }
}

/// The reporters of a run. A reporter that panics is removed, so that reporting never fails the
/// run.
struct Reporters {
    reporters: Vec<Box<dyn Reporter>>,
    /// Whether the reporters have received the last event. The actors keep running briefly to
    /// disconnect from peers, and nothing may be drawn below the summary in that time.
    over: bool,
}

impl Reporters {
    fn new(reporters: Vec<Box<dyn Reporter>>) -> Self {
        Self {
            reporters,
            over: false,
        }
    }

    fn want_ticks(&self) -> bool {
        self.reporters.iter().any(|reporter| reporter.wants_ticks())
    }

    fn event(&mut self, event: &Event) {
        if self.over {
            return;
        }
        self.over = matches!(event.kind, EventKind::RunFinished(_));
        for failure in self.each(|reporter| reporter.event(event)) {
            // Notify the other reporters. If one of them panics on the notice, that only goes to
            // the log.
            let kind = EventKind::Notice(format!("a report is incomplete: {failure}"));
            let notice = Event {
                at: event.at,
                elapsed: event.elapsed,
                stats: event.stats,
                kind,
            };
            self.each(|reporter| reporter.event(&notice));
        }
    }

    fn tick(&mut self, status: &RunStatus) {
        if self.over {
            return;
        }
        self.each(|reporter| {
            if reporter.wants_ticks() {
                reporter.tick(status);
            }
        });
    }

    /// Calls every reporter, and removes those that panic. Returns the panic messages.
    fn each(&mut self, mut call: impl FnMut(&mut dyn Reporter)) -> Vec<String> {
        let mut failures = Vec::new();
        self.reporters.retain_mut(|reporter| {
            let called = catch_unwind(AssertUnwindSafe(|| call(&mut **reporter)));
            if let Err(panic) = &called {
                let failure = panic_text(&**panic).to_owned();
                log::error!("a reporter was disabled: {failure}");
                failures.push(failure);
            }
            called.is_ok()
        });
        failures
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;
    use std::time::{Duration, Instant, SystemTime};

    use flotilla_messages::{Counts, Progress, RunEnd, RunStats, RunStatus, Summary};
    use tokio::sync::{mpsc, oneshot};

    use super::*;
    use crate::fake::Fake;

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
        let reporters: Vec<Box<dyn Reporter>> = vec![Box::new(Display(Rc::clone(&shown)))];
        let aggregator = ResultAggregator::new(
            policy,
            Instant::now(),
            Arc::new(Fake::scripts(0, "")),
            reporters,
            watch,
        )
        .start();
        let (resume, resumed) = oneshot::channel();
        let pause = aggregator.send(Pause { resumed });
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

    fn event_of(kind: EventKind) -> Event {
        let at = SystemTime::UNIX_EPOCH;
        let elapsed = Duration::ZERO;
        Event {
            at,
            elapsed,
            stats: RunStats::default(),
            kind,
        }
    }

    struct Kept(Rc<RefCell<Vec<Event>>>);

    impl Reporter for Kept {
        fn event(&mut self, event: &Event) {
            self.0.borrow_mut().push(event.clone());
        }
    }

    struct Broken;

    impl Reporter for Broken {
        fn event(&mut self, _: &Event) {
            panic!("no space left");
        }
    }

    /// Counts the calls.
    struct Counting(Rc<RefCell<(usize, usize)>>);

    impl Reporter for Counting {
        fn event(&mut self, _: &Event) {
            self.0.borrow_mut().0 += 1;
        }

        fn wants_ticks(&self) -> bool {
            true
        }

        fn tick(&mut self, _: &RunStatus) {
            self.0.borrow_mut().1 += 1;
        }
    }

    /// Regression: while a run took leave of its peers, ticks drew the bar again below the summary,
    /// and it stayed there.
    #[test]
    fn nothing_reaches_a_reporter_after_the_end_of_the_run() {
        let calls = Rc::default();
        let mut reporters = Reporters::new(vec![Box::new(Counting(Rc::clone(&calls)))]);
        let progress = Progress::new(Instant::now());
        let now = now();
        let status = progress.status(now);
        reporters.tick(&status);
        let summary = Summary {
            counts: Counts::default(),
            skipped: 0,
            not_run: 0,
            listing_complete: true,
            stopped: None,
            elapsed: Duration::ZERO,
            total_timeout_fails: false,
        };
        reporters.event(&event_of(EventKind::RunFinished(Box::new(RunEnd::new(
            summary,
        )))));
        assert_eq!(*calls.borrow(), (1, 1));
        reporters.tick(&status);
        reporters.event(&event_of(EventKind::Notice(
            "gamma is no longer used".into(),
        )));
        assert_eq!(*calls.borrow(), (1, 1));
    }

    #[test]
    fn a_broken_reporter_is_disabled_and_the_others_are_notified() {
        let kept = Rc::default();
        let mut reporters =
            Reporters::new(vec![Box::new(Broken), Box::new(Kept(Rc::clone(&kept)))]);
        let event = event_of(EventKind::Listed {
            tests: 1,
            complete: false,
        });
        reporters.event(&event);
        reporters.event(&event);
        let notice = event_of(EventKind::Notice(
            "a report is incomplete: no space left".into(),
        ));
        assert_eq!(*kept.borrow(), [event.clone(), notice, event]);
    }
}
