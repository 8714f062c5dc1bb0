//! The inputs of a run, addressed by content: from the files of a tree to a directory on another machine.
//!
//! A tour, in the order in which a file travels:
//!
//! 1. On the client, [`engine::survey`] finds the libraries that must go along with the engine.
//! 2. [`inputs::scan`] reads the selected files into a Merkle tree, and [`inputs::Packs`] packs the blobs that a peer lacks.
//! 3. On the peer, a [`blobs::BlobStore`] keeps these packs from run to run.
//! 4. A [`workspace::Workspace`] is changed by differences until it matches the tree. The tests run there.
//! 5. Afterwards, [`cleaning::Retention`] removes what is too old or too much.
//!
//! Threads: this crate has none. Hashing and laying out use rayon's threads; callers must be on threads that may block.
//!
//! Invariants: a blob is verified against its digest when it is stored and when it is laid out; a stored file is
//! complete before it gets its name.

#[cfg(target_os = "linux")]
pub mod blobs;
#[cfg(target_os = "linux")]
pub mod cleaning;
#[cfg(target_os = "linux")]
mod disk;
pub mod engine;
pub mod inputs;
#[cfg(target_os = "linux")]
pub mod workspace;

use std::io::{self, Read, Write};
use std::path::PathBuf;

use flotilla_messages::inputs::{Digest, Hasher};

#[cfg(target_os = "linux")]
pub use self::disk::DiskError;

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
fn copy_and_digest(mut from: impl Read, mut to: impl Write) -> io::Result<io::Result<Digest>> {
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
