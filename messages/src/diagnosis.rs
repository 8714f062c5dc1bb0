//! What was found out about an unexpected failure after it was judged: the source around its line,
//! the stacks of a crash or a hang, and what the test does on an earlier build of the engine.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::untrusted::untrusted_lines;

/// The most characters in the text of [`Stacks`].
pub const MAX_STACKS: usize = 32_000;
/// The most characters in the text of a [`SourceExcerpt`].
pub const MAX_EXCERPT: usize = 2_000;

/// The findings about one attempt. Only [`Comparison::Tolerated`] can change a verdict.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagnosis {
    /// The lines around the place that the reason names.
    pub source: Option<SourceExcerpt>,
    /// Where the test crashed or hung.
    pub stacks: Option<Stacks>,
    /// How the test does on the [`Baseline`].
    pub baseline: Option<Comparison>,
    /// Why the results of a warm engine are doubtful, such as a crash at its end: a line, and then the details. This attempt
    /// only brings the news.
    pub warm_doubt: Option<String>,
}

impl Diagnosis {
    /// Makes a peer's diagnosis safe to show. A peer has no baseline, so it cannot excuse a failure.
    pub fn distrust(&mut self) {
        self.baseline = None;
        if let Some(source) = &mut self.source {
            source.text = untrusted_lines(&source.text, MAX_EXCERPT);
        }
        if let Some(stacks) = &mut self.stacks {
            stacks.text = untrusted_lines(&stacks.text, MAX_STACKS);
        }
        if let Some(doubt) = &mut self.warm_doubt {
            *doubt = untrusted_lines(&*doubt, MAX_STACKS);
        }
    }

    /// Returns the number of bytes in its texts.
    pub fn size(&self) -> usize {
        let source = self.source.as_ref().map_or(0, |source| source.text.len());
        let stacks = self.stacks.as_ref().map_or(0, |stacks| stacks.text.len());
        source + stacks + self.warm_doubt.as_ref().map_or(0, String::len)
    }
}

/// Some lines of a source file, as they were when the test failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceExcerpt {
    /// The number of the first line, from 1.
    pub first_line: usize,
    /// The lines.
    pub text: String,
}

/// Where a test crashed or hung.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stacks {
    /// Lines for people: the processes of a hang, the frames, and why there are no more.
    pub text: String,
    /// Whether a debugger has supplied frames. If not, reports say how to start one by hand.
    pub has_frames: bool,
}

impl Stacks {
    /// The most time that one failure may spend in a debugger.
    pub const MAX_TIME: Duration = Duration::from_secs(20);
}

/// An earlier build of the engine, on which failed tests run too (`--baseline`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// The absolute path of a directory with programs of the same names as those of the tests.
    pub dir: String,
    /// The file name of the run's engine and that of its counterpart, if the user named a file.
    pub engine: Option<(String, String)>,
    /// Whether failures that the baseline has too count as expected (`--baseline-ok`).
    pub tolerates_failures: bool,
}

impl Baseline {
    /// The most tests that pass with the run's engine on which a baseline is tried before it may excuse failures. One
    /// that can run no test would otherwise excuse each test that fails without a word.
    pub const MAX_CHECKS: u32 = 5;
}

/// How a failed test does on the [`Baseline`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Comparison {
    /// The test passes there, or fails in another way: a failure may have become a crash.
    New,
    /// The test fails in the same way there.
    AlreadyFailing,
    /// The test fails in the same way there, which therefore counts as expected.
    Tolerated,
    /// The test passes there, but it also passed here when it ran again.
    Flaky,
    /// The baseline's program is missing, does not start, or is the test's own.
    NotStarted,
    /// The test fails there too, but whether in the same way [cannot be told](crate::Likeness::Unknown).
    Unknown,
    /// The test fails in the same way there, but the baseline was refused, or the run was stopped before it was accepted.
    Unaccepted,
}

impl Comparison {
    const ALL: [Self; 7] = [
        Self::New,
        Self::AlreadyFailing,
        Self::Tolerated,
        Self::Flaky,
        Self::NotStarted,
        Self::Unknown,
        Self::Unaccepted,
    ];

    /// Returns the word of the event log and of JUnit.
    pub fn word(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::AlreadyFailing => "already_failing",
            Self::Tolerated => "tolerated",
            Self::Flaky => "flaky",
            Self::NotStarted => "not_started",
            Self::Unknown => "unknown",
            Self::Unaccepted => "unaccepted",
        }
    }

    /// Returns the comparison that has this [word](Self::word).
    pub fn from_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.word() == word)
    }
}

/// Reads well after a number of tests, and in brackets after a reason.
impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::New => "new",
            Self::AlreadyFailing | Self::Tolerated => "already failing",
            Self::Flaky => "flaky",
            Self::NotStarted => {
                "not compared, as the baseline's program is the same or does not start"
            }
            Self::Unknown => "not compared, as too little is known of the two failures",
            Self::Unaccepted => "not compared, as the baseline has passed no test",
        })
    }
}
