//! `--explain`: what `runner why` says afterwards, for every test and while it happens.

use std::sync::Arc;

use flotilla_messages::{Cases, Event, EventKind, Placement, Reporter};

use crate::report::shared::console::Console;
use crate::report::why::sheet::Sheet;
use crate::report::why::trail::Trails;

/// A reporter that prints each placement, what each test's time went into, and at the end the machines.
pub struct Explain {
    console: Console,
    cases: Arc<dyn Cases>,
    trails: Trails,
}

impl Explain {
    /// Creates a reporter that writes to `console` and gets the names of tests from `cases`.
    pub fn new(console: Console, cases: Arc<dyn Cases>) -> Self {
        Self {
            console,
            cases,
            trails: Trails::default(),
        }
    }

    fn scheduled(
        &self,
        Placement {
            test,
            place,
            attempt,
            ..
        }: &Placement,
    ) -> String {
        let attempt = if *attempt > 1 {
            format!(" (attempt {attempt})")
        } else {
            String::new()
        };
        let place = place
            .peer()
            .map_or_else(|| "locally".to_owned(), |peer| format!("on {peer}"));
        let why = self
            .trails
            .steps(*test)
            .last()
            .map_or("", |step| &step.reason);
        format!(
            "scheduled {} {place}{attempt}: {why}",
            self.cases.name(*test)
        )
    }
}

impl Reporter for Explain {
    fn event(&mut self, event: &Event) {
        self.trails.event(event);
        let mut sheet = Sheet::default();
        match &event.kind {
            EventKind::Placed(placement) => sheet.line(&self.scheduled(placement)),
            EventKind::Finished(report) => {
                if let (_, Some(time)) = self.trails.finish(event, report) {
                    sheet.line(&format!("time of {}: {time}", report.name));
                }
            }
            EventKind::RunFinished(_) => self.trails.machines.write(&mut sheet),
            _ => {}
        }
        self.console.write(sheet.to_string().as_bytes());
    }
}
