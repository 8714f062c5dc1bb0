//! Files on Windows. They have no owner and no permission bits here: a new file gets the access rights of its directory.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt, OpenOptionsExt};
use std::os::windows::io::AsRawHandle;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{io, ptr};

use cap_fs_ext::MetadataExt;
use flotilla_messages::System;
use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_LOCK_VIOLATION, ERROR_SHARING_VIOLATION,
};
use windows_sys::Win32::Storage::FileSystem::{
    FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW, LockFile, UnlockFile,
};

use super::FileStamp;

/// The high half of the offset of the byte that is locked while a file is being written. A lock on Windows keeps
/// others from reading the locked bytes, so this one lies far beyond the end of any file.
const MARK_OFFSET_HIGH: u32 = 1 << 30;

impl From<&Metadata> for FileStamp {
    fn from(file: &Metadata) -> Self {
        let age = file
            .modified()
            .ok()
            .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let modified = age.unwrap_or_default().as_nanos() as i64;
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

/// A directory, in which files are found by their whole paths.
#[derive(Debug)]
pub struct Directory(PathBuf);

impl Directory {
    /// Remembers the path of a directory.
    ///
    /// # Errors
    /// None on this system.
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(path.to_owned()))
    }

    /// Returns the stamp of an entry; `None` if it is not a regular file. A link is not followed.
    ///
    /// # Errors
    /// An error of the system.
    pub fn stamp(&self, name: &Path) -> io::Result<Option<FileStamp>> {
        let file = self.0.join(name).symlink_metadata()?;
        Ok(file.is_file().then(|| FileStamp::from(&file)))
    }

    /// Opens an entry, as [`open_unfollowed`] does.
    ///
    /// # Errors
    /// An error of the system.
    pub fn open_file(&self, name: &Path) -> io::Result<File> {
        open_unfollowed(&self.0.join(name))
    }
}

/// Opens a file for reading, unless it is a link.
///
/// # Errors
/// An error of the system.
pub fn open_unfollowed(path: &Path) -> io::Result<File> {
    if path.is_symlink() {
        return Err(io::Error::other("it is a symbolic link"));
    }
    File::open(path)
}

/// Opens a file or a directory through any links.
pub(crate) fn open_anywhere(path: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS)
        .open(path)
}

/// Returns `None`: anybody can set the times of a file here, so no cache may rely on them.
pub(super) fn file_system_kind(_: &Path) -> Option<u32> {
    None
}

/// Returns numbers that no copy of a file has, and that nobody can choose.
///
/// # Errors
/// An error of the system.
pub fn identity(file: &File) -> io::Result<[u64; 2]> {
    // NTFS counts in the number of a file how often its place has been used.
    Ok([cap_std::fs::Metadata::from_file(file)?.ino(), 0])
}

/// Whether two metadata are those of one file, as far as its size and time tell.
pub fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    FileStamp::from(one) == FileStamp::from(other)
}

/// Returns false: a directory has no named pipes here.
pub fn is_pipe(_: fs::FileType) -> bool {
    false
}

/// Returns false: a directory has no devices here.
pub fn is_device(_: fs::FileType) -> bool {
    false
}

/// Whether a path leads to a file that is marked as a program, which its extension does here.
pub fn has_execute_bit(path: &Path) -> bool {
    System::has_windows_program_extension(path) && path.is_file()
}

/// Returns `None`: owners are not looked at.
pub fn other_owner(_: &Metadata) -> Option<u32> {
    None
}

/// Returns false: access rights are not looked at, so no file is known to be private.
pub fn is_private(_: &Metadata) -> bool {
    false
}

/// Returns the usual options.
pub fn private_options() -> OpenOptions {
    File::options()
}

pub(crate) fn dir_builder(_mode: u32) -> DirBuilder {
    DirBuilder::new()
}

pub(crate) fn set_mode(_: &mut cap_std::fs::OpenOptions, _mode: u32) {}

/// Leaves a file as it is.
///
/// # Errors
/// None on this system.
pub fn make_private(_: &File) -> io::Result<()> {
    Ok(())
}

pub(crate) fn is_own(_: &Metadata) -> bool {
    true
}

/// Copies a file, since ordinary users may not create symbolic links.
///
/// # Errors
/// An error of the system.
pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    fs::copy(target, link).map(drop)
}

/// Copies a file to a path below a directory.
pub(crate) fn link_below(dir: &cap_std::fs::Dir, target: &Path, link: &Path) -> io::Result<()> {
    dir.write(link, fs::read(target)?)
}

/// Whether an attempt to replace or remove a file may have failed only because another program has it open.
pub fn is_held_in_place(error: &io::Error) -> bool {
    let code = error.raw_os_error().map(i32::cast_unsigned);
    matches!(code, Some(ERROR_ACCESS_DENIED | ERROR_SHARING_VIOLATION))
}

/// Checks that no program has opened a file in a way that keeps others from writing it.
///
/// # Errors
/// A program has done so.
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

pub(crate) fn free_space(_: &File, _bytes: u64) {}

/// Fills `buffer` from this offset of a file, without changing where the next read begins.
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

/// Returns the name or argument with these bytes. Those that are not UTF-8 are replaced.
pub fn os_string(bytes: impl Into<Vec<u8>>) -> OsString {
    String::from_utf8_lossy(&bytes.into()).into_owned().into()
}

/// Opens a file that is only there to be locked, and creates it if need be.
///
/// # Errors
/// An error of the system.
pub fn open_lock_file(path: &Path) -> io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
}

/// Tells readers, until the file is closed, that more may be written to it.
///
/// # Errors
/// Of the kind `WouldBlock` if another process has marked the file, or is just [asking](is_being_written).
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
    // SAFETY: The name ends with NUL. The call writes only to the two numbers, and allows null for the third.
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

/// Whether this user can write nothing more to the disk of a directory.
pub fn is_disk_full(dir: &Path) -> bool {
    matches!(free_and_total_space(dir), Some((0, 1..)))
}
