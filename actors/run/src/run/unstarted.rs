//! Finishes a run that stops before its first test: because of a signal or an error, or because
//! there is nothing to do.
//!
//! Such a run still writes its reports; otherwise the files and record of an earlier run would be
//! mistaken for this run's. Only the `--write-expectations` list is left unchanged, since there are
//! no new results.

use std::path::PathBuf;
use std::sync::Arc;

use flotilla_messages::{ExitCode, RunEnd, StopReason};
use flotilla_options::key;
use flotilla_plan::plan::{PlanError, TreeSetup};
use flotilla_plan::request::{BuildOptions, RunRequest};
use flotilla_report::record::{EventEncoder, RecordStore, RecordedCases, RunInfo};
use flotilla_report::{Console, ProgressStyle, ReporterContext, ScoreAccumulator, TapReporter};
use flotilla_suites::OpenError;

use super::context::RunContext;
use super::record::{FinishedRun, RunError, print_error};
use crate::outputs::{
    EventRecording, FinalEventStage, ReporterSet, report_files, reserve_list, run_info,
};

/// Writes the reports for a run that stopped with `end`, possibly because of an `error`.
pub(super) fn finish(
    request: &RunRequest,
    context: &RunContext,
    end: RunEnd,
    error: Option<&RunError>,
) -> FinishedRun {
    let outputs = &request.outputs;
    let mut files = report_files(request);
    reserve_list(outputs, &mut files);
    let report_context = ReporterContext::new(run_info(request, &request.selection.words()));
    // The run never opened its tree, so it has no tests.
    let cases = Arc::new(RecordedCases::default());
    let mut reporters = ReporterSet::new(
        outputs,
        &report_context,
        cases.clone(),
        files,
        request.environment.warnings.clone(),
    );
    reporters.add_reports();
    // If the tests have no scores, leave the `--conformance` file untouched.
    if !matches!(error, Some(RunError::Plan(PlanError::NoConformance))) {
        reporters.add_conformance(ScoreAccumulator::new(Box::new(|_| None), Vec::new()));
    }
    if outputs
        .console
        .as_ref()
        .is_some_and(|console| console.progress == Some(ProgressStyle::Tap))
    {
        reporters.add(
            FinalEventStage::Console,
            TapReporter::new(Console::monochrome()),
        );
    }
    // Every other stop reason prints its own message.
    if matches!(
        end.summary.stopped,
        Some(StopReason::Interrupted | StopReason::Terminated)
    ) {
        reporters.add_summary(None);
    }

    // A run that stops at a usage error, such as a misspelled name, or that has nothing to do
    // should not become the `last` run, unless it has overwritten the previous run's reports.
    let is_uninteresting = matches!(
        end.conclusion().exit_code,
        ExitCode::Usage | ExitCode::Success
    ) || end.summary.stopped == Some(StopReason::NothingToRerun)
        || error.is_some_and(|error| is_typo(error, request));
    let has_files = !reporters.files.has_only_streams()
        || outputs.live.events.is_some()
        || outputs.live.html.is_some();
    let store = if is_uninteresting && !has_files {
        None
    } else {
        store(request)
    };
    let recording = EventRecording::new(
        request,
        store,
        &context.events,
        &mut reporters.files,
        &mut reporters.errors,
    );
    reporters.add_recording(recording, || EventEncoder {
        info: RunInfo::clone(&report_context.run),
        cases,
        build_matrix: None,
        find_failed_file: Box::new(|_| None),
        secrets: request.secrets(),
    });

    // Write the other files even if one of them cannot be written.
    for error in &reporters.errors {
        // The error that stopped the run has already been printed and is part of the conclusion.
        if end.cause != Some(error.to_string()) {
            print_error(error);
            reporters.files.delivery.lose(error);
        }
    }
    FinishedRun::new(actix_rt::System::new().block_on(reporters.finish(end)))
}

/// Whether a run was probably refused for a typo, although the error is not a usage error.
fn is_typo(error: &RunError, request: &RunRequest) -> bool {
    let RunError::Plan(error) = error else {
        return false;
    };
    let is_shell_typed = request.origins.is_typed(key!(BuildOptions.shell));
    let is_missing = |shell: PathBuf| {
        !request.test_target.root.join(&shell).exists() && which::which(shell).is_err()
    };
    matches!(error, PlanError::Open(OpenError::UnknownVariant { .. }))
        || (is_shell_typed && request.test_target.engine().is_some_and(is_missing))
}

/// Returns where the run is recorded, if its build can be found.
fn store(request: &RunRequest) -> Option<RecordStore> {
    if !request.outputs.record {
        return None;
    }
    match TreeSetup::new(request).and_then(|setup| setup.history_file(request)) {
        Ok(history) => history.as_deref().map(RecordStore::beside),
        Err(error) => {
            log::debug!("the run is not recorded: {error}");
            None
        }
    }
}
