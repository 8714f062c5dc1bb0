//! `--watch`: runs the tests again whenever anything has changed that they or their selection depend on.

mod keys;
mod polling;

use flotilla_messages::{ExitCode, StopReason};
use flotilla_report::Console;
use flotilla_report::terminal::can_redraw;
use flotilla_run::{Request, RunContext, RunError, RunRecord, refuse, run_observed, tell_error};

use self::keys::{Key, Keyboard};
use self::polling::{Wakeup, WatchedFiles};
use crate::runner::args::Args;
use crate::runner::resolve::{Mode, ResolveError, resolve};
use crate::runner::sandbox::check_checkout;

/// The control sequence that clears the screen. What has scrolled away stays.
const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

/// Runs `first`, and after each change what `args` resolve to then, until a signal or the key `q` comes. `tell` gets the notes about the
/// settings. Returns the exit code.
pub fn main(args: &Args, first: &Request, tell: &dyn Fn(String)) -> ExitCode {
    let context = RunContext::new(&first.outputs);
    let mut console = Console::monochrome();
    let mut files = WatchedFiles::default();
    let mut chosen = args.clone();
    let mut record = round(first, &context, &mut files);
    if is_mistake(&record) {
        return record.conclusion().exit_code;
    }
    loop {
        if let Some(StopReason::Interrupted | StopReason::Terminated) = record.end.summary.stopped {
            return record.conclusion().exit_code;
        }
        // Once the failures are mended, the other tests matter again.
        if record.conclusion().is_passed() {
            chosen.clone_from(args);
        }
        let mut keyboard = Keyboard::new(first);
        console.line(keyboard.prompt());
        let wakeup = files.wait_for_change(&context, &mut keyboard);
        drop(keyboard);
        let title = match wakeup {
            Err(reason) => return reason.signal_exit_code(),
            Ok(Wakeup::Key(Key::Quit)) => return record.conclusion().exit_code,
            Ok(Wakeup::Key(key)) => {
                match key {
                    Key::Failures => chosen.control.rerun_failed = Some(None),
                    Key::All => chosen.control.rerun_failed = None,
                    Key::Again | Key::Quit => {}
                }
                "Running again.".to_owned()
            }
            Ok(Wakeup::Change(change)) => change,
        };
        let start = if can_redraw() { CLEAR_SCREEN } else { "\n" };
        console.write_after(start, format!("{title}\n").as_bytes());
        // No round begins, so the reports stay those of the last one.
        if let Err(error) = first.environment.program.path() {
            tell_error(&error);
            return ExitCode::Broken;
        }
        // A build may have added hard links since the last round.
        if let Err(error) = check_checkout(&first.environment) {
            tell_error(&error);
            return error.exit_code();
        }
        let resolved = resolve(&chosen, &Mode::Watch, &first.environment, tell);
        record = match resolved {
            Ok(mut request) if request.subject.root == first.subject.root => {
                request.outputs.opens_html = false;
                round(&request, &context, &mut files)
            }
            // An edit or a test has made another directory look like the root.
            Ok(request) => refused(
                &ResolveError::MovedRoot(request.subject.root),
                &context,
                &files,
            ),
            Err(refusal) => refused(&refusal.error, &context, &files),
        };
    }
}

/// Ends a round that cannot begin. The settings that named the reports may be unreadable, but those reports must not stay green.
fn refused(error: &ResolveError, context: &RunContext, files: &WatchedFiles) -> RunRecord {
    let mut request = files.last_request().clone();
    request.outputs.opens_html = false;
    refuse(&request, context, error, error.exit_code())
}

fn round(request: &Request, context: &RunContext, files: &mut WatchedFiles) -> RunRecord {
    files.begin_round(request);
    let record = run_observed(request, context, &mut |plan| files.note_plan(plan));
    files.end_round(&record);
    record
}

/// Whether the first round shows that the command cannot work. In later ones, the next build or edit may mend an error.
fn is_mistake(first: &RunRecord) -> bool {
    match &first.error {
        None | Some(RunError::Actors(_)) => false,
        Some(RunError::Plan(error)) => !error.is_empty_selection(),
        Some(_) => true,
    }
}
