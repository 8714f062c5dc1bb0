//! Removes directories that tests wrote to. Each is opened from the one above it, never through a link.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::Path;

use rustix::fs::{self, AtFlags, CWD, Dir, Mode, OFlags, RawMode};
use rustix::io::Errno;

/// The permission bits of a directory that is usable again.
pub const DIRECTORY_MODE: RawMode = 0o755;

/// The flags that open a directory, but not a link to one.
pub const OPEN_DIRECTORY: OFlags = OFlags::RDONLY
    .union(OFlags::DIRECTORY)
    .union(OFlags::NOFOLLOW)
    .union(OFlags::CLOEXEC);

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

/// Opens a directory in `parent`. If its owner may not read it, it first gets its permission bits back.
pub fn open_directory(parent: impl AsFd, name: &[u8]) -> Result<OwnedFd, Errno> {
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

/// Gives a directory the permission bits [`DIRECTORY_MODE`], unless it has them.
pub fn set_directory_mode(directory: impl AsFd) -> Result<(), Errno> {
    if fs::fstat(&directory)?.st_mode & 0o7777 == DIRECTORY_MODE {
        return Ok(());
    }
    fs::fchmod(directory, Mode::from_raw_mode(DIRECTORY_MODE))
}

/// Returns the names in a directory, sorted.
pub fn names(directory: impl AsFd) -> Result<Vec<Vec<u8>>, Errno> {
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

/// The directory for files and directories that will be removed. Directories are emptied one level at a time, and their
/// subdirectories are moved here. So descriptors and stack do not grow with the depth of a directory.
#[derive(Debug)]
pub struct Trash {
    directory: OwnedFd,
    next: u64,
}

impl Trash {
    /// Uses this directory, which must be on the file system of what it takes.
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
                match self.remove(&name) {
                    // A process that is still ending has removed something. The next round goes on.
                    Err(Errno::NOENT) => {}
                    removed => removed?,
                }
            }
        }
    }

    /// Removes an entry of the trash. The directories in it become entries themselves.
    fn remove(&mut self, name: &[u8]) -> Result<(), Errno> {
        match fs::unlinkat(&self.directory, name, AtFlags::empty()) {
            Err(Errno::ISDIR | Errno::PERM) => {}
            removed => return removed,
        }
        let inner = open_directory(&self.directory, name)?;
        set_directory_mode(&inner)?;
        for name in names(&inner)? {
            self.take(inner.as_fd(), &name)?;
        }
        fs::unlinkat(&self.directory, name, AtFlags::REMOVEDIR)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deep_tree_without_permissions_is_removed() {
        let top = tempfile::tempdir().unwrap();
        let mut directory = fs::open(top.path(), OPEN_DIRECTORY, Mode::empty()).unwrap();
        // These are more levels than a path can name, and than a process may have descriptors by default.
        for _ in 0..3000 {
            fs::mkdirat(&directory, c"d", Mode::RWXU).unwrap();
            let inner = open_directory(&directory, b"d").unwrap();
            fs::fchmod(&directory, Mode::empty()).unwrap();
            directory = inner;
        }
        drop(directory);

        remove_tree(top.path()).unwrap();
        assert!(!top.path().exists());
    }
}
