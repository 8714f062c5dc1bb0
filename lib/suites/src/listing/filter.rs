//! Applies `--exclude` and `--filter` to the tests that TESTS selects, and finds the arguments that
//! match nothing.
//!
//! Tests are filtered as early as possible: a suite before it is opened, a test when it is
//! discovered, and its instances only if the decision depends on them. A run without these options
//! skips all of this.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::{Arc, OnceLock};

use flotilla_messages::suggestion::{hint, nearest};
use flotilla_os::PathExt;

use super::select::SelectionContext;
use super::test::Test;
use super::tree::{SelectedSuite, TestTree};
use crate::common::error::OpenError;
use crate::common::options::{FilterContext, TreeOptions};
use crate::common::unique;
use crate::files::select::{
    NameFilter, SelectorOrigin, TestPattern, TestSelector, UnmatchedSelector, suggestion,
};
use crate::interface::{OpaqueTestKey, ProjectConfig, SourceText};
use crate::syntax::filter::{FilterError, NamePattern, TestFilter, TestProperty};

/// The number of unmatched selectors that get a suggestion.
const MAX_SUGGESTIONS: usize = 10;

/// The phrase with which messages refer to the `exclude` setting.
pub const EXCLUDE_SETTING: &str = "the setting `exclude`";

/// One selector of `--exclude`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExcludeSelector {
    /// The tests to exclude.
    pub selector: TestSelector,
    /// The only variation to exclude, such as `stress`, or `None` to exclude all.
    pub variation: Option<String>,
    /// Whether it comes from the setting `exclude`.
    pub is_configured: bool,
}

impl ExcludeSelector {
    /// Returns the only excluded variant, or `None` if all are excluded.
    pub fn variant(&self) -> Option<&str> {
        self.variation.as_deref()?.split(',').next()
    }
}

/// The state of a run's `--exclude` and `--filter` options.
#[derive(Debug, Default)]
pub struct SelectionFilters {
    /// The selectors of `--exclude`.
    pub exclusions: Vec<ExcludeSelector>,
    /// Maps the index of each TESTS selector that specifies a single test to that test's suite. If
    /// the `exclude` setting matches such a test, the test is reported as skipped instead of being
    /// removed, so that the user learns why it doesn't run.
    pub named: BTreeMap<usize, String>,
    /// The filter expressions. A test must match all of them.
    pub filters: Vec<TestFilter>,
    /// The facts that the filters need and the tree cannot provide.
    pub facts: Arc<FilterContext>,
    /// The suites that were not opened because all their tests are excluded.
    pub dropped: BTreeSet<String>,
    /// Whether any of those suites was dropped by a filter rather than by `--exclude`.
    pub any_filtered: bool,
    /// The filter for the `exclusions` that have a variation. It is built on first use, so
    /// `exclusions` must not change after that.
    by_variation: OnceLock<NameFilter>,
    /// Whether each instance must be checked separately.
    pub by_instance: bool,
}

impl SelectionFilters {
    /// Reads the options.
    ///
    /// # Errors
    /// Fails if a filter refers to a suite or variant that does not exist. `known` are the existing
    /// suites.
    pub fn new(
        run: &ProjectConfig,
        selectors: &[TestSelector],
        exclusions: Vec<ExcludeSelector>,
        known: &[String],
    ) -> Result<Self, FilterError> {
        let filters = run.options.filters.clone();
        let variants: Vec<&str> = run.variants.names();
        let suites: Vec<&str> = known.iter().map(String::as_str).collect();
        let mut by_instance = exclusions
            .iter()
            .any(|exclusion| exclusion.variation.is_some());
        for filter in &filters {
            for (predicate, _) in filter.expr.predicates() {
                let unknown = match &predicate.property {
                    TestProperty::Suite(name) => unknown("suite", name, &suites),
                    TestProperty::Variant(name) => unknown("variant", name, &variants),
                    _ => None,
                };
                if let Some((message, more)) = unknown {
                    return Err(filter.error(predicate.at, message, vec![more]));
                }
                by_instance |= !matches!(
                    predicate.property,
                    TestProperty::Suite(_)
                        | TestProperty::Name(_)
                        | TestProperty::NameRegex(_)
                        | TestProperty::Changed(_)
                );
            }
        }
        let facts = Arc::clone(&run.options.facts);
        let mut named = BTreeMap::new();
        if !run.options.select.exclude.is_empty() {
            let of_one_test = selectors
                .iter()
                .enumerate()
                .filter(|(_, selector)| selector.names_one_test());
            named.extend(of_one_test.map(|(index, selector)| (index, selector.suite.clone())));
        }
        Ok(Self {
            exclusions,
            named,
            filters,
            facts,
            by_instance,
            ..Self::default()
        })
    }

    /// Interprets each `--exclude` argument as a printed name where possible, as for TESTS: `s/a
    /// (stress)` means the test `s/a` in that variant, and only means a test literally called `a
    /// (stress)` if there is no such variant. `variants` are the selected variants.
    pub fn prefer_printed_names(&mut self, suites: &[SelectedSuite], variants: &[&str]) {
        let is_printed = |exclusion: &&ExcludeSelector| {
            let TestPattern::Exact(name) = &exclusion.selector.pattern else {
                return false;
            };
            exclusion
                .variant()
                .is_some_and(|variant| variants.contains(&variant))
                && suites
                    .iter()
                    .any(|suite| suite.name == exclusion.selector.suite && suite.has_test(name))
        };
        let printed = self
            .exclusions
            .iter()
            .filter(is_printed)
            .map(|exclusion| exclusion.selector.text.clone());
        let printed: BTreeSet<String> = printed.collect();
        self.exclusions.retain(|exclusion| {
            exclusion.variation.is_some() || !printed.contains(&exclusion.selector.text)
        });
    }

    /// Returns a warning for each suite, directory or pattern in TESTS that the `exclude` setting
    /// excludes entirely.
    pub fn hidden_selectors<'a>(
        &'a self,
        selectors: &'a [TestSelector],
    ) -> impl Iterator<Item = String> {
        let is_hidden = |named: &&TestSelector| {
            named.origin == SelectorOrigin::Named
                && !named.names_one_test()
                && self.exclusions.iter().any(|exclusion| {
                    let TestSelector { suite, pattern, .. } = &exclusion.selector;
                    exclusion.is_configured
                        && exclusion.variation.is_none()
                        && *suite == named.suite
                        && [&named.pattern, &TestPattern::All].contains(&pattern)
                })
        };
        let hidden = selectors.iter().filter(is_hidden);
        hidden.map(|named| format!("{} is left out by {EXCLUDE_SETTING}", named.text))
    }

    /// Whether neither option was given.
    pub fn is_empty(&self) -> bool {
        self.exclusions.is_empty() && self.filters.is_empty()
    }

    /// Returns whether any test in a suite may remain. If not, records the suite as dropped, and it
    /// need not be opened.
    pub fn keep_or_drop_suite(&mut self, suite: &str) -> bool {
        let has_named_test = self.named.values().any(|named| named == suite);
        let is_whole = |exclusion: &ExcludeSelector| {
            exclusion.variation.is_none()
                && !(exclusion.is_configured && has_named_test)
                && exclusion.selector.suite == suite
                && exclusion.selector.pattern == TestPattern::All
        };
        let excluded = self.exclusions.iter().any(is_whole);
        let has = |property: &TestProperty| match property {
            TestProperty::Suite(name) => Some(name.matches(suite)),
            _ => None,
        };
        let filtered = !self.may_select(&has);
        if excluded || filtered {
            self.any_filtered |= !excluded;
            self.dropped.insert(suite.to_owned());
        }
        !excluded && !filtered
    }

    /// Whether a suite was not opened because all its tests are excluded.
    pub fn is_dropped(&self, suite: &str) -> bool {
        self.dropped.contains(suite)
    }

    /// Returns the filter for a suite's tests that are excluded in all variations.
    pub fn exclusion_filter(&self, suite: &str) -> NameFilter {
        let of_suite = |(_, one): &(usize, &ExcludeSelector)| {
            one.selector.suite == suite && one.variation.is_none()
        };
        let selectors = self.exclusions.iter().enumerate().filter(of_suite);
        NameFilter::new(selectors.map(|(i, one)| (i, &one.selector)))
    }

    /// Returns the indices of the exclusions that match `test` and are limited to one variation,
    /// such as `stress`.
    pub fn with_variation(&self, test: Test<'_>) -> Vec<usize> {
        let filter = self.by_variation.get_or_init(|| {
            let all = self.exclusions.iter().enumerate();
            NameFilter::new(
                all.filter_map(|(i, one)| one.variation.is_some().then_some((i, &one.selector))),
            )
        });
        let mut found = Vec::new();
        filter.matches(test.name, |i| found.push(i));
        found.retain(|i| self.exclusions[*i].selector.suite == test.suite.name);
        found
    }

    /// Returns whether any instance of a test may match the filters.
    pub fn may_match(&self, suite: &SelectedSuite, test: &str, key: OpaqueTestKey) -> bool {
        let has = |property: &TestProperty| self.has(suite, test, key, property);
        self.may_select(&has)
    }

    /// Returns true unless a filter evaluates to false for these properties. `has` returns `None`
    /// for an unknown property.
    pub fn may_select(&self, has: &impl Fn(&TestProperty) -> Option<bool>) -> bool {
        self.filters
            .iter()
            .all(|filter| filter.expr.selects(has) != Some(false))
    }

    /// Returns whether a test has a property, if that is the same for all of its instances.
    pub fn has(
        &self,
        suite: &SelectedSuite,
        test: &str,
        key: OpaqueTestKey,
        property: &TestProperty,
    ) -> Option<bool> {
        match property {
            TestProperty::Suite(name) => Some(name.matches(&suite.name)),
            TestProperty::Name(name) => Some(name.matches_test(&suite.name, test)),
            TestProperty::NameRegex(regex) => Some(regex.matches(test)),
            TestProperty::Changed(revision) => {
                let changed = self.facts.changed.get(revision)?;
                Some(match suite.source(test, key) {
                    // The test may be a link to a file that was changed.
                    SourceText::File(path) => {
                        changed.has_test(&path)
                            || path
                                .real_path()
                                .is_ok_and(|target| changed.has_test(&target))
                    }
                    SourceText::Text(_) => false,
                })
            }
            _ => None,
        }
    }

    /// Returns the error for a run without tests, with hints if a filter refers to something that
    /// is not selected. `all_excluded` means that `--exclude` removed every test before filtering.
    /// `suites` and `variants` are the selected ones.
    pub fn nothing_left(
        &self,
        options: &TreeOptions,
        all_excluded: bool,
        suites: &[&str],
        variants: &[&str],
    ) -> OpenError {
        let selected = match (options.previous_tests.is_empty(), options.tests.is_empty()) {
            (true, true) => "run by default",
            (true, false) => "TESTS select",
            (false, _) => "--rerun-failed selects",
        };
        if all_excluded || self.filters.is_empty() {
            let option = if options.exclude.is_empty() && !options.select.exclude.is_empty() {
                EXCLUDE_SETTING
            } else {
                "--exclude"
            };
            let why = format!("{option} removes all tests that {selected}");
            return OpenError::NothingLeft {
                why,
                hints: Vec::new(),
            };
        }
        let texts: Vec<&str> = self.filters.iter().map(TestFilter::text).collect();
        let among = if self.exclusions.is_empty() {
            selected
        } else {
            "--exclude leaves"
        };
        let why = format!(
            "--filter '{}' matches none of the tests that {among}",
            texts.join("' and '")
        );
        OpenError::NothingLeft {
            why,
            hints: self.hints(suites, variants),
        }
    }

    /// Returns the error for a run in which every suite was dropped.
    pub fn no_suite_left(&self, options: &TreeOptions, variants: &[&str]) -> OpenError {
        let suites: Vec<&str> = self.dropped.iter().map(String::as_str).collect();
        self.nothing_left(options, !self.any_filtered, &suites, variants)
    }

    fn hints(&self, suites: &[&str], variants: &[&str]) -> Vec<String> {
        let mut hints = Vec::new();
        let predicates = self
            .filters
            .iter()
            .flat_map(|filter| filter.expr.predicates());
        for (predicate, _) in predicates.filter(|(_, wanted)| *wanted) {
            let hint = match &predicate.property {
                TestProperty::Suite(name) if !suites.iter().any(|suite| name.matches(suite)) => {
                    format!("the suite {name} is not selected: add it to TESTS")
                }
                TestProperty::Variant(name)
                    if !variants.iter().any(|variant| name.matches(variant)) =>
                {
                    format!("the variant {name} is not selected: --variants={name} selects it")
                }
                _ => continue,
            };
            hints.push(hint);
        }
        unique(hints)
    }
}

/// If `name` matches none of the `known` names, returns an error message and a line that lists
/// them.
fn unknown(what: &str, name: &NamePattern, known: &[&str]) -> Option<(String, String)> {
    if known.iter().any(|known| name.matches(known)) {
        return None;
    }
    let near = hint(nearest(name.text(), known.iter().copied()));
    Some((
        format!("unknown {what} '{}'{near}", name.text()),
        format!("{what}s here: {}", known.join(" ")),
    ))
}

/// The names of all tests in each suite, loaded lazily.
struct SuiteNames<'a> {
    tree: &'a TestTree,
    names: HashMap<&'a str, Vec<String>>,
}

impl<'a> SuiteNames<'a> {
    fn new(tree: &'a TestTree) -> Self {
        Self {
            tree,
            names: HashMap::new(),
        }
    }

    fn in_suite(&mut self, name: &'a str) -> Vec<&str> {
        let suite = self.tree.suite(name);
        let names = self
            .names
            .entry(name)
            .or_insert_with(|| suite.map(SelectedSuite::all_names).unwrap_or_default());
        names.iter().map(String::as_str).collect()
    }

    /// Returns whether the tree may contain a test that the exclusion matches. A suite that was not
    /// opened is assumed to contain one.
    fn may_have(&mut self, exclusion: &'a ExcludeSelector) -> bool {
        let selector = &exclusion.selector;
        let is_variant = |variant| self.tree.run.variants.names().contains(&variant);
        let is_opened = self.tree.suite(&selector.suite).is_some();
        let filter = NameFilter::new([(0, selector)].into_iter());
        // The variation may be a mode rather than a variant, and modes are only known for selected
        // tests. So an unknown variation only rules out a match if the exclusion matches a selected
        // test.
        let is_selected = self
            .tree
            .tests()
            .any(|test| test.suite.name == selector.suite && filter.matches(test.name, |_| ()));
        (exclusion.variant().is_none_or(is_variant) || !is_selected)
            && (!is_opened
                || self
                    .in_suite(&selector.suite)
                    .iter()
                    .any(|name| filter.matches(name, |_| ())))
    }
}

/// The `--exclude` arguments that excluded no test.
#[derive(Debug)]
pub struct IneffectiveExclusions {
    /// Arguments that match no test in the tree, with suggestions.
    pub unmatched: Vec<UnmatchedSelector>,
    /// Arguments whose tests are not selected anyway.
    pub unselected: Vec<String>,
}

impl IneffectiveExclusions {
    /// Keeps only the arguments that had no effect in another build either.
    pub(super) fn intersect(&mut self, other: &Self) {
        let is_unmatched = |text: &str| other.unmatched.iter().any(|entry| entry.selector == text);
        self.unselected
            .retain(|text| other.unselected.contains(text) || is_unmatched(text));
        // An argument that matches a test in any build is not a mistake.
        for entry in &self.unmatched {
            if other.unselected.contains(&entry.selector) {
                self.unselected.push(entry.selector.clone());
            }
        }
        self.unmatched.retain(|entry| is_unmatched(&entry.selector));
    }
}

impl TestTree {
    /// Returns the typed selectors that matched no test. Walks the suites.
    pub fn unmatched(&self) -> Vec<UnmatchedSelector> {
        let selectors = || self.selectors.iter().enumerate();
        // Several selectors may come from the same argument, and one match is enough. A selector
        // for a suite that was not opened is assumed to match.
        let mut accounted_for: HashSet<&str> = selectors()
            .filter(|(i, selector)| {
                let is_refused =
                    !self.gaps.refused.is_empty() && self.suite(&selector.suite).is_none();
                self.test_table().matched.contains(i)
                    || is_refused
                    || self.selection_filters.is_dropped(&selector.suite)
            })
            .map(|(_, selector)| selector.text.as_str())
            .collect();
        let typed = selectors().filter(|(_, selector)| selector.is_typed());
        typed
            .filter(|(_, selector)| accounted_for.insert(&selector.text))
            .map(|(_, selector)| self.as_unmatched(selector))
            .collect()
    }

    fn as_unmatched(&self, selector: &TestSelector) -> UnmatchedSelector {
        UnmatchedSelector {
            selector: selector.text.clone(),
            nearest: None,
            is_optional: self.run.is_optional(&selector.text),
            parsed: selector.clone(),
        }
    }

    /// Adds a suggestion to each of the first few selectors. Each is compared with all names in its suite.
    pub fn add_suggestions(&self, unmatched: &mut [UnmatchedSelector]) {
        let mut all_names = SuiteNames::new(self);
        for UnmatchedSelector {
            nearest, parsed, ..
        } in unmatched.iter_mut().take(MAX_SUGGESTIONS)
        {
            let names = all_names.in_suite(&parsed.suite);
            *nearest =
                suggestion(parsed, &names).filter(|text| self.selects(text, &parsed.suite, &names));
        }
    }

    /// Returns the `--exclude` arguments that had no effect. Walks the suites.
    pub fn ineffective_exclusions(&self) -> IneffectiveExclusions {
        let exclusions = &self.selection_filters.exclusions;
        let mut names = SuiteNames::new(self);
        let mut unmatched = Vec::new();
        let mut unselected = Vec::new();
        let texts: BTreeSet<&str> = exclusions
            .iter()
            .map(|exclusion| exclusion.selector.text.as_str())
            .collect();
        for text in texts {
            let of_text: Vec<(usize, &ExcludeSelector)> = exclusions
                .iter()
                .enumerate()
                .filter(|(_, one)| one.selector.text == text)
                .collect();
            if of_text.iter().any(|(i, one)| self.has_effect(*i, one)) {
                continue;
            }
            match of_text.first() {
                Some((_, first)) if !of_text.iter().any(|(_, one)| names.may_have(one)) => {
                    unmatched.push(self.as_unmatched(&first.selector));
                }
                // A setting serves every selection.
                _ if of_text.iter().any(|(_, one)| one.is_configured) => {}
                _ => unselected.push(text.to_owned()),
            }
        }
        self.add_suggestions(&mut unmatched);
        IneffectiveExclusions {
            unmatched,
            unselected,
        }
    }

    /// Returns the TESTS arguments that select the test with this full name.
    pub fn selected_by(&self, name: &str) -> Vec<&str> {
        let (suite, test) = name.split_once('/').unwrap_or((name, ""));
        let mut texts = Vec::new();
        if let Some(suite) = self.suite(suite) {
            suite.filter.matches(test, |i| {
                texts.extend(self.selectors.get(i).map(|selector| selector.text.as_str()));
            });
        }
        texts
    }

    /// Returns whether the exclusion with this index removes any selected test.
    fn has_effect(&self, index: usize, exclusion: &ExcludeSelector) -> bool {
        match exclusion.variant() {
            Some(_) => self.tests().any(|test| {
                self.selection_filters.with_variation(test).contains(&index)
                    && test
                        .unfiltered_instances()
                        .iter()
                        .any(|instance| instance.is_excluded_by(exclusion))
            }),
            None => {
                self.test_table().excluding.contains(&index)
                    || self.selection_filters.is_dropped(&exclusion.selector.suite)
            }
        }
    }

    /// Returns whether an argument would select any of these tests in a suite.
    fn selects(&self, text: &str, suite: &str, names: &[&str]) -> bool {
        let known = self.directories.iter().cloned().collect();
        let selectors = SelectionContext::new(&self.project, known).selectors_of_text(text);
        let filter = NameFilter::new(
            selectors
                .iter()
                .filter(|selector| selector.suite == suite)
                .enumerate(),
        );
        names.iter().any(|name| filter.matches(name, |_| ()))
    }
}
