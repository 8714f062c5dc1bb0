//! The files of all reports of a run.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_roots::{Draft, ReadRoot};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::delivery::{Delivery, STALL, no_reader, open_pipe};
use super::file::{PRIVATE_MODE, ReportError, ReportFile, followed, refuse_links, standard_stream};

/// The files of all reports of a run: each has its own, and the run's exit code depends on whether all were written.
#[derive(Debug, Default)]
pub struct ReportFiles {
    /// The path of each report, as it was named and with all links followed.
    taken: Vec<(PathBuf, PathBuf)>,
    root: ReadRoot,
    delivery: Arc<Delivery>,
}

impl ReportFiles {
    /// Returns the files of a run in the tree at `root`. If that is confined, none may be reached by a link in the tree.
    pub fn for_tree(root: &ReadRoot) -> Self {
        Self {
            root: root.clone(),
            ..Self::default()
        }
    }

    /// Takes the file of a report that is written at the run's end.
    ///
    /// # Errors
    /// [`ReportError`] if another report goes to the same file, or the file cannot be written.
    pub fn file(&mut self, path: &Path) -> Result<ReportFile, ReportError> {
        self.take(path)?;
        ReportFile::delivered(path, Arc::clone(&self.delivery))
    }

    /// Takes and opens the file of a report that is written during the run: after what it contains if `append` is
    /// set, and otherwise emptied.
    ///
    /// # Errors
    /// The same.
    pub fn log(&mut self, path: &Path, append: bool) -> Result<ReportLog, ReportError> {
        self.log_with(path, append, Draft::USUAL_MODE)
    }

    fn log_with(&mut self, path: &Path, append: bool, mode: u32) -> Result<ReportLog, ReportError> {
        self.take(path)?;
        let open = || match standard_stream(path)? {
            Some(stream) => Ok(stream),
            None if fs::metadata(path).is_ok_and(|meta| meta.file_type().is_fifo()) => {
                open_pipe(path)
            }
            None => OpenOptions::new()
                .write(true)
                .create(true)
                .append(append)
                .truncate(!append)
                .mode(mode)
                .open(path),
        };
        let file = open().map_err(|source| ReportError::new(path, source))?;
        Ok(ReportLog {
            file,
            stalled: false,
            delivery: Arc::clone(&self.delivery),
        })
    }

    /// As [`Self::log`], for a file that stays open in `opened` for later runs, unless one is there already. It is
    /// locked, which tells its readers that more may come. Only its owner can read it.
    ///
    /// # Errors
    /// The same.
    pub fn lasting_log(
        &mut self,
        path: &Path,
        opened: &mut Option<File>,
    ) -> Result<ReportLog, ReportError> {
        let file = match opened {
            Some(file) => {
                self.taken.push((path.to_owned(), followed(path)));
                file
            }
            None => {
                let file = opened.insert(self.log_with(path, false, PRIVATE_MODE)?.file);
                if file.metadata().is_ok_and(|file| file.is_file()) {
                    let _ = file.try_lock();
                    // The file may be older than this run. Some file systems have no modes.
                    if matches!(standard_stream(path), Ok(None)) {
                        let _ = file.set_permissions(Permissions::from_mode(PRIVATE_MODE));
                    }
                }
                file
            }
        };
        let file = file
            .try_clone()
            .map_err(|source| ReportError::new(path, source))?;
        Ok(ReportLog {
            file,
            stalled: false,
            delivery: self.delivery(),
        })
    }

    /// Returns a file to which a report is added at the run's end. It is not checked before.
    pub fn added_to(&self, path: &Path) -> AddedReport {
        AddedReport {
            path: path.to_owned(),
            delivery: Arc::clone(&self.delivery),
        }
    }

    /// Returns the delivery of these reports, for files that are written besides them.
    pub(super) fn delivery(&self) -> Arc<Delivery> {
        Arc::clone(&self.delivery)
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

    /// Waits until the reports that go to pipes are read, or `interrupted` ends. Returns whether all reports were
    /// written. Must be called in an actix `System`, after the run.
    pub async fn finish(&self, interrupted: impl Future<Output = ()>) -> bool {
        self.delivery.finish(interrupted).await
    }

    fn take(&mut self, path: &Path) -> Result<(), ReportError> {
        // A terminal or /dev/null takes any number of reports.
        if fs::metadata(path).is_ok_and(|meta| meta.file_type().is_char_device()) {
            return Ok(());
        }
        refuse_links(&self.root, path).map_err(|source| ReportError::new(path, source))?;
        let new = followed(path);
        if let Some((first, _)) = self.taken.iter().find(|(_, taken)| *taken == new) {
            return Err(ReportError::Shared {
                first: first.clone(),
                second: path.to_owned(),
            });
        }
        self.taken.push((path.to_owned(), new));
        Ok(())
    }
}

/// A file to which a report is added at the run's end, after what others have written there.
#[derive(Debug)]
pub struct AddedReport {
    path: PathBuf,
    delivery: Arc<Delivery>,
}

impl AddedReport {
    /// Adds the report. Creates the file if it is missing.
    ///
    /// # Errors
    /// [`ReportError`] with the system's error.
    pub fn write(&self, bytes: &[u8]) -> Result<(), ReportError> {
        let opened = OpenOptions::new()
            .append(true)
            .create(true)
            .open(&self.path);
        opened
            .and_then(|mut file| file.write_all(bytes))
            .map_err(|source| {
                self.delivery.lose();
                ReportError::new(&self.path, source)
            })
    }
}

/// The file of a report that is written during the run.
#[derive(Debug)]
pub struct ReportLog {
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
                    let limit = Timespec::try_from(STALL).ok();
                    self.stalled = poll(
                        &mut [PollFd::new(&self.file, PollFlags::OUT)],
                        limit.as_ref(),
                    )? == 0;
                }
                written => return written,
            }
        }
        Err(no_reader())
    }
}

impl Write for ReportLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_patiently(bytes).inspect_err(|error| {
            if error.kind() != io::ErrorKind::Interrupted {
                self.delivery.lose();
            }
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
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
        actix_rt::System::new().block_on(async {
            let dir = tempfile::tempdir().unwrap();
            let mut files = ReportFiles::default();
            let file = files.file(&dir.path().join("r")).unwrap();
            assert!(files.finish(std::future::pending()).await);
            drop(dir);
            file.write(b"x").unwrap_err();
            assert!(!files.finish(std::future::pending()).await);
        });
    }
}
