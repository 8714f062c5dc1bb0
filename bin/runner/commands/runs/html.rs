//! `runner runs report` and `runner runs trace`. The log may be anybody's, and is only shown.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};

use clap::Args;
use flotilla_messages::{ExitCode, Reporter, shell_words};
use flotilla_os::process::starting_detached;
use flotilla_report::format::clause;
use flotilla_report::record::{RecordStore, RunReader, RunRef, RunState, os_string};
use flotilla_report::{
    self, AboutRun, Context, HtmlReport, PageChange, PageChanges, Scorer, Timeline,
};

use super::{RecordPlace, default_output, title, write_file};
use crate::runner::commands::CommandError;
use crate::runner::commands::diff::{ChangedTest, Difference, NamedTest, Results, Seen};

/// The number of earlier runs that are read to tell since when tests fail.
const MAX_EARLIER_RUNS: usize = 10;

options! {
    #[derive(Debug, Args)]
    pub struct ReportArgs {
        /// The run: its number, last, last~N, an exported run, or an event log.
        [path] #[arg(default_value_t)]
        run: RunRef,
        /// The file to write. It is self-contained and works offline [default: run-N.html].
        [path] #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
        /// Open the report in a browser.
        [program] #[arg(long)]
        open: bool,

        /// Show the differences from this run [default: the latest earlier one with the same command line, else with
        /// the same configuration].
        [path] #[arg(long, value_name = "RUN")]
        against: Option<RunRef>,
    }
}

options! {
    #[derive(Debug, Args)]

    pub struct TraceArgs {
        /// The run: its number, last, last~N, an exported run, or an event log.
        [path] #[arg(default_value_t)]
        run: RunRef,
        /// The file to write, for ui.perfetto.dev or chrome://tracing [default: run-N.trace.json].
        [path] file: Option<PathBuf>,
    }
}

/// Writes the HTML report of a run.
pub fn report(place: &RecordPlace, args: &ReportArgs) -> Result<ExitCode, CommandError> {
    let reader = place.open(&args.run)?;
    let against = args
        .against
        .as_ref()
        .map(|run| place.open(run))
        .transpose()?;
    // A log from a file has no runs before it, and needs no tree.
    let store = reader.number().map(|_| place.store()).transpose()?;
    let path = args
        .html
        .clone()
        .unwrap_or_else(|| default_output(&reader, "html"));
    let html = page(reader, against, store.as_ref())?;
    let code = write_file(&path, |file| file.write(html.as_bytes()))?;
    if args.open && code == ExitCode::Success {
        open_in_browser(&path);
    }
    Ok(code)
}

/// Shows a file in the user's browser. A machine without one is no reason for a run to fail.
pub fn open_in_browser(path: &Path) {
    let opened = match std::env::var("BROWSER") {
        Ok(browser) if !browser.is_empty() => {
            starting_detached(|| open::with_detached(path, browser))
        }
        _ => starting_detached(|| open::that_detached(path)),
    };
    if let Err(error) = opened {
        log::debug!("cannot open a browser: {error}");
        notice!(
            "runner: warning: cannot open a browser for {}; name one in the variable BROWSER",
            path.display()
        );
    }
}

/// Returns the HTML report of a run. It is compared with `against`, or else with an earlier run in `store`.
pub fn page(
    mut reader: RunReader,
    against: Option<RunReader>,
    store: Option<&RecordStore>,
) -> Result<String, CommandError> {
    let cases = reader.cases();
    let labels = Box::new(move |test| cases.labels(test));
    let scorer = Scorer::from_record(reader.info(), labels);
    let mut report = HtmlReport::new(Context::from_record(&reader), timeline(&reader), scorer);
    let results = Results::from_watched_run(&mut reader, &mut |event| report.event(event))?;
    warn_if_unfinished(&reader);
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
        title: title(&reader),
        project: project(&reader),
        since: store
            .map(|store| failing_since(store, &reader, &results))
            .unwrap_or_default(),
        facts: facts(&reader),
        state: reader.state(),
        changes,
    };
    // A log that was played has an end, if only one that says that it has none.
    Ok(report.file(&*reader.cases(), about).unwrap_or_default())
}

/// Writes the trace of a run.
pub fn trace(place: &RecordPlace, args: &TraceArgs) -> Result<ExitCode, CommandError> {
    let (mut reader, path) =
        place.open_with_output(&args.run, args.file.as_deref(), "trace.json")?;
    let mut timeline = timeline(&reader);
    reader.play(&mut |event| timeline.event(event))?;
    warn_if_unfinished(&reader);
    write_file(&path, |file| {
        file.write(flotilla_report::trace(&timeline.tracks()).as_bytes())
    })
}

fn timeline(reader: &RunReader) -> Timeline {
    let info = reader.info();
    match info.merged {
        0 | 1 => Timeline::new(info.machine.clone(), Some(info.jobs)),
        parts => Timeline::new(format!("the runners of {parts} shards"), None),
    }
}

fn warn_if_unfinished(reader: &RunReader) {
    let what = match reader.state() {
        RunState::Finished => return,
        RunState::Running => "is still running",
        RunState::Cut => "was killed, or its log is truncated",
    };
    notice!(
        "runner: warning: {} {what}: showing what was recorded",
        reader.name()
    );
}

fn facts(reader: &RunReader) -> Vec<(&'static str, String)> {
    let info = reader.info();
    let command = shell_words::words(info.argv.iter().map(|word| os_string(word)));
    let merged =
        (info.merged > 1).then(|| ("Merged", format!("{} shards; the first one:", info.merged)));
    let own = [
        ("Command", String::from_utf8_lossy(&command).into_owned()),
        ("Tree", info.root.clone()),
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

/// Returns the runs of the same configuration that have ended before this one, the latest first.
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

/// Finds the run to compare with. The same command line comes first: runs in between often are of a few tests only.
fn predecessor(store: &RecordStore, reader: &RunReader) -> Option<RunReader> {
    if reader.state() != RunState::Finished {
        return None;
    }
    earlier_runs(store, reader)
        .max_by_key(|other| (other.info().argv == reader.info().argv, other.number()))
}

/// Returns for each failed test that earlier runs know since when it fails, by its path and variation.
fn failing_since(
    store: &RecordStore,
    reader: &RunReader,
    results: &Results,
) -> HashMap<(String, String), String> {
    let has_failed = |test: &&NamedTest| matches!(results.seen(test), Seen::Verdict(it) if it.is_failure() && !it.as_expected);
    let label = |run: &RunReader| format!("{}{}", title(run), at_commit(run));
    // Each test is followed back until it passes. Until then, this has the first run in which it failed.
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
                log::debug!("an earlier run is left out: {error}");
                continue;
            }
        };
        let run = label(&earlier);
        open.retain(|test, first| {
            let Seen::Verdict(verdict) = then.seen(test) else {
                return true;
            };
            let text = match first {
                _ if verdict.is_failure() => {
                    format!("Fails at least since {}.", first.insert(run.clone()))
                }
                Some(first) => format!("Fails since {first}. Last passed in {run}."),
                None => format!("Fails for the first time. Last passed in {run}."),
            };
            since.insert((test.name.clone(), test.variant.clone()), text);
            verdict.is_failure()
        });
    }
    since
}

fn changes(mut earlier: RunReader, results: &Results) -> Result<PageChanges, CommandError> {
    let before = Results::from_run(&mut earlier)?;
    let mut difference = Difference::between(&before, results);
    if difference.is_partial {
        // A test that only one of the runs has selected or reached has not changed.
        difference
            .newly_failing
            .retain(|one| before.seen(&one.test) != Seen::NotRun);
        difference
            .new_tests
            .retain(|test| before.seen(test) != Seen::NotRun);
        difference.not_run_any_more.clear();
    }
    difference.still_failing.retain(|one| one.before != one.now);
    let change = |test: NamedTest, before| PageChange {
        path: test.name,
        variation: test.variant,
        before,
    };
    let changed = |tests: Vec<ChangedTest>| {
        tests
            .into_iter()
            .map(|one| change(one.test, one.before))
            .collect()
    };
    let named = |tests: Vec<NamedTest>| {
        tests
            .into_iter()
            .map(|test| change(test, String::new()))
            .collect()
    };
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
        against: title(&earlier),
        lists,
        notes: difference.notes,
    })
}
