//! The entry points that plan a request, run its tests and write its reports, however the run ends.

mod context;
mod execution;
mod info;
mod record;
mod reporting;
mod unstarted;

use std::time::Instant;

use flotilla_messages::{ExitCode, RunEnd, StopReason};
use flotilla_plan::plan::{PlanError, PlanIntent, TestPlan};
use flotilla_plan::request::{CutOffPolicy, RunRequest};
use flotilla_report::Console;

pub use self::context::RunContext;
use self::execution::PreparedRun;
pub use self::record::{EarlyStop, FinishedRun, RunError, print_error};
use crate::outputs::discard_old;

/// Plans a request, runs its tests and writes all its reports. Must be called on the main thread,
/// outside of any actix `System`.
///
/// This cannot fail: even an error or a signal before the first test produces a record and reports.
pub fn run(request: &RunRequest, context: &RunContext) -> FinishedRun {
    run_observed(request, context, &mut |_| ())
}

/// Like [`run()`], but passes the plan to `observer` before the first test starts.
pub fn run_observed(
    request: &RunRequest,
    context: &RunContext,
    observer: &mut dyn FnMut(&TestPlan),
) -> FinishedRun {
    let begun = Instant::now();
    discard_old(request);
    let result = context.plan(request, PlanIntent::Run).and_then(|plan| {
        observer(&plan);
        let execution = PreparedRun {
            request,
            context,
            plan,
            begun,
        };
        actix_rt::System::new().block_on(execution.run())
    });
    match result {
        Ok(record) => record,
        Err(EarlyStop::Signal(reason)) => unstarted::finish(
            request,
            context,
            RunEnd::unstarted(reason, begun.elapsed(), None),
            None,
        ),
        Err(EarlyStop::Error(error)) => finish_with_error(request, context, error, begun),
    }
}

/// Finishes a run that is rejected before planning, with this error and exit code. `request` may be
/// incomplete.
pub fn refuse(
    request: &RunRequest,
    context: &RunContext,
    error: &dyn std::fmt::Display,
    exit_code: ExitCode,
) -> FinishedRun {
    print_error(error);
    let stopped = StopReason::CouldNotStart { exit_code };
    let end = RunEnd::unstarted(stopped, std::time::Duration::ZERO, Some(error.to_string()));
    unstarted::finish(request, context, end, None)
}

fn finish_with_error(
    request: &RunRequest,
    context: &RunContext,
    error: RunError,
    begun: Instant,
) -> FinishedRun {
    let elapsed = begun.elapsed();
    let policy = &request.policy;
    let is_out_of_time = policy.total_timeout().is_some_and(|limit| elapsed >= limit);
    let has_console = request.outputs.console.is_some();
    let end = match &error {
        RunError::Plan(PlanError::NothingToRerun(omissions)) => RunEnd {
            omissions: omissions.clone(),
            ..RunEnd::unstarted(StopReason::NothingToRerun, elapsed, None)
        },
        // The total timeout killed the command that lists the tests.
        RunError::Plan(PlanError::Open(_))
            if is_out_of_time && policy.command.cut_off == CutOffPolicy::Repetition =>
        {
            RunEnd::unstarted(StopReason::NoTimeLeft, elapsed, None)
        }
        _ => {
            if has_console {
                print_error(&error);
            }
            let stopped = StopReason::CouldNotStart {
                exit_code: error.exit_code(),
            };
            RunEnd::unstarted(stopped, elapsed, Some(error.to_string()))
        }
    };
    let mut request = request.clone();
    if let RunError::Plan(PlanError::ReportsNameTests(paths)) = &error {
        request.outputs.remove_files(paths);
    }
    let record = unstarted::finish(&request, context, end, Some(&error));
    if has_console && record.end.summary.stopped == Some(StopReason::NothingToRerun) {
        Console::monochrome().line(&error.to_string());
    }
    FinishedRun {
        error: Some(error),
        ..record
    }
}
