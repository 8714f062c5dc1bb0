//! Queries git for changed files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::{ListCommand, ListOutput, ProcessExit};
use flotilla_os::git::{GitCommand, GitFile, GitLocation, records};
use flotilla_os::{PathExt, is_repository, repository_of};
use flotilla_suites::submodules;

use super::commands::command_runner;
use crate::request::RunRequest;

/// The arguments that list untracked files, NUL-terminated.
const UNTRACKED: [&str; 4] = ["ls-files", "--others", "--exclude-standard", "-z"];

/// The options that prevent git from writing to the repository or starting a daemon.
const READ_ONLY: [&str; 3] = ["--no-optional-locks", "-c", "core.fsmonitor=false"];
/// The maximum size of a file list, in bytes.
const MAX_LIST: usize = 1 << 28;

/// The default timeout for a command.
const TIMEOUT: Duration = Duration::from_mins(10);

/// An error while querying git.
#[derive(Debug, thiserror::Error)]
pub enum GitError {
    /// The revision would be parsed as an option.
    #[error("a revision cannot start with '-'")]
    Option,
    /// The string is a range rather than a single revision.
    #[error("'{0}' is a range: specify a single revision to compare the working tree with")]
    Range(String),
    /// Git could not be spawned.
    #[error("cannot run git: {0}")]
    Start(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// Git timed out.
    #[error("git timed out")]
    TimedOut,
    /// The output exceeded its size limit.
    #[error("git printed too much output")]
    TooLong,
    /// Git failed. Contains the first line of its stderr.
    #[error("git: {0}")]
    Failed(String),
}

/// Runs git for a tree.
pub struct GitClient<'a> {
    pub(super) request: &'a RunRequest,
    /// The timeout for each command.
    pub(super) timeout: Duration,
}

impl<'a> GitClient<'a> {
    /// Prepares to run git for the tree of a request.
    pub fn new(request: &'a RunRequest) -> Self {
        Self {
            request,
            timeout: TIMEOUT,
        }
    }

    /// Returns the first non-empty unified diff among `comparisons`, or an empty diff. Each
    /// comparison is either two revisions of the repository that contains `dir`, or one revision to
    /// compare with the working tree.
    ///
    /// # Errors
    /// Fails if git fails, or with [`GitError::TooLong`] if the diff exceeds `max_bytes`.
    pub fn first_diff(
        &self,
        dir: &Path,
        comparisons: &[&[&str]],
        max_bytes: usize,
    ) -> Result<Vec<u8>, GitError> {
        let mut revisions = comparisons.iter().copied().flatten();
        if revisions.any(|revision| revision.starts_with('-')) {
            return Err(GitError::Option);
        }
        let top = self.top_level(dir)?;
        let options = [
            "-c",
            "core.quotePath=false",
            "diff",
            "--unified=0",
            "--no-color",
            "--no-ext-diff",
            "--no-textconv",
            "--ignore-submodules=all",
            "--src-prefix=a/",
            "--dst-prefix=b/",
        ];
        for revisions in comparisons {
            let args = [&options, *revisions, &["--"]].concat();
            let diff = self.run_with_limit(&top, &args, max_bytes)?;
            if !diff.is_empty() {
                return Ok(diff);
            }
        }
        Ok(Vec::new())
    }

    /// Returns the absolute paths of the files under `dir` that are neither tracked nor ignored.
    /// Only searches the relative paths in `within`.
    ///
    /// # Errors
    /// Fails if git fails.
    pub fn untracked(&self, dir: &Path, within: &[&str]) -> Result<Vec<PathBuf>, GitError> {
        // Fails unless `dir` is in a working tree.
        self.top_level(dir)?;
        let args = [&["--literal-pathspecs"], &UNTRACKED[..], &["--"], within].concat();
        Ok(paths(dir, &self.run(dir, &args)?).collect())
    }

    /// Returns the absolute paths of the files in the tree's repository that differ from a
    /// revision. Deleted and untracked files are included, and ignored files are not.
    ///
    /// Nested repositories are checked too if they overlap one of `suites`. A submodule is compared
    /// with the commit that the revision pins. An ignored repository, such as V8's test262 data, contributes its
    /// uncommitted changes. An untracked repository contributes all its files.
    ///
    /// # Errors
    /// Fails if git fails, with git's message if it printed one.
    pub fn changed_files(
        &self,
        suites: &[PathBuf],
        revision: &str,
    ) -> Result<Vec<PathBuf>, GitError> {
        if revision.starts_with('-') {
            return Err(GitError::Option);
        }
        let root = &self.request.test_target.root;
        let top = self.top_level(root)?;
        let resolved = self.run(root, &["rev-parse", "--revs-only", revision])?;
        if resolved.starts_with(b"^") || resolved.trim_ascii_end().contains(&b'\n') {
            return Err(GitError::Range(revision.into()));
        }
        let mut changed = self.differing(&top, revision)?;
        // V8 has dozens of other submodules, some of them large.
        let suites = Vec::from_iter(suites.iter().flat_map(|dir| dir.real_path()));
        let mut nested = BTreeSet::new();
        for dir in &suites {
            match repository_of(dir) {
                Some(repository) if repository == top => {
                    // Git fails when listing the ignored files below a directory that is itself
                    // ignored.
                    if self.manages(dir)? {
                        nested.extend(self.ignored(dir)?);
                    }
                }
                repository => nested.extend(repository.map(PathBuf::from)),
            }
        }
        // A submodule sorts before its own submodules, whose pinned commits it then provides.
        let mut pending = self.pinned_repositories(&top, revision)?;
        while let Some((path, pinned)) = pending.pop_first() {
            let overlaps = |dir: &PathBuf| path.starts_with(dir) || dir.starts_with(&path);
            if !is_repository(&path) || !suites.iter().any(overlaps) {
                continue;
            }
            nested.remove(&path);
            let Some(pinned) = pinned else {
                changed.extend(self.all_files(&path)?);
                continue;
            };
            let (base, files) = self.differing_in_submodule(&path, &pinned)?;
            changed.extend(files);
            pending.extend(self.pinned_repositories(&path, base)?);
        }
        for path in nested.iter().filter(|path| is_repository(path)) {
            changed.extend(self.differing(path, "HEAD")?);
        }
        Ok(changed)
    }

    /// Returns the files in the repository at `top` that differ from a revision. Includes the files
    /// of nested untracked repositories, but not those of submodules.
    fn differing(&self, top: &Path, revision: &str) -> Result<Vec<PathBuf>, GitError> {
        let diff = [
            "diff",
            "--name-only",
            "--no-renames",
            "--no-ext-diff",
            "-z",
            "--ignore-submodules=all",
        ];
        // Going by way of the index never reads a file of the revision, which a blobless clone lacks.
        let staged = self.run(top, &[&diff[..], &["--cached", revision, "--"]].concat())?;
        let unstaged = self.run(top, &diff)?;
        let mut files = Vec::from_iter(paths(top, &staged).chain(paths(top, &unstaged)));
        for path in paths(top, &self.run(top, &UNTRACKED)?) {
            if is_repository(&path) {
                files.extend(self.all_files(&path)?);
            } else {
                files.push(path);
            }
        }
        Ok(files)
    }

    /// Returns the submodules, and the repositories that a revision pins without a `.gitmodules` entry.
    /// Each has the commit that the revision pins, if any.
    fn pinned_repositories(
        &self,
        top: &Path,
        revision: &str,
    ) -> Result<BTreeMap<PathBuf, Option<String>>, GitError> {
        let mut found = BTreeMap::from_iter(
            submodules(top)
                .into_iter()
                .map(|submodule| (submodule.path, None)),
        );
        let entries = self.run(top, &["ls-tree", "-r", "-d", "-z", revision])?;
        for (commit, name) in String::from_utf8_lossy(&entries)
            .split('\0')
            .filter_map(parse_gitlink)
        {
            found.insert(top.join(name), Some(commit.to_owned()));
        }
        Ok(found)
    }

    /// Returns the files of a repository that git does not ignore.
    fn all_files(&self, top: &Path) -> Result<Vec<PathBuf>, GitError> {
        let all = self.run(top, &[&UNTRACKED[..], &["--cached"]].concat())?;
        Ok(paths(top, &all).collect())
    }

    /// Compares a submodule with its `pinned` commit, or with `HEAD` if a shallow clone lacks that.
    /// Returns the revision that was used, and the files that differ.
    fn differing_in_submodule<'r>(
        &self,
        path: &Path,
        pinned: &'r str,
    ) -> Result<(&'r str, Vec<PathBuf>), GitError> {
        match self.differing(path, pinned) {
            Ok(files) => Ok((pinned, files)),
            Err(reason) => {
                let shown = path.display();
                self.request
                    .warn(format!("all files in {shown} count as changed: {reason}"));
                Ok(("HEAD", self.all_files(path)?))
            }
        }
    }

    /// Returns the absolute paths of what git ignores in `dir`. A directory is only listed if it
    /// has no tracked files.
    fn ignored(&self, dir: &Path) -> Result<Vec<PathBuf>, GitError> {
        let args = [&UNTRACKED[..], &["--ignored", "--directory"]].concat();
        Ok(paths(dir, &self.run(dir, &args)?).collect())
    }

    /// Returns the files in `dir` that git does not ignore. A nested repository is a single entry.
    ///
    /// # Errors
    /// Fails if git fails.
    pub fn files(&self, dir: &Path) -> Result<Vec<GitFile>, GitError> {
        let listing = self.run(dir, &[&UNTRACKED[..], &["--cached", "-t"]].concat())?;
        // Each record starts with a tag and a space.
        let tagged = records(&listing).filter_map(|record| record.split_at_checked(2));
        let files = tagged.map(|(tag, name)| GitFile {
            path: flotilla_os::os_string(name.trim_suffix(b"/")).into(),
            is_tracked: tag != b"? ",
        });
        Ok(files.collect())
    }

    /// Whether a repository has a say in the files of `dir`. One that ignores all of it does not, such as
    /// that of a home directory.
    ///
    /// # Errors
    /// Fails if git is needed for the answer, and fails.
    pub fn manages(&self, dir: &Path) -> Result<bool, GitError> {
        if is_repository(dir) {
            return Ok(true);
        }
        if repository_of(dir).is_none() && self.location(dir).is_none() {
            return Ok(false);
        }
        // `.` would also match the patterns that the directory has for its own files.
        let args = ["check-ignore", "--quiet", &dir.to_string_lossy()];
        let output = self.output(dir, &args, MAX_LIST)?;
        if output.exit == ProcessExit::Code(1) {
            return Ok(true);
        }
        stdout_of(output).map(|_| false)
    }

    /// Returns the files in `dir` that match a pathspec, and that a sparse checkout omits.
    ///
    /// # Errors
    /// Fails if git fails.
    pub fn omitted(&self, dir: &Path, pathspec: &str) -> Result<Vec<PathBuf>, GitError> {
        let listing = self.run(dir, &["ls-files", "-t", "-z", "--", pathspec])?;
        // `S` stands for skip-worktree, which people also set to hide their local edits.
        let skipped = records(&listing).filter_map(|line| line.strip_prefix(b"S "));
        let files = skipped.map(|name| dir.join(flotilla_os::os_string(name)));
        Ok(files.filter(|file| !file.exists()).collect())
    }

    /// Returns the commit that the index has for the submodule at an absolute path, if it is one.
    ///
    /// # Errors
    /// Fails if git fails.
    pub fn pinned_commit(&self, submodule: &Path) -> Result<Option<String>, GitError> {
        let name = submodule.file_name().unwrap_or_default().to_string_lossy();
        let entry = self.run(
            &submodule.with_file_name(""),
            &["ls-files", "--stage", "--", &name],
        )?;
        // `160000 ID STAGE<tab>PATH`
        let entry = String::from_utf8_lossy(&entry);
        let fields = entry
            .strip_prefix("160000 ")
            .and_then(|rest| rest.split_once(' '));
        Ok(fields.map(|(commit, _)| commit.to_owned()))
    }

    /// Returns the commit that is checked out in the repository that contains `dir`, if any.
    pub fn head_commit(&self, dir: &Path) -> Option<String> {
        let top = repository_of(dir)?;
        if let Some(commit) = flotilla_os::head_commit(top) {
            return Some(commit);
        }
        // Only git can read references that are stored in a reftable.
        let line = self.run(top, &["rev-parse", "--verify", "HEAD"]).ok()?;
        Some(String::from_utf8_lossy(line.trim_ascii_end()).into_owned())
    }

    /// Whether the checkout at an absolute path is newer than its `pinned` commit.
    pub fn is_ahead_of(&self, checkout: &Path, pinned: &str, is_submodule: bool) -> bool {
        if self
            .run(checkout, &["merge-base", "--is-ancestor", pinned, "HEAD"])
            .is_ok()
        {
            return true;
        }
        // In a shallow clone, the pinned commit may be an ancestor that was cut off, so compare
        // commit dates. Use the clone's oldest commit rather than HEAD, which may be a recent local
        // commit on an outdated base.
        if !self.is_shallow(checkout) {
            return false;
        }
        let oldest = self.commit_time(
            checkout,
            &["--first-parent", "--max-parents=0", "HEAD", "--"],
        );
        let is_newer_than = |time: Option<u64>| time.is_some() && oldest > time;
        if let time @ Some(_) = self.commit_time(checkout, &[pinned, "--"]) {
            return is_newer_than(time);
        }
        if !is_submodule {
            return false;
        }
        // The pinned commit is not in the clone. It cannot be newer than the superproject's commit
        // that last changed the pin, so compare with that commit's date.
        let name = checkout.file_name().unwrap_or_default().to_string_lossy();
        let project = checkout.with_file_name("");
        if is_newer_than(self.commit_time(&project, &["--", &name])) {
            return true;
        }
        // If the superproject is shallow too, its oldest commit appears to add every file, so the
        // date of the pin may be unknown. In that case, assume that the submodule is ahead if it
        // contains its remote's default branch.
        let is_undated = self.is_shallow(&project)
            && self
                .commit_time(&project, &["--min-parents=1", "--", &name])
                .is_none();
        let at_default = [
            "merge-base",
            "--is-ancestor",
            "refs/remotes/origin/HEAD",
            "HEAD",
        ];
        is_undated && self.run(checkout, &at_default).is_ok()
    }

    fn is_shallow(&self, dir: &Path) -> bool {
        self.run(dir, &["rev-parse", "--is-shallow-repository"])
            .is_ok_and(|answer| answer.starts_with(b"true"))
    }

    /// Returns when the first commit that `git log` shows for `args` was made, in seconds since 1970.
    fn commit_time(&self, dir: &Path, args: &[&str]) -> Option<u64> {
        let log = [
            "--literal-pathspecs",
            "log",
            "-1",
            "--no-show-signature",
            "--format=%ct",
        ];
        let line = self.run(dir, &[&log, args].concat()).ok()?;
        str::from_utf8(line.trim_ascii_end()).ok()?.parse().ok()
    }

    /// Returns the top directory of the working tree that contains `dir`.
    fn top_level(&self, dir: &Path) -> Result<PathBuf, GitError> {
        let line = self.run(dir, &["rev-parse", "--show-toplevel"])?;
        let path = dir.join(flotilla_os::os_string(line.trim_suffix(b"\n")));
        Ok(path.real_path().unwrap_or(path))
    }

    /// Runs git in a directory and returns its stdout.
    fn run(&self, dir: &Path, args: &[&str]) -> Result<Vec<u8>, GitError> {
        self.run_with_limit(dir, args, MAX_LIST)
    }

    /// Like [`Self::run`], but fails if git prints more than `max_output` bytes.
    fn run_with_limit(
        &self,
        dir: &Path,
        args: &[&str],
        max_output: usize,
    ) -> Result<Vec<u8>, GitError> {
        stdout_of(self.output(dir, args, max_output)?)
    }

    fn location(&self, dir: &Path) -> Option<GitLocation> {
        GitLocation::from_variables(dir, |name| self.request.environment.variable(name))
    }

    /// Runs git to its end, whatever its exit code.
    fn output(&self, dir: &Path, args: &[&str], max_output: usize) -> Result<ListOutput, GitError> {
        let environment = &self.request.environment;
        // Disallow all protocols, or a partial clone would block on the network to fetch missing
        // objects.
        let env = BTreeMap::from([("GIT_ALLOW_PROTOCOL".into(), String::new())]);
        let GitCommand { argv, unset_env } =
            GitCommand::new(dir, self.location(dir), READ_ONLY.iter().chain(args));
        let command = ListCommand {
            argv,
            dir: None,
            env,
            unset_env,
            timeout: self.timeout,
            max_output,
        };
        let runner = command_runner(self.request, environment.variables.to_vec());
        let output = runner.run(&command).map_err(GitError::Start)?;
        if output.too_long {
            return Err(GitError::TooLong);
        }
        if output.timed_out {
            return Err(GitError::TimedOut);
        }
        Ok(output)
    }
}

/// Returns what a successful command has printed.
fn stdout_of(output: ListOutput) -> Result<Vec<u8>, GitError> {
    if output.exit.success() {
        return Ok(output.stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let first = stderr
        .lines()
        .next()
        .unwrap_or("it failed without a message");
    Err(GitError::Failed(first.trim_start_matches("fatal: ").into()))
}

/// Returns the paths in a list of NUL-terminated names.
fn paths<'a>(dir: &'a Path, names: &'a [u8]) -> impl Iterator<Item = PathBuf> + 'a {
    // The name of a directory ends in a slash.
    records(names).map(|name| dir.join(flotilla_os::os_string(name.trim_suffix(b"/"))))
}

/// Returns the commit and the path of an `ls-tree` entry, if it is a repository.
fn parse_gitlink(entry: &str) -> Option<(&str, &str)> {
    entry.strip_prefix("160000 commit ")?.split_once('\t')
}
