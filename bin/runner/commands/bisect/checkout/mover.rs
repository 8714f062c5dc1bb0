//! Moves a working tree and its submodules to a commit, or only its pinned files.

use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use super::super::error::BisectError;
use super::super::git::{Entries, Entry, Repository};
use super::super::pinned::Pinned;
use super::copies::FileCopy;
use super::parking::{self, Occupant, Parking};
use super::stand_in::{Declared, is_stand_in};

/// A submodule that cannot be given the commit that its parent names.
#[derive(Debug)]
pub struct MissingSubmodule {
    /// The absolute path of the submodule.
    pub path: PathBuf,
    /// The path of the submodule as the user knows it.
    shown: PathBuf,
    cause: Cause,
}

#[derive(Debug)]
enum Cause {
    /// The repository of the submodule lacks the commit with this id.
    NoCommit(String),
    /// There is no repository of the submodule with this name.
    NoRepository(String),
}

impl fmt::Display for MissingSubmodule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.shown.display();
        match &self.cause {
            Cause::NoCommit(id) => write!(
                f,
                "the submodule {path} lacks its commit {id}; fetch it, or let the build run 'git submodule update'"
            ),
            Cause::NoRepository(name) => write!(
                f,
                "the submodule {path} was never cloned; let the build run 'git submodule update --init', or do without \
                 it: 'git config submodule.{name}.update none'"
            ),
        }
    }
}

/// Moves working trees. It never deletes or overwrites an untracked file of the user, but discards changes of tracked ones.
pub struct Mover {
    /// The top of the outermost repository.
    top: PathBuf,
    /// The directory in which the bisection was started. It is kept in commits that lack it.
    here: PathBuf,
    /// The absolute paths of the submodules and files that the user has not checked out. They stay that way.
    left_out: HashSet<PathBuf>,
    /// The first version that was replaced of each tracked file, by its absolute path.
    originals: HashMap<PathBuf, (Entry, FileCopy)>,
    /// The submodules that could not be moved since this was last emptied.
    pub missing: Vec<MissingSubmodule>,
}

impl Mover {
    /// Creates the mover of the repository with this top.
    pub fn new(top: PathBuf, here: PathBuf) -> Self {
        Self {
            top,
            here,
            left_out: HashSet::new(),
            originals: HashMap::new(),
            missing: Vec::new(),
        }
    }

    /// Notes the submodules that are not initialized in a repository, and the files that a sparse checkout leaves out.
    pub fn leave_out_absent(&mut self, repository: &Repository) -> Result<(), BisectError> {
        for (path, _) in repository.index()?.submodules() {
            if repository.nested(path).is_none() {
                self.left_out.insert(repository.top.join(path));
            }
        }
        for path in repository.unwatched()? {
            self.left_out.insert(repository.top.join(path));
        }
        Ok(())
    }

    /// Checks out a commit, and in each submodule the commit that it names.
    pub fn check_out(&mut self, repository: &Repository, commit: &str) -> Result<(), BisectError> {
        let target = self.check_out_alone(repository, commit)?;
        self.finish(repository, &target, None)?;

        for (path, id) in target.submodules() {
            self.check_out_submodule(repository, commit, path, id)?;
        }
        Ok(())
    }

    /// Moves the submodule that `commit` has at `path` to its commit `id`, or notes that it is missing.
    fn check_out_submodule(
        &mut self,
        parent: &Repository,
        commit: &str,
        path: &Path,
        id: &str,
    ) -> Result<(), BisectError> {
        let mut submodule = parent.nested(path);
        if submodule.is_none() {
            let place = parent.top.join(path);
            // git makes a directory for each submodule that a sparse checkout does not leave out.
            if self.left_out.contains(&place) || !place.is_dir() {
                return Ok(());
            }
            let declared = Declared::find(parent, commit, path);
            submodule = declared.create_stand_in(parent, path, id)?;
            if submodule.is_none() && declared.is_wanted {
                self.note_missing(place, Cause::NoRepository(declared.name));
            }
        }
        let Some(submodule) = submodule else {
            return Ok(());
        };
        if submodule.commit(id)?.is_none() {
            // An empty stand-in would keep the build from cloning the submodule.
            if is_stand_in(&submodule.top) {
                parking::remove(&submodule.top)?;
            }
            self.note_missing(submodule.top, Cause::NoCommit(id.to_owned()));
            return Ok(());
        }
        self.check_out(&submodule, id)
    }

    fn note_missing(&mut self, path: PathBuf, cause: Cause) {
        let shown = path.strip_prefix(&self.top).unwrap_or(&path).to_owned();
        self.missing.push(MissingSubmodule { path, shown, cause });
    }

    /// Makes the pinned files those of a commit, also in submodules, and leaves all others as they are. The changes are
    /// staged, so that any later checkout undoes them.
    pub fn overlay(
        &mut self,
        repository: &Repository,
        commit: &str,
        pinned: &Pinned,
    ) -> Result<(), BisectError> {
        let current = repository.index()?;
        let source = repository.tree(commit)?;
        let is_taken = |path: &Path| {
            let place = repository.top.join(path);
            // A submodule that both have is overlaid by itself, below.
            let is_shared = current.has_submodule(path) && source.has_submodule(path);
            pinned.touches(&place) && !is_shared && !self.left_out.contains(&place)
        };
        let kept = current.0.iter().filter(|(path, _)| !is_taken(path));
        let taken = source.0.iter().filter(|(path, _)| is_taken(path));
        let mut target = Entries::default();
        for (path, entry) in kept.chain(taken) {
            target.0.insert(path.clone(), entry.clone());
        }
        let mut overwritten = repository.changes(false)?;
        overwritten.retain(|path| is_taken(path));

        self.prepare(repository, &current, &target)?;
        stage_and_write(repository, &current, &target, &overwritten)?;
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

    /// Checks out a commit in one repository, and leaves its submodules and what is parked as they are. Returns the commit's
    /// entries.
    pub fn check_out_alone(
        &mut self,
        repository: &Repository,
        commit: &str,
    ) -> Result<Entries, BisectError> {
        let target = repository.tree(commit)?;
        self.prepare(repository, &repository.index()?, &target)?;
        let dir = if repository.top == self.top {
            self.enter_here()?
        } else {
            &repository.top
        };
        let command = ["checkout", "--quiet", "--force", "--detach", commit, "--"];
        repository.run_in(dir, command)?;
        Ok(target)
    }

    /// Saves what git would destroy on the way from the index to `target`.
    fn prepare(
        &mut self,
        repository: &Repository,
        current: &Entries,
        target: &Entries,
    ) -> Result<(), BisectError> {
        let parking = Parking::of(repository);
        let changed: HashSet<PathBuf> = repository.changes(false)?.into_iter().collect();
        let mut leaving = HashSet::new();
        for (path, entry) in &current.0 {
            if target.get(path) == Some(entry) {
                continue;
            }
            let place = repository.top.join(path);
            if entry.is_submodule() && !target.has_submodule(path) {
                put_away_submodule(repository, &parking, path)?;
            }
            if !changed.contains(path)
                && !self.originals.contains_key(&place)
                && let Some(copy) = FileCopy::take(&place)
            {
                self.originals.insert(place, (entry.clone(), copy));
            }
            leaving.insert(path.as_os_str().to_ascii_lowercase());
        }
        for path in target.0.keys() {
            if current.get(path).is_some() {
                continue;
            }
            // Where case makes no difference, a file that is renamed from `a` to `A` seems to be in its own way.
            let has_twin = leaving.contains(&path.as_os_str().to_ascii_lowercase());
            if !(has_twin && repository.is_set("core.ignoreCase")) {
                parking.make_room(path, current)?;
            }
        }
        Ok(())
    }

    /// Brings back what [`Self::prepare`] has saved, as far as it belongs in a tree with these entries. With `pinned`, other
    /// tracked files stay as the build has left them.
    fn finish(
        &self,
        repository: &Repository,
        entries: &Entries,
        pinned: Option<&Pinned>,
    ) -> Result<(), BisectError> {
        Parking::of(repository).bring_back(entries, Occupant::Delete)?;
        let mut rewritten = Vec::new();
        for (place, (entry, copy)) in &self.originals {
            if let Ok(path) = place.strip_prefix(&repository.top)
                && entries.get(path) == Some(entry)
                && pinned.is_none_or(|pinned| pinned.covers(place))
                && place.is_file()
                && !copy.matches(place)
            {
                copy.put(place)?;
                rewritten.push(path);
            }
        }
        // git takes a file whose size has changed for modified, until it has read it again.
        repository.run_for_each(&["update-index", "--"], &rewritten)?;
        Ok(())
    }

    /// Makes sure that this process is in the directory in which it was started, and returns that. A build may have deleted it,
    /// and so does git before 2.35. If a commit has a file in its place, this returns the top.
    pub fn enter_here(&self) -> Result<&Path, BisectError> {
        let dir = match flotilla_os::create_dirs(&self.here) {
            Ok(()) => &self.here,
            Err(_) => &self.top,
        };
        std::env::set_current_dir(dir).map_err(BisectError::at("enter", dir))?;
        Ok(dir)
    }
}

/// Takes a submodule out of the working tree.
fn put_away_submodule(
    parent: &Repository,
    parking: &Parking<'_>,
    path: &Path,
) -> Result<(), BisectError> {
    let place = parent.top.join(path);
    if is_stand_in(&place) {
        return parking::remove(&place);
    }
    parking.park_submodule(path)
}

/// Changes the index from `current` to `target`, and writes the files that differ as well as the `overwritten` ones.
fn stage_and_write(
    repository: &Repository,
    current: &Entries,
    target: &Entries,
    overwritten: &[PathBuf],
) -> Result<(), BisectError> {
    let unwatched: HashSet<PathBuf> = repository.unwatched()?.into_iter().collect();
    let mut deleted = Vec::new();
    let mut unstaged = Vec::new();
    for (path, entry) in &current.0 {
        if target.get(path).is_some() {
            continue;
        }
        // `git rm` would edit .gitmodules for a submodule, and refuses a file that a sparse checkout leaves out.
        if entry.is_submodule() || unwatched.contains(path) {
            let _ = fs::remove_dir(repository.top.join(path));
            unstaged.push(path);
        } else {
            deleted.push(path);
        }
    }
    repository.run_for_each(&["update-index", "--force-remove", "--"], &unstaged)?;
    repository.run_for_each(&["rm", "--quiet", "--force", "--"], &deleted)?;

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
    repository.run_for_each(&["update-index", "--add", "--replace"], &options)?;
    repository.run_for_each(&["checkout-index", "--force", "--index", "--"], &written)?;
    Ok(())
}
