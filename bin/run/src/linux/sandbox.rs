//! The inner layer of `--sandbox`: every program that `runner` starts runs in a job process.
//!
//! A job process sees what `runner` sees, except for the cache and the reports outside the
//! checkout.

use flotilla_execution::sandbox::Sandbox;
use flotilla_messages::{ListCommand, ListOutput, ListRunner, ListRunnerError};
use flotilla_os::process::Launcher;
use flotilla_sandbox::SandboxOptions;
use flotilla_sandbox::confine::{Confinement, TEMP_DIR};
use flotilla_sandbox::job_process::list_confined;

use crate::helper_commands::job_process_command;
use crate::request::{Environment, SandboxView};

/// The read-only paths in the checkout. Anything written there would eventually run outside the
/// sandbox.
pub const READ_ONLY: [&str; 2] = [".git", "runner.toml"];

/// Returns the confinement that exposes a view's checkout and inputs. Both sandbox layers build on
/// it.
pub fn checkout_confinement(view: &SandboxView) -> Confinement {
    let mut read = view.inputs.clone();
    read.extend(READ_ONLY.map(|name| view.checkout().join(name).into()));
    Confinement {
        read,
        write: vec![view.checkout.clone()],
        links: view.links.clone(),
        ..Confinement::full()
    }
}

fn job_confinement(view: &SandboxView) -> Confinement {
    let mut hide = view.reports.clone();
    hide.push(view.cache.clone());
    Confinement {
        // These paths are not mounted explicitly, but they must be hidden in case they are inside a
        // mounted system directory such as /opt.
        hide,
        ..checkout_confinement(view)
    }
}

/// Returns the executor for the tests, if this process is inside the sandbox.
pub fn sandbox(environment: &Environment) -> Option<Box<dyn Sandbox>> {
    let view = environment.sandbox.as_ref()?;
    Some(Box::new(SandboxOptions {
        command: job_process_command(),
        confinement: job_confinement(view),
    }))
}

/// Returns a runner for commands other than tests, such as listers and git, which runs each in a
/// separate job process. Returns `None` outside the sandbox.
pub fn sandboxed_commands(
    environment: &Environment,
    launcher: &Launcher,
) -> Option<Box<dyn ListRunner>> {
    let mut confinement = job_confinement(environment.sandbox.as_ref()?);
    // Probing an engine writes scripts to this directory.
    confinement.write.push(TEMP_DIR.into());
    Some(Box::new(SandboxedCommands {
        confinement,
        launcher: launcher.clone(),
    }))
}

#[derive(Debug)]
struct SandboxedCommands {
    confinement: Confinement,
    launcher: Launcher,
}

impl ListRunner for SandboxedCommands {
    fn run(&self, command: &ListCommand) -> Result<ListOutput, ListRunnerError> {
        Ok(list_confined(
            &job_process_command(),
            self.confinement.clone(),
            &self.launcher,
            command,
        )?)
    }
}
