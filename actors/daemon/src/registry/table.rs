//! The reports about each peer, from discovery, links and runners.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Instant;

use flotilla_messages::Fingerprint;
use flotilla_messages::hint::SignedHint;
use flotilla_messages::port::local::{LinkView, RunRefusal};
use flotilla_messages::port::status::Load;
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::wire::Hello;
use flotilla_net::canonical;
use flotilla_net::membership::{Peer, Why};
use flotilla_net::trust::identity::AddressEntry;

/// Maximum number of remembered peers that are not present, and have no entry in the address book.
const MAX_GONE: usize = 1024;

/// Everything known about one peer, except trust.
#[derive(Clone, Debug, Default)]
pub struct PeerRecord {
    /// The peer as discovery last reported it, from its datagrams.
    pub peer: Option<Peer>,
    /// Why it is no longer on the network; `None` if it is, or never was.
    pub gone: Option<Why>,
    /// The peer's name and addresses, as they are kept on disk. Only a key that is or was trusted has any.
    pub entry: AddressEntry,
    /// The peer's latest hint since this daemon has started; verified.
    pub hint: Option<SignedHint>,
    /// The address of its current or last link, and its Hello there.
    pub hello: Option<(SocketAddr, Hello)>,
    /// The state of its links, as shown to users; `None` instead of [`LinkView::None`].
    pub link: Option<LinkView>,
    /// Whether it has refused this machine's key since a link was last up. Unlike `link`, this outlasts the next dial.
    pub has_refused: bool,
    /// The load that the peer has reported.
    pub load: Option<Load>,
    /// The peer's speed as reported by runners, in thousandths of one slot of this machine.
    pub performance: Option<u32>,
    /// The peer's last refusal of a run, as reported by runners.
    pub refusal: Option<RunRefusal>,
    /// The address of its Work port when that was checked last, and why the port did not answer.
    pub checked: Option<(SocketAddr, Option<String>)>,
    /// When this record was last changed.
    changed: Option<Instant>,
}

impl PeerRecord {
    /// Creates the record of a peer of which only the address book knows.
    pub fn from_entry(entry: AddressEntry) -> Self {
        Self {
            entry,
            ..Self::default()
        }
    }

    /// Records that the peer has refused a run at this time, in seconds since 1970, or else that it has run a test.
    pub fn served(&mut self, time: u64, refusal: Option<String>) {
        if let Some(reason) = refusal {
            let in_a_row = self
                .refusal
                .as_ref()
                .map_or(1, |last| last.in_a_row.saturating_add(1));
            self.refusal = Some(RunRefusal {
                time,
                reason,
                in_a_row,
            });
        } else if let Some(last) = &mut self.refusal {
            last.in_a_row = 0;
        }
    }

    /// Returns what the peer calls itself, or did when it was last heard of.
    pub fn name(&self) -> Option<String> {
        let announced = self.peer.as_ref().map(|peer| peer.presence.label.name);
        let greeted = self.hello.as_ref().map(|(_, hello)| &hello.name);
        let kept = self.entry.name.as_ref();
        let name = announced.and_then(|name| name.shown());
        name.or_else(|| Some(untrusted_text(kept.or(greeted)?, NAME)))
            .filter(|name| !name.is_empty())
    }

    /// Returns the peer as discovery knows it, as long as its datagrams arrive.
    pub fn announced(&self) -> Option<&Peer> {
        if self.gone.is_some() {
            return None;
        }
        self.peer.as_ref()
    }

    /// Whether the address book has anything of the peer.
    pub fn has_entry(&self) -> bool {
        self.entry != AddressEntry::default()
    }

    /// Whether the peer is present, as far as a link or discovery shows.
    pub fn is_present(&self) -> bool {
        self.is_linked() || self.is_spare() || self.announced().is_some()
    }

    /// Whether the state of its link is still shown while the peer is dialled.
    pub fn outlasts_dials(&self) -> bool {
        matches!(self.link, Some(LinkView::Spare | LinkView::Down { .. }))
    }

    /// Returns the number of tests that the peer runs at a time.
    pub fn jobs(&self) -> Option<u16> {
        let heard = self.peer.as_ref().map(|peer| peer.presence.jobs);
        let greeted = self
            .hello
            .as_ref()
            .and_then(|(_, hello)| hello.jobs.try_into().ok());
        if self.announced().is_some() {
            heard
        } else {
            greeted.or(heard)
        }
    }

    /// Whether a link to the peer is up, so that work could be agreed on.
    pub fn is_linked(&self) -> bool {
        matches!(self.link, Some(LinkView::Up { .. }))
    }

    /// Whether the peer has no link only because links are bounded.
    pub fn is_spare(&self) -> bool {
        self.link == Some(LinkView::Spare)
    }

    /// Whether a link has shown that the peer trusts this machine, and it has not refused one since.
    pub fn has_accepted(&self) -> bool {
        self.hello.is_some() && !self.has_refused
    }

    /// Forgets that the peer was spare.
    pub fn unspare(&mut self) {
        self.link.take_if(|link| *link == LinkView::Spare);
    }

    /// Returns the addresses of its Status port that datagrams or links have shown, the likeliest first.
    pub fn status_addresses(&self) -> Vec<SocketAddr> {
        let mut addresses = Vec::new();
        let heard = self
            .announced()
            .into_iter()
            .flat_map(Peer::status_addresses);
        for address in heard.chain(self.entry.reached.iter().copied()) {
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses
    }

    /// Whether the peer has dialled its current or last link, as far as is known.
    pub fn has_dialled(&self) -> bool {
        match (&self.hello, &self.hint) {
            (Some((address, _)), Some(signed)) => address.port() != signed.hint.status_port,
            _ => false,
        }
    }

    /// Returns the number of its Work port, from the later of its datagram and its hint.
    fn work_port(&self) -> Option<u16> {
        let heard = self.peer.as_ref().map(|peer| &peer.presence);
        let hinted = self.hint.as_ref().map(|signed| &signed.hint);
        match (heard, hinted) {
            (Some(heard), Some(hinted)) if heard.boot > hinted.serial => Some(heard.work_port),
            (_, Some(hinted)) => Some(hinted.work_port),
            (heard, None) => heard.map(|heard| heard.work_port),
        }
    }

    /// Returns the address of its Work port: on the host of its link, or otherwise where it was last heard or reached.
    /// Anybody can repeat a datagram, so of the hosts of a spare peer, that of its last link comes first.
    pub fn work_address(&self) -> Option<SocketAddr> {
        let is_heard = |at: &SocketAddr| {
            let hosts = self.announced().map(|peer| &peer.addresses);
            hosts.is_none_or(|hosts| hosts.iter().any(|heard| heard.ip() == at.ip()))
        };
        let linked = self.hello.as_ref().map(|(at, _)| canonical(*at));
        let linked = linked.filter(|at| self.is_linked() || (self.is_spare() && is_heard(at)));
        let heard = self.peer.iter().flat_map(|peer| &peer.addresses);
        let mut others = heard.chain(&self.entry.reached).chain(&self.entry.hinted);
        let mut address = linked.or_else(|| others.next().copied())?;
        address.set_port(self.work_port()?);
        Some(canonical(address))
    }
}

/// All peers about which anything was reported.
#[derive(Debug, Default)]
pub struct RegistryTable {
    seen: BTreeMap<Fingerprint, PeerRecord>,
    /// The peers that may be forgotten, by the time of their last change.
    absent: BTreeSet<(Option<Instant>, Fingerprint)>,
}

impl RegistryTable {
    /// Returns all peers in the order of their fingerprints.
    pub fn iter(&self) -> impl Iterator<Item = (&Fingerprint, &PeerRecord)> {
        self.seen.iter()
    }

    /// Returns the number of records.
    pub(super) fn len(&self) -> usize {
        self.seen.len()
    }

    /// Returns the keys of the peers that have a link, in order.
    pub fn linked(&self) -> Vec<Fingerprint> {
        let linked = self.seen.iter().filter(|(_, seen)| seen.is_linked());
        linked.map(|(key, _)| *key).collect()
    }

    /// Returns the record of one peer.
    pub fn get(&self, key: &Fingerprint) -> Option<&PeerRecord> {
        self.seen.get(key)
    }

    /// Changes the record of one peer. Discovery limits how many peers are present, and trust limits how many are
    /// linked or have entries. Of all others, only those that changed most recently are kept.
    pub fn change(&mut self, now: Instant, key: Fingerprint, change: impl FnOnce(&mut PeerRecord)) {
        let seen = self.seen.entry(key).or_default();
        self.absent.remove(&(seen.changed, key));
        change(seen);
        seen.changed = Some(now);
        if !seen.is_present() && !seen.has_entry() {
            self.absent.insert((seen.changed, key));
        }
        if self.absent.len() > MAX_GONE
            && let Some((_, oldest)) = self.absent.pop_first()
        {
            self.seen.remove(&oldest);
        }
    }

    /// Returns the keys to show, sorted: all that are `certain` or linked, and the most recently changed others as long
    /// as there are no more than `capacity` in all.
    pub fn shown(
        &self,
        mut certain: BTreeSet<Fingerprint>,
        capacity: usize,
    ) -> BTreeSet<Fingerprint> {
        certain.extend(self.linked());
        let mut others: Vec<_> = self
            .seen
            .iter()
            .filter(|(key, _)| !certain.contains(key))
            .collect();
        others.sort_by_key(|(_, seen)| Reverse(seen.changed));
        others.truncate(capacity.saturating_sub(certain.len()));
        certain.extend(others.into_iter().map(|(key, _)| *key));
        certain
    }

    /// Takes the complete list of present peers from discovery. Peers that are not in the list count as gone, and
    /// are returned.
    pub fn replace_present(&mut self, now: Instant, peers: Vec<Peer>) -> BTreeSet<Fingerprint> {
        let heard = self
            .seen
            .iter()
            .filter(|(_, seen)| seen.announced().is_some());
        let mut missing: BTreeSet<Fingerprint> = heard.map(|(key, _)| *key).collect();
        for peer in peers {
            missing.remove(&peer.fingerprint);
            self.change(now, peer.fingerprint, |seen| {
                seen.gone = None;
                seen.peer = Some(peer);
            });
        }
        for key in &missing {
            self.change(now, *key, |seen| {
                seen.gone = Some(Why::Silent);
                seen.unspare();
            });
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u16) -> Fingerprint {
        let mut bytes = [0; 32];
        bytes[..2].copy_from_slice(&number.to_be_bytes());
        Fingerprint(bytes)
    }

    #[test]
    fn recently_departed_and_linked_peers_are_remembered() {
        let mut table = RegistryTable::default();
        let start = Instant::now();
        table.change(start, key(0), |seen| {
            seen.link = Some(LinkView::Up { suspected: false });
        });
        for number in 1..3000 {
            let now = start + std::time::Duration::from_millis(number.into());
            table.change(now, key(number), |seen| seen.performance = Some(1000));
        }
        assert_eq!(table.iter().count(), MAX_GONE + 1);
        assert!(table.get(&key(0)).is_some() && table.get(&key(2999)).is_some());
        assert!(table.get(&key(1)).is_none());
        assert_eq!(
            table.shown([key(7)].into(), 3),
            [0, 7, 2999].map(key).into()
        );
        assert_eq!(table.shown([key(7)].into(), 1), [0, 7].map(key).into());
    }
}
