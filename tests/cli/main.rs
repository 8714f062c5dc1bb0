//! The real `runner` on one machine: what it finds, runs, reports and records.

#![cfg(target_os = "linux")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a test that cannot go on has failed"
)]

mod architecture;
mod arguments;
mod baseline;
mod bisect;
mod checkout;
mod choosing;
mod classic;
mod console;
mod counts;
mod diff;
mod expectations;
mod failures;
mod finding;
mod golden;
mod history;
mod known_failures;
mod live;
mod neighbours;
mod node;
mod options;
mod order;
mod output;
mod probe;
mod projects;
mod reasons;
mod records;
mod released;
mod reruns;
mod residents;
mod results;
mod run;
mod runs;
mod sabotage;
mod services;
mod shell;
mod stacks;
mod stop;
mod streams;
mod suite_settings;
mod suite_toml;
mod tap;
mod test262;
mod truth;
mod warm;
mod watch;
mod words;
mod wpt;

/// The word with which a script starts a process that is as hard to find as the backend allows: only Linux's own finds
/// one that has left its group.
const DETACH: &str = if cfg!(feature = "portable") {
    ""
} else {
    "setsid"
};
