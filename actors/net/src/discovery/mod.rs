//! Discovery of peers over UDP: the sockets, their thread, and the actor that connects them to
//! [`membership`](crate::membership).
//!
//! ```text
//!  sockets ──▶ UDP thread (reads, drops echoes, checks signatures) ───────bounded──▶ Discovery ──Notice──▶ registry
//!     ▲                                                                                │  core, timer, key
//!     └──────────────────────────── bounded queue of datagrams ◀───────────────────────┘
//! ```
//!
//! Each address of each interface has its own sockets, so that the interface and the way (group, broadcast, direct) of
//! each datagram are known. An interface that cannot multicast or broadcast is a warning, never an error. A flood of
//! datagrams fills bounded queues, and dropped datagrams are counted. The flood never reaches the arbiter that serves
//! links faster than the arbiter can process it.

mod actor;
mod interfaces;
mod sockets;
#[cfg(test)]
mod tests;
mod udp_thread;

pub use actor::{
    AddStaticPeer, Announced, Census, Discovery, DiscoveryError, DiscoverySetup, GetCensus,
    LinkFeedback, Notice, OwnState, StopDiscovery,
};
pub use interfaces::Interfaces;
pub use sockets::Network;
pub use udp_thread::DatagramCounters;
