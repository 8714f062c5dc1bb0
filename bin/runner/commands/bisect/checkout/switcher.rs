//! Moves a working tree and its submodules to a commit, or overlays just the pinned files.

use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use super::super::error::BisectError;
use super::super::git::{GitEntries, GitEntry, GitRepository};
use super::super::pinned::PinnedPaths;
use super::copies::FileCopy;
use super::shelf::{self, FileShelf, ShelfConflictPolicy};
use super::substitute::{SubmoduleConfig, is_substitute};

/// A submodule that cannot be checked out at the commit that its parent records.
#[derive(Debug)]
pub struct MissingSubmodule {
    /// The absolute path of the submodule.
    pub path: PathBuf,
    /// Why it cannot be checked out, and what to do about it.
    pub message: String,
}

/// Moves working trees between commits. Never deletes or overwrites the user's untracked files, but
/// discards changes to tracked files.
#[derive(Default)]
pub struct CommitSwitcher {
    /// The root of the outermost repository.
    top: PathBuf,
    /// The directory in which the bisection was started. It is kept even in commits that lack it.
    start_dir: PathBuf,
    /// The absolute paths of the submodules and files that the user has not checked out. They stay
    /// that way.
    absent: HashSet<PathBuf>,
    /// The original version of each tracked file that has been replaced, by absolute path.
    originals: HashMap<PathBuf, (GitEntry, FileCopy)>,
    /// The submodules that could not be moved since this list was last cleared.
    pub missing: Vec<MissingSubmodule>,
}

impl CommitSwitcher {
    /// Creates a mover for the repository rooted at `top`.
    pub fn new(top: PathBuf, start_dir: PathBuf) -> Self {
        Self {
            top,
            start_dir,
            ..Self::default()
        }
    }

    /// Records a repository's uninitialized submodules and the files that a sparse checkout
    /// excludes.
    pub fn record_absent(&mut self, repository: &GitRepository) -> Result<(), BisectError> {
        for (path, _) in repository.index()?.submodules() {
            if repository.nested(path).is_none() {
                self.absent.insert(repository.top.join(path));
            }
        }
        for path in repository.unwatched()? {
            self.absent.insert(repository.top.join(path));
        }
        Ok(())
    }

    /// Checks out a commit, including its submodules.
    pub fn check_out(
        &mut self,
        repository: &GitRepository,
        commit: &str,
    ) -> Result<(), BisectError> {
        let target = self.check_out_alone(repository, commit)?;
        self.finish(repository, &target, None)?;

        for (path, id) in target.submodules() {
            self.check_out_submodule(repository, commit, path, id)?;
        }
        Ok(())
    }

    /// Moves the submodule at `path` in `commit` to its commit `id`, or records it as missing.
    fn check_out_submodule(
        &mut self,
        parent: &GitRepository,
        commit: &str,
        path: &Path,
        id: &str,
    ) -> Result<(), BisectError> {
        let mut submodule = parent.nested(path);
        if submodule.is_none() {
            let full_path = parent.top.join(path);
            // git creates a directory for every submodule that a sparse checkout does not exclude.
            if self.absent.contains(&full_path) || !full_path.is_dir() {
                return Ok(());
            }
            let declared = SubmoduleConfig::find(parent, commit, path);
            submodule = declared.create_substitute(parent, path, id)?;
            if submodule.is_none() && declared.is_wanted {
                let problem = format!(
                    "was never cloned; let the build run 'git submodule update --init', or skip \
                     it: 'git config submodule.{}.update none'",
                    declared.name
                );
                self.note_missing(full_path, &problem);
            }
        }
        let Some(submodule) = submodule else {
            return Ok(());
        };
        if submodule.resolve_commit(id)?.is_none() {
            // An empty substitute would prevent the build from cloning the submodule.
            if is_substitute(&submodule.top) {
                shelf::remove(&submodule.top)?;
            }
            let problem = format!(
                "lacks its commit {id}; fetch it, or let the build run 'git submodule update'"
            );
            self.note_missing(submodule.top, &problem);
            return Ok(());
        }
        self.check_out(&submodule, id)
    }

    fn note_missing(&mut self, path: PathBuf, problem: &str) {
        let shown = path.trim_prefix(&self.top);
        let message = format!("the submodule {} {problem}", shown.display());
        self.missing.push(MissingSubmodule { path, message });
    }

    /// Replaces the pinned files, including those in submodules, with their versions from `commit`,
    /// and leaves all other files alone. The changes are staged, so that any later checkout reverts
    /// them.
    pub fn overlay(
        &mut self,
        repository: &GitRepository,
        commit: &str,
        pinned: &PinnedPaths,
    ) -> Result<(), BisectError> {
        let current = repository.index()?;
        let source = repository.tree(commit)?;
        let is_overlaid = |path: &Path| {
            let full_path = repository.top.join(path);
            // A submodule that exists in both is overlaid recursively, below.
            let is_shared = current.has_submodule(path) && source.has_submodule(path);
            pinned.touches(&full_path) && !is_shared && !self.absent.contains(&full_path)
        };
        let kept = current.0.iter().filter(|(path, _)| !is_overlaid(path));
        let overlaid = source.0.iter().filter(|(path, _)| is_overlaid(path));
        let mut target = GitEntries::default();
        for (path, entry) in kept.chain(overlaid) {
            target.0.insert(path.clone(), entry.clone());
        }

        let mut changed = repository.changes(false)?;
        // Only the overlaid files are about to be overwritten.
        changed.retain(|path| is_overlaid(path));
        self.prepare(repository, &current, &target, &changed)?;
        stage_and_write(repository, &current, &target, &changed)?;
        self.finish(repository, &target, Some(pinned))?;

        for (path, id) in source.submodules() {
            let Some(submodule) = repository.nested(path) else {
                continue;
            };
            if !pinned.touches(&submodule.top) {
                continue;
            }
            if current.has_submodule(path) {
                self.overlay(&submodule, id, pinned)?;
            } else {
                self.check_out(&submodule, id)?;
            }
        }
        Ok(())
    }

    /// Checks out a commit in a single repository, without touching its submodules or restoring
    /// shelved files. Returns the commit's entries.
    pub fn check_out_alone(
        &mut self,
        repository: &GitRepository,
        commit: &str,
    ) -> Result<GitEntries, BisectError> {
        let target = repository.tree(commit)?;
        let changed = repository.changes(false)?;
        self.prepare(repository, &repository.index()?, &target, &changed)?;
        let dir = if repository.top == self.top {
            self.enter_start_dir()?
        } else {
            &repository.top
        };
        let command = ["checkout", "--quiet", "--force", "--detach", commit, "--"];
        repository.run_in(dir, command)?;
        Ok(target)
    }

    /// Saves whatever git would destroy when moving from the index to `target`. The `changed` files
    /// differ from `HEAD`, so they are not saved as originals.
    fn prepare(
        &mut self,
        repository: &GitRepository,
        current: &GitEntries,
        target: &GitEntries,
        changed: &[PathBuf],
    ) -> Result<(), BisectError> {
        let shelf = FileShelf::of(repository);
        let changed: HashSet<&PathBuf> = changed.iter().collect();
        let mut leaving = HashSet::new();
        for (path, entry) in &current.0 {
            if target.get(path) == Some(entry) {
                continue;
            }
            let full_path = repository.top.join(path);
            if entry.is_submodule() && !target.has_submodule(path) {
                set_aside_submodule(repository, &shelf, path)?;
            }
            if !changed.contains(path)
                && !self.originals.contains_key(&full_path)
                && let Some(copy) = FileCopy::take(&full_path)
            {
                self.originals.insert(full_path, (entry.clone(), copy));
            }
            leaving.insert(path.as_os_str().to_ascii_lowercase());
        }
        for path in target.0.keys() {
            if current.get(path).is_some() {
                continue;
            }
            // On a case-insensitive file system, a file renamed from `a` to `A` would look like an
            // untracked file at the new path, and must not be shelved.
            let is_case_rename = leaving.contains(&path.as_os_str().to_ascii_lowercase());
            if !(is_case_rename && repository.is_true("core.ignoreCase")) {
                shelf.make_room(path, current)?;
            }
        }
        Ok(())
    }

    /// Restores the files saved by [`Self::prepare`] that belong in a tree with these entries. If
    /// `pinned` is given, tracked files outside it stay as the build left them.
    fn finish(
        &self,
        repository: &GitRepository,
        entries: &GitEntries,
        pinned: Option<&PinnedPaths>,
    ) -> Result<(), BisectError> {
        FileShelf::of(repository).restore(entries, ShelfConflictPolicy::Delete)?;
        let mut rewritten = Vec::new();
        for (full_path, (entry, copy)) in &self.originals {
            if let Ok(path) = full_path.strip_prefix(&repository.top)
                && entries.get(path) == Some(entry)
                && pinned.is_none_or(|pinned| pinned.covers(full_path))
                && full_path.is_file()
                && !copy.matches(full_path)
            {
                copy.write_to(full_path)?;
                rewritten.push(path);
            }
        }
        // Refresh the index, because git treats a file whose size has changed as modified until it
        // rereads the file.
        repository.run_in_batches(&["update-index", "--"], &rewritten)?;
        Ok(())
    }

    /// Changes to the directory in which this process was started, recreating it if necessary, and
    /// returns it. A build may have deleted it, as does git before 2.35. Falls back to the
    /// repository root if the commit has a file at that path.
    pub fn enter_start_dir(&self) -> Result<&Path, BisectError> {
        let dir = match flotilla_os::create_dirs(&self.start_dir) {
            Ok(()) => &self.start_dir,
            Err(_) => &self.top,
        };
        std::env::set_current_dir(dir).map_err(BisectError::at("enter", dir))?;
        Ok(dir)
    }
}

/// Shelves a submodule, or deletes it if it is a substitute.
fn set_aside_submodule(
    parent: &GitRepository,
    shelf: &FileShelf<'_>,
    path: &Path,
) -> Result<(), BisectError> {
    let full_path = parent.top.join(path);
    if is_substitute(&full_path) {
        return shelf::remove(&full_path);
    }
    shelf.shelve_submodule(path)
}

/// Changes the index from `current` to `target`, and writes the files that differ as well as the
/// `overwritten` ones.
fn stage_and_write(
    repository: &GitRepository,
    current: &GitEntries,
    target: &GitEntries,
    overwritten: &[PathBuf],
) -> Result<(), BisectError> {
    let unwatched: HashSet<PathBuf> = repository.unwatched()?.into_iter().collect();
    let mut deleted = Vec::new();
    let mut unstaged = Vec::new();
    for (path, entry) in &current.0 {
        if target.get(path).is_some() {
            continue;
        }
        // Only unstage these: `git rm` would edit .gitmodules for a submodule, and rejects files
        // that a sparse checkout excludes.
        if entry.is_submodule() || unwatched.contains(path) {
            let _ = fs::remove_dir(repository.top.join(path));
            unstaged.push(path);
        } else {
            deleted.push(path);
        }
    }
    repository.run_in_batches(&["update-index", "--force-remove", "--"], &unstaged)?;
    repository.run_in_batches(&["rm", "--quiet", "--force", "--"], &deleted)?;

    let mut options: Vec<OsString> = Vec::new();
    let mut written = Vec::new();
    for (path, entry) in &target.0 {
        if current.get(path) != Some(entry) {
            let mut value = OsString::from(format!("{},{},", entry.mode, entry.id));
            value.push(path);
            options.extend(["--cacheinfo".into(), value]);
            written.push(path);
        }
    }
    written.extend(overwritten.iter().filter(|path| target.get(path).is_some()));
    repository.run_in_batches(&["update-index", "--add", "--replace"], &options)?;
    repository.run_in_batches(&["checkout-index", "--force", "--index", "--"], &written)?;
    Ok(())
}
