//! How much of this machine a client's job may use: memory, processes, disk and time.
//!
//! Address space is never limited, because engines reserve far more than they use.
//!
//! | file | holds |
//! |---|---|
//! | `job_limits` | [`JobLimits`], and those of them that the kernel enforces for each process |
//! | `cgroup` | memory and processes by cgroup v2, where the daemon has a cgroup to itself |
//! | `memory` | measures the memory of a job without a cgroup |
//! | `board` | adds up the memory of all jobs without a cgroup |
//! | `watch` | the supervisor's periodic check |

#![allow(
    clippy::disallowed_methods,
    reason = "these files are the kernel's, or the daemon's own"
)]

mod board;
mod cgroup;
mod job_limits;
mod memory;
mod watch;

pub use cgroup::{Cgroup, delegated_cgroup};
pub use job_limits::JobLimits;
pub(super) use watch::{Excess, LimitWatch};
