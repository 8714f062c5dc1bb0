//! Detects suite checkouts that are not at their pinned commit, for example after a `git pull` in
//! the project. Updating the known failures from an outdated checkout would delete the lines of the
//! tests that it lacks.
//!
//! A checkout that `--fetch` has not finished is stale too, whichever commit its HEAD names.
//!
//! A submodule is pinned by the git index, and the test262 checkout by the setting
//! `test262-commit`. Updating the known failures is also rejected when replaying a run that tested
//! another commit. An empty submodule does not fail a run that selects tests by part of their name,
//! or by a glob across suites.
//!
//! Submodules are not checked in V8 and Node.js checkouts. Symlinks are followed to find a suite's
//! submodules, except for symlinks inside test262, WPT and suites with a `list` command. A replay
//! only checks a nested submodule if its parent is checked out.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_messages::{ExitCode, RunOmission};
use flotilla_os::{PathExt, is_repository, repository_of};
use flotilla_suites::{
    BuildMatrix, CommitHash, SETTINGS_FILE, TEST262, TreeLayout, UPDATE_SUBMODULE, submodules,
};

use super::GitClient;
use crate::request::RunRequest;

/// The name of the file in a checkout's `.git` directory that is not empty while `--fetch` changes
/// the working tree.
pub(super) const FETCH_JOURNAL: &str = "flotilla-fetch";
/// What a run records for a checkout that `--fetch` has not finished. Git uses it for "no commit".
pub(super) const NULL_COMMIT: &str = "0000000000000000000000000000000000000000";

/// Maps the path of each pinned checkout, relative to the project's repository, to the commit that
/// a run tests.
pub type TestedCommits = BTreeMap<String, String>;

/// A checkout whose tests are not those of its pinned commit.
#[derive(Debug, thiserror::Error)]
pub enum StaleCheckout {
    /// Another commit is checked out.
    #[error(
        "the {kind} {name} is not at its pinned commit; {update} or, only if you moved it yourself, {repin}"
    )]
    CheckedOut {
        /// The word for the checkout in the message: `submodule` or `checkout`.
        kind: &'static str,
        /// The checkout's path in the repository.
        name: String,
        /// The advice on how to check out the pinned commit.
        update: String,
        /// The advice on how to pin the checked-out commit.
        repin: String,
        /// Whether the checked-out commit is newer than the pinned one. Otherwise it may lack
        /// pinned tests.
        is_ahead: bool,
    },
    /// `--fetch` was interrupted, has failed or is still running, so files may be missing, cut
    /// short or from another commit.
    #[error("the checkout {name} is incomplete, because a fetch has not finished; pass --fetch")]
    Unfinished {
        /// The checkout's path in the repository.
        name: String,
    },
    /// A recorded run tested another commit.
    #[error("the run did not test the pinned commit of the {kind} {name}; run the tests again")]
    Recorded {
        /// The word for the checkout in the message: `submodule` or `checkout`.
        kind: &'static str,
        /// The checkout's path in the repository.
        name: String,
    },
}

impl StaleCheckout {
    /// Returns the omission for the pinned tests that this checkout may lack. Returns `None` for a
    /// recorded run, and for a checkout that is newer than its pinned commit.
    pub(super) fn omission(&self) -> Option<RunOmission> {
        let (Self::Unfinished { name }
        | Self::CheckedOut {
            name,
            is_ahead: false,
            ..
        }) = self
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

/// Returns the checked-out commits of the selected suites' pinned checkouts. V8 and Node.js manage
/// their dependencies with other tools, so their submodules are left out.
pub fn tested_commits(build_matrix: &BuildMatrix, request: &RunRequest) -> TestedCommits {
    let mut dirs = Vec::new();
    if request.test_target.layout == TreeLayout::Plain {
        let tested = build_matrix.tested_submodules();
        dirs.extend(tested.into_iter().map(|submodule| submodule.path));
    }
    if let Some((dir, _)) = pinned_test262(request)
        && build_matrix.suite_names().contains(TEST262)
    {
        dirs.push(dir);
    }
    let with_commit =
        |dir: &PathBuf| Some((name_of(dir, request), checked_out_commit(dir, request)?));
    dirs.iter().filter_map(with_commit).collect()
}

/// Returns the directory of test262 and its commit, if the settings pin one.
pub(super) fn pinned_test262(request: &RunRequest) -> Option<(PathBuf, &CommitHash)> {
    let target = &request.test_target;
    let dir = target.root.join(target.suites.test262.as_ref()?);
    Some((dir, target.suites.test262_commit.as_ref()?))
}

/// Returns the stale checkouts among the `tested` ones.
pub fn stale_checkouts(tested: &TestedCommits, request: &RunRequest) -> Vec<StaleCheckout> {
    if tested.is_empty() {
        return Vec::new();
    }
    let root = &request.root();
    let here = request.environment.here.as_deref().unwrap_or(root);
    let git = GitClient::new(request);
    let mut pins = Vec::new();
    for submodule in submodules(root) {
        if !tested.contains_key(&name_of(&submodule.path, request)) {
            continue;
        }
        match git.pinned_commit(&submodule.path) {
            Ok(commit) => {
                pins.extend(commit.map(|commit| (submodule.path.clone(), commit, Some(submodule))));
            }
            Err(error) => log::debug!("cannot check {}: {error}", submodule.path.display()),
        }
    }
    pins.extend(pinned_test262(request).map(|(dir, commit)| (dir, commit.to_string(), None)));

    let mut stale = Vec::new();
    for (dir, pinned, submodule) in pins {
        let name = name_of(&dir, request);
        let Some(tested) = tested.get(&name) else {
            continue;
        };
        let kind = if submodule.is_some() {
            "submodule"
        } else {
            "checkout"
        };
        let current = checked_out_commit(&dir, request);
        if current.as_deref() == Some(NULL_COMMIT) {
            stale.push(StaleCheckout::Unfinished { name });
        } else if let Some(current) = current.filter(|commit| *commit != pinned) {
            let (update, repin) = match &submodule {
                Some(submodule) => (
                    format!("run `{}`", submodule.command(UPDATE_SUBMODULE, here)),
                    format!("`{}`", submodule.command("add", here)),
                ),
                None => (
                    format!("pass --fetch to get {pinned:.10}"),
                    format!("set `test262-commit = \"{current}\"` in {SETTINGS_FILE}"),
                ),
            };
            let is_ahead = git.is_ahead_of(&dir, &pinned, submodule.is_some());
            stale.push(StaleCheckout::CheckedOut {
                kind,
                name,
                update,
                repin,
                is_ahead,
            });
        } else if *tested != pinned {
            stale.push(StaleCheckout::Recorded { kind, name });
        }
    }
    stale
}

/// Returns the commit whose files are in `dir`: its HEAD, or [`NULL_COMMIT`] if a fetch is
/// unfinished. Returns `None` if `dir` is not the root of a repository.
pub(super) fn checked_out_commit(dir: &Path, request: &RunRequest) -> Option<String> {
    // An empty submodule, or a plain copy, would give the commit of the enclosing repository.
    if !is_repository(dir) {
        return None;
    }
    let journal = dir.join(".git").join(FETCH_JOURNAL);
    if journal.metadata().is_ok_and(|file| file.len() > 0) {
        return Some(NULL_COMMIT.into());
    }
    GitClient::new(request).head_commit(dir)
}

/// Returns a checkout's path in the project's repository, which is the same on every machine.
fn name_of(dir: &Path, request: &RunRequest) -> String {
    let root = &request.test_target.root;
    let path = dir.trim_prefix(repository_of(root).unwrap_or(root));
    path.to_slashed().unwrap_or_default().into_owned()
}
