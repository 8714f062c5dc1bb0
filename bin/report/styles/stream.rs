//! V8's `stream`: one line per test with verdict and name (without the stray `s` that V8 prints after the name).

use flotilla_messages::{Event, EventKind, Outcome, Reporter};

use crate::printable::on_one_line;
use crate::report::shared::console::Console;
use crate::report::shared::context::Context;
use crate::report::shared::{early_end, failure, live};

/// A reporter that prints a verdict and a name per line.
pub struct Stream {
    console: Console,
    /// Given if the output of tests is to be shown, which V8 does not do.
    context: Option<Context>,
}

impl Stream {
    /// Creates a reporter that writes to `console`. With a `context`, it also shows the output of tests.
    pub fn new(console: Console, context: Option<Context>) -> Self {
        Self { console, context }
    }
}

impl Reporter for Stream {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => {
                let verdict = match report.outcome {
                    Outcome::Skip => "SKIP",
                    _ if report.as_expected => "PASS",
                    Outcome::Pass => "UNEXPECTED PASS",
                    other => other.as_str(),
                };
                self.console
                    .line(&format!("{verdict}: {}", on_one_line(&report.name.path())));
                if let Some(context) = &self.context {
                    let block = failure::block(report, context, &self.console);
                    self.console.write(&block);
                }
            }
            EventKind::Stopping(reason) => self.console.line(early_end::announcement(*reason)),
            EventKind::Asked(asked) => self.console.line(&live::answer(asked, event)),
            EventKind::Notice(text) => self.console.line(text),
            EventKind::Rerun(_)
            | EventKind::RunStarted(_)
            | EventKind::Listed { .. }
            | EventKind::Started { .. }
            | EventKind::Slow(_)
            | EventKind::Pausing
            | EventKind::Placed(_)
            | EventKind::Peer(_)
            | EventKind::Sending { .. }
            | EventKind::RunFinished(_) => {}
        }
    }
}
