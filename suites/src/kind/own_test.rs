//! A test as the tree's own runner would run it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::{Arg, System, TestCase};
use serde::Deserialize;
use serde_json::Value;

use crate::expectations::Outcomes;
use crate::kit::text_arg;

/// A test as the tree's own runner would run it. The scripts `own_listing.py` print these.
#[derive(Clone, Debug, Deserialize)]
pub struct OwnTest {
    /// The test's full name, such as `mjsunit/array-sort`.
    pub name: String,
    /// The variant; `default` for Node.
    pub variant: String,
    /// The command, with the absolute path of the program.
    pub argv: Vec<String>,
    /// The variables that differ from the inherited ones; `None` for one that is removed.
    pub env: BTreeMap<String, Option<String>>,
    /// Everything else that `runner verify` compares, by words for users: `time limit` in seconds, `expected outcomes` in
    /// alphabetical order, and more.
    pub facts: BTreeMap<String, Value>,
    /// The test's source, if it has one.
    pub file: Option<PathBuf>,
    /// A name for the code that judges its output, unless the runner fails to make the judge.
    pub judge: Option<String>,
    /// Node: the name of a function that has a say in the outcome, and is of no known version.
    pub unknown_judging: Option<String>,
    /// test262: whether it runs in strict mode.
    #[serde(default)]
    pub strict: bool,
    /// test262: whether it is the reverse half of a FAIL_PHASE_ONLY test.
    #[serde(default)]
    pub reverse: bool,
}

impl OwnTest {
    /// Returns a fact that is a yes or a no, if the runner has stated it.
    pub fn says(&self, fact: &str) -> Option<bool> {
        self.facts.get(fact)?.as_bool()
    }

    /// Whether the runner has stated that this fact holds.
    pub fn has(&self, fact: &str) -> bool {
        self.says(fact) == Some(true)
    }

    /// Returns a fact that is a text.
    pub fn text(&self, fact: &str) -> Option<&str> {
        self.facts.get(fact)?.as_str()
    }

    /// Returns the expected outcomes and the marks, as the words of a status file.
    pub fn outcomes(&self) -> Outcomes {
        let expected = self
            .facts
            .get("expected outcomes")
            .and_then(Value::as_array);
        let mut outcomes = Outcomes::default();
        for word in expected.into_iter().flatten().filter_map(Value::as_str) {
            outcomes |= Outcomes::from_name(word).unwrap_or_default();
        }
        outcomes.set(Outcomes::SLOW, self.has("mark SLOW"));
        outcomes.set(Outcomes::HEAVY, self.has("mark HEAVY"));
        outcomes.set(Outcomes::FLAKY, self.has("mark FLAKY"));
        outcomes
    }

    /// Returns a case with this test's time limit, variables and expected file in place of its own.
    pub fn applied_to(&self, mut case: TestCase, root: &Path) -> TestCase {
        let seconds = self.facts.get("time limit").and_then(Value::as_f64);
        if let Some(seconds) = seconds {
            case.timeout = Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX);
        }
        let supplied = case.process.as_ref().map(|process| &process.supplied);
        for (name, value) in &self.env {
            match value {
                _ if supplied.is_some_and(|names| names.iter().any(|(own, _)| own == name)) => {}
                Some(value) => drop(case.env.insert(name.clone(), value.clone())),
                None => case.unset_env.push(name.clone()),
            }
        }
        if let Some(file) = self.text("expected file") {
            case.expected_file = Some(Arg::below(root, file.as_ref()));
        }
        case
    }
}

/// Returns a word of the runner's command as an argument that also holds on another machine, whose root is elsewhere.
pub fn portable_arg(word: &str, root: &Path) -> Arg {
    if Path::new(word).is_absolute() {
        return Arg::below(root, word.as_ref());
    }
    let Some((before, rest)) = word.split_once(&format!("{}/", root.display())) else {
        return text_arg(word);
    };
    // Windows has no other machines, and its paths would be escaped twice.
    if System::HOST == System::Windows {
        return text_arg(word);
    }
    let path = rest.trim_end_matches('"');
    Arg::Embedded {
        before: before.into(),
        path: path.into(),
        after: rest[path.len()..].into(),
    }
}
