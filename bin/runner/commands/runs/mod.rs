//! `runner runs`: the recorded runs of a tree.

pub mod html;
mod replay;

use std::cell::OnceCell;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use chrono::{DateTime, SecondsFormat, Utc};
use clap::{Args, Command, CommandFactory, Parser, Subcommand};
use flotilla_messages::untrusted::{NAME, SHORT};
use flotilla_messages::{ExitCode, Summary, shell_words, untrusted_text};
use flotilla_report::printable::on_one_line;
use flotilla_report::record::{
    self, RecordError, RecordStore, RunBrief, RunInfo, RunReader, RunRef, RunState, os_string,
};
use flotilla_report::{
    Console, JsonCounts, ReportError, ReportFile, ReportFiles, format, summary_line,
};
use html::{ReportArgs, TraceArgs, report, trace};
use replay::{ReplayArgs, replay};
use serde_json::{Value, json};

use super::{from_matches, print};
use crate::runner::cli::builds::Builds;
use crate::runner::cli::{Cli, heading};
use crate::runner::commands::CommandError;
use crate::runner::commands::diff::{self, Results};
use crate::runner::config::settings::Settings;
use crate::runner::error::AppError;
use crate::runner::session::reporters::interrupted;
use crate::runner::tree::locate::locate;
use crate::runner::{config, tree};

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
    command: Option<RunsCommand>,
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

    struct ExportArgs {
        /// The run: its number, last or last~N.
        [harmless] #[arg(default_value_t)]
        run: RunRef,
        /// The file to write [default: run-N.zip].
        [path] #[arg(value_name = "FILE.zip")]
        file: Option<PathBuf>,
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
        /// Runs of the same commit and configuration, with no test in common.
        [path] #[arg(value_name = "RUN", required = true)]
        runs: Vec<RunRef>,
    }
}

/// Returns the command line of `runner runs`.
pub fn command() -> Command {
    RunsCli::command().mut_args(|arg| arg.global(true))
}

/// Runs the command; the first of `words` is `runs`. Returns the exit code.
pub fn main(words: Vec<OsString>) -> Result<ExitCode, CommandError> {
    let RunsCli { command, place } = from_matches(&command().get_matches_from(words));
    match command.unwrap_or(RunsCommand::List(ListArgs { json: false })) {
        RunsCommand::List(args) => list(&place, &args),
        RunsCommand::Replay(args) => replay(&place, &args),
        RunsCommand::Report(args) => report(&place, &args),
        RunsCommand::Trace(args) => trace(&place, &args),
        RunsCommand::Diff(args) => compare(&place, &args),
        RunsCommand::Export(args) => export(&place, &args),
        RunsCommand::Import(args) => import(&place, args),
        RunsCommand::Merge(args) => merge(&place, &args),
    }
}

fn compare(place: &RecordPlace, args: &DiffArgs) -> Result<ExitCode, CommandError> {
    let results = |run| -> Result<Results, CommandError> {
        let mut reader = place.open(run)?;
        let results = Results::from_run(&mut reader)?;
        reader.check_ended()?;
        Ok(results)
    };
    Ok(diff::print(
        &results(&args.old)?,
        &results(&args.new)?,
        args.json,
    ))
}

fn export(place: &RecordPlace, args: &ExportArgs) -> Result<ExitCode, CommandError> {
    let (mut reader, path) = place.open_with_output(&args.run, args.file.as_deref(), "zip")?;
    let number = reader
        .number()
        .ok_or_else(|| CommandError::NotRecorded(reader.name()))?;
    reader.play(&mut |_| ())?;
    reader.check_ended()?;
    let store = place.store()?;
    let zip = record::export(store.file(number)?, reader.least_size())
        .map_err(|error| RecordError::Read(store.path(number), error))?;
    write_file(&path, |file| file.write_private(&zip))
}

fn import(place: &RecordPlace, args: ImportArgs) -> Result<ExitCode, CommandError> {
    let mut reader = place.open(&RunRef::File(args.file))?;
    let number = record::import(&place.store()?, &mut reader)?;
    let cut = if reader.state() == RunState::Cut {
        " It was killed, or its log is truncated."
    } else {
        ""
    };
    Console::monochrome().line(&format!("Imported as run {number}.{cut}"));
    Ok(ExitCode::Success)
}

fn merge(place: &RecordPlace, args: &MergeArgs) -> Result<ExitCode, CommandError> {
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
        return Ok(ExitCode::Success);
    };
    Console::monochrome().line(&format!(
        "Merged into run {number}, which is incomplete: {}.",
        on_one_line(&gaps)
    ));
    Ok(diff::INCOMPLETE)
}

options! {
    // The options of a run that decide where its record is.
    #[derive(Debug, Default, Args)]
    #[command(next_help_heading = heading::TREE)]
    pub struct RecordPlace {
        /// Root of the tree [default: this directory or the nearest one above that looks like a test tree].
        [program] #[arg(long, value_name = "DIR")]
        root: Option<PathBuf>,
        /// Do not read runner.toml.
        [harmless] #[arg(long)]
        no_config: bool,
        /// Apply [profile.NAME] in runner.toml.
        [program] #[arg(long, value_name = "NAME", conflicts_with = "no_config")]
        profile: Option<String>,
        /// Directory that contains the suites.
        [program] #[arg(long, value_name = "DIR")]
        test_root: Option<PathBuf>,
        /// Build directory. Each build has its own records.
        [program] #[arg(long, value_name = "DIR")]
        outdir: Option<PathBuf>,
        /// Architecture of the build.
        [program] #[arg(long, value_name = "ARCH")]
        arch: Option<String>,
        /// Mode of the build.
        [program] #[arg(short, long, value_name = "MODE")]
        mode: Option<String>,
        [group] #[command(flatten)]
        builds: Builds,
        [none] #[arg(skip)]
        found: OnceCell<RecordStore>,
    }
}

impl RecordPlace {
    /// Returns the store of the tree; outside of any tree, one in the user's cache directory.
    ///
    /// # Errors
    /// The tree, its configuration or its build cannot be read.
    pub fn store(&self) -> Result<RecordStore, CommandError> {
        if let Some(store) = self.found.get() {
            return Ok(store.clone());
        }
        let history = self.history()?.ok_or(AppError::NoRecords)?;
        Ok(self
            .found
            .get_or_init(|| RecordStore::beside(&history))
            .clone())
    }

    /// Whether there is no tree, so that only imported runs are found.
    fn lacks_tree(&self) -> bool {
        matches!(locate(&mut self.as_run()), Err(AppError::NoRoot))
    }

    /// Returns the command line of a run in this place.
    fn as_run(&self) -> Cli {
        Cli {
            root: self.root.clone(),
            no_config: self.no_config,
            profile: self.profile.clone(),
            settings: Settings {
                test_root: self.test_root.clone(),
                outdir: self.outdir.clone(),
                arch: self.arch.clone(),
                mode: self.mode.clone(),
                ..Settings::default()
            },
            ..Cli::plain()
        }
    }

    fn history(&self) -> Result<Option<PathBuf>, AppError> {
        match tree::enter(&mut self.as_run(), &config::tell) {
            Ok((root, settings)) => tree::history_file(&self.builds, &settings, &root),
            Err(AppError::NoRoot) => Ok(config::cache_directory().map(|dir| dir.join("imported"))),
            Err(error) => Err(error),
        }
    }

    /// Opens the run of the arguments `[RUN] [FILE]`, and returns it with the file to write. A single argument that is
    /// no recorded run is the file.
    ///
    /// # Errors
    /// As for [`Self::open`].
    pub fn open_with_output(
        &self,
        run: &RunRef,
        file: Option<&Path>,
        extension: &str,
    ) -> Result<(RunReader, PathBuf), CommandError> {
        if let (RunRef::File(path), None) = (run, file) {
            return Ok((self.open(&RunRef::default())?, path.clone()));
        }
        let reader = self.open(run)?;
        let path = file.map_or_else(|| default_output(&reader, extension), Path::to_path_buf);
        Ok((reader, path))
    }

    /// Opens a run. A file needs no tree.
    ///
    /// # Errors
    /// There is no such run, or it cannot be read.
    pub fn open(&self, run: &RunRef) -> Result<RunReader, CommandError> {
        let reader = match run {
            RunRef::File(path) => RunReader::open(path)?,
            recorded => match self.store()?.open(recorded) {
                Err(RecordError::NoRuns(_)) if self.lacks_tree() => {
                    return Err(CommandError::NoTree);
                }
                reader => reader?,
            },
        };
        if reader.is_newer() {
            notice!(
                "runner: warning: {} is from a newer runner: unknown fields and events are ignored",
                reader.name()
            );
        }
        Ok(reader)
    }
}

options! {
    #[derive(Debug, Args)]
    pub struct ListArgs {
        /// Print a JSON array instead of text.
        [harmless] #[arg(long)]
        json: bool,
    }
}

/// Prints the recorded runs, the latest one last. One that cannot be read is only a warning.
pub fn list(place: &RecordPlace, args: &ListArgs) -> Result<ExitCode, CommandError> {
    let store = place.store()?;
    let read = |number| {
        ListedRun::read(&store, number).inspect_err(|error| notice!("runner: warning: {error}"))
    };
    let runs: Vec<ListedRun> = store.numbers()?.into_iter().flat_map(read).collect();
    if place.lacks_tree() {
        notice!(
            "runner: not in a test tree, so only imported runs are listed; name a tree with --root"
        );
    }
    if args.json {
        let all: Value = runs.iter().map(ListedRun::json).collect();
        print(&format!("{all:#}\n"))?;
    } else if runs.is_empty() {
        Console::monochrome().line("No recorded runs.");
    } else {
        Console::monochrome().write(
            runs.iter()
                .map(ListedRun::text)
                .collect::<String>()
                .as_bytes(),
        );
    }
    Ok(ExitCode::Success)
}

struct ListedRun {
    number: u64,
    info: RunInfo,
    started: DateTime<Utc>,
    state: RunState,
    end: RunBrief,
}

impl ListedRun {
    fn read(store: &RecordStore, number: u64) -> Result<Self, RecordError> {
        let mut reader = store.open(&RunRef::Number(number))?;
        let (end, state) = match store.brief(number) {
            Some(end) => (end, RunState::Finished),
            None => (
                reader.play(&mut |_| ()).map(|()| reader.brief())?,
                reader.state(),
            ),
        };
        Ok(Self {
            number,
            info: reader.info().clone(),
            started: reader.started().into(),
            state,
            end,
        })
    }

    fn status(&self) -> &'static str {
        if self.state == RunState::Running {
            "running"
        } else {
            self.end.conclusion.status.as_str()
        }
    }

    /// Formats two lines: when it ran and with which verdicts; where, and what.
    fn text(&self) -> String {
        let Self {
            number, info, end, ..
        } = self;
        let started = format::time(self.started);
        // The end of a run that has none is made up, and its reason says nothing.
        let stopped = if self.state == RunState::Finished {
            end.summary.stopped
        } else {
            None
        };
        let counts = summary_line(&Summary {
            stopped,
            ..end.summary
        });
        let peers = match &end.peers[..] {
            [] => String::new(),
            [peer] => format!(" and {}", untrusted_text(peer, NAME)),
            peers => format!(" and {} peers", peers.len()),
        };
        let machine = untrusted_text(&info.machine, NAME);
        let origin = match (info.merged, info.imported) {
            (0, false) => format!("on {machine}{peers}"),
            (0, true) => format!("imported, on {machine}{peers}"),
            (parts, _) => format!("merged from {parts} shards (first on {machine})"),
        };
        let words = info.argv.iter().skip(1).map(|word| os_string(word));
        let command = untrusted_text(
            shell_words::words(["runner".into()].into_iter().chain(words)),
            SHORT,
        );
        let status = self.status().replace('_', " ");
        format!("{number:>4}  {started} UTC  {status:<10}  {counts}\n      {origin}: {command}\n")
    }

    fn json(&self) -> Value {
        json!({
            "number": self.number,
            "started": self.started.to_rfc3339_opts(SecondsFormat::Secs, true),
            "status": self.status(),
            "exit_code": (self.state == RunState::Finished).then_some(self.end.conclusion.exit_code),
            "duration": self.end.summary.elapsed.as_secs_f64(),
            "counts": JsonCounts::from(&self.end.summary),
            "peers": self.end.peers,
            "run": self.info,
        })
    }
}

/// Returns the name of a file about a run, such as `run-12.html`.
fn default_output(run: &RunReader, extension: &str) -> PathBuf {
    format!("run{}.{extension}", format::clause("-", run.number(), "")).into()
}

/// Refuses an output file that was probably meant as something else: if FILE is forgotten, RUN takes its place.
pub fn check_output(path: &Path) -> Result<(), AppError> {
    let reason = if path.as_os_str() == "-" {
        "use /dev/stdout for standard output"
    } else if !matches!(RunRef::from(path.as_os_str().to_owned()), RunRef::File(_)) {
        "it is a run, not a file name"
    } else if path.is_file()
        && matches!(RunReader::open(path), Ok(_) | Err(RecordError::Running(_)))
    {
        "it is a run's event log or export; name another file, or remove it first"
    } else {
        return Ok(());
    };
    Err(AppError::WrongOutput(path.to_owned(), reason))
}

/// Writes a file as the reports of a run are written: whole or not at all. Returns the exit code.
pub fn write_file(
    path: &Path,
    write: impl FnOnce(&ReportFile) -> Result<(), ReportError>,
) -> Result<ExitCode, CommandError> {
    check_output(path)?;
    let mut files = ReportFiles::default();
    let file = files.file(path)?;
    match write(&file) {
        Ok(()) => file.announce(),
        Err(error) => notice!("runner: {error}"),
    }
    Ok(delivered(&files, ExitCode::Success))
}

/// Returns the name of a run with its start: `run 12 of 2026-12-25 10:36:02 UTC`.
pub fn title(run: &RunReader) -> String {
    format!("{} of {} UTC", run.name(), format::time(run.started()))
}

/// Waits for the readers of reports. Returns `code` if all reports were written.
fn delivered(files: &ReportFiles, code: ExitCode) -> ExitCode {
    let all_written = actix_rt::System::new().block_on(files.finish(interrupted()));
    if all_written { code } else { ExitCode::Broken }
}
