//! Confirmation of results: this machine checks unexpected and skipped results of peers, and a peer whose results differ too often
//! gets no more tests.

use flotilla_execution::executor::LeaseResult;
use flotilla_messages::confinement::PEERS_CONFINE;
use flotilla_messages::{EventKind, PeerNews, PeerPart, Place, Times};

use super::SchedulerCore;
use crate::aggregator::Attempt;
use crate::scheduler::confirmations::Held;
use crate::scheduler::effect::Effect;
use crate::scheduler::explanations::taken_back;
use crate::scheduler::leases::Leased;
use crate::scheduler::table::Index;

impl SchedulerCore {
    /// Handles the result of a test that an executor has run.
    pub(super) fn result(
        &mut self,
        leased: &Leased,
        ending: LeaseResult,
        times: Times,
        effects: &mut Vec<Effect>,
    ) {
        let index = leased.index;
        let place = self.executors.place(leased.executor);
        let attempt = Attempt {
            ending,
            place,
            number: leased.attempt,
            times,
        };
        if let Some(held) = self.confirmations.take(index) {
            if attempt.ending.changed().is_some() || held.attempt.ending.changed().is_some() {
                // They ran different things, which says nothing about the peer. The scanned content counts.
                self.confirmations.give_up(&held.peer);
                self.update_doubt(&held.peer);
                let peers_counts = attempt.ran_with_changes() && !held.attempt.ran_with_changes();
                return self.count_attempt(
                    index,
                    if peers_counts { held.attempt } else { attempt },
                    None,
                    effects,
                );
            }
            let both_skipped = attempt.is_skipped() && held.attempt.is_skipped();
            let differs = attempt.as_expected() && !both_skipped;
            let refuted = differs.then(|| Box::new(held.attempt));
            self.count_attempt(index, attempt, refuted, effects);
            match held.denial {
                Some(error) if differs => self.excuse(&held.peer, error, effects),
                _ => self.confirmation_ended(held.peer, differs, effects),
            }
            return;
        }
        // The peer may lack what the test needs, and this machine may have it.
        let in_question = !attempt.as_expected() || attempt.is_skipped();
        let denial = (in_question && attempt.place != Place::Local)
            .then(|| attempt.denial())
            .flatten();
        match &attempt.place {
            Place::Peer(peer)
                if in_question
                    && !self.reruns.has(index)
                    && self.may_confirm(peer, denial.is_some()) =>
            {
                let peer = peer.clone();
                self.hold(
                    leased,
                    Held {
                        attempt,
                        peer,
                        denial,
                        here: None,
                    },
                );
            }
            _ => self.count_attempt(index, attempt, None, effects),
        }
    }

    fn may_confirm(&self, peer: &str, denied: bool) -> bool {
        self.confirmations.wants(peer, denied)
            && !self.ending.has_begun()
            && self.executors.has_local()
    }

    /// Holds a peer's unexpected result until this machine has run the test, too.
    fn hold(&mut self, leased: &Leased, mut held: Held) {
        let index = leased.index;
        for lease in self.leases.other_copies(index) {
            let is_local = self
                .leases
                .get(lease)
                .is_some_and(|other| self.executors.place(other.executor) == Place::Local);
            if is_local && held.here.is_none() {
                held.here = Some(lease);
            } else {
                self.withdraw(lease);
            }
        }
        self.leases.count_attempt(index, leased.attempt);
        let peer = held.peer.clone();
        self.confirmations.hold(index, held);
        self.update_doubt(&peer);
    }

    /// Lets a result that cannot be confirmed count as it is. Does nothing if no result of this test is held.
    pub(super) fn release(&mut self, index: Index, effects: &mut Vec<Effect>) {
        let Some(Held {
            attempt,
            peer,
            here,
            ..
        }) = self.confirmations.take(index)
        else {
            return;
        };
        self.confirmations.give_up(&peer);
        self.update_doubt(&peer);
        if let Some(lease) = here {
            self.withdraw(lease);
        }
        self.count_attempt(index, attempt, None, effects);
    }

    /// Lets all results that wait for a lease count as they are, if no executor of this machine is left to confirm
    /// them.
    pub(super) fn release_unconfirmable(&mut self, effects: &mut Vec<Effect>) {
        if self.executors.has_local() {
            return;
        }
        for index in self.confirmations.take_unleased() {
            self.release(index, effects);
        }
    }

    /// Lets all results that are being confirmed count as they are, because the run stops.
    pub(super) fn release_all(&mut self, effects: &mut Vec<Effect>) {
        self.confirmations.take_unleased();
        while let Some(index) = self.confirmations.first() {
            self.release(index, effects);
        }
    }

    /// Handles the outcome of a confirmation. `differs`: the peer's unexpected result was as expected here.
    fn confirmation_ended(&mut self, peer: String, differs: bool, effects: &mut Vec<Effect>) {
        self.confirmations.record(&peer, differs);
        self.update_doubt(&peer);
        if differs {
            if let Some(differences) = self.confirmations.too_many_differences(&peer) {
                let why = format!(
                    "{differences} tests that failed or were skipped there did neither here"
                );
                self.quarantine(peer, &why, effects);
            }
            return;
        }
        // This may have been the last confirmation that the policy requires. If so, the results that wait count as they
        // are.
        for index in self.confirmations.take_unleased() {
            let held = self.confirmations.get(index);
            if held.is_some_and(|held| self.may_confirm(&held.peer, held.denial.is_some())) {
                self.confirmations.wait(index);
            } else {
                self.release(index, effects);
            }
        }
    }

    /// Handles a test that failed only on a peer, with an error that confinement causes. The peer stays in the run.
    fn excuse(&mut self, peer: &str, error: &str, effects: &mut Vec<Effect>) {
        if self.confirmations.excuse(peer) {
            effects.push(Effect::notice(format!(
                "a test got {error} on {peer} only: {PEERS_CONFINE}"
            )));
        }
        self.update_doubt(peer);
    }

    fn update_doubt(&mut self, peer: &str) {
        self.executors
            .set_in_doubt(peer, self.confirmations.is_in_doubt(peer));
    }

    /// Excludes a peer from further tests in this run, and gives the tests that it has to others.
    pub(super) fn quarantine(&mut self, peer: String, why: &str, effects: &mut Vec<Effect>) {
        if !self.executors.quarantine(&peer) {
            return;
        }
        effects.push(Effect::notice(format!("{peer} gets no more tests: {why}")));
        let part = PeerPart::Out {
            reason: why.to_owned(),
        };
        effects.push(Effect::event(EventKind::Peer(PeerNews {
            peer: peer.clone(),
            part,
        })));
        for executor in self.executors.of_peer(&peer) {
            effects.push(Effect::StopExecutor {
                executor,
                kill: true,
            });
            let (_, had) = self.remove(executor);
            for (leased, alone) in had.into_iter().rev() {
                if self.reruns.has(leased.index) {
                    self.end_reruns_of(leased.index, effects);
                } else if alone && !self.ending.has_begun() {
                    let why = taken_back(Place::Peer(peer.clone()), "it gets no more tests");
                    self.explanations.set_reason(leased.index, why);
                    self.put_back(&leased);
                }
            }
        }
        self.last_lost = Some(format!("{peer} gets no more tests: {why}"));
    }
}
