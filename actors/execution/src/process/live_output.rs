//! What tests print while they run.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use flotilla_messages::{CaseId, OutputViewer, PrintedTo, TestName};

/// How much of a process's latest output can be looked at while it runs, in bytes.
const KEPT: usize = 4 << 10;

/// The latest output of one worker's process, which other threads can look at.
#[derive(Default)]
pub struct LiveOutput {
    latest: Mutex<LatestOutput>,
    viewer: Option<Arc<dyn OutputViewer>>,
}

#[derive(Default)]
struct LatestOutput {
    test: Option<CaseId>,
    /// Both streams, in the order in which they were read. At most twice as long as `KEPT`.
    bytes: Vec<u8>,
}

impl LiveOutput {
    /// Creates the output of a worker whose processes `viewer` shows.
    pub(super) fn viewed_by(viewer: Option<Arc<dyn OutputViewer>>) -> Self {
        Self {
            latest: Mutex::default(),
            viewer,
        }
    }

    /// Begins the output of this test's process.
    pub(crate) fn begin(&self, test: CaseId) {
        let mut latest = self.latest();
        latest.test = Some(test);
        latest.bytes.clear();
    }

    /// Tells the viewer that the process of this test is about to be started.
    pub(crate) fn starts(&self, test: &TestName) {
        if let Some(viewer) = &self.viewer {
            viewer.starts(test);
        }
    }

    /// Tells the viewer that the process has ended.
    pub(crate) fn ends(&self) {
        if let Some(viewer) = &self.viewer {
            viewer.ends();
        }
    }

    /// Adds what the process has printed.
    pub(super) fn add(&self, to: PrintedTo, bytes: &[u8]) {
        if let Some(viewer) = &self.viewer {
            viewer.prints(to, bytes);
        }
        let mut latest = self.latest();
        latest
            .bytes
            .extend_from_slice(&bytes[bytes.len().saturating_sub(KEPT)..]);
        if latest.bytes.len() > 2 * KEPT {
            let before = latest.bytes.len() - KEPT;
            latest.bytes.drain(..before);
        }
    }

    /// Returns the test and the last part of its output so far. The test may have ended meanwhile. `None` if there was
    /// none yet.
    pub(crate) fn look(&self) -> Option<(CaseId, Vec<u8>)> {
        let latest = self.latest();
        let from = latest.bytes.len().saturating_sub(KEPT);
        Some((latest.test?, latest.bytes[from..].to_vec()))
    }

    fn latest(&self) -> MutexGuard<'_, LatestOutput> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_the_output_can_be_looked_at() {
        let output = LiveOutput::default();
        assert_eq!(output.look(), None);
        output.begin(CaseId(1));
        output.add(PrintedTo::Stdout, b"one ");
        output.add(PrintedTo::Stderr, b"two");
        assert_eq!(output.look(), Some((CaseId(1), b"one two".to_vec())));
        let many: Vec<u8> = (0..100_000_u32).map(|n| n as u8).collect();
        for piece in many.chunks(999) {
            output.add(PrintedTo::Stdout, piece);
        }
        assert_eq!(output.look().unwrap().1, many[many.len() - KEPT..]);
        output.begin(CaseId(2));
        assert_eq!(output.look(), Some((CaseId(2), Vec::new())));
    }
}
