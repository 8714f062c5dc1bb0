//! Resolves the TESTS arguments to suites and test selectors.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fs::DirEntry;
use std::path::Path;

use flotilla_messages::case::normalize;
use flotilla_messages::name::{PrintedName, unquote};
use flotilla_messages::suggestion::nearest;
use flotilla_messages::with_bytes_shown;
use flotilla_os::PathExt;

use super::filter::ExcludeSelector;
use super::paths::PathResolver;
use super::project::Project;
use super::unreachable::UnreachableSuite;
use crate::common::error::{OpenError, ReadError};
use crate::common::options::TreeOptions;
use crate::common::{owned, unique};
use crate::expectations::selected_tests;
use crate::files::select::{NameFilter, SelectorOrigin, TestPattern, TestSelector};
use crate::files::settings_text;
use crate::interface::{DEFAULT, PathMatch, ProjectConfig, RequestedSuite, TreeLayout};
use crate::syntax::glob::Glob;

/// The selected tests and suites.
pub struct ResolvedSelection<'a> {
    /// The selectors, with groups resolved.
    pub selectors: Vec<TestSelector>,
    /// The selected suites, in order of first mention.
    pub suites: Vec<RequestedSuite<'a>>,
    /// The selectors of `--exclude`.
    pub exclusions: Vec<ExcludeSelector>,
    /// Suites that are listed in groups but that no kind recognizes.
    pub unsupported: Vec<String>,
    /// What else may be a selected suite, but cannot run.
    pub unreachable: Vec<UnreachableSuite>,
    /// The TESTS arguments, if they are used as substrings of test names.
    pub name_parts: Vec<String>,
}

/// The context in which selectors are resolved: the run, the test root, and the suites in it.
#[derive(Clone)]
pub struct SelectionContext<'a> {
    /// The facts that all tests of the run share.
    pub run: &'a ProjectConfig,
    /// The directory that contains the suites.
    pub test_root: &'a Path,
    /// The project.
    pub project: &'a Project,
    /// The directory that paths may be relative to, besides the root.
    here: Option<&'a Path>,
    /// All directories that may be suites.
    pub directories: BTreeSet<String>,
    /// The directories that some kind recognizes as suites.
    pub known_suites: Vec<String>,
    /// The subset of `known_suites` in which an `--expectations` file selects tests.
    listed_suites: Vec<String>,
}

/// Suites that are listed in groups but cannot run.
#[derive(Default)]
struct SkippedSuites {
    /// Suites that no kind recognizes.
    unsupported: Vec<String>,
    /// Suites whose shell or tests cannot exist, because they are not built.
    without_shell: Vec<String>,
}

impl<'a> SelectionContext<'a> {
    /// Returns the context for a tree with these suites.
    pub fn new(project: &'a Project, known_suites: Vec<String>) -> Self {
        let run = &project.run;
        Self {
            run,
            test_root: &run.test_root,
            project,
            here: run.options.tests_base.as_deref(),
            directories: BTreeSet::new(),
            known_suites,
            listed_suites: Vec::new(),
        }
    }

    /// Returns the context for a tree with the suites in its test root.
    ///
    /// # Errors
    /// Fails if the test root cannot be read.
    pub fn read(project: &'a Project) -> Result<Self, OpenError> {
        let mut context = Self::new(project, Vec::new());
        context.directories = context.read_directories()?;
        for name in &context.directories {
            if project
                .loader(&context.test_root.join(name), name)
                .is_some()
            {
                context.known_suites.push(name.clone());
            }
        }
        // Without a default group, all suites run anyway.
        if context.run.group(DEFAULT).is_some() {
            context.listed_suites = context.read_listed_suites();
        }
        Ok(context)
    }

    fn read_listed_suites(&self) -> Vec<String> {
        let root = self.run.root();
        let mut tests = Vec::new();
        for path in &self.run.options.suites.expectations {
            let path = root.join(path);
            // Ignore errors, which are reported when the file is read again later. Skip pipes,
            // which can only be read once.
            if path.is_file()
                && let Ok(bytes) = root.read(&path)
            {
                tests.extend(selected_tests(&path, &settings_text(&bytes)));
            }
        }
        let listed: BTreeSet<&str> = tests
            .iter()
            .filter_map(|test| test.split('/').next())
            .collect();
        let mut suites = self.known_suites.clone();
        suites.retain(|suite| listed.contains(suite.as_str()));
        suites
    }

    /// Resolves groups, and returns the selectors and the suites that they select, in order of
    /// first mention.
    ///
    /// # Errors
    /// Fails if a suite does not exist or no kind recognizes it, if a `suite.toml` is invalid, or
    /// if no suite is selected.
    pub fn select(&self, warnings: &mut Vec<String>) -> Result<ResolvedSelection<'a>, OpenError> {
        let TreeOptions {
            tests,
            previous_tests,
            ..
        } = &self.run.options;
        let is_default_or_all =
            tests.is_empty() || tests.iter().any(|text| self.path_resolver().is_all(text));
        let mut notes = Vec::new();
        let mut unreachable = Vec::new();
        if is_default_or_all && previous_tests.is_empty() {
            self.check_suite_directories()?;
            self.directories
                .iter()
                .try_for_each(|name| self.check_file_name(name))?;
            unreachable = self.unreachable_suites();
        }
        for text in tests {
            for loader in self.project.loaders() {
                notes.extend(loader.check_typed(text, &self.known_suites)?);
            }
        }
        if let Some(pattern) = tests
            .iter()
            .find(|text| self.is_pattern_matching_no_suite(text))
        {
            return Err(OpenError::NoMatch {
                pattern: pattern.clone(),
                known: self.known_suites.clone(),
            });
        }
        let selectors = self.requested_selectors()?;
        let mut skipped = SkippedSuites::default();
        let mut suites = self.suites(&selectors, &mut skipped)?;
        unreachable.extend(self.remove_unfetched(&mut suites, &selectors));
        let SkippedSuites {
            unsupported,
            without_shell,
        } = skipped;
        if self.run.rules.layout == TreeLayout::Plain {
            let problem = match self.run.programs.dir() {
                None => "needs a build, and there is none; name it",
                Some(_) => "has no tests in this build; name another",
            };
            unreachable.extend(without_shell.into_iter().map(|name| UnreachableSuite {
                reason: format!("the suite {name} {problem} with --outdir"),
                name: Some(name),
            }));
        } else if !without_shell.is_empty() {
            // Whoever runs a checkout's tests on another engine has chosen to do without its programs.
            let names = without_shell.join(" ");
            notes.insert(
                0,
                format!("skipped, because there is no build with their shell: {names}"),
            );
        }
        // The notes are warnings if anything runs, and otherwise explain the error.
        if suites.is_empty() {
            notes.extend(unreachable.into_iter().map(|suite| suite.reason));
            notes.extend(
                unsupported
                    .iter()
                    .map(|suite| format!("the suite {suite} is not supported")),
            );
            return Err(OpenError::NoSuites {
                why: notes,
                known: self.known_suites.clone(),
            });
        }
        warnings.extend(notes);
        let for_exclusions = Self {
            here: self.run.options.here.as_deref(),
            ..self.clone()
        };
        let exclusions = for_exclusions.exclusions()?;
        Ok(ResolvedSelection {
            name_parts: self.name_parts().to_vec(),
            selectors,
            suites,
            exclusions,
            unsupported,
            unreachable,
        })
    }

    /// Returns the selectors for `--exclude` and the setting `exclude`, which have the same syntax as TESTS.
    ///
    /// # Errors
    /// A suite does not exist.
    fn exclusions(&self) -> Result<Vec<ExcludeSelector>, OpenError> {
        let mut exclusions = Vec::new();
        let options = &self.run.options;
        let texts = options.exclude.iter().chain(&options.select.exclude);
        for (index, text) in texts.enumerate() {
            let is_configured = index >= options.exclude.len();
            let before = exclusions.len();
            // An argument such as `s/a (stress)` is ambiguous: it is either the test `s/a` in one
            // variant, or a test whose real name ends in parentheses. Both are kept here, and
            // `SelectionFilters::prefer_printed_names` decides once the suites are open.
            let printed = PrintedName::parse(text);
            if let Some(PrintedName {
                written, variation, ..
            }) = &printed
            {
                let selectors = self.excluded_by(written).into_iter();
                exclusions.extend(selectors.map(|selector| ExcludeSelector {
                    selector: selector.with_text(text),
                    variation: Some((*variation).to_owned()),
                    is_configured,
                }));
            }
            // Also treat the whole argument as a name, since a test's real name may end in
            // parentheses.
            let selectors = self.excluded_by(text);
            exclusions.extend(selectors.into_iter().map(|selector| ExcludeSelector {
                selector,
                variation: None,
                is_configured,
            }));
            if exclusions.len() == before {
                return Err(OpenError::option("--exclude", text, "it matches no suite"));
            }
        }
        for exclusion in &exclusions {
            self.check_suite(&exclusion.selector)?;
        }
        Ok(exclusions)
    }

    /// Converts one exclusion to selectors.
    fn excluded_by(&self, text: &str) -> Vec<TestSelector> {
        let is_kind_specific =
            self.known_suites.len() == 1 && self.kind_specific_selectors(text).is_some();
        match TestSelector::new(text, SelectorOrigin::Pattern) {
            // An exclusion pattern applies to all suites, not only to those that run by
            // default.
            named
                if named.suite.contains('*')
                    && self.is_pattern_of_names(text)
                    && !is_kind_specific =>
            {
                let mut selectors = self.selectors_of_pattern(text, &self.known_suites);
                selectors.extend(self.selectors_of_file_glob(text));
                selectors
            }
            _ => self.selectors_of_text(text),
        }
    }

    /// Whether an argument that contains `*` is a pattern over full names, rather than a path or a
    /// quoted name.
    fn is_pattern_of_names(&self, text: &str) -> bool {
        unquote(text).is_none() && self.path_resolver().selector(text).is_none()
    }

    /// Returns whether `text` is a pattern over full names that cannot match any suite.
    fn is_pattern_matching_no_suite(&self, text: &str) -> bool {
        text.contains('*')
            && !self.path_resolver().is_all(text)
            && self.run.group(text).is_none()
            && self.selectors_without_expansion(text).is_empty()
            && self.selectors_of_file_glob(text).is_empty()
    }

    /// Checks that the suite of a selector exists, if the user named it.
    fn check_suite(&self, selector: &TestSelector) -> Result<(), OpenError> {
        if selector.origin == SelectorOrigin::Named
            && !self.directories.contains(&selector.suite)
            && !self.run.is_optional(&selector.text)
        {
            return Err(self.unknown_suite(selector));
        }
        Ok(())
    }

    fn path_resolver(&self) -> PathResolver<'a> {
        PathResolver {
            root: self.run.root(),
            test_root: self.test_root,
            here: self.here,
            project: self.project,
        }
    }

    /// Returns the selectors for TESTS. Without TESTS, selects the tests from a previous run if
    /// there are any, and otherwise the `default` group or all suites. If both are given, keeps
    /// only the selectors for suites that contain a test from the previous run.
    fn requested_selectors(&self) -> Result<Vec<TestSelector>, OpenError> {
        let options = &self.run.options;
        let mut selectors = Vec::new();
        if options.tests.is_empty() && !options.previous_tests.is_empty() {
            selectors.extend(
                options
                    .previous_tests
                    .iter()
                    .map(|name| TestSelector::exact(name, SelectorOrigin::Group)),
            );
        } else if options.tests.is_empty() {
            selectors.extend(whole_suites(&self.default_suites()));
        }
        selectors.extend(self.typed_selectors());
        if !options.previous_tests.is_empty() {
            selectors = narrowed_to_previous(selectors, &options.previous_tests);
        }
        Ok(selectors)
    }

    /// Returns the suites that these selectors select, in order of first mention.
    fn suites(
        &self,
        selectors: &[TestSelector],
        skipped: &mut SkippedSuites,
    ) -> Result<Vec<RequestedSuite<'a>>, OpenError> {
        let mut suites: Vec<RequestedSuite<'a>> = Vec::new();
        for selector in selectors {
            let exists = self.directories.contains(&selector.suite);
            let is_named = selector.origin == SelectorOrigin::Named;
            if suites.iter().any(|suite| suite.name == selector.suite) {
                continue;
            }
            // A suite that the user specified must run, or the run fails. A suite that was only
            // selected through a group or pattern is skipped with a note if it cannot run.
            match self.candidate(&selector.suite)? {
                Some(suite) if exists && !is_named && suite.lacks_build => {
                    skipped.without_shell.push(selector.suite.clone());
                }
                Some(suite) if exists => suites.push(suite),
                // Groups may list suites that a checkout does not contain.
                _ if !is_named && !exists => {}
                // The selector is reported later, as one that matches no test.
                _ if self.run.is_optional(&selector.text) => {}
                None if !is_named => skipped.unsupported.push(selector.suite.clone()),
                None if exists => {
                    self.check_file_name(&selector.suite)?;
                    let mut missing = self.missing_submodules().into_iter();
                    if let Some(suite) =
                        missing.find(|suite| suite.name.as_ref() == Some(&selector.suite))
                    {
                        let file = self.test_root.join(&selector.suite);
                        return Err(OpenError::Suite {
                            file,
                            reason: suite.reason,
                        });
                    }
                    let name = selector.suite.clone();
                    let known = self.known_suites.clone();
                    return Err(OpenError::UnsupportedSuite { name, known });
                }
                _ => return Err(self.unknown_suite(selector)),
            }
        }
        Ok(suites)
    }

    /// Returns the suite of this name, from the first kind that recognizes it.
    fn candidate(&self, name: &str) -> Result<Option<RequestedSuite<'a>>, OpenError> {
        let dir = self.test_root.join(name);
        let loader = self.project.loader(&dir, name);
        loader.map(|loader| loader.candidate(dir, name)).transpose()
    }

    /// Returns the names of the directories that may be suites.
    fn read_directories(&self) -> Result<BTreeSet<String>, OpenError> {
        let entries = self.entries()?.into_iter();
        let is_dir = |entry: &DirEntry| {
            entry
                .file_type()
                .is_ok_and(|kind| kind.is_dir() || kind.is_symlink() && entry.path().is_dir())
        };
        let names = entries
            .filter(is_dir)
            .filter_map(|entry| entry.file_name().into_string().ok());
        let names = names.filter(|name| !name.starts_with('.'));
        let mut names = BTreeSet::from_iter(names.chain(self.project.option_suites.clone()));
        // A submodule can be excluded even if its directory is absent.
        names.extend(self.submodule_suites().into_iter().map(|(name, _)| name));
        Ok(names)
    }

    /// Returns the entries of the test root.
    fn entries(&self) -> Result<Vec<DirEntry>, OpenError> {
        let test_root = self.test_root;
        if !test_root.exists() && !self.project.option_suites.is_empty() {
            return Ok(Vec::new());
        }
        let to_error = |source| {
            if test_root.is_dir() {
                ReadError::at(test_root)(source).into()
            } else if self.run.relative(test_root) == Path::new("test")
                && self.run.root().join("tests").is_dir()
            {
                OpenError::UndescribedTests
            } else {
                OpenError::NoTestRoot(test_root.into())
            }
        };
        let entries = self.run.root().list(test_root).map_err(to_error)?;
        let mut entries: Vec<_> = entries.collect::<Result<_, _>>().map_err(to_error)?;
        entries.retain(|entry| self.project.may_be_suite(&entry.file_name()));
        Ok(entries)
    }

    /// For a run of all suites, checks that none is silently skipped because of an unusable name or
    /// directory. A tree with an upstream runner is not checked, to match that runner's listing.
    fn check_suite_directories(&self) -> Result<(), OpenError> {
        if self.run.rules.has_v8_runner {
            return Ok(());
        }
        for path in self.entries()?.iter().map(DirEntry::path) {
            let name = path.file_name().unwrap_or_default().as_encoded_bytes();
            let text = with_bytes_shown(name);
            if text.starts_with('.') {
                continue;
            }
            path.metadata().map_err(ReadError::at(&path))?;

            if matches!(text, Cow::Owned(_)) && self.project.loader(&path, &text).is_some() {
                let file = self.test_root.join(&*text);
                return Err(OpenError::Suite {
                    file,
                    reason: "the name of a suite must be UTF-8".into(),
                });
            }
        }
        Ok(())
    }

    /// Returns the full names of the tests with this file path, relative to the root or the test
    /// root.
    pub fn tests_of_file(&self, path: &str) -> Vec<String> {
        let mut names = Vec::new();
        // Several custom suites may run one file, from anywhere in the project.
        let file = normalize(&self.run.root().join(path));
        for suite in &self.known_suites {
            if let PathMatch::Inside(patterns) = self.project.match_path(suite, &file)
                && let [TestPattern::Exact(name), ..] = &patterns[..]
                && file.is_file()
            {
                names.push(format!("{suite}/{name}"));
            }
        }
        // The other kinds of suites match JavaScript files by their names, and their lists may have
        // thousands of them.
        if !names.is_empty() || path.ends_with(".js") || path.ends_with(".mjs") {
            return names;
        }
        let resolver = PathResolver {
            here: None,
            ..self.path_resolver()
        };
        if let Some(selector) = resolver.selector(path)
            && let TestPattern::Exact(name) = selector.pattern
        {
            names.push(format!("{}/{name}", selector.suite));
        }
        names
    }

    /// Returns the names of the tree's suites, followed by those of its groups.
    fn suites_and_groups(&self) -> impl Iterator<Item = &str> {
        let groups = self.run.groups.iter().map(|(name, _)| name);
        self.known_suites.iter().chain(groups).map(String::as_str)
    }

    /// Returns the suites that run if none is specified: the `default` group plus the suites
    /// that options define or in which an `--expectations` file selects tests, or else all suites.
    pub(super) fn default_suites(&self) -> Vec<String> {
        let mut suites = self
            .run
            .group(DEFAULT)
            .unwrap_or(&self.known_suites)
            .to_vec();
        for name in self.project.option_suites.iter().chain(&self.listed_suites) {
            if !suites.contains(name) {
                suites.push(name.clone());
            }
        }
        suites
    }

    /// Returns the selectors for the TESTS arguments, with groups resolved.
    fn typed_selectors(&self) -> Vec<TestSelector> {
        if let words @ [_, ..] = self.name_parts() {
            let suites = self.default_suites();
            let mut selectors = Vec::new();
            for word in words {
                let pattern = format!("*{}*", word.replace('[', "[[]").replace('?', "[?]"));
                let of_word = self.selectors_of_pattern(&pattern, &suites).into_iter();
                selectors.extend(of_word.map(|selector| selector.with_text(word)));
            }
            return selectors;
        }
        self.run
            .options
            .tests
            .iter()
            .flat_map(|text| self.selectors_of_text(text))
            .collect()
    }

    /// Returns the TESTS arguments if none has another meaning, in which case each selects the
    /// tests whose names contain it. Beside a suite, such a word could be a suite that is missing.
    fn name_parts(&self) -> &'a [String] {
        let options = &self.run.options;
        if options.allow_substring && options.tests.iter().all(|word| self.is_name_part(word)) {
            &options.tests
        } else {
            &[]
        }
    }

    /// Whether an argument can only mean a part of a name. A misspelled suite or group is still an
    /// error, because a run of a few tests could be mistaken for a run of the suite.
    fn is_name_part(&self, word: &str) -> bool {
        // A variant only narrows a whole name, so it would be ignored.
        let has_variant = PrintedName::parse(word).is_some();
        if has_variant || word.starts_with(['"', '/', '.']) || word.contains('*') {
            return false;
        }
        let first = word.split('/').next().unwrap_or_default();
        let search_dirs = [Some(self.test_root), Some(self.run.root()), self.here];
        let is_path = search_dirs
            .into_iter()
            .flatten()
            .any(|dir| dir.join(first).exists());
        let has_meaning = is_path
            || self.directories.contains(first)
            || nearest(first, self.suites_and_groups()).is_some()
            || self.kind_specific_selectors(word).is_some()
            || self.path_resolver().selector(word).is_some()
            || self.path_resolver().name_from_here(word).is_some();
        !has_meaning
    }

    /// Returns the selectors for one TESTS argument. A test is selected if any of them matches.
    pub fn selectors_of_text(&self, text: &str) -> Vec<TestSelector> {
        let mut selectors = self.selectors_without_expansion(text);
        let of_files = self.selectors_of_file_glob(text);
        if !of_files.is_empty() {
            selectors.retain(|selector| self.known_suites.contains(&selector.suite));
            selectors.extend(of_files);
        }
        selectors
    }

    /// Returns the selectors for the files that `text` matches, if it is a glob of paths.
    fn selectors_of_file_glob(&self, text: &str) -> Vec<TestSelector> {
        let mut selectors = Vec::new();
        if !text.contains('*') || self.kind_specific_selectors(text).is_some() {
            return selectors;
        }
        let resolver = self.path_resolver();
        let Some(glob) = resolver.file_glob(text) else {
            return selectors;
        };
        let expansion = resolver.expand(&glob, &self.known_suites);
        for file in expansion.files {
            for selector in self.selectors_without_expansion(&file) {
                if self.known_suites.contains(&selector.suite) {
                    selectors.push(selector.with_text(text));
                }
            }
        }
        // A record may name a file anywhere. Matching the records is cheaper than searching the disk.
        for suite in &self.known_suites {
            if resolver.project.has_records(suite) {
                selectors.extend(expansion.unsearched.iter().map(|dir| TestSelector {
                    text: text.into(),
                    suite: suite.clone(),
                    pattern: TestPattern::SourceGlob(dir.clone(), glob.clone()),
                    origin: SelectorOrigin::Named,
                }));
            }
        }
        selectors
    }

    /// Like [`Self::selectors_of_text`], but matches globs only against names.
    fn selectors_without_expansion(&self, text: &str) -> Vec<TestSelector> {
        let mut selectors = self.selectors_by_name_or_layout(text);
        let in_other_places = self
            .path_resolver()
            .custom_selectors(text, &self.known_suites);
        if !in_other_places.is_empty() {
            selectors.retain(|selector| self.known_suites.contains(&selector.suite));
        }
        for selector in in_other_places {
            if !selectors.contains(&selector) {
                selectors.push(selector);
            }
        }
        selectors
    }

    /// Returns the selectors for a TESTS argument, assuming that each suite's tests are in its
    /// directory.
    fn selectors_by_name_or_layout(&self, text: &str) -> Vec<TestSelector> {
        // The forms are tried from least to most ambiguous: a quoted name, a group, the test root,
        // a kind-specific form, a path, a pattern, and finally a name.
        //
        // A quoted name may be followed by a variant, which the caller handles.
        if let Some(Ok((name, _))) = unquote(text) {
            return vec![TestSelector::exact(&name, SelectorOrigin::Named).with_text(text)];
        }
        if let Some(group) = self.run.group(text) {
            return whole_suites(group);
        }
        let path_resolver = self.path_resolver();
        if path_resolver.is_all(text) {
            return whole_suites(&self.known_suites);
        }
        if let Some(selectors) = self.kind_specific_selectors(text) {
            return selectors;
        }
        if let Some(selector) = path_resolver
            .selector(text)
            .or_else(|| self.missing_file_selector(text))
        {
            return vec![selector];
        }
        let named = TestSelector::new(text, SelectorOrigin::Named);
        if named.suite.contains('*') {
            return self.selectors_of_pattern(text, &self.default_suites());
        }
        // If the first component is a suite, take the name literally rather than relative to the
        // current directory.
        if self.test_root.join(&named.suite).is_dir() || self.known_suites.contains(&named.suite) {
            return vec![named];
        }
        vec![path_resolver.name_from_here(text).unwrap_or(named)]
    }

    /// Returns the selector for a file that does not exist, such as `test/mjsunit/arra-sort.js`.
    fn missing_file_selector(&self, text: &str) -> Option<TestSelector> {
        let path = Path::new(text);
        let inside = path
            .strip_prefix(self.run.relative(self.test_root))
            .or_else(|_| path.strip_prefix(self.test_root))
            .ok()?
            .to_slashed()?;
        let inside = &*inside;
        let bare = inside
            .strip_suffix(".js")
            .or_else(|| inside.strip_suffix(".mjs"))
            .unwrap_or(inside);
        let found = TestSelector::new(bare, SelectorOrigin::Named);
        let is_known =
            self.known_suites.contains(&found.suite) || self.directories.contains(&found.suite);
        is_known.then(|| found.with_text(text))
    }

    /// Returns the selectors for a TESTS argument that uses the syntax of a specific kind of suite.
    fn kind_specific_selectors(&self, text: &str) -> Option<Vec<TestSelector>> {
        let mut loaders = self.project.loaders();
        loaders.find_map(|loader| loader.selectors(text, &self.known_suites))
    }

    /// Returns the selectors for a pattern over full names, such as `*array*`, in each of `suites`
    /// that it can match.
    fn selectors_of_pattern(&self, text: &str, suites: &[String]) -> Vec<TestSelector> {
        let pattern = Glob::new(text);
        let suites = suites
            .iter()
            .filter(|suite| TestSelector::may_be_in(&pattern, suite));
        suites
            .map(|suite| TestSelector {
                text: text.to_owned(),
                suite: suite.clone(),
                pattern: TestPattern::FullNameGlob(pattern.clone()),
                origin: SelectorOrigin::Pattern,
            })
            .collect()
    }

    /// Returns the error for a suite that does not exist, with a suggestion.
    fn unknown_suite(&self, selector: &TestSelector) -> OpenError {
        // The argument may be a path inside a suite that does not exist: test/mjsuint/a.js.
        let dir = format!("{}/", self.run.relative(self.test_root).display());
        let below = selector
            .text
            .strip_prefix(&dir)
            .and_then(|rest| rest.split('/').next());
        let name = below
            .filter(|name| !name.is_empty())
            .unwrap_or(&selector.suite);
        // For a path outside the tree, show the whole argument.
        let name = if matches!(name, "" | "..") {
            &selector.text
        } else {
            name
        };
        let nearest = nearest(name, self.suites_and_groups())
            .map(String::from)
            .or_else(|| {
                self.project
                    .loaders()
                    .find_map(|loader| loader.nearest(name, &self.known_suites))
            });
        OpenError::UnknownSuite {
            name: name.to_owned(),
            nearest,
            known: self.known_suites.clone(),
        }
    }
}

fn whole_suites(suites: &[String]) -> Vec<TestSelector> {
    suites
        .iter()
        .map(|suite| TestSelector::new(suite, SelectorOrigin::Group))
        .collect()
}

/// The names that shell completion offers.
#[derive(Debug)]
pub struct CompletionCandidates {
    /// Suites and groups.
    pub suites: Vec<String>,
    /// Variants and their aliases.
    pub variants: Vec<String>,
}

/// TESTS arguments that are matched by name only, so that they can select tests in the history that
/// may no longer exist. They mean the same as in a run.
#[derive(Debug)]
pub struct NameSelection {
    selectors: Vec<TestSelector>,
    /// One filter per selector.
    filters: Vec<NameFilter>,
}

impl NameSelection {
    /// Resolves `options.tests` in this tree without opening a suite.
    ///
    /// # Errors
    /// Any problem with the tree, its build's configuration or the options.
    pub fn read(options: &TreeOptions) -> Result<Self, OpenError> {
        let project = Project::read(options.clone())?;
        let mut selectors = Vec::new();
        if !project.run.options.tests.is_empty() {
            selectors = SelectionContext::read(&project)?.typed_selectors();
        }
        let filters = (0..)
            .zip(&selectors)
            .map(|numbered| NameFilter::new([numbered].into_iter()))
            .collect();
        Ok(Self { selectors, filters })
    }

    /// Returns the names that can be selected in a tree. Opens no suite.
    ///
    /// # Errors
    /// Any problem with the tree, its build's configuration or the options.
    pub fn choices(options: &TreeOptions) -> Result<CompletionCandidates, OpenError> {
        let project = Project::read(options.clone())?;
        let context = SelectionContext::read(&project)?;
        let run = context.run;
        let suites = context.suites_and_groups().map(String::from).collect();
        let mut variants = owned(&run.variants.names());
        variants.extend(run.variants.aliases.iter().map(|(name, _)| name.clone()));
        Ok(CompletionCandidates { suites, variants })
    }

    /// Checks that the suites in `options.tests` exist, without opening them.
    ///
    /// # Errors
    /// [`OpenError::UnknownSuite`], or any problem with the tree, its build's configuration or the
    /// options.
    pub fn check_suites(options: &TreeOptions) -> Result<(), OpenError> {
        let project = Project::read(options.clone())?;
        let context = SelectionContext::read(&project)?;
        for selector in context.typed_selectors() {
            context.check_suite(&selector)?;
        }
        Ok(())
    }

    /// Whether a test such as `mjsunit/a` is selected. Calls `matched` with each argument that
    /// selects it.
    pub fn matches(&self, test: &str, mut matched: impl FnMut(&str)) -> bool {
        if self.selectors.is_empty() {
            return true;
        }
        let (suite, name) = test.split_once('/').unwrap_or((test, ""));
        let mut is_selected = false;
        for (selector, filter) in self.selectors.iter().zip(&self.filters) {
            if selector.suite == suite && filter.matches(name, |_| ()) {
                matched(&selector.text);
                is_selected = true;
            }
        }
        is_selected
    }

    /// Returns the suites in which the arguments select tests, or none if there are no arguments.
    pub fn suites(&self) -> Vec<&str> {
        unique(
            self.selectors
                .iter()
                .map(|selector| selector.suite.as_str()),
        )
    }

    /// Returns the arguments as typed, in order and without duplicates. Group names are omitted.
    pub fn typed(&self) -> Vec<&str> {
        let typed = self.selectors.iter().filter(|selector| selector.is_typed());
        unique(typed.map(|selector| selector.text.as_str()))
    }
}

/// Drops the selectors of suites without any of the `previous` tests, and replaces those of whole
/// suites with these tests, so that no other test has to be listed.
fn narrowed_to_previous(selectors: Vec<TestSelector>, previous: &[String]) -> Vec<TestSelector> {
    let mut narrowed = Vec::new();
    for selector in selectors {
        let prefix = format!("{}/", selector.suite);
        let mut names = previous.iter().filter(|name| name.starts_with(&prefix));
        if selector.pattern == TestPattern::All {
            narrowed.extend(names.map(|name| TestSelector::exact(name, SelectorOrigin::Group)));
        } else if names.next().is_some() {
            narrowed.push(selector);
        }
    }
    narrowed
}
