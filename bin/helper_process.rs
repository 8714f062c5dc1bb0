//! The processes that `runner` and `peerd` start from their own binary: the built-in shell, the reaper, the job process, the
//! preparation of a test, and the wrapper of an action.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use flotilla_os::process::{preparation, reaper};

/// The first argument that makes a program the built-in shell. `shell` alone may be the name of a suite.
const SHELL: &str = "--subcommand=shell";
/// The first argument that makes a program the reaper; internal.
const REAPER: &str = "--reaper";
/// The first argument that makes a program a job process or its supervisor; internal.
const JOB_PROCESS: &str = "--job-process";

/// Returns the words that start `program` as the built-in shell.
pub fn shell_command(program: &Path) -> Vec<OsString> {
    vec![program.into(), SHELL.into()]
}

/// Returns the words that start `program` as the reaper, without the run's id, which follows them.
pub fn reaper_command(program: &Path) -> Vec<OsString> {
    vec![program.into(), REAPER.into()]
}

/// Returns the words that start this program as a job process: this very version, even if its file has been replaced.
pub fn job_process_command() -> Vec<OsString> {
    vec![
        flotilla_os::machine::own_program().into(),
        JOB_PROCESS.into(),
    ]
}

/// Runs the helper process that a command line, given without the program's name, asks for; `None` if it asks for none.
pub fn run(words: &[OsString]) -> Option<ExitCode> {
    let (first, rest) = words.split_first()?;
    match first.to_str()? {
        SHELL => Some(flotilla_shell::run(rest).into()),
        REAPER => Some(reaper::main(
            rest.first().and_then(|run| run.to_str()).unwrap_or(""),
        )),
        #[cfg(target_os = "linux")]
        JOB_PROCESS => Some(flotilla_sandbox::job_process::main(rest)),
        preparation::OPTION => Some(preparation::main(rest)),
        #[cfg(all(feature = "remote", target_os = "linux"))]
        flotilla_remote::wrapper::OPTION => Some(flotilla_remote::wrapper::main(rest)),
        _ => None,
    }
}
