//! `peerd`: the daemon that runs tests for trusted peers, and the commands that manage it.
//!
//! The daemon itself is in the `flotilla-daemon` crate; `serve` configures it and runs it in this
//! process. The other commands are short-lived: they query the running daemon through its Local
//! port (`running_daemon`), or work directly on the files in the home directory if no daemon is running.

pub(crate) mod cli;
mod cluster;
pub(crate) mod config;
mod control;
mod error;
mod logging;
mod pair;
mod peers;
mod running_daemon;
mod serve;
#[cfg(test)]
mod snapshots;
mod status;
mod tail;
mod trust;
pub(crate) mod web;

use std::ffi::OsString;
use std::io;

use clap::{CommandFactory, FromArgMatches};
use cli::{DrainState, PeerdCli, PeerdCommand, ServeArgs};
use error::{CommandError, ServeError};
use flotilla_messages::ExitCode;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::wording::counted;
use flotilla_net::trust::identity::{HomeDir, Identity};
use flotilla_os::stdio::set_inherited_cloexec;
use flotilla_report::{exit_with_usage_error, print_error};
use flotilla_store::VerificationReport;
use flotilla_store::blobs::verify_and_clean_store;
use flotilla_store::workspace::verify_and_mark_workspaces;

use crate::{helper_process, manual};

/// Runs `peerd` with the given arguments (without the program name).
pub fn main(args: Vec<OsString>) -> std::process::ExitCode {
    set_inherited_cloexec();
    manual::complete_and_exit_if_requested(PeerdCli::command);
    helper_process::run(&args).unwrap_or_else(|| u8::from(run(parse(&args))).into())
}

/// Parses the command line. Exits after printing help or a usage error.
fn parse(args: &[OsString]) -> PeerdCli {
    let command = manual::with_short_help(PeerdCli::command());
    let subcommand = args.iter().find_map(|word| command.find_subcommand(word));
    let name = match subcommand {
        Some(subcommand) => format!("peerd {}", subcommand.get_name()),
        None => "peerd".to_owned(),
    };
    command
        .try_get_matches()
        .and_then(|matches| PeerdCli::from_arg_matches(&matches))
        .unwrap_or_else(|error| exit_with_usage_error(&name, error))
}

/// The initial `peerd.toml`, with every setting commented out.
const CONFIGURATION: &str = include_str!("../../conf/peerd.toml");

/// Additional sections for the man page.
const MANUAL: [(&str, &str); 2] = [
    (
        "EXAMPLES",
        "peerd start && peerd pair    on each machine; then runner uses the others\n\
         peerd status                 which machines are usable, and why not\n\
         peerd drain                  stop accepting tests for now",
    ),
    (
        "FILES",
        "~/.local/share/flotilla/              the home: this machine's key, and whom it trusts\n\
         ~/.local/share/flotilla/peerd.toml    the settings, with comments",
    ),
];

/// Runs the command line. Returns the exit code.
fn run(cli: PeerdCli) -> ExitCode {
    let result = match cli.command {
        PeerdCommand::Completions(args) => {
            manual::print_completions("peerd", &args).map_err(CommandError::Print)
        }
        PeerdCommand::Man(args) => manual::write_pages(PeerdCli::command(), &MANUAL, &args.dir)
            .map_err(CommandError::Pages),
        command => HomeDir::find(cli.home)
            .ok_or(CommandError::NoHome)
            .and_then(|home| run_command(&home, command)),
    };
    match result {
        Ok(()) => ExitCode::Success,
        // The reader has closed the pipe.
        Err(CommandError::Print(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            ExitCode::Success
        }
        Err(error) => {
            if !error.is_reported() {
                print_error("peerd", &error);
            }
            error.exit_code()
        }
    }
}

fn run_command(home: &HomeDir, command: PeerdCommand) -> Result<(), CommandError> {
    match command {
        PeerdCommand::Start(_)
        | PeerdCommand::Run(_)
        | PeerdCommand::Restart(_)
        | PeerdCommand::Status(_)
            if home.is_claimed_elsewhere() =>
        {
            Err(CommandError::SharedHome(home.path().into()))
        }
        PeerdCommand::Setup => setup(home),
        PeerdCommand::Start(serve) => start(home, &serve),
        PeerdCommand::Run(run) => serve::run(home, &run.serve, run.background),
        PeerdCommand::Stop(args) => control::stop(home, args.now),
        PeerdCommand::Restart(args) => control::restart(home, &args.serve, args.stop.now),
        PeerdCommand::Drain { state } => control::drain(home, state == DrainState::On),
        PeerdCommand::Log { lines, follow } => print_log(home, lines, follow),
        PeerdCommand::Fingerprint => print(&format!("{}\n", home.identity()?.fingerprint())),
        PeerdCommand::Approve { key, force } => trust::approve(home, &key, force),
        PeerdCommand::Revoke { key } => trust::revoke(home, &key),
        PeerdCommand::Peers(args) => trust::show_peers(home, &args),
        PeerdCommand::Pair { host } => pair::pair(home, host.as_deref()),
        PeerdCommand::Status(args) => trust::show_status(home, &args),
        PeerdCommand::Web(args) => web::open_page(home, &args),
        PeerdCommand::Verify => verify_and_clean(home),
        // `run` has already handled these, since they need no home directory.
        PeerdCommand::Completions(_) | PeerdCommand::Man(_) => Ok(()),
    }
}

fn setup(home: &HomeDir) -> Result<(), CommandError> {
    let (identity, created) = ensure_home(home)?;
    let what = if created {
        "created a new identity in"
    } else {
        "there is already an identity in"
    };
    print(&format!(
        "{what} {}: {}\n",
        home.path().display(),
        identity.fingerprint()
    ))
}

/// Creates the home directory, the identity and the configuration if they are missing. Returns the
/// identity and whether it is new.
fn ensure_home(home: &HomeDir) -> Result<(Identity, bool), CommandError> {
    let identity_and_is_new = home.setup()?;
    home.write_new(config::NAME, CONFIGURATION)?;
    Ok(identity_and_is_new)
}

/// Starts the daemon unless it is already running. On a new machine, sets up the home directory
/// first.
fn start(home: &HomeDir, args: &ServeArgs) -> Result<(), CommandError> {
    // If the home directory cannot be read, the daemon reports why.
    if let Ok(Some(pid)) = home.daemon_pid() {
        return if args.set.is_empty() {
            print(&format!("peerd is already running (pid {pid})\n"))
        } else {
            Err(CommandError::SetWhileRunning(pid))
        };
    }
    refuse_root(args.allow_root)?;
    if !home.key_file().exists() {
        ensure_home(home)?;
        print(&format!(
            "created a new identity in {}\n",
            home.path().display()
        ))?;
    }
    control::start(home, args)
}

fn print_log(home: &HomeDir, lines: usize, follow: bool) -> Result<(), CommandError> {
    home.identity()?;
    let settings = config::current(home)?;
    tail::tail(
        &home.path().join(settings.log.file),
        lines,
        follow,
        &trust::names_of_keys(home),
    )
}

/// Verifies the store and the workspaces in this process, so that a running daemon's jobs are not
/// blocked.
fn verify_and_clean(home: &HomeDir) -> Result<(), CommandError> {
    home.identity()?;
    let store = verify_and_clean_store(&home.blobs())?;
    print_findings("store", &store)?;
    let workspaces = verify_and_mark_workspaces(&home.work())?;
    print_findings("workspaces", &workspaces)?;
    if store.damaged.is_empty() && workspaces.damaged.is_empty() {
        Ok(())
    } else {
        Err(CommandError::Damaged)
    }
}

fn print_findings(
    what: &str,
    VerificationReport { files, damaged }: &VerificationReport,
) -> Result<(), CommandError> {
    let files = counted(files, "file");
    print(&format!("{what}: {files}, {} damaged\n", damaged.len()))?;
    for path in damaged {
        print(&format!(
            "  {}\n",
            untrusted_text(path.display().to_string(), LONG)
        ))?;
    }
    Ok(())
}

/// Refuses to run as root, unless `--allow-root` was given.
///
/// # Errors
/// [`ServeError::Root`].
fn refuse_root(allow_root: bool) -> Result<(), ServeError> {
    if rustix::process::geteuid().is_root() && !allow_root {
        Err(ServeError::Root)
    } else {
        Ok(())
    }
}

/// Prints and flushes the text.
fn print(text: &str) -> Result<(), CommandError> {
    use std::io::Write;
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    Ok(out.flush()?)
}
