//! Runs git in a repository, isolated from user settings that would change its behavior or output.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_os::git::{GitCommand, GitLocation, records};
use flotilla_os::process::{RunId, StopSwitch};
use flotilla_os::{PathExt, linked_git_dir, os_string};
use flotilla_plan::request::CallerEnvironment;

use super::error::BisectError;
use super::process::BisectSubprocess;

/// Settings that override the user's. Filters are left alone, because Git LFS and similar tools
/// need them.
const SETTINGS: [&str; 6] = [
    // A hook could modify the working tree or reject a checkout.
    "core.hooksPath=/dev/null",
    // These two could make git miss changes made by a build.
    "core.fsmonitor=false",
    "core.ignoreStat=false",
    "core.safecrlf=false",
    "color.ui=false",
    // Submodules are moved individually, since git would delete those that a commit lacks.
    "submodule.recurse=false",
];

/// The maximum number of arguments per invocation, because Windows limits a command line to 32,767
/// characters. The number is even, so that an option is never separated from its value.
const ARGUMENTS_PER_COMMAND: usize = 100;

/// The mode of a submodule in an index or a tree.
const SUBMODULE_MODE: &str = "160000";

/// A file or submodule in an index or a commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GitEntry {
    /// The mode, in octal digits.
    pub mode: String,
    /// The id of the file's content, or of the submodule's commit.
    pub id: String,
}

impl GitEntry {
    /// Whether the entry refers to a commit in another repository.
    pub fn is_submodule(&self) -> bool {
        self.mode == SUBMODULE_MODE
    }
}

/// The entries of an index or a commit, keyed by path relative to the root of the working tree.
#[derive(Debug, Default)]
pub struct GitEntries(pub BTreeMap<PathBuf, GitEntry>);

impl GitEntries {
    /// Parses records of the form `MODE FIELD FIELD<tab>PATH`, where the id is the field at
    /// `id_index`.
    fn parse(listing: &[u8], id_index: usize) -> Self {
        let mut entries = BTreeMap::new();
        for record in records(listing) {
            let mut parts = record.splitn(2, |byte| *byte == b'\t');
            let words = String::from_utf8_lossy(parts.next().unwrap_or_default());
            let words: Vec<&str> = words.split(' ').collect();
            if let (Some(id), Some(path)) = (words.get(id_index), parts.next()) {
                let entry = GitEntry {
                    mode: words[0].to_owned(),
                    id: (*id).to_owned(),
                };
                entries.insert(to_path(path), entry);
            }
        }
        Self(entries)
    }

    /// Returns the entry with this path.
    pub fn get(&self, path: &Path) -> Option<&GitEntry> {
        self.0.get(path)
    }

    /// Whether there is a submodule at this path.
    pub fn has_submodule(&self, path: &Path) -> bool {
        self.get(path).is_some_and(GitEntry::is_submodule)
    }

    /// Returns the path and the commit of each submodule.
    pub fn submodules(&self) -> impl Iterator<Item = (&Path, &str)> {
        let submodules = self.0.iter().filter(|(_, entry)| entry.is_submodule());
        submodules.map(|(path, entry)| (path.as_path(), entry.id.as_str()))
    }

    /// Whether there is an entry at or below this path.
    pub fn has_any_in(&self, path: &Path) -> bool {
        // Paths are ordered by their components, so those below a directory follow it directly.
        let mut following = self.0.range(path.to_owned()..);
        following
            .next()
            .is_some_and(|(next, _)| next.starts_with(path))
    }
}

/// A repository with a working tree: the user's, or one of its submodules.
#[derive(Clone, Debug)]
pub struct GitRepository {
    /// The absolute path of the working tree's root.
    pub top: PathBuf,
    /// The absolute path of this working tree's git directory.
    pub git_dir: PathBuf,
    /// Settings to apply in addition to [`SETTINGS`].
    settings: Vec<&'static str>,
}

impl GitRepository {
    /// Finds the repository for a directory as git does.
    pub fn discover(dir: &Path, environment: &CallerEnvironment) -> Result<Self, BisectError> {
        let ask = |option: &str| {
            let location = GitLocation::from_variables(dir, |name| environment.variable(name));
            match run_git(
                &GitCommand::new(dir, location, ["rev-parse", option]),
                "rev-parse",
                dir,
            ) {
                Ok(line) => Ok(to_path(line.trim_suffix(b"\n"))),
                Err(BisectError::Git { stderr, .. }) => Err(BisectError::NoRepository(stderr)),
                Err(error) => Err(error),
            }
        };
        let mut repository = Self {
            top: ask("--show-toplevel")?.real_path()?,
            git_dir: ask("--absolute-git-dir")?,
            settings: Vec::new(),
        };
        repository.keep_line_endings()?;
        Ok(repository)
    }

    /// Disables CRLF conversion if the working tree was checked out without it. Otherwise every
    /// script that git writes would differ from the user's copy, and a shell could not run it.
    fn keep_line_endings(&mut self) -> Result<(), BisectError> {
        let mut settings = Vec::new();
        if self.is_true("core.autocrlf") {
            settings.push("core.autocrlf=input");
        }
        if self.setting("core.eol").as_deref() == Some("crlf") {
            settings.push("core.eol=lf");
        }
        if settings.is_empty() {
            return Ok(());
        }
        let listing = self.run_for_text(["ls-files", "--eol"])?;
        let count = |endings: &str| listing.matches(endings).count();
        if count("i/lf    w/lf") > count("i/lf    w/crlf") {
            self.settings = settings;
        }
        Ok(())
    }

    /// Returns the repository rooted at `path`, relative to this repository. Returns `None` if
    /// there is none, as for an uninitialized submodule.
    pub fn nested(&self, path: &Path) -> Option<Self> {
        let top = self.top.join(path);
        let git_dir = linked_git_dir(&top).unwrap_or_else(|| top.join(".git"));
        if !git_dir.is_dir() {
            return None;
        }
        Some(Self {
            top,
            git_dir,
            settings: self.settings.clone(),
        })
    }

    /// Returns this repository, followed by its initialized submodules at any depth.
    pub fn with_submodules(&self) -> Result<Vec<Self>, BisectError> {
        let mut all = vec![self.clone()];
        for (path, _) in self.index()?.submodules() {
            if let Some(submodule) = self.nested(path) {
                all.extend(submodule.with_submodules()?);
            }
        }
        Ok(all)
    }

    /// Returns the git directory that all worktrees of the repository share.
    pub fn common_dir(&self) -> Result<PathBuf, BisectError> {
        let line = self.run(["rev-parse", "--git-common-dir"])?;
        Ok(self.top.join(to_path(line.trim_ascii_end())))
    }

    /// Returns the value of one of the user's settings.
    pub fn setting(&self, key: &str) -> Option<String> {
        self.run_for_text(["config", "--get", key]).ok()
    }

    /// Whether one of the user's settings is true.
    pub fn is_true(&self, key: &str) -> bool {
        let value = self.run_for_text(["config", "--bool", "--get", key]);
        value.is_ok_and(|value| value == "true")
    }

    /// Resolves a revision to a commit id, if the repository contains it.
    pub fn resolve_commit(&self, revision: &str) -> Result<Option<String>, BisectError> {
        let commit = format!("{revision}^{{commit}}");
        match self.run_for_text(["rev-parse", "--verify", "--end-of-options", &commit]) {
            Ok(id) => Ok(Some(id)),
            Err(BisectError::Git { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns the entries of the index.
    pub fn index(&self) -> Result<GitEntries, BisectError> {
        Ok(GitEntries::parse(
            &self.run(["ls-files", "--stage", "-z"])?,
            1,
        ))
    }

    /// Returns the entries of a commit.
    pub fn tree(&self, commit: &str) -> Result<GitEntries, BisectError> {
        let listing = self.run(["ls-tree", "-r", "-z", commit])?;
        Ok(GitEntries::parse(&listing, 2))
    }

    /// Returns the tracked files that differ from `HEAD`, in the index or the working tree. A
    /// submodule is included only if `with_submodules` is true and it has a different commit
    /// checked out.
    pub fn changes(&self, with_submodules: bool) -> Result<Vec<PathBuf>, BisectError> {
        let submodules = if with_submodules {
            "--ignore-submodules=dirty"
        } else {
            "--ignore-submodules=all"
        };
        let listing = self.run([
            "status",
            "--porcelain",
            "-z",
            "--no-renames",
            "--untracked-files=no",
            submodules,
        ])?;
        // Each path is preceded by two status letters and a space.
        let paths = records(&listing).filter_map(|record| record.get(3..));
        Ok(paths.map(to_path).collect())
    }

    /// Returns the tracked files whose changes git ignores: those marked assume-unchanged or
    /// skip-worktree. A sparse checkout sets skip-worktree on the files that it excludes.
    pub fn unwatched(&self) -> Result<Vec<PathBuf>, BisectError> {
        let listing = self.run(["ls-files", "-v", "-z"])?;
        let marked = records(&listing).filter(|record| !record.starts_with(b"H "));
        let paths = marked.filter_map(|record| record.get(2..));
        Ok(paths.map(to_path).collect())
    }

    /// Returns the subset of `files` that is neither tracked nor ignored.
    pub fn untracked(&self, files: &[&Path]) -> Result<Vec<PathBuf>, BisectError> {
        let command = ["ls-files", "--others", "--exclude-standard", "-z", "--"];
        let listing = self.run_in_batches(&command, files)?;
        Ok(records(&listing).map(to_path).collect())
    }

    /// Runs a command with `arguments` appended, in batches like xargs. Does nothing if there are
    /// no arguments.
    pub fn run_in_batches(
        &self,
        command: &[&str],
        arguments: &[impl AsRef<OsStr>],
    ) -> Result<Vec<u8>, BisectError> {
        let mut printed = Vec::new();
        for part in arguments.chunks(ARGUMENTS_PER_COMMAND) {
            let command = command.iter().map(OsStr::new);
            printed.extend(self.run(command.chain(part.iter().map(AsRef::as_ref)))?);
        }
        Ok(printed)
    }

    /// Runs a command and returns its stdout as a string, without the trailing newline.
    pub fn run_for_text(
        &self,
        words: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> Result<String, BisectError> {
        let printed = self.run(words)?;
        Ok(String::from_utf8_lossy(&printed).trim_end().to_owned())
    }

    /// Runs a command in the root of the working tree and returns its stdout.
    pub fn run(
        &self,
        words: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> Result<Vec<u8>, BisectError> {
        self.run_in(&self.top, words)
    }

    /// Runs a command in `dir`. git does not remove that directory, even if it becomes empty.
    pub fn run_in(
        &self,
        dir: &Path,
        words: impl IntoIterator<Item = impl AsRef<OsStr>>,
    ) -> Result<Vec<u8>, BisectError> {
        // Passing both stops git from falling back to the parent repository of a damaged submodule.
        let location = GitLocation {
            git_dir: self.git_dir.clone(),
            work_tree: self.top.clone(),
        };
        let mut args: Vec<OsString> = vec!["--literal-pathspecs".into()];
        for setting in SETTINGS.iter().chain(&self.settings) {
            args.extend(["-c", setting].map(OsString::from));
        }
        let first = args.len();
        args.extend(words.into_iter().map(|word| word.as_ref().to_owned()));
        let name = args.get(first).cloned().unwrap_or_default();
        run_git(
            &GitCommand::new(dir, Some(location), args),
            &name.to_string_lossy(),
            dir,
        )
    }

    /// Creates an empty nested repository at `path`, with the same object format as `commit`.
    pub fn create_nested(&self, path: &Path, commit: &str) -> Result<(), BisectError> {
        let format = if commit.len() == 64 { "sha256" } else { "sha1" };
        let format = format!("--object-format={format}");
        let mut args = ["init", "--quiet", "--template=", &format]
            .map(OsString::from)
            .to_vec();
        args.push(self.top.join(path).into());
        run_git(&GitCommand::new(&self.top, None, args), "init", &self.top)?;
        Ok(())
    }
}

/// Runs git to completion. `name` identifies the invocation in errors.
fn run_git(command: &GitCommand, name: &str, dir: &Path) -> Result<Vec<u8>, BisectError> {
    let process = BisectSubprocess {
        argv: &command.argv,
        dir,
        unset_env: &command.unset_env,
        // Use a run id that no reaper watches: killing git could leave a half-finished checkout.
        run: &RunId::random(),
        timeout: Duration::MAX,
    };
    let output = process.output(&StopSwitch::new()?)?;
    if output.exit.success() {
        return Ok(output.stdout.bytes);
    }
    Err(BisectError::Git {
        command: name.to_owned(),
        stderr: output.stderr.text().trim_end().to_owned(),
    })
}

/// Converts a path in git's output to a `PathBuf`.
pub fn to_path(bytes: &[u8]) -> PathBuf {
    os_string(bytes).into()
}
