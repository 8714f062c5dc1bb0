//! Failure output for Flotilla's native progress styles: one *block* for each distinct way a file
//! failed, up to a limit.
//!
//! Blocks are buffered for a while, for two reasons. Other modes and variants of the same file may
//! fail in the same way and be merged into the block. And it is only clear at the end of a run
//! whether there are few failures (all are shown) or many (a sample is shown). The size of
//! that sample is the run's [`FailureDisplayLimit`].
//!
//! If more than ten tests fail, a terminal shows the first few blocks, and one example of each
//! outcome. A log shows up to 20 blocks, but only one for a cause with more than ten failures. Up
//! to 100 further failures get one line each, rarest cause first. To group a file's failures, a
//! block may be delayed by up to ten seconds.

mod already_shown;
mod block;
mod display_limit;
mod filtered_output;
mod fixed;
mod line;
mod stack;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasher;
use std::slice;
use std::time::Duration;

use flotilla_messages::wording::counted;
use flotilla_messages::{Event, EventKind, RunStatus, RunningTest, TestReport};

use self::block::FailureBlock;
use self::display_limit::{
    FailureDisplayLimit, MAX_BLOCKS_IN_LOG, MAX_LINES_IN_LOG, SAMPLED_CAUSES,
};
use self::fixed::UnexpectedPassBlocks;
use self::line::FailureLine;
use crate::results::context::{FailureBlockLimit, ReporterContext};
use crate::results::failed_tests::{MAX_BLOCKS, heading};
use crate::results::failure;
use crate::results::label::ResultLabel;
use crate::text::stream::{Console, TextStyle};

/// How long a block is buffered while the run is in progress.
const HOLD_TIME: Duration = Duration::from_secs(10);
/// Roughly the maximum number of blocks that are buffered.
const MAX_HELD: usize = 100;

/// A callback that describes whether a failure is new. Returns `None` if the run history is
/// inconclusive.
pub type HistoryNoteFn = Box<dyn Fn(&TestReport) -> Option<String>>;

/// Buffers a run's failures and decides which to print, and when.
pub struct FailureBlockPrinter {
    context: ReporterContext,
    extent: FailureDisplayLimit,
    history_note: HistoryNoteFn,
    held: Vec<PendingBlock>,
    /// All failures so far, with their causes. Failures that would share a block have the same key.
    failures: HashMap<u64, (FailureLine, Option<String>)>,
    /// The number of failures with each cause.
    causes: HashMap<String, usize>,
    shown: Vec<PrintedBlock>,
    fixed: UnexpectedPassBlocks,
    /// Whether the empty line above the first block was printed.
    has_gap: bool,
}

/// A block that was printed.
struct PrintedBlock {
    key: u64,
    verdict: ResultLabel,
    cause: Option<String>,
}

/// Whether an attempt that does not count gets a block of its own.
fn is_worth_a_block(uncounted: &TestReport, report: &TestReport) -> bool {
    let is_shown_anyway = report
        .attempts()
        .any(|counted| counted.verdict() == uncounted.verdict());
    // A failure caused by a peer's sandbox is reported in a notice instead.
    !is_shown_anyway && failure::denial_note(uncounted).is_none()
}

/// A block that has not been printed yet.
struct PendingBlock {
    key: u64,
    cause: Option<String>,
    /// When the test failed, relative to the start of the run.
    since: Duration,
    lacks_stack: bool,
    block: FailureBlock,
}

impl FailureBlockPrinter {
    /// Creates an empty buffer for failures that are printed on `console`.
    pub fn new(context: ReporterContext, console: &Console, history_note: HistoryNoteFn) -> Self {
        let extent = FailureDisplayLimit::new(context.shows.blocks, console);
        Self {
            context,
            extent,
            history_note,
            held: Vec::new(),
            failures: HashMap::new(),
            causes: HashMap::new(),
            shown: Vec::new(),
            fixed: UnexpectedPassBlocks::new(extent),
            has_gap: false,
        }
    }

    /// Renders a failure that is not among a run's results.
    pub fn single(report: &TestReport, context: &ReporterContext, console: &Console) -> String {
        format!(
            "\n{}",
            FailureBlock::new(report, report, None, context).text(context, console)
        )
    }

    /// Handles an event and returns the text to print now, which is usually empty.
    pub fn event(&mut self, event: &Event, console: &Console) -> String {
        match &event.kind {
            EventKind::Finished(report) => self.finished(report, event.elapsed, console),
            EventKind::RunFinished(_) => self.end(console),
            _ => String::new(),
        }
    }

    /// Returns the blocks that have waited long enough.
    pub fn tick(&mut self, status: &RunStatus, console: &Console) -> String {
        self.release(console, |blocks, held| {
            let has_waited = status.elapsed.saturating_sub(held.since) >= HOLD_TIME;
            let may_join = |test: &RunningTest| test.name.path() == held.block.line.path();
            // With many failures, the most common causes are only known at the end of the run, so
            // until then only print blocks that show a new verdict.
            let is_due = blocks.extent == FailureDisplayLimit::All
                || !blocks.has_shown_verdict(held)
                || (blocks.shows_each() && blocks.is_in_sample(held));
            has_waited && is_due && !status.running.iter().any(may_join)
        })
    }

    fn finished(&mut self, report: &TestReport, now: Duration, console: &Console) -> String {
        let mut causes = BTreeSet::new();
        let mut text = String::new();
        for attempt in report.unexpected_attempts() {
            if report.uncounted().contains(attempt) && !is_worth_a_block(attempt, report) {
                continue;
            }
            if causes.insert(failure::cause(attempt)) {
                text.push_str(&self.add(report, attempt, now, console));
            }
        }
        if report.as_expected && self.context.shows.passed {
            text.push_str(&block::as_expected_output(report, &self.context, console));
        }
        text
    }

    /// Adds a failed attempt of the test in `report`. Returns the text to print now.
    pub(super) fn add(
        &mut self,
        report: &TestReport,
        attempt: &TestReport,
        now: Duration,
        console: &Console,
    ) -> String {
        // With `FailureBlockLimit::None`, failures go to the list of known failures instead of being
        // shown. A test that could not be run or judged is not added to that list, so it still needs
        // a block.
        if self.context.shows.blocks == FailureBlockLimit::None
            && attempt.output.is_some()
            && !attempt.is_too_long()
        {
            return String::new();
        }
        if report.is_fixed() && attempt.is_fixed() {
            self.fixed.add(report, attempt, &self.context, console);
            return String::new();
        }
        let line = block::failure_line(report, attempt, &self.context);
        let verdict = line.verdict;
        let cause = failure::shared_cause(attempt);
        // The message of a repeated test may contain different numbers in each round, so key it by
        // cause.
        let signature = if self.context.shown_failures.is_repeated() {
            (cause.clone().unwrap_or_default(), None)
        } else {
            (
                failure::expectation(attempt),
                attempt.difference.as_ref().map(|diff| &diff.hunks),
            )
        };
        let key = self
            .failures
            .hasher()
            .hash_one((attempt.name.path(), verdict, signature));
        if let Some((earlier, _)) = self.failures.get_mut(&key) {
            if self.context.shown_failures.is_repeated() {
                return String::new();
            }
            earlier.join(&attempt.name);
            return self.join(key, report, attempt, console);
        }
        self.failures.insert(key, (line, cause.clone()));
        if let Some(cause) = &cause {
            *self.causes.entry(cause.clone()).or_default() += 1;
        }

        let is_new_verdict = !self
            .held
            .iter()
            .any(|held| held.block.line.verdict == verdict);
        let is_new_cause = cause.is_some() && self.count_with_cause(cause.as_ref()) == 1;
        let is_wanted = is_new_cause || self.belongs_in_log(cause.as_ref());
        // A new cause may turn out to be the most common, so reserve space for it even when the
        // buffer is full.
        let room = if is_new_cause { 2 * MAX_HELD } else { MAX_HELD };
        if is_new_verdict || (is_wanted && self.held.len() < room) || self.shows_each() {
            self.held.push(PendingBlock {
                key,
                cause,
                since: now,
                lacks_stack: failure::lacks_stack(attempt),
                block: FailureBlock::new(
                    report,
                    attempt,
                    (self.history_note)(report),
                    &self.context,
                ),
            });
        }
        if self.extent == FailureDisplayLimit::All && self.held.len() >= MAX_HELD {
            return self.release(console, |_, _| true);
        }
        String::new()
    }

    /// Merges another mode or variant into a failure. If the block was already printed, returns a
    /// short reference to it.
    fn join(
        &mut self,
        key: u64,
        report: &TestReport,
        attempt: &TestReport,
        console: &Console,
    ) -> String {
        if let Some(held) = self.held.iter_mut().find(|held| held.key == key) {
            held.block.join(report, attempt, &self.context, console);
        } else if let Some(shown) = self.shown.iter().find(|shown| shown.key == key) {
            if self.context.shows.blocks == FailureBlockLimit::Lines {
                return block::failure_line(report, attempt, &self.context)
                    .text(&self.context, console);
            }
            let heading = heading(
                shown.verdict.into(),
                slice::from_ref(&attempt.name),
                console,
            );
            return format!("{heading}\n  Fails in the same way as above.\n\n");
        }
        String::new()
    }

    /// Returns the number of failures with this cause so far, or 0 if `cause` is `None`.
    fn count_with_cause(&self, cause: Option<&String>) -> usize {
        cause
            .and_then(|cause| self.causes.get(cause))
            .copied()
            .unwrap_or_default()
    }

    /// Whether the output is a log, and the failure's cause is not shared by many others.
    fn belongs_in_log(&self, cause: Option<&String>) -> bool {
        self.extent == FailureDisplayLimit::Log && self.count_with_cause(cause) <= MAX_BLOCKS
    }

    /// Whether every failure so far gets a block.
    fn shows_each(&self) -> bool {
        self.extent == FailureDisplayLimit::All || self.failures.len() <= MAX_BLOCKS
    }

    /// Whether a block belongs in the sample: its verdict is new, or its cause is new and fits.
    fn is_in_sample(&self, pending: &PendingBlock) -> bool {
        let has_room = self.shown.len() < SAMPLED_CAUSES;
        !self.has_shown_verdict(pending) || (has_room && !self.has_shown_cause(pending))
    }

    fn has_shown_verdict(&self, pending: &PendingBlock) -> bool {
        self.shown
            .iter()
            .any(|shown| shown.verdict == pending.block.line.verdict)
    }

    fn has_shown_cause(&self, pending: &PendingBlock) -> bool {
        pending.cause.is_some() && self.shown.iter().any(|shown| shown.cause == pending.cause)
    }

    /// Returns the text of the remaining blocks that are to be shown.
    pub(super) fn end(&mut self, console: &Console) -> String {
        // Unexpected passes come first, and are only named if they would scroll failures away.
        let is_brief = self.extent == FailureDisplayLimit::Sample && !self.shown.is_empty();
        let fixed = self.fixed.text(is_brief, &self.context, console);
        self.after_gap(fixed) + &self.remaining_failures(console)
    }

    fn remaining_failures(&mut self, console: &Console) -> String {
        self.held.sort_by_cached_key(|held| held.block.order());
        if self.shows_each() {
            return self.release(console, |_, _| true);
        }
        let mut text = self.rest_of_sample(console);
        if self.extent == FailureDisplayLimit::Log {
            text += &self.rest_of_log(console);
        } else if self.shown.len() < self.failures.len() {
            let note = "Not all failures are shown; --show-output=failed shows them.";
            text += &console.styled(TextStyle::Faint, &console.wrapped("", note));
            text += "\n\n";
        }
        text
    }

    /// Returns the blocks that complete the sample, the most common cause first.
    fn rest_of_sample(&mut self, console: &Console) -> String {
        let mut held = std::mem::take(&mut self.held);
        held.sort_by_key(|held| {
            (
                held.lacks_stack,
                Reverse(self.count_with_cause(held.cause.as_ref())),
            )
        });
        self.held = held;
        // The blocks printed during the run may all have had rare causes, so make sure the most
        // common one is shown.
        let first = self.held.first().map(|held| held.key);
        self.release(console, |blocks, held| {
            blocks.is_in_sample(held) || (Some(held.key) == first && !blocks.has_shown_cause(held))
        })
    }

    /// Returns what a log has beyond a terminal's sample: more blocks, then lines, then a count.
    fn rest_of_log(&mut self, console: &Console) -> String {
        // Every cause gets a block before any gets a second one.
        let mut text = self.release(console, |blocks, held| {
            blocks.shown.len() < MAX_BLOCKS_IN_LOG && !blocks.has_shown_cause(held)
        });
        text += &self.release(console, |blocks, held| {
            blocks.shown.len() < MAX_BLOCKS_IN_LOG && blocks.belongs_in_log(held.cause.as_ref())
        });
        for shown in &self.shown {
            self.failures.remove(&shown.key);
        }
        // Rare causes come first, because the ranking names the common ones.
        let mut rest = Vec::from_iter(self.failures.values());
        rest.sort_by_cached_key(|(line, cause)| {
            (
                line.severity,
                self.count_with_cause(cause.as_ref()),
                &line.names,
            )
        });
        for (line, _) in rest.iter().take(MAX_LINES_IN_LOG) {
            text.push_str(&line.text(&self.context, console));
        }
        if let more @ 1.. = rest.len().saturating_sub(MAX_LINES_IN_LOG) {
            let more = counted(more, "more failure");
            text.push_str(&format!("... and {more}; --show-output=none lists all.\n"));
        }
        if !rest.is_empty() {
            text.push('\n');
        }
        text
    }

    /// Removes the blocks that are due and returns their text.
    fn release(
        &mut self,
        console: &Console,
        is_due: impl Fn(&Self, &PendingBlock) -> bool,
    ) -> String {
        let mut text = String::new();
        for held in std::mem::take(&mut self.held) {
            if !is_due(self, &held) {
                self.held.push(held);
                continue;
            }
            text.push_str(&held.block.text(&self.context, console));
            self.shown.push(PrintedBlock {
                key: held.key,
                verdict: held.block.line.verdict,
                cause: held.cause,
            });
        }
        self.after_gap(text)
    }

    /// Puts an empty line above the first text that is printed.
    fn after_gap(&mut self, mut text: String) -> String {
        if !self.has_gap && !text.is_empty() {
            self.has_gap = true;
            text.insert(0, '\n');
        }
        text
    }
}
