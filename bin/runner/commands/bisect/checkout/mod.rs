//! Manages the user's checkout during a bisection: moves it from commit to commit, and restores it
//! afterwards.
//!
//! `git bisect start` records the branch of the repository and of each submodule, and anything else
//! that must be restored is [shelved](shelf) on disk. This lets [`reset`] restore the checkout even
//! after this process has been killed.

mod copies;
mod shelf;
mod substitute;
mod switcher;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flotilla_messages::wording::short_list;

use self::copies::FileCopy;
use self::shelf::{FileShelf, ShelfConflictPolicy, is_directory};
use self::switcher::{CommitSwitcher, MissingSubmodule};
use super::error::BisectError;
use super::git::{GitEntry, GitRepository};
use super::pinned::PinnedPaths;

/// The files in a git directory that indicate an operation in progress, which a checkout would
/// abort.
const UNFINISHED: [(&str, &str); 3] = [
    ("MERGE_HEAD", "merge"),
    ("CHERRY_PICK_HEAD", "cherry-pick"),
    ("REVERT_HEAD", "revert"),
];

/// The file in a git directory where `git bisect start` records the branch, or the commit if HEAD
/// is detached.
const BISECT_START: &str = "BISECT_START";

/// A repository with its submodules.
pub struct BisectCheckout {
    repository: GitRepository,
    /// The commit that was checked out at the start.
    start: String,
    /// When the bisection started. Untracked files newer than this were created by a build.
    opened_at: SystemTime,
    mover: CommitSwitcher,
    /// The tracked files whose changes were saved or made by the bisection, by absolute path, with
    /// their modification times at that point. A different time reveals a further change.
    known_changes: HashMap<PathBuf, Option<SystemTime>>,
    /// Copies of the untracked tests and settings, by absolute path.
    untracked: Vec<(PathBuf, FileCopy)>,
    /// Nested test repositories that are not submodules, such as those managed by V8's `gclient
    /// sync`, with their original commits.
    nested_repositories: Vec<(GitRepository, String)>,
}

impl BisectCheckout {
    /// Checks that no work would be lost in a repository or its submodules. Changes nothing.
    ///
    /// `start_dir` is the current directory.
    pub fn open(repository: GitRepository, start_dir: PathBuf) -> Result<Self, BisectError> {
        let mut mover = CommitSwitcher::new(repository.top.clone(), start_dir);
        let all = repository.with_submodules()?;
        for member in &all {
            check_idle(member)?;
        }
        let mut changes = Vec::new();
        for member in &all {
            let prefix = shown(&repository, &member.top);
            for path in member.changes(true)? {
                let mut change = prefix.join(&path).display().to_string();
                if flotilla_os::is_repository(&member.top.join(path)) {
                    change += " (a submodule, which git does not stash: run `git submodule update --checkout --recursive`)";
                }
                changes.push(change);
            }
            for path in member.unwatched()? {
                // git hides changes to such a file, but would still discard them.
                if member.top.join(&path).is_file() {
                    let path = prefix.join(&path);
                    let marks = "marked assume-unchanged or skip-worktree";
                    changes.push(format!("{} ({marks})", path.display()));
                }
            }
            mover.record_absent(member)?;
        }
        if !changes.is_empty() {
            return Err(BisectError::Dirty(changes));
        }
        Ok(Self {
            start: repository.run_for_text(["rev-parse", "--verify", "HEAD"])?,
            repository,
            opened_at: SystemTime::now(),
            mover,
            known_changes: HashMap::new(),
            untracked: Vec::new(),
            nested_repositories: Vec::new(),
        })
    }

    /// Returns the commit that was checked out at the start.
    pub fn start_commit(&self) -> &str {
        &self.start
    }

    /// Returns the root of the working tree.
    pub fn top(&self) -> &Path {
        &self.repository.top
    }

    /// Records the branch of each repository. If this succeeds, [`Self::restore`] must be called.
    pub fn begin(&self) -> Result<(), BisectError> {
        let members = self.repository.with_submodules()?;
        for (index, member) in members.iter().enumerate() {
            if let Err(error) = member.run(["bisect", "start"]) {
                for begun in &members[..index] {
                    begun.run(["bisect", "reset"])?;
                }
                return Err(error);
            }
        }
        Ok(())
    }

    /// Recreates and enters the directory in which the bisection was started, or the repository's
    /// root if that fails. Returns the directory that it entered.
    pub fn enter_start_dir(&self) -> Result<&Path, BisectError> {
        self.mover.enter_start_dir()
    }

    /// Returns the absolute paths of the tracked files of the repository and its submodules.
    pub fn tracked_files(&self) -> Result<HashSet<PathBuf>, BisectError> {
        let mut files = HashSet::new();
        for member in self.repository.with_submodules()? {
            files.extend(member.index()?.0.keys().map(|path| member.top.join(path)));
        }
        Ok(files)
    }

    /// Saves the pinned files that are not tracked in the starting commit, and the commits of
    /// nested test repositories, so that changes by later builds can be reverted.
    pub fn remember_untracked(&mut self, pinned: &PinnedPaths) -> Result<(), BisectError> {
        for path in &pinned.copies {
            if let Some(copy) = FileCopy::take_up_to(path, u64::MAX) {
                self.untracked.push((path.clone(), copy));
            }
        }
        let paths = pinned.paths();
        let members = self.repository.with_submodules()?;
        for path in &paths {
            if let Some(top) = flotilla_os::repository_of(path)
                && !self.repository.top.starts_with(top)
                && !members.iter().any(|member| member.top == top)
                && !self
                    .nested_repositories
                    .iter()
                    .any(|(other, _)| other.top == top)
                && let Some(other) = self.repository.nested(top)
                && let Some(commit) = other.resolve_commit("HEAD")?
            {
                self.nested_repositories.push((other, commit));
            }
        }
        for member in &members {
            let files: Vec<&Path> = paths
                .iter()
                .filter(|path| path.is_file())
                .filter_map(|path| path.strip_prefix(&member.top).ok())
                .collect();
            for file in member.untracked(&files)? {
                let file = member.top.join(file);
                // Skip files that are ignored, binary or new: they are build outputs, which must
                // change with each commit.
                let modified = file.metadata().and_then(|found| found.modified());
                if modified.is_ok_and(|time| time < self.opened_at)
                    && let Some(copy) = FileCopy::take(&file)
                    && copy.is_text()
                {
                    self.untracked.push((file, copy));
                }
            }
        }
        Ok(())
    }

    /// Checks out a commit and its submodules. Returns the submodules that could not be checked
    /// out.
    pub fn switch(&mut self, commit: &str) -> Result<Vec<MissingSubmodule>, BisectError> {
        self.save_changes()?;
        self.mover.check_out(&self.repository, commit)?;
        self.known_changes.clear();
        Ok(std::mem::take(&mut self.mover.missing))
    }

    /// Overlays the pinned files from the starting commit, until the next [`Self::switch`].
    pub fn pin(&mut self, pinned: &PinnedPaths) -> Result<(), BisectError> {
        self.overlay(&self.start.clone(), pinned)
    }

    /// Overlays `files` from `commit`, until the next [`Self::switch`].
    pub fn overlay(&mut self, commit: &str, files: &PinnedPaths) -> Result<(), BisectError> {
        self.save_changes()?;
        self.mover.overlay(&self.repository, commit, files)?;
        self.mover.missing.clear();
        self.put_back_untracked()?;
        for member in self.repository.with_submodules()? {
            self.known_changes.extend(changed_files(&member)?);
        }
        self.mover.enter_start_dir()?;
        Ok(())
    }

    /// Restores the files and nested repositories recorded by [`Self::remember_untracked`].
    fn put_back_untracked(&self) -> Result<(), BisectError> {
        for (other, commit) in &self.nested_repositories {
            if other
                .resolve_commit("HEAD")?
                .is_some_and(|head| head != *commit)
            {
                other.run(["checkout", "--quiet", "--detach", commit, "--"])?;
            }
        }
        for (file, copy) in &self.untracked {
            if copy.matches(file) {
                continue;
            }
            // The user may have made this change.
            save_path(&self.repository, file)?;
            copy.write_to(file)?;
        }
        Ok(())
    }

    /// Saves changes to tracked files before they are discarded. They most likely come from a
    /// build, but the user may have edited a file in the meantime.
    fn save_changes(&mut self) -> Result<(), BisectError> {
        for member in self.repository.with_submodules()? {
            let changed = changed_files(&member)?;
            let mut unsaved = Vec::new();
            for (path, time) in &changed {
                if self.known_changes.get(path) != Some(time) {
                    unsaved.push(path.clone());
                }
            }
            stash(&self.repository, &member, &unsaved)?;
            self.known_changes.extend(changed);
        }
        Ok(())
    }

    /// Restores the original checkout. Returns whether a different commit had been checked out.
    pub fn restore(&mut self) -> Result<bool, BisectError> {
        let has_moved = self.repository.resolve_commit("HEAD")?.as_ref() != Some(&self.start);
        let missing = self.switch(&self.start.clone())?;
        if let Some(submodule) = missing.first() {
            return Err(BisectError::Submodule(submodule.message.clone()));
        }
        self.put_back_untracked()?;
        for member in self.repository.with_submodules()? {
            // Anything still shelved does not belong in the starting commit, so it came from a
            // build.
            FileShelf::of(&member).discard()?;
            member.run(["bisect", "reset"])?;
        }
        Ok(has_moved)
    }
}

/// Restores a checkout after `runner bisect` was killed, even if `git bisect reset` has already
/// done part of the work. Returns whether there was anything to do.
///
/// The user may have worked in the checkout since then, so this only moves repositories that are
/// still being bisected, and never deletes a file to make room for a shelved one.
pub fn reset(repository: &GitRepository) -> Result<bool, BisectError> {
    let shelf = FileShelf::of(repository);
    let mut did_work = shelf.is_in_use();
    if let Some(start) = bisection_start(repository)? {
        did_work = true;
        let changed = changed_files(repository)?;
        let paths: Vec<PathBuf> = changed.into_iter().map(|(path, _)| path).collect();
        stash(repository, repository, &paths)?;
        let mut mover = CommitSwitcher::new(repository.top.clone(), repository.top.clone());
        mover.check_out_alone(repository, &start)?;
        repository.run(["bisect", "reset"])?;
    }
    let index = repository.index()?;
    shelf.restore(&index, ShelfConflictPolicy::Keep)?;
    for (path, _) in index.submodules() {
        if let Some(submodule) = repository.nested(path) {
            did_work |= reset(&submodule)?;
        }
    }
    if shelf.is_in_use() {
        return Err(BisectError::StillShelved(shelf.dir().to_owned()));
    }
    shelf.discard()?;
    Ok(did_work)
}

/// Fails if a bisection or another git operation is in progress in a repository.
fn check_idle(repository: &GitRepository) -> Result<(), BisectError> {
    let git_dir = &repository.git_dir;
    if git_dir.join(BISECT_START).exists() || FileShelf::of(repository).is_in_use() {
        return Err(BisectError::InProgress(repository.top.clone()));
    }
    for (file, command) in UNFINISHED {
        if git_dir.join(file).exists() {
            return Err(BisectError::Unfinished(command));
        }
    }
    Ok(())
}

/// Returns the commit at which a repository's bisection started, if one is in progress.
fn bisection_start(repository: &GitRepository) -> Result<Option<String>, BisectError> {
    let Ok(noted) = flotilla_os::read(&repository.git_dir.join(BISECT_START)) else {
        return Ok(None);
    };
    let noted = String::from_utf8_lossy(noted.trim_ascii_end());
    // Try the branch first, since a tag may have the same name.
    match repository.resolve_commit(&format!("refs/heads/{noted}"))? {
        Some(commit) => Ok(Some(commit)),
        None => repository.resolve_commit(&noted),
    }
}

/// Returns the absolute path and modification time of each changed tracked file. A deleted file has
/// no time, but may still have staged content.
fn changed_files(
    repository: &GitRepository,
) -> Result<Vec<(PathBuf, Option<SystemTime>)>, BisectError> {
    let mut files = Vec::new();
    for path in repository.changes(false)? {
        let path = repository.top.join(path);
        let time = path.symlink_metadata().and_then(|found| found.modified());
        files.push((path, time.ok()));
    }
    Ok(files)
}

/// Saves the changes in `member`, which is `repository` or one of its submodules, as a dangling
/// stash commit, and tells the user its id. Does nothing if `changed` is empty.
fn stash(
    repository: &GitRepository,
    member: &GitRepository,
    changed: &[PathBuf],
) -> Result<(), BisectError> {
    if changed.is_empty() {
        return Ok(());
    }
    let files = short_list(
        changed.iter().map(|path| shown(repository, path).display()),
        1,
    );
    // A stash omits a directory that has replaced a file, and a file that has replaced a directory.
    let mut unsaved = BTreeSet::new();
    for path in changed {
        let parents = path.ancestors().skip(1);
        let inner_parents = parents.take_while(|parent| *parent != member.top);
        unsaved.extend(inner_parents.filter(|parent| !is_directory(parent)));
        if is_directory(path) {
            unsaved.insert(path);
        }
    }
    match member.run_for_text(["stash", "create"]) {
        Ok(id) if id.is_empty() => {}
        Ok(id) => {
            let command = format!("git stash apply --index {id}");
            notice!("  Changes to {files} will be undone; '{command}' restores them.");
        }
        // git can't stash some states, such as a conflict.
        Err(error) => {
            notice!("  Cannot stash the changes to {files}: {error}");
            for (path, GitEntry { id, .. }) in member.index()?.0 {
                let path = member.top.join(path);
                if changed.contains(&path) {
                    let name = shown(repository, &path).display();
                    notice!("  See 'git show {id}' for the staged version of {name}.");
                }
            }
            unsaved.extend(changed.iter().map(PathBuf::as_path));
        }
    }
    for path in unsaved {
        save_path(repository, path)?;
    }
    Ok(())
}

/// Saves a file that is about to be reverted, or each file in a directory, as a git object, and
/// tells the user its id. For a symbolic link, tells the user its target.
fn save_path(repository: &GitRepository, path: &Path) -> Result<(), BisectError> {
    let name = shown(repository, path).display();
    if let Ok(target) = path.read_link() {
        notice!("  Reverted {name}, which linked to {}.", target.display());
    } else if path.is_file() {
        let command = ["hash-object", "-w", "--no-filters", "--"].map(OsStr::new);
        let id = repository.run_for_text(command.into_iter().chain([path.as_os_str()]))?;
        notice!("  Reverted {name}; see 'git show {id}' for the change.");
    } else if path.is_dir() {
        for child in shelf::names(path)? {
            save_path(repository, &path.join(child))?;
        }
    }
    Ok(())
}

/// Returns a path for display, relative to the repository root.
fn shown<'a>(repository: &GitRepository, path: &'a Path) -> &'a Path {
    path.trim_prefix(&repository.top)
}
