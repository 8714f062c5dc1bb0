//! How our own styles show failures: one *block* for each way in which a file has failed, and only a few blocks.
//!
//! A block is held back for a while. Other modes and variants of its file may fail alike and join it, and only the end of a
//! run tells whether there are few failures, which all get a block, or many, of which a sample is enough. A log is all
//! that remains of a job in CI, so it gets more blocks than a terminal.

mod block;
mod printed;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::BuildHasher;
use std::slice;
use std::time::Duration;

use flotilla_messages::confinement::denial;
use flotilla_messages::{Event, EventKind, RunStatus, RunningTest, TestReport};

use self::block::Block;
use crate::results::context::{BlockCount, Context};
use crate::results::failed_tests::{MAX_BLOCKS, heading};
use crate::results::failure;
use crate::text::stream::{Console, Style};

/// The number of causes that get a block if there are more failures. The first failure of each verdict gets one too.
const SAMPLED_CAUSES: usize = 3;
/// How long a block is held back while the run goes on.
const HOLD_TIME: Duration = Duration::from_secs(10);
/// The most blocks that a log gets, and about the most that are held back.
const MAX_HELD: usize = 100;

/// Returns a sentence that says whether a failure is new, if earlier runs tell.
pub type Novelty = Box<dyn Fn(&TestReport) -> Option<String>>;

/// The failures of a run, on their way to the console.
pub struct Blocks {
    context: Context,
    novelty: Novelty,
    held: Vec<Held>,
    /// The key of each failure so far. Failures that would share a block have one key.
    keys: HashSet<u64>,
    /// The number of failures with each cause.
    causes: HashMap<String, usize>,
    shown: Vec<Shown>,
}

/// A block that was printed.
struct Shown {
    key: u64,
    verdict: &'static str,
    cause: Option<String>,
}

/// A block that is not printed yet.
struct Held {
    key: u64,
    cause: Option<String>,
    /// When the test failed, since the run's start.
    since: Duration,
    block: Block,
}

impl Blocks {
    /// Begins a run without failures.
    pub fn new(context: Context, novelty: Novelty) -> Self {
        Self {
            context,
            novelty,
            held: Vec::new(),
            keys: HashSet::new(),
            causes: HashMap::new(),
            shown: Vec::new(),
        }
    }

    /// Takes an event, and returns the text to print now; mostly none.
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
            let may_join = |test: &RunningTest| test.name.path() == held.block.path();
            // Among many failures, only the end of the run tells which causes are the large ones.
            let is_due =
                !blocks.has_shown_verdict(held) || (blocks.are_few() && blocks.is_in_sample(held));
            has_waited && (is_due || blocks.shows_all()) && !status.running.iter().any(may_join)
        })
    }

    fn finished(&mut self, report: &TestReport, now: Duration, console: &Console) -> String {
        let mut causes = BTreeSet::new();
        let mut text = String::new();
        for attempt in report.failed_attempts() {
            // A failure that a peer's confinement explains has a notice instead.
            let is_refuted = report.refuted.as_deref() == Some(attempt);
            if is_refuted && attempt.output.as_ref().and_then(denial).is_some() {
                continue;
            }
            if causes.insert(failure::cause(attempt)) {
                text.push_str(&self.add(report, attempt, now, console));
            }
        }
        if report.as_expected && self.context.shows.passed {
            text.push_str(&block::of_passed(report, &self.context, console));
        }
        text
    }

    /// Adds an attempt that has failed at the test of `report`. Returns the text to print now.
    pub(super) fn add(
        &mut self,
        report: &TestReport,
        attempt: &TestReport,
        now: Duration,
        console: &Console,
    ) -> String {
        // A list of known failures gets no line for a test that could not run.
        if self.context.shows.blocks == BlockCount::None && attempt.output.is_some() {
            return String::new();
        }
        let verdict = block::verdict(report, attempt, &self.context);
        let cause = failure::shared_cause(attempt);
        // The rounds of one test may each have their own numbers in the message.
        let way = if self.context.reported.is_repeated() {
            (cause.clone().unwrap_or_default(), None)
        } else {
            (failure::expectation(attempt), attempt.difference.as_ref())
        };
        let key = self
            .keys
            .hasher()
            .hash_one((attempt.name.path(), verdict, way));
        if !self.keys.insert(key) {
            return self.join(key, report, attempt, console);
        }
        if let Some(cause) = &cause {
            *self.causes.entry(cause.clone()).or_default() += 1;
        }

        let is_new_verdict = !self.held.iter().any(|held| held.block.verdict == verdict);
        let is_new_cause = cause.is_some() && self.size_of(cause.as_ref()) == 1;
        let is_wanted = is_new_cause || self.belongs_in_log(cause.as_ref(), console);
        // A new cause may turn out to be the largest, so the failures in a log must leave it some room.
        let room = if is_new_cause { 2 * MAX_HELD } else { MAX_HELD };
        if is_new_verdict
            || (is_wanted && self.held.len() < room)
            || self.are_few()
            || self.shows_all()
        {
            self.held.push(Held {
                key,
                cause,
                since: now,
                block: Block::new(report, attempt, (self.novelty)(report), &self.context),
            });
        }
        if self.shows_all() && self.held.len() >= MAX_HELD {
            return self.release(console, |_, _| true);
        }
        String::new()
    }

    /// Adds another mode or variant of a failure. If its block was printed already, returns a line that names it.
    fn join(
        &mut self,
        key: u64,
        report: &TestReport,
        attempt: &TestReport,
        console: &Console,
    ) -> String {
        if let Some(held) = self.held.iter_mut().find(|held| held.key == key) {
            held.block.join(report, attempt, &self.context, console);
        } else if let Some(shown) = self.shown.iter().find(|shown| shown.key == key)
            && !self.context.reported.is_repeated()
        {
            let heading = heading(shown.verdict, slice::from_ref(&attempt.name), console);
            return format!("{heading}\n  Fails in the same way as above.\n\n");
        }
        String::new()
    }

    /// Returns the number of failures with this cause so far; 0 for none.
    fn size_of(&self, cause: Option<&String>) -> usize {
        cause
            .and_then(|cause| self.causes.get(cause))
            .copied()
            .unwrap_or_default()
    }

    /// Whether this is a log with room for a further block, and no cause explains the failure together with many others.
    fn belongs_in_log(&self, cause: Option<&String>, console: &Console) -> bool {
        console.columns().is_none()
            && self.shown.len() < MAX_HELD
            && self.size_of(cause) <= MAX_BLOCKS
    }

    fn shows_all(&self) -> bool {
        self.context.shows.blocks == BlockCount::All
    }

    fn are_few(&self) -> bool {
        self.keys.len() <= MAX_BLOCKS
    }

    /// Whether a block would be printed now, however many failures there are.
    fn is_in_sample(&self, held: &Held) -> bool {
        let has_room = self.shown.len() < SAMPLED_CAUSES;
        !self.has_shown_verdict(held) || (has_room && !self.has_shown_cause(held))
    }

    fn has_shown_verdict(&self, held: &Held) -> bool {
        self.shown
            .iter()
            .any(|shown| shown.verdict == held.block.verdict)
    }

    fn has_shown_cause(&self, held: &Held) -> bool {
        held.cause.is_some() && self.shown.iter().any(|shown| shown.cause == held.cause)
    }

    /// Returns the text of the remaining blocks that are to be shown.
    pub(super) fn end(&mut self, console: &Console) -> String {
        self.held.sort_by_cached_key(|held| held.block.order());
        if self.are_few() || self.shows_all() {
            return self.release(console, |_, _| true);
        }
        let mut held = std::mem::take(&mut self.held);
        held.sort_by_key(|held| Reverse(self.size_of(held.cause.as_ref())));
        self.held = held;
        let first = self.held.first().map(|held| held.key);
        let is_log = console.columns().is_none();
        let text = self.release(console, |blocks, held| {
            // The blocks that were printed during the run may all be of small causes.
            let stands_for_cause = !blocks.has_shown_cause(held)
                && (Some(held.key) == first || (is_log && blocks.shown.len() < MAX_HELD));
            stands_for_cause
                || blocks.is_in_sample(held)
                || blocks.belongs_in_log(held.cause.as_ref(), console)
        });
        if self.shown.len() == self.keys.len() {
            return text;
        }

        let line = console.wrapped(
            "",
            "Not all failures are shown; --show-output=failed shows them.",
        );
        format!("{text}{}\n\n", console.styled(Style::Faint, &line))
    }

    /// Returns the text of the blocks that are due, and forgets them.
    fn release(&mut self, console: &Console, is_due: impl Fn(&Self, &Held) -> bool) -> String {
        let mut text = String::new();
        for held in std::mem::take(&mut self.held) {
            if !is_due(self, &held) {
                self.held.push(held);
                continue;
            }
            if self.shown.is_empty() {
                text.push('\n');
            }
            text.push_str(&held.block.text(&self.context, console));
            self.shown.push(Shown {
                key: held.key,
                verdict: held.block.verdict,
                cause: held.cause,
            });
        }
        text
    }
}
