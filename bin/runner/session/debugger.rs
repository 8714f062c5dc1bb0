//! `--debugger`: runs the one selected test in a debugger.

use flotilla_execution::pool::{DebuggingError, debug};
use flotilla_messages::{CaseId, Cases, ExitCode, System, Unrunnable};
use flotilla_os::ReadRoot;
use flotilla_os::process::Launcher;
use flotilla_report::Console;
use flotilla_suites::syntax::shlex::{self, SplitError};

use crate::helper_process;
use crate::runner::tree::environment;

/// Maximum number of selected tests that are named.
const MAX_NAMED: usize = 5;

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
    #[error("--debugger runs a single test, but {}", describe(.first, *.more))]
    Selection {
        /// The names of the first ones.
        first: Vec<String>,
        /// The number of the others.
        more: usize,
    },
    /// The test has no command.
    #[error("cannot run the test: {}", .0.reason)]
    Unrunnable(Box<Unrunnable>),
    /// The path of this program is unknown.
    #[error("cannot find the path of this program: {0}")]
    Program(std::io::Error),
    /// The debugger does not run.
    #[error(transparent)]
    Debugging(#[from] DebuggingError),
}

impl DebuggerError {
    /// Tells whether another command line may help.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Words { .. } | Self::Empty | Self::Sandbox | Self::Selection { .. } => {
                ExitCode::Usage
            }
            Self::Unrunnable(_) | Self::Program(_) | Self::Debugging(_) => ExitCode::Broken,
        }
    }
}

/// Splits the option's value into words.
///
/// # Errors
/// [`DebuggerError::Words`], [`DebuggerError::Empty`]
pub fn words(value: &str) -> Result<Vec<String>, DebuggerError> {
    match shlex::split_for(System::HOST, value) {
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
    let first: Vec<CaseId> = entries
        .by_ref()
        .take(MAX_NAMED)
        .map(|entry| entry.id)
        .collect();
    let more = entries.count();
    if let [id] = first[..] {
        return Ok(id);
    }
    let first = first
        .into_iter()
        .map(|id| cases.name(id).to_string())
        .collect();
    Err(DebuggerError::Selection { first, more })
}

/// Describes a selection that is not one test, given its first names and the number of the others.
fn describe(first: &[String], more: usize) -> String {
    let Some(one) = first.first() else {
        return "none is selected".into();
    };
    let mut text = format!(
        "{} are selected:\n  {}",
        first.len() + more,
        first.join("\n  ")
    );
    if more > 0 {
        text.push_str(&format!("\n  ... and {more} more"));
    }
    format!("{text}\nSelect one by its name: runner '{one}' --debugger ...")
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
) -> Result<ExitCode, DebuggerError> {
    let case = cases
        .case(only(cases)?)
        .map_err(DebuggerError::Unrunnable)?;
    let program = std::env::current_exe().map_err(DebuggerError::Program)?;
    let launcher = Launcher::new(root.clone(), environment::for_tests(keeps_lang));
    let name = case.name.to_string();
    let builtin = helper_process::shell_command(&program);
    let reaper = helper_process::reaper_command(&program);
    let status = debug(debugger, case, &launcher, &builtin, &reaper)?;
    let line = format!("{name} ran in the debugger ({status}); no result is recorded.");
    Console::monochrome().line(&line);
    Ok(ExitCode::Success)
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
