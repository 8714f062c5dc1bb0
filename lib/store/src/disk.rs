//! File system helpers shared by the blob store and the workspaces.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use flotilla_os::files::{create_private_dirs, lock_error, private_options};

/// The name of the file that is locked while its directory is in use.
pub(crate) const LOCK: &str = "lock";

/// A failed operation on a file or directory.
#[derive(Debug, thiserror::Error)]
#[error("cannot {doing} {}: {source}{}", path.display(), if self.is_full() { "; free some space on that disk" } else { "" })]
pub struct DiskError {
    doing: &'static str,
    path: PathBuf,
    source: io::Error,
}

impl DiskError {
    /// Returns a function for `map_err` that wraps an I/O error. `doing` is the operation, as a
    /// verb for the message.
    pub(crate) fn at<E: Into<io::Error>>(
        doing: &'static str,
        path: &Path,
    ) -> impl FnOnce(E) -> Self {
        move |source| Self {
            doing,
            path: path.to_owned(),
            source: source.into(),
        }
    }

    /// Whether the disk is full or the user's quota is exceeded.
    pub fn is_full(&self) -> bool {
        matches!(
            self.source.kind(),
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded
        )
    }
}

/// Creates a directory that no other user can read, unless it exists.
pub(crate) fn create_directory(dir: &Path) -> Result<(), DiskError> {
    create_private_dirs(dir).map_err(DiskError::at("create the directory", dir))
}

/// Removes a file, unless it is gone already.
pub(crate) fn remove_file(path: &Path) -> Result<(), DiskError> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(DiskError::at("remove", path)),
    }
}

/// An exclusive lock on a directory, released on drop.
#[derive(Debug)]
pub(crate) struct DirectoryLock(pub File);

impl DirectoryLock {
    /// Locks a directory, which is created if it does not exist. Returns `None` if it is locked
    /// already.
    pub fn acquire(dir: &Path) -> Result<Option<Self>, DiskError> {
        create_directory(dir)?;
        let path = dir.join(LOCK);
        let file = private_options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(DiskError::at("open", &path))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Self(file))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(DiskError::at("lock", &path)(lock_error(error))),
        }
    }

    /// Whether a directory is locked. If it is not, checking locks it briefly.
    pub fn is_held(dir: &Path) -> bool {
        // The temporary `Self` unlocks the file when it is dropped.
        File::options()
            .write(true)
            .open(dir.join(LOCK))
            .is_ok_and(|file| matches!(Self(file).0.try_lock(), Err(TryLockError::WouldBlock)))
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Unlock explicitly: a child that is being spawned also has the file open, so closing it
        // would not release the lock.
        if let Err(error) = self.0.unlock() {
            log::debug!("cannot unlock a directory: {error}");
        }
    }
}
