//! The messages of the TCP ports after Hello.
//!
//! On the [`local`] port, a runner or the `peerd` command talks to the daemon of its own machine. On the [`status`] port,
//! daemons tell each other whom they trust and how busy they are. On the [`work`] port, a runner has its tests run by a
//! peer. The first two both describe the work of machines as an [`activity`].
//!
//! Every list is paged or has a limit that its reader checks, because a message may come from a hostile program.

pub mod activity;
pub mod local;
pub mod status;
pub mod work;
