//! What has gone wrong in a job.

use std::path::{Path, PathBuf};

use flotilla_messages::Outcome;

use crate::execution::executor::{ExecutorEventKind, LeaseResult};

/// Watches the events of a job host.
#[derive(Debug, Default)]
pub struct Mishaps {
    root: Option<PathBuf>,
    any: bool,
}

impl Mishaps {
    /// Begins to watch a job in the workspace with this root.
    pub fn of(root: &Path) -> Self {
        Self { root: Some(root.to_owned()), ..Self::default() }
    }

    /// Takes note of an event.
    pub fn note(&mut self, event: &ExecutorEventKind) {
        self.any |= match event {
            ExecutorEventKind::Finished { ending, .. } => may_be_wrong(ending),
            // A damaged engine already fails its probe.
            ExecutorEventKind::Lost { .. } => true,
            _ => false,
        };
    }

    /// Returns the root of the workspace, if damage in it could explain what has happened.
    pub fn suspect(&self) -> Option<PathBuf> {
        self.root.clone().filter(|_| self.any)
    }
}

/// Whether a client may find this result wrong. Its word is not awaited: one that runs no tests itself cannot tell.
fn may_be_wrong(ending: &LeaseResult) -> bool {
    match ending {
        LeaseResult::Withdrawn => false,
        LeaseResult::Judged(judged) if judged.run.judgement.outcome == Outcome::Skip => true,
        _ => ending.as_expected() != Some(true),
    }
}
