//! The files that commands write, and how they name a run.

use std::path::Path;

use super::error::RunsError;
use crate::format;
use crate::record::{RecordError, RunReader, RunRef};
use crate::report::{ReportError, ReportFile, ReportFiles};
use crate::runner::error::AppError;
use crate::runner::reporters::interrupted;
use crate::runner::run::LOST_REPORT;

/// Refuses an output file that was probably meant as something else: if FILE is forgotten, RUN takes its place.
pub fn check_output(path: &Path) -> Result<(), RunsError> {
    let reason = if path.as_os_str() == "-" {
        "use /dev/stdout for standard output"
    } else if !matches!(RunRef::from(path.as_os_str().to_owned()), RunRef::File(_)) {
        "it is a run, not a file name"
    } else if path.is_file()
        && matches!(RunReader::open(path), Ok(_) | Err(RecordError::Running(_)))
    {
        "it is a run's event log or export; name another file, or remove it first"
    } else {
        return Ok(());
    };
    Err(AppError::WrongOutput(path.to_owned(), reason).into())
}

/// Writes a file as the reports of a run are written: whole or not at all. Returns the exit code.
pub fn write_file(
    path: &Path,
    write: impl FnOnce(ReportFile) -> Result<(), ReportError>,
) -> Result<u8, RunsError> {
    check_output(path)?;
    let mut files = ReportFiles::default();
    if let Err(error) = write(files.file(path)?) {
        notice!("runner: {error}");
    }
    Ok(
        if actix_rt::System::new().block_on(files.finish(interrupted())) {
            0
        } else {
            LOST_REPORT
        },
    )
}

/// Returns the name of a run with its start: `run 12 of 2026-12-25 10:36:02 UTC`.
pub fn title(run: &RunReader) -> String {
    format!("{} of {} UTC", run.name(), format::time(run.started()))
}
