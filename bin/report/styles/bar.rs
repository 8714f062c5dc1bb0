//! The default style on a terminal: a bar with counts and the time left, and below it the running tests.

use flotilla_messages::{Event, EventKind, Reporter, RunStatus};

use super::bar_lines::{BarState, bar_lines};
use crate::report::shared::console::Console;
use crate::report::shared::context::Context;
use crate::report::shared::estimate::Estimate;
use crate::report::shared::frame::Frame;
use crate::report::shared::sending::Sending;
use crate::report::shared::{early_end, failure, live};
use crate::terminal;

/// A reporter that draws the bar.
pub struct Bar {
    console: Console,
    context: Context,
    frame: Frame,
    estimate: Estimate,
    sending: Sending,
    /// The numbers of columns and rows of the terminal.
    size: fn() -> (usize, usize),
    /// Whether the bar may be drawn now.
    shown: fn() -> bool,
}

impl Bar {
    /// Creates a bar on standard output, which is a terminal. In the background, only whole lines are written.
    pub fn new(console: Console, context: Context) -> Self {
        Self {
            shown: terminal::in_foreground,
            size: terminal::size,
            ..Self::of_size(console, context, || (80, 24))
        }
    }

    /// Creates a bar on a terminal of this size, in the foreground.
    pub(in crate::report) fn of_size(
        console: Console,
        context: Context,
        size: fn() -> (usize, usize),
    ) -> Self {
        let frame = Frame::default();
        let estimate = Estimate::default();
        let sending = Sending::default();
        Self {
            console,
            context,
            frame,
            estimate,
            sending,
            size,
            shown: || true,
        }
    }

    /// Writes lines above the bar.
    fn print(&mut self, bytes: &[u8]) {
        if !(self.shown)() {
            self.frame.forget();
        }
        self.console.write_after(self.frame.erase(), bytes);
        self.console.write_after(&self.frame.redraw(), b"");
    }

    fn line(&mut self, text: &str) {
        self.print(format!("{text}\n").as_bytes());
    }

    fn erase(&mut self) {
        if (self.shown)() {
            self.console.write_after(self.frame.erase(), b"");
        }
        self.frame.forget();
    }
}

impl Reporter for Bar {
    fn event(&mut self, event: &Event) {
        self.sending.note(&event.kind);
        match &event.kind {
            EventKind::Finished(report) => {
                if let Some(block) = failure::paragraph(report, &self.context, &self.console) {
                    self.print(&block);
                }
            }
            EventKind::Rerun(report) => {
                let mut block = failure::rerun(report, &self.context, &self.console);
                block.push(b'\n');
                self.print(&block);
            }
            EventKind::Stopping(reason) => self.line(early_end::announcement(*reason)),
            EventKind::Slow(test) => self.line(&live::slow(test, event.elapsed)),
            EventKind::Asked(asked) => self.line(&live::answer(asked, event)),
            EventKind::Notice(text) => self.line(text),
            EventKind::Pausing | EventKind::RunFinished(_) => self.erase(),
            // Shown with the next tick.
            EventKind::RunStarted(_)
            | EventKind::Listed { .. }
            | EventKind::Started { .. }
            | EventKind::Placed(_)
            | EventKind::Peer(_)
            | EventKind::Sending { .. } => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        if !(self.shown)() {
            return self.frame.forget();
        }
        let left = self.estimate.left(status.elapsed, &status.stats);
        let state = BarState {
            status,
            left,
            sending: self.sending.line(),
        };
        let lines = bar_lines(&state, (self.size)(), |style, text| {
            self.console.styled(style, text)
        });
        let drawn = self.frame.draw(lines);
        self.console.write_after(&drawn, b"");
    }
}
