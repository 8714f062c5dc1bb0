//! Options that only the command line has, and that change what kind of run it is: repeats, further logs, Valgrind,
//! coverage, a debugger, updates of expected files, and test262 on any engine.

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use flotilla_messages::with_bytes_shown;
use flotilla_os::PathExt;
use flotilla_report::record::RunRef;
use flotilla_suites::{Repeats, Warming};
use serde::{Deserialize, Serialize};

use crate::runner::cli::heading;

/// V8's script that runs a command under Valgrind and fails on leaks (V8 3 to 6).
const RUN_VALGRIND: &str = "tools/run-valgrind.py";

options! {
    /// Options for special runs.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = heading::SPECIAL_RUNS)]
    pub struct Special {
        /// Run each test N times, and print how often each one failed. Failures do not stop the run, unless
        /// --max-fail is given.
        [harmless] #[arg(long, value_name = "N", visible_alias = "repeat", conflicts_with = "random_seed_stress_count")]
        stress: Option<NonZeroU32>,
        /// Run each test N times with a new seed each time, or always with that of --random-seed if given; 0 repeats
        /// until the run is stopped.
        [harmless] #[arg(long, value_name = "N")]
        random_seed_stress_count: Option<u32>,
        /// Run each test under tools/run-valgrind.py.
        [program] #[arg(long)]
        valgrind: bool,
        /// Make a build of V8 with sanitizer coverage write its data to this directory, which must exist.
        [program] #[arg(long, value_name = "DIR")]
        sancov_dir: Option<PathBuf>,
        /// Update expected files that differ from what their tests print, and create missing ones.
        [path] #[arg(long, visible_alias = "regenerate-expected-files")]
        pub update: bool,

        /// Run one test at a time, on this machine, and print its output as it arrives. Verdicts do not change.
        /// Prints a line per test, unless --progress is given.
        [harmless]
        #[arg(long, alias = "nocapture", conflicts_with_all = ["network", "peer", "local_jobs"], help_heading = heading::OUTPUT)]
        pub no_capture: bool,

        /// Run a single test in a debugger, as in --debugger "gdb --args". These words come before the test's
        /// command. The debugger gets the terminal; there is no time limit and no verdict.
        [program]
        #[arg(long, value_name = "WORDS", conflicts_with_all = ["list", "list_format", "cat", "until_fail", "no_capture"],
              help_heading = heading::SPECIAL_RUNS)]
        pub debugger: Option<String>,
    }
}

/// Why a special run is not possible.
#[derive(Debug, thiserror::Error)]
pub enum SpecialError {
    /// The tree has no script for Valgrind.
    #[error(
        "--valgrind needs {RUN_VALGRIND}, which the tree lacks; use --command-prefix='valgrind \
         --error-exitcode=1' instead"
    )]
    Valgrind,
    /// PATH has no `python`, `python2` or `python3`.
    #[error("no Python in PATH to run {RUN_VALGRIND}")]
    Python,
    /// The directory for coverage does not exist.
    #[error("invalid --sancov-dir: {} does not exist", .0.display())]
    CoverageDir(PathBuf),
    /// Sanitizers get the directory as text.
    #[error("invalid --sancov-dir: {0} is not UTF-8")]
    CoverageName(String),
}

impl Special {
    /// How often each test runs. `seed` is that of `--random-seed`; 0 counts as not given. A given seed is used for all
    /// runs (V8 13.8 testproc/seed.py), so that one can bisect a flaky test with the same seed.
    pub fn repeats(&self, seed: Option<i32>) -> Repeats {
        let several = |count: NonZeroU32| count.get() > 1;
        let seeds = self.random_seed_stress_count.map(NonZeroU32::new);
        let given = seed.is_some_and(|seed| seed != 0);
        match (self.stress.filter(|count| several(*count)), seeds) {
            (Some(count), _) => Repeats::Same(count),
            (None, Some(None)) if given => Repeats::EndlessSame,
            (None, Some(None)) => Repeats::Endless,
            (None, Some(Some(count))) if several(count) && given => Repeats::Same(count),
            (None, Some(Some(count))) if several(count) => Repeats::Seeds(count),
            (None, _) => Repeats::Once,
        }
    }

    /// Whether each test runs several times to count its failures (`--stress`).
    pub fn is_stress(&self) -> bool {
        self.stress.is_some_and(|count| count.get() > 1)
    }

    /// The words before each command: Valgrind's script, then `prefix`.
    ///
    /// # Errors
    /// [`SpecialError`] if the script or Python is missing.
    pub fn command_prefix(
        &self,
        root: &Path,
        prefix: Option<String>,
    ) -> Result<Option<String>, SpecialError> {
        if !self.valgrind {
            return Ok(prefix);
        }
        if !root.join(RUN_VALGRIND).is_file() {
            return Err(SpecialError::Valgrind);
        }
        let in_path = |name: &&str| which::which(name).is_ok();
        // V8 calls it `python`, so that name comes first.
        let python = ["python", "python2", "python3"]
            .into_iter()
            .find(in_path)
            .ok_or(SpecialError::Python)?;
        Ok(Some(format!(
            "{python} -u {RUN_VALGRIND} {}",
            prefix.unwrap_or_default()
        )))
    }

    /// The directory for coverage, as an absolute path.
    ///
    /// # Errors
    /// [`SpecialError::CoverageDir`], [`SpecialError::CoverageName`]
    pub fn coverage_dir(&self) -> Result<Option<PathBuf>, SpecialError> {
        let Some(dir) = &self.sancov_dir else {
            return Ok(None);
        };
        match dir.real_path() {
            Ok(found) if found.is_dir() => match found.to_str() {
                Some(_) => Ok(Some(found)),
                None => {
                    let path = with_bytes_shown(found.as_os_str().as_encoded_bytes());
                    Err(SpecialError::CoverageName(path.into_owned()))
                }
            },
            _ => Err(SpecialError::CoverageDir(dir.clone())),
        }
    }
}

options! {
    /// The options that only the command line has, not the configuration file.
    #[derive(Clone, Debug, Default, Args)]
    pub struct Control {
        /// Repeat the tests until an outcome is unexpected, --total-timeout-sec expires or Ctrl-C is pressed. The first
        /// unexpected outcome stops the other tests at once, unless --max-fail is given.
        [harmless]
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat"], help_heading = heading::REPEATS)]
        pub until_fail: bool,

        /// Stop the run at the first unexpected outcome: same as --max-fail=1.
        [harmless] #[arg(long, conflicts_with = "max_fail", help_heading = "Execution")]
        pub fail_fast: bool,

        /// Run only the tests that failed, were flaky or did not run last time in this configuration, or in RUN (see
        /// runner runs).
        [path]
        #[arg(long, alias = "lf", value_name = "RUN", require_equals = true, conflicts_with = "cat", help_heading = heading::REPEATS)]
        pub rerun_failed: Option<Option<RunRef>>,

        /// Run again whenever the engine or a selected test has changed, until Ctrl-C is pressed.
        [harmless]
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat", "until_fail", "debugger"], help_heading = heading::REPEATS)]
        pub watch: bool,

        /// The change whose related tests should start first with --order=likely: a revision to compare the working
        /// tree with, or a file with a unified diff [default: uncommitted changes, else the last commit].
        [path] #[arg(long, value_name = "REV|FILE", help_heading = "Execution")]
        pub changes: Option<PathBuf>,

        /// Run each unexpected failure on this earlier engine or build directory too, and report it as new, already
        /// failing or flaky.
        [program] #[arg(long, value_name = "PATH", help_heading = heading::REPEATS)]
        pub baseline: Option<PathBuf>,

        /// Count tests that fail in the same way on the baseline as expected failures.
        [harmless] #[arg(long, requires = "baseline", help_heading = heading::REPEATS)]
        pub baseline_ok: bool,

        /// Write an HTML report to this file. It is self-contained and works offline.
        [path]
        #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "list_format", "cat", "debugger"], help_heading = heading::REPORTS)]
        pub html: Option<PathBuf>,

        /// Open the HTML report in a browser when the run has ended [default file: one in the user's cache directory].
        [program]
        #[arg(long, conflicts_with_all = ["list", "list_format", "cat", "debugger", "until_fail"], help_heading = heading::REPORTS)]
        pub open: bool,

        /// Write the events of the run to this file as they happen, one JSON object per line.
        /// With -, they go to standard output, and everything else to standard error.
        [path]
        #[arg(long, value_name = "FILE", conflicts_with_all = ["list", "list_format", "cat", "debugger"], help_heading = heading::REPORTS)]
        pub events: Option<PathBuf>,

        /// Write none of the reports that the configuration asks for. The runs of a bisection have this option.
        [harmless] #[arg(long, hide = true, help_heading = heading::REPORTS)]
        pub no_report_files: bool,

        /// Append a line for each verdict to this file.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub ci_test_completion: Option<PathBuf>,

        /// Write the outcome of every attempt to this file, as JSON in Chromium's format 3.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub flakiness_results: Option<PathBuf>,

        /// Write the start and end time of every attempt to this file [default: test_schedule.log beside the file of
        /// --json-report, if the tree's own runner writes one].
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub log_test_schedule: Option<PathBuf>,

        /// Write the system's memory usage to this file every two seconds [default: memory_stats.log beside the file
        /// of --json-report, if the tree's own runner writes one].
        [path] #[arg(long, value_name = "FILE", help_heading = heading::REPORTS)]
        pub log_system_memory: Option<PathBuf>,
    }
}

/// How a test counts that failed and then passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Flaky {
    /// As failures: the exit code is 1.
    Fail,
    /// As passed, but named in reports.
    Pass,
}

/// What a run does if its engine changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Deserialize, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChangingInputs {
    /// End the run: the exit code is 5.
    Stop,
    /// Go on, and mark the results that come from the changed engine.
    Allow,
}

options! {
    /// Options for test262 on any engine.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = "test262 on any engine")]
    pub struct Test262 {
        /// Run only tests with these features (+NAME) or without them (-NAME), separated by commas. Can be repeated.
        [harmless] #[arg(long, value_name = "LIST", allow_hyphen_values = true)]
        pub features: Vec<String>,

        /// Save time by running up to N tests in one process of d8, node or SpiderMonkey, each with a new global
        /// object. A test that does not pass there runs again in a process of its own [default N: 500].
        [harmless] #[arg(long, value_name = "N", value_parser = count, require_equals = true, num_args = 0..=1, default_missing_value = "500")]
        warm: Option<NonZeroU32>,

        /// With --warm, the percentage of passing tests to run again in a process of their own. If one of them fails
        /// there, all further tests get their own process [default: 1].
        [harmless] #[arg(long, value_name = "PERCENT", requires = "warm", value_parser = percentage)]
        warm_check: Option<f64>,

        /// Keep the file that the engine runs for each test, with the harness in front of it, in this directory.
        [path] #[arg(long, value_name = "DIR")]
        pub keep_compiled: Option<PathBuf>,

        /// Write how many tests pass in each directory, feature and edition, or each module of Node.js, to this file: a
        /// page (.html), a badge (.svg), JSON (.json), or else Markdown. Can be repeated.
        [path] #[arg(long, value_name = "FILE")]
        pub conformance: Vec<PathBuf>,
    }
}

fn count(text: &str) -> Result<NonZeroU32, &'static str> {
    text.parse()
        .map_err(|_| "expected a number of tests, at least 1")
}

fn percentage(text: &str) -> Result<f64, &'static str> {
    let number = text.strip_suffix('%').unwrap_or(text).parse().ok();
    number
        .filter(|number| (0.0..=100.0).contains(number))
        .ok_or("expected a number from 0 to 100")
}

impl Test262 {
    /// Returns how tests run in warm engines, if they do.
    pub fn warming(&self) -> Option<Warming> {
        Some(Warming::new(
            self.warm?,
            self.warm_check.unwrap_or(1.0) / 100.0,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_say_how_often_tests_run() {
        let stress = |count| {
            Special {
                stress: NonZeroU32::new(count),
                ..Special::default()
            }
            .repeats(None)
        };
        let seeds = |count, seed| {
            Special {
                random_seed_stress_count: Some(count),
                ..Special::default()
            }
            .repeats(seed)
        };
        let times = |count| NonZeroU32::new(count).unwrap();
        assert_eq!(Special::default().repeats(Some(7)), Repeats::Once);
        assert_eq!(
            (stress(1), stress(5)),
            (Repeats::Once, Repeats::Same(times(5)))
        );
        for seed in [None, Some(0)] {
            assert_eq!(
                (seeds(0, seed), seeds(1, seed)),
                (Repeats::Endless, Repeats::Once)
            );
            assert_eq!(seeds(3, seed), Repeats::Seeds(times(3)));
        }
        assert_eq!(
            (seeds(0, Some(7)), seeds(1, Some(7))),
            (Repeats::EndlessSame, Repeats::Once)
        );
        assert_eq!(seeds(3, Some(-7)), Repeats::Same(times(3)));
    }

    #[test]
    fn valgrind_comes_before_other_words_where_the_tree_has_its_script() {
        let root = tempfile::tempdir().unwrap();
        let special = Special {
            valgrind: true,
            ..Special::default()
        };
        let refused = special.command_prefix(root.path(), None).unwrap_err();
        assert!(
            refused.to_string().contains("--command-prefix="),
            "{refused}"
        );
        std::fs::create_dir(root.path().join("tools")).unwrap();
        std::fs::write(root.path().join(RUN_VALGRIND), "").unwrap();
        match special.command_prefix(root.path(), Some("nice".into())) {
            Ok(words) => assert!(words.unwrap().ends_with(" -u tools/run-valgrind.py nice")),
            Err(error) => assert!(matches!(error, SpecialError::Python)),
        }
        let plain = Special::default()
            .command_prefix(root.path(), Some("nice".into()))
            .unwrap();
        assert_eq!(plain.as_deref(), Some("nice"));
    }

    #[test]
    fn coverage_needs_a_directory() {
        let dir = |path: &Path| {
            Special {
                sancov_dir: Some(path.into()),
                ..Special::default()
            }
            .coverage_dir()
        };
        let there = tempfile::tempdir().unwrap();
        assert_eq!(
            dir(there.path()).unwrap(),
            Some(there.path().canonicalize().unwrap())
        );
        assert!(
            dir(&there.path().join("no"))
                .unwrap_err()
                .to_string()
                .contains("does not exist")
        );
    }
}
