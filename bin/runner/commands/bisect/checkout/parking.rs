//! Moves what git does not track out of the way of an old commit, and back.
//!
//! git replaces an ignored file without a word if a commit tracks one of its name, and deletes it on the way back. It also
//! leaves the files of a submodule behind in a commit that lacks it, where the build would find them. Such files wait in
//! the git directory, under their own paths. So nothing else must be remembered to bring them back after a crash.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::super::error::BisectError;
use super::super::git::{Entries, Repository};

/// The directory in the git directory.
const DIRECTORY: &str = "runner-bisect";
/// Its directory for untracked and ignored files.
const FILES: &str = "files";
/// Its directory for submodules.
const SUBMODULES: &str = "submodules";

/// What happens to a file that is found in the place of a parked one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occupant {
    /// It is deleted, because a build has made it since.
    Delete,
    /// It stays, and so does the parked one: the user may have made it.
    Keep,
}

/// The parked files of one repository. Paths are relative to its top.
pub struct Parking<'a> {
    top: &'a Path,
    dir: PathBuf,
}

impl<'a> Parking<'a> {
    /// Returns the parking of a repository. Its directory is created at first use.
    pub fn of(repository: &'a Repository) -> Self {
        Self {
            top: &repository.top,
            dir: repository.git_dir.join(DIRECTORY),
        }
    }

    /// Returns the directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Whether anything is parked.
    pub fn is_in_use(&self) -> bool {
        let mut entries = walkdir::WalkDir::new(&self.dir).into_iter().flatten();
        entries.any(|entry| !entry.file_type().is_dir())
    }

    /// Deletes all that is still parked.
    pub fn discard(&self) -> Result<(), BisectError> {
        remove(&self.dir)
    }

    /// Parks all that git would destroy to create `path`, apart from what the index tracks.
    pub fn make_room(&self, path: &Path, index: &Entries) -> Result<(), BisectError> {
        let mut prefix = PathBuf::new();
        for component in path {
            prefix.push(component);
            // git itself replaces a tracked link. To look below it would find files that are elsewhere.
            if index.get(&prefix).is_some() {
                return Ok(());
            }
            if !is_directory(&self.top.join(&prefix)) {
                break;
            }
        }
        self.park_untracked(&prefix, index)
    }

    /// Parks the untracked files at and below a path.
    fn park_untracked(&self, path: &Path, index: &Entries) -> Result<(), BisectError> {
        let place = self.top.join(path);
        if !exists(&place) || index.get(path).is_some() {
            return Ok(());
        }
        if !index.has_any_in(path) || !is_directory(&place) {
            return merge(&place, &self.dir.join(FILES).join(path));
        }
        for name in names(&place)? {
            self.park_untracked(&path.join(name), index)?;
        }
        Ok(())
    }

    /// Brings back each submodule that the index has, and each untracked file whose place it leaves free.
    pub fn bring_back(&self, index: &Entries, occupant: Occupant) -> Result<(), BisectError> {
        for (path, _) in index.submodules() {
            self.bring_back_submodule(path, occupant)?;
        }
        if exists(&self.dir.join(FILES)) {
            self.bring_back_files(Path::new(""), index, occupant)?;
        }
        Ok(())
    }

    fn bring_back_files(
        &self,
        path: &Path,
        index: &Entries,
        occupant: Occupant,
    ) -> Result<(), BisectError> {
        let parked = self.dir.join(FILES).join(path);
        let place = self.top.join(path);
        if index.get(path).is_some() {
            return Ok(());
        }
        if is_directory(&parked) && is_directory(&place) {
            for name in names(&parked)? {
                self.bring_back_files(&path.join(name), index, occupant)?;
            }
            // This fails if a file must stay parked.
            let _ = fs::remove_dir(&parked);
            return Ok(());
        }
        if index.has_any_in(path) && exists(&place) {
            return Ok(());
        }
        replace(&parked, &place, occupant)
    }

    /// Parks the directory of a submodule, unless it is empty.
    pub fn park_submodule(&self, path: &Path) -> Result<(), BisectError> {
        let place = self.top.join(path);
        if !exists(&place) || fs::remove_dir(&place).is_ok() {
            return Ok(());
        }
        merge(&place, &self.submodule(path))
    }

    /// Brings back the directory of a submodule, if it is parked.
    fn bring_back_submodule(&self, path: &Path, occupant: Occupant) -> Result<(), BisectError> {
        let parked = self.submodule(path);
        if !exists(&parked) {
            return Ok(());
        }
        let place = self.top.join(path);
        // git has made an empty directory for it.
        let _ = fs::remove_dir(&place);
        replace(&parked, &place, occupant)
    }

    /// Returns where a submodule is parked. The suffix keeps a submodule `a` apart from a submodule `a/b` of another commit.
    fn submodule(&self, path: &Path) -> PathBuf {
        let mut parked = self.dir.join(SUBMODULES).join(path).into_os_string();
        parked.push(".parked");
        parked.into()
    }
}

/// Parks a file or a directory beside what is parked already. Of two files with one path, the one that was parked first is
/// kept: only a build can have made the other one.
fn merge(place: &Path, parked: &Path) -> Result<(), BisectError> {
    let is_below_file = parked
        .ancestors()
        .any(|above| exists(above) && !above.is_dir());
    if !exists(parked) && !is_below_file {
        return rename(place, parked);
    }
    if is_directory(place) && is_directory(parked) {
        for name in names(place)? {
            merge(&place.join(&name), &parked.join(&name))?;
        }
    }
    remove(place)
}

/// Moves a parked file or directory to its place.
fn replace(parked: &Path, place: &Path, occupant: Occupant) -> Result<(), BisectError> {
    if exists(place) && occupant == Occupant::Keep {
        return Ok(());
    }
    remove(place)?;
    rename(parked, place)
}

fn rename(from: &Path, to: &Path) -> Result<(), BisectError> {
    let parent = to.parent().unwrap_or(to);
    flotilla_os::create_dirs(parent).map_err(BisectError::at("create", parent))?;
    fs::rename(from, to).map_err(BisectError::at("move", from))
}

/// Deletes a file, a link or a directory, if there is one.
pub fn remove(path: &Path) -> Result<(), BisectError> {
    let removed = if is_directory(path) {
        fs::remove_dir_all(path)
    } else {
        fs::remove_file(path)
    };
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(BisectError::at("delete", path)),
    }
}

fn names(dir: &Path) -> Result<Vec<PathBuf>, BisectError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).map_err(BisectError::at("read", dir))? {
        let entry = entry.map_err(BisectError::at("read", dir))?;
        names.push(entry.file_name().into());
    }
    Ok(names)
}

/// Whether anything has this path, be it a link that leads nowhere.
pub fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

/// Whether a directory has this path, and not a link to one.
fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}
