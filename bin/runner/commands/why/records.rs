//! Finds a test in recorded runs.

use std::collections::{BTreeSet, HashMap};
use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_suites::map_in_parallel;

use flotilla_history::{DatabaseError, HistoryReader, TestHistory};
use flotilla_messages::name::quote_if_ambiguous;
use flotilla_messages::suggestion::nearest;
use flotilla_messages::{EventKind, TestCaseProvider};
use flotilla_options::{DeclaredOption, OptionGroup, all, args_for_option};
use flotilla_plan::history::recorded_names;
use flotilla_plan::request::TestIdParts;
use flotilla_report::format::{command_line, date};
use flotilla_report::record::{
    EventLogReader, RecordError, RecordStore, RunRef, RunState, os_string,
};
use flotilla_report::why::{InstanceRecord, RunLabel, TestQuery, TestSearch};

use crate::runner::args::settings::Settings;

/// The number of records that are searched at a time. Decompressing them takes most of the time.
const THREADS: usize = 12;

/// A recorded run's findings for a test.
pub struct SearchedRun {
    /// The run's number.
    pub number: u64,
    /// The configuration in which the run stored the results of the test.
    pub configuration: String,
    started: SystemTime,
    is_copy: bool,
    /// Empty if the run does not contain the test.
    pub findings: Vec<InstanceRecord>,
    /// The run's description.
    pub label: RunLabel,
}

/// Searches the runs in a store for a test, and returns them sorted by start time. Unreadable runs
/// add a note instead. With `only_last`, the older runs are not searched.
pub fn search_runs(
    store: &RecordStore,
    test: &TestQuery,
    only_last: bool,
    notes: &mut Vec<String>,
) -> Vec<SearchedRun> {
    let name = test
        .path
        .split_once('/')
        .map_or(test.path.as_str(), |(_, name)| name);
    let quoted = serde_json::Value::from(name).to_string();
    let read = |_, &number: &u64| {
        let mut reader = store
            .open(&RunRef::Number(number))?
            .only_lines_with(&quoted);
        let findings = search(&mut reader, test)?;
        Ok(SearchedRun {
            number,
            configuration: configuration(&reader, test),
            started: reader.started(),
            is_copy: is_copy(&reader),
            findings,
            label: label(&reader),
        })
    };
    let mut note = |error: RecordError| notes.push(format!("Ignored: {error}"));
    let mut numbers = store.numbers().map_err(&mut note).unwrap_or_default();
    if only_last {
        numbers = Vec::from_iter(numbers.into_iter().max());
    }
    let mut all: Vec<_> = map_in_parallel(&numbers, THREADS, read)
        .into_iter()
        .filter_map(|run| run.map_err(&mut note).ok())
        .collect();
    // Sort by time rather than number, since a merged run gets a new number however old it is.
    all.sort_by_key(|mention| mention.started);
    all
}

/// Returns the configuration in which a run stored the results of a test.
fn configuration(run: &EventLogReader, test: &TestQuery) -> String {
    recorded_names(run.info()).of(&test.path).to_owned()
}

fn is_copy(run: &EventLogReader) -> bool {
    run.info().merged > 0
}

/// Returns the findings from runs of the same configuration that precede `run`, whose own findings
/// are `results`. A run opened from a file has no predecessors. Findings duplicated by merged runs
/// are counted once.
pub fn earlier(
    mut all: Vec<SearchedRun>,
    run: &EventLogReader,
    test: &TestQuery,
    results: &[InstanceRecord],
) -> Vec<Vec<InstanceRecord>> {
    all.truncate(
        all.iter()
            .position(|earlier| Some(earlier.number) == run.number())
            .unwrap_or(0),
    );
    let configuration = configuration(run, test);
    all.retain(|earlier| earlier.configuration == configuration);
    let key = |finding: &InstanceRecord, started: SystemTime| {
        let (name, duration) = finding.signature();
        (name, duration.ok_or(started))
    };
    let mut seen: HashMap<_, _> = results
        .iter()
        .map(|finding| (key(finding, run.started()), is_copy(run)))
        .collect();
    for SearchedRun {
        findings,
        started,
        is_copy,
        ..
    } in &mut all
    {
        findings.retain(|finding| {
            seen.insert(key(finding, *started), *is_copy)
                .is_none_or(|was_copy| !was_copy && !*is_copy)
        });
    }
    all.into_iter().map(|earlier| earlier.findings).collect()
}

/// Returns the outcome changes in the test history that the latest `results` do not show. The
/// history reaches further back than the run records.
pub fn older_changes(
    store: &RecordStore,
    run: &EventLogReader,
    test: &TestQuery,
    results: &[InstanceRecord],
) -> Result<Vec<String>, DatabaseError> {
    let Some(history) = HistoryReader::open(&store.history())? else {
        return Ok(Vec::new());
    };
    let line = |TestHistory {
                    id,
                    variation,
                    record,
                }: TestHistory| {
        let is_unreported = results.is_empty()
            || results
                .iter()
                .any(|result| result.id.as_ref() == Some(&id) && !result.has_changed());
        if !is_unreported || !test.includes(&variation) {
            return None;
        }
        let before = record.changed_from?;
        let now = record.last.outcome;
        let since = date(record.last_change);
        Some(format!(
            "({variation}) {now} since {since}, {before} before that (from the history)"
        ))
    };
    let ids = if results.is_empty() {
        history.few_ids(|id| is_id_of(test, id))?
    } else {
        Some(
            results
                .iter()
                .filter_map(|result| result.id.clone())
                .collect(),
        )
    };
    let kept = history.tests(&configuration(run, test), ids.as_deref(), |kept| {
        is_id_of(test, &kept.id)
    })?;
    Ok(Vec::from_iter(
        kept.into_iter().filter_map(line).collect::<BTreeSet<_>>(),
    ))
}

/// Whether the history is readable and has no entry for the test.
pub fn is_unknown_to_history(store: &RecordStore, test: &TestQuery) -> bool {
    let Ok(Some(history)) = HistoryReader::open(&store.history()) else {
        return false;
    };
    matches!(history.few_ids(|id| is_id_of(test, id)), Ok(Some(ids)) if ids.is_empty())
}

fn is_id_of(test: &TestQuery, id: &str) -> bool {
    TestIdParts::new(id).path == test.path
}

/// Reads a run to the end, and returns its findings for a test.
pub fn search(
    reader: &mut EventLogReader,
    test: &TestQuery,
) -> Result<Vec<InstanceRecord>, RecordError> {
    let run = label(reader);
    let cases = reader.cases();
    let mut search = TestSearch::new(
        test,
        &run.name,
        run.commit.as_deref(),
        deciding_options(reader),
    );
    reader.play(&mut |event| search.event(event, &*cases))?;
    Ok(search.finish())
}

/// Returns a run's options that can affect an outcome, with their values.
fn deciding_options(run: &EventLogReader) -> BTreeSet<String> {
    let request = &run.info().request;
    let groups = [&request.subject, &request.selection, &request.invocation];
    let declared = all(Settings::OPTIONS);
    let mut options = BTreeSet::new();
    for (name, value) in groups.into_iter().flatten() {
        let chooses_build =
            |option: &DeclaredOption| option.rule.chooses_build && option.key() == *name;
        // Omit the options that select the build or variant, because only results of the same build
        // and variant are compared anyway.
        if name != "variants" && !declared.iter().any(chooses_build) {
            options.insert(command_line(args_for_option(name, value, None)));
        }
    }
    options
}

/// Describes a run. Whether the run is complete is only known once it has been read.
pub fn label(reader: &EventLogReader) -> RunLabel {
    let info = reader.info();
    let words = ["runner".into()]
        .into_iter()
        .chain(info.argv.iter().skip(1).map(|word| os_string(word)));
    RunLabel {
        name: reader
            .number()
            .map_or_else(|| reader.name(), |number| number.to_string()),
        started: reader
            .started()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs(),
        machine: info.machine.clone(),
        commit: info.commit.clone(),
        command: command_line(words),
        incomplete: match reader.state() {
            RunState::Running => Some("still running"),
            RunState::Cut => Some("it was killed, or its record is truncated"),
            RunState::Finished if reader.check_valid().is_err() => {
                Some("its results are not valid: one of its machines reported wrong results")
            }
            RunState::Finished => None,
        },
    }
}

/// Returns the name of the first test in a run with an unexpected outcome.
pub fn first_failure(reader: EventLogReader) -> Option<String> {
    reader
        .only_lines_with(r#""as_expected":false"#)
        .flatten()
        .find_map(|event| match event.kind {
            EventKind::Finished(report) if !report.as_expected => {
                Some(quote_if_ambiguous(&report.name.path()).into_owned())
            }
            _ => None,
        })
}

/// Returns the test in a run that the user most likely meant.
pub fn nearest_test(mut reader: EventLogReader, text: &str) -> Option<String> {
    let mut names = BTreeSet::new();
    reader.skip_progress();
    for event in reader.by_ref().flatten() {
        if let EventKind::Finished(report) = event.kind {
            names.insert(report.name.path());
        }
    }
    names.extend(
        reader
            .cases()
            .skipped_tests()
            .map(|skipped| skipped.name.path()),
    );
    let names = || names.iter().map(String::as_str);
    let end = format!("/{text}");
    names()
        .find(|name| name.ends_with(&end))
        .or_else(|| nearest(text, names()))
        .map(String::from)
}
