//! `--debugger`: runs the one selected test in a debugger.

use flotilla_execution::pool::{DebuggingError, debug};
use flotilla_messages::{CaseId, Cases};
use flotilla_os::ReadRoot;
use flotilla_os::process::Launcher;
use flotilla_report::Console;
use flotilla_suites::syntax::shlex::{self, SplitError};

use crate::helper_process;
use crate::runner::tree::environment;

/// Maximum number of selected tests that are named.
const NAMED: usize = 5;

/// Why no test runs in a debugger.
#[derive(Debug, thiserror::Error)]
pub enum DebuggerError {
    /// The words of the option cannot be split.
    #[error("invalid --debugger='{words}': {source}")]
    Words {
        /// The option's value.
        words: String,
        /// What is wrong.
        source: SplitError,
    },
    /// The option has no words.
    #[error("--debugger needs a program, such as \"gdb --args\"")]
    Empty,
    /// The test would not be confined, although the user asked for that.
    #[error("--debugger cannot be used with --sandbox")]
    Sandbox,
    /// Not exactly one test is selected.
    #[error("{0}")]
    Selection(String),
    /// The test has no command.
    #[error("cannot run the test: {0}")]
    Unrunnable(String),
    /// The path of this program is unknown.
    #[error("cannot find the path of this program: {0}")]
    Program(std::io::Error),
    /// The debugger does not run.
    #[error(transparent)]
    Debugging(#[from] DebuggingError),
}

impl DebuggerError {
    /// The exit code: 2 if another command line may help, else 5.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Words { .. } | Self::Empty | Self::Sandbox | Self::Selection(_) => 2,
            Self::Unrunnable(_) | Self::Program(_) | Self::Debugging(_) => 5,
        }
    }
}

/// Splits the option's value into words.
///
/// # Errors
/// [`DebuggerError::Words`], [`DebuggerError::Empty`]
pub fn words(value: &str) -> Result<Vec<String>, DebuggerError> {
    match shlex::split(value) {
        Ok(words) if words.is_empty() => Err(DebuggerError::Empty),
        Ok(words) => Ok(words),
        Err(source) => Err(DebuggerError::Words {
            words: value.to_owned(),
            source,
        }),
    }
}

/// Returns the only one of these tests.
fn only(cases: &dyn Cases) -> Result<CaseId, DebuggerError> {
    let mut entries = cases.entries();
    let first: Vec<CaseId> = entries.by_ref().take(NAMED).map(|entry| entry.id).collect();
    let more = entries.count();
    match first[..] {
        [] => Err(DebuggerError::Selection(
            "--debugger runs a single test, but none is selected".into(),
        )),
        [id] => Ok(id),
        _ => {
            let mut text = format!(
                "--debugger runs a single test, but {} are selected:",
                first.len() + more
            );
            first
                .iter()
                .for_each(|id| text.push_str(&format!("\n  {}", cases.name(*id))));
            if more > 0 {
                text.push_str(&format!("\n  ... and {more} more"));
            }
            let one = cases.name(first[0]);
            text.push_str(&format!(
                "\nSelect one by its name: runner '{one}' --debugger ..."
            ));
            Err(DebuggerError::Selection(text))
        }
    }
}

/// Runs the only one of these tests after the words of `debugger`, with the terminal. Returns 0 when the debugger has
/// ended.
///
/// # Errors
/// [`DebuggerError`]
pub fn run(
    debugger: &[String],
    root: &ReadRoot,
    cases: &dyn Cases,
    keeps_lang: bool,
) -> Result<u8, DebuggerError> {
    let case = cases
        .case(only(cases)?)
        .map_err(|error| DebuggerError::Unrunnable(error.reason))?;
    let program = std::env::current_exe().map_err(DebuggerError::Program)?;
    let launcher = Launcher::new(root.clone(), environment::of_tests(keeps_lang));
    let name = case.name.to_string();
    let builtin = helper_process::shell_command(&program);
    let reaper = helper_process::reaper_command(&program);
    let status = debug(debugger, case, &launcher, &builtin, &reaper)?;
    let line = format!("{name} ran in the debugger ({status}); there is no verdict.");
    Console::monochrome().line(&line);
    Ok(0)
}

#[cfg(test)]
mod tests {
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
        assert!(matches!(words(" "), Err(DebuggerError::Empty)));
    }
}
