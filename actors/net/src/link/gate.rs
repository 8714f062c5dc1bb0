//! Admission at a listener: quotas, and a record of the connections that were refused.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Instant, SystemTime};

use flotilla_messages::Fingerprint;
use flotilla_runtime::rate_limit::StrangerLog;
use tokio::sync::Notify;

use super::core::Allowance;
use super::end::End;
use super::half_open::{Arrival, HalfOpen, network};
use crate::Endpoint;

/// Maximum number of refusals that are remembered.
const REMEMBERED: usize = 32;

/// Why a half-open connection had to give way.
const EVICTED: &str = "too many unfinished connections";
/// Why the link of an untrusted key had to give way.
const TOO_MANY_STRANGERS: &str = "too many links of untrusted keys";

/// Quotas of one listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quotas {
    /// Maximum number of connections that have not proved a key. Beyond it, each new one displaces an older one.
    pub half_open: usize,
    /// Maximum number of links.
    pub links: usize,
    /// Maximum number of links of one key.
    pub per_key: usize,
    /// Maximum number of links of untrusted keys, one for each. Beyond it, each new one displaces an older one.
    pub strangers: usize,
}

impl Default for Quotas {
    /// 256 half-open connections; 1024 links, 8 of them of one key, 32 of untrusted keys.
    fn default() -> Self {
        Self {
            half_open: 256,
            links: 1024,
            per_key: 8,
            strangers: 32,
        }
    }
}

/// A connection that did not become a link, or a link of an untrusted key that did not end in order.
#[derive(Clone, Debug)]
pub struct RefusedConnection {
    /// When the connection was refused, by the system's clock.
    pub time: SystemTime,
    /// The address that it came from.
    pub address: Endpoint,
    /// The peer's key, if the handshake proved it.
    pub peer: Option<Fingerprint>,
    /// How the connection ended.
    pub end: End,
}

/// Numbers of connections at a listener.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Occupancy {
    /// Connections that have not proved a key.
    pub half_open: usize,
    /// Connections whose key is known.
    pub keyed: usize,
    /// Connections that were refused since the listener started.
    pub refused: u64,
}

/// The admission control of one listener.
pub struct Gate {
    quotas: Quotas,
    inside: RefCell<GateCounts>,
}

#[derive(Default)]
struct GateCounts {
    /// Each with the signal that evicts it.
    half_open: HalfOpen<Rc<Notify>>,
    keys: BTreeMap<Fingerprint, usize>,
    keyed: usize,
    /// A fresh key costs nothing, so its link gives way by the same rules.
    strangers: HalfOpen<Rc<Notify>>,
    refused: u64,
    refusals: VecDeque<RefusedConnection>,
    log: StrangerLog<IpAddr>,
}

/// The place of one connection, released when dropped.
pub struct Slot {
    gate: Rc<Gate>,
    arrival: Arrival,
    familiar: bool,
    evicted: Rc<Notify>,
    key: RefCell<Option<Fingerprint>>,
}

impl Gate {
    /// Creates a gate without connections.
    pub fn new(quotas: Quotas) -> Rc<Self> {
        Rc::new(Self {
            quotas,
            inside: RefCell::default(),
        })
    }

    /// Admits a connection to the handshake, and evicts another one if all places are taken. Its address is `familiar`
    /// if a trusted key was linked there lately.
    pub fn enter(self: &Rc<Self>, arrival: Arrival, familiar: bool) -> Slot {
        let half_open = &mut self.inside.borrow_mut().half_open;
        if half_open.count() >= self.quotas.half_open
            && let Some(evicted) = half_open.evict()
        {
            evicted.notify_one();
        }
        let evicted = Rc::default();
        half_open.insert(arrival, familiar, Rc::clone(&evicted));
        Slot {
            gate: Rc::clone(self),
            arrival,
            familiar,
            evicted,
            key: RefCell::new(None),
        }
    }

    /// Records a refused connection, and logs it unless too many of them are logged already.
    pub fn refused(&self, now: Instant, address: Endpoint, peer: Option<Fingerprint>, end: End) {
        let mut inside = self.inside.borrow_mut();
        inside.refused += 1;
        if let Some(left_out) = inside.log.pass(now, source(&address)) {
            let key = peer
                .map(|peer| format!(" (key {peer})"))
                .unwrap_or_default();
            log::warn!("refused a connection from {address}{key}: {end}{left_out}");
        }
        inside.refusals.push_back(RefusedConnection {
            time: SystemTime::now(),
            address,
            peer,
            end,
        });
        if inside.refusals.len() > REMEMBERED {
            inside.refusals.pop_front();
        }
    }

    /// Returns the latest refusals, oldest first; at most 32.
    pub fn refusals(&self) -> Vec<RefusedConnection> {
        self.inside.borrow().refusals.iter().cloned().collect()
    }

    /// Returns the current numbers of connections, and the number of refusals.
    pub fn occupancy(&self) -> Occupancy {
        let inside = self.inside.borrow();
        let half_open = inside.half_open.count();
        Occupancy {
            half_open,
            keyed: inside.keyed,
            refused: inside.refused,
        }
    }
}

impl Slot {
    /// Returns the gate that the slot belongs to.
    pub fn gate(&self) -> &Gate {
        &self.gate
    }

    /// Counts the connection as one of this key, which it has shown. It is then no longer half-open.
    ///
    /// # Errors
    /// A quota is used up. The text is sent to the peer too.
    pub fn admit_key(&self, key: Fingerprint, allowance: Allowance) -> Result<(), String> {
        let Quotas {
            links,
            per_key,
            strangers,
            ..
        } = self.gate.quotas;
        let mut inside = self.gate.inside.borrow_mut();
        if inside.keyed >= links {
            return Err(format!("there are already {links} links"));
        }
        let of_key = inside.keys.get(&key).copied().unwrap_or(0);
        match allowance {
            Allowance::Full if of_key >= per_key => {
                return Err(format!("this key already has {of_key} links"));
            }
            Allowance::OneMessage if of_key > 0 => {
                return Err("an untrusted key may have only one link".into());
            }
            Allowance::OneMessage if strangers == 0 => return Err(TOO_MANY_STRANGERS.into()),
            _ => {}
        }
        inside.half_open.remove(self.arrival).ok_or(EVICTED)?;
        inside.keyed += 1;
        if allowance == Allowance::OneMessage {
            if inside.strangers.count() >= strangers
                && let Some(evicted) = inside.strangers.evict()
            {
                evicted.notify_one();
            }
            inside
                .strangers
                .insert(self.arrival, self.familiar, Rc::clone(&self.evicted));
        }
        *inside.keys.entry(key).or_default() += 1;
        *self.key.borrow_mut() = Some(key);
        Ok(())
    }

    /// Notes that the connection has sent the first message of a handshake.
    pub fn spoke(&self) {
        self.gate.inside.borrow_mut().half_open.spoke(self.arrival);
    }

    /// Runs `work`, which holds the connection, and drops it as soon as the connection must give way.
    ///
    /// # Errors
    /// The connection was evicted.
    pub async fn until_evicted<T>(&self, work: impl Future<Output = T>) -> Result<T, End> {
        tokio::select! {
            biased;
            () = self.evicted.notified() => {
                let reason = if self.key.borrow().is_some() { TOO_MANY_STRANGERS } else { EVICTED };
                Err(End::RefusedByUs { reason: reason.to_owned() })
            }
            done = work => Ok(done),
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut inside = self.gate.inside.borrow_mut();
        inside.half_open.remove(self.arrival);
        if let Some(key) = self.key.borrow_mut().take() {
            inside.keyed -= 1;
            inside.strangers.remove(self.arrival);
            count_down(&mut inside.keys, key);
        }
    }
}

fn count_down<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K) {
    if let Some(count) = counts.get_mut(&key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(&key);
        }
    }
}

/// Returns what counts as one address: for IPv6 a network of 64 bits, because one user has 2^64 addresses.
fn source(from: &Endpoint) -> IpAddr {
    let ip = from.address().ip();
    if ip.is_ipv6() { network(ip) } else { ip }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots(gate: &Rc<Gate>) -> impl FnMut() -> Slot {
        let mut number = 0;
        move || {
            number += 1;
            gate.enter(
                Arrival {
                    from: [10, 0, 0, 1].into(),
                    number,
                },
                false,
            )
        }
    }

    #[actix_rt::test]
    async fn a_new_connection_evicts_only_those_without_an_admitted_key() {
        let gate = Gate::new(Quotas {
            half_open: 1,
            strangers: 0,
            ..Quotas::default()
        });
        let mut slot = slots(&gate);
        let friend = slot();
        assert_eq!(
            friend.admit_key(Fingerprint([1; 32]), Allowance::Full),
            Ok(())
        );
        let refused = slot();
        assert!(
            refused
                .admit_key(Fingerprint([2; 32]), Allowance::OneMessage)
                .is_err()
        );
        let new = slot();
        for (slot, stays) in [(friend, true), (refused, false), (new, true)] {
            assert_eq!(slot.until_evicted(async {}).await.is_ok(), stays);
        }
    }

    #[actix_rt::test]
    async fn a_stranger_evicts_the_oldest_stranger_of_the_busiest_address() {
        let gate = Gate::new(Quotas {
            strangers: 3,
            ..Quotas::default()
        });
        let mut slots = Vec::new();
        for (number, host) in (0..).zip([1, 2, 2, 2, 3]) {
            let slot = gate.enter(
                Arrival {
                    from: [10, 0, 0, host].into(),
                    number: u64::from(number),
                },
                false,
            );
            assert_eq!(
                slot.admit_key(Fingerprint([number; 32]), Allowance::OneMessage),
                Ok(())
            );
            slots.push(slot);
        }
        for (slot, stays) in slots.iter().zip([true, false, false, true, true]) {
            assert_eq!(slot.until_evicted(async {}).await.is_ok(), stays);
        }
    }

    #[test]
    fn quotas_hold_per_key_and_for_strangers_and_in_all_and_places_come_back() {
        let gate = Gate::new(Quotas {
            links: 4,
            per_key: 2,
            strangers: 1,
            ..Quotas::default()
        });
        let mut slot = slots(&gate);
        let friend = Fingerprint([1; 32]);
        let stranger = Fingerprint([2; 32]);
        let one = slot();
        let two = slot();
        let three = slot();
        let four = slot();
        assert_eq!(one.admit_key(friend, Allowance::Full), Ok(()));
        assert_eq!(two.admit_key(friend, Allowance::Full), Ok(()));
        assert!(three.admit_key(friend, Allowance::Full).is_err());
        assert_eq!(three.admit_key(stranger, Allowance::OneMessage), Ok(()));
        assert!(
            four.admit_key(stranger, Allowance::OneMessage).is_err(),
            "one for each stranger"
        );
        assert_eq!(
            four.admit_key(Fingerprint([4; 32]), Allowance::Full),
            Ok(()),
            "they crowd out nobody"
        );
        assert!(
            slot()
                .admit_key(Fingerprint([5; 32]), Allowance::Full)
                .is_err(),
            "all places are taken"
        );
        drop(one);
        assert_eq!(slot().admit_key(friend, Allowance::Full), Ok(()));
        drop((two, three, four));
        assert_eq!(gate.occupancy(), Occupancy::default());
        let inside = gate.inside.borrow();
        assert!(inside.keys.is_empty() && inside.strangers.count() == 0);
    }

    #[test]
    fn refusals_are_remembered_up_to_a_number() {
        let gate = Gate::new(Quotas::default());
        for port in 0..100 {
            gate.refused(
                Instant::now(),
                Endpoint::Tcp(([10, 0, 0, 1], port).into()),
                None,
                End::Crowded(1),
            );
        }
        let refusals = gate.refusals();
        assert_eq!(
            (
                refusals.len(),
                refusals[0].address.address().port(),
                refusals[31].address.address().port()
            ),
            (32, 68, 99)
        );
        assert_eq!(gate.occupancy().refused, 100);
    }
}
