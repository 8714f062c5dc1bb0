//! `runner`, the command that runs tests.
//!
//! A command line becomes a run in these steps, each with its folder:
//!
//! 1. `cli` parses the words; `config` merges them with the environment and `runner.toml` into settings.
//! 2. `tree` finds the root, and has `flotilla-suites` open the tree with these settings.
//! 3. `session` lists the selected tests or runs them: it connects the tree with the actors, the reporters, the history
//!    and the record.
//!
//! [`commands`] has the subcommands, such as `why` and `runs`. `linux` has all that involves other machines or the
//! sandbox; a local run needs none of it.

pub(crate) mod cli;
pub mod commands;
pub(crate) mod config;
mod error;
#[cfg_attr(not(target_os = "linux"), path = "without_linux.rs")]
pub(crate) mod linux;
mod session;
mod tree;

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};
use cli::{Cli, rerun_command};
use commands::help;
use flotilla_messages::ExitCode;
use flotilla_os::explain_thread_panics;
use flotilla_os::stdio::keep_descriptors;
use log::LevelFilter;

use crate::{helper_process, manual};

/// Runs a command line, given without the program's name.
pub fn main(words: Vec<OsString>) -> std::process::ExitCode {
    keep_descriptors();
    explain_thread_panics();
    manual::answer_completion(commands::completion::command);
    helper_process::run(&words).unwrap_or_else(|| u8::from(run(&words)).into())
}

/// Runs a subcommand, or the tests.
fn run(words: &[OsString]) -> ExitCode {
    match commands::find(words, &std::env::current_dir().unwrap_or_default()) {
        Ok(Some(words)) => commands::run(words),
        Ok(None) => run_tests(words),
        Err(error) => {
            notice!("runner: {error}");
            ExitCode::Usage
        }
    }
}

/// Runs the tests that these options and TESTS ask for.
fn run_tests(words: &[OsString]) -> ExitCode {
    let has = |option: &str| {
        words
            .iter()
            .any(|word| word.as_encoded_bytes().starts_with(option.as_bytes()))
    };
    match parse(words) {
        Ok(cli) => {
            start_logging();
            session::main(cli)
        }
        // clap does not tell which of the three options has asked for help.
        Err(error) if error.kind() == ErrorKind::DisplayHelp && !has("--help-") => {
            let text = if has("--help") {
                help::for_tree(words)
            } else {
                help::BRIEF.into()
            };
            if let Err(error) = commands::print(&text) {
                log::debug!("cannot print the help: {error}");
            }
            ExitCode::Success
        }
        Err(error) => cli::with_tip(error).exit(),
    }
}

/// Parses the options and TESTS of a run.
fn parse(words: &[OsString]) -> Result<Cli, clap::Error> {
    let mut command = Cli::command();
    let program = std::env::args_os()
        .next()
        .unwrap_or_else(|| "runner".into());
    let words = cli::joined(std::iter::once(&program).chain(words).cloned());
    let mut matches = command.try_get_matches_from_mut(words)?;
    let rerun = Some(rerun_command::command(program, &command, &matches));
    let cli =
        Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))?;
    Ok(Cli { rerun, ..cli })
}

/// Starts logging. Warns of an invalid level and ignores it.
fn start_logging() {
    let given = std::env::var("FLOTILLA_LOG").ok();
    let level = match given.as_deref().map(str::parse) {
        None => LevelFilter::Warn,
        Some(Ok(level)) => level,
        Some(Err(_)) => {
            notice!(
                "runner: warning: invalid FLOTILLA_LOG: expected off, error, warn, info, debug or trace"
            );
            LevelFilter::Warn
        }
    };
    let started = fern::Dispatch::new()
        .format(|out, message, record| {
            let level = record.level().as_str().to_lowercase();
            out.finish(format_args!("runner: {level}: {message}"));
        })
        .level(level)
        // fern itself panics if writing to standard error fails.
        .chain(fern::Output::call(|record| notice!("{}", record.args())))
        .apply();
    if let Err(error) = started {
        notice!("runner: cannot start logging: {error}");
    }
}
