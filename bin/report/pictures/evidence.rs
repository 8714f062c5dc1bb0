//! What the page shows of an attempt that failed, and the budgets that keep the file small if all tests fail.

use flotilla_messages::untrusted::untrusted_lines;
use flotilla_messages::{Captured, Output, TestReport};
use serde::Serialize;

use super::document::embedded;
use crate::printable::printable;
use crate::report::shared::context::Context;
use crate::report::shared::{failure, stream};

/// The most bytes of a stream, and characters of another text, so that no test uses up the budget of all.
const LONGEST: usize = 64_000;

/// The evidence of one attempt. Its texts are printable, but the streams keep their colours.
#[derive(Debug, Serialize)]
pub struct AttemptEvidence {
    title: String,
    verdict: &'static str,
    message: String,
    difference: Option<String>,
    stdout: Option<String>,
    stderr: Option<String>,
    command: Option<String>,
}

impl AttemptEvidence {
    /// Takes the evidence from the report of an attempt.
    pub fn of(attempt: &TestReport, context: &Context) -> Self {
        let text = |text: &[u8]| untrusted_lines(&*printable(text, false), LONGEST);
        let stream = |which: fn(&Output) -> &Captured| {
            let mut captured = which(attempt.output.as_ref()?).clone();
            captured.cut_to(LONGEST);
            (!captured.bytes.is_empty()).then(|| stream::shown(&captured, true))
        };
        // The first line of a difference is a title.
        let difference = attempt
            .difference
            .as_ref()
            .and_then(|text| text.split_once('\n'));
        let place = attempt
            .place
            .peer()
            .map(|peer| format!(" on {}", text(peer.as_bytes())))
            .unwrap_or_default();
        Self {
            title: format!("Attempt {}{place}: {}", attempt.attempt, attempt.verdict()),
            verdict: attempt.verdict().as_str(),
            message: text(failure::expectation(attempt).as_bytes()),
            difference: difference.map(|(_, lines)| text(lines.as_bytes())),
            stdout: stream(|output| &output.stdout),
            stderr: stream(|output| &output.stderr),
            command: attempt
                .case
                .as_ref()
                .map(|case| text(&context.command(case))),
        }
    }
}

/// The number of bytes of the file that are left for one purpose.
#[derive(Debug)]
pub struct PageBudget(pub usize);

impl PageBudget {
    /// Makes a value and pays for it, unless the budget is used up. The last value may exceed it.
    pub fn buy<T: Serialize>(&mut self, make: impl FnOnce() -> T) -> Option<T> {
        let value = (self.0 > 0).then(make)?;
        self.0 = self.0.saturating_sub(embedded(&value).len());
        Some(value)
    }
}
