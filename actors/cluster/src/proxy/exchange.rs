//! Decides whether each peer receives a large blob from this machine or from another peer. This is
//! a pure state machine, without a clock or an actor.
//!
//! The first peer to request a blob receives it from this machine. The others wait until that peer
//! is ready, and fetch the blob from there. Every ready peer then serves a few others at a time, so
//! that a hundred peers do not all pull the same engine through this machine's uplink. If a fetch
//! fails, the peer requests the blob again and this machine sends it directly. The same happens if
//! a peer has waited too long.
//!
//! Unresponsive peers are never waited for, and a peer is no longer used as a source once a fetch
//! from it has failed.

use std::collections::{BTreeMap, BTreeSet};

use actix::Message;
use flotilla_execution::executor::ExecutorId;
use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::Digest;

/// Maximum number of peers that one peer serves at a time.
const MAX_SERVED: usize = 3;

/// A peer that has blobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The peer's key.
    pub key: Fingerprint,
    /// The TLS exporter value of the link to the peer, which tickets use to identify the job there.
    pub exporter: [u8; 32],
}

/// Where a peer should obtain some blobs.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum BlobSource {
    /// This machine sends them.
    Direct(Vec<Digest>),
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
    /// Whether the peer can serve blobs: it has all inputs of the run, and no fetch from it has
    /// failed.
    serves: bool,
    silent: bool,
    /// The blobs that the peer has requested, each with its source.
    blobs: BTreeMap<Digest, SourceState>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SourceState {
    Waits,
    /// The blob comes from this machine.
    Direct,
    /// The blob is fetched from that peer.
    From(ExecutorId),
}

/// Source assignments, each with the peer that it is for.
pub type SourceAssignments = Vec<(ExecutorId, BlobSource)>;

impl ExchangePeer {
    fn new(holder: Holder) -> Self {
        Self {
            holder,
            serves: false,
            silent: false,
            blobs: BTreeMap::new(),
        }
    }

    /// Assigns `source` to each waiting blob that `takes` accepts, and returns those blobs.
    fn assign(
        &mut self,
        source: SourceState,
        mut takes: impl FnMut(Digest) -> bool,
    ) -> Vec<Digest> {
        let mut assigned = Vec::new();
        for (digest, state) in &mut self.blobs {
            if *state == SourceState::Waits && takes(*digest) {
                *state = source;
                assigned.push(*digest);
            }
        }
        assigned
    }

    /// Returns the peers that this peer is fetching from.
    fn source_peers(&self) -> BTreeSet<ExecutorId> {
        self.blobs
            .values()
            .filter_map(|state| state.source_peer())
            .collect()
    }
}

impl SourceState {
    fn source_peer(self) -> Option<ExecutorId> {
        if let Self::From(holder) = self {
            Some(holder)
        } else {
            None
        }
    }
}

impl Exchange {
    /// Handles a peer's request for large blobs. A blob that the peer requests a second time is
    /// sent from this machine.
    pub fn asks(
        &mut self,
        peer: ExecutorId,
        holder: Holder,
        digests: &[Digest],
    ) -> SourceAssignments {
        let asker = self
            .peers
            .entry(peer)
            .or_insert_with(|| ExchangePeer::new(holder));
        let mut again = Vec::new();
        let mut failed = Vec::new();
        for digest in digests {
            match asker.blobs.get_mut(digest) {
                Some(state) => {
                    failed.extend(state.source_peer());
                    *state = SourceState::Direct;
                    again.push(*digest);
                }
                None => {
                    asker.blobs.insert(*digest, SourceState::Waits);
                }
            }
        }
        for holder in failed {
            self.peers
                .entry(holder)
                .and_modify(|holder| holder.serves = false);
        }
        let mut assignments = self.assign_waiting();
        if !again.is_empty() {
            assignments.push((peer, BlobSource::Direct(again)));
        }
        assignments
    }

    /// Records that a peer has all inputs, whether or not it had to request any.
    pub fn ready(&mut self, peer: ExecutorId, holder: Holder) -> SourceAssignments {
        let peer = self
            .peers
            .entry(peer)
            .or_insert_with(|| ExchangePeer::new(holder));
        peer.serves = true;
        peer.silent = false;
        peer.blobs.clear();
        self.assign_waiting()
    }

    /// Removes a disconnected peer. Peers that were fetching from it will request the blobs again.
    pub fn left(&mut self, peer: ExecutorId) -> SourceAssignments {
        self.peers.remove(&peer);
        self.assign_waiting()
    }

    /// Stops waiting for other peers. Returns the blobs that this peer was waiting for, which this
    /// machine must now send.
    pub fn stop_waiting(&mut self, peer: ExecutorId) -> Vec<Digest> {
        match self.peers.get_mut(&peer) {
            Some(peer) => peer.assign(SourceState::Direct, |_| true),
            None => Vec::new(),
        }
    }

    /// Whether the peer has requested large blobs, and is neither ready nor gone.
    pub fn is_receiving(&self, peer: ExecutorId) -> bool {
        self.peers
            .get(&peer)
            .is_some_and(|peer| !peer.blobs.is_empty())
    }

    /// Records whether a peer is unresponsive, and reassigns the waiting blobs accordingly.
    pub fn set_silent(&mut self, peer: ExecutorId, silent: bool) -> SourceAssignments {
        let Some(peer) = self
            .peers
            .get_mut(&peer)
            .filter(|peer| peer.silent != silent)
        else {
            return Vec::new();
        };
        peer.silent = silent;
        self.assign_waiting()
    }

    /// Assigns sources to waiting blobs wherever one is available.
    fn assign_waiting(&mut self) -> SourceAssignments {
        let mut holders = self.holders();
        // The blobs that are in flight to some peer. Once that peer is ready, the others can fetch
        // them from it.
        let blobs = self
            .peers
            .values()
            .filter(|peer| !peer.silent)
            .flat_map(|peer| &peer.blobs);
        let mut underway: BTreeSet<Digest> = blobs
            .filter(|(_, state)| **state != SourceState::Waits)
            .map(|(digest, _)| *digest)
            .collect();
        let mut assignments = Vec::new();
        for (&number, peer) in self.peers.iter_mut().filter(|(_, peer)| !peer.silent) {
            let Some((&(served, from), &holder)) = holders.first_key_value() else {
                // No peer can serve yet. Send each blob directly to the first peer that needs it,
                // and let the others wait for that peer.
                let blobs = peer.assign(SourceState::Direct, |digest| underway.insert(digest));
                if !blobs.is_empty() {
                    assignments.push((number, BlobSource::Direct(blobs)));
                }
                continue;
            };
            // The first holder is the least busy, so if it is full, all are, and the peer waits. A
            // peer fetches all its blobs from one holder, because it runs only two fetches at a
            // time.
            let blobs = peer.assign(SourceState::From(from), |_| served < MAX_SERVED);
            if !blobs.is_empty() {
                holders.pop_first();
                holders.insert((served + 1, from), holder);
                assignments.push((number, BlobSource::Elsewhere(blobs, holder)));
            }
        }
        assignments
    }

    /// Returns the peers that can serve blobs, least busy first.
    fn holders(&self) -> BTreeMap<(usize, ExecutorId), Holder> {
        let responsive = || self.peers.iter().filter(|(_, peer)| !peer.silent);
        let mut served: BTreeMap<ExecutorId, usize> = BTreeMap::new();
        for holder in responsive().flat_map(|(_, peer)| peer.source_peers()) {
            *served.entry(holder).or_default() += 1;
        }
        responsive()
            .filter(|(_, peer)| peer.serves)
            .map(|(number, peer)| {
                (
                    (served.get(number).copied().unwrap_or(0), *number),
                    peer.holder,
                )
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn holder(number: u32) -> Holder {
        Holder {
            key: Fingerprint([number as u8; 32]),
            exporter: [0; 32],
        }
    }

    fn digest(number: u8) -> Digest {
        Digest([number; 32])
    }

    fn asks(exchange: &mut Exchange, number: u32, blob: u8) -> SourceAssignments {
        exchange.asks(ExecutorId(number), holder(number), &[digest(blob)])
    }

    fn own(number: u32) -> (ExecutorId, BlobSource) {
        (ExecutorId(number), BlobSource::Direct(vec![digest(1)]))
    }

    fn from(number: u32, there: u32) -> (ExecutorId, BlobSource) {
        (
            ExecutorId(number),
            BlobSource::Elsewhere(vec![digest(1)], holder(there)),
        )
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
        assert_eq!(
            exchange.ready(ExecutorId(2), holder(2)),
            [from(5, 2)],
            "each that has it serves others"
        );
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
        assert_eq!(
            asks(&mut exchange, 2, 1),
            [own(2)],
            "as often as it asks, which is bounded elsewhere"
        );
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
    fn nobody_waits_for_a_silent_peer() {
        let mut exchange = Exchange::default();
        (1..=7).for_each(|number| drop(asks(&mut exchange, number, 1)));
        assert_eq!(exchange.set_silent(ExecutorId(1), true), [own(2)]);
        assert_eq!(
            exchange.ready(ExecutorId(2), holder(2)),
            [from(3, 2), from(4, 2), from(5, 2)]
        );
        assert_eq!(exchange.set_silent(ExecutorId(6), true), []);
        assert_eq!(exchange.set_silent(ExecutorId(3), true), [from(7, 2)]);
    }

    #[test]
    fn a_holder_that_failed_one_peer_gets_no_other() {
        let mut exchange = Exchange::default();
        exchange.ready(ExecutorId(1), holder(1));
        (2..=5).for_each(|number| drop(asks(&mut exchange, number, 1)));
        assert_eq!(asks(&mut exchange, 2, 1), [own(2)]);
        assert_eq!(exchange.ready(ExecutorId(2), holder(2)), [from(5, 2)]);
    }

    #[test]
    fn all_blobs_of_a_peer_come_from_one_holder() {
        let mut exchange = Exchange::default();
        let blobs = [1, 2, 3].map(digest);
        (1..=3).for_each(|number| drop(exchange.ready(ExecutorId(number), holder(number))));
        let assignments = exchange.asks(ExecutorId(4), holder(4), &blobs);
        assert_eq!(
            assignments,
            [(
                ExecutorId(4),
                BlobSource::Elsewhere(blobs.to_vec(), holder(1))
            )]
        );
    }

    #[test]
    fn nobody_waits_for_ever() {
        let mut exchange = Exchange::default();
        asks(&mut exchange, 1, 1);
        asks(&mut exchange, 2, 1);
        assert_eq!(exchange.stop_waiting(ExecutorId(2)), [digest(1)]);
        assert_eq!(exchange.stop_waiting(ExecutorId(2)), []);
        assert_eq!(exchange.stop_waiting(ExecutorId(9)), []);
    }

    proptest! {
        #[test]
        fn whoever_asks_gets_it_in_the_end(
            steps in proptest::collection::vec((0..3_u8, 1..6_u32, 1..4_u8), 0..60),
        ) {
            let mut exchange = Exchange::default();
            let mut assigned: BTreeMap<ExecutorId, BTreeSet<Digest>> = BTreeMap::new();
            let mut asked = assigned.clone();
            let mut gone = BTreeSet::new();
            let note = |assignments: SourceAssignments, assigned: &mut BTreeMap<_, BTreeSet<_>>| {
                for (number, source) in assignments {
                    let (BlobSource::Direct(blobs) | BlobSource::Elsewhere(blobs, _)) = source;
                    assigned.entry(number).or_default().extend(blobs);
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
                        note(asks(&mut exchange, number, blob), &mut assigned);
                    }
                    // A peer becomes ready only once it was granted everything it requested.
                    1 if assigned.get(&peer) == asked.get(&peer) => {
                        note(exchange.ready(peer, holder(number)), &mut assigned);
                    }
                    1 => {}
                    _ => {
                        gone.insert(peer);
                        note(exchange.left(peer), &mut assigned);
                    }
                }
                prop_assert!(exchange.holders().keys().all(|(served, _)| *served <= MAX_SERVED));
            }
            let numbers: Vec<_> = exchange.peers.keys().copied().collect();
            for number in numbers {
                let blobs = exchange.stop_waiting(number);
                if !blobs.is_empty() {
                    note(vec![(number, BlobSource::Direct(blobs))], &mut assigned);
                }
                prop_assert_eq!(assigned.get(&number), asked.get(&number));
            }
        }
    }
}
