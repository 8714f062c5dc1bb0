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
}

impl ChangedInputs {
    /// The maximum number of files in a [note](Self::note).
    const NAMED: usize = 3;

    /// Whether the attempt rests on no changed file.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty() && self.source.is_none()
    }

    /// Formats `ran with a changed t/a.js`; `None` if nothing had changed.
    pub fn note(&self) -> Option<String> {
        if self.files.is_empty() {
            let source = self.source.as_ref()?;
            return Some(format!("ran with the scanned {source}, and any flags of the changed one"));
        }
        let (named, others) = self.files.split_at(self.files.len().min(Self::NAMED));
        let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        Some(format!("ran with a changed {}{more}", named.join(", ")))
    }
}
