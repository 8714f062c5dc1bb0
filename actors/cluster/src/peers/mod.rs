//! The peers of one run: when they are worth asking, which are dialled, and what becomes of one that is lost.
//!
//! [`PeersCore`] decides, without a clock or an actor. `Peers` is the actor around it: it scans the inputs, starts a
//! [proxy](crate::proxy) for each dial, and keeps the timers.

mod actor;
mod core;
mod options;
mod worth;

pub use core::{Effect, Input, PeersCore};
pub use options::PeersOptions;
