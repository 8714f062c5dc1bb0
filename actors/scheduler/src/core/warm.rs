//! Checks how warm engines exit, once their executor gets no more tests.
//!
//! Leaks only show up when an engine exits, and an executor cannot know which test is its last. So
//! each executor with a warm result gets one more lease, which shuts down its engines.

use flotilla_pool::executor::{ExecutorId, JudgedResult, Lease, LeaseId, LeaseResult};

use super::SchedulerCore;
use super::effect::Effect;
use super::table::TestIndex;
use crate::aggregator::AggregatorMsg;

/// The lease that shuts down an executor's engines. Those of tests are numbered from 1.
pub(super) const RETIREMENT: LeaseId = LeaseId(0);

/// The state of an executor's warm engines.
#[derive(Clone, Copy)]
pub(super) enum WarmEngines {
    /// They may still be running, and one of them has run this test.
    Running(TestIndex),
    /// The executor has the [`RETIREMENT`] lease.
    Retiring,
}

impl SchedulerCore {
    /// Orders executors to shut down their engines: all of them if the run is complete, and
    /// otherwise those without credit, which are about to leave.
    pub(super) fn retire_warm_engines(&mut self, effects: &mut Vec<Effect>) {
        let is_complete = self.is_complete();
        for (&executor, engines) in &mut self.warm_engines {
            // A withdrawn lease may still be using an engine.
            if let WarmEngines::Running(index) = *engines
                && let Some(holder) = self.executors.get_mut(executor)
                && holder.leased == 0
                && (is_complete || holder.credit == 0)
            {
                holder.isolated = true;
                *engines = WarmEngines::Retiring;
                let leases = vec![Lease {
                    urgent: true,
                    retires_engines: true,
                    ..Lease::new(RETIREMENT, self.table.id(index), 1)
                }];
                effects.push(Effect::Assign { executor, leases });
            }
        }
    }

    /// Handles the answer to the [`RETIREMENT`] lease.
    pub(super) fn on_retired(
        &mut self,
        executor: ExecutorId,
        ending: LeaseResult,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(holder) = self.executors.get_mut(executor) {
            holder.isolated = false;
        }
        if let LeaseResult::Judged(mut judged) = ending {
            self.warm_engines.remove(&executor);
            effects.extend(take_warm_doubt(&mut judged));
        } else {
            self.abandon_warm_engines(executor, effects);
        }
    }

    /// Stops waiting for an executor's engines, and tells the user if it had any.
    pub(super) fn abandon_warm_engines(&mut self, executor: ExecutorId, effects: &mut Vec<Effect>) {
        if self.warm_engines.remove(&executor).is_some() && !self.stop_state.has_begun() {
            let place = self.executors.place(executor);
            effects.push(Effect::notice(format!(
                "the last warm engines on {place} were not checked for leaks or crashes on exit"
            )));
        }
    }
}

/// Removes a result's warning about unreliable warm results, and returns the effect that reports it.
pub(super) fn take_warm_doubt(judged: &mut JudgedResult) -> Option<Effect> {
    let doubt = judged.run.output.diagnosis.as_mut()?.warm_doubt.take()?;
    Some(Effect::Tell(AggregatorMsg::WarmEngineUnreliable(doubt)))
}
