//! `runner runs report` and `runner runs trace`. The log may be anybody's, and is only shown.

use std::fmt::Display;
use std::path::PathBuf;

use clap::Args;
use flotilla_messages::{ExitCode, Reporter, shell_words};
use flotilla_report::record::{RunReader, RunRef, RunState, os_string};
use flotilla_report::{
    self, AboutRun, Context, HtmlReport, PageChange, PageChanges, Scorer, Timeline,
};

use super::{RecordPlace, title, write_file};
use crate::runner::commands::CommandError;
use crate::runner::commands::diff::{ChangedTest, Difference, NamedTest, Results};

options! {
    #[derive(Debug, Args)]
    pub struct ReportArgs {
        /// The run: its number, last, last~N, an exported run, or an event log.
        [path] #[arg(default_value_t)]
        run: RunRef,
        /// The file to write. It is self-contained and works offline.
        [path] #[arg(long, value_name = "FILE")]
        html: PathBuf,
        /// Show the differences from this run [default: the latest earlier one with the same command line, else with
        /// the same configuration].
        [path] #[arg(long, value_name = "RUN")]
        against: Option<RunRef>,
    }
}

options! {
    #[derive(Debug, Args)]
    #[command(allow_missing_positional = true)]
    pub struct TraceArgs {
        /// The run: its number, last, last~N, an exported run, or an event log.
        [path] #[arg(default_value_t)]
        run: RunRef,
        /// The file to write, such as trace.json, for ui.perfetto.dev or chrome://tracing.
        [path] file: PathBuf,
    }
}

/// Writes the HTML report of a run.
pub fn report(place: &RecordPlace, args: &ReportArgs) -> Result<ExitCode, CommandError> {
    let mut reader = place.open(&args.run)?;
    let against = args
        .against
        .as_ref()
        .map(|run| place.open(run))
        .transpose()?;
    let cases = reader.cases();
    let labels = Box::new(move |test| cases.labels(test));
    let scorer = Scorer::from_record(reader.info(), labels);
    let mut report = HtmlReport::new(Context::from_record(&reader), timeline(&reader), scorer);
    let results = Results::from_watched_run(&mut reader, &mut |event| report.event(event))?;
    warn_if_unfinished(&reader);
    let changes = match against {
        Some(earlier) => Some(changes(earlier, &results)?),
        None => predecessor(place, &reader).and_then(|earlier| {
            changes(earlier, &results)
                .inspect_err(|error| notice!("runner: warning: {error}"))
                .ok()
        }),
    };
    let about = AboutRun {
        title: title(&reader),
        facts: facts(&reader),
        state: reader.state(),
        changes,
    };
    // A log that was played has an end, if only one that says that it has none.
    let html = report.file(&*reader.cases(), about).unwrap_or_default();
    write_file(&args.html, |file| file.write(html.as_bytes()))
}

/// Writes the trace of a run.
pub fn trace(place: &RecordPlace, args: &TraceArgs) -> Result<ExitCode, CommandError> {
    let mut reader = place.open(&args.run)?;
    let mut timeline = timeline(&reader);
    reader.play(&mut |event| timeline.event(event))?;
    warn_if_unfinished(&reader);
    write_file(&args.file, |file| {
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

/// Finds the run to compare with. The same command line comes first: runs in between often are of a few tests only.
fn predecessor(place: &RecordPlace, reader: &RunReader) -> Option<RunReader> {
    if reader.state() != RunState::Finished {
        return None;
    }
    let own = reader.number()?;
    let unknown = |error: &dyn Display| log::debug!("no earlier run to compare with: {error}");
    let store = place.store().inspect_err(|error| unknown(error)).ok()?;
    let info = reader.info();
    let ended = store
        .numbers()
        .inspect_err(|error| unknown(error))
        .ok()?
        .into_iter()
        .filter(|number| *number < own && store.brief(*number).is_some());
    ended
        .flat_map(|number| store.open(&RunRef::Number(number)))
        .filter(|other| {
            other.info().configuration == info.configuration && other.info().merged == info.merged
        })
        .max_by_key(|other| (other.info().argv == info.argv, other.number()))
}

fn changes(mut earlier: RunReader, results: &Results) -> Result<PageChanges, CommandError> {
    let mut difference = Difference::between(&Results::from_run(&mut earlier)?, results);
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
