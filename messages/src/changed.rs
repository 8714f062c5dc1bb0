//! Files that changed under a run, as far as they concern one attempt.

use serde::{Deserialize, Serialize};

/// The changed files that an attempt rests on. Paths are for display, and relative to the root if they are below it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedInputs {
    /// The files that had other content, or were gone.
    pub files: Vec<String>,
    /// The test's source, if a peer ran its scanned content after it had changed. Cases are made on the client, from
    /// the source as it is then.
    pub source: Option<String>,
    /// The changed files with which the test had failed, if this attempt with the scanned content replaces that failure.
    pub failed_with: Vec<String>,
}

impl ChangedInputs {
    /// The maximum number of files in a [note](Self::note).
    const NAMED: usize = 3;

    /// Whether no changed file concerns the attempt.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.source.is_none() && self.failed_with.is_empty()
    }

    /// Formats `ran with a changed t/a.js`; `None` if nothing had changed.
    pub fn note(&self) -> Option<String> {
        if !self.files.is_empty() {
            return Some(format!("ran with a changed {}", Self::list(&self.files)));
        }
        let scanned = self
            .source
            .as_ref()
            .map(|source| format!("{source}, and any flags of the changed one"));
        if self.failed_with.is_empty() {
            return Some(format!("ran with the scanned {}", scanned?));
        }
        let changed = Self::list(&self.failed_with);
        let scanned = scanned.as_deref().unwrap_or("content");
        Some(format!(
            "failed with a changed {changed}, then ran with the scanned {scanned}"
        ))
    }

    fn list(files: &[String]) -> String {
        let (named, others) = files.split_at(files.len().min(Self::NAMED));
        let more = if others.is_empty() {
            String::new()
        } else {
            format!(" and {} more", others.len())
        };
        named.join(", ") + &more
    }
}
