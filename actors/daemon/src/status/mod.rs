//! The Status port: links between daemons, over which statements of trust travel.
//!
//! [`StatusCore`] decides which links are kept, what is sent first, and what a message leads to.
//! [`StatusHandler`] is its actor: it owns the listener and the links, passes statements on to the trust
//! store, and reports to the registry. For people who watch, it also collects the activity of neighbours.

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
pub use effect::{Effect, Input, LinkReport, Twin};
pub(crate) use handler::StatusDependencies;
pub use handler::{GetActivities, OwnActivity, StatusHandler};
