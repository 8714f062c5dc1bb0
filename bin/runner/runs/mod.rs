//! `runner runs`: the recorded runs of a tree.
//!
//! | file | holds |
//! |---|---|
//! | `cli` | the command line, and the short commands |
//! | `place` | finds the records of a tree |
//! | `list` | `runner runs list` |
//! | `replay` | `runner runs replay` |
//! | `pictures` | `runner runs report` and `runner runs trace` |
//! | `output` | checks and writes the files of commands |
//! | `error` | why a command failed |

mod cli;
mod error;
mod list;
mod output;
mod pictures;
mod place;
mod replay;

#[cfg(test)]
pub(crate) use cli::DECLARED;
pub use cli::{command, main};
pub use error::RunsError;
pub use place::RecordPlace;
