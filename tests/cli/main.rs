//! End-to-end tests of the `runner` binary on one machine: discovery, execution, reporting and
//! recording.

#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod alone;
mod architecture;
mod arguments;
mod baseline;
mod bisect;
mod builds;
mod cache_cleaning;
mod checkout;
mod ci_jobs;
mod classic;
mod comparisons;
mod configured_tests;
mod console;
mod costs;
mod ctest;
mod diff;
mod engine_forks;
mod error_style;
mod expectations;
mod failures;
mod false_passes;
mod familiar_commands;
mod first_steps;
mod fork_server;
mod globs;
mod golden;
mod google_test;
mod google_test_builds;
mod history;
mod init;
mod interactive;
mod kinds;
mod known_failures;
mod list_updates;
mod logs;
mod lost_writes;
mod memory;
mod node;
mod one_folder;
mod options;
mod order;
mod output;
mod pinned_test262;
mod printed_commands;
mod probe;
mod projects;
mod reasons;
mod records;
mod released;
mod report_contents;
mod repositories;
mod rerun_failed;
mod reruns;
mod run;
mod runs;
mod sabotage;
mod saved_files;
mod selection;
mod services;
mod settings_take_effect;
mod shell;
mod stacks;
mod stop;
mod streams;
mod suite_independence;
mod suite_settings;
mod suite_toml;
mod summary_counts;
mod tap;
mod test262;
mod test_directories;
mod test_discovery;
mod warm;
mod watch;
mod wpt;

/// The word with which a script starts a process that is as hard to find as the backend allows:
/// only Linux's own finds one that has left its group.
const DETACH: &str = if cfg!(feature = "portable") {
    ""
} else {
    "setsid"
};
