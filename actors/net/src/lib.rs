//! Finds peers on the network and exchanges messages with them.
//!
//! | module | holds |
//! |---|---|
//! | [`link`] | connections between peers: TLS with raw public keys, Hello, heartbeats, Bye |
//! | [`membership`] | which peers are on the network: a pure state machine |
//! | [`discovery`] | the sockets of membership, and the actor that finds peers over UDP |
//! | [`pilot`] | how a worker of a batch system connects back to its runner |
//!
//! Threads: one thread owns the UDP sockets. Links live on the arbiter that opened them.
//!
//! Invariants: nothing is read from a peer without a limit that was set before. A key that is not trusted gets no link,
//! except for one small message at a port that admits any key.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod address;
pub mod discovery;
mod endpoint;
pub mod link;
pub mod membership;
pub mod pilot;
pub mod trust;

pub use address::{canonical, host_text, is_link_local};
pub use endpoint::Endpoint;
