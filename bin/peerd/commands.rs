//! Runs the commands.

use clap::CommandFactory;
use clap_complete::Shell;
use flotilla_net::trust::identity::{Home, Identity};

use crate::manual;
use crate::peerd::cli::{Command, DrainState, PeerdCli, ServeArgs};
use crate::peerd::error::CommandError;
use crate::peerd::out::print;
use crate::peerd::{config, control, pair, serve, tail, top, trusting, user, verify, web};

/// The `peerd.toml` of a new home: every setting is commented out.
const CONFIGURATION: &str = include_str!("../../conf/peerd.toml");

/// Runs the command line. Returns the exit code.
pub fn run(cli: PeerdCli) -> u8 {
    let result = match cli.command {
        Command::Completions(args) => print_completions(args.shell),
        Command::Man(args) => {
            manual::write_pages(PeerdCli::command(), &args.dir).map_err(CommandError::Pages)
        }
        of_home => Home::find(cli.home)
            .ok_or(CommandError::Homeless)
            .and_then(|home| command(&home, of_home)),
    };
    match result {
        Ok(()) => 0,
        // The reader has closed the pipe.
        Err(CommandError::Print(error)) if error.kind() == std::io::ErrorKind::BrokenPipe => 0,
        Err(error) => {
            if !error.is_reported() {
                notice!("peerd: {error}");
            }
            error.code()
        }
    }
}

fn command(home: &Home, command: Command) -> Result<(), CommandError> {
    match command {
        Command::Setup => setup(home),
        Command::Start(serve) => start(home, &serve),
        Command::Run(run) => serve::run(home, &run.serve, run.background),
        Command::Stop(args) => control::stop(home, args.now),
        Command::Restart(args) => control::restart(home, &args.serve, args.stop.now),
        Command::Drain(args) => control::drain(home, args.state == DrainState::On),
        Command::Log(args) => log(home, args.lines, args.follow),
        Command::Fingerprint => print(&format!("{}\n", home.identity()?.fingerprint())),
        Command::Approve(args) => trusting::approve(home, &args.key, args.force),
        Command::Revoke(args) => trusting::revoke(home, &args.key),
        Command::Rotate => rotate(home),
        Command::Peers(args) => trusting::show_peers(home, &args),
        Command::Pair(args) => pair::pair(home, args.host.as_deref()),
        Command::Status(args) => trusting::show_status(home, &args),
        Command::Top => top::top(home),
        Command::Web(args) => web::open_page(home, &args),
        Command::Verify => verify::verify(home),
        // These need no home.
        Command::Completions(_) | Command::Man(_) => Ok(()),
    }
}

fn print_completions(shell: Shell) -> Result<(), CommandError> {
    print(&String::from_utf8_lossy(&manual::completions(
        PeerdCli::command(),
        shell,
    )))
}

fn setup(home: &Home) -> Result<(), CommandError> {
    let (identity, created) = set_up(home)?;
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

/// Creates the home, the identity and the configuration, as far as they are missing. The second value is true if the
/// identity is new.
fn set_up(home: &Home) -> Result<(Identity, bool), CommandError> {
    let set_up = home.setup()?;
    home.write_new(config::NAME, CONFIGURATION)?;
    Ok(set_up)
}

/// Replaces the identity. A daemon is not restarted for it: its options, or its service, are not known here.
fn rotate(home: &Home) -> Result<(), CommandError> {
    home.identity()?;
    let lock = home.lock()?;
    if let Some(pid) = home.running(&lock)? {
        return Err(CommandError::KeyInUse(pid));
    }
    let handover = home.rotate(&lock)?;
    let old = handover.old();
    let new = handover.successor();
    print(&format!(
        "old key: {old}\nnew key: {new}\n\
         Run `peerd start`: the peers that it finds will trust the new key instead of the old one.\n\
         Wait until they are ready before you rotate another machine: two new keys do not find each other.\n\
         If the old key was stolen, also run this on the machines that approved it:\n  \
         peerd approve {}\n  peerd revoke {}\n",
        new.short(),
        old.short()
    ))
}

/// Starts the daemon, unless it runs already. On a new machine, the home is set up first.
fn start(home: &Home, args: &ServeArgs) -> Result<(), CommandError> {
    // If the home cannot be read, the daemon gives the reason.
    if let Ok(Some(pid)) = home.daemon() {
        return match args.set.is_empty() {
            true => print(&format!("peerd is already running (pid {pid})\n")),
            false => Err(CommandError::AlreadySet(pid)),
        };
    }
    user::check(args.allow_root)?;
    if !home.key_file().exists() {
        set_up(home)?;
        print(&format!(
            "created a new identity in {}\n",
            home.path().display()
        ))?;
    }
    control::start(home, args)
}

fn log(home: &Home, lines: usize, follow: bool) -> Result<(), CommandError> {
    home.identity()?;
    let settings = config::load(home, std::env::vars_os(), &[])?.settings;
    Ok(tail::tail(
        &home.path().join(settings.log.file),
        lines,
        follow,
    )?)
}
