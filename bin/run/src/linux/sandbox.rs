//! `--sandbox`: what the tests on this machine, and the commands that list them, may access.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_execution::sandbox::Sandbox;
use flotilla_messages::{Extent, ListCommand, ListOutput, ListRunner, StartError};
use flotilla_os::process::Launcher;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_sandbox::SandboxOptions;
use flotilla_sandbox::confine::{Confinement, JobNetwork};
use flotilla_sandbox::job_process::{JobProcessError, detect, list_confined};
use flotilla_store::engine::{SurveyError, survey};
use flotilla_suites::{Bound, Inputs, Products};

use super::grants::{GrantError, announce, grants};
use crate::helper_commands::job_process_command;
use crate::request::Request;
use crate::tree::environment;
use crate::tree::root::TreeRoot;

/// What tests can only read in the tree. What is written there would run outside the sandbox sooner or later.
const READ_ONLY: [&str; 2] = [".git", "runner.toml"];

/// Why tests cannot be confined.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// Something that the tests need exists only outside any sandbox.
    #[error("it is unknown which files the tests need ({0})")]
    Bound(#[from] Bound),
    /// The libraries of an engine cannot be found.
    #[error("cannot {0}")]
    Survey(#[from] SurveyError),
    /// The tests need a file that they may not get.
    #[error(transparent)]
    Grant(#[from] GrantError),
    /// The tests would get a directory that has the home of `peerd`.
    #[error("tests could read this machine's key, because {} is in {place}", home.display())]
    KeyVisible {
        /// The home.
        home: PathBuf,
        /// The directory, in words.
        place: String,
    },
    /// The system has no sandbox that is strict enough.
    #[error(transparent)]
    System(#[from] JobProcessError),
}

/// Returns the strictest sandbox that works here, and warns if it is not full. `program` is the built-in shell.
///
/// # Errors
/// Why the tests cannot be confined.
pub async fn sandbox(
    root: &TreeRoot,
    tree: &Products,
    program: &Path,
) -> Result<Box<dyn Sandbox>, SandboxError> {
    let inputs = tree.inputs()?;
    let mut least = confinement(root, inputs)?;
    least.read.push(program.into());
    let command = job_process_command();
    let best = detect(&command, least).await?;
    if let Some(warning) = best.warning {
        notice!("runner: warning: {warning}");
    }
    Ok(Box::new(SandboxOptions {
        command,
        confinement: best.confinement,
    }))
}

/// Returns the least that a sandbox must do, and prints what it shows from outside the tree.
fn confinement(root: &TreeRoot, inputs: Inputs) -> Result<Confinement, SandboxError> {
    // A program that is missing fails when it is started, with a better message.
    let programs: Vec<PathBuf> = inputs
        .programs
        .iter()
        .filter(|path| path.is_file())
        .cloned()
        .collect();
    let survey = survey(&programs, &root.library_path)?;
    let libraries: Vec<PathBuf> = survey.libraries.into_values().collect();
    // A link to other files leads nowhere in the sandbox, unless the user has named its target.
    let inputs = Inputs {
        chosen: Vec::new(),
        ..inputs
    };
    let mut granted = grants(root, &inputs, &libraries)?;
    granted.extend(
        root.named
            .iter()
            .filter(|path| !path.starts_with(root))
            .cloned(),
    );
    // What a script loads is unknown.
    let for_scripts = match survey.not_elf {
        Some(_) => root.users_library_path(),
        None => Vec::new(),
    };
    granted.extend(for_scripts.iter().flat_map(|dir| dir.real_path()));

    let mut visible = granted.iter().map(PathBuf::as_path).chain([root.as_ref()]);
    if let Some(home) = &root.home
        && let Some(path) = visible.find(|path| home.starts_with(path) || path.starts_with(home))
    {
        let place = if path == root.as_ref() {
            "the tree".into()
        } else {
            path.display().to_string()
        };
        return Err(SandboxError::KeyVisible {
            home: home.clone(),
            place,
        });
    }
    announce(root, "tests get", &granted);

    // Commands name these files by paths that may have links, which the sandbox needs as well.
    let spelt = inputs.engines.iter().map(|place| root.join(place));
    let spelt = spelt
        .chain(inputs.outside.into_iter().map(|file| file.source))
        .chain(libraries);
    let spelt = spelt.chain(for_scripts).chain(root.as_named.clone());
    let spelt = spelt.filter(|path| path.real_path().is_ok_and(|real| granted.contains(&real)));
    // The job process follows their links, so none may pass through the tree. The tree's own links work by themselves.
    let mut read: BTreeSet<PathBuf> = spelt.filter(|path| is_fixed(path, root)).collect();
    read.extend(granted.iter().cloned());
    read.extend(READ_ONLY.map(|name| root.join(name)));
    Ok(Confinement {
        extent: Extent::Partial,
        network: JobNetwork::Loopback,
        read: read.into_iter().map(Into::into).collect(),
        write: vec![root.as_os_str().into()],
        hide: root
            .home
            .clone()
            .into_iter()
            .chain(std::env::home_dir())
            .map(Into::into)
            .collect(),
        user: None,
    })
}

/// Whether a path ends at the same file for the job process, whatever tests do. That is not so if any start of it is in the
/// tree, even if `..` leaves that again, nor if it passes through `/proc`, which differs for each process.
fn is_fixed(path: &Path, root: &ReadRoot) -> bool {
    let stays_clear = |start: &Path| {
        let real = start.real_path();
        !root.controls(start) && real.is_ok_and(|real| !real.starts_with("/proc"))
    };
    path.is_absolute() && path.ancestors().all(stays_clear)
}

/// Runs commands that list tests, each in a sandbox of its own.
#[derive(Debug)]
pub struct SandboxedCommands {
    root: TreeRoot,
    launcher: Launcher,
    /// The engine of `--shell`, which a command may start.
    shell: Option<PathBuf>,
    /// What else the commands may read.
    readable: Vec<PathBuf>,
}

impl SandboxedCommands {
    /// Creates a runner of commands in this tree.
    pub fn new(root: &TreeRoot, request: &Request) -> Self {
        let launcher = Launcher::new(
            ReadRoot::clone(root),
            environment::for_sandbox(request, environment::LISTING_RULES),
        );
        let shell = request.subject.shell.as_ref().map(PathBuf::from);
        Self {
            root: root.clone(),
            launcher,
            shell,
            readable: Vec::new(),
        }
    }

    /// Lets git read these paths outside the tree, and says so.
    pub fn let_git_read(&mut self, paths: Vec<PathBuf>) {
        announce(&self.root, "git gets", &paths);
        self.readable = paths;
    }
}

impl ListRunner for SandboxedCommands {
    fn run(&self, command: &ListCommand) -> Result<ListOutput, StartError> {
        // A bare name is looked up in the sandbox.
        let programs = command
            .argv
            .first()
            .map(PathBuf::from)
            .into_iter()
            .chain(self.shell.clone());
        let inputs = Inputs::from_programs(
            &self.root,
            programs.filter(|path| path.is_absolute()).collect(),
        );
        let mut least = confinement(&self.root, inputs)?;
        least.read.extend(self.readable.iter().map(Into::into));
        Ok(list_confined(
            &job_process_command(),
            least,
            &self.launcher,
            command,
        )?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_path_through_the_tree_or_proc_is_resolved_again() {
        let dir = tempfile::tempdir().unwrap();
        let top = dir.path().real_path().unwrap();
        for below in ["tree/a", "lib"] {
            std::fs::create_dir_all(top.join(below)).unwrap();
        }
        let root = ReadRoot::confined(&top.join("tree"), []).unwrap();
        assert!(is_fixed(&top.join("lib/../lib"), &root));
        assert!(!is_fixed(&top.join("lib/../tree/a/../../lib"), &root));
        let by_proc = format!("/proc/self/root{}/lib", top.display());
        assert!(!is_fixed(by_proc.as_ref(), &root));
    }
}
