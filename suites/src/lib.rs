//! Finds the tests of a tree on disk and turns them into test cases: which tests run, and how each one is judged.
//!
//! [`Tree::open`] reads the files that select and shape tests. The [`Tree`] is then a lazy source of test cases
//! ([`flotilla_messages::Cases`]). The steps are split into these wings:
//!
//! | wing | holds |
//! |---|---|
//! | [`syntax`] | parsers for text: the part of Python that is data, globs, shell words, frontmatter, filters |
//! | `kit` | options, errors, and small types that all wings share |
//! | [`expectations`] | status files and other files of expectations |
//! | `files` | finds the tests on disk |
//! | `kind` | the traits that a kind of suite implements |
//! | `v8` | the rules of V8's own runner by version, the contents of a V8 tree and its build, and V8's suites |
//! | `test262` | test262 without V8: frontmatter, hosts, selection |
//! | [`custom`] | suites described by their own `suite.toml`, which no version of V8 knows |
//! | `node` | the tests of a Node.js checkout, on Node or another runtime |
//! | `plan` | from a tree to test cases |
//!
//! A wing imports only wings above it in this table; `tests/architecture` checks it.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod custom;
pub mod expectations;
mod files;
mod kind;
mod kit;
mod node;
mod plan;
pub mod syntax;
mod test262;
mod v8;

pub use files::select::Unmatched;
pub use kind::{Bound, Conventions, Labels, Missing, Scoring};
pub use kit::cause::Cause;
pub use kit::error::{EngineError, HostError, OpenError, OwnRunnerError, ReadError};
pub use kit::facts::{ChangedFiles, FilterFacts};
pub use kit::node_options::{FlakyTests, NodeOptions};
pub use kit::options::{Filter, Framework, Listings, Options, Shell};
pub use kit::shard::Shard;
pub use kit::warming::Warming;
pub use node::{NodeStatus, Runtime};
pub use plan::description::Description;
pub use plan::inputs::{Inputs, Outside, RESERVED};
pub use plan::instance::Listed;
pub use plan::kinds::{TreeFeatures, find_root, has_suite};
pub use plan::listed_tests::{ListedEntry, ListedTest, TestPart, listed_key};
pub use plan::own_listing::{OwnListing, OwnTest};
pub use plan::products::{Products, ProductsError};
pub use plan::provenance::{
    GivenFlags, InstanceProvenance, LackedVariants, MatchedRule, Provenance,
};
pub use plan::repeats::Repeats;
pub use plan::tree::{Gaps, Tree};
pub use plan::wanted::Wanted;
pub use syntax::filter::{FilterError, TestFilter, TestProperty};
pub use syntax::frontmatter::FrontmatterError;
pub use syntax::text::shlex::split as split_words;
pub use test262::{Edition, Frontmatter, Hints, Host, SUITE as TEST262, area, proposed};
pub use v8::host_arch;
