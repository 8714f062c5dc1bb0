//! Names the paths that peers did not get, after a result that they could explain.

use std::sync::{Arc, OnceLock};

use flotilla_messages::{CrossCheckFinding, Event, EventKind, Reporter};

/// A reporter that names the omitted and excluded paths, if they could explain a result.
pub struct OmittedPathsReporter {
    /// Is set when the inputs have been scanned, if anything was left out.
    hint: Arc<OnceLock<String>>,
    may_be_needed: bool,
}

impl OmittedPathsReporter {
    pub fn new(hint: Arc<OnceLock<String>>) -> Self {
        Self {
            hint,
            may_be_needed: false,
        }
    }
}

impl Reporter for OmittedPathsReporter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => {
                let failed_only_on_peers = !report.as_expected
                    && report.place.peer().is_some()
                    && !matches!(
                        report.finding(),
                        Some(CrossCheckFinding::Flaky | CrossCheckFinding::NotChecked)
                    );
                self.may_be_needed |= failed_only_on_peers || report.overruled().is_some();
            }
            EventKind::RunFinished(end) if self.may_be_needed || !end.infra_errors.is_empty() => {
                if let Some(hint) = self.hint.get() {
                    notice!("runner: {hint}");
                }
            }
            _ => {}
        }
    }
}
