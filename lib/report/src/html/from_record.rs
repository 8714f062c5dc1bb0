//! Builds the HTML report of a run from its log. The log is untrusted and is only
//! displayed.

use std::collections::HashMap;
use std::path::Path;

use flotilla_messages::{Event, EventKind, Reporter, TestReport};

use super::{HtmlReporter, PageChange, PageChanges, ReportPage, RunMetadata};
use crate::console::matrix::VerdictMatrix;
use crate::diff::ChangeKind::{Broken, Milder, NewPass, StillFailing, Worse};
use crate::diff::{
    ChangedTest, GROUPS, NamedTest, RecordedResult, RunDiff, ScoredResults, at_commit,
};
use crate::html::timeline::TimelineCollector;
use crate::record::{EventLogReader, RunState, os_string};
use crate::results::context::ReporterContext;
use crate::text::format::command_line;

/// Collects what the page shows from the events of a log.
pub struct PageCollector {
    report: HtmlReporter,
    matrix: Option<VerdictMatrix>,
    /// What is known about the earlier results of each failed test.
    failing_since: HashMap<NamedTest, String>,
}

impl PageCollector {
    /// Creates an empty collector for the reader's events.
    pub fn new(reader: &EventLogReader) -> Self {
        Self {
            report: HtmlReporter::new(ReporterContext::from_record(reader), timeline(reader)),
            matrix: VerdictMatrix::new(&reader.info().matrix),
            failing_since: HashMap::new(),
        }
    }

    /// Records the next event. `history_note` describes whether a failure is new, if that is known.
    pub fn note(&mut self, event: &Event, history_note: &dyn Fn(&TestReport) -> Option<String>) {
        self.report.event(event);
        if let EventKind::Finished(test) = &event.kind
            && !test.as_expected
            && let Some(note) = history_note(test)
        {
            self.failing_since.insert(NamedTest::new(&test.name), note);
        }
        if let Some(matrix) = &mut self.matrix {
            matrix.note(event);
        }
    }

    /// Returns the page, or `None` before the last event. `comparison` is an earlier run, and the
    /// changes since.
    pub fn into_page(
        mut self,
        reader: &EventLogReader,
        own: &ScoredResults,
        comparison: Option<(&ScoredResults, RunDiff)>,
    ) -> Option<ReportPage> {
        let changes = comparison
            .map(|(earlier, difference)| changes(earlier, difference, &mut self.failing_since));
        let about = RunMetadata {
            title: own.title.clone(),
            project: project(reader),
            failing_since: self.failing_since,
            facts: facts(reader),
            is_cut: reader.state() != RunState::Finished,
            changes,
            matrix: self.matrix,
            partial_scores: reader.partial_scores().clone(),
        };
        self.report.into_page(&*reader.cases(), &own.scores, about)
    }
}

fn timeline(reader: &EventLogReader) -> TimelineCollector {
    let info = reader.info();
    match info.merged {
        0 | 1 => TimelineCollector::new(info.machine.clone(), Some(info.jobs)),
        parts => TimelineCollector::new(format!("the runners of {parts} merged runs"), None),
    }
}

fn facts(reader: &EventLogReader) -> Vec<(&'static str, String)> {
    let info = reader.info();
    let command = command_line(info.argv.iter().map(|word| os_string(word)));
    let note = format!("{} runs; the details below are from the first", info.merged);
    let merged = (info.merged > 1).then_some(("Merged", note));
    let own = [
        ("Command", command),
        ("Checkout", info.root.clone()),
        ("Commit", info.commit.clone().unwrap_or_default()),
        ("Machine", info.machine.clone()),
        ("Runner", info.version.clone()),
    ];
    merged.into_iter().chain(own).collect()
}

/// Returns the name of the tree's directory, and its commit if that is known.
fn project(reader: &EventLogReader) -> String {
    let name = Path::new(&reader.info().root)
        .file_name()
        .unwrap_or_default();
    format!("{}{}", name.display(), at_commit(reader))
}

/// Returns the lists of changes since an earlier run. Also notes in `failing_since` how each
/// failing test did in that run.
fn changes(
    earlier: &ScoredResults,
    difference: RunDiff,
    failing_since: &mut HashMap<NamedTest, String>,
) -> PageChanges {
    let title = earlier.title.clone() + &earlier.at_commit;
    let failing = [Broken, Worse, Milder, StillFailing];
    for ChangedTest {
        test, before, kind, ..
    } in difference.of(&failing)
    {
        if test.subtest.is_empty() {
            let verb = match before {
                RecordedResult::Judged(then) if then.is_flaky => "was flaky",
                _ if *kind == Broken => "passed",
                _ => "also failed",
            };
            // Only the history knows the runs in between, and so whether the failure is new.
            let note = failing_since.entry(test.clone()).or_default();
            *note = format!("{note} It {verb} in {title}.").trim_start().into();
        }
    }
    PageChanges {
        against: earlier.title.clone(),
        lists: page_lists(&difference),
        notes: difference.notes,
    }
}

/// Returns the lists of the view of changes.
pub(crate) fn page_lists(difference: &RunDiff) -> Vec<(&'static str, Vec<PageChange>)> {
    let row = |change: &ChangedTest| {
        let before = (change.kind != NewPass).then(|| change.before.clone());
        (change.test.clone(), before)
    };
    let list = |(title, kinds)| (title, difference.of(kinds).into_iter().map(row).collect());
    GROUPS.map(list).into()
}
