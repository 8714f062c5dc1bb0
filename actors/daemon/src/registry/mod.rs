//! The registry of peers: everything that the daemon knows about each of them.
//!
//! [`PeerRegistry`] combines what discovery hears with what the trust store decides, so that trusted
//! peers are dialled. The decisions are those of [`RegistryCore`], which keeps a [`PeerRecord`] for each
//! peer and, in a large mesh, chooses the neighbours. [`view`] words a record for users, with the reason
//! if the peer cannot be used.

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
    RegistryDependencies, Unresponsive,
};
pub use core::{Effect, Input, RegistryCore};
pub use neighbours::TICK;
pub use table::{PeerRecord, RegistryTable};
pub use view::{Viewpoint, view};
