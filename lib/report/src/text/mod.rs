//! Text output: formatting, sanitizing untrusted text, and writing to the standard streams.

#[macro_use]
pub mod notice;

pub mod format;
pub mod markdown;
pub mod printable;
pub mod stream;
pub mod terminal;

/// Compiles a pattern that is written in the source.
#[expect(clippy::expect_used, reason = "the tests use each pattern")]
pub fn constant_regex(pattern: &str) -> regex::Regex {
    regex::Regex::new(pattern).expect("a constant pattern")
}
