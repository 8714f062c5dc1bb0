//! `--debugger`: runs a single test in a debugger.

use flotilla_messages::{
    CaseId, CrashRule, ExitCode, OperatingSystem, TestCaseProvider, UnrunnableTest,
};
use flotilla_os::ReadRoot;
use flotilla_os::interrupts::InterruptWatch;
use flotilla_os::process::ProcessLauncher;
use flotilla_plan::helper_commands::{reaper_command, shell_command};
use flotilla_plan::request::SANITIZER_OPTIONS;
use flotilla_plan::tree::environment;
use flotilla_plan::{PlanIntent, RunRequest, plan};
use flotilla_pool::pool::{DebuggingError, debug};
use flotilla_report::Console;
use flotilla_suites::syntax::shlex::{self, SplitError};

use super::error::CommandError;

/// The maximum number of selected tests to list in an error.
const MAX_NAMED: usize = 5;

/// Why the test cannot be run in a debugger.
#[derive(Debug, thiserror::Error)]
enum DebuggerError {
    /// The option's value cannot be split into arguments.
    #[error("invalid --debugger='{value}': {source}")]
    Split {
        /// The option's value.
        value: String,
        /// What is wrong.
        source: SplitError,
    },
    /// The option's value is empty.
    #[error("--debugger needs a program, such as \"gdb --args\"")]
    Empty,
    /// The selection is not exactly one test; the string lists the selected tests.
    #[error("--debugger runs a single test, but {0}")]
    Selection(String),
    /// The test has no command.
    #[error("cannot run the test: {}", .0.reason)]
    Unrunnable(Box<UnrunnableTest>),
    /// The debugger cannot be run.
    #[error(transparent)]
    Debugging(#[from] DebuggingError),
}

impl From<DebuggerError> for CommandError {
    fn from(error: DebuggerError) -> Self {
        let code = match error {
            DebuggerError::Split { .. } | DebuggerError::Empty | DebuggerError::Selection(_) => {
                ExitCode::Usage
            }
            DebuggerError::Unrunnable(_) | DebuggerError::Debugging(_) => ExitCode::Broken,
        };
        Self::Specific(Box::new(error), code)
    }
}

/// Splits the option's value into arguments.
///
/// # Errors
/// [`DebuggerError::Split`], [`DebuggerError::Empty`]
fn words(value: &str) -> Result<Vec<String>, DebuggerError> {
    match shlex::split_for(OperatingSystem::HOST, value) {
        Ok(words) if words.is_empty() => Err(DebuggerError::Empty),
        Ok(words) => Ok(words),
        Err(source) => Err(DebuggerError::Split {
            value: value.to_owned(),
            source,
        }),
    }
}

/// Returns the single selected test, or an error that lists the selection.
fn single_test(
    cases: &dyn TestCaseProvider,
    request: &RunRequest,
    debugger: &str,
) -> Result<CaseId, DebuggerError> {
    let mut entries = cases.entries();
    let first: Vec<CaseId> = entries
        .by_ref()
        .take(MAX_NAMED)
        .map(|entry| entry.id)
        .collect();
    let names: Vec<String> = match first[..] {
        [] => return Err(DebuggerError::Selection("none is selected".into())),
        [id] => return Ok(id),
        _ => first.iter().map(|id| cases.name(*id).to_string()).collect(),
    };
    let more = entries.count();
    let mut text = format!(
        "{} are selected:\n  {}",
        names.len() + more,
        names.join("\n  ")
    );
    if more > 0 {
        text.push_str(&format!("\n  ... and {more} more"));
    }
    let command = request.test_command(&[&names[0], "--debugger", debugger]);
    Err(DebuggerError::Selection(format!(
        "{text}\nhelp: select one by name: {command}"
    )))
}

/// Runs the request's single test under `debugger`, attached to the terminal. Returns success once
/// the debugger exits. While it runs, SIGINT is left for the debugger to handle.
pub fn main(
    debugger: &str,
    request: &RunRequest,
    signals: &InterruptWatch,
) -> Result<ExitCode, CommandError> {
    let words = words(debugger)?;
    let plan = plan(request, PlanIntent::Check)?;
    let mut case = plan
        .cases
        .case(single_test(&*plan.cases, request, debugger)?)
        .map_err(DebuggerError::Unrunnable)?;
    let program = request.environment.program.path()?;
    let variables = environment::for_tests(request, plan.build_matrix.environment_rules());
    if case.judge.crash_rule() != CrashRule::V8 {
        // By default, a sanitizer exits after its report, and leaves the debugger without a stack.
        for name in SANITIZER_OPTIONS {
            let inherited = variables.iter().find(|(other, _)| other == name);
            let inherited = inherited.map(|(_, value)| value.display().to_string());
            let options = case
                .env
                .entry(name.into())
                .or_insert(inherited.unwrap_or_default());
            options.insert_str(0, "halt_on_error=1:abort_on_error=1:");
        }
    }
    let launcher = ProcessLauncher::new(ReadRoot::clone(&plan.root), variables);
    let name = case.name.to_string();
    signals.stop_exiting_on_sigint();
    let status = debug(
        &words,
        case,
        &launcher,
        &shell_command(program),
        &reaper_command(program),
    );
    let status = status.map_err(DebuggerError::Debugging)?;
    Console::monochrome().line(&format!(
        "{name} ran in the debugger ({status}); no result is recorded."
    ));
    Ok(ExitCode::Success)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn words_are_those_of_a_shell() {
        assert_eq!(
            words("gdb -ex 'b main' --args").unwrap(),
            ["gdb", "-ex", "b main", "--args"]
        );
        let error = words("gdb 'x").unwrap_err();
        assert_eq!(
            error.to_string(),
            "invalid --debugger='gdb 'x': a quotation mark is not closed"
        );
        assert_matches!(words(" "), Err(DebuggerError::Empty));
    }
}
