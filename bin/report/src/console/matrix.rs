//! Tests against configurations, in a run that `runner runs merge` has made of several.
//!
//! ```text
//! 3 configurations:
//!   1  linux    120 of 120 pass, all as expected
//!   2  macos    119 of 120 pass, 1 unexpected
//!   3  windows  120 of 120 pass, all as expected
//!
//! 1 test fails only on macos:
//!   1     2     3
//!   PASS  FAIL  PASS  mjsunit/date
//! ```

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{CaseId, Event, EventKind, Outcome, Reporter, TestName};
use unicode_width::UnicodeWidthStr;

use crate::text::format::counted;
use crate::text::printable::on_one_line;
use crate::text::stream::{Console, Style};

/// The most groups that the console shows.
const MAX_GROUPS: usize = 12;
/// The most tests that it shows of each.
const MAX_ROWS: usize = 8;

/// The verdicts of each test in each configuration.
#[derive(Debug)]
pub struct Matrix {
    labels: Vec<String>,
    /// The tests by their names without a label, each with a place for every label.
    rows: BTreeMap<TestName, Vec<Option<Cell>>>,
}

/// The verdict of one test in one configuration. A test that was skipped or not run has none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cell {
    /// The test's number in the merged run.
    pub test: CaseId,
    verdict: &'static str,
    fails: bool,
    as_expected: bool,
}

/// What the tests of a group have in common in one configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Absent,
    Passes,
    PassesUnexpectedly,
    Fails,
}

impl Fate {
    fn of(cell: Option<Cell>) -> Self {
        match cell {
            None => Self::Absent,
            Some(cell) if cell.fails => Self::Fails,
            Some(cell) if cell.as_expected => Self::Passes,
            Some(_) => Self::PassesUnexpectedly,
        }
    }
}

/// A test, and its verdicts in the order of the labels.
pub(crate) type Row<'a> = (&'a TestName, &'a [Option<Cell>]);

/// The tests that fail in the same configurations.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    /// What they have in common, such as `2 tests fail only on macos`.
    pub title: String,
    /// The tests; those with unexpected verdicts first.
    pub rows: Vec<Row<'a>>,
}

impl Matrix {
    /// Creates the matrix of a run with these [labels](crate::record::RunInfo::matrix); `None` if there are none.
    pub fn new(labels: &[String]) -> Option<Self> {
        (!labels.is_empty()).then(|| Self {
            labels: labels.to_vec(),
            rows: BTreeMap::new(),
        })
    }

    /// Takes in the verdict that an event has, if any.
    pub fn note(&mut self, event: &Event) {
        let EventKind::Finished(report) = &event.kind else {
            return;
        };
        let Some((column, name)) = self.split(&report.name) else {
            return;
        };
        let row = self
            .rows
            .entry(name)
            .or_insert_with(|| vec![None; self.labels.len()]);
        row[column] = (report.outcome != Outcome::Skip).then(|| Cell {
            test: report.test,
            verdict: report.verdict().as_str(),
            fails: report.outcome != Outcome::Pass,
            as_expected: report.as_expected,
        });
    }

    /// Returns the number of a test's label, and its name without that.
    fn split(&self, name: &TestName) -> Option<(usize, TestName)> {
        let detail = name.detail.as_deref()?;
        let before = |label: &String| match detail.strip_suffix(label.as_str())? {
            "" => Some(""),
            rest => rest.strip_suffix(", "),
        };
        // One label may be the end of another.
        let (column, rest) = self
            .labels
            .iter()
            .enumerate()
            .filter_map(|(column, label)| Some((column, before(label)?)))
            .min_by_key(|(_, rest)| rest.len())?;
        let name = TestName {
            detail: (!rest.is_empty()).then(|| rest.to_owned()),
            ..name.clone()
        };
        Some((column, name))
    }

    /// Returns each label, fit to be shown, with the counts of its configuration.
    pub(crate) fn columns(&self) -> Vec<(String, String)> {
        let mut columns = Vec::new();
        for (column, label) in self.labels.iter().enumerate() {
            let cells = || self.rows.values().filter_map(|row| row[column]);
            let passed = cells().filter(|cell| !cell.fails).count();
            let mut counts = match (
                cells().count(),
                cells().filter(|cell| !cell.as_expected).count(),
            ) {
                (0, _) => "no verdicts".to_owned(),
                (all, 0) => format!("{passed} of {all} pass, all as expected"),
                (all, unexpected) => format!("{passed} of {all} pass, {unexpected} unexpected"),
            };
            // Without this, a configuration that was interrupted would look green.
            let is_lacking =
                |row: &&Vec<Option<Cell>>| row[column].is_none() && row.iter().any(Option::is_some);
            if let lacking @ 1.. = self.rows.values().filter(is_lacking).count() {
                counts = format!("{counts}; {lacking} more ran only elsewhere");
            }
            columns.push((untrusted_text(label, SHORT), counts));
        }
        columns
    }

    /// Returns the tests that have an unexpected verdict, or that pass in one configuration and fail in another. Groups
    /// with unexpected verdicts come first, and of those the largest.
    pub(crate) fn groups(&self) -> Vec<Group<'_>> {
        let is_unexpected = |(_, cells): &Row<'_>| cells.iter().flatten().any(|it| !it.as_expected);
        let mut by_fates: BTreeMap<Vec<Fate>, Vec<Row<'_>>> = BTreeMap::new();
        for (name, cells) in &self.rows {
            let fates: Vec<_> = cells.iter().map(|cell| Fate::of(*cell)).collect();
            let differs = fates.contains(&Fate::Fails) && fates.contains(&Fate::Passes);
            if differs || is_unexpected(&(name, cells)) {
                by_fates.entry(fates).or_default().push((name, cells));
            }
        }
        let mut groups = Vec::new();
        for (fates, mut rows) in by_fates {
            rows.sort_by_key(|row| !is_unexpected(row));
            let title = self.title(&fates, rows.len());
            groups.push(Group { title, rows });
        }
        groups.sort_by_key(|it| Reverse((it.rows.first().map(is_unexpected), it.rows.len())));
        groups
    }

    /// Says where this many tests fail. `fates` has an entry for each label.
    fn title(&self, fates: &[Fate], count: usize) -> String {
        let labels_with = |wanted| {
            let labels = self
                .labels
                .iter()
                .zip(fates)
                .filter(|(_, it)| **it == wanted);
            let shown: Vec<_> = labels
                .map(|(label, _)| untrusted_text(label, SHORT))
                .collect();
            shown.join(", ")
        };
        let [failing, passing, surprising, absent] = [
            Fate::Fails,
            Fate::Passes,
            Fate::PassesUnexpectedly,
            Fate::Absent,
        ]
        .map(labels_with);
        let (fail, pass) = if count == 1 {
            ("fails", "passes")
        } else {
            ("fail", "pass")
        };
        let what = if failing.is_empty() {
            format!("{pass} unexpectedly on {surprising}")
        } else if !surprising.is_empty() {
            format!("{pass} unexpectedly on {surprising}, and {fail} on {failing}")
        } else if !absent.is_empty() {
            // Nothing was seen of the others, so "only" would say too much.
            format!("{fail} on {failing}, and did not run on {absent}")
        } else if passing.is_empty() {
            format!("{fail} everywhere")
        } else {
            format!("{fail} only on {failing}")
        };
        format!("{} {what}", counted(count, "test"))
    }

    /// Prints the configurations, and the first tests of each group.
    pub fn print(&self, console: &mut Console) {
        let columns = self.columns();
        let width = columns
            .iter()
            .map(|(label, _)| label.width())
            .max()
            .unwrap_or(0);
        let heading = format!("{}:", counted(columns.len(), "configuration"));
        let mut lines = vec![console.styled(Style::Strong, &heading)];
        for (number, (label, counts)) in (1..).zip(&columns) {
            let padding = " ".repeat(width - label.width());
            lines.push(format!("{number:>3}  {label}{padding}  {counts}"));
        }
        let groups = self.groups();
        for group in groups.iter().take(MAX_GROUPS) {
            lines.push(String::new());
            lines.extend(group.lines(columns.len(), console));
        }
        if let more @ 1.. = groups.len().saturating_sub(MAX_GROUPS) {
            lines.push(format!(
                "... and {more} more groups; `runner runs report` has all"
            ));
        }
        lines.push(String::new());
        for line in lines {
            console.line(&line);
        }
    }
}

impl Group<'_> {
    /// Returns the title, and a table with this many columns of verdicts.
    fn lines(&self, columns: usize, console: &Console) -> Vec<String> {
        let shown = &self.rows[..self.rows.len().min(MAX_ROWS)];
        let cells = shown.iter().flat_map(|(_, cells)| cells.iter().flatten());
        let width = cells.map(|cell| cell.verdict.len()).max().unwrap_or(0);
        let numbers: String = (1..=columns)
            .map(|number| format!("  {number:<width$}"))
            .collect();
        let mut lines = vec![
            console.styled(
                Style::Strong,
                &console.wrapped("", &format!("{}:", self.title)),
            ),
            console.styled(Style::Faint, numbers.trim_end()),
        ];
        for (name, cells) in shown {
            let mut line = String::new();
            for cell in *cells {
                let (style, word) = match cell {
                    None => (Style::Faint, "-"),
                    Some(cell) if cell.as_expected => (Style::Plain, cell.verdict),
                    Some(cell) => (Style::Bad, cell.verdict),
                };
                line.push_str(&console.styled(style, &format!("  {word:width$}")));
            }
            lines.push(format!("{line}  {}", on_one_line(&name.to_string())));
        }
        if let more @ 1.. = self.rows.len() - shown.len() {
            lines.push(format!("  ... and {more} more"));
        }
        lines
    }
}

/// A reporter that prints the matrix when its run ends.
pub struct MatrixReporter {
    /// The verdicts so far.
    pub matrix: Matrix,
    /// Where they are printed.
    pub console: Console,
}

impl Reporter for MatrixReporter {
    fn event(&mut self, event: &Event) {
        self.matrix.note(event);
        if let EventKind::RunFinished(_) = event.kind {
            self.matrix.print(&mut self.console);
        }
    }
}
