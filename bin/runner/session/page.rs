//! `--html` and `--open`: the HTML report of a run.
//!
//! The page is made from the run's record when that is complete, as `runner runs report` makes it.
//! So it can compare the run with earlier ones, and there is only one way to make a page.

use std::path::{Path, PathBuf};

use flotilla_report::record::{RecordStore, RunRef};
use flotilla_report::{ReportError, ReportFile, ReportFiles};
use tempfile::TempDir;

use crate::runner::cli::modes::Control;
use crate::runner::commands::CommandError;
use crate::runner::commands::runs::html;
use crate::runner::config::cache_directory;

/// Returns the file of the page, if these options ask for one.
pub fn path(control: &Control) -> Option<PathBuf> {
    if control.html.is_some() || !control.open {
        return control.html.clone();
    }
    let dir = cache_directory().unwrap_or_default();
    if let Err(error) = flotilla_os::create_dirs(&dir) {
        log::debug!("cannot create {}: {error}", dir.display());
    }
    Some(dir.join("report.html"))
}

/// The page of a run that is in progress.
pub struct Page {
    path: PathBuf,
    file: ReportFile,
    opens: bool,
    /// Holds the record of a run that would otherwise have none.
    spare_dir: Option<TempDir>,
}

impl Page {
    /// Takes the file as one of the run's reports. If there is no `store`, it gets a temporary one.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn new(
        path: &Path,
        opens: bool,
        files: &mut ReportFiles,
        store: &mut Option<RecordStore>,
    ) -> Result<Self, ReportError> {
        let file = files.file(path)?;
        let mut spare_dir = None;
        if store.is_none() {
            let dir = tempfile::tempdir().map_err(|error| ReportError::new(path, error))?;
            *store = Some(RecordStore::beside(&dir.path().join("history")));
            spare_dir = Some(dir);
        }
        Ok(Self {
            path: path.into(),
            file,
            opens,
            spare_dir,
        })
    }

    /// Writes the page of the run with this record. Returns false after printing why that failed.
    pub fn write(self, record: Option<&(RecordStore, u64)>) -> bool {
        let made = record
            .ok_or(CommandError::NoRecord)
            .and_then(|(store, number)| {
                html::page(store.open(&RunRef::Number(*number))?, None, Some(store))
            });
        drop(self.spare_dir);
        let written = match made {
            Ok(page) => self.file.write(page.as_bytes()),
            Err(error) => Err(ReportError::new(
                &self.path,
                std::io::Error::other(error.to_string()),
            )),
        };
        match &written {
            Ok(()) if self.opens => html::open_in_browser(&self.path),
            Ok(()) => {}
            Err(error) => notice!("runner: {error}"),
        }
        written.is_ok()
    }
}
