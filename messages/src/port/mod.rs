//! The messages exchanged on each TCP port after Hello.
//!
//! On the [`local`] port, a runner or the `peerd` command talks to the daemon on the same machine.
//! On the [`status`] port, daemons exchange trust statements and load. On the [`work`] port, a
//! runner sends tests to a peer. The Local and Status ports use the types in [`activity`] for
//! monitoring.
//!
//! Every list is paged or has a limit that its reader checks, because a message may come from a
//! hostile program.

pub mod activity;
pub mod local;
pub mod status;
pub mod work;
