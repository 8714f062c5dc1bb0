//! The membership of the network: which peers are present, from their UDP datagrams and from the results of dials.
//!
//! The core is a pure state machine without clock and socket. Its inputs are datagrams with good signatures, and the
//! results of dials. Its effects are datagrams to send, peers to dial, and peers that came or went. A datagram is a
//! hint for a dial, never an authority: only a link whose handshake proved the key makes a peer [`Contact::Linked`].
//!
//! Rules: A peer announces itself every clamp(N x 0.3 s, 5 s, 300 s) for N peers, up to a fifth earlier by chance. A
//! peer that is silent for three of *its* intervals is gone, unless it has a live link. Newcomers get a delayed reply
//! if at most 20 peers are known. A datagram that is not newer than the newest one of its key is a replay.
//!
//! Limits: The table is bounded. A flood of new identities displaces unproven ones, the longest silent first. It can
//! lengthen this host's interval to 300 s and delay dials of strangers, nothing more. Every announcement contains its
//! interval, so no peer counts as gone because others know fewer peers than it does.

mod core;
mod peer;
#[cfg(test)]
mod simulation;
mod table;
#[cfg(test)]
mod tests;

pub use core::{
    Counters, Destination, Effect, Input, MembershipCore, Settings, Way, Why, retry_delay,
};
pub use peer::{Contact, Peer};
