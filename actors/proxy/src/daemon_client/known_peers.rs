//! Computes the changes between successive peer lists from the daemon.

use std::collections::BTreeMap;

use actix::Message;
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::PeerView;

use crate::proxy::{PeerNames, PeerTarget};

/// A change to a peer during a run.
#[derive(Clone, Debug, PartialEq, Eq, Message)]
#[rtype(result = "()")]
pub enum PeerChange {
    /// A peer is no longer trusted, because it was revoked locally or by a key in its trust chain.
    Distrusted {
        /// The peer's key.
        key: Fingerprint,
        /// The reason, plus how to keep the peer if only its trust chain is broken. Displayed after
        /// the peer's name and a colon.
        reason: String,
    },
    /// The peer has become usable, or its address has changed.
    Usable(PeerTarget),
}

/// The most recent peer list received from the daemon.
#[derive(Debug)]
pub struct KnownPeers {
    /// Each trusted peer's name, and the keys through which it is trusted.
    trusted: BTreeMap<Fingerprint, (String, Vec<Fingerprint>)>,
    usable: BTreeMap<Fingerprint, PeerTarget>,
}

impl KnownPeers {
    /// Creates the list from the daemon's initial report.
    pub fn new(peers: &[PeerView]) -> Self {
        let is_trusted = |peer: &&PeerView| peer.is_trusted() && !peer.barred;
        let names = PeerNames::new(peers);
        let usable =
            |peer: &PeerView| Some((peer.fingerprint, PeerTarget::reported(peer, &names)?));
        let trusted = |peer: &PeerView| {
            let through = peer
                .chain
                .split_last()
                .map_or(&[][..], |(_, through)| through);
            (peer.fingerprint, (names.name(peer), through.to_vec()))
        };
        Self {
            trusted: peers.iter().filter(is_trusted).map(trusted).collect(),
            usable: peers.iter().filter_map(usable).collect(),
        }
    }

    /// Replaces the list with `peers`, and returns what has changed.
    pub fn update(&mut self, peers: &[PeerView]) -> Vec<PeerChange> {
        let before = std::mem::replace(self, Self::new(peers));
        let distrusted = before
            .trusted
            .iter()
            .filter(|(key, _)| !self.trusted.contains_key(key))
            .map(|(key, (_, through))| {
                let current = peers.iter().find(|peer| peer.fingerprint == *key);
                PeerChange::Distrusted {
                    key: *key,
                    reason: before.reason(key, through, current),
                }
            });
        // A peer keeps its original name for the whole run, so only the address is compared.
        let is_new = |(key, target): &(&Fingerprint, &PeerTarget)| {
            before
                .usable
                .get(key)
                .is_none_or(|known| known.transport != target.transport)
        };
        let new = self.usable.iter().filter(is_new);
        distrusted
            .chain(new.map(|(_, target)| PeerChange::Usable(target.clone())))
            .collect()
    }

    /// Explains why a key in this list is no longer trusted. It was trusted `through` these keys, and
    /// `current` is the daemon's current entry for it.
    fn reason(
        &self,
        key: &Fingerprint,
        through: &[Fingerprint],
        current: Option<&PeerView>,
    ) -> String {
        if let Some(revocation) = current.and_then(|peer| peer.revocation.as_ref()) {
            return format!("its key is no longer trusted here: it was {revocation}");
        }
        if through.is_empty() {
            return "its key is no longer trusted here".to_owned();
        }
        let name = |key: &Fingerprint| {
            self.trusted
                .get(key)
                .map_or_else(|| key.short(), |(name, _)| name.clone())
        };
        let through = through.iter().map(name).collect::<Vec<_>>().join(", ");
        format!(
            "its key is no longer trusted here, as it was trusted only through {through} (to keep it, run `peerd approve \
             {}`)",
            key.short()
        )
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::port::local::LinkView;

    use super::*;

    fn view(number: u8, trusted: bool, barred: bool) -> PeerView {
        let fingerprint = Fingerprint([number; 32]);
        PeerView {
            fingerprint,
            address: None,
            jobs: None,
            platform: None,
            software: None,
            load: None,
            chain: if trusted {
                vec![fingerprint]
            } else {
                Vec::new()
            },
            trusts_me: Vec::new(),
            barred,
            heard: None,
            present: true,
            link: LinkView::None,
            obstacle: None,
            name: None,
            remedy: None,
            revocation: None,
            first_name: None,
            refusal: None,
        }
    }

    #[test]
    fn losing_trust_is_reported_once() {
        let all = [
            view(1, true, false),
            view(2, true, false),
            view(3, true, false),
            view(4, false, false),
        ];
        let mut known = KnownPeers::new(&all);
        assert_eq!(known.update(&all), []);
        // Peer 1 is barred, peer 2 has no chain, peer 3 is forgotten.
        let fewer = [
            view(1, true, true),
            view(2, false, false),
            view(4, false, false),
        ];
        let reason = "its key is no longer trusted here";
        let lost = [1, 2, 3].map(|number| PeerChange::Distrusted {
            key: Fingerprint([number; 32]),
            reason: reason.into(),
        });
        assert_eq!(known.update(&fewer), lost);
        assert_eq!(known.update(&fewer), []);
        assert_eq!(known.update(&all), []);
    }

    /// Regression: revoking beta also lost gamma, and nothing said why, or how to keep it.
    #[test]
    fn a_peer_that_was_trusted_only_through_another_comes_with_the_command_that_keeps_it() {
        let named = |number, name: &str| PeerView {
            name: Some(name.into()),
            ..view(number, true, false)
        };
        let beta = named(1, "beta");
        let mut gamma = named(2, "gamma");
        gamma.chain = vec![beta.fingerprint, gamma.fingerprint];
        let mut known = KnownPeers::new(&[beta, gamma]);
        let changes = known.update(&[view(1, false, true), view(2, false, false)]);
        let [
            PeerChange::Distrusted { .. },
            PeerChange::Distrusted { reason, .. },
        ] = &changes[..]
        else {
            panic!("{changes:?}")
        };
        assert_eq!(
            reason,
            "its key is no longer trusted here, as it was trusted only through beta (to keep it, run `peerd approve \
             0202020202020202`)"
        );
    }

    #[test]
    fn a_peer_that_another_has_revoked_comes_without_that_command() {
        let mut gamma = view(2, true, false);
        gamma.chain.insert(0, Fingerprint([1; 32]));
        let revoked = PeerView {
            revocation: Some("revoked by beta".into()),
            ..view(2, false, false)
        };
        let reason = "its key is no longer trusted here: it was revoked by beta".into();
        let lost = PeerChange::Distrusted {
            key: gamma.fingerprint,
            reason,
        };
        assert_eq!(KnownPeers::new(&[gamma]).update(&[revoked]), [lost]);
    }

    #[test]
    fn a_peer_that_returns_or_moves_is_reported_once() {
        let at = |address: &str, obstacle: Option<&str>| {
            let address = Some(address.to_owned());
            let obstacle = obstacle.map(str::to_owned);
            [PeerView {
                address,
                obstacle,
                ..view(1, true, false)
            }]
        };
        let usable = |name: &str, address: &str| {
            let name = name.to_owned();
            let address = address.parse().unwrap();
            [PeerChange::Usable(PeerTarget {
                name,
                transport: crate::proxy::PeerTransport::Port(address),
                key: Some(Fingerprint([1; 32])),
            })]
        };
        let mut known = KnownPeers::new(&at("10.0.0.1:9992", Some("left the network")));
        let here = at("10.0.0.1:9992", None);
        assert_eq!(known.update(&here), usable("10.0.0.1", "10.0.0.1:9992"));
        assert_eq!(known.update(&here), []);
        let local = at("[fe80::1%3]:9992", None);
        assert_eq!(
            known.update(&local),
            usable("fe80::1%3", "[fe80::1%3]:9992")
        );
        assert_eq!(known.update(&at("[fe80::1%3]:9992", Some("silent"))), []);
        assert_eq!(known.update(&local).len(), 1);
    }
}
