//! The command line of `runner runs`, and its short commands.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

use clap::{Args, Command, CommandFactory, FromArgMatches, Parser, Subcommand};

use super::error::RunsError;
use super::list::{ListArgs, list};
use super::output::write_file;
use super::pictures::{ReportArgs, TraceArgs, report, trace};
use super::place::RecordPlace;
use super::replay::{ReplayArgs, replay};
use crate::printable::on_one_line;
use crate::record::{self, RecordError, RunRef, RunState};
use crate::report::Console;
use crate::runner::diff::{self, Results};

const AFTER_HELP: &str = "\
RUN can be
  12              a run number from 'runner runs list'
  last, last~1    the latest run, the one before it
  FILE            an exported run, or an event log

Exit codes:
  0  success; replay exits as the run did
  1  diff: there are newly failing tests
  2  no such run, a log that cannot be read, or an invalid option
  3  diff, merge: a run is incomplete; diff: the runs selected different tests
  5  something could not be written";

#[derive(Debug, Parser)]
#[command(name = "runner runs", bin_name = "runner runs", max_term_width = 110, after_help = AFTER_HELP)]
#[command(about = "Lists, replays, compares and exchanges recorded runs")]
struct RunsCli {
    #[command(subcommand)]
    command: RunsCommand,
    #[command(flatten)]
    place: RecordPlace,
}

#[derive(Debug, Subcommand)]
enum RunsCommand {
    /// List the recorded runs: when, what, where, and their verdicts
    List(ListArgs),
    /// Show a run again, or write its reports
    Replay(Box<ReplayArgs>),
    /// Write a run as one HTML page: failures, timeline, slowest tests, changes
    Report(ReportArgs),
    /// Write the timeline of a run for Perfetto
    Trace(TraceArgs),
    /// Compare the results of two runs, as runner diff does
    Diff(DiffArgs),
    /// Write a run to a zip file
    Export(ExportArgs),
    /// Import a run from a file
    Import(ImportArgs),
    /// Merge the shards of a run into one recorded run
    Merge(MergeArgs),
}

/// The options of all commands.
#[cfg(test)]
pub(crate) const DECLARED: &[&[crate::options::Item]] = {
    use crate::options::Declares;
    &[
        RecordPlace::OPTIONS,
        ListArgs::OPTIONS,
        ReplayArgs::OPTIONS,
        ReportArgs::OPTIONS,
        TraceArgs::OPTIONS,
        DiffArgs::OPTIONS,
        ExportArgs::OPTIONS,
        ImportArgs::OPTIONS,
        MergeArgs::OPTIONS,
    ]
};

options! {
    #[derive(Debug, Args)]
    struct DiffArgs {
        /// The earlier run.
        [path] #[arg(default_value = "last~1")]
        old: RunRef,
        /// The later run.
        [path] #[arg(default_value_t)]
        new: RunRef,
        /// Print a JSON object instead of text.
        [harmless] #[arg(long)]
        json: bool,
    }
}

options! {
    #[derive(Debug, Args)]
    #[command(allow_missing_positional = true)]
    struct ExportArgs {
        /// The run: its number, last or last~N.
        [harmless] #[arg(default_value_t)]
        run: RunRef,
        /// The file to write.
        [path] #[arg(value_name = "FILE.zip")]
        file: PathBuf,
    }
}

options! {
    #[derive(Debug, Args)]
    struct ImportArgs {
        /// An exported run, or an event log.
        [path] file: PathBuf,
    }
}

options! {
    #[derive(Debug, Args)]
    struct MergeArgs {
        /// Two or more runs of the same commit and configuration, with no test in common.
        [path] #[arg(value_name = "RUN", required = true)]
        runs: Vec<RunRef>,
    }
}

/// Returns the command line of `runner runs`.
pub fn command() -> Command {
    RunsCli::command().mut_args(|arg| arg.global(true))
}

/// Runs the command; the first of `words` is `runs`. Returns the exit code.
pub fn main(words: Vec<OsString>) -> u8 {
    let parsed = RunsCli::from_arg_matches(&command().get_matches_from(words));
    let RunsCli { command, place } = parsed.unwrap_or_else(|error| error.exit());
    let result = match command {
        RunsCommand::List(args) => list(&place, &args),
        RunsCommand::Replay(args) => replay(&place, &args),
        RunsCommand::Report(args) => report(&place, &args),
        RunsCommand::Trace(args) => trace(&place, &args),
        RunsCommand::Diff(args) => compare(&place, &args),
        RunsCommand::Export(args) => export(&place, &args),
        RunsCommand::Import(args) => import(&place, args),
        RunsCommand::Merge(args) => merge(&place, &args),
    };
    result.unwrap_or_else(|error| match error {
        // The reader has closed the pipe.
        RunsError::Print(error) if error.kind() == io::ErrorKind::BrokenPipe => 0,
        error => {
            notice!("runner: {error}");
            error.exit_code()
        }
    })
}

fn compare(place: &RecordPlace, args: &DiffArgs) -> Result<u8, RunsError> {
    let results = |run| -> Result<Results, RunsError> {
        let mut reader = place.open(run)?;
        let results = Results::of_run(&mut reader)?;
        reader.check_ended()?;
        Ok(results)
    };
    Ok(diff::print(
        &results(&args.old)?,
        &results(&args.new)?,
        args.json,
    ))
}

fn export(place: &RecordPlace, args: &ExportArgs) -> Result<u8, RunsError> {
    let mut reader = place.open(&args.run)?;
    let number = reader
        .number()
        .ok_or_else(|| RunsError::NotRecorded(reader.name()))?;
    reader.play(&mut |_| ())?;
    reader.check_ended()?;
    let store = place.store()?;
    let zip = record::export(store.file(number)?, reader.least_size())
        .map_err(|error| RecordError::Read(store.path(number), error))?;
    write_file(&args.file, |file| file.write_private(&zip))
}

fn import(place: &RecordPlace, args: ImportArgs) -> Result<u8, RunsError> {
    let mut reader = place.open(&RunRef::File(args.file))?;
    let number = record::import(&place.store()?, &mut reader)?;
    let cut = if reader.state() == RunState::Cut {
        " It was killed, or its log is truncated."
    } else {
        ""
    };
    Console::monochrome().line(&format!("Imported as run {number}.{cut}"));
    Ok(0)
}

fn merge(place: &RecordPlace, args: &MergeArgs) -> Result<u8, RunsError> {
    let parts = args
        .runs
        .iter()
        .map(|run| place.open(run))
        .collect::<Result<_, _>>()?;
    let store = place.store()?;
    let number = record::merge(&store, parts)?;
    let gaps = store
        .brief(number)
        .and_then(|end| end.conclusion.incomplete_because());
    let Some(gaps) = gaps else {
        Console::monochrome().line(&format!("Merged into run {number}."));
        return Ok(0);
    };
    Console::monochrome().line(&format!(
        "Merged into run {number}, which is incomplete: {}.",
        on_one_line(&gaps)
    ));
    Ok(diff::INCOMPLETE)
}
