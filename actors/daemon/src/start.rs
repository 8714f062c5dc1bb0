//! From a home directory to open ports, and back.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use actix::{Actor, Addr, Arbiter, AsyncContext, Context, Recipient};
use ed25519_dalek::SigningKey;
use flotilla_messages::wire::{Hello, Limits};
use flotilla_messages::{Extent, Fingerprint, MachineName};
use flotilla_net::Endpoint;
use flotilla_net::discovery::{
    Announced, Discovery, DiscoveryError, DiscoverySetup, GetCensus, Notice, OwnState,
    StopDiscovery,
};
use flotilla_net::link::{
    self, Admission, LinkNews, LinkRecords, Listening, Open, Quotas, Tls, TlsError, WireMessage,
    listen,
};
use flotilla_net::trust::identity::{Home, HomeError};
use flotilla_net::trust::{self, Decision, Ledger, TrustOrder, TrustStore, TrustedKeys};
use flotilla_os::unix_seconds;
use flotilla_runtime::DeathWatch;
use flotilla_sandbox::confine::{Confinement, guest_user};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::descriptors::PortQuotas;
use super::event::DaemonEvent;
use super::load::average;
use super::observer::Observer;
use super::settings::{Settings, UdpSettings};
use crate::local::{self, DaemonInfo, LocalDependencies, LocalHandler};
use crate::pairing::{Pairing, PairingDependencies};
use crate::registry::{PeerRegistry, SetDiscovery, ThisMachine};
use crate::status::{self, StatusDialler, StatusHandler};
use crate::work::{self, WorkHandler, WorkSettings};

/// The maximum size of a message between daemons; a page of serials has 40 KiB.
const STATUS_LIMITS: Limits = Limits {
    wire: 256 << 10,
    body: 512 << 10,
};
/// The maximum size of a message from a runner on this host.
const LOCAL_LIMITS: Limits = Limits {
    wire: 1 << 20,
    body: 4 << 20,
};

/// The maximum time that a shutdown waits until the last messages are sent.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The reason why a daemon cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The files in the home directory.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The identity cannot be used for TLS.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A port is in use, or the address does not belong to this machine.
    #[error("cannot listen on {address} ({port} port): {source}")]
    Port {
        /// The port's name: Local, Work or Status.
        port: &'static str,
        /// The port's address.
        address: SocketAddr,
        /// The error of the system.
        source: io::Error,
    },
    /// The Local port's socket cannot be created, and no TCP address was requested.
    #[error("cannot listen on {} (Local port): {source}; to use TCP instead, set local.address", path.display())]
    Socket {
        /// The socket's path.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// Discovery cannot start.
    #[error(transparent)]
    Discovery(#[from] DiscoveryError),
}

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
    pub async fn start(home: &Home, settings: Settings) -> Result<Self, StartError> {
        let (ledger, mut warnings) = Ledger::open(home, settings.trust, unix_seconds())?;
        warnings
            .iter()
            .for_each(|warning| log::warn!(target: "trust", "{warning}"));
        let boot = home.next_boot(SystemTime::now())?;
        let identity = ledger.identity();
        let fingerprint = identity.fingerprint();
        let key = identity.signing_key().clone();
        let trusted = TrustedKeys::default();
        let tls = PortTls::new(&key, fingerprint, &trusted)?;
        let confinement = confinement(home, &settings.work_settings, &mut warnings).await;
        let extent = confinement
            .as_ref()
            .ok()
            .map(|confinement| confinement.extent);
        let info = info(home, &settings, fingerprint, extent, warnings);
        // The contexts come first, because these actors need one another's addresses.
        let actors = Contexts::default();
        let open = Open::default();
        let ports = ListenerPorts::new(&settings, &open, boot, extent)
            .open_all(home, &tls, &actors)
            .await?;
        let mut addresses = ports.addresses();
        let Contexts {
            registry,
            status,
            local,
            work,
            pairing,
        } = actors;

        let (ending, ended) = unbounded_channel();
        let watch = |name| DeathWatch::new(name, ending.clone());
        let state = OwnState {
            jobs: settings.jobs,
            ..OwnState::default()
        };
        let discovery = discovery(
            &settings,
            key,
            boot,
            &ports,
            state,
            registry.address().recipient(),
        )?;

        let decisions = vec![registry.address().recipient(), work.address().recipient()];
        let orders = status.address().recipient();
        let (arbiter, trust) = start_trust(
            ledger,
            trusted.clone(),
            orders,
            decisions,
            watch("TrustStore"),
        );
        let worker_keys = trusted.clone();
        let registry = registry.run(PeerRegistry::new(
            ThisMachine {
                own: fingerprint,
                versions: settings.versions,
                state,
            },
            trusted,
            trust.clone(),
            status.address().recipient(),
            status.address().recipient(),
            status.address().recipient(),
            watch("PeerRegistry"),
        ));
        let dependencies = PairingDependencies {
            own: fingerprint,
            tls: tls.peers.clone(),
            settings: for_pairing(&ports.status.settings),
            trust: trust.clone(),
            registry: registry.clone(),
            discovery: discovery
                .clone()
                .map(Addr::recipient)
                .zip(shared_port(&settings)),
        };
        let pairing = pairing.run(Pairing::new(dependencies, watch("Pairing")));
        let reports = registry.clone().recipient();
        let status = status.run(StatusHandler::new(
            fingerprint,
            ports.status.listening,
            StatusDialler {
                tls: tls.peers,
                settings: ports.status.settings,
                route: settings.route,
            },
            trust.clone(),
            reports,
            pairing.clone().recipient(),
            watch("StatusHandler"),
        ));
        let work_dependencies = work::WorkDependencies {
            own: fingerprint,
            trusted: worker_keys,
            jobs: settings.jobs,
            store_paths: settings.work_settings.store_paths(
                home.blobs(),
                home.work(),
                guest_user(),
            ),
            settings: with_memory_board(home, settings.work_settings),
            confinement,
            dialler: Some(ports.work.dialler(tls.workers, &registry)),
            activity: status.clone().recipient(),
        };
        let load = local.address().recipient();
        let work_watch = watch("WorkHandler");
        let work = work.run(WorkHandler::new(
            Some(ports.work.listening),
            work_dependencies,
            load,
            work_watch,
        ));
        let dependencies = LocalDependencies {
            trust: trust.clone(),
            registry: registry.clone(),
            status: status.clone(),
            work: work.clone(),
            pairing,
            average,
        };
        let load = status.clone().recipient();
        let local = local.run(LocalHandler::new(
            ports.local,
            info,
            dependencies,
            load,
            watch("LocalHandler"),
        ));
        if let Some(discovery) = &discovery {
            registry.do_send(SetDiscovery(discovery.clone()));
            addresses.discovery = discovery
                .send(GetCensus)
                .await
                .ok()
                .map(|census| census.unicast_port);
        }
        Ok(Self {
            fingerprint,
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
            status: self.local.clone().recipient(),
            activities: self.status.clone().recipient(),
        }
    }

    /// Waits for the event that ends the daemon.
    pub async fn ended(&mut self) -> DaemonEvent {
        match self.ended.recv().await {
            Some(ended) => ended,
            // Each actor holds a sender, so all of them are gone.
            None => DaemonEvent::Died("every actor"),
        }
    }

    /// Sends Goodbye to the network and Bye on every link, and closes the ports.
    pub async fn stop(self, reason: &str) {
        let reason = reason.to_owned();
        // An actor that has already ended needs no message.
        if let Some(discovery) = self.discovery {
            let _ = discovery.send(StopDiscovery).await;
        }
        let _ = self
            .work
            .send(work::StopWork {
                reason: reason.clone(),
            })
            .await;
        let _ = self
            .status
            .send(status::StopStatus {
                reason: reason.clone(),
            })
            .await;
        let _ = self.local.send(local::StopLocal { reason }).await;
        // A peer that does not read delays the shutdown only this long.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.open.drained()).await;
        let _ = self.trust.send(trust::StopTrustStore).await;
        self.arbiter.stop();
        let arbiter = self.arbiter;
        let _ = tokio::task::spawn_blocking(move || arbiter.join()).await;
    }
}

/// Starts the trust store on an arbiter of its own.
fn start_trust(
    ledger: Ledger,
    trusted: TrustedKeys,
    orders: Recipient<TrustOrder>,
    decisions: Vec<Recipient<Decision>>,
    watch: DeathWatch<DaemonEvent>,
) -> (Arbiter, Addr<TrustStore>) {
    let arbiter = Arbiter::new();
    let trust = TrustStore::start_in_arbiter(&arbiter.handle(), move |_| {
        TrustStore::new(ledger, trusted, orders, decisions, Box::new(watch))
    });
    (arbiter, trust)
}

/// Returns how jobs are confined, or why they are refused. Adds a warning unless the confinement is full.
async fn confinement(
    home: &Home,
    settings: &WorkSettings,
    warnings: &mut Vec<String>,
) -> Result<Confinement, String> {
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

/// Returns what the daemon reports about itself.
fn info(
    home: &Home,
    settings: &Settings,
    fingerprint: Fingerprint,
    confinement: Option<Extent>,
    warnings: Vec<String>,
) -> DaemonInfo {
    DaemonInfo {
        fingerprint,
        since: SystemTime::now(),
        jobs: settings.jobs,
        warnings,
        confinement,
        name: MachineName::new(&settings.name).shown(),
        durations: home.path().join("data/durations.sqlite"),
    }
}

/// Makes the limit of memory one for all jobs together.
fn with_memory_board(home: &Home, mut settings: WorkSettings) -> WorkSettings {
    settings.limits.board = std::path::absolute(home.work().join("memory"))
        .ok()
        .map(Into::into);
    settings
}

/// Starts discovery if the settings enable it.
fn discovery(
    settings: &Settings,
    key: SigningKey,
    boot: u64,
    ports: &OpenPorts,
    state: OwnState,
    notices: Recipient<Notice>,
) -> Result<Option<Addr<Discovery>>, DiscoveryError> {
    let Some(udp) = &settings.discovery else {
        return Ok(None);
    };
    let announced = Announced {
        boot,
        protocol: (settings.versions.oldest, settings.versions.newest),
        work_port: ports.work.address.port(),
        status_port: ports.status.address.port(),
        name: MachineName::new(&settings.name),
    };
    let UdpSettings {
        network,
        static_peers,
        capacity,
    } = udp.clone();
    Discovery::start(DiscoverySetup {
        key,
        announced,
        state,
        network,
        static_peers,
        capacity,
        seed: boot,
        notices,
    })
    .map(Some)
}

/// Returns the UDP port that all peers share, if discovery is on.
fn shared_port(settings: &Settings) -> Option<u16> {
    settings.discovery.as_ref().map(|udp| udp.network.port)
}

/// Returns the settings of links that are dialled for pairing.
fn for_pairing(settings: &link::Settings) -> Rc<link::Settings> {
    let hello = Hello {
        pairing: true,
        ..settings.hello.clone()
    };
    // Any stranger can ask to be dialled, and must not fill the log.
    Rc::new(link::Settings {
        hello,
        level: log::Level::Debug,
        ..settings.clone()
    })
}

/// The contexts of actors, which have addresses before the actors are created.
#[derive(Default)]
struct Contexts {
    registry: Context<PeerRegistry>,
    status: Context<StatusHandler>,
    local: Context<LocalHandler>,
    work: Context<WorkHandler>,
    pairing: Context<Pairing>,
}

/// The TLS configuration of each port.
struct PortTls {
    /// For the Status port: admits any key, because strangers may send statements of trust.
    peers: Tls,
    /// For the Work port: admits trusted keys.
    workers: Tls,
    /// For the Local port: admits only this daemon's own key.
    oneself: Tls,
}

impl PortTls {
    fn new(key: &SigningKey, own: Fingerprint, trusted: &TrustedKeys) -> Result<Self, TlsError> {
        Ok(Self {
            peers: Tls::new(key, Admission::AnyKey(trusted.clone()))?,
            workers: Tls::new(key, Admission::TrustedKeys(trusted.clone()))?,
            oneself: Tls::new(key, Admission::TrustedKeys(TrustedKeys::from_iter([own])))?,
        })
    }
}

/// One open port, with the settings that all its links share.
struct OpenPort {
    listening: Listening,
    address: SocketAddr,
    settings: Rc<link::Settings>,
}

impl OpenPort {
    /// Returns what the Work port needs to dial those of other peers.
    fn dialler(&self, tls: Tls, registry: &Addr<PeerRegistry>) -> work::Dialler {
        let settings = Rc::clone(&self.settings);
        let registry = registry.clone().recipient();
        work::Dialler {
            tls,
            settings,
            registry,
            own: self.address,
            failures: Rc::default(),
        }
    }
}

struct OpenPorts {
    status: OpenPort,
    work: OpenPort,
    local: Vec<Listening>,
}

impl OpenPorts {
    fn addresses(&self) -> Addresses {
        let Self {
            status,
            work,
            local,
        } = self;
        let discovery = None;
        let tcp = local
            .iter()
            .find(|listening| matches!(listening.endpoint(), Endpoint::Tcp(_)));
        Addresses {
            local: tcp.map(Listening::address),
            work: work.address,
            status: status.address,
            discovery,
        }
    }
}

/// What all listeners share.
struct ListenerPorts<'a> {
    settings: &'a Settings,
    open: &'a Open,
    records: LinkRecords,
    quotas: PortQuotas,
    boot: u64,
    /// How well tests are confined; only clients learn that.
    extent: Option<Extent>,
}

impl<'a> ListenerPorts<'a> {
    fn new(settings: &'a Settings, open: &'a Open, boot: u64, extent: Option<Extent>) -> Self {
        // The pipes and directories of a job take about as many descriptors as a job slot.
        let jobs = settings.jobs.max(settings.work_settings.clients.get());
        let quotas = PortQuotas::afford(settings.quotas, jobs);
        Self {
            settings,
            open,
            records: LinkRecords::default(),
            quotas,
            boot,
            extent,
        }
    }

    async fn open_all(
        &self,
        home: &Home,
        tls: &PortTls,
        actors: &Contexts,
    ) -> Result<OpenPorts, StartError> {
        let Settings { status, work, .. } = *self.settings;
        let status_settings = self.settings(STATUS_LIMITS);
        let common = self.settings(Limits::ESTABLISHED);
        let work_settings = Rc::new(link::Settings {
            hello: Hello {
                confinement: self.extent,
                ..common.hello.clone()
            },
            timing: link::Timing::default(),
            outgoing: work::OUTGOING,
            ..(*common).clone()
        });
        let quotas = self.quotas.network;
        let owner = actors.status.address().recipient();
        let status = self
            .open("Status", status, &tls.peers, status_settings, quotas, owner)
            .await?;
        let owner = actors.work.address().recipient();
        let work = self
            .open("Work", work, &tls.workers, work_settings, quotas, owner)
            .await?;
        let local = self
            .open_local(home.socket(), &tls.oneself, actors.local.address())
            .await?;
        Ok(OpenPorts {
            status,
            work,
            local,
        })
    }

    /// Opens the socket, and TCP if requested. Each has its own places, because any user can take those of TCP.
    async fn open_local(
        &self,
        path: PathBuf,
        tls: &Tls,
        handler: Addr<LocalHandler>,
    ) -> Result<Vec<Listening>, StartError> {
        let settings = Rc::new(link::Settings {
            timing: link::Timing::default(),
            // At info level, each `peerd peers` would add lines that nobody needs.
            level: log::Level::Debug,
            ..(*self.settings(LOCAL_LIMITS)).clone()
        });
        let quotas = self.quotas.local;
        let owner = handler.recipient();
        let socket = Endpoint::Unix(path.clone());
        let mut listeners = Vec::new();
        match listen(
            socket,
            tls.clone(),
            Rc::clone(&settings),
            quotas,
            owner.clone(),
        )
        .await
        {
            Ok(listening) => {
                log::info!(target: "daemon", "Local port: {}", path.display());
                listeners.push(listening);
            }
            Err(source) if self.settings.local.is_none() => {
                return Err(StartError::Socket { path, source });
            }
            // Some file systems cannot hold sockets.
            Err(error) => {
                log::info!(target: "daemon", "cannot listen on {}: {error}", path.display())
            }
        }
        if let Some(address) = self.settings.local {
            listeners.push(
                self.open("Local", address, tls, settings, quotas, owner)
                    .await?
                    .listening,
            );
        }
        Ok(listeners)
    }

    fn settings(&self, limits: Limits) -> Rc<link::Settings> {
        let Settings {
            versions,
            timing,
            jobs,
            ..
        } = *self.settings;
        let name = self.settings.name.clone();
        let hello = Hello {
            versions,
            name,
            boot: Some(self.boot),
            ..Hello::of_this_build(jobs.into())
        };
        let open = self.open.clone();
        let records = self.records.clone();
        Rc::new(link::Settings {
            timing,
            limits,
            open,
            records,
            ..link::Settings::new(hello)
        })
    }

    async fn open<M: WireMessage>(
        &self,
        port: &'static str,
        address: SocketAddr,
        tls: &Tls,
        settings: Rc<link::Settings>,
        quotas: Quotas,
        owner: Recipient<LinkNews<M>>,
    ) -> Result<OpenPort, StartError> {
        let at = async |address: SocketAddr| {
            listen(
                address,
                tls.clone(),
                Rc::clone(&settings),
                quotas,
                owner.clone(),
            )
            .await
        };
        let listening = match at(address).await {
            // On a machine without IPv6, all addresses are IPv4 addresses.
            Err(error)
                if has_no_ipv6(&error) && address.ip().is_unspecified() && address.is_ipv6() =>
            {
                at((Ipv4Addr::UNSPECIFIED, address.port()).into()).await
            }
            listening => listening,
        };
        let listening = listening.map_err(|source| StartError::Port {
            port,
            address,
            source,
        })?;
        let address = listening.address();
        log::info!(target: "daemon", "{port} port: {address}");
        Ok(OpenPort {
            listening,
            address,
            settings,
        })
    }
}

fn has_no_ipv6(error: &io::Error) -> bool {
    let code = error
        .raw_os_error()
        .map(rustix::io::Errno::from_raw_os_error);
    matches!(
        code,
        Some(rustix::io::Errno::AFNOSUPPORT | rustix::io::Errno::ADDRNOTAVAIL)
    )
}
