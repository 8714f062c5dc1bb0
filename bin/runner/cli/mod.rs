//! The command line: V8's option names, grouped by task.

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

use clap::Parser;
use flotilla_report::Rerun;
use flotilla_report::record::RunRef;

use crate::manual;
use crate::runner::config::executors::ExecutorOptions;
use crate::runner::config::settings::{Framework, ListFormat, Settings};
use builds::{BuildFlags, Builds};
use legacy::Legacy;
use modes::{Control, Special, Test262};
use node::Node;
use selection::{Choosing, TestList, TestListError};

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

/// The end of `runner --help`. The manual page keeps only lines that begin with a blank, and empty ones.
const AFTER_HELP: &str = "\
TESTS can be
  mjsunit                        a suite
  mjsunit/array-sort             a test
  'webkit/fast/*', '*array*'     a glob
  d8_default                     a group of suites that the tree defines
  test/mjsunit/array-sort.js     the path of a test or directory
  fs, 'parallel/test-(fs|os)-*'  in Node.js: a subsystem, or regular expressions

Without TESTS, the group 'default' runs, or every suite if the tree has no groups.

Subcommands:
  why            Explain a test, or the machines of a run
  runs           List, replay, compare and exchange recorded runs
  history        Show durations, flaky tests and changed outcomes of earlier runs
  bisect         Find the commit that made tests fail
  diff           Compare the results of two runs
  peers          Show the machines that a run with these options would use, and why not
  verify         Compare the tests that would run with those of V8's or Node's own runner
  worker         Run tests for another runner (see --launch)
  shell          Run scripts in the built-in shell
  completions    Print completions for a shell
  man            Write manual pages
  help COMMAND   Print help for a subcommand

If the tree has a suite with such a name, 'runner --subcommand NAME' is the subcommand, and
'runner -- NAME' runs the suite.

Exit codes:
  0  all outcomes were as expected
  1  unexpected outcomes
  2  no tests, or an invalid option
  3  interrupted
  4  terminated
  5  internal error, unreadable tree, changed engine, or a report that could not be written";

options! {
    /// Runs a JavaScript engine's test suites.
    #[derive(Debug, Parser)]
    #[command(
        name = "runner",
        version = manual::version(),
        override_usage = "runner [OPTIONS] [TESTS]...\n       runner why|runs|history|bisect|diff|peers|verify|worker|shell|completions|man|help ...",
        max_term_width = 110,
        args_override_self = true,
        // As Python's optparse does, which V8 uses.
        infer_long_args = true,
        after_help = AFTER_HELP
    )]
    pub struct Cli {
        /// Tests to run: suites, tests, globs, groups or paths.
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

        /// Refuse settings in the tree's runner.toml that choose programs or peers, and read nothing through links
        /// that leave the tree. Tests still run as you: --sandbox confines them. Without that, do not let Python evaluate V8's tables, and if no test runs, run no command to list
        /// tests.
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
    }
}

impl Cli {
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

/// Returns this process's command line, with `--shuffle 5` and `--rerun-failed 12` as one word each: clap cannot tell a
/// seed or a run from a suite.
pub fn joined_args() -> Vec<OsString> {
    let mut words: Vec<OsString> = Vec::new();
    for word in std::env::args_os() {
        match (
            words.last_mut(),
            word.to_str().and_then(|word| word.parse::<u32>().ok()),
        ) {
            (Some(option), Some(seed)) if option == "--shuffle" => option.push(format!("={seed}")),
            (Some(option), _) if option == "--rerun-failed" && is_run(&word) => {
                option.extend(["=".into(), word]);
            }
            _ => words.push(word),
        }
    }
    words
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
