//! The slowest runs, for `--time`.

use std::time::Duration;

use flotilla_messages::{Event, EventKind, Reporter, TestReport};

use crate::results::context::Context;
use crate::results::slowest::Top;
use crate::text::format;
use crate::text::stream::Console;

/// A reporter that prints the slowest runs.
pub struct Times {
    console: Console,
    context: Context,
    slowest: Top<SlowRun>,
}

/// One of the slowest runs.
struct SlowRun {
    name: String,
    duration: Duration,
    /// Whether a status file marks the test SLOW.
    marked_slow: bool,
    /// The command, ready to paste into a shell, if the test has one.
    command: Option<Vec<u8>>,
}

impl SlowRun {
    fn new(report: &TestReport, context: &Context) -> Self {
        let case = report.case.as_ref();
        Self {
            name: report.name.to_string(),
            duration: report.duration(),
            marked_slow: case.is_some_and(|case| case.slow),
            command: case.map(|case| context.command(case)),
        }
    }

    /// Formats `   12.3 s  mjsunit/a (default)`, and the command below it.
    fn text(&self) -> Vec<u8> {
        let marked = if self.marked_slow {
            ", marked SLOW"
        } else {
            ""
        };
        let mut text = format!(
            "{:>9}  {}{marked}\n",
            format::seconds(self.duration),
            self.name
        )
        .into_bytes();
        if let Some(command) = &self.command {
            text.extend([&b"           "[..], command, b"\n"].concat());
        }
        text
    }
}

impl Times {
    /// Creates a reporter that writes the `cutoff` slowest runs to `console`.
    pub fn new(console: Console, context: Context, cutoff: usize) -> Self {
        Self {
            console,
            context,
            slowest: Top::slowest(cutoff, SlowRun::new),
        }
    }
}

impl Reporter for Times {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => self.slowest.note(report, &self.context),
            EventKind::RunFinished(_) => {
                let slowest = self.slowest.records();
                if !slowest.is_empty() {
                    self.console.line("Slowest tests:");
                    self.console.write(
                        &slowest
                            .iter()
                            .flat_map(|run| run.text())
                            .collect::<Vec<u8>>(),
                    );
                }
            }
            _ => {}
        }
    }
}
