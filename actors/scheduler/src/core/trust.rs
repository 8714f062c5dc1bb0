//! What a run knows about the reliability of each peer, and which of its results are confirmed.
//!
//! docs/design/cross-checks.md explains the numbers, and what sampling cannot find.

use std::collections::BTreeMap;

use super::ballot::Class;
use super::table::Index;
use crate::aggregator::Attempt;
use crate::options::{AUTO_CONFIRMED, ConfirmFailures};

/// The number of passes, and of unexpected results, that are confirmed of each peer before sampling begins.
pub(super) const FIRST_CONFIRMED: usize = 3;
/// One in this many expected results is confirmed, which adds less than 2 % to a green run. Both intervals are prime, so that
/// the samples do not always hit the same variant.
const EXPECTED_INTERVAL: u64 = 59;
/// One in this many unexpected results is confirmed.
const UNEXPECTED_INTERVAL: u64 = 5;
/// A peer is discredited when this many of its results were overruled. Fewer are put down to flaky tests.
pub(super) const MAX_DIFFERENCES: u32 = 3;

/// Who may confirm a result, if this machine can run the test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Confirmer {
    /// This machine or a reliable peer. Otherwise the samples of a large pool would overload this machine.
    AnyReliable,
    /// Only this machine.
    ThisMachine,
}

/// The track record of one peer.
#[derive(Default)]
pub(super) struct TrackRecord {
    /// The numbers of its expected and of its other results that are being confirmed.
    open_expected: usize,
    open_others: usize,
    /// The number of its passes that were confirmed since it was last overruled.
    confirmed_passes: usize,
    /// The number of its unexpected results that were confirmed.
    confirmed_unexpected: usize,
    /// The number of its skips that were confirmed.
    confirmed_skips: usize,
    /// The numbers of its results that sampling has counted.
    seen_expected: u64,
    seen_unexpected: u64,
    /// The number of its results that were overruled.
    pub(super) differences: u32,
    /// Whether a test has failed there only, after it was denied something.
    pub(super) confines: bool,
    /// Whether results of it have counted because no other machine was there to confirm them.
    pub(super) was_alone: bool,
    /// The verdicts that rest on its word.
    pub(super) verdicts: Vec<(Index, Class)>,
}

impl TrackRecord {
    /// Returns the counter of its results of this class that are being confirmed.
    pub(super) fn open(&mut self, class: Class) -> &mut usize {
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

    /// Counts a result that was overruled. The next passes are confirmed, like the first ones.
    pub(super) fn count_difference(&mut self) {
        self.differences += 1;
        self.confirmed_passes = 0;
    }

    /// Whether the peer may confirm results in the place of this machine.
    pub(super) fn is_reliable(&self) -> bool {
        self.confirmed_passes >= FIRST_CONFIRMED && self.differences == 0
    }

    /// Whether the peer is known not to pass every test.
    pub(super) fn can_fail(&self) -> bool {
        self.confirmed_unexpected > 0
    }

    /// Whether a pass of the peer was confirmed since it was last overruled.
    pub(super) fn has_passed(&self) -> bool {
        self.confirmed_passes > 0
    }

    /// Whether the peer is known not to fail every test, and nothing speaks against it.
    pub(super) fn can_pass(&self) -> bool {
        self.has_passed() && self.differences == 0
    }

    pub(super) fn is_discredited(&self) -> bool {
        self.differences >= MAX_DIFFERENCES
    }

    /// Whether the peer gets no new tests until some of its results are confirmed. A machine that fails everything is fast,
    /// and would take the whole queue.
    pub(super) fn is_in_doubt(&self) -> bool {
        let confirmed = self.confirmed_unexpected + self.confirmed_skips;
        self.open_others >= FIRST_CONFIRMED && (confirmed < FIRST_CONFIRMED || !self.has_passed())
    }

    /// Whether all its unexpected results must be confirmed. True failures do not show that a machine can run tests, so it
    /// must have passed one, too.
    fn is_on_probation(&self) -> bool {
        self.confirmed_unexpected < FIRST_CONFIRMED || !self.can_pass()
    }
}

/// The track records of all peers, by name.
#[derive(Default)]
pub(super) struct Trust {
    pub(super) policy: ConfirmFailures,
    /// The number of unexpected results, of all peers, that were confirmed.
    pub(super) confirmed_unexpected: u32,
    /// Whether any test was quick enough to be confirmed without prolonging the run.
    pub(super) has_quick_tests: bool,
    peers: BTreeMap<String, TrackRecord>,
}

impl Trust {
    pub(super) fn new(policy: ConfirmFailures) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    pub(super) fn get(&self, peer: &str) -> Option<&TrackRecord> {
        self.peers.get(peer)
    }

    pub(super) fn of(&mut self, peer: &str) -> &mut TrackRecord {
        self.peers.entry(peer.to_owned()).or_default()
    }

    /// Whether `auditor` may reproduce the verdicts of `peer`. Those of a discredited peer must not go to a newcomer, which may
    /// fail everything too.
    pub(super) fn may_audit(&self, auditor: &str, peer: &str) -> bool {
        let is_discredited = self.get(peer).is_some_and(TrackRecord::is_discredited);
        let has_passed = self.get(auditor).is_some_and(TrackRecord::has_passed);
        auditor != peer && (has_passed || !is_discredited)
    }

    /// Returns the peers that [were alone](TrackRecord::was_alone).
    pub(super) fn once_alone(&self) -> Vec<String> {
        let peers = self.peers.iter().filter(|(_, record)| record.was_alone);
        peers.map(|(peer, _)| peer.clone()).collect()
    }

    /// Decides whether an expected result is confirmed. Call it once for each. One that `is_costly` is not taken as a sample.
    pub(super) fn sample_expected(
        &mut self,
        peer: &str,
        result: &Attempt,
        is_costly: bool,
    ) -> Option<Confirmer> {
        // Otherwise a peer that got only the longest tests would double the time of the run. If all tests are long, that is the
        // only way to check it.
        let is_spared = is_costly && self.has_quick_tests;
        let record = self.of(peer);
        let taken = record.confirmed_passes + record.open_expected;
        if result.is_pass() && taken < FIRST_CONFIRMED && !is_spared {
            return Some(Confirmer::AnyReliable);
        }
        record.seen_expected += 1;
        let is_sample = record.seen_expected.is_multiple_of(EXPECTED_INTERVAL);
        (is_sample && !is_costly).then_some(Confirmer::AnyReliable)
    }

    /// Decides whether an unexpected result is confirmed. Call it once for each.
    ///
    /// Peers that go bad together would confirm each other's failures, so this machine takes the samples unless it `is_behind`.
    pub(super) fn sample_unexpected(&mut self, peer: &str, is_behind: bool) -> Option<Confirmer> {
        let confirms_all =
            self.policy == ConfirmFailures::All || self.confirmed_unexpected < AUTO_CONFIRMED;
        let record = self.of(peer);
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
