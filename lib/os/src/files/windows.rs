//! Files on Windows. Owners and permission bits are not used here: a new file inherits its
//! directory's access rights.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt, OpenOptionsExt};
use std::os::windows::io::AsRawHandle;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{io, ptr};

use flotilla_messages::OperatingSystem;
use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_LOCK_VIOLATION, ERROR_SHARING_VIOLATION,
};
use windows_sys::Win32::Storage::FileSystem::{
    FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW, LockFile, UnlockFile,
};

use super::FileStamp;

/// The high 32 bits of the offset of the byte that is locked while a file is being written. Windows
/// locks prevent others from reading the locked bytes, so this one lies far beyond the end of any
/// file.
const MARK_OFFSET_HIGH: u32 = 1 << 30;

impl From<&Metadata> for FileStamp {
    fn from(file: &Metadata) -> Self {
        let since_epoch = file
            .modified()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let modified = since_epoch.unwrap_or_default().as_nanos() as i64;
        Self {
            device: 0,
            inode: 0,
            size: file.len(),
            modified,
            changed: modified,
            mode: 0,
        }
    }
}

/// A directory, whose files are accessed by their full paths.
#[derive(Debug)]
pub struct DirectoryHandle(PathBuf);

impl DirectoryHandle {
    /// Remembers the path of a directory.
    ///
    /// # Errors
    /// Never fails on this platform.
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(path.to_owned()))
    }

    /// Returns the stamp of an entry; `None` if it is not a regular file. A link is not followed.
    ///
    /// # Errors
    /// An I/O error.
    pub fn stamp(&self, name: &Path) -> io::Result<Option<FileStamp>> {
        let file = self.0.join(name).symlink_metadata()?;
        Ok(file.is_file().then(|| FileStamp::from(&file)))
    }

    /// Opens an entry, as [`open_unfollowed`] does.
    ///
    /// # Errors
    /// An I/O error.
    pub fn open_file(&self, name: &Path) -> io::Result<File> {
        open_unfollowed(&self.0.join(name))
    }
}

/// Opens a file for reading, unless it is a link.
///
/// # Errors
/// An I/O error.
pub fn open_unfollowed(path: &Path) -> io::Result<File> {
    if path.is_symlink() {
        return Err(io::Error::other("it is a symbolic link"));
    }
    File::open(path)
}

/// Opens a file or directory, following symlinks.
pub(crate) fn open_anywhere(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
        .open(path)
}

/// Returns `None`: on Windows any program can set a file's timestamps, so no cache may rely on
/// them.
pub(super) fn file_system_kind(_: &Path) -> Option<u32> {
    None
}

/// Whether both metadata describe the same file, judging by size and modification time.
pub fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    FileStamp::from(one) == FileStamp::from(other)
}

/// Returns false: Windows directories contain no named pipes.
pub fn is_pipe(_: fs::FileType) -> bool {
    false
}

/// Returns false: Windows directories contain no devices.
pub fn is_char_device(_: fs::FileType) -> bool {
    false
}

/// Whether a path leads to an executable file, which on Windows depends on its extension.
pub fn has_execute_bit(path: &Path) -> bool {
    OperatingSystem::has_windows_program_extension(path) && path.is_file()
}

/// Returns `None`: ownership is not checked on Windows.
pub fn other_owner(_: &Metadata) -> Option<u32> {
    None
}

/// Returns false, because owners are not checked on Windows.
pub fn is_planted(_: &Path) -> bool {
    false
}

/// Returns false: access rights are not checked on Windows, so no file is known to be private.
pub fn is_private(_: &Metadata) -> bool {
    false
}

/// Returns the default options.
pub fn private_options() -> OpenOptions {
    File::options()
}

pub(crate) fn dir_builder(_mode: u32) -> DirBuilder {
    DirBuilder::new()
}

pub(crate) fn set_mode(_: &mut cap_std::fs::OpenOptions, _mode: u32) {}

/// Does nothing on Windows.
///
/// # Errors
/// Never fails on this platform.
pub fn make_private(_: &File) -> io::Result<()> {
    Ok(())
}

/// Does nothing, since Windows does not report a failed write when a file is closed.
///
/// # Errors
/// Never fails on this platform.
pub fn check_written(_: &File) -> io::Result<()> {
    Ok(())
}

/// Copies a file, since ordinary users may not create symbolic links.
///
/// # Errors
/// An I/O error.
pub fn symlink_or_copy(target: &Path, link: &Path) -> io::Result<()> {
    fs::copy(target, link).map(drop)
}

/// Copies a file to a path below a directory.
pub(crate) fn symlink_or_copy_below(
    dir: &cap_std::fs::Dir,
    target: &Path,
    link: &Path,
) -> io::Result<()> {
    dir.write(link, fs::read(target)?)
}

/// Whether an attempt to replace or remove a file may have failed only because another program has
/// it open.
pub fn is_held_in_place(error: &io::Error) -> bool {
    let code = error.raw_os_error().map(i32::cast_unsigned);
    matches!(code, Some(ERROR_ACCESS_DENIED | ERROR_SHARING_VIOLATION))
}

/// Checks that no program has opened a file in a way that prevents others from writing to it.
///
/// # Errors
/// Another program has locked the file.
pub fn check_not_locked(path: &Path) -> io::Result<()> {
    match File::options().write(true).open(path) {
        Err(error) if error.raw_os_error() == Some(ERROR_SHARING_VIOLATION.cast_signed()) => {
            Err(error)
        }
        _ => Ok(()),
    }
}

/// Reads from this offset of a file. The next read of this handle begins after these bytes.
pub(crate) fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.seek_read(buffer, offset)
}

pub(crate) fn deallocate_prefix(_: &File, _bytes: u64) {}

/// Fills `buffer` from this offset of a file, without moving the file position.
///
/// # Errors
/// The file is too short, or cannot be read.
pub fn read_exact_at(mut file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    use io::{Read, Seek, SeekFrom};
    let position = file.stream_position()?;
    file.seek(SeekFrom::Start(offset))?;
    let read = file.read_exact(buffer);
    file.seek(SeekFrom::Start(position))?;
    read
}

/// Returns the name or argument with these bytes, replacing invalid UTF-8.
pub fn os_string(bytes: impl Into<Vec<u8>>) -> OsString {
    String::from_utf8_lossy_owned(bytes.into()).into()
}

/// Opens a lock file, creating it if necessary.
///
/// # Errors
/// An I/O error.
pub fn open_lock_file(path: &Path) -> io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
}

/// Signals to readers that the file may still grow. The mark lasts until the file is closed.
///
/// # Errors
/// `WouldBlock` if another process has marked the file, or is currently [checking
/// it](is_being_written).
pub fn mark_as_being_written(file: &File) -> io::Result<()> {
    // SAFETY: The handle is open, and the call takes no pointer.
    if unsafe { LockFile(file.as_raw_handle(), 0, MARK_OFFSET_HIGH, 1, 0) } != 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    if error.raw_os_error() == Some(ERROR_LOCK_VIOLATION.cast_signed()) {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    Err(error)
}

/// Whether a file is [marked](mark_as_being_written) through another handle.
pub fn is_being_written(file: &File) -> bool {
    if let Err(error) = mark_as_being_written(file) {
        return error.kind() == io::ErrorKind::WouldBlock;
    }
    // SAFETY: The handle is open, and the call takes no pointer.
    unsafe { UnlockFile(file.as_raw_handle(), 0, MARK_OFFSET_HIGH, 1, 0) };
    false
}

/// Returns false: all file systems have the locks that SQLite uses.
pub fn lacks_record_locks(_: &File) -> bool {
    false
}

/// Returns how many bytes this user may still write to the disk of a directory, and its size.
pub(super) fn free_and_total_space(dir: &Path) -> Option<(u64, u64)> {
    let name: Vec<u16> = dir.as_os_str().encode_wide().chain([0]).collect();
    let mut free = 0;
    let mut total = 0;
    // SAFETY: The name ends with NUL. The call writes only to the two numbers, and allows null for
    // the third.
    let found = unsafe {
        GetDiskFreeSpaceExW(
            name.as_ptr(),
            &raw mut free,
            &raw mut total,
            ptr::null_mut(),
        )
    };
    (found != 0).then_some((free, total))
}

/// Whether a directory's disk has no space left for this user.
pub fn is_disk_full(dir: &Path) -> bool {
    matches!(free_and_total_space(dir), Some((0, 1..)))
}
