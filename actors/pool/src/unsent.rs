//! Finds out whether a client's test has started a program that this machine lacks.
//!
//! A stub takes the place of such a program in `PATH`, and leaves a file when it is started. An exit
//! code would not do, because a negative test or a known failure would accept it.

use std::path::PathBuf;

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_os::ReadRoot;

/// The directory in which stubs report that they were started.
#[derive(Clone, Debug)]
pub struct UnsentReports(pub ReadRoot);

impl UnsentReports {
    /// Returns the file for the processes with this [marker](flotilla_os::process::RunId::value).
    pub fn file(&self, marker: &str) -> PathBuf {
        self.0.join(format!(".started-{marker}"))
    }

    /// Returns the reason if a process with this marker has started a stub. A process that has lost
    /// its marker could belong to any test, so it counts for all that finish later.
    pub fn reason(&self, marker: &str) -> Option<String> {
        let report = self
            .0
            .read(self.file(marker))
            .or_else(|_| self.0.read(self.file("")))
            .ok()?;
        Some(untrusted_text(
            report.split(|byte| *byte == b'\n').next()?,
            LONG,
        ))
    }
}
