//! From the output of a test's process to its outcome.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod allocations;
mod checks;
mod comparison;
mod decoder;
mod difference;
mod exception;
mod exit;
mod filecheck;
mod google_test;
mod grokdump;
mod line_reader;
mod lines;
pub mod node;
mod phrases;
mod printed;
mod search;
mod skipping;
mod template;
mod test262;
mod text;
mod too_long;
mod verdict;
mod watcher;
mod window;
mod word;

pub use checks::{matches_anything, pattern_problem};
pub use difference::difference;
pub use filecheck::PythonPattern;
pub use google_test::with_google_test;
pub use test262::check_uncaught;
pub use verdict::{Judging, LongStream, judge, remove_reports};
