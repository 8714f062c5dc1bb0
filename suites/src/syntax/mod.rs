//! Parsers for text: the part of Python that is data, globs, shell words, frontmatter, filter expressions.
//!
//! | module | holds |
//! |---|---|
//! | [`python`] | Python's tokens and expressions, and the literals that a module assigns |
//! | [`text`] | globs and shell words |
//! | [`filter`] | the language of `--filter` |
//! | `frontmatter` | test262's frontmatter: YAML, or the lines that V8's reader accepts |
//!
//! Invariant: every text is either parsed or rejected with its position, and no recursion is deeper than a fixed limit.

pub mod filter;
pub mod frontmatter;
pub mod python;
pub mod text;
