//! The facts on which the decision is based.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use flotilla_messages::SuiteId;
use flotilla_os::git::GitFile;
use flotilla_suites::{LocalOnlyReason, PeerInputs};

/// A project, and the user's settings for sending it. Paths are absolute.
#[derive(Clone, Debug, Default)]
pub struct ProjectSettings {
    /// The canonical root.
    pub root: PathBuf,
    /// Whether the user specified the root.
    pub is_root_named: bool,
    /// Whether the user requested other machines, or the run depends on them; see
    /// [`PeerPolicy`](crate::PeerPolicy).
    pub asks_for_machines: bool,
    /// The value of `distribute` in `runner.toml`.
    pub distribute: Option<bool>,
    /// The paths in `inputs`.
    pub included: Vec<PathBuf>,
    /// The exclusions in `inputs`.
    pub excluded: Vec<ExcludedPattern>,
    /// Whether `runner.toml` cannot be parsed, and may contain exclusions that we don't know.
    /// `distribute = true` is then not treated as consent, because whoever set it relied on those
    /// exclusions.
    pub has_unreadable_exclusions: bool,
    /// All paths that the settings name. The project may link to anything below them.
    pub named_paths: Vec<PathBuf>,
    /// The data directories of V8's suites, which may be links too.
    pub data_dirs: Vec<PathBuf>,
    /// Files that are never sent, such as credentials.
    pub withheld: Vec<PathBuf>,
    /// The canonical directory that contains this machine's key.
    pub key_dir: Option<PathBuf>,
    /// The user's canonical home directory.
    pub user_home: Option<PathBuf>,
    /// The permission bits that the user's new files lack.
    pub umask: u32,
    /// The value of `PATH`.
    pub search_path: Option<OsString>,
    /// The directories of `LD_LIBRARY_PATH`.
    pub library_path: Vec<PathBuf>,
}

/// Why git has not answered. Contains its message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("{0}")]
pub struct GitFailure(pub String);

/// An exclusion as the user wrote it.
#[derive(Clone, Debug)]
pub struct ExcludedPattern {
    /// The text after `!`.
    pub pattern: String,
    /// The current directory, if the exclusion is from the command line.
    pub typed_in: Option<PathBuf>,
}

/// A selected suite.
#[derive(Debug)]
pub struct CandidateSuite {
    /// Its build, and its number there.
    pub id: SuiteId,
    /// Its name.
    pub name: String,
    /// What it needs, or why it only runs here.
    pub inputs: Result<PeerInputs, LocalOnlyReason>,
}

/// The facts that are costly to get, and that most decisions don't need.
pub trait CheckoutQueries {
    /// Returns the files in `dir` that git does not ignore, or `None` if no repository manages that
    /// directory.
    ///
    /// # Errors
    /// [`GitFailure`].
    fn files(&self, dir: &Path) -> Result<Option<Vec<GitFile>>, GitFailure>;

    /// Returns the absolute paths of the tests that would run, and that `is_wanted` accepts.
    fn test_files(
        &self,
        build: u32,
        suite: &str,
        is_wanted: &dyn Fn(&Path) -> bool,
    ) -> Vec<PathBuf>;
}
