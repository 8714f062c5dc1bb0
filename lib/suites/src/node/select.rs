//! Subsystems and regular expressions on the command line (Node 24 `tools/test.py`:
//! `ArgsToTestPaths`).

use std::collections::BTreeSet;
use std::path::is_separator;
use std::sync::Arc;

use crate::syntax::path_pattern::PathPattern;
use flotilla_messages::suggestion::nearest;
use flotilla_os::ReadRoot;

use super::checkout::testcfg;
use super::discovery::{NodeTest, find, without_extension};
use super::testcfg::NodeSuiteClass;
use super::tree::TESTCFG;
use crate::common::error::{OpenError, ReadError};
use crate::files::select::{SelectorOrigin, TestPattern, TestSelector};

/// Validates a TESTS argument. Returns a warning for an entry of `test/` that is not a suite: the
/// Makefile passes such entries (`test/*`), and `tools/test.py` ignores them.
///
/// # Errors
/// The argument is a suite name followed by an invalid regular expression.
pub fn check(
    text: &str,
    test_root: &ReadRoot,
    suites: &[String],
) -> Result<Option<String>, OpenError> {
    let path = text.trim_prefix("test/").trim_end_matches('/');
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    if suites.iter().any(|suite| suite == first) {
        return match PathPattern::new(without_extension(rest)) {
            Err(reason) if !test_root.join(path).exists() => {
                Err(OpenError::option("TESTS", text, reason.to_string()))
            }
            _ => Ok(
                (text.starts_with("test/") && is_non_test_entry(path, test_root))
                    .then(|| format!("{text} is ignored: it is not a test")),
            ),
        };
    }
    Ok(is_ignored_entry(text, test_root, suites).then(|| {
        format!("{text} is ignored: it is not a directory with a {TESTCFG} or a suite.toml")
    }))
}

/// Suggests the test or subsystem that an unmatched argument may have been meant to select.
pub fn suggestion(word: &str, test_root: &ReadRoot, suites: &[String]) -> Option<String> {
    let mut subsystems = BTreeSet::new();
    for suite in suites {
        for test in tests(test_root, suite).unwrap_or_default() {
            if test.name() == without_extension(word) {
                return Some(format!("{suite}/{}", test.name()));
            }
            let subsystem = test
                .name()
                .strip_prefix("test-")
                .and_then(|rest| rest.split_once('-'));
            subsystems.extend(subsystem.map(|(subsystem, _)| subsystem.to_owned()));
        }
    }
    nearest(word, subsystems.iter().map(String::as_str)).map(String::from)
}

/// Whether `text` refers to a file or directory in `test/` that is neither a suite nor a subsystem.
fn is_ignored_entry(text: &str, test_root: &ReadRoot, suites: &[String]) -> bool {
    let name = text.trim_prefix("test/").trim_end_matches('/');
    let is_name = !name.is_empty() && !name.contains(is_separator) && !name.starts_with('.');
    is_name
        && !suites.iter().any(|suite| suite == name)
        && test_root.join(name).exists()
        && matching(text, test_root, suites, &|_| false).is_none()
}

/// Whether a path in `test/` refers to a direct child of a suite that cannot be a test. Expanding
/// `test/parallel/*` produces such paths.
fn is_non_test_entry(path: &str, test_root: &ReadRoot) -> bool {
    let Some((_, name)) = path.split_once('/').filter(|(_, name)| !name.contains('/')) else {
        return false;
    };
    let is_of_test = [".js", ".mjs", ".out", ".in"]
        .iter()
        .any(|extension| name.ends_with(extension));
    name == "__pycache__" || !is_of_test && test_root.join(path).is_file()
}

/// Lists a suite. For a rejected suite, returns its likely tests, so that the run can report what
/// is missing.
fn tests(test_root: &ReadRoot, suite: &str) -> Result<Vec<NodeTest>, ReadError> {
    let dir = test_root.at(suite);
    find(
        &dir,
        testcfg(&dir).map_or(NodeSuiteClass::Parallel, |config| config.class),
    )
}

/// Returns the selectors for a subsystem such as `fs`, or for a path with patterns.
///
/// Returns `None` for any other argument, or if no test matches. The generic selection rules and
/// their suggestions then apply. `is_listed_upstream` reports whether only the upstream runner can
/// list a suite.
pub fn selectors(
    text: &str,
    test_root: &ReadRoot,
    suites: &[String],
    is_listed_upstream: &dyn Fn(&str) -> bool,
) -> Option<Vec<TestSelector>> {
    if text
        .strip_prefix("test/")
        .is_some_and(|path| is_non_test_entry(path, test_root))
        || is_ignored_entry(text, test_root, suites)
    {
        return Some(Vec::new());
    }
    if is_glob_of_files(text) {
        return None;
    }
    matching(text, test_root, suites, is_listed_upstream)
}

/// Whether `text` is a glob of paths rather than `SUITE/PATTERN`. Node's runner would select other
/// files: it reads `**` as `*`, ignores extensions, and takes a first component for a suite.
fn is_glob_of_files(text: &str) -> bool {
    let is_in_tests = text.starts_with("test/");
    if is_in_tests && text.contains("**/") {
        return true;
    }
    let is_glob = text.contains('*') && !text.contains(['|', '(', '+']);
    let lacks_suite = !text.contains('/') || text.starts_with("**/");
    is_glob && without_extension(text) != text && (is_in_tests || lacks_suite)
}

fn matching(
    text: &str,
    test_root: &ReadRoot,
    suites: &[String],
    is_listed_upstream: &dyn Fn(&str) -> bool,
) -> Option<Vec<TestSelector>> {
    let is_subsystem = text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
        && !suites.iter().any(|suite| suite == text);
    let whole = text.trim_prefix("test/");
    // A test's name may itself end in an extension: Node 18 has a file `...-encrypted.js.js`.
    let path = if test_root.join(format!("{whole}.js")).is_file() {
        whole
    } else {
        without_extension(whole)
    };
    let pattern = match is_subsystem {
        true => format!("*/test*-{text}-*"),
        false
            if path.contains(['*', '?', '+', '|', '(', '[', '{', '\\', '.'])
                && !text.starts_with('/') =>
        {
            path.into()
        }
        false => return None,
    };
    let pattern = Arc::new(PathPattern::new(&pattern).ok()?);
    let mut selectors = Vec::new();
    for suite in suites.iter().filter(|suite| pattern.matches_suite(suite)) {
        let selector = |pattern| TestSelector {
            text: text.into(),
            suite: suite.clone(),
            pattern,
            origin: SelectorOrigin::Pattern,
        };
        if pattern.matches_whole_suites() {
            selectors.push(selector(TestPattern::All));
            continue;
        }
        if is_listed_upstream(suite) {
            selectors.push(selector(TestPattern::Components(Arc::clone(&pattern))));
            // Test names generated by a program may contain any character, as in
            // `a.any.html?variant`, so also try the argument as a literal name.
            let name = whole
                .strip_prefix(suite.as_str())
                .and_then(|rest| rest.strip_prefix('/'));
            if let Some(name) = name.filter(|name| name.contains('/')) {
                selectors.push(selector(TestPattern::Exact(name.into())));
            }
            continue;
        }
        match tests(test_root, suite) {
            Ok(tests) => {
                let matching = tests
                    .iter()
                    .filter(|test| !test.is_module_sibling && pattern.matches_name(test.name()));
                selectors
                    .extend(matching.map(|test| selector(TestPattern::Exact(test.name().into()))));
            }
            // The error is reported when the suite is opened.
            Err(_) => selectors.push(selector(TestPattern::All)),
        }
    }
    (!selectors.is_empty()).then_some(selectors)
}
