//! How a test differs between `runner` and the tree's own runner, and which differences docs/reference/v8.md and docs/reference/node.md list as
//! intended. Each rule for those is as narrow as its line there, so that it hides no fault.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::Path;

use flotilla_messages::{Judge, Streams, TestCase};
use flotilla_report::format::command_line;
use flotilla_run::request::{Request, SANITIZER_OPTIONS};
use flotilla_run::tree::environment;
use flotilla_suites::{Options, OwnTest, Shell, adapted_sanitizer_options};
use serde_json::{Value, json};

/// The value of a variable that is only known when a test starts. The scripts that ask the runners use the same word.
const SUPPLIED: &str = "supplied";
/// The fact that holds the expected outcomes.
const OUTCOMES: &str = "expected outcomes";
/// The fact that holds the file which the output is compared with. Every test whose judge is known has this fact.
pub const EXPECTED_FILE: &str = "expected file";
/// The fact that holds the time limit in seconds.
const TIME_LIMIT: &str = "time limit";

/// One way in which a test differs.
#[derive(Clone, Debug, PartialEq)]
pub enum TestDifference {
    /// Only `runner` would run the test.
    OnlyOurs,
    /// Only the tree's runner would. The text says why `runner` would not.
    OnlyTheirs(String),
    /// The tree's runner would run it more than once.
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
    /// One of [`OwnTest::facts`] differs.
    Fact {
        name: String,
        ours: Value,
        theirs: Value,
    },
}

impl TestDifference {
    /// Returns words that are the same for all tests which differ for the same reason.
    pub fn cause(&self) -> String {
        match self {
            Self::OnlyOurs => "run only by runner".into(),
            Self::OnlyTheirs(_) => "not run by runner".into(),
            Self::Repeated => "run only once by runner".into(),
            Self::Arguments { ours, theirs } => cause_of_arguments(ours, theirs),
            Self::Variable { name, .. } => format!("another value of {name}"),
            Self::Fact { name, ours, theirs } if name == OUTCOMES => {
                format!("{} is expected instead of {}", shown(ours), shown(theirs))
            }
            Self::Fact { name, .. } => format!("another {name}"),
        }
    }

    /// Returns what `runner` and what the tree's runner would do, in this order.
    pub fn sides(&self) -> [String; 2] {
        match self {
            Self::OnlyOurs => ["runs it".into(), "does not run it".into()],
            Self::OnlyTheirs(reason) => [reason.clone(), "runs it".into()],
            Self::Repeated => ["runs it once".into(), "runs it again".into()],
            Self::Arguments { ours, theirs } => [ours, theirs].map(command_line),
            Self::Variable { ours, theirs, .. } => {
                [ours, theirs].map(|value| value.clone().unwrap_or_else(|| "not set".into()))
            }
            Self::Fact { name, ours, theirs } if name == TIME_LIMIT => {
                [ours, theirs].map(|it| format!("{it} s"))
            }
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
        // Files differ from test to test, so their names would make a cause of each test.
        let words: BTreeSet<&str> = words
            .into_iter()
            .map(|word| if word.starts_with('-') { word } else { "FILE" })
            .collect();
        if !words.is_empty() {
            causes.push(format!("{verb} {}", Vec::from_iter(words).join(" ")));
        }
    }
    if causes.is_empty() {
        return "another order of arguments".into();
    }
    format!("runner's command {}", causes.join(" and "))
}

/// Returns the words that remain if each of `others` takes an equal one away.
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

/// What the tests of both runners would start in.
pub struct Conditions<'a> {
    /// The tree's root.
    pub root: &'a Path,
    /// The variables that the tree's runner has inherited.
    pub inherited: BTreeMap<String, String>,
    /// The value of LANG for the tests of `runner`.
    lang: Option<String>,
}

impl<'a> Conditions<'a> {
    /// Takes the root and the environment from a request. `keeps_lang`: tests get the caller's LANG.
    pub fn new(request: &'a Request, keeps_lang: bool) -> Self {
        let variables = |keeps_lang| -> BTreeMap<String, String> {
            let rules = flotilla_suites::EnvironmentRules {
                keeps_lang,
                halts_ubsan: false,
            };
            environment::for_tests(request, rules)
                .into_iter()
                .map(|(name, value)| (text(name), text(value)))
                .collect()
        };
        Self {
            root: &request.subject.root,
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

    /// Returns all ways in which a case differs from the test of the tree's runner.
    pub fn differences(&self, case: &TestCase, own: &OwnTest) -> Vec<TestDifference> {
        let mut found = Vec::new();
        let argv = self.argv(case);
        if argv != own.argv {
            found.push(TestDifference::Arguments {
                ours: argv,
                theirs: own.argv.clone(),
            });
        }
        let env = self.env(case);
        for name in env.keys().chain(own.env.keys()).collect::<BTreeSet<_>>() {
            let inherited = || self.inherited.get(name).cloned();
            let [ours, theirs] =
                [&env, &own.env].map(|env| env.get(name).cloned().unwrap_or_else(inherited));
            if ours != theirs {
                found.push(TestDifference::Variable {
                    name: name.clone(),
                    ours,
                    theirs,
                });
            }
        }
        // Each runner only states the facts that the kind of test has.
        for (name, ours) in self.facts(case) {
            if let Some(theirs) = own.facts.get(name).filter(|theirs| **theirs != ours) {
                found.push(TestDifference::Fact {
                    name: name.into(),
                    ours,
                    theirs: theirs.clone(),
                });
            }
        }
        found
    }

    /// Returns what [`OwnTest::env`] is for the tree's runner.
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

    /// Returns what [`OwnTest::facts`] are for the tree's runner.
    fn facts(&self, case: &TestCase) -> Vec<(&'static str, Value)> {
        let mut outcomes = case.expectation.words();
        outcomes.sort_unstable();
        let mut facts = vec![
            (TIME_LIMIT, json!(case.timeout.as_secs_f64())),
            (OUTCOMES, json!(outcomes)),
            ("mark SLOW", json!(case.slow)),
            ("mark HEAVY", json!(case.heavy)),
            ("mark FLAKY", json!(case.marked_flaky.is_some())),
            ("serial execution", json!(case.serial)),
        ];
        let mut is_inverted = false;
        match &case.judge {
            // V8's runner replaces the judges of a predictable build only when their tests start.
            Judge::Allocations { .. } => return facts,
            Judge::Template { fails, .. } => {
                facts.push(("expected exit with an error", json!(fails)));
            }
            Judge::FileCheck { fails, .. } => {
                facts.push(("expected exit with an error", json!(fails)));
            }
            Judge::Exception {
                expected,
                negative,
                must_complete,
            } => {
                is_inverted = *negative;
                facts.push(("expected exception", json!(expected)));
                facts.push(("expected report of completion", json!(must_complete)));
            }
            Judge::Node(judge) => is_inverted = judge.negative,
            _ => {}
        }
        let expected_file = case
            .expected_file
            .as_ref()
            .map(|file| text(file.resolve(self.root)));
        facts.push((EXPECTED_FILE, json!(expected_file)));
        facts.push(("inverted outcome", json!(is_inverted)));
        if let Some(process) = &case.process {
            facts.extend([
                ("terminal", json!(process.streams == Streams::Terminal)),
                ("input", json!(case.input().is_some())),
                ("address space", json!(process.address_space)),
                ("ban on core files", json!(process.no_core)),
            ]);
        }
        facts
    }
}

fn text(word: OsString) -> String {
    word.to_string_lossy().into_owned()
}

/// Returns why the test with this full name is meant to differ in this way, if it is. `rule` is the rule from which
/// `runner` has the test's expectation, or nothing.
pub fn intention(
    difference: &TestDifference,
    name: &str,
    rule: &str,
    options: &Options,
) -> Option<&'static str> {
    const ROOT_STATUS: &str = "the rules of root.status apply to the suite message too";
    let is_root_rule = |text: &str| name.starts_with("message/") && text.contains("root.status");
    match difference {
        TestDifference::Repeated => Some("a test that is listed twice runs once"),
        TestDifference::OnlyOurs
            if name.contains("-http2-") && options.tests.iter().any(|it| it == "http2") =>
        {
            Some("http2 is a subsystem")
        }
        TestDifference::OnlyTheirs(reason) if is_root_rule(reason) => Some(ROOT_STATUS),
        TestDifference::Arguments { ours, theirs } => intention_in_command(ours, theirs, options),
        TestDifference::Variable {
            name: variable,
            ours,
            theirs,
        } => match variable.as_str() {
            "NODE_TEST_DIR" => Some("runner always sets NODE_TEST_DIR"),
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
        TestDifference::Fact {
            name: fact,
            ours,
            theirs,
        } if fact == OUTCOMES => {
            if *theirs == json!([]) && *ours == json!(["PASS"]) {
                return Some("a test for which no outcome is expected must pass");
            }
            is_root_rule(rule).then_some(ROOT_STATUS)
        }
        _ => None,
    }
}

fn intention_in_command(
    ours: &[String],
    theirs: &[String],
    options: &Options,
) -> Option<&'static str> {
    if let [_python, wrapper, rest @ ..] = theirs
        && wrapper.ends_with("/predictable_wrapper.py")
    {
        let same = (ours == rest)
            .then_some("runner repeats the tests of a predictable build without a wrapper");
        return same.or_else(|| intention_in_command(ours, rest, options));
    }
    let mut different = ours
        .iter()
        .zip(theirs)
        .filter(|(ours, theirs)| ours != theirs);
    let (_, program) = different.next()?;
    let is_chosen = options.suites.shell_dir.is_some()
        || matches!(options.shell, Shell::Path(_)) && program.ends_with("/d8");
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
