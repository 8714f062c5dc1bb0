//! One file: its metadata, and the digest of its content.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use flotilla_messages::inputs::{Digest, Hasher};
use flotilla_os::nanoseconds;
use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags};

use super::error::ScanError;

/// The number of attempts to read a file that changes while it is read.
const ATTEMPTS: usize = 3;
/// The number of bytes to read at a time.
pub(super) const BUFFER: usize = 128 << 10;
/// The maximum size in bytes of files whose content is kept.
pub(super) const SMALL: u64 = 64 << 10;

/// The values by which a change of a file is detected without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stat {
    pub dev: u64,
    pub ino: u64,
    pub size: u64,
    /// The last change of the content, in nanoseconds since the epoch. Anybody may set it.
    pub mtime: i64,
    /// The last change of anything, in nanoseconds since the epoch. Nobody can set it.
    pub ctime: i64,
    pub mode: u32,
}

impl Stat {
    pub(super) fn of(meta: &Metadata) -> Self {
        Self {
            dev: meta.dev(),
            ino: meta.ino(),
            size: meta.size(),
            mtime: nanoseconds(meta.mtime(), meta.mtime_nsec()),
            ctime: nanoseconds(meta.ctime(), meta.ctime_nsec()),
            mode: meta.mode(),
        }
    }

    /// Returns `None` if it is no regular file.
    #[allow(
        clippy::unnecessary_cast,
        reason = "the types of these fields differ between architectures"
    )]
    fn of_regular(stat: &rustix::fs::Stat) -> Option<Self> {
        (FileType::from_raw_mode(stat.st_mode) == FileType::RegularFile).then(|| Self {
            dev: stat.st_dev as u64,
            ino: stat.st_ino as u64,
            size: stat.st_size as u64,
            mtime: nanoseconds(stat.st_mtime as i64, stat.st_mtime_nsec as i64),
            ctime: nanoseconds(stat.st_ctime as i64, stat.st_ctime_nsec as i64),
            mode: stat.st_mode as u32,
        })
    }
}

/// Where a file is. In an open directory, the kernel need not walk the whole path again for each file.
#[derive(Clone, Copy)]
pub(super) struct Location<'a> {
    pub directory: BorrowedFd<'a>,
    /// The path from that directory.
    pub name: &'a Path,
    /// The whole path, for errors.
    pub path: &'a Path,
}

impl<'a> Location<'a> {
    pub(super) fn of(path: &'a Path) -> Self {
        Self {
            directory: CWD,
            name: path,
            path,
        }
    }

    /// Returns the metadata if it is a regular file. A link is not followed.
    pub(super) fn stat(self) -> io::Result<Option<Stat>> {
        Ok(Stat::of_regular(&rustix::fs::statat(
            self.directory,
            self.name,
            AtFlags::SYMLINK_NOFOLLOW,
        )?))
    }

    fn open(self) -> io::Result<File> {
        let flags =
            OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY;
        Ok(rustix::io::retry_on_intr(|| {
            rustix::fs::openat(self.directory, self.name, flags, Mode::empty())
        })?
        .into())
    }
}

/// Opens a file without following a link, and without waiting for the writer of a pipe.
pub(super) fn open(path: &Path) -> io::Result<File> {
    Location::of(path).open()
}

/// A file that was read.
pub(super) struct Content {
    /// The digest of its content.
    pub(super) digest: Digest,
    /// The file's metadata, which did not change while it was read.
    pub(super) stat: Stat,
    /// Whether the file is small, and the buffer begins with all of it.
    pub(super) is_in_buffer: bool,
}

/// Reads a file through a buffer of [`BUFFER`] bytes, and computes its digest.
pub(super) fn digest(location: Location<'_>, buffer: &mut [u8]) -> Result<Content, ScanError> {
    digest_watched(location, buffer, || {})
}

/// Reads a file and computes its digest; calls `watch` after every read.
fn digest_watched(
    location: Location<'_>,
    buffer: &mut [u8],
    mut watch: impl FnMut(),
) -> Result<Content, ScanError> {
    let path = location.path;
    let mut attempt = || -> io::Result<Option<Content>> {
        let mut file = location.open()?;
        let Some(before) = Stat::of_regular(&rustix::fs::fstat(&file)?) else {
            return Ok(None);
        };
        let mut hasher = Hasher::new();
        let mut size = 0;
        let mut last = 0;
        loop {
            let count = match file.read(buffer) {
                Ok(0) => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                count => count?,
            };
            hasher.update(&buffer[..count]);
            size += count as u64;
            last = count;
            watch();
            // A writer appends to the file faster than it is read.
            if size > before.size {
                return Ok(None);
            }
            if size == before.size && count < buffer.len() {
                break;
            }
        }
        let after = Stat::of_regular(&rustix::fs::fstat(&file)?);
        // Some file systems return less than was asked for: the buffer then has only the last piece.
        let is_in_buffer = size <= SMALL && last as u64 == size;
        Ok(
            (size == before.size && Some(before) == after).then(|| Content {
                digest: hasher.digest(),
                stat: before,
                is_in_buffer,
            }),
        )
    };
    for _ in 0..ATTEMPTS {
        if let Some(read) = attempt().map_err(ScanError::io(path))? {
            return Ok(read);
        }
    }
    Err(ScanError::Changes(path.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use super::*;

    #[test]
    fn a_file_that_changes_while_it_is_read_is_read_again_and_given_up_in_the_end() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let append = || {
            File::options()
                .append(true)
                .open(&path)
                .unwrap()
                .write_all(b"x")
                .unwrap()
        };
        for changes in 0..5 {
            fs::write(&path, vec![b'x'; 3 * BUFFER]).unwrap();
            let mut left = changes;
            let mut reads = 0;
            let result = digest_watched(Location::of(&path), &mut vec![0; BUFFER], || {
                reads += 1;
                // Once per attempt: the fourth read of each attempt finds more than was there.
                if left > 0 && reads % 4 == 1 {
                    left -= 1;
                    append();
                }
            });
            match result {
                Ok(Content { digest, stat, .. }) => {
                    assert!(changes < 3);
                    assert_eq!(digest, Digest::of(&fs::read(&path).unwrap()));
                    assert_eq!(stat.size, (3 * BUFFER + changes) as u64);
                }
                Err(error) => {
                    assert!(matches!(error, ScanError::Changes(_)), "{error}");
                    assert!(changes >= 3);
                }
            }
        }
    }

    #[test]
    fn a_file_that_shrinks_or_changes_while_being_read_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let change = |shrink: bool| {
            let file = File::options().write(true).open(&path).unwrap();
            if shrink {
                file.set_len(1).unwrap()
            } else {
                (&file).write_all(b"y").unwrap()
            }
        };
        for shrink in [true, false] {
            fs::write(&path, vec![b'x'; 2 * BUFFER]).unwrap();
            let mut changed = false;
            let Content { digest, .. } =
                digest_watched(Location::of(&path), &mut vec![0; BUFFER], || {
                    if !changed {
                        changed = true;
                        // Repeat until the metadata differs: the steps of file times are milliseconds long.
                        let before = fs::metadata(&path).map(|meta| Stat::of(&meta)).unwrap();
                        while fs::metadata(&path).map(|meta| Stat::of(&meta)).unwrap() == before {
                            change(shrink);
                        }
                    }
                })
                .unwrap();
            assert_eq!(
                digest,
                Digest::of(&fs::read(&path).unwrap()),
                "as it was at last"
            );
        }
    }
}
