//! A test tree and its selected suites, opened for one run.

use std::collections::{BTreeSet, HashSet};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use flotilla_messages::{CaseId, TestCase, TestCaseProvider, TestEntry, TestName, UnrunnableTest};

use super::filter::SelectionFilters;
use super::instance::{InstanceKey, ListedInstance, SkipReason, TestInstance};
use super::open::names;
use super::project::Project;
use super::test::{Cache, Skipped, Test};
use super::test_table::{StartOrder, TestTable};
use super::unreachable::UnreachableSuite;
use super::upstream_suite::{UpstreamInstance, UpstreamSuite};
use crate::common::error::{OpenError, ReadError};
use crate::common::option_groups::FlakyTestPolicy;
use crate::expectations::{ExpectationQuery, ExpectationsFile, Outcomes, SuiteExpectations};
use crate::files::select::{NameFilter, SelectorOrigin, TestPattern, TestSelector};
use crate::interface::{
    MissingProgram, OpaqueTestKey, OpenSuite, ProjectConfig, SourceText, SuiteInfo, TestFile,
    Variant,
};

/// A test tree, opened for one run. Provides all selected tests and the way to run each of them.
///
/// Opening reads tables, configuration and status files. Directories are walked at first use, and
/// sources are read when a test needs them. A tree can be used from several threads.
#[derive(Debug)]
pub struct TestTree {
    pub(super) project: Project,
    /// The facts that all tests share.
    pub(super) run: Arc<ProjectConfig>,
    /// The name of the build in a run of several, which becomes part of the ids of its tests.
    pub(super) product: Option<String>,
    /// The selected variants in the order they run, followed by variants that some suites always
    /// run in.
    pub(super) variants: Vec<Variant>,
    /// The number of selected variants in [`Self::variants`].
    pub(super) selected_variant_count: usize,
    pub(super) selectors: Vec<TestSelector>,
    /// The TESTS arguments, if they are used as substrings of test names.
    pub(super) name_parts: Vec<String>,
    /// The state of `--exclude` and `--filter`.
    pub(super) selection_filters: SelectionFilters,
    pub(super) suites: Vec<SelectedSuite>,
    /// The files given with `--expectations` and `--skip-list`.
    pub(super) expectation_files: Vec<Arc<ExpectationsFile>>,
    /// All directories that may be suites.
    pub(super) directories: BTreeSet<String>,
    /// What runs if no tests are specified.
    pub(super) default_suites: Vec<String>,
    pub(super) gaps: SelectionGaps,
    pub(super) warnings: Vec<String>,
    pub(super) test_table: OnceLock<TestTable>,
    pub(super) cache: Cache,
    /// The instances in the run's shard, for round-robin sharding.
    pub(super) shard_members: OnceLock<HashSet<CaseId>>,
    pub(super) skipped: Skipped,
    /// Whether a rerun gives its tests different seeds.
    pub(super) has_mixed_seeds: bool,
}

/// The requested tests that a run cannot include.
#[derive(Clone, Debug, Default)]
pub struct SelectionGaps {
    /// The programs that are not built, for suites that were selected only through groups. Their
    /// tests are skipped.
    pub missing: Vec<MissingProgram>,
    /// The suites that are listed in groups but that no kind recognizes. They are skipped.
    pub unsupported: Vec<String>,
    /// What may be a selected suite, but is not where a run can find it.
    pub unreachable: Vec<UnreachableSuite>,
    /// Why selected suites were rejected, each with the suite's name. Their tests do not run.
    pub refused: Vec<String>,
    /// The number of things that were not understood in a tree that matches no known version. Each
    /// is also a warning.
    pub not_understood_count: usize,
}

impl TestTree {
    /// Returns the requested tests that the run cannot include.
    pub fn gaps(&self) -> &SelectionGaps {
        &self.gaps
    }

    /// Returns the non-fatal warnings, including those from test discovery once it has run.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.warnings.clone();
        if let Some(found) = self.test_table.get() {
            warnings.extend_from_slice(&found.warnings);
        }
        warnings
    }

    /// Whether all tests inherit the caller's LANG, because V8's runner would set it for none of
    /// them.
    pub fn keeps_lang(&self) -> bool {
        self.suites.iter().all(|suite| suite.info.keeps_lang)
    }

    /// Returns the environment variables that put the upstream runner in quiet mode.
    pub fn quiet_variables(&self) -> &[String] {
        &self.run.quiet_variables
    }

    /// Discovers the tests, if not done already.
    ///
    /// # Errors
    /// Fails if a directory cannot be read, since the run would then be smaller than requested.
    pub fn find_tests(&self) -> Result<(), &ReadError> {
        self.test_table().unreadable.as_ref().map_or(Ok(()), Err)
    }

    /// Returns all selected tests including skipped ones, in the order they start.
    pub fn listing(&self) -> impl Iterator<Item = ListedInstance> + Send {
        self.read_ahead();
        self.tests()
            .flat_map(Test::listed)
            .map(TestInstance::listed)
    }

    /// Prefetches the sources that determine the selected tests' instances, so that no thread has
    /// to read one again to list or name its test.
    pub(super) fn read_ahead(&self) {
        for suite in self
            .suites
            .iter()
            .filter(|suite| suite.info.instances_depend_on_source)
        {
            let tests = self.tests().filter(|test| test.suite.name == suite.name);
            let names: Vec<&str> = tests.map(|test| test.name).collect();
            suite.kind.read_ahead(&names);
        }
    }

    /// Returns a test's names without building its case, or `None` if there is no such test.
    pub fn name_of(&self, id: CaseId) -> Option<TestName> {
        self.instance(id).map(TestInstance::name)
    }

    /// Returns one instance of each test that was requested by name but is skipped entirely, or
    /// has nothing to run.
    pub(super) fn named_but_skipped(&self) -> Vec<TestInstance<'_>> {
        let mut named = HashSet::new();
        for selector in &self.selectors {
            if selector.origin == SelectorOrigin::Named
                && let TestPattern::Exact(name) = &selector.pattern
            {
                named.insert((selector.suite.as_str(), name.as_str()));
            }
        }
        let mut skipped = Vec::new();
        for test in self
            .tests()
            .filter(|test| test.is_named || named.contains(&(&test.suite.name, test.name)))
        {
            let listed = test.listed();
            if test.unfiltered_instances().is_empty() {
                skipped.push(test.whole());
            } else if listed.iter().all(|instance| instance.skip().is_some()) {
                skipped.extend(listed.first());
            }
        }
        skipped
    }

    /// Returns the error for a run without tests: [`OpenError::NothingLeft`] if `--exclude` or
    /// `--filter` removed them all, or `None` if neither was given or nothing was selected in the
    /// first place.
    pub(super) fn nothing_left(&self) -> Option<OpenError> {
        let Self {
            selection_filters,
            run,
            ..
        } = self;
        let found = self.test_table();
        let any_selected = found.selected_count > 0 || !selection_filters.dropped.is_empty();
        if selection_filters.is_empty() || !any_selected {
            return None;
        }
        let opened = self.suites.iter().map(|suite| suite.name.as_str());
        let suites: Vec<&str> = opened
            .chain(selection_filters.dropped.iter().map(String::as_str))
            .collect();
        let variants = names(&self.variants);
        let all_excluded =
            found.selected_count == found.excluded_count && !selection_filters.any_filtered;
        Some(selection_filters.nothing_left(&run.options, all_excluded, &suites, &variants))
    }

    /// Returns the table of selected tests, discovering them on first use.
    pub(super) fn test_table(&self) -> &TestTable {
        self.test_table.get_or_init(|| {
            let order = if self.run.options.no_sorting {
                StartOrder::Found
            } else if self.run.rules.heavy_first {
                StartOrder::HeavyThenSlow
            } else {
                StartOrder::First(self.slow_outcomes())
            };
            TestTable::find(&self.suites, &self.selection_filters, order)
        })
    }

    /// Returns the selected tests in the order they start.
    pub(super) fn tests(&self) -> impl Iterator<Item = Test<'_>> {
        (0..).map_while(|index| self.test(index))
    }

    /// Returns the test with this number.
    pub(super) fn test(&self, index: u32) -> Option<Test<'_>> {
        let found = self.test_table();
        let row = found.get(index)?;
        Some(Test {
            tree: self,
            suite: self.suites.get(usize::from(row.suite))?,
            suite_number: row.suite,
            index,
            name: found.name(row),
            key: row.key,
            outcomes: row.outcomes,
            is_named: row.is_named,
            is_excluded: row.is_excluded,
            known_strictness: &row.strictness,
        })
    }

    /// Returns the instance with this id.
    pub(super) fn instance(&self, id: CaseId) -> Option<TestInstance<'_>> {
        let (index, key) = InstanceKey::from_id(id)?;
        // An id from another run may refer to a variant that this run does not have.
        if key
            .variant
            .is_some_and(|variant| variant >= self.variants.len())
        {
            return None;
        }
        Some(self.test(index)?.instance(key))
    }

    /// Returns the opened suite of this name.
    pub(super) fn suite(&self, name: &str) -> Option<&SelectedSuite> {
        self.suites.iter().find(|suite| suite.name == name)
    }

    /// Returns why a test with these outcomes is skipped (V8's `StatusFileFilterProc`), if it is.
    pub(super) fn skip_reason(&self, outcomes: Outcomes) -> Option<SkipReason> {
        let options = &self.run.options;
        if outcomes.has(Outcomes::SKIP) && !options.select.run_skipped {
            Some(SkipReason::Rule)
        } else if options.select.slow().excludes(self.is_slow(outcomes)) {
            Some(SkipReason::Slow)
        } else if options
            .select
            .pass_fail()
            .excludes(outcomes.is_pass_or_fail())
        {
            Some(SkipReason::PassFail)
        } else if options.node.on_flaky() == FlakyTestPolicy::Skip
            && outcomes.has(Outcomes::FLAKY | Outcomes::SLOW)
        {
            Some(SkipReason::Flaky)
        } else {
            None
        }
    }

    /// Returns the outcomes that mark a test as slow.
    fn slow_outcomes(&self) -> Outcomes {
        if self.run.rules.heavy_is_slow {
            Outcomes::SLOW | Outcomes::HEAVY
        } else {
            Outcomes::SLOW
        }
    }

    /// Whether a test with these outcomes is slow.
    pub(super) fn is_slow(&self, outcomes: Outcomes) -> bool {
        outcomes.has(self.slow_outcomes())
    }

    /// Reads a test's source.
    ///
    /// # Errors
    /// The source cannot be read, or there is no such test.
    pub fn source(&self, id: CaseId) -> Result<Vec<u8>, ReadError> {
        let path = match self.instance(id).map(|instance| instance.test.source()) {
            Some(SourceText::Text(text)) => return Ok(text.into_bytes()),
            Some(SourceText::File(path)) => path,
            None => PathBuf::new(),
        };
        crate::files::read(self.run.root(), &path)
    }
}

impl TestCaseProvider for TestTree {
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_> {
        self.read_ahead();
        Box::new(self.tests().flat_map(Test::entries_noting_skips))
    }

    fn entries_named(&self, names: &HashSet<&str>) -> Vec<TestEntry> {
        self.tests()
            .filter(|test| names.contains(test.full_name().as_str()))
            .flat_map(Test::listed)
            .filter(|instance| instance.skip().is_none())
            .map(TestInstance::entry)
            .collect()
    }

    fn source_file(&self, id: CaseId) -> Option<PathBuf> {
        match self.instance(id)?.test.source() {
            SourceText::File(path) => Some(path),
            SourceText::Text(_) => None,
        }
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        self.instance(id)
            .ok_or_else(|| UnrunnableTest::no_such_test(id))?
            .case()
    }
}

/// A selected suite, with the data that its tests share.
#[derive(Debug)]
pub struct SelectedSuite {
    /// The suite's name, which is also the name of its directory.
    pub name: String,
    /// The expectations for the suite's tests.
    pub status: SuiteExpectations,
    /// The filter that matches the selected tests.
    pub filter: NameFilter,
    /// The properties shared by all of the suite's tests.
    pub info: SuiteInfo,
    /// The suite as its kind implements it.
    pub kind: Box<dyn OpenSuite>,
    /// Why all of the suite's results may be unreliable: a table or code in the suite or the tree
    /// was not understood.
    pub unreliable_reason: Option<String>,
    /// The upstream runner's listing of the suite, if it was queried.
    pub(super) upstream_suite: Option<UpstreamSuite>,
}

impl SelectedSuite {
    /// Returns a test's file, or an empty default if the suite's test names determine their files.
    pub fn file(&self, key: OpaqueTestKey) -> TestFile<'_> {
        self.kind.file(key).unwrap_or_default()
    }

    /// Returns a test in the form that expectations are matched against.
    pub fn subject<'a>(&'a self, name: &'a str, key: OpaqueTestKey) -> ExpectationQuery<'a> {
        ExpectationQuery {
            name,
            mode: self.kind.modes(key).own,
            file: self.kind.file(key).map(|file| file.path),
        }
    }

    /// Returns the instances that the upstream runner listed for a test, or `None` if it was not
    /// queried.
    pub(super) fn upstream_instances(
        &self,
        name: &str,
        key: OpaqueTestKey,
    ) -> Option<&[UpstreamInstance]> {
        Some(
            self.upstream_suite
                .as_ref()?
                .of(name, self.file(key).detail.is_some()),
        )
    }

    /// Returns the outcomes that apply to a test in every variant and mode.
    pub fn outcomes(&self, name: &str, key: OpaqueTestKey) -> Outcomes {
        let mut from_status = self.status.base.outcomes(name);
        if self
            .upstream_instances(name, key)
            .is_some_and(|instances| !instances.is_empty())
        {
            from_status.remove(Outcomes::SKIP);
        }
        self.status
            .outcomes_over(self.subject(name, key), from_status)
    }

    /// Returns a test's source.
    pub fn source(&self, name: &str, key: OpaqueTestKey) -> SourceText {
        let upstream_instances = self.upstream_instances(name, key).unwrap_or_default();
        match upstream_instances
            .first()
            .and_then(|listed| listed.upstream.file.clone())
        {
            Some(file) => SourceText::File(file),
            None if key == OpaqueTestKey::UPSTREAM_ONLY => SourceText::Text(String::new()),
            None => self.kind.source(name, key),
        }
    }

    /// Like [`OpenSuite::tests`], followed by the tests that only the upstream runner found.
    pub fn walk(
        &self,
        enter: &dyn Fn(&str) -> bool,
        visit: &mut dyn FnMut(&str, OpaqueTestKey),
        warnings: &mut Vec<String>,
    ) -> Result<(), ReadError> {
        self.kind.tests(enter, visit, warnings)?;
        for name in self
            .upstream_suite
            .iter()
            .flat_map(UpstreamSuite::upstream_only)
        {
            visit(name, OpaqueTestKey::UPSTREAM_ONLY);
        }
        Ok(())
    }

    /// Calls `visit` for the suite's tests, selected or not, in the directories that `enter`
    /// accepts and that can be read.
    pub fn visit(&self, enter: &dyn Fn(&str) -> bool, visit: &mut dyn FnMut(&str, OpaqueTestKey)) {
        // The error is only logged here. If the directory contains selected tests, test discovery
        // reports it.
        if let Err(error) = self.walk(enter, visit, &mut Vec::new()) {
            log::debug!("not all tests of {} are known: {error}", self.name);
        }
    }

    /// Makes a filter match the tests whose source files it selects, whatever their names.
    pub fn with_files_resolved(&self, mut filter: NameFilter) -> NameFilter {
        if filter.files().next().is_some() {
            self.visit(&|_| true, &mut |name, key| {
                if let SourceText::File(file) = self.source(name, key) {
                    filter.add_test_in(&file, name);
                }
            });
        }
        filter
    }

    /// Returns whether the suite has a test with this name, selected or not. Only walks the
    /// directories on the path to it.
    pub fn has_test(&self, name: &str) -> bool {
        let mut found = false;
        let enter = |dir: &str| name.starts_with(dir);
        self.visit(&enter, &mut |test, _| found |= test == name);
        found
    }

    /// Returns the names of all tests of the suite, whether selected or not, as far as its
    /// directories can be read.
    pub fn all_names(&self) -> Vec<String> {
        let mut names = Vec::new();
        self.visit(&|_| true, &mut |name, _| names.push(name.to_owned()));
        names
    }
}
