//! The inputs that a peer keeps: a store of blobs by content, limited in size.
//!
//! ```text
//! DIR/packs/...    small blobs in packs as received; named by the digest of the compressed bytes
//! DIR/ab/cdef...   a large blob, named by its digest
//! DIR/incoming/N   what is incomplete or not verified yet
//! DIR/lock         held while a store is open
//! ```
//!
//! The mtime of a blob or pack is the time of its last use.
//!
//! Small blobs are not unpacked into files: creating a file costs as much as all other work for a blob, and the
//! workspace has to create one anyway. A pack is kept or evicted as a whole.
//!
//! A file gets its name only after all blobs in it have been verified against their digests. Nothing is synced to disk,
//! so a power failure may leave a named file empty or torn. Therefore packs and large blobs are verified whenever they
//! are read, even if only their length is wrong. This also finds damage by a failing disk or a careless user.
//! Damaged files are removed, and their blobs are requested again.
//!
//! | file | holds |
//! |---|---|
//! | `store` | [`BlobStore`] |
//! | `files` | the names of files, and how they are written and found |
//! | `packed` | a pack as a file |
//! | `ledger` | the pure core: what is held, what is pinned, what must be evicted |
//! | `compaction` | which packs are rewritten, so that unused blobs can go |
//! | `verify` | [`verify_store`] |
//! | `error` | [`BlobError`], and whose [`Fault`] it is |

#![allow(
    clippy::disallowed_methods,
    reason = "the store is private, and names its files by digests"
)]

mod compaction;
mod error;
mod files;
mod ledger;
mod packed;
mod store;
#[cfg(test)]
mod tests;
mod verify;

pub use error::{BlobError, Fault};
pub use ledger::PinId;
pub use packed::Body;
pub use store::{BlobStore, Located, Owner, PackName, Piece, Usage};
pub use verify::verify_store;
