//! V8's `verbose`, with one line per test, and `ci`, which prints little but keeps a bot from assuming that the run
//! hangs.

use std::time::Duration;

use flotilla_messages::{
    Event, EventKind, Outcome, Reporter, RunStatus, RunningTest, TestReport, Verdict,
};

use crate::format;
use crate::printable::on_one_line;
use crate::report::shared::console::Console;
use crate::report::shared::context::Context;
use crate::report::shared::{early_end, failure, live};

/// After this long without a line, `verbose` lists the running tests.
const VERBOSE_SILENCE: Duration = Duration::from_secs(30);
/// After this long without a line, `ci` prints the time.
const CI_SILENCE: Duration = Duration::from_secs(60);

/// A reporter that prints one line per test, or a sign of life every minute, and the failures at the end.
pub struct Verbose {
    console: Console,
    context: Context,
    quiet: bool,
    /// When the last line was written, since the run's start.
    last: Duration,
    failures: Vec<u8>,
}

impl Verbose {
    /// Creates a reporter that writes to `console`. If `quiet` is true, its style is `ci`.
    pub fn new(console: Console, context: Context, quiet: bool) -> Self {
        Self {
            console,
            context,
            quiet,
            last: Duration::ZERO,
            failures: Vec::new(),
        }
    }

    fn line(&mut self, text: &str, now: Duration) {
        self.console.line(text);
        self.last = now;
    }
}

impl Reporter for Verbose {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => {
                self.failures
                    .extend(failure::blocks(report, &self.context, &self.console));
                if !self.quiet {
                    self.line(&line(report), event.elapsed);
                }
            }
            EventKind::Rerun(report) if !self.quiet => {
                self.line(&format!("{}; rerunning", line(report)), event.elapsed);
            }
            EventKind::Stopping(reason) => {
                self.line(early_end::announcement(*reason), event.elapsed)
            }
            EventKind::Slow(test) if !self.quiet => {
                self.line(&live::slow(test, event.elapsed), event.elapsed);
            }
            EventKind::Asked(asked) => self.line(&live::answer(asked, event), event.elapsed),
            EventKind::Notice(text) => self.line(text, event.elapsed),
            EventKind::RunFinished(_) => {
                self.line("", event.elapsed);
                self.console.write(&self.failures);
            }
            EventKind::Rerun(_)
            | EventKind::RunStarted(_)
            | EventKind::Listed { .. }
            | EventKind::Started { .. }
            | EventKind::Slow(_)
            | EventKind::Pausing
            | EventKind::Placed(_)
            | EventKind::Peer(_)
            | EventKind::Sending { .. } => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        let silence = status.elapsed.saturating_sub(self.last);
        if self.quiet && silence >= CI_SILENCE {
            self.line(&format::time(status.at), status.elapsed);
        } else if !self.quiet && silence >= VERBOSE_SILENCE {
            let mut text = String::from("Still working:");
            for RunningTest { name, since, .. } in &status.running {
                let age = status.elapsed.saturating_sub(*since).as_secs();
                text.push_str(&format!("\n  {name} for {age} s"));
            }
            self.line(&text, status.elapsed);
        }
    }
}

/// Formats `mjsunit/a default: pass`, as V8 does, but with XFAIL for an expected failure and XPASS for an unexpected
/// pass. A test that skipped itself has its reason, and the processes that a test left behind are named. A test that ran
/// several times has all attempts, as in V8 since 9.3: `mjsunit/a default: FAIL PASS`.
fn line(report: &TestReport) -> String {
    let verdict = match (report.verdict(), report.earlier.is_empty()) {
        (
            Verdict {
                outcome: Outcome::Pass,
                as_expected: true,
            },
            true,
        ) => "pass".to_owned(),
        _ => report
            .attempts()
            .map(|attempt| attempt.verdict().as_str())
            .collect::<Vec<_>>()
            .join(" "),
    };
    let place = report
        .place
        .peer()
        .map(|peer| format!(" (on {peer})"))
        .unwrap_or_default();
    let reason = report
        .skip_reason()
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default();
    let left = report
        .leftovers()
        .map(|left| format!("; left behind: {left}"))
        .unwrap_or_default();
    let changed = report
        .changed_note()
        .map(|note| format!("; {note}"))
        .unwrap_or_default();
    let shortcut = report
        .shortcut()
        .map(|it| format!("; {}", it.as_str()))
        .unwrap_or_default();
    let path = report.name.path();
    let name = on_one_line(&path);
    let variant = report.name.variant_and_detail();
    format!("{name} {variant}: {verdict}{place}{reason}{left}{changed}{shortcut}")
}
