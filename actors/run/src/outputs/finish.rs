//! The shutdown sequence shared by every run, which writes all reports with the same conclusion.
//!
//! A report that cannot be written makes the run incomplete, and every other report must reflect
//! that. Reports are therefore finished in order, starting with those that are easiest to correct:
//!
//! 1. Files are written in full, and rewritten whenever another report fails.
//! 2. Devices, pipes and logs can be written only once. A failure there is still reflected in the
//!    files and in all later outputs.
//! 3. The console and the run record are last. The exit code is the conclusion in the record's last
//!    line.

use std::path::PathBuf;

use flotilla_messages::{Event, EventKind, ExitCode, RunEnd, RunOmission};
use flotilla_os::interrupts::InterruptStream;
use flotilla_report::ReportFiles;

use super::recording::EventRecording;
use super::relay::{EventRelay, FinalEventStage};

/// The result of finishing a run's outputs.
pub struct FinishedOutputs {
    /// How the run ended. Its omissions include the reports that could not be written.
    pub end: RunEnd,
    /// The files that the run has written.
    pub written: Vec<PathBuf>,
    /// The number of the run's record.
    pub number: Option<u64>,
    /// Why the run has no complete record. This never fails the run.
    pub why_unrecorded: Option<String>,
}

/// The outputs of a run whose tests have finished.
pub(super) struct ClosingOutputs {
    pub relay: EventRelay,
    pub files: ReportFiles,
    pub recording: EventRecording,
    /// The final event. Its `RunEnd` is replaced by `end`.
    pub last: Event,
    pub end: RunEnd,
    /// Whether the run passes once all its unexpected results are recorded.
    pub may_accept: bool,
}

/// Finishes all outputs with `closing.end`. The live reporters have already received
/// `closing.last`.
pub(super) async fn finish(mut closing: ClosingOutputs) -> FinishedOutputs {
    if closing.end.is_invalid() {
        closing.relay.remove(FinalEventStage::Update);
    }
    closing
        .recording
        .prune_and_wait_for_log(&closing.files, wait_for_interrupt())
        .await;
    closing.note_losses();
    closing.write_documents();
    closing.conclude(FinalEventStage::Update);
    closing.end.updated = closing.files.delivery.updated();
    if closing.may_accept && closing.files.delivery.is_accepted() {
        closing.end.is_accepted = true;
        closing.write_documents();
    }
    closing.settle();
    closing
        .recording
        .flush_events(None, &closing.files, wait_for_interrupt())
        .await;
    closing.settle();

    while closing.files.delivery.send_to_device() {
        closing.settle();
    }
    closing
        .files
        .delivery
        .send_to_pipes(wait_for_interrupt())
        .await;
    closing.settle();
    closing.conclude(FinalEventStage::Log);
    closing.settle();
    let last = closing.last_event();
    closing
        .recording
        .flush_events(Some(&last), &closing.files, wait_for_interrupt())
        .await;
    closing.settle();

    closing.conclude(FinalEventStage::Console);
    closing.conclude(FinalEventStage::Summary);
    if let Some(note) = closing.files.delivery.closing_note() {
        notice!("{note}");
    }
    while closing.files.delivery.send_to_stream() {
        closing.settle();
    }
    closing.settle();
    let last = closing.last_event();
    let (number, why_unrecorded) = closing.recording.close(&last);
    FinishedOutputs {
        end: closing.end,
        written: closing.files.delivery.written(),
        number,
        why_unrecorded,
    }
}

impl ClosingOutputs {
    fn last_event(&self) -> Event {
        Event {
            kind: EventKind::RunFinished(Box::new(self.end.clone())),
            ..self.last
        }
    }

    fn conclude(&self, stage: FinalEventStage) {
        self.relay.conclude(stage, &self.last_event());
    }

    fn write_documents(&mut self) {
        self.conclude(FinalEventStage::Document);
        self.recording.write_analysis(&self.last_event());
    }

    /// Rewrites the documents until no new report fails. This terminates because each report fails
    /// at most once.
    fn settle(&mut self) {
        while self.note_losses() {
            self.write_documents();
        }
    }

    /// Adds the reports that could not be written to the conclusion. Returns whether there were any
    /// new ones.
    fn note_losses(&mut self) -> bool {
        let mut losses = self.files.delivery.lost();
        for panic in self.relay.take_panics() {
            let reason = format!("internal error: a reporter failed: {panic}");
            notice!("runner: {reason}");
            losses.push(RunOmission::new(reason, ExitCode::Broken));
        }
        losses.retain(|loss| !self.end.omissions.contains(loss));
        let has_new = !losses.is_empty();
        self.end.omissions.append(&mut losses);
        has_new
    }
}

/// Waits for an interrupt. Interrupts received before the call are ignored.
pub async fn wait_for_interrupt() {
    match InterruptStream::catch() {
        Ok(mut interrupts) => {
            interrupts.next().await;
        }
        Err(error) => {
            log::debug!("cannot catch interrupts: {error}");
            std::future::pending::<()>().await;
        }
    }
}
