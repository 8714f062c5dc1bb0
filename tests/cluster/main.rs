//! In-process cluster tests: daemons discover and authenticate each other, trust is propagated and
//! revoked, and tests run on peers.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::expect_used, clippy::panic, reason = "likewise")]

mod baseline;
mod blobs;
mod cables;
mod changes;
mod confined;
mod crowd;
mod defects;
mod disks;
mod equality;
mod harness;
mod hostile;
mod inputs;
mod liars;
mod local;
mod own_restart;
mod redial;
mod run;
mod strangers;
mod suites;
mod trust;
mod versions;
mod visitor;
mod work;
mod work_jobs;
