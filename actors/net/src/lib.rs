//! Finds peers on the network, decides which to trust, and exchanges messages with them.
//!
//! A tour, in the order in which two machines meet:
//!
//! 1. [`discovery`] owns the UDP sockets. It signs this machine's announcements and verifies those of
//!    others.
//! 2. [`membership`] decides from these datagrams which peers are present, and when to dial them.
//! 3. [`trust`] decides which keys are trusted, from approvals and signed statements.
//! 4. [`link`] connects to a peer over TLS, in which the peer proves its key, and carries messages.
//!
//! A worker needs none of the first three to [`join`] a run: it has an address and a secret.
//!
//! Threads: one thread owns the UDP sockets. Links live on the arbiter that opened them.
//!
//! Invariants: nothing is read from a peer without a limit that was set before. A key that is not trusted gets no link,
//! except for one small message at a port that admits any key.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

pub mod discovery;
pub mod host;
pub mod join;
pub mod link;
pub mod membership;
pub mod trust;

/// Returns an IPv4 address that came through an IPv6 socket as IPv4, and any other one unchanged: `SocketAddr::set_ip`
/// would drop the interface of a link-local address, without which nothing can be sent to it.
pub fn canonical(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V6(v6) => v6
            .ip()
            .to_ipv4_mapped()
            .map_or(address, |v4| (v4, v6.port()).into()),
        SocketAddr::V4(_) => address,
    }
}

/// Whether an address is valid on one link only, and on this machine only together with the number of an interface.
pub fn is_link_local(address: &SocketAddr) -> bool {
    matches!(address, SocketAddr::V6(v6) if v6.ip().is_unicast_link_local())
}

/// Returns the host of an address as text, without the port.
pub fn host_text(address: &SocketAddr) -> String {
    match address {
        SocketAddr::V6(v6) if v6.scope_id() != 0 => format!("{}%{}", v6.ip(), v6.scope_id()),
        other => other.ip().to_string(),
    }
}

/// Where a port listens, or where a connection comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// A TCP address.
    Tcp(SocketAddr),
    /// The path of a unix socket, of any length. It stands for both ends of a connection.
    Unix(PathBuf),
}

impl Endpoint {
    /// Returns the TCP address. A unix socket is on this machine and has no port: 127.0.0.1:0.
    pub fn address(&self) -> SocketAddr {
        match self {
            Self::Tcp(address) => *address,
            Self::Unix(_) => (Ipv4Addr::LOCALHOST, 0).into(),
        }
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self::Tcp(address)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => path.display().fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_local_address_keeps_its_interface() {
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        assert_eq!(
            canonical(address("[::ffff:10.0.0.1]:7")),
            address("10.0.0.1:7")
        );
        assert_eq!(
            canonical(address("[fe80::1%3]:7")).to_string(),
            "[fe80::1%3]:7"
        );
        assert_eq!(host_text(&address("[fe80::1%3]:7")), "fe80::1%3");
        assert_eq!(host_text(&address("10.0.0.1:7")), "10.0.0.1");
        assert!(
            is_link_local(&address("[fe80::1%3]:7")) && !is_link_local(&address("[fd91::1]:7"))
        );
    }
}
