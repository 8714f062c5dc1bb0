//! The list of failed tests at the end of a run: individually, or grouped by cause if there are
//! many.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::{Outcome, Place, TestName, TestReport};
use flotilla_suites::TEST262;
use unicode_width::UnicodeWidthStr;

use crate::results::failure;
use crate::text::format::{clause, counted, shortened};
use crate::text::printable::on_one_line;
use crate::text::stream::{Console, Style};

/// With up to this many failures, each one is shown as a block.
pub const MAX_BLOCKS: usize = 10;

/// With up to this many files, each one is listed under its cause.
const MAX_LISTED: usize = 20;
/// The maximum number of causes listed if there are more files.
const MAX_CAUSES: usize = 8;
/// The number of example files listed for each of these causes.
const MAX_EXAMPLES: usize = 2;
/// The maximum width of a cause.
const MAX_CAUSE_COLUMNS: usize = 150;
/// The maximum width of a test's message in a log.
const MAX_MESSAGE_COLUMNS: usize = 300;

/// The tests with an unexpected outcome, and why each one failed.
#[derive(Debug, Default)]
pub struct FailedTests(BTreeMap<TestName, FailedTest>);

#[derive(Debug)]
struct FailedTest {
    verdict: &'static str,
    /// The outcome and the reason, on one line.
    summary: String,
    /// The first line of the message.
    message: String,
    /// The cause that the failure is grouped by, if any.
    cause: Option<String>,
    /// The seed in the test's command, if it has one.
    seed: Option<i64>,
}

impl FailedTests {
    /// Adds a test, unless its outcome was expected.
    pub fn note(&mut self, report: &TestReport) {
        if !report.as_expected {
            self.add(report);
        }
    }

    /// Adds a test regardless of its expectation.
    pub fn add(&mut self, report: &TestReport) {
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
                message: failure::message(report),
                cause: failure::shared_cause(report),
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

    /// Groups the tests that would share a block: those with the same file, verdict and reason.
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

    /// Returns the number of distinct files among the failed tests.
    pub fn count_files(&self) -> usize {
        BTreeSet::from_iter(self.0.keys().map(TestName::path)).len()
    }

    /// Returns the heading of each block, with its message below.
    pub fn headings(&self, console: &Console) -> Vec<String> {
        let mut lines = Vec::new();
        for ((_, verdict, _), names) in self.alike() {
            let message = message_line("  ", &self.0[&names[0]].message, console);
            lines.push(heading(verdict, &names, console) + &clause("\n", message, ""));
        }
        lines
    }

    /// Groups the tests by cause, largest group first. Tests without a cause come last.
    fn groups(&self) -> Vec<Group<'_>> {
        let mut groups: BTreeMap<Option<&str>, Group<'_>> = BTreeMap::new();
        for (name, test) in &self.0 {
            let cause = test.cause.as_deref();
            let group = groups.entry(cause).or_default();
            group.cause = cause;
            group.count += 1;
            group.files.entry(name.path()).or_insert(&test.message);
        }
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by_key(|group| (group.cause.is_none(), Reverse(group.count)));
        groups
    }

    /// Returns the files for each cause that [`Self::causes`] may list, in the same order.
    pub fn files_by_cause(&self) -> Vec<Vec<String>> {
        let groups = self.groups().into_iter().take(MAX_LISTED);
        let causes = groups.filter(|group| group.cause.is_some());
        causes
            .map(|group| Vec::from_iter(group.files.into_keys()))
            .collect()
    }

    /// Formats the causes, most common first, each with its count and example files. `noun` is used
    /// in the title.
    pub fn causes(&self, noun: &str, console: &Console) -> Vec<String> {
        let mut groups = self.groups();
        let unrelated = groups.pop_if(|group| group.cause.is_none());
        let files = self.count_files();
        let causes =
            (!groups.is_empty() && unrelated.is_none()).then(|| counted(groups.len(), "cause"));
        let title = format!(
            "{} in {}{}:",
            counted(self.count(), noun),
            counted(files, "file"),
            clause(", with ", causes, "")
        );
        let (max_causes, max_examples) = match files {
            ..=MAX_LISTED => (MAX_LISTED, MAX_LISTED),
            _ => (MAX_CAUSES, MAX_EXAMPLES),
        };
        let others = groups.split_off(groups.len().min(max_causes));

        // The counts form a column, and everything else is indented past it.
        let width = self.count().to_string().len() + 2;
        let mut lines = vec![console.styled(Style::Strong, &title)];
        for group in groups {
            lines.extend(group.lines(width, max_examples, console));
        }
        if let more @ 1.. = others.iter().map(|group| group.count).sum::<usize>() {
            lines.push(format!(
                "{more:width$}  with {}",
                counted(others.len(), "other cause")
            ));
        }
        if let Some(group) = unrelated {
            lines.extend(group.lines(width, max_examples.max(MAX_CAUSES), console));
        }
        lines
    }
}

/// The failures that share a cause, or the failures that have no known cause.
#[derive(Default)]
struct Group<'a> {
    cause: Option<&'a str>,
    /// The number of tests.
    count: usize,
    /// The message of each file, by its name.
    files: BTreeMap<String, &'a str>,
}

impl Group<'_> {
    /// Returns the count in a column of this width, the cause, and some of the files.
    fn lines(&self, width: usize, max_examples: usize, console: &Console) -> Vec<String> {
        let indent = " ".repeat(width + 2);
        let title = match self.cause {
            Some(cause) => {
                let plain = cause
                    .strip_prefix("FAIL: ")
                    .or(cause.strip_prefix("XFAIL: "));
                let cause = shortened(plain.unwrap_or(cause), MAX_CAUSE_COLUMNS);
                console.styled(Style::Bad, console.wrapped(&indent, &cause).trim_start())
            }
            None => "with a wrong value and no known common cause".into(),
        };
        let mut lines = vec![format!("{:width$}  {title}", self.count)];
        let mut files = Vec::from_iter(&self.files);
        if files.len() > max_examples {
            // Any examples will do, so prefer short names that fit on a line.
            files.sort_by_key(|(path, _)| path.len());
        }
        for (path, message) in files.into_iter().take(max_examples) {
            lines.push(format!("{indent}  {}", quote_if_ambiguous(path)));
            if !self.cause.is_some_and(|cause| cause.ends_with(message)) {
                lines.extend(message_line(&format!("{indent}    "), message, console));
            }
        }
        lines
    }
}

/// Formats the message of a listed test, on one row.
fn message_line(indent: &str, message: &str, console: &Console) -> Option<String> {
    let line = format!("{indent}{}", on_one_line(message));
    // The values that were compared are usually at the end.
    let line = shortened(&line, console.columns().unwrap_or(MAX_MESSAGE_COLUMNS));
    (!message.is_empty()).then(|| console.styled(Style::Faint, &line))
}

/// Formats the verdict and name for tests of one file: `FAIL  test262/a [sloppy, strict]`. A single
/// test is shown with the name that selects it.
pub fn heading(verdict: &str, names: &[TestName], console: &Console) -> String {
    let (name, labels) = match names {
        [] => return String::new(),
        [only] => (only.to_string(), String::new()),
        [first, ..] => {
            let labels = Vec::from_iter(names.iter().map(label));
            let has_commas = labels.iter().any(|label| label.contains(','));
            let labels = labels.join(if has_commas { "; " } else { ", " });
            (
                quote_if_ambiguous(&first.path()).into_owned(),
                format!(" [{labels}]"),
            )
        }
    };
    // Keep the name next to its verdict, however long it is. Only the labels may wrap.
    let width = 2 + verdict.width() + name.width() + labels.width();
    let fits = console.columns().is_none_or(|columns| width <= columns);
    let gap = if fits || labels.is_empty() { "" } else { "\n " };
    let verdict = console.styled(Style::Verdict, verdict);
    let name = console.styled(Style::Strong, &name);
    format!("{verdict}  {name}{gap}{labels}")
}

/// Returns the label that distinguishes a test from the others in its file.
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
        failed(tests).causes("failure", &console).join("\n")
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
            .chain(area(3, 1, "killed by signal 11"));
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
