//! `runner peers`: shows which machines a run would use, and why it would skip the others.

use clap::{Command, CommandFactory};
use flotilla_messages::ExitCode;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_options::heading;
use flotilla_plan::slots::local_slots;
use flotilla_plan::{PlanIntent, RunRequest, plan};
use flotilla_report::Console;
use flotilla_report::format::bytes;
use flotilla_run::distributed::check_machines;
use flotilla_run::machines::{ExecutorRow, PeerSearchContext};
use unicode_width::UnicodeWidthStr;

use super::error::CommandError;
use super::output::print;
use crate::runner::args::Args;
use crate::runner::args::help::shown_under;

/// Returns the command line of `runner peers`, which accepts the run options. Its help shows only
/// those that select machines.
pub fn command() -> Command {
    const SHOWN: [&str; 2] = [heading::OTHER_MACHINES, heading::EXECUTORS];
    Args::command()
        .override_usage("runner peers [OPTIONS] [TESTS]...")
        .about("Shows which machines would be used, why others would not, and which files they would get")
        .after_help(
            "All run options are accepted, and -v lists every file. Each machine is contacted, but receives no inputs or tests; --slurm submits no job, \
             but the commands of --launch are run.\n\n\
             Exit codes:\n  0  all machines that the run would contact can be used\n  1  some cannot\n  2  an invalid option, or no checkout\n  \
             5  the checkout cannot be read",
        )
        .mut_args(|arg| shown_under(arg, &SHOWN))
}

/// Queries the request's machines and prints a table. Returns the exit code.
pub fn main(request: &RunRequest) -> Result<ExitCode, CommandError> {
    let plan = plan(request, PlanIntent::Inspect)?;
    let machines = check_machines(&PeerSearchContext {
        request,
        build_matrix: &plan.build_matrix,
        slots: local_slots(request)?,
        program: request.environment.program.path()?,
    })?;
    let console = Console::monochrome();
    let mut text = console.fitted(4, &table(&machines.rows));
    if let Some(why) = &machines.why_no_peers {
        text += &console.fitted(4, &format!("\nNo other machine is used: {why}\n"));
    }
    if !machines.sent.is_empty() {
        text += "\nOther machines would get:\n";
    }
    for (path, size) in &machines.sent {
        let path = untrusted_text(path.as_os_str().as_encoded_bytes(), LONG);
        text += &format!("{:>10}  {path}\n", bytes(*size));
    }
    for note in &machines.notes {
        text += &console.fitted(4, &format!("\nnote: {note}\n"));
    }
    print(&text)?;
    Ok(if machines.has_unusable {
        ExitCode::Failed
    } else {
        ExitCode::Success
    })
}

fn table(rows: &[ExecutorRow]) -> String {
    let width = rows
        .iter()
        .map(|row| row.name.width())
        .max()
        .unwrap_or_default();
    let line = |name: &str, by: &str, used: &str, text: &str| {
        format!(
            "{name}{}  {by:7}  {used:4}  {text}\n",
            " ".repeat(width.saturating_sub(name.width()))
        )
    };
    let mut text = line("MACHINE", "THROUGH", "USED", "DETAILS");
    for row in rows {
        let used = if row.is_used { "yes" } else { "no" };
        text += &line(&row.name, row.by, used, &row.details);
    }
    text
}
