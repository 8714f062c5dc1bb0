//! Writes a request as options again: for the commands that people paste, and for the record.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::num::NonZeroU64;
use std::path::Path;

use flotilla_messages::{System, shell_words};
use flotilla_options::{Values, keys, option_words, shortened, words_of};
use flotilla_report::Rerun;
use flotilla_report::format::command_line;
use flotilla_report::record::{RequestForm, RunRef};
use flotilla_suites::expectations::may_be_plain_list;
use flotilla_suites::{SelectOptions, SuiteOptions};

use super::{Builds, Invocation, MAX_FAILURES, Request};

/// The maximum length of the TESTS that a command repeats, in bytes. Without them, it also runs tests that failed in
/// earlier runs.
const MAX_TESTS_LEN: usize = 4000;

/// The start of the variables that are settings.
const SETTINGS_PREFIX: &str = "FLOTILLA_RUNNER__";

/// The options that decide where the records of a tree are.
const RECORD_PLACE: [&str; 7] = [
    "test-root",
    "outdir",
    "arch",
    "mode",
    "arch-and-mode",
    "gn",
    "buildbot",
];

/// The settings that stand for values of another one.
const SHORTHANDS: [&str; 2] = ["no-variants", "exhaustive-variants"];

impl Request {
    /// Returns the command that runs the failed tests again, in the current directory.
    pub fn rerun_command(&self) -> Rerun {
        let here = self.environment.here.as_deref();
        let mut start = vec![self.typed_program()];
        start.extend(self.selection.words_of_names());
        start.extend(self.root_words(self.subject.is_root_named));
        start.extend(self.deciding_words(here));
        let machines = self.given(|request| Values::of(&request.machines));
        start.extend(
            machines
                .only(|option| !self.machines.no_network || option.field != "peer")
                .words(here),
        );
        // Like --peer, these cannot be given together with --no-network.
        if !self.machines.no_network {
            start.extend(Values::of(&self.machines.executors).words(here));
        }
        // The history has the excused tests as failures, so the command would stay red without their excuse.
        if let Some(baseline) = self
            .policy
            .baseline
            .as_ref()
            .filter(|baseline| baseline.tolerates_failures)
        {
            start.extend(option_words("baseline", Some(baseline.path.clone().into())));
            start.extend(option_words("baseline-ok", None));
        }

        let tests = &self.selection.tests;
        let is_exact = can_be_pasted(tests);
        let end = rerun_words(if is_exact { tests } else { &[] });

        let unlimited = option_words("max-fail", Some("0".into()));
        let limit = self
            .configured
            .as_ref()
            .and_then(|configured| configured.policy.max_fail);
        Rerun {
            command: self.command(&[&start[..], &end].concat()),
            unlimited: self.command(&[start, unlimited, end].concat()),
            is_exact,
            limit: NonZeroU64::new(limit.unwrap_or(MAX_FAILURES)),
            page: self.outputs.record.then(|| self.page_command()),
        }
    }

    /// Returns the command that runs the same tests and updates the list of known failures. Returns `None` if the run has
    /// no such list, or if no short command selects exactly these tests: one that ran more could record new failures.
    pub fn update_command(&self) -> Option<String> {
        let mut lists = self.subject.suites.expectations.iter();
        lists.find(|list| may_be_plain_list(list))?;
        let selection = &self.selection;
        let is_partial = selection.shard.is_some() || selection.rerun_failed.is_some();
        if is_partial || !can_be_pasted(&selection.tests) {
            return None;
        }
        let mut words = selection.words_of_names();
        words.extend(test_words(&selection.tests));
        words.push("--write-expectations".into());
        Some(format!(
            "{} {}",
            self.test_command(&[]),
            command_line(words)
        ))
    }

    /// Returns the command that opens the page of the last run, in the current directory.
    fn page_command(&self) -> String {
        let here = self.environment.here.as_deref();
        let mut words = vec![self.typed_program()];
        words.extend(["runs", "report"].map(OsString::from));
        // The sandbox has no browser.
        if !self.subject.sandbox {
            words.push("--open".into());
        }
        // A directory that is a tree only by these options is not found without them.
        let suites = self.given_among(&["test262", "wpt", "gtest"], here);
        words.extend(self.root_words(self.subject.is_root_named || !suites.is_empty()));
        words.extend(self.source_words());
        words.extend(self.given_among(&RECORD_PLACE, here));
        words.extend(self.boundary_words(&["inputs"], here));
        self.command(&words)
    }

    /// Returns `--root` as a command in the current directory has it; nothing unless it `is_needed`.
    fn root_words(&self, is_needed: bool) -> Vec<OsString> {
        if !is_needed {
            return Vec::new();
        }
        let root = shortened(&self.subject.root, self.environment.here.as_deref());
        option_words("root", Some(root.into()))
    }

    /// Returns the command that does something with tests, in the current directory. `last_words` say what.
    pub fn test_command(&self, last_words: &[&str]) -> String {
        let mut words = vec![self.typed_program()];
        words.extend(self.root_words(self.subject.is_root_named));
        let here = self.environment.here.as_deref();
        words.extend(self.deciding_words(here));
        words.extend(self.boundary_words(&["inputs", "env"], here));
        words.extend(last_words.iter().map(OsString::from));
        self.command(&words)
    }

    /// Returns the words that run tests in the same way from any directory. The names of the tests are to follow.
    pub fn again_words(&self, program: &Path) -> Vec<OsString> {
        let mut words = vec![program.into()];
        words.extend(option_words("root", Some(self.subject.root.clone().into())));
        words.extend(self.deciding_words(None));
        words.extend(self.boundary_words(&["inputs", "env"], None));
        words
    }

    /// Returns the variables that give settings on which results depend. A command needs them, since they may have been
    /// set for this one process only.
    pub fn deciding_variables(&self) -> BTreeMap<String, String> {
        let keys = [
            keys::<Builds>(),
            keys::<SuiteOptions>(),
            keys::<SelectOptions>(),
            keys::<Invocation>(),
            SHORTHANDS.map(String::from).into(),
        ];
        let mut variables = BTreeMap::new();
        for option in keys.concat() {
            let name = format!(
                "{SETTINGS_PREFIX}{}",
                option.to_uppercase().replace('-', "_")
            );
            if let Some(value) = self.environment.text(&name) {
                variables.insert(name, value.to_owned());
            }
        }
        variables
    }

    /// Returns what the record keeps of the request. `tests` are TESTS with those of the list.
    pub fn form(&self, tests: &[String]) -> RequestForm {
        let [given, selection, invocation] = self.deciding_values().map(Values::by_key);
        let mut subject = self.subject.sources();
        subject.extend(given);
        RequestForm {
            subject,
            tests: tests.to_vec(),
            exclude: self.selection.exclude.clone(),
            filters: self.selection.filters.clone(),
            reruns: self.selection.rerun_failed.is_some(),
            selection,
            invocation,
        }
    }

    /// Returns the options of the subject, the selection and the invocation that the settings do not give anyway.
    fn deciding_values(&self) -> [Values; 3] {
        [
            self.given(|request| request.subject.values()),
            self.given(|request| Values::of(&request.selection.options)),
            self.given(|request| Values::of(&request.invocation)),
        ]
    }

    /// Returns the options that decide the result of a named test, apart from the root.
    fn deciding_words(&self, here: Option<&Path>) -> Vec<OsString> {
        let mut words = self.source_words();
        for values in self.deciding_values() {
            words.extend(values.words(here));
        }
        words
    }

    fn source_words(&self) -> Vec<OsString> {
        let sources = self.subject.sources();
        sources
            .iter()
            .flat_map(|(key, value)| words_of(key, value, None))
            .collect()
    }

    /// Returns these options of other machines if they also decide what the sandbox contains.
    fn boundary_words(&self, keys: &[&str], here: Option<&Path>) -> Vec<OsString> {
        if !self.subject.sandbox {
            return Vec::new();
        }
        self.given_among(keys, here)
    }

    /// Returns those of these options of the subject and the machines that the settings do not give anyway.
    fn given_among(&self, keys: &[&str], here: Option<&Path>) -> Vec<OsString> {
        let given =
            self.given(|request| request.subject.values().and(Values::of(&request.machines)));
        given
            .only(|option| keys.contains(&option.key().as_str()))
            .words(here)
    }

    /// Returns those of the `values` of this request that the settings do not give anyway.
    fn given(&self, values: fn(&Self) -> Values) -> Values {
        match &self.configured {
            Some(configured) => values(self).beyond(&values(configured)),
            None => values(self),
        }
    }

    fn typed_program(&self) -> OsString {
        let typed = self.environment.argv.first();
        typed.cloned().unwrap_or_else(|| "runner".into())
    }

    fn command(&self, words: &[OsString]) -> String {
        let command = shell_words::command(System::HOST, &self.deciding_variables(), &[], words);
        String::from_utf8_lossy(&command).into_owned()
    }
}

/// Whether TESTS are short enough to be repeated in a command.
fn can_be_pasted(tests: &[String]) -> bool {
    tests.iter().map(|test| test.len() + 1).sum::<usize>() <= MAX_TESTS_LEN
}

/// Returns TESTS as words that further options can follow, so without `--`.
fn test_words(tests: &[String]) -> Vec<OsString> {
    let mut words = Vec::new();
    for test in tests {
        // A selector may begin with `./`, and is then no option.
        let start = if test.starts_with('-') { "./" } else { "" };
        words.push(OsString::from(format!("{start}{test}")));
    }
    words
}

/// Returns `--rerun-failed` with TESTS.
fn rerun_words(tests: &[String]) -> Vec<OsString> {
    let mut words = test_words(tests);
    let is_ambiguous = words.first().is_some_and(|first| looks_like_run(first));
    words.insert(
        if is_ambiguous { words.len() } else { 0 },
        "--rerun-failed".into(),
    );
    words
}

/// Whether a word after `--rerun-failed` is taken for a run instead of one of TESTS.
pub fn looks_like_run(word: &OsStr) -> bool {
    let RunRef::File(path) = word.to_owned().into() else {
        return true;
    };
    let is_option = word.as_encoded_bytes().starts_with(b"-");
    let is_log = path
        .extension()
        .is_some_and(|end| end == "zip" || end == "ndjson" || end == "zst");
    is_log && !is_option
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;
    use crate::request::{Environment, Policy, Selection};

    fn with_tests(tests: Vec<String>) -> Request {
        Request {
            selection: Selection {
                tests,
                ..Selection::default()
            },
            ..Request::default()
        }
    }

    /// Regression: after a failure under `--valgrind`, the command lacked that option, and passed.
    #[test]
    fn each_option_of_the_invocation_is_in_the_command_for_a_rerun() {
        for key in keys::<Invocation>() {
            let values = [
                json!(true),
                json!(1),
                json!(["a"]),
                json!("skip"),
                json!("num_fuzzer"),
            ];
            let invocation = values
                .into_iter()
                .find_map(|value| serde_json::from_value(json!({ &key: value })).ok());
            let request = Request {
                invocation: invocation.unwrap(),
                ..Request::default()
            };
            let command = request.rerun_command().command;
            assert!(
                command.starts_with(&format!("runner --{key} ")),
                "{command}"
            );
        }
    }

    #[test]
    fn no_test_is_taken_for_a_run_or_an_option() {
        let rerun = with_tests(vec!["last".into(), "-x".into()]).rerun_command();
        assert_eq!(rerun.command, "runner last ./-x --rerun-failed");
    }

    /// Regression: the command for 3000 failures ended after 100 of them.
    #[test]
    fn the_limit_of_failures_is_that_of_the_settings_and_can_be_lifted() {
        let rerun = with_tests(vec!["s".into()]).rerun_command();
        assert_eq!(rerun.limit, NonZeroU64::new(100));
        assert_eq!(rerun.unlimited, "runner --max-fail 0 --rerun-failed s");
        let configured = Request {
            policy: Policy {
                max_fail: Some(7),
                ..Policy::default()
            },
            ..Request::default()
        };
        let request = Request {
            configured: Some(Arc::new(configured)),
            ..Request::default()
        };
        assert_eq!(request.rerun_command().limit, NonZeroU64::new(7));
    }

    /// Regression: after a run of 11 TESTS, the command ran everything that had ever failed.
    #[test]
    fn tests_are_repeated_unless_they_are_too_long_to_paste() {
        let tests = |count: usize| {
            (0..count)
                .map(|number| format!("s/{number}"))
                .collect::<Vec<_>>()
        };
        let few = with_tests(tests(30)).rerun_command();
        assert_eq!(
            few.command,
            format!("runner --rerun-failed {}", tests(30).join(" "))
        );
        assert!(few.is_exact);
        let many = with_tests(tests(MAX_TESTS_LEN)).rerun_command();
        assert_eq!(many.command, "runner --rerun-failed");
        assert!(!many.is_exact);
    }

    #[test]
    fn the_update_command_never_runs_more_tests_than_the_run() {
        let mut request = with_tests(vec!["s".into()]);
        request.subject.suites.expectations = vec!["known.txt".into()];
        let command = request.update_command().unwrap();
        assert!(command.ends_with(" s --write-expectations"), "{command}");

        let mut many = request.clone();
        many.selection.tests = vec!["s".into(); MAX_TESTS_LEN];
        let mut rerun = request.clone();
        rerun.selection.rerun_failed = Some(None);
        let mut shard = request;
        shard.selection.shard = flotilla_suites::Shard::new(1, 2);
        for request in [many, rerun, shard] {
            assert_eq!(request.update_command(), None);
        }
    }

    #[test]
    fn a_setting_from_the_environment_is_set_again_and_not_doubled() {
        let variables = [
            ("FLOTILLA_RUNNER__EXTRA_FLAGS", "--a"),
            ("FLOTILLA_RUNNER__JUNIT", "r.xml"),
        ];
        let configured = Request {
            invocation: Invocation {
                extra_flags: vec!["--a".into()],
                ..Invocation::default()
            },
            environment: Environment {
                variables: variables
                    .map(|(name, value)| (name.into(), value.into()))
                    .into(),
                ..Environment::default()
            },
            ..Request::default()
        };
        let request = Request {
            configured: Some(Arc::new(configured.clone())),
            ..configured
        };
        assert_eq!(
            request.rerun_command().command,
            "env FLOTILLA_RUNNER__EXTRA_FLAGS=--a runner --rerun-failed"
        );
    }
}
