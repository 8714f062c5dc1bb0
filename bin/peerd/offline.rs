//! Reads and changes the trust on disk while no daemon runs.

use std::collections::BTreeMap;
use std::time::Instant;

use ed25519_dalek::VerifyingKey;
use flotilla_daemon::registry::{Viewpoint, view};
use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::PeerView;
use flotilla_messages::wire::SUPPORTED_VERSIONS;
use flotilla_net::trust::identity::{Home, Lock};
use flotilla_net::trust::{Effect, Input, Ledger, Policy, consequences};
use flotilla_os::unix_seconds;

use crate::peerd::changed::Changed;
use crate::peerd::error::CommandError;

/// The trust of a home directory, which is locked meanwhile.
pub struct Offline {
    ledger: Ledger,
    now: u64,
    _lock: Lock,
}

impl Offline {
    /// Locks and reads the home. Warns on standard error of files that are ignored.
    pub fn open(home: &Home, policy: Policy) -> Result<Self, CommandError> {
        let lock = home.lock()?;
        if let Some(pid) = home.running(&lock)? {
            return Err(CommandError::Running(pid));
        }
        let now = unix_seconds();
        // Only the daemon makes changes that are due by time: a command that only reads changes nothing.
        let (ledger, warnings) = Ledger::open(home, policy, now)?;
        for warning in warnings {
            notice!("peerd: warning: {warning}");
        }
        Ok(Self {
            ledger,
            now,
            _lock: lock,
        })
    }

    /// All known keys, as peers.
    pub fn peers(&self) -> Vec<PeerView> {
        let own = self.ledger.identity().fingerprint();
        let here = Viewpoint {
            now: Instant::now(),
            versions: SUPPORTED_VERSIONS,
            own,
            others: None,
        };
        let standings = self.ledger.core().standings(self.now);
        let peers = standings.iter().map(|standing| {
            let mut peer = view(standing.key, None, Some(standing), here);
            if standing.trust.is_ok() {
                peer.obstacle = Some("peerd is not running here".to_owned());
                peer.remedy = Some("run `peerd start`".to_owned());
            }
            peer
        });
        peers.collect()
    }

    /// The fingerprints of all known keys.
    pub fn known(&self) -> impl Iterator<Item = Fingerprint> {
        self.ledger
            .core()
            .standings(self.now)
            .into_iter()
            .map(|standing| standing.key)
    }

    /// The key of this fingerprint, if it is known.
    pub fn key(&self, name: &Fingerprint) -> Option<VerifyingKey> {
        self.ledger.key(name)
    }

    /// Handles a command about this key, and saves the consequences.
    pub fn change(&mut self, key: Fingerprint, input: Input) -> Result<Changed, CommandError> {
        let handled = self.ledger.handle(self.now, input);
        if let Some(error) = handled.unsaved {
            return Err(error.into());
        }
        for effect in &handled.effects {
            if let Effect::Refused(refusal) = effect {
                return Err(refusal.clone().into());
            }
        }
        let follows = consequences(&handled.effects, &key);
        // Only a daemon hears names.
        Ok(Changed {
            changed: handled.changed,
            key,
            follows,
            names: BTreeMap::new(),
        })
    }
}
