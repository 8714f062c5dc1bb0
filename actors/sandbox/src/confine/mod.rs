//! Confines a [job process](super::job_process), and with it every test that it starts. docs/security.md has the promise.
//!
//! Each step applies to the calling thread and its descendants, and cannot be undone. So the steps run while the
//! process has one thread, and the process ends with its job.
//!
//! | file | holds |
//! |---|---|
//! | `confinement` | [`Confinement`]: what tests may access |
//! | `enter` | the steps, in their order |
//! | `namespaces` | user, PID, IPC and network namespaces |
//! | `visible` | which paths of this machine tests get |
//! | `mounts` | a root directory that contains only those |
//! | `user` | the user and the capabilities |
//! | `access` | Landlock |
//! | `syscalls` | seccomp |

#![allow(
    clippy::disallowed_methods,
    reason = "these files are the kernel's, in /proc, /sys and /dev"
)]

mod access;
mod confinement;
mod enter;
mod mounts;
mod namespaces;
mod syscalls;
mod user;
mod visible;

pub(super) use confinement::Doing;
pub use confinement::{ConfineError, Confinement, JobNetwork};
pub use user::guest_user;
pub use visible::is_installed;
