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

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod blobs;
pub mod cleaning;
mod damage;
mod disk;
pub mod engine;
pub mod inputs;
pub mod workspace;

pub use damage::{Findings, digest_of};
pub use disk::DiskError;
