//! Reports a run's progress to the local daemon.

use std::path::Path;

use flotilla_messages::port::activity::{RunDescription, RunProgress};
use flotilla_messages::{Event, EventKind, ExecutionPlace, Reporter, RunStats, RunStatus};

use super::DaemonSession;

/// Reports a run's progress to the daemon for its status page, once a second and when the run
/// finishes.
pub struct ProgressReporter {
    /// Cleared when the run finishes, because any remaining clone would keep the session alive.
    daemon: Option<DaemonSession>,
    progress: RunProgress,
}

impl ProgressReporter {
    /// Creates the reporter of a run of these suites in the tree at `root`.
    pub fn new<'a>(
        daemon: DaemonSession,
        root: &Path,
        suites: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let subject = RunDescription::of_suites(&root.to_string_lossy(), suites);
        Self {
            daemon: Some(daemon),
            progress: RunProgress {
                subject,
                ..RunProgress::default()
            },
        }
    }

    fn send(&mut self, stats: &RunStats, running: usize) {
        self.progress.total = stats.listing_complete.then_some(stats.listed);
        self.progress.finished = stats.counts.finished();
        self.progress.unexpected = stats.counts.unexpected;
        self.progress.here.running = running.try_into().unwrap_or(u32::MAX);
        if let Some(daemon) = &self.daemon {
            daemon.inform_progress(self.progress.clone());
        }
    }
}

impl Reporter for ProgressReporter {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(test) | EventKind::Rerun(test) | EventKind::Held(test)
                if test.place == ExecutionPlace::Local && test.output.is_some() =>
            {
                self.progress.here.ran += 1;
                self.progress.here.unexpected += u64::from(!test.as_expected);
            }
            EventKind::RunFinished(_) => {
                self.send(&event.stats, 0);
                self.daemon = None;
            }
            _ => {}
        }
    }

    fn wants_ticks(&self) -> bool {
        true
    }

    fn tick(&mut self, status: &RunStatus) {
        if status.elapsed.as_secs() > self.progress.seconds {
            self.progress.seconds = status.elapsed.as_secs();
            self.send(
                &status.stats,
                status
                    .running
                    .iter()
                    .filter(|test| test.place == ExecutionPlace::Local)
                    .count(),
            );
        }
    }
}
