//! From the program's arguments to one of its commands.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};
use flotilla_actors::kit::explain_thread_panics;
use flotilla_os::keep_descriptors;

use crate::helper_process;
use crate::runner::cli::{Cli, command_line};
use crate::runner::{app, commands, logging, rerun, subcommand};

/// Runs a command line, given without the program's name.
pub fn main(words: Vec<OsString>) -> ExitCode {
    keep_descriptors();
    explain_thread_panics();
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
    match parse() {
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

/// Parses the command line of a run.
fn parse() -> Result<Cli, clap::Error> {
    let mut command = Cli::command();
    let words = command_line();
    let mut matches = command.try_get_matches_from_mut(&words)?;
    let rerun = words
        .into_iter()
        .next()
        .map(|program| rerun::command(program, &command, &matches));
    let cli =
        Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))?;
    Ok(Cli { rerun, ..cli })
}

fn is_long_help(word: &OsString) -> bool {
    word.to_str().is_some_and(|word| word.starts_with("--h"))
}
