//! The commands by which `runner` and `peerd` start themselves as a helper process.

use std::ffi::OsString;
use std::path::Path;

/// The first argument that makes a program the built-in shell. `shell` alone may be the name of a suite.
pub const SHELL: &str = "--subcommand=shell";
/// The first argument that makes a program the reaper; internal.
pub const REAPER: &str = "--reaper";
/// The first argument that makes a program a job process or its supervisor; internal.
pub const JOB_PROCESS: &str = "--job-process";
/// The first argument that makes a program the init process of `--sandbox`; internal.
pub const SANDBOX_INIT: &str = "--sandbox-init";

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
        flotilla_os::machine::own_program().into_os_string(),
        JOB_PROCESS.into(),
    ]
}
