//! `runner worker`: runs tests for the runner that started it.

use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

use actix_rt::signal::unix::{SignalKind, signal};
use clap::Parser;
use flotilla_daemon::work::WorkSettings;
use flotilla_daemon::{RunnerAt, WorkerError, serve_runner};
use flotilla_messages::ExitCode;
use flotilla_os::host_name;
use flotilla_os::machine::allow_open_files;

use crate::helper_process::{job_process_command, shell_command};
use crate::runner;
use crate::runner::config::{cache_directory, expanded};
use crate::runner::session::run;

options! {
    /// Runs tests for the runner that started it, over standard input and output
    ///
    /// --ssh and --slurm start it for you. For --launch, write a command that ends in 'runner worker', such as
    /// 'docker exec -i NAME runner worker'. It ends when the runner does.
    #[derive(Debug, Parser)]
    #[command(name = "runner worker", bin_name = "runner worker")]
    pub(crate) struct WorkerCommand {
        /// Number of tests to run in parallel [default: one for each processor].
        [harmless] #[arg(short, long, value_name = "N")]
        jobs: Option<u16>,

        /// Directory that keeps the inputs for the next run [default: ~/.cache/flotilla/worker/HOSTNAME].
        [path] #[arg(long, value_name = "DIR")]
        store: Option<PathBuf>,

        /// Wait for one runner at this unix socket instead. It connects with --launch unix:PATH.
        [path] #[arg(long, value_name = "PATH")]
        socket: Option<PathBuf>,

        [network] #[arg(long, hide = true, requires = "pilot", conflicts_with = "socket")]
        connect: Option<PathBuf>,
        [harmless] #[arg(long, hide = true, requires = "connect")]
        pilot: Option<u32>,
    }
}

/// Why a worker has failed.
#[derive(Debug, thiserror::Error)]
enum WorkerCommandError {
    #[error("it expects a runner at its standard input, not a terminal: see `runner help worker`")]
    Terminal,
    #[error("cannot find a home directory for the store: name one with --store")]
    NoStore,
    #[error("cannot start: {0}")]
    Start(#[from] io::Error),
    #[error(transparent)]
    Worker(#[from] WorkerError),
}

/// Runs the command; the first of `words` is `worker`. Returns the exit code.
pub fn main(words: Vec<OsString>) -> ExitCode {
    let command = WorkerCommand::parse_from(words);
    runner::start_logging();
    let Err(error) = actix_rt::System::new().block_on(command.serve()) else {
        return ExitCode::Success;
    };
    notice!("runner worker: {error}");
    if matches!(
        error,
        WorkerCommandError::Terminal | WorkerCommandError::NoStore
    ) {
        ExitCode::Usage
    } else {
        ExitCode::Broken
    }
}

impl WorkerCommand {
    async fn serve(self) -> Result<(), WorkerCommandError> {
        let runner = match (self.socket, self.connect.zip(self.pilot)) {
            (Some(path), _) => RunnerAt::Socket(std::path::absolute(path)?),
            (None, Some((file, number))) => RunnerAt::Pilot { file, number },
            (None, None) if io::stdin().is_terminal() => return Err(WorkerCommandError::Terminal),
            (None, None) => RunnerAt::Stdio,
        };
        // Machines may share a home directory whose locks hold only within each.
        let default = || Some(cache_directory()?.join("worker").join(host_name()));
        let store = self
            .store
            .map_or_else(default, |store| expanded(&store))
            .ok_or(WorkerCommandError::NoStore)?;
        let jobs =
            u16::try_from(run::wanted_slots(self.jobs.map(usize::from)).get()).unwrap_or(u16::MAX);
        allow_open_files(1024 + 10 * u64::from(jobs));
        let builtin = shell_command(&std::env::current_exe()?);
        let settings = WorkSettings {
            builtin,
            job_process: job_process_command(),
            ..WorkSettings::default()
        };
        let mut term = signal(SignalKind::terminate())?;
        let mut hup = signal(SignalKind::hangup())?;
        let mut int = signal(SignalKind::interrupt())?;
        let stop = async {
            let name = tokio::select! { _ = term.recv() => "TERM", _ = hup.recv() => "HUP", _ = int.recv() => "INT" };
            format!("the worker got SIG{name}")
        };
        Ok(serve_runner(runner, &store, jobs, settings, stop).await?)
    }
}
