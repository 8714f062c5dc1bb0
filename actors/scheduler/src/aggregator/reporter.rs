//! Passes events to the reporters, so that a panicking one cannot break the run.

use std::panic::{AssertUnwindSafe, catch_unwind};

use flotilla_execution::pool::panic_text;
use flotilla_messages::{Event, EventKind, Reporter, RunStatus};

/// The reporters of a run. One that panics is removed: reporting never fails the run.
pub(super) struct Reporters {
    reporters: Vec<Box<dyn Reporter>>,
    /// Whether the reporters have the last event. The actors go on for a moment, to take leave of peers, and nothing may
    /// be drawn below the summary meanwhile.
    over: bool,
}

impl Reporters {
    pub(super) fn new(reporters: Vec<Box<dyn Reporter>>) -> Self {
        Self {
            reporters,
            over: false,
        }
    }

    pub(super) fn want_ticks(&self) -> bool {
        self.reporters.iter().any(|reporter| reporter.wants_ticks())
    }

    pub(super) fn event(&mut self, event: &Event) {
        if self.over {
            return;
        }
        self.over = matches!(event.kind, EventKind::RunFinished(_));
        for failure in self.each(|reporter| reporter.event(event)) {
            // Notify the other reporters. If one of them panics on the notice, that only goes to the log.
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

    pub(super) fn tick(&mut self, status: &RunStatus) {
        if self.over {
            return;
        }
        self.each(|reporter| {
            if reporter.wants_ticks() {
                reporter.tick(status);
            }
        });
    }

    /// Calls every reporter, and removes those that panic. Returns the text of each panic.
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

    use flotilla_messages::{Counts, RunEnd, RunStats, Summary};

    use super::*;
    use flotilla_messages::Progress;

    fn of(kind: EventKind) -> Event {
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

    /// Regression: while a run took leave of its peers, ticks drew the bar again below the summary, and it stayed there.
    #[test]
    fn nothing_reaches_a_reporter_after_the_end_of_the_run() {
        let calls = Rc::default();
        let mut reporters = Reporters::new(vec![Box::new(Counting(Rc::clone(&calls)))]);
        let progress = Progress::new(Instant::now());
        let now = super::super::actor::now();
        let status = progress.status(now);
        reporters.tick(&status);
        let summary = Summary {
            counts: Counts::default(),
            skipped: 0,
            not_run: 0,
            listing_complete: true,
            stopped: None,
            elapsed: Duration::ZERO,
            flaky_fails: false,
            timeout_fails: false,
        };
        reporters.event(&of(EventKind::RunFinished(Box::new(RunEnd::new(summary)))));
        assert_eq!(*calls.borrow(), (1, 1));
        reporters.tick(&status);
        reporters.event(&of(EventKind::Notice("gamma is no longer used".into())));
        assert_eq!(*calls.borrow(), (1, 1));
    }

    #[test]
    fn a_broken_reporter_is_disabled_and_the_others_are_notified() {
        let kept = Rc::default();
        let mut reporters =
            Reporters::new(vec![Box::new(Broken), Box::new(Kept(Rc::clone(&kept)))]);
        let event = of(EventKind::Listed {
            tests: 1,
            complete: false,
        });
        reporters.event(&event);
        reporters.event(&event);
        let notice = of(EventKind::Notice(
            "a report is incomplete: no space left".into(),
        ));
        assert_eq!(*kept.borrow(), [event.clone(), notice, event]);
    }
}
