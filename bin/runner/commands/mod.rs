//! The subcommands of `runner` and the modes of a run. Each is a thin layer over `flotilla-run`.

mod bisect;
pub mod completion;
mod debugger;
pub mod diff;
mod error;
pub mod help;
pub mod history;
pub mod host;
pub mod init;
mod list;
mod output;
mod peers;
mod run;
pub mod runs;
pub mod subcommand;
mod until_fail;
mod verify;
mod watch;
pub mod why;
pub mod worker;

use clap::{Arg, ArgMatches, Args as _, Command, CommandFactory};
use flotilla_messages::ExitCode;
use flotilla_plan::request::CallerEnvironment;

use self::error::CommandError;
pub use self::error::report_and_exit_code;
use super::args::{Args, SUBCOMMANDS, from_matches};
use super::resolve::CommandMode;
use crate::manual::{self, CompletionsArgs, ManArgs};

/// Returns the command line of one of [`SUBCOMMANDS`].
pub fn command(name: &str) -> Command {
    let command = match name {
        "list" => list::command(),
        "init" => init::InitCommand::command(),
        "host" => host::HostCli::command(),
        "why" => why::command(),
        "runs" => runs::command(),
        "history" => history::command(),
        "bisect" => bisect::command(),
        "diff" => diff::DiffCommand::command(),
        "peers" => peers::command(),
        "verify" => verify::command(),
        "worker" => worker::WorkerCommand::command(),
        "shell" => Command::new("shell")
            .about("Runs scripts in the built-in shell: QuickJS with d8's functions"),
        "completions" => CompletionsArgs::augment_args(Command::new("completions"))
            .about("Prints completions for a shell"),
        "man" => {
            ManArgs::augment_args(Command::new("man")).about("Writes manual pages to a directory")
        }
        "help" => Command::new("help")
            .arg(Arg::new("TOPIC").value_parser(help::topics()))
            .about("Prints a guide, or help for one of these commands"),
        _ => return Args::command(),
    };
    let full_name = format!("runner {name}");
    command.name(full_name.clone()).bin_name(full_name)
}

/// Runs one of [`SUBCOMMANDS`] with its parsed arguments. Returns the exit code.
pub fn run(
    name: &str,
    matches: &ArgMatches,
    environment: &CallerEnvironment,
) -> Result<ExitCode, CommandError> {
    match name {
        "list" => {
            let args = list::args(matches);
            run::main(&args, &CommandMode::new(&args), environment)
        }
        "init" => init::main(matches, environment),
        "host" => host::main(matches, environment),
        "why" => why::main(matches, environment),
        "runs" => runs::main(matches, environment),
        "history" => history::main(matches, environment),
        "bisect" => bisect::main(matches, environment),
        "diff" => diff::main(matches, environment),
        "peers" => run::main(&from_matches(matches), &CommandMode::Peers, environment),
        "verify" => run::main(&from_matches(matches), &CommandMode::Verify, environment),
        "worker" => Ok(worker::main(matches, environment)),
        "completions" => {
            manual::print_completions("runner", &from_matches(matches))?;
            Ok(ExitCode::Success)
        }
        "man" => {
            let ManArgs { dir } = from_matches(matches);
            manual::write_pages(whole(), &help::manual_sections(), &dir)?;
            Ok(ExitCode::Success)
        }
        _ => {
            let args = from_matches(matches);
            run::main(&args, &CommandMode::new(&args), environment)
        }
    }
}

/// Returns the full command definition, including subcommands, for generating documentation. A run
/// is parsed without the subcommands, since any argument can be a suite name.
pub fn whole() -> Command {
    let mut whole = Args::command().disable_help_subcommand(true);
    for name in SUBCOMMANDS {
        let subcommand = match name {
            "run" => Command::new(name).about("Runs tests; this is the default command"),
            _ => command(name).name(name),
        };
        whole = whole.subcommand(subcommand);
    }
    whole
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn documents_can_be_made_of_all_commands() {
        whole().debug_assert();
        let dir = tempfile::tempdir().unwrap();
        manual::write_pages(whole(), &help::manual_sections(), dir.path()).unwrap();
        let page = fs::read_to_string(dir.path().join("runner.1")).unwrap();
        for part in ["rerun\\-failed", ".SH EXAMPLES", ".SH FILES"] {
            assert!(page.contains(part), "{page}");
        }
        assert!(dir.path().join("runner-history.1").exists());
    }
}
