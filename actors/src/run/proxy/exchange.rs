//! Decides where each peer gets a large blob from: from this machine, or from a peer that has it. Without a clock or an
//! actor.
//!
//! The first peer that requests a blob gets it from this machine. The others wait until that peer is ready, and fetch
//! the blob from it. Each ready peer serves others in turn, a few at a time. So a hundred peers do not all pull the
//! same engine through this machine's network connection. A peer that cannot fetch a blob requests it again, and gets
//! it from this machine. So does a peer that has waited too long.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::Digest;

use crate::execution::executor::ExecutorId;

/// Minimum size of a blob that peers fetch from each other, in bytes: a connection of its own costs some round trips.
pub const LARGE: u64 = 1 << 20;
/// Maximum number of peers that one peer serves at a time.
const MOST_AT_ONE: usize = 3;

/// A peer that has blobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The peer's key.
    pub key: Fingerprint,
    /// The exporter value of the link to the peer, by which tickets name the job there.
    pub job: [u8; 32],
}

/// The source of some blobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Grant {
    /// This machine sends them.
    Own(Vec<Digest>),
    /// The peer fetches them from another peer.
    Elsewhere(Vec<Digest>, Holder),
}

/// The state of all large blobs among the peers of a run.
#[derive(Debug, Default)]
pub struct Exchange {
    peers: BTreeMap<ExecutorId, ExchangePeer>,
}

#[derive(Debug)]
struct ExchangePeer {
    holder: Holder,
    /// True if the peer has all inputs of the run.
    complete: bool,
    /// The blobs that the peer has requested, each with its source.
    blobs: BTreeMap<Digest, SourceState>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceState {
    Waits,
    /// It gets the blob from this machine.
    Own,
    /// It fetches the blob from that peer.
    From(ExecutorId),
}

/// The grants to send, each with its receiver.
pub type Grants = Vec<(ExecutorId, Grant)>;

impl ExchangePeer {
    fn new(holder: Holder) -> Self {
        Self { holder, complete: false, blobs: BTreeMap::new() }
    }
}

impl Exchange {
    /// Handles a peer's request for large blobs. A blob that the peer requests a second time is sent from this machine.
    pub fn asks(&mut self, peer: ExecutorId, holder: Holder, digests: &[Digest]) -> Grants {
        let asker = self.peers.entry(peer).or_insert_with(|| ExchangePeer::new(holder));
        let mut again = Vec::new();
        for digest in digests {
            match asker.blobs.get_mut(digest) {
                Some(stand) => {
                    *stand = SourceState::Own;
                    again.push(*digest);
                }
                None => drop(asker.blobs.insert(*digest, SourceState::Waits)),
            }
        }
        let mut grants = self.grant_waiting();
        if !again.is_empty() {
            grants.push((peer, Grant::Own(again)));
        }
        grants
    }

    /// Records that a peer has all inputs, whether it had to request any or not.
    pub fn ready(&mut self, peer: ExecutorId, holder: Holder) -> Grants {
        let peer = self.peers.entry(peer).or_insert_with(|| ExchangePeer::new(holder));
        peer.complete = true;
        peer.blobs.clear();
        self.grant_waiting()
    }

    /// Removes a peer that has gone. Peers that were fetching from it will request the blobs again.
    pub fn left(&mut self, peer: ExecutorId) -> Grants {
        self.peers.remove(&peer);
        self.grant_waiting()
    }

    /// Grants a peer that has waited long enough all blobs that it still waits for, from this machine.
    pub fn impatient(&mut self, peer: ExecutorId) -> Option<Grant> {
        let peer = self.peers.get_mut(&peer)?;
        let waiting = peer.blobs.iter_mut().filter(|(_, stand)| **stand == SourceState::Waits);
        let blobs: Vec<_> = waiting
            .map(|(digest, stand)| {
                *stand = SourceState::Own;
                *digest
            })
            .collect();
        (!blobs.is_empty()).then_some(Grant::Own(blobs))
    }

    /// Grants waiting peers the blobs that have a source now.
    fn grant_waiting(&mut self) -> Grants {
        let mut waiting = Vec::new();
        let mut underway = BTreeSet::new();
        for (number, peer) in &self.peers {
            for (digest, stand) in &peer.blobs {
                match stand {
                    SourceState::Waits => waiting.push((*number, *digest)),
                    SourceState::Own | SourceState::From(_) => {
                        underway.insert(*digest);
                    }
                }
            }
        }
        let mut given: BTreeMap<(ExecutorId, Option<ExecutorId>), Vec<Digest>> = BTreeMap::new();
        for (number, digest) in waiting {
            let holder = self.least_busy(number);
            let from = holder.filter(|(served, _)| *served < MOST_AT_ONE).map(|(_, holder)| holder);
            let stand = match (holder, from) {
                (_, Some(holder)) => SourceState::From(holder),
                // No peer has the blob, and none is getting it.
                (None, None) if underway.insert(digest) => SourceState::Own,
                _ => continue,
            };
            if let Some(peer) = self.peers.get_mut(&number) {
                peer.blobs.insert(digest, stand);
            }
            given.entry((number, from)).or_default().push(digest);
        }
        let grant = |((number, from), digests): ((ExecutorId, Option<ExecutorId>), Vec<Digest>)| {
            let grant = match from.and_then(|from| self.peers.get(&from)) {
                Some(peer) => Grant::Elsewhere(digests, peer.holder),
                None => Grant::Own(digests),
            };
            (number, grant)
        };
        given.into_iter().map(grant).collect()
    }

    /// Returns the peer besides `asker` that has all blobs and serves the fewest others, with the number that it serves.
    fn least_busy(&self, asker: ExecutorId) -> Option<(usize, ExecutorId)> {
        let holds = self.peers.iter().filter(|(number, peer)| **number != asker && peer.complete);
        holds.map(|(number, _)| (self.served_by(*number), *number)).min()
    }

    /// Returns the number of peers that fetch something from `holder`.
    fn served_by(&self, holder: ExecutorId) -> usize {
        self.peers
            .values()
            .filter(|peer| peer.blobs.values().any(|s| *s == SourceState::From(holder)))
            .count()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn holder(number: u32) -> Holder {
        Holder { key: Fingerprint([number as u8; 32]), job: [0; 32] }
    }

    fn digest(number: u8) -> Digest {
        Digest([number; 32])
    }

    fn asks(exchange: &mut Exchange, number: u32, blob: u8) -> Grants {
        exchange.asks(ExecutorId(number), holder(number), &[digest(blob)])
    }

    fn own(number: u32) -> (ExecutorId, Grant) {
        (ExecutorId(number), Grant::Own(vec![digest(1)]))
    }

    fn from(number: u32, there: u32) -> (ExecutorId, Grant) {
        (ExecutorId(number), Grant::Elsewhere(vec![digest(1)], holder(there)))
    }

    #[test]
    fn the_first_gets_it_from_here_and_the_others_from_those_who_have_it() {
        let mut exchange = Exchange::default();
        assert_eq!(asks(&mut exchange, 1, 1), [own(1)]);
        for number in 2..=5 {
            assert_eq!(asks(&mut exchange, number, 1), []);
        }
        assert_eq!(
            exchange.ready(ExecutorId(1), holder(1)),
            [from(2, 1), from(3, 1), from(4, 1)],
            "three at a time"
        );
        assert_eq!(exchange.ready(ExecutorId(2), holder(2)), [from(5, 2)], "each that has it serves others");
        assert_eq!(asks(&mut exchange, 6, 1), [from(6, 2)], "the less busy one");
    }

    #[test]
    fn who_had_it_all_along_serves_others_as_well() {
        let mut exchange = Exchange::default();
        assert_eq!(exchange.ready(ExecutorId(1), holder(1)), []);
        assert_eq!(asks(&mut exchange, 2, 1), [from(2, 1)]);
        assert_eq!(exchange.left(ExecutorId(1)), []);
        assert_eq!(asks(&mut exchange, 3, 1), [], "the second may have it soon");
    }

    #[test]
    fn who_cannot_fetch_it_gets_it_from_here() {
        let mut exchange = Exchange::default();
        asks(&mut exchange, 1, 1);
        asks(&mut exchange, 2, 1);
        exchange.ready(ExecutorId(1), holder(1));
        assert_eq!(asks(&mut exchange, 2, 1), [own(2)]);
        assert_eq!(asks(&mut exchange, 2, 1), [own(2)], "as often as it asks, which is bounded elsewhere");
    }

    #[test]
    fn when_the_first_is_lost_the_next_takes_its_place() {
        let mut exchange = Exchange::default();
        asks(&mut exchange, 1, 1);
        asks(&mut exchange, 2, 1);
        asks(&mut exchange, 3, 1);
        assert_eq!(exchange.left(ExecutorId(1)), [own(2)]);
        assert_eq!(exchange.ready(ExecutorId(2), holder(2)), [from(3, 2)]);
    }

    #[test]
    fn nobody_waits_for_ever() {
        let mut exchange = Exchange::default();
        asks(&mut exchange, 1, 1);
        asks(&mut exchange, 2, 1);
        assert_eq!(exchange.impatient(ExecutorId(2)), Some(own(2).1));
        assert_eq!(exchange.impatient(ExecutorId(2)), None);
        assert_eq!(exchange.impatient(ExecutorId(9)), None);
    }

    proptest! {
        #[test]
        fn whoever_asks_gets_it_in_the_end(
            steps in proptest::collection::vec((0..3_u8, 1..6_u32, 1..4_u8), 0..60),
        ) {
            let mut exchange = Exchange::default();
            let mut granted: BTreeMap<ExecutorId, BTreeSet<Digest>> = BTreeMap::new();
            let mut asked = granted.clone();
            let mut gone = BTreeSet::new();
            let note = |grants: Grants, granted: &mut BTreeMap<_, BTreeSet<_>>| {
                for (number, grant) in grants {
                    let (Grant::Own(blobs) | Grant::Elsewhere(blobs, _)) = grant;
                    granted.entry(number).or_default().extend(blobs);
                }
            };
            for (step, number, blob) in steps {
                let peer = ExecutorId(number);
                if gone.contains(&peer) {
                    continue;
                }
                match step {
                    0 => {
                        asked.entry(peer).or_default().insert(digest(blob));
                        note(asks(&mut exchange, number, blob), &mut granted);
                    }
                    // A peer becomes ready only once it was granted everything it requested.
                    1 if granted.get(&peer) == asked.get(&peer) => {
                        note(exchange.ready(peer, holder(number)), &mut granted);
                    }
                    1 => {}
                    _ => {
                        gone.insert(peer);
                        note(exchange.left(peer), &mut granted);
                    }
                }
                for holder in exchange.peers.keys() {
                    prop_assert!(exchange.served_by(*holder) <= MOST_AT_ONE);
                }
            }
            let numbers: Vec<_> = exchange.peers.keys().copied().collect();
            for number in numbers {
                let grants = exchange.impatient(number).map(|grant| (number, grant));
                note(grants.into_iter().collect(), &mut granted);
                prop_assert_eq!(granted.get(&number), asked.get(&number));
            }
        }
    }
}
