//! `runner why`: collects what records and the tree say. [`report::why`](crate::report::why) makes the answers.
//!
//! | file | holds |
//! |---|---|
//! | `command` | the command line, and the steps to an answer |
//! | `records` | finds a test in recorded runs |
//! | `absence` | why a run has no result for a test |
//! | `today` | opens the tree as a run did, as far as that is safe |

mod absence;
mod command;
mod records;
mod today;

#[cfg(test)]
pub(crate) use command::WhyCommand;
pub use command::{command, main};
