//! `--fetch`: checks out the commit of test262 that the settings pin.
//!
//! The checkout is never forced, so git itself protects uncommitted changes. This module also
//! protects local commits, and recovers from an interrupted checkout. For recovery, a *journal*
//! file in `.git` contains the hashes of the target commit and of the previous one, if any, while
//! git updates the working tree. It is empty otherwise, and is also the lock that serializes
//! fetches.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use flotilla_messages::ExitCode;
use flotilla_os::files::remove_if_present;
use flotilla_os::git::{GitCommand, GitLocation, records};
use flotilla_os::{FileLock, is_repository, os_string};
use flotilla_report::is_protected;
use flotilla_suites::{CommitHash, TEST262_REPOSITORY, destination, is_empty_dir, submodules};

use super::GitClient;
use super::pins::{FETCH_JOURNAL, NULL_COMMIT, checked_out_commit, pinned_test262};
use crate::request::RunRequest;

/// The git ref that points to the last fetched commit, so that this commit is not mistaken for a
/// local one.
const FETCHED_REF: &str = "refs/flotilla/fetched";
/// The size in bytes of which every file system's blocks are a multiple.
const MIN_BLOCK_SIZE: usize = 512;
/// Settings that keep git from starting a process which would outlive the fetch, and from running
/// the user's global hooks, whose failure would leave a complete checkout marked as unfinished.
const SETTINGS: [&str; 4] = [
    "core.hooksPath=/dev/null",
    "gc.auto=0",
    "maintenance.auto=false",
    "core.fsmonitor=false",
];

/// Why `--fetch` has failed. Paths are relative to the root.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The settings pin no commit.
    #[error(
        "--fetch needs the keys `test262` and `test262-commit` in runner.toml, and no --test262"
    )]
    NoPin,
    /// `--fetch` must not modify this directory. The string is the reason.
    #[error("{} {}, so it was left alone", .0.display(), .1)]
    Refused(PathBuf, &'static str),
    /// The checked-out commit is on no branch, and was not fetched.
    #[error(
        "{dir} has commits that are on no branch\nhelp: keep them with `git -C {dir} branch NAME`",
        dir = .0.display()
    )]
    LocalCommits(PathBuf),
    /// This git command has failed, and has printed why.
    #[error("`git {0}` failed")]
    Git(String),
    /// Git cannot be started.
    #[error("cannot run git: {0}")]
    Start(#[source] io::Error),
    /// The directory cannot be written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl FetchError {
    /// Returns the exit code.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::NoPin | Self::Refused(..) => ExitCode::Usage,
            Self::LocalCommits(_) | Self::Git(_) | Self::Start(_) | Self::Io(_) => ExitCode::Broken,
        }
    }
}

/// Checks out the pinned commit of test262, unless it is checked out already.
///
/// # Errors
/// [`FetchError`]
pub fn fetch_test262(request: &RunRequest) -> Result<(), FetchError> {
    let (dir, commit) = pinned_test262(request).ok_or(FetchError::NoPin)?;
    let journal = dir.join(".git").join(FETCH_JOURNAL);
    let is_done = || checked_out_commit(&dir, request).as_deref() == Some(commit.as_str());
    if is_done() {
        return Ok(());
    }
    let shown = dir.trim_prefix(&request.test_target.root).to_owned();
    if let Some(why) = why_untouchable(&destination(&dir), request) {
        return Err(FetchError::Refused(shown, why));
    }
    fs::create_dir_all(dir.join(".git"))?;
    let lock = FileLock::acquire(
        File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(&journal)?,
    )?;
    // Another run may have fetched the commit while this one waited for the lock.
    if is_done() {
        return Ok(());
    }
    notice!(
        "runner: fetching test262 {:.10} into {}",
        commit.as_str(),
        shown.display()
    );
    LockedCheckout {
        dir: &dir,
        shown,
        lock,
        object_format: commit.object_format(),
    }
    .move_to(commit)
}

/// Returns the commit that is checked out in `dir`, if `--fetch` could manage that directory.
pub fn pinnable_commit(dir: &Path, request: &RunRequest) -> Option<CommitHash> {
    let commit = checked_out_commit(dir, request)?;
    if commit == NULL_COMMIT || why_untouchable(&destination(dir), request).is_some() {
        return None;
    }
    commit.try_into().ok()
}

/// Returns the reason why `--fetch` must not modify `dir`, if there is one. `dir` must be
/// canonical.
fn why_untouchable(dir: &Path, request: &RunRequest) -> Option<&'static str> {
    let root = &request.test_target.root;
    if dir == root
        || !dir
            .strip_prefix(root)
            .is_ok_and(|inside| !is_protected(inside))
    {
        return Some("is not a directory inside the project");
    }
    let is_around = |path: &Path| dir.starts_with(path) && !root.starts_with(path);
    if submodules(root)
        .iter()
        .any(|submodule| is_around(&submodule.path))
        || matches!(GitClient::new(request).pinned_commit(dir), Ok(Some(_)))
    {
        return Some("belongs to a submodule");
    }
    // A `.git` that is a file or a link refers to a repository that is shared with another
    // checkout.
    let has_own_repository = dir
        .join(".git")
        .symlink_metadata()
        .is_ok_and(|git| git.is_dir());
    let is_unused = is_empty_dir(dir) && !is_repository(dir);
    (!has_own_repository && !is_unused).then_some("has files, but no repository of its own")
}

/// A checkout that no other fetch is changing.
struct LockedCheckout<'a> {
    dir: &'a Path,
    /// The directory's name in messages.
    shown: PathBuf,
    /// The lock on the journal.
    lock: FileLock,
    /// The hash function of the pinned commit, which a new repository must use.
    object_format: &'static str,
}

impl LockedCheckout<'_> {
    fn move_to(&self, commit: &CommitHash) -> Result<(), FetchError> {
        let journal = io::read_to_string(self.lock.file())?;
        let mut commits = journal
            .lines()
            .map_while(|line| CommitHash::try_from(line.to_owned()).ok());
        if let Some(interrupted) = commits.next() {
            self.recover(&interrupted, commits.next())?;
        }
        // A journal that is still not empty was only partly written, so its checkout never began.
        self.lock.file().set_len(0)?;
        let is_new = self
            .query(&["rev-list", "-1", "--all"])
            .is_none_or(|any| any.is_empty());
        if is_new {
            // An empty repository may have been created with another hash function.
            if self.object_format == "sha1" && !self.git_file("index").exists() {
                self.query(&["config", "--local", "--unset", "extensions.objectFormat"]);
            }
            self.run(&["init", "--quiet"])?;
            // Some tests depend on their line endings, which Git for Windows converts by default.
            self.run(&["config", "core.autocrlf", "false"])?;
        }
        // An interrupted download may have left the commit without some of its files.
        if self
            .query(&["rev-list", "--quiet", "--objects", "-1", commit.as_str()])
            .is_none()
        {
            self.download(commit, is_new)?;
        }
        if !is_new && self.has_local_commits(commit) {
            return Err(FetchError::LocalCommits(self.shown.clone()));
        }
        // Check for conflicts with local changes before writing the journal. Otherwise the next
        // fetch would treat a rejected checkout as an interrupted one.
        let head = self.query(&["rev-parse", "--verify", "HEAD"]);
        if head.is_some() {
            self.query(&["update-index", "--refresh"]);
            self.run(&[
                "read-tree",
                "--dry-run",
                "-m",
                "-u",
                "HEAD",
                commit.as_str(),
            ])?;
        }
        let journal = [format!("{commit}\n").into_bytes(), head.unwrap_or_default()];
        self.lock.file().write_all(&journal.concat())?;
        self.check_out(commit)?;
        self.finish(commit)
    }

    /// Downloads a commit. The fetch is only shallow in a new or shallow repository, so a full
    /// clone stays full.
    fn download(&self, commit: &CommitHash, is_new: bool) -> Result<(), FetchError> {
        let remote = match self.query(&["remote", "get-url", "origin"]) {
            Some(_) => "origin",
            None => TEST262_REPOSITORY,
        };
        let mut args = vec!["fetch", "--no-tags"];
        if is_new || self.git_file("shallow").exists() {
            // A fetch that was killed leaves this lock file behind.
            remove_if_present(&self.git_file("shallow.lock"))?;
            args.push("--depth=1");
        }
        self.run(&[&args[..], &[remote, commit.as_str()]].concat())
    }

    /// Whether checking out `commit` would leave a local commit unreachable.
    fn has_local_commits(&self, commit: &CommitHash) -> bool {
        let unreachable = self.query(&[
            "rev-list",
            "HEAD",
            "--not",
            "--glob=refs/*",
            commit.as_str(),
        ]);
        // The commits in `.git/shallow` were downloaded, so they are not local even if no ref
        // points to them.
        let downloaded = fs::read_to_string(self.git_file("shallow")).unwrap_or_default();
        String::from_utf8_lossy(&unreachable.unwrap_or_default())
            .lines()
            .any(|commit| !downloaded.contains(commit))
    }

    /// Checks out `commit`, which must already be in the journal.
    fn check_out(&self, commit: &CommitHash) -> Result<(), FetchError> {
        self.run(&[
            "checkout",
            "--quiet",
            "--no-overwrite-ignore",
            "--detach",
            commit.as_str(),
        ])
    }

    /// Marks the checkout of `commit` as complete.
    fn finish(&self, commit: &CommitHash) -> Result<(), FetchError> {
        self.run(&["update-ref", FETCHED_REF, commit.as_str()])?;
        Ok(self.lock.file().set_len(0)?)
    }

    /// Finishes an interrupted move from the `previous` commit to `commit`.
    ///
    /// Git sees the files that the interrupted checkout wrote as local changes, so they are staged
    /// first. Git then accepts the files that match `commit`, and still refuses to overwrite a file
    /// with other changes. No other path is touched: staging an untracked secret would send it to
    /// peers.
    fn recover(&self, commit: &CommitHash, previous: Option<CommitHash>) -> Result<(), FetchError> {
        remove_if_present(&self.git_file("index.lock"))?;
        if self.has_local_commits(commit) {
            return Err(FetchError::LocalCommits(self.shown.clone()));
        }
        let tree =
            |commit: &CommitHash| self.output(&["ls-tree", "-r", "-l", "-z", commit.as_str()]);
        let previous = previous.as_ref().map(tree).transpose()?.unwrap_or_default();
        let unchanged = HashSet::<&[u8]>::from_iter(records(&previous));
        let pinned = tree(commit)?;
        let head = self.query(&["rev-parse", "--verify", "HEAD"]);
        let has_moved = head.as_deref().map(<[u8]>::trim_ascii) == Some(commit.as_str().as_bytes());

        let (mut entries, mut missing, mut present) = (Vec::new(), Vec::new(), Vec::new());
        let changed = records(&pinned).filter(|record| !unchanged.contains(record));
        for blob in changed.filter_map(TreeBlob::parse) {
            let file = self.dir.join(os_string(blob.path));
            if self.is_partial(&file, &blob)? {
                fs::remove_file(&file)?;
            }
            match file.symlink_metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    entries.push(blob.index_entry());
                    missing.push(blob.path);
                }
                // Without an earlier version, any difference is the user's edit, which simply
                // stays.
                Ok(_) if head.is_none() => entries.push(blob.index_entry()),
                Ok(found) if !has_moved && !found.is_dir() => present.push(blob.path),
                Ok(_) | Err(_) => {}
            }
        }
        self.feed(&["update-index", "-z", "--index-info"], &entries)?;
        self.feed(
            &["update-index", "--add", "--replace", "-z", "--stdin"],
            &present,
        )?;
        self.check_out(commit)?;
        self.feed(&["checkout-index", "--index", "-z", "--stdin"], &missing)?;
        self.finish(commit)
    }

    /// Whether git had only begun to write `blob` to `file` when it was killed, or when the disk
    /// filled up.
    fn is_partial(&self, file: &Path, blob: &TreeBlob<'_>) -> Result<bool, FetchError> {
        let is_short = |found: fs::Metadata| found.is_file() && found.len() < blob.size;
        if !file.symlink_metadata().is_ok_and(is_short) {
            return Ok(false);
        }
        let written = fs::read(file)?;
        // A full disk leaves thousands of empty files, so don't start git for those.
        if written.is_empty() {
            return Ok(true);
        }
        // A failed write stops between two blocks, whereas a user deletes the last lines.
        if written.ends_with(b"\n") && !written.len().is_multiple_of(MIN_BLOCK_SIZE) {
            return Ok(false);
        }
        let whole = self.output(&["cat-file", "blob", blob.id])?;
        Ok(whole.starts_with(&written))
    }

    fn git_file(&self, name: &str) -> PathBuf {
        self.dir.join(".git").join(name)
    }

    /// Runs git in the foreground, where it can show its progress and errors, and clean up after
    /// Ctrl-C.
    fn run(&self, args: &[&str]) -> Result<(), FetchError> {
        let mut command = self.command(args);
        // Git inherits the locked journal as its standard input, so the lock is held until git
        // exits, even if this process is killed.
        command
            .stdin(self.lock.file().try_clone()?)
            .stdout(io::stderr());
        check_status(command.status().map_err(FetchError::Start)?, args)
    }

    /// Runs git with these records on its standard input, each followed by a null byte.
    fn feed(&self, args: &[&str], records: &[impl AsRef<[u8]>]) -> Result<(), FetchError> {
        let mut command = self.command(args);
        command.stdin(Stdio::piped()).stdout(io::stderr());
        let mut git = command.spawn().map_err(FetchError::Start)?;
        let input = records.iter().flat_map(|record| [record.as_ref(), b"\0"]);
        let input = Vec::from_iter(input).concat();
        // A write only fails if git has exited, which its status then explains.
        let _ = git.stdin.take().map(|mut pipe| pipe.write_all(&input));
        check_status(git.wait()?, args)
    }

    /// Returns what git prints, or `None` if it fails.
    fn query(&self, args: &[&str]) -> Option<Vec<u8>> {
        let output = self.command(args).stdin(Stdio::null()).output().ok()?;
        output.status.success().then_some(output.stdout)
    }

    /// Returns what git prints, for a query that must succeed.
    fn output(&self, args: &[&str]) -> Result<Vec<u8>, FetchError> {
        self.query(args)
            .ok_or_else(|| FetchError::Git(args.join(" ")))
    }

    fn command(&self, args: &[&str]) -> Command {
        // Specify the repository explicitly. If its `.git` is incomplete, git would otherwise
        // search the parent directories and operate on the project's own repository.
        let location = GitLocation {
            git_dir: self.dir.join(".git"),
            work_tree: self.dir.to_owned(),
        };
        let settings = SETTINGS.iter().flat_map(|setting| ["-c", setting]);
        let git = GitCommand::new(
            self.dir,
            Some(location),
            settings.chain(args.iter().copied()),
        );
        let mut command = Command::new(&git.argv[0]);
        command.args(&git.argv[1..]);
        // Git 3.0 defaults to SHA-256. Unlike `git init --object-format`, this is harmless in old
        // versions.
        command.env("GIT_DEFAULT_HASH", self.object_format);
        for name in git.unset_env {
            command.env_remove(name);
        }
        command
    }
}

/// Turns the failure of the git command with these arguments into an error.
fn check_status(status: ExitStatus, args: &[&str]) -> Result<(), FetchError> {
    if status.success() {
        Ok(())
    } else {
        Err(FetchError::Git(args.join(" ")))
    }
}

/// A file in the output of `git ls-tree -l`.
struct TreeBlob<'a> {
    mode: &'a str,
    id: &'a str,
    size: u64,
    path: &'a [u8],
}

impl<'a> TreeBlob<'a> {
    /// Parses `MODE TYPE ID SIZE`, a tab and the path. Returns `None` for a submodule, which has no
    /// size.
    fn parse(record: &'a [u8]) -> Option<Self> {
        let mut parts = record.splitn(2, |byte| *byte == b'\t');
        let mut fields = str::from_utf8(parts.next()?).ok()?.split_whitespace();
        Some(Self {
            mode: fields.next()?,
            id: fields.nth(1)?,
            size: fields.next()?.parse().ok()?,
            path: parts.next()?,
        })
    }

    /// Returns the file's record for `git update-index --index-info`.
    fn index_entry(&self) -> Vec<u8> {
        [format!("{} {}\t", self.mode, self.id).as_bytes(), self.path].concat()
    }
}
