//! Counts verdicts, and passes events to the reporters.
//!
//! | file | holds |
//! |---|---|
//! | `core` | counts and events: a state machine without an actor |
//! | `message` | [`AggregatorMsg`], the input of the aggregator |
//! | `actor` | [`ResultAggregator`], the actor around the core |
//! | `reporter` | how a panicking reporter is kept from breaking the run |

mod actor;
mod core;
mod message;
mod reporter;

pub use actor::ResultAggregator;
pub use core::{AggregatorCore, VerdictPolicy};
pub use message::{AggregatorMsg, Attempt, Pause};
