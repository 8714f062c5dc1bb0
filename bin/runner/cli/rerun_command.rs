//! The command that runs the failed tests of a run again, for pasting into a shell.

use std::ffi::{OsStr, OsString};
use std::num::NonZeroU64;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};
use flotilla_messages::{System, shell_words};
use flotilla_report::Rerun;

use super::{Cli, heading};
use crate::runner::cli::is_run;
use crate::runner::session::run::MAX_FAILURES;

/// The headings of options that the command leaves out. The others choose the tree, the engine, and how tests run.
const HEADINGS: [&str; 6] = [
    heading::BISECTION,
    heading::REPEATS,
    heading::LISTING,
    heading::REPORTS,
    heading::SPECIAL_RUNS,
    heading::OUTPUT,
];
/// Further options that it leaves out, by their ids.
const OPTIONS: &[&str] = option_ids!(Cli: shard, shard_count, shard_run, control.fail_fast, node.node_shard, settings.total_timeout_sec,
    test262.conformance, test262.keep_compiled);
/// The option that limits the number of failures, by its id.
const LIMIT: &str = option_ids!(Cli: settings.max_fail)[0];
/// The maximum length of the TESTS that it repeats, in bytes. Without them, it also runs tests that failed in earlier runs.
const MAX_TESTS_LEN: usize = 4000;

/// Returns the command for a run of `program` whose arguments gave these matches of `cli`.
pub fn command(program: OsString, cli: &Command, matches: &ArgMatches) -> Rerun {
    let mut again = vec![program];
    again.extend(deciding_options(cli, matches));
    let before = again.len();
    again.push("--rerun-failed".into());
    let tests: Vec<&OsStr> = matches.get_raw("tests").into_iter().flatten().collect();
    let is_exact = tests.iter().map(|test| test.len() + 1).sum::<usize>() <= MAX_TESTS_LEN;
    if is_exact {
        let is_ambiguous =
            |test: &&OsStr| test.as_encoded_bytes().starts_with(b"-") || is_run(test);
        if tests.iter().any(is_ambiguous) {
            again.push("--".into());
        }
        again.extend(tests.into_iter().map(OsString::from));
    }
    let given = matches.get_one::<u64>(LIMIT).copied();
    let with_limit = |limit: Option<u64>| {
        let option = limit.map(|limit| ["--max-fail".into(), limit.to_string().into()]);
        let words = again[..before]
            .iter()
            .cloned()
            .chain(option.into_iter().flatten());
        let words = words.chain(again[before..].iter().cloned());
        let command = shell_words::call(System::HOST, &Vec::from_iter(words));
        String::from_utf8_lossy(&command).into_owned()
    };
    let command = with_limit(given);
    let unlimited = with_limit(Some(0));
    let limit = NonZeroU64::new(given.unwrap_or(MAX_FAILURES));
    Rerun {
        command,
        is_exact,
        limit,
        unlimited,
    }
}

/// Returns the options of a command line that choose the tree and the engine, and how tests run.
pub fn deciding_options(cli: &Command, matches: &ArgMatches) -> Vec<OsString> {
    let deciding = given(cli, matches).filter(|arg| is_deciding(arg));
    deciding.flat_map(|arg| option(arg, matches)).collect()
}

/// Returns the arguments that are on the command line.
pub fn given<'a>(cli: &'a Command, matches: &'a ArgMatches) -> impl Iterator<Item = &'a Arg> {
    cli.get_arguments()
        .filter(|arg| matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine))
}

/// Whether an argument is among the [deciding options](deciding_options).
pub fn is_deciding(arg: &Arg) -> bool {
    let heading = arg.get_help_heading().unwrap_or_default();
    let id = arg.get_id().as_str();
    !arg.is_positional() && !HEADINGS.contains(&heading) && !OPTIONS.contains(&id) && id != LIMIT
}

/// Returns an option with its values, as words.
pub fn option(arg: &Arg, matches: &ArgMatches) -> Vec<OsString> {
    let name = match (arg.get_long(), arg.get_short()) {
        (Some(long), _) => format!("--{long}"),
        (None, Some(short)) => format!("-{short}"),
        (None, None) => return Vec::new(),
    };
    if matches!(
        arg.get_action(),
        ArgAction::SetTrue | ArgAction::SetFalse | ArgAction::Count
    ) {
        return vec![name.into()];
    }
    // The word after an option whose value is optional is not its value.
    let is_optional = arg
        .get_num_args()
        .is_some_and(|count| count.min_values() == 0);
    let is_joined = is_optional || arg.is_require_equals_set();
    let mut words = Vec::new();
    for values in matches
        .get_raw_occurrences(arg.get_id().as_str())
        .into_iter()
        .flatten()
    {
        let before = words.len();
        for value in values {
            if is_joined || value.as_encoded_bytes().starts_with(b"-") {
                let mut word = OsString::from(format!("{name}="));
                word.push(value);
                words.push(word);
            } else {
                words.extend([OsString::from(&name), value.to_owned()]);
            }
        }
        if words.len() == before {
            words.push(OsString::from(&name));
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::runner::cli::Cli;

    fn command(words: impl IntoIterator<Item = OsString>) -> Option<Rerun> {
        let mut cli = Cli::command();
        let words = Vec::from_iter(words);
        let matches = cli.try_get_matches_from_mut(&words).ok()?;
        Some(super::command(words[0].clone(), &cli, &matches))
    }

    #[test]
    fn every_option_with_an_optional_value_is_read_back() {
        let mut cli = Cli::command();
        cli.build();
        let is_optional = |arg: &&Arg| {
            !arg.is_positional()
                && arg
                    .get_num_args()
                    .is_some_and(|count| count.min_values() == 0 && count.max_values() > 0)
        };
        let options: Vec<String> = cli
            .get_arguments()
            .filter(is_optional)
            .filter(|arg| arg.get_id() != "rerun_failed")
            .filter_map(|arg| Some(format!("--{}", arg.get_long()?)))
            .collect();
        assert!(options.contains(&"--shuffle".to_owned()), "{options:?}");
        for option in options {
            for word in [option.clone(), format!("{option}=5")] {
                let words = ["runner", word.as_str(), "s/a"].map(OsString::from);
                let Some(again) = command(words) else {
                    panic!("{word} is refused")
                };
                let word = if word == "--warm" {
                    "--warm=500"
                } else {
                    &word
                };
                assert_eq!(again.command, format!("runner {word} --rerun-failed s/a"));
            }
        }
    }

    #[test]
    fn the_run_is_not_repeated_and_no_test_is_taken_for_one() {
        let again = command(["runner", "--rerun-failed=3", "last"].map(OsString::from)).unwrap();
        assert_eq!(again.command, "runner --rerun-failed -- last");
    }

    /// Regression: the command for 3000 failures ended after 100 of them.
    #[test]
    fn the_limit_of_failures_stays_or_is_lifted_where_there_are_more() {
        let again = |words: &[&str]| command(words.iter().map(OsString::from)).unwrap();
        let lifted = "runner --max-fail 0 --rerun-failed s";
        for (words, command, limit) in [
            (vec!["runner", "s"], "runner --rerun-failed s", 100),
            (
                vec!["runner", "--max-fail=7", "s"],
                "runner --max-fail 7 --rerun-failed s",
                7,
            ),
            (vec!["runner", "--max-fail=0", "s"], lifted, 0),
        ] {
            let again = again(&words);
            assert_eq!(
                (again.command.as_str(), again.unlimited.as_str()),
                (command, lifted)
            );
            assert_eq!(again.limit, NonZeroU64::new(limit));
        }
    }

    #[test]
    fn the_command_chooses_the_same_tree_and_engine() {
        let again = |words: &[&str]| command(words.iter().map(OsString::from)).unwrap().command;
        assert_eq!(again(&["runner"]), "runner --rerun-failed");
        assert_eq!(
            again(&[
                "./runner",
                "--root",
                "a tree",
                "--shell=node",
                "-j4",
                "-p",
                "dots",
                "--time",
                "mjsunit/a*"
            ]),
            "./runner --root 'a tree' --shell node --jobs 4 --rerun-failed 'mjsunit/a*'"
        );
        assert_eq!(
            again(&[
                "runner",
                "--extra-flags=--a b",
                "--extra-flags",
                "c",
                "--isolates",
                "--junit=x",
                "--rerun-failed"
            ]),
            "runner '--extra-flags=--a b' --extra-flags c --isolates --rerun-failed"
        );
        assert_eq!(
            command(["runner", "--no-such-option"].map(OsString::from)),
            None
        );
    }

    /// Regression: after a run of 11 TESTS, the command ran everything that had ever failed.
    #[test]
    fn tests_are_repeated_unless_they_are_too_long_to_paste() {
        let again = |count: usize| {
            let tests: Vec<String> = (0..count).map(|n| format!("s/{n}")).collect();
            let words = std::iter::once("runner").chain(tests.iter().map(String::as_str));
            (command(words.map(OsString::from)).unwrap(), tests.join(" "))
        };
        let (few, tests) = again(30);
        assert_eq!(
            (few.command, few.is_exact),
            (format!("runner --rerun-failed {tests}"), true)
        );
        let (many, _) = again(MAX_TESTS_LEN);
        assert_eq!(
            (many.command.as_str(), many.is_exact),
            ("runner --rerun-failed", false)
        );
    }
}
