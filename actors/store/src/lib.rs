//! The inputs of a run, addressed by content: from the files of a tree to a directory on another machine.
//!
//! | module | holds |
//! |---|---|
//! | [`inputs`] | the files of a run as a Merkle tree, and packs of the blobs that a peer lacks |
//! | [`blobs`] | the store in which a peer keeps blobs |
//! | [`workspace`] | the directory that a peer lays out for a run |
//! | [`cleaning`] | what is removed from store and workspaces: by age, size and free space |
//! | [`engine`] | what an engine needs from a machine, and what a machine provides |
//! | `damage` | how damage on a disk shows |
//! | [`sealed`] | files that can be regenerated: read if intact, otherwise ignored |
//!
//! Threads: this module has none. Hashing and laying out use rayon's threads; callers must be on threads that may
//! block.
//!
//! Invariants: a blob is verified against its digest when it is stored and when it is laid out; a stored file is
//! complete before it gets its name.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod blobs;
pub mod cleaning;
mod damage;
pub mod engine;
pub mod inputs;
pub mod workspace;

pub use damage::Findings;
pub use damage::digest_of;
