//! Combines several builds into one run, and repeats tests.
//!
//! From 2012 to 2017, V8's runner ran the tests of each architecture and mode one after another.
//! Here each build is a separate [`TestTree`], and [`BuildMatrix`] combines them into one source of cases.
//! They share the machine's job slots, the peers and the reports, and a build's first test does not
//! wait for the previous build's last test.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use flotilla_messages::{
    CaseId, CrashRule, HostFileSkips, SkippedTest, SmokeTest, TestCase, TestCaseProvider,
    TestEntry, TestLabels, TestName, TestProgram, UnrunnableTest, history_key,
};

use super::description::TreeDescription;
use super::filter::IneffectiveExclusions;
use super::instance::{ListedInstance, TestInstance};
use super::repeats::{MAX_RUNS, RepeatSettings, TREE_BITS, shuffled};
use super::tree::{SelectedSuite, SelectionGaps, TestTree};
use crate::common::error::{EngineError, OpenError, ReadError};
use crate::common::layout::V8_BUILD_CONFIG;
use crate::common::unique;
use crate::files::select::UnmatchedSelector;
use crate::interface::{Conventions, ScoringMethod, SkipOrigin, SourceText, TreeLayout};

/// The value of LANG that V8's runner sets (V8 9.2 `base_runner.py`).
pub const V8_LANG: &str = "en_US.UTF-8";

/// How the environment of all tests of a run differs from the caller's.
#[derive(Clone, Copy, Debug, Default)]
pub struct EnvironmentRules {
    /// Whether tests inherit the caller's LANG; see [`TestTree::keeps_lang`].
    pub keeps_lang: bool,
    /// Whether the sanitizers and Valgrind are configured so that no report is missed.
    pub has_strict_sanitizers: bool,
}

/// The number of listed tests after which endless repeats start no new round. Each listed test uses
/// 40 bytes of memory until the run ends.
const MAX_ENDLESS_TESTS: u64 = 2_000_000;

/// The reason why builds cannot run together.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BuildMatrixError {
    /// There are no products.
    #[error("there is no build to test")]
    None,
    /// There are more products and rounds than an id has room for.
    #[error(
        "there are {build_matrix} builds and {rounds} runs of each test, which is more than {MAX_RUNS} in total"
    )]
    TooMany {
        /// Number of builds.
        build_matrix: usize,
        /// Number of runs of each test.
        rounds: u32,
    },
    /// Two products have the same name, so reports could not tell them apart.
    #[error("{0} is specified twice")]
    Twice(String),
    /// One build would be reported as several.
    #[error("all builds have the same programs; test each in a run of its own, with --shell")]
    SamePrograms,
}

/// One or several opened trees as one source of cases.
///
/// With one tree whose tests run once, the tree's ids and names are unchanged. With several trees,
/// the product is part of each test's id and of its name's detail, so that the history, JUnit and
/// JSON keep them apart. The runs of a repeated test share its id, because they are all the same
/// test, but their names differ.
#[derive(Debug)]
pub struct BuildMatrix {
    /// Never empty.
    trees: Vec<TestTree>,
    gaps: SelectionGaps,
    repeats: RepeatSettings,
    /// The seed of a random order.
    shuffle_seed: Option<u32>,
}

impl BuildMatrix {
    /// Combines these trees, in this order.
    ///
    /// # Errors
    /// [`BuildMatrixError`] if there are no trees, too many, or indistinguishable ones.
    pub fn new(
        mut trees: Vec<TestTree>,
        repeats: RepeatSettings,
    ) -> Result<Self, BuildMatrixError> {
        let count = u32::try_from(trees.len()).unwrap_or(u32::MAX);
        let rounds = repeats.rounds(count);
        if trees.is_empty() {
            return Err(BuildMatrixError::None);
        }
        if rounds == 0 || count.checked_mul(rounds).is_none_or(|all| all > MAX_RUNS) {
            return Err(BuildMatrixError::TooMany {
                build_matrix: trees.len(),
                rounds,
            });
        }
        if count > 1 {
            let labels =
                TreeDescription::labels(&Vec::from_iter(trees.iter().map(TestTree::description)));
            for (number, (tree, label)) in trees.iter_mut().zip(&labels).enumerate() {
                if labels[..number].contains(label) {
                    return Err(BuildMatrixError::Twice(label.clone()));
                }
                tree.product = Some(label.clone());
            }
            let run = &trees[0].run;
            if !run.options.list_only && trees.iter().all(|tree| tree.has_programs_of(&trees[0])) {
                if run.rules.layout == TreeLayout::Plain {
                    return Err(BuildMatrixError::SamePrograms);
                }
                // V8's and Node's runners accept this.
                trees[0]
                    .warnings
                    .push(BuildMatrixError::SamePrograms.to_string());
            }
        }
        // All builds belong to the same checkout, so they all reject the same suites.
        let mut gaps = trees[0].gaps.clone();
        for tree in &trees[1..] {
            gaps.missing.extend_from_slice(&tree.gaps.missing);
            gaps.unsupported.extend_from_slice(&tree.gaps.unsupported);
            gaps.not_understood_count += tree.gaps.not_understood_count;
        }
        Ok(Self {
            trees,
            gaps,
            repeats,
            shuffle_seed: None,
        })
    }

    /// Starts the tests in a random order, which is reproducible with the same seed.
    #[must_use]
    pub fn shuffled(self, seed: u32) -> Self {
        Self {
            shuffle_seed: Some(seed),
            ..self
        }
    }

    /// Returns the seed of the random order, if there is one.
    pub fn shuffle_seed(&self) -> Option<u32> {
        self.shuffle_seed
    }

    /// Returns how many times each test runs.
    pub fn repeats(&self) -> RepeatSettings {
        self.repeats
    }

    /// Discovers the tests of all products, if not done already; see [`TestTree::find_tests`].
    ///
    /// # Errors
    /// The first directory that cannot be read.
    pub fn find_tests(&self) -> Result<(), &ReadError> {
        self.trees().try_for_each(TestTree::find_tests)
    }

    /// Returns a description of each tree and its selected tests, in order.
    pub fn descriptions(&self) -> Vec<TreeDescription> {
        self.trees().map(TestTree::description).collect()
    }

    /// Returns the programs that the selected tests run, without duplicates.
    pub fn programs(&self) -> Vec<&TestProgram> {
        unique(self.trees().flat_map(TestTree::programs))
    }

    /// Returns the programs that the selected tests run, each with the number of its
    /// [build](TestEntry::build).
    pub fn programs_of_builds(&self) -> Vec<(u32, &TestProgram)> {
        let mut programs = Vec::new();
        for (build, tree) in (0..).zip(self.trees()) {
            programs.extend(tree.programs().map(|program| (build, program)));
        }
        unique(programs)
    }

    /// Returns the engine that runs scripts in the first build, whether or not the selected tests
    /// need it.
    pub fn main_engine(&self) -> TestProgram {
        self.first().run.engine()
    }

    /// Whether tests run in more than one variant.
    pub fn has_several_variants(&self) -> bool {
        self.trees().any(|tree| tree.running_variants().len() > 1)
    }

    /// Returns the names of the selected suites.
    pub fn suite_names(&self) -> BTreeSet<&str> {
        self.suites().map(|suite| suite.name.as_str()).collect()
    }

    /// Returns the absolute paths of the files that describe the builds, the selected suites and
    /// their expectations. Some of them do not exist, but would affect the run if they were
    /// created.
    pub fn describing_files(&self) -> BTreeSet<PathBuf> {
        let mut files = BTreeSet::new();
        for tree in self.trees() {
            let root = tree.run.root();
            files.extend(
                tree.run
                    .build
                    .dir
                    .iter()
                    .map(|dir| dir.join(V8_BUILD_CONFIG)),
            );
            for suite in &tree.suites {
                let dir = tree.run.options.test_root().join(&suite.name);
                let status = format!("{}.status", suite.name);
                files.extend(["suite.toml", "testcfg.py", &status].map(|name| dir.join(name)));
                files.extend(suite.status.files().map(|file| root.join(file)));
            }
        }
        files
    }

    /// Returns the programs of suites that have a setup command, which may build them.
    pub fn programs_with_setup(&self) -> impl Iterator<Item = &TestProgram> {
        let suites = self.suites().filter(|suite| suite.info.has_setup);
        suites.flat_map(|suite| &suite.info.programs)
    }

    /// Returns all selected tests including skipped ones, product after product. Each is listed
    /// once, even if it will run several times.
    pub fn listing(&self) -> impl Iterator<Item = ListedInstance> + Send {
        (0..).zip(self.trees()).flat_map(|(product, tree)| {
            tree.listing().map(move |listed| ListedInstance {
                id: with_index(listed.id, product),
                ..listed
            })
        })
    }

    /// Returns the tests that were requested by name but are skipped entirely, without duplicates.
    pub fn named_but_skipped(&self) -> Vec<SkippedTest> {
        self.trees()
            .flat_map(TestTree::named_but_skipped)
            .filter_map(skipped_test)
            .collect()
    }

    /// Builds the case for a listed test, without the round in its name.
    ///
    /// # Errors
    /// As [`TestCaseProvider::case`].
    pub fn listed_case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        self.build_case(id, false)
    }

    /// Returns a listed test's names without building its case, or `None` if there is no such test.
    pub fn name_of(&self, id: CaseId) -> Option<TestName> {
        self.instance(id).map(name_with_product)
    }

    /// Returns the requested tests that the run cannot include.
    pub fn gaps(&self) -> &SelectionGaps {
        &self.gaps
    }

    /// Returns the distinct `TZ` variables, as name and value, that a rerun restores for individual
    /// tests.
    pub fn restored_zones(&self) -> BTreeSet<(String, String)> {
        let restored = self.first().run.options.restored.values();
        restored
            .filter_map(|conditions| Some(("TZ".into(), conditions.zone.clone()?)))
            .collect()
    }

    /// Whether a test of `suite` that is missing from these builds cannot be selected in any other
    /// build either. That is the case if the suite is excluded, or if its tests are not listed by a
    /// program.
    pub fn knows_tests_of(&self, suite: &str) -> bool {
        let tree = self.first();
        tree.selection_filters.is_dropped(suite)
            || tree
                .suite(suite)
                .is_some_and(|suite| !suite.info.is_listed_by_program)
    }

    /// Returns whether all selected suites are V8's own.
    pub fn has_only_v8_suites(&self) -> bool {
        self.suites().all(|suite| suite.info.is_of_v8)
    }

    /// Returns whether any test runs in the system's time zone if `TZ` is unset.
    pub fn uses_system_time_zone(&self) -> bool {
        !self.suites().all(|suite| suite.info.has_portable_results)
    }

    /// Whether finding the selected tests requires listing all tests of some suite.
    pub fn has_whole_suite(&self) -> bool {
        self.suites()
            .any(|suite| suite.filter.prefixes().any(str::is_empty))
    }

    /// Returns the stable IDs of the selected tests, or `None` if there are more than `limit`, or
    /// if the selection [has a whole suite](Self::has_whole_suite).
    pub fn few_ids(&self, limit: usize) -> Option<Vec<String>> {
        // Counting the files first avoids reading the sources of a large selection.
        if self.has_whole_suite() || self.trees().flat_map(TestTree::tests).nth(limit).is_some() {
            return None;
        }
        let names = self.entries().filter_map(|entry| self.name_of(entry.id));
        let ids = Vec::from_iter(names.take(limit + 1).map(|name| name.id()));
        (ids.len() <= limit).then_some(ids)
    }

    /// Returns the files of the selected tests, or `None` if the selection
    /// [has a whole suite](Self::has_whole_suite).
    pub fn selected_files(&self) -> Option<Vec<PathBuf>> {
        if self.has_whole_suite() {
            return None;
        }
        let mut files = Vec::new();
        for test in self.trees().flat_map(TestTree::tests) {
            if let SourceText::File(file) = test.source() {
                files.push(file);
            }
        }
        Some(files)
    }

    /// Returns whether the run stops after many unexpected outcomes by default.
    pub fn limits_failures(&self) -> bool {
        !self.suites().any(|suite| suite.info.allows_many_failures)
    }

    /// Returns whether `suite` is selected and may lack data that a checkout does not include.
    pub fn may_lack_data(&self, suite: &str) -> bool {
        self.suites()
            .any(|selected| selected.name == suite && selected.info.may_lack_data)
    }

    /// Returns how the [labels](Self::labels) of tests are aggregated, if any tests have labels.
    pub fn scoring(&self) -> Option<ScoringMethod> {
        self.suites().find_map(|suite| suite.info.scoring)
    }

    /// Whether TESTS match every test of the suites that are scored.
    pub fn matches_all_scored(&self) -> bool {
        self.suites()
            .all(|suite| suite.info.scoring.is_none() || suite.filter.matches_all())
    }

    /// Whether the suites have several kinds of scores, which cannot be combined in one report.
    pub fn has_several_scorings(&self) -> bool {
        let mut all = self.suites().filter_map(|suite| suite.info.scoring);
        all.any(|scoring| Some(scoring) != self.scoring())
    }

    /// Returns the labels of a test; `None` for tests of suites without labels, and for tests that
    /// cannot be read. Reads the test's source unless it was read recently.
    pub fn labels(&self, id: CaseId) -> Option<TestLabels> {
        self.instance(id)?.test.labels()
    }

    /// Returns the number of tests skipped so far for each reason that has one of these `origins`.
    pub fn skip_counts(&self, origins: &[SkipOrigin]) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for ((origin, reason), count) in self.trees().flat_map(|tree| tree.skipped.unsupported()) {
            if origins.contains(&origin) {
                *counts.entry(reason).or_default() += count;
            }
        }
        counts
    }

    /// Reads a test's source.
    ///
    /// # Errors
    /// The source cannot be read, or there is no such test.
    pub fn source(&self, id: CaseId) -> Result<Vec<u8>, ReadError> {
        let DecodedId { tree, local_id, .. } = self.parts(id);
        tree.source(local_id)
    }

    /// Reads a test's source, unless its suite's sources are too similar to tell tests apart.
    pub fn distinctive_source(&self, id: CaseId) -> Option<Vec<u8>> {
        if self.instance(id)?.test.suite.info.has_similar_sources {
            return None;
        }
        self.source(id)
            .inspect_err(|error| log::debug!("{error}"))
            .ok()
    }

    /// Returns the typed selectors that matched no test in any product.
    pub fn unmatched(&self) -> Vec<UnmatchedSelector> {
        let mut unmatched = self.first().unmatched();
        for tree in self.trees().skip(1) {
            if unmatched.is_empty() {
                break;
            }
            let here =
                BTreeSet::from_iter(tree.unmatched().into_iter().map(|entry| entry.selector));
            unmatched.retain(|entry| here.contains(&entry.selector));
        }
        unmatched
    }

    /// See [`TestTree::add_suggestions`].
    pub fn add_suggestions(&self, unmatched: &mut [UnmatchedSelector]) {
        self.first().add_suggestions(unmatched);
    }

    /// Returns the TESTS arguments that select the test with this full name.
    pub fn selected_by(&self, name: &str) -> Vec<&str> {
        self.first().selected_by(name)
    }

    /// Returns the `--exclude` arguments that had no effect in any product.
    pub fn ineffective_exclusions(&self) -> IneffectiveExclusions {
        let mut ineffective = self.first().ineffective_exclusions();
        for tree in self.trees().skip(1) {
            ineffective.intersect(&tree.ineffective_exclusions());
        }
        ineffective
    }

    /// Fails if `--exclude` and `--filter` remove every test that `is_selected` accepts. Stops
    /// listing at the first remaining test, and lists nothing if neither option was given.
    ///
    /// # Errors
    /// [`OpenError::NothingLeft`], with the option that removed the last test.
    pub fn check_any_left(&self, is_selected: &dyn Fn(CaseId) -> bool) -> Result<(), OpenError> {
        let is_narrowed = self.trees().any(|tree| !tree.selection_filters.is_empty());
        if !is_narrowed || self.listing().any(|listed| is_selected(listed.id)) {
            return Ok(());
        }
        self.trees()
            .find_map(TestTree::nothing_left)
            .map_or(Ok(()), Err)
    }

    /// Returns a test's stable id without building its case, or `None` if there is no such test.
    pub fn stable_id(&self, id: CaseId) -> Option<String> {
        self.instance(id).map(TestInstance::stable_id)
    }

    /// Returns why the option with this key has no effect on any selected test, if it has none.
    pub fn why_unused(&self, key: &str) -> Option<String> {
        let reasons: Option<Vec<_>> = self.trees().map(|tree| tree.why_unused(key)).collect();
        reasons?.pop()
    }

    /// Returns the non-fatal warnings, without duplicates.
    pub fn warnings(&self) -> Vec<String> {
        deduplicated(self.trees().flat_map(TestTree::warnings))
    }

    /// Returns the messages of all products about expectations without effect, deduplicated;
    /// see [`TestTree::unused_expectation_warnings`].
    pub fn unused_expectation_warnings(&self) -> Vec<String> {
        deduplicated(self.trees().flat_map(TestTree::unused_expectation_warnings))
    }

    /// Checks that each shell that the selected suites need exists and can be executed; see
    /// [`TestTree::check_engines`].
    ///
    /// # Errors
    /// Fails on the first unusable shell.
    pub fn check_engines(&self) -> Result<(), EngineError> {
        self.trees().try_for_each(TestTree::check_engines)
    }

    /// Returns the tests that engines must pass before their verdicts are accepted.
    pub fn smoke_tests(&self) -> Vec<SmokeTest> {
        self.suites()
            .flat_map(|suite| suite.info.smoke_tests.clone())
            .collect()
    }

    /// Returns how the environment of tests differs from the caller's.
    pub fn environment_rules(&self) -> EnvironmentRules {
        let has_strict_sanitizers = |tree: &TestTree| tree.run.rules.crashes != CrashRule::V8;
        EnvironmentRules {
            keeps_lang: self.trees().all(TestTree::keeps_lang),
            has_strict_sanitizers: self.trees().all(has_strict_sanitizers),
        }
    }

    /// Returns a string with the number and a digest of the tests that are divided among the
    /// shards. It must be the same for all shards of a run, or some test may be in no shard. Reads
    /// the sources of test262's tests.
    pub fn divided_tests_digest(&self) -> String {
        let mut count = 0;
        // A sum does not depend on the order in which a file system lists the tests.
        let mut digest = 0_u64;
        for id in self.trees().flat_map(TestTree::divided_ids) {
            count += 1;
            digest = digest.wrapping_add(history_key(&id));
        }
        format!("{count} tests, digest {digest:016x}")
    }

    /// Returns whether the run follows one of the upstream runner's conventions.
    pub fn follows(&self, convention: Conventions) -> bool {
        self.trees()
            .any(|tree| tree.run.rules.conventions.contains(convention))
    }

    /// Returns the TESTS arguments, if they are used as substrings of test names.
    pub fn name_parts(&self) -> &[String] {
        &self.first().name_parts
    }

    /// Returns the trees, in order.
    pub fn trees(&self) -> impl Iterator<Item = &TestTree> + Send {
        self.trees.iter()
    }

    /// Returns the first tree, for data that is the same in all builds.
    pub(super) fn first(&self) -> &TestTree {
        &self.trees[0]
    }

    fn suites(&self) -> impl Iterator<Item = &SelectedSuite> {
        self.trees().flat_map(|tree| &tree.suites)
    }

    fn count(&self) -> u32 {
        // The constructor has checked that an id has room for the products.
        u32::try_from(self.trees.len()).unwrap_or(u32::MAX)
    }

    fn parts(&self, id: CaseId) -> DecodedId<'_> {
        let index = (id.0 >> TREE_BITS) as u32;
        let local_id = CaseId(id.0 & ((1 << TREE_BITS) - 1));
        DecodedId {
            tree: &self.trees[(index % self.count()) as usize],
            round: index / self.count(),
            local_id,
        }
    }

    fn instance(&self, id: CaseId) -> Option<TestInstance<'_>> {
        let DecodedId { tree, local_id, .. } = self.parts(id);
        tree.instance(local_id)
    }

    /// Builds a case with the seed of its round. With `names_round`, its name also includes the
    /// round.
    fn build_case(&self, id: CaseId, names_round: bool) -> Result<TestCase, Box<UnrunnableTest>> {
        let DecodedId { tree, round, .. } = self.parts(id);
        let instance = self
            .instance(id)
            .ok_or_else(|| UnrunnableTest::no_such_test(id))?;
        let seed = self.repeats.seed(instance.seed(), round);
        let mut made = instance.case_with_seed(seed);
        let name = match &mut made {
            Ok(case) => {
                // The seed is an argument of the fork server, so tests with different seeds cannot
                // share a server.
                case.has_fork_server &= !self.repeats.varies_seed() && !tree.has_mixed_seeds;
                &mut case.name
            }
            Err(unrunnable) => &mut unrunnable.name,
        };
        add_to_detail(name, tree.product.as_deref());
        if names_round {
            add_to_detail(name, self.repeats.label(round, seed).as_deref());
        }
        made
    }

    /// Yields entries round by round and, within a round, product by product in V8's order. A run
    /// that stops early has therefore run all tests about the same number of times.
    fn in_order(&self) -> impl Iterator<Item = TestEntry> + Send {
        let entries_of_round = move |round: u32| {
            (0..).zip(self.trees()).flat_map(move |(product, tree)| {
                let index = round * self.count() + product;
                tree.entries()
                    .map(move |entry| run_entry(entry, product, index))
            })
        };
        let mut later_rounds = 1..self.repeats.rounds(self.count());
        let mut current = entries_of_round(0);
        let mut listed_count = 0;
        std::iter::from_fn(move || {
            let entry = match current.next() {
                Some(entry) => entry,
                // The limit is checked only between rounds, so that no round is cut short.
                None if self.repeats.is_endless() && listed_count >= MAX_ENDLESS_TESTS => {
                    return None;
                }
                None => {
                    current = entries_of_round(later_rounds.next()?);
                    // If a whole round has no tests, no later round has any.
                    current.next()?
                }
            };
            listed_count += 1;
            Some(entry)
        })
        .fuse()
    }
}

/// What a [`CaseId`] of the run encodes.
struct DecodedId<'a> {
    /// The product's tree.
    tree: &'a TestTree,
    round: u32,
    /// The id within that tree.
    local_id: CaseId,
}

/// Appends a label to a name's detail.
fn add_to_detail(name: &mut TestName, label: Option<&str>) {
    match (&mut name.detail, label) {
        (_, None) => {}
        (Some(detail), Some(label)) => detail.extend([", ", label]),
        (None, Some(label)) => name.detail = Some(label.into()),
    }
}

/// Returns an instance's names, with its product if the run has several.
pub(super) fn name_with_product(instance: TestInstance<'_>) -> TestName {
    let mut name = instance.name();
    add_to_detail(&mut name, instance.test.tree.product.as_deref());
    name
}

fn skipped_test(instance: TestInstance<'_>) -> Option<SkippedTest> {
    Some(SkippedTest {
        skip: instance.skip()?,
        name: name_with_product(instance),
        id: instance.stable_id(),
        labels: instance.test.labels(),
    })
}

impl TestCaseProvider for BuildMatrix {
    fn entries(&self) -> Box<dyn Iterator<Item = TestEntry> + Send + '_> {
        match self.shuffle_seed {
            Some(seed) => Box::new(shuffled(self.in_order(), seed, |entry| {
                self.parts(entry.id).round
            })),
            None => Box::new(self.in_order()),
        }
    }

    fn entries_named(&self, names: &HashSet<&str>) -> Vec<TestEntry> {
        let mut found = Vec::new();
        for (product, tree) in (0..).zip(self.trees()) {
            let entries = tree.entries_named(names).into_iter();
            found.extend(entries.map(|entry| run_entry(entry, product, product)));
        }
        found
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<UnrunnableTest>> {
        self.build_case(id, true)
    }

    fn name(&self, id: CaseId) -> TestName {
        let Some(instance) = self.instance(id) else {
            return UnrunnableTest::no_such_test(id).name;
        };
        let mut name = name_with_product(instance);
        let round = self.parts(id).round;
        let seed = self.repeats.seed(instance.seed(), round);
        add_to_detail(&mut name, self.repeats.label(round, seed).as_deref());
        name
    }

    fn source_file(&self, id: CaseId) -> Option<PathBuf> {
        let DecodedId { tree, local_id, .. } = self.parts(id);
        tree.source_file(local_id)
    }

    fn skipped_count(&self) -> u64 {
        self.trees().map(|tree| tree.skipped.count()).sum()
    }

    fn host_file_skips(&self) -> Option<HostFileSkips> {
        let run = &self.first().run;
        let file = run.relative(Path::new(run.options.suites.host.as_ref()?));
        let count = self.skip_counts(&[SkipOrigin::HostFile]).values().sum();
        (count > 0).then(|| HostFileSkips {
            file: file.into(),
            count,
        })
    }

    fn skipped_tests(&self) -> Box<dyn Iterator<Item = SkippedTest> + Send + '_> {
        let instances = self.trees().flat_map(|tree| {
            tree.skipped
                .ids()
                .into_iter()
                .filter_map(|id| tree.instance(id))
        });
        Box::new(instances.filter_map(skipped_test))
    }
}

/// Converts an entry of one product's tree to an entry of the run. `index` numbers the products
/// across all rounds.
fn run_entry(entry: TestEntry, product: u32, index: u32) -> TestEntry {
    TestEntry {
        id: with_index(entry.id, index),
        build: product,
        ..entry
    }
}

fn with_index(id: CaseId, index: u32) -> CaseId {
    CaseId(id.0 | u64::from(index) << TREE_BITS)
}

fn deduplicated(texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.filter(|text| seen.insert(text.clone())).collect()
}
