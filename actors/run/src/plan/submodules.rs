//! Detects suites in submodules that are not at their pinned commit, as after a `git pull`. An update
//! of the known failures would then delete the lines of the newer tests.

use std::path::{Path, PathBuf};

use flotilla_os::{head_commit, is_repository};
use flotilla_suites::{Layout, UPDATE_SUBMODULE, submodules};

use super::Git;
use crate::request::Request;

/// A submodule at another commit than the one in its repository's index.
#[derive(Debug, thiserror::Error)]
#[error("the submodule {name} is not at its pinned commit")]
pub struct StaleSubmodule {
    /// The absolute path of its directory.
    pub path: PathBuf,
    name: String,
    /// The commands that resolve this.
    pub(super) remedy: String,
}

/// Returns the stale submodules among those whose paths `is_used` accepts. V8 and Node.js manage their
/// dependencies with other tools, so they are not checked.
pub fn stale_submodules(request: &Request, is_used: impl Fn(&Path) -> bool) -> Vec<StaleSubmodule> {
    let mut stale = Vec::new();
    if request.subject.layout != Layout::Plain {
        return stale;
    }
    let root = &request.root();
    let here = request.environment.here.as_deref().unwrap_or(root);
    for submodule in submodules(root) {
        let path = &submodule.path;
        if !is_repository(path) || !is_used(path) {
            continue;
        }
        match Git::new(root, request).pinned_commit(path) {
            Ok(Some(pinned)) if head_commit(path).is_some_and(|head| head != pinned) => {
                stale.push(StaleSubmodule {
                    path: path.clone(),
                    name: path
                        .strip_prefix(root)
                        .unwrap_or(path)
                        .display()
                        .to_string(),
                    remedy: format!(
                        "run `{}` or, only if you moved it yourself, `{}`",
                        submodule.command(UPDATE_SUBMODULE, here),
                        submodule.command("add", here)
                    ),
                });
            }
            Ok(_) => {}
            Err(error) => log::debug!("cannot check {}: {error}", path.display()),
        }
    }
    stale
}
