//! Runs tests in a confined process of their own. Linux only.
//!
//! The owner, `peerd` or `runner --sandbox`, describes what tests may access in a [`Confinement`](confine::Confinement),
//! and has [`detect`](job_process::detect) find how much of it this machine can enforce. It then starts a
//! [`JobProcess`](job_process::JobProcess), and sends it leases through a pipe. That process [confines](confine) itself
//! before it runs anything, and its supervisor holds the job to its [`limits`]. For the tests of this machine,
//! [`SandboxOptions`] makes such a process an executor of the run.
//!
//! `runner --sandbox` also confines itself, with the same code: see [`outer`].

pub mod confine;
mod executor;
pub mod job_process;
pub mod limits;
pub mod outer;

pub use executor::SandboxOptions;
