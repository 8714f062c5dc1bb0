//! The list of failed tests at the end of a run: individually, or grouped by cause if there are
//! many.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::subtests::{WPT, split_variant};
use flotilla_messages::wording::counted;
use flotilla_messages::{CaseId, ExecutionPlace, Outcome, ProcessExit, TestName, TestReport};
use unicode_width::UnicodeWidthStr;

use crate::results::failure;
use crate::text::format::{clause, shortened};
use crate::text::printable::on_one_line;
use crate::text::stream::{Console, TextStyle};

/// With up to this many failures, each one is shown as a block.
pub const MAX_BLOCKS: usize = 10;

/// With up to this many files, each one is listed under its cause.
const MAX_LISTED: usize = 20;
/// The maximum number of causes if there are more files. With one example each, they fit on 24 rows
/// above the summary.
const MAX_CAUSES: usize = 6;
/// The maximum width of a cause.
const MAX_CAUSE_COLUMNS: usize = 150;
/// The maximum width of a test's message in a log.
const MAX_MESSAGE_COLUMNS: usize = 300;

/// What a list of causes is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ranking {
    Failures,
    /// These causes are numbered, because commands refer to them.
    KnownFailures,
}

/// The tests that failed, and why. Unexpected passes are not among them.
#[derive(Debug, Default)]
pub struct FailedTests(BTreeMap<TestName, FailedTest>);

#[derive(Debug)]
struct FailedTest {
    id: CaseId,
    /// How the process ended, if it crashed.
    crash: Option<ProcessExit>,
    /// See [`failure::lacks_stack`].
    lacks_stack: bool,
    verdict: &'static str,
    /// The outcome and the reason, on one line.
    summary: String,
    /// The first line of the message.
    message: String,
    /// The cause that the failure is grouped by, if any.
    cause: Option<String>,
}

impl FailedTests {
    /// Adds a test, if it failed unexpectedly.
    pub fn note(&mut self, report: &TestReport) {
        if !report.as_expected && !report.is_fixed() {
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
        let exit = report.output.as_ref().map(|output| output.exit);
        self.0.insert(
            report.name.clone(),
            FailedTest {
                id: report.test,
                crash: if report.outcome == Outcome::Crash {
                    exit
                } else {
                    None
                },
                lacks_stack: failure::lacks_stack(report),
                verdict: report.verdict().as_str(),
                summary: format!("{}{all}", failure::summary(report)),
                message: failure::message(report),
                cause: failure::shared_cause(report),
            },
        );
    }

    /// Removes these tests.
    pub fn remove(&mut self, tests: &[CaseId]) {
        let tests = BTreeSet::from_iter(tests);
        self.0.retain(|_, test| !tests.contains(&test.id));
    }

    /// Returns the number of tests.
    pub fn count(&self) -> usize {
        self.0.len()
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
    pub fn groups(&self) -> Vec<Group<'_>> {
        let explained = self.0.values().filter(|test| !test.lacks_stack);
        let crashes_with_stacks = Vec::from_iter(explained.filter_map(|test| test.crash));
        let mut groups: BTreeMap<Cause<'_>, Group<'_>> = BTreeMap::new();
        for (name, test) in &self.0 {
            let cause = match (&test.cause, test.crash) {
                // Only the first few crashes get a stack, so the others would rank above them.
                (_, Some(exit)) if test.lacks_stack && crashes_with_stacks.contains(&exit) => {
                    Cause::NoStack
                }
                (Some(cause), _) => Cause::Shared(cause),
                (None, _) => Cause::Unknown,
            };
            let group = groups.entry(cause).or_default();
            group.cause = cause;
            group.tests.push(test.id);
            group.scored_count += usize::from(is_scored(&name.path()));
            group.files.entry(name.path()).or_insert(&test.message);
        }
        let mut groups = Vec::from_iter(groups.into_values());
        groups.sort_by_key(|group| {
            Reverse((group.has_cause(), group.tests.len(), group.scored_count))
        });
        groups
    }

    /// Returns the files for each cause that [`Self::causes`] may list, in the same order.
    pub fn files_by_cause(&self) -> Vec<Vec<String>> {
        let causes = self
            .groups()
            .into_iter()
            .take(MAX_LISTED)
            .filter(Group::has_cause);
        causes
            .map(|group| Vec::from_iter(group.files.into_keys()))
            .collect()
    }

    /// Formats the causes, most common first, each with its count and example files.
    pub fn causes(&self, ranking: Ranking, console: &Console) -> Vec<String> {
        let (mut groups, unranked): (Vec<_>, Vec<_>) =
            self.groups().into_iter().partition(Group::has_cause);
        let is_known = ranking == Ranking::KnownFailures;
        let files = self.count_files();
        let causes = unranked.is_empty().then(|| counted(groups.len(), "cause"));
        let title = format!(
            "{} in {}{}:",
            counted(
                self.count(),
                if is_known { "known failure" } else { "failure" }
            ),
            counted(files, "file"),
            clause(", with ", causes, "")
        );

        let is_compact = is_known || files > MAX_LISTED;
        let (max_causes, max_examples) = if is_compact {
            (MAX_CAUSES, 1)
        } else {
            (MAX_LISTED, MAX_LISTED)
        };
        let others = groups.split_off(groups.len().min(max_causes));
        // The ranks and the counts form columns, and everything else is indented past them.
        let rank_width = if is_known { 3 } else { 0 };
        let count_width = self.count().to_string().len() + 2;
        let margin =
            |rank: &str, count: usize| format!("{rank:>rank_width$}{count:count_width$}  ");

        let mut lines = vec![console.styled(TextStyle::Strong, &title)];
        for (rank, group) in (1..).zip(&groups) {
            let rank = if is_known {
                format!("{rank}.")
            } else {
                String::new()
            };
            lines.extend(group.lines(
                &margin(&rank, group.tests.len()),
                max_examples,
                is_compact,
                console,
            ));
        }
        if let more @ 1.. = others.iter().map(|group| group.tests.len()).sum() {
            lines.push(format!(
                "{}with {}",
                margin("", more),
                counted(others.len(), "other cause")
            ));
        }
        for group in unranked {
            let max_examples = match group.cause {
                Cause::Unknown if is_compact => max_causes - groups.len(),
                _ => max_examples,
            };
            lines.extend(group.lines(
                &margin("", group.tests.len()),
                max_examples,
                is_compact,
                console,
            ));
        }
        lines
    }
}

/// Whether the test with this full name matters to a score. Of WPT, only `.any.js` files do.
fn is_scored(path: &str) -> bool {
    path.split('/').next() != Some(WPT) || split_variant(path).0.ends_with(".any")
}

/// What the failures in a [`Group`] have in common.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Cause<'a> {
    Shared(&'a str),
    /// They crashed like other tests, but have no stack that would tell where.
    NoStack,
    #[default]
    Unknown,
}

/// The failures that share a cause, or that have no known cause.
#[derive(Default)]
pub struct Group<'a> {
    cause: Cause<'a>,
    /// The tests, sorted by name.
    pub tests: Vec<CaseId>,
    scored_count: usize,
    /// The message of each file, by its name.
    files: BTreeMap<String, &'a str>,
}

impl Group<'_> {
    fn has_cause(&self) -> bool {
        matches!(self.cause, Cause::Shared(_))
    }

    /// Returns the text that follows the number of tests.
    pub fn title(&self) -> &str {
        match self.cause {
            Cause::Shared(cause) => cause
                .strip_prefix("FAIL: ")
                .or(cause.strip_prefix("XFAIL: "))
                .unwrap_or(cause),
            Cause::NoStack => "more crashed without a stack (--stacks N collects more)",
            Cause::Unknown => "with a wrong value and no known common cause",
        }
    }

    /// Returns the title after `margin`, and some of the files. In a compact list, nothing wraps.
    fn lines(
        &self,
        margin: &str,
        max_examples: usize,
        is_compact: bool,
        console: &Console,
    ) -> Vec<String> {
        let indent = " ".repeat(margin.len());
        let room = match console.columns() {
            Some(columns) if is_compact => columns.saturating_sub(margin.len()),
            _ => usize::MAX,
        };
        let title = console.wrapped(
            &indent,
            &shortened(self.title(), room.min(MAX_CAUSE_COLUMNS)),
        );
        let style = if self.has_cause() {
            TextStyle::Bad
        } else {
            TextStyle::Plain
        };
        let mut lines = vec![format!(
            "{margin}{}",
            console.styled(style, title.trim_start())
        )];

        let mut files = Vec::from_iter(&self.files);
        if files.len() > max_examples {
            // Any examples will do, so prefer short names that fit on a line.
            files.sort_by_key(|(path, _)| (!is_scored(path), path.len()));
        }
        for (path, message) in files.into_iter().take(max_examples) {
            let name = format!("  {}", quote_if_ambiguous(path));
            lines.push(format!("{indent}{}", shortened(&name, room)));
            let shows_message = match self.cause {
                Cause::Shared(cause) => !is_compact && !cause.ends_with(message),
                Cause::NoStack => false,
                Cause::Unknown => true,
            };
            if shows_message {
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
    (!message.is_empty()).then(|| console.styled(TextStyle::Faint, &line))
}

/// Formats the verdict and name for tests of one file: `FAIL  test262/a [sloppy, strict]`. A single
/// test is shown with the name that selects it.
pub fn heading(verdict: &str, names: &[TestName], console: &Console) -> String {
    let (name, labels) = name_and_labels(names);
    // Keep the name next to its verdict, however long it is. Only the labels may wrap.
    let width = 2 + verdict.width() + name.width() + labels.width();
    let fits = console.columns().is_none_or(|columns| width <= columns);
    let gap = if fits || labels.is_empty() { "" } else { "\n " };
    let verdict = console.styled(TextStyle::Verdict, verdict);
    let name = console.styled(TextStyle::Strong, &name);
    format!("{verdict}  {name}{gap}{labels}")
}

/// Returns the name for tests of one file, and ` [sloppy, strict]` if there are several.
pub fn name_and_labels(names: &[TestName]) -> (String, String) {
    match names {
        [] => Default::default(),
        [only] => (only.to_string(), String::new()),
        [first, ..] => {
            let labels = Vec::from_iter(names.iter().map(TestName::variation));
            let has_commas = labels.iter().any(|label| label.contains(','));
            let labels = labels.join(if has_commas { "; " } else { ", " });
            (
                quote_if_ambiguous(&first.path()).into_owned(),
                format!(" [{labels}]"),
            )
        }
    }
}

/// Formats the outcomes of attempts: `FAIL on 10.0.0.7, then PASS`.
pub fn joined<'a>(attempts: impl Iterator<Item = (&'a Outcome, &'a ExecutionPlace)>) -> String {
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
                why: Some(flotilla_messages::FailureReason::from_printed(&why)),
                ..TestReport::for_tests(&name)
            });
        }
        failed
    }

    fn causes(tests: impl IntoIterator<Item = (String, String)>) -> String {
        let console = Console::over(std::io::sink(), false).with_columns(|| Some(40));
        failed(tests).causes(Ranking::Failures, &console).join("\n")
    }

    #[test]
    fn the_largest_causes_come_first_with_an_example() {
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
                "test/#.js:#: ReferenceError: Temporal is not defined",
            ))
            .chain(area(3, 1, "killed by signal 11"));
        insta::assert_snapshot!(causes(tests));
    }

    #[test]
    fn rare_causes_are_counted_unless_all_files_can_be_named() {
        let tests = |count| (0..count).map(|n| (format!("{n}"), format!("f{n} is no function")));
        assert!(causes(tests(60)).ends_with("\n  54  with 54 other causes"));
        assert_eq!(
            causes(tests(MAX_LISTED)).lines().count(),
            1 + 2 * MAX_LISTED
        );
        assert!(!failed(tests(MAX_BLOCKS)).are_many() && failed(tests(MAX_BLOCKS + 1)).are_many());
    }
}
