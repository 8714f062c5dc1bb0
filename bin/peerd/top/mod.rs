//! `peerd top`: the cluster in a terminal.

mod command;
mod screen;

pub use command::top;
