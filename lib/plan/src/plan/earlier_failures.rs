//! Finds the tests for `--rerun-failed` in the history, or in a run's record.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use flotilla_history::{
    BuildHistory, DatabaseError, HistoryReader, LastFailure, LastRun, OutstandingTest,
};
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_messages::{EventKind, FailureConditions, TestCaseProvider};
use flotilla_os::files::is_being_written;
use flotilla_report::record::{EventLogReader, RecordError, RecordStore, RunRef, RunState};
use flotilla_suites::{TreeDescription, TreeLayout};

use super::error::PlanError;
use crate::history;
use crate::request::{RedRun, RerunSelection, RunRequest};

/// Returns the tests whose last result in the request's configurations is failed, flaky or not reached.
///
/// # Errors
/// Fails if the history cannot be read, or if none of the `suites` has run in these configurations.
/// If `suites` is empty, a run of any suite is enough.
pub fn in_history(
    descriptions: &[TreeDescription],
    suites: &[&str],
    request: &RunRequest,
) -> Result<RerunSelection, PlanError> {
    if request.policy.no_history {
        return Err(PlanError::NoHistory);
    }
    let builds = history::build_histories(descriptions, request);
    let mut last = last_ordinary_run(descriptions, &builds, request)?;
    last.files = builds.iter().map(|build| build.path.clone()).collect();
    let mut stored = Vec::new();
    let joint =
        history::joint_history(descriptions, request).filter(|joint| !builds.contains(joint));
    for build in builds.iter().chain(&joint) {
        stored.extend(HistoryReader::open(&build.path)?.map(|reader| (build, reader)));
    }

    // A run writes failures to the history with a delay, and the tests that it did not reach only
    // when it ends. If the run was killed, the history may lack both, so read them from the run's
    // record.
    if let Some((started, mut killed)) = killed_run(descriptions, request) {
        let is_outdated = |id: &String| {
            stored.iter().any(|(build, reader)| {
                let time = |id: String| reader.last_time(build.configurations.of(&id), &id).ok()?;
                build.stored_id(id).and_then(time) > Some(started)
            })
        };
        killed.failed.retain(|id, _| !is_outdated(id));
        killed.unrun.retain(|id| !is_outdated(id));
        last.failed.extend(killed.failed);
        last.unrun.extend(killed.unrun);
        last.is_incomplete = true;
    }

    let mut has_run = last.is_incomplete || last.last_run.is_taken_over;
    for (build, reader) in &stored {
        for configuration in build.configurations.all() {
            for test in reader.outstanding(configuration)? {
                if build.configurations.of(&test.id) != configuration
                    || Some(*build) == joint.as_ref() && has_later_result(&test, &stored)?
                {
                    continue;
                }
                let id = build.id_in_run(&test.id);
                has_run |=
                    suites.is_empty() || suites.contains(&id.split('/').next().unwrap_or_default());
                match test.failure {
                    Some(conditions) => {
                        last.failed.entry(id).or_insert(conditions);
                    }
                    None => {
                        last.unrun.insert(id);
                    }
                }
            }
            has_run = has_run || suites.is_empty() && reader.has_results(configuration, "")?;
        }
        for suite in suites {
            has_run = has_run
                || reader.has_results(build.configurations.of(suite), &format!("{suite}/"))?;
        }
    }
    last.unrun.retain(|id| !last.failed.contains_key(id));
    if has_run {
        return Ok(last);
    }

    let names = history::configuration_names(descriptions, request);
    let mut others = BTreeSet::new();
    for (_, reader) in &stored {
        others.extend(reader.configurations()?);
    }
    let configuration = suites
        .first()
        .map_or(&*names.shared, |suite| names.of(suite));
    others.remove(configuration);
    let RedRun {
        elsewhere, command, ..
    } = last.last_run;
    Err(PlanError::NoRuns {
        suites: (!suites.is_empty()).then(|| suites.join(", ")),
        configuration: configuration.into(),
        others: others.into_iter().collect(),
        last_command: (!elsewhere.is_empty()).then_some(command),
    })
}

/// Whether `test`, a result from the joint history of several builds, is superseded by a result in
/// the history of the test's own build.
fn has_later_result(
    test: &OutstandingTest,
    stored: &[(&BuildHistory, HistoryReader)],
) -> Result<bool, DatabaseError> {
    for (build, reader) in stored.iter().filter(|(build, _)| build.label.is_some()) {
        if let Some(id) = build.stored_id(&test.id) {
            return Ok(reader.last_time(build.configurations.of(&id), &id)? >= Some(test.time));
        }
    }
    Ok(false)
}

/// Returns the failures of the checkout's last run without `--rerun-failed`, which may have tested
/// other builds. The failures are always listed in `last_run`, but are only selected for the rerun
/// if that run had [the same engine and command](RedRun::is_taken_over) as the request.
fn last_ordinary_run(
    descriptions: &[TreeDescription],
    builds: &[BuildHistory],
    request: &RunRequest,
) -> Result<RerunSelection, DatabaseError> {
    let own = BTreeSet::from_iter(builds.iter().map(|build| build.path.clone()));
    let mut runs = Vec::new();
    for path in &own | &usual_history_files(request) {
        match LastRun::read(&path) {
            Ok(last) => runs.extend(last.map(|last| (path, last))),
            Err(error) if own.contains(&path) => return Err(error),
            // An unreadable history in an unrelated build directory must not make every rerun fail.
            Err(error) => log::info!("ignoring the history of another build: {error}"),
        }
    }
    let Some(newest) = runs
        .iter()
        .map(|(_, last)| last.run.clone())
        .max_by_key(|run| run.id)
    else {
        return Ok(RerunSelection::default());
    };
    let this = history::ordinary_run(descriptions, request);
    let is_same_engine = newest.engine == this.engine;
    let is_taken_over = is_same_engine
        && (&newest.request, &newest.dir) == (&this.request, &this.dir)
        && request.selection.shard.is_none();
    let here = request.environment.here.as_deref();
    let mut command = if is_same_engine {
        newest.command
    } else {
        newest.engine_command
    };
    if here != Some(newest.dir.as_ref()) {
        command += &format!(" (in {})", newest.dir);
    }
    let mut selection = RerunSelection::default();
    let red = &mut selection.last_run;
    red.command = untrusted_text(command, LONG);
    for (path, last) in runs
        .into_iter()
        .filter(|(_, last)| last.run.id == newest.id)
    {
        let same_build = builds.iter().find(|build| build.path == path);
        for LastFailure {
            configuration,
            id,
            conditions,
        } in last.failures
        {
            if is_taken_over {
                red.is_taken_over = true;
                // The settings may have changed since that run. If the failure's build is not among
                // the selected builds, rerun the test in all of them.
                for build in same_build.map_or(builds, std::slice::from_ref) {
                    red.here.insert(build.id_in_run(&id));
                    selection
                        .failed
                        .insert(build.id_in_run(&id), conditions.clone());
                }
            } else if let Some(build) = same_build
                && build.configurations.of(&id) == configuration
            {
                red.here.insert(build.id_in_run(&id));
            } else {
                red.elsewhere.insert(id);
            }
        }
    }
    Ok(selection)
}

/// Returns the start time (in Unix seconds) and the tests to rerun of the last run without
/// `--rerun-failed`, if that run was killed.
///
/// Returns `None` unless that run has the same configuration or rerun command as the request. Runs
/// in progress and unreadable records are ignored.
fn killed_run(
    descriptions: &[TreeDescription],
    request: &RunRequest,
) -> Option<(u64, RerunSelection)> {
    let store = RecordStore::beside(&history::file_path(descriptions, request)?);
    let (number, mut reader) = store.numbers().ok()?.into_iter().rev().find_map(|number| {
        let is_running = is_being_written(&store.file(number).ok()?);
        let reader = store.open(&RunRef::Number(number)).ok()?;
        (!is_running && !reader.info().request.reruns).then_some((number, reader))
    })?;
    let info = reader.info();
    let command = info.rerun.as_ref().map(|rerun| &rerun.command);
    let is_alike = info.configuration == history::configuration_names(descriptions, request).shared
        || command == Some(&history::ordinary_run(descriptions, request).command);
    if !is_alike || store.brief(number).is_some() {
        return None;
    }
    let tests = read_record(&mut reader).ok()?;
    let started = reader.started().duration_since(UNIX_EPOCH).ok()?.as_secs();
    (reader.state() == RunState::Cut).then_some((started, tests))
}

/// Returns the paths at which a checkout may have history files: in the cache, and in the builds
/// under `out` and `out.gn`.
fn usual_history_files(request: &RunRequest) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::from_iter(history::file_path_in_cache(request));
    if request.test_target.layout != TreeLayout::Plain {
        for parent in ["out", "out.gn"].map(|name| request.test_target.root.join(name)) {
            let builds = parent.read_dir().into_iter().flatten().flatten();
            files.extend(builds.map(|build| history::file_path_in_build(&build.path())));
            files.insert(history::file_path_in_build(&parent));
        }
    }
    files
}

/// Returns the tests that failed, were flaky or did not run in a recorded run.
///
/// # Errors
/// Fails if the log cannot be read, if the run is still in progress, or if the log would wrongly
/// suggest that there is nothing to rerun.
pub fn in_record(
    run: &RunRef,
    descriptions: &[TreeDescription],
    request: &RunRequest,
) -> Result<RerunSelection, PlanError> {
    let history_file = history::file_path(descriptions, request).ok_or(PlanError::NoRecords)?;
    let mut reader = RecordStore::beside(&history_file).open(run)?;
    let mut last = read_record(&mut reader)?;
    reader.check_ended()?;
    reader.check_valid()?;
    if last.is_incomplete && last.is_empty() {
        return Err(PlanError::UnknownRest(reader.name()));
    }

    let then = history::recorded_names(reader.info());
    let now = history::configuration_names(descriptions, request);
    let others = last
        .failed
        .keys()
        .filter(|id| then.of(id) != now.of(id) && !then.of(id).is_empty());
    let others = BTreeSet::from_iter(others.map(|id| then.of(id).to_owned()));
    last.other_configurations = others.into_iter().collect();
    last.last_run.here = last.failed.keys().cloned().collect();
    let command = reader.info().rerun.as_ref().map(|rerun| &rerun.command);
    last.last_run.command = command.map_or("pass that run's --variants".into(), |command| {
        untrusted_text(command, LONG)
    });
    Ok(last)
}

/// Reads a record to its end, and returns the tests that failed, were flaky or did not run.
fn read_record(reader: &mut EventLogReader) -> Result<RerunSelection, RecordError> {
    let cases = reader.cases();
    let zone = reader.info().again_env.get("TZ").cloned();
    let mut last = RerunSelection::default();
    let mut lists_all_unrun = false;
    let mut in_flight = BTreeSet::new();
    for event in reader.by_ref() {
        match event?.kind {
            EventKind::Placed(placement) => {
                in_flight.insert(placement.test);
            }
            EventKind::Started { test, .. } => {
                in_flight.insert(test);
            }
            EventKind::Finished(report) | EventKind::Rerun(report) => {
                in_flight.remove(&report.test);
                if !report.as_expected || report.flaky() {
                    let conditions = FailureConditions::new(&report, zone.as_deref());
                    // All rounds of a repeated test share one id.
                    last.failed.entry(report.id).or_insert(conditions);
                }
            }
            EventKind::RunFinished(end) => {
                // The end of a log lists the stable ids of the tests that did not run. Use those
                // ids rather than deriving them from the tests' names below.
                in_flight.retain(|test| cases.stable_id(*test).is_none());
                last.unrun
                    .extend(end.not_run.iter().filter_map(|test| cases.stable_id(*test)));
                lists_all_unrun =
                    end.summary.listing_complete && end.summary.not_run == end.not_run.len() as u64;
            }
            _ => {}
        }
    }
    // The run was killed while these tests were running.
    let repeats = reader.repeats();
    for test in in_flight {
        last.unrun
            .insert(repeats.shared_name(&cases.name(test)).id());
    }
    last.unrun.retain(|id| !last.failed.contains_key(id));
    last.is_incomplete = !lists_all_unrun;
    Ok(last)
}
