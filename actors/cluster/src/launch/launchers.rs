//! From the description of a worker to a stream.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use flotilla_messages::amount::bytes;
use flotilla_net::link::{ByteStream, WORKER, begin, find_line};
use tokio::io::BufReader;
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

use super::binaries::Binaries;
use super::options::{LaunchOptions, WorkerStart};
use super::process;
use super::slurm::{self, Pilots};
use super::ssh::SshSession;

/// After this time the user is told what a command has said so far.
const SILENT: Duration = Duration::from_secs(3);

/// Why a worker has not started.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct LaunchError {
    /// Reads well after the worker's name and a colon.
    pub reason: String,
    /// Whether another attempt may succeed.
    pub again: bool,
}

/// Starts the workers of one run.
pub struct Launchers {
    options: LaunchOptions,
    binaries: Binaries,
    /// How long a launcher may make no progress. A pilot may wait in its queue for any time.
    limit: Duration,
    pilots: Rc<Pilots>,
}

impl Launchers {
    /// Starts nothing yet. `limit` is how long a launcher may make no progress.
    pub fn new(options: LaunchOptions, limit: Duration) -> Self {
        let binaries = Binaries::new(options.program.clone(), options.binaries.clone());
        Self {
            options,
            binaries,
            limit,
            pilots: Rc::default(),
        }
    }

    /// Submits the pilots, if the run has any, and serves them until [`close`](Self::close). `tell` gets lines for the
    /// user.
    pub async fn run_pilots(&self, tell: &dyn Fn(String)) {
        if let Some(slurm) = &self.options.slurm {
            self.pilots
                .run(slurm, &self.options.program, &self.binaries, tell)
                .await;
        }
    }

    /// Cancels the pilots. Takes a few seconds at most.
    pub async fn close(&self) {
        self.pilots.close().await;
    }

    /// Starts a worker, or waits for a pilot. Returns the stream for its link. `tell` gets news that read well after the
    /// worker's name.
    ///
    /// # Errors
    /// [`LaunchError`]
    pub async fn open(
        &self,
        start: &WorkerStart,
        tell: &dyn Fn(String),
    ) -> Result<Box<dyn ByteStream>, LaunchError> {
        let failed = |reason| LaunchError {
            reason,
            again: !matches!(start, WorkerStart::Pilot(_)),
        };
        loop {
            let mut stream = self.greeted(start, tell).await.map_err(failed)?;
            match begin(&mut *stream).await {
                Ok(()) => return Ok(stream),
                // Its job tells why it has left.
                Err(_) if matches!(start, WorkerStart::Pilot(_)) => {}
                Err(error) => return Err(failed(format!("the worker has ended: {error}"))),
            }
        }
    }

    /// Finds out whether a worker can be started, without sending or submitting anything. Returns what is known of it.
    ///
    /// # Errors
    /// Why it cannot.
    pub async fn check(&self, start: &WorkerStart) -> Result<String, String> {
        match (start, &self.options.slurm) {
            (WorkerStart::Ssh(host), _) => {
                let session =
                    SshSession::open(host, &self.options, &self.binaries, self.limit).await;
                let session = session.map_err(|reason| start.with_way_out(reason))?;
                Ok(match session.lacks {
                    Some(binary) => {
                        format!(
                            "{}; it will get runner ({})",
                            session.platform,
                            bytes(binary.size)
                        )
                    }
                    None => format!("{}; it has this version of runner", session.platform),
                })
            }
            (WorkerStart::Pilot(_), Some(slurm)) => {
                slurm::check(slurm, &self.options.program).await
            }
            // A connection would use the worker up.
            (WorkerStart::Socket(path), _) => path
                .metadata()
                .map(|_| "the socket exists".into())
                .map_err(|error| error.to_string()),
            _ => self
                .greeted(start, &drop)
                .await
                .map(|_| "its worker answers".into()),
        }
    }

    async fn greeted(
        &self,
        start: &WorkerStart,
        tell: &dyn Fn(String),
    ) -> Result<Box<dyn ByteStream>, String> {
        let late = || {
            format!(
                "no worker answered in {} s (--peer-timeout)",
                self.limit.as_secs()
            )
        };
        match start {
            WorkerStart::Ssh(host) => {
                let session =
                    SshSession::open(host, &self.options, &self.binaries, self.limit).await?;
                Ok(Box::new(session.start(host, tell).await?))
            }
            WorkerStart::Command(command) => {
                let argv = ["/bin/sh", "-c", command].map(Into::into).into();
                let (mut stream, mut watch) = process::start(&self.options.program, argv)
                    .await
                    .map_err(|error| error.to_string())?;
                let explain = async {
                    sleep(SILENT).await;
                    watch.last_words().into_iter().for_each(|words| {
                        tell(format!("is not ready yet; its command says: {words}"))
                    });
                    std::future::pending().await
                };
                let greeting = tokio::select! {
                    greeting = timeout(self.limit, find_line(&mut stream, &[WORKER])) => greeting,
                    never = explain => never,
                };
                match greeting {
                    Ok(Ok(_)) => Ok(Box::new(stream)),
                    Ok(Err(stdout)) => Err(format!(
                        "its command started no worker: {}",
                        watch.failure(&stdout).await
                    )),
                    Err(_) => Err(watch
                        .last_words()
                        .map_or_else(late, |words| format!("{}: {words}", late()))),
                }
            }
            WorkerStart::Socket(path) => {
                let stream = UnixStream::connect(path)
                    .await
                    .map_err(|error| format!("cannot connect to {}: {error}", path.display()))?;
                let mut stream = BufReader::new(stream);
                let greeting = timeout(self.limit, find_line(&mut stream, &[WORKER]))
                    .await
                    .map_err(|_| late())?;
                greeting
                    .map(|_| Box::new(stream) as _)
                    .map_err(|_| "it is not the socket of a worker".into())
            }
            WorkerStart::Pilot(number) => self.pilots.take(*number).await,
        }
    }
}

impl fmt::Debug for Launchers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.options.fmt(f)
    }
}
