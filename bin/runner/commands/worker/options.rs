//! The command line of `runner worker`.

use std::num::NonZeroU16;
use std::path::PathBuf;

use clap::Parser;
use flotilla_options::Seconds;

/// Runs tests for another runner
///
/// With --join, the worker connects to a runner that was started with --listen. It needs only that
/// connection and the secret: no daemon, pairing or checkout. It reconnects after a lost
/// connection, and exits with code 0 when the run is over, or 5 if it cannot run the tests.
///
/// Without --join, it serves the runner that started it over stdin and stdout. --ssh and --slurm
/// start it for you. For --launch, write a command that ends in 'runner worker', such as 'docker
/// exec -i NAME runner worker'.
#[derive(Debug, Parser)]
#[command(max_term_width = 80)]
pub struct WorkerCommand {
    /// Number of tests to run in parallel [default: one per processor].
    #[arg(short, long, value_name = "N")]
    pub jobs: Option<u16>,

    /// Directory in which to cache inputs between runs [default: ~/.cache/flotilla/worker/HOSTNAME,
    /// or /var/cache/flotilla/worker/HOSTNAME for root without confinement].
    // The worker image passes this option before the user's own.
    #[arg(long, value_name = "DIR", overrides_with = "store")]
    pub store: Option<PathBuf>,

    /// Override a setting in peerd's 'work' section, such as work.confine=full. Can be repeated.
    /// Variables such as FLOTILLA_WORK__CONFINE work too. By default, tests are fully confined
    /// where possible and unconfined otherwise. work.confine sets the minimum level that the worker
    /// accepts.
    #[arg(long, value_name = "work.KEY=VALUE")]
    pub set: Vec<String>,

    /// Join the runner that listens at this address. The secret is read from FLOTILLA_JOIN_SECRET.
    /// Can be repeated for a runner with several addresses.
    #[arg(long, value_name = "HOST:PORT", value_parser = host_and_port)]
    pub join: Vec<String>,

    /// The --join-id of the runner to join.
    #[arg(long, value_name = "ID", requires = "join")]
    pub join_id: Option<String>,

    /// Read the secret from this file instead. The file must have mode 0600.
    #[arg(long, value_name = "FILE", requires = "join")]
    pub join_secret_file: Option<PathBuf>,

    /// How long to try to reach the runner, at startup and after a lost connection, before exiting
    /// with code 0.
    #[arg(long, value_name = "TIME", requires = "join", default_value = "5m")]
    pub join_wait: Seconds,

    /// Print a new secret for --join and --listen, and exit.
    #[arg(long, conflicts_with = "join")]
    pub new_secret: bool,

    // The task's index in a Slurm job array.
    #[arg(long, hide = true, requires = "join")]
    pub pilot: Option<u32>,
}

/// Checks that an address includes a port. Otherwise a worker would retry a mistyped address for
/// minutes, and then exit with code 0.
fn host_and_port(text: &str) -> Result<String, &'static str> {
    match text.rsplit_once(':') {
        Some((host, port))
            if !host.is_empty() && !host.contains('/') && port.parse::<NonZeroU16>().is_ok() =>
        {
            Ok(text.to_owned())
        }
        _ => Err("expected HOST:PORT, such as build7:7000"),
    }
}
