//! Describes, to a process inside `--sandbox`, what it can access.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_os::ReadRoot;
use serde::{Deserialize, Serialize};

/// What the outer `--sandbox` process has exposed. This is only a description: the kernel enforces
/// the restrictions.
///
/// Paths are absolute and have no symlinks. They are `OsString`s because serde rejects paths that
/// are not UTF-8.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct SandboxView {
    /// The checkout, which is writable.
    pub checkout: OsString,
    /// The read-only paths outside the checkout: those that the user specified, and this program.
    /// Some may not exist.
    pub inputs: Vec<OsString>,
    /// The writable files outside the checkout.
    pub reports: Vec<OsString>,
    /// The private cache of this checkout.
    pub cache: OsString,
    /// The directory that exposes the open files and memory of processes.
    pub processes: OsString,
    /// The user's symlinks that lead to these paths, each with its target.
    pub links: Vec<(OsString, OsString)>,
    /// The path and contents of the user's `runner.toml`, without the tables that may contain
    /// credentials.
    pub user_config: Option<(OsString, String)>,
    /// The environment variables that are passed into the sandbox.
    pub variables: Vec<(OsString, OsString)>,
}

impl SandboxView {
    /// Returns the checkout.
    pub fn checkout(&self) -> &Path {
        self.checkout.as_ref()
    }

    /// Returns the paths that `runner` can access but tests cannot.
    pub fn private_paths(&self) -> Vec<PathBuf> {
        let mut paths = vec![self.processes.clone().into(), self.cache.clone().into()];
        let reports = self
            .reports
            .iter()
            .filter(|path| !self.inputs.contains(path));
        paths.extend(reports.map(PathBuf::from));
        paths
    }

    /// Returns what an absolute path resolves to, if it appears to be missing and the sandbox may
    /// be hiding it.
    pub fn hidden_target(&self, path: &Path) -> Option<PathBuf> {
        if path.exists() {
            return None;
        }
        let target = ReadRoot::default().destination(path).path().to_owned();
        let mut visible = self.inputs.iter().chain(&self.reports);
        let is_visible =
            target.starts_with(&self.checkout) || visible.any(|dir| target.starts_with(dir));
        (!is_visible).then_some(target)
    }
}
