//! Tells which instances of tests `--exclude` and `--filter` leave.

use flotilla_messages::{Outcome, history_key};

use crate::expectations::Outcomes;
use crate::files::select::Pattern;
use crate::kit::error::OpenError;
use crate::plan::instance::TestInstance;
use crate::plan::narrow::Exclusion;
use crate::plan::test_files::TestFile;
use crate::plan::tree::Tree;
use crate::syntax::filter::TestProperty;

/// Whether the history of earlier runs counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Past {
    Known,
    Ignored,
}

impl Tree {
    /// Returns whether `--exclude` and `--filter` leave an instance in. What is not known of a test that is skipped before
    /// it has variants counts as fitting.
    pub(crate) fn leaves(
        &self,
        index: u32,
        test_file: &TestFile,
        instance: TestInstance,
        outcomes: Outcomes,
    ) -> bool {
        self.leaves_by(index, test_file, (instance, outcomes), Past::Known)
    }

    /// The same as [`Self::leaves`]. Without the past, an instance stays in if any history would leave it in.
    pub(crate) fn leaves_by(
        &self,
        index: u32,
        test_file: &TestFile,
        (instance, outcomes): (TestInstance, Outcomes),
        past: Past,
    ) -> bool {
        let narrowing = &self.narrowing;
        if !narrowing.by_instance {
            return true;
        }
        let Some(suite) = self.suite(test_file) else {
            return true;
        };
        let test = self.test_ref(test_file);
        let is_excluded = |one: &Exclusion| match &one.variation {
            Some(variation) => {
                one.selector.suite == suite.name
                    && one.selector.pattern == Pattern::Exact(test.name.to_owned())
                    && self
                        .name_of(instance.id(index))
                        .is_some_and(|name| name.variation() == *variation)
            }
            None => false,
        };
        let has = |property: &TestProperty| {
            if past == Past::Ignored && matches!(property, TestProperty::FailedLast) {
                return None;
            }
            let of_test = narrowing.of_test(suite, test, property);
            of_test.or_else(|| self.has(index, test_file, instance, outcomes, property))
        };
        !narrowing.exclusions.iter().any(is_excluded)
            && narrowing
                .filters
                .iter()
                .all(|filter| filter.expr.selects(&has) != Some(false))
    }

    /// Returns whether an instance has a property that other instances of the test may lack.
    fn has(
        &self,
        index: u32,
        test_file: &TestFile,
        instance: TestInstance,
        outcomes: Outcomes,
        property: &TestProperty,
    ) -> Option<bool> {
        match property {
            TestProperty::Variant(name) => match instance.variant {
                Some(variant) => self
                    .variants
                    .get(variant)
                    .map(|variant| name.matches(&variant.name)),
                // A test that is skipped before it has variants would run in some of them, but in no others.
                None => {
                    let may_run = self
                        .variants
                        .iter()
                        .any(|variant| name.matches(&variant.name));
                    (!may_run).then_some(false)
                }
            },
            TestProperty::Slow => Some(self.is_slow(outcomes)),
            TestProperty::Heavy => Some(outcomes.has(Outcomes::HEAVY)),
            TestProperty::Expected(outcome) => {
                let stated = outcomes.expected(instance.strict).contains(outcome);
                // Flags that contradict each other are expected to fail, and the number fuzzer forgives. Only the test's
                // source tells.
                let is_sure =
                    stated == (*outcome == Outcome::Fail) && !self.is_fuzzed(instance, outcomes);
                let case = if is_sure {
                    None
                } else {
                    self.make_case(instance.id(index)).ok()
                };
                Some(case.map_or(stated, |case| case.expectation.outcomes.contains(outcome)))
            }
            TestProperty::FailedLast => {
                let mut id = String::new();
                self.id_pieces(index, test_file, instance, |piece| id.push_str(piece));
                id.push_str(&self.narrowing.id_suffix);
                Some(self.narrowing.facts.failed.contains(&history_key(&id)))
            }
            _ => None,
        }
    }

    /// Returns the error for a run without tests: [`OpenError::NothingLeft`] if `--exclude` or `--filter` left none,
    /// `None` if there are no such options, or nothing was selected in the first place.
    pub(crate) fn nothing_left(&self) -> Option<OpenError> {
        let Self { narrowing, run, .. } = self;
        let found = self.test_files();
        let any_selected = found.selected > 0 || !narrowing.dropped.is_empty();
        if narrowing.is_empty() || !any_selected {
            return None;
        }
        let opened = self.suites.iter().map(|suite| suite.name.as_str());
        let suites: Vec<&str> = opened
            .chain(narrowing.dropped.iter().map(String::as_str))
            .collect();
        let variants: Vec<&str> = self
            .variants
            .iter()
            .map(|variant| variant.name.as_str())
            .collect();
        let all_excluded = found.selected == found.excluded && !narrowing.any_filtered;
        Some(narrowing.nothing_left(&run.options, all_excluded, &suites, &variants))
    }
}
