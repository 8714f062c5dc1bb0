//! One run: listing, scheduling, executors and verdicts, wired together and watched.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod drive;
mod options;
mod sandbox;
mod stop;
mod suspend_signal;
mod terminal;
#[cfg(test)]
mod tests;

pub use drive::{drive, run};
pub use options::{RunError, RunOptions};
pub use sandbox::SandboxOptions;
pub use stop::StopSource;
pub use terminal::TypedKeys;
