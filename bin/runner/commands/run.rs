//! The entry point for every command line that takes run options.

use std::cell::RefCell;
use std::collections::HashSet;

use flotilla_messages::{ExitCode, StopReason};
use flotilla_os::interrupts::InterruptWatch;
use flotilla_plan::request::CallerEnvironment;
use flotilla_run::{RunContext, refuse, run};

use super::error::CommandError;
use super::{debugger, list, peers, until_fail, verify, watch};
use crate::runner::args::Args;
use crate::runner::resolve::{CommandMode, RejectedCommandLine, resolve_and_fetch};

/// Resolves the command line into a request and executes it according to `mode`. Returns the exit
/// code.
///
/// # Errors
/// Only modes that run no tests return errors. The others report errors through their record.
pub fn main(
    args: &Args,
    mode: &CommandMode,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    // `--watch` resolves the command line for every round, so print each note only once.
    let printed = RefCell::new(HashSet::new());
    let print_note_once = |note: String| {
        if printed.borrow_mut().insert(note.clone()) {
            environment.warnings.warn(note);
        }
    };
    let request = match resolve_and_fetch(args, mode, environment, &print_note_once) {
        Ok(request) => request,
        Err(RejectedCommandLine { error, request }) if mode.runs_tests() => {
            let record = refuse(
                &request,
                &RunContext::new(&request.outputs),
                &error,
                error.exit_code(),
            );
            return Ok(record.conclusion().exit_code);
        }
        Err(refusal) => return Err(refusal.into()),
    };
    match mode {
        CommandMode::Once => Ok(run(&request, &RunContext::new(&request.outputs))
            .conclusion()
            .exit_code),
        CommandMode::UntilFail => Ok(until_fail::main(&request)),
        CommandMode::Watch => Ok(watch::main(args, &request, &print_note_once)),
        CommandMode::Debug(debugger_command) => {
            debugger::main(debugger_command, &request, &exit_on_signal()?)
        }
        CommandMode::List(listing) => exit_on_signal().and_then(|_| list::main(*listing, &request)),
        CommandMode::Verify => exit_on_signal().and_then(|_| verify::main(&request)),
        CommandMode::Peers => exit_on_signal().and_then(|_| peers::main(&request)),
        // The notes printed by `resolve` are the only output.
        CommandMode::MissingData | CommandMode::Inquiry => Ok(ExitCode::Success),
    }
}

/// Makes a signal exit the program with the corresponding exit code. For commands that have no
/// reports to write.
fn exit_on_signal() -> Result<InterruptWatch, CommandError> {
    let signals =
        InterruptWatch::start(StopReason::signal_exit_code).map_err(CommandError::Signals)?;
    signals.arm();
    Ok(signals)
}
