//! Discovery's sockets: the choice of interfaces, the shared sockets for each address, and this
//! peer's private unicast sockets.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket};

use actix::{Message, Recipient};
use flotilla_messages::datagram::MAX_DATAGRAM_BYTES;
use if_addrs::{IfAddr, IfOperStatus, Interface};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::task::JoinSet;

/// Number of attempts to find a port that is free for both IPv4 and IPv6.
const ATTEMPTS: usize = 16;
/// Size in bytes of each socket's receive buffer, which fills while a flood is processed.
const RECEIVE_BUFFER: usize = 256 << 10;

/// The port, the groups and the interfaces through which the peers of one network find one another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiscoveryNetwork {
    /// The UDP port that all peers share, even several peers on one machine.
    pub port: u16,
    /// The IPv4 multicast group. Its range stays within an organization (239.0.0.0/8, RFC 2365).
    pub group_v4: Ipv4Addr,
    /// The IPv6 multicast group, of link-local scope.
    pub group_v6: Ipv6Addr,
    /// The interfaces to use.
    pub interfaces: InterfaceSelection,
}

impl Default for DiscoveryNetwork {
    /// Port 9993, groups 239.255.77.77 and ff12::f107:111a, all interfaces.
    fn default() -> Self {
        Self {
            port: 9993,
            group_v4: Ipv4Addr::new(239, 255, 77, 77),
            group_v6: Ipv6Addr::new(0xff12, 0, 0, 0, 0, 0, 0xf107, 0x111a),
            interfaces: InterfaceSelection::All,
        }
    }
}

/// How a datagram was addressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DatagramAddressing {
    /// By multicast or broadcast.
    Group,
    /// By unicast, to this machine alone.
    Direct,
}

/// A datagram that has not been verified yet.
#[derive(Message)]
#[rtype(result = "()")]
pub(super) struct UnverifiedDatagram {
    pub(super) bytes: Vec<u8>,
    pub(super) from: SocketAddr,
    pub(super) mode: DatagramAddressing,
}

/// The tasks that read from sockets. Dropping this stops them.
pub(super) struct SocketReaders {
    tasks: JoinSet<()>,
    actor: Recipient<UnverifiedDatagram>,
}

impl SocketReaders {
    pub(super) fn new(actor: Recipient<UnverifiedDatagram>) -> Self {
        Self {
            tasks: JoinSet::new(),
            actor,
        }
    }

    /// Starts passing a socket's datagrams to the actor. Each is handled before the next one is
    /// read, so a flood can only fill the kernel's buffer.
    fn add(&mut self, socket: impl Into<UdpSocket>, mode: DatagramAddressing) -> io::Result<()> {
        let socket = tokio::net::UdpSocket::from_std(socket.into())?;
        let actor = self.actor.clone();
        self.tasks.spawn(async move {
            // One byte more than the largest datagram, so that a longer one is recognized.
            let mut buffer = [0; MAX_DATAGRAM_BYTES + 1];
            loop {
                // Errors from earlier sends, for example to a closed port, surface here.
                let Ok((length, from)) = socket.recv_from(&mut buffer).await else {
                    continue;
                };
                let bytes = buffer[..length].to_vec();
                if actor
                    .send(UnverifiedDatagram { bytes, from, mode })
                    .await
                    .is_err()
                {
                    return;
                }
            }
        });
        Ok(())
    }
}

/// A socket with the multicast or broadcast address that it sends to.
pub(super) struct AnnounceSocket {
    socket: UdpSocket,
    to: SocketAddr,
}

impl AnnounceSocket {
    pub(super) fn send(&self, bytes: &[u8]) -> io::Result<()> {
        self.socket.send_to(bytes, self.to).map(drop)
    }
}

/// The sockets of one address, except those that could not be opened.
pub(super) struct InterfaceSockets {
    pub(super) nic: InterfaceAddress,
    readers: SocketReaders,
    pub(super) group: Option<AnnounceSocket>,
    /// Sends to the group from this address. By default the OS uses a link-local source address for
    /// a link-local group, so other peers would not learn the global one.
    pub(super) group_from_here: Option<AnnounceSocket>,
    pub(super) broadcast: Option<AnnounceSocket>,
    /// Whether all sockets could be opened and no send has failed. If not, they are reopened at the
    /// next refresh of the interfaces.
    pub(super) is_healthy: bool,
}

impl InterfaceSockets {
    /// Opens as many sockets as possible. For each failure, calls `warn` with the socket's purpose
    /// and the error.
    pub(super) fn open(
        nic: InterfaceAddress,
        network: &DiscoveryNetwork,
        actor: Recipient<UnverifiedDatagram>,
        mut warn: impl FnMut(&str, &io::Error),
    ) -> Self {
        let mut interface = Self {
            nic,
            readers: SocketReaders::new(actor),
            group: None,
            group_from_here: None,
            broadcast: None,
            is_healthy: true,
        };

        if interface.nic.joins_group
            && let Err(error) = interface.open_group(network)
        {
            interface.is_healthy = false;
            warn("multicast", &error);
        }
        if let Err(error) = interface.open_address(network) {
            interface.is_healthy = false;
            warn("unicast and broadcast", &error);
        }
        interface
    }

    /// Opens the group's socket, which receives what is sent to the group on this interface only.
    /// The socket is bound to the group's address, with IP_MULTICAST_ALL off: otherwise Linux
    /// delivers the datagrams of every group that any socket of the host has joined.
    fn open_group(&mut self, network: &DiscoveryNetwork) -> io::Result<()> {
        let (socket, group) = match self.nic.address {
            IpAddr::V4(address) => {
                let group = SocketAddr::from((network.group_v4, network.port));
                let socket = bind_shared(group)?;

                socket.set_multicast_all_v4(false)?;
                socket.join_multicast_v4(&network.group_v4, &address)?;
                socket.set_multicast_if_v4(&address)?;
                socket.set_multicast_ttl_v4(1)?;
                (socket, group)
            }
            IpAddr::V6(_) => {
                let group = self.group_v6(network);
                let socket = bind_shared(group)?;

                socket.set_multicast_all_v6(false)?;
                socket.join_multicast_v6(&network.group_v6, self.nic.index)?;
                socket.set_multicast_if_v6(self.nic.index)?;
                socket.set_multicast_hops_v6(1)?;
                (socket, group)
            }
        };
        let socket: UdpSocket = socket.into();
        self.readers
            .add(socket.try_clone()?, DatagramAddressing::Group)?;
        self.group = Some(AnnounceSocket { socket, to: group });
        Ok(())
    }

    /// Opens a unicast socket on this address, which is also used for sending, and a socket for
    /// broadcasts to its network.
    fn open_address(&mut self, network: &DiscoveryNetwork) -> io::Result<()> {
        let socket = bind_shared(self.at(network.port))?;
        self.readers
            .add(socket.try_clone()?, DatagramAddressing::Direct)?;
        match self.nic.address {
            IpAddr::V4(_) => {
                let Some(broadcast) = self.nic.broadcast else {
                    return Ok(());
                };
                let to = SocketAddr::from((broadcast, network.port));
                // Without this, sending fails with EACCES.
                socket.set_broadcast(true)?;
                self.readers
                    .add(bind_shared(to)?, DatagramAddressing::Group)?;
                self.broadcast = Some(AnnounceSocket {
                    socket: socket.into(),
                    to,
                });
            }
            IpAddr::V6(address)
                if self.nic.joins_group
                    && !address.is_unicast_link_local()
                    && !address.is_loopback() =>
            {
                socket.set_multicast_if_v6(self.nic.index)?;
                socket.set_multicast_hops_v6(1)?;
                self.group_from_here = Some(AnnounceSocket {
                    socket: socket.into(),
                    to: self.group_v6(network),
                });
            }
            IpAddr::V6(_) => {}
        }
        Ok(())
    }

    fn group_v6(&self, network: &DiscoveryNetwork) -> SocketAddr {
        SocketAddrV6::new(network.group_v6, network.port, 0, self.nic.index).into()
    }

    fn at(&self, port: u16) -> SocketAddr {
        match self.nic.address {
            IpAddr::V4(address) => (address, port).into(),
            IpAddr::V6(address) => {
                let scope = if address.is_unicast_link_local() {
                    self.nic.index
                } else {
                    0
                };
                SocketAddrV6::new(address, port, 0, scope).into()
            }
        }
    }
}

/// Opens a socket whose address other processes of this machine may use as well. Without
/// SO_REUSEADDR, the second peer would get EADDRINUSE.
fn bind_shared(address: SocketAddr) -> io::Result<Socket> {
    let socket = socket(address)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

fn socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::DGRAM,
        Some(Protocol::UDP),
    )?;
    socket.set_nonblocking(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    if let Err(error) = socket.set_recv_buffer_size(RECEIVE_BUFFER) {
        log::debug!("cannot enlarge the buffer of a UDP socket: {error}");
    }
    Ok(socket)
}

/// This peer's private sockets, on the same port for IPv4 and IPv6. The IPv6 socket is absent if
/// the system does not support IPv6.
pub(super) struct UnicastSockets {
    pub(super) port: u16,
    v4: UdpSocket,
    v6: Option<UdpSocket>,
}

impl UnicastSockets {
    /// Opens the sockets.
    ///
    /// # Errors
    /// Fails if no IPv4 socket can be opened.
    pub(super) fn open() -> io::Result<Self> {
        let bind = |address: SocketAddr| -> io::Result<UdpSocket> {
            let socket = socket(address)?;
            socket.bind(&address.into())?;
            Ok(socket.into())
        };
        let mut attempt = 1;
        loop {
            let v4 = bind((Ipv4Addr::UNSPECIFIED, 0).into())?;
            let port = v4.local_addr()?.port();
            match bind((Ipv6Addr::UNSPECIFIED, port).into()) {
                Ok(v6) => {
                    return Ok(Self {
                        port,
                        v4,
                        v6: Some(v6),
                    });
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && attempt < ATTEMPTS => {
                    attempt += 1;
                }
                Err(error) => {
                    log::debug!("discovery has no IPv6 socket: {error}");
                    return Ok(Self { port, v4, v6: None });
                }
            }
        }
    }

    /// Starts reading from the sockets.
    pub(super) fn read(&self, readers: &mut SocketReaders) -> io::Result<()> {
        for socket in [&self.v4].into_iter().chain(&self.v6) {
            readers.add(socket.try_clone()?, DatagramAddressing::Direct)?;
        }
        Ok(())
    }

    pub(super) fn send(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        let socket = match to {
            SocketAddr::V4(_) => Some(&self.v4),
            SocketAddr::V6(_) => self.v6.as_ref(),
        };
        let socket = socket.ok_or(io::ErrorKind::AddrNotAvailable)?;
        socket.send_to(bytes, to).map(drop)
    }
}

/// Which network interfaces discovery uses.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum InterfaceSelection {
    /// All interfaces that are up and not point-to-point. The loopback interface is used only if no
    /// other one is usable.
    #[default]
    All,
    /// The interfaces with these names, of any kind, if they are up.
    Only(Vec<String>),
}

/// One address of one interface.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct InterfaceAddress {
    pub(super) name: String,
    pub(super) index: u32,
    pub(super) address: IpAddr,
    /// The directed broadcast address of the IPv4 network, if it has one.
    pub(super) broadcast: Option<Ipv4Addr>,
    /// Whether this address joins the multicast group. Every IPv4 address does, but only one IPv6
    /// address per interface, because additional ones would receive duplicates.
    pub(super) joins_group: bool,
}

/// Returns the addresses to use, sorted and without duplicates.
pub(super) fn choose(all: Vec<Interface>, wanted: &InterfaceSelection) -> Vec<InterfaceAddress> {
    let up = |interface: &Interface| {
        use IfOperStatus::{Down, LowerLayerDown, NotPresent};
        !matches!(interface.oper_status, Down | LowerLayerDown | NotPresent)
    };
    let mut usable: Vec<Interface> = all.into_iter().filter(up).collect();
    match wanted {
        InterfaceSelection::Only(names) => {
            usable.retain(|interface| names.contains(&interface.name));
        }
        InterfaceSelection::All => {
            usable.retain(|interface| !interface.is_p2p);
            if usable.iter().any(|interface| !interface.is_loopback()) {
                usable.retain(|interface| !interface.is_loopback());
            }
        }
    }
    let mut nics: Vec<InterfaceAddress> = usable.into_iter().map(nic).collect();
    nics.sort();
    nics.dedup();
    // One IPv6 address is enough, because the group is joined by interface index. With IPv4, each
    // of an interface's networks must be reached from its own address.
    let mut joined = BTreeSet::new();
    for nic in &mut nics {
        nic.joins_group = nic.address.is_ipv4() || joined.insert(nic.index);
    }
    nics
}

fn nic(interface: Interface) -> InterfaceAddress {
    let index = interface.index.unwrap_or(0);
    let broadcast = match &interface.addr {
        // A network of one or two addresses has no broadcast address.
        IfAddr::V4(v4) if v4.prefixlen < 31 && !v4.is_loopback() => {
            Some(v4.broadcast.unwrap_or(v4.ip | !v4.netmask))
        }
        IfAddr::V4(_) | IfAddr::V6(_) => None,
    };
    InterfaceAddress {
        address: interface.addr.ip(),
        name: interface.name,
        index,
        broadcast,
        joins_group: true,
    }
}

#[cfg(test)]
mod tests {
    use if_addrs::{Ifv4Addr, Ifv6Addr};

    use super::*;

    fn v4(name: &str, ip: [u8; 4], prefixlen: u8) -> Interface {
        let netmask = Ipv4Addr::from(u32::MAX.checked_shl(32 - u32::from(prefixlen)).unwrap_or(0));
        let addr = IfAddr::V4(Ifv4Addr {
            ip: ip.into(),
            netmask,
            prefixlen,
            broadcast: None,
        });
        Interface {
            name: name.into(),
            addr,
            index: Some(2),
            oper_status: IfOperStatus::Up,
            is_p2p: false,
            mac_addr: None,
        }
    }

    fn v6(name: &str, ip: &str) -> Interface {
        let ip = ip.parse().unwrap();
        let netmask = "ffff:ffff:ffff:ffff::".parse().unwrap();
        let addr = IfAddr::V6(Ifv6Addr {
            ip,
            netmask,
            prefixlen: 64,
            broadcast: None,
        });
        Interface {
            addr,
            ..v4(name, [0; 4], 8)
        }
    }

    fn names(nics: &[InterfaceAddress]) -> Vec<&str> {
        nics.iter().map(|nic| nic.name.as_str()).collect()
    }

    #[test]
    fn loopback_is_used_only_where_nothing_else_is_up() {
        let lo = v4("lo", [127, 0, 0, 1], 8);
        let eth = v4("eth0", [10, 77, 0, 2], 24);
        let down = Interface {
            oper_status: IfOperStatus::Down,
            ..eth.clone()
        };
        assert_eq!(
            names(&choose(vec![lo.clone(), eth], &InterfaceSelection::All)),
            ["eth0"]
        );
        assert_eq!(
            names(&choose(vec![lo, down], &InterfaceSelection::All)),
            ["lo"]
        );
    }

    #[test]
    fn tunnels_are_left_out_unless_they_are_named() {
        let tunnel = Interface {
            is_p2p: true,
            ..v4("tun0", [10, 8, 0, 2], 24)
        };
        let all = vec![tunnel, v4("eth0", [10, 77, 0, 2], 24)];
        assert_eq!(
            names(&choose(all.clone(), &InterfaceSelection::All)),
            ["eth0"]
        );
        assert_eq!(
            names(&choose(all, &InterfaceSelection::Only(vec!["tun0".into()]))),
            ["tun0"]
        );
    }

    #[test]
    fn one_ipv6_address_of_an_interface_joins_the_group() {
        let all = vec![
            v6("eth0", "fe80::1"),
            v6("eth0", "fd00::1"),
            v4("eth0", [10, 77, 0, 2], 24),
        ];
        let joins_group: Vec<bool> = choose(all, &InterfaceSelection::All)
            .iter()
            .map(|nic| nic.joins_group)
            .collect();
        assert_eq!(joins_group, [true, true, false]);
    }

    #[test]
    fn the_broadcast_address_is_the_networks_last_one() {
        let broadcast = |interface| choose(vec![interface], &InterfaceSelection::All)[0].broadcast;
        assert_eq!(
            broadcast(v4("eth0", [10, 77, 0, 2], 24)),
            Some(Ipv4Addr::new(10, 77, 0, 255))
        );
        assert_eq!(broadcast(v4("eth0", [10, 77, 0, 2], 31)), None);
        assert_eq!(broadcast(v4("lo", [127, 0, 0, 1], 8)), None);
        assert_eq!(broadcast(v6("eth0", "fe80::1")), None);
    }
}
