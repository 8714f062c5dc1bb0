//! How damage on a disk shows.

use std::io::{self, Read, Write};
use std::path::PathBuf;

use flotilla_messages::inputs::{Digest, Hasher};
pub(super) use flotilla_os::is_damage;

/// The number of bytes to read at a time.
const BUFFER: usize = 64 << 10;

/// The result of verifying files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The number of files that were checked.
    pub files: usize,
    /// Those that are damaged. Clients choose the names in workspaces.
    pub damaged: Vec<PathBuf>,
}

/// Reads to the end, and returns the digest of the bytes.
pub fn digest_of(from: impl Read) -> io::Result<Digest> {
    copy_and_digest(from, io::sink())?
}

/// Copies to the end, and returns the digest of the bytes. The outer error is that of writing, the inner one that of
/// reading.
pub(super) fn copy_and_digest(
    mut from: impl Read,
    mut to: impl Write,
) -> io::Result<io::Result<Digest>> {
    let mut buffer = vec![0; BUFFER];
    let mut hasher = Hasher::new();
    loop {
        match from.read(&mut buffer) {
            Ok(0) => return Ok(Ok(hasher.digest())),
            Ok(count) => {
                hasher.update(&buffer[..count]);
                to.write_all(&buffer[..count])?;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Ok(Err(error)),
        }
    }
}
