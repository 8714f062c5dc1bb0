//! Listing a run's tests: the [`TestCaseProvider`] trait, skipped tests, and commands that list tests.
//!
//! Suites specify the command that lists their tests, but never spawn processes. The calling
//! program supplies a [`ListCommandRunner`] for that.

use std::collections::{BTreeMap, HashSet};
use std::ffi::OsString;
use std::fmt;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::case::{CaseId, TestCase};
use crate::name::TestName;
use crate::output::{CapturedStream, ProcessExit, ProcessOutput};

/// The tests of a run, implemented by `suites`. The scheduler consumes the entries, and executors
/// request individual cases. Both are lazy, so tests start running before listing is complete.
pub trait TestCaseProvider: Send + Sync {
    /// Returns the tests to run, in starting order. They are discovered as the iterator advances.
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_>;

    /// Returns some or all of the [entries](Self::entries) for the tests with these full names, if
    /// that is faster than listing everything.
    fn entries_named(&self, _names: &HashSet<&str>) -> Vec<TestEntry> {
        Vec::new()
    }

    /// Everything needed to run one test.
    ///
    /// # Errors
    /// [`UnrunnableTest`] when the test's files cannot be read or are invalid.
    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>>;

    /// Returns a test's name. Override this if the name is available without building the case.
    fn name(&self, id: CaseId) -> TestName {
        match self.case(id) {
            Ok(case) => case.name,
            Err(unrunnable) => unrunnable.name,
        }
    }

    /// Returns the absolute path of the file from which a test's case is built, if any.
    fn source_file(&self, _id: CaseId) -> Option<PathBuf> {
        None
    }

    /// The number of tests that [`Self::entries`] has skipped so far, each counted once.
    fn skipped_count(&self) -> u64 {
        0
    }

    /// Returns how many of the skipped tests were skipped because of the user's host file, if any.
    fn host_file_skips(&self) -> Option<HostFileSkips> {
        None
    }

    /// Returns the skipped tests, lazily.
    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        Box::new(std::iter::empty())
    }
}

/// The tests that are skipped because the user's host file says that the engine cannot run them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostFileSkips {
    /// The file, relative to the root if it is inside it.
    pub file: PathBuf,
    /// The number of tests.
    pub count: u64,
}

/// One entry in the stream of tests to run. Compact, since a run can have half a million.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestEntry {
    /// The test's number in this run.
    pub id: CaseId,
    /// The number of its build among those of the run, from 0.
    pub build: u32,
    /// The number of its suite among those of the build, from 0.
    pub suite: u16,
    /// Marked SLOW: such tests start first.
    pub slow: bool,
    /// Marked HEAVY: only a few may run concurrently on one machine.
    pub heavy: bool,
    /// Marked ALONE: the test runs last, while the run has no other test on its machine.
    pub alone: bool,
    /// Whether it is [serial](TestCase::serial).
    pub serial: bool,
    /// The test's [group](TestCase::group), of which only one test may run at a time.
    pub group: Option<MutexGroup>,
    /// Identifies the test across runs, to look up its earlier durations and outcomes:
    /// [`history_key`](crate::history_key) of [`TestCase::id`].
    pub history_key: u64,
    /// Set if the test starts before those without a priority. Such tests start in the order of
    /// their entries.
    pub priority: Option<StartPriority>,
}

/// Identifies a suite in a run: [`TestEntry::build`] and [`TestEntry::suite`].
pub type SuiteId = (u32, u16);

/// Why a test starts before the others (`--order likely`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StartPriority {
    /// The test failed or was flaky when it last ran.
    Failed,
    /// The history has results for most other tests, but not for this one.
    New,
    /// The test's file is part of the change, or was written after its last run.
    Edited,
    /// The test's name or text shares rare words with the change.
    Related,
    /// The test is so long that the run would end later if it waited for the likely failures.
    Long,
}

/// A group of tests that never run concurrently, identified by the hash of its name. A collision is
/// harmless: it only serializes more tests than necessary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MutexGroup(NonZeroU32);

impl MutexGroup {
    /// The group of this name.
    pub fn named(name: &str) -> Self {
        let hash = crate::hash::history_key(name);
        Self(NonZeroU32::new((hash ^ hash >> 32) as u32).unwrap_or(NonZeroU32::MIN))
    }
}

/// A test that cannot be run. This becomes the test's verdict, and never aborts the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}")]
pub struct UnrunnableTest {
    /// The test's suite, name and variant.
    pub name: TestName,
    /// A stable identity, like [`TestCase::id`].
    pub id: String,
    /// What prevents the test from running, including the relevant file. Worded to follow "cannot
    /// run the test: ".
    pub reason: String,
}

impl UnrunnableTest {
    /// The error for an unknown test id.
    pub fn no_such_test(id: CaseId) -> Self {
        Self {
            name: TestName::default(),
            id: id.0.to_string(),
            reason: "there is no such test".into(),
        }
    }
}

/// A command that prints the names of tests.
#[derive(Clone, Debug)]
pub struct ListCommand {
    /// The program and its arguments. A program without `/` is looked up in PATH.
    pub argv: Vec<OsString>,
    /// The working directory, if it is not the root.
    pub dir: Option<PathBuf>,
    /// Variables to set in addition to the tests' environment.
    pub env: BTreeMap<String, String>,
    /// Variables to remove from that environment.
    pub unset_env: Vec<String>,
    /// The timeout for the command.
    pub timeout: Duration,
    /// The number of bytes that it may print on each stream.
    pub max_output: usize,
}

/// The result of a [`ListCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListOutput {
    /// The exit status.
    pub exit: ProcessExit,
    /// Whether the command was killed because it timed out.
    pub timed_out: bool,
    /// Whether the command was killed because it printed too much.
    pub too_long: bool,
    /// Standard output.
    pub stdout: Vec<u8>,
    /// Standard error.
    pub stderr: Vec<u8>,
}

impl From<ProcessOutput> for ListOutput {
    fn from(output: ProcessOutput) -> Self {
        Self {
            exit: output.exit,
            timed_out: output.timed_out,
            too_long: output.stdout.cut_bytes() > 0 || output.stderr.cut_bytes() > 0,
            stdout: output.stdout.bytes,
            stderr: output.stderr.bytes,
        }
    }
}

impl From<ListOutput> for ProcessOutput {
    fn from(output: ListOutput) -> Self {
        Self {
            exit: output.exit,
            timed_out: output.timed_out,
            stdout: CapturedStream::whole(output.stdout),
            stderr: CapturedStream::whole(output.stderr),
            ..Self::default()
        }
    }
}

/// Why a [`ListCommandRunner`] could not run a command. Boxed because each implementation has its own
/// error type.
pub type ListCommandError = Box<dyn std::error::Error + Send + Sync>;

/// Runs commands that list tests.
pub trait ListCommandRunner: fmt::Debug + Send + Sync {
    /// Runs a command in the tree's root until its main process exits. No process that it spawned
    /// is left running.
    ///
    /// # Errors
    /// Fails if the command cannot be started.
    fn run(&self, command: &ListCommand) -> Result<ListOutput, ListCommandError>;

    /// Starts a command as a [warm engine](crate::warm), and runs these files in it in order.
    /// Returns the output of each, followed by the engine's output on exit. The command's limits
    /// apply per file. The iterator only advances after the previous file has run, so all files may
    /// share one path.
    ///
    /// # Errors
    /// Fails if any file produces no result.
    fn run_warm(
        &self,
        _: &ListCommand,
        _files: WarmFiles<'_>,
    ) -> Result<Vec<ProcessOutput>, ListCommandError> {
        Err("warm engines are not supported".into())
    }
}

/// The files to run in a warm engine. Each is written when the iterator yields it.
pub type WarmFiles<'a> = &'a mut (dyn Iterator<Item = std::io::Result<PathBuf>> + Send);

/// The reason why a test is skipped. Formats as `rule 'a*' (ALWAYS), test/s/s.status:3`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SkipCause {
    /// The rule of an expectations file, the option (such as `--slow-tests=skip`), or the reason
    /// why the host or the build cannot run the test.
    pub rule: String,
    /// Condition of the section that contains the rule; empty if it always holds, or if no file
    /// skips the test.
    pub condition: String,
    /// The variant that is skipped; `None` if the test is skipped before variants are applied.
    pub variant: Option<String>,
    /// The file that contains the rule, relative to the root, and its line, from 1; `None` if no
    /// file skips the test.
    pub place: Option<(PathBuf, usize)>,
    /// The reason that the file's author gives.
    pub reason: Option<String>,
}

impl SkipCause {
    /// Whether `--run-skipped` overrides this skip.
    pub fn is_overridden_by_run_skipped(&self) -> bool {
        self.place.is_some() || self.reason.is_some()
    }
}

impl fmt::Display for SkipCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            rule,
            condition,
            place,
            reason,
            ..
        } = self;
        let Some((file, line)) = place else {
            return f.write_str(reason.as_ref().unwrap_or(rule));
        };
        write!(f, "rule '{rule}'")?;
        if !condition.is_empty() {
            write!(f, " ({condition})")?;
        }
        write!(f, ", {}:{line}", file.display())?;
        if let Some(reason) = reason {
            write!(f, ": {reason}")?;
        }
        Ok(())
    }
}

/// A test that a run skips.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SkippedTest {
    /// The test's name. The variant is empty if the test is skipped in every variant.
    pub name: TestName,
    /// The test's stable identity, as in [`TestCase::id`](crate::TestCase::id); without a variant
    /// if the name has none.
    pub id: String,
    /// Why it is skipped.
    pub skip: SkipCause,
    /// The test's labels, if its suite reports a conformance score.
    pub labels: Option<TestLabels>,
}

/// Labels of a test, for summaries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestLabels {
    /// The first two directories of its path, such as `built-ins/Array`.
    pub area: String,
    /// The features that the test requires, as listed in `features.txt`.
    pub features: Vec<String>,
    /// The test's id in the specification, such as `sec-array.from`.
    pub esid: Option<String>,
    /// The test's id in the fifth edition (2009), for tests of that age.
    pub es5id: Option<String>,
    /// The test's id in the sixth edition (2015).
    pub es6id: Option<String>,
    /// Whether the test expects an error.
    pub is_negative: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_names_what_to_change() {
        let by_file = SkipCause {
            rule: "a*".into(),
            condition: "ALWAYS".into(),
            place: Some(("test/s/s.status".into(), 3)),
            ..SkipCause::default()
        };
        assert_eq!(by_file.to_string(), "rule 'a*' (ALWAYS), test/s/s.status:3");
        let explained = SkipCause {
            condition: String::new(),
            reason: Some("bug 7".into()),
            ..by_file
        };
        assert_eq!(explained.to_string(), "rule 'a*', test/s/s.status:3: bug 7");
        let by_name = SkipCause {
            place: None,
            ..explained
        };
        assert_eq!(
            (
                by_name.to_string().as_str(),
                by_name.is_overridden_by_run_skipped()
            ),
            ("bug 7", true)
        );
        let by_option = SkipCause {
            rule: "--slow-tests=skip".into(),
            ..SkipCause::default()
        };
        assert_eq!(
            (
                by_option.to_string().as_str(),
                by_option.is_overridden_by_run_skipped()
            ),
            ("--slow-tests=skip", false)
        );
    }
}
