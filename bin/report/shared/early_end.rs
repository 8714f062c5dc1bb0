//! Why a run ends early, in words.

use flotilla_messages::StopReason;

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
        StopReason::Broken | StopReason::Infrastructure | StopReason::CouldNotStart { .. } => {
            "The run cannot continue: stopping tests."
        }
    }
}
