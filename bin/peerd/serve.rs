//! `peerd run`: runs the daemon, from the claim on its home to its end.

use std::io;
use std::pin::pin;

use actix_rt::signal::unix::{Signal, SignalKind, signal};
use flotilla_daemon::work::WorkSettings;
use flotilla_daemon::{Daemon, DaemonEvent, Settings, UdpSettings};
use flotilla_messages::wire::Farewell;
use flotilla_net::trust::identity::{Claim, Home, Ports};
use flotilla_os::host_name;
use flotilla_sandbox::limits::delegated_cgroup;
use sd_notify::NotifyState;

use crate::peerd::cli::ServeArgs;
use crate::peerd::config::{self, PeerdConfig};
use crate::peerd::error::{CLOSE_TIMEOUT, CommandError, ServeError};
use crate::peerd::logging::{Logs, Terminal};
use crate::peerd::web::WebServer;
use crate::peerd::{self, control};
use crate::work::Work;

/// Runs the daemon until a signal or a command ends it.
pub fn run(home: &Home, args: &ServeArgs, background: bool) -> Result<(), CommandError> {
    peerd::refuse_root(args.allow_root)?;
    if background {
        control::leave_session();
    }
    let PeerdConfig { settings, warnings } = config::load(home, std::env::vars_os(), &args.set)?;
    // Before any file is created: without an identity there is nothing to serve.
    home.identity()?;
    // Before the log is opened: if another daemon runs, the log is in use by it.
    let claim = home.claim().map_err(ServeError::from)?;
    let terminal = if background {
        Terminal::Warnings
    } else {
        Terminal::All
    };
    let logs = Logs::start(
        home.path().join(&settings.log.file),
        &settings.log,
        terminal,
    )?;
    for warning in warnings {
        log::warn!("{warning}");
    }
    let ended = serve(home, &settings, &claim, &logs, background);
    match &ended {
        Ok(()) => log::info!("stopped"),
        // The caller prints the error on the terminal.
        Err(error) => {
            logs.detach();
            log::error!("{error}");
        }
    }
    ended
}

fn serve(
    home: &Home,
    settings: &config::Settings,
    claim: &Claim,
    logs: &Logs,
    background: bool,
) -> Result<(), CommandError> {
    log::info!(
        "starting peerd {} (pid {})",
        env!("CARGO_PKG_VERSION"),
        std::process::id()
    );
    if let Some(pid) = claim.stale() {
        log::warn!("the previous daemon (pid {pid}) did not shut down cleanly");
    }
    let system = actix::System::new();
    let ended = system.block_on(run_daemon(home, settings, claim, logs, background));
    if !matches!(ended, Ok(Shutdown::Graceful)) {
        // Dropping it would wait for its threads, and a stuck thread may be the cause of this end.
        std::mem::forget(system);
    }
    // Otherwise its sockets are closed here, before the claim is released, so that the next daemon gets the same ports.
    ended.map(|_| ())
}

/// How a daemon ended after a request to do so.
enum Shutdown {
    /// All links are closed.
    Graceful,
    /// Without waiting for that.
    Immediate,
}

/// Converts the configuration to the settings of the actors.
async fn daemon_settings(settings: &config::Settings) -> Settings {
    let discovery = if settings.discovery.enabled {
        let configured = settings
            .discovery
            .peers
            .iter()
            .map(|peer| peer.as_str().to_owned());
        let (static_peers, warnings) = config::resolve(configured).await;
        for warning in warnings {
            log::warn!("{warning}");
        }
        Some(UdpSettings {
            network: config::udp(&settings.discovery),
            static_peers,
            capacity: settings.discovery.capacity.get(),
        })
    } else {
        None
    };
    Settings {
        local: settings.local.address,
        work: settings.work.address,
        status: settings.status.address,
        slots: settings.work.jobs(),
        discovery,
        trust: settings.trust.policy(),
        work_settings: work_settings(&settings.work),
        name: settings.discovery.name.clone().unwrap_or_else(host_name),
        ..Settings::default()
    }
}

/// The settings for tests of other machines. This program is also their built-in shell and job process.
fn work_settings(work: &Work) -> WorkSettings {
    log::info!("limits of a job: {}", work.limits());
    let cgroups = delegated_cgroup()
        .inspect(|_| log::info!("jobs are limited by cgroups"))
        .inspect_err(|error| log::info!("jobs are limited without cgroups: {error}"));
    let program = flotilla_os::machine::program_path().inspect_err(|error| {
        log::warn!("cannot find this program's path, so there is no built-in shell: {error}");
    });
    let mut settings = work.settings(program.as_deref().ok());
    settings.limits.cgroups = cgroups.ok();
    settings
}

async fn run_daemon(
    home: &Home,
    settings: &config::Settings,
    claim: &Claim,
    logs: &Logs,
    background: bool,
) -> Result<Shutdown, CommandError> {
    let mut signals = DaemonSignals::new().map_err(ServeError::Signals)?;
    let page = settings
        .web
        .enabled
        .then(|| WebServer::bind(home, &settings.web))
        .transpose()?;
    let started = tokio::select! {
        started = async { Daemon::start(home, daemon_settings(settings).await).await } => started,
        name = signals.end(logs) => {
            log::info!("shutting down before the daemon was ready: {name}");
            return Ok(Shutdown::Immediate);
        }
    };
    let mut daemon = started.map_err(ServeError::from)?;
    let at = daemon.addresses();
    let publish = |web| {
        claim.publish(&Ports {
            local: at.local,
            work: at.work,
            status: at.status,
            discovery: at.discovery,
            web,
        })
    };
    let web = page.as_ref().map(WebServer::address);
    let mut page = page.map(|page| page.start(daemon.observer())).transpose()?;
    publish(web)?;
    log::info!("fingerprint {}", daemon.fingerprint());
    notify_manager(NotifyState::Ready);
    if background {
        control::report_ready(logs, &daemon.fingerprint());
    }
    let reason = loop {
        let event = tokio::select! {
            event = daemon.next_event() => event,
            name = signals.end(logs) => break name,
        };
        match event {
            DaemonEvent::Asked => break "requested by a command",
            DaemonEvent::Died(part) => {
                notify_manager(NotifyState::Stopping);
                return Err(ServeError::Died(part).into());
            }
            DaemonEvent::PageWanted if page.is_some() => {}
            DaemonEvent::PageWanted => {
                let started = WebServer::bind(home, &settings.web).and_then(|server| {
                    let address = server.address();
                    page = Some(server.start(daemon.observer())?);
                    Ok(publish(Some(address))?)
                });
                if let Err(error) = started {
                    log::error!("cannot serve the cluster page: {error}");
                }
            }
        }
    };
    log::info!("shutting down ({reason})");
    notify_manager(NotifyState::Stopping);
    let mut stopped = pin!(async {
        daemon.stop(Farewell::ShuttingDown).await;
        if let Some(page) = page {
            page.stop(false).await;
        }
    });
    tokio::select! {
        () = &mut stopped => return Ok(Shutdown::Graceful),
        name = signals.end(logs) => log::warn!("{name} again: exiting at once"),
        () = actix_rt::time::sleep(CLOSE_TIMEOUT) => log::warn!("some peers did not close their links in time"),
    }
    Ok(Shutdown::Immediate)
}

/// Reports the state to the service manager, if there is one.
fn notify_manager(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        log::warn!("cannot notify the service manager: {error}");
    }
}

/// The signals that the daemon handles.
struct DaemonSignals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl DaemonSignals {
    fn new() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a signal that ends the daemon, and returns its name. Meanwhile, each SIGHUP reopens the log.
    async fn end(&mut self, logs: &Logs) -> &'static str {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return "SIGTERM",
                _ = self.interrupt.recv() => return "SIGINT",
                _ = self.hangup.recv() => logs.reopen(),
            }
        }
    }
}
