//! A compact table of the selected tests in start order, before variants are applied.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use super::filter::SelectionFilters;
use super::tree::SelectedSuite;
use crate::common::error::ReadError;
use crate::common::map_in_parallel;
use crate::expectations::Outcomes;
use crate::files::select::NameFilter;
use crate::interface::{OpaqueTestKey, Strictness};

/// The maximum number of suites that are walked concurrently. The first test cannot start until all
/// suites are walked.
const WALKERS: usize = 3;

/// A test before variants are applied.
#[derive(Clone, Debug)]
pub struct TestRow {
    name_start: u32,
    name_len: u32,
    /// Index of the test's suite.
    pub suite: u16,
    /// The key by which the suite's kind identifies the test.
    pub key: OpaqueTestKey,
    /// The outcomes that apply in all variants.
    pub outcomes: Outcomes,
    /// Whether the user selected this test individually. If so, the `exclude` setting reports it as
    /// skipped instead of removing it.
    pub is_named: bool,
    /// Whether the `exclude` setting skips the test in all variants.
    pub is_excluded: bool,
    /// The test's modes, once its source has been read. Its names depend on them.
    pub strictness: OnceLock<Strictness>,
}

impl TestRow {
    /// Returns a sort key that restores the order in which a suite's tests were found.
    pub fn discovery_order(&self) -> u32 {
        self.name_start
    }
}

/// The order in which tests start.
#[derive(Clone, Copy, Debug)]
pub enum StartOrder {
    /// In the order they were found.
    Found,
    /// Tests with any of these outcomes first.
    First(Outcomes),
    /// HEAVY tests first, then SLOW ones, then the others.
    HeavyThenSlow,
}

/// All selected tests.
#[derive(Debug, Default)]
pub struct TestTable {
    /// All names, concatenated.
    names: String,
    /// The tests in the order they start. Where the [`StartOrder`] ties, suites are in the order
    /// of selection, and tests in the order of the walk.
    list: Vec<TestRow>,
    /// The indices of the selectors that matched a test.
    pub matched: BTreeSet<usize>,
    /// The number of tests that selectors matched.
    pub selected_count: usize,
    /// How many of those `--exclude` removed.
    pub excluded_count: usize,
    /// The indices of the `--exclude` selectors that matched one of these tests.
    pub excluding: BTreeSet<usize>,
    /// Messages for the user from the walk.
    pub warnings: Vec<String>,
    /// The first directory that could not be read, in which case tests may be missing.
    pub unreadable: Option<ReadError>,
}

impl TestTable {
    /// Discovers the suites' tests that pass `selection_filters`, and sorts them by `order`.
    pub fn find(
        suites: &[SelectedSuite],
        selection_filters: &SelectionFilters,
        order: StartOrder,
    ) -> Self {
        let parts = map_in_parallel(suites, WALKERS, |index, suite| {
            let mut part = Self::default();
            part.find_in(
                suite,
                u16::try_from(index).unwrap_or(u16::MAX),
                selection_filters,
            );
            part
        });
        let mut test_table = parts
            .into_iter()
            .reduce(Self::followed_by)
            .unwrap_or_default();
        // These sorts are stable, so that each part keeps its order.
        match order {
            StartOrder::Found => {}
            StartOrder::First(outcomes) => {
                test_table
                    .list
                    .sort_by_key(|row| !row.outcomes.has(outcomes));
            }
            StartOrder::HeavyThenSlow => test_table.list.sort_by_key(|row| {
                let heavy = row.outcomes.has(Outcomes::HEAVY);
                (!heavy, heavy || !row.outcomes.has(Outcomes::SLOW))
            }),
        }
        test_table
    }

    fn find_in(&mut self, suite: &SelectedSuite, index: u16, selection_filters: &SelectionFilters) {
        let Self {
            names,
            list,
            matched,
            selected_count,
            excluded_count,
            excluding,
            warnings,
            unreadable,
        } = self;
        let exclusions = suite.with_files_resolved(selection_filters.exclusion_filter(&suite.name));
        let narrows = !selection_filters.is_empty();
        let mut visit = |name: &str, key: OpaqueTestKey| {
            let matches = |filter: &NameFilter, mark: &mut dyn FnMut(usize)| {
                if key == OpaqueTestKey::UPSTREAM_ONLY {
                    filter.matches_with_ancestors(name, mark)
                } else {
                    filter.matches(name, mark)
                }
            };
            let mut is_named = false;
            let is_selected = matches(&suite.filter, &mut |selector| {
                matched.insert(selector);
                is_named |= selection_filters.named.contains_key(&selector);
            });
            if !is_selected {
                return;
            }
            *selected_count += 1;
            let is_excluded = narrows
                && matches(&exclusions, &mut |exclusion| {
                    excluding.insert(exclusion);
                    is_named &= selection_filters.exclusions[exclusion].is_configured;
                });
            if is_excluded && !is_named {
                *excluded_count += 1;
                return;
            }
            let outcomes = suite.outcomes(name, key);
            if narrows && !selection_filters.may_match(suite, name, key) {
                return;
            }
            // No real tree has 4 GiB of names. Tests beyond that limit are dropped rather than
            // given the wrong name.
            let (Ok(name_start), Ok(name_len)) =
                (u32::try_from(names.len()), u32::try_from(name.len()))
            else {
                return;
            };
            names.push_str(name);
            list.push(TestRow {
                name_start,
                name_len,
                suite: index,
                key,
                outcomes,
                is_named,
                is_excluded,
                strictness: OnceLock::new(),
            });
        };
        let walked = suite.walk(
            &|prefix| suite.filter.may_match_below(prefix),
            &mut visit,
            warnings,
        );
        if let Err(error) = walked {
            unreadable.get_or_insert(error);
        }
    }

    /// Appends the tests of the next suite.
    fn followed_by(mut self, next: Self) -> Self {
        let offset = u32::try_from(self.names.len()).unwrap_or(u32::MAX);
        // The same limit as in `find_in`.
        let moved = |test: TestRow| {
            Some(TestRow {
                name_start: test.name_start.checked_add(offset)?,
                ..test
            })
        };
        self.list.extend(next.list.into_iter().filter_map(moved));
        self.names.push_str(&next.names);
        self.matched.extend(next.matched);
        self.excluding.extend(next.excluding);
        self.selected_count += next.selected_count;
        self.excluded_count += next.excluded_count;
        self.warnings.extend(next.warnings);
        self.unreadable = self.unreadable.or(next.unreadable);
        self
    }

    /// Returns a test's name within its suite.
    pub fn name(&self, row: &TestRow) -> &str {
        let start = row.name_start as usize;
        self.names
            .get(start..start + row.name_len as usize)
            .unwrap_or_default()
    }

    /// Returns the test with this 0-based number.
    pub fn get(&self, index: u32) -> Option<&TestRow> {
        self.list.get(index as usize)
    }

    /// Returns all tests with their numbers.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &TestRow)> {
        (0..).zip(&self.list)
    }
}
