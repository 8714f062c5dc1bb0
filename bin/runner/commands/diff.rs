//! `runner diff`: shows how test results changed between two runs.

use std::panic::resume_unwind;
use std::{io, thread};

use clap::{ArgMatches, Parser};
use flotilla_messages::{ExitCode, RunOutcome};
use flotilla_plan::request::CallerEnvironment;
use flotilla_report::Console;
use flotilla_report::diff::{RecordedResults, RunDiff};
use flotilla_report::printable::printable_json;
use flotilla_report::record::{EventLogReader, RunRef};

use super::error::CommandError;
use super::error::INCOMPLETE;
use super::output::print;
use super::runs::{RecordLocationArgs, RecordedRuns};
use crate::runner::args::from_matches;

const AFTER_HELP: &str = "\
A run is a number from 'runner runs list', last, last~N, or an event log.
Actual outcomes are compared, so a changed expectation alone is not a failure.
A test that varies as the earlier list allowed is flaky, not newly failing.
For Markdown, use 'runner runs replay NEW --against OLD --markdown FILE'.

Exit codes:
  0  no newly failing tests
  1  a test that passed before, or a new test that should pass, now fails
  2  a run cannot be read, or an option is invalid
  3  no new failures, but a run is incomplete or the runs have different tests";

/// Compare the results of two runs.
#[derive(Debug, Parser)]
#[command(max_term_width = 80, after_help = AFTER_HELP)]
pub(crate) struct DiffCommand {
    /// The earlier run.
    #[arg(default_value = "last~1")]
    old: RunRef,
    /// The later run.
    #[arg(default_value_t)]
    new: RunRef,
    /// Print a JSON object instead of text.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    location: RecordLocationArgs,
}

/// Runs the command. Returns the exit code.
pub fn main(
    matches: &ArgMatches,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    let args: DiffCommand = from_matches(matches);
    let records = RecordedRuns::new(args.location, environment);
    let (old, new) = (records.open(&args.old)?, records.open(&args.new)?);
    // Each record of a large suite takes seconds to read.
    let (old, new) = thread::scope(|scope| {
        let old = scope.spawn(|| results(old));
        let new = results(new);
        (old.join().unwrap_or_else(|panic| resume_unwind(panic)), new)
    });
    let difference = RunDiff::between(&old?, &new?);
    let text = if args.json {
        printable_json(&difference.json()).into_owned()
    } else {
        Console::monochrome().fitted(4, &difference.text())
    };
    // A closed pipe must not hide the exit code.
    if let Err(error) = print(&text)
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        return Err(error.into());
    }
    if difference.has_new_failures() {
        Ok(ExitCode::Failed)
    } else if difference.is_partial {
        Ok(INCOMPLETE)
    } else {
        Ok(ExitCode::Success)
    }
}

fn results(mut reader: EventLogReader) -> Result<RecordedResults, CommandError> {
    let results = RecordedResults::from_run(&mut reader)?;
    reader.check_ended()?;
    if reader.brief().conclusion.status == RunOutcome::CouldNotStart {
        return Err(CommandError::NotStarted(reader.name()));
    }
    Ok(results)
}
