//! A test as the upstream runner would run it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::{CommandArg, OperatingSystem, TestCase};
use serde::Deserialize;
use serde_json::Value;

use crate::common::text_arg;
use crate::expectations::Outcomes;

/// A test as the upstream runner would run it. Deserialized from the output of the
/// `upstream_listing.py` scripts.
#[derive(Clone, Debug, Deserialize)]
pub struct UpstreamTest {
    /// The test's full name, such as `mjsunit/array-sort`.
    pub name: String,
    /// The variant; `default` for Node.
    pub variant: String,
    /// The command, with the absolute path of the program.
    pub argv: Vec<String>,
    /// The variables that differ from the inherited ones; `None` for one that is removed.
    pub env: BTreeMap<String, Option<String>>,
    /// The other properties that apply to this kind of test.
    pub facts: BTreeMap<UpstreamProperty, Value>,
    /// The test's source, if it has one.
    pub file: Option<PathBuf>,
    /// An identifier for the code that judges the test's output, unless the runner failed to create
    /// the judge.
    pub judge: Option<String>,
    /// Node: the name of a function in the upstream runner that decides outcomes, if its code
    /// matches none of the versions that we reimplement.
    pub unknown_judging: Option<String>,
    /// V8: whether the upstream runner would run the test through the test binary's fork server.
    #[serde(default)]
    pub fork_server: bool,
    /// test262: whether it runs in strict mode.
    #[serde(default)]
    pub strict: bool,
    /// test262: a FAIL_PHASE_ONLY test runs twice; whether this is the run whose outcome is
    /// inverted.
    #[serde(default)]
    pub reverse: bool,
}

/// A property of a test that upstream runners report, and `runner verify` compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpstreamProperty {
    /// The timeout in seconds.
    Timeout,
    /// The names of the expected outcomes, in alphabetical order.
    Outcomes,
    /// Whether the test is marked SLOW.
    Slow,
    /// Whether it is marked HEAVY.
    Heavy,
    /// Whether it is marked FLAKY.
    Flaky,
    /// Whether it must run alone.
    Serial,
    /// Whether pass and failure are swapped.
    Inverted,
    /// Whether the engine must exit with an error.
    MustFail,
    /// The name of the exception that the test must throw, or null.
    Exception,
    /// Whether the test must report that it has completed.
    MustComplete,
    /// The path of the expected output, or null. Every test whose judge is known has this fact.
    ExpectedFile,
    /// Whether the test runs on a terminal.
    Terminal,
    /// Whether it has standard input.
    Input,
    /// The limit of its address space in bytes, or null.
    AddressSpace,
    /// Whether core dumps are disabled.
    NoCore,
}

impl fmt::Display for UpstreamProperty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Timeout => "timeout",
            Self::Outcomes => "expected outcomes",
            Self::Slow => "mark SLOW",
            Self::Heavy => "mark HEAVY",
            Self::Flaky => "mark FLAKY",
            Self::Serial => "serial execution",
            Self::Inverted => "inverted outcome",
            Self::MustFail => "expected exit with an error",
            Self::Exception => "expected exception",
            Self::MustComplete => "expected report of completion",
            Self::ExpectedFile => "expected file",
            Self::Terminal => "terminal",
            Self::Input => "input",
            Self::AddressSpace => "address space",
            Self::NoCore => "core dumps disabled",
        })
    }
}

impl UpstreamTest {
    /// Returns a boolean fact, if the runner reported it.
    pub fn boolean(&self, property: UpstreamProperty) -> Option<bool> {
        self.facts.get(&property)?.as_bool()
    }

    /// Whether the runner reported this fact as true.
    pub fn is_true(&self, property: UpstreamProperty) -> bool {
        self.boolean(property) == Some(true)
    }

    /// Returns a string fact.
    pub fn text(&self, property: UpstreamProperty) -> Option<&str> {
        self.facts.get(&property)?.as_str()
    }

    /// Returns the expected outcomes and the marks, as status file keywords.
    pub fn outcomes(&self) -> Outcomes {
        let expected = self
            .facts
            .get(&UpstreamProperty::Outcomes)
            .and_then(Value::as_array);
        let mut outcomes = Outcomes::default();
        for word in expected.into_iter().flatten().filter_map(Value::as_str) {
            outcomes |= Outcomes::from_name(word).unwrap_or_default();
        }
        outcomes.set(Outcomes::SLOW, self.is_true(UpstreamProperty::Slow));
        outcomes.set(Outcomes::HEAVY, self.is_true(UpstreamProperty::Heavy));
        outcomes.set(Outcomes::FLAKY, self.is_true(UpstreamProperty::Flaky));
        outcomes
    }

    /// Overrides the timeout, environment variables and expected file of `case` with those of this
    /// test.
    pub fn applied_to(&self, mut case: TestCase, root: &Path) -> TestCase {
        let seconds = self
            .facts
            .get(&UpstreamProperty::Timeout)
            .and_then(Value::as_f64);
        if let Some(seconds) = seconds {
            case.timeout = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        }
        let supplied = case.process.as_ref().map(|process| &process.supplied);
        for (name, value) in &self.env {
            match value {
                _ if supplied.is_some_and(|names| names.iter().any(|(other, _)| other == name)) => {
                }
                Some(value) => {
                    case.env.insert(name.clone(), value.clone());
                }
                None => case.unset_env.push(name.clone()),
            }
        }
        if let Some(file) = self.text(UpstreamProperty::ExpectedFile) {
            case.expected_file = Some(CommandArg::below(root, file.as_ref()));
        }
        case
    }
}

/// Converts an argument of the runner's command to one that also works on another machine with a
/// different root.
pub fn portable_arg(word: &str, root: &Path) -> CommandArg {
    if Path::new(word).is_absolute() {
        return CommandArg::below(root, word.as_ref());
    }
    let Some((before, rest)) = word.split_once(&format!("{}/", root.display())) else {
        return text_arg(word);
    };
    // On Windows the path in `word` is already escaped, and `CommandArg::Embedded` would escape it again.
    // Windows runs never use other machines, so keep the text.
    if OperatingSystem::HOST == OperatingSystem::Windows {
        return text_arg(word);
    }
    let path = rest.trim_end_matches('"');
    CommandArg::Embedded {
        before: before.into(),
        path: path.into(),
        after: rest[path.len()..].into(),
    }
}
