//! How many tests an engine passes, by area and edition, or by module. Printed at the end, and written by
//! `--conformance`.

use flotilla_messages::{Conclusion, Event, EventKind, Reporter};

use crate::format::sentence;
use crate::printable::on_one_line;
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
        Self {
            console,
            file,
            scorer,
        }
    }

    fn write(&mut self, conclusion: &Conclusion) {
        let Some(file) = &self.file else { return };
        let scores = self.scorer.scores();
        // The tables count only files that ran, and show neither flaky tests nor unexpected passes.
        let shows_failures = scores.total().passed < scores.total().tests;
        let tables_suffice =
            conclusion.is_passed() || (conclusion.gaps.is_empty() && shows_failures);
        let bytes = if file.is_called("json") {
            scores.json(conclusion).unwrap_or_default()
        } else if tables_suffice {
            scores.tables(2).into_bytes()
        } else {
            format!(
                "{}\n\n{}",
                sentence(&on_one_line(&conclusion.to_string())),
                scores.tables(2)
            )
            .into_bytes()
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
            EventKind::RunFinished(end) => {
                if self.scorer.scores().total().tests > 0 {
                    self.console
                        .line("Results per file (a file passes if all its runs pass):");
                    self.console
                        .write(self.scorer.scores().tables(1).as_bytes());
                }
                self.write(&end.conclusion());
            }
            _ => {}
        }
    }
}
