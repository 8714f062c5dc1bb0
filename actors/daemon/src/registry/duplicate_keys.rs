//! Tracks keys that were seen in use on two daemons, and produces warnings for the status and the
//! log.
//!
//! A warning persists after the second daemon leaves, since the copy of the key still exists. It is
//! cleared when the key is no longer trusted.

use std::collections::BTreeMap;
use std::time::Instant;

use flotilla_messages::Fingerprint;
use flotilla_runtime::rate_limit::PerSourceRateLimit;

use crate::status::DuplicateKey;

/// The maximum number of warnings in the status.
const MAX_SHOWN: usize = 10;

/// The evidence behind a warning, most urgent first. One report is stored per distinct value, so
/// the number of trusted keys bounds the number of reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    OwnKey,
    KeyOf(Fingerprint),
    ReportedBy(Fingerprint),
}

/// The duplicate keys that this daemon has detected.
#[derive(Debug, Default)]
pub struct DuplicateKeys {
    seen: BTreeMap<Evidence, DuplicateKey>,
    log_limit: PerSourceRateLimit<Evidence>,
    /// A datagram with our key makes us dial its sender. Anyone can replay our old datagrams, so
    /// dials are limited for each start of the daemon (`boot`) that a datagram names.
    dial_limit: PerSourceRateLimit<u64>,
}

impl DuplicateKeys {
    /// Records a duplicate key. Returns a line to log if the report is new and not rate-limited.
    pub fn note(&mut self, now: Instant, duplicate: DuplicateKey) -> Option<String> {
        let evidence = match duplicate {
            DuplicateKey::OfPeer { key, .. } => Evidence::KeyOf(key),
            DuplicateKey::Own { witness, .. } => {
                witness.map_or(Evidence::OwnKey, Evidence::ReportedBy)
            }
        };
        if self.seen.insert(evidence, duplicate) == Some(duplicate) {
            return None;
        }
        self.log_limit
            .pass(now, evidence)
            .map(|suppressed| warning(&duplicate) + &suppressed)
    }

    /// Returns whether to dial the sender of a datagram that carries this machine's key, and if so
    /// counts that dial against the rate limit. Only a handshake proves that the key is duplicated.
    pub fn try_claim_dial(&mut self, now: Instant, boot: u64) -> bool {
        !self.seen.contains_key(&Evidence::OwnKey) && self.dial_limit.pass(now, boot).is_some()
    }

    /// Forgets all reports about this key, and all reports made by it.
    pub fn distrusted(&mut self, key: Fingerprint) {
        self.seen.remove(&Evidence::KeyOf(key));
        self.seen.remove(&Evidence::ReportedBy(key));
    }

    /// Returns the warnings for the status: at most one about this machine's key, however many
    /// peers report it, followed by those about other keys.
    pub fn warnings(&self) -> Vec<String> {
        let (others, own): (Vec<_>, Vec<_>) = self
            .seen
            .values()
            .partition(|duplicate| matches!(duplicate, DuplicateKey::OfPeer { .. }));
        own.into_iter()
            .take(1)
            .chain(others)
            .map(warning)
            .take(MAX_SHOWN)
            .collect()
    }
}

fn warning(duplicate: &DuplicateKey) -> String {
    match duplicate {
        DuplicateKey::OfPeer {
            key,
            hosts: [one, other],
        } => format!(
            "key {0} was used in two places at once, {one} and {other}; run `peerd revoke {0}` here, and give \
             both machines new keys",
            key.short()
        ),
        DuplicateKey::Own { host, witness } => format!(
            "this machine's key was also used at {host}{}; revoke it on the other machines, then delete \
             data/identity.key here and pair again",
            witness
                .map(|key| format!(", according to {}", key.short()))
                .unwrap_or_default()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_invents_duplicates_fills_neither_log_nor_status_and_stops_no_check() {
        let mut duplicate_keys = DuplicateKeys::default();
        let now = Instant::now();
        let liar = Fingerprint([1; 32]);
        let lie = |host| DuplicateKey::Own {
            host: [10, 0, 0, host].into(),
            witness: Some(liar),
        };
        assert!(
            (1..10).contains(
                &(0..200)
                    .filter_map(|host| duplicate_keys.note(now, lie(host)))
                    .count()
            )
        );
        assert_eq!(duplicate_keys.warnings().len(), 1);
        let mut dials = 0;
        for _ in 0..200 {
            if duplicate_keys.try_claim_dial(now, 7) {
                dials += 1;
            }
        }
        assert!((1..10).contains(&dials));
        duplicate_keys.distrusted(liar);
        assert!(duplicate_keys.warnings().is_empty());
    }
}
