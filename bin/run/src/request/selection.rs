//! Which tests run.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::System;
use flotilla_report::Context;
use flotilla_report::record::RunRef;
use flotilla_suites::{Filter, FlakyTests, Shard};

use super::earlier::Recalled;
use super::option_list::OptionList;

/// Which tests run.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// TESTS, as they were typed. None is empty.
    pub tests: Vec<String>,
    /// Whether a single word of TESTS may be a part of names.
    pub may_be_part: bool,
    /// Those of TESTS that are the names of subcommands too, for the message if they select nothing.
    pub subcommands: Vec<String>,
    /// A file with further TESTS.
    pub test_list: Option<PathBuf>,
    /// Tests to leave out, in the forms of TESTS.
    pub exclude: Vec<String>,
    /// Expressions that each test must match.
    pub filters: Vec<String>,
    /// The part of the tests that runs.
    pub shard: Option<Shard>,
    /// Whether only tests run that failed before: in this recorded run, or else when they last ran.
    pub rerun_failed: Option<Option<RunRef>>,
    /// Variants and their aliases, separated by commas.
    pub variants: Option<String>,
    /// What happens with tests marked SLOW.
    pub slow_tests: Filter,
    /// What happens with tests that may pass or fail.
    pub pass_fail_tests: Filter,
    /// What happens with Node's tests that are marked FLAKY.
    pub flaky_tests: Option<FlakyTests>,
    /// Whether tests count as marked FLAKY if the history shows them so.
    pub flaky_from_history: bool,
    /// Whether skipped tests run too.
    pub run_skipped: bool,
    /// Whether tests run that are skipped on simulators because they are slow there.
    pub slow_simulator_tests: bool,
    /// Features of test262 that tests must or must not have.
    pub features: Vec<String>,
    /// Whether a test of test262 that has two modes runs only in the sloppy one.
    pub one_mode: bool,
    /// Texts, separated by commas, that the paths of Node's tests must not contain.
    pub skip_tests: Option<String>,
    /// Whether the run may pass although suites of a group are not built. By default it may if TESTS are for any suite.
    pub allows_missing: Option<bool>,
    /// What the history, git and the file of `test_list` have said. Without this, each plan asks them anew, and a run
    /// may have changed their answers.
    pub recalled: Option<Arc<Recalled>>,
}

impl Selection {
    /// Returns one of TESTS as the tree is asked for it: with `/` between its components.
    pub fn selector(typed: &str) -> String {
        // A name in quotes is meant exactly as it is.
        let text = if typed.starts_with('"') {
            Cow::Borrowed(typed)
        } else {
            System::HOST.with_slashes(typed)
        };
        text.strip_prefix("./").unwrap_or(&text).to_owned()
    }

    /// Whether any option leaves out tests by their names or properties.
    pub fn is_narrowed(&self) -> bool {
        !self.exclude.is_empty() || !self.filters.is_empty()
    }

    /// Returns the texts of `--skip-tests`.
    pub fn skipped_texts(&self) -> Vec<String> {
        let parts = self.skip_tests.iter().flat_map(|list| list.split(','));
        parts
            .filter(|part| !part.is_empty())
            .map(String::from)
            .collect()
    }

    /// Describes what chooses the tests, apart from the shard: `mjsunit webkit --variants=stress`, or `all tests`. The
    /// order of the command line does not matter. `tests` are the selectors of TESTS and of the list.
    pub fn describe(&self, tests: &[String]) -> String {
        let exclude: Vec<String> = self
            .exclude
            .iter()
            .map(|text| Self::selector(text))
            .collect();
        let mut words = BTreeSet::new();
        for (option, values) in [
            ("--exclude", &exclude[..]),
            ("--filter", &self.filters),
            ("--features", &self.features),
            ("--skip-tests", &self.skipped_texts()),
            ("--variants", self.variants.as_slice()),
            (
                "--slow-tests",
                chosen(self.slow_tests).map(String::from).as_slice(),
            ),
            (
                "--pass-fail-tests",
                chosen(self.pass_fail_tests).map(String::from).as_slice(),
            ),
        ] {
            words.extend(values.iter().map(|value| format!("{option}={value}")));
        }
        if self.rerun_failed.is_some() {
            words.insert("--rerun-failed".into());
        }
        if self.one_mode {
            words.insert("--one-mode".into());
        }
        if self.run_skipped {
            words.insert("--run-skipped".into());
        }
        if self.flaky_tests == Some(FlakyTests::Skip) {
            words.insert("--flaky-tests=skip".into());
        }

        let mut tests: BTreeSet<String> = tests.iter().cloned().collect();
        if tests.is_empty() {
            tests.insert(Context::ALL_TESTS.into());
        }
        let all: Vec<String> = tests.into_iter().chain(words).collect();
        all.join(" ")
    }

    /// Returns the options that name tests or leave them out, apart from TESTS, the shard and `--rerun-failed`.
    pub(super) fn options_of_names(&self) -> OptionList {
        let mut list = OptionList::default();
        list.single("test-list", self.test_list.as_ref());
        list.appending("exclude", &self.exclude);
        list.appending("filter", &self.filters);
        list
    }

    /// Returns the options that decide in which forms a named test runs, if at all.
    pub(super) fn options(&self) -> OptionList {
        let Self {
            tests: _,
            may_be_part: _,
            subcommands: _,
            test_list: _,
            exclude: _,
            filters: _,
            shard: _,
            rerun_failed: _,
            variants,
            slow_tests,
            pass_fail_tests,
            flaky_tests,
            flaky_from_history,
            run_skipped,
            slow_simulator_tests,
            features,
            one_mode,
            skip_tests,
            allows_missing,
            recalled: _,
        } = self;
        let mut list = OptionList::default();
        list.appending("features", features);
        list.switch("one-mode", *one_mode);
        list.single("skip-tests", skip_tests.as_ref());
        list.single("variants", variants.as_ref());
        // The defaults are listed too, since an option may have brought them back.
        list.single("slow-tests", Some(slow_tests.as_str()));
        list.single("pass-fail-tests", Some(pass_fail_tests.as_str()));
        list.single("flaky-tests", flaky_tests.map(flaky_tests_word));
        list.switch("flaky-from-history", *flaky_from_history);
        list.switch("run-skipped", *run_skipped);
        list.switch("dont-skip-slow-simulator-tests", *slow_simulator_tests);
        let missing = allows_missing.map(|allows| if allows { "skip" } else { "fail" });
        list.single("missing", missing);
        list
    }
}

/// Returns the word for a filter that is not the default.
fn chosen(filter: Filter) -> Option<&'static str> {
    if filter == Filter::DontCare {
        return None;
    }
    Some(filter.as_str())
}

fn flaky_tests_word(mode: FlakyTests) -> &'static str {
    match mode {
        FlakyTests::Run => "run",
        FlakyTests::Skip => "skip",
        FlakyTests::DontCare => "dontcare",
        FlakyTests::KeepRetrying => "keep_retrying",
    }
}
