//! The common representation of all expectations file formats: test names and patterns with their
//! expectations, indexed for lookup by test name.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::SubtestRule;
use flotilla_messages::name::{SLOPPY, STRICT};
use flotilla_messages::subtests::WPT;

use super::file::StatusFile;
use super::outcomes::Outcomes;
use super::skips::SkippedFeatures;
use super::table::ExpectTableSettings;
use crate::syntax::glob::Glob;
use crate::syntax::name_index::NameIndex;
use crate::syntax::python::Diagnostic;

/// The extensions of scripts and modules. Users often include them, although test names do not.
const EXTENSIONS: [&str; 2] = [".js", ".mjs"];

/// Returns the name of one of test262's two modes.
pub fn mode_name(strict: bool) -> &'static str {
    if strict { STRICT } else { SLOPPY }
}

/// A test whose expectations are looked up.
#[derive(Clone, Copy, Debug)]
pub struct ExpectationQuery<'a> {
    /// The test's name within its suite.
    pub name: &'a str,
    /// The test's file, in suites where `a.js` and `a.mjs` are distinct tests with the same name.
    pub file: Option<&'a str>,
    /// The mode of the test's record.
    pub mode: Option<&'a str>,
}

impl<'a> ExpectationQuery<'a> {
    /// Creates a subject that is identified by its name alone.
    pub fn named(name: &'a str) -> Self {
        Self {
            name,
            file: None,
            mode: None,
        }
    }
}

/// One entry of an expectations file, which applies to one or more tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpectationEntry {
    /// A test name, pattern or directory, as written but without quotes.
    pub text: String,
    /// Whether the text was quoted, in which case it is the literal name of a single test.
    pub quoted: bool,
    /// The condition under which the entry holds, as written; empty if it always holds.
    pub condition: String,
    /// The entry's 1-based line number.
    pub line: usize,
    /// The outcomes and modifiers that the entry sets.
    pub outcomes: Outcomes,
    /// Flags for the tests.
    pub flags: Vec<String>,
    /// Settings for the tests.
    pub settings: ExpectTableSettings,
    /// The reason given in the file.
    pub reason: Option<String>,
    /// The variant that the entry is limited to, as an index into the run's variants, or `None` for
    /// all variants.
    pub variant: Option<usize>,
    /// The variant's name, if it is in parentheses after the test's name, or comes from a table's
    /// condition.
    pub variant_name: Option<String>,
    /// The mode that the entry is limited to, or `None` for all modes.
    pub mode: Option<String>,
    /// The first line of the failure's message, if the file records it.
    pub message: Option<String>,
    /// Whether the entry's line in a plain list ends in a comment.
    pub has_comment: bool,
    /// If the text is the path of a test's file, the full name of that test in each suite that runs
    /// the file.
    pub tests: Vec<String>,
    /// Prefixes of test names, within the suite, that the entry does not apply to.
    pub except: Vec<String>,
    /// The expectation for subtests. If set, the entry does not affect the outcome of the test as a
    /// whole.
    pub subtests: Option<SubtestRule>,
}

impl ExpectationEntry {
    /// Creates an entry with only a name and outcomes.
    pub fn new(text: impl Into<String>, line: usize, outcomes: Outcomes) -> Self {
        Self {
            text: text.into(),
            line,
            outcomes,
            ..Self::default()
        }
    }

    /// Returns whether the entry can match more than one test.
    pub fn is_pattern(&self) -> bool {
        if self.quoted || !self.tests.is_empty() {
            return self.tests.len() > 1;
        }
        self.text.contains('*') || self.text.ends_with('/') || !self.text.contains('/')
    }

    /// Returns whether the entry is the name of a test. The name of a WPT file stands for all of
    /// that file's tests.
    pub fn is_test_name(&self) -> bool {
        let is_wpt_file = self.text.split('/').next() == Some(WPT) && self.extension().is_some();
        self.quoted || !(self.is_pattern() || is_wpt_file)
    }

    /// Returns whether the entry skips a pattern or a directory.
    pub fn is_skip_pattern(&self) -> bool {
        self.outcomes.has(Outcomes::SKIP) && !self.is_test_name()
    }

    /// Returns a key that is greater for the more specific of two lines in a plain list.
    pub fn precedence(&self) -> impl Ord + use<> {
        let is_file_name = self.is_test_name() && self.extension().is_some();
        (
            self.is_test_name(),
            self.variant_name.is_some(),
            self.mode.is_some(),
            is_file_name,
        )
    }

    /// Returns whether the entry has outcomes for a test or its subtests, and not only markers.
    pub fn decides(&self) -> bool {
        self.outcomes.has(Outcomes::DECIDING) || self.subtests.is_some()
    }

    /// Returns the entry's JavaScript file extension, if any.
    pub fn extension(&self) -> Option<&'static str> {
        EXTENSIONS
            .into_iter()
            .find(|extension| self.text.ends_with(extension))
    }

    /// Returns whether the entry's extension agrees with the test's file. It does not if the entry
    /// refers to a script and the test is a module, or vice versa.
    fn matches_extension_of(&self, test: ExpectationQuery<'_>) -> bool {
        match (self.extension(), test.file) {
            // The extension may also be part of the test's name, as for the file `a.js.js`.
            (Some(extension), Some(file)) => {
                file.ends_with(extension) || test.name.ends_with(extension)
            }
            _ => true,
        }
    }

    /// Returns whether the test is one of the entry's exceptions.
    fn exempts(&self, test: ExpectationQuery<'_>) -> bool {
        self.except.iter().any(|start| test.name.starts_with(start))
    }

    /// Returns whether the entry applies to the given variant index and mode (true: strict). With
    /// `None`, which is used before variants are known, only entries for all variants and modes
    /// apply.
    fn applies_to(
        &self,
        test: ExpectationQuery<'_>,
        variant_and_mode: Option<(usize, bool)>,
    ) -> bool {
        let Some((variant, strict)) = variant_and_mode else {
            return self.is_general();
        };
        self.variant.is_none_or(|own| own == variant)
            && self.covers_mode(test.mode.unwrap_or(mode_name(strict)))
    }

    fn covers_mode(&self, mode: &str) -> bool {
        self.mode.as_ref().is_none_or(|own| own == mode)
    }

    /// Returns whether this entry of a plain list applies to the named variant in the given mode.
    pub fn covers(&self, variant: &str, mode: &str) -> bool {
        self.covers_mode(mode) && self.variant_name.as_ref().is_none_or(|own| own == variant)
    }

    /// Returns whether the entry applies to all variants and modes.
    pub(super) fn is_general(&self) -> bool {
        self.variant.is_none() && self.mode.is_none()
    }
}

/// How the names in a file are interpreted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TestNamingStyle {
    /// Names are relative to this suite, which the file belongs to.
    Within(String),
    /// Names start with the suite, in any of the commonly used forms.
    #[default]
    Across,
}

/// An expectations file as it applies to one run.
#[derive(Clone, Debug, Default)]
pub struct ExpectationsFile {
    /// The file's path.
    pub path: PathBuf,
    /// How the file's names are interpreted.
    pub naming: TestNamingStyle,
    /// The top-level test directories in the project's test262 checkout. Empty if there is no
    /// checkout.
    pub test262_dirs: Vec<String>,
    /// Whether the file is a plain list that `--write-expectations` can update.
    pub plain: bool,
    /// The first conflict marker or contradiction in a plain list.
    pub conflict: Option<Diagnostic>,
    /// Whether the file is in the format of an engine's upstream runner.
    pub is_imported: bool,
    /// Whether the only wildcard is a trailing `*`, as in V8's status files.
    pub trailing_wildcard_only: bool,
    /// The file's entries, in the file's order.
    pub entries: Vec<ExpectationEntry>,
    /// Whether directory names do not need a trailing slash.
    pub allows_bare_directories: bool,
    /// The test262 features whose tests are skipped.
    pub skipped_features: SkippedFeatures,
    /// Pairs of a test262 feature and a flag to pass to its tests.
    pub feature_flags: Vec<(String, String)>,
    /// The entry for tests that no other entry matches.
    pub unlisted: Option<ExpectationEntry>,
    /// Warnings for the user, each with its file and line.
    pub warnings: Vec<String>,
}

impl ExpectationsFile {
    /// Resolves the entries' variant names to indices into `selected`. An entry for an unselected
    /// variant matches no test.
    pub fn resolve_variants(&mut self, selected: &[&str]) {
        for entry in &mut self.entries {
            let Some(name) = &entry.variant_name else {
                continue;
            };
            entry.variant = Some(
                selected
                    .iter()
                    .position(|variant| variant == name)
                    .unwrap_or(usize::MAX),
            );
        }
    }

    /// Creates a file without entries.
    pub fn new(path: &Path, naming: TestNamingStyle) -> Self {
        Self {
            path: path.into(),
            naming,
            ..Self::default()
        }
    }

    /// Resolves entries that are file paths, such as `test/s/a.sh`, to tests. `tests_of` maps a
    /// path to the full names of its tests.
    pub fn resolve_files(&mut self, tests_of: impl Fn(&str) -> Vec<String>) {
        if self.naming != TestNamingStyle::Across || self.trailing_wildcard_only {
            return;
        }
        for entry in &mut self.entries {
            let has_extension = Path::new(&entry.text).extension().is_some();
            if has_extension
                && !entry.quoted
                && !entry.text.contains('*')
                && !entry.text.ends_with('/')
            {
                entry.tests = tests_of(&entry.text);
                // If the text is a test's name as well as a path, it only means that test. Other
                // suites that run the same file must not get its expectation.
                if entry.tests.contains(&entry.text) {
                    entry.tests = vec![entry.text.clone()];
                }
            }
        }
    }

    /// Converts a status file.
    pub fn from_status(status: &StatusFile, naming: TestNamingStyle) -> Self {
        let mut file = Self::new(&status.path, naming);
        file.trailing_wildcard_only = true;
        file.warnings = status.warnings.clone();
        // An entry cannot be marked as uncertain, so rules whose conditions could not be evaluated
        // (in trees newer than the supported versions) are dropped with a warning.
        let ignored = |problem: &String| format!("{problem}; ignored in a file for --expectations");
        file.warnings
            .extend(status.not_understood.iter().map(ignored));
        let notable = Outcomes::FAIL
            | Outcomes::FAIL_OK
            | Outcomes::CRASH
            | Outcomes::SKIP
            | Outcomes::TIMEOUT;
        for (text, rule, variant) in status.rules() {
            let sources = || {
                rule.sources
                    .iter()
                    .filter_map(|source| status.sources.get(*source))
            };
            // If several rules share a name, prefer the line of one that expects a failure or skips
            // the test.
            let Some(source) = sources()
                .find(|source| source.outcomes.has(notable))
                .or_else(|| sources().next())
            else {
                continue;
            };
            file.entries.push(ExpectationEntry {
                condition: source.condition.clone(),
                flags: rule.flags.clone(),
                variant,
                ..ExpectationEntry::new(text, source.line, rule.outcomes)
            });
        }
        file
    }

    /// Indexes the entries by the names of one suite's tests.
    pub fn index(&self, suite: &str) -> NameIndex {
        let mut index = NameIndex::default();
        for (i, entry) in self.entries.iter().enumerate() {
            let Some(name) = self.within(suite, entry) else {
                continue;
            };
            if entry.quoted || !entry.tests.is_empty() {
                index.add_name(name, i);
                continue;
            }
            add_to_index(&mut index, i, name, self.trailing_wildcard_only);
            if self.allows_bare_directories && !name.ends_with('/') && entry.extension().is_none() {
                add_to_index(
                    &mut index,
                    i,
                    &format!("{name}/"),
                    self.trailing_wildcard_only,
                );
            }
            // Users write file names, but test names have no extension.
            if self.naming == TestNamingStyle::Across
                && let Some(bare) = entry
                    .extension()
                    .and_then(|extension| name.strip_suffix(extension))
            {
                add_to_index(&mut index, i, bare, self.trailing_wildcard_only);
                // A WPT file matches all of its variants.
                if suite == WPT && !entry.is_pattern() {
                    for mark in ['?', '#'] {
                        index.add_prefix(&format!("{bare}{mark}"), i);
                    }
                }
            }
        }
        index
    }

    /// Returns a message for each entry that matches none of a suite's tests.
    pub fn unmatched_warnings<'a>(
        &self,
        suite: &str,
        names: impl Iterator<Item = &'a str>,
    ) -> Vec<String> {
        let mut used = vec![false; self.entries.len()];
        let index = self.index(suite);
        for entry in names.flat_map(|name| index.find(name)) {
            used[entry] = true;
        }
        self.unused_warnings(&used)
    }

    /// Returns a message for each entry that is not marked as used.
    pub fn unused_warnings(&self, used: &[bool]) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let unused = self
            .entries
            .iter()
            .zip(used)
            .filter(|(_, used)| !**used)
            .map(|(entry, _)| entry);
        // An entry that holds for several variants is reported once.
        let once = unused.filter(|entry| seen.insert((entry.line, &entry.text)));
        once.map(|entry| no_match_message(&self.path, entry.line, &entry.text, &entry.condition))
            .collect()
    }

    /// Returns an entry's name relative to `suite`, or `None` if the entry cannot refer to that
    /// suite.
    pub fn within<'a>(&self, suite: &str, entry: &'a ExpectationEntry) -> Option<&'a str> {
        let in_suite = |name: &'a String| name.strip_prefix(suite)?.strip_prefix('/');
        match &self.naming {
            TestNamingStyle::Within(own) => (own == suite).then(|| {
                entry
                    .text
                    .strip_prefix("./")
                    .filter(|_| !entry.quoted)
                    .unwrap_or(&entry.text)
            }),
            TestNamingStyle::Across if entry.quoted => in_suite(&entry.text),
            TestNamingStyle::Across if !entry.tests.is_empty() => {
                entry.tests.iter().find_map(in_suite)
            }
            TestNamingStyle::Across => within(suite, &entry.text, &self.test262_dirs),
        }
    }
}

/// Formats a message such as `test/s/s.status:3: 'a*' (ALWAYS) matches no test`.
pub fn no_match_message(file: &Path, line: usize, text: &str, condition: &str) -> String {
    let condition = if condition.is_empty() {
        String::new()
    } else {
        format!(" ({condition})")
    };
    format!(
        "{}:{line}: '{text}'{condition} matches no test",
        file.display()
    )
}

/// The suite whose test names are often written without the suite, as paths in its own repository.
pub(super) const TEST262: &str = "test262";
/// The top-level directories of test262, which identify a name without a suite as a test262 test.
pub(super) const TEST262_DIRS: [&str; 8] = [
    "annexB",
    "built-ins",
    "harness",
    "implementation-contributed",
    "intl402",
    "language",
    "sendable",
    "staging",
];

/// Returns a name relative to a suite.
///
/// Accepts `SUITE/NAME`, and `test/SUITE/NAME` as produced by tab completion in a V8 tree. For
/// test262, also accepts the forms that other runners use: `test262/test/NAME`, `test/NAME` and
/// `NAME`. The suite's name alone yields the empty string, which matches all of its tests.
fn within<'a>(suite: &str, text: &'a str, test262_dirs: &[String]) -> Option<&'a str> {
    let text = text.trim_prefix("./");
    let below = |text: &'a str| match text.strip_prefix(suite)? {
        "" => Some(""),
        rest => rest.strip_prefix('/'),
    };
    let in_test262 = |rest: &&str| {
        let first = rest.split('/').next().unwrap_or_default();
        let is_match = |dir: &String| dir == first || first.contains('*');
        TEST262_DIRS.contains(&first) || test262_dirs.iter().any(is_match)
    };
    if let Some(rest) = below(text) {
        return match rest.strip_prefix("test/") {
            Some(deeper) if suite == TEST262 && in_test262(&deeper) => Some(deeper),
            _ => Some(rest),
        };
    }
    let under_test = text.strip_prefix("test/");
    if let Some(rest) = under_test.and_then(below) {
        return Some(rest);
    }
    (suite == TEST262)
        .then(|| under_test.unwrap_or(text))
        .filter(in_test262)
}

/// Adds the name or pattern of an entry to an index.
fn add_to_index(index: &mut NameIndex, entry: usize, name: &str, trailing_wildcard_only: bool) {
    // A directory matches everything below it, and the bare suite name matches all of its
    // tests.
    let is_directory = name.is_empty() || !trailing_wildcard_only && name.ends_with('/');
    let below = if is_directory {
        format!("{name}*")
    } else {
        String::new()
    };
    let name = if is_directory { below.as_str() } else { name };
    let is_literal = |start: &str| trailing_wildcard_only || !start.contains(['*', '?', '[']);
    let start = name.strip_suffix('*').filter(|start| is_literal(start));
    if let Some(start) = start {
        index.add_prefix(start, entry);
    } else if !trailing_wildcard_only && name.contains('*') {
        // As on the command line, `?` and `[` are special only in a pattern that also contains
        // `*`.
        index.add_glob(Glob::new(name), entry);
    } else {
        index.add_name(name, entry);
    }
}

/// An expectations file, indexed for one suite.
#[derive(Clone, Debug)]
pub struct ExpectationLayer {
    /// The file.
    pub file: Arc<ExpectationsFile>,
    index: NameIndex,
    /// Whether any entry has settings for its tests.
    pub(super) has_settings: bool,
    /// Whether any entry has a subtest expectation.
    pub(super) has_subtests: bool,
}

impl ExpectationLayer {
    /// Indexes a file for a suite.
    pub fn new(file: &Arc<ExpectationsFile>, suite: &str) -> Self {
        let has_settings = file.entries.iter().any(|entry| !entry.settings.is_empty());
        Self {
            index: file.index(suite),
            file: Arc::clone(file),
            has_settings,
            has_subtests: file.entries.iter().any(|entry| entry.subtests.is_some()),
        }
    }

    /// Returns the entries that apply to a test in one variant (an index into the run's variants)
    /// and mode (true: strict). With `None`, returns the entries that apply to all variants and
    /// modes.
    pub fn matching<'a>(
        &'a self,
        test: ExpectationQuery<'a>,
        variant_and_mode: Option<(usize, bool)>,
    ) -> impl Iterator<Item = &'a ExpectationEntry> + 'a {
        let entries = self
            .entries_of(test)
            .filter_map(|i| self.file.entries.get(i));
        let unlisted = match &self.file.unlisted {
            Some(entry) if self.entries_of(test).next().is_none() => Some(entry),
            _ => None,
        };
        entries
            .filter(move |entry| entry.applies_to(test, variant_and_mode))
            .chain(unlisted)
    }

    /// Returns the indices of the entries that match a test in any variant and mode. May contain
    /// duplicates.
    pub fn entries_of<'a>(
        &'a self,
        test: ExpectationQuery<'a>,
    ) -> impl Iterator<Item = usize> + 'a {
        let fits = move |i: &usize| {
            self.file
                .entries
                .get(*i)
                .is_some_and(|entry| entry.matches_extension_of(test) && !entry.exempts(test))
        };
        self.index.find(test.name).filter(fits)
    }

    /// Returns whether any entry applies to only some variants or modes of a test.
    pub fn has_specific_entry(&self, test: ExpectationQuery<'_>) -> bool {
        self.entries_of(test)
            .filter_map(|i| self.file.entries.get(i))
            .any(|entry| !entry.is_general())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;

    use super::*;

    fn layer(suite: &str, texts: &[&str]) -> ExpectationLayer {
        let mut file = ExpectationsFile::new(Path::new("f"), TestNamingStyle::Across);
        file.entries = texts
            .iter()
            .map(|text| ExpectationEntry::new(*text, 1, Outcomes::FAIL))
            .collect();
        ExpectationLayer::new(&Arc::new(file), suite)
    }

    fn found<'a>(layer: &'a ExpectationLayer, test: &'a str) -> Vec<&'a str> {
        layer
            .matching(ExpectationQuery::named(test), None)
            .map(|entry| entry.text.as_str())
            .collect()
    }

    #[test]
    fn names_are_written_in_many_ways() {
        for text in [
            "test262/built-ins/a",
            "test262/built-ins/a.js",
            "test262/test/built-ins/a.js",
            "test/built-ins/a.js",
            "test/test262/built-ins/a.js",
            "./built-ins/a.js",
            "built-ins/a",
            "built-ins/*",
            "test262/built-ins/",
            "test/*/a.js",
            "test262",
        ] {
            let expected: &[&str] = if text == "test/*/a.js" { &[] } else { &[text] };
            assert_eq!(
                found(&layer("test262", &[text]), "built-ins/a"),
                expected,
                "{text}"
            );
        }
        assert!(
            found(
                &layer("mjsunit", &["built-ins/a", "test/built-ins/a"]),
                "built-ins/a"
            )
            .is_empty()
        );
        assert_eq!(
            found(&layer("mjsunit", &["test/mjsunit/a.js", "mjsunit/a"]), "a").len(),
            2
        );
        assert!(found(&layer("mjsunit", &["mjsunit2/a", "mjsunit2"]), "a").is_empty());
    }

    #[test]
    fn stars_are_any_text_and_directories_all_below() {
        let layer = layer("s", &["s/d/*", "s/d/", "s/*/x", "s/d/x", "s/d", "s/d?x"]);
        assert_eq!(found(&layer, "d/x"), ["s/d/x", "s/d/*", "s/d/", "s/*/x"]);
        assert_eq!(found(&layer, "d?x"), ["s/d?x"]);
    }

    #[test]
    fn two_stars_and_a_slash_are_any_number_of_directories() {
        let layer = layer(
            "test262",
            &["built-ins/R/**/*.js", "**/x", "test/language/**/a/**/b"],
        );
        for (name, matches) in [
            ("built-ins/R/a", true),
            ("built-ins/R/d/e/a", true),
            ("built-ins/a", false),
            ("language/a/b", true),
            ("language/c/a/d/b", true),
            ("language/ab", false),
        ] {
            assert_eq!(!found(&layer, name).is_empty(), matches, "{name}");
        }
    }

    #[test]
    fn entries_that_match_no_test_are_found() {
        let layer = layer("s", &["s/a", "s/b", "s/d/*", "s/e/*", "s/*/x", "s/*/y"]);
        let unmatched = layer
            .file
            .unmatched_warnings("s", ["a", "d/x", "f"].into_iter());
        assert_eq!(
            unmatched,
            ["s/b", "s/e/*", "s/*/y"].map(|text| format!("f:1: '{text}' matches no test"))
        );
    }

    #[test]
    fn an_extension_tells_a_script_from_a_module_of_the_same_name() {
        let layer = layer("s", &["s/a", "s/a.js", "test/s/a.mjs", "s/*.mjs", "s/a*"]);
        let found = |file| {
            let entries = layer.matching(
                ExpectationQuery {
                    mode: None,
                    name: "a",
                    file: Some(file),
                },
                None,
            );
            entries.map(|entry| entry.text.as_str()).collect::<Vec<_>>()
        };
        assert_eq!(found("a.js"), ["s/a", "s/a.js", "s/a*"]);
        assert_eq!(found("a.mjs"), ["s/a", "test/s/a.mjs", "s/*.mjs", "s/a*"]);
    }

    #[test]
    fn entries_may_be_about_a_part_of_a_test() {
        let mut file = ExpectationsFile::new(Path::new("f"), TestNamingStyle::Within("s".into()));
        let general = ExpectationEntry::new("a", 1, Outcomes::FAIL);
        file.entries = vec![
            ExpectationEntry {
                mode: Some(STRICT.into()),
                ..general.clone()
            },
            ExpectationEntry {
                variant: Some(1),
                ..general.clone()
            },
        ];
        let layer = ExpectationLayer::new(&Arc::new(file), "s");
        let count = |part| layer.matching(ExpectationQuery::named("a"), part).count();
        assert_eq!((count(None), count(Some((0, false)))), (0, 0));
        assert_eq!((count(Some((0, true))), count(Some((1, true)))), (1, 2));
        assert!(layer.has_specific_entry(ExpectationQuery::named("a")));
    }

    proptest! {
        #[test]
        fn what_an_index_finds_is_what_its_patterns_match(
            patterns in prop::collection::vec("[ab*/?]{1,6}", 1..6),
            names in prop::collection::btree_set("[ab/?]{1,5}", 0..8),
        ) {
            let texts: Vec<String> = patterns.iter().map(|pattern| format!("s/{pattern}")).collect();
            let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
            let layer = layer("s", &texts);
            let names: Vec<String> = names.into_iter().collect();
            for (i, pattern) in patterns.iter().enumerate() {
                let is_pattern = pattern.contains('*');
                let plainly = |name: &str| {
                    name == pattern
                        || pattern.ends_with('/') && Glob::new(&format!("{pattern}*")).matches(name)
                        || is_pattern && Glob::new(pattern).matches(name)
                };
                let finds = |name: &&String| {
                    layer.index.find(name).any(|found| found == i)
                };
                for name in &names {
                    prop_assert!(finds(&name) || !plainly(name), "{} should match {}", pattern, name);
                    let globstar_count = pattern.contains("**/") || pattern.ends_with('/');
                    prop_assert!(globstar_count || !finds(&name) || plainly(name), "{} should not match {}", pattern, name);
                }
            }
        }
    }
}
