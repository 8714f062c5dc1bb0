//! `runner`: see [`flotilla::runner`].

use std::process::ExitCode;

fn main() -> ExitCode {
    flotilla::runner::main(std::env::args_os().skip(1).collect())
}
