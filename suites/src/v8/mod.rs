//! V8's trees, from version 3.14 on, by the rules of their own runner `tools/run-tests.py`.
//!
//! [`V8Tree::read`] is the way in. It detects the tree's version, whose rules are a [`dialect`]: plain data, and the only place
//! where version numbers are compared. What a tree states itself takes precedence over its dialect: its [`tables`] of
//! variants, groups and flags, and rules that can be recognised in the code of its runner ([`runner_source`]). From these and
//! the [`build`] follow the facts of the run. The [`suites`] then find the tests and put their command lines together.

mod build;
mod conflict;
mod dialect;

mod newer_tables;
mod own_listing;
mod runner_source;
mod sanitizers;
mod suites;
mod table_file;
mod tables;
mod tree;

pub use build::find_build;
pub use sanitizers::adapted_sanitizer_options;
pub use tree::{V8Tree, is_root, is_suite};
