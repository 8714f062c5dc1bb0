//! The client's side of inputs: from files on disk to a Merkle tree, and from the blobs that a peer lacks to packs.
//!
//! Everything here blocks, on the disk and on all cores, and must not be called on the thread of an arbiter.
//!
//! | file | holds |
//! |---|---|
//! | `scan` | [`scan()`]: the files of a [`Selection`] as a [`Tree`] |
//! | `walk` | lists directories and reads their files, on all cores |
//! | `file` | the digest of one file, and whether the file changed meanwhile |
//! | `link` | the target that a symbolic link has in the tree |
//! | `tree` | [`Tree`], and how its directories are made from places |
//! | `unsent` | [`UnsentInputs`]: what was left out, and the tests that need it |
//! | `stat_cache` | [`StatCache`]: digests of files that have not changed since they were read |
//! | `packs` | [`Packs`]: the blobs that a peer lacks, pack by pack |
//! | `watched` | [`WatchedFile`]: whether a file still has the content that a run began with |
//! | `error` | [`ScanError`], [`SendError`] |

mod error;
mod file;
mod link;
mod packs;
mod scan;
mod stat_cache;
#[cfg(test)]
mod tests;
mod tree;
mod unsent;
mod walk;
mod watched;

pub use error::{ScanError, SendError};
pub use packs::Packs;
pub use scan::{Placed, Selection, scan};
pub use stat_cache::{SaveError, StatCache};
pub use tree::{Counts, Source, Tree};
pub use unsent::UnsentInputs;
pub use walk::LEFT_OUT;
pub use watched::{ScannedFile, WatchedFile};
