//! Tests on whole trees, made for the purpose: which tests are listed, how they run, and which
//! errors are reported.

#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test")]

mod cases;
mod classic;
mod newer;
mod problems;
mod recent;
mod selection;
mod shards;
mod trees;
mod versions;
