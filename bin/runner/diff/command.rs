//! The command line of `runner diff`.

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;

use clap::{Command, CommandFactory, Parser};

use super::compare::Difference;
use super::results::{Results, ResultsError};
use crate::printable::for_stdout;
use crate::runner::cli::is_run;

/// The exit code if a comparison or a merged run lacks tests.
pub const INCOMPLETE: u8 = 3;

options! {
    /// Compares the results of two runs: files written by --json-test-results, or by any version of V8's own runner.
    #[derive(Debug, Parser)]
    #[command(
        name = "runner diff",
        bin_name = "runner diff",
        max_term_width = 110,
        after_help = "Tests are compared by their actual outcomes: XFAIL is an expected failure, XPASS an unexpected pass. A new or \
                      changed expectation alone is not a failure.\n\n\
                      Files of V8's own runner contain only tests that failed, and files of earlier versions of this runner do not \
                      distinguish expected failures from passes. Notes in the output name such gaps.\n\n\
                      Exit codes:\n  \
                      0  no newly failing tests\n  \
                      1  a test fails that passed before, or that did not run before and is not expected to fail\n  \
                      2  a file cannot be read, or an option is invalid\n  \
                      3  no newly failing tests were seen, but a run is incomplete, or the runs selected different tests"
    )]
    pub(crate) struct Diff {
        /// Results of the earlier run.
        [path] old: PathBuf,

        /// Results of the later run.
        [path] new: PathBuf,

        /// Print a JSON object instead of text.
        [harmless] #[arg(long)]
        json: bool,
    }
}

/// Returns the command line of `runner diff`.
pub fn command() -> Command {
    Diff::command()
}

/// Runs the command; the first of `words` is `diff`. Returns the exit code.
pub fn main(words: Vec<OsString>) -> u8 {
    let diff = Diff::parse_from(words);
    match compare(&diff) {
        Ok(code) => code,
        Err(error) => {
            notice!("runner: {error}");
            if [&diff.old, &diff.new]
                .iter()
                .any(|path| is_run(path.as_os_str()))
            {
                notice!("runner: to compare recorded runs, use 'runner runs diff'");
            }
            2
        }
    }
}

fn compare(diff: &Diff) -> Result<u8, ResultsError> {
    Ok(print(
        &Results::read(&diff.old)?,
        &Results::read(&diff.new)?,
        diff.json,
    ))
}

/// Prints the difference between two runs, as text or as JSON. Returns the exit code.
pub fn print(old: &Results, new: &Results, json: bool) -> u8 {
    let difference = Difference::between(old, new);
    let text = if json {
        difference.json()
    } else {
        difference.text()
    };
    if let Err(error) = io::stdout().lock().write_all(for_stdout(&text).as_bytes()) {
        // A closed pipe is not an error; anything else is, such as a full disk.
        if error.kind() != io::ErrorKind::BrokenPipe {
            notice!("runner: cannot write the differences: {error}");
            return 5;
        }
    }
    if !difference.newly_failing.is_empty() {
        return 1;
    }
    if difference.is_partial { INCOMPLETE } else { 0 }
}
