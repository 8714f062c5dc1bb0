//! Builds the HTML report of a run from its log. The log is untrusted and is only
//! displayed.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use flotilla_messages::Reporter;

use super::{AboutRun, HtmlReport, PageChanges};
use crate::console::matrix::Matrix;
use crate::diff::{ChangedTest, Difference, NamedTest, RecordedResult, Results};
use crate::files::conformance::Scorer;
use crate::html::timeline::Timeline;
use crate::record::{RecordError, RecordStore, RunReader, RunRef, RunState, os_string};
use crate::results::context::Context;
use crate::text::format::{clause, command_line, time};

/// The number of previous runs that are read to determine when tests started failing.
const MAX_EARLIER_RUNS: usize = 10;

/// Returns the HTML report of a run, compared with `against` or otherwise with a previous run in
/// `store`.
///
/// # Errors
/// Fails if either log is corrupt.
pub fn page_of(
    mut reader: RunReader,
    against: Option<RunReader>,
    store: Option<&RecordStore>,
) -> Result<String, RecordError> {
    let cases = reader.cases();
    let labels = Box::new(move |test| cases.labels(test));
    let scorer = Scorer::from_record(reader.info(), labels);
    let mut report = HtmlReport::new(Context::from_record(&reader), timeline(&reader), scorer);
    let mut matrix = Matrix::new(&reader.info().matrix);
    let results = Results::from_watched_run(&mut reader, &mut |event| {
        report.event(event);
        if let Some(matrix) = &mut matrix {
            matrix.note(event);
        }
    })?;
    let changes = match against {
        Some(earlier) => Some(changes(earlier, &results)?),
        None => store
            .and_then(|store| predecessor(store, &reader))
            .and_then(|earlier| {
                changes(earlier, &results)
                    .inspect_err(|error| notice!("runner: warning: {error}"))
                    .ok()
            }),
    };
    let about = AboutRun {
        title: run_title(&reader),
        project: project(&reader),
        failing_since: store
            .map(|store| failing_since(store, &reader, &results))
            .unwrap_or_default(),
        facts: facts(&reader),
        is_cut: reader.state() != RunState::Finished,
        changes,
        matrix,
    };
    // Playing a log always produces an end event, even if the log is truncated.
    Ok(report
        .into_html(&*reader.cases(), about)
        .unwrap_or_default())
}

/// Returns the name of a run with its start: `run 12 of 2026-12-25 10:36:02 UTC`.
pub fn run_title(run: &RunReader) -> String {
    format!("{} of {} UTC", run.name(), time(run.started()))
}

fn timeline(reader: &RunReader) -> Timeline {
    let info = reader.info();
    match info.merged {
        0 | 1 => Timeline::new(info.machine.clone(), Some(info.jobs)),
        parts => Timeline::new(format!("the runners of {parts} shards"), None),
    }
}

fn facts(reader: &RunReader) -> Vec<(&'static str, String)> {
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
fn project(reader: &RunReader) -> String {
    let name = Path::new(&reader.info().root)
        .file_name()
        .unwrap_or_default();
    format!("{}{}", name.display(), at_commit(reader))
}

/// Formats ` at 1a2b3c4d5e`.
fn at_commit(reader: &RunReader) -> String {
    let commit = reader.info().commit.as_ref();
    clause(" at ", commit.map(|commit| format!("{commit:.10}")), "")
}

/// Returns the finished runs with the same configuration that precede this one, newest first.
fn earlier_runs<'a>(
    store: &'a RecordStore,
    reader: &'a RunReader,
) -> impl Iterator<Item = RunReader> + 'a {
    let numbers = store
        .numbers()
        .inspect_err(|error| log::debug!("no earlier runs are known: {error}"));
    let mut numbers = numbers.unwrap_or_default();
    numbers.retain(|number| Some(*number) < reader.number() && store.brief(*number).is_some());
    let info = reader.info();
    numbers
        .into_iter()
        .rev()
        .flat_map(|number| store.open(&RunRef::Number(number)))
        .filter(|other| {
            other.info().configuration == info.configuration && other.info().merged == info.merged
        })
}

/// Finds the run to compare with. Prefers the same command line, since runs in between often cover
/// only a few tests.
fn predecessor(store: &RecordStore, reader: &RunReader) -> Option<RunReader> {
    if reader.state() != RunState::Finished {
        return None;
    }
    earlier_runs(store, reader)
        .max_by_key(|other| (other.info().argv == reader.info().argv, other.number()))
}

/// Describes when each failed test started failing, according to previous runs. Keyed by path and
/// variation.
fn failing_since(
    store: &RecordStore,
    reader: &RunReader,
    results: &Results,
) -> HashMap<(String, String), String> {
    let has_failed = |test: &&NamedTest| matches!(results.result_of(test), RecordedResult::Verdict(it) if it.is_failure() && !it.as_expected);
    let label = |run: &RunReader| format!("{}{}", run_title(run), at_commit(run));
    // Trace each test back until it passes. The value is the earliest failing run found so far.
    let mut open: BTreeMap<&NamedTest, Option<String>> = results
        .ran()
        .filter(has_failed)
        .map(|test| (test, None))
        .collect();
    let mut since = HashMap::new();
    for mut earlier in earlier_runs(store, reader).take(MAX_EARLIER_RUNS) {
        if open.is_empty() {
            break;
        }
        let then = match Results::from_run(&mut earlier) {
            Ok(then) => then,
            Err(error) => {
                log::debug!("skipping an earlier run: {error}");
                continue;
            }
        };
        let title = label(&earlier);
        open.retain(|test, first| {
            let RecordedResult::Verdict(verdict) = then.result_of(test) else {
                return true;
            };
            let text = match first {
                _ if verdict.is_failure() => {
                    format!("Failing since at least {}.", first.insert(title.clone()))
                }
                Some(first) => format!("Failing since {first}. Last passed in {title}."),
                None => format!("New failure. Last passed in {title}."),
            };
            since.insert((test.name.clone(), test.variant.clone()), text);
            verdict.is_failure()
        });
    }
    since
}

fn changes(mut earlier: RunReader, results: &Results) -> Result<PageChanges, RecordError> {
    let before = Results::from_run(&mut earlier)?;
    let mut difference = Difference::between(&before, results);
    if difference.is_partial {
        // A test that only one of the runs selected or reached does not count as a change.
        difference
            .newly_failing
            .retain(|failing| before.result_of(&failing.test) != RecordedResult::NotRun);
        difference
            .new_tests
            .retain(|test| before.result_of(test) != RecordedResult::NotRun);
        difference.not_run_any_more.clear();
    }
    difference
        .still_failing
        .retain(|failing| failing.before != failing.now);
    let named = |tests: Vec<NamedTest>| {
        tests
            .into_iter()
            .map(|test| ChangedTest {
                test,
                before: String::new(),
                now: String::new(),
            })
            .collect()
    };
    let lists = vec![
        ("newly failing", difference.newly_failing),
        ("newly passing", difference.newly_passing),
        ("no longer expected", difference.not_expected_any_more),
        ("now expected", difference.expected_now),
        ("failing differently", difference.still_failing),
        ("now skipped", difference.skipped_now),
        ("no longer run", named(difference.not_run_any_more)),
        ("new", named(difference.new_tests)),
    ];
    Ok(PageChanges {
        against: run_title(&earlier),
        lists,
        notes: difference.notes,
    })
}
