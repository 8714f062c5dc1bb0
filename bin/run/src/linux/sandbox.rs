//! The inner layer of `--sandbox`: every program that `runner` starts runs in a job process.
//!
//! A job process sees what `runner` sees, except for the cache and the reports outside the checkout.

use flotilla_execution::sandbox::Sandbox;
use flotilla_messages::{ListCommand, ListOutput, ListRunner, StartError};
use flotilla_os::process::Launcher;
use flotilla_sandbox::SandboxOptions;
use flotilla_sandbox::confine::{Confinement, TEMP_DIR};
use flotilla_sandbox::job_process::list_confined;

use crate::helper_commands::job_process_command;
use crate::request::{Environment, SandboxView};

/// What is read-only in the checkout. What is written there would run outside the sandbox sooner or later.
pub const READ_ONLY: [&str; 2] = [".git", "runner.toml"];

/// Returns the confinement that shows the checkout and the inputs of a view. Both layers start from it.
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
        // These are not mounted anyway, but may lie in a directory of the installed system, such as /opt.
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

/// Returns what runs commands that are not tests, such as listers and git, each in a job process of its own. `None`
/// outside the sandbox.
pub fn sandboxed_commands(
    environment: &Environment,
    launcher: &Launcher,
) -> Option<Box<dyn ListRunner>> {
    let mut confinement = job_confinement(environment.sandbox.as_ref()?);
    // The probe of an engine writes its scripts there.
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
    fn run(&self, command: &ListCommand) -> Result<ListOutput, StartError> {
        Ok(list_confined(
            &job_process_command(),
            self.confinement.clone(),
            &self.launcher,
            command,
        )?)
    }
}
