//! Selection of a suite's tests by name.

use std::collections::{BTreeSet, HashMap};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::subtests::name_without_variant;
use flotilla_messages::suggestion::nearest;
use flotilla_os::PathExt;

use crate::syntax::glob::Glob;
use crate::syntax::name_index::NameIndex;
use crate::syntax::path_pattern::PathPattern;

/// A test selector from the command line, after groups have been expanded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TestSelector {
    /// The text as typed.
    pub text: String,
    /// The suite's name.
    pub suite: String,
    /// The pattern that selects the suite's tests by name (V8's `NameFilterProc`).
    pub pattern: TestPattern,
    /// How the suite was chosen.
    pub origin: SelectorOrigin,
}

/// How a selector's suite was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SelectorOrigin {
    /// The user specified the suite by name.
    Named,
    /// The suite was selected through a group, or because all suites run.
    Group,
    /// The suite may contain matches for a pattern over full names, such as `*array*`.
    Pattern,
}

/// A pattern that selects tests of a suite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TestPattern {
    /// All tests: only the suite was named, or `*`.
    All,
    /// An exact name. `?` and `[` are special only in a pattern that also contains `*`.
    Exact(String),
    /// All tests in this directory and below it.
    Below(String),
    /// The tests whose source is this absolute path, or is below it. Only an open suite knows their
    /// names.
    Source(PathBuf),
    /// The tests whose source is below this absolute path, and matches the glob.
    SourceGlob(PathBuf, FileGlob),
    /// A glob pattern.
    Glob(Glob),
    /// A glob pattern for the full name, including the suite: `mjs*/array*`.
    FullNameGlob(Glob),
    /// A pattern in the syntax of Node's runner, for a suite whose tests only that runner can list.
    Components(Arc<PathPattern>),
}

/// A glob of paths.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileGlob {
    /// The absolute directory that the glob starts in.
    pub dir: PathBuf,
    /// The rest of the glob.
    pub glob: Glob,
    /// Whether paths keep their extensions for matching.
    pub with_extension: bool,
}

impl FileGlob {
    /// Whether an absolute path below the directory matches.
    pub fn matches(&self, path: &Path) -> bool {
        let mut name = path.trim_prefix(&self.dir).to_owned();
        if !self.with_extension {
            name.set_extension("");
        }
        name.to_slashed()
            .is_some_and(|name| self.glob.matches(&name))
    }
}

impl TestPattern {
    /// Returns the pattern for a file's or directory's path, relative to the directory of the
    /// tests.
    pub fn from_path(path: &str, is_dir: bool) -> Self {
        match (path, is_dir) {
            ("", _) => Self::All,
            (path, true) => Self::Below(path.to_owned()),
            (path, false) => Self::Exact(path.to_owned()),
        }
    }
}

impl TestSelector {
    /// Parses `suite`, `suite/name` or `suite/pattern`.
    pub fn new(text: &str, origin: SelectorOrigin) -> Self {
        let (suite, path) = text.split_once('/').unwrap_or((text, ""));
        let pattern = match path {
            "" | "*" => TestPattern::All,
            path if path.contains('*') => TestPattern::Glob(Glob::new(path)),
            path => match path.strip_suffix('/') {
                Some(dir) => TestPattern::Below(dir.into()),
                None => TestPattern::Exact(path.into()),
            },
        };
        Self {
            text: text.into(),
            suite: suite.into(),
            pattern,
            origin,
        }
    }

    /// Selects the one test with this full name (`suite/name`), if it exists.
    pub fn exact(name: &str, origin: SelectorOrigin) -> Self {
        let (suite, test) = name.split_once('/').unwrap_or((name, ""));
        Self {
            text: name.into(),
            suite: suite.into(),
            pattern: TestPattern::Exact(test.into()),
            origin,
        }
    }

    /// Returns whether a pattern over full names can match a test in this suite.
    pub fn may_be_in(pattern: &Glob, suite: &str) -> bool {
        let start = pattern.literal_prefix();
        let suite = format!("{suite}/");
        suite.starts_with(&start) || start.starts_with(&suite)
    }

    /// Replaces the text that messages show for this selector.
    pub fn with_text(self, text: &str) -> Self {
        Self {
            text: text.into(),
            ..self
        }
    }

    /// Whether the user typed this selector, as opposed to it coming from a group or the default
    /// selection.
    pub fn is_typed(&self) -> bool {
        self.origin != SelectorOrigin::Group
    }

    /// Whether the user specified a single test by its exact name or its file.
    pub fn names_one_test(&self) -> bool {
        match &self.pattern {
            TestPattern::Exact(_) => self.origin == SelectorOrigin::Named,
            TestPattern::Source(path) => path.is_file(),
            _ => false,
        }
    }
}

/// The selectors of one suite, indexed for matching test names.
#[derive(Clone, Debug, Default)]
pub struct NameFilter {
    /// Indices of the selectors that match all tests.
    all: Vec<usize>,
    /// The suite's name.
    suite: String,
    /// The selectors that match names within the suite.
    names: NameIndex,
    /// The globs that match names including the suite.
    full_names: Option<NameIndex>,
    /// How the matching names start.
    starts: BTreeSet<String>,
    /// Those of the `starts` that are not whole names.
    open_starts: NameIndex,
    sources: HashMap<PathBuf, Vec<(usize, Option<FileGlob>)>>,
    components: Vec<(Arc<PathPattern>, usize)>,
}

impl NameFilter {
    /// Creates a filter from selectors, given with their indices.
    pub fn new<'a>(selectors: impl Iterator<Item = (usize, &'a TestSelector)>) -> Self {
        let mut filter = Self::default();
        for (i, selector) in selectors {
            filter.suite.clone_from(&selector.suite);
            match &selector.pattern {
                TestPattern::All => filter.all.push(i),
                TestPattern::Source(path) => filter.add_source(path, i, None),
                TestPattern::SourceGlob(path, glob) => {
                    filter.add_source(path, i, Some(glob.clone()));
                }
                TestPattern::Exact(name) => filter.add_name(name, i),
                TestPattern::Components(pattern) => {
                    filter.components.push((Arc::clone(pattern), i));
                }
                TestPattern::Below(dir) => {
                    let prefix = format!("{dir}/");
                    filter.names.add_prefix(&prefix, i);
                    filter.add_open_start(&prefix, i);
                }
                TestPattern::Glob(glob) => {
                    filter.names.add_glob(glob.clone(), i);
                    filter.add_open_start(&glob.literal_prefix(), i);
                }
                TestPattern::FullNameGlob(glob) => {
                    filter
                        .full_names
                        .get_or_insert_default()
                        .add_glob(glob.clone(), i);
                    let start = glob.literal_prefix();
                    filter.add_open_start(
                        start
                            .strip_prefix(&format!("{}/", selector.suite))
                            .unwrap_or_default(),
                        i,
                    );
                }
            }
        }
        filter
    }

    fn add_name(&mut self, name: &str, selector: usize) {
        self.names.add_name(name, selector);
        self.starts.insert(name.into());
    }

    fn add_open_start(&mut self, start: &str, selector: usize) {
        self.open_starts.add_prefix(start, selector);
        self.starts.insert(start.into());
    }

    fn add_source(&mut self, path: &Path, selector: usize, glob: Option<FileGlob>) {
        self.sources
            .entry(path.into())
            .or_default()
            .push((selector, glob));
    }

    /// Returns the paths of the selectors for source files.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.sources.keys()
    }

    /// Makes the selectors for a source file match the test with this name.
    pub fn add_test_in(&mut self, file: &Path, name: &str) {
        let selectors = file.ancestors().filter_map(|path| self.sources.get(path));
        let matching = selectors
            .flatten()
            .filter(|(_, glob)| glob.as_ref().is_none_or(|glob| glob.matches(file)));
        for selector in Vec::from_iter(matching.map(|(selector, _)| *selector)) {
            self.add_name(name, selector);
        }
    }

    /// Whether every test matches, whatever its name.
    pub fn matches_all(&self) -> bool {
        !self.all.is_empty()
    }

    /// Returns whether a test matches. Calls `matched` with the index of every selector that
    /// matches it.
    pub fn matches(&self, name: &str, matched: impl FnMut(usize)) -> bool {
        // A glob for a file of WPT also matches its variants.
        let file = name_without_variant(&self.suite, name);
        let of_file = file
            .into_iter()
            .flat_map(|file| self.names.find_globs(file));
        let by_full_name = self.full_names.iter().flat_map(|index| {
            let names = [name].into_iter().chain(file);
            names.flat_map(|name| index.find(&format!("{}/{name}", self.suite)))
        });
        let components = self
            .components
            .iter()
            .filter(|(pattern, _)| pattern.matches_name(name))
            .map(|(_, i)| *i);
        let all = self.all.iter().copied().chain(self.names.find(name));
        let mut selectors = all
            .chain(of_file)
            .chain(by_full_name)
            .chain(components)
            .peekable();
        let any_matched = selectors.peek().is_some();
        selectors.for_each(matched);
        any_matched
    }

    /// Like [`Self::matches`], for a test that may be part of a file: `a/b` also matches if `a`
    /// does.
    pub fn matches_with_ancestors(&self, name: &str, mut matched: impl FnMut(usize)) -> bool {
        let mut any_matched = self.matches(name, &mut matched);
        for dir in parent_dirs(name) {
            any_matched |= self.matches(dir, &mut matched);
        }
        any_matched
    }

    /// Returns prefixes such that every matching name starts with one of them. An empty prefix
    /// covers all tests.
    pub fn prefixes(&self) -> impl Iterator<Item = &str> {
        let takes_any = self.matches_all() || !self.components.is_empty();
        self.starts
            .iter()
            .map(String::as_str)
            .chain(takes_any.then_some(""))
    }

    /// Returns `/`-separated directories that together contain every test that can match. They may
    /// be nested, and an empty string covers all tests.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        self.prefixes()
            .map(|start| &start[..start.rfind('/').unwrap_or(0)])
    }

    /// Whether tests whose names begin with `prefix` can match.
    pub fn may_match_below(&self, prefix: &str) -> bool {
        let mut later = self
            .starts
            .range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        self.matches_all()
            || !self.components.is_empty()
            || later.next().is_some_and(|start| start.starts_with(prefix))
            || self.open_starts.find(prefix).next().is_some()
    }
}

/// A selector that matched no test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnmatchedSelector {
    /// The selector as typed.
    pub selector: String,
    /// A suggestion for what the user may have meant, once [one is sought](crate::TestTree::add_suggestions).
    pub nearest: Option<String>,
    /// Whether it names a suite that only some versions have, so that the run can continue.
    pub is_optional: bool,
    /// What it means.
    pub(crate) parsed: TestSelector,
}

/// Suggests an alternative for a selector that matched none of `names`, in the form that the user
/// would type.
pub fn suggestion(selector: &TestSelector, names: &[&str]) -> Option<String> {
    let suite = &selector.suite;
    let TestPattern::Exact(path) = &selector.pattern else {
        return None;
    };
    // The user may have added an extension that the name lacks, or omitted one that it has.
    let stem_len = |name: &'_ str| {
        name.rfind('.')
            .filter(|dot| !name[*dot..].contains('/'))
            .unwrap_or(name.len())
    };
    let bare = &path[..stem_len(path)];
    let alike = names
        .iter()
        .find(|name| **name == bare || &name[..stem_len(name)] == path);
    if let Some(name) = alike {
        return Some(quote_if_ambiguous(&format!("{suite}/{name}")).into_owned());
    }
    let directory = format!("{path}/");
    if names.iter().any(|name| name.starts_with(&directory)) {
        return Some(format!("{suite}/{directory}*"));
    }
    let directories: BTreeSet<&str> = names.iter().flat_map(|name| parent_dirs(name)).collect();
    if let Some(name) = nearest(bare, names.iter().chain(&directories).copied()) {
        if !names.contains(&name) {
            return Some(format!("{suite}/{name}/*"));
        }
        return Some(quote_if_ambiguous(&format!("{suite}/{name}")).into_owned());
    }
    // Often, the directory is missing or wrong.
    let last = bare.rsplit('/').next().unwrap_or(bare);
    let elsewhere = names
        .iter()
        .find(|name| name.rsplit('/').next() == Some(last))?;
    Some(quote_if_ambiguous(&format!("{suite}/{elsewhere}")).into_owned())
}

/// Returns the directories above a name or a slash-separated path, starting with the outermost.
pub fn parent_dirs(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('/').map(|(end, _)| &name[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(texts: &[&str]) -> NameFilter {
        let selectors: Vec<TestSelector> = texts
            .iter()
            .map(|text| TestSelector::new(text, SelectorOrigin::Named))
            .collect();
        NameFilter::new(selectors.iter().enumerate())
    }

    fn taken_by(filter: &NameFilter, name: &str) -> Vec<usize> {
        let mut by = Vec::new();
        filter.matches(name, |i| by.push(i));
        by
    }

    #[test]
    fn names_patterns_and_suites_select() {
        let filter = filter(&["s/a/b", "s/fast/*", "s/x?y"]);
        assert_eq!(taken_by(&filter, "a/b"), [0]);
        assert_eq!(taken_by(&filter, "fast/js/a"), [1]);
        assert!(
            taken_by(&filter, "xzy").is_empty(),
            "without a star nothing is special"
        );
        assert_eq!(taken_by(&filter, "x?y"), [2]);
        assert!(taken_by(&filter, "a").is_empty());
        for all in ["s", "s/", "s/*"] {
            assert_eq!(
                TestSelector::new(all, SelectorOrigin::Named).pattern,
                TestPattern::All,
                "{all}"
            );
        }
    }

    #[test]
    fn a_directory_takes_what_is_below_it() {
        let below = TestSelector {
            pattern: TestPattern::Below("a/b".into()),
            ..TestSelector::new("s", SelectorOrigin::Named)
        };
        let filter = NameFilter::new([(0, &below)].into_iter());
        assert_eq!(taken_by(&filter, "a/b/c"), [0]);
        assert_eq!(taken_by(&filter, "a/b/c/d"), [0]);
        assert!(taken_by(&filter, "a/b").is_empty() && taken_by(&filter, "a/bc").is_empty());
        assert!(
            filter.may_match_below("a/")
                && filter.may_match_below("a/b/c/")
                && !filter.may_match_below("b/")
        );
        assert_eq!(filter.directories().collect::<Vec<_>>(), ["a/b"]);
    }

    #[test]
    fn a_pattern_for_whole_names_sees_the_suite() {
        let of = |suite: &str, pattern: &str| {
            let pattern = TestPattern::FullNameGlob(Glob::new(pattern));
            TestSelector {
                pattern,
                ..TestSelector::new(suite, SelectorOrigin::Pattern)
            }
        };
        let filter = NameFilter::new(
            [of("mjsunit", "*array*"), of("mjsunit", "mjs*/es6/a*")]
                .iter()
                .enumerate(),
        );
        assert_eq!(taken_by(&filter, "d/array-sort"), [0]);
        assert_eq!(taken_by(&filter, "es6/array"), [0, 1]);
        assert!(taken_by(&filter, "es6/x").is_empty());
        for (pattern, may) in [
            ("*a", true),
            ("mjs*/a", true),
            ("mjsunit/*", true),
            ("webkit*", false),
        ] {
            assert_eq!(
                TestSelector::may_be_in(&Glob::new(pattern), "mjsunit"),
                may,
                "{pattern}"
            );
        }
    }

    #[test]
    fn every_selector_that_takes_a_test_is_told() {
        assert_eq!(
            taken_by(&filter(&["s", "s/a*", "s/a", "s/a"]), "a"),
            [0, 2, 3, 1]
        );
    }

    #[test]
    fn directories_without_candidates_need_no_visit() {
        let filter = filter(&["s/a/b/c", "s/fast/j*"]);
        for (prefix, may) in [
            ("a/", true),
            ("a/b/", true),
            ("b/", false),
            ("fast/", true),
            ("fast/js/", true),
            ("fast/x/", false),
        ] {
            assert_eq!(filter.may_match_below(prefix), may, "{prefix}");
        }
    }

    #[test]
    fn directories_hold_what_can_be_taken() {
        let dirs = |texts: &[&str]| {
            let mut dirs: Vec<String> = filter(texts).directories().map(String::from).collect();
            dirs.sort();
            dirs
        };
        assert_eq!(
            dirs(&["s/a/b/c", "s/fast/j*", "s/x/y/*"]),
            ["a/b", "fast", "x/y"]
        );
        assert_eq!(dirs(&["s"]), [""]);
        assert_eq!(dirs(&["s/*a"]), [""]);
    }

    #[test]
    fn suggestions_for_what_matched_nothing() {
        let names = ["foo", "dir/bar", "array-join", "dir/baz"];
        let suggest =
            |text: &str| suggestion(&TestSelector::new(text, SelectorOrigin::Named), &names);
        assert_eq!(suggest("mjsunit/foo.js").as_deref(), Some("mjsunit/foo"));
        assert_eq!(suggest("mjsunit/dir").as_deref(), Some("mjsunit/dir/*"));
        assert_eq!(
            suggest("mjsunit/aray-join").as_deref(),
            Some("mjsunit/array-join")
        );
        assert_eq!(suggest("mjsunit/dri").as_deref(), Some("mjsunit/dir/*"));
        assert_eq!(
            suggest("mjsunit/some/where/baz").as_deref(),
            Some("mjsunit/dir/baz")
        );
        assert_eq!(suggest("mjsunit/entirely-else"), None);
        assert_eq!(suggest("mjsunit/q*"), None);
        let names = ["a.sh", "with blank"];
        let suggest =
            |text: &str| suggestion(&TestSelector::new(text, SelectorOrigin::Named), &names);
        assert_eq!(suggest("s/a").as_deref(), Some("s/a.sh"));
        assert_eq!(suggest("s/with-blank").as_deref(), Some("s/with blank"));
    }
}
