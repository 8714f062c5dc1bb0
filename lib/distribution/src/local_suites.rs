//! Decides which suites stay on this machine, and explains that to the user.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::SuiteId;
use flotilla_os::repository_of;
use flotilla_store::engine::{RequirementsError, requirements};
use flotilla_store::exclusion::pattern_for;
use flotilla_suites::{LocalOnlyReason, is_root};

use crate::contents::{SendScope, ShipmentContents, main_programs};
use crate::outside_files::{OutsideFileError, outside_files, shown};
use crate::places::top_level;
use crate::project::{GitFailure, PeerConsent, ProjectSettings};
use crate::scripts::is_tied_to;

/// The maximum number of ignored paths that a message shows.
const MAX_SHOWN: usize = 5;

/// Why a suite only runs on this machine.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum LocalSuiteReason {
    #[error(
        "peers would need your whole project; to send it, pass --network, or set `distribute = true` if the suite has a suite.toml"
    )]
    NoConsent,
    #[error("{}", ignored_files_message(places, user_settings))]
    IgnoredFiles {
        places: Vec<PathBuf>,
        user_settings: PathBuf,
    },
    #[error(
        "cannot tell which files git ignores ({0})\n\
         help: to send the project with any such files, pass --network"
    )]
    GitFailed(GitFailure),
    #[error(
        "the suite mentions {}, which is hidden and which git does not track\n\
         help: to send it, add {} to the `inputs` of suite.toml; if no test needs it, add {} to those of runner.toml",
        shown(.0),
        toml_string(&top_level(.0).unwrap_or_default().to_string_lossy()),
        exclusion(.0)
    )]
    HiddenFile(PathBuf),
    #[error(
        "other machines would get all of {}, which does not look like a project\n\
         help: run from the project's directory, or pass --root to send this one",
        .0.display()
    )]
    NoProject(PathBuf),
    #[error(transparent)]
    Suite(#[from] LocalOnlyReason),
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

impl LocalSuiteReason {
    /// Whether the suite's `distribute` key, or its absence, is the reason.
    pub fn is_configured(&self) -> bool {
        matches!(
            self,
            Self::NoConsent | Self::Suite(LocalOnlyReason::Forbidden)
        )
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
    pub reason: LocalSuiteReason,
}

/// Returns a message for each reason that `is_shown` accepts, with the suites that it applies to.
pub fn explain(suites: &[LocalSuite], is_shown: impl Fn(&LocalSuiteReason) -> bool) -> Vec<String> {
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

/// Checks whether the contents of a suite may be sent, as far as that is known before a listing.
pub fn check_sendable(
    project: &ProjectSettings,
    contents: &ShipmentContents,
) -> Result<(), LocalSuiteReason> {
    let root = &project.root;
    let inputs = &contents.inputs;
    if contents.extent == SendScope::Whole {
        if !inputs.allows_distribution && project.consent == PeerConsent::Nobody {
            return Err(LocalSuiteReason::NoConsent);
        }
        if !project.is_root_named && !is_project(root, project.user_home.as_deref()) {
            return Err(LocalSuiteReason::NoProject(root.clone()));
        }
    }
    if let Some(script) = main_programs(inputs).find(|path| is_tied_to(path, root)) {
        return Err(LocalSuiteReason::AbsolutePath(script.clone()));
    }
    let library_path = &project.library_path;
    if let Some(script) = requirements(&inputs.program_paths(), library_path)?.not_elf
        && !library_path.is_empty()
    {
        return Err(LocalSuiteReason::Script(script));
    }
    outside_files(project, contents, &[])?;
    Ok(())
}

fn ignored_files_message(places: &[PathBuf], user_settings: &Path) -> String {
    let first = &places[..places.len().min(MAX_SHOWN)];
    let list = |format: &dyn Fn(&Path) -> String| {
        Vec::from_iter(first.iter().map(|place| format(place))).join(", ")
    };
    let (more, and_so_on) = match places.len() - first.len() {
        0 => (String::new(), ""),
        count => (
            format!(" and {count} more"),
            ", and so on, or use patterns such as \"!*.log\"",
        ),
    };
    format!(
        "other machines would get files that git ignores: {}{more}\n\
         help: to withhold them, exclude them in runner.toml: inputs = [{}]{and_so_on}\n\
         help: to send those that tests need, with all that is in them, name them in suite.toml: inputs = [{}]\n\
         help: to send them all, pass --network, or set `network = true` in your own {}",
        list(&shown),
        list(&exclusion),
        list(&|place| toml_string(&place.to_string_lossy())),
        shown(user_settings),
    )
}

/// Returns the entry of `inputs` that excludes a place.
fn exclusion(place: &Path) -> String {
    toml_string(&format!("!{}", pattern_for(place)))
}

fn toml_string(text: &str) -> String {
    toml::Value::from(text).to_string()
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
