//! Lists the paths that were not sent to peers, after a failure that a missing file could explain.

use std::sync::{Arc, OnceLock};

use flotilla_messages::{CrossCheckFinding, Event, EventKind, Reporter, TestReport};
use flotilla_proxy::proxy::OmissionHint;

/// Once this many bytes of output have been collected, later failures are not searched for file
/// names.
const MAX_OUTPUT: usize = 1 << 20;

/// A reporter that lists the omitted and excluded paths, if they could explain a result.
pub struct OmittedPathsReporter {
    /// Is set when the inputs have been scanned.
    hint: Arc<OnceLock<OmissionHint>>,
    /// The combined output of the tests that failed only on peers, or `None` if there were no such
    /// tests.
    output: Option<String>,
}

impl OmittedPathsReporter {
    pub fn new(hint: Arc<OnceLock<OmissionHint>>) -> Self {
        Self { hint, output: None }
    }

    fn add_failure(&mut self, attempt: &TestReport) {
        let collected = self.output.get_or_insert_default();
        if collected.len() < MAX_OUTPUT {
            let streams = attempt
                .output
                .iter()
                .flat_map(|output| [&output.stdout, &output.stderr]);
            let texts = streams.map(|stream| String::from_utf8_lossy(&stream.bytes).into_owned());
            collected.extend(texts.chain(attempt.explanation()).map(|text| text + "\n"));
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
                if let Some(attempt) = report
                    .overruled()
                    .or(failed_only_on_peers.then_some(report))
                {
                    self.add_failure(attempt);
                }
            }
            EventKind::RunFinished(end)
                if self.output.is_some() || !end.infra_errors.is_empty() =>
            {
                let output = self.output.as_deref().unwrap_or_default();
                if let Some(hint) = self.hint.get().and_then(|hint| hint.text(output)) {
                    notice!("runner: {hint}");
                }
            }
            _ => {}
        }
    }
}
