//! Reads the metadata and content digest of a single file.

use std::fs::{File, Metadata};
use std::io::{self, Read};
use std::path::Path;

use flotilla_messages::inputs::{Digest, Hasher};
use flotilla_os::files::{DirectoryHandle, FileStamp, open_unfollowed};

use super::ScanError;

/// The number of attempts to read a file that changes while it is read.
const ATTEMPTS: usize = 3;
/// The number of bytes to read at a time.
pub(super) const BUFFER: usize = 128 << 10;
/// The maximum size in bytes of files whose content is kept.
pub(super) const SMALL: u64 = 64 << 10;

/// The location of a file. Using an open directory saves the kernel from resolving the full path
/// for each file.
#[derive(Clone, Copy)]
pub(super) struct FileLocation<'a> {
    pub directory: Option<&'a DirectoryHandle>,
    /// The path relative to `directory` or, without one, to the working directory.
    pub name: &'a Path,
    /// The whole path, for errors.
    pub path: &'a Path,
}

impl<'a> FileLocation<'a> {
    pub(super) fn new(path: &'a Path) -> Self {
        Self {
            directory: None,
            name: path,
            path,
        }
    }

    /// Returns the stamp if it is a regular file. A link is not followed.
    pub(super) fn stat(self) -> io::Result<Option<FileStamp>> {
        match self.directory {
            Some(directory) => directory.stamp(self.name),
            None => Ok(regular_stamp(&self.name.symlink_metadata()?)),
        }
    }

    fn open(self) -> io::Result<File> {
        match self.directory {
            Some(directory) => directory.open_file(self.name),
            None => open_unfollowed(self.name),
        }
    }
}

fn regular_stamp(file: &Metadata) -> Option<FileStamp> {
    file.is_file().then(|| file.into())
}

/// A file's digest and metadata, from reading it or from the cache.
pub(super) struct HashedFile {
    /// The digest of its content.
    pub(super) digest: Digest,
    /// The file's metadata, which did not change while it was read.
    pub(super) stat: FileStamp,
    /// Whether the file is small and its entire content is at the start of the buffer.
    pub(super) is_in_buffer: bool,
}

/// Reads a file through a buffer of [`BUFFER`] bytes, and computes its digest.
pub(super) fn digest(
    location: FileLocation<'_>,
    buffer: &mut [u8],
) -> Result<HashedFile, ScanError> {
    digest_with_hook(location, buffer, || {})
}

/// Reads a file and computes its digest; calls `after_read` after every read.
fn digest_with_hook(
    location: FileLocation<'_>,
    buffer: &mut [u8],
    mut after_read: impl FnMut(),
) -> Result<HashedFile, ScanError> {
    let path = location.path;
    let mut attempt = || -> io::Result<Option<HashedFile>> {
        let mut file = location.open()?;
        let Some(before) = regular_stamp(&file.metadata()?) else {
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
            after_read();
            // The file is growing, possibly faster than it can be read.
            if size > before.size {
                return Ok(None);
            }
            if size == before.size && count < buffer.len() {
                break;
            }
        }
        let after = regular_stamp(&file.metadata()?);
        // Some file systems return short reads, in which case the buffer only holds the last chunk.
        let is_in_buffer = size <= SMALL && last as u64 == size;
        Ok(
            (size == before.size && Some(before) == after).then(|| HashedFile {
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
    Err(ScanError::ChangedWhileRead(path.to_owned()))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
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
                .unwrap();
        };
        for changes in 0..5 {
            fs::write(&path, vec![b'x'; 3 * BUFFER]).unwrap();
            let mut left = changes;
            let mut reads = 0;
            let result = digest_with_hook(FileLocation::new(&path), &mut vec![0; BUFFER], || {
                reads += 1;
                // Once per attempt: the fourth read of each attempt finds more than was there.
                if left > 0 && reads % 4 == 1 {
                    left -= 1;
                    append();
                }
            });
            match result {
                Ok(HashedFile { digest, stat, .. }) => {
                    assert!(changes < 3);
                    assert_eq!(digest, Digest::from_content(&fs::read(&path).unwrap()));
                    assert_eq!(stat.size, (3 * BUFFER + changes) as u64);
                }
                Err(error) => {
                    assert_matches!(error, ScanError::ChangedWhileRead(_));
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
                file.set_len(1).unwrap();
            } else {
                (&file).write_all(b"y").unwrap();
            }
        };
        for shrink in [true, false] {
            fs::write(&path, vec![b'x'; 2 * BUFFER]).unwrap();
            let mut changed = false;
            let HashedFile { digest, .. } =
                digest_with_hook(FileLocation::new(&path), &mut vec![0; BUFFER], || {
                    if !changed {
                        changed = true;
                        // Repeat until the metadata differs: the steps of file times are
                        // milliseconds long.
                        let before = fs::metadata(&path)
                            .map(|meta| FileStamp::from(&meta))
                            .unwrap();
                        while fs::metadata(&path)
                            .map(|meta| FileStamp::from(&meta))
                            .unwrap()
                            == before
                        {
                            change(shrink);
                        }
                    }
                })
                .unwrap();
            assert_eq!(
                digest,
                Digest::from_content(&fs::read(&path).unwrap()),
                "as it was at last"
            );
        }
    }
}
