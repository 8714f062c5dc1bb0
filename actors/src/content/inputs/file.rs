//! One file: its metadata, and the digest of its content.

use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use flotilla_messages::inputs::{Digest, Hasher};
use rustix::fs::OFlags;

use super::error::ScanError;

/// The number of attempts to read a file that changes while it is read.
const ATTEMPTS: usize = 3;
/// The number of bytes to read at a time.
const BUFFER: usize = 128 << 10;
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
        let nanoseconds =
            |seconds: i64, rest: i64| seconds.saturating_mul(1_000_000_000).saturating_add(rest);
        Self {
            dev: meta.dev(),
            ino: meta.ino(),
            size: meta.size(),
            mtime: nanoseconds(meta.mtime(), meta.mtime_nsec()),
            ctime: nanoseconds(meta.ctime(), meta.ctime_nsec()),
            mode: meta.mode(),
        }
    }
}

/// Opens a file without following a link, and without waiting for the writer of a pipe.
pub(super) fn open(path: &Path) -> io::Result<File> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY;
    OpenOptions::new().read(true).custom_flags(flags.bits().cast_signed()).open(path)
}

/// A file that was read.
pub(super) struct Content {
    /// The digest of its content.
    pub(super) digest: Digest,
    /// The file's metadata, which did not change while it was read.
    pub(super) stat: Stat,
    /// The content, if it is small.
    pub(super) content: Option<Arc<[u8]>>,
}

/// Reads a file and computes its digest.
pub(super) fn digest(path: &Path) -> Result<Content, ScanError> {
    digest_watched(path, || {})
}

/// Reads a file and computes its digest; calls `watch` after every read.
fn digest_watched(path: &Path, mut watch: impl FnMut()) -> Result<Content, ScanError> {
    let mut buffer = Vec::new();
    let mut attempt = || -> io::Result<Option<Content>> {
        let mut file = open(path)?;
        let meta = file.metadata()?;
        if !meta.is_file() {
            return Ok(None);
        }
        let before = Stat::of(&meta);
        // One byte more than the file's size, so that a file that fits takes two calls.
        buffer.resize(BUFFER.min(usize::try_from(before.size).unwrap_or(BUFFER).saturating_add(1)), 0);
        let mut hasher = Hasher::new();
        let mut size = 0;
        loop {
            match file.read(&mut buffer) {
                Ok(0) => break,
                Ok(count) => {
                    hasher.update(&buffer[..count]);
                    size += count as u64;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
            watch();
            // A writer appends to the file faster than it is read.
            if size > before.size {
                return Ok(None);
            }
        }
        let after = Stat::of(&file.metadata()?);
        let small = before.size <= SMALL && before.size < buffer.len() as u64;
        Ok((size == before.size && before == after).then(|| Content {
            digest: hasher.digest(),
            stat: before,
            // The content came with one call: the second one found the end.
            content: small.then(|| buffer[..size as usize].into()),
        }))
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
        let append = || File::options().append(true).open(&path).unwrap().write_all(b"x").unwrap();
        for changes in 0..5 {
            fs::write(&path, vec![b'x'; 3 * BUFFER]).unwrap();
            let mut left = changes;
            let mut reads = 0;
            let result = digest_watched(&path, || {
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
            if shrink { file.set_len(1).unwrap() } else { (&file).write_all(b"y").unwrap() }
        };
        for shrink in [true, false] {
            fs::write(&path, vec![b'x'; 2 * BUFFER]).unwrap();
            let mut changed = false;
            let Content { digest, .. } = digest_watched(&path, || {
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
            assert_eq!(digest, Digest::of(&fs::read(&path).unwrap()), "as it was at last");
        }
    }
}
