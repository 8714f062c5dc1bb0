//! Reports that are written to files.
//!
//! All take their files from [`ReportFiles`], which checks them before the run starts. A [`ReportFile`] is written as a
//! whole at the run's end, a [`ReportLog`] while the run goes on. A report that cannot be written never ends a run, but it
//! becomes part of the conclusion.

pub mod conformance;
mod delivery;
mod error;
pub mod expectations;
pub mod github;
pub mod json;
pub mod junit;
pub mod keep;
mod merging;
pub mod regenerate;
mod subtest_lines;
pub mod tap;
pub mod v8_logs;
pub mod wptreport;

use std::fmt;
use std::fs::{File, FileType};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_messages::{RunEnd, System};
use flotilla_os::files::{
    check_not_locked, is_device, is_held_in_place, is_pipe, make_private, mark_as_being_written,
};
use flotilla_os::stdio::{names_stream, open_pipe_if_read, standard_stream, wait_for_room};
use flotilla_os::{Access, Destination, PathExt, ReadRoot};
use flotilla_suites::{default_test_root, has_suite, is_google_test, suite_of_file};

pub use self::delivery::Delivery;
use self::delivery::{Outlet, STALL_TIMEOUT, Sink, no_reader, open_pipe};
pub use self::error::ReportError;
use crate::text::format::counted;
use crate::text::printable::on_one_line;

/// The files of all reports of a run: each has its own, and the run's conclusion depends on whether all were written.
#[derive(Debug, Default)]
pub struct ReportFiles {
    /// The path of each report, as it was named and with all links followed.
    taken: Vec<(PathBuf, PathBuf)>,
    root: ReadRoot,
    /// The files that the run reads, with all links followed.
    inputs: Vec<PathBuf>,
    /// Sends the reports that are not files, and tracks which reports were written or lost.
    pub delivery: Arc<Delivery>,
}

impl ReportFiles {
    /// Returns the files of a run in the tree at `root`, whose links [do not redirect them](ReadRoot::destination).
    pub fn for_tree(root: &ReadRoot) -> Self {
        Self {
            root: root.clone(),
            ..Self::default()
        }
    }

    /// Keeps reports from overwriting these files, which are relative to the root.
    #[must_use]
    pub fn keeping(mut self, inputs: impl IntoIterator<Item = PathBuf>) -> Self {
        self.inputs.extend(
            inputs
                .into_iter()
                .flat_map(|path| self.root.join(path).real_path()),
        );
        self
    }

    /// Fails if a report would destroy what the user has written or built. An option whose value is forgotten takes the
    /// first of TESTS for it.
    fn refuse_own_file(&self, path: &Path) -> Result<(), ReportError> {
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
            format!("a file of the suite {suite}; name another file, or remove it first")
        } else if self.inputs.contains(&self.place(path)) || is_google_test(path) {
            "an input of the tests".into()
        } else {
            return Ok(());
        };
        Err(ReportError::OwnFile(path.to_owned(), what))
    }

    /// Takes the file of a report that is written at the run's end.
    ///
    /// # Errors
    /// [`ReportError`] if another report goes to the same file, or the file belongs to a suite or cannot be written.
    pub fn file(&mut self, path: &Path) -> Result<ReportFile, ReportError> {
        self.refuse_own_file(path)?;
        self.list(path)
    }

    /// As [`Self::file`], for a list of expectations, which may lie among the tests that it is about.
    ///
    /// # Errors
    /// As for [`Self::file`].
    pub fn list(&mut self, path: &Path) -> Result<ReportFile, ReportError> {
        let destination = self.take(path)?;
        ReportFile::delivered(path, destination, Arc::clone(&self.delivery))
    }

    /// Returns what the file of a report has now; nothing if there is none, or if it is no regular file.
    ///
    /// # Errors
    /// [`ReportError`] if it cannot be read.
    pub fn old_content(&self, path: &Path) -> Result<Vec<u8>, ReportError> {
        // Even to open a pipe would disturb its writer.
        if !path.is_file() {
            return Ok(Vec::new());
        }
        let destination = self.root.destination(path);
        let read = destination.check().and_then(|()| destination.read());
        let found = read.map_err(|source| ReportError::new(path, source))?;
        Ok(found.map(|(bytes, _)| bytes).unwrap_or_default())
    }

    fn place(&self, path: &Path) -> PathBuf {
        self.root.destination(path).path().to_owned()
    }

    /// Takes and opens the file of a report that is written during the run: after what it contains if `append` is
    /// set, and otherwise emptied.
    ///
    /// # Errors
    /// As for [`Self::file`].
    pub fn log(&mut self, path: &Path, append: bool) -> Result<ReportLog, ReportError> {
        let file = self.open_log(path, append, &Access::Usual)?;
        Ok(self.report_log(path, file))
    }

    fn report_log(&self, path: &Path, file: File) -> ReportLog {
        ReportLog {
            path: path.to_owned(),
            file,
            stalled: false,
            delivery: Arc::clone(&self.delivery),
        }
    }

    fn open_log(
        &mut self,
        path: &Path,
        append: bool,
        access: &Access,
    ) -> Result<File, ReportError> {
        self.refuse_own_file(path)?;
        let destination = self.take(path)?;
        let open = || match (standard_stream(path)?, special_kind(path, &destination)) {
            (Some(stream), _) => Ok(stream),
            (None, Some(kind)) if is_pipe(kind) => open_pipe(path),
            (None, Some(_)) => open_device(path),
            (None, None) => destination.open_log(append, access),
        };
        open().map_err(|source| ReportError::new(path, source))
    }

    /// As [`Self::log`], for a file that stays open in `opened` for later runs, unless one is there already. It is
    /// locked, which tells its readers that more may come. Only its owner can read it.
    ///
    /// # Errors
    /// As for [`Self::file`].
    pub fn lasting_log(
        &mut self,
        path: &Path,
        opened: &mut Option<File>,
    ) -> Result<ReportLog, ReportError> {
        let file = match opened {
            Some(file) => {
                self.taken.push((path.to_owned(), self.place(path)));
                file
            }
            None => {
                let file = opened.insert(self.open_log(path, false, &Access::Private)?);
                if file.metadata().is_ok_and(|file| file.is_file()) {
                    if let Err(error) = mark_as_being_written(file) {
                        log::debug!("cannot lock {}: {error}", path.display());
                    }
                    // The file may be older than this run. Some file systems have no modes.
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

    /// Returns the paths of the reports.
    pub fn paths(&self) -> impl Iterator<Item = PathBuf> {
        self.taken.iter().map(|(_, followed)| followed.clone())
    }

    /// Returns true if no report goes to a file: standard output then shows everything that the run produces.
    pub fn is_empty(&self) -> bool {
        self.taken
            .iter()
            .all(|(path, _)| matches!(standard_stream(path), Ok(Some(_))))
    }

    /// Sends all reports that are not files, for a command without a conclusion. Returns whether all reports were
    /// written. Must be called in a tokio runtime.
    pub async fn finish(&self, interrupted: impl Future<Output = ()>) -> bool {
        while self.delivery.send_to_device() || self.delivery.send_to_stream() {}
        self.delivery.send_to_pipes(interrupted).await;
        self.delivery.lost().is_empty()
    }

    fn take(&mut self, path: &Path) -> Result<Destination, ReportError> {
        let destination = self.root.destination(path);
        // A standard stream is open already, so no link is written through.
        if !matches!(standard_stream(path), Ok(Some(_))) {
            destination
                .check()
                .map_err(|source| ReportError::new(path, source))?;
        }
        // A terminal or /dev/null takes any number of reports.
        if special_kind(path, &destination).is_some_and(is_device) {
            return Ok(destination);
        }
        let new = destination.path().to_owned();
        let mut taken = self.taken.iter();
        if let Some((first, _)) =
            taken.find(|(_, taken)| System::HOST.may_be_same_file(taken, &new))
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

/// What a new run would do, now that the results of this one are recorded.
#[derive(Debug, PartialEq, Eq)]
enum NextRun {
    Passes,
    /// This many tests have results that could not be recorded.
    Fails(u64),
    /// This run was incomplete, for this reason.
    Unknown(String),
}

impl NextRun {
    fn after(end: &RunEnd, unrecorded: u64) -> Self {
        if unrecorded > 0 {
            return Self::Fails(unrecorded);
        }
        match end.conclusion().incomplete_because() {
            Some(gaps) => Self::Unknown(format!("this one is incomplete: {}", on_one_line(&gaps))),
            None => Self::Passes,
        }
    }
}

impl fmt::Display for NextRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Passes => f.write_str("would pass"),
            Self::Fails(tests) => write!(f, "would still fail in {}", counted(*tests, "test")),
            Self::Unknown(reason) => write!(f, "may not pass, as {reason}"),
        }
    }
}

/// The file of a report that is written during the run.
#[derive(Debug)]
pub struct ReportLog {
    /// The file, as it was named.
    path: PathBuf,
    file: File,
    /// Whether the file is a pipe whose reader was given up.
    stalled: bool,
    delivery: Arc<Delivery>,
}

impl ReportLog {
    fn write_patiently(&mut self, bytes: &[u8]) -> io::Result<usize> {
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

/// The log of a reporter. After the first error, which is reported, nothing more is written.
pub(crate) struct LineLog {
    file: Option<Box<dyn Write>>,
    /// The option that names the file.
    option: &'static str,
}

impl LineLog {
    pub(crate) fn new(file: impl Write + 'static, option: &'static str) -> Self {
        Self {
            file: Some(Box::new(file)),
            option,
        }
    }

    pub(crate) fn write(&mut self, text: &str) {
        if let Some(file) = &mut self.file
            && let Err(error) = file.write_all(text.as_bytes())
        {
            self.file = None;
            notice!(
                "runner: cannot write the file of {}: {error}; the run continues",
                self.option
            );
        }
    }
}

impl Write for ReportLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_patiently(bytes).inspect_err(|error| {
            if error.kind() != io::ErrorKind::Interrupted {
                let source = io::Error::new(error.kind(), error.to_string());
                self.delivery.lose(&ReportError::new(&self.path, source));
            }
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// A file that is written at the run's end, and again if the conclusion changes after that.
#[derive(Debug)]
pub struct ReportFile {
    /// The file, as it was named.
    path: PathBuf,
    target: Target,
    /// Whether the file has a version of this report.
    is_written: AtomicBool,
    /// Whether writing has failed. It is not tried again.
    is_lost: AtomicBool,
    delivery: Arc<Delivery>,
}

/// Where the bytes of a report go.
#[derive(Debug)]
enum Target {
    /// A regular file, or none yet. It is replaced as a whole.
    Replaced(Destination),
    /// Anything else, which takes a report only once.
    Once(Arc<Outlet>),
}

impl ReportFile {
    /// Checks a file without observing its delivery.
    ///
    /// # Errors
    /// As for `delivered`.
    #[cfg(test)]
    pub fn check(path: &Path) -> Result<Self, ReportError> {
        Self::delivered(path, ReadRoot::default().destination(path), Arc::default())
    }

    /// Checks, as far as possible now, that the file can be written later. Its `delivery` is observed.
    ///
    /// # Errors
    /// [`ReportError`] if its directory is missing or not writable, or the file itself is not writable.
    pub(crate) fn delivered(
        path: &Path,
        destination: Destination,
        delivery: Arc<Delivery>,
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

    /// Writes the whole file. It is written under another name and then renamed, so that nobody sees half a report. A
    /// pipe, a device or a standard stream gets only the last version, when [`ReportFiles`] sends it.
    ///
    /// # Errors
    /// [`ReportError`] with the system's error.
    pub fn write(&self, bytes: &[u8]) -> Result<(), ReportError> {
        self.write_with(bytes, Access::Usual)
    }

    /// Changes a file of lines from `old` to `new`, and keeps the changes that others have made to `old` meanwhile. If the
    /// file is gone, it gets `new`.
    ///
    /// # Errors
    /// [`ReportError`] with the system's error. The file then stays as it is.
    pub fn update(&self, old: &[u8], new: &[u8]) -> Result<(), ReportError> {
        let Target::Replaced(destination) = &self.target else {
            return self.write(new);
        };
        if let Err(source) = merging::update(destination, old, new) {
            let error = ReportError::new(&self.path, source);
            self.delivery.lose(&error);
            return Err(error);
        }
        self.delivery.note_written(destination.path());
        Ok(())
    }

    /// Writes the whole file, and reports an error on standard error.
    pub fn write_or_warn(&self, bytes: &[u8]) {
        if let Err(error) = self.write(bytes) {
            notice!("runner: {error}");
        }
    }

    /// As [`Self::write`], but only its owner can read the file.
    ///
    /// # Errors
    /// [`ReportError`] with the system's error.
    pub fn write_private(&self, bytes: &[u8]) -> Result<(), ReportError> {
        self.write_with(bytes, Access::Private)
    }

    /// Writes `document` as JSON, and prints a warning if that fails.
    fn write_json(&self, document: &impl serde::Serialize) {
        match serde_json::to_vec(document) {
            Ok(bytes) => self.write_or_warn(&bytes),
            Err(error) => self.give_up(&error),
        }
    }

    /// Tells the user why the report cannot be made, and counts it as lost.
    pub fn give_up(&self, reason: &dyn fmt::Display) {
        if !self.is_lost.swap(true, Ordering::Relaxed) {
            let source = io::Error::other(reason.to_string());
            self.delivery.fail(&self.path, source);
        }
    }

    fn write_with(&self, bytes: &[u8], access: Access) -> Result<(), ReportError> {
        if self.is_lost() {
            return Ok(());
        }
        if self.delivery.is_withheld() {
            self.discard_old();
            return Ok(());
        }
        let destination = match &self.target {
            Target::Replaced(destination) => destination,
            Target::Once(outlet) => {
                self.delivery.hold(outlet, bytes);
                return Ok(());
            }
        };
        let has_earlier_version = self.is_written.swap(true, Ordering::Relaxed);
        let Err(source) = destination.replace(bytes, access) else {
            self.delivery.note_written(destination.path());
            return Ok(());
        };
        if has_earlier_version {
            // That version has a conclusion which no longer holds.
            self.discard_old();
        }
        self.is_lost.store(true, Ordering::Relaxed);
        let error = ReportError::new(&self.path, source);
        self.delivery.lose(&error);
        Err(error)
    }

    /// Removes what the file has now. One that cannot be removed, because it is mounted there or open, is emptied.
    pub fn discard_old(&self) {
        if let Target::Replaced(destination) = &self.target
            && destination
                .remove()
                .is_err_and(|error| is_held_in_place(&error))
        {
            // If this fails, so does writing the report, which says why.
            let _ = destination.open_log(false, &Access::Usual);
        }
    }

    /// Whether writing has failed.
    pub fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Returns the file's path, as it was named.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Tells the user that the file was written, unless it is a stream that has shown that itself.
    pub fn announce(&self) {
        if matches!(self.target, Target::Replaced(_)) {
            notice!("runner: wrote {}", self.path.display());
        }
    }

    /// Returns true if the file's name ends in `.EXTENSION`.
    pub fn is_called(&self, extension: &str) -> bool {
        self.path
            .extension()
            .is_some_and(|own| own.eq_ignore_ascii_case(extension))
    }
}

impl Target {
    fn new(path: &Path, destination: Destination) -> io::Result<Self> {
        let once = |sink| Self::Once(Outlet::new(path, sink));
        if let Some(file) = standard_stream(path)? {
            return Ok(once(Sink::Stream(file)));
        }
        match special_kind(path, &destination) {
            Some(kind) if is_pipe(kind) => Ok(once(Sink::Pipe(open_pipe_if_read(path)?))),
            Some(_) => Ok(once(Sink::Device(open_device(path)?))),
            None if path.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
            None => {
                destination.check_writable()?;
                check_not_locked(destination.path())?;
                Ok(Self::Replaced(destination))
            }
        }
    }
}

/// Returns the kind of a pipe or a device. These are opened by their paths, so none counts that a tree may have put there.
fn special_kind(path: &Path, destination: &Destination) -> Option<FileType> {
    if destination.check().is_err() {
        return None;
    }
    let kind = path.metadata().ok()?.file_type();
    (!kind.is_file() && !kind.is_dir()).then_some(kind)
}

fn open_device(path: &Path) -> io::Result<File> {
    File::options().write(true).open(path)
}

/// Whether a tree may have nothing written to this path below its root: commands would be run from there.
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

    #[test]
    fn each_report_has_a_file_of_its_own_however_it_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("sub")).unwrap();
        std::os::unix::fs::symlink("a", path("link")).unwrap();
        let mut files = ReportFiles::default();
        files.log(&path("a"), true).unwrap();
        for same in ["a", "./a", "sub/../a", "link"] {
            let error = files.file(&path(same)).unwrap_err().to_string();
            assert!(
                error.starts_with("cannot write two reports to one file: "),
                "{same}: {error}"
            );
        }
        files.file(&path("sub/a")).unwrap();
        for _ in 0..2 {
            files.file(Path::new("/dev/null")).unwrap();
        }
    }

    #[test]
    fn the_target_of_a_link_is_known_before_it_exists() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        std::os::unix::fs::symlink("later", path("link")).unwrap();
        let mut files = ReportFiles::default();
        files.file(&path("link")).unwrap();
        assert!(files.file(&path("later")).is_err());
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
                let file = files.file(&dir.path().join("r")).unwrap();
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
