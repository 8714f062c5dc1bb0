//! Tracks the reliability of each peer, and selects which of its results to confirm.
//!
//! docs/design/cross-checks.md describes the policy, and what sampling cannot detect.

use std::collections::BTreeMap;

use super::ballot::Class;
use super::table::Index;
use crate::aggregator::Attempt;
use crate::options::{AUTO_CONFIRMED, ConfirmResults};

/// How many of each peer's passes, and how many of its unexpected results, are confirmed before
/// sampling starts.
pub(super) const FIRST_CONFIRMED: usize = 3;
/// One in this many expected results is confirmed, which adds less than 2 % to a green run. Both
/// intervals are prime, so that the samples do not always hit the same variant.
const EXPECTED_INTERVAL: u64 = 59;
/// One in this many unexpected results is confirmed.
const UNEXPECTED_INTERVAL: u64 = 5;
/// A peer is discredited once this many of its results have been overruled. Fewer are attributed to
/// flaky tests.
pub(super) const MAX_OVERRULED: u32 = 3;

/// Who may confirm a result, if this machine can run the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Confirmer {
    /// This machine or a reliable peer. Otherwise the samples of a large pool would overload this
    /// machine.
    AnyReliable,
    /// Only this machine.
    ThisMachine,
}

/// The track record of one peer.
#[derive(Default)]
pub(super) struct TrackRecord {
    /// How many of its expected results and other results are currently being confirmed.
    open_expected: usize,
    open_others: usize,
    /// The number of its passes that were confirmed since it was last overruled.
    confirmed_passes: usize,
    /// The number of its unexpected results that were confirmed.
    confirmed_unexpected: usize,
    /// The number of its skips that were confirmed.
    confirmed_skips: usize,
    /// How many of its results have been considered for sampling.
    seen_expected: u64,
    seen_unexpected: u64,
    /// The number of its results that were overruled.
    pub(super) times_overruled: u32,
    /// Whether a test has failed only on this peer, with a permission error typical of confinement.
    pub(super) confines: bool,
    /// Whether any of its results were accepted unconfirmed because no other machine was available.
    pub(super) was_alone: bool,
    /// The verdicts that depend on this peer's results.
    pub(super) verdicts: Vec<(Index, Class)>,
}

impl TrackRecord {
    /// Returns the counter of pending confirmations for this class.
    pub(super) fn open_count_mut(&mut self, class: Class) -> &mut usize {
        match class {
            Class::Expected => &mut self.open_expected,
            Class::Skipped | Class::Unexpected => &mut self.open_others,
        }
    }

    /// Counts a result that another machine has confirmed.
    pub(super) fn count_confirmed(&mut self, result: &Attempt) {
        match Class::of(result) {
            Class::Expected => self.confirmed_passes += usize::from(result.is_pass()),
            Class::Skipped => self.confirmed_skips += 1,
            Class::Unexpected => self.confirmed_unexpected += 1,
        }
    }

    /// Counts an overruled result. This resets the confirmed passes, so the next few are confirmed
    /// again.
    pub(super) fn count_overruled(&mut self) {
        self.times_overruled += 1;
        self.confirmed_passes = 0;
    }

    /// Whether the peer may confirm results in place of this machine.
    pub(super) fn is_reliable(&self) -> bool {
        self.confirmed_passes >= FIRST_CONFIRMED && self.times_overruled == 0
    }

    /// Whether the peer is known to report real failures.
    pub(super) fn has_confirmed_failure(&self) -> bool {
        self.confirmed_unexpected > 0
    }

    /// Whether a pass of the peer was confirmed since it was last overruled.
    pub(super) fn has_confirmed_pass(&self) -> bool {
        self.confirmed_passes > 0
    }

    /// Whether the peer has a confirmed pass and has never been overruled.
    pub(super) fn has_clean_record(&self) -> bool {
        self.has_confirmed_pass() && self.times_overruled == 0
    }

    pub(super) fn is_discredited(&self) -> bool {
        self.times_overruled >= MAX_OVERRULED
    }

    /// Whether the peer receives no new tests until some of its results are confirmed. A machine
    /// that fails everything is fast, and would otherwise consume the whole queue.
    pub(super) fn is_throttled(&self) -> bool {
        let confirmed = self.confirmed_unexpected + self.confirmed_skips;
        self.open_others >= FIRST_CONFIRMED
            && (confirmed < FIRST_CONFIRMED || !self.has_confirmed_pass())
    }

    /// Whether all of its unexpected results must be confirmed. Genuine failures do not prove that
    /// a machine can run tests, so it also needs a confirmed pass.
    fn is_on_probation(&self) -> bool {
        self.confirmed_unexpected < FIRST_CONFIRMED || !self.has_clean_record()
    }
}

/// The track records of all peers, by name.
#[derive(Default)]
pub(super) struct Trust {
    pub(super) policy: ConfirmResults,
    /// The number of confirmed unexpected results across all peers.
    pub(super) confirmed_unexpected: u32,
    /// Whether any test was quick enough to be confirmed without prolonging the run.
    pub(super) has_quick_tests: bool,
    peers: BTreeMap<String, TrackRecord>,
}

impl Trust {
    pub(super) fn new(policy: ConfirmResults) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    pub(super) fn get(&self, peer: &str) -> Option<&TrackRecord> {
        self.peers.get(peer)
    }

    pub(super) fn record_mut(&mut self, peer: &str) -> &mut TrackRecord {
        self.peers.entry(peer.to_owned()).or_default()
    }

    pub(super) fn is_discredited(&self, peer: &str) -> bool {
        self.get(peer).is_some_and(TrackRecord::is_discredited)
    }

    /// Whether `auditor` may audit the verdicts of `peer`. A discredited peer must not be audited
    /// by an unproven one, which might also fail everything.
    pub(super) fn may_audit(&self, auditor: &str, peer: &str) -> bool {
        let has_confirmed_pass = self
            .get(auditor)
            .is_some_and(TrackRecord::has_confirmed_pass);
        auditor != peer && (has_confirmed_pass || !self.is_discredited(peer))
    }

    /// Returns the peers that [were alone](TrackRecord::was_alone).
    pub(super) fn peers_once_alone(&self) -> Vec<String> {
        let peers = self.peers.iter().filter(|(_, record)| record.was_alone);
        peers.map(|(peer, _)| peer.clone()).collect()
    }

    /// Decides whether to confirm an expected result. Call this exactly once per result. A result
    /// that `is_costly` is not sampled.
    pub(super) fn sample_expected(
        &mut self,
        peer: &str,
        result: &Attempt,
        is_costly: bool,
    ) -> Option<Confirmer> {
        // Don't confirm costly tests, or a peer that received only the longest tests would double
        // the run time. If all tests are long, though, they are the only way to check the peer.
        let is_spared = is_costly && self.has_quick_tests;
        let record = self.record_mut(peer);
        let taken = record.confirmed_passes + record.open_expected;
        if result.is_pass() && taken < FIRST_CONFIRMED && !is_spared {
            return Some(Confirmer::AnyReliable);
        }
        record.seen_expected += 1;
        let is_sample = record.seen_expected.is_multiple_of(EXPECTED_INTERVAL);
        (is_sample && !is_costly).then_some(Confirmer::AnyReliable)
    }

    /// Decides whether to confirm an unexpected result. Call this exactly once per result.
    ///
    /// Peers that break together would confirm each other's failures, so this machine confirms the
    /// samples unless it `is_behind`.
    pub(super) fn sample_unexpected(&mut self, peer: &str, is_behind: bool) -> Option<Confirmer> {
        let confirms_all =
            self.policy == ConfirmResults::All || self.confirmed_unexpected < AUTO_CONFIRMED;
        let record = self.record_mut(peer);
        if confirms_all || record.is_on_probation() {
            return Some(Confirmer::ThisMachine);
        }
        record.seen_unexpected += 1;
        if !record.seen_unexpected.is_multiple_of(UNEXPECTED_INTERVAL) {
            None
        } else if is_behind {
            Some(Confirmer::AnyReliable)
        } else {
            Some(Confirmer::ThisMachine)
        }
    }
}
