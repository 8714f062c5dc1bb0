//! `runner why`: the questions of users, each after real runs.

mod asking;
mod bad_input;
#[cfg(target_os = "linux")]
mod machines;
mod rules;
mod times;
