//! The Status port: links between daemons, over which statements of trust travel.
//!
//! | file | holds |
//! |---|---|
//! | `core` | which links are kept, what is sent first, how messages are handled: a state machine |
//! | `bounds` | how many links a daemon with many peers has |
//! | `effect` | the core's inputs and effects |
//! | `watching` | the activity of neighbours and of the last hour, for people who watch |
//! | `handler` | [`StatusHandler`], its shell: the listener, the links, and the actors that it notifies |

mod bounds;
mod core;
#[cfg(test)]
mod core_tests;
mod effect;
mod handler;
#[cfg(test)]
mod simulation;
mod watching;

pub use bounds::{FULL_MESH, KEPT_DIALLED, MAX_DIALLED};
pub use core::StatusCore;
pub use effect::{Effect, Input, Twin};
pub use handler::{
    BoundLinks, DialPeer, Doubt, GetActivities, GetListenerState, LinkReport, ListenerState,
    OwnActivity, OwnLoad, StatusDialler, StatusHandler, StopStatus,
};
