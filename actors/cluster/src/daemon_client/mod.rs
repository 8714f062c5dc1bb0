//! The client side of the Local port, used by a run and by the `peerd` command.
//!
//! | file | holds |
//! |---|---|
//! | `client` | [`Client`]: asks one question after the other |
//! | `daemon_session` | [`DaemonSession`]: the messages between a run and its daemon while tests run |
//! | `progress` | [`ProgressReporter`]: tells the daemon how far the run is |

mod client;
mod daemon_session;
mod progress;

pub use client::{AskError, Client, ConnectError};
pub use daemon_session::{DaemonSession, KnownPeers, PeerChange};
pub use progress::ProgressReporter;
