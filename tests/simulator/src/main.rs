//! Simulations of a cluster over its real cores, without processes, sockets or clocks: see
//! `tests/README.md`.
//!
//! [`histories`] plays runs with faults and checks invariants. `cargo test` plays a few; this
//! program plays any number.

mod histories;

use std::process::ExitCode;

const USAGE: &str = "\
usage: flotilla-simulator histories [--count N] [--first SEED] [--mode safety|liveness|office] [--replay SEED]";

fn main() -> ExitCode {
    simulate(std::env::args().skip(1)).unwrap_or_else(|| {
        eprintln!("{USAGE}");
        ExitCode::from(2)
    })
}

/// Runs the simulation that the words ask for. Returns `None` if they are not understood.
fn simulate(mut words: impl Iterator<Item = String>) -> Option<ExitCode> {
    match words.next()?.as_str() {
        "histories" => histories::Options::parse(words).map(histories::check),
        _ => None,
    }
}
