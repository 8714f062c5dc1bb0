//! The failed tests of a run, as its end lists them: one by one, or by their causes if there are many.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flotilla_messages::name::typed;
use flotilla_messages::{Outcome, Place, TestName, TestReport};
use flotilla_suites::TEST262;
use unicode_width::UnicodeWidthStr;

use crate::results::failure;
use crate::text::format::{counted, shortened};
use crate::text::stream::{Console, Style};

/// The most failures that all get a block.
pub const MAX_BLOCKS: usize = 10;

/// The most files that are all named below their causes.
const MAX_LISTED: usize = 20;
/// The most causes that are named if there are more files.
const MAX_CAUSES: usize = 8;
/// The number of files that are named of each of these causes.
const MAX_EXAMPLES: usize = 2;
/// The most columns of a cause.
const MAX_CAUSE_COLUMNS: usize = 150;

/// The tests whose outcome was not expected, with the reason of each.
#[derive(Debug, Default)]
pub struct FailedTests(BTreeMap<TestName, FailedTest>);

#[derive(Debug)]
struct FailedTest {
    verdict: &'static str,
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
                verdict: report.verdict().as_str(),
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

    /// Returns the names of the tests by their file, verdict and reason: those that would share a block.
    fn alike(&self) -> BTreeMap<(String, &'static str, &str), Vec<TestName>> {
        let mut groups: BTreeMap<_, Vec<TestName>> = BTreeMap::new();
        for (name, test) in &self.0 {
            let key = (name.path(), test.verdict, test.summary.as_str());
            groups.entry(key).or_default().push(name.clone());
        }
        groups
    }

    /// Whether there are too many failures to show each.
    pub fn are_many(&self) -> bool {
        self.alike().len() > MAX_BLOCKS
    }

    /// Returns the heading of each block.
    pub fn headings(&self, console: &Console) -> Vec<String> {
        let groups = self.alike().into_iter();
        groups
            .map(|((_, verdict, _), names)| heading(verdict, &names, console))
            .collect()
    }

    /// Returns the causes, the largest first, each with its count and some of its files.
    pub fn causes(&self, console: &Console) -> Vec<String> {
        let mut causes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for (name, test) in &self.0 {
            causes.entry(&test.cause).or_default().push(name.path());
        }
        let mut causes = Vec::from_iter(causes);
        causes.sort_by_key(|(_, paths)| Reverse(paths.len()));
        let mut files = Vec::from_iter(self.0.keys().map(TestName::path));
        files.dedup();
        let title = format!(
            "{} in {}, with {}:",
            counted(self.count(), "failure"),
            counted(files.len(), "file"),
            counted(causes.len(), "cause")
        );
        let (max_causes, max_examples) = match files.len() {
            ..=MAX_LISTED => (MAX_LISTED, MAX_LISTED),
            _ => (MAX_CAUSES, MAX_EXAMPLES),
        };
        let others = causes.split_off(causes.len().min(max_causes));

        // The counts are a column, and everything else begins behind it.
        let width = self.count().to_string().len() + 2;
        let indent = " ".repeat(width + 2);
        let mut lines = vec![console.styled(Style::Strong, &title)];
        for (cause, mut paths) in causes {
            let cause = shortened(
                cause.strip_prefix("FAIL: ").unwrap_or(cause),
                MAX_CAUSE_COLUMNS,
            );
            let cause = console.wrapped(&indent, &cause);
            let cause = console.styled(Style::Bad, cause.trim_start());
            lines.push(format!("{:width$}  {cause}", paths.len()));
            paths.dedup();
            if paths.len() > max_examples {
                // Any files will do, and short names fit a line.
                paths.sort_by_key(String::len);
            }
            for path in paths.iter().take(max_examples) {
                lines.push(format!("{indent}  {}", typed(path)));
            }
        }
        if let more @ 1.. = others.iter().map(|(_, paths)| paths.len()).sum::<usize>() {
            lines.push(format!(
                "{more:width$}  with {}",
                counted(others.len(), "other cause")
            ));
        }
        lines
    }
}

/// Formats the verdict and the name of tests of one file: `FAIL  test262/a [sloppy, strict]`. A single test has the name
/// that selects it.
pub fn heading(verdict: &str, names: &[TestName], console: &Console) -> String {
    let (name, labels) = match names {
        [] => return String::new(),
        [only] => (only.to_string(), String::new()),
        [first, ..] => {
            let labels = Vec::from_iter(names.iter().map(label)).join(", ");
            (typed(&first.path()).into_owned(), format!(" [{labels}]"))
        }
    };
    // The name stays beside its verdict, however long it is.
    let width = 2 + verdict.width() + name.width() + labels.width();
    let fits = console.columns().is_none_or(|columns| width <= columns);
    let gap = if fits || labels.is_empty() { "" } else { "\n " };
    let verdict = console.styled(Style::Verdict, verdict);
    let name = console.styled(Style::Strong, &name);
    format!("{verdict}  {name}{gap}{labels}")
}

/// Returns the words that tell a test from the others of its file.
fn label(name: &TestName) -> String {
    match (name.variant.as_str(), &name.detail) {
        ("default", Some(detail)) => detail.clone(),
        ("default", None) if name.suite == TEST262 => "sloppy".into(),
        _ => name.variant_and_detail(),
    }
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

    fn causes(tests: impl IntoIterator<Item = (String, String)>) -> String {
        let console = Console::over(std::io::sink(), false).with_columns(|| Some(40));
        failed(tests).causes(&console).join("\n")
    }

    #[test]
    fn the_largest_causes_come_first_with_two_files_each() {
        let area = |area: u32, count: u32, why: &'static str| {
            (0..count).map(move |n| {
                (
                    format!("area{area}/{n:04}"),
                    why.replace('#', &n.to_string()),
                )
            })
        };
        let tests = area(1, 900, r##"line # of stdout is "a\"#", expected "b""##)
            .chain(area(
                2,
                2000,
                "test/#.js:#: uncaught ReferenceError: Temporal is not defined",
            ))
            .chain(area(3, 1, "ended by signal 11"));
        insta::assert_snapshot!(causes(tests));
    }

    #[test]
    fn rare_causes_are_counted_unless_all_files_can_be_named() {
        let tests = |count| (0..count).map(|n| (format!("{n}"), format!("f{n} is no function")));
        assert!(causes(tests(60)).ends_with("\n  52  with 52 other causes"));
        assert_eq!(
            causes(tests(MAX_LISTED)).lines().count(),
            1 + 2 * MAX_LISTED
        );
        assert!(!failed(tests(MAX_BLOCKS)).are_many() && failed(tests(MAX_BLOCKS + 1)).are_many());
    }
}
