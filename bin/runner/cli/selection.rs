//! What chooses tests besides TESTS: `--test-list`, `--exclude`, `--filter` and the seed of `--shuffle`; and TESTS in the
//! form in which reports print them, where `mjsunit/a (stress)` is the test in that variant alone.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use flotilla_messages::name::PrintedName;
use flotilla_messages::{CaseId, history_key};
use flotilla_report::Context;
use flotilla_suites::{
    ChangedFiles, Filter, FilterError, FilterFacts, FlakyTests, Options, Products, TestFilter,
    TestProperty,
};

use super::given;
use crate::runner::cli::heading;
use crate::runner::error::AppError;
use crate::runner::session::history::LastRun;
use crate::runner::tree::git::Git;

options! {
    /// Options that choose tests besides TESTS.
    #[derive(Debug, Default, Args)]
    pub struct Choosing {
        /// Read further TESTS from this file, one on each line; # starts a comment.
        [path] #[arg(long, value_name = "FILE", help_heading = heading::SELECTION)]
        pub test_list: Option<PathBuf>,

        /// Do not run these tests; takes the same forms as TESTS. Can be repeated.
        [harmless] #[arg(long, value_name = "TESTS", help_heading = heading::SELECTION)]
        pub exclude: Vec<OsString>,

        /// Run only tests that match this expression, such as 'suite(mjsunit) and not slow'; see runner help filter.
        /// Can be repeated: a test must match every expression.
        [harmless] #[arg(short = 'E', long, value_name = "EXPR", help_heading = heading::SELECTION)]
        pub filter: Vec<String>,
    }
}

/// Describes what chooses the tests of a run, apart from its shard: `mjsunit webkit --variants=stress`, or `all tests`.
/// The order of the command line does not matter.
pub fn selection(options: &Options, filters: &[String], reruns: bool) -> String {
    let mut words = BTreeSet::new();
    let lists = [
        ("--exclude", &options.exclude[..]),
        ("--filter", filters),
        ("--features", &options.features),
        ("--skip-tests", &options.node.skip_tests),
        ("--variants", options.variants.as_slice()),
    ];
    for (option, values) in lists {
        words.extend(values.iter().map(|value| format!("{option}={value}")));
    }
    for (option, filter) in [
        ("--slow-tests", options.slow_tests),
        ("--pass-fail-tests", options.pass_fail_tests),
    ] {
        if filter != Filter::DontCare {
            words.insert(format!("{option}={filter:?}").to_lowercase());
        }
    }
    let switches = [
        (reruns, "--rerun-failed"),
        (options.run_skipped, "--run-skipped"),
        (
            options.node.flaky_tests == FlakyTests::Skip,
            "--flaky-tests=skip",
        ),
    ];
    words.extend(given(switches));

    let mut tests = BTreeSet::from_iter(options.tests.iter().cloned());
    if tests.is_empty() {
        tests.insert(Context::ALL_TESTS.into());
    }
    Vec::from_iter(tests.into_iter().chain(words)).join(" ")
}

/// The number of seeds of which one is chosen for a random order: few enough that they are quickly typed.
const SEEDS: u32 = 1_000_000;

/// Returns the seed of a round's order if it is random: that of `--shuffle`, or one that follows from any number.
pub fn seed(shuffle: Option<Option<u32>>, random: u32) -> Option<u32> {
    shuffle.map(|seed| seed.unwrap_or(random % SEEDS))
}

impl Choosing {
    /// True if any option leaves out tests.
    pub fn narrows(&self) -> bool {
        !self.exclude.is_empty() || !self.filter.is_empty()
    }

    /// Reads the expressions, and finds out what they ask about tests that the tree does not know. `tests` is the
    /// directory of suites; `last` reads the history.
    ///
    /// # Errors
    /// An invalid expression, git, or the history.
    pub fn filters(
        &self,
        git: &Git<'_>,
        tests: &Path,
        last: impl FnOnce() -> Result<LastRun, AppError>,
    ) -> Result<(Vec<TestFilter>, Arc<FilterFacts>), AppError> {
        let filters: Vec<TestFilter> = self
            .filter
            .iter()
            .map(|text| text.parse())
            .collect::<Result<_, FilterError>>()?;
        let mut changed = HashMap::new();
        let mut asks_history = false;
        for filter in &filters {
            for (predicate, _) in filter.expr.predicates() {
                match &predicate.property {
                    TestProperty::Changed(revision) if !changed.contains_key(revision) => {
                        let files = git.changed_files(tests, revision).map_err(|error| {
                            filter.error(predicate.at, error.to_string(), Vec::new())
                        })?;
                        changed.insert(revision.clone(), ChangedFiles::new(files));
                    }
                    TestProperty::FailedLast => asks_history = true,
                    _ => {}
                }
            }
        }
        let last = if asks_history {
            last()?
        } else {
            LastRun::default()
        };
        let failed = last.failed.iter().map(|id| history_key(id)).collect();
        Ok((filters, Arc::new(FilterFacts { failed, changed })))
    }
}

/// Why a list of tests cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TestListError {
    /// The file is missing, unreadable or not UTF-8.
    #[error("--test-list: cannot read {}: {source}", .path.display())]
    Read { path: PathBuf, source: io::Error },
    /// The file has only comments and blank lines.
    #[error("--test-list: {} names no test", .0.display())]
    Empty(PathBuf),
}

/// The tests that a file names.
#[derive(Debug)]
pub struct TestList {
    path: PathBuf,
    /// Each test with the number of its line, from 1.
    pub tests: Vec<(usize, String)>,
}

impl TestList {
    /// Reads a file with one of TESTS on each line. Blank lines, and everything from a `#` on, are ignored.
    ///
    /// # Errors
    /// The file cannot be read. Or it is empty and `is_alone`, without other TESTS: V8's runner then runs all tests.
    #[allow(
        clippy::disallowed_methods,
        reason = "the user names this file, which may be a pipe or a device"
    )]
    pub fn read(path: &Path, is_alone: bool) -> Result<Self, TestListError> {
        let text = std::fs::read_to_string(path).map_err(|source| TestListError::Read {
            path: path.into(),
            source,
        })?;
        let lines = text
            .lines()
            .map(|line| line.split('#').next().unwrap_or_default().trim().to_owned());
        let tests: Vec<(usize, String)> = (1..)
            .zip(lines)
            .filter(|(_, test)| !test.is_empty())
            .collect();
        if tests.is_empty() {
            let error = TestListError::Empty(path.into());
            if is_alone {
                return Err(error);
            }
            notice!("runner: warning: {error}");
        }
        Ok(Self {
            path: path.into(),
            tests,
        })
    }

    /// Returns `FILE:LINE: TEST` for each line whose test or suite is among these unknown ones.
    pub fn places(&self, unknown: &[String]) -> Vec<String> {
        let is_unknown = |test: &str| {
            let test = test.strip_prefix("./").unwrap_or(test);
            unknown
                .iter()
                .any(|name| test == name || test.split('/').next() == Some(name))
        };
        let lines = self.tests.iter().filter(|(_, test)| is_unknown(test));
        lines
            .map(|(line, test)| format!("{}:{line}: {test}", self.path.display()))
            .collect()
    }
}

/// The variants to which TESTS limit some tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PrintedNames {
    /// Variations ([`TestName::variation`](flotilla_messages::TestName::variation)) by `suite/name`.
    limits: BTreeMap<String, BTreeSet<String>>,
    /// Tests whose own names look like printed ones that mean another test.
    shadowed: BTreeSet<String>,
}

impl PrintedNames {
    /// Reads TESTS.
    pub fn new(tests: &[String]) -> Self {
        let mut limits: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for printed in tests.iter().filter_map(|text| PrintedName::parse(text)) {
            limits
                .entry(printed.name.into_owned())
                .or_default()
                .insert(printed.variation.to_owned());
        }
        // A test that is also named without a variant runs in all.
        limits.retain(|path, _| !tests.contains(path));
        Self {
            limits,
            shadowed: BTreeSet::new(),
        }
    }

    /// Returns TESTS as the tree is asked for them. A test's own name may end in brackets, so each such text is tried as
    /// it is as well.
    pub fn selectors(tests: &[String]) -> Vec<String> {
        let printed = tests.iter().filter_map(|text| PrintedName::parse(text));
        let paths = printed.map(|printed| printed.written.to_owned());
        tests.iter().cloned().chain(paths).collect()
    }

    /// Removes those of the unmatched selectors that another reading of the same text makes up for.
    pub fn retain_unmatched<T>(&self, unmatched: &mut Vec<T>, text: impl Fn(&T) -> &str) {
        let texts: BTreeSet<String> = unmatched.iter().map(|one| text(one).to_owned()).collect();
        unmatched.retain(|one| {
            let whole = |variation: &String| format!("{} ({variation})", text(one));
            let variations = self.limits.get(text(one)).into_iter().flatten();
            PrintedName::parse(text(one)).is_none()
                && variations.map(whole).all(|whole| texts.contains(&whole))
        });
    }

    /// True if the test is not limited to other variants. A test that is skipped in all variants has none.
    pub fn allow(&self, path: &str, variation: &str) -> bool {
        if self.shadowed.contains(path) {
            return false;
        }
        variation.is_empty()
            || self
                .limits
                .get(path)
                .is_none_or(|limits| limits.contains(variation))
    }

    /// True if this test of the tree is not limited to other variants.
    pub fn allow_id(&self, tree: &Products, id: CaseId) -> bool {
        !self.any()
            || tree
                .name_of(id)
                .is_none_or(|name| self.allow(&name.path(), &name.variation()))
    }

    /// True if any test is limited to a variant.
    pub fn any(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Reads each name as it is printed where that is possible: `mjsunit/a (stress)` is the test `mjsunit/a` in that
    /// variant, and the test that is itself called `mjsunit/a (stress)` only if there is no such variant of another one.
    /// Returns the first name whose test is in the tree, but does not run in that variant.
    pub fn resolve(&mut self, tree: &Products) -> Option<String> {
        if !self.any() {
            return None;
        }
        let mut variations: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for name in tree.listing().filter_map(|listed| tree.name_of(listed.id)) {
            variations
                .entry(name.path())
                .or_default()
                .insert(name.variation());
        }
        let mut without_variant = None;
        for (path, limits) in &self.limits {
            for limit in limits {
                let name = format!("{path} ({limit})");
                // A test that is skipped in all variants has none.
                let runs = |known: &BTreeSet<String>| known.contains(limit) || known.contains("");
                let is_test = variations.contains_key(&name);
                match variations.get(path).map(runs) {
                    Some(true)
                        if is_test && tree.selected_by(&name).iter().all(|text| *text == name) =>
                    {
                        self.shadowed.insert(name);
                    }
                    Some(false) if !is_test => without_variant = without_variant.or(Some(name)),
                    _ => {}
                }
            }
        }
        without_variant
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(texts: &[&str]) -> Vec<String> {
        texts.iter().map(|text| (*text).to_owned()).collect()
    }

    #[test]
    fn a_printed_name_limits_its_test_to_the_variant() {
        let tests = [
            "s/a (stress)",
            "s/a (default, strict)",
            "s/b",
            "s/b (stress)",
            "s/c* (x)",
            "\"s/d e*\" (stress)",
        ];
        let names = PrintedNames::new(&texts(&tests));
        assert!(names.allow("s/d e*", "stress") && !names.allow("s/d e*", "default"));
        assert!(names.allow("s/a", "stress") && names.allow("s/a", "default, strict"));
        assert!(!names.allow("s/a", "default"));
        assert!(
            names.allow("s/b", "default"),
            "it is named without a variant as well"
        );
        assert!(names.allow("s/c", "default"), "a pattern has no variant");
        assert_eq!(
            PrintedNames::selectors(&texts(&["s/a (stress)"])),
            texts(&["s/a (stress)", "s/a"])
        );
    }

    #[test]
    fn one_reading_of_a_name_is_enough() {
        let unmatched = |list: &[&str]| {
            let mut left = texts(list);
            PrintedNames::new(&texts(&["s/a (fast)"])).retain_unmatched(&mut left, |text| text);
            left
        };
        assert_eq!(unmatched(&["s/a (fast)"]), texts(&[]), "a variant of s/a");
        assert_eq!(
            unmatched(&["s/a"]),
            texts(&[]),
            "a test whose name ends in brackets"
        );
        assert_eq!(unmatched(&["s/a (fast)", "s/a"]), texts(&["s/a"]));
        assert_eq!(unmatched(&["s/b"]), texts(&["s/b"]));
    }
}
