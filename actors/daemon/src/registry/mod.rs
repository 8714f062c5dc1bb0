//! The registry of peers: everything that the daemon knows about each of them.
//!
//! | file | holds |
//! |---|---|
//! | `table` | what discovery, links and runners reported about each peer; bounded, without an actor |
//! | `core` | which peers are dialled, and what discovery and trust are sent; a state machine without an actor |
//! | `neighbours` | which peers are dialled if there are too many to link to all |
//! | `twins` | the keys that were seen in use in two places |
//! | `view` | how a peer is shown to users, and why it is not usable |
//! | `actor` | [`PeerRegistry`]: combines trust and discovery, so that trusted peers are dialled |

mod actor;
#[cfg(test)]
mod actor_tests;
mod core;
mod neighbours;
mod table;
mod twins;
mod view;

pub use actor::{
    GetHeardKey, GetPairingPeers, GetPeers, GetWorkAddress, PeerRegistry, PeerSnapshot,
    Performance, ServiceReport, SetDiscovery, SetPairing, ThisMachine, Unresponsive,
};
pub use core::{Effect, Input, RegistryCore};
pub use neighbours::TICK;
pub use table::{PeerRecord, RegistryTable};
pub use view::{Viewpoint, view};
