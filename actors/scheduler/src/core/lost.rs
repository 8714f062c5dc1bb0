//! Handles lost and quarantined executors, and reassigns their tests.
//!
//! A test that loses its executor twice is a *suspect*: it may be what kills them. It then runs on
//! this machine, as it would without peers. If it cannot, it gets one more attempt with a peer to
//! itself, so that a test that only ran beside the culprit can pass.
//!
//! **An idle local slot doesn't wait for a silent peer.** If a local slot is idle, the run drops a
//! peer after three seconds of silence, provided that this machine can run the peer's tests or the
//! peer has none left. The peer can rejoin. In all other cases, and for workers, the timeout is ten
//! seconds.
//!
//! - While all local slots are busy, a silent peer that holds a grouped test blocks that group for
//!   ten seconds. If the group is the run's critical path, this exceeds the overhead limit in
//!   docs/design/cross-checks.md.
//! - TCP's retransmissions can turn a two-second outage into three seconds of silence, so the peer
//!   may be dropped and a long test restarted.
//!
//! A test that is passed on among peers that have all gone down is only charged with one loss,
//! because none of them reports its start. That also spares a test that takes a peer down before
//! that report, which takes about 60 ms.

use std::time::Instant;

use flotilla_messages::{EventKind, ExecutionPlace, PeerRole, PeerRoleChange};
use flotilla_pool::executor::ExecutorId;

use super::SchedulerCore;
use super::effect::Effect;
use super::executors::ExecutorState;
use super::leases::ActiveLease;
use super::requeue::AttemptHistory;
use super::table::ConcurrencyConstraint;
use crate::aggregator::AggregatorMsg;

/// The number of lost executors that makes a test a suspect.
const SUSPECT_AFTER: usize = 2;

/// How an executor left the run.
#[derive(Clone, Copy, Debug)]
pub(super) enum ExecutorLoss<'a> {
    /// Gracefully, after its last test.
    Drained,
    /// In any other way. Contains the reason, for display.
    Other(&'a str),
}

impl AttemptHistory {
    /// Whether the test may be killing its executors.
    pub(super) fn is_suspect(&self) -> bool {
        self.losses.len() >= SUSPECT_AFTER
    }

    /// Whether the test has lost an executor since that time.
    fn has_loss_after(&self, time: Instant) -> bool {
        self.losses.last().is_some_and(|&lost_at| lost_at > time)
    }
}

impl SchedulerCore {
    /// Removes an executor, and queues its tests again. Returns it with its live leases, oldest
    /// first.
    fn remove_executor(
        &mut self,
        executor: ExecutorId,
        effects: &mut Vec<Effect>,
    ) -> Option<(ExecutorState, Vec<ActiveLease>)> {
        self.outbox.forget(executor);
        self.abandon_warm_engines(executor, effects);
        let gone = self.executors.remove(executor)?;
        if gone.is_local() {
            self.early_checks.clear();
        }
        let lost_leases = self.leases.remove_all_of(executor);
        for leased in &lost_leases {
            if leased.started.is_some() {
                effects.push(Effect::Tell(AggregatorMsg::Left(
                    self.table.id(leased.index),
                )));
            }
            self.leases.count_attempt(leased.index, leased.attempt);
            self.requeued.put_back(leased.index);
            self.resolve_early_check(leased.index, effects);
        }
        Some((gone, lost_leases))
    }

    /// Excludes a peer from the rest of the run, and reassigns its tests.
    pub(super) fn quarantine(&mut self, peer: &str, why: &str, effects: &mut Vec<Effect>) {
        if !self.executors.quarantine(peer) {
            return;
        }
        let notice = format!("{peer} is excluded from the run: {why}");
        log::debug!("{notice}");
        effects.push(Effect::notice(notice.clone()));
        let role = PeerRole::Out {
            reason: why.to_owned(),
        };
        effects.push(Effect::event(EventKind::Peer(PeerRoleChange {
            peer: peer.to_owned(),
            role,
        })));
        for executor in self.executors.belonging_to(peer) {
            effects.push(Effect::StopExecutor {
                executor,
                kill: true,
            });
            self.remove_executor(executor, effects);
        }
        self.last_loss_reason = Some(notice);
    }

    /// Reclaims the newest tests that the executor has not started, up to `max`.
    pub(super) fn take_back(&mut self, executor: ExecutorId, max: usize) {
        if max == 0 {
            return;
        }
        let mut unstarted = Vec::new();
        for (lease, leased) in self.leases.held_by(executor) {
            if leased.is_unstarted() {
                unstarted.push((lease, leased.index));
            }
        }
        for (lease, index) in unstarted.split_off(unstarted.len().saturating_sub(max)) {
            self.withdraw(lease);
            self.requeued.put_back(index);
        }
    }

    /// Gives up on suspected peers that an idle local slot would otherwise wait for. While this machine
    /// is busy, they have time to recover.
    pub(super) fn drop_silent_peers(&self, effects: &mut Vec<Effect>) {
        let Some(here) = self.executors.local().filter(|here| here.has_free_slot()) else {
            return;
        };
        for (id, executor) in self.executors.iter() {
            if executor.suspected && self.can_take_over(here, id) {
                effects.push(Effect::DropIfSilent(id));
            }
        }
    }

    /// Whether this machine could run all of a peer's tests, and start one of them now.
    fn can_take_over(&self, here: &ExecutorState, peer: ExecutorId) -> bool {
        let mut constraints = Vec::new();
        for (_, leased) in self.leases.held_by(peer).filter(|(_, leased)| leased.live) {
            // The peer's lease is what blocks the test's group.
            constraints.push(ConcurrencyConstraint {
                group: None,
                ..self.table.constraint(leased.index)
            });
        }
        // Even without tests, a peer can hold up repeats, a group, or the end of a warm run.
        constraints.is_empty()
            || (constraints.iter().all(|constraint| here.fits(*constraint))
                && constraints
                    .iter()
                    .any(|constraint| here.may_have(*constraint, &self.leases)))
    }

    /// Removes a lost executor, and reassigns its tests.
    pub(super) fn on_lost(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        loss: ExecutorLoss<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let reason = match loss {
            ExecutorLoss::Drained => "it has drained",
            ExecutorLoss::Other(reason) => reason,
        };
        log::debug!("{executor:?} is lost: {reason}");
        let Some((gone, lost_leases)) = self.remove_executor(executor, effects) else {
            return;
        };
        self.absences.begin(now);
        self.last_loss_reason = Some(reason.to_owned());
        let ExecutionPlace::Peer(peer) = &gone.place else {
            return;
        };
        if self.stop_state.has_begun() {
            return;
        }
        let mut moved = lost_leases.len();
        for leased in running(&gone, &lost_leases) {
            let Some(attempt_history) = self.requeued.attempt_history_mut(leased.index) else {
                continue;
            };
            // When peers go down together, their losses are noticed one by one. So this peer may
            // already have been dead when it inherited the test from another.
            if leased.started.is_none() && attempt_history.has_loss_after(gone.joined_at) {
                continue;
            }
            attempt_history.losses.push(now);
            if attempt_history.losses.len() > SUSPECT_AFTER {
                let why = format!(
                    "its machine was lost {} times, last while it ran alone on {peer}: {reason}",
                    attempt_history.losses.len()
                );
                self.give_up(leased.index, why, effects);
                moved -= 1;
            }
        }
        effects.push(loss_notice(peer, loss, reason, moved));
    }
}

/// Returns the notice that a peer is gone, including how many of its tests will run elsewhere.
fn loss_notice(peer: &str, loss: ExecutorLoss<'_>, reason: &str, moved: usize) -> Effect {
    let what = if matches!(loss, ExecutorLoss::Drained) {
        format!("{peer} has left")
    } else {
        format!("lost {peer}")
    };
    let (reason, details) = reason.split_at(reason.find('\n').unwrap_or(reason.len()));
    Effect::notice(match moved {
        0 => format!("{what}: {reason}{details}"),
        1 => format!("{what}: {reason}; its test will run elsewhere{details}"),
        _ => format!("{what}: {reason}; its {moved} tests will run elsewhere{details}"),
    })
}

/// Returns the leases that an executor was probably running. Starts are reported with a delay, so
/// the oldest queued leases are assumed to occupy any slots that appear free.
fn running<'a>(executor: &ExecutorState, lost_leases: &'a [ActiveLease]) -> Vec<&'a ActiveLease> {
    let (started, waiting): (Vec<&ActiveLease>, _) = lost_leases
        .iter()
        .partition(|leased| leased.started.is_some());
    let count = started.len().max(executor.slots());
    started.into_iter().chain(waiting).take(count).collect()
}
