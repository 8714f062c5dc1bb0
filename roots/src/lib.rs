//! The one way to touch files whose paths somebody else has chosen: a tree, a peer, a record or a shared directory.
//!
//! Such a path may lead anywhere through a link, and may end at a pipe or at a file of any size.
//!
//! | item | is |
//! |---|---|
//! | [`ReadRoot`] | a directory below which regular files are read, up to a limit |
//! | [`WriteRoot`] | a directory below which files are created and replaced, never through a link |
//! | [`open`], [`read`], [`replace`], [`create_dirs`] | the same for one path that the user has named, or that is the program's own |
//!
//! In other crates, clippy's `disallowed-methods` refuses the plain calls of `std::fs`. docs/security.md has the rule for
//! what lies outside a tree.

mod read_root;
mod write_root;

pub use read_root::{OutsideError, ReadRoot, open, read};
pub use write_root::{Draft, WriteRoot, create_dirs, replace};
