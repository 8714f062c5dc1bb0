//! The default style without a terminal: failures as they occur, a line of counts from time to time, a summary.

use std::time::Duration;

use flotilla_messages::{Event, EventKind, Reporter, RunStatus};

use crate::console::Console;
use crate::context::Context;
use crate::failure;
use crate::styles::{self, Sending};

/// Minimum time between two lines of counts.
const EVERY: Duration = Duration::from_secs(10);

/// A reporter that prints plain lines.
pub struct Plain {
    console: Console,
    context: Context,
    sending: Sending,
    /// When the last line about transfers was written, since the run's start.
    sent: Option<Duration>,
    /// When the last line of counts was written, since the run's start.
    last: Duration,
    /// Whether counts, transfers and slow tests are shown.
    shows_progress: bool,
}

impl Plain {
    /// Creates a reporter that writes to `console`.
    pub fn new(console: Console, context: Context) -> Self {
        Self {
            console,
            context,
            sending: Sending::default(),
            sent: None,
            last: Duration::ZERO,
            shows_progress: true,
        }
    }

    /// Makes this the style `none`, which prints nothing while tests pass.
    #[must_use]
    pub fn without_progress(self) -> Self {
        Self {
            shows_progress: false,
            ..self
        }
    }
}

impl Reporter for Plain {
    fn event(&mut self, event: &Event) {
        self.sending.note(&event.kind);
        match &event.kind {
            EventKind::Finished(report) => {
                if let Some(block) = failure::paragraph(report, &self.context, &self.console) {
                    self.console.write(&block);
                }
            }
            EventKind::Rerun(report) => {
                let mut block = failure::rerun(report, &self.context, &self.console);
                block.push(b'\n');
                self.console.write(&block);
            }
            EventKind::Stopping(reason) => self.console.line(styles::stop_announcement(*reason)),
            EventKind::Slow(_) | EventKind::Sending { .. } if !self.shows_progress => {}
            EventKind::Slow(test) => self.console.line(&styles::slow_line(test, event.elapsed)),
            EventKind::Asked(asked) => self.console.line(&styles::answer_to_key(asked, event)),
            EventKind::Notice(text) => self.console.line(text),
            EventKind::Sending { .. } => {
                // The first line is written at once: the event comes only after a transfer has lasted a second.
                if self
                    .sent
                    .is_none_or(|sent| event.elapsed.saturating_sub(sent) >= EVERY)
                    && let Some(line) = self.sending.line()
                {
                    self.sent = Some(event.elapsed);
                    self.console.line(&line);
                }
            }
            EventKind::RunStarted(_)
            | EventKind::Listed { .. }
            | EventKind::Started { .. }
            | EventKind::Pausing
            | EventKind::Placed(_)
            | EventKind::Peer(_)
            | EventKind::RunFinished(_) => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        self.shows_progress
    }

    fn tick(&mut self, status: &RunStatus) {
        if self.shows_progress && status.elapsed.saturating_sub(self.last) >= EVERY {
            self.last = status.elapsed;
            self.console.line(&styles::counts_line(&status.stats));
        }
    }
}
