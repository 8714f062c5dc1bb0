//! The aggregator's actor.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use actix::{Actor, ActorFutureExt, AsyncContext, Context, Handler, WrapFuture};
use flotilla_messages::{Cases, Event, EventKind, Moment, Reporter};
use flotilla_runtime::DeathWatch;

use super::core::{AggregatorCore, VerdictPolicy};
use super::message::{AggregatorMsg, Pause};
use super::reporter::Reporters;
use crate::RunEvent;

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
    /// Creates the aggregator of a run of these tests that begins now. `watch` gets its end once the reporters have
    /// the last event.
    pub fn new(
        policy: VerdictPolicy,
        cases: Arc<dyn Cases>,
        reporters: Vec<Box<dyn Reporter>>,
        watch: DeathWatch<RunEvent>,
    ) -> Self {
        Self {
            core: AggregatorCore::new(policy, Instant::now()),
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
                events.iter().for_each(|event| this.reporters.event(event));
                this.reporters.tick(&this.core.status(now));
            });
        }
    }
}

impl Handler<Pause> for ResultAggregator {
    type Result = ();

    fn handle(&mut self, Pause { resumed }: Pause, context: &mut Self::Context) {
        self.handle(AggregatorMsg::Event(EventKind::Pausing), context);
        // Until then, neither messages nor ticks are handled. A tick that is due now comes before actix begins to wait.
        self.is_paused = true;
        context.wait(resumed.into_actor(self).map(|paused, this, context| {
            this.is_paused = false;
            this.handle(AggregatorMsg::Resumed(paused.unwrap_or_default()), context);
        }));
    }
}

impl Handler<AggregatorMsg> for ResultAggregator {
    type Result = ();

    fn handle(&mut self, message: AggregatorMsg, _: &mut Self::Context) {
        if matches!(message, AggregatorMsg::Over { .. }) {
            self.core.set_skipped(self.cases.skipped());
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
pub(super) fn now() -> Moment {
    Moment {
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
        let aggregator =
            ResultAggregator::new(policy, Arc::new(Fake::scripts(0, "")), reporters, watch).start();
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
}
