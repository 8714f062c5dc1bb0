//! Finds the differences between a test as `runner` and as the upstream runner would run it, and
//! recognizes those that docs/reference/v8.md and docs/reference/node.md list as intended. Each
//! such rule is as narrow as its documentation, so that it cannot hide a bug.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;

use flotilla_messages::{Judge, StreamSetup, TestCase};
use flotilla_plan::request::{RunRequest, SANITIZER_OPTIONS};
use flotilla_plan::tree::environment;
use flotilla_report::format::command_line;
use flotilla_suites::{
    ShellChoice, TreeOptions, UpstreamProperty, UpstreamTest, adapted_sanitizer_options,
};
use serde_json::{Value, json};

/// The placeholder for a variable that is only set when a test starts. The scripts that query the
/// upstream runners use the same value.
const SUPPLIED: &str = "supplied";

/// One way in which a test differs.
#[derive(Clone, Debug, PartialEq)]
pub enum UpstreamMismatch {
    /// Only `runner` would run the test.
    OnlyOurs,
    /// Only the upstream runner would run the test. The string explains why `runner` would not.
    OnlyTheirs(String),
    /// The upstream runner would run the test more than once.
    Repeated,
    /// The commands differ.
    Arguments {
        ours: Vec<String>,
        theirs: Vec<String>,
    },
    /// An environment variable differs; `None` if it is not set.
    Variable {
        name: String,
        ours: Option<String>,
        theirs: Option<String>,
    },
    /// One of [`UpstreamTest::facts`] differs.
    Fact {
        name: UpstreamProperty,
        ours: Value,
        theirs: Value,
    },
}

impl UpstreamMismatch {
    /// Returns a description that is the same for all tests that differ for the same reason.
    pub fn cause(&self) -> String {
        match self {
            Self::OnlyOurs => "run only by runner".into(),
            Self::OnlyTheirs(_) => "not run by runner".into(),
            Self::Repeated => "run only once by runner".into(),
            Self::Arguments { ours, theirs } => cause_of_arguments(ours, theirs),
            Self::Variable { name, .. } => format!("different value of {name}"),
            Self::Fact {
                name: UpstreamProperty::Outcomes,
                ours,
                theirs,
            } => {
                format!("{} is expected instead of {}", shown(ours), shown(theirs))
            }
            Self::Fact { name, .. } => format!("different {name}"),
        }
    }

    /// Returns what `runner` and the upstream runner would do, in that order.
    pub fn sides(&self) -> [String; 2] {
        match self {
            Self::OnlyOurs => ["runs it".into(), "does not run it".into()],
            Self::OnlyTheirs(reason) => [reason.clone(), "runs it".into()],
            Self::Repeated => ["runs it once".into(), "runs it again".into()],
            Self::Arguments { ours, theirs } => [ours, theirs].map(command_line),
            Self::Variable { ours, theirs, .. } => {
                [ours, theirs].map(|value| value.clone().unwrap_or_else(|| "not set".into()))
            }
            Self::Fact {
                name: UpstreamProperty::Timeout,
                ours,
                theirs,
            } => [ours, theirs].map(|seconds| format!("{seconds} s")),
            Self::Fact { ours, theirs, .. } => [shown(ours), shown(theirs)],
        }
    }
}

fn cause_of_arguments(ours: &[String], theirs: &[String]) -> String {
    let mut causes = Vec::new();
    for (verb, words) in [
        ("adds", without(ours, theirs)),
        ("lacks", without(theirs, ours)),
    ] {
        // File names differ from test to test, so including them would give every test a separate
        // cause.
        let words: BTreeSet<&str> = words
            .into_iter()
            .map(|word| if word.starts_with('-') { word } else { "FILE" })
            .collect();
        if !words.is_empty() {
            causes.push(format!("{verb} {}", Vec::from_iter(words).join(" ")));
        }
    }
    if causes.is_empty() {
        return "different argument order".into();
    }
    format!("runner's command {}", causes.join(" and "))
}

/// Returns the multiset difference of `words` and `others`.
fn without<'a>(words: &'a [String], others: &[String]) -> Vec<&'a str> {
    let mut rest: Vec<&str> = words.iter().map(String::as_str).collect();
    for other in others {
        if let Some(at) = rest.iter().position(|word| word == other) {
            rest.remove(at);
        }
    }
    rest
}

fn shown(value: &Value) -> String {
    match value {
        Value::Null => "none".into(),
        Value::Bool(yes) => if *yes { "yes" } else { "no" }.into(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(shown).collect::<Vec<_>>().join(" or "),
        other => other.to_string(),
    }
}

/// The environment in which both runners would start their tests.
pub struct ComparisonEnvironment<'a> {
    /// The tree's root.
    pub root: &'a Path,
    /// The variables that the upstream runner inherits.
    pub inherited: BTreeMap<String, String>,
    /// The value of LANG for `runner`'s tests.
    lang: Option<String>,
}

impl<'a> ComparisonEnvironment<'a> {
    /// Takes the root and the environment from a request. With `keeps_lang`, tests inherit the
    /// caller's LANG.
    pub fn new(request: &'a RunRequest, keeps_lang: bool) -> Self {
        let variables = |keeps_lang| -> BTreeMap<String, String> {
            let rules = flotilla_suites::EnvironmentRules {
                keeps_lang,
                has_strict_sanitizers: false,
            };
            environment::for_tests(request, rules)
                .into_iter()
                .map(|(name, value)| (text(name), text(value)))
                .collect()
        };
        Self {
            root: &request.test_target.root,
            inherited: variables(true),
            lang: variables(keeps_lang).remove("LANG"),
        }
    }

    /// Returns the command of a case.
    pub fn argv(&self, case: &TestCase) -> Vec<String> {
        case.argv(self.root, &["runner".into(), "shell".into()], None)
            .into_iter()
            .map(text)
            .collect()
    }

    /// Returns all the ways in which a case differs from the upstream runner's test.
    pub fn differences(&self, case: &TestCase, upstream: &UpstreamTest) -> Vec<UpstreamMismatch> {
        let mut found = Vec::new();
        let argv = self.argv(case);
        if argv != upstream.argv {
            found.push(UpstreamMismatch::Arguments {
                ours: argv,
                theirs: upstream.argv.clone(),
            });
        }
        let env = self.env(case);
        for name in env
            .keys()
            .chain(upstream.env.keys())
            .collect::<BTreeSet<_>>()
        {
            let inherited = || self.inherited.get(name).cloned();
            let [ours, theirs] =
                [&env, &upstream.env].map(|env| env.get(name).cloned().unwrap_or_else(inherited));
            if ours != theirs {
                found.push(UpstreamMismatch::Variable {
                    name: name.clone(),
                    ours,
                    theirs,
                });
            }
        }
        // Each runner only reports the facts that apply to this kind of test, so compare only those
        // that both report.
        for (name, ours) in self.facts(case) {
            if let Some(theirs) = upstream.facts.get(&name).filter(|theirs| **theirs != ours) {
                found.push(UpstreamMismatch::Fact {
                    name,
                    ours,
                    theirs: theirs.clone(),
                });
            }
        }
        found
    }

    /// Returns the equivalent of [`UpstreamTest::env`] for one of our cases.
    fn env(&self, case: &TestCase) -> BTreeMap<String, Option<String>> {
        let mut env = BTreeMap::from([("LANG".to_owned(), self.lang.clone())]);
        env.extend(case.unset_env.iter().map(|name| (name.clone(), None)));
        env.extend(
            case.env
                .iter()
                .map(|(name, value)| (name.clone(), Some(value.clone()))),
        );
        let supplied = case.process.iter().flat_map(|process| &process.supplied);
        env.extend(supplied.map(|(name, _)| (name.clone(), Some(SUPPLIED.into()))));
        env
    }

    /// Returns the equivalent of [`UpstreamTest::facts`] for one of our cases.
    fn facts(&self, case: &TestCase) -> Vec<(UpstreamProperty, Value)> {
        let mut outcomes = case.expectation.outcome_names();
        outcomes.sort_unstable();
        let mut facts = vec![
            (UpstreamProperty::Timeout, json!(case.timeout.as_secs_f64())),
            (UpstreamProperty::Outcomes, json!(outcomes)),
            (UpstreamProperty::Slow, json!(case.slow)),
            (UpstreamProperty::Heavy, json!(case.heavy)),
            (UpstreamProperty::Flaky, json!(case.marked_flaky.is_some())),
            (UpstreamProperty::Serial, json!(case.serial)),
        ];
        let mut is_inverted = false;
        match &case.judge {
            // V8's runner replaces the judges of a predictable build only when their tests start,
            // so the listed judges cannot be compared.
            Judge::Allocations { .. } => return facts,
            Judge::Template { fails, .. } => {
                facts.push((UpstreamProperty::MustFail, json!(fails)));
            }
            Judge::FileCheck { fails, .. } => {
                facts.push((UpstreamProperty::MustFail, json!(fails)));
            }
            Judge::Exception {
                expected,
                inverted,
                must_complete,
            } => {
                is_inverted = *inverted;
                facts.push((UpstreamProperty::Exception, json!(expected)));
                facts.push((UpstreamProperty::MustComplete, json!(must_complete)));
            }
            Judge::Node(judge) => is_inverted = judge.negative,
            _ => {}
        }
        let expected_file = case
            .expected_file
            .as_ref()
            .map(|file| text(file.resolve(self.root)));
        facts.push((UpstreamProperty::ExpectedFile, json!(expected_file)));
        facts.push((UpstreamProperty::Inverted, json!(is_inverted)));
        if let Some(process) = &case.process {
            facts.extend([
                (
                    UpstreamProperty::Terminal,
                    json!(process.streams == StreamSetup::Terminal),
                ),
                (UpstreamProperty::Input, json!(case.input().is_some())),
                (UpstreamProperty::AddressSpace, json!(process.address_space)),
                (UpstreamProperty::NoCore, json!(process.no_core)),
            ]);
        }
        facts
    }
}

fn text(word: OsString) -> String {
    word.to_string_lossy().into_owned()
}

/// Returns the reason if this difference is intended for the test with this full name. `rule` is
/// the rule that gave `runner` the test's expectation, or empty.
pub fn intended_reason(
    difference: &UpstreamMismatch,
    name: &str,
    rule: &str,
    options: &TreeOptions,
) -> Option<&'static str> {
    const ROOT_STATUS: &str = "the rules of root.status apply to the suite message too";
    let is_root_rule = |text: &str| name.starts_with("message/") && text.contains("root.status");
    match difference {
        UpstreamMismatch::Repeated => Some("a test that is listed twice runs once"),
        UpstreamMismatch::OnlyOurs
            if name.contains("-http2-") && options.tests.iter().any(|test| test == "http2") =>
        {
            Some("http2 is a subsystem")
        }
        UpstreamMismatch::OnlyTheirs(reason) if is_root_rule(reason) => Some(ROOT_STATUS),
        UpstreamMismatch::Arguments { ours, theirs } => {
            intended_reason_for_command(ours, theirs, options)
        }
        UpstreamMismatch::Variable {
            name: variable,
            ours,
            theirs,
        } => match variable.as_str() {
            "NODE_TEST_DIR" => Some("runner sets NODE_TEST_DIR"),
            "LC_ALL" if theirs.is_none() && !name.starts_with("intl/") => {
                Some("only intl tests lose LC_ALL")
            }
            variable if SANITIZER_OPTIONS.contains(&variable) => {
                let adapted = adapted_sanitizer_options(variable, theirs.as_deref()?, options);
                let is_adapted = words(ours.as_deref()?) == words(&adapted);
                is_adapted.then_some(
                    "sanitizers get your options too, and only files that exist, by relative paths",
                )
            }
            _ => None,
        },
        UpstreamMismatch::Fact {
            name: UpstreamProperty::Outcomes,
            ours,
            theirs,
        } => {
            if *theirs == json!([]) && *ours == json!(["PASS"]) {
                return Some("a test for which no outcome is expected must pass");
            }
            is_root_rule(rule).then_some(ROOT_STATUS)
        }
        _ => None,
    }
}

fn intended_reason_for_command(
    ours: &[String],
    theirs: &[String],
    options: &TreeOptions,
) -> Option<&'static str> {
    if let [_python, wrapper, rest @ ..] = theirs
        && wrapper.ends_with("/predictable_wrapper.py")
    {
        let reason = (ours == rest)
            .then_some("runner repeats the tests of a predictable build without a wrapper");
        return reason.or_else(|| intended_reason_for_command(ours, rest, options));
    }
    let mut different = ours
        .iter()
        .zip(theirs)
        .filter(|(ours, theirs)| ours != theirs);
    let (_, program) = different.next()?;
    let is_chosen = options.suites.shell_dir.is_some()
        || matches!(options.shell, ShellChoice::Path(_)) && program.ends_with("/d8");
    let is_only_one = ours.len() == theirs.len() && different.next().is_none();
    (is_chosen && is_only_one && !program.starts_with('-'))
        .then_some("--shell and --shell-dir choose the program")
}

fn words(options: &str) -> Vec<&str> {
    options
        .split([':', ' '])
        .filter(|word| !word.is_empty())
        .collect()
}
