//! Starts workers: by ssh, by any command, or as pilots of Slurm. Each way ends in a stream to a worker that has greeted.
//! From there on, the worker is a peer like any other.
//!
//! | file | holds |
//! |---|---|
//! | `launchers` | [`Launchers`]: from a [`WorkerStart`] to a stream |
//! | `options` | [`LaunchOptions`], and how users name hosts |
//! | `process` | a command whose standard input and output are a stream |
//! | `binaries` | the worker's program for each platform |
//! | `ssh` | the conversation that gets the program to a host and starts it |
//! | `slurm` | the job of the pilots, and their connections |
//!
//! Invariant: nothing that was started outlives the run, even if the runner is killed.

mod binaries;
mod launchers;
mod options;
mod process;
mod slurm;
mod ssh;

pub use launchers::{LaunchError, Launchers};
pub use options::{LaunchOptions, SlurmOptions, SshHost, SshOptions, WorkerStart};
