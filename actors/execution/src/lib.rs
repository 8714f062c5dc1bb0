//! Runs leased tests on this machine: a lease goes in, and a judged result comes out.
//!
//! [`executor`] has the messages between a scheduler and any executor. The [`pool`] is the executor of
//! this machine. To follow a test, start at [`LocalPool`](pool::LocalPool), which queues an
//! [`Order`](executor::Order)'s leases, go on to the [`ProcessRunner`](pool::ProcessRunner) that takes
//! one, and then to `pool/attempt/mod.rs`, which starts the process through [`flotilla_os::process`].
//! [`listing`] runs the commands that list tests in the same guarded way, before a run begins.
//!
//! Each `ProcessRunner` has a thread of a `SyncArbiter`, which does nothing else while a test's process
//! runs. Each lease is answered exactly once, and a test's processes, grandchildren included, end no
//! later than the run.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod environment;
pub mod executor;
pub mod listing;
pub mod pool;
pub mod sandbox;
