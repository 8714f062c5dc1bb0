//! The TCP ports and the socket of a daemon: which keys each admits, and how many connections.
//!
//! The file descriptors are divided between the ports, so that connections from the network cannot
//! take those that the Local port, files and jobs need.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::rc::Rc;

use actix::{Addr, Message, Recipient};
use ed25519_dalek::SigningKey;
use flotilla_messages::port::local::{LocalMessage, PortView, RefusalView};
use flotilla_messages::port::status::StatusMessage;
use flotilla_messages::port::work::WorkMessage;
use flotilla_messages::wire::{Hello, Limits};
use flotilla_messages::{Extent, Fingerprint};
use flotilla_net::Endpoint;
use flotilla_net::link::{
    self, Admission, Link, LinkNews, Listening, Quotas, RefusedConnection, Tls, WireMessage, listen,
};
use flotilla_net::trust::TrustedKeys;
use flotilla_os::machine::allow_open_files;

use crate::work::OUTGOING;
use crate::{Settings, StartError, seconds_since_1970};

/// The maximum size of a message between daemons; a page of serials has 40 KiB.
const STATUS_LIMITS: Limits = Limits {
    wire: 256 << 10,
    body: 512 << 10,
};
/// The maximum size of a message from a runner on this machine.
const LOCAL_LIMITS: Limits = Limits {
    wire: 1 << 20,
    body: 4 << 20,
};

/// Asks for the state of a port's listener; answered by `None` once the port is closed.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "Option<PortView>")]
pub struct GetPortView;

/// Returns the state of the listener with this name, as it is shown to users.
pub fn port_view(name: &str, listening: &Listening) -> PortView {
    let occupancy = listening.occupancy();
    let view = |refusal: RefusedConnection| RefusalView {
        time: seconds_since_1970(refusal.time),
        address: refusal.address.to_string(),
        key: refusal.peer,
        reason: refusal.end.to_string(),
    };
    PortView {
        name: name.to_owned(),
        address: listening.endpoint().to_string(),
        links: u32::try_from(occupancy.keyed).unwrap_or(u32::MAX),
        refused: occupancy.refused,
        refusals: listening.refusals().into_iter().map(view).collect(),
    }
}

/// What the links of one port have in common, whether they are accepted here or dialled.
#[derive(Clone)]
pub struct Port {
    /// Decides which keys may have a link.
    pub tls: Tls,
    /// The Hello, the timeouts and the limits of the links.
    pub settings: Rc<link::Settings>,
}

impl Port {
    /// Dials the same port of another daemon. With `expected`, only this key is accepted.
    pub fn dial<M: WireMessage>(
        &self,
        number: u64,
        address: SocketAddr,
        expected: Option<Fingerprint>,
        owner: Recipient<LinkNews<M>>,
    ) -> Addr<Link<M>> {
        Link::dial(
            number,
            address,
            expected,
            &self.tls,
            Rc::clone(&self.settings),
            owner,
        )
    }

    /// Returns the Status port as it is dialled for pairing.
    pub fn for_pairing(&self) -> Self {
        let mut settings = link::Settings::clone(&self.settings);
        settings.hello.pairing = true;
        // Any stranger can ask to be dialled, and must not fill the log.
        settings.level = log::Level::Debug;
        Self {
            tls: self.tls.clone(),
            settings: Rc::new(settings),
        }
    }

    async fn listen<M: WireMessage>(
        &self,
        at: Endpoint,
        quotas: Quotas,
        owner: &Recipient<LinkNews<M>>,
    ) -> io::Result<Listening> {
        listen(
            at,
            self.tls.clone(),
            Rc::clone(&self.settings),
            quotas,
            owner.clone(),
        )
        .await
    }

    async fn listen_tcp<M: WireMessage>(
        &self,
        port: &'static str,
        address: SocketAddr,
        quotas: Quotas,
        owner: &Recipient<LinkNews<M>>,
    ) -> Result<Listening, StartError> {
        let mut listening = self.listen(address.into(), quotas, owner).await;
        // On a machine without IPv6, all addresses are IPv4 addresses.
        if listening.as_ref().is_err_and(has_no_ipv6)
            && address.ip().is_unspecified()
            && address.is_ipv6()
        {
            let all = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
            listening = self.listen(all.into(), quotas, owner).await;
        }
        let listening = listening.map_err(|source| StartError::Port {
            port,
            address,
            source,
        })?;
        log::info!(target: "daemon", "{port} port: {}", listening.address());
        Ok(listening)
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

/// The three ports of a daemon.
pub struct Ports {
    /// Admits any key, because strangers may send statements of trust.
    pub status: Port,
    /// Admits trusted keys.
    pub work: Port,
    /// Admits only this daemon's own key.
    local: Port,
}

/// The open listeners of a daemon.
pub struct Listeners {
    pub status: Listening,
    pub work: Listening,
    /// The unix socket if it could be created, then TCP if that was requested.
    pub local: Vec<Listening>,
}

impl Ports {
    /// Configures the ports of the daemon with this key. Only clients learn its `confinement`.
    pub fn new(
        settings: &Settings,
        key: &SigningKey,
        trusted: &TrustedKeys,
        boot: u64,
        confinement: Option<Extent>,
    ) -> Result<Self, StartError> {
        // The clones of these settings share the count of open connections, and the records of earlier links.
        let common = link::Settings::new(Hello {
            versions: settings.versions,
            name: settings.name.clone(),
            boot: Some(boot),
            ..Hello::for_this_build(settings.slots.into())
        });
        let port = |admission, settings| {
            Tls::new(key, admission).map(|tls| Port {
                tls,
                settings: Rc::new(settings),
            })
        };

        let status = link::Settings {
            timing: settings.timing,
            limits: STATUS_LIMITS,
            ..common.clone()
        };
        let mut work = link::Settings {
            outgoing: OUTGOING,
            ..common.clone()
        };
        work.hello.confinement = confinement;
        let local = link::Settings {
            limits: LOCAL_LIMITS,
            // At info level, each `peerd peers` would add lines that nobody needs.
            level: log::Level::Debug,
            ..common
        };
        let own = TrustedKeys::from_iter([Fingerprint::from_key(&key.verifying_key())]);
        Ok(Self {
            status: port(Admission::AnyKey(trusted.clone()), status)?,
            work: port(Admission::TrustedKeys(trusted.clone()), work)?,
            local: port(Admission::TrustedKeys(own), local)?,
        })
    }

    /// Opens the listeners, each for the actor that owns its links. `socket` is the path of the Local
    /// port.
    pub async fn open(
        &self,
        settings: &Settings,
        socket: PathBuf,
        status: Recipient<LinkNews<StatusMessage>>,
        work: Recipient<LinkNews<WorkMessage>>,
        local: Recipient<LinkNews<LocalMessage>>,
    ) -> Result<Listeners, StartError> {
        // The pipes and directories of a job take about as many descriptors as a slot.
        let slots = settings.slots.max(settings.work_settings.clients.get());
        let quotas = PortQuotas::afford(settings.quotas, slots);
        let mut listeners = Listeners {
            status: self
                .status
                .listen_tcp("Status", settings.status, quotas.network, &status)
                .await?,
            work: self
                .work
                .listen_tcp("Work", settings.work, quotas.network, &work)
                .await?,
            local: Vec::new(),
        };

        // The socket and TCP have quotas of their own, because any user can use up those of TCP.
        match self
            .local
            .listen(Endpoint::Unix(socket.clone()), quotas.local, &local)
            .await
        {
            Ok(listening) => {
                log::info!(target: "daemon", "Local port: {}", socket.display());
                listeners.local.push(listening);
            }
            Err(source) if settings.local.is_none() => {
                return Err(StartError::Socket {
                    path: socket,
                    source,
                });
            }
            // Some file systems cannot hold sockets.
            Err(error) => {
                log::info!(target: "daemon", "cannot listen on {}: {error}", socket.display());
            }
        }
        if let Some(address) = settings.local {
            let listening = self
                .local
                .listen_tcp("Local", address, quotas.local, &local)
                .await?;
            listeners.local.push(listening);
        }
        Ok(listeners)
    }
}

/// The quotas of the Local port. All its links have the same key.
const LOCAL: Quotas = Quotas {
    half_open: 64,
    links: 128,
    per_key: 128,
    strangers: 0,
};
/// Descriptors kept for the daemon's own files and sockets, and two for each connection to its page.
const OWN: usize = 192;
/// Descriptors kept for each slot.
const PER_SLOT: usize = 10;

/// The quotas that fit into a limit of open files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PortQuotas {
    /// For each of Work and Status.
    network: Quotas,
    /// For each listener of the Local port.
    local: Quotas,
}

impl PortQuotas {
    /// Raises this process's soft limit of open files as far as needed and allowed, and returns the quotas that fit.
    fn afford(network: Quotas, slots: u16) -> Self {
        let wanted = Self {
            network,
            local: LOCAL,
        };
        let needed = (wanted.descriptors() + kept(slots)) as u64;
        let available = allow_open_files(needed);
        let quotas = wanted.within(usize::try_from(available).unwrap_or(usize::MAX), slots);
        if quotas != wanted {
            let links = quotas.network.links;
            log::info!(
                "the limit of {available} open files (ulimit -n) allows only {links} links on each port"
            );
        }
        quotas
    }

    /// Returns the descriptors that full ports take: Work, Status, as many for dialled links, and two local listeners.
    fn descriptors(self) -> usize {
        let full = |quotas: Quotas| quotas.half_open + quotas.links;
        3 * full(self.network) + 2 * full(self.local)
    }

    fn within(self, limit: usize, slots: u16) -> Self {
        // However many slots there are, they are of no use without ports.
        let available = limit.saturating_sub(kept(slots)).max(limit / 2);
        if available >= self.descriptors() {
            return self;
        }
        Self {
            network: shrunk(self.network, available / 4),
            local: shrunk(self.local, available / 8),
        }
    }
}

fn kept(slots: u16) -> usize {
    OWN + PER_SLOT * usize::from(slots)
}

/// Reduces the quotas of a listener to this many descriptors. Strangers never get all the links.
fn shrunk(quotas: Quotas, descriptors: usize) -> Quotas {
    let half_open = quotas.half_open.min(descriptors / 2);
    let links = quotas.links.min(descriptors - half_open);
    Quotas {
        half_open,
        links,
        strangers: quotas.strangers.min(links / 2),
        ..quotas
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn full_ports_leave_descriptors_for_files_and_jobs(limit in 64..8000_usize, slots in 1..256_u16) {
            let wanted = PortQuotas { network: Quotas::default(), local: LOCAL };
            let quotas = wanted.within(limit, slots);
            assert!(quotas.descriptors() + kept(slots).min(limit / 2) <= limit);
            assert!(quotas.local.links > 0 && quotas.network.links > quotas.network.strangers);
            assert!(quotas == wanted || limit < wanted.descriptors() + kept(slots));
        }
    }
}
