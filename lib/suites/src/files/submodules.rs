//! Reads the submodules of the repository around a project.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use flotilla_messages::case::normalize;
use flotilla_messages::shell_words;
use flotilla_os::git::GitCommand;
use flotilla_os::{PathExt, is_repository, repository_of};

use super::binary::ListingCommand;
use crate::common::commit_hash::CommitHash;
use crate::common::options::ListingContext;
use crate::syntax::gitmodules::{GitmodulesEntry, read_gitmodules};

/// The command that checks out a submodule's pinned commit. Without `--checkout`, git skips a
/// submodule with `update = none`, such as quickjs-ng's.
pub const UPDATE_SUBMODULE: &str = "submodule update --init --checkout";

/// An entry of a `.gitmodules` file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submodule {
    /// The absolute path of its directory.
    pub path: PathBuf,
    /// The address of its repository.
    pub url: String,
}

impl Submodule {
    /// Whether its directory is absent, or has only hidden files such as `.git` and `.DS_Store`.
    pub fn is_empty(&self) -> bool {
        is_empty_dir(&self.path)
    }

    /// Whether the repository has this submodule, but has not checked it out. Git is asked,
    /// because `.gitmodules` may be outdated, or part of an archive.
    pub(crate) fn is_missing(&self, listings: &ListingContext) -> bool {
        if !self.is_empty() {
            return false;
        }
        let Some(top) = self.path.parent().and_then(repository_of) else {
            return false;
        };
        let args = ["--literal-pathspecs", "ls-files", "--stage", "-t"].map(OsStr::new);
        let git = GitCommand::new(top, None, args.into_iter().chain([self.path.as_os_str()]));
        let command = ListingCommand {
            argv: git.argv,
            dir: None,
            env: BTreeMap::new(),
            unset: git.unset_env,
        };
        match command.run(listings, 1 << 16) {
            // Outside a sparse checkout, the tag would be `S`.
            Ok(output) => output.stdout.starts_with(b"H 160000 "),
            // A container may lack git, or mount another user's checkout, which git refuses to read.
            // A sparse checkout would not have the directory.
            Err(_) => self.path.is_dir(),
        }
    }

    /// Returns the git command that applies `action` to the submodule, for a shell in `dir`.
    pub fn command(&self, action: &str, dir: &Path) -> String {
        match self.path.parent().and_then(repository_of) {
            Some(top) if repository_of(dir) != Some(top) => {
                format!(
                    "git -C {} {action} {}",
                    word(top, dir),
                    word(&self.path, top)
                )
            }
            _ => format!("git {action} {}", word(&self.path, dir)),
        }
    }
}

/// Whether a directory is absent, or has only hidden files.
pub fn is_empty_dir(dir: &Path) -> bool {
    let mut entries = dir.read_dir().into_iter().flatten().flatten();
    entries.all(|entry| entry.file_name().as_encoded_bytes().starts_with(b"."))
}

/// Returns where an absolute path leads, even if that is missing, as in an empty or stale submodule.
pub fn destination(path: &Path) -> PathBuf {
    let path = normalize(path);
    if let Ok(real) = path.real_path() {
        return real;
    }
    match path.read_link() {
        Ok(target) => path.with_file_name(target).with_real_parent(),
        Err(_) => path.with_real_parent(),
    }
}

/// Quotes a path for a shell in `dir`.
fn word(path: &Path, dir: &Path) -> String {
    String::from_utf8_lossy_owned(shell_words::word(path.trim_prefix(dir)))
}

/// Returns the submodules of the repository that contains `root`, and of those submodules. Outside a
/// repository, `root` may still have the file.
pub fn submodules(root: &Path) -> Vec<Submodule> {
    let top = repository_of(root).unwrap_or(root);
    let text = flotilla_os::read(&top.join(".gitmodules")).unwrap_or_default();
    let mut found = Vec::new();
    for GitmodulesEntry { path, url, .. } in read_gitmodules(&text) {
        let path = normalize(&top.join(path));
        // Only descend, or a path with `..` or a link could lead back here.
        let is_below =
            path != top && path.starts_with(top) && path.real_path().is_ok_and(|real| real == path);
        if is_below && is_repository(&path) {
            found.extend(submodules(&path));
        }
        found.push(Submodule { path, url });
    }
    found
}

/// Returns the shell command, to be run in `root`, that fetches the repository at `url` into `dir`.
/// The command fetches the latest commit unless `dir` is a submodule or `commit` is given.
pub fn fetch_command(root: &Path, dir: &Path, url: &str, commit: Option<&CommitHash>) -> String {
    let dir = root.join(dir);
    if let Some(submodule) = submodules(root).iter().find(|known| known.path == dir) {
        return submodule.command(UPDATE_SUBMODULE, root);
    }
    let dir = word(&dir, root);
    // Some tests depend on their line endings, which Git for Windows converts by default.
    match commit {
        None => format!("git clone -c core.autocrlf=false --depth 1 {url} {dir}"),
        // `git clone` can only fetch a specific commit since git 2.49, so use `init` and `fetch`.
        Some(commit) => format!(
            "git init -q --object-format={} {dir} && git -C {dir} config core.autocrlf false && \
             git -C {dir} fetch --depth 1 {url} {commit} && git -C {dir} checkout -q FETCH_HEAD",
            commit.object_format()
        ),
    }
}
