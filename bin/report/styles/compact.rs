//! V8's `mono` and `color`: one status line, rewritten for every test.

use flotilla_messages::{Event, EventKind, Reporter};

use crate::format;
use crate::printable::{on_one_line, printable};
use crate::report::shared::console::Console;
use crate::report::shared::context::Context;
use crate::report::shared::sending::Sending;
use crate::report::shared::{early_end, failure, live};

/// The width of the status line in characters, as in V8.
const WIDTH: usize = 75;

/// A reporter that rewrites one status line.
pub struct Compact {
    console: Console,
    context: Context,
    sending: Sending,
    shown: usize,
}

impl Compact {
    /// Creates a reporter that writes to `console`, in colour if the console has colours.
    pub fn new(console: Console, context: Context) -> Self {
        Self {
            console,
            context,
            sending: Sending::default(),
            shown: 0,
        }
    }

    fn status(&mut self, event: &Event, name: &str) {
        let times = format::clock(event.elapsed);
        let percent = format!("% {:3}", event.stats.percent());
        let passed = format!("+{:4}", event.stats.counts.expected);
        let failed = format!("-{:4}", event.stats.counts.unexpected);
        let head = times.len() + percent.len() + passed.len() + failed.len() + "[|||]: ".len();
        let room = WIDTH.saturating_sub(head);
        let name = on_one_line(name);
        let name = printable(name.as_bytes(), false);
        let name = match name.char_indices().nth(room) {
            Some((cut, _)) => format!("{}...", &name[..cut]),
            None => name.into_owned(),
        };
        let line = format!(
            "[{times}|{}|{}|{}]: {name}",
            self.console.styled("34", &percent),
            self.console.styled("32", &passed),
            self.console.styled("31", &failed),
        );
        let clear = self.clear();
        self.shown = head + name.chars().count();
        self.console.write_after(&clear, line.as_bytes());
    }

    /// Returns the text that erases the status line.
    fn clear(&mut self) -> String {
        let shown = std::mem::take(&mut self.shown);
        match shown {
            0 => String::new(),
            _ if self.console.color() => "\x1b[1K\r".into(),
            shown => format!("\r{}\r", " ".repeat(shown)),
        }
    }

    fn print(&mut self, bytes: &[u8]) {
        let clear = self.clear();
        self.console.write_after(&clear, bytes);
    }
}

impl Reporter for Compact {
    fn event(&mut self, event: &Event) {
        self.sending.note(&event.kind);
        match &event.kind {
            EventKind::Finished(report) => {
                let block = failure::block(report, &self.context, &self.console);
                if !block.is_empty() {
                    self.print(&block);
                }
                self.status(event, &report.name.path());
            }
            EventKind::Rerun(report) => {
                let block = failure::rerun(report, &self.context, &self.console);
                self.print(&block);
                self.status(event, &report.name.path());
            }
            EventKind::Stopping(reason) => {
                self.print(format!("{}\n", early_end::announcement(*reason)).as_bytes());
            }
            EventKind::Asked(asked) => {
                self.print(format!("{}\n", live::answer(asked, event)).as_bytes())
            }
            EventKind::Notice(text) => self.print(format!("{text}\n").as_bytes()),
            EventKind::RunFinished(_) => {
                self.status(event, "Done");
                self.shown = 0;
                self.console.line("");
            }
            EventKind::Sending { .. } => {
                if let Some(line) = self.sending.line() {
                    self.status(event, &line);
                }
            }
            // The shell writes its prompt where the line was.
            EventKind::Pausing => self.print(b""),
            EventKind::RunStarted(_)
            | EventKind::Listed { .. }
            | EventKind::Started { .. }
            | EventKind::Slow(_)
            | EventKind::Placed(_)
            | EventKind::Peer(_) => {}
        }
    }
}
