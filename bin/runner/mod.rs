//! `runner`: the command that runs tests. Options, configuration, wiring and presentation are here; the crate `suites` finds
//! the tests, the crate `actors` runs them.

mod again;
mod app;
mod build_flags;
mod builds;
mod choosing;
pub(crate) mod cli;
pub(crate) mod commands;
mod commit;
mod config;
mod config_file;
mod control;
mod data;
mod debugger;
pub mod diff;
mod environment;
mod error;
mod git;
mod history;
pub(crate) mod history_command;
mod jobs;
mod left_out;
mod legacy;
mod list;
mod list_commands;
mod logging;
mod main;
mod network;
mod node;
mod opening;
mod overview;
mod owners;
mod printed_names;
mod recording;
mod reporters;
mod rerun;
mod run;
pub(crate) mod runs;
mod sandbox;
pub(crate) mod settings;
mod signals;
mod special;
#[cfg(test)]
mod spellings;
mod subcommand;
mod test262;
mod test_id;
mod tree_config;
mod unstarted;
pub(crate) mod why;

pub use main::main;
