//! From a tree on disk to test cases, for suites of any kind.
//!
//! [`open`] reports everything that is wrong with a tree before a test runs. It reads the tree by
//! one of the [`project`], lets [`choose`] resolve what the user typed into suites and selectors, and
//! opens those suites. If their Python is not known, the tree's own runner gives an [`answer`].
//! The result is a [`Tree`](tree::Tree). At first use it walks its suites into
//! a compact table ([`test_files`]), less what [`narrow`] takes away. Each row of that table is a
//! [`test`](mod@test), which has an [`instance`] for each variant and mode. Instances are what a
//! [`shard`] divides and what becomes a test case. [`products`] combines the trees of several
//! builds, and [`repeats`] their tests.
//!
//! The other modules answer questions about an opened tree, such as its [`description`], the
//! [`inputs`] that another machine needs, and the [`provenance`] of a test's flags and
//! expectations. The lister and all threads that run tests share an opened tree.

mod answer;
pub mod choose;
pub mod description;

mod engines;
pub mod inputs;
pub mod instance;

pub mod layout;

pub mod listed_tests;

mod narrow;
mod open;
pub mod own_listing;
mod paths;
pub mod products;
mod project;
pub mod provenance;
pub mod repeats;
mod shard;
pub mod sources;
mod test;
mod test_files;
pub mod tree;
mod unused;
