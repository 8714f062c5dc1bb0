//! What the systems say in different ways about files: identity, change, ownership, names and room.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::io;
use std::path::Path;

use flotilla_messages::file_times;

pub use self::system::*;
use crate::errors::errno;

/// The permission bits of a file that only its owner can read.
pub(crate) const PRIVATE_MODE: u32 = 0o600;

/// The values by which a change of a file is noticed without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FileStamp {
    /// The number of the file system on this machine.
    pub device: u64,
    /// The number of the file in its file system; 0 on Windows.
    pub inode: u64,
    /// The size in bytes.
    pub size: u64,
    /// The last change of the content, in nanoseconds since 1970. Anybody may set it.
    pub modified: i64,
    /// The last change of anything, in nanoseconds since 1970. Nobody can set it. Windows has only `modified`.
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
    /// Returns the file system of a path; `None` if the system does not tell.
    pub fn at(path: &Path) -> Option<Self> {
        Some(Self {
            kind: file_system_kind(path)?,
            device: FileStamp::from(&path.metadata().ok()?).device,
        })
    }

    /// Whether any change of a file after `now` will change its stamp: see
    /// [`file_times::are_reliable`]. False for a file of another file system.
    pub fn shows_changes(&self, file: &FileStamp, now: i64) -> bool {
        file.device == self.device && file_times::are_reliable(self.kind, file.changed, now)
    }
}

/// Creates a directory and those above it, as far as they are missing, for this user alone.
///
/// # Errors
/// An error of the system.
pub fn create_private_dirs(path: &Path) -> io::Result<()> {
    dir_builder(0o700).recursive(true).create(path)
}

/// The directory of the history in a build.
pub const BUILD_HISTORY_DIR: &str = ".flotilla";

/// Checks one file or directory, which need not exist.
///
/// # Errors
/// The file is a link, or another user's.
pub fn check_not_planted(path: &Path) -> io::Result<()> {
    let found = match path.symlink_metadata() {
        // Another runner has just removed its journal.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    let fault = match other_owner(&found) {
        _ if found.is_symlink() => "is a symbolic link".to_owned(),
        Some(uid) => format!("belongs to another user (uid {uid})"),
        None => return Ok(()),
    };
    Err(io::Error::other(format!(
        "{} {fault}",
        path.file_name().unwrap_or_default().display()
    )))
}

/// Whether the error of an attempt to lock a file means that its file system has no locks, as NFS without lockd and
/// Lustre without `flock`.
fn means_no_locks(error: &io::Error) -> bool {
    matches!(
        errno(error),
        Some(libc::ENOLCK | libc::ENOSYS | libc::EOPNOTSUPP)
    )
}

/// Puts the error of an attempt to lock a file into words that name the cause.
pub fn lock_error(error: io::Error) -> io::Error {
    if !means_no_locks(&error) {
        return error;
    }
    let text =
        format!("its file system has no file locks ({error}); choose a directory on a local disk");
    io::Error::new(error.kind(), text)
}

/// The state of a disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    /// What users other than root may still write.
    pub free: u64,
    /// What must stay free.
    pub floor: u64,
}

impl DiskSpace {
    /// Measures the disk of this path, on which `keep_free` bytes must stay free, but at most a
    /// twentieth of it. `None` if the system does not tell.
    pub fn measure(path: impl AsRef<Path>, keep_free: u64) -> Option<Self> {
        let (free, total) = free_and_total_space(path.as_ref())?;
        if total == 0 {
            return None;
        }
        let floor = keep_free.min(total / 20);
        Some(Self { free, floor })
    }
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
