//! The half-open connections of a listener, and which of them gives way to a new one. No clock, socket or actor.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Number of places kept for each familiar address: as many as one key may have links.
const KEPT: usize = 8;

/// Identifies a half-open connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// The address that it comes from; IPv4 as IPv4.
    pub from: IpAddr,
    /// Later connections have greater numbers.
    pub number: u64,
}

/// Connections that have not proved a trusted key, each with a `T`.
#[derive(Default)]
pub struct HalfOpen<T> {
    addresses: BTreeMap<IpAddr, OfAddress<T>>,
}

#[derive(Default)]
struct OfAddress<T> {
    familiar: bool,
    /// By number; never empty.
    connections: BTreeMap<u64, Unfinished<T>>,
}

struct Unfinished<T> {
    silent: bool,
    value: T,
}

impl<T: Default> HalfOpen<T> {
    /// Returns the number of connections.
    pub fn count(&self) -> usize {
        self.addresses
            .values()
            .map(|address| address.connections.len())
            .sum()
    }

    /// Adds a connection. Its address is `familiar` if a trusted key was linked there lately.
    pub fn insert(&mut self, arrival: Arrival, familiar: bool, value: T) {
        let address = self.addresses.entry(arrival.from).or_default();
        address.familiar = familiar;
        address.connections.insert(
            arrival.number,
            Unfinished {
                silent: true,
                value,
            },
        );
    }

    /// Notes that a connection has sent the first message of a handshake.
    pub fn spoke(&mut self, arrival: Arrival) {
        let address = self.addresses.get_mut(&arrival.from);
        if let Some(connection) =
            address.and_then(|address| address.connections.get_mut(&arrival.number))
        {
            connection.silent = false;
        }
    }

    /// Removes a connection, if it is still there.
    pub fn remove(&mut self, arrival: Arrival) -> Option<T> {
        let connections = &mut self.addresses.get_mut(&arrival.from)?.connections;
        let removed = connections.remove(&arrival.number)?;
        if connections.is_empty() {
            self.addresses.remove(&arrival.from);
        }
        Some(removed.value)
    }

    /// Removes the connection that must give way: the oldest one of the busiest address in the busiest network. Kept
    /// places are taken only if there are no others.
    pub fn evict(&mut self) -> Option<T> {
        let not_kept =
            |address: &OfAddress<T>| !address.familiar || address.connections.len() > KEPT;
        let from = self.busiest(not_kept).or_else(|| self.busiest(|_| true))?;
        let connections = &self.addresses.get(&from)?.connections;
        // Silent ones go first, so that no rate of them interrupts a handshake from the same address. That does not
        // hold for the younger half, which may not have had the time to speak.
        let mut older = connections.iter().take(connections.len().div_ceil(2));
        let (&number, _) = older
            .find(|(_, one)| one.silent)
            .or_else(|| connections.first_key_value())?;
        self.remove(Arrival { from, number })
    }

    /// Returns the busiest address in the busiest network; of equally busy ones, that with the oldest connection.
    fn busiest(&self, counts: impl Fn(&OfAddress<T>) -> bool) -> Option<IpAddr> {
        let counted = self.addresses.iter().filter(|(_, address)| counts(address));
        let weights: Vec<_> = counted
            .map(|(ip, of)| {
                (
                    of.connections.len(),
                    Reverse(of.connections.keys().next()),
                    *ip,
                )
            })
            .collect();
        // The addresses are sorted, so those of one network are adjacent.
        let networks = weights.chunk_by(|(.., one), (.., other)| network(*one) == network(*other));
        let weighed = networks.map(|all| {
            (
                all.iter().map(|(count, ..)| count).sum::<usize>(),
                all.iter().max(),
            )
        });
        let (_, busiest) = weighed.max()?;
        busiest.map(|(.., ip)| *ip)
    }
}

/// Returns the network in which one host can easily take any address: 24 bits of IPv4, 64 bits of IPv6.
pub fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() >> 8 << 8).into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the order in which connections from these addresses give way. `f` marks one as familiar, `s` as having
    /// spoken.
    fn order(connections: &[&str]) -> Vec<u64> {
        let mut table = HalfOpen::default();
        for (number, text) in (0..).zip(connections) {
            let (from, marks) = text.split_once(' ').unwrap_or((text, ""));
            let arrival = Arrival {
                from: from.parse().unwrap(),
                number,
            };
            table.insert(arrival, marks.contains('f'), number);
            if marks.contains('s') {
                table.spoke(arrival);
            }
        }
        assert_eq!(table.count(), connections.len());
        let order = std::iter::from_fn(|| table.evict()).collect();
        assert!(table.addresses.is_empty());
        order
    }

    #[test]
    fn the_oldest_connection_of_the_busiest_network_gives_way() {
        assert_eq!(
            order(&["10.0.1.1", "10.0.2.3", "10.0.2.2", "10.0.2.1"]),
            [1, 2, 0, 3]
        );
        assert_eq!(
            order(&["fd00:1::1", "fd00:2::1:0:0:1", "fd00:2::2"]),
            [1, 0, 2]
        );
    }

    #[test]
    fn a_busy_address_does_not_displace_its_neighbour() {
        assert_eq!(
            order(&["10.0.0.1", "10.0.0.2", "10.0.0.2", "10.0.0.2"]),
            [1, 2, 0, 3]
        );
    }

    #[test]
    fn a_familiar_address_keeps_some_places_but_not_all() {
        assert_eq!(
            order(&["10.0.0.1 f", "10.0.0.1 f", "10.0.1.1", "10.0.2.1"]),
            [2, 3, 0, 1]
        );
        assert_eq!(
            order(&[&["10.0.1.1"][..], &["10.0.0.1 f"; KEPT + 2]].concat())[..4],
            [1, 2, 0, 3]
        );
    }

    #[test]
    fn silent_connections_go_first_unless_they_are_new() {
        assert_eq!(
            order(&["10.0.0.1 s", "10.0.0.1", "10.0.0.1", "10.0.0.1"])[..2],
            [1, 2]
        );
        assert_eq!(
            order(&["10.0.0.1 s", "10.0.0.1 s", "10.0.0.1 s", "10.0.0.1"]),
            [0, 1, 2, 3]
        );
    }
}
