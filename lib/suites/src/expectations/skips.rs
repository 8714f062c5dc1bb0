//! Parses the files in which engines list the test262 tests that they skip, by path and by feature.
//!
//! Each parser follows the engine's upstream runner. Unsupported keys are reported in a warning.

use std::collections::BTreeSet;
use std::path::Path;

use flotilla_messages::OperatingSystem;
use flotilla_messages::suggestion::{hint, nearest};
use jsonc_parser::ast::Value;
use jsonc_parser::common::Ranged;
use jsonc_parser::{CollectOptions, ParseOptions, parse_to_ast};
use serde::Deserialize;
use toml::Spanned;
use toml::de::DeTable;

use super::entries::{ExpectationEntry, ExpectationsFile, TestNamingStyle};
use super::outcomes::Outcomes;
use super::table::toml_problem;
use crate::syntax::glob::Glob;
use crate::syntax::python::SourceProblem;

/// The features whose tests a file skips.
#[derive(Clone, Debug, Default)]
pub struct SkippedFeatures {
    /// Feature patterns, each with the entry that it comes from.
    rules: Vec<(Glob, ExpectationEntry)>,
    /// If the file skips every feature that it does not list: the listed features, and the entry
    /// that skips the rest.
    all_but: Option<(BTreeSet<String>, ExpectationEntry)>,
}

impl SkippedFeatures {
    /// Adds the features that match a pattern.
    pub fn add(&mut self, pattern: &str, entry: ExpectationEntry) {
        self.rules.push((Glob::new(pattern), entry));
    }

    /// Whether no feature is skipped.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.all_but.is_none()
    }

    /// Returns a warning for each entry of a plain list that matches none of the `known` features.
    pub fn unknown_feature_warnings(&self, path: &Path, known: &[&str]) -> Vec<String> {
        let unknown = self.rules.iter().filter(|(glob, _)| {
            !known.is_empty() && !known.iter().any(|feature| glob.matches(feature))
        });
        let warning = |(_, entry): &(Glob, ExpectationEntry)| {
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
    pub fn entry_for(&self, feature: &str) -> Option<&ExpectationEntry> {
        if let Some((_, entry)) = self.rules.iter().find(|(glob, _)| glob.matches(feature)) {
            return Some(entry);
        }
        let (enabled_features, others) = self.all_but.as_ref()?;
        (!enabled_features.contains(feature)).then_some(others)
    }
}

/// Returns the entry that skips a feature, named as in a plain list.
pub fn feature_entry(feature: &str, line: usize) -> ExpectationEntry {
    ExpectationEntry::new(format!("feature:{feature}"), line, Outcomes::SKIP)
}

/// Creates an empty file for a list that belongs to an engine's upstream runner.
pub(super) fn imported(path: &Path) -> ExpectationsFile {
    ExpectationsFile {
        is_imported: true,
        ..ExpectationsFile::new(path, TestNamingStyle::Across)
    }
}

/// Adds one warning that lists a file's unsupported `keys`, if there are any. Each key is given
/// with its line.
pub(super) fn warn_about_ignored_keys(file: &mut ExpectationsFile, keys: &[(String, usize)]) {
    let Some((_, line)) = keys.first() else {
        return;
    };
    let names: BTreeSet<String> = keys.iter().map(|(key, _)| format!("'{key}'")).collect();
    let verb = if names.len() == 1 { "is" } else { "are" };
    let names = Vec::from_iter(names).join(", ");
    let place = file.path.display();
    file.warnings
        .push(format!("{place}:{line}: {names} {verb} ignored"));
}

/// Returns an entry that skips every test whose path contains `part`.
pub(super) fn part_entry(part: &str, line: usize) -> ExpectationEntry {
    let is_start = part.starts_with("test/") || part.starts_with("test262/test/");
    let pattern = match (is_start, part.strip_suffix(".js")) {
        (true, Some(_)) => part.to_owned(),
        (true, None) => format!("{part}*"),
        (false, Some(stem)) => format!("test262/*{stem}"),
        (false, None) => format!("test262/*{part}*"),
    };
    ExpectationEntry::new(pattern, line, Outcomes::SKIP)
}

/// Returns a function that maps a byte offset in `text` to its 1-based line number.
pub fn line_finder(text: &str) -> impl Fn(usize) -> usize + use<> {
    let ends: Vec<usize> = memchr::memchr_iter(b'\n', text.as_bytes()).collect();
    move |at| ends.partition_point(|end| *end < at) + 1
}

/// Reads QuickJS's `test262.conf` (`run-test262.c` of QuickJS and quickjs-ng: `load_config`).
pub fn quickjs(path: &Path, text: &str) -> ExpectationsFile {
    let mut file = imported(path);
    let mut section = "";
    let mut tests_dir = "test262/test";
    let mut enabled_features = BTreeSet::new();
    let mut features_line = None;
    let mut included = Vec::new();
    let mut unsupported_keys = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        // As upstream, only whole lines can be comments. In `Atomics=!tcc # why` (from quickjs-ng's
        // file), the `# why` is part of the value, so Atomics is skipped.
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
            // These settings either match our behavior or affect only the output of QuickJS's
            // runner.
            ("[config]", "nostrict" | "strict" | "async" | "module", "yes")
            | ("[config]", "style", "new")
            | ("[config]", "harnessdir" | "verbose" | "errorfile" | "reportfile", _) => {}
            // All modes run, unless `--one-mode` is given.
            ("[config]", "mode", _) => {}
            ("[config]", key, _) => unsupported_keys.push((key.to_owned(), number)),
            // quickjs-ng runs `!tcc` features unless it was compiled with tcc.
            ("[features]", feature, "yes" | "!tcc") => {
                enabled_features.insert(feature.to_owned());
            }
            ("[features]", feature, _) => {
                file.skipped_features
                    .add(feature, feature_entry(feature, number));
            }
            ("[exclude]", written, _) => {
                let test = written.trim_start_matches('!');
                let name = test.trim_prefix(tests_dir).trim_start_matches('/');
                if written.starts_with('!') {
                    included.push(name.to_owned());
                } else {
                    file.entries.push(ExpectationEntry::new(
                        format!("test/{name}"),
                        number,
                        Outcomes::SKIP,
                    ));
                }
            }
            _ => unsupported_keys.push((section.to_owned(), number)),
        }
    }
    warn_about_ignored_keys(&mut file, &unsupported_keys);
    // A `!` line re-includes tests below an excluded directory, so record it as an exception.
    for entry in file
        .entries
        .iter_mut()
        .filter(|entry| entry.text.ends_with('/'))
    {
        let is_below = |dir: &&String| format!("test/{dir}").starts_with(&entry.text);
        entry.except = included.iter().filter(is_below).cloned().collect();
    }
    file.skipped_features.all_but = features_line.map(|line| {
        let others = ExpectationEntry {
            reason: Some("it needs a feature that is not listed there".into()),
            ..ExpectationEntry::new("[features]", line, Outcomes::SKIP)
        };
        (enabled_features, others)
    });
    file
}

/// Reads Boa's `test262_config.toml` (`tests/tester/src/main.rs`: `Ignored`).
///
/// # Errors
/// Invalid TOML, or a value of the wrong type.
pub fn boa(path: &Path, text: &str) -> Result<ExpectationsFile, SourceProblem> {
    #[derive(Deserialize)]
    struct BoaConfig {
        ignored: Ignored,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Ignored {
        features: Vec<Spanned<String>>,
        tests: Vec<Spanned<String>>,
    }

    let BoaConfig { ignored } = toml::from_str(text).map_err(|error| toml_problem(&error))?;
    let line_of = line_finder(text);
    let mut file = imported(path);
    for feature in &ignored.features {
        let entry = feature_entry(feature.get_ref(), line_of(feature.span().start));
        file.skipped_features.add(feature.get_ref(), entry.clone());
        // `Intl` also covers `Intl.Locale`.
        file.skipped_features.add(&format!("{feature}.*"), entry);
    }
    for test in &ignored.tests {
        file.entries
            .push(part_entry(test.get_ref(), line_of(test.span().start)));
    }
    let all = DeTable::parse(text).map_err(|error| toml_problem(&error))?;
    let mut all_keys = Vec::new();
    for (key, value) in all.get_ref() {
        match value.get_ref().as_table() {
            Some(ignored) if key.get_ref() == "ignored" => all_keys.extend(ignored),
            _ => all_keys.push((key, value)),
        }
    }
    let mut unsupported_keys = Vec::new();
    for (key, value) in all_keys {
        let is_empty = value
            .get_ref()
            .as_array()
            .is_some_and(|list| list.is_empty());
        // `commit` pins test262 rather than skipping tests. `runner init` copies it into the
        // settings, so it needs no warning.
        if !is_empty && !["commit", "features", "tests"].contains(&&**key.get_ref()) {
            unsupported_keys.push((key.get_ref().to_string(), line_of(key.span().start)));
        }
    }
    warn_about_ignored_keys(&mut file, &unsupported_keys);
    Ok(file)
}

/// The path lists that Hermes' runner skips by default. The other lists are for special builds and
/// modes.
const HERMES_PATH_KEYS: [&str; 4] = [
    "manual_skip_list",
    "skip_list",
    "permanent_skip_list",
    "intl_tests",
];
/// The platform-specific path lists, keyed by Python's `sys.platform`.
const HERMES_PLATFORM_KEY: &str = "platform_skip_list";
/// The directories of Hermes' suites other than test262.
const HERMES_SUITES: [&str; 4] = ["mjsunit/", "esprima/", "flow/", "CVEs/"];
/// The lists of features that Hermes skips.
const HERMES_FEATURE_KEYS: [&str; 2] = ["unsupported_features", "permanent_unsupported_features"];

/// Reads Hermes' `skiplist.json` (`utils/testsuite/skiplist.py`). Paths in suites other than
/// test262 are ignored.
///
/// # Errors
/// Invalid JSON.
pub fn hermes(path: &Path, text: &str) -> Result<ExpectationsFile, SourceProblem> {
    let parsed = parse_jsonc(text)?;
    let all = parsed.as_ref().and_then(Value::as_object);
    let all = all.ok_or_else(|| SourceProblem::new(0, "expected an object"))?;
    let line_of = line_finder(text);
    let mut file = imported(path);
    let platform = match OperatingSystem::HOST {
        OperatingSystem::Linux => "linux",
        OperatingSystem::Windows => "win32",
        _ => "darwin",
    };
    let mut unsupported_keys = Vec::new();
    for list in &all.properties {
        let key = list.name.as_str();
        let mut paths = Vec::new();
        if HERMES_PATH_KEYS.contains(&key) {
            paths = strings(&list.value);
        } else if key == HERMES_PLATFORM_KEY {
            let own = list.value.as_object().and_then(|lists| lists.get(platform));
            paths.extend(own.into_iter().flat_map(|own| strings(&own.value)));
        } else if HERMES_FEATURE_KEYS.contains(&key) {
            for feature in strings(&list.value) {
                let entry = feature_entry(&feature.value, line_of(feature.start()));
                file.skipped_features
                    .add(&format!("*{}*", feature.value), entry);
            }
        } else {
            unsupported_keys.push((key.to_owned(), line_of(list.start())));
        }
        for path in paths {
            if !HERMES_SUITES
                .iter()
                .any(|suite| path.value.starts_with(suite))
            {
                file.entries
                    .push(part_entry(&path.value, line_of(path.start())));
            }
        }
    }
    warn_about_ignored_keys(&mut file, &unsupported_keys);
    Ok(file)
}

/// Returns the strings of one of Hermes' lists, whose items may be groups:
/// `{"paths": [...], "comment": ...}`.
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

/// Parses JSON that may have comments. Returns `None` if the text has no value.
pub(super) fn parse_jsonc(text: &str) -> Result<Option<Value<'_>>, SourceProblem> {
    let parsed = parse_to_ast(text, &CollectOptions::default(), &ParseOptions::default())
        .map_err(|error| SourceProblem::new(error.range().start, error.kind().to_string()))?;
    Ok(parsed.value)
}
