//! The lines of an event log. Other programs read them, so they have types of their own. The conversions name every
//! field of the runner's types: if one of those changes, this module does not compile until somebody has decided what
//! that means for the log.
//!
//! Within a major [version](start::FORMAT), only add: optional fields, types of lines, and words. The comments on types
//! and fields become the descriptions in conf/schemas/events.schema.json.

#[macro_use]
pub mod values;

pub mod case;
pub mod end;
pub mod line;
pub mod progress;
pub mod result;
pub mod start;
