//! Does what a command line with the options of a run asks for.

use std::cell::RefCell;
use std::collections::HashSet;

use flotilla_messages::{ExitCode, StopReason};
use flotilla_os::interrupts::InterruptWatch;
use flotilla_run::request::Environment;
use flotilla_run::{RunContext, refuse, run};

use super::error::CommandError;
use super::{debugger, list, peers, until_fail, verify, watch};
use crate::runner::args::Args;
use crate::runner::resolve::{Mode, Refusal, resolve, tell};

/// Resolves the command line, and does with its request what `mode` says. Returns the exit code.
///
/// # Errors
/// Only modes that run no tests have errors. All others have a record that says what went wrong.
pub fn main(args: &Args, mode: &Mode, environment: &Environment) -> Result<ExitCode, CommandError> {
    // A command that resolves again prints only the notes that are new.
    let told = RefCell::new(HashSet::new());
    let tell_once = |note: String| {
        if told.borrow_mut().insert(note.clone()) {
            tell(note);
        }
    };
    let request = match resolve(args, mode, environment, &tell_once) {
        Ok(request) => request,
        Err(Refusal { error, request }) if mode.runs_tests() => {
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
        Mode::Once => Ok(run(&request, &RunContext::new(&request.outputs))
            .conclusion()
            .exit_code),
        Mode::UntilFail => Ok(until_fail::main(&request)),
        Mode::Watch => Ok(watch::main(args, &request, &tell_once)),
        Mode::Debug(words) => debugger::main(words, &request, &end_at_signals()?),
        Mode::List(listing) => end_at_signals().and_then(|_| list::main(*listing, &request)),
        Mode::Verify => end_at_signals().and_then(|_| verify::main(&request)),
        Mode::Peers => end_at_signals().and_then(|_| peers::main(&request)),
        // The notes of `resolve` were all that there is to say.
        Mode::MissingData | Mode::Inquiry => Ok(ExitCode::Success),
    }
}

/// Lets a signal end the program with our exit code for it. That is for commands that have no reports to write.
fn end_at_signals() -> Result<InterruptWatch, CommandError> {
    let signals =
        InterruptWatch::start(StopReason::signal_exit_code).map_err(CommandError::Signals)?;
    signals.arm();
    Ok(signals)
}
