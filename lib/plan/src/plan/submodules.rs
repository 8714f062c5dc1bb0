//! Detects suites in submodules that are not at their pinned commit, as after a `git pull`. An update
//! of the known failures would then delete the lines of the newer tests.
//!
//! In a shallow clone, a commit counts as newer than the pinned one if its whole history is newer
//! than that, or than the user's last change of the pin. An update is also rejected in the replay
//! of a run that tested another commit. An empty submodule does not fail a run that selects tests
//! by a word, or by a glob across suites.
//!
//! These checks skip V8 and Node.js checkouts. They follow symlinks, except those inside test262,
//! WPT and suites with a `list` command. A replay only checks a nested submodule if its parent is
//! checked out.

use std::collections::BTreeMap;
use std::path::Path;

use flotilla_messages::{ExitCode, RunOmission};
use flotilla_os::{PathExt, is_repository, repository_of};
use flotilla_suites::{BuildMatrix, Submodule, TreeLayout, UPDATE_SUBMODULE, submodules};

use super::GitClient;
use crate::request::RunRequest;

/// The commits of the submodules that a run tests, by their paths in the project's repository.
pub type TestedCommits = BTreeMap<String, String>;

/// A submodule whose tests are not those of the commit in its repository's index.
#[derive(Debug, thiserror::Error)]
pub enum StaleSubmodule {
    /// Another commit is checked out.
    #[error(
        "the submodule {name} is not at its pinned commit; run `{update}` or, only if you moved it yourself, `{add}`"
    )]
    CheckedOut {
        /// The submodule's path in the repository.
        name: String,
        /// The command that checks out the pinned commit.
        update: String,
        /// The command that pins the checked-out commit.
        add: String,
        /// Whether the checked-out commit is newer than the pinned one. Otherwise it may lack pinned tests.
        is_ahead: bool,
    },
    /// A recorded run tested another commit of the submodule with this path.
    #[error("the run did not test the pinned commit of the submodule {0}; run the tests again")]
    Recorded(String),
}

impl StaleSubmodule {
    /// Returns what a run leaves out, unless the submodule has only moved on from its pinned commit.
    pub(super) fn omission(&self) -> Option<RunOmission> {
        let Self::CheckedOut {
            name,
            is_ahead: false,
            ..
        } = self
        else {
            return None;
        };
        Some(RunOmission::new(
            format!(
                "the tests that only the pinned commit of {name} has (to ignore this: --missing=skip)"
            ),
            ExitCode::Failed,
        ))
    }
}

/// Returns the checked-out commits of the selected suites' submodules. V8 and Node.js manage their
/// dependencies with other tools, so they have none.
pub fn tested_commits(build_matrix: &BuildMatrix, request: &RunRequest) -> TestedCommits {
    let mut commits = TestedCommits::new();
    if request.test_target.layout != TreeLayout::Plain {
        return commits;
    }
    for submodule in build_matrix.tested_submodules() {
        if let Some(commit) = checked_out_commit(&submodule, request) {
            commits.insert(name_of(&submodule, &request.test_target.root), commit);
        }
    }
    commits
}

/// Returns the stale submodules among the `tested` ones.
pub fn stale_submodules(tested: &TestedCommits, request: &RunRequest) -> Vec<StaleSubmodule> {
    if tested.is_empty() {
        return Vec::new();
    }
    let root = &request.root();
    let here = request.environment.here.as_deref().unwrap_or(root);
    let mut stale = Vec::new();
    for submodule in submodules(root) {
        let name = name_of(&submodule, root);
        let Some(tested) = tested.get(&name) else {
            continue;
        };
        let pinned = match GitClient::new(request).pinned_commit(&submodule.path) {
            Ok(Some(commit)) => commit,
            Ok(None) => continue,
            Err(error) => {
                log::debug!("cannot check {name}: {error}");
                continue;
            }
        };
        if checked_out_commit(&submodule, request).is_some_and(|commit| commit != pinned) {
            stale.push(StaleSubmodule::CheckedOut {
                name,
                update: submodule.command(UPDATE_SUBMODULE, here),
                add: submodule.command("add", here),
                is_ahead: GitClient::new(request).is_ahead_of(&submodule.path, &pinned),
            });
        } else if *tested != pinned {
            stale.push(StaleSubmodule::Recorded(name));
        }
    }
    stale
}

fn checked_out_commit(submodule: &Submodule, request: &RunRequest) -> Option<String> {
    // An empty submodule would give the commit of the enclosing repository.
    if !is_repository(&submodule.path) {
        return None;
    }
    GitClient::new(request).head_commit(&submodule.path)
}

/// Returns a submodule's path in the repository of `root`, which is the same on every machine.
fn name_of(submodule: &Submodule, root: &Path) -> String {
    let top = repository_of(root).unwrap_or(root);
    let path = submodule.path.trim_prefix(top);
    path.to_slashed().unwrap_or_default().into_owned()
}
