//! How many tests an engine passes, by area and edition, or by module. Printed at the end, and written by
//! `--conformance`.

use flotilla_actors::Reporter;
use flotilla_messages::{Event, EventKind};

use crate::report::files::file::ReportFile;
use crate::report::shared::console::Console;
use crate::report::shared::scores::Scorer;

/// A reporter that counts conformance during the run.
pub struct Conformance {
    console: Console,
    file: Option<ReportFile>,
    scorer: Scorer,
}

impl Conformance {
    /// Creates a reporter that prints to `console` and writes `file`: as JSON if the file is called `.json`, otherwise
    /// as Markdown.
    pub fn new(console: Console, file: Option<ReportFile>, scorer: Scorer) -> Self {
        Self { console, file, scorer }
    }

    fn write(&mut self) {
        let Some(file) = &self.file else { return };
        let bytes = match file.is_called("json") {
            true => self.scorer.scores().json().unwrap_or_default(),
            false => self.scorer.scores().tables(2).into_bytes(),
        };
        if let Err(error) = file.write(&bytes) {
            self.console.line(&error.to_string());
        }
    }
}

impl Reporter for Conformance {
    fn event(&mut self, event: &Event) {
        match &event.kind {
            EventKind::Finished(report) => self.scorer.note(report),
            EventKind::RunFinished(_) if self.scorer.scores().total().tests > 0 => {
                self.console.line("Results per file (a file passes if all its runs pass):");
                self.console.write(self.scorer.scores().tables(1).as_bytes());
                self.write();
            }
            _ => {}
        }
    }
}
