//! Platform-specific file operations: change detection, ownership, names and disk space.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use flotilla_messages::{OperatingSystem, file_times};
use serde::{Deserialize, Serialize};

pub use self::system::*;
use crate::errors::errno;

/// The permission bits of a file that only its owner can read.
pub(crate) const PRIVATE_MODE: u32 = 0o600;

/// Writes the rest of a file, and [checks](check_written) that all of it has arrived.
///
/// # Errors
/// An I/O error.
pub fn write_checked(mut file: &File, bytes: &[u8]) -> io::Result<()> {
    file.write_all(bytes)?;
    check_written(file)
}

/// Removes a file. A file that does not exist is no error.
///
/// # Errors
/// Any other I/O error.
pub fn remove_if_present(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// The metadata used to detect that a file has changed without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FileStamp {
    /// The device ID of the file system.
    pub device: u64,
    /// The inode number; 0 on Windows.
    pub inode: u64,
    /// The size in bytes.
    pub size: u64,
    /// The content modification time (mtime), in nanoseconds since 1970. Programs can set it
    /// freely.
    pub modified: i64,
    /// The status change time (ctime), in nanoseconds since 1970. Programs cannot set it. On
    /// Windows, this equals `modified`.
    pub changed: i64,
    /// The type and the permission bits.
    pub mode: u32,
}

/// The file system that a path is on.
#[derive(Clone, Copy, Debug)]
pub struct FileSystem {
    device: u64,
    kind: u32,
}

impl FileSystem {
    /// Returns the file system of a path, or `None` if it cannot be determined.
    pub fn at(path: &Path) -> Option<Self> {
        Some(Self {
            kind: file_system_kind(path)?,
            device: FileStamp::from(&path.metadata().ok()?).device,
        })
    }

    /// Whether any change to a file after `now` is guaranteed to change its stamp; see
    /// [`file_times::are_reliable`]. False for a file on another file system.
    pub fn shows_changes(&self, file: &FileStamp, now: i64) -> bool {
        file.device == self.device && file_times::are_reliable(self.kind, file.changed, now)
    }
}

/// Creates a directory and any missing parents, accessible only to this user.
///
/// # Errors
/// An I/O error.
pub fn create_private_dirs(path: &Path) -> io::Result<()> {
    dir_builder(0o700).recursive(true).create(path)
}

/// Creates a temporary directory that is accessible only to this user, whatever the umask is.
///
/// # Errors
/// An I/O error.
pub fn private_temp_dir(prefix: &str) -> io::Result<tempfile::TempDir> {
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    builder.prefix(prefix).tempdir()
}

/// The name of the history directory inside a build directory.
pub const BUILD_HISTORY_DIR: &str = ".flotilla";

/// Checks that a file or directory was not planted by a checkout or another user. It need not
/// exist.
///
/// # Errors
/// The file is a symlink, or belongs to another user.
pub fn check_not_planted(path: &Path) -> io::Result<()> {
    let found = match path.symlink_metadata() {
        // A missing file is harmless: another runner may have just removed its journal.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    let problem = match other_owner(&found) {
        _ if found.is_symlink() => "is a symbolic link".to_owned(),
        Some(uid) => format!("belongs to another user (uid {uid})"),
        None => return Ok(()),
    };
    Err(io::Error::other(format!(
        "{} {problem}",
        path.file_name().unwrap_or_default().display()
    )))
}

/// Whether a locking error means that the file system does not support locks, such as NFS without
/// lockd or Lustre without `flock`.
fn means_no_locks(error: &io::Error) -> bool {
    matches!(
        errno(error),
        Some(libc::ENOLCK | libc::ENOSYS | libc::EOPNOTSUPP)
    )
}

/// Adds an explanation to a locking error if the file system does not support locks.
pub(crate) fn lock_error(error: io::Error) -> io::Error {
    if !means_no_locks(&error) {
        return error;
    }
    let text =
        format!("its file system has no file locks ({error}); choose a directory on a local disk");
    io::Error::new(error.kind(), text)
}

/// A disk's free space and required reserve, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    /// The space available to non-root users.
    pub free: u64,
    /// The space that must stay free.
    pub floor: u64,
}

impl DiskSpace {
    /// Measures the disk that holds `path`. The reserve is `keep_free` bytes, capped at a twentieth
    /// of the disk. Returns `None` if the size cannot be determined.
    pub fn measure(path: impl AsRef<Path>, keep_free: u64) -> Option<Self> {
        let (free, total) = free_and_total_space(path.as_ref())?;
        if total == 0 {
            return None;
        }
        let floor = keep_free.min(total / 20);
        Some(Self { free, floor })
    }
}

/// Returns the file that starts the program at `path`. On Windows, that is `js.exe` for `js`, unless
/// only a script such as `js.cmd` exists.
pub fn program_file(path: &Path) -> PathBuf {
    let usual = OperatingSystem::HOST.program(path);
    if usual != path && !usual.exists() {
        for extension in ["cmd", "bat"] {
            let script = usual.with_extension(extension);
            if script.is_file() {
                return script;
            }
        }
    }
    usual.into_owned()
}

#[cfg(unix)]
#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn the_lack_of_locks_is_named_and_other_errors_stay() {
        for errno in [Errno::NOLCK, Errno::NOSYS] {
            assert!(
                lock_error(errno.into())
                    .to_string()
                    .starts_with("its file system has no file locks")
            );
        }
        assert_eq!(
            Errno::from_io_error(&lock_error(Errno::IO.into())),
            Some(Errno::IO)
        );
    }
}
