//! Subsystems and regular expressions on the command line (Node 24 `tools/test.py`: `ArgsToTestPaths`).

use std::path::Path;

use super::checkout::testcfg;
use super::path_pattern::PathPattern;
use super::test_files::{find, without_extension};
use super::testcfg::SuiteClass;
use crate::files::select::{Origin, Pattern, Selector};

/// Returns the selectors for a subsystem such as `fs`, or for a path with patterns. `None` for any other text, and if no
/// test matches: the rules of all trees then apply, with their suggestions.
pub fn selectors(text: &str, test_root: &Path, suites: &[String]) -> Option<Vec<Selector>> {
    let is_subsystem =
        text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') && !suites.iter().any(|it| it == text);
    let path = without_extension(text.strip_prefix("test/").unwrap_or(text));
    let pattern = match is_subsystem {
        true => format!("*/test*-{text}-*"),
        false if path.contains(['*', '?', '+', '|', '(', '[', '{', '\\', '.']) && !text.starts_with('/') => {
            path.into()
        }
        false => return None,
    };
    let pattern = PathPattern::new(&pattern).ok()?;
    let mut selectors = Vec::new();
    for suite in suites.iter().filter(|suite| pattern.matches_suite(suite)) {
        let selector =
            |pattern| Selector { text: text.into(), suite: suite.clone(), pattern, origin: Origin::Pattern };
        if pattern.takes_whole_suites() {
            selectors.push(selector(Pattern::All));
            continue;
        }
        let dir = test_root.join(suite);
        // A suite that is refused is selected by its likely tests, so that the run says what it lacks.
        match find(&dir, testcfg(&dir).map_or(SuiteClass::Parallel, |config| config.class)) {
            Ok(tests) => {
                let matching = tests.iter().filter(|test| !test.is_twin && pattern.matches_name(test.name()));
                selectors.extend(matching.map(|test| selector(Pattern::Exact(test.name().into()))));
            }
            // Opening it reports the error.
            Err(_) => selectors.push(selector(Pattern::All)),
        }
    }
    (!selectors.is_empty()).then_some(selectors)
}
