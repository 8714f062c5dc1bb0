//! Clusters in one process: daemons discover each other and authenticate, trust spreads and is withdrawn, and tests run
//! on peers.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![allow(clippy::expect_used, clippy::panic, reason = "likewise")]

mod blobs;
mod cable;
mod cables;
mod changes;
mod confined;
mod crowd;
mod defects;
mod disks;
mod early;
mod engines;
mod equality;
mod harness;
mod hostile;
mod liar;
mod liars;
mod local;
mod manners;
mod mesh;
mod node;
mod own_suites;
mod ports;
mod redial;
mod reruns;
mod run;
mod sharing;
mod strangers;
mod test262;
mod trust;
mod versions;
mod visitor;
mod work;
mod work_jobs;
