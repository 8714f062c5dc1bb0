//! How our own styles show failures: one *block* for each way in which a file has failed, and only a few blocks.
//!
//! A block is held back for a while. Other modes and variants of its file may fail alike and join it, and only the end of a
//! run tells whether there are few failures, which all get a block, or many, of which a sample is enough.

mod block;
mod printed;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::BuildHasher;
use std::time::Duration;

use flotilla_messages::confinement::denial;
use flotilla_messages::{Event, EventKind, RunStatus, RunningTest, TestReport};

use self::block::Block;
use crate::results::context::{BlockCount, Context};
use crate::results::failed_tests::MAX_BLOCKS;
use crate::results::failure;
use crate::text::stream::{Console, Style};

/// The number of causes that get a block if there are more failures. The first failure of each verdict gets one too.
const SAMPLED_CAUSES: usize = 3;
/// How long a block is held back while the run goes on.
const HOLD_TIME: Duration = Duration::from_secs(10);
/// The most blocks that are held back.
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
    /// The number of failed attempts with each cause.
    causes: HashMap<String, usize>,
    /// The verdict and the cause of each block that was printed.
    shown: Vec<(&'static str, String)>,
}

/// A block that is not printed yet.
struct Held {
    key: u64,
    cause: String,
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
        for attempt in report.failed_attempts() {
            // A failure that a peer's confinement explains has a notice instead.
            let is_refuted = report.refuted.as_deref() == Some(attempt);
            if is_refuted && attempt.output.as_ref().and_then(denial).is_some() {
                continue;
            }
            if causes.insert(failure::cause(attempt)) {
                self.add(report, attempt, now, console);
            }
        }
        let mut text = String::new();
        if self.shows_all() && self.held.len() >= MAX_HELD {
            text = self.release(console, |_, _| true);
        }
        if report.as_expected && self.context.shows.passed {
            text.push_str(&block::of_passed(report, &self.context, console));
        }
        text
    }

    /// Adds an attempt that has failed at the test of `report`.
    fn add(&mut self, report: &TestReport, attempt: &TestReport, now: Duration, console: &Console) {
        // A list of known failures gets no line for a test that could not run.
        if self.context.shows.blocks == BlockCount::None && attempt.output.is_some() {
            return;
        }
        let verdict = block::verdict(report, attempt);
        let cause = failure::cause(attempt);
        let count = self.causes.entry(cause.clone()).or_default();
        *count += 1;
        let is_new_cause = *count == 1;
        // The rounds of one test may each have their own numbers in the message.
        let way = if self.context.reported.is_repeated() {
            (cause.clone(), None)
        } else {
            (failure::expectation(attempt), attempt.difference.as_ref())
        };
        let key = self
            .keys
            .hasher()
            .hash_one((attempt.name.path(), verdict, way));
        if !self.keys.insert(key) {
            if let Some(held) = self.held.iter_mut().find(|held| held.key == key) {
                held.block.join(report, attempt, &self.context, console);
            }
            return;
        }

        let is_new_verdict = !self.held.iter().any(|held| held.block.verdict == verdict);
        let is_candidate = is_new_verdict || (is_new_cause && self.held.len() < MAX_HELD);
        if is_candidate || self.are_few() || self.shows_all() {
            self.held.push(Held {
                key,
                cause,
                since: now,
                block: Block::new(report, attempt, (self.novelty)(report), &self.context),
            });
        }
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
        let is_new_cause = self.shown.iter().all(|(_, cause)| *cause != held.cause);
        !self.has_shown_verdict(held) || (has_room && is_new_cause)
    }

    fn has_shown_verdict(&self, held: &Held) -> bool {
        self.shown
            .iter()
            .any(|(verdict, _)| *verdict == held.block.verdict)
    }

    fn end(&mut self, console: &Console) -> String {
        self.held.sort_by_cached_key(|held| held.block.order());
        if self.are_few() || self.shows_all() {
            return self.release(console, |_, _| true);
        }
        self.held
            .sort_by_key(|held| Reverse(self.causes.get(&held.cause).copied()));
        // The blocks that were printed during the run may all be of small causes.
        let largest = self.causes.values().max().copied();
        let is_largest = |cause: &String| self.causes.get(cause).copied() == largest;
        let lacks_largest = !self.shown.iter().any(|(_, cause)| is_largest(cause));
        let first = self.held.first().map(|held| held.key);
        let text = self.release(console, |blocks, held| {
            (lacks_largest && Some(held.key) == first) || blocks.is_in_sample(held)
        });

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
            self.shown.push((held.block.verdict, held.cause));
        }
        text
    }
}
