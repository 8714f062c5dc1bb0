//! Durations of tests, as reported by this machine's runners. Kept in memory only: the caller stores the changes.

use std::collections::BTreeMap;
use std::ops::Bound;

use flotilla_history::{Mean, Stored};
use flotilla_messages::port::local::{MAX_DURATIONS, TestDuration};

/// The maximum number of tests in all configurations together; each takes about 30 bytes.
const MAX_TESTS: usize = 1_000_000;
/// The maximum number of configurations.
const MAX_CONFIGURATIONS: usize = 64;

/// Running means per configuration and test. When there is no room, the configuration that was updated least recently
/// is forgotten.
#[derive(Debug)]
pub struct Durations {
    configurations: BTreeMap<String, DurationTable>,
    tests: usize,
    /// Counts the updates; serves as a clock.
    updates: u64,
    max_tests: usize,
}

/// The durations of one configuration.
#[derive(Debug, Default)]
struct DurationTable {
    means: BTreeMap<u64, Mean>,
    /// The value of `Durations::updates` at the last update.
    updates: u64,
}

/// The changes made by one update, for the caller to store.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Changes {
    /// The history keys of the updated tests, with their new means.
    pub means: Vec<(u64, Mean)>,
    /// Configurations that were forgotten to make room.
    pub forgotten: Vec<String>,
    /// True if some tests were not recorded because there was no room.
    pub full: bool,
}

impl Default for Durations {
    fn default() -> Self {
        Self {
            configurations: BTreeMap::new(),
            tests: 0,
            updates: 0,
            max_tests: MAX_TESTS,
        }
    }
}

impl Durations {
    /// Adds these durations to the means of their tests.
    pub fn inform(&mut self, configuration: &str, tests: &[TestDuration]) -> Changes {
        self.change(
            configuration,
            tests.iter().map(|test| (test.test, test.millis)),
            Mean::with,
        )
    }

    /// Restores the means that an earlier daemon stored. Tests that runners have reported since the start keep their
    /// newer means.
    pub fn restore(&mut self, stored: Vec<Stored>) -> Changes {
        let mut changes = Changes::default();
        for Stored {
            configuration,
            means,
        } in stored
        {
            let newer = |known: Mean, stored| if known.samples() > 0 { known } else { stored };
            let restored = self.change(&configuration, means.into_iter(), newer);
            changes.full |= restored.full;
            changes.forgotten.extend(restored.forgotten);
        }
        changes
    }

    fn change<T>(
        &mut self,
        configuration: &str,
        values: impl Iterator<Item = (u64, T)>,
        after: impl Fn(Mean, T) -> Mean,
    ) -> Changes {
        let mut changes = Changes::default();
        self.updates += 1;
        let table = self.configurations.remove(configuration);
        if table.is_none() && self.configurations.len() >= MAX_CONFIGURATIONS {
            self.forget_oldest(&mut changes);
        }
        let mut table = table.unwrap_or_default();
        table.updates = self.updates;
        for (test, value) in values {
            let before = table.means.get(&test).copied();
            // A forgotten configuration may have had no tests, so this may take more than one.
            while before.is_none()
                && self.tests >= self.max_tests
                && self.forget_oldest(&mut changes)
            {}
            if before.is_none() && self.tests >= self.max_tests {
                changes.full = true;
                continue;
            }
            self.tests += usize::from(before.is_none());
            let mean = after(before.unwrap_or_default(), value);
            table.means.insert(test, mean);
            changes.means.push((test, mean));
        }
        self.configurations.insert(configuration.to_owned(), table);
        changes
    }

    /// Forgets the configuration that was updated least recently. Returns false if the one that is being changed
    /// is the only one.
    fn forget_oldest(&mut self, changes: &mut Changes) -> bool {
        let oldest = self
            .configurations
            .iter()
            .min_by_key(|(_, table)| table.updates);
        let Some(name) = oldest.map(|(name, _)| name.clone()) else {
            return false;
        };
        if let Some(table) = self.configurations.remove(&name) {
            self.tests -= table.means.len();
        }
        changes.forgotten.push(name);
        true
    }

    /// Returns the means of a configuration in the order of their history keys, starting after the key `after`: at most
    /// [`MAX_DURATIONS`] of them, and whether more follow.
    pub fn page(&self, configuration: &str, after: Option<u64>) -> (Vec<TestDuration>, bool) {
        let Some(table) = self.configurations.get(configuration) else {
            return (Vec::new(), false);
        };
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut rest = table.means.range((from, Bound::Unbounded));
        let page = rest
            .by_ref()
            .take(MAX_DURATIONS)
            .map(|(&test, mean)| TestDuration {
                test,
                millis: mean.millis().unwrap_or_default().round() as u32,
            })
            .collect();
        (page, rest.next().is_some())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn took(test: u64, millis: u32) -> TestDuration {
        TestDuration { test, millis }
    }

    #[test]
    fn a_mean_follows_its_samples_and_configurations_do_not_mix() {
        let mut durations = Durations::default();
        durations.inform("x64.release", &[took(1, 100), took(2, 7)]);
        durations.inform("x64.release", &[took(1, 200)]);
        durations.inform("x64.debug", &[took(1, 1000)]);
        assert_eq!(
            durations.page("x64.release", None),
            (vec![took(1, 150), took(2, 7)], false)
        );
        assert_eq!(durations.page("x64.debug", None).0, [took(1, 1000)]);
        for _ in 0..1000 {
            durations.inform("x64.debug", &[took(1, 10)]);
        }
        assert_eq!(
            durations.page("x64.debug", None).0,
            [took(1, 10)],
            "a mean that old samples hold back"
        );
    }

    #[test]
    fn pages_join_to_the_whole() {
        let mut durations = Durations::default();
        let all: Vec<_> = (0..10_000).map(|test| took(test, 1)).collect();
        durations.inform("c", &all);
        let mut joined = Vec::new();
        let mut after = None;
        let mut more = true;
        while more {
            let (page, rest) = durations.page("c", after);
            after = page.last().map(|last| last.test);
            joined.extend(page);
            more = rest;
        }
        assert_eq!(joined, all);
        assert!(durations.page("unknown", None).0.is_empty());
    }

    /// Regression: the sixty-fifth configuration was refused for as long as the daemon ran.
    #[test]
    fn the_least_recently_reported_configuration_makes_room() {
        let mut durations = Durations::default();
        for number in 0..MAX_CONFIGURATIONS {
            assert_eq!(
                durations
                    .inform(&number.to_string(), &[took(1, 1)])
                    .forgotten,
                Vec::<String>::new()
            );
        }
        durations.inform("0", &[took(1, 1)]);
        assert_eq!(durations.inform("new", &[took(1, 1)]).forgotten, ["1"]);
        assert_eq!(durations.page("0", None).0.len(), 1);
        assert_eq!(durations.configurations.len(), MAX_CONFIGURATIONS);
    }

    #[test]
    fn saved_durations_are_loaded_but_newer_reports_win() {
        let mut before = Durations::default();
        let kept = before.inform("a", &[took(1, 100)]).means;
        let mut after = Durations::default();
        after.inform("b", &[took(1, 5)]);
        let stored = |name: &str| Stored {
            configuration: name.into(),
            means: kept.clone(),
        };
        after.restore(vec![stored("a"), stored("b")]);
        assert_eq!(after.page("a", None).0, [took(1, 100)]);
        assert_eq!(after.page("b", None).0, [took(1, 5)]);
        after.inform("a", &[took(1, 200)]);
        assert_eq!(
            after.page("a", None).0,
            [took(1, 150)],
            "the samples are kept as well"
        );
    }

    proptest! {
        #[test]
        fn never_more_is_remembered_than_there_is_room_for(
            steps in prop::collection::vec((0..70_u8, prop::collection::vec(0..40_u64, 0..30)), 1..100)
        ) {
            let mut durations = Durations { max_tests: 50, ..Durations::default() };
            for (configuration, tests) in steps {
                let tests: Vec<_> = tests.into_iter().map(|test| took(test, 1)).collect();
                let changes = durations.inform(&configuration.to_string(), &tests);
                prop_assert!(!changes.full, "forty tests have room, if others go");
                let held: usize = durations.configurations.values().map(|table| table.means.len()).sum();
                prop_assert_eq!(held, durations.tests);
                prop_assert!(held <= 50 && durations.configurations.len() <= MAX_CONFIGURATIONS);
                prop_assert!(changes.forgotten.iter().all(|name| !durations.configurations.contains_key(name)));
            }
        }
    }
}
