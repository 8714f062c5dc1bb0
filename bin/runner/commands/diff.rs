//! `runner diff OLD.json NEW.json`: shows how test results changed between two runs.

use std::path::{Path, PathBuf};

use clap::{ArgMatches, Parser};
use flotilla_messages::ExitCode;
use flotilla_report::diff::{Results, ResultsError};
use flotilla_run::request::{Environment, looks_like_run};

use super::error::CommandError;
use super::runs::{compare_last, print_difference};
use crate::runner::args::from_matches;

/// Compares the results of two runs: files written by --json-report, or by any version of V8's
/// upstream runner.
#[derive(Debug, Parser)]
#[command(
    name = "runner diff",
    bin_name = "runner diff",
    max_term_width = 80,
    after_help = "Tests are compared by their actual outcomes: XFAIL is a known failure, XPASS an unexpected pass. A new or \
                  changed expectation alone is not a failure.\n\n\
                  Files from V8's upstream runner list only failed tests. The output notes where data is missing.\n\n\
                  Exit codes:\n  \
                  0  no newly failing tests\n  \
                  1  a test that passed before, or a new test that should pass, now fails\n  \
                  2  a file cannot be read, or an option is invalid\n  \
                  3  no new failures, but a run is incomplete or the runs have different tests"
)]
pub(crate) struct Diff {
    /// Results of the earlier run [default: compare the last two recorded runs, like 'runner runs
    /// diff'].
    #[arg(requires = "new")]
    old: Option<PathBuf>,

    /// Results of the later run.
    new: Option<PathBuf>,

    /// Print a JSON object instead of text.
    #[arg(long)]
    json: bool,
}

/// Runs the command. Returns the exit code.
pub fn main(matches: &ArgMatches, environment: &Environment) -> Result<ExitCode, CommandError> {
    let diff: Diff = from_matches(matches);
    let (Some(old), Some(new)) = (&diff.old, &diff.new) else {
        return compare_last(diff.json, environment);
    };
    compare(old, new, diff.json).or_else(|error| {
        notice!("runner: {error}");
        if [old, new]
            .iter()
            .any(|path| looks_like_run(path.as_os_str()))
        {
            notice!("runner: to compare recorded runs, use 'runner runs diff'");
        }
        Ok(ExitCode::Usage)
    })
}

fn compare(old: &Path, new: &Path, json: bool) -> Result<ExitCode, ResultsError> {
    Ok(print_difference(
        &Results::read(old)?,
        &Results::read(new)?,
        json,
    ))
}
