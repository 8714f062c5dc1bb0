//! `runner`: see [`flotilla::runner`].

use std::process::ExitCode;

/// With musl's allocator, runs take a fifth longer than with glibc's. With glibc, mimalloc would only cost memory.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    flotilla::runner::main(std::env::args_os().skip(1).collect())
}
