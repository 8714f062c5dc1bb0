//! Ends warm running on all machines at the first difference, and warns if it had no effect.

use flotilla_messages::{Event, EventKind, Reporter, Warmth};
use flotilla_suites::Warming;

/// The reporter that does so.
pub struct WarmWatch(pub Warming);

impl Reporter for WarmWatch {
    fn event(&mut self, event: &Event) {
        if let EventKind::Finished(report) = &event.kind
            && report
                .attempts()
                .any(|attempt| attempt.has_warmth(Warmth::Refuted))
        {
            self.0.end();
        }
        if let EventKind::RunFinished(end) = &event.kind
            && end.summary.counts.warm == 0
            // The summary explains these.
            && end.summary.stopped.is_none()
            && !self.0.has_ended()
        {
            notice!(
                "runner: warning: --warm has saved nothing: no verdict is from a warm engine \
                 (FLOTILLA_LOG=info shows the output of engines that ended early)"
            );
        }
    }
}
