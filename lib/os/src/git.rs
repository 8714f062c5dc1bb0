//! Builds the command line of git, so that it finds the same repository in a hook as in a shell.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use crate::{PathExt, is_repository};

/// The variables that git sets for its hooks, and those that change how it reads paths. The former refer to a
/// single repository, but tests may be in other directories or in nested repositories.
const UNSET_VARIABLES: [&str; 11] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_PREFIX",
    "GIT_COMMON_DIR",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_GLOB_PATHSPECS",
    "GIT_NOGLOB_PATHSPECS",
    "GIT_ICASE_PATHSPECS",
    "GIT_LITERAL_PATHSPECS",
];

/// Where a repository is, for git not to search for it.
#[derive(Clone, Debug)]
pub struct GitLocation {
    /// The directory with the repository's data.
    pub git_dir: PathBuf,
    /// The top of its working tree.
    pub work_tree: PathBuf,
}

impl GitLocation {
    /// Returns the repository of `dir` if variables identify it. A bare repository's hook may specify a
    /// working tree, which then has no `.git`.
    pub fn from_variables<'a>(
        dir: &Path,
        variable: impl Fn(&str) -> Option<&'a OsStr>,
    ) -> Option<Self> {
        let named = |name| Path::new(variable(name)?).real_path().ok();
        let git_dir = named("GIT_DIR")?;
        let work_tree = named("GIT_WORK_TREE")?;
        let mut below = dir.ancestors().take_while(|part| *part != work_tree);
        let is_in_work_tree = dir.starts_with(&work_tree) && !below.any(is_repository);
        is_in_work_tree.then_some(Self { git_dir, work_tree })
    }
}

/// A command line of git.
#[derive(Debug)]
pub struct GitCommand {
    /// The program and its arguments.
    pub argv: Vec<OsString>,
    /// The variables that it must not inherit.
    pub unset_env: Vec<String>,
}

impl GitCommand {
    /// Returns the command that runs git in `dir`, on the repository there unless it has a `location`.
    pub fn new(
        dir: &Path,
        location: Option<GitLocation>,
        args: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> Self {
        let mut argv: Vec<OsString> = vec!["git".into(), "-C".into(), dir.into()];
        if let Some(GitLocation { git_dir, work_tree }) = location {
            argv.extend([
                "--git-dir".into(),
                git_dir.into(),
                "--work-tree".into(),
                work_tree.into(),
            ]);
        }
        argv.extend(args.into_iter().map(|arg| arg.as_ref().to_owned()));
        Self {
            argv,
            unset_env: UNSET_VARIABLES.map(String::from).into(),
        }
    }
}

/// Splits what git prints with `-z`.
pub fn records(listing: &[u8]) -> impl Iterator<Item = &[u8]> {
    let records = listing.split(|byte| *byte == 0);
    records.filter(|record| !record.is_empty())
}

/// A file that git does not ignore, or a nested repository.
#[derive(Debug)]
pub struct GitFile {
    /// The path, relative to the directory that was listed.
    pub path: PathBuf,
    /// Whether it is in the index.
    pub is_tracked: bool,
}
