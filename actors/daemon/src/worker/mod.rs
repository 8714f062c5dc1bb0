//! A worker: the Work port's handler without a daemon. It has no identity and no listening port,
//! and serves a single run.

#![allow(
    clippy::disallowed_methods,
    reason = "only this program names and writes these files, in a private directory"
)]

use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use actix::{Actor, Addr};
use flotilla_messages::ConfinementLevel;
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::wire::{CloseReason, Hello};
use flotilla_net::join::JoinError;
use flotilla_net::link::{self, ByteStream, DuplexStream, GreetingResponse, Link, LinkEnd, greet};
use flotilla_net::trust::TrustedKeys;
use flotilla_net::trust::identity::Identity;
use flotilla_os::linux::installed::is_installed;
use flotilla_os::{FileLock, PathExt, host_name};
use flotilla_runtime::DeathWatch;
use flotilla_sandbox::confine::{ConfinementPolicy, guest_user};
use rustix::fs::Mode;
use rustix::process::{DumpableBehavior, set_dumpable_behavior, umask};
use tokio::net::unix::pipe;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

pub use self::joining::JoinSettings;
use self::partition::{announce_cleanup, claim_sweep, lock_partition, read_or_create_id};
use crate::lifecycle::{DaemonEvent, StopHandler};
use crate::work::{
    self, ConfinementError, SweepInputs, WorkHandler, WorkHandlerDependencies, WorkSettings,
};

mod joining;
mod partition;

/// The maximum time for the last messages to be sent.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// See [`WorkSettings::hold_killed`].
const HOLD_KILLED: Duration = Duration::from_millis(500);
/// How long a worker waits for the next pack. This is long because the runner serves earlier
/// workers first.
const PACK_TIMEOUT: Duration = Duration::from_hours(6);
/// The default store for workers started by root, if `nobody` (the user that runs their tests)
/// cannot reach root's home directory.
const SYSTEM_STORE: &str = "/var/cache/flotilla/worker";

/// The directory in which a worker keeps inputs.
pub enum StoreLocation {
    /// A directory that the user specified.
    Named(PathBuf),
    /// The default, in the user's cache directory.
    Default(PathBuf),
}

/// Where a worker finds its runner.
pub enum RunnerLocation {
    /// At the other end of standard input and output, which must be pipes or sockets.
    Stdio,
    /// At an address to which the worker connects.
    Address(Box<JoinSettings>),
}

const STORE_ADVICE: &str = "specify another directory with --store (launch.ssh.store or launch.slurm.store, if the run starts the worker)";

/// Why a worker has failed.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// The store cannot be created or locked.
    #[error("cannot use the store {}: {source}; {STORE_ADVICE}", .path.display())]
    Store {
        /// The directory of the store.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// No job process can be started.
    #[error(transparent)]
    Confinement(#[from] ConfinementError),
    /// The worker runs as root, and the unprivileged user that runs its tests cannot reach this
    /// program or the store.
    #[error(
        "{0}; tests do not run as root, so that user must be able to reach this program and the store: start the worker as an ordinary user, or {STORE_ADVICE}"
    )]
    InaccessibleToTestUser(#[source] ConfinementError),
    /// Confined tests could read the file with the secret.
    #[error("tests could read the secret in {}: move it out of the system's directories, for example to /run", .0.display())]
    ReadableSecret(PathBuf),
    /// The worker cannot run the tests of this run.
    #[error("{0}")]
    Unfit(#[source] CloseReason),
    /// The runner cannot be reached over standard input and output.
    #[error("cannot work for a runner at standard input: {0}")]
    Stdio(io::Error),
    /// The worker cannot join.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// The actor that serves the runner has died.
    #[error("internal error: the WorkHandler stopped unexpectedly")]
    Died,
}

/// Serves a runner with `slots` slots until it disconnects, or until `stop` yields a reason to
/// exit. No test is left running in either case. Workers that use the same `store` concurrently
/// each lock a separate partition of it.
///
/// # Errors
/// [`WorkerError`]
pub async fn serve_runner(
    runner: RunnerLocation,
    store: StoreLocation,
    slots: u16,
    mut settings: WorkSettings,
    stop: impl Future<Output = String>,
) -> Result<(), WorkerError> {
    // Unconfined tests of the same user could otherwise read the secret from this process's
    // environment or memory.
    if let Err(error) = set_dumpable_behavior(DumpableBehavior::NotDumpable) {
        log::warn!("cannot forbid tracing: {error}");
    }
    if guest_user().is_some() {
        // The user that runs the tests must be able to traverse the store's directories.
        umask(umask(Mode::empty()) - Mode::XOTH);
    }
    settings.hold_killed = HOLD_KILLED;
    settings.timeouts.pack = PACK_TIMEOUT;
    let (StoreLocation::Named(dir) | StoreLocation::Default(dir)) = &store;
    let (partition, lock, confinement) = match (
        lock_store_and_choose_confinement(dir, &settings).await,
        &store,
    ) {
        (Err(WorkerError::InaccessibleToTestUser(_)), StoreLocation::Default(_)) => {
            lock_store_and_choose_confinement(&Path::new(SYSTEM_STORE).join(host_name()), &settings)
                .await?
        }
        (opened, _) => opened?,
    };
    if let RunnerLocation::Address(joining) = &runner
        && let Some(file) = &joining.secret_file
        && is_readable_by_tests(file, &confinement)
    {
        return Err(WorkerError::ReadableSecret(file.clone()));
    }
    let (mut port, mut died) = WorkPort::start(&partition, slots, settings, confinement);
    if claim_sweep(&lock) {
        port.handler.do_send(SweepInputs);
    }
    let (result, reason) = tokio::select! {
        result = port.connect_and_serve(runner, &partition) => (result, String::new()),
        reason = stop => (Ok(()), reason),
        _ = died.recv() => (Err(WorkerError::Died), String::new()),
    };
    let _announcement = announce_cleanup(&partition)
        .inspect_err(|error| log::debug!("cannot tell other workers to wait: {error}"));
    // Ignore send errors: they only mean that the actor has already died.
    let _ = port
        .handler
        .send(StopHandler {
            reason: reason.into(),
        })
        .await;
    if timeout(CLOSE_TIMEOUT, port.link_settings.open.drained())
        .await
        .is_err()
    {
        log::debug!("timed out waiting for the runner to read the last messages");
    }
    drop(lock);
    result
}

/// Locks a partition of the store, and chooses the confinement for tests: full if possible, and
/// otherwise only what the settings require. Partial confinement breaks many valid tests, since it
/// allows neither loopback nor unix sockets.
async fn lock_store_and_choose_confinement(
    store: &Path,
    settings: &WorkSettings,
) -> Result<(PathBuf, FileLock, ConfinementPolicy), WorkerError> {
    let (partition, lock) = lock_partition(store)
        .await
        .map_err(|source| WorkerError::Store {
            path: store.into(),
            source,
        })?;
    let user = guest_user();
    let mut confinement = match work::detect_confinement(&partition, settings, user).await {
        Ok(best) => best.confinement,
        Err(error)
            if user.is_some()
                && work::detect_confinement(&partition, settings, None)
                    .await
                    .is_ok() =>
        {
            return Err(WorkerError::InaccessibleToTestUser(error));
        }
        Err(error) => return Err(error.into()),
    };
    if confinement.level != ConfinementLevel::Full {
        confinement.level = settings.confine;
    }
    Ok((partition, lock, confinement))
}

/// Whether confined tests could read a file that only this user can read.
fn is_readable_by_tests(file: &Path, confinement: &ConfinementPolicy) -> bool {
    let Ok(real) = file.real_path() else {
        return false;
    };
    let hides = |dir| {
        Path::new(dir)
            .real_path()
            .is_ok_and(|dir| real.starts_with(dir))
    };
    let is_other_user = |user| real.metadata().is_ok_and(|file| file.uid() != user);
    confinement.level != ConfinementLevel::Off
        && !confinement.user.is_some_and(is_other_user)
        && is_installed(&real)
        && !confinement.hide.iter().any(hides)
}

/// The Work handler, and the settings for its links.
struct WorkPort {
    handler: Addr<WorkHandler>,
    link_settings: Rc<link::LinkSettings>,
    last_link_number: u64,
}

impl WorkPort {
    fn start(
        partition: &Path,
        slots: u16,
        settings: WorkSettings,
        confinement: ConfinementPolicy,
    ) -> (Self, UnboundedReceiver<DaemonEvent>) {
        let hello = Hello {
            confinement: Some(confinement.level),
            name: host_name(),
            ..Hello::for_this_build(slots.into())
        };
        let link_settings = Rc::new(link::LinkSettings {
            max_queued_bytes: work::MAX_QUEUED_BYTES,
            ..link::LinkSettings::new(hello)
        });
        let own = Identity::anonymous().fingerprint();

        let dependencies = WorkHandlerDependencies {
            own,
            trusted: TrustedKeys::from_iter([own]),
            slots,
            store_settings: settings.store_settings(
                partition.join("blobs"),
                partition.join("work"),
                confinement.user,
            ),
            settings,
            confinement: Ok(confinement),
            daemon: None,
        };
        let (dying, died) = unbounded_channel();
        let watch = DeathWatch::new("WorkHandler", dying);
        let handler = WorkHandler::new(dependencies, watch).start();
        let port = Self {
            handler,
            link_settings,
            last_link_number: 0,
        };
        (port, died)
    }

    async fn connect_and_serve(
        &mut self,
        runner: RunnerLocation,
        partition: &Path,
    ) -> Result<(), WorkerError> {
        if let RunnerLocation::Address(joining) = runner {
            let id = joining
                .id
                .clone()
                .unwrap_or_else(|| read_or_create_id(partition));
            return joining.serve(&id, self).await;
        }
        let mut stream = stdio().map_err(WorkerError::Stdio)?;
        match greet(&mut *stream, std::env::consts::ARCH).await {
            Ok(GreetingResponse::Begin) => {
                self.serve(stream).await?;
            }
            Ok(GreetingResponse::Leave(_)) => {}
            Err(error) if has_left(&error) => {}
            Err(error) => return Err(WorkerError::Stdio(error)),
        }
        Ok(())
    }

    /// Serves one link until it closes. Returns how it closed, if known.
    async fn serve(&mut self, stream: Box<dyn ByteStream>) -> Result<Option<LinkEnd>, WorkerError> {
        self.last_link_number += 1;
        let owner = self.handler.clone().recipient();
        match Link::<WorkMessage>::run_over(
            self.last_link_number,
            stream,
            Rc::clone(&self.link_settings),
            owner,
        )
        .await
        {
            Some(LinkEnd::Closed(reason)) if reason.is_unfit() => Err(WorkerError::Unfit(reason)),
            end => Ok(end),
        }
    }
}

/// Whether the runner has closed the stream without using the worker.
fn has_left(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), UnexpectedEof | BrokenPipe | ConnectionReset)
}

/// Duplicates standard input and output. The originals stay open, so the runner sees EOF only once
/// the worker has cleaned up and exited.
fn stdio() -> io::Result<Box<dyn ByteStream>> {
    let [input, output] = [
        io::stdin().as_fd().try_clone_to_owned()?,
        io::stdout().as_fd().try_clone_to_owned()?,
    ];
    rustix::io::ioctl_fionbio(&input, true)?;
    rustix::io::ioctl_fionbio(&output, true)?;
    // Skip the check that these are pipes, because sshd may pass sockets.
    let pipes = pipe::Receiver::from_owned_fd_unchecked(input).and_then(|input| {
        Ok(DuplexStream::new(
            input,
            pipe::Sender::from_owned_fd_unchecked(output)?,
            (),
        ))
    });
    Ok(Box::new(pipes.map_err(|_| {
        io::Error::other("input and output must be pipes or sockets; runner starts workers itself")
    })?))
}
