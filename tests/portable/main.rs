//! Local runs of the real `runner`, with tests that pass on Linux, macOS and Windows.
//!
//! The engine is the [stub](stub.rs), so these tests need no shell. Each feature has a test here;
//! its details are tested on Linux, in `tests/cli`. `.ci/full windows` runs this binary under Wine.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod bad_input;
mod demo;
mod expectations;
mod kinds;
mod processes;
mod records;
mod reports;
mod selecting;
mod systems;
mod tree;
mod workflows;
