//! Handles lost and quarantined executors, and reassigns their tests.
//!
//! When an executor dies, the tests that it was running receive strikes. A test with enough strikes
//! is a *suspect*, which a peer only runs while it has no other test from this run. Only a death
//! during such an *isolated* attempt is blamed on the test.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use flotilla_execution::executor::{Death, ExecutorId};
use flotilla_messages::{EventKind, InfraError, PeerRole, PeerUpdate, Place, Why};

use super::SchedulerCore;
use super::assign::taken_back;
use super::effect::Effect;
use super::executors::Executor;
use super::leases::Leased;
use super::table::Index;
use crate::aggregator::AggregatorMsg;

/// How an executor left the run. The strings are for display.
#[derive(Clone, Copy, Debug)]
pub(super) enum Loss<'a> {
    /// Gracefully, after its last test.
    Drained,
    /// A test that was running may be the cause.
    Death(Death, &'a str),
    /// Its tests are not the cause.
    Other(&'a str),
}

impl SchedulerCore {
    /// Removes an executor. Returns it, and its live leases as
    /// [`Leases::remove_all_of`](super::Leases::remove_all_of) does.
    fn remove(&mut self, executor: ExecutorId) -> Option<(Executor, Vec<(Leased, bool)>)> {
        self.outbox.forget(executor);
        self.confirmations.executors_changed();
        Some((
            self.executors.remove(executor)?,
            self.leases.remove_all_of(executor),
        ))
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
        effects.push(Effect::event(EventKind::Peer(PeerUpdate {
            peer: peer.to_owned(),
            role,
        })));
        for executor in self.executors.belonging_to(peer) {
            effects.push(Effect::StopExecutor {
                executor,
                kill: true,
            });
            let Some((gone, lost_leases)) = self.remove(executor) else {
                continue;
            };
            for (leased, was_last) in lost_leases.into_iter().rev() {
                if self.confirmations.has(leased.index) {
                    self.confirm_elsewhere(leased.index, executor);
                } else if self.reruns.has(leased.index) {
                    self.end_reruns_of(leased.index, effects);
                } else if was_last && !self.ending.has_begun() {
                    self.requeue(
                        &leased,
                        taken_back(gone.place.clone(), "it is excluded from the run"),
                    );
                }
            }
        }
        self.last_loss_reason = Some(notice);
    }

    /// Reclaims up to `max` tests that the executor has not started, newest first.
    pub(super) fn take_back(&mut self, executor: ExecutorId, max: usize, why: &str) {
        if max == 0 {
            return;
        }
        // Iterate in reverse to preserve the order, since each test is put at the front of the
        // queue.
        for lease in self
            .movable(executor, self.leases.last())
            .into_iter()
            .rev()
            .take(max)
        {
            let Some(&Leased { index, .. }) = self.leases.get(lease) else {
                continue;
            };
            if self.withdraw(lease) && !self.ending.has_begun() {
                self.put_back(index, taken_back(self.executors.place(executor), why));
            }
        }
    }

    /// Removes a lost executor, and reassigns its tests.
    pub(super) fn on_lost(
        &mut self,
        now: Instant,
        executor: ExecutorId,
        loss: Loss<'_>,
        effects: &mut Vec<Effect>,
    ) {
        let (death, reason) = match loss {
            Loss::Drained => (None, "it has drained"),
            Loss::Death(death, reason) => (Some(death), reason),
            Loss::Other(reason) => (None, reason),
        };
        let Some((gone, lost_leases)) = self.remove(executor) else {
            return;
        };
        log::debug!(
            "{executor:?} is lost with {} leases (death: {death:?}): {reason}",
            lost_leases.len()
        );
        self.absences.begin(now);
        if let Some(death) = death {
            let running = running(&gone, &lost_leases);
            self.strikes.add(now, &gone, death, reason, running);
        }
        let mut moved = 0;
        // Iterate in reverse to preserve the order, since each test is put at the front of the
        // queue.
        for (leased, was_last) in lost_leases.into_iter().rev() {
            let index = leased.index;
            if leased.started.is_some() {
                let runs_on = self
                    .leases
                    .other_running_executor(index, executor)
                    .map(|other| self.executors.place(other));
                effects.push(Effect::Tell(AggregatorMsg::Left {
                    test: self.table.id(index),
                    runs_on,
                }));
            }
            if self.confirmations.has(index) {
                self.confirm_elsewhere(index, executor);
            } else if self.reruns.has(index)
                && death.is_some()
                && self.strikes.give_up_reason(index).is_some()
            {
                // The test keeps killing executors, but it has already failed once, so that failure
                // becomes its verdict.
                self.end_reruns_of(index, effects);
            } else if self.reruns.has(index) {
                moved += 1;
                self.leases.count_attempt(index, leased.attempt);
                self.reruns.put_back(index);
            } else if was_last && !self.ending.has_begun() && !self.give_up_suspect(index, effects)
            {
                // No copy of the test runs elsewhere, so it needs another lease.
                moved += 1;
                let why = Why::Lost {
                    at: gone.place.clone(),
                    reason: reason.to_owned(),
                };
                self.requeue(&leased, why);
            }
        }
        if self.executors.is_empty() && !self.reruns.is_empty() {
            effects.push(Effect::notice(format!("no more reruns: {reason}")));
            self.end_reruns(effects);
        }
        if let Place::Peer(peer) = &gone.place
            && !self.ending.has_begun()
        {
            effects.push(loss_notice(peer, loss, reason, moved));
        }
        self.last_loss_reason = Some(reason.to_owned());
    }

    /// Whether the test's strikes allow this executor to run it now.
    ///
    /// This machine runs suspects like any test, as it would without peers. A peer runs them last,
    /// one at a time.
    pub(super) fn strikes_allow(&self, now: Instant, id: ExecutorId, index: Index) -> bool {
        if !self.needs_isolation(id, index) {
            return true;
        }
        let is_untried = |(id, executor): (ExecutorId, &Executor)| {
            executor.is_usable()
                && executor.fits(self.table.constraint(index))
                && !self.strikes.died_on(index, &executor.place)
                && !self.is_barred_from(id, index)
        };
        let Some(executor) = self
            .executors
            .get(id)
            .filter(|executor| executor.leased == 0)
        else {
            return false;
        };
        // Retry on a peer that died while running this test only if no other peer is left, since
        // that peer may be at fault.
        self.table.waiting() == 0
            && self.strikes.is_due(now, index)
            && (is_untried((id, executor)) || !self.executors.iter().any(is_untried))
    }

    /// Whether this executor must run this test in isolation.
    pub(super) fn needs_isolation(&self, id: ExecutorId, index: Index) -> bool {
        self.strikes.is_suspect(index) && !self.executors.is_local(id)
    }

    /// Abandons a test that is neither queued nor leased, if it is a suspect that has used up its
    /// attempts. Returns whether it was abandoned.
    pub(super) fn give_up_suspect(&self, index: Index, effects: &mut Vec<Effect>) -> bool {
        if self.runs_locally(index) {
            return false;
        }
        let Some(reason) = self.strikes.give_up_reason(index) else {
            return false;
        };
        effects.push(self.give_up_effect(index, reason));
        true
    }

    /// Returns the effect that reports a test as an infrastructure error.
    pub(super) fn give_up_effect(&self, index: Index, reason: String) -> Effect {
        log::debug!("abandoning {:?}: {reason}", self.table.id(index));
        Effect::Tell(AggregatorMsg::GivenUp(InfraError {
            test: self.table.id(index),
            reason,
        }))
    }
}

/// Returns the notice that a peer is gone, including how many of its tests will run elsewhere.
fn loss_notice(peer: &str, loss: Loss<'_>, reason: &str, moved: usize) -> Effect {
    let what = if matches!(loss, Loss::Drained) {
        format!("{peer} has left")
    } else {
        format!("lost {peer}")
    };
    Effect::notice(match moved {
        0 => format!("{what}: {reason}"),
        1 => format!("{what}: {reason}; its test will run elsewhere"),
        _ => format!("{what}: {reason}; its {moved} tests will run elsewhere"),
    })
}

/// Returns the tests that an executor was probably running. Starts are reported with a delay, so
/// the oldest queued leases are assumed to occupy any slots that appear free.
fn running(executor: &Executor, lost_leases: &[(Leased, bool)]) -> Vec<Index> {
    let (started, waiting): (Vec<&Leased>, _) = lost_leases
        .iter()
        .map(|(leased, _)| leased)
        .partition(|leased| leased.started.is_some());
    let count = started.len().max(executor.slots());
    started
        .into_iter()
        .chain(waiting)
        .take(count)
        .map(|leased| leased.index)
        .collect()
}

/// The number of strikes that makes a test a suspect. This takes two job process deaths but six
/// daemon deaths, because daemons are killed by people far more often than by tests.
const SUSPECT_STRIKES: u32 = 6;
const JOB_DEATH_STRIKES: u32 = 3;
const DAEMON_DEATH_STRIKES: u32 = 1;
/// Connections that break within this time of one another may have a common cause.
const COMMON_CAUSE_WINDOW: Duration = Duration::from_secs(3);
/// The backoff after the first isolated attempt dies. It doubles each time, up to 32 s.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// Tracks which tests may be killing executors.
pub(super) struct Strikes {
    /// The number of isolated attempts that a suspect gets.
    max_isolated_attempts: u32,
    tests: BTreeMap<Index, StrikeRecord>,
    last_break: Option<Break>,
    /// Tests that are pinned to this machine for as long as it runs tests.
    kept_local: BTreeSet<Index>,
}

#[derive(Default)]
struct StrikeRecord {
    strikes: u32,
    /// Where isolated attempts died.
    isolated_deaths: Vec<Place>,
    not_before: Option<Instant>,
    /// The place and the reason of the last death.
    last_death: String,
}

/// A connection that broke.
struct Break {
    at: Instant,
    running: Vec<Index>,
    /// Whether the tests in `running` received strikes for this break.
    counted: bool,
}

impl Strikes {
    pub(super) fn new(max_isolated_attempts: u32) -> Self {
        Self {
            max_isolated_attempts,
            tests: BTreeMap::new(),
            last_break: None,
            kept_local: BTreeSet::new(),
        }
    }

    /// Records the death of an executor that was running these tests.
    fn add(
        &mut self,
        now: Instant,
        executor: &Executor,
        death: Death,
        reason: &str,
        running: Vec<Index>,
    ) {
        let place = &executor.place;
        let isolated = executor.isolated;
        if death == Death::Daemon && !isolated && self.record_break(now, &running) {
            log::debug!("no test gets strikes: another connection broke at the same time");
            return;
        }
        for index in running {
            let record = self.tests.entry(index).or_default();
            record.strikes += if death == Death::JobProcess {
                JOB_DEATH_STRIKES
            } else {
                DAEMON_DEATH_STRIKES
            };
            record.last_death = format!("{}: {reason}", place.peer().unwrap_or("this machine"));
            log::debug!(
                "test {index} has {} strikes (isolated: {isolated})",
                record.strikes
            );
            if isolated {
                record.not_before =
                    Some(now + FIRST_PAUSE * (1 << record.isolated_deaths.len().min(5)));
                record.isolated_deaths.push(place.clone());
            }
        }
    }

    /// Records a broken connection. If another connection has just broken while running different
    /// tests, no single test explains both, so this revokes the strikes for the earlier break and
    /// returns true.
    fn record_break(&mut self, now: Instant, running: &[Index]) -> bool {
        let other = self.last_break.take().filter(|last| {
            now.saturating_duration_since(last.at) < COMMON_CAUSE_WINDOW
                && !last.running.iter().any(|index| running.contains(index))
        });
        if let Some(Break {
            counted: true,
            running,
            ..
        }) = &other
        {
            for index in running {
                self.tests.entry(*index).or_default().strikes -= DAEMON_DEATH_STRIKES;
            }
        }
        self.last_break = Some(Break {
            at: now,
            running: running.to_vec(),
            counted: other.is_none(),
        });
        other.is_some()
    }

    fn suspect(&self, index: Index) -> Option<&StrikeRecord> {
        self.tests
            .get(&index)
            .filter(|record| record.strikes >= SUSPECT_STRIKES)
    }

    pub(super) fn is_suspect(&self, index: Index) -> bool {
        self.suspect(index).is_some()
    }

    /// Whether a suspect may have another isolated attempt now.
    fn is_due(&self, now: Instant, index: Index) -> bool {
        self.suspect(index).is_some_and(|record| {
            record.isolated_deaths.len() < self.max_isolated_attempts as usize
                && record.not_before.is_none_or(|due| due <= now)
        })
    }

    /// Whether an isolated attempt at this test died at this place.
    fn died_on(&self, index: Index, place: &Place) -> bool {
        self.suspect(index)
            .is_some_and(|record| record.isolated_deaths.contains(place))
    }

    /// Describes a suspect's deaths, if it has used up its isolated attempts.
    pub(super) fn give_up_reason(&self, index: Index) -> Option<String> {
        let record = self
            .suspect(index)
            .filter(|record| record.isolated_deaths.len() >= self.max_isolated_attempts as usize)?;
        let when = match record.isolated_deaths.len() {
            0 => "repeatedly while it ran".to_owned(),
            1 => "once while it ran alone".to_owned(),
            times => format!("{times} times while it ran alone"),
        };
        Some(format!(
            "its executor died {when}, last on {}",
            record.last_death
        ))
    }

    /// Pins the test to this machine.
    pub(super) fn keep_local(&mut self, index: Index) {
        self.kept_local.insert(index);
    }

    pub(super) fn is_kept_local(&self, index: Index) -> bool {
        self.kept_local.contains(&index)
    }
}
