//! The one end of every run: writes all reports with the same conclusion.
//!
//! A report that cannot be written makes the run incomplete, and every other report must say that. So the reports end in
//! the order of how well they can be taken back:
//!
//! 1. Files are written whole, and again whenever a report is lost.
//! 2. Devices, pipes and logs get their one version. A loss there is still seen by the files and by all that follow.
//! 3. The console and the record come last. The exit code is the conclusion of the record's last line.

use std::path::PathBuf;

use flotilla_messages::{Event, EventKind, ExitCode, Omission, RunEnd};
use flotilla_os::interrupts::Interrupts;
use flotilla_report::ReportFiles;

use super::recording::Recording;
use super::relay::{Relay, Stage};

/// What came of the outputs of a run.
pub struct Finished {
    /// The end of the run, with the reports that were lost among its omissions.
    pub end: RunEnd,
    /// The files that the run has written.
    pub written: Vec<PathBuf>,
    /// The number of its record.
    pub number: Option<u64>,
    /// Why it has no whole record. That never fails a run.
    pub why_unrecorded: Option<String>,
}

/// The outputs of a run whose tests have ended.
pub(super) struct Closing {
    pub relay: Relay,
    pub files: ReportFiles,
    pub recording: Recording,
    /// The last event, whose end is replaced by `end`.
    pub last: Event,
    pub end: RunEnd,
    /// Whether the run passes once all its unexpected results are recorded.
    pub may_accept: bool,
}

/// Ends all outputs with `closing.end`. The live reporters have already seen `closing.last`.
pub(super) async fn finish(mut closing: Closing) -> Finished {
    if closing.end.is_invalid() {
        closing.files.delivery.withhold();
        closing.relay.remove(Stage::Update);
    }
    closing
        .recording
        .wait_for_log(&closing.files, interrupted())
        .await;
    closing.note_losses();
    closing.write_documents();
    closing.conclude(Stage::Update);
    if closing.may_accept && closing.files.delivery.is_accepted() {
        closing.end.is_accepted = true;
        closing.write_documents();
    }
    closing.settle();
    closing
        .recording
        .flush_events(None, &closing.files, interrupted())
        .await;
    closing.settle();

    while closing.files.delivery.send_to_device() {
        closing.settle();
    }
    closing.files.delivery.send_to_pipes(interrupted()).await;
    closing.settle();
    closing.conclude(Stage::Log);
    closing.settle();
    let last = closing.last_event();
    closing
        .recording
        .flush_events(Some(&last), &closing.files, interrupted())
        .await;
    closing.settle();

    closing.conclude(Stage::Console);
    closing.conclude(Stage::Summary);
    while closing.files.delivery.send_to_stream() {
        closing.settle();
    }
    closing.settle();
    let last = closing.last_event();
    let (number, why_unrecorded) = closing.recording.close(&last);
    Finished {
        end: closing.end,
        written: closing.files.delivery.written(),
        number,
        why_unrecorded,
    }
}

impl Closing {
    fn last_event(&self) -> Event {
        Event {
            kind: EventKind::RunFinished(Box::new(self.end.clone())),
            ..self.last
        }
    }

    fn conclude(&self, stage: Stage) {
        self.relay.conclude(stage, &self.last_event());
    }

    fn write_documents(&self) {
        self.conclude(Stage::Document);
        self.recording.write_page(&self.last_event());
    }

    /// Writes the documents again until none is lost any more. That ends, since each is lost at most once.
    fn settle(&mut self) {
        while self.note_losses() {
            self.write_documents();
        }
    }

    /// Adds the reports that were lost to the conclusion. Returns whether any of them is new.
    fn note_losses(&mut self) -> bool {
        let mut losses = self.files.delivery.lost();
        for panic in self.relay.take_panics() {
            let reason = format!("internal error: a reporter failed: {panic}");
            notice!("runner: {reason}");
            losses.push(Omission {
                reason,
                exit_code: ExitCode::Broken,
            });
        }
        losses.retain(|loss| !self.end.omissions.contains(loss));
        let has_new = !losses.is_empty();
        self.end.omissions.append(&mut losses);
        has_new
    }
}

/// Waits for a request to end the program. One that came before the call does not count.
pub async fn interrupted() {
    match Interrupts::catch() {
        Ok(mut interrupts) => {
            interrupts.next().await;
        }
        Err(error) => {
            log::debug!("cannot catch interrupts: {error}");
            std::future::pending::<()>().await;
        }
    }
}
