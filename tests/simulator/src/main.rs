//! Simulations of a cluster over its real cores, without processes, sockets or clocks: see
//! `docs/design/fault-testing.md`.
//!
//! [`histories`] plays runs with faults and checks invariants. [`mesh`] has more daemons than can
//! all link to each other. `cargo test` runs a small version of each; this program runs them at any
//! size.

mod histories;
mod mesh;

use std::process::ExitCode;

const USAGE: &str = "\
usage: flotilla-simulator histories [--count N] [--first SEED] [--mode safety|liveness] [--replay SEED]
       flotilla-simulator mesh [DAEMONS]";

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
        "mesh" => {
            let daemons: usize = match words.next() {
                Some(word) => word.parse().ok()?,
                None => 1000,
            };
            match mesh::measure(daemons.max(2)) {
                Ok(()) => Some(ExitCode::SUCCESS),
                Err(error) => {
                    eprintln!("{error}");
                    Some(ExitCode::FAILURE)
                }
            }
        }
        _ => None,
    }
}
