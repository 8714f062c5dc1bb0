//! The Status port: links between daemons, over which statements of trust travel.
//!
//! | file | holds |
//! |---|---|
//! | `core` | which links are kept, what is sent first, how messages are handled: a state machine |
//! | `effect` | the core's inputs and effects |
//! | `handler` | [`StatusHandler`], its shell: the listener, the links, and the actors that it notifies |

mod core;
#[cfg(test)]
mod core_tests;
mod effect;
mod handler;
#[cfg(test)]
mod simulation;

pub use core::Core;
pub use effect::{Effect, Input, Twin};
pub use handler::{
    DialPeer, Doubt, GetListenerState, LinkReport, ListenerState, OwnLoad, StatusDialler, StatusHandler,
    StopStatus,
};
