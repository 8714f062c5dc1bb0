//! What the systems say in different ways about files: identity, change, ownership, names and room.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{
    DirBuilderExt, FileExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt,
};
use std::path::Path;

use flotilla_messages::file_times;
use rustix::fs::{AtFlags, CWD, FileType, FlockOperation, Mode, OFlags};
use rustix::io::{Errno, retry_on_intr};

use crate::clock::nanoseconds;

/// The permission bits of a file that only its owner can read.
const PRIVATE_MODE: u32 = 0o600;

/// The values by which a change of a file is noticed without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FileStamp {
    /// The number of the file system on this machine.
    pub device: u64,
    /// The number of the file in its file system.
    pub inode: u64,
    /// The size in bytes.
    pub size: u64,
    /// The last change of the content, in nanoseconds since 1970. Anybody may set it.
    pub modified: i64,
    /// The last change of anything, in nanoseconds since 1970. Nobody can set it.
    pub changed: i64,
    /// The type and the permission bits.
    pub mode: u32,
}

impl From<&Metadata> for FileStamp {
    fn from(file: &Metadata) -> Self {
        Self {
            device: file.dev(),
            inode: file.ino(),
            size: file.size(),
            modified: nanoseconds(file.mtime(), file.mtime_nsec()),
            changed: nanoseconds(file.ctime(), file.ctime_nsec()),
            mode: file.mode(),
        }
    }
}

/// An open directory. The system need not walk its whole path again for each file in it.
#[derive(Debug)]
pub struct Directory(OwnedFd);

impl From<File> for Directory {
    fn from(opened: File) -> Self {
        Self(opened.into())
    }
}

impl Directory {
    /// Opens a directory, following links.
    ///
    /// # Errors
    /// An error of the system.
    pub fn open(path: &Path) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self(rustix::fs::open(path, flags, Mode::empty())?))
    }

    /// Returns the stamp of an entry; `None` if it is not a regular file. A link is not followed.
    ///
    /// # Errors
    /// An error of the system.
    #[allow(
        clippy::unnecessary_cast,
        reason = "the types of these fields differ between architectures"
    )]
    pub fn stamp(&self, name: &Path) -> io::Result<Option<FileStamp>> {
        let stat = rustix::fs::statat(&self.0, name, AtFlags::SYMLINK_NOFOLLOW)?;
        if !FileType::from_raw_mode(stat.st_mode).is_file() {
            return Ok(None);
        }
        Ok(Some(FileStamp {
            device: stat.st_dev as u64,
            inode: stat.st_ino as u64,
            size: stat.st_size as u64,
            modified: nanoseconds(stat.st_mtime as i64, stat.st_mtime_nsec as i64),
            changed: nanoseconds(stat.st_ctime as i64, stat.st_ctime_nsec as i64),
            mode: stat.st_mode as u32,
        }))
    }

    /// Opens an entry, as [`open_unfollowed`] does.
    ///
    /// # Errors
    /// An error of the system.
    pub fn open_file(&self, name: &Path) -> io::Result<File> {
        Ok(retry_on_intr(|| rustix::fs::openat(&self.0, name, UNFOLLOWED, Mode::empty()))?.into())
    }
}

const UNFOLLOWED: OFlags = OFlags::RDONLY
    .union(OFlags::CLOEXEC)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::NONBLOCK)
    .union(OFlags::NOCTTY);

/// Opens a file for reading without following a link, and without waiting for the writer of a pipe.
///
/// # Errors
/// An error of the system.
pub fn open_unfollowed(path: &Path) -> io::Result<File> {
    Ok(retry_on_intr(|| rustix::fs::openat(CWD, path, UNFOLLOWED, Mode::empty()))?.into())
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
            device: fs::metadata(path).ok()?.dev(),
            // The types of all file systems fit into 32 bits, whatever the type of the field.
            kind: rustix::fs::statfs(path).ok()?.f_type as u32,
        })
    }

    /// Whether any change of a file after `now` will change its stamp: see
    /// [`file_times::are_reliable`]. False for a file of another file system.
    pub fn shows_changes(&self, file: &FileStamp, now: i64) -> bool {
        file.device == self.device && file_times::are_reliable(self.kind, file.changed, now)
    }
}

/// Whether two metadata are those of one file, under whichever names.
pub fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    one.dev() == other.dev() && one.ino() == other.ino()
}

/// Whether this is a named pipe.
pub fn is_pipe(file: fs::FileType) -> bool {
    file.is_fifo()
}

/// Whether this is a terminal, or a device such as `/dev/null`.
pub fn is_device(file: fs::FileType) -> bool {
    file.is_char_device()
}

/// Whether a path leads to a file that is marked as a program, whatever its file system allows.
pub fn has_execute_bit(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0)
}

/// Returns the uid of a file's owner, unless that is this process's user or root.
pub fn other_owner(file: &Metadata) -> Option<u32> {
    Some(file.uid()).filter(|&uid| uid != 0 && uid != rustix::process::geteuid().as_raw())
}

/// Whether a file is this user's or root's, and nobody else may read or write it.
pub fn is_private(file: &Metadata) -> bool {
    matches!(file.mode() & 0o777, PRIVATE_MODE | 0o400) && other_owner(file).is_none()
}

/// Returns the permissions of a file that only its owner can read.
pub fn private_permissions() -> Permissions {
    Permissions::from_mode(PRIVATE_MODE)
}

/// Returns options by which a new file is one that only its owner can read.
pub fn private_options() -> OpenOptions {
    let mut options = File::options();
    options.mode(PRIVATE_MODE);
    options
}

/// Creates a directory and those above it, as far as they are missing, for this user alone.
///
/// # Errors
/// An error of the system.
pub fn create_private_dirs(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// The directory of the history in a build.
pub const BUILD_HISTORY_DIR: &str = ".flotilla";

/// Checks one file or directory, which need not exist.
///
/// # Errors
/// The file is a link, or another user's, or it is a [`BUILD_HISTORY_DIR`] with a link above it. Its path had none when it was
/// chosen, so a test has put the link there.
pub fn check_not_planted(path: &Path) -> io::Result<()> {
    if path.ends_with(BUILD_HISTORY_DIR)
        && let Some(link) = path.ancestors().skip(1).find(|above| above.is_symlink())
    {
        return Err(io::Error::other(format!(
            "{} has become a symbolic link",
            link.display()
        )));
    }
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

/// Creates a symbolic link to a file.
///
/// # Errors
/// An error of the system.
pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Fills `buffer` from this offset of a file, without changing where the next read begins.
///
/// # Errors
/// The file is too short, or cannot be read.
pub fn read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    file.read_exact_at(buffer, offset)
}

/// Returns the name or argument with these bytes: the inverse of `OsStr::as_encoded_bytes`.
pub fn os_string(bytes: impl Into<Vec<u8>>) -> OsString {
    OsString::from_vec(bytes.into())
}

/// Opens a file that is only there to be locked, and creates it if need be. A link is not followed.
///
/// # Errors
/// An error of the system.
pub fn open_lock_file(path: &Path) -> io::Result<File> {
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    Ok(rustix::fs::open(path, flags, Mode::from_raw_mode(0o666))?.into())
}

/// Whether the file system of a file lacks the locks that SQLite uses. Closing the file afterwards
/// releases all such locks that this process has on it.
pub fn lacks_record_locks(file: &File) -> bool {
    let locked = rustix::fs::fcntl_lock(file, FlockOperation::NonBlockingLockExclusive);
    locked.is_err_and(|error| means_no_locks(&error.into()))
}

/// Whether the error of an attempt to lock a file means that its file system has no locks, as NFS without lockd and
/// Lustre without `flock`.
fn means_no_locks(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NOLCK | Errno::NOSYS | Errno::OPNOTSUPP)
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
        let disk = rustix::fs::statvfs(path.as_ref()).ok()?;
        if disk.f_blocks == 0 {
            return None;
        }
        Some(Self {
            free: disk.f_bavail.saturating_mul(disk.f_frsize),
            floor: keep_free.min(disk.f_blocks.saturating_mul(disk.f_frsize) / 20),
        })
    }
}

/// Whether this user can write nothing more to the file system of a directory.
pub fn is_disk_full(dir: &Path) -> bool {
    rustix::fs::statvfs(dir).is_ok_and(|disk| {
        disk.f_blocks > 0
            && disk.f_bavail == 0
            && (disk.f_bfree == 0 || !rustix::process::geteuid().is_root())
    })
}

#[cfg(test)]
mod tests {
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
