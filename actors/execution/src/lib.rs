//! Running tests on this machine: a lease in, a verdict out.
//!
//! | module | holds |
//! |---|---|
//! | [`executor`] | the messages between a scheduler and an executor |
//! | [`pool`] | [`LocalPool`](pool::LocalPool) and its [`ProcessRunner`](pool::ProcessRunner)s |
//! | [`process`] | one command from its spawn to its end, with deadline, capture and stop |
//! | [`preparation`] | limits, a network namespace and a terminal for a test's process |
//! | [`listing`] | runs the commands that list tests, before a run |
//! | [`marker`] | recognises the processes of a run |
//! | [`orphans`] | ends grandchildren that outlive their test, while the runner lives |
//! | [`reaper`] | the process that ends everything if the runner is killed |
//! | [`job_process`] | a pool in a confined process of its own |
//! | [`confine`] | what the tests of a job process may access |
//! | [`limits`] | how much they may use |
//! | `scratch` | the directory of files that are put together for tests |
//! | `procfs` | information about processes from /proc |
//!
//! Threads: each [`ProcessRunner`](pool::ProcessRunner) has its own thread of a `SyncArbiter`, which does nothing else
//! while a test's process runs; the reaper, a job process and its supervisor are separate processes.
//!
//! Invariants: each lease is answered by exactly one ending; a test's processes, grandchildren included, end no later
//! than the run.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod environment;
pub mod executor;
pub mod listing;
pub mod pool;
