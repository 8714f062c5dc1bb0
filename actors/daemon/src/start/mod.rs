//! From a home directory to open ports, and back.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use actix::{Actor, Addr, Arbiter, AsyncContext, Context, Recipient};
use ed25519_dalek::SigningKey;
use flotilla_messages::hint::Hint;
use flotilla_messages::wire::Farewell;
use flotilla_messages::{Fingerprint, MachineName};
use flotilla_net::Endpoint;
use flotilla_net::discovery::{
    Announced, Discovery, DiscoveryError, DiscoverySetup, GetCensus, Notice, OwnState,
    StopDiscovery,
};
use flotilla_net::link::{Listening, Open};
use flotilla_net::trust::identity::Home;
use flotilla_net::trust::{Ledger, StopTrustStore, TrustStore, TrustedKeys};
use flotilla_os::unix_seconds;
use flotilla_runtime::DeathWatch;
use flotilla_sandbox::confine::{Confinement, guest_user};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use self::ports::{Listeners, Ports};
use crate::lifecycle::{DaemonEvent, Stop};
use crate::local::{DaemonInfo, LocalDependencies, LocalHandler};
use crate::observer::Observer;
use crate::pairing::{Pairing, PairingDependencies};
use crate::registry::{self, OwnHint, PeerRegistry, RegistryCore, RegistryDependencies, WriteBook};
use crate::settings::{Settings, UdpSettings};
use crate::status::{StatusDependencies, StatusHandler};
use crate::work::{
    self, ConfinementError, DaemonParts, Peers, WorkDependencies, WorkHandler, WorkSettings,
};

mod error;
mod ports;

pub use error::StartError;

/// The maximum time that a shutdown waits until the last messages are sent.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The addresses that a daemon listens on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// The Local port's TCP address, if one was requested.
    pub local: Option<SocketAddr>,
    /// The Work port.
    pub work: SocketAddr,
    /// The Status port.
    pub status: SocketAddr,
    /// The daemon's own UDP port; `None` if discovery is off.
    pub discovery: Option<u16>,
}

impl Addresses {
    fn new(listeners: &Listeners) -> Self {
        let is_tcp = |local: &&Listening| matches!(local.endpoint(), Endpoint::Tcp(_));
        Self {
            local: listeners.local.iter().find(is_tcp).map(Listening::address),
            work: listeners.work.address(),
            status: listeners.status.address(),
            discovery: None,
        }
    }
}

/// A running daemon, on the actix system of the current thread.
pub struct Daemon {
    fingerprint: Fingerprint,
    addresses: Addresses,
    trust: Addr<TrustStore>,
    registry: Addr<PeerRegistry>,
    status: Addr<StatusHandler>,
    local: Addr<LocalHandler>,
    work: Addr<WorkHandler>,
    discovery: Option<Addr<Discovery>>,
    arbiter: Arbiter,
    /// The open connections of all ports.
    open: Open,
    ended: UnboundedReceiver<DaemonEvent>,
}

impl Daemon {
    /// Opens the ports and starts the actors. The caller makes sure that no other daemon uses this home.
    ///
    /// # Errors
    /// A [`StartError`]; then nothing is left running.
    pub async fn start(home: &Home, mut settings: Settings) -> Result<Self, StartError> {
        let (ledger, mut warnings) = Ledger::open(home, settings.trust, unix_seconds())?;
        for warning in &warnings {
            log::warn!(target: "trust", "{warning}");
        }
        let boot = home.next_boot(SystemTime::now())?;
        let own = ledger.identity().fingerprint();
        let key = ledger.identity().signing_key().clone();
        let trusted: TrustedKeys = ledger.core().trusted().copied().collect();
        let restore = registry::Input::Restore {
            trusted: ledger.core().trusted().copied().collect(),
            book: home.address_book(),
        };
        let confinement = confinement(home, &settings.work_settings, &mut warnings).await;
        let extent = confinement.as_ref().ok().map(|found| found.extent);
        // The limit of memory is one for all jobs together.
        let board = std::path::absolute(home.work().join("memory"));
        settings.work_settings.limits.board = board.ok().map(Into::into);

        // The actors need one another's addresses, so their contexts are created before them.
        let registry_context = Context::<PeerRegistry>::new();
        let status_context = Context::<StatusHandler>::new();
        let work_context = Context::<WorkHandler>::new();
        let local_context = Context::<LocalHandler>::new();
        let registry = registry_context.address();
        let status = status_context.address();
        let work = work_context.address();
        let local = local_context.address();
        registry.do_send(restore);

        // All that can fail comes before the first actor, so that an error leaves nothing running.
        let ports = Ports::new(&settings, &key, &trusted, boot, extent)?;
        let listeners = ports
            .open(
                &settings,
                home.socket(),
                status.clone().recipient(),
                work.clone().recipient(),
                local.clone().recipient(),
            )
            .await?;
        let discovery = settings
            .discovery
            .clone()
            .map(|udp| {
                start_discovery(
                    &settings,
                    udp,
                    key.clone(),
                    boot,
                    &listeners,
                    registry.clone().recipient(),
                )
            })
            .transpose()?;
        let mut addresses = Addresses::new(&listeners);

        let (ending, ended) = unbounded_channel();
        let watch = |name| DeathWatch::new(name, ending.clone());
        let arbiter = Arbiter::new();
        let decisions = vec![registry.clone().recipient(), work.clone().recipient()];
        let store = TrustStore::new(
            ledger,
            trusted.clone(),
            status.clone().recipient(),
            decisions,
            Box::new(watch("TrustStore")),
        );
        let trust = TrustStore::start_in_arbiter(&arbiter.handle(), |_| store);

        let core = RegistryCore::new(
            settings.versions,
            OwnState::new(settings.slots),
            OwnHint::new(key, first_hint(&settings.name, boot, addresses)),
            fastrand::u64(..),
        );
        let for_registry = RegistryDependencies {
            own,
            home: home.clone(),
            status: addresses.status,
            trusted: trusted.clone(),
            trust: trust.clone(),
            links: status.clone().recipient(),
            discovery: discovery.clone(),
        };
        registry_context.run(PeerRegistry::new(core, for_registry, watch("PeerRegistry")));

        let for_pairing = PairingDependencies {
            own,
            port: ports.status.for_pairing(),
            trust: trust.clone(),
            registry: registry.clone(),
        };
        let pairing = Pairing::new(for_pairing, watch("Pairing")).start();

        let open = ports.status.settings.open.clone();
        let for_status = StatusDependencies {
            port: ports.status,
            route: settings.route,
            trust: trust.clone(),
            reports: registry.clone().recipient(),
            pairing: pairing.clone().recipient(),
        };
        status_context.run(StatusHandler::new(
            own,
            listeners.status,
            for_status,
            watch("StatusHandler"),
        ));

        let daemon = DaemonParts {
            listening: Some(listeners.work),
            peers: Peers::new(ports.work, addresses.work, registry.clone().recipient()),
            load: local.clone().recipient(),
            activity: status.clone().recipient(),
        };
        let for_work = WorkDependencies {
            own,
            trusted,
            slots: settings.slots,
            store_paths: settings.work_settings.store_paths(
                home.blobs(),
                home.work(),
                guest_user(),
            ),
            settings: settings.work_settings,
            confinement,
            daemon: Some(daemon),
        };
        work_context.run(WorkHandler::new(for_work, watch("WorkHandler")));

        let info = DaemonInfo {
            fingerprint: own,
            since: unix_seconds(),
            slots: settings.slots,
            warnings,
            confinement: extent,
            name: MachineName::new(&settings.name).shown(),
        };
        let for_local = LocalDependencies {
            trust: trust.clone(),
            registry: registry.clone(),
            status: status.clone(),
            work: work.clone(),
            pairing,
        };
        local_context.run(LocalHandler::new(
            listeners.local,
            info,
            for_local,
            watch("LocalHandler"),
        ));

        if let Some(discovery) = &discovery
            && let Ok(census) = discovery.send(GetCensus).await
        {
            addresses.discovery = Some(census.unicast_port);
        }
        Ok(Self {
            fingerprint: own,
            addresses,
            trust,
            registry,
            status,
            local,
            work,
            discovery,
            arbiter,
            open,
            ended,
        })
    }

    /// Returns the addresses that the daemon listens on, with the ports that the system chose.
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// Returns the fingerprint of the daemon's key.
    pub fn fingerprint(&self) -> Fingerprint {
        self.fingerprint
    }

    /// Returns the actor that knows all peers, for direct use without a link.
    pub fn registry(&self) -> &Addr<PeerRegistry> {
        &self.registry
    }

    /// Returns the actor that keeps trust, for direct use without a link.
    pub fn trust(&self) -> &Addr<TrustStore> {
        &self.trust
    }

    /// Returns read access to the daemon's state.
    pub fn observer(&self) -> Observer {
        Observer {
            local: self.local.clone(),
            status: self.status.clone(),
        }
    }

    /// Waits for the next event.
    pub async fn next_event(&mut self) -> DaemonEvent {
        // Each actor holds a sender, so the channel closes only when all of them are gone.
        self.ended
            .recv()
            .await
            .unwrap_or(DaemonEvent::Died("every actor"))
    }

    /// Sends Goodbye to the network and Bye on every link, and closes the ports.
    pub async fn stop(self, reason: impl Into<Farewell>) {
        let stop = Stop {
            reason: reason.into(),
        };
        // An actor that has already ended needs no message.
        if let Some(discovery) = self.discovery {
            let _ = discovery.send(StopDiscovery).await;
        }
        let _ = self.work.send(stop.clone()).await;
        let _ = self.status.send(stop.clone()).await;
        let _ = self.local.send(stop).await;
        if tokio::time::timeout(CLOSE_TIMEOUT, self.open.drained())
            .await
            .is_err()
        {
            log::debug!(target: "daemon", "not waiting any longer for peers that do not read");
        }
        let _ = self.registry.send(WriteBook).await;
        let _ = self.trust.send(StopTrustStore).await;
        self.arbiter.stop();
        // If the thread has panicked, that was reported as the death of its actor.
        let _ = tokio::task::spawn_blocking(|| self.arbiter.join()).await;
    }
}

/// Returns how jobs are confined, or why they are refused. Adds a warning unless the confinement is full.
async fn confinement(
    home: &Home,
    settings: &WorkSettings,
    warnings: &mut Vec<String>,
) -> Result<Confinement, ConfinementError> {
    match work::confinement(home.path(), settings, guest_user()).await {
        Ok(best) => {
            log::info!(target: "work", "{}", best.warning.as_deref().unwrap_or("confinement is full"));
            warnings.extend(best.warning);
            Ok(best.confinement)
        }
        Err(why) => {
            let warning = format!("this machine refuses the tests of others: {why}");
            log::warn!(target: "work", "{warning}");
            warnings.push(warning);
            Err(why)
        }
    }
}

/// Returns the hint with which a daemon starts.
fn first_hint(name: &str, boot: u64, addresses: Addresses) -> Hint {
    Hint {
        serial: boot,
        name: MachineName::new(name),
        work_port: addresses.work.port(),
        status_port: addresses.status.port(),
        hosts: registry::hosts_of(addresses.status),
    }
}

/// Starts discovery, which announces these listeners.
fn start_discovery(
    settings: &Settings,
    udp: UdpSettings,
    key: SigningKey,
    boot: u64,
    listeners: &Listeners,
    notices: Recipient<Notice>,
) -> Result<Addr<Discovery>, DiscoveryError> {
    Discovery::start(DiscoverySetup {
        key,
        announced: Announced {
            boot,
            protocol: (settings.versions.oldest, settings.versions.newest),
            work_port: listeners.work.address().port(),
            status_port: listeners.status.address().port(),
            name: MachineName::new(&settings.name),
        },
        state: OwnState::new(settings.slots),
        network: udp.network,
        static_peers: udp.static_peers,
        capacity: udp.capacity,
        seed: boot,
        notices,
    })
}
