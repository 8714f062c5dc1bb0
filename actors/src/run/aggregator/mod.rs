//! Counts verdicts, and passes events to the reporters.
//!
//! | file | holds |
//! |---|---|
//! | `core` | counts and events: a state machine without an actor |
//! | `message` | [`AggregatorMsg`], the input of the aggregator |
//! | `progress` | the progress of the run, which each event carries |
//! | `actor` | [`ResultAggregator`], the actor around the core |
//! | `reporter` | the trait [`Reporter`], and how a panicking reporter is kept from breaking the run |

mod actor;
mod core;
mod message;
mod progress;
mod reporter;

pub use actor::ResultAggregator;
pub use core::{AggregatorCore, VerdictPolicy};
pub use message::{AggregatorMsg, Attempt, Pause};
pub use progress::{Moment, Progress};
pub use reporter::Reporter;
