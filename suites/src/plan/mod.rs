//! From a tree on disk to test cases: the wing that imports all others.
//!
//! | step | module |
//! |---|---|
//! | opens a tree, and reports everything wrong with it before a test runs | `open` |
//! | the kinds of suites | `kinds` |
//! | selects suites and tests | `choose`, `paths`, `wanted` |
//! | leaves out what `--exclude` and `--filter` say, and names what matches nothing | `narrow`, `left`, `unmatched` |
//! | the tests of all suites, by number | `test_files`, `suite` |
//! | variants, strict halves, filters | `instance`, `instances`, `shard`, `dividing` |
//! | the tests that a run skips | `skipped` |
//! | recently read sources | `cache` |
//! | builds test cases | `make` |
//! | several builds in one run, each test several times, in a random order | `products`, `repeats`, `shuffle` |
//! | rules that match no test, and what a list says of some tests | `unused`, `listed_tests` |
//! | programs that do not exist | `engines` |
//! | describes a tree for the user | `description` |
//! | explains one test | `provenance` |
//! | asks the tree's own runner what it would run | `own_listing` |
//! | the inputs that another machine needs | `inputs` |
//!
//! This wing starts no threads. The lister and all threads that run tests share an opened tree.

mod cache;
mod choose;
pub mod description;

mod engines;
pub mod inputs;
pub mod instance;

pub mod kinds;

pub mod listed_tests;

mod narrow;
mod open;
pub mod own_listing;
mod paths;
pub mod products;
pub mod provenance;
pub mod repeats;
mod shard;
mod shuffle;
mod skipped;
mod suite;
mod test;
mod test_files;
pub mod tree;
mod unmatched;
mod unused;
pub mod wanted;
