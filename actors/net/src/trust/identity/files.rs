//! Atomic file operations: even after a crash, a file is either complete or absent.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use flotilla_os::{AtomicFile, WriteRoot};
use rustix::fs::OFlags;
use zeroize::Zeroizing;

use super::HomeError;

/// The mode of files that only the owner may read.
pub const PRIVATE: u32 = 0o600;
/// The mode of files that others may read.
pub const PUBLIC: u32 = 0o644;

/// Creates the directory and its parents unless they exist. New ones get `mode`, restricted further
/// by the umask.
pub fn create_directory(path: &Path, mode: u32) -> Result<(), HomeError> {
    let made = fs::DirBuilder::new()
        .recursive(true)
        .mode(mode)
        .create(path);
    made.map_err(HomeError::io("create the directory", path))
}

/// Checks that only the owner can create files in a directory, and that the owner is this user or
/// root.
pub fn check_directory(path: &Path) -> Result<(), HomeError> {
    let meta = fs::metadata(path).map_err(HomeError::io("read", path))?;
    if !may_act_as_owner(&meta) && meta.uid() != 0 {
        return Err(HomeError::OtherOwner(path.to_owned()));
    }
    let mode = meta.mode() & 0o7777;
    if mode & 0o022 != 0 {
        Err(HomeError::Writable {
            path: path.to_owned(),
            mode,
        })
    } else {
        Ok(())
    }
}

/// Whether a file belongs to this user. For root, every file does: root may act for its owner.
pub fn may_act_as_owner(meta: &fs::Metadata) -> bool {
    let user = rustix::process::geteuid();
    user.is_root() || meta.uid() == user.as_raw()
}

/// Writes a [`PUBLIC`] file, replacing the existing one if any.
pub fn replace(path: &Path, bytes: &[u8]) -> Result<(), HomeError> {
    write(path, bytes, PUBLIC, |draft| draft.replace()).map_err(HomeError::io("write", path))?;
    sync_parent(path)
}

/// Creates a file unless it exists. Returns whether it was created.
pub fn create(path: &Path, bytes: &[u8], mode: u32) -> Result<bool, HomeError> {
    match write(path, bytes, mode, |draft| draft.create()) {
        Ok(()) => sync_parent(path).map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(HomeError::io("write", path)(error)),
    }
}

/// Removes a file. A file that does not exist is not an error.
pub fn remove(path: &Path) -> Result<(), HomeError> {
    match fs::remove_file(path) {
        Ok(()) => sync_parent(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(HomeError::io("remove", path)(error)),
    }
}

/// Removes incomplete files that were left behind. No other process may be writing to the
/// directory.
pub fn remove_temporary(directory: &Path) -> Result<(), HomeError> {
    for name in names(directory)? {
        if name.starts_with('.') && name.ends_with(AtomicFile::SUFFIX) {
            remove(&directory.join(name))?;
        }
    }
    Ok(())
}

/// Returns the sorted names in a directory. Names that are not UTF-8 are skipped, because none of
/// our files has one.
pub fn names(directory: &Path) -> Result<Vec<String>, HomeError> {
    let entries = fs::read_dir(directory).map_err(HomeError::io("read", directory))?;
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(HomeError::io("read", directory))?;
        names.extend(entry.file_name().into_string());
    }
    names.sort_unstable();
    Ok(names)
}

/// Opens a regular file. Never waits for the writer of a pipe; follows a symbolic link only if
/// `follow` is true.
pub fn open(path: &Path, follow: bool) -> Result<File, HomeError> {
    let mut flags = OFlags::NONBLOCK | OFlags::NOCTTY;
    if !follow {
        flags |= OFlags::NOFOLLOW;
    }
    let opened = OpenOptions::new()
        .read(true)
        .custom_flags(flags.bits().cast_signed())
        .open(path);
    let file = match opened {
        Err(error) if error.raw_os_error() == Some(rustix::io::Errno::LOOP.raw_os_error()) => {
            return Err(HomeError::NotAFile(path.to_owned()));
        }
        opened => opened.map_err(HomeError::io("read", path))?,
    };
    let meta = file.metadata().map_err(HomeError::io("read", path))?;
    if meta.is_file() {
        Ok(file)
    } else {
        Err(HomeError::NotAFile(path.to_owned()))
    }
}

/// Reads a regular file of at most `limit` bytes; follows a symbolic link only if `follow` is true.
pub fn read(path: &Path, follow: bool, limit: usize) -> Result<Zeroizing<Vec<u8>>, HomeError> {
    read_open(&open(path, follow)?, path, limit)
}

/// Reads an open file. The bytes are wiped when dropped, because they may be a private key.
fn read_open(file: &File, path: &Path, limit: usize) -> Result<Zeroizing<Vec<u8>>, HomeError> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(limit + 1));
    let read = file.take(limit as u64 + 1).read_to_end(&mut bytes);
    read.map_err(HomeError::io("read", path))?;
    if bytes.len() > limit {
        Err(HomeError::TooLarge {
            path: path.to_owned(),
            limit,
        })
    } else {
        Ok(bytes)
    }
}

/// Reads a file of at most `limit` bytes, unless other users have access to it.
pub fn read_private(path: &Path, limit: usize) -> Result<Zeroizing<Vec<u8>>, HomeError> {
    let file = open(path, false)?;
    // Check the open file, so that it cannot be swapped after the check.
    let meta = file.metadata().map_err(HomeError::io("read", path))?;
    if !may_act_as_owner(&meta) {
        return Err(HomeError::OtherOwner(path.to_owned()));
    }
    let mode = meta.mode() & 0o7777;
    if mode & 0o077 != 0 {
        return Err(HomeError::Exposed {
            path: path.to_owned(),
            mode,
        });
    }
    read_open(&file, path, limit)
}

/// Writes and syncs a temporary file, then calls `finish` to move it into place.
fn write(
    path: &Path,
    bytes: &[u8],
    mode: u32,
    finish: fn(AtomicFile<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let dir = WriteRoot::open(path.parent().unwrap_or(path))?;
    let mut draft = dir.draft(path.file_name().unwrap_or_default().as_ref(), mode)?;
    draft.file.write_all(bytes)?;
    draft.file.sync_all()?;
    finish(draft)
}

/// Makes a created, renamed or removed file name in the parent directory durable.
fn sync_parent(path: &Path) -> Result<(), HomeError> {
    let parent = path.parent().unwrap_or(Path::new("/"));
    File::open(parent)
        .and_then(|dir| dir.sync_all())
        .map_err(HomeError::io("write", parent))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn create_never_overwrites_and_replace_does() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        assert!(create(&path, b"first", 0o600).unwrap());
        assert!(!create(&path, b"second", 0o600).unwrap());
        assert_eq!(fs::read(&path).unwrap(), b"first");
        replace(&path, b"third").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"third");
        assert_eq!(names(dir.path()).unwrap(), ["file"], "nothing else is left");
    }

    #[test]
    fn a_file_that_cannot_be_put_there_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("directory");
        fs::create_dir_all(path.join("full")).unwrap();
        assert_matches!(
            replace(&path, b"x"),
            Err(HomeError::Io(error)) if error.to_string().starts_with("cannot write")
        );
        assert_eq!(names(dir.path()).unwrap(), ["directory"]);
    }

    #[test]
    fn a_secret_is_never_open_to_others_not_even_for_a_moment() {
        let dir = tempfile::tempdir().unwrap();
        let check = |draft: AtomicFile<'_>| {
            assert_eq!(draft.file.metadata()?.permissions().mode() & 0o777, 0o600);
            Ok(())
        };
        write(&dir.path().join("key"), b"secret", 0o600, check).unwrap();
    }

    #[test]
    fn a_pipe_is_refused_and_not_waited_for() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pipe");
        rustix::fs::mknodat(
            rustix::fs::CWD,
            &path,
            rustix::fs::FileType::Fifo,
            rustix::fs::Mode::RWXU,
            0,
        )
        .unwrap();
        assert_matches!(open(&path, true), Err(HomeError::NotAFile(_)));
    }
}
