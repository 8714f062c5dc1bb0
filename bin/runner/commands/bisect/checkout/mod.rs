//! The user's checkout during a bisection: it moves from commit to commit, and is afterwards as it was.
//!
//! `git bisect start` notes the branch of the repository and of each submodule, and what else must be brought back is
//! [parked](parking) on disk. So [`reset`] can restore the checkout even after this process was killed.

mod copies;
mod mover;
mod parking;
mod stand_in;

use std::collections::HashSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use self::copies::FileCopy;
use self::mover::{MissingSubmodule, Mover};
use self::parking::{Occupant, Parking};
use super::error::BisectError;
use super::git::Repository;
use super::pinned::Pinned;

/// The files in a git directory that show an unfinished command, which a checkout would abort.
const UNFINISHED: [(&str, &str); 3] = [
    ("MERGE_HEAD", "merge"),
    ("CHERRY_PICK_HEAD", "cherry-pick"),
    ("REVERT_HEAD", "revert"),
];

/// The file in a git directory in which `git bisect start` notes the branch, or the commit if there is no branch.
const BISECT_START: &str = "BISECT_START";

/// A repository with its submodules.
pub struct Checkout {
    repository: Repository,
    /// The commit that was checked out at the start.
    start: String,
    /// The time of the start. A build has made the untracked files that are younger.
    opened: SystemTime,
    mover: Mover,
    /// The absolute paths of the tracked files whose changes were saved or made by the bisection.
    known_changes: HashSet<PathBuf>,
    /// The untracked tests and settings, by their absolute paths.
    untracked: Vec<(PathBuf, FileCopy)>,
    /// Repositories of tests that are no submodules, such as those that V8's `gclient sync` moves, with their commits.
    others: Vec<(Repository, String)>,
}

impl Checkout {
    /// Checks that no work would be lost in a repository or its submodules. Changes nothing.
    ///
    /// `here` is the current directory.
    pub fn open(repository: Repository, here: PathBuf) -> Result<Self, BisectError> {
        let mut mover = Mover::new(repository.top.clone(), here);
        let all = repository.with_submodules()?;
        for member in &all {
            check_idle(member)?;
        }
        let mut changes = Vec::new();
        for member in &all {
            let prefix = shown(&repository, &member.top);
            for path in member.changes(true)? {
                changes.push(prefix.join(path).display().to_string());
            }
            for path in member.unwatched()? {
                // git hides the changes of such a file, but would discard them.
                if member.top.join(&path).is_file() {
                    let path = prefix.join(&path);
                    let marks = "marked assume-unchanged or skip-worktree";
                    changes.push(format!("{} ({marks})", path.display()));
                }
            }
            mover.leave_out_absent(member)?;
        }
        if !changes.is_empty() {
            return Err(BisectError::Dirty(changes));
        }
        Ok(Self {
            start: repository.text(["rev-parse", "--verify", "HEAD"])?,
            repository,
            opened: SystemTime::now(),
            mover,
            known_changes: HashSet::new(),
            untracked: Vec::new(),
            others: Vec::new(),
        })
    }

    /// Returns the commit that was checked out at the start.
    pub fn start(&self) -> &str {
        &self.start
    }

    /// Returns the top of the working tree.
    pub fn top(&self) -> &Path {
        &self.repository.top
    }

    /// Notes the branch of each repository. If that succeeds, [`Self::restore`] must be called.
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

    /// Returns the directory in which the bisection was started, after making sure that it exists.
    pub fn here(&self) -> Result<&Path, BisectError> {
        self.mover.enter_here()
    }

    /// Returns the absolute paths of the tracked files of the repository and its submodules.
    pub fn tracked_files(&self) -> Result<HashSet<PathBuf>, BisectError> {
        let mut files = HashSet::new();
        for member in self.repository.with_submodules()? {
            files.extend(member.index()?.0.keys().map(|path| member.top.join(path)));
        }
        Ok(files)
    }

    /// Remembers the pinned files that the starting commit does not have, so that a later build cannot change them either.
    pub fn remember_untracked(&mut self, pinned: &Pinned) -> Result<(), BisectError> {
        for path in &pinned.copies {
            if let Some(copy) = FileCopy::take_up_to(path, u64::MAX) {
                self.untracked.push((path.clone(), copy));
            }
        }
        let paths = pinned.paths();
        let members = self.repository.with_submodules()?;
        for path in &paths {
            if let Some(top) = path.ancestors().find(|dir| dir.join(".git").exists())
                && !self.repository.top.starts_with(top)
                && !members.iter().any(|member| member.top == top)
                && !self.others.iter().any(|(other, _)| other.top == top)
                && let Some(other) = self.repository.nested(top)
                && let Some(commit) = other.commit("HEAD")?
            {
                self.others.push((other, commit));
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
                // What is ignored, compiled or new was made by the build, and must follow each commit.
                let modified = file.metadata().and_then(|found| found.modified());
                if modified.is_ok_and(|time| time < self.opened)
                    && let Some(copy) = FileCopy::take(&file)
                    && copy.is_text()
                {
                    self.untracked.push((file, copy));
                }
            }
        }
        Ok(())
    }

    /// Checks out a commit with its submodules, and returns those that it cannot have.
    pub fn switch(&mut self, commit: &str) -> Result<Vec<MissingSubmodule>, BisectError> {
        self.save_changes()?;
        self.mover.check_out(&self.repository, commit)?;
        self.known_changes.clear();
        Ok(std::mem::take(&mut self.mover.missing))
    }

    /// Puts the pinned files of the starting commit in place, until the next [`Self::switch`].
    pub fn pin(&mut self, pinned: &Pinned) -> Result<(), BisectError> {
        self.take(&self.start.clone(), pinned)
    }

    /// Puts some files of a commit in place, until the next [`Self::switch`].
    pub fn take(&mut self, commit: &str, files: &Pinned) -> Result<(), BisectError> {
        self.save_changes()?;
        self.mover.overlay(&self.repository, commit, files)?;
        self.mover.missing.clear();
        self.put_back_untracked()?;
        for member in self.repository.with_submodules()? {
            for path in member.changes(false)? {
                self.known_changes.insert(member.top.join(path));
            }
        }
        self.mover.enter_here()?;
        Ok(())
    }

    /// Undoes what a build has done to the files of [`Self::remember_untracked`].
    fn put_back_untracked(&self) -> Result<(), BisectError> {
        for (other, commit) in &self.others {
            if other.commit("HEAD")?.is_some_and(|head| head != *commit) {
                other.run(["checkout", "--quiet", "--detach", commit, "--"])?;
            }
        }
        for (file, copy) in &self.untracked {
            if copy.matches(file) {
                continue;
            }
            // The change may also be an edit of the user.
            if file.is_file() {
                let command = ["hash-object", "-w", "--no-filters", "--"].map(OsStr::new);
                let id = self
                    .repository
                    .text(command.into_iter().chain([file.as_os_str()]))?;
                let file = shown(&self.repository, file).display();
                notice!("  A change of {file} is undone; 'git show {id}' has it.");
            }
            copy.put(file)?;
        }
        Ok(())
    }

    /// Saves the changes of tracked files that are about to be discarded. Most likely a build has made them, but the user may
    /// have edited a file meanwhile.
    fn save_changes(&mut self) -> Result<(), BisectError> {
        for member in self.repository.with_submodules()? {
            let mut news = Vec::new();
            for path in member.changes(false)? {
                let place = member.top.join(path);
                // A deleted file has nothing to save.
                if parking::exists(&place) && self.known_changes.insert(place.clone()) {
                    news.push(place);
                }
            }
            if let Some(first) = news.first() {
                stash(&member, shown(&self.repository, first), news.len());
            }
        }
        Ok(())
    }

    /// Goes back to where the bisection began. Returns whether another commit was checked out.
    pub fn restore(&mut self) -> Result<bool, BisectError> {
        let has_moved = self.repository.commit("HEAD")?.as_ref() != Some(&self.start);
        let missing = self.switch(&self.start.clone())?;
        if let Some(submodule) = missing.first() {
            return Err(BisectError::Submodule(submodule.to_string()));
        }
        self.put_back_untracked()?;
        for member in self.repository.with_submodules()? {
            // What is still parked has no place in the starting commit, so a build has made it.
            Parking::of(&member).discard()?;
            member.run(["bisect", "reset"])?;
        }
        Ok(has_moved)
    }
}

/// Restores a checkout after `runner bisect` was killed, also if `git bisect reset` has done a part of that. Returns whether
/// there was anything to do.
///
/// The user may have worked in it since. So only a repository that is still being bisected is moved, and nothing is
/// deleted to make room for a parked file.
pub fn reset(repository: &Repository) -> Result<bool, BisectError> {
    let parking = Parking::of(repository);
    let mut has_worked = parking.is_in_use();
    if let Some(start) = bisection_start(repository)? {
        has_worked = true;
        let changes = repository.changes(false)?;
        if let Some(first) = changes.first() {
            stash(repository, first, changes.len());
        }
        let mut mover = Mover::new(repository.top.clone(), repository.top.clone());
        mover.check_out_alone(repository, &start)?;
        repository.run(["bisect", "reset"])?;
    }
    let index = repository.index()?;
    parking.bring_back(&index, Occupant::Keep)?;
    for (path, _) in index.submodules() {
        if let Some(submodule) = repository.nested(path) {
            has_worked |= reset(&submodule)?;
        }
    }
    if parking.is_in_use() {
        return Err(BisectError::StillParked(parking.dir().to_owned()));
    }
    parking.discard()?;
    Ok(has_worked)
}

/// Fails if a bisection or another command of git is unfinished in a repository.
fn check_idle(repository: &Repository) -> Result<(), BisectError> {
    let git_dir = &repository.git_dir;
    if git_dir.join(BISECT_START).exists() || Parking::of(repository).is_in_use() {
        return Err(BisectError::InProgress(repository.top.clone()));
    }
    for (file, command) in UNFINISHED {
        if git_dir.join(file).exists() {
            return Err(BisectError::Unfinished(command));
        }
    }
    Ok(())
}

/// Returns the commit at which the bisection of a repository began, if one is in progress.
fn bisection_start(repository: &Repository) -> Result<Option<String>, BisectError> {
    let Ok(noted) = flotilla_os::read(&repository.git_dir.join(BISECT_START)) else {
        return Ok(None);
    };
    let noted = String::from_utf8_lossy(noted.trim_ascii_end());
    // A tag may have the name of the branch.
    match repository.commit(&format!("refs/heads/{noted}"))? {
        Some(commit) => Ok(Some(commit)),
        None => repository.commit(&noted),
    }
}

/// Saves the changes of a repository as a stash that is on no list, and tells the user of it. `first` is one of `count`
/// changed files.
fn stash(repository: &Repository, first: &Path, count: usize) {
    let files = match count {
        1 => first.display().to_string(),
        _ => format!("{} and {} more", first.display(), count - 1),
    };
    match repository.text(["stash", "create"]) {
        Ok(id) if id.is_empty() => {}
        Ok(id) => notice!("  Changes of {files} will be undone; 'git stash apply {id}' has them."),
        Err(error) => notice!("runner: warning: cannot save the changes of {files}: {error}"),
    }
}

/// Returns a path as the user knows it: relative to the top of the repository.
fn shown<'a>(repository: &Repository, path: &'a Path) -> &'a Path {
    path.strip_prefix(&repository.top).unwrap_or(path)
}
