//! The command line, grouped by task. Where V8 has an unusual name for an option, that is an alias.

pub mod builds;
pub mod legacy;
pub mod modes;
pub mod node;
pub mod rerun_command;
pub mod selection;
#[cfg(test)]
mod spelling_tests;

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use builds::{BuildFlags, Builds};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgAction, Parser};
use flotilla_report::Rerun;
use flotilla_report::record::{RunRef, os_string};
use flotilla_suites::Shard;
use legacy::Legacy;
use modes::{Control, Special, Test262};
use node::Node;
use selection::{Choosing, TestList, TestListError};

use crate::manual;
use crate::runner::config::executors::ExecutorOptions;
use crate::runner::config::settings::{Framework, ListFormat, Settings};

/// The headings of `--help` by which other code picks options.
pub mod heading {
    pub const REPEATS: &str = "Repeats and reruns";
    pub const BISECTION: &str = "Bisection";
    pub const LISTING: &str = "Listing";
    pub const REPORTS: &str = "Reports";
    pub const SPECIAL_RUNS: &str = "Special runs";
    pub const OUTPUT: &str = "Output";
    pub const OTHER_MACHINES: &str = "Other machines";
    pub const SELECTION: &str = "Test selection";
    pub const TREE: &str = "Tree and engine";
    pub const EXECUTORS: &str = "ssh, Slurm and Remote Execution";
}

/// All subcommands.
pub const SUBCOMMANDS: [&str; 16] = [
    "run",
    "list",
    "init",
    "host",
    "why",
    "runs",
    "history",
    "bisect",
    "diff",
    "peers",
    "verify",
    "worker",
    "shell",
    "completions",
    "man",
    "help",
];

/// The end of `runner --help-all`. The manual page keeps only lines that begin with a blank, and empty ones.
const AFTER_HELP: &str = "\
TESTS can be
  mjsunit                        a suite
  mjsunit/array-sort             a test
  'webkit/fast/*', '*array*'     a glob
  array-sort                     alone: the tests whose names contain this
  d8_default                     a group of suites that the tree defines
  test/mjsunit/array-sort.js     the path of a test or directory, also in a checkout of test262
  ./build/unit_tests             a GoogleTest binary
  fs, 'parallel/test-(fs|os)-*'  in Node.js: a subsystem, or regular expressions

Without TESTS, the group 'default' runs, or every suite if the tree has no groups.

'runner --help' lists the subcommands. If the tree has a suite with the name of one,
'runner --subcommand NAME' is the subcommand, and 'runner -- NAME' runs the suite.

Exit codes:
  0  all outcomes were as expected
  1  unexpected outcomes
  2  no tests, or an invalid option
  3  interrupted
  4  terminated
  5  internal error, unreadable tree, changed engine, or a report that could not be written";

options! {
    /// Flotilla's test runner: runs a JavaScript engine's test suites, on one machine or many.
    #[derive(Debug, Parser)]
    #[command(
        name = "runner",
        version = manual::version(),
        override_usage = "runner [OPTIONS] [TESTS]...\n       runner COMMAND ...",
        max_term_width = 110,
        args_override_self = true,
        // As Python's optparse does, which V8 uses.
        infer_long_args = true,
        after_help = AFTER_HELP
    )]
    pub struct Cli {
        /// Tests to select: suites, tests, globs, groups or paths.
        [harmless] #[arg(value_name = "TESTS")]
        pub tests: Vec<OsString>,

        /// Options that choose tests besides TESTS.
        [group] #[command(flatten)]
        pub choosing: Choosing,

        /// Root of the tree [default: this directory or the nearest one above that looks like a test tree].
        [program] #[arg(long, value_name = "DIR", help_heading = heading::TREE)]
        pub root: Option<PathBuf>,

        /// Do not read runner.toml.
        [harmless] #[arg(long, help_heading = heading::TREE)]
        pub no_config: bool,

        /// For a tree that you do not trust: refuse the settings in its runner.toml that choose programs or peers, and
        /// follow no links that leave it. Unless --sandbox is given, do not run the tree's Python either, and for
        /// --list and --cat do not run its commands that list tests. The tests themselves still run with your rights;
        /// --sandbox confines them.
        [harmless] #[arg(long, help_heading = heading::TREE)]
        pub untrusted_tree: bool,

        /// Apply [profile.NAME] in runner.toml, which overrides the file's other settings [env:
        /// FLOTILLA_RUNNER__PROFILE].
        [program] #[arg(long, value_name = "NAME", conflicts_with = "no_config", help_heading = heading::TREE)]
        pub profile: Option<String>,

        /// The builds to test.
        [group] #[command(flatten)]
        pub builds: Builds,

        /// How the build was configured.
        [group] #[command(flatten)]
        pub made: BuildFlags,

        /// How often tests run.
        [group] #[command(flatten)]
        pub control: Control,

        /// Run the Nth of M shards, counted from 1, as in 2/3.
        [harmless]
        #[arg(long, value_name = "N/M", value_parser = shard, conflicts_with_all = ["shard_count", "node_shard"], help_heading = heading::SELECTION)]
        pub shard: Option<Shard>,

        /// Split the tests into N shards; --shard-run selects the one to run.
        [harmless] #[arg(long, value_name = "N", requires = "shard_run", help_heading = heading::SELECTION)]
        pub shard_count: Option<u32>,

        /// Run the Nth shard, counted from 1. The variables GTEST_TOTAL_SHARDS and GTEST_SHARD_INDEX (from 0)
        /// override both options.
        [harmless] #[arg(long, value_name = "N", requires = "shard_count", help_heading = heading::SELECTION)]
        pub shard_run: Option<u32>,

        /// Options for a plain checkout of test262.
        [group] #[command(flatten)]
        pub test262: Test262,

        /// Options for a checkout of Node.js.
        [group] #[command(flatten)]
        pub node: Node,

        /// List tests instead of running them. Some suites run a command for that, which -v prints.
        [harmless] #[arg(long, help_heading = heading::LISTING)]
        pub list: bool,

        /// Output format of --list, which this option implies.
        [harmless] #[arg(long, value_name = "FORMAT", help_heading = heading::LISTING)]
        pub list_format: Option<ListFormat>,

        /// Print the sources of tests instead of running them.
        [harmless] #[arg(long, help_heading = heading::LISTING)]
        pub cat: bool,

        /// Options that runner.toml may set as well.
        [group] #[command(flatten)]
        pub settings: Settings,

        /// Options for ssh, Slurm and Remote Execution.
        [group] #[command(flatten)]
        pub executors: ExecutorOptions,

        /// Whether this is the command line of `runner peers`.
        [none] #[arg(skip)]
        pub shows_peers: bool,

        /// Whether the user has asked for the sandbox, and not only the tree. Known once the settings are read.
        [none] #[arg(skip)]
        pub asks_for_sandbox: bool,

        /// Whether `--order` is on the command line, and not only in the settings. Known once these are read.
        [none] #[arg(skip)]
        pub has_order: bool,

        /// Whether this is the command line of `runner verify`.
        [none] #[arg(skip)]
        pub verifies: bool,

        /// How to run the failed tests of this command line again.
        [none] #[arg(skip)]
        pub rerun: Option<Rerun>,

        /// Before the run, print how many tests are expected to pass, fail and so on. With --list, run nothing.
        [harmless] #[arg(long, help_heading = heading::OUTPUT)]
        pub report: bool,

        /// Before the run, print status file rules that match no test. With --list, run nothing.
        [harmless] #[arg(long, help_heading = heading::OUTPUT)]
        pub warn_unused: bool,

        /// Run only the variants stress and default, and skip tests that are slow or may pass or fail.
        [harmless] #[arg(long, conflicts_with = "variants", help_heading = heading::SELECTION)]
        pub quickcheck: bool,

        /// Directory with this machine's identity (see peerd) [default: FLOTILLA_HOME, or flotilla in the user's data
        /// directory].
        [network] #[arg(long, value_name = "DIR", help_heading = heading::OTHER_MACHINES)]
        pub home: Option<PathBuf>,

        /// Print each command before it runs.
        [harmless] #[arg(short, long, help_heading = heading::OUTPUT)]
        pub verbose: bool,

        /// Start tests in random order; SEED repeats an earlier order [default: a new seed].
        [harmless] #[arg(long, value_name = "SEED", require_equals = true, conflicts_with_all = ["list", "list_format", "cat"], help_heading = "Execution")]
        pub shuffle: Option<Option<u32>>,

        /// V8 runner to emulate; num_fuzzer is run-num-fuzzer.py without its random flags [default: standard_runner].
        [harmless] #[arg(long, value_name = "NAME", help_heading = "Execution")]
        pub framework: Option<Framework>,

        /// Options for special runs.
        [group] #[command(flatten)]
        pub special: Special,

        /// Options accepted from V8's runners.
        [group] #[command(flatten)]
        pub legacy: Legacy,

        /// Print all options, also those without effect.
        [harmless] #[arg(long, action = ArgAction::HelpLong, help_heading = heading::OUTPUT)]
        pub help_all: Option<bool>,
    }
}

fn shard(text: &str) -> Result<Shard, &'static str> {
    let numbers = text
        .split_once('/')
        .and_then(|(n, m)| Some((n.parse().ok()?, m.parse().ok()?)));
    numbers
        .and_then(|(n, m)| Shard::new(n, m))
        .ok_or("expected N/M with N from 1 to M, such as 2/3")
}

impl Cli {
    /// Returns the command line of a run without any option.
    pub fn plain() -> Self {
        Self::parse_from(["runner"])
    }

    /// Adds the tests of `--test-list` to TESTS, and returns that list.
    ///
    /// # Errors
    /// [`TestListError`]
    pub fn add_listed_tests(&mut self) -> Result<Option<TestList>, TestListError> {
        let Some(path) = &self.choosing.test_list else {
            return Ok(None);
        };
        let list = TestList::read(path, self.tests.is_empty())?;
        self.tests
            .extend(list.tests.iter().map(|(_, test)| test.into()));
        Ok(Some(list))
    }

    /// Whether tests are only listed, printed or verified, and none runs.
    pub fn lists(&self) -> bool {
        self.list || self.list_format.is_some() || self.cat || self.verifies
    }
}

/// Returns a command line with `--shuffle 5`, `--warm 100` and `--rerun-failed 12` as one word each: clap cannot tell a
/// number or a run from a suite.
pub fn joined(given: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words: Vec<OsString> = Vec::new();
    for word in given {
        let is_number = word
            .to_str()
            .is_some_and(|word| word.parse::<u32>().is_ok());
        let is_value = match words.last().and_then(|option| option.to_str()) {
            Some("--shuffle" | "--warm") => is_number,
            Some("--rerun-failed") => is_run(&word),
            _ => false,
        };
        match words.last_mut() {
            Some(option) if is_value => option.extend(["=".into(), word]),
            _ => words.push(word),
        }
    }
    words
}

/// Returns the recorded command line of a run as [`Cli`] parses it: [`joined`], and without the subcommand `run`.
pub fn recorded(argv: &[String]) -> Vec<OsString> {
    let mut words = joined(argv.iter().map(|word| os_string(word)));
    let subcommand = match Vec::from_iter(argv.iter().map(String::as_str))[..] {
        [_, "run" | "--subcommand=run", ..] => 1..2,
        [_, "--subcommand", "run", ..] => 1..3,
        _ => 0..0,
    };
    words.drain(subcommand);
    words
}

/// Options of other runners that this one lacks, separated by blanks, with what to type instead.
const TIPS: [(&str, &str); 8] = [
    (
        "-k -R --gtest_filter",
        "'runner WORD' runs the tests whose names contain WORD; -E takes an expression",
    ),
    ("-x", "--fail-fast stops at the first failure"),
    (
        "--no-fail-fast",
        "--max-fail=0 runs all tests, however many fail",
    ),
    (
        "--last-failed",
        "--rerun-failed runs the tests that failed last time",
    ),
    ("-N --collect-only", "'runner list' lists the tests"),
    ("--partition", "--shard 2/3 runs a part of the tests"),
    ("--ignored", "--run-skipped runs skipped tests too"),
    (
        "--output-on-failure",
        "the output of failures is shown anyway; see --show-output",
    ),
];

/// Replaces clap's tips for an unknown option: nobody wants to pass one as the name of a test.
pub fn with_tip(mut error: clap::Error) -> clap::Error {
    if error.kind() != ErrorKind::UnknownArgument {
        return error;
    }
    error.remove(ContextKind::Suggested);
    let option = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    if let Some((_, tip)) = TIPS.iter().find(|(known, _)| {
        known
            .split(' ')
            .any(|known| Some(known) == option.as_deref())
    }) {
        error.remove(ContextKind::SuggestedArg);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    error
}

/// Whether a word after `--rerun-failed` is taken for a run instead of one of TESTS.
pub fn is_run(word: &OsStr) -> bool {
    let RunRef::File(path) = word.to_owned().into() else {
        return true;
    };
    let is_option = word.as_encoded_bytes().starts_with(b"-");
    !is_option
        && path
            .extension()
            .is_some_and(|end| end == "zip" || end == "ndjson" || end == "zst")
}

/// Returns the texts of those options that are given.
pub fn given<'a>(options: impl IntoIterator<Item = (bool, &'a str)>) -> Vec<String> {
    let given = options.into_iter().filter(|(is_given, _)| *is_given);
    given.map(|(_, text)| text.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }
}
