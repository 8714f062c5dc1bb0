//! `runner`: see [`flotilla::runner`].

use std::process::ExitCode;

/// Runs are about 20% slower with musl's allocator than with glibc's. On glibc, mimalloc would only
/// use more memory.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    flotilla::runner::main(std::env::args_os().skip(1).collect())
}
