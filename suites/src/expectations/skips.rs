//! The files in which engines list what they skip of test262, by path and by feature.
//!
//! Each reader follows the engine's own runner. The other settings in these files are not read.

use std::collections::BTreeSet;
use std::path::Path;

use flotilla_messages::nearest::{hint, nearest};
use jsonc_parser::ast::Value;
use jsonc_parser::common::Ranged;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};
use serde::Deserialize;
use toml::Spanned;

use super::entries::{Entry, EntryFile, Naming};
use super::outcomes::Outcomes;
use super::table::toml_problem;
use crate::syntax::glob::Glob;
use crate::syntax::python::Problem;

/// The features whose tests a file skips.
#[derive(Clone, Debug, Default)]
pub struct SkippedFeatures {
    /// Patterns of features, each with the entry that it comes from.
    rules: Vec<(Glob, Entry)>,
    /// If the file skips all features but some: those, and the entry that stands for the others.
    all_but: Option<(BTreeSet<String>, Entry)>,
}

impl SkippedFeatures {
    /// Adds the features that match a pattern.
    pub fn add(&mut self, pattern: &str, entry: Entry) {
        self.rules.push((Glob::new(pattern), entry));
    }

    /// Whether the file skips no feature.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.all_but.is_none()
    }

    /// Returns the lines that name features, from 1.
    pub fn lines(&self) -> impl Iterator<Item = usize> {
        self.rules.iter().map(|(_, entry)| entry.line)
    }

    /// Returns a warning for each entry of a plain list that matches none of the `known` features.
    pub fn misspelt(&self, path: &Path, known: &[&str]) -> Vec<String> {
        // Other lists outlive features, and are not ours to mend.
        let is_own = self.all_but.is_none() && super::may_be_plain_list(path) && !known.is_empty();
        let unknown = self
            .rules
            .iter()
            .filter(|(glob, _)| is_own && !known.iter().any(|feature| glob.matches(feature)));
        let warning = |(_, entry): &(Glob, Entry)| {
            let name = entry.text.trim_start_matches("feature:");
            format!(
                "{}:{}: test262 has no feature '{name}'{}",
                path.display(),
                entry.line,
                hint(nearest(name, known.iter().copied()))
            )
        };
        unknown.map(warning).collect()
    }

    /// Returns the entry that skips the tests of a feature, if there is one.
    pub fn entry_for(&self, feature: &str) -> Option<&Entry> {
        if let Some((_, entry)) = self.rules.iter().find(|(glob, _)| glob.matches(feature)) {
            return Some(entry);
        }
        let (running, others) = self.all_but.as_ref()?;
        (!running.contains(feature)).then_some(others)
    }
}

/// Returns the entry that skips a feature, named as in a plain list.
pub fn feature_entry(feature: &str, line: usize) -> Entry {
    Entry::new(format!("feature:{feature}"), line, Outcomes::SKIP)
}

/// Returns the entry that skips the tests whose paths contain a text.
fn part_entry(part: &str, line: usize) -> Entry {
    let is_start = part.starts_with("test/") || part.starts_with("test262/test/");
    let pattern = match (is_start, part.strip_suffix(".js")) {
        (true, Some(_)) => part.to_owned(),
        (true, None) => format!("{part}*"),
        (false, Some(stem)) => format!("test262/*{stem}"),
        (false, None) => format!("test262/*{part}*"),
    };
    Entry::new(pattern, line, Outcomes::SKIP)
}

/// Returns a function that maps an offset in a text to its line, from 1.
pub fn line_finder(text: &str) -> impl Fn(usize) -> usize + use<> {
    let ends: Vec<usize> = memchr::memchr_iter(b'\n', text.as_bytes()).collect();
    move |at| ends.partition_point(|end| *end < at) + 1
}

/// Reads QuickJS's `test262.conf` (`run-test262.c` of QuickJS and quickjs-ng: `load_config`).
pub fn quickjs(path: &Path, text: &str) -> EntryFile {
    let mut file = EntryFile::new(path, Naming::Across);
    let mut section = "";
    let mut tests_dir = "test262/test";
    let mut running = BTreeSet::new();
    let mut features_line = None;
    let mut included = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        // Only whole lines are comments. So `Atomics=!tcc # why` in quickjs-ng's file skips Atomics, as it does there.
        let line = line.trim();
        if line.starts_with(['#', ';']) {
            continue;
        }
        let (key, value) = line.split_once('=').unwrap_or((line, "yes"));
        match (section, key.trim(), value.trim()) {
            (_, "", _) => {}
            (_, header, _) if header.starts_with('[') => {
                section = header;
                if section == "[features]" {
                    features_line = Some(number);
                }
            }
            ("[config]", "testdir", dir) => tests_dir = dir,
            ("[config]", "excludefile" | "harnessexclude" | "features" | "skip-features", _) => {
                file.warnings
                    .push(format!("{}:{number}: '{key}' is not read", path.display()));
            }
            // quickjs-ng runs the second kind unless it was compiled by tcc.
            ("[features]", feature, "yes" | "!tcc") => {
                running.insert(feature.to_owned());
            }
            ("[features]", feature, _) => {
                file.features.add(feature, feature_entry(feature, number));
            }
            ("[exclude]", written, _) => {
                let test = written.trim_start_matches('!');
                let name = test
                    .strip_prefix(tests_dir)
                    .unwrap_or(test)
                    .trim_start_matches('/');
                if written.starts_with('!') {
                    included.push(name.to_owned());
                } else {
                    file.entries
                        .push(Entry::new(format!("test/{name}"), number, Outcomes::SKIP));
                }
            }
            _ => {}
        }
    }
    // Among directories, the most specific line wins.
    for entry in file
        .entries
        .iter_mut()
        .filter(|entry| entry.text.ends_with('/'))
    {
        let is_below = |dir: &&String| format!("test/{dir}").starts_with(&entry.text);
        entry.except = included.iter().filter(is_below).cloned().collect();
    }
    file.features.all_but = features_line.map(|line| {
        let others = Entry {
            reason: Some("it needs a feature that is not listed there".into()),
            ..Entry::new("[features]", line, Outcomes::SKIP)
        };
        (running, others)
    });
    file
}

/// Reads JavaScriptCore's `config.yaml` (WebKit `Tools/Scripts/test262/Runner.pm`: `shouldSkip`). It has only lists
/// with one item on a line.
///
/// # Errors
/// A line below `skip` in any other form.
pub fn jsc(path: &Path, text: &str) -> Result<EntryFile, Problem> {
    let mut file = EntryFile::new(path, Naming::Across);
    let mut is_in_skip = false;
    let mut list = "";
    for (number, line) in (1..).zip(text.lines()) {
        let content = line.split('#').next().unwrap_or_default().trim();
        let item = content
            .strip_prefix("- ")
            .map(|item| item.trim().trim_matches(['\'', '"']));
        match (list, item) {
            _ if content.is_empty() => {}
            _ if !line.starts_with([' ', '\t']) => is_in_skip = content == "skip:",
            _ if !is_in_skip => {}
            (_, None) if content.ends_with(':') => list = content,
            (_, None) if content.ends_with(": []") => {}
            ("features:", Some(feature)) => {
                file.features.add(feature, feature_entry(feature, number));
            }
            ("paths:" | "files:", Some(part)) => file.entries.push(part_entry(part, number)),
            _ => {
                let at = content.as_ptr() as usize - text.as_ptr() as usize;
                return Err(Problem::new(
                    at,
                    "expected `- NAME`, below `features:`, `paths:` or `files:`",
                ));
            }
        }
    }
    Ok(file)
}

/// Reads Boa's `test262_config.toml` (`tests/tester/src/main.rs`: `Ignored`).
///
/// # Errors
/// Invalid TOML, or a value of the wrong type.
pub fn boa(path: &Path, text: &str) -> Result<EntryFile, Problem> {
    #[derive(Deserialize)]
    struct BoaConfig {
        ignored: Ignored,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Ignored {
        features: Vec<Spanned<String>>,
        tests: Vec<Spanned<String>>,
        flags: Vec<Spanned<String>>,
    }

    let BoaConfig { ignored } = toml::from_str(text).map_err(|error| toml_problem(&error))?;
    let line_of = line_finder(text);
    let mut file = EntryFile::new(path, Naming::Across);
    for feature in &ignored.features {
        let entry = feature_entry(feature.get_ref(), line_of(feature.span().start));
        file.features.add(feature.get_ref(), entry.clone());
        // `Intl` also stands for `Intl.Locale`.
        file.features.add(&format!("{feature}.*"), entry);
    }
    for test in &ignored.tests {
        file.entries
            .push(part_entry(test.get_ref(), line_of(test.span().start)));
    }
    if let Some(flag) = ignored.flags.first() {
        let line = line_of(flag.span().start);
        file.warnings
            .push(format!("{}:{line}: 'flags' is not read", path.display()));
    }
    Ok(file)
}

/// The lists of paths that Hermes' runner skips by default. Others are for special builds and modes.
const HERMES_PATHS: [&str; 4] = [
    "manual_skip_list",
    "skip_list",
    "permanent_skip_list",
    "intl_tests",
];
/// The lists of features that it skips.
const HERMES_FEATURES: [&str; 2] = ["unsupported_features", "permanent_unsupported_features"];

/// Reads Hermes' `skiplist.json` (`utils/testsuite/skiplist.py`). Paths of its other suites are passed over.
///
/// # Errors
/// Invalid JSON.
pub fn hermes(path: &Path, text: &str) -> Result<EntryFile, Problem> {
    let parsed = parse_to_ast(text, &CollectOptions::default(), &ParseOptions::default())
        .map_err(|error| Problem::new(error.range().start, error.kind().to_string()))?;
    let all = parsed.value.as_ref().and_then(Value::as_object);
    let all = all.ok_or_else(|| Problem::new(0, "expected an object"))?;
    let line_of = line_finder(text);
    let mut file = EntryFile::new(path, Naming::Across);
    for list in &all.properties {
        for item in strings(&list.value) {
            let line = line_of(item.start());
            let name = &*item.value;
            if HERMES_PATHS.contains(&list.name.as_str()) && name.starts_with("test262/") {
                file.entries.push(part_entry(name, line));
            } else if HERMES_FEATURES.contains(&list.name.as_str()) {
                file.features
                    .add(&format!("*{name}*"), feature_entry(name, line));
            }
        }
    }
    Ok(file)
}

/// Returns the strings of one of Hermes' lists, whose items may be groups: `{"paths": [...], "comment": ...}`.
fn strings<'v, 'a>(value: &'v Value<'a>) -> Vec<&'v jsonc_parser::ast::StringLit<'a>> {
    match value {
        Value::StringLit(text) => vec![text],
        Value::Array(list) => list.elements.iter().flat_map(strings).collect(),
        Value::Object(group) => group
            .get("paths")
            .map(|paths| strings(&paths.value))
            .unwrap_or_default(),
        _ => Vec::new(),
    }
}
