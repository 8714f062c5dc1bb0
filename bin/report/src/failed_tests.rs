//! The failed tests of a run, as its end lists them: one by one, or in groups if there are many.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flotilla_messages::{Outcome, Place, TestName, TestReport};

use crate::failure;

/// The maximum number of failures that are listed one by one.
const MAX_LISTED: usize = 20;
/// The maximum number of groups.
const MAX_GROUPS: usize = 10;
/// The number of tests that are named of each group.
const MAX_NAMED: usize = 3;
/// The maximum number of directories in the name of a group, with the suite.
const MAX_DEPTH: usize = 4;

/// The tests whose outcome was not expected, with the reason of each.
#[derive(Debug, Default)]
pub struct FailedTests(BTreeMap<TestName, String>);

/// A group: the kind of failure, and the directory of the tests.
type Group<'a> = (String, String, Vec<(&'a TestName, &'a str)>);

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
            format!("{}{all}", failure::summary(report)),
        );
    }

    /// Returns the number of tests.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the tests, sorted by name, each with the reason.
    pub fn iter(&self) -> impl Iterator<Item = (&TestName, &str)> {
        self.0.iter().map(|(name, why)| (name, why.as_str()))
    }

    /// Returns whether [`Self::lines`] leaves tests out.
    pub fn is_grouped(&self) -> bool {
        self.count() > MAX_LISTED
    }

    /// Returns a line for each test, or for each group of tests that failed for the same reason in the same directory.
    pub fn lines(&self) -> Vec<String> {
        if !self.is_grouped() {
            return self
                .iter()
                .map(|(name, why)| format!("  {name}: {why}"))
                .collect();
        }
        // Directories are cut shorter until the groups are few enough to be listed.
        let all = (1..=MAX_DEPTH).rev().map(|depth| self.groups(depth));
        let mut groups = all.reduce(|finer, coarser| {
            if finer.len() > MAX_GROUPS {
                coarser
            } else {
                finer
            }
        });
        let groups = groups.get_or_insert_default();
        groups.sort_by_key(|(.., tests)| Reverse(tests.len()));
        let mut lines: Vec<String> = groups
            .iter()
            .take(MAX_GROUPS)
            .flat_map(group_lines)
            .collect();
        let others: Vec<usize> = groups
            .iter()
            .skip(MAX_GROUPS)
            .map(|(.., tests)| tests.len())
            .collect();
        if !others.is_empty() {
            let tests: usize = others.iter().sum();
            lines.push(format!(
                "  ... and {tests} more, for other reasons or in other directories"
            ));
        }
        lines
    }

    /// Groups the tests by the kind of their failure, and by their directory with at most `depth` parts.
    fn groups(&self, depth: usize) -> Vec<Group<'_>> {
        let mut groups: BTreeMap<(String, String), Vec<(&TestName, &str)>> = BTreeMap::new();
        for (name, why) in self.iter() {
            let path = name.path();
            let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
            let directory = directory
                .split('/')
                .take(depth)
                .collect::<Vec<_>>()
                .join("/");
            groups
                .entry((kind(why), directory))
                .or_default()
                .push((name, why));
        }
        groups
            .into_iter()
            .map(|((kind, directory), tests)| (kind, directory, tests))
            .collect()
    }
}

fn group_lines((kind, directory, tests): &Group<'_>) -> Vec<String> {
    if let [(name, why)] = tests[..] {
        return vec![format!("  {name}: {why}")];
    }
    let mut lines = vec![format!("  {} tests in {directory}: {kind}", tests.len())];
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

/// Returns the part of a reason that tests have in common: without quoted texts, numbers of lines, and the message of an
/// error.
fn kind(why: &str) -> String {
    let mut kind = String::new();
    let mut rest = why;
    while let Some((before, quoted)) = rest.split_once('"') {
        let mut escaped = false;
        let end = quoted.find(|char| {
            let ends = char == '"' && !escaped;
            escaped = char == '\\' && !escaped;
            ends
        });
        kind.push_str(before);
        kind.push_str("\"...\"");
        rest = end.map_or("", |end| &quoted[end + 1..]);
    }
    kind.push_str(rest);
    let end = kind
        .match_indices(": ")
        .nth(1)
        .map_or(kind.len(), |(at, _)| at);
    kind.truncate(end);
    let words = kind.split(' ').scan("", |before, word| {
        let is_number = *before == "line" && word.starts_with(|char: char| char.is_ascii_digit());
        *before = word;
        Some(if is_number { "N" } else { word })
    });
    words.collect::<Vec<_>>().join(" ")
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
        let name = |path: String| {
            let (suite, name) = path.split_once('/').unwrap();
            TestName {
                suite: suite.into(),
                name: name.into(),
                variant: "default".into(),
                detail: None,
            }
        };
        FailedTests(
            tests
                .into_iter()
                .map(|(path, why)| (name(path), why))
                .collect(),
        )
    }

    #[test]
    fn a_few_failures_are_listed_one_by_one() {
        let tests = failed((0..MAX_LISTED).map(|n| (format!("s/{n:02}"), "FAIL".into())));
        let lines = tests.lines();
        assert_eq!(
            (lines.len(), lines[1].as_str()),
            (MAX_LISTED, "  s/01 (default): FAIL")
        );
    }

    #[test]
    fn many_failures_are_grouped_by_reason_and_directory() {
        let area = |area: u32, count: u32, why: &'static str| {
            (0..count).map(move |n| {
                (
                    format!("s/area{area}/{n:04}"),
                    why.replace('#', &n.to_string()),
                )
            })
        };
        let tests = area(1, 2000, "FAIL: ended with exit code 1")
            .chain(area(
                2,
                900,
                r##"FAIL: line # of stdout is "a\"#", expected "b""##,
            ))
            .chain(area(3, 1, "CRASH: ended by signal 11"));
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
            "  s/area3/0000 (default): CRASH: ended by signal 11"
        );
        assert_eq!(lines.len(), 11);
    }

    #[test]
    fn directories_are_as_deep_as_the_groups_allow() {
        let deep = |directories: usize| {
            let why = |n| {
                format!("FAIL: uncaught TypeError: {n} is no function (ended with exit code 1)")
            };
            let lines =
                failed((0..600).map(|n| (format!("s/a/b/d{}/{n}", n % directories), why(n))))
                    .lines();
            (lines[0].clone(), lines.len())
        };
        assert_eq!(
            deep(2),
            (
                "  300 tests in s/a/b/d0: FAIL: uncaught TypeError".into(),
                10
            )
        );
        assert_eq!(
            deep(50),
            ("  600 tests in s/a/b: FAIL: uncaught TypeError".into(), 5)
        );
        let reasons =
            failed((0..60).map(|n| (format!("s/{n}"), format!("FAIL: reason {n}")))).lines();
        assert_eq!(reasons.len(), MAX_GROUPS + 1);
        assert_eq!(
            reasons[MAX_GROUPS],
            "  ... and 50 more, for other reasons or in other directories"
        );
    }
}
