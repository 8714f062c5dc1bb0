//! The reporters that print a run for the person who watches it.

pub mod blocks;
pub mod echo;
pub mod ending;
pub mod header;
pub mod known;
pub mod matrix;
pub mod repeats;
pub mod styles;
pub mod times;
