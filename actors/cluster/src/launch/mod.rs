//! Starts workers: by ssh, by any command, or as pilots of Slurm. Others join by themselves, through a [`JoinListener`].
//!
//! [`Launchers::open`] turns a [`WorkerStart`] into a stream to a worker that has greeted. From there on, the worker is a
//! peer like any other.
//!
//! Invariant: nothing that was started outlives the run, even if the runner is killed.

mod binaries;
mod join_listener;
mod process;
mod slurm;
mod ssh;

use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use flotilla_messages::SshHost;
use flotilla_messages::amount::bytes;
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_net::join::SecretError;
use flotilla_net::link::{ByteStream, WORKER, begin, find_line};
use tokio::io::BufReader;
use tokio::net::UnixStream;
use tokio::time::{sleep, timeout};

use self::binaries::Binaries;
pub use self::binaries::{own_platform, program_for};
pub use self::join_listener::{JoinEvent, JoinListener};
use self::slurm::Pilots;
use self::ssh::SshSession;

/// After this time the user is told what a command has said so far.
const SILENT: Duration = Duration::from_secs(3);

/// A machine has this architecture, for which the run has no build.
#[derive(Debug, thiserror::Error)]
#[error("it has the architecture {0}, and no build of the run is for that")]
pub struct UnfitError(pub String);

/// Why a worker has not started. The text reads well after the worker's name and a colon.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// A program is not installed.
    #[error("cannot start `{}`: no such program", .0.display())]
    NoProgram(OsString),
    /// The system refuses to start or to follow a command.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// A file or a socket cannot be used.
    #[error("cannot {doing} {}: {source}", path.display())]
    File {
        /// The operation, as a verb for the message.
        doing: &'static str,
        /// The file or socket.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A command or a job has failed; its last words, or else how it ended.
    #[error("{0}")]
    Failed(String),
    /// A command of Slurm has not ended in this time.
    #[error("no answer in {} s", .0.as_secs())]
    CommandTimeout(Duration),
    /// A step of ssh has not ended in this time.
    #[error("no answer by ssh in {} s", .0.as_secs())]
    SshTimeout(Duration),
    /// A worker has not greeted in this time.
    #[error("no worker answered in {} s (peer-timeout in runner.toml)", .0.as_secs())]
    WorkerTimeout(Duration),
    /// The host cannot run any build.
    #[error(transparent)]
    Unfit(#[from] UnfitError),
    /// Another program listens at the socket.
    #[error("it is not the socket of a worker")]
    OtherSocket,
    /// The worker has left after its greeting.
    #[error("the worker has ended: {0}")]
    Left(#[source] io::Error),
    /// The directory of `launch.worker-binaries` lacks this file for this platform.
    #[error("it is {0}, and there is no {path}", path = .1.display())]
    NoBinary(String, PathBuf),
    /// The machine has this platform, and no program was given for it.
    #[error("it is {0}, this runner is for {own}: put a build named runner-{0} into a directory, and name that as launch.worker-binaries in runner.toml", own = own_platform())]
    OtherPlatform(String),
    /// The worker's program has been rebuilt.
    #[error("cannot send {}: it has changed since the run began", .0.display())]
    BinaryChanged(PathBuf),
    /// No port can be opened for pilots.
    #[error("cannot listen for pilots (--slurm-listen): {0}")]
    Listen(#[source] io::Error),
    /// There is no secret for the pilots.
    #[error(transparent)]
    Secret(#[from] SecretError),
    /// An error, and what the command had printed by then.
    #[error("{0}: {1}")]
    WithWords(#[source] Box<Self>, String),
    /// An error, and what the user can do about it.
    #[error("{0}; {1}")]
    WithAdvice(#[source] Box<Self>, String),
}

impl LaunchError {
    /// Converts an error of the system; for `map_err`.
    fn file(doing: &'static str, path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::File {
            doing,
            path: path.to_owned(),
            source,
        }
    }

    fn with_words(self, words: Option<String>) -> Self {
        match words {
            Some(words) => Self::WithWords(Box::new(self), words),
            None => self,
        }
    }

    fn with_advice(self, advice: Option<String>) -> Self {
        match advice {
            Some(advice) => Self::WithAdvice(Box::new(self), advice),
            None => self,
        }
    }
}

/// Starts the workers of one run.
pub struct Launchers {
    options: LaunchOptions,
    binaries: Binaries,
    /// How long a launcher may make no progress. A pilot may wait in its queue for any time.
    limit: Duration,
    pilots: Pilots,
}

impl Launchers {
    /// Starts nothing yet. `limit` is how long a launcher may make no progress.
    pub fn new(options: LaunchOptions, limit: Duration) -> Self {
        let binaries = Binaries::new(options.program.clone(), options.binaries.clone());
        Self {
            options,
            binaries,
            limit,
            pilots: Pilots::default(),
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

    /// Tells a worker that connects by itself that the run has no use for it.
    pub fn release(&self, start: &WorkerStart, reason: String) {
        let (join_listener, id) = match start {
            WorkerStart::Joins(id) => (self.options.join_listener.clone(), id.clone()),
            WorkerStart::Pilot(number) => (self.pilots.join_listener(), number.to_string()),
            _ => return,
        };
        if let Some(join_listener) = join_listener {
            join_listener.release(&id, reason);
        }
    }

    /// Sends away the workers that wait, and cancels the pilots. Takes a few seconds at most.
    pub async fn close(&self) {
        if let Some(join_listener) = &self.options.join_listener {
            join_listener.close().await;
        }
        self.pilots.close().await;
    }

    /// Starts a worker, or waits for one that connects. Returns the stream for its link. `tell` gets news that read well after the
    /// worker's name.
    ///
    /// # Errors
    /// [`LaunchError`]
    pub async fn open(
        &self,
        start: &WorkerStart,
        tell: &dyn Fn(String),
    ) -> Result<Box<dyn ByteStream>, LaunchError> {
        loop {
            let mut stream = self.greeted(start, tell).await?;
            match begin(&mut *stream).await {
                Ok(()) => return Ok(stream),
                // The pilot may come back. The next wait for one ends when Slurm tells why it has left.
                Err(error) if start.connects() => {
                    log::debug!("a worker has left: {error}");
                }
                Err(error) => return Err(LaunchError::Left(error)),
            }
        }
    }

    /// Finds out whether a worker can be started, without sending or submitting anything. Returns what is known of it.
    /// `fits` tells whether the run has a build for an architecture.
    ///
    /// # Errors
    /// [`LaunchError`]
    pub async fn check(
        &self,
        start: &WorkerStart,
        fits: impl Fn(&str) -> bool,
    ) -> Result<String, LaunchError> {
        match (start, &self.options.slurm) {
            (WorkerStart::Ssh(host), _) => {
                let session =
                    SshSession::open(host, &self.options, &self.binaries, self.limit).await?;
                let arch = binaries::arch(&session.platform);
                if !fits(arch) {
                    return Err(UnfitError(arch.to_owned()).into());
                }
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
            (WorkerStart::Command(command), _) => {
                let (_, arch) = self.launch(command, &drop).await?;
                if !fits(&arch) {
                    return Err(UnfitError(arch).into());
                }
                Ok("its worker answers".into())
            }
            // A connection would use the worker up.
            (WorkerStart::Socket(path), _) => {
                path.metadata()?;
                Ok("the socket exists".into())
            }
            _ => self
                .greeted(start, &drop)
                .await
                .map(|_| "its worker answers".into()),
        }
    }

    /// Runs the command of a worker. Returns its stream once it has greeted, and its architecture.
    async fn launch(
        &self,
        command: &str,
        tell: &dyn Fn(String),
    ) -> Result<(Box<dyn ByteStream>, String), LaunchError> {
        let argv = ["/bin/sh", "-c", command].map(Into::into).into();
        let (mut stream, mut watch) = process::start(&self.options.program, argv).await?;
        let explain = async {
            sleep(SILENT).await;
            if let Some(words) = watch.last_words() {
                tell(format!("is not ready yet; its command says: {words}"));
            }
            std::future::pending().await
        };
        let greeting = tokio::select! {
            greeting = timeout(self.limit, find_line(&mut stream, &[WORKER])) => greeting,
            never = explain => never,
        };
        match greeting {
            Ok(Ok((_, arch))) => Ok((Box::new(stream), untrusted_text(arch, NAME))),
            Ok(Err(stdout)) => Err(LaunchError::Failed(format!(
                "its command started no worker: {}",
                watch.failure(&stdout).await
            ))),
            Err(_) => Err(LaunchError::WorkerTimeout(self.limit).with_words(watch.last_words())),
        }
    }

    async fn greeted(
        &self,
        start: &WorkerStart,
        tell: &dyn Fn(String),
    ) -> Result<Box<dyn ByteStream>, LaunchError> {
        match start {
            WorkerStart::Ssh(host) => {
                let session =
                    SshSession::open(host, &self.options, &self.binaries, self.limit).await?;
                Ok(Box::new(session.start(host, tell).await?))
            }
            WorkerStart::Command(command) => {
                let (stream, _) = self.launch(command, tell).await?;
                Ok(stream)
            }
            WorkerStart::Socket(path) => {
                let stream = UnixStream::connect(path)
                    .await
                    .map_err(LaunchError::file("connect to", path))?;
                let mut stream = BufReader::new(stream);
                match timeout(self.limit, find_line(&mut stream, &[WORKER])).await {
                    Ok(Ok(_)) => Ok(Box::new(stream)),
                    Ok(Err(_)) => Err(LaunchError::OtherSocket),
                    Err(_) => Err(LaunchError::WorkerTimeout(self.limit)),
                }
            }
            WorkerStart::Pilot(number) => self.pilots.take(*number).await,
            WorkerStart::Joins(id) => match &self.options.join_listener {
                Some(join_listener) => Ok(join_listener.take(id).await),
                None => Err(LaunchError::Failed("this run does not listen".into())),
            },
        }
    }
}

/// How one worker is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerStart {
    /// By ssh.
    Ssh(SshHost),
    /// By this command for `sh`, whose standard input and output are those of the worker.
    Command(String),
    /// The worker runs already, and listens at this unix socket.
    Socket(PathBuf),
    /// As the pilot with this number, from 1.
    Pilot(u32),
    /// By somebody else. It has come to the run's lobby with this id.
    Joins(String),
}

impl WorkerStart {
    /// Whether the worker connects to the runner, so that the run can only wait for it.
    pub fn connects(&self) -> bool {
        matches!(self, Self::Pilot(_) | Self::Joins(_))
    }

    /// Returns the advice for a worker that cannot keep the inputs.
    pub fn store_advice(&self) -> String {
        let key = match self {
            Self::Ssh(_) => "launch.ssh.store",
            Self::Command(_) | Self::Socket(_) | Self::Joins(_) => "the worker's --store",
            Self::Pilot(_) => "launch.slurm.store",
        };
        format!("set {key} to a private directory that has room and where programs can run")
    }
}

/// What all workers of a run share.
#[derive(Clone, Debug, Default)]
pub struct LaunchOptions {
    /// This program: the worker for machines of this platform.
    pub program: PathBuf,
    /// The directory with programs for other platforms (`launch.worker-binaries`).
    pub binaries: Option<PathBuf>,
    /// The options of ssh.
    pub ssh: SshOptions,
    /// The options of Slurm, if the run has pilots.
    pub slurm: Option<SlurmOptions>,
    /// Where workers join, if the run listens for them.
    pub join_listener: Option<Rc<JoinListener>>,
}

/// How ssh is run.
#[derive(Clone, Debug, Default)]
pub struct SshOptions {
    /// The program; `None` for `ssh`.
    pub program: Option<String>,
    /// Arguments before all others.
    pub args: Vec<String>,
    /// The workers' `--store`.
    pub store: Option<String>,
}

/// How pilots are submitted.
#[derive(Clone, Debug)]
pub struct SlurmOptions {
    /// The number of pilots.
    pub pilots: u32,
    /// More arguments for `sbatch`.
    pub args: Vec<String>,
    /// Where this machine listens for them; `None`: any port of all addresses.
    pub listen: Option<SocketAddr>,
    /// The `HOST:PORT` that they connect to, if it is not the same.
    pub connect: Option<String>,
    /// A directory that the nodes share with this machine, at the same absolute path.
    pub directory: PathBuf,
    /// The pilots' `--store`.
    pub store: Option<String>,
}
