//! Text for people: numbers in words, untrusted output made printable, and the standard streams.

#[macro_use]
pub mod notice;

pub mod format;
pub mod printable;
pub mod stream;
pub mod terminal;
