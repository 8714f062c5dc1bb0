//! Addresses of peers.

use std::net::SocketAddr;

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

/// Whether an address is valid on one link only, and on this host only together with the number of an interface.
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
