//! `cargo run --example` builds only one executable, so this one also plays `runner` and `peerd`.

use std::env;
use std::process::Command;

use crate::Result;

/// Tells a child process its role.
const VARIABLE: &str = "CLUSTER_EXAMPLE_ROLE";

/// What a process of this example does.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    Demo,
    Machine,
    Peerd,
    Runner,
}

impl Role {
    pub fn of_this_process() -> Self {
        match env::var(VARIABLE).as_deref() {
            Ok("Machine") => Self::Machine,
            Ok("Peerd") => Self::Peerd,
            // This includes the built-in engine, which peers start with a clean environment.
            _ if env::args_os().len() > 1 => Self::Runner,
            _ => Self::Demo,
        }
    }

    /// Returns a command that starts this executable in the role, without the user's settings.
    pub fn command(self) -> Result<Command> {
        let mut command = Command::new(env::current_exe()?);
        command.env(VARIABLE, format!("{self:?}"));
        for (name, _) in env::vars_os() {
            if name.to_string_lossy().starts_with("FLOTILLA_") {
                command.env_remove(name);
            }
        }
        Ok(command)
    }
}

/// Runs a command. Returns its standard output or, if it fails, an error with all of its output.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{stdout}{stderr}").trim_end().into());
    }
    Ok(stdout.into_owned())
}
