//! Multi-machine tests with the real binaries: `peerd` on its own, runs on peers, faulty networks,
//! and workers started through ssh, Slurm or the Remote Execution API.

#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod consent;
mod discovery;
mod elsewhere;
mod faults;
mod healthy;
mod late_daemon;
mod pairing;
mod peerd;
mod planted_files;
mod runs;
mod unlike_peers;
