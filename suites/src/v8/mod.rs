//! The rules of V8's own runner, by version, and the data of a V8 tree and its build.
//!
//! | module | holds |
//! |---|---|
//! | `dialect` | everything that differs between versions, as data |
//! | `tables` | the tree's tables: variants, groups, incompatible flags |
//! | `newer_tables` | the same in trees after V8 13.8, whose Python evaluates them |
//! | `own_listing` | asks the tree's own runner what it would run |
//! | `runner_source` | rules that the tree's runner states in code |
//! | `build`, `mode` | the build, and the variables of conditions |
//! | `conflict` | flags that contradict each other |
//! | `sanitizers` | environment variables for sanitizers |
//! | `facts`, `flags` | what all tests of a run share |
//! | `suites` | the kind of V8's own suites |
//! | `frontmatter` | test262's frontmatter with the quirks of V8's reader |
//!
//! Invariant: no version number is compared outside of `dialect`.

pub mod build;
pub mod conflict;
pub mod dialect;
pub mod facts;
mod flags;
pub mod frontmatter;
pub mod mode;
mod newer_tables;
pub mod own_listing;
pub mod runner_source;
mod sanitizers;
pub mod suites;
mod table_file;
pub mod tables;
