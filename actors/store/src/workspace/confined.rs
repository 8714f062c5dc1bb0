//! Access to directories and files by descriptors. Each is opened from the directory above it, never through a link.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::Path;

use flotilla_messages::inputs::Target;
use flotilla_os::nanoseconds;
use rustix::fs::{self, AtFlags, CWD, Dir, FileType, Gid, Mode, OFlags, RawMode, Stat, Uid};
use rustix::io::Errno;

use super::state::Stamp;

/// The permission bits of all directories in a workspace.
pub(super) const DIRECTORY_MODE: RawMode = 0o755;

const OPEN_DIRECTORY: OFlags = OFlags::RDONLY
    .union(OFlags::DIRECTORY)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::CLOEXEC);

/// Opens a workspace's directory by its path. The directory is ours, and no test writes to it.
pub(super) fn open_top(path: &Path) -> Result<OwnedFd, Errno> {
    fs::openat(CWD, path, OPEN_DIRECTORY, Mode::empty())
}

/// Opens a directory in `parent`. If its owner may not read it, it first gets its permission bits back.
pub(super) fn open_directory(parent: impl AsFd, name: &[u8]) -> Result<OwnedFd, Errno> {
    match fs::openat(&parent, name, OPEN_DIRECTORY, Mode::empty()) {
        Err(Errno::ACCESS) => {
            let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let unopened = fs::openat(&parent, name, flags, Mode::empty())?;
            // The kernel has no other way to change the mode through an O_PATH descriptor.
            let itself = format!("/proc/self/fd/{}", unopened.as_raw_fd());
            fs::chmod(itself, Mode::from_raw_mode(DIRECTORY_MODE))?;
            fs::openat(&unopened, c".", OPEN_DIRECTORY, Mode::empty())
        }
        opened => opened,
    }
}

/// Opens the directory at a path from `root`, one component at a time.
pub(super) fn open_path(root: impl AsFd, path: &[u8]) -> Result<OwnedFd, Errno> {
    let mut at = root
        .as_fd()
        .try_clone_to_owned()
        .map_err(|error| from_io(&error))?;
    for name in path
        .split(|byte| *byte == b'/')
        .filter(|name| !name.is_empty())
    {
        at = open_directory(&at, name)?;
    }
    Ok(at)
}

/// Like [`open_path`], but changes no permissions, so that tests may be running.
pub(super) fn peek_path(root: impl AsFd, path: &[u8]) -> Result<OwnedFd, Errno> {
    let top = fs::openat(root, c".", OPEN_DIRECTORY, Mode::empty())?;
    let mut names = path
        .split(|byte| *byte == b'/')
        .filter(|name| !name.is_empty());
    names.try_fold(top, |at, name| {
        fs::openat(at, name, OPEN_DIRECTORY, Mode::empty())
    })
}

/// Opens a file for reading, without waiting if it is a pipe.
pub(super) fn open_file(directory: impl AsFd, name: &[u8]) -> Result<File, Errno> {
    let flags =
        OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    fs::openat(directory, name, flags, Mode::empty()).map(File::from)
}

/// Gives a directory the permission bits [`DIRECTORY_MODE`], unless it has them.
pub(super) fn set_directory_mode(directory: impl AsFd) -> Result<(), Errno> {
    if fs::fstat(&directory)?.st_mode & 0o7777 == DIRECTORY_MODE {
        return Ok(());
    }
    fs::fchmod(directory, Mode::from_raw_mode(DIRECTORY_MODE))
}

/// Gives a file or directory to the user and group with this id, if there is one.
pub(super) fn give(file: impl AsFd, owner: Option<u32>) -> Result<(), Errno> {
    match owner {
        Some(id) if fs::fstat(&file)?.st_uid != id => set_owner(file, id),
        _ => Ok(()),
    }
}

fn set_owner(file: impl AsFd, id: u32) -> Result<(), Errno> {
    fs::fchown(file, Some(Uid::from_raw(id)), Some(Gid::from_raw(id)))
}

/// Removes a directory that tests wrote to, however deep it is and whatever permissions they took away.
///
/// # Errors
/// An error of the system. A missing directory is none.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    let directory = match open_directory(CWD, path.as_os_str().as_encoded_bytes()) {
        Err(Errno::NOENT) => return Ok(()),
        opened => opened?,
    };
    fs::fchmod(&directory, Mode::RWXU)?;
    Trash::new(directory).empty()?;
    std::fs::remove_dir(path)
}

/// Returns the names in a directory, sorted.
pub(super) fn names(directory: impl AsFd) -> Result<Vec<Vec<u8>>, Errno> {
    let mut names = Vec::new();
    for entry in Dir::read_from(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if name != b"." && name != b".." {
            names.push(name.to_vec());
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Returns the metadata of an entry of a directory, without following links; `None` if there is no such entry.
pub(super) fn stat(directory: impl AsFd, name: &[u8]) -> Result<Option<Stat>, Errno> {
    match fs::statat(directory, name, AtFlags::SYMLINK_NOFOLLOW) {
        Err(Errno::NOENT) => Ok(None),
        stat => stat.map(Some),
    }
}

/// Whether this is a regular file with these permission bits.
pub(super) fn is_file(stat: &Stat, mode: RawMode) -> bool {
    FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile && stat.st_mode & 0o7777 == mode
}

/// Returns the values by which a change of a file is detected.
pub(super) fn stamp(stat: &Stat) -> Stamp {
    // The types of these fields differ between architectures.
    Stamp {
        ino: stat.st_ino,
        size: stat.st_size.cast_unsigned(),
        mtime: nanoseconds(stat.st_mtime, stat.st_mtime_nsec as i64),
        ctime: nanoseconds(stat.st_ctime, stat.st_ctime_nsec as i64),
    }
}

/// Returns the target of a link; `None` if the entry is not a link or does not exist.
pub(super) fn link_target(directory: impl AsFd, name: &[u8]) -> Result<Option<Vec<u8>>, Errno> {
    match fs::readlinkat(directory, name, Vec::new()) {
        Err(Errno::NOENT | Errno::INVAL) => Ok(None),
        target => target.map(|target| Some(target.into_bytes())),
    }
}

/// Creates a file, which must not exist.
pub(super) fn create(directory: impl AsFd, name: &[u8], mode: RawMode) -> Result<File, Errno> {
    let mode = Mode::from_raw_mode(mode);
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    fs::openat(directory, name, flags, mode).map(File::from)
}

/// Gives a written file to its owner, restores the permission bits that the umask removed, and returns its stamp.
pub(super) fn finish(file: &File, mode: RawMode, owner: Option<u32>) -> Result<Stamp, Errno> {
    if let Some(id) = owner {
        set_owner(file, id)?;
    }
    let mut stat = fs::fstat(file)?;
    if stat.st_mode & 0o7777 != mode {
        fs::fchmod(file, Mode::from_raw_mode(mode))?;
        stat = fs::fstat(file)?;
    }
    Ok(stamp(&stat))
}

/// Opens a directory. Creates it if it does not exist, and replaces anything else at its place.
pub(super) fn enter(parent: &OwnedFd, name: &[u8], trash: &mut Trash) -> Result<OwnedFd, Errno> {
    match open_directory(parent, name) {
        Err(Errno::NOENT) => {}
        Err(Errno::NOTDIR | Errno::LOOP) => trash.take(parent.as_fd(), name)?,
        opened => return opened,
    }
    fs::mkdirat(parent, name, Mode::from_raw_mode(DIRECTORY_MODE))?;
    open_directory(parent, name)
}

/// Creates a link, unless it exists. Returns whether it replaced something else.
pub(super) fn put_link(
    directory: &OwnedFd,
    name: &[u8],
    target: &Target,
    trash: &mut Trash,
) -> Result<bool, Errno> {
    if link_target(directory, name)?.is_some_and(|there| there == target.as_bytes()) {
        return Ok(false);
    }
    let there = stat(directory, name)?.is_some();
    if there {
        trash.take(directory.as_fd(), name)?;
    }
    fs::symlinkat(target.as_bytes(), directory, name)?;
    Ok(there)
}

/// The directory for files and directories that will be removed. Directories are emptied one level at a time, and their
/// subdirectories are moved here. So descriptors and stack do not grow with the depth of a directory.
#[derive(Debug)]
pub(super) struct Trash {
    directory: OwnedFd,
    next: u64,
}

impl Trash {
    pub fn new(directory: OwnedFd) -> Self {
        Self { directory, next: 0 }
    }

    /// Removes an entry of any kind from a directory.
    pub fn take(&mut self, from: BorrowedFd<'_>, name: &[u8]) -> Result<(), Errno> {
        match fs::unlinkat(from, name, AtFlags::empty()) {
            // The errors for a directory on Linux and by POSIX.
            Err(Errno::ISDIR | Errno::PERM) => self.take_directory(from, name),
            Err(Errno::NOENT) => Ok(()),
            removed => removed,
        }
    }

    /// Removes everything here, including what an earlier process left.
    pub fn empty(&mut self) -> Result<(), Errno> {
        loop {
            let names = names(&self.directory)?;
            if names.is_empty() {
                return Ok(());
            }
            for name in names {
                match fs::unlinkat(&self.directory, &name[..], AtFlags::empty()) {
                    Err(Errno::ISDIR | Errno::PERM) => {}
                    removed => {
                        removed?;
                        continue;
                    }
                }
                let inner = open_directory(&self.directory, &name)?;
                set_directory_mode(&inner)?;
                for name in self::names(&inner)? {
                    self.take(inner.as_fd(), &name)?;
                }
                fs::unlinkat(&self.directory, &name[..], AtFlags::REMOVEDIR)?;
            }
        }
    }

    fn take_directory(&mut self, from: BorrowedFd<'_>, name: &[u8]) -> Result<(), Errno> {
        // Renaming a directory needs write permission on it.
        set_directory_mode(open_directory(from, name)?)?;
        loop {
            let number = self.next.to_string();
            self.next += 1;
            match fs::renameat(from, name, &self.directory, number) {
                // An earlier process left something with this name.
                Err(Errno::EXIST | Errno::NOTEMPTY | Errno::NOTDIR) => {}
                moved => return moved,
            }
        }
    }
}

/// Returns the error number of an error of the standard library.
fn from_io(error: &io::Error) -> Errno {
    Errno::from_io_error(error).unwrap_or(Errno::IO)
}
