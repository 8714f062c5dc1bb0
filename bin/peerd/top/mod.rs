//! `peerd top`: the cluster in a terminal.
//!
//! | file | holds |
//! |---|---|
//! | `command` | the terminal, its keys, and the questions to the daemon |
//! | `screen` | what is drawn |

mod command;
mod screen;

pub use command::top;
