//! Runs tests in a separate, confined process. Linux only.
//!
//! The owner (`peerd` or `runner --sandbox`) describes what tests may access in a
//! [`Confinement`](confine::Confinement), and calls [`detect`](job_process::detect) to find out how
//! much of it this machine can enforce. It then starts a [`JobProcess`](job_process::JobProcess)
//! and sends it leases through a pipe. That process [confines](confine) itself before it runs
//! anything, and its supervisor enforces the job's [`limits`]. For local tests, [`SandboxOptions`]
//! turns such a process into an executor for the run.
//!
//! `runner --sandbox` also confines itself, with the same code: see [`outer`].

pub mod confine;
mod executor;
pub mod job_process;
pub mod limits;
pub mod outer;

pub use executor::SandboxOptions;
