//! The commands' errors and their exit codes.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_cluster::daemon_client::AskError;
use flotilla_daemon::StartError;
use flotilla_messages::fingerprint::FingerprintError;
use flotilla_messages::{ExitCode, Fingerprint};
use flotilla_net::trust::Refusal;
use flotilla_net::trust::identity::{ClaimError, HomeError};
use flotilla_store::blobs::BlobError;
use flotilla_store::workspace::WorkspaceError;

use crate::manual::PagesError;
use crate::options::ConfigError;
use crate::peerd::control::LaunchError;
use crate::peerd::logging::LogError;
use crate::peerd::online::OnlineError;
use flotilla_net::host::HostError;

/// How long an ending daemon waits for its links to close.
pub const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long `stop` waits for the daemon's end once it has drained; longer than [`CLOSE_TIMEOUT`].
pub const END_TIMEOUT: Duration = Duration::from_secs(30);
/// The minimum length of the token of `/metrics`.
pub const MIN_TOKEN_CHARS: usize = 16;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The home directory cannot be read or written.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// There is no single known key with the given digits.
    #[error(transparent)]
    Name(#[from] FingerprintError),
    /// The key with this fingerprint is not on disk, and only a daemon hears other machines.
    #[error("unknown key {0}; start the daemon to find other machines: `peerd start`")]
    NoKey(Fingerprint),
    /// A machine was to be approved by its host name.
    #[error(
        "any machine can call itself {name}: run `peerd pair {name}`, or `peerd approve {digits}` if `peerd fingerprint` \
         prints these digits there"
    )]
    OnlyNamed {
        /// The name.
        name: String,
        /// The first digits of the fingerprint of a machine with that name.
        digits: String,
    },
    /// A word that is neither a fingerprint nor clearly a file.
    #[error("{0} is not a fingerprint; if you mean a file, write ./{0}")]
    BareName(String),
    /// A revoked key was to be approved, and nobody has confirmed that. The text says who revoked it.
    #[error("not approved: the key was {0}; if you are sure that it is not stolen, pass --force")]
    Revoked(String),
    /// A person has to compare codes.
    #[error(
        "pairing needs a terminal, because people compare a code; in scripts, run `peerd approve` on both machines with \
         the output of `peerd fingerprint` from the other one"
    )]
    NoTerminal,
    /// `top` has nothing to draw on.
    #[error("top needs a terminal; in scripts, use `peerd status --json`")]
    NoScreen,
    /// The daemon has not turned its page on.
    #[error("the daemon could not turn the cluster page on; `peerd log` has the reason")]
    NoPage,
    /// The machine to pair with has no address.
    #[error("cannot find {host}: {source}")]
    NoHost {
        /// The machine as it was named.
        host: String,
        /// Why it has none.
        source: HostError,
    },
    /// Several machines have the name of the one to pair with: the name, and the keys of two of them.
    #[error("several machines are called {0}: give the fingerprint, {1} or {2}")]
    SeveralHosts(String, Fingerprint, Fingerprint),
    /// The name of the machine to pair with is invalid.
    #[error(transparent)]
    Host(#[from] HostError),
    /// Pairing has ended without success.
    #[error("{0}")]
    NotPaired(String),
    /// The change of trust was refused.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// No home directory was given, and there is no default for one.
    #[error("no home directory: set --home or FLOTILLA_HOME")]
    NoHome,
    /// A daemon runs; only it may change the files then.
    #[error("peerd has just started (pid {0}); try again")]
    Running(u32),
    /// No daemon runs.
    #[error("peerd is not running; start it with `peerd start`")]
    NotRunning,
    /// The daemon cannot be asked, or refuses.
    #[error(transparent)]
    Online(#[from] OnlineError),
    /// The configuration cannot be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Logging cannot start.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The daemon cannot run.
    #[error(transparent)]
    Serve(#[from] ServeError),
    /// A daemon runs already, with other settings than those given.
    #[error(
        "peerd is already running (pid {0}); --set needs a new start: `peerd restart --set ...`"
    )]
    AlreadySet(u32),
    /// The daemon cannot be started in the background.
    #[error(transparent)]
    Launch(#[from] LaunchError),
    /// A new daemon would not start, so the old one was not stopped.
    #[error("{0} (the running daemon was not stopped)")]
    NotRestarted(Box<Self>),
    /// The daemon cannot be stopped.
    #[error(transparent)]
    Stop(#[from] StopError),
    /// The store cannot be verified.
    #[error(transparent)]
    Store(#[from] BlobError),
    /// A workspace cannot be verified.
    #[error(transparent)]
    Workspace(#[from] WorkspaceError),
    /// Stored inputs are damaged.
    #[error(
        "found damaged files, which the next run that needs them replaces; if this happens again, check the disk"
    )]
    Damaged,
    /// The log does not exist, or cannot be read.
    #[error("cannot read {}: {}", .0.display(), .1)]
    ReadLog(PathBuf, io::Error),
    /// Manual pages cannot be written.
    #[error(transparent)]
    Pages(PagesError),
    /// Standard output is closed or full.
    #[error("cannot print: {0}")]
    Print(#[from] io::Error),
}

impl From<AskError> for CommandError {
    fn from(error: AskError) -> Self {
        Self::Online(error.into())
    }
}

impl CommandError {
    /// Whether the user has the message already: a daemon that does not start prints the reason itself.
    pub fn is_reported(&self) -> bool {
        matches!(self, Self::Launch(LaunchError::Refused(_)))
    }

    /// The exit code for this error.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Config(ConfigError::Option { .. }) => ExitCode::Usage,
            // The daemon's own exit code: it got this command's options.
            Self::Launch(LaunchError::Refused(code)) => *code,
            _ => ExitCode::Failed,
        }
    }
}

/// Why the daemon does not run, or has ended.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// The daemon would run as root.
    #[error(
        "refusing to run as root, since peerd takes programs from the network and needs no privileges; use another user or --allow-root"
    )]
    Root,
    /// The home cannot be claimed, for example because another daemon runs on it.
    #[error(transparent)]
    Claim(#[from] ClaimError),
    /// The daemon cannot start to serve.
    #[error(transparent)]
    Start(#[from] StartError),
    /// A port cannot be opened.
    #[error(
        "cannot listen on {address}: {source}; set {section}.address to another address or port"
    )]
    Listen {
        /// The port's section in the configuration.
        section: &'static str,
        /// The port's address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
    /// This file has no usable token for `/metrics`.
    #[error(
        "cannot use {}: the token must be one word of at least {MIN_TOKEN_CHARS} ASCII characters; \
         remove the file to get a new one",
        .0.display()
    )]
    Token(PathBuf),
    /// The token of `/metrics` is in the installed system.
    #[error(
        "cannot use {}: tests from other machines can read system directories; \
         set web.metrics-token to a file in peerd's home",
        .0.display()
    )]
    TokenExposed(PathBuf),
    /// A part of the daemon has ended. The rest then ends too.
    #[error("shutting down, because the {0} has failed")]
    Died(&'static str),
    /// Signal handlers cannot be installed.
    #[error("cannot listen for signals: {0}")]
    Signals(io::Error),
}

/// Why a daemon was not stopped.
#[derive(Debug, thiserror::Error)]
pub enum StopError {
    /// No daemon runs.
    #[error("peerd is not running")]
    NotRunning,
    /// The home cannot be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The system refuses to send the signal.
    #[error("cannot signal the daemon (pid {pid}): {why}")]
    Signal {
        /// The daemon's process.
        pid: u32,
        /// The system's error.
        why: rustix::io::Errno,
    },
    /// The daemon runs on another machine that shares the home's disk.
    #[error("the daemon (pid {pid}) runs on another machine that shares this home; stop it there")]
    Elsewhere {
        /// The daemon's process on that machine.
        pid: u32,
    },
    /// The daemon does not end in time.
    #[error("the daemon (pid {pid}) is still running after {} s", waited.as_secs())]
    StillRuns {
        /// The daemon's process.
        pid: u32,
        /// How long the command has waited.
        waited: Duration,
    },
}
