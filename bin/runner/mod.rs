//! `runner`, the command that runs tests.
//!
//! A command line becomes a run in these steps. Each module only imports those listed before it:
//!
//! 1. `args` declares the options, and [`main`] is the only place that parses the command line.
//! 2. `config` merges the options with the environment and `runner.toml`.
//! 3. `resolve` turns them into an immutable [`RunRequest`](flotilla_plan::RunRequest).
//! 4. `commands` has one module per subcommand or mode. The `flotilla-run` crate does the actual
//!    work.

pub(crate) mod args;
pub(crate) mod commands;
mod config;
mod resolve;

use std::ffi::OsString;

use clap::error::ErrorKind;
use clap::{ArgMatches, ValueEnum};
use flotilla_messages::ExitCode;
use flotilla_os::explain_thread_panics;
use flotilla_os::stdio::set_inherited_cloexec;
use flotilla_plan::request::CallerEnvironment;
use flotilla_report::exit_with_usage_error;
use flotilla_report::terminal::ColorChoice;
use flotilla_run::print_error;
use flotilla_suites::TreeLayout;
use log::LevelFilter;

use self::commands::{help, subcommand};
use crate::{helper_process, manual};

/// Runs `runner` with the given arguments (without the program name).
pub fn main(words: Vec<OsString>) -> std::process::ExitCode {
    set_inherited_cloexec();
    explain_thread_panics();
    manual::complete_and_exit_if_requested(|| {
        commands::completion::with_completers(commands::whole())
    });
    helper_process::run(&words).unwrap_or_else(|| u8::from(run(&words)).into())
}

/// Runs a subcommand or the tests. Returns the exit code.
fn run(words: &[OsString]) -> ExitCode {
    // An error can precede the parsing of the option.
    if let Some(typed) = args::value_among(words, "--color")
        && let Ok(color) = ColorChoice::from_str(&typed.to_string_lossy(), false)
    {
        color.apply_to_messages();
    }
    let environment = resolve::current_environment();
    let here = environment.here.clone().unwrap_or_default();
    let (name, rest) = match subcommand::find(words, &here) {
        Ok(found) => found.unwrap_or(("run", words)),
        Err(error) => {
            print_error(&error);
            return ExitCode::Usage;
        }
    };
    // Don't parse `shell`, whose arguments belong to the script, or `help`, whose arguments need
    // not be valid.
    match name {
        "shell" => flotilla_shell::run(rest).into(),
        "help" => commands::report_and_exit_code(help::main(rest, commands::whole())),
        _ => parse_and_run(name, rest, &environment),
    }
}

/// Runs a subcommand, or prints its help or usage error.
fn parse_and_run(name: &str, words: &[OsString], environment: &CallerEnvironment) -> ExitCode {
    if let Err(error) = flotilla_plan::slots::ensure_descriptors_to_start() {
        print_error(&error);
        return ExitCode::Broken;
    }
    match parse(name, words) {
        Ok(matches) => {
            start_logging();
            commands::report_and_exit_code(commands::run(name, &matches, environment))
        }
        Err(error) if name == "run" && error.kind() == ErrorKind::DisplayHelp => {
            help::print_run_help(words, &error)
        }
        Err(error) => {
            let root = environment.here.as_deref().and_then(resolve::find_root);
            let layout = root.map_or(TreeLayout::Plain, |root| TreeLayout::at(&root, None));
            let command = match name {
                "run" => "runner".to_owned(),
                _ => format!("runner {name}"),
            };
            exit_with_usage_error(&command, args::help::with_tip(error, layout))
        }
    }
}

/// Parses the arguments that follow a subcommand's name.
fn parse(name: &str, words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let mut line = vec![OsString::from("runner")];
    if name == "list" {
        // Adding `--list` makes clap reject the options that require a run.
        line.push("--list".into());
    }
    line.extend(args::join_optional_values(words.iter().cloned()));
    let mut command = commands::command(name);
    // A run has hand-written help.
    if name != "run" {
        command = manual::with_short_help(args::help::hide_rare_options(command));
    }
    command.try_get_matches_from(line)
}

/// Starts logging. Warns about an invalid level and ignores it.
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
        // Use a callback, because fern's own stderr output panics if a write fails.
        .chain(fern::Output::call(|record| notice!("{}", record.args())))
        .apply();
    if let Err(error) = started {
        notice!("runner: cannot start logging: {error}");
    }
}
