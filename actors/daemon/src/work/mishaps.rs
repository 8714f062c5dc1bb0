//! What has gone wrong in a job.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use flotilla_execution::executor::{ExecutorEventKind, LeaseId, LeaseResult};
use flotilla_messages::untrusted::{LONG, SHORT, untrusted_text};
use flotilla_messages::{Fingerprint, Outcome, TestName};

/// The maximum number of tests of a job that the log names: mostly, one reason holds for all.
const MAX_LOGGED: usize = 10;

/// Watches the events of a job process.
#[derive(Debug, Default)]
pub struct Mishaps {
    root: Option<PathBuf>,
    any: bool,
    /// The tests whose process is being started, or runs.
    started: BTreeMap<LeaseId, TestName>,
    logged: usize,
}

impl Mishaps {
    /// Begins to watch a job in the workspace with this root.
    pub fn of(root: &Path) -> Self {
        Self {
            root: Some(root.to_owned()),
            ..Self::default()
        }
    }

    /// Takes note of an event in the job of this client, and logs a test that could not be run.
    pub fn note(&mut self, client: Fingerprint, event: &ExecutorEventKind) {
        match event {
            ExecutorEventKind::Started { lease, name, .. } => {
                self.started.insert(*lease, name.clone());
            }
            ExecutorEventKind::Finished { lease, ending } => {
                self.any |= may_be_wrong(ending);
                let name = self.started.remove(lease);
                match ending {
                    LeaseResult::Failed(failed) => {
                        self.log(client, Some(&failed.name), &failed.reason)
                    }
                    LeaseResult::Unable { reason } => self.log(client, name.as_ref(), reason),
                    _ => {}
                }
            }
            // A damaged engine already fails its probe.
            ExecutorEventKind::Lost { .. } | ExecutorEventKind::Died { .. } => self.any = true,
            _ => {}
        }
    }

    /// There is no `name` if the obstacle came before the test's own process, as a setup command does.
    fn log(&mut self, client: Fingerprint, name: Option<&TestName>, reason: &str) {
        if self.logged == MAX_LOGGED {
            return;
        }
        self.logged += 1;
        let name = name.map_or_else(
            || "a test".to_owned(),
            |name| untrusted_text(name.to_string(), SHORT),
        );
        let last = if self.logged == MAX_LOGGED {
            "; further tests of this job are only counted"
        } else {
            ""
        };
        log::warn!(target: "work", "cannot run {name} for {client}: {}{last}", untrusted_text(reason, LONG));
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
