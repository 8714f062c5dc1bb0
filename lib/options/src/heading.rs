//! The headings in `runner --help-all`. Subcommands also use them to select the options that their
//! help shows.

#![allow(missing_docs, reason = "the values are self-explanatory")]

pub const TREE: &str = "Checkout and engine";
pub const SELECTION: &str = "Test selection";
pub const EXECUTION: &str = "Execution";
pub const REPEATS: &str = "Repeats and reruns";
pub const BISECTION: &str = "Bisection";
pub const LISTING: &str = "Listing";
pub const OUTPUT: &str = "Output";
pub const REPORTS: &str = "Reports";
pub const SPECIAL_RUNS: &str = "Special runs";
pub const OTHER_MACHINES: &str = "Other machines";
pub const EXECUTORS: &str = "ssh, Slurm and Remote Execution";
pub const TEST262: &str = "test262 on any engine";
pub const V8: &str = "V8";
pub const V8_BUILD: &str = "V8 builds without v8_build_config.json";
pub const NODE: &str = "Node.js";
