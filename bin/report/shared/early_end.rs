//! Why a run ends early, in words.

use flotilla_messages::{CaseId, RunEnd, StopReason, Summary};

/// Returns a sentence for the moment at which the run begins to end.
pub fn announcement(reason: StopReason) -> &'static str {
    match reason {
        StopReason::Interrupted => "Interrupted: stopping tests (press again to kill them).",
        StopReason::Terminated => "Terminated: stopping tests.",
        StopReason::TotalTimeout => "Total timeout reached (--total-timeout-sec): stopping tests.",
        // The option is not named: --until-fail stops there as well.
        StopReason::TooManyFailures(1) => "Stopping after the first failure.",
        StopReason::TooManyFailures(_) => "Too many failures, exiting (--exit-after-n-failures).",
        StopReason::EngineChanged => {
            "The engine has changed: stopping tests (--changing-inputs=allow goes on)."
        }
        StopReason::Broken | StopReason::Infrastructure => "The run cannot continue: stopping tests.",
    }
}

/// Returns a few words for the summary and for reports, such as `stopped after 100 failures: --exit-after-n-failures`;
/// `None` if the run did not end early.
pub fn reason(summary: &Summary) -> Option<String> {
    Some(match summary.stopped? {
        StopReason::Interrupted => "interrupted".into(),
        StopReason::Terminated => "terminated".into(),
        StopReason::TotalTimeout => "total timeout: --total-timeout-sec".into(),
        StopReason::TooManyFailures(1) => "stopped after the first failure".into(),
        StopReason::TooManyFailures(count) => {
            format!("stopped after {count} failures: --exit-after-n-failures")
        }
        StopReason::EngineChanged => "the engine has changed".into(),
        StopReason::Broken => "the run was aborted".into(),
        StopReason::Infrastructure => "infrastructure error".into(),
    })
}

/// As [`reason`], for reports that programs read: with what broke the run off.
pub fn explained(end: &RunEnd) -> Option<String> {
    let reason = reason(&end.summary)?;
    Some(end.cause.iter().fold(reason, |reason, cause| format!("{reason}: {cause}")))
}

/// Formats the number of tests without a verdict, with the reason: `5 not run (interrupted)`; `None` if the run did not
/// end early.
pub fn not_run(summary: &Summary) -> Option<String> {
    let reason = reason(summary)?;
    let errors = summary.counts.infra_errors;
    let others = match (summary.not_run.saturating_sub(errors), summary.listing_complete) {
        (0, true) => reason,
        (0, false) => format!("not all tests were listed ({reason})"),
        (count, true) => format!("{count} not run ({reason})"),
        (count, false) => format!("{count} or more not run ({reason})"),
    };
    let counted = format!("{errors} infrastructure error{}", if errors == 1 { "" } else { "s" });
    Some(match summary.stopped {
        Some(StopReason::Infrastructure) => counted,
        _ if errors > 0 => format!("{counted}, {others}"),
        _ => others,
    })
}

/// Returns why no executor could finish this test, if that is so.
pub fn infra_error(end: &RunEnd, test: CaseId) -> Option<&str> {
    end.infra_errors.iter().find(|error| error.test == test).map(|error| error.reason.as_str())
}
