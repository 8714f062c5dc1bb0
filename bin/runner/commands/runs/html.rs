//! `runner runs report` and `runner runs trace`. The log is untrusted, and is only ever displayed.

use std::path::PathBuf;

use clap::Args;
use flotilla_messages::ExitCode;
use flotilla_report::record::RunRef;
use flotilla_report::{page_of, trace_of};
use flotilla_run::outputs::open_in_browser;

use super::records::{Records, output_path, write_file};
use crate::runner::commands::error::CommandError;

#[derive(Debug, Args)]
pub struct ReportArgs {
    /// A run number, `last`, `last~N`, or the path to an exported run or event log.
    #[arg(default_value_t)]
    run: RunRef,
    /// The file to write. It is self-contained and works offline [default: run-N.html].
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Open the report in a browser.
    #[arg(long)]
    open: bool,

    /// Show the differences from this run [default: the previous run with the same command line or,
    /// failing that, the same configuration].
    #[arg(long, value_name = "RUN")]
    against: Option<RunRef>,
}

#[derive(Debug, Args)]
pub struct TraceArgs {
    /// A run number, `last`, `last~N`, or the path to an exported run or event log.
    #[arg(default_value_t)]
    run: RunRef,
    /// The file to write, for ui.perfetto.dev or chrome://tracing [default: run-N.trace.json].
    file: Option<PathBuf>,
}

/// Writes the HTML report of a run.
pub fn report(records: &Records, args: &ReportArgs) -> Result<ExitCode, CommandError> {
    let reader = records.open(&args.run)?;
    let against = args
        .against
        .as_ref()
        .map(|run| records.open(run))
        .transpose()?;
    // A log opened from a file has no previous runs, and needs no checkout.
    let store = reader.number().map(|_| records.store()).transpose()?;
    let path = output_path(args.html.as_deref(), &reader, "html")?;
    let html = page_of(reader, against, store.as_ref())?;
    let code = write_file(records, &path, |file| file.write(html.as_bytes()))?;
    if args.open && code == ExitCode::Success {
        open_in_browser(&path, records.environment);
    }
    Ok(code)
}

/// Writes the trace of a run.
pub fn trace(records: &Records, args: &TraceArgs) -> Result<ExitCode, CommandError> {
    let (reader, path) = records.open_with_output(&args.run, args.file.as_deref(), "trace.json")?;
    let trace = trace_of(reader)?;
    write_file(records, &path, |file| file.write(trace.as_bytes()))
}
