//! Decides which suites stay on this machine, and explains that to the user.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::SuiteId;
use flotilla_os::repository_of;
use flotilla_store::engine::{RequirementsError, requirements};
use flotilla_suites::{Inputs, LocalOnly, is_root};

use crate::outside_files::{OutsideFileError, outside_files};
use crate::project::Project;
use crate::scripts::is_tied_to;

/// Why a suite only runs on this machine.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum LocalReason {
    #[error(
        "other machines would get the project's files; to allow that, pass --network, or set `distribute = true` if the suite has a suite.toml"
    )]
    NoConsent,
    #[error(
        "other machines would get all of {}, which does not look like a project\n\
         help: run from the project's directory, or pass --root to send this one",
        .0.display()
    )]
    NoProject(PathBuf),
    #[error(transparent)]
    Suite(#[from] LocalOnly),
    #[error(
        "two programs need different libraries named {0}, but other machines would load only one\n\
         help: run the suites separately, or put each library beside its program and link with -Wl,-rpath,'$ORIGIN'"
    )]
    LibraryConflict(String),
    #[error("cannot {0}")]
    Requirements(#[from] RequirementsError),
    #[error("LD_LIBRARY_PATH is set, and the libraries that {} loads are unknown: it is a script", .0.display())]
    Script(PathBuf),
    #[error(
        "the script {} contains the project's absolute path, which differs on other machines\n\
         help: use paths relative to the script; for a script in a venv, use `python -m`; for a libtool \
         wrapper, test the program in .libs, with LD_LIBRARY_PATH set to that directory",
        .0.display()
    )]
    AbsolutePath(PathBuf),
    #[error(transparent)]
    OutsideFile(#[from] OutsideFileError),
}

impl LocalReason {
    /// Whether the suite's `distribute` key, or its absence, is the reason.
    pub fn is_configured(&self) -> bool {
        matches!(self, Self::NoConsent | Self::Suite(LocalOnly::Forbidden))
    }
}

/// A suite that only runs on this machine.
#[derive(Debug)]
pub struct LocalSuite {
    /// Its build, and its number there.
    pub id: SuiteId,
    /// Its name.
    pub name: String,
    /// Why it stays here.
    pub reason: LocalReason,
}

/// Returns a message for each reason that `is_shown` accepts, with the suites that it applies to.
pub fn explain(suites: &[LocalSuite], is_shown: impl Fn(&LocalReason) -> bool) -> Vec<String> {
    let mut names = BTreeMap::<_, BTreeSet<&str>>::new();
    for suite in suites.iter().filter(|suite| is_shown(&suite.reason)) {
        names
            .entry(suite.reason.to_string())
            .or_default()
            .insert(&suite.name);
    }
    let mut messages = Vec::new();
    for (reason, names) in names {
        let names = Vec::from_iter(names).join(", ");
        messages.push(format!(
            "the tests of {names} stay on this machine: {reason}"
        ));
    }
    messages
}

/// Returns the inputs of a suite if they may be sent.
pub fn sendable(
    project: &Project,
    inputs: Result<Inputs, LocalOnly>,
) -> Result<Inputs, LocalReason> {
    let root = &project.root;
    let inputs = inputs?;
    if inputs.has_project && !inputs.allows_distribution && !project.asks_for_machines {
        return Err(LocalReason::NoConsent);
    }
    if inputs.has_project
        && !project.is_root_named
        && !is_project(root, project.user_home.as_deref())
    {
        return Err(LocalReason::NoProject(root.clone()));
    }
    if let Some(script) = inputs
        .main_programs
        .iter()
        .find(|path| is_tied_to(path, root))
    {
        return Err(LocalReason::AbsolutePath(script.clone()));
    }
    let library_path = &project.library_path;
    if let Some(script) = requirements(&inputs.programs, library_path)?.not_elf
        && !library_path.is_empty()
    {
        return Err(LocalReason::Script(script));
    }
    outside_files(project, &inputs, &[])?;
    Ok(inputs)
}

/// Whether a root is more than the directory in which the user happened to be.
fn is_project(root: &Path, home: Option<&Path>) -> bool {
    let marked = if is_root(root) {
        Some(root)
    } else {
        repository_of(root)
    };
    // Many people keep their home directory in a repository.
    marked.is_some_and(|dir| !home.is_some_and(|home| home.starts_with(dir)))
}
