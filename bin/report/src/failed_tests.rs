//! The failed tests of a run, as its end lists them: one by one, or in groups if there are many.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use flotilla_messages::{Outcome, Place, TestName, TestReport};

use crate::failure;
use crate::format::{clause, counted};

/// The maximum number of failures that are listed one by one.
const MAX_LISTED: usize = 20;
/// The maximum number of groups.
const MAX_GROUPS: usize = 10;
/// The number of tests that are named of each group.
const MAX_NAMED: usize = 3;

/// The tests whose outcome was not expected, with the reason of each.
#[derive(Debug, Default)]
pub struct FailedTests(BTreeMap<TestName, FailedTest>);

#[derive(Debug)]
struct FailedTest {
    /// The outcome and the reason, on one line.
    summary: String,
    /// What the failure has in common with the others of its group.
    cause: String,
    /// The seed in the test's command, if it has one.
    seed: Option<i64>,
}

impl FailedTests {
    /// Adds a test, unless its outcome was expected.
    pub fn note(&mut self, report: &TestReport) {
        if report.as_expected {
            return;
        }
        let all = if report.earlier.is_empty() {
            String::new()
        } else {
            format!(
                " ({})",
                joined(report.attempts().map(|one| (&one.outcome, &one.place)))
            )
        };
        self.0.insert(
            report.name.clone(),
            FailedTest {
                summary: format!("{}{all}", failure::summary(report)),
                cause: failure::cause(report),
                seed: report.case.as_ref().and_then(|case| case.random_seed),
            },
        );
    }

    /// Returns the number of tests.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the seed of the run, if a failed test has used it.
    pub fn seed(&self) -> Option<i64> {
        self.0.values().find_map(|test| test.seed)
    }

    /// Returns the tests, sorted by name, each with the reason.
    pub fn iter(&self) -> impl Iterator<Item = (&TestName, &str)> {
        self.0
            .iter()
            .map(|(name, test)| (name, test.summary.as_str()))
    }

    /// Returns whether [`Self::lines`] leaves tests out.
    pub fn is_grouped(&self) -> bool {
        self.count() > MAX_LISTED
    }

    /// Returns a line for each test, or for each group of tests that failed for the same reason.
    pub fn lines(&self) -> Vec<String> {
        if !self.is_grouped() {
            return self
                .iter()
                .map(|(name, why)| format!("  {name}: {why}"))
                .collect();
        }
        let mut groups: BTreeMap<&str, Vec<(&TestName, &str)>> = BTreeMap::new();
        for (name, test) in &self.0 {
            groups
                .entry(&test.cause)
                .or_default()
                .push((name, &test.summary));
        }
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_key(|(_, tests)| Reverse(tests.len()));
        let (listed, others) = groups.split_at(groups.len().min(MAX_GROUPS));
        let mut lines: Vec<String> = listed
            .iter()
            .flat_map(|(cause, tests)| group_lines(cause, tests))
            .collect();
        if let more @ 1.. = others.iter().map(|(_, tests)| tests.len()).sum::<usize>() {
            lines.push(format!(
                "  ... and {more} more, for {}",
                counted(others.len(), "other reason")
            ));
        }
        lines
    }
}

/// Returns the lines of the tests with one cause, given their names and summaries.
fn group_lines(cause: &str, tests: &[(&TestName, &str)]) -> Vec<String> {
    if let [(name, summary)] = tests {
        return vec![format!("  {name}: {summary}")];
    }
    let directory = common_directory(tests.iter().map(|(name, _)| name.path()));
    let mut lines = vec![format!(
        "  {} tests{}: {cause}",
        tests.len(),
        clause(" in ", directory, "")
    )];
    lines.extend(
        tests
            .iter()
            .take(MAX_NAMED)
            .map(|(name, _)| format!("    {name}")),
    );
    if let more @ 1.. = tests.len().saturating_sub(MAX_NAMED) {
        lines.push(format!("    ... and {more} more"));
    }
    lines
}

/// Returns the deepest directory that has all these paths, if there is one.
fn common_directory(mut paths: impl Iterator<Item = String>) -> Option<String> {
    let first = paths.next()?;
    let (mut directory, _) = first.rsplit_once('/')?;
    for path in paths {
        while !Path::new(&path).starts_with(directory) {
            directory = directory.rsplit_once('/')?.0;
        }
    }
    Some(directory.to_owned())
}

/// Formats the outcomes of attempts: `FAIL on 10.0.0.7, then PASS`.
pub fn joined<'a>(attempts: impl Iterator<Item = (&'a Outcome, &'a Place)>) -> String {
    let words = attempts.map(|(outcome, place)| match place.peer() {
        Some(peer) => format!("{outcome} on {peer}"),
        None => outcome.to_string(),
    });
    words.collect::<Vec<_>>().join(", then ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(tests: impl IntoIterator<Item = (String, String)>) -> FailedTests {
        let mut failed = FailedTests::default();
        for (name, why) in tests {
            failed.note(&TestReport {
                outcome: Outcome::Fail,
                as_expected: false,
                why: Some(why),
                ..TestReport::for_tests(&name)
            });
        }
        failed
    }

    #[test]
    fn a_few_failures_are_listed_one_by_one() {
        let tests = failed((0..MAX_LISTED).map(|n| (format!("{n:02}"), "no".into())));
        let lines = tests.lines();
        assert_eq!(
            (lines.len(), lines[1].as_str()),
            (MAX_LISTED, "  s/01 (default): FAIL: no")
        );
    }

    #[test]
    fn many_failures_are_grouped_by_their_cause() {
        let area = |area: u32, count: u32, why: &'static str| {
            (0..count).map(move |n| {
                (
                    format!("area{area}/{n:04}"),
                    why.replace('#', &n.to_string()),
                )
            })
        };
        let tests = area(1, 2000, "ended with exit code 1")
            .chain(area(
                2,
                900,
                r##"line # of stdout is "a\"#", expected "b""##,
            ))
            .chain(area(3, 1, "ended by signal 11"));
        let lines = failed(tests).lines();
        let expected = [
            "  2000 tests in s/area1: FAIL: ended with exit code 1",
            "    s/area1/0000 (default)",
            "    s/area1/0001 (default)",
            "    s/area1/0002 (default)",
            "    ... and 1997 more",
            r#"  900 tests in s/area2: FAIL: line N of stdout is "...", expected "...""#,
        ];
        assert_eq!(lines[..6], expected);
        assert_eq!(
            lines[10],
            "  s/area3/0000 (default): FAIL: ended by signal 11"
        );
        assert_eq!(lines.len(), 11);
    }

    #[test]
    fn a_group_has_the_directory_that_its_tests_share_and_rare_causes_are_counted() {
        let one_cause = |n| {
            (
                format!("a/b/d{}/{n}", n % 50),
                format!("test/{n}.js:{n}: ReferenceError: Temporal is not defined"),
            )
        };
        assert_eq!(
            failed((0..600).map(one_cause)).lines()[0],
            "  600 tests in s/a/b: FAIL: ReferenceError: Temporal is not defined"
        );
        let lines =
            failed((0..60).map(|n| (n.to_string(), format!("f{n} is no function")))).lines();
        assert_eq!(
            lines[MAX_GROUPS..],
            ["  ... and 50 more, for 50 other reasons"]
        );
    }
}
