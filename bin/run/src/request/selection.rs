//! Which tests run.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::System;
use flotilla_options::{Values, option_words};
use flotilla_report::Context;
use flotilla_report::record::RunRef;
use flotilla_suites::{SelectOptions, Shard};

use super::earlier::SelectionSnapshot;
use super::invocation::Invocation;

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
    /// The variants, and the kinds of tests that run.
    pub options: SelectOptions,
    /// What the history, git and the file of `test_list` have said. Without this, each plan asks them anew, and a run
    /// may have changed their answers.
    pub snapshot: Option<Arc<SelectionSnapshot>>,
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

    /// Describes what chooses the tests, apart from the shard: `mjsunit webkit --variants=stress`, or `all tests`. The
    /// order of the command line does not matter. `tests` are the selectors of TESTS and of the list.
    pub fn describe(&self, tests: &[String], invocation: &Invocation) -> String {
        let options = Values::of(&self.options).and(Values::of(invocation));
        let mut words = BTreeSet::from_iter(options.only(|option| option.rule.selects).labels());
        for text in &self.exclude {
            words.insert(format!("--exclude={}", Self::selector(text)));
        }
        for text in &self.filters {
            words.insert(format!("--filter={text}"));
        }
        if self.rerun_failed.is_some() {
            words.insert("--rerun-failed".into());
        }

        let mut tests: BTreeSet<String> = tests.iter().cloned().collect();
        if tests.is_empty() {
            tests.insert(Context::ALL_TESTS.into());
        }
        let all: Vec<String> = tests.into_iter().chain(words).collect();
        all.join(" ")
    }

    /// Returns the options that name tests or leave them out, apart from TESTS, the shard and `--rerun-failed`.
    pub(super) fn words_of_names(&self) -> Vec<OsString> {
        let mut words = Vec::new();
        if let Some(list) = &self.test_list {
            words.extend(option_words("test-list", Some(list.into())));
        }
        for (key, texts) in [("exclude", &self.exclude), ("filter", &self.filters)] {
            for text in texts {
                words.extend(option_words(key, Some(text.into())));
            }
        }
        words
    }
}
