//! The networking layer shared by `peerd` and `runner`: decides which peers to trust,
//! and exchanges messages with them.
//!
//! The main modules, in the order in which they are involved when two machines meet:
//!
//! 1. [`trust`] decides which keys are trusted, from approvals and signed statements.
//! 2. [`link`] connects to a peer over TLS, in which the peer proves its key, and carries messages.
//!
//! A worker needs no trust to [`join`] a run, only an address and a secret.
//!
//! Threads: links live on the arbiter that opened them.
//!
//! Invariants: everything read from a peer is bounded by a predefined limit. An untrusted key
//! cannot open a link, except to send one small message to a port that accepts any key.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

pub mod host;
pub mod join;
pub mod link;
pub mod trust;

/// Converts an IPv4-mapped IPv6 address to IPv4, and returns any other address unchanged.
/// `SocketAddr::set_ip` is avoided because it would drop a link-local address's scope id, which is
/// needed to send to it.
pub fn canonical(address: SocketAddr) -> SocketAddr {
    match address {
        SocketAddr::V6(v6) => v6
            .ip()
            .to_ipv4_mapped()
            .map_or(address, |v4| (v4, v6.port()).into()),
        SocketAddr::V4(_) => address,
    }
}

/// Whether this is an IPv6 link-local address, which is usable only together with an interface
/// index.
pub fn is_link_local(address: &SocketAddr) -> bool {
    matches!(address, SocketAddr::V6(v6) if v6.ip().is_unicast_link_local())
}

/// Formats the host of an address, without the port.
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
    /// The path of a unix socket, of any length. Used for both ends of a connection.
    Unix(PathBuf),
}

impl Endpoint {
    /// Returns the TCP address, or 127.0.0.1:0 for a unix socket.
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
