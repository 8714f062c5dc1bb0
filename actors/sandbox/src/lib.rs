//! Runs tests in a confined process of their own. Linux only.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod confine;
pub mod job_process;
pub mod limits;
