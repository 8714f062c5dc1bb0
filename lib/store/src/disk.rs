//! File system helpers shared by the blob store and the workspaces.

use std::fs::File;
use std::path::Path;

use flotilla_os::files::{create_private_dirs, private_options, remove_if_present};
use flotilla_os::{FileError, FileLock};

/// The name of the file that is locked while its directory is in use.
pub(crate) const LOCK: &str = "lock";

/// Creates a directory that no other user can read, unless it exists.
pub(crate) fn create_directory(dir: &Path) -> Result<(), FileError> {
    create_private_dirs(dir).map_err(FileError::at("create the directory", dir))
}

/// Removes a file, unless it is gone already.
pub(crate) fn remove_file(path: &Path) -> Result<(), FileError> {
    remove_if_present(path).map_err(FileError::at("remove", path))
}

/// Locks a directory, which is created if it does not exist. Returns `None` if it is locked already.
pub(crate) fn lock_directory(dir: &Path) -> Result<Option<FileLock>, FileError> {
    create_directory(dir)?;
    let path = dir.join(LOCK);
    let file = private_options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(&path)
        .map_err(FileError::at("open", &path))?;
    FileLock::try_acquire(file).map_err(FileError::at("lock", &path))
}

/// Whether a directory is locked. If it is not, checking locks it briefly.
pub(crate) fn is_locked(dir: &Path) -> bool {
    let file = File::options().write(true).open(dir.join(LOCK));
    matches!(file.and_then(FileLock::try_acquire), Ok(None))
}
