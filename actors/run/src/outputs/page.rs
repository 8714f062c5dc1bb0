//! `--html` and `--open`: the HTML report of a run.
//!
//! The page is rendered from the run's event log, in a run as in a replay. This lets it compare
//! the run with earlier ones.

use std::ffi::OsString;
use std::fmt::Display;
use std::path::Path;

use flotilla_os::process::starting_detached;
use flotilla_plan::request::{CallerEnvironment, OutputOptions};
use flotilla_report::record::{EventLogReader, RecordError, RunRef};
use flotilla_report::{ReportError, ReportFile, ReportFiles};

/// An HTML report that is yet to be written.
pub struct PendingHtmlReport {
    file: ReportFile,
    /// The environment in which to open a browser, if `--open` was given.
    browser_environment: Option<CallerEnvironment>,
}

impl PendingHtmlReport {
    /// Adds the page to `files`, if `outputs` ask for one. With only `--open`, it is written to the
    /// user's cache directory.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn reserve(
        outputs: &OutputOptions,
        environment: &CallerEnvironment,
        files: &mut ReportFiles,
    ) -> Result<Option<Self>, ReportError> {
        let path = match &outputs.live.html {
            Some(path) => path.clone(),
            None if outputs.opens_html => {
                let cache = environment.cache_directory.clone().unwrap_or(".".into());
                flotilla_os::create_dirs(&cache)
                    .map_err(|source| ReportError::new(&cache, source))?;
                cache.join("report.html")
            }
            None => return Ok(None),
        };
        check_output_name(&path)?;
        Ok(Some(Self {
            file: files.reserve_file(&path)?,
            browser_environment: outputs.opens_html.then(|| environment.clone()),
        }))
    }

    /// Writes the page.
    pub fn write(&self, html: &str) {
        self.file.write_or_warn(html.as_bytes());
    }

    /// Reports why the page cannot be rendered.
    pub fn give_up(&self, reason: &dyn Display) {
        self.file.give_up(reason);
    }

    /// Whether the page could not be rendered or written.
    pub(super) fn is_lost(&self) -> bool {
        self.file.is_lost()
    }

    /// Opens the page in a browser, if that was requested and the page was written.
    pub fn show(&self) {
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
        && matches!(
            EventLogReader::open(path),
            Ok(_) | Err(RecordError::Running(_))
        )
    {
        "it is a run's event log; choose another file, or to replay this one, put it before the options"
    } else {
        return Ok(());
    };
    Err(ReportError::SuspiciousName(path.to_owned(), reason))
}

/// Opens a file in the user's browser. Best-effort: a missing browser does not fail the run.
fn open_in_browser(path: &Path, environment: &CallerEnvironment) {
    // A detached opener may fail unnoticed, for example without a display.
    notice!("runner: opening {}", path.display());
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
