//! Starts and ends the proxies of peers.
//!
//! | file | holds |
//! |---|---|
//! | `core` | when each peer is dialled, and what is reported of it: a state machine without a clock or an actor |
//! | `actor` | `Peers`, the actor around the core: finds the inputs, starts proxies, keeps timers |
//! | `worth` | whether a run is long enough to ask peers |
//! | `nobody` | `Nobody`, the executor of a machine that runs no tests |

mod actor;
mod core;
#[cfg(test)]
mod core_tests;
mod nobody;
mod options;
mod worth;

pub use actor::{Peers, StopPeers};
pub use core::{Effect, Input, PeersCore};
pub use nobody::Nobody;
pub use options::PeersOptions;
