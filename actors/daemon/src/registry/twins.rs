//! The keys that were seen in use in two places, as warnings for the status and the log.
//!
//! A warning stays when the twin leaves, since the copy of the key still exists. It goes when the key loses trust,
//! unless the key was replaced: the thief may have done that.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Instant;

use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::PeerView;
use flotilla_net::trust::{DistrustReason, Standing};
use flotilla_runtime::rate_limit::StrangerLog;

use crate::status::Twin;

/// The maximum number of warnings in the status.
const MAX_SHOWN: usize = 10;

/// What a warning rests on, the most urgent first. There is one warning for each, so trust bounds their number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    OwnKey,
    KeyOf(Fingerprint),
    WordOf(Fingerprint),
}

/// The twins that this daemon knows of.
#[derive(Debug, Default)]
pub struct Twins {
    seen: BTreeMap<Evidence, Twin>,
    /// The latest keys that had twins and lost trust, with the hosts.
    former: VecDeque<(Fingerprint, [IpAddr; 2])>,
    lines: StrangerLog<Evidence>,
    /// Limits dials, by boot: anybody can replay this machine's old datagrams.
    checks: StrangerLog<u64>,
}

impl Twins {
    /// Records a twin. Returns a line for the log if it is news.
    pub fn note(&mut self, now: Instant, twin: Twin) -> Option<String> {
        let evidence = match twin {
            Twin::OfPeer { key, .. } => Evidence::KeyOf(key),
            Twin::Own { witness, .. } => witness.map_or(Evidence::OwnKey, Evidence::WordOf),
            Twin::Successor { witness } => Evidence::WordOf(witness),
        };
        if self.seen.insert(evidence, twin) == Some(twin) {
            return None;
        }
        self.lines
            .pass(now, evidence)
            .map(|left_out| warning(&twin) + &left_out)
    }

    /// Whether to dial the sender of a datagram with this machine's key and this boot: only a handshake proves a twin.
    pub fn should_check(&mut self, now: Instant, boot: u64) -> bool {
        !self.seen.contains_key(&Evidence::OwnKey) && self.checks.pass(now, boot).is_some()
    }

    /// Sets aside what is known of this key, and drops what is known from it.
    pub fn distrusted(&mut self, key: Fingerprint) {
        if let Some(Twin::OfPeer { hosts, .. }) = self.seen.remove(&Evidence::KeyOf(key)) {
            self.former.push_front((key, hosts));
            self.former.truncate(MAX_SHOWN);
        }
        self.seen.remove(&Evidence::WordOf(key));
    }

    /// Returns the warnings for the status: one about this machine's key, however many peers say so, then the others.
    pub fn warnings(&self, standings: &[Standing]) -> Vec<String> {
        let (others, own): (Vec<_>, Vec<_>) = self
            .seen
            .values()
            .partition(|twin| matches!(twin, Twin::OfPeer { .. }));
        let replaced = self.former.iter().filter_map(|(key, [one, other])| {
            let standing = standings
                .iter()
                .find(|standing| standing.key == *key && !standing.barred)?;
            let Err(how @ DistrustReason::Replaced(_)) = &standing.trust else {
                return None;
            };
            let old = key.short();
            let advice = advice(key);
            Some(format!(
                "key {old} was used in two places, {one} and {other}, and then {how}; {advice}"
            ))
        });
        own.into_iter()
            .take(1)
            .chain(others)
            .map(warning)
            .chain(replaced)
            .take(MAX_SHOWN)
            .collect()
    }
}

/// Returns warnings about replaced keys that are still on the network. Rotating deletes a key, so there was a copy.
pub fn replaced_but_present(peers: &[PeerView]) -> impl Iterator<Item = String> {
    let present = peers
        .iter()
        .filter(|peer| peer.replaced && peer.present && !peer.barred);
    present.take(MAX_SHOWN).filter_map(|peer| {
        let key = &peer.fingerprint;
        let how = peer.obstacle.as_ref()?;
        let address = peer.address.as_ref()?;
        Some(format!(
            "key {} is still announced at {address}, but was {how}; {}",
            key.short(),
            advice(key)
        ))
    })
}

fn advice(old: &Fingerprint) -> String {
    format!(
        "run `peerd revoke {}`, and approve only the new key of the machine that it belongs to",
        old.short()
    )
}

fn warning(twin: &Twin) -> String {
    match twin {
        Twin::OfPeer {
            key,
            hosts: [one, other],
        } => format!(
            "key {0} was used in two places at once, {one} and {other}; run `peerd rotate` on the machine that it \
             belongs to, or `peerd revoke {0}` here",
            key.short()
        ),
        Twin::Successor { witness } => format!(
            "this machine's key was replaced elsewhere, says {}; if it was stolen, run `peerd rotate` here",
            witness.short()
        ),
        Twin::Own { host, witness } => format!(
            "this machine's key was also used at {host}{}; run `peerd rotate` on the machine that it belongs to",
            witness
                .map(|key| format!(", says {}", key.short()))
                .unwrap_or_default()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_invents_twins_fills_neither_log_nor_status_and_stops_no_check() {
        let mut twins = Twins::default();
        let now = Instant::now();
        let liar = Fingerprint([1; 32]);
        let lie = |host| Twin::Own {
            host: [10, 0, 0, host].into(),
            witness: Some(liar),
        };
        assert!(
            (1..10).contains(
                &(0..200)
                    .filter_map(|host| twins.note(now, lie(host)))
                    .count()
            )
        );
        assert_eq!(twins.warnings(&[]).len(), 1);
        assert!((1..10).contains(&(0..200).filter(|_| twins.should_check(now, 7)).count()));
        twins.distrusted(liar);
        assert!(twins.warnings(&[]).is_empty());
    }
}
