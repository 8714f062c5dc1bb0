//! From the program's arguments to one of its commands.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;
use flotilla_os::stdio::keep_descriptors;

use crate::helper_process;
use crate::peerd::cli::PeerdCli;
use crate::peerd::commands;

/// Runs a command line, given without the program's name.
pub fn main(words: Vec<OsString>) -> ExitCode {
    keep_descriptors();
    helper_process::run(&words).unwrap_or_else(|| ExitCode::from(commands::run(PeerdCli::parse())))
}
