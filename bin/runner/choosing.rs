//! `--test-list`, `--exclude` and `--filter`, which choose tests besides TESTS, and the seed of `--shuffle`.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use flotilla_messages::history_key;
use flotilla_suites::{
    ChangedFiles, Filter, FilterError, FilterFacts, FlakyTests, Options, TestFilter, TestProperty,
};

use crate::report::Context;
use crate::runner::error::AppError;
use crate::runner::git::Git;
use crate::runner::history::LastRun;

options! {
    /// Options that choose tests besides TESTS.
    #[derive(Debug, Default, Args)]
    pub struct Choosing {
        /// Read further TESTS from this file, one on each line; # starts a comment.
        [path] #[arg(long, value_name = "FILE", help_heading = "Test selection")]
        pub test_list: Option<PathBuf>,

        /// Do not run these tests; takes the same forms as TESTS. Can be repeated.
        [harmless] #[arg(long, value_name = "TESTS", help_heading = "Test selection")]
        pub exclude: Vec<OsString>,

        /// Run only tests that match this expression, such as 'suite(mjsunit) and not slow'; see docs/selecting.md.
        /// Can be repeated: a test must match every expression.
        [harmless] #[arg(short = 'E', long, value_name = "EXPR", help_heading = "Test selection")]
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
        ("--rerun-failed", reruns),
        ("--run-skipped", options.run_skipped),
        (
            "--flaky-tests=skip",
            options.node.flaky_tests == FlakyTests::Skip,
        ),
    ];
    words.extend(
        switches
            .into_iter()
            .filter(|(_, is_on)| *is_on)
            .map(|(option, _)| option.to_owned()),
    );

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
                        let files = git
                            .changed_files(tests, revision)
                            .map_err(|reason| filter.error(predicate.at, reason, Vec::new()))?;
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
