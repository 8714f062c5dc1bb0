//! From the program's arguments to one of its commands.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;
use clap::error::ErrorKind;
use flotilla_actors::execution::process::keep_descriptors;

use crate::helper_process;
use crate::runner::cli::{Cli, command_line};
use crate::runner::{app, commands, logging, subcommand};

/// Runs a command line, given without the program's name.
pub fn main(words: Vec<OsString>) -> ExitCode {
    keep_descriptors();
    if let Some(code) = helper_process::run(&words) {
        return code;
    }
    match subcommand::find(&words, &std::env::current_dir().unwrap_or_default()) {
        Ok(Some(words)) => return commands::run(words),
        Ok(None) => {}
        Err(error) => {
            notice!("runner: {error}");
            return ExitCode::from(2);
        }
    }
    match Cli::try_parse_from(command_line()) {
        Ok(cli) => {
            logging::start();
            ExitCode::from(app::main(cli))
        }
        // clap does not tell -h from --help, which may be abbreviated.
        Err(error) if error.kind() == ErrorKind::DisplayHelp && !words.iter().any(is_long_help) => {
            commands::print_brief();
            ExitCode::SUCCESS
        }
        Err(error) => error.exit(),
    }
}

fn is_long_help(word: &OsString) -> bool {
    word.to_str().is_some_and(|word| word.starts_with("--h"))
}
