//! Runs the attacks from the threat table in SECURITY.md against the real binaries. If
//! the tests run as root, the daemons run as a different user.

#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod escapes;
mod guest;
mod keys;
mod limits;
mod links;
mod neighbors;
mod page;
mod planted;
mod ports;
mod trees;
