//! The Local port: runners and `peerd` commands with this host's own identity talk to its daemon.
//!
//! | file | holds |
//! |---|---|
//! | `handler` | [`LocalHandler`]: answers questions |
//! | `durations` | durations of tests, as reported by runners |
//! | `host_load` | how busy this machine is, and who is notified of changes: a state machine |
//! | `slots` | [`Slots`]: the job slots that the host's own user has claimed |

mod durations;
mod handler;
mod host_load;
mod slots;

pub use durations::{Changes, Durations};
pub use handler::{DaemonInfo, GetStatus, LocalDependencies, LocalHandler, StopLocal};
pub use slots::Slots;
