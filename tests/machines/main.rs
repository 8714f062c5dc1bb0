//! Several machines with the real programs: `peerd` by itself, runs on peers, networks with faults, and workers that are
//! started by ssh, by Slurm or through the Remote Execution API.

#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod discovery;
mod elsewhere;
mod faults;
mod pairing;
mod peerd;
mod runs;
