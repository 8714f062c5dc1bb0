//! Test selection, by path and by feature.

use std::path::Path;

use flotilla_messages::case::normalize;
use flotilla_messages::suggestion::{hint, nearest};
use flotilla_os::{PathExt, ReadRoot};

use super::SUITE;
use super::frontmatter::Frontmatter;
use crate::common::error::OpenError;
use crate::files::select::{SelectorOrigin, TestPattern, TestSelector};
use crate::files::{names_in, read_text};
use crate::syntax::glob::{Glob, split_directory, without_final_slash};

/// The file that lists all features, relative to the checkout.
const FEATURES_FILE: &str = "features.txt";
/// Parses a selection from the command line: the path of a test with or without `test/`, `test262/`
/// and `.js`, the path of a directory for all tests below it, or a pattern. A test's name as shown
/// in reports (`test262/...`) selects the test even if a directory has the same name.
///
/// `here` is the current directory, if paths may be relative to it.
pub fn selector(root: &Path, here: Option<&Path>, text: &str) -> TestSelector {
    let spelled = without_final_slash(text);
    let path = Path::new(&spelled)
        .strip_prefix(root)
        .ok()
        .and_then(Path::to_str)
        .unwrap_or(&spelled);
    let path = path.trim_prefix("./");
    let is_plain = !path.starts_with(['.', '/']);
    let is_in_tree =
        is_plain && (root.join(path).exists() || root.join("test").join(path).exists());
    let from_here = match here {
        Some(here) if !is_in_tree => resolve_from(here, root, path),
        _ => None,
    };
    let path = from_here.as_deref().unwrap_or(path);
    let (path, is_name) = match path.strip_prefix("test262/") {
        Some(name) => (name, true),
        None => (if path == SUITE { "" } else { path }, false),
    };
    let path = if path == "test" {
        ""
    } else {
        path.trim_prefix("test/")
    };
    let (path, is_file) = match path.strip_suffix(".js") {
        _ if is_name && is_test(root, path) => (path, true),
        Some(path) => (path, true),
        None => (path.trim_end_matches('/'), false),
    };
    let pattern = match path {
        "" | "*" | "**" => TestPattern::All,
        path if path.contains('*') => TestPattern::Glob(Glob::new(path)),
        path if !is_file && root.join("test").join(path).is_dir() => {
            TestPattern::Glob(Glob::new(&format!("{path}/*")))
        }
        path => TestPattern::Exact(path.to_owned()),
    };
    TestSelector {
        text: text.to_owned(),
        suite: SUITE.to_owned(),
        pattern,
        origin: SelectorOrigin::Named,
    }
}

/// Resolves `path` against `here`, and returns it relative to the root if it refers to tests or to
/// a directory above them. If `here` is outside the checkout, `path` may be a pattern.
fn resolve_from(here: &Path, root: &Path, path: &str) -> Option<String> {
    let mut resolved = normalize(&here.join(path));
    let tests = root.join("test");
    if !resolved.starts_with(root) {
        // The path may lead through symbolic links.
        resolved = resolved.real_path().unwrap_or(resolved);
    }
    if resolved == root || resolved == here && root.starts_with(here) {
        return Some("test".into());
    }
    let inside = &*resolved.strip_prefix(tests).ok()?.to_slashed()?;
    let is_file_glob = path.ends_with(".js")
        && split_directory(path).is_some_and(|(dir, _)| here.join(dir).is_dir());
    (resolved.exists() || is_file_glob || !here.starts_with(root)).then(|| format!("test/{inside}"))
}

/// Returns whether a TESTS argument is a test262 name or path, whether or not such a test exists.
pub fn is_test262_path(root: &Path, here: Option<&Path>, text: &str) -> bool {
    let first = text
        .trim_prefix("test/")
        .split('/')
        .next()
        .unwrap_or_default();
    first == SUITE
        || !matches!(first, "" | "." | "..") && root.join("test").join(first).is_dir()
        || here.is_some_and(|here| resolve_from(here, root, text).is_some())
}

/// Returns whether there is a test with this name. A directory may have the same name, as for
/// `built-ins/Array/length`.
fn is_test(root: &Path, name: &str) -> bool {
    root.join("test").join(format!("{name}.js")).is_file()
}

/// Selects tests by feature (`--features`).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeatureFilter {
    /// If not empty, only tests that list one of these features run.
    with: Vec<String>,
    /// Tests that list one of these features do not run.
    without: Vec<String>,
}

impl FeatureFilter {
    /// Parses lists such as `+Temporal,-Atomics`. A feature without a sign is treated as `+`.
    ///
    /// # Errors
    /// A feature that `features.txt` does not list, or a `features.txt` that cannot be read.
    pub fn read(root: &ReadRoot, lists: &[String]) -> Result<Self, OpenError> {
        let mut filter = Self::default();
        let words = || {
            lists
                .iter()
                .flat_map(|list| list.split(','))
                .map(str::trim)
                .filter(|word| !word.is_empty())
        };
        if words().next().is_none() {
            return Ok(filter);
        }
        let text = read_text(root, &root.join(FEATURES_FILE))?;
        let known: Vec<&str> = known_features(text.lines()).collect();
        for word in words() {
            let (list, feature) = match word.strip_prefix('-') {
                Some(feature) => (&mut filter.without, feature),
                None => (&mut filter.with, word.trim_prefix('+')),
            };
            if !known.contains(&feature) {
                let hint = hint(nearest(feature, known.iter().copied()));
                return Err(OpenError::option(
                    "--features",
                    feature,
                    format!("{FEATURES_FILE} lists no such feature{hint}"),
                ));
            }
            list.push(feature.to_owned());
        }
        Ok(filter)
    }

    /// Returns the option that excludes a test, as written on the command line, or `None` if the
    /// test runs.
    pub fn skip_reason(&self, matter: &Frontmatter) -> Option<String> {
        if let Some(feature) = self
            .without
            .iter()
            .find(|feature| matter.has_feature(feature))
        {
            return Some(format!("--features=-{feature}"));
        }
        let wanted =
            self.with.is_empty() || self.with.iter().any(|feature| matter.has_feature(feature));
        (!wanted).then(|| format!("--features=+{}", self.with.join(",+")))
    }
}

/// Returns the features of a `features.txt`: one per line, with comments.
pub fn known_features<'a>(lines: impl Iterator<Item = &'a str>) -> impl Iterator<Item = &'a str> {
    lines
        .map(|line| line.split('#').next().unwrap_or_default().trim())
        .filter(|line| !line.is_empty())
}

/// The substring that marks the name of a fixture: a file that tests import. Fixtures are in the
/// same directory as their tests.
const FIXTURE: &str = "_FIXTURE";

/// Returns the files that a test may import: the fixtures in its directory, and itself. Paths are
/// relative to the root.
pub(crate) fn importable_files(root: &ReadRoot, test: &str) -> Vec<String> {
    let Some((dir, _)) = test.rsplit_once('/') else {
        return Vec::new();
    };
    let mut found: Vec<String> = names_in(root, dir)
        .iter()
        .filter(|name| name.contains(FIXTURE))
        .map(|name| format!("{dir}/{name}"))
        .collect();
    found.push(test.to_owned());
    found.sort_unstable();
    found
}

/// Whether the test with this name is in one of these directories, or is one of these tests.
pub fn is_below(name: &str, prefixes: &[String]) -> bool {
    let mut rests = prefixes
        .iter()
        .filter_map(|prefix| name.strip_prefix(prefix));
    rests.any(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::test262::{has_harness, is_root as looks_like};

    fn tree() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("harness/assert.js", ""),
            ("test/language/a.js", ""),
            ("test/built-ins/Array/length.js", ""),
            ("test/built-ins/Array/length/a.js", ""),
            ("test/built-ins/Array/b_FIXTURE.js", ""),
            (
                "features.txt",
                "# Proposals\nTemporal\nAtomics # why\n\nclass\n",
            ),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    #[test]
    fn tests_are_named_in_many_ways() {
        let root = tree();
        let pattern = |text: &str| selector(root.path(), None, text).pattern;
        let below = TestPattern::Glob(Glob::new("built-ins/Array/*"));
        for text in [
            "test/built-ins/Array",
            "built-ins/Array/",
            "./test/built-ins/Array",
            "test262/built-ins/Array/*",
        ] {
            assert_eq!(pattern(text), below, "{text}");
        }
        let exact = TestPattern::Exact("built-ins/Array/length".into());
        let absolute = root.path().join("test/built-ins/Array/length.js");
        for text in [
            "test262/built-ins/Array/length",
            "test/built-ins/Array/length.js",
            absolute.to_str().unwrap(),
        ] {
            assert_eq!(pattern(text), exact, "{text}");
        }
        assert_eq!(
            pattern("language/a"),
            TestPattern::Exact("language/a".into())
        );
        assert_eq!(
            pattern("built-ins/Array/length"),
            TestPattern::Glob(Glob::new("built-ins/Array/length/*"))
        );
        for text in ["test262", "test", "test/", "*"] {
            assert_eq!(pattern(text), TestPattern::All, "{text}");
        }
    }

    #[test]
    fn a_checkout_is_known_by_its_directories() {
        let root = tree();
        assert!(looks_like(root.path()) && has_harness(root.path()));
        fs::remove_dir_all(root.path().join("harness")).unwrap();
        assert!(looks_like(root.path()) && !has_harness(root.path()));
        fs::create_dir_all(root.path().join("tools/testrunner")).unwrap();
        assert!(!looks_like(root.path()));
    }

    #[test]
    fn features_choose_tests() {
        let root = tree();
        let filter = |lists: &[&str]| {
            let lists: Vec<String> = lists.iter().map(|list| (*list).to_owned()).collect();
            FeatureFilter::read(&root.path().into(), &lists)
        };
        let skip_reason = |filter: &FeatureFilter, features: &[&str]| {
            let features = features
                .iter()
                .map(|feature| (*feature).to_owned())
                .collect();
            filter.skip_reason(&Frontmatter {
                features,
                ..Frontmatter::default()
            })
        };
        let both = filter(&["+Temporal, class", "-Atomics"]).unwrap();
        assert_eq!(skip_reason(&both, &["class"]), None);
        assert_eq!(
            skip_reason(&both, &["class", "Atomics"]).as_deref(),
            Some("--features=-Atomics")
        );
        assert_eq!(
            skip_reason(&both, &[]).as_deref(),
            Some("--features=+Temporal,+class")
        );
        assert_eq!(skip_reason(&filter(&[]).unwrap(), &["x"]), None);
        let error = filter(&["Atomic"]).unwrap_err();
        assert_eq!(error.exit_code(), 2);
        assert!(
            error
                .to_string()
                .ends_with("lists no such feature; did you mean 'Atomics'?"),
            "{error}"
        );
    }

    #[test]
    fn a_test_may_import_fixtures_and_itself() {
        let root = tree();
        assert_eq!(
            importable_files(&root.path().into(), "test/built-ins/Array/length.js"),
            [
                "test/built-ins/Array/b_FIXTURE.js",
                "test/built-ins/Array/length.js"
            ]
        );
    }
}
