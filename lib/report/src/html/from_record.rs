//! Builds the HTML report of a run from its log. The log is untrusted and is only
//! displayed.

use std::collections::HashMap;
use std::path::Path;

use flotilla_messages::{EventKind, Reporter, TestReport};

use super::{HtmlReporter, PageChanges, RunMetadata};
use crate::console::matrix::VerdictMatrix;
use crate::diff::{ChangedTest, NamedTest, RecordedResult, RecordedResults, RunDiff};
use crate::html::scores::PageScores;
use crate::html::timeline::TimelineCollector;
use crate::record::{EventLogReader, RecordError, RecordStore, RunRef, RunState, os_string};
use crate::results::context::ReporterContext;
use crate::text::format::{clause, command_line, time};

/// A run is compared only with a record that is at most this many times as large as its own, so
/// that the report of one test never waits for a whole suite to be parsed.
const MAX_SIZE_RATIO: u64 = 4;
/// The size of a record that is always quick to parse: about 1,500 tests.
const SMALL_RECORD_BYTES: u64 = 250_000;

/// Returns the HTML report of a run, compared with `against` or otherwise with a previous run in
/// `store`. `history_note` describes whether a failure is new, if that is known.
///
/// # Errors
/// Fails if either log is corrupt.
pub fn page_of(
    mut reader: EventLogReader,
    against: Option<EventLogReader>,
    store: Option<&RecordStore>,
    history_note: &dyn Fn(&TestReport) -> Option<String>,
) -> Result<String, RecordError> {
    let scores = PageScores::from_record(&reader);
    let mut report = HtmlReporter::new(
        ReporterContext::from_record(&reader),
        timeline(&reader),
        scores,
    );
    let mut matrix = VerdictMatrix::new(&reader.info().matrix);
    let mut failing_since = HashMap::new();
    let results = RecordedResults::from_watched_run(&mut reader, &mut |event| {
        report.event(event);
        if let EventKind::Finished(test) = &event.kind
            && !test.as_expected
            && let Some(note) = history_note(test)
        {
            failing_since.insert(NamedTest::new(&test.name), note);
        }
        if let Some(matrix) = &mut matrix {
            matrix.note(event);
        }
    })?;
    let changes = match against {
        Some(earlier) => Some(changes(earlier, &results, &mut failing_since)?),
        None => store
            .and_then(|store| predecessor(store, &reader))
            .and_then(|earlier| {
                changes(earlier, &results, &mut failing_since)
                    .inspect_err(|error| notice!("runner: warning: {error}"))
                    .ok()
            }),
    };
    let about = RunMetadata {
        title: run_title(&reader),
        project: project(&reader),
        failing_since,
        facts: facts(&reader),
        is_cut: reader.state() != RunState::Finished,
        changes,
        matrix,
        partial_scores: reader.partial_scores().clone(),
    };
    // Playing a log always produces an end event, even if the log is truncated.
    Ok(report
        .into_html(&*reader.cases(), about)
        .unwrap_or_default())
}

/// Returns the name of a run with its start: `run 12 of 2026-12-25 10:36:02 UTC`.
pub fn run_title(run: &EventLogReader) -> String {
    format!("{} of {} UTC", run.name(), time(run.started()))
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

/// Formats ` at 1a2b3c4d5e`.
fn at_commit(reader: &EventLogReader) -> String {
    let commit = reader.info().commit.as_ref();
    clause(" at ", commit.map(|commit| format!("{commit:.10}")), "")
}

/// Finds a finished earlier run of the same configuration to compare with. Prefers the same command
/// line, since runs in between often cover only a few tests.
fn predecessor(store: &RecordStore, reader: &EventLogReader) -> Option<EventLogReader> {
    if reader.state() != RunState::Finished {
        return None;
    }
    let own = reader.number()?;
    let max_size = SMALL_RECORD_BYTES.max(MAX_SIZE_RATIO * store.size(own));
    let numbers = store
        .numbers()
        .inspect_err(|error| log::debug!("no earlier runs are known: {error}"));
    let mut numbers = numbers.unwrap_or_default();
    numbers.retain(|&number| {
        number < own && store.size(number) <= max_size && store.brief(number).is_some()
    });
    let info = reader.info();
    numbers
        .into_iter()
        .flat_map(|number| store.open(&RunRef::Number(number)))
        .filter(|other| {
            let other = other.info();
            let has_other_binary = other.suite_configurations.iter().any(|(suite, name)| {
                info.suite_configurations
                    .get(suite)
                    .is_some_and(|own| own != name)
            });
            other.configuration == info.configuration
                && other.merged == info.merged
                && !has_other_binary
        })
        .max_by_key(|other| (other.info().argv == info.argv, other.number()))
}

/// Compares with an earlier run, and adds what it shows about each failure to `failing_since`.
fn changes(
    mut earlier: EventLogReader,
    results: &RecordedResults,
    failing_since: &mut HashMap<NamedTest, String>,
) -> Result<PageChanges, RecordError> {
    let before = RecordedResults::from_run(&mut earlier)?;
    let mut difference = RunDiff::between(&before, results);
    let title = run_title(&earlier) + &at_commit(&earlier);
    for ChangedTest { test, before, .. } in difference
        .newly_failing
        .iter()
        .chain(&difference.still_failing)
    {
        if let RecordedResult::Verdict(then) = before
            && test.subtest.is_empty()
        {
            let verb = if then.is_failure() {
                "also failed"
            } else {
                "passed"
            };
            // Only the history knows the runs in between, and so whether the failure is new.
            let note = failing_since.entry(test.clone()).or_default();
            *note = format!("{note} It {verb} in {title}.").trim_start().into();
        }
    }
    if difference.is_partial {
        // A test that only one of the runs selected or reached does not count as a change.
        difference
            .newly_failing
            .retain(|failing| failing.before != RecordedResult::NotRun);
        difference
            .new_tests
            .retain(|test| before.result_of(test) != RecordedResult::NotRun);
        difference.not_run_any_more.clear();
    }
    difference
        .still_failing
        .retain(|failing| failing.before != failing.now);
    let changed = |tests: Vec<ChangedTest>| {
        Vec::from_iter(
            tests
                .into_iter()
                .map(|changed| (changed.test, Some(changed.before))),
        )
    };
    let named = |tests: Vec<NamedTest>| Vec::from_iter(tests.into_iter().map(|test| (test, None)));
    let lists = vec![
        ("newly failing", changed(difference.newly_failing)),
        ("newly passing", changed(difference.newly_passing)),
        (
            "no longer expected",
            changed(difference.not_expected_any_more),
        ),
        ("now expected", changed(difference.expected_now)),
        ("failing differently", changed(difference.still_failing)),
        ("now skipped", changed(difference.skipped_now)),
        ("no longer run", named(difference.not_run_any_more)),
        ("new", named(difference.new_tests)),
    ];
    Ok(PageChanges {
        against: run_title(&earlier),
        lists,
        notes: difference.notes,
    })
}
