//! Options, errors, and small types that all wings share.
//!
//! | file | holds |
//! |---|---|
//! | `options` | [`Options`](options::Options): the options with which a tree is opened |
//! | `cause` | where a flag or a skip comes from |
//! | `error` | errors that can occur before any test runs |
//! | `facts` | what `--filter` asks about tests that the tree does not know |
//! | `parallel` | work on several threads, with the results in order |
//! | `place` | directories whose files become arguments |
//! | `search_path` | lookup of programs in PATH |
//! | `shard` | shards of all tests |

pub mod cause;
pub mod error;
pub mod facts;
#[cfg(test)]
pub mod for_tests;
pub mod node_options;
pub mod options;
pub mod parallel;
pub mod place;
pub mod search_path;
pub mod shard;
pub mod warming;

/// Copies texts into a list of strings.
pub fn owned(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).into()).collect()
}
