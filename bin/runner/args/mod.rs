//! `runner`'s command line, grouped by task. Where V8 uses an unusual name for an option, that name
//! is an alias.
//!
//! These types only hold the raw arguments. [`resolve`](super::resolve) interprets them.

mod aliases;
pub mod help;
pub mod modes;
pub mod settings;
#[cfg(test)]
mod spelling_tests;
pub mod tree;
pub mod unimplemented_options;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{ArgAction, ArgGroup, ArgMatches, FromArgMatches, Parser, ValueEnum};
use flotilla_options::{heading, options};
use flotilla_plan::request::{ExecutorOptions, looks_like_run};
use flotilla_suites::Shard;

use self::help::AFTER_HELP;
use self::modes::{Control, Special};
use self::settings::Settings;
use self::tree::TreeArgs;
use self::unimplemented_options::UnimplementedArgs;
use crate::manual;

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

options! {
    /// Flotilla's test runner: runs a JavaScript engine's test suites, on one machine or many.
    #[derive(Clone, Debug, Default, Parser)]
    #[command(
        name = "runner",
        version = manual::version(),
        override_usage = "runner [OPTIONS] [TESTS]...\n       runner COMMAND ...",
        max_term_width = 80,
        args_override_self = true,
        // Accept unambiguous prefixes, like Python's optparse, which V8 uses.
        infer_long_args = true,
        after_help = AFTER_HELP,
        // The options in each group exclude one another.
        group = ArgGroup::new("variant_choice").args(["variants", "quickcheck", "no_variants", "exhaustive_variants", "no_stress", "stress_only"]),
        group = ArgGroup::new("order_choice").args(["order", "shuffle", "no_sorting"])
    )]
    pub struct Args {
        /// Tests to select: suites, tests, globs, groups or paths.
        #[arg(value_name = "TESTS")]
        pub tests: Vec<OsString>,

        /// Read additional TESTS from this file, one per line. Comments start with #.
        #[arg(long, value_name = "FILE", help_heading = heading::SELECTION)]
        pub test_list: Option<PathBuf>,

        /// Exclude these tests, specified in the same way as TESTS. Can be repeated.
        #[arg(long, value_name = "TESTS", help_heading = heading::SELECTION)]
        pub exclude: Vec<OsString>,

        /// Run only tests that match this expression, such as 'suite(mjsunit) and not slow' (see
        /// 'runner help filter'). Can be repeated: a test must match every expression.
        #[arg(short = 'E', long, value_name = "EXPR", help_heading = heading::SELECTION)]
        pub filter: Vec<String>,

        /// The checkout, and which of its settings apply.
        #[command(flatten)]
        pub tree: TreeArgs [group],

        /// How many times tests run.
        #[command(flatten)]
        pub control: Control [group],

        /// Run the Nth of M shards, numbered from 1 (for example, 2/3). The GTEST_TOTAL_SHARDS and
        /// GTEST_SHARD_INDEX (zero-based) environment variables override this option.
        #[arg(long, value_name = "N/M", value_parser = shard, conflicts_with_all = ["shard_count", "node_shard"], help_heading = heading::SELECTION)]
        pub shard: Option<Shard>,

        /// List tests instead of running them. Some suites run a command to discover their tests.
        #[arg(long, help_heading = heading::LISTING)]
        pub list: bool,

        /// Output format for the test list. Implies --list.
        #[arg(long, hide = true, value_name = "FORMAT", help_heading = heading::LISTING)]
        pub list_format: Option<ListFormat>,

        /// Print each test's source code instead of running it.
        #[arg(long, help_heading = heading::LISTING)]
        pub cat: bool,

        /// The options that are merged with those of runner.toml.
        #[command(flatten)]
        pub settings: Settings [group],

        /// Options for ssh, Slurm and Remote Execution.
        #[command(flatten)]
        pub executors: ExecutorOptions [group],

        /// Run only the stress and default variants, and skip slow tests and those marked as
        /// pass-or-fail.
        #[arg(long, help_heading = heading::V8)]
        pub quickcheck: bool,

        /// Start tests in random order. Pass SEED to reproduce an earlier order [default: a new
        /// seed].
        #[arg(long, value_name = "SEED", require_equals = true, conflicts_with_all = ["list", "list_format", "cat"], help_heading = heading::EXECUTION)]
        pub shuffle: Option<Option<u32>>,

        /// Options for special runs.
        #[command(flatten)]
        pub special: Special [group],

        // V8's and Node's spellings of other options. The book lists them; the help does not.

        /// The M of --shard.
        #[arg(long, hide = true, value_name = "M", requires = "shard_run")]
        pub shard_count: Option<u32>,

        /// The N of --shard.
        #[arg(long, hide = true, value_name = "N", requires = "shard_count")]
        pub shard_run: Option<u32>,

        /// Same as --shard, but numbered from 0.
        #[arg(short = 'r', long = "run", hide = true, value_name = "N,M", value_parser = node_shard, conflicts_with = "shard_count")]
        pub node_shard: Option<Shard>,

        /// Same as --variants=default.
        #[arg(long, hide = true, alias = "novariants")]
        pub no_variants: bool,

        /// Same as --variants=exhaustive.
        #[arg(long, hide = true)]
        pub exhaustive_variants: bool,

        /// Same as --variants=default,nocrankshaft.
        #[arg(long, hide = true, alias = "nostress")]
        pub no_stress: bool,

        /// Same as --variants=stress.
        #[arg(long, hide = true)]
        pub stress_only: bool,

        /// Same as --order=listed.
        #[arg(long, hide = true, alias = "nosorting")]
        pub no_sorting: bool,

        /// Print how to fetch missing test data, and then run the tests.
        #[arg(long, hide = true)]
        pub download_data: bool,

        /// Same as --download-data, but run no tests.
        #[arg(long, hide = true)]
        pub download_data_only: bool,

        /// The name of V8's runner. Its number fuzzer is not supported.
        #[arg(long, hide = true, value_parser = ["default", "standard_runner"])]
        pub framework: Option<String>,

        /// The options of V8's and Node's runners that are not implemented.
        #[command(flatten)]
        pub inert: UnimplementedArgs [none],

        /// Print all options.
        #[arg(long, action = ArgAction::HelpLong, help_heading = heading::OUTPUT)]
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

fn node_shard(text: &str) -> Result<Shard, &'static str> {
    let numbers = text
        .split_once(',')
        .and_then(|(n, m)| Some((n.parse::<u32>().ok()?, m.parse().ok()?)));
    numbers
        .and_then(|(n, m)| Shard::new(n.checked_add(1)?, m))
        .ok_or("expected N,M with N less than M, such as 0,4")
}

/// The output format of `--list`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ListFormat {
    /// One line per test: `suite/name (variant)`.
    Text,
    /// One JSON object per line, including skipped tests.
    Json,
}

/// Joins `--shuffle 5`, `--warm 100` and `--rerun-failed 12` into single `--option=value`
/// arguments, because clap cannot distinguish these optional values from a suite name.
pub fn join_optional_values(given: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words: Vec<OsString> = Vec::new();
    for word in given {
        let is_number = word
            .to_str()
            .is_some_and(|word| word.parse::<u32>().is_ok());
        let is_value = match words.last().and_then(|option| option.to_str()) {
            Some("--shuffle" | "--warm") => is_number,
            Some("--rerun-failed") => looks_like_run(&word),
            _ => false,
        };
        match words.last_mut() {
            Some(option) if is_value => option.extend(["=".into(), word]),
            _ => words.push(word),
        }
    }
    words
}

/// Extracts the values from a command line that clap has accepted.
pub fn from_matches<A: FromArgMatches>(matches: &ArgMatches) -> A {
    A::from_arg_matches(matches)
        .unwrap_or_else(|error| flotilla_report::exit_with_usage_error("runner", error))
}

/// Finds an option's value, as `--option value` or `--option=value`, in arguments that cannot be
/// parsed yet.
pub fn value_among(words: &[OsString], option: &str) -> Option<OsString> {
    let mut words = words.iter().take_while(|word| *word != "--");
    while let Some(word) = words.next() {
        match word.as_encoded_bytes().strip_prefix(option.as_bytes()) {
            Some([]) => return words.next().cloned(),
            Some([b'=', value @ ..]) => return Some(flotilla_os::os_string(value)),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_well_formed() {
        Args::command().debug_assert();
    }
}
