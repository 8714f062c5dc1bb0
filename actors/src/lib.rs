//! One run: listing, scheduling, executors and verdicts, wired together and watched.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod drive;
mod options;
mod sandbox;
mod stop;
mod terminal;
#[cfg(test)]
mod tests;

pub use drive::{drive, run};
pub use flotilla_os::terminal::TypedKeys;
pub use options::{RunError, RunOptions};
pub use sandbox::SandboxOptions;
pub use stop::StopSource;
