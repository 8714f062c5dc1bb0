//! Reports that are written to files.
//!
//! Every reporter obtains its file from [`ReportFiles`], which validates it before the run starts.
//! A [`ReportFile`] is written in one piece at the end of the run, and a [`StreamedReportFile`]
//! incrementally. Failing to write a report never aborts the run, but is reflected in its
//! conclusion.

pub mod compiled_files;
pub mod conformance;
mod delivery;
mod error;
pub mod expectations;
pub mod expected_output;
pub mod github;
pub mod json;
pub mod junit;
mod locking;
mod skipped_update;
pub mod tap;
pub mod update_commands;
pub mod wptreport;

use std::fmt;
use std::fs::{File, FileType};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_messages::wording::counted;
use flotilla_messages::{OperatingSystem, RunEnd};
use flotilla_os::files::{
    check_not_locked, check_written, is_char_device, is_held_in_place, is_pipe, make_private,
    mark_as_being_written,
};
use flotilla_os::stdio::{names_stream, open_pipe_if_has_reader, standard_stream, wait_for_room};
use flotilla_os::{Durability, FilePermissions, PathExt, ReadRoot, WriteDestination};
use flotilla_suites::{default_test_root, has_suite, is_google_test, suite_of_file};

pub use self::delivery::DeliveryTracker;
use self::delivery::{OneShotSink, OneShotTarget, STALL_TIMEOUT, no_reader, open_pipe};
pub use self::error::ReportError;
use crate::printable::printable_json;
use crate::text::printable::on_one_line;

/// The report files of a run. Ensures that no two reports share a file, and tracks whether all were
/// written.
#[derive(Debug, Default)]
pub struct ReportFiles {
    /// The path of each report, as specified and canonicalised.
    taken: Vec<(PathBuf, PathBuf)>,
    root: ReadRoot,
    /// The canonical paths of the files that the run reads.
    inputs: Vec<PathBuf>,
    /// Sends the reports that are not files, and tracks which reports were written or lost.
    pub delivery: Arc<DeliveryTracker>,
}

impl ReportFiles {
    /// Creates the report files for a run in the tree at `root`, whose symlinks [cannot redirect
    /// them](ReadRoot::destination).
    pub fn for_tree(root: &ReadRoot) -> Self {
        Self {
            root: root.clone(),
            ..Self::default()
        }
    }

    /// Protects these files, given relative to the root, from being overwritten by reports.
    #[must_use]
    pub fn protecting(mut self, inputs: impl IntoIterator<Item = PathBuf>) -> Self {
        self.inputs.extend(
            inputs
                .into_iter()
                .flat_map(|path| self.root.join(path).real_path()),
        );
        self
    }

    /// Fails if a report would overwrite something that the user wrote or built. This can happen
    /// if the user forgets an option's value, so that a test argument becomes the report's path.
    fn check_not_user_file(&self, path: &Path) -> Result<(), ReportError> {
        if names_stream(path) {
            return Ok(());
        }
        let name = path
            .to_str()
            .filter(|name| !name.contains(std::path::is_separator));
        let what = if name
            .is_some_and(|name| has_suite(&self.root.join(default_test_root(&self.root)), name))
        {
            "a suite, and the option needs a file name".into()
        } else if let Some(suite) = suite_of_file(path) {
            format!("a file of the suite {suite}\nhelp: specify another file, or remove it first")
        } else if self.inputs.contains(&self.resolved_path(path)) || is_google_test(path) {
            "an input of the tests".into()
        } else {
            return Ok(());
        };
        Err(ReportError::ProtectedFile(path.to_owned(), what))
    }

    /// Reserves the file for a report that is written at the end of the run.
    ///
    /// # Errors
    /// [`ReportError`] if another report goes to the same file, or the file belongs to a suite or
    /// cannot be written.
    pub fn reserve_file(&mut self, path: &Path) -> Result<ReportFile, ReportError> {
        self.check_not_user_file(path)?;
        self.reserve_list_file(path)
    }

    /// Like [`Self::reserve_file`], but for an expectation list, which may be among its tests.
    ///
    /// # Errors
    /// As for [`Self::reserve_file`].
    fn reserve_list_file(&mut self, path: &Path) -> Result<ReportFile, ReportError> {
        let destination = self.reserve(path)?;
        ReportFile::checked(path, destination, Arc::clone(&self.delivery))
    }

    /// Returns the current contents of a report file. The result is empty if the file is missing or
    /// not a regular file.
    ///
    /// # Errors
    /// [`ReportError`] if it cannot be read.
    fn old_content(&self, path: &Path) -> Result<Vec<u8>, ReportError> {
        // Merely opening a pipe would disturb its writer.
        if !path.is_file() {
            return Ok(Vec::new());
        }
        let destination = self.root.destination(path);
        let read = destination.check().and_then(|()| destination.read());
        let found = read.map_err(|source| ReportError::new(path, source))?;
        Ok(found.map(|(bytes, _)| bytes).unwrap_or_default())
    }

    fn resolved_path(&self, path: &Path) -> PathBuf {
        self.root.destination(path).path().to_owned()
    }

    /// Reserves and opens the file for a report that is written during the run. Truncates the file.
    ///
    /// # Errors
    /// As for [`Self::reserve_file`].
    pub fn open_log(&mut self, path: &Path) -> Result<StreamedReportFile, ReportError> {
        let file = self.open_log_file(path, &FilePermissions::Usual)?;
        Ok(self.report_log(path, file))
    }

    fn report_log(&self, path: &Path, file: File) -> StreamedReportFile {
        StreamedReportFile {
            path: path.to_owned(),
            file,
            stalled: false,
            delivery: Arc::clone(&self.delivery),
        }
    }

    fn open_log_file(
        &mut self,
        path: &Path,
        access: &FilePermissions,
    ) -> Result<File, ReportError> {
        self.check_not_user_file(path)?;
        let destination = self.reserve(path)?;
        let open = || match (standard_stream(path)?, special_kind(path, &destination)) {
            (Some(stream), _) => Ok(stream),
            (None, Some(kind)) if is_pipe(kind) => open_pipe(path),
            (None, Some(_)) => open_device(path),
            (None, None) => destination.open_log(access),
        };
        open().map_err(|source| ReportError::new(path, source))
    }

    /// Like [`Self::open_log`], but keeps the file open in `opened` for later runs, or reuses the
    /// file that is already there. The file is locked, which signals to readers that more data may
    /// follow. Only its owner can read it.
    ///
    /// # Errors
    /// As for [`Self::reserve_file`].
    pub fn persistent_log(
        &mut self,
        path: &Path,
        opened: &mut Option<File>,
    ) -> Result<StreamedReportFile, ReportError> {
        let file = match opened {
            Some(file) => {
                self.taken.push((path.to_owned(), self.resolved_path(path)));
                file
            }
            None => {
                let file = opened.insert(self.open_log_file(path, &FilePermissions::Private)?);
                if file.metadata().is_ok_and(|meta| meta.is_file()) {
                    if let Err(error) = mark_as_being_written(file) {
                        log::debug!("cannot lock {}: {error}", path.display());
                    }
                    // The file may predate this run, so restrict its permissions now. This is
                    // best-effort, since some file systems do not support permissions.
                    if matches!(standard_stream(path), Ok(None))
                        && let Err(error) = make_private(file)
                    {
                        log::debug!("cannot make {} private: {error}", path.display());
                    }
                }
                file
            }
        };
        let file = file
            .try_clone()
            .map_err(|source| ReportError::new(path, source))?;
        Ok(self.report_log(path, file))
    }

    /// Whether all reports, if any, go to standard streams rather than to files.
    pub fn has_only_streams(&self) -> bool {
        self.taken
            .iter()
            .all(|(path, _)| matches!(standard_stream(path), Ok(Some(_))))
    }

    /// Sends all reports that do not go to regular files, for a command that has no conclusion.
    /// Returns whether all reports were written. Must be called within a tokio runtime.
    pub async fn finish(&self, interrupted: impl Future<Output = ()>) -> bool {
        while self.delivery.send_to_device() || self.delivery.send_to_stream() {}
        self.delivery.send_to_pipes(interrupted).await;
        self.delivery.lost().is_empty()
    }

    fn reserve(&mut self, path: &Path) -> Result<WriteDestination, ReportError> {
        let destination = self.root.destination(path);
        // A standard stream is already open, so there is no symlink to check.
        if !matches!(standard_stream(path), Ok(Some(_))) {
            destination
                .check()
                .and_then(|()| destination.create_parent())
                .map_err(|source| ReportError::new(path, source))?;
        }
        // A terminal or /dev/null accepts any number of reports.
        if special_kind(path, &destination).is_some_and(is_char_device) {
            return Ok(destination);
        }
        let new = destination.path().to_owned();
        let mut taken = self.taken.iter();
        if let Some((first, _)) =
            taken.find(|(_, taken)| OperatingSystem::HOST.may_be_same_file(taken, &new))
        {
            return Err(ReportError::Shared {
                first: first.clone(),
                second: path.to_owned(),
            });
        }
        self.taken.push((path.to_owned(), new));
        Ok(destination)
    }
}

/// The predicted result of the next run, now that this run's results are recorded.
#[derive(Debug, PartialEq, Eq)]
enum NextRun {
    Passes,
    /// This many tests have results that could not be recorded.
    Fails(u64),
    /// The result cannot be predicted, for the given reason.
    Unknown(String),
}

impl NextRun {
    fn after(end: &RunEnd, unrecorded: u64) -> Self {
        if unrecorded > 0 {
            return Self::Fails(unrecorded);
        }
        match end.conclusion().incomplete_because() {
            Some(reason) => {
                Self::Unknown(format!("this one is incomplete: {}", on_one_line(&reason)))
            }
            None => Self::Passes,
        }
    }
}

impl fmt::Display for NextRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passes => f.write_str("would pass"),
            Self::Fails(tests) => write!(f, "would still have {}", counted(*tests, "failing test")),
            Self::Unknown(reason) => write!(f, "may not pass, because {reason}"),
        }
    }
}

/// The file of a report that is written during the run.
#[derive(Debug)]
pub struct StreamedReportFile {
    /// The path as the user specified it.
    path: PathBuf,
    file: File,
    /// Whether the file is a pipe whose reader stalled.
    stalled: bool,
    delivery: Arc<DeliveryTracker>,
}

impl StreamedReportFile {
    /// Records that the log is incomplete, unless the operation is going to be retried.
    fn note_loss(&self, error: &io::Error) {
        if error.kind() != io::ErrorKind::Interrupted {
            let source = io::Error::new(error.kind(), error.to_string());
            self.delivery.lose(&ReportError::new(&self.path, source));
        }
    }

    fn write_with_timeout(&mut self, bytes: &[u8]) -> io::Result<usize> {
        while !self.stalled {
            match self.file.write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.stalled = !wait_for_room(&self.file, STALL_TIMEOUT)?;
                }
                written => return written,
            }
        }
        Err(no_reader())
    }
}

impl Write for StreamedReportFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_with_timeout(bytes)
            .inspect_err(|error| self.note_loss(error))
    }

    fn flush(&mut self) -> io::Result<()> {
        check_written(&self.file).inspect_err(|error| self.note_loss(error))
    }
}

/// A file that is written at the end of the run, and rewritten if the conclusion changes
/// afterwards.
#[derive(Debug)]
pub struct ReportFile {
    /// The path as the user specified it.
    path: PathBuf,
    target: Target,
    /// Whether a version of this report has been written.
    is_written: AtomicBool,
    /// Whether writing failed. It is not retried.
    is_lost: AtomicBool,
    delivery: Arc<DeliveryTracker>,
}

/// The destination of a report.
#[derive(Debug)]
enum Target {
    /// A regular file, which may not exist yet. It is replaced atomically.
    Replaced(WriteDestination),
    /// Anything else, which can only be written once.
    Once(Arc<OneShotTarget>),
}

impl ReportFile {
    /// Checks, as far as possible, that the file can be written later. The result is tracked in
    /// `delivery`.
    ///
    /// # Errors
    /// [`ReportError`] if its directory is missing or not writable, or the file itself is not
    /// writable.
    pub(crate) fn checked(
        path: &Path,
        destination: WriteDestination,
        delivery: Arc<DeliveryTracker>,
    ) -> Result<Self, ReportError> {
        let target =
            Target::new(path, destination).map_err(|source| ReportError::new(path, source))?;
        Ok(Self {
            path: path.to_owned(),
            target,
            is_written: AtomicBool::new(false),
            is_lost: AtomicBool::new(false),
            delivery,
        })
    }

    /// Writes the whole file atomically, by writing a temporary file and renaming it. A pipe, a
    /// device or a standard stream only receives the last version, when [`ReportFiles`] sends it.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn write(&self, bytes: &[u8]) -> Result<(), ReportError> {
        self.write_with(bytes, FilePermissions::Usual, Durability::Cached)
    }

    /// Writes the whole file. If that fails, prints the error to standard error.
    pub fn write_or_warn(&self, bytes: &[u8]) {
        if let Err(error) = self.write(bytes) {
            crate::print_error("runner", &error);
        }
    }

    /// Like [`Self::write`], but only the owner can read the file.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn write_private(&self, bytes: &[u8]) -> Result<(), ReportError> {
        self.write_with(bytes, FilePermissions::Private, Durability::Cached)
    }

    /// Writes `document` as JSON, and prints a warning if that fails.
    fn write_json(&self, document: &impl serde::Serialize) {
        match serde_json::to_string(document) {
            Ok(json) => self.write_or_warn(printable_json(&json).as_bytes()),
            Err(error) => self.give_up(&error),
        }
    }

    /// Reports why the report cannot be generated, and marks it as lost.
    pub fn give_up(&self, reason: &dyn fmt::Display) {
        if !self.is_lost.swap(true, Ordering::Relaxed) {
            let source = io::Error::other(reason.to_string());
            self.delivery.report_loss(&self.path, source);
        }
    }

    fn write_with(
        &self,
        bytes: &[u8],
        access: FilePermissions,
        durability: Durability,
    ) -> Result<(), ReportError> {
        if self.is_lost() {
            return Ok(());
        }
        let destination = match &self.target {
            Target::Replaced(destination) => destination,
            Target::Once(one_shot) => {
                self.delivery.hold(one_shot, bytes);
                return Ok(());
            }
        };
        let has_earlier_version = self.is_written.swap(true, Ordering::Relaxed);
        let Err(source) = destination.replace(bytes, access, durability) else {
            self.delivery.note_written(destination.path());
            return Ok(());
        };
        if has_earlier_version {
            // Remove the earlier version, whose conclusion is no longer valid.
            self.discard_old();
        }
        self.is_lost.store(true, Ordering::Relaxed);
        let error = ReportError::new(&self.path, source);
        self.delivery.lose(&error);
        Err(error)
    }

    /// Removes the existing file. If it cannot be removed because it is a mount point or is open,
    /// truncates it instead.
    pub fn discard_old(&self) {
        if let Target::Replaced(destination) = &self.target
            && destination
                .remove()
                .is_err_and(|error| is_held_in_place(&error))
        {
            // If this fails, writing the report will fail too, and report the error.
            let _ = destination.open_log(&FilePermissions::Usual);
        }
    }

    /// Whether writing has failed.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Returns the path as the user specified it.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Prints that the file was written, unless it is a stream.
    pub fn announce(&self) {
        if matches!(self.target, Target::Replaced(_)) {
            notice!("runner: wrote {}", self.path.display());
        }
    }

    /// Whether the file has this extension, ignoring case.
    pub fn has_extension(&self, extension: &str) -> bool {
        self.path
            .extension()
            .is_some_and(|own| own.eq_ignore_ascii_case(extension))
    }
}

impl Target {
    fn new(path: &Path, destination: WriteDestination) -> io::Result<Self> {
        let once = |sink| Self::Once(OneShotTarget::new(path, sink));
        if let Some(file) = standard_stream(path)? {
            return Ok(once(OneShotSink::Stream(file)));
        }
        match special_kind(path, &destination) {
            Some(kind) if is_pipe(kind) => {
                Ok(once(OneShotSink::Pipe(open_pipe_if_has_reader(path)?)))
            }
            Some(_) => Ok(once(OneShotSink::Device(open_device(path)?))),
            None if path.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
            None => {
                destination.check_writable()?;
                check_not_locked(destination.path())?;
                Ok(Self::Replaced(destination))
            }
        }
    }
}

/// Returns the file type if `path` is a pipe or a device. Such files are opened by path, so this
/// returns `None` if the tree could have redirected the path.
fn special_kind(path: &Path, destination: &WriteDestination) -> Option<FileType> {
    if destination.check().is_err() {
        return None;
    }
    let kind = path.metadata().ok()?.file_type();
    (!kind.is_file() && !kind.is_dir()).then_some(kind)
}

fn open_device(path: &Path) -> io::Result<File> {
    File::options().write(true).open(path)
}

/// Whether this root-relative path is in a version control directory or is a settings file. A tree
/// must not direct writes there, because such files can cause commands to run.
pub fn is_protected(path: &Path) -> bool {
    path.iter().any(|name| {
        [".git", ".hg", ".jj", "runner.toml"]
            .iter()
            .any(|own| name.eq_ignore_ascii_case(own))
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    impl ReportFile {
        /// Checks a file without tracking its delivery.
        ///
        /// # Errors
        /// As for `checked`.
        pub fn check(path: &Path) -> Result<Self, ReportError> {
            Self::checked(path, ReadRoot::default().destination(path), Arc::default())
        }
    }

    #[test]
    fn each_report_has_a_file_of_its_own_however_it_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("sub")).unwrap();
        std::os::unix::fs::symlink("a", path("link")).unwrap();
        let mut files = ReportFiles::default();
        files.open_log(&path("a")).unwrap();
        for same in ["a", "./a", "sub/../a", "link"] {
            let error = files.reserve_file(&path(same)).unwrap_err().to_string();
            assert!(
                error.starts_with("cannot write two reports to one file: "),
                "{same}: {error}"
            );
        }
        files.reserve_file(&path("sub/a")).unwrap();
        for _ in 0..2 {
            files.reserve_file(Path::new("/dev/null")).unwrap();
        }
    }

    #[test]
    fn the_target_of_a_link_is_known_before_it_exists() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        std::os::unix::fs::symlink("later", path("link")).unwrap();
        let mut files = ReportFiles::default();
        files.reserve_file(&path("link")).unwrap();
        assert!(files.reserve_file(&path("later")).is_err());
    }

    #[test]
    fn a_report_that_was_not_written_is_remembered() {
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap()
            .block_on(async {
                let dir = tempfile::tempdir().unwrap();
                let mut files = ReportFiles::default();
                let file = files.reserve_file(&dir.path().join("r")).unwrap();
                assert!(files.finish(std::future::pending()).await);
                drop(dir);
                file.write(b"x").unwrap_err();
                assert!(!files.finish(std::future::pending()).await);
            });
    }

    #[test]
    fn a_report_replaces_the_file_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("r.json");
        let file = ReportFile::check(&path).unwrap();
        assert!(!path.exists(), "checking leaves nothing behind");
        file.write(b"one").unwrap();
        file.write(b"two").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"two");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_link_stays_and_its_target_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        let target = dir.path().join("target");
        std::os::unix::fs::symlink("target", &link).unwrap();
        for text in ["made", "replaced"] {
            ReportFile::check(&link)
                .unwrap()
                .write(text.as_bytes())
                .unwrap();
            assert_eq!(fs::read_to_string(&target).unwrap(), text);
            assert!(link.is_symlink());
        }
    }

    #[test]
    fn unwritable_files_are_reported_in_advance() {
        let dir = tempfile::tempdir().unwrap();
        let missing = ReportFile::check(&dir.path().join("no/such/r.json")).unwrap_err();
        assert!(
            missing.to_string().starts_with("cannot write "),
            "{missing}"
        );
        assert!(ReportFile::check(dir.path()).is_err(), "a directory");
        assert!(
            ReportFile::check(Path::new("/dev/null"))
                .unwrap()
                .write(b"x")
                .is_ok()
        );
    }
}
