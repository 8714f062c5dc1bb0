//! The attacks of the threat table in docs/security.md, against the real binaries. If root runs these tests, the daemons
//! have another user.

#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod engines;
mod escapes;
mod guest;
mod limits;
#[path = "../machine/mod.rs"]
mod machine;
mod sandbox;
#[path = "../support/mod.rs"]
mod support;
