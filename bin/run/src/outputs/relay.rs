//! Passes events on to the reporters, and keeps the last one back from those that show the conclusion.
//!
//! The conclusion is not known when the last test ends: a report may yet be lost, and then all others must say so.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use flotilla_execution::executor::panic_text;
use flotilla_messages::{Event, EventKind, Reporter, RunEnd, RunStats, RunStatus};

/// When a reporter learns that the run has ended. The stages come in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// At once. It does not show the conclusion.
    Live,
    /// Again whenever the conclusion changes. It writes a whole file.
    Document,
    /// Only if the tests ran to an orderly end. It changes files that people maintain.
    Update,
    /// When the documents are written. It adds to a file.
    Log,
    /// When all files are written. It prints for programs.
    Console,
    /// Last, and not after an error, which has its own message. It prints for people.
    Summary,
}

/// The reporters of a run. They see each event in the order in which they were added. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Relay(Rc<RefCell<RelayState>>);

#[derive(Default)]
struct RelayState {
    /// A reporter is `None` once it is given up.
    reporters: Vec<(Stage, Option<Box<dyn Reporter>>)>,
    /// The time and the progress at the latest event; `None` before the first.
    progress: Option<(Duration, RunStats)>,
    /// The last event of the run. Actors may send further ones after a run has broken off, which reach nobody.
    end: Option<Event>,
    /// The text of each panic of a reporter that the conclusion does not have yet.
    panics: Vec<String>,
}

impl Relay {
    pub(super) fn add(&self, stage: Stage, reporter: Box<dyn Reporter>) {
        self.0.borrow_mut().reporters.push((stage, Some(reporter)));
    }

    /// Gives up the reporters of a stage.
    pub(super) fn remove(&self, stage: Stage) {
        self.0
            .borrow_mut()
            .reporters
            .retain(|(own, _)| *own != stage);
    }

    /// Returns the last event, if it has come.
    pub(super) fn end(&self) -> Option<Event> {
        self.0.borrow().end.clone()
    }

    /// Returns the time and the progress so far.
    pub(super) fn progress(&self) -> (Duration, RunStats) {
        self.0.borrow().progress.unwrap_or_default()
    }

    /// Ends a run whose actors have not done that, and begins it first if need be. Returns its last event.
    pub(super) fn end_with(&self, end: RunEnd) -> Event {
        let event = |kind, elapsed| Event {
            at: SystemTime::now(),
            elapsed,
            stats: self.progress().1,
            kind,
        };
        let elapsed = end.summary.elapsed;
        let last = event(EventKind::RunFinished(Box::new(end)), elapsed);
        if self.0.borrow().progress.is_none() {
            self.clone().event(&event(
                EventKind::RunStarted(Box::default()),
                Duration::ZERO,
            ));
        }
        self.clone().event(&last);
        last
    }

    /// Gives the last event to the reporters of a stage.
    pub(super) fn conclude(&self, stage: Stage, end: &Event) {
        self.0
            .borrow_mut()
            .call(|own| own == stage, |reporter| reporter.event(end));
    }

    /// Takes the texts of the panics so far.
    pub(super) fn take_panics(&self) -> Vec<String> {
        std::mem::take(&mut self.0.borrow_mut().panics)
    }
}

impl RelayState {
    /// Calls the reporters of some stages. One that panics is given up, and the others go on.
    fn call(&mut self, is_called: impl Fn(Stage) -> bool, action: impl Fn(&mut dyn Reporter)) {
        for (stage, slot) in &mut self.reporters {
            if is_called(*stage)
                && let Some(reporter) = slot
                && let Err(panic) = catch_unwind(AssertUnwindSafe(|| action(&mut **reporter)))
            {
                self.panics.push(panic_text(&*panic).to_owned());
                *slot = None;
            }
        }
    }
}

impl Reporter for Relay {
    fn event(&mut self, event: &Event) {
        let mut state = self.0.borrow_mut();
        if state.end.is_some() {
            return;
        }
        state.progress = Some((event.elapsed, event.stats));
        let is_last = matches!(event.kind, EventKind::RunFinished(_));
        if is_last {
            state.end = Some(event.clone());
        }
        state.call(
            |stage| !is_last || stage == Stage::Live,
            |reporter| reporter.event(event),
        );
    }

    fn wants_ticks(&self) -> bool {
        let state = self.0.borrow();
        let mut reporters = state.reporters.iter().flat_map(|(_, reporter)| reporter);
        reporters.any(|reporter| reporter.wants_ticks())
    }

    fn tick(&mut self, status: &RunStatus) {
        let mut state = self.0.borrow_mut();
        if state.end.is_some() {
            return;
        }
        state.call(
            |_| true,
            |reporter| {
                if reporter.wants_ticks() {
                    reporter.tick(status);
                }
            },
        );
    }
}
