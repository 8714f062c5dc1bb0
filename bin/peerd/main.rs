//! `peerd`: see [`flotilla::peerd`].

use std::process::ExitCode;

#[cfg(target_os = "linux")]
fn main() -> ExitCode {
    flotilla::peerd::main(std::env::args_os().skip(1).collect())
}

/// A stub, because Cargo cannot exclude a binary on specific platforms.
#[cfg(not(target_os = "linux"))]
fn main() -> ExitCode {
    flotilla_report::notice!("peerd: only Linux machines can run tests for others");
    ExitCode::from(2)
}
