//! Defines a test tree, opened for one run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use flotilla_messages::{CaseId, Program, Trial};

use crate::expectations::{EntryFile, Outcomes, Subject};
use crate::files::select::Selector;
use crate::kind::{Bound, Labels, Missing, Source, TestRef};
use crate::kit::error::{EngineError, ReadError};
use crate::plan::cache::{Cache, PrepareResult};
use crate::plan::description::Description;
use crate::plan::engines;
use crate::plan::inputs::{Inputs, inputs};
use crate::plan::instance::TestInstance;
use crate::plan::kinds::is_root;
use crate::plan::narrow::Narrowing;
use crate::plan::shard::Members;
use crate::plan::skipped::SkippedIds;
use crate::plan::suite::Suite;
use crate::plan::test_files::{StartOrder, TestFile, TestFiles};
use crate::plan::unused::unused_rules;
use crate::v8::conflict::Conflicts;
use crate::v8::facts::RunFacts;
use crate::v8::tables::Variant;

/// A test tree, opened for one run. It knows all selected tests, and how to run each of them.
///
/// Opening reads tables, configuration and status files. Directories are walked at first use, and sources are read when
/// a test needs them. A tree can be used from several threads.
#[derive(Debug)]
pub struct Tree {
    /// The facts that all tests share.
    pub(crate) run: Arc<RunFacts>,
    pub(crate) unsupported: Vec<String>,
    /// Why selected suites are refused, each with its name.
    pub(crate) refused: Vec<String>,
    /// Programs that the build lacks, of suites that were selected only through groups.
    pub(crate) missing: Vec<Missing>,
    /// What was not understood in a tree newer than the known versions, each with its place.
    pub(crate) not_understood: Vec<String>,
    /// The selected variants in the order they run, followed by variants that some suites always run in.
    pub(crate) variants: Vec<Variant>,
    /// The number of selected variants in [`Self::variants`].
    pub(crate) selected_variants: usize,
    pub(crate) selectors: Vec<Selector>,
    /// What `--exclude` and `--filter` leave out.
    pub(crate) narrowing: Narrowing,
    pub(crate) suites: Vec<Suite>,
    /// For each variant, the rules about contradictory flags.
    pub(crate) conflicts: Vec<Conflicts>,
    /// The rules about contradictory flags for tests without a variant.
    pub(crate) base_conflicts: Conflicts,
    pub(crate) warnings: Vec<String>,
    pub(crate) test_files: OnceLock<TestFiles>,
    pub(crate) description: OnceLock<Description>,
    pub(crate) cache: Cache,
    /// The files given with `--expectations`.
    pub(crate) given: Vec<Arc<EntryFile>>,
    /// All directories that may be suites.
    pub(crate) directories: BTreeSet<String>,
    pub(crate) shard_members: Members,
    pub(crate) skipped_ids: SkippedIds,
    /// The number of tests met so far that the host or the build cannot run, by reason.
    pub(crate) skipped_counts: Mutex<BTreeMap<String, u64>>,
}

impl Tree {
    /// Returns the seed that tests get unless a run gives them another one.
    pub(crate) fn random_seed(&self) -> i64 {
        self.run.options.random_seed
    }

    /// Returns the build's directory relative to the root.
    pub(crate) fn build_place(&self) -> String {
        self.run.build_place()
    }

    /// True if all tests get the caller's LANG, false if V8's runner would set it for any of them.
    pub fn keeps_lang(&self) -> bool {
        self.suites.iter().all(|suite| suite.kind.keeps_lang())
    }

    /// Returns the environment variables at which the tree's own runner turns quiet by itself.
    pub fn quiet_variables(&self) -> &[String] {
        &self.run.tables.quiet_variables
    }

    /// True if the tree's tests get a seed.
    pub(crate) fn passes_seed(&self) -> bool {
        self.run.dialect.passes_seed
    }

    /// Returns a description of this tree and of the selected tests.
    pub fn description(&self) -> Description {
        let suites = self.suites.iter().map(|suite| suite.name.as_str());
        let variants = self.variants.iter().take(self.selected_variants);
        let variants = variants.map(|variant| variant.name.as_str());
        let programs = self.suites.iter().flat_map(|suite| suite.kind.programs());
        self.description
            .get_or_init(|| Description::of_run(&self.run, suites, variants, programs))
            .clone()
    }

    /// Checks that each shell that the selected suites need exists, and that it can be executed unless
    /// `--command-prefix` names the program that is executed. Walks the suites.
    ///
    /// # Errors
    /// The first shell that fails the check, or a missing build that no other engine stands in for.
    pub fn check_engines(&self) -> Result<(), EngineError> {
        let all: Vec<(&Suite, &Program)> = self
            .suites
            .iter()
            .flat_map(|suite| {
                suite
                    .kind
                    .programs()
                    .into_iter()
                    .map(move |program| (suite, program))
            })
            .collect();
        if let Some(error) = engines::lacks_build(&self.run, &all) {
            return Err(error);
        }
        let used = self
            .test_files()
            .iter()
            .filter(|(_, test_file)| !self.is_left_out(test_file));
        let used = engines::used(
            &self.suites,
            used.map(|(_, test_file)| (test_file.suite, test_file.key)),
        );
        engines::check(&self.run, &used)
    }

    /// Returns a test for each engine that may be unable to run any test of its suite.
    pub fn trials(&self) -> impl Iterator<Item = Trial> + '_ {
        self.suites.iter().filter_map(|suite| suite.kind.trial())
    }

    /// Returns the programs that the build lacks, of suites that were selected only through groups. Their tests are
    /// left out.
    pub fn missing(&self) -> &[Missing] {
        &self.missing
    }

    /// Returns the suites that groups name but that no kind recognizes. They are left out.
    pub fn unsupported(&self) -> &[String] {
        &self.unsupported
    }

    /// Returns the number of things that were not understood in a tree newer than the known versions. Each is a
    /// warning.
    pub fn not_understood(&self) -> usize {
        self.not_understood.len()
    }

    /// Returns the inputs that another machine needs to run the selected tests. Reads the engines' directories.
    ///
    /// These are the inputs of each suite, `tools`, whose scripts tests load, and the engines with the files that they
    /// load. A tree that is not a V8 checkout is needed as a whole, except its build and hidden files, unless the kind
    /// of its suites knows better.
    ///
    /// # Errors
    /// [`Bound`] if something exists only on this machine.
    pub fn inputs(&self) -> Result<Inputs, Bound> {
        inputs(&self.run, &self.suites)
    }

    /// Returns a message with its place for each expectation that has no effect in this run. These are rules and
    /// entries that match no test on disk, and words that are not outcomes, in the selected suites' status files and
    /// the layers above them.
    pub fn unused_rules(&self) -> Vec<String> {
        unused_rules(&self.suites, &self.given, &self.directories)
    }

    /// Returns a test of a suite as its expectations know it.
    pub(crate) fn subject<'a>(&'a self, suite: &'a Suite, test_file: &TestFile) -> Subject<'a> {
        suite.subject(self.test_files().name(test_file), test_file.key)
    }

    /// Reads a test's source.
    ///
    /// # Errors
    /// The source cannot be read, or there is no such test.
    pub fn source(&self, id: CaseId) -> Result<Vec<u8>, ReadError> {
        let path = match self.source_of(id) {
            Some(Source::Text(text)) => return Ok(text.into_bytes()),
            Some(Source::File(path)) => path,
            None => PathBuf::new(),
        };
        self.run
            .root()
            .read(&path)
            .map_err(|source| ReadError { path, source })
    }

    /// Returns where a test's source is; `None` if there is no such test.
    pub(crate) fn source_of(&self, id: CaseId) -> Option<Source> {
        let test_file = self.test_files().get(TestInstance::from_id(id)?.0)?;
        Some(self.suite(test_file)?.kind.source(self.test_ref(test_file)))
    }

    /// Returns the labels of a test; `None` for tests of suites without labels, and for tests that cannot be read.
    /// Reads the test's source unless it was read recently.
    pub fn labels(&self, id: CaseId) -> Option<Labels> {
        let (index, _) = TestInstance::from_id(id)?;
        let test_file = self.test_files().get(index)?;
        if !self.suite(test_file)?.kind.has_labels() {
            return None;
        }
        self.prepared(index, test_file)
            .as_ref()
            .as_ref()
            .ok()?
            .labels(self.test_files().name(test_file))
    }

    /// Returns the data that the instances of a test share. Reads the test's source unless it was read recently.
    pub(crate) fn prepared(&self, index: u32, test_file: &TestFile) -> Arc<PrepareResult> {
        self.cache.get(index, || match self.suite(test_file) {
            Some(suite) => suite.kind.prepare(self.test_ref(test_file)),
            None => Err("there is no such suite".into()),
        })
    }

    /// Returns the reference by which a suite's kind identifies a test.
    pub(crate) fn test_ref(&self, test_file: &TestFile) -> TestRef<'_> {
        TestRef {
            name: self.test_files().name(test_file),
            key: test_file.key,
            outcomes: test_file.outcomes,
        }
    }

    /// Returns warnings that stop no test from running. They include the walk's warnings once the tests were listed.
    pub fn warnings(&self) -> Vec<String> {
        let of_walk = self
            .test_files
            .get()
            .map(|test_files| test_files.warnings.as_slice())
            .unwrap_or_default();
        self.warnings.iter().chain(of_walk).cloned().collect()
    }

    /// Finds the tests, unless that was done before.
    ///
    /// # Errors
    /// A directory that cannot be read: the run would be smaller than requested.
    pub fn find_tests(&self) -> Result<(), &ReadError> {
        self.test_files().unreadable.as_ref().map_or(Ok(()), Err)
    }

    /// Returns the tests, and finds them at first use.
    pub(crate) fn test_files(&self) -> &TestFiles {
        let order = match self.run.options.no_sorting {
            true => StartOrder::Found,
            false if self.run.dialect.heavy_first => StartOrder::HeavyThenSlow,
            false => StartOrder::First(self.slow_words()),
        };
        self.test_files.get_or_init(|| {
            TestFiles::find(&self.suites, self.selectors.len(), &self.narrowing, order)
        })
    }

    /// Returns the outcomes that mark a test as slow.
    fn slow_words(&self) -> Outcomes {
        if self.run.dialect.heavy_is_slow {
            Outcomes::SLOW | Outcomes::HEAVY
        } else {
            Outcomes::SLOW
        }
    }

    /// True if a test with these outcomes is slow.
    pub(crate) fn is_slow(&self, outcomes: Outcomes) -> bool {
        outcomes.has(self.slow_words())
    }

    /// Returns the suite of a test.
    pub(crate) fn suite(&self, test_file: &TestFile) -> Option<&Suite> {
        self.suites.get(usize::from(test_file.suite))
    }
}

/// Returns the nearest directory, from `start` upwards, that is the root of a tree with suites of any kind.
pub fn find_root(start: &Path) -> Option<PathBuf> {
    start
        .ancestors()
        .find(|dir| is_root(dir))
        .map(Path::to_path_buf)
}
