//! Re-checks the results of a peer that has been overruled too often.
//!
//! Results that are still held are dropped, and their tests are run again. Verdicts cannot be
//! retracted, since they are already on the screen and in logs, so they are *audited* instead: each
//! of these tests is run on another machine. If that reproduces the verdict, it stands. If any
//! verdict cannot be reproduced, or the run stops before its audit, the whole run is invalid.
//!
//! A peer that was the only machine for a while is partially audited once a second machine joins.

use flotilla_messages::{EventKind, Place, StopReason};

use super::SchedulerCore;
use super::assign::taken_back;
use super::ballot::Class;
use super::confirm::{Confirmation, MAX_PROLONGATION, Purpose};
use super::effect::Effect;
use super::executors::Executor;
use super::table::Index;
use super::trust::{FIRST_CONFIRMED, MAX_OVERRULED};
use crate::aggregator::{AggregatorMsg, Attempt};

/// A verdict is considered wrong if this many attempts fail to reproduce it. A few would not be
/// enough, because an audit can cover thousands of tests and some of them are flaky.
const MAX_ATTEMPTS: usize = 12;

impl SchedulerCore {
    /// Records which peer a verdict depends on, in case it has to be audited later.
    pub(super) fn note_verdict(&mut self, index: Index, attempt: &Attempt) {
        self.trust.has_quick_tests |= attempt.duration() <= MAX_PROLONGATION;
        self.attribute_to(&attempt.place, index, Class::of(attempt));
    }

    /// Records that a verdict depends on `place`. If that is a discredited peer, the verdict is
    /// attributed to the machine that confirmed it, or audited if there is none.
    fn attribute_to(&mut self, place: &Place, index: Index, class: Class) {
        let Place::Peer(peer) = place else {
            return;
        };
        let record = self.trust.record_mut(peer);
        if !record.is_discredited() {
            record.verdicts.push((index, class));
        } else if let Some(witness) = self.confirmations.witnesses.remove(&index) {
            self.attribute_to(&witness, index, class);
        } else {
            self.open_audit(peer, index, class);
        }
    }

    fn open_audit(&mut self, peer: &str, index: Index, class: Class) {
        // A verdict can depend on two peers. Keep its audit, but apply the stricter rules for a
        // discredited peer.
        if let Some(open) = self.confirmations.open.get_mut(&index) {
            if self.trust.is_discredited(peer) {
                peer.clone_into(&mut open.peer);
            }
            return;
        }
        let audit = Confirmation::new(Purpose::Audit, peer.to_owned(), class, MAX_ATTEMPTS);
        self.confirmations.open.insert(index, audit);
        self.queue_confirmation(index);
    }

    /// Audits the results that went unconfirmed because their peer was the only machine, if another
    /// machine has since joined.
    pub(super) fn audit_unchecked_peers(&mut self) {
        for peer in self.trust.peers_once_alone() {
            let place = Place::Peer(peer.clone());
            let is_other = |executor: &Executor| executor.place != place && executor.credit > 0;
            if !self.executors.working().any(is_other) {
                continue;
            }
            // Audit the first few passes of a peer that has left. If it is still connected, its
            // next passes are confirmed instead.
            let has_left = self.executors.belonging_to(&peer).is_empty();
            let mut passes_to_audit = if has_left { FIRST_CONFIRMED } else { 0 };
            let record = self.trust.record_mut(&peer);
            record.was_alone = false;
            for (index, class) in std::mem::take(&mut record.verdicts) {
                let is_due =
                    class == Class::Unexpected || (class == Class::Expected && passes_to_audit > 0);
                if is_due && !self.confirmations.witnesses.contains_key(&index) {
                    passes_to_audit -= usize::from(class == Class::Expected);
                    self.open_audit(&peer, index, class);
                } else {
                    self.attribute_to(&place, index, class);
                }
            }
        }
    }

    /// Records that a peer's result was overruled, and quarantines the peer if that has happened
    /// too often.
    pub(super) fn overrule(&mut self, peer: &str, effects: &mut Vec<Effect>) {
        let record = self.trust.record_mut(peer);
        record.count_overruled();
        if record.times_overruled != MAX_OVERRULED {
            self.update_throttling(peer);
            return;
        }
        let verdicts = std::mem::take(&mut record.verdicts);
        let why = format!("{MAX_OVERRULED} of its results differed from those of other machines");
        self.quarantine(peer, &why, effects);
        self.drop_held_results(peer, effects);
        if !verdicts.is_empty() {
            effects.push(Effect::notice(format!(
                "rechecking results from {peer} on other machines ({} in total)",
                verdicts.len()
            )));
        }
        let place = Place::Peer(peer.to_owned());
        for (index, class) in verdicts {
            self.attribute_to(&place, index, class);
        }
    }

    /// Drops a peer's held results. Tests that have no other result are run again.
    fn drop_held_results(&mut self, peer: &str, effects: &mut Vec<Effect>) {
        let place = Place::Peer(peer.to_owned());
        let mut emptied = Vec::new();
        for (&index, confirmation) in &mut self.confirmations.open {
            let results = &mut confirmation.ballot.results;
            results.retain(|result| result.place != place);
            if results.is_empty() && confirmation.purpose != Purpose::Audit {
                emptied.push((index, confirmation.lease.take()));
            }
        }
        for (index, lease) in emptied {
            self.close_confirmation(index);
            // A pending confirmation lease continues as an ordinary lease.
            let leased = lease.and_then(|lease| self.leases.get(lease));
            let runs_on = leased.map(|leased| self.executors.place(leased.executor));
            if runs_on.is_none() {
                self.put_back(index, taken_back(place.clone(), "its results are wrong"));
            }
            let test = self.table.id(index);
            effects.push(Effect::Tell(AggregatorMsg::Left { test, runs_on }));
        }
        self.confirmations.drop_closed();
    }

    /// Re-evaluates an audit after a new result.
    pub(super) fn continue_audit(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(audit) = self.confirmations.open.get(&index) else {
            return;
        };
        let (ballot, class) = (&audit.ballot, audit.class);
        let audited = Place::Peer(audit.peer.clone());
        // A single auditing peer may itself be wrong, so its results alone only fail the audit once
        // no other machine is available.
        let first = ballot.results.first().map(|result| &result.place);
        let is_independent =
            |result: &Attempt| result.place == Place::Local || Some(&result.place) != first;
        if let Some(place) = reproduced_on(audit).cloned() {
            self.close_confirmation(index);
            self.attribute_to(&place, index, class);
        } else if let Some(place) = self.seconded_by(index, audit).cloned() {
            // The verdict now depends on both peers, and is audited again if either is discredited.
            self.close_confirmation(index);
            self.attribute_to(&place, index, class);
            self.attribute_to(&audited, index, class);
        } else if ballot.results.len() >= MAX_ATTEMPTS && ballot.results.iter().any(is_independent)
        {
            self.fail_audit(index, effects);
        } else {
            self.queue_confirmation(index);
        }
    }

    /// Returns the only peer that can audit a verdict, if it agrees with the audited peer. That is
    /// enough unless the audited peer is discredited.
    fn seconded_by<'a>(&self, index: Index, audit: &'a Confirmation) -> Option<&'a Place> {
        let place = *audit.ballot.places(audit.class).last()?;
        let is_contradicted = audit.ballot.common_class().is_none();
        if is_contradicted || self.trust.is_discredited(&audit.peer) {
            return None;
        }
        let is_other_auditor = |(id, executor): (_, &Executor)| match &executor.place {
            Place::Peer(peer) if executor.place != *place => {
                self.can_run(id, executor, index) && self.trust.may_audit(peer, &audit.peer)
            }
            _ => false,
        };
        let is_only_auditor = !self.executors.iter().any(is_other_auditor);
        is_only_auditor.then_some(place)
    }

    /// Handles a verdict that could not be reproduced. If the peer has not been discredited yet,
    /// the test may just be flaky, so this only counts as one overruled result.
    pub(super) fn fail_audit(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(audit) = self.confirmations.open.get(&index) else {
            return;
        };
        if self.trust.is_discredited(&audit.peer) {
            self.confirmations.has_failed_audit = true;
        } else if let Some(Confirmation {
            peer,
            class,
            ballot,
            ..
        }) = self.close_confirmation(index)
        {
            self.trust.record_mut(&peer).verdicts.push((index, class));
            let differs = |result: &Attempt| Class::of(result) != class;
            if ballot.results.iter().any(differs) {
                self.overrule(&peer, effects);
            }
        }
    }

    /// Declares the run invalid if it ends with verdicts that no audit has reproduced.
    pub(super) fn report_open_audits(&self, effects: &mut Vec<Effect>) {
        let open = self.confirmations.open.values();
        let audits = open.filter(|open| open.purpose == Purpose::Audit);
        let Some(most_attempted) = audits
            .clone()
            .max_by_key(|audit| audit.ballot.results.len())
        else {
            return;
        };
        let peer = &most_attempted.peer;
        let mut results = most_attempted.ballot.results.iter();
        let differing = results.rfind(|result| Class::of(result) != most_attempted.class);
        let evidence = if let Some(result) = differing
            && let Some(case) = result.ending.case()
        {
            format!("{} has a different result on {}", case.name, result.place)
        } else {
            format!("{} could not be checked", audits.count())
        };
        let cause = format!(
            "{peer} disagrees with other machines, and some of its results were already accepted: {evidence}; run again without {peer}"
        );
        effects.push(Effect::notice(cause.clone()));
        effects.push(Effect::Tell(AggregatorMsg::Broken(cause)));
        effects.push(Effect::event(EventKind::Stopping(StopReason::WrongResults)));
    }
}

/// Returns a machine that has reproduced the verdict of an audit convincingly.
///
/// A peer that broke after earning trust would reproduce every false failure. A failure therefore
/// needs a second peer, unless the first has also passed the test, which shows that the test is
/// flaky.
fn reproduced_on(audit: &Confirmation) -> Option<&Place> {
    let agreeing = audit.ballot.places(audit.class);
    let place = *agreeing.last()?;
    let is_convincing = audit.class == Class::Expected
        || *place == Place::Local
        || agreeing.len() > 1
        || audit.ballot.has(place, Class::Expected);
    is_convincing.then_some(place)
}
