//! Parsers for text: the part of [`python`] that is data, [globs](glob) and [shell words](shlex) by
//! the rules of Python's library, Node's [patterns for paths](path_pattern),
//! test262's [`frontmatter`], and the language of
//! [`--filter`](filter).
//!
//! Every text is either parsed or rejected with its position, and no recursion is deeper than a
//! fixed limit.

pub mod filter;
pub mod frontmatter;
pub mod glob;
pub mod path_pattern;
pub mod python;
pub mod shlex;
pub mod yaml;
