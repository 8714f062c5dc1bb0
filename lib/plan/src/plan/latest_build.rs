//! Finds the most recently tested builds of a V8 checkout, for commands that refer to earlier runs.

use std::path::Path;
use std::time::{Duration, SystemTime};

use flotilla_history::LastRun;
use flotilla_options::Origin;
use flotilla_report::record::{RecordStore, RunRef};
use flotilla_suites::{OpenError, TreeLayout};

use super::error::PlanError;
use super::setup::TreeSetup;
use crate::history::file_path_in_build;
use crate::request::RunRequest;

/// Returns the most recently tested builds as a comma-separated value for `outdir`. Returns `None`
/// unless the checkout has several builds and no setting selects one.
pub fn latest_builds(request: &RunRequest) -> Option<String> {
    if request.test_target.layout != TreeLayout::V8
        || request.origins.chooses_build(Origin::CommandLine)
    {
        return None;
    }
    let Err(PlanError::Open(OpenError::SeveralBuilds { mut found })) =
        TreeSetup::new(request).ok()?.describe()
    else {
        return None;
    };
    let last_used = |dir: &String| last_run_in(&request.test_target.root.join(dir));
    let latest = found.iter().filter_map(last_used).max()?;
    found.retain(|dir| last_used(dir) == Some(latest));
    Some(found.join(","))
}

/// Returns when a build was last tested. The record of a run of several builds is not stored in any
/// of them, so this also reads the build's history, where such a run stores the same start time for
/// each build.
fn last_run_in(build: &Path) -> Option<SystemTime> {
    let history = file_path_in_build(build);
    let recorded = RecordStore::beside(&history)
        .open(&RunRef::Last(0))
        .ok()
        .map(|record| record.started());
    let last = LastRun::read(&history).ok().flatten();
    let stored = last.and_then(|last| {
        SystemTime::UNIX_EPOCH.checked_add(Duration::from_nanos(last.run.id.try_into().ok()?))
    });
    recorded.max(stored)
}
