//! The tests of a Node.js checkout, by the rules of its `tools/test.py` on Node or another
//! runtime.
//!
//! If the tree's Python is known in full, none is executed for a run. Where known versions differ,
//! the text of their scripts decides ([`script`]). Any other Python is asked ([`own_listing`]).
//! [`NodeTree`] finds the version and the binary. With the first suite, the
//! [`checkout`] is opened: it reads all [`status`] files, since each may have rules for any suite,
//! and asks the [`runtime`] about itself. A suite's [`testcfg`] says which files are tests and how
//! they run.

mod case;
mod checkout;
mod expression;
mod own_listing;
mod runtime;
mod script;
mod select;
mod status;
mod suite;
mod testcfg;
mod tree;

pub use runtime::Runtime;
pub use status::NodeStatus;
pub use tree::{NodeTree, is_root, is_suite};
