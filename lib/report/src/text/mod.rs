//! Text output: formatting, sanitizing untrusted text, and writing to the standard streams.

#[macro_use]
pub mod notice;

pub mod format;
pub mod printable;
pub mod stream;
pub mod terminal;
