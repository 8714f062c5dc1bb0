//! Tracks the top runs by some measure: the slowest for `--time`, and also the most memory-hungry
//! for the JSON report.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flotilla_messages::{Memory, TestReport};

use crate::results::context::Context;

/// Number of runs that are kept without `--slow-tests-cutoff`, as in V8.
pub const DEFAULT_SLOW_TESTS_CUTOFF: usize = 100;

/// The value by which runs are compared.
type Key = fn(&TestReport) -> u64;
/// Makes the record of a run.
type Make<T> = fn(&TestReport, &Context) -> T;

/// Records of the runs with the largest values.
#[derive(Debug)]
pub struct Top<T> {
    size: usize,
    key: Key,
    make: Make<T>,
    /// The records, keyed by value and sequence number. The number breaks ties in favour of earlier
    /// runs.
    kept: BTreeMap<(u64, Reverse<u64>), T>,
    next: u64,
}

impl<T> Top<T> {
    /// Keeps the `size` slowest runs.
    pub fn slowest(size: usize, make: Make<T>) -> Self {
        let nanos =
            |report: &TestReport| u64::try_from(report.duration().as_nanos()).unwrap_or(u64::MAX);
        Self::new(size, nanos, make)
    }

    /// Keeps the `size` runs that used the most resident memory.
    pub fn largest_rss(size: usize, make: Make<T>) -> Self {
        Self::new(size, |report| memory(report).max_rss, make)
    }

    /// Keeps the `size` runs that used the most address space.
    pub fn largest_vms(size: usize, make: Make<T>) -> Self {
        Self::new(size, |report| memory(report).max_vms, make)
    }

    fn new(size: usize, key: Key, make: Make<T>) -> Self {
        Self {
            size,
            key,
            make,
            kept: BTreeMap::new(),
            next: 0,
        }
    }

    /// Adds all attempts of a test.
    pub fn note(&mut self, report: &TestReport, context: &Context) {
        for attempt in report.attempts() {
            self.note_run(attempt, context);
        }
    }

    fn note_run(&mut self, report: &TestReport, context: &Context) {
        let measured = (self.key)(report);
        let full = self.kept.len() >= self.size;
        if full
            && self
                .kept
                .first_key_value()
                .is_none_or(|((least, _), _)| *least >= measured)
        {
            return;
        }
        self.kept
            .insert((measured, Reverse(self.next)), (self.make)(report, context));
        self.next += 1;
        if self.kept.len() > self.size {
            self.kept.pop_first();
        }
    }

    /// Returns the runs that were kept, the largest first.
    pub fn records(&self) -> Vec<&T> {
        self.kept.values().rev().collect()
    }
}

/// Returns the memory that an attempt used, or zeros if it did not run.
pub fn memory(report: &TestReport) -> Memory {
    report
        .output
        .as_ref()
        .map(|output| output.memory)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_messages::{CaseId, Outcome, Output, TestName};

    use super::*;
    use crate::files::json::Record;

    fn report(millis: u64) -> TestReport {
        TestReport {
            test: CaseId(millis),
            name: TestName {
                suite: "s".into(),
                name: millis.to_string(),
                variant: "default".into(),
                detail: None,
                is_only_variant: false,
            },
            id: String::new(),
            outcome: Outcome::Pass,
            as_expected: true,
            output: Some(Output {
                duration: Duration::from_millis(millis),
                // The quicker the run, the larger its memory.
                memory: Memory {
                    max_rss: 1000 - millis,
                    max_vms: millis % 10,
                },
                ..Output::default()
            }),
            ..TestReport::for_tests("t")
        }
    }

    fn names(top: &Top<Record>) -> Vec<&str> {
        top.records()
            .iter()
            .map(|record| record.name.as_str())
            .collect()
    }

    #[test]
    fn the_slowest_are_kept_slowest_first() {
        let context = Context::for_tests();
        let mut slowest = Top::slowest(100, Record::top);
        for i in 0..300 {
            slowest.note(&report(i * 7 % 300), &context);
        }
        let names = names(&slowest);
        assert_eq!((names.len(), names[0], names[99]), (100, "s/299", "s/200"));
        let mut none = Top::slowest(0, Record::top);
        none.note(&report(1), &context);
        assert_eq!(none.records().len(), 0);
    }

    #[test]
    fn the_largest_are_kept_by_either_measure_and_earlier_ones_first() {
        let context = Context::for_tests();
        let mut largest_rss = Top::largest_rss(2, Record::top);
        let mut largest_vms = Top::largest_vms(3, Record::top);
        for millis in [5, 25, 9, 1, 15] {
            largest_rss.note(&report(millis), &context);
            largest_vms.note(&report(millis), &context);
        }
        assert_eq!(names(&largest_rss), ["s/1", "s/5"]);
        assert_eq!(names(&largest_vms), ["s/9", "s/5", "s/25"]);
        assert_eq!(largest_vms.records()[0].max_vms, 9);
    }

    #[test]
    fn each_attempt_is_a_run() {
        let mut flaky = report(5);
        flaky.earlier = vec![TestReport {
            as_expected: false,
            ..report(70)
        }];
        let mut slowest = Top::slowest(10, Record::top);
        slowest.note(&flaky, &Context::for_tests());
        let durations: Vec<f64> = slowest
            .records()
            .iter()
            .map(|record| record.duration)
            .collect();
        assert_eq!(durations, [0.07, 0.005]);
    }
}
