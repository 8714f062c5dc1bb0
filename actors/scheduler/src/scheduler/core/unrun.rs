//! Verdicts that no executor gives: this machine cannot run the test.
//!
//! A report contains the test's name, which is part of the test case, and making a test case reads files. So the
//! verdict waits until the case was read on another thread ([`Effect::ReadCase`]), and the end of the run waits for the
//! verdict. If the run stops, it waits only for a short time.

use std::time::Instant;

use flotilla_execution::executor::{Failed, LeaseResult};
use flotilla_messages::{Outcome, Place, Times};

use super::SchedulerCore;
use crate::aggregator::Attempt;
use crate::scheduler::effect::{CaseRead, Effect};
use crate::scheduler::table::Index;
use crate::scheduler::unrun_verdicts::Unrun;

impl SchedulerCore {
    /// Ends this test without a result from an executor. The verdict follows once the test case was read.
    pub(super) fn fails_unrun(&mut self, index: Index, unrun: Unrun, effects: &mut Vec<Effect>) {
        if self.take_verdict(index) {
            let test = self.table.id(index);
            self.unrun.add(test, unrun);
            effects.push(Effect::ReadCase(test));
        }
    }

    /// Gives the verdict after the test case was read, or could not be read.
    pub(super) fn case_read(
        &mut self,
        CaseRead { test, case }: CaseRead,
        effects: &mut Vec<Effect>,
    ) {
        let Some(Unrun { reason, attempt }) = self.unrun.take(test) else {
            return;
        };
        let failed = match case {
            Ok(case) => Failed::new(*case, reason),
            Err(Some(unrunnable)) => {
                let name = unrunnable.name;
                let id = unrunnable.id;
                Failed {
                    name,
                    id,
                    case: None,
                    outcome: Outcome::Fail,
                    reason,
                    changed: Default::default(),
                }
            }
            Err(None) => Failed::nameless(test, reason),
        };
        let ending = LeaseResult::Failed(Box::new(failed));
        let attempt = Attempt {
            ending,
            place: Place::Local,
            number: attempt,
            times: Times::default(),
        };
        self.give_verdict(test, attempt, Vec::new(), None, effects);
    }

    /// Gives the verdicts without names if the run stops and the disk does not respond in time.
    pub(super) fn give_up_reading(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if !self.ending.is_patience_over(now) {
            return;
        }
        while let Some(test) = self.unrun.first() {
            self.case_read(
                CaseRead {
                    test,
                    case: Err(None),
                },
                effects,
            );
        }
    }
}

#[cfg(test)]
#[path = "unrun_tests.rs"]
mod tests;
