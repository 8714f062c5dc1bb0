//! Which tests run.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::OperatingSystem;
use flotilla_options::{NonDefaultOptions, long_option_args};
use flotilla_report::record::RunInfo;
use flotilla_report::record::RunRef;
use flotilla_suites::{SelectOptions, Shard};

use super::earlier_runs::SelectionSnapshot;
use super::invocation::InvocationOptions;

/// Which tests run.
#[derive(Clone, Debug, Default)]
pub struct TestSelection {
    /// The TESTS arguments as typed. None of them is an empty string.
    pub tests: Vec<String>,
    /// The words that replace the default suites: those of the key `tests`, and the suites that the
    /// command line adds to them.
    pub configured: Vec<ConfiguredTests>,
    /// Whether TESTS arguments may match as substrings of test names.
    pub allows_substring: bool,
    /// The names of the subcommands and of options that are mistaken for them, for suggestions if
    /// TESTS match nothing.
    pub subcommands: Vec<&'static str>,
    /// A file with additional TESTS arguments.
    pub test_list: Option<PathBuf>,
    /// Tests to exclude, in the same syntax as TESTS.
    pub exclude: Vec<String>,
    /// Expressions that each test must match.
    pub filters: Vec<String>,
    /// The shard to run.
    pub shard: Option<Shard>,
    /// If set, only previously failed tests run: those of the given recorded run, or else those
    /// that failed when they last ran.
    pub rerun_failed: Option<Option<RunRef>>,
    /// The variants, and the kinds of tests that run.
    pub options: SelectOptions,
    /// A snapshot of the history, git and the `test_list` file. Without one, each plan reads them
    /// again, and a run may have changed them in between.
    pub snapshot: Option<Arc<SelectionSnapshot>>,
}

/// A word that selects tests like a TESTS argument, but comes from a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfiguredTests {
    /// The word. A path is relative to the root.
    pub word: String,
    /// Where the word is set, such as `runner.toml:3`.
    pub location: String,
}

impl TestSelection {
    /// Returns the configured words if they apply, which is wherever the default suites would.
    pub fn configured_in_effect(&self) -> &[ConfiguredTests] {
        let names_tests =
            !self.tests.is_empty() || self.test_list.is_some() || self.rerun_failed.is_some();
        if names_tests { &[] } else { &self.configured }
    }

    /// Returns TESTS, or the configured words that apply in their place.
    pub fn words(&self) -> Vec<String> {
        let configured = self.configured_in_effect().iter().map(|tests| &tests.word);
        self.tests.iter().chain(configured).cloned().collect()
    }

    /// Whether the user chose tests by name or with a filter.
    pub fn may_omit_suites(&self) -> bool {
        !self.words().is_empty()
            || self.test_list.is_some()
            || self.is_narrowed()
            || self.rerun_failed.is_some()
    }

    /// Converts a TESTS argument to a selector for the tree, with `/` between its components.
    pub fn selector(typed: &str) -> String {
        // A quoted name is taken literally.
        let text = if typed.starts_with('"') {
            Cow::Borrowed(typed)
        } else {
            OperatingSystem::HOST.with_slashes(typed)
        };
        text.trim_prefix("./").to_owned()
    }

    /// Whether any option excludes tests by name or property.
    pub fn is_narrowed(&self) -> bool {
        !self.exclude.is_empty() || !self.options.exclude.is_empty() || !self.filters.is_empty()
    }

    /// Describes the selection, except for the shard: `mjsunit webkit --variants=stress`, or `all
    /// tests`. The result does not depend on the order of the arguments. `tests` are the selectors
    /// from TESTS and `--test-list`.
    pub fn describe(&self, tests: &[String], invocation: &InvocationOptions) -> String {
        let options = NonDefaultOptions::of(&self.options).and(NonDefaultOptions::of(invocation));
        let mut args = BTreeSet::from_iter(options.only(|option| option.rule.selects).labels());
        for text in &self.exclude {
            args.insert(format!("--exclude={}", Self::selector(text)));
        }
        for text in &self.filters {
            args.insert(format!("--filter={text}"));
        }
        if self.rerun_failed.is_some() {
            args.insert("--rerun-failed".into());
        }

        let mut tests: BTreeSet<String> = tests.iter().cloned().collect();
        if tests.is_empty() {
            tests.insert(RunInfo::ALL_TESTS.into());
        }
        let all: Vec<String> = tests.into_iter().chain(args).collect();
        all.join(" ")
    }

    /// Returns the options that select or exclude tests, other than TESTS, the shard and
    /// `--rerun-failed`.
    pub(super) fn selection_args(&self) -> Vec<OsString> {
        let mut args = Vec::new();
        if let Some(list) = &self.test_list {
            args.extend(long_option_args("test-list", Some(list.into())));
        }
        for (key, texts) in [("exclude", &self.exclude), ("filter", &self.filters)] {
            for text in texts {
                args.extend(long_option_args(key, Some(text.into())));
            }
        }
        args
    }
}
