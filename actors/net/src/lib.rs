//! Finds peers on the network, decides which to trust, and exchanges messages with them.
//!
//! A tour, in the order in which two machines meet:
//!
//! 1. [`discovery`] owns the UDP sockets. It signs this machine's announcements and verifies those of
//!    others.
//! 2. [`membership`] decides from these datagrams which peers are present, and when to dial them.
//! 3. [`trust`] decides which keys are trusted, from approvals and signed statements.
//! 4. [`link`] connects to a peer over TLS, in which the peer proves its key, and carries messages.
//!
//! A worker that a batch system starts finds its runner without discovery, by [`pilot`].
//!
//! Threads: one thread owns the UDP sockets. Links live on the arbiter that opened them.
//!
//! Invariants: nothing is read from a peer without a limit that was set before. A key that is not trusted gets no link,
//! except for one small message at a port that admits any key.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod address;
pub mod discovery;
pub mod link;
pub mod membership;
pub mod pilot;
pub mod trust;

pub use address::Endpoint;
pub use address::{canonical, host_text, is_link_local};
