//! Forwards events to the reporters, holding back the final event from those that show the
//! conclusion.
//!
//! The conclusion is not known when the last test finishes: a report can still fail to be written,
//! and all other reports must then reflect that.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use flotilla_messages::{Event, EventKind, Reporter, RunEnd, RunStats, RunStatus};
use flotilla_pool::executor::panic_text;

/// When a reporter receives the final event. The stages run in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Immediately. For reporters that do not show the conclusion.
    Live,
    /// Every time the conclusion changes. For reporters that write a whole file.
    Document,
    /// Only if the run finished normally. For reporters that modify hand-maintained files.
    Update,
    /// After the documents are written. For reporters that append to a file.
    Log,
    /// After all files are written. For reporters that print machine-readable output.
    Console,
    /// Last. For reporters that print a summary for people. Skipped after an error, which prints
    /// its own message.
    Summary,
}

/// A run's reporters, which receive each event in the order in which they were added. Clones share
/// the reporters.
#[derive(Clone, Default)]
pub(super) struct Relay(Rc<RefCell<RelayState>>);

#[derive(Default)]
struct RelayState {
    /// A reporter is `None` after it has panicked.
    reporters: Vec<(Stage, Option<Box<dyn Reporter>>)>,
    /// The elapsed time and statistics at the latest event, or `None` before the first event.
    progress: Option<(Duration, RunStats)>,
    /// The run's final event. Actors may send more events after a run is aborted; those are
    /// dropped.
    end: Option<Event>,
    /// The messages of reporter panics that have not been added to the conclusion yet.
    panics: Vec<String>,
}

impl Relay {
    pub(super) fn add(&self, stage: Stage, reporter: Box<dyn Reporter>) {
        self.0.borrow_mut().reporters.push((stage, Some(reporter)));
    }

    /// Removes the reporters of a stage.
    pub(super) fn remove(&self, stage: Stage) {
        self.0
            .borrow_mut()
            .reporters
            .retain(|(other, _)| *other != stage);
    }

    /// Returns the final event, if it has been received.
    pub(super) fn end(&self) -> Option<Event> {
        self.0.borrow().end.clone()
    }

    /// Returns the elapsed time and statistics so far.
    pub(super) fn progress(&self) -> (Duration, RunStats) {
        self.0.borrow().progress.unwrap_or_default()
    }

    /// Emits and returns the final event for a run whose actors did not send one. Emits a start
    /// event first if there was none.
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

    /// Delivers the final event to the reporters of a stage.
    pub(super) fn conclude(&self, stage: Stage, end: &Event) {
        self.0
            .borrow_mut()
            .call(|other| other == stage, |reporter| reporter.event(end));
    }

    /// Takes the panic messages collected so far.
    pub(super) fn take_panics(&self) -> Vec<String> {
        std::mem::take(&mut self.0.borrow_mut().panics)
    }
}

impl RelayState {
    /// Calls the reporters of the selected stages. A reporter that panics is removed, and the
    /// others continue.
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
