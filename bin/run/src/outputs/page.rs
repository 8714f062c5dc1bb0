//! `--html` and `--open`: the HTML report of a run.
//!
//! The page is made from the run's record, as `runner runs report` makes it. So it can compare the run with earlier ones,
//! and there is only one way to make a page.

use std::ffi::OsString;
use std::path::Path;

use flotilla_os::process::starting_detached;
use flotilla_report::record::{RecordError, RecordStore, RunReader, RunRef};
use flotilla_report::{ReportError, ReportFile, ReportFiles, page_of};
use tempfile::TempDir;

use crate::request::{Environment, Request};

/// The page of a run that is in progress.
pub(super) struct Page {
    file: ReportFile,
    /// The process whose browser shows the page, if one is to.
    opened_in: Option<Environment>,
    /// Holds the record of a run that would otherwise have none.
    pub(super) spare_dir: Option<TempDir>,
}

impl Page {
    /// Takes the file as one of the run's reports. A run that is not `is_recorded` gets a temporary directory for that.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(super) fn new(
        path: &Path,
        request: &Request,
        files: &mut ReportFiles,
        is_recorded: bool,
    ) -> Result<Self, ReportError> {
        check_output_name(path)?;
        let failed = |source| ReportError::new(path, source);
        // The default file of `--open` may be the first one in the cache.
        if let Some(cache) = &request.environment.cache_directory
            && path.parent() == Some(cache)
        {
            flotilla_os::create_dirs(cache).map_err(failed)?;
        }
        Ok(Self {
            file: files.file(path)?,
            opened_in: request
                .outputs
                .opens_html
                .then(|| request.environment.clone()),
            spare_dir: if is_recorded {
                None
            } else {
                Some(tempfile::tempdir().map_err(failed)?)
            },
        })
    }

    /// Writes the page of the run with this record, which lacks only `last_line`.
    pub(super) fn write(&self, store: &RecordStore, number: u64, last_line: Vec<u8>) {
        let reader = store.open(&RunRef::Number(number));
        match reader.and_then(|reader| page_of(reader.ending_with(last_line), None, Some(store))) {
            Ok(page) => self.file.write_or_warn(page.as_bytes()),
            Err(error) => self.file.give_up(&error),
        }
    }

    /// Counts the page as lost, because the run has no whole record.
    pub(super) fn give_up(&self) {
        self.file.give_up(&"the run could not be recorded");
    }

    /// Shows the page in a browser, if that was asked for and there is one.
    pub(super) fn show(&self) {
        if let Some(environment) = &self.opened_in
            && !self.file.is_lost()
        {
            open_in_browser(self.file.path(), environment);
        }
    }
}

/// Refuses the name of a file about a run that was probably meant as something else: if FILE is forgotten, RUN takes its
/// place.
///
/// # Errors
/// [`ReportError::WrongName`]
pub fn check_output_name(path: &Path) -> Result<(), ReportError> {
    let reason = if path.as_os_str() == "-" {
        "use /dev/stdout for standard output"
    } else if !matches!(RunRef::from(OsString::from(path)), RunRef::File(_)) {
        "it is a run, not a file name"
    } else if path.is_file()
        && matches!(RunReader::open(path), Ok(_) | Err(RecordError::Running(_)))
    {
        "it is a run's event log or export; name another file, or remove it first"
    } else {
        return Ok(());
    };
    Err(ReportError::WrongName(path.to_owned(), reason))
}

/// Shows a file in the user's browser. A machine without one is no reason for a run to fail.
pub fn open_in_browser(path: &Path, environment: &Environment) {
    let opened = match environment.text("BROWSER") {
        Some(browser) => starting_detached(|| open::with_detached(path, browser)),
        None => starting_detached(|| open::that_detached(path)),
    };
    if let Err(error) = opened {
        log::debug!("cannot open a browser: {error}");
        notice!(
            "runner: warning: cannot open a browser for {}; name one in the variable BROWSER",
            path.display()
        );
    }
}
