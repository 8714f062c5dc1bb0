//! Turns a tree on disk into test cases, for suites of any kind.
//!
//! [`open`] reports every problem with a tree before any test runs. It reads the tree as a
//! [`project`], uses [`select`] to resolve the user's arguments to suites and selectors, and opens
//! those suites. If a suite's Python code is not recognized, the upstream runner is queried; see
//! [`upstream_suite`].
//!
//! The result is a [`TestTree`](tree::TestTree). On first use, it walks its suites to build a compact table
//! ([`test_table`]), without the tests that [`filter`] removes. Each row of that table is a
//! [`test`](mod@test), which has an [`instance`] for each variant and mode. Instances are what a
//! [`shard`] selects, and each one becomes a test case. [`build_matrix`] combines the trees of several
//! builds, and [`repeats`] repeats their tests.
//!
//! The other modules answer questions about an opened tree, such as its [`description`], the
//! [`inputs`] that another machine needs, and the [`provenance`] of a test's flags and
//! expectations. The lister and all threads that run tests share an opened tree.

pub mod description;
pub mod select;
mod upstream_query;
mod upstream_suite;

mod engines;
pub mod inputs;
pub mod instance;

pub mod layout;

mod plain_lists;

pub mod build_matrix;
pub mod filter;
mod open;
mod paths;
pub mod programs;
mod project;
pub mod provenance;
pub mod repeats;
mod shard;
pub mod sources;
mod test;
mod test_table;
pub mod tree;
pub mod unreachable;
mod unused;
mod unused_options;
pub mod upstream_listing;
