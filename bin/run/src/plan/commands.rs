//! Runs the programs that planning needs: listers, probes, the tree's Python, and git.

use std::ffi::OsString;

use flotilla_execution::listing::ListProcesses;
use flotilla_messages::ListRunner;
use flotilla_os::process::Launcher;

use crate::helper_commands::reaper_command;
use crate::linux::sandboxed_commands;
use crate::request::Request;

/// Returns a runner for commands in the tree, with these environment variables. Commands run in job
/// processes inside `--sandbox`, and otherwise as child processes with a reaper.
pub fn command_runner(request: &Request, env: Vec<(OsString, OsString)>) -> Box<dyn ListRunner> {
    let launcher = Launcher::new(request.root(), env);
    if let Some(sandboxed) = sandboxed_commands(&request.environment, &launcher) {
        return sandboxed;
    }
    // Commands can run without a reaper. In that case, a warning explains the consequences.
    let reaper = request.environment.program.path().map(reaper_command);
    Box::new(ListProcesses::new(launcher, reaper.unwrap_or_default()))
}
