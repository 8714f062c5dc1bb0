//! The one file that a command writes.

use std::path::Path;

use super::error::RunsError;
use crate::report::ReportFiles;
use crate::runner::reporters::interrupted;
use crate::runner::run::LOST_REPORT;

/// Writes a file as the reports of a run are written: whole or not at all. Returns the exit code.
pub fn write_file(path: &Path, bytes: &[u8]) -> Result<u8, RunsError> {
    let mut files = ReportFiles::default();
    if let Err(error) = files.file(path)?.write(bytes) {
        notice!("runner: {error}");
    }
    Ok(if actix_rt::System::new().block_on(files.finish(interrupted())) { 0 } else { LOST_REPORT })
}
