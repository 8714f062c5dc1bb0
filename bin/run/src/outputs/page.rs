//! `--html` and `--open`: the HTML report of a run.
//!
//! The page is rendered from the run's record, exactly as `runner runs report` does it. This lets
//! it compare the run with earlier ones, and means that there is only one code path for rendering a
//! page.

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
    /// The environment in which to open a browser, if `--open` was given.
    browser_environment: Option<Environment>,
    /// A temporary directory for the record of a run that would otherwise not be recorded.
    pub(super) temp_store_dir: Option<TempDir>,
}

impl Page {
    /// Registers `path` as one of the run's reports. Unless `is_recorded`, creates a temporary
    /// directory for the record.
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
        // The cache directory, which holds the default file for `--open`, may not exist yet.
        if let Some(cache) = &request.environment.cache_directory
            && path.parent() == Some(cache)
        {
            flotilla_os::create_dirs(cache).map_err(failed)?;
        }
        Ok(Self {
            file: files.reserve_file(path)?,
            browser_environment: request
                .outputs
                .opens_html
                .then(|| request.environment.clone()),
            temp_store_dir: if is_recorded {
                None
            } else {
                Some(tempfile::tempdir().map_err(failed)?)
            },
        })
    }

    /// Renders the page from record `number`, which is complete except for `last_line`.
    pub(super) fn write(&self, store: &RecordStore, number: u64, last_line: Vec<u8>) {
        let reader = store.open(&RunRef::Number(number));
        match reader.and_then(|reader| page_of(reader.ending_with(last_line), None, Some(store))) {
            Ok(page) => self.file.write_or_warn(page.as_bytes()),
            Err(error) => self.file.give_up(&error),
        }
    }

    /// Marks the page as lost, because the run has no complete record.
    pub(super) fn give_up(&self) {
        self.file.give_up(&"the run could not be recorded");
    }

    /// Opens the page in a browser, if that was requested and the page was written.
    pub(super) fn show(&self) {
        if let Some(environment) = &self.browser_environment
            && !self.file.is_lost()
        {
            open_in_browser(self.file.path(), environment);
        }
    }
}

/// Rejects an output file name that was probably meant as something else: if the user forgets FILE,
/// the RUN argument is parsed in its place.
///
/// # Errors
/// [`ReportError::SuspiciousName`]
pub fn check_output_name(path: &Path) -> Result<(), ReportError> {
    let reason = if path.as_os_str() == "-" {
        "use /dev/stdout for standard output"
    } else if !matches!(RunRef::from(OsString::from(path)), RunRef::File(_)) {
        "it is a run, not a file name"
    } else if path.is_file()
        && matches!(RunReader::open(path), Ok(_) | Err(RecordError::Running(_)))
    {
        "it is a run's event log or export; choose another file, or remove it first"
    } else {
        return Ok(());
    };
    Err(ReportError::SuspiciousName(path.to_owned(), reason))
}

/// Opens a file in the user's browser. Best-effort: a missing browser does not fail the run.
pub fn open_in_browser(path: &Path, environment: &Environment) {
    let opened = match environment.text("BROWSER") {
        Some(browser) => starting_detached(|| open::with_detached(path, browser)),
        None => starting_detached(|| open::that_detached(path)),
    };
    if let Err(error) = opened {
        log::debug!("cannot open a browser: {error}");
        notice!(
            "runner: warning: cannot open a browser for {}\nhelp: set the BROWSER environment variable",
            path.display()
        );
    }
}
