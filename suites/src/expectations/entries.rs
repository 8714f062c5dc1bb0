//! Entries of expectations files: test names and patterns with their expectations, indexed for lookup by test name.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::SubtestRule;
use flotilla_messages::subtests::WPT;

use super::file::StatusFile;
use super::outcomes::Outcomes;
use super::skips::SkippedFeatures;
use super::table::TestSettings;
use crate::syntax::glob::Glob;

/// One of the two modes of a test262 test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Half {
    /// The test as written, which test262's runners call `default`.
    Sloppy,
    /// The test in strict mode.
    Strict,
}

/// The extensions of scripts and modules, which people write although test names do not have them.
const EXTENSIONS: [&str; 2] = [".js", ".mjs"];

/// A test whose expectations are looked up.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The test's name within its suite.
    pub name: &'a str,
    /// The test's file, in a suite where `a.js` and `a.mjs` are two tests of one name.
    pub file: Option<&'a str>,
}

impl<'a> Subject<'a> {
    /// Returns a test that its name alone identifies.
    pub fn named(name: &'a str) -> Self {
        Self { name, file: None }
    }
}

/// The expectation for some tests in an expectations file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// A test, a pattern or a directory, as written but for quotes.
    pub text: String,
    /// Whether it was written in quotes: then it is the name of one test, and nothing in it is special.
    pub quoted: bool,
    /// The condition under which the entry holds, as written; empty if it always holds.
    pub condition: String,
    /// The entry's line, from 1.
    pub line: usize,
    /// The words that it sets.
    pub outcomes: Outcomes,
    /// Flags for the tests.
    pub flags: Vec<String>,
    /// Settings for the tests.
    pub settings: TestSettings,
    /// The reason that the file's author gives.
    pub reason: Option<String>,
    /// The only variant that it applies to, as an index into the run's variants; `None`: all.
    pub variant: Option<usize>,
    /// The name of that variant, if it stands in brackets after the test's name, as reports print it. Such an entry
    /// overrides those of its file that do not name a variant.
    pub variant_name: Option<String>,
    /// The only mode that it applies to; `None`: both.
    pub half: Option<Half>,
    /// The full name of the test whose file the text is, if it is one.
    pub test: Option<String>,
    /// The beginnings of names within the suite to which it does not apply.
    pub except: Vec<String>,
    /// What it expects of subtests. Such an entry says nothing about its tests as wholes.
    pub subtests: Option<SubtestRule>,
}

impl Entry {
    /// Creates an entry that has only a name and words.
    pub fn new(text: impl Into<String>, line: usize, outcomes: Outcomes) -> Self {
        Self {
            text: text.into(),
            line,
            outcomes,
            ..Self::default()
        }
    }

    /// True if it can match several tests.
    pub fn is_pattern(&self) -> bool {
        !self.quoted
            && self.test.is_none()
            && (self.text.contains('*') || self.text.ends_with('/') || !self.text.contains('/'))
    }

    /// Returns the extension of JavaScript that the entry ends in, if any.
    pub fn extension(&self) -> Option<&'static str> {
        EXTENSIONS
            .into_iter()
            .find(|extension| self.text.ends_with(extension))
    }

    /// False if the entry is about scripts and the test is a module, or the other way round.
    fn fits_file_of(&self, test: Subject<'_>) -> bool {
        match (self.extension(), test.file) {
            // The name of a test may end in an extension itself.
            (Some(extension), Some(file)) => {
                file.ends_with(extension) || test.name.ends_with(extension)
            }
            _ => true,
        }
    }

    /// True if the test is among its exceptions.
    fn excepts(&self, test: Subject<'_>) -> bool {
        self.except.iter().any(|start| test.name.starts_with(start))
    }

    /// True if the entry applies to a variant and mode of a test. With `None`, before variants are known, only general
    /// entries apply.
    fn concerns(&self, part: Option<(usize, bool)>) -> bool {
        let Some((variant, strict)) = part else {
            return self.is_general();
        };
        self.variant.is_none_or(|own| own == variant) && self.covers_mode(strict)
    }

    fn covers_mode(&self, strict: bool) -> bool {
        self.half.is_none_or(|own| (own == Half::Strict) == strict)
    }

    /// True if the entry of a plain list applies to the variant of this name, in this mode.
    pub fn covers(&self, variant: &str, strict: bool) -> bool {
        self.covers_mode(strict) && self.variant_name.as_ref().is_none_or(|own| own == variant)
    }

    /// True if the entry applies to all variants and modes.
    pub(super) fn is_general(&self) -> bool {
        self.variant.is_none() && self.half.is_none()
    }
}

/// How the names in a file are interpreted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Naming {
    /// As names within this suite: the file belongs to it.
    Within(String),
    /// As names that begin with the suite, in any of the forms that people use.
    #[default]
    Across,
}

/// An expectations file as it applies to one run.
#[derive(Clone, Debug, Default)]
pub struct EntryFile {
    /// The file's path.
    pub path: PathBuf,
    /// How its names are interpreted.
    pub naming: Naming,
    /// The first parts of the names in the project's checkout of test262; empty if it has none.
    pub test262_dirs: Vec<String>,
    /// True if it is a plain list.
    pub plain: bool,
    /// True if it is in the format of an engine's own runner.
    pub is_imported: bool,
    /// True if a star is special only at a name's end, and no other character is special, as in V8's own files.
    pub literal: bool,
    /// The file's entries, in the file's order.
    pub entries: Vec<Entry>,
    /// True if the name of a directory needs no slash at its end.
    pub has_bare_directories: bool,
    /// The features of test262 whose tests it skips.
    pub features: SkippedFeatures,
    /// Features of test262, each with a flag that its tests get.
    pub feature_flags: Vec<(String, String)>,
    /// The entry for tests that no other entry matches.
    pub unlisted: Option<Entry>,
    /// Warnings for the user, each with its file and line.
    pub warnings: Vec<String>,
}

impl EntryFile {
    /// Finds the variants that entries name among those of the run. An entry for another variant applies to no test.
    pub fn find_variants(&mut self, selected: &[&str]) {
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
    pub fn new(path: &Path, naming: Naming) -> Self {
        Self {
            path: path.into(),
            naming,
            ..Self::default()
        }
    }

    /// Finds the tests of entries that are paths of files, such as `test/s/a.sh`. `test_of` returns the full name of the
    /// test whose file a path is. Files of JavaScript are known by their names alone.
    pub fn find_files(&mut self, test_of: impl Fn(&str) -> Option<String>) {
        let is_file = |text: &str| {
            let name = text.rsplit('/').next().unwrap_or_default();
            !text.contains('*')
                && name
                    .rsplit_once('.')
                    .is_some_and(|(_, extension)| !matches!(extension, "js" | "mjs"))
        };
        if self.naming == Naming::Across && !self.literal {
            for entry in self
                .entries
                .iter_mut()
                .filter(|entry| !entry.quoted && is_file(&entry.text))
            {
                entry.test = test_of(&entry.text);
            }
        }
    }

    /// Converts a status file.
    pub fn from_status(status: &StatusFile, naming: Naming) -> Self {
        let mut file = Self::new(&status.path, naming);
        file.literal = true;
        file.warnings = status.warnings.clone();
        // An entry holds or does not. What may hold, in a tree newer than the known versions, is left out.
        let left_out =
            |problem: &String| format!("{problem}; ignored in a file for --expectations");
        file.warnings
            .extend(status.not_understood.iter().map(left_out));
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
            // If several rules share a name, point to the one that users look for.
            let Some(source) = sources()
                .find(|source| source.outcomes.has(notable))
                .or_else(|| sources().next())
            else {
                continue;
            };
            file.entries.push(Entry {
                condition: source.condition.clone(),
                flags: rule.flags.clone(),
                variant,
                ..Entry::new(text, source.line, rule.outcomes)
            });
        }
        file
    }

    /// Indexes the entries by the names of one suite's tests.
    pub fn index(&self, suite: &str) -> Index {
        let mut index = Index::default();
        for (i, entry) in self.entries.iter().enumerate() {
            let Some(name) = self.within(suite, entry) else {
                continue;
            };
            if entry.quoted || entry.test.is_some() {
                index.exact.entry(name.into()).or_default().push(i);
                continue;
            }
            index.add(i, name, self.literal);
            if self.has_bare_directories && !name.ends_with('/') && entry.extension().is_none() {
                index.add(i, &format!("{name}/"), self.literal);
            }
            // People write the names of files, but test names have no extension.
            if self.naming == Naming::Across
                && let Some(bare) = entry
                    .extension()
                    .and_then(|extension| name.strip_suffix(extension))
            {
                index.add(i, bare, self.literal);
                // A file of WPT stands for all of its variants.
                if suite == WPT && !entry.is_pattern() {
                    index
                        .prefixes
                        .extend(['?', '#'].map(|mark| (format!("{bare}{mark}"), i)));
                }
            }
        }
        index
    }

    /// Returns a message for each entry that matches none of a suite's tests.
    pub fn unmatched<'a>(&self, suite: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
        let mut used = vec![false; self.entries.len()];
        let index = self.index(suite);
        for entry in names.flat_map(|name| index.find(name)) {
            used[entry] = true;
        }
        self.unused(&used)
    }

    /// Returns a message for each entry that is not marked as used.
    pub fn unused(&self, used: &[bool]) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let unused = self
            .entries
            .iter()
            .zip(used)
            .filter(|(_, used)| !**used)
            .map(|(entry, _)| entry);
        // An entry that holds for several variants is reported once.
        let once = unused.filter(|entry| seen.insert((entry.line, &entry.text)));
        once.map(|entry| matches_nothing(&self.path, entry.line, &entry.text, &entry.condition))
            .collect()
    }

    /// Returns an entry's name within `suite`, or `None` if the entry cannot be about that suite.
    pub fn within<'a>(&self, suite: &str, entry: &'a Entry) -> Option<&'a str> {
        match &self.naming {
            Naming::Within(own) => (own == suite).then_some(&entry.text),
            Naming::Across if entry.quoted || entry.test.is_some() => entry
                .test
                .as_ref()
                .unwrap_or(&entry.text)
                .strip_prefix(suite)?
                .strip_prefix('/'),
            Naming::Across => within(suite, &entry.text, &self.test262_dirs),
        }
    }
}

/// Formats a message such as `test/s/s.status:3: 'a*' (ALWAYS) matches no test`.
pub fn matches_nothing(file: &Path, line: usize, text: &str, condition: &str) -> String {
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
const TEST262: &str = "test262";
/// The directories of test262's own tests. They show that a name is about test262.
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

/// Returns a name within a suite. Accepts `SUITE/NAME`, and `test/SUITE/NAME` as a shell completes it in a V8 tree. For
/// test262, also accepts the forms that other runners use for its files: `test262/test/NAME`, `test/NAME` and `NAME`.
/// The suite alone is the empty name, which stands for all of its tests.
fn within<'a>(suite: &str, text: &'a str, test262_dirs: &[String]) -> Option<&'a str> {
    let text = text.strip_prefix("./").unwrap_or(text);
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

/// Entries by the names of one suite's tests. The entries are indices into the file's entries.
#[derive(Clone, Debug, Default)]
pub struct Index {
    exact: HashMap<String, Vec<usize>>,
    prefixes: Vec<(String, usize)>,
    globs: Vec<(Glob, String, usize)>,
}

/// Returns the patterns that a pattern with `**/` stands for, so that `**/` also matches no directory at all, as users
/// usually mean it. A pattern with more than 4 of them, more than anybody writes, is left as it is.
fn spellings(name: &str) -> Vec<String> {
    const DEEP: &str = "**/";
    const MAX_DEEP_PARTS: usize = 4;
    let parts: Vec<&str> = name.split(DEEP).collect();
    let deep = parts.len() - 1;
    if deep == 0 || deep > MAX_DEEP_PARTS {
        return vec![name.into()];
    }
    let spelling = |left_out: usize| {
        let mut text = String::with_capacity(name.len());
        for (i, part) in parts.iter().enumerate() {
            if i > 0 && left_out >> (i - 1) & 1 == 0 {
                text.push_str(DEEP);
            }
            text.push_str(part);
        }
        text
    };
    (0..1 << deep).map(spelling).collect()
}

impl Index {
    fn add(&mut self, entry: usize, name: &str, literal: bool) {
        if literal {
            self.add_one(entry, name, literal);
        } else {
            for name in spellings(name) {
                self.add_one(entry, &name, literal);
            }
        }
    }

    fn add_one(&mut self, entry: usize, name: &str, literal: bool) {
        // A directory stands for everything below it, and the suite alone for all of its tests.
        let is_directory = name.is_empty() || !literal && name.ends_with('/');
        let below = if is_directory {
            format!("{name}*")
        } else {
            String::new()
        };
        let name = if is_directory { below.as_str() } else { name };
        let is_plain = |start: &str| literal || !start.contains(['*', '?', '[']);
        let start = name.strip_suffix('*').filter(|start| is_plain(start));
        if let Some(start) = start {
            self.prefixes.push((start.into(), entry));
        } else if !literal && name.contains('*') {
            // As on the command line, `?` and `[` are special only beside a star.
            let glob = Glob::new(name);
            self.globs
                .push((glob.clone(), glob.literal_prefix(), entry));
        } else {
            self.exact.entry(name.into()).or_default().push(entry);
        }
    }

    /// Returns the entries that match a name: first those with the whole name, then prefixes and globs, each in the
    /// file's order. An entry can occur twice because it is indexed in several spellings.
    fn find<'a>(&'a self, name: &'a str) -> impl Iterator<Item = usize> + 'a {
        let exact = self.exact.get(name).into_iter().flatten().copied();
        let prefixes = self
            .prefixes
            .iter()
            .filter(|(prefix, _)| name.starts_with(prefix))
            .map(|(_, i)| *i);
        let globs = self
            .globs
            .iter()
            .filter(|(glob, start, _)| name.starts_with(start) && glob.matches(name))
            .map(|(.., i)| *i);
        exact.chain(prefixes).chain(globs)
    }
}

/// An expectations file, indexed for one suite.
#[derive(Clone, Debug)]
pub struct Layer {
    /// The file.
    pub file: Arc<EntryFile>,
    index: Index,
    /// True if any entry has settings for its tests.
    pub(super) has_settings: bool,
    /// True if any entry is about subtests.
    pub(super) has_subtests: bool,
}

impl Layer {
    /// Indexes a file for a suite.
    pub fn new(file: &Arc<EntryFile>, suite: &str) -> Self {
        let has_settings = file.entries.iter().any(|entry| !entry.settings.is_empty());
        Self {
            index: file.index(suite),
            file: Arc::clone(file),
            has_settings,
            has_subtests: file.entries.iter().any(|entry| entry.subtests.is_some()),
        }
    }

    /// Returns the entries that apply to a test in one variant (an index into the run's variants) and mode (true:
    /// strict). With `None`, returns the entries that apply to all variants and modes.
    pub fn matching<'a>(
        &'a self,
        test: Subject<'a>,
        part: Option<(usize, bool)>,
    ) -> impl Iterator<Item = &'a Entry> + 'a {
        let entries = self
            .entries_of(test)
            .filter_map(|i| self.file.entries.get(i));
        let unlisted = match &self.file.unlisted {
            Some(entry) if self.entries_of(test).next().is_none() => Some(entry),
            _ => None,
        };
        entries
            .filter(move |entry| entry.concerns(part))
            .chain(unlisted)
    }

    /// Returns the entries that match a test in any variant and mode, as indices into the file's entries. One can occur
    /// several times.
    pub fn entries_of<'a>(&'a self, test: Subject<'a>) -> impl Iterator<Item = usize> + 'a {
        let fits = move |i: &usize| {
            self.file
                .entries
                .get(*i)
                .is_some_and(|entry| entry.fits_file_of(test) && !entry.excepts(test))
        };
        self.index.find(test.name).filter(fits)
    }

    /// True if any entry applies to only some variants or modes of a test.
    pub fn is_specific(&self, test: Subject<'_>) -> bool {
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

    fn layer(suite: &str, texts: &[&str]) -> Layer {
        let mut file = EntryFile::new(Path::new("f"), Naming::Across);
        file.entries = texts
            .iter()
            .map(|text| Entry::new(*text, 1, Outcomes::FAIL))
            .collect();
        Layer::new(&Arc::new(file), suite)
    }

    fn found<'a>(layer: &'a Layer, test: &'a str) -> Vec<&'a str> {
        layer
            .matching(Subject::named(test), None)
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
        assert_eq!(spellings(&"**/".repeat(9)).len(), 1);
    }

    #[test]
    fn entries_that_match_no_test_are_found() {
        let layer = layer("s", &["s/a", "s/b", "s/d/*", "s/e/*", "s/*/x", "s/*/y"]);
        let unmatched = layer.file.unmatched("s", ["a", "d/x", "f"].into_iter());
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
                Subject {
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
        let mut file = EntryFile::new(Path::new("f"), Naming::Within("s".into()));
        let general = Entry::new("a", 1, Outcomes::FAIL);
        file.entries = vec![
            Entry {
                half: Some(Half::Strict),
                ..general.clone()
            },
            Entry {
                variant: Some(1),
                ..general.clone()
            },
        ];
        let layer = Layer::new(&Arc::new(file), "s");
        let count = |part| layer.matching(Subject::named("a"), part).count();
        assert_eq!((count(None), count(Some((0, false)))), (0, 0));
        assert_eq!((count(Some((0, true))), count(Some((1, true)))), (1, 2));
        assert!(layer.is_specific(Subject::named("a")));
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
                    let deep = pattern.contains("**/") || pattern.ends_with('/');
                    prop_assert!(deep || !finds(&name) || plainly(name), "{} should not match {}", pattern, name);
                }
            }
        }
    }
}
