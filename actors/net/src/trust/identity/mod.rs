//! This machine's key, and its state of trust on disk.
//!
//! | file | holds |
//! |---|---|
//! | `key` | [`Identity`]: the private key; reads and writes keys as PEM |
//! | `home` | [`Home`]: the directory with the identity, approvals, bars and statements |
//! | `running` | [`Claim`]: which daemon runs in a home directory, and where it listens |
//! | `files` | atomic file operations: temporary name, fsync, rename |
//! | `error` | [`HomeError`], [`NoPublicKey`] |

#![allow(
    clippy::disallowed_methods,
    reason = "the home is private, which this module checks"
)]

mod error;
mod files;
mod home;
mod key;
mod running;
#[cfg(test)]
mod tests;

pub use error::{HomeError, NoPublicKey};
pub use home::{Contents, Home, Lock};
pub use key::{Identity, public_key, public_key_file};
pub use running::{Claim, ClaimError, Ports};
