//! Help text, tips for unknown options, and filtering of the options that a subcommand shows.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, CommandFactory};
use flotilla_options::{OptionGroup, all, heading, variable_name};
use flotilla_suites::TreeLayout;

use super::Args;
use super::settings::Settings;

/// The footer of `runner --help-all`. The man page only preserves lines that are empty or start
/// with a space.
pub const AFTER_HELP: &str = "\
TESTS can be
  mjsunit                        a suite
  mjsunit/array-sort             a test
  'webkit/fast/*', '*array*'     a glob
  array-sort                     tests whose names contain it
  d8_default                     a group of suites in the checkout
  test/mjsunit/array-sort.js     a file or a directory, even in test262
  ./build/unit_tests             a GoogleTest binary
  fs, 'parallel/test-(fs|os)-*'  in Node.js: a subsystem, or a pattern

Without TESTS, the group 'default' runs, or every suite if there are no groups.

'runner --help' lists the subcommands. If a suite has the same name as one, \
'runner --subcommand NAME' runs the subcommand, and 'runner -- NAME' runs the suite.

Exit codes:
  0  all results were as expected
  1  unexpected results
  2  no tests, or an invalid option
  3  interrupted
  4  terminated
  5  internal error, unreadable checkout, changed engine, or unwritable report";

/// Hides an option unless it is under one of these headings.
pub fn shown_under(arg: Arg, headings: &[&str]) -> Arg {
    let is_under_heading = arg
        .get_help_heading()
        .is_some_and(|heading| headings.contains(&heading));
    let is_shown = is_under_heading && !arg.is_hide_set();
    arg.hide(!is_shown)
}

/// Hides all of a command's options except those with these ids.
pub fn showing_only(command: Command, ids: &[&str]) -> Command {
    command.mut_args(|arg| {
        let is_shown = ids.contains(&arg.get_id().as_str());
        arg.hide(!is_shown)
    })
}

/// The shared options that a subcommand's `-h` shows, if its `--help` does.
const COMMON: &[&str] = &[
    "root",
    "shell",
    "filter",
    "json",
    "show_known",
    "junit",
    "json_report",
    "html",
    "open",
    "against",
    "events",
    "peer",
    "ssh",
    "slurm",
    "remote",
];

/// Leaves the less common of the options that subcommands share to `--help`.
pub fn hide_rare_options(command: Command) -> Command {
    command.mut_subcommands(hide_rare_options).mut_args(|arg| {
        let is_own = matches!(arg.get_help_heading(), None | Some(heading::BISECTION));
        let is_shown = is_own || COMMON.contains(&arg.get_id().as_str());
        arg.hide_short_help(!is_shown)
    })
}

/// Options that users may expect but this runner lacks (space-separated), each with the alternative
/// to use.
const TIPS: [(&str, &str); 14] = [
    ("--dry-run", "--list prints the tests without running them"),
    ("-q", "--quiet prints only failures and the summary"),
    (
        "--remote-jobs",
        "remote.jobs is a key of runner.toml; for one run, set FLOTILLA_RUNNER__REMOTE__JOBS",
    ),
    (
        "--worker-binaries",
        "launch.worker-binaries is a key of runner.toml; for one run, set FLOTILLA_RUNNER__LAUNCH__WORKER_BINARIES",
    ),
    (
        "-k -R --grep --gtest_filter",
        "'runner WORD' runs the tests whose names contain WORD; -E takes an expression",
    ),
    ("--engine", "--shell selects the engine to test"),
    (
        "--bless --accept",
        "--update rewrites expected output; --write-expectations records known failures",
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
    ("--partition", "--shard 2/3 runs a subset of the tests"),
    ("--ignored", "--run-skipped runs skipped tests too"),
    (
        "--output-on-failure",
        "the output of failures is shown anyway; see --show-output",
    ),
];

/// Replaces clap's tips for an unknown option. By default, clap suggests passing the option as a
/// test name, and may suggest an option for a different checkout layout.
pub fn with_tip(mut error: clap::Error, layout: TreeLayout) -> clap::Error {
    if error.kind() != ErrorKind::UnknownArgument {
        return error;
    }
    error.remove(ContextKind::Suggested);
    if let Some(similar) = error.get(ContextKind::SuggestedArg)
        && !is_for_layout(&similar.to_string(), layout)
    {
        error.remove(ContextKind::SuggestedArg);
    }
    let option = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    if let Some(tip) = option.and_then(|option| tip_for(&option)) {
        error.remove(ContextKind::SuggestedArg);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    error
}

/// Whether an option (including its dashes) applies to a checkout with this layout.
fn is_for_layout(option: &str, layout: TreeLayout) -> bool {
    let name = option.trim_start_matches('-');
    let command = Args::command();
    let arg = command.get_arguments().find(|arg| {
        arg.get_long() == Some(name) || arg.get_all_aliases().is_some_and(|all| all.contains(&name))
    });
    match arg.and_then(Arg::get_help_heading) {
        Some(heading::V8 | heading::V8_BUILD) => layout == TreeLayout::V8,
        Some(heading::NODE) => layout == TreeLayout::Node,
        // Hidden options are the spellings of other runners.
        _ if arg.is_some_and(Arg::is_hide_set) => layout != TreeLayout::Plain,
        _ => true,
    }
}

fn tip_for(option: &str) -> Option<String> {
    for (spellings, tip) in TIPS {
        if spellings.split(' ').any(|spelling| spelling == option) {
            return Some(tip.into());
        }
    }
    let key = option.strip_prefix("--")?;
    let setting = all(Settings::OPTIONS)
        .into_iter()
        .find(|setting| setting.rule.key_only && setting.key() == key)?;
    let variable = variable_name(&setting.key());
    Some(format!(
        "{key} is a key of runner.toml; for one run, set {variable}"
    ))
}
