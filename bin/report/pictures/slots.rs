//! Lays the attempts of one machine out in its job slots.
//!
//! Events name no slots, and they come late: those of a peer in batches, so that a start and its end may seem
//! simultaneous. But they keep their order, and the durations are exact. So the order decides the slot, and each attempt
//! then gets the latest time at which it can have run there.

use std::collections::BTreeSet;
use std::time::Duration;

use flotilla_messages::{CaseId, TestName, Times, Verdict};

/// One attempt in the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The test.
    pub test: CaseId,
    /// Its names.
    pub name: TestName,
    /// The time between the run's start and its own.
    pub start: Duration,
    /// How long its process ran. Without a verdict: how long it was believed to run.
    pub duration: Duration,
    /// Its result; `None` if it had none that counts.
    pub verdict: Option<Verdict>,
    /// The time that it took besides.
    pub times: Times,
}

impl Span {
    /// The time between the run's start and its end.
    pub fn end(&self) -> Duration {
        self.start.saturating_add(self.duration)
    }
}

/// An attempt as the events show it.
#[derive(Debug)]
pub struct SeenSpan {
    /// The attempt. Its start is the time at which that became known.
    pub span: Span,
    /// The time at which its end became known.
    pub ended: Duration,
}

impl SeenSpan {
    fn latest_end(&self) -> Duration {
        self.ended.min(self.span.end())
    }
}

/// Returns the slots, each with its attempts in the order of time and without overlaps. `jobs` is the machine's number of
/// job slots, if it is known.
pub fn lay_out(mut seen: Vec<SeenSpan>, jobs: Option<usize>) -> Vec<Vec<Span>> {
    seen.sort_by_key(|one| (one.span.start, one.ended));
    let mut slots: Vec<Vec<SeenSpan>> = Vec::new();
    // The slots by the reported end of their last attempts, and by the latest possible one.
    let mut by_report = BTreeSet::new();
    let mut by_end = BTreeSet::new();
    for one in seen {
        // A slot whose end was reported is surely free, and the last one to report is the one that goes on.
        let reported = by_report.range(..=(one.span.start, usize::MAX)).next_back();
        let is_full = Some(slots.len()) == jobs;
        let likely = by_end
            .first()
            .filter(|(end, _)| is_full || *end <= one.span.start);
        let slot = reported.or(likely).map_or(slots.len(), |(_, slot)| *slot);
        match slots.get(slot).and_then(|slot| slot.last()) {
            Some(last) => {
                by_report.remove(&(last.ended, slot));
                by_end.remove(&(last.latest_end(), slot));
            }
            None => slots.push(Vec::new()),
        }
        by_report.insert((one.ended, slot));
        by_end.insert((one.latest_end(), slot));
        slots[slot].push(one);
    }
    slots.into_iter().map(timed).collect()
}

/// Moves each attempt of a slot back until it ends before that was known, and before the next one starts.
fn timed(mut slot: Vec<SeenSpan>) -> Vec<Span> {
    let mut next = Duration::MAX;
    for one in slot.iter_mut().rev() {
        next = one.latest_end().min(next).saturating_sub(one.span.duration);
        one.span.start = next;
    }
    // A peer may claim durations for which the run had no time.
    let mut free = Duration::ZERO;
    let after_another = |SeenSpan { mut span, .. }| {
        span.start = span.start.max(free);
        free = span.end();
        span
    };
    slot.into_iter().map(after_another).collect()
}

#[cfg(test)]
mod tests {
    use flotilla_messages::TestCase;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// Lays out attempts that are given as reported start, duration and reported end. Returns their starts and ends.
    fn laid_out(attempts: &[[u64; 3]], jobs: Option<usize>) -> Vec<Vec<(u128, u128)>> {
        let seen = |times: &[u64; 3]| {
            let [start, duration, ended] = times.map(Duration::from_micros);
            let name = TestCase::for_tests("a").name;
            let span = Span {
                test: CaseId(0),
                name,
                start,
                duration,
                verdict: None,
                times: Times::default(),
            };
            SeenSpan { span, ended }
        };
        let slots = lay_out(attempts.iter().map(seen).collect(), jobs);
        let times = |span: &Span| (span.start.as_micros(), span.end().as_micros());
        slots
            .iter()
            .map(|slot| slot.iter().map(times).collect())
            .collect()
    }

    #[test]
    fn attempts_of_one_batch_follow_one_another() {
        let batch = [[100, 30, 101], [102, 30, 103], [104, 30, 105]];
        assert_eq!(laid_out(&batch, None), [[(15, 45), (45, 75), (75, 105)]]);
    }

    #[test]
    fn a_result_that_was_held_back_does_not_keep_its_slot() {
        assert_eq!(
            laid_out(&[[0, 10, 500], [11, 10, 21]], None),
            [[(0, 10), (11, 21)]]
        );
    }

    #[test]
    fn a_machine_gets_no_more_slots_than_it_is_known_to_have() {
        let attempts = [[5, 10, 15], [14, 10, 24]];
        assert_eq!(laid_out(&attempts, None), [[(5, 15)], [(14, 24)]]);
        assert_eq!(laid_out(&attempts, Some(1)), [[(4, 14), (14, 24)]]);
    }

    /// Regression: this took minutes.
    #[test]
    fn very_many_attempts_at_once_are_laid_out() {
        assert_eq!(laid_out(&vec![[0, 9, 9]; 60_000], None).len(), 60_000);
    }

    proptest! {
        #[test]
        fn any_attempts_keep_their_durations_and_never_overlap(
            attempts in vec([0..99_u64, 0..99, 0..99], 0..30),
            jobs in prop::option::of(0..4_usize),
        ) {
            let slots = laid_out(&attempts, jobs);
            prop_assert!(slots.iter().all(|slot| slot.is_sorted_by(|one, next| one.1 <= next.0)));
            let drawn: u128 = slots.iter().flatten().map(|(start, end)| end - start).sum();
            prop_assert_eq!(drawn, attempts.iter().map(|times| u128::from(times[1])).sum::<u128>());
        }

        #[test]
        fn batches_add_no_slots(durations in vec(vec(1..50_u64, 1..20), 1..5), batch in 1..200_u64) {
            let reported = |time: u64| time.next_multiple_of(batch) * 10_000 + time;
            let mut attempts = Vec::new();
            for slot in &durations {
                slot.iter().fold(0, |start, duration| {
                    attempts.push([reported(start), duration * 10_000, reported(start + duration)]);
                    start + duration
                });
            }
            prop_assert_eq!(laid_out(&attempts, None).len(), durations.len());
        }
    }
}
