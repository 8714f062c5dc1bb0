//! Report files: checked before the run starts, written as a whole at its end.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use flotilla_roots::{Draft, ReadRoot, WriteRoot};

use super::delivery::{Delivery, PipeReport};

/// The number of links that the kernel follows in one path.
const MAX_LINKS: u32 = 40;

/// The mode of a file that only its owner may read.
pub(super) const PRIVATE_MODE: u32 = 0o600;

/// Why a report cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// The system does not allow it.
    #[error("cannot write {}: {source}", path.display())]
    System {
        /// The file, as it was named.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another report goes to the same file.
    #[error("cannot write two reports to one file: {} and {}", first.display(), second.display())]
    Shared {
        /// The file, as it was named for the first report ...
        first: PathBuf,
        /// ... and for the second one.
        second: PathBuf,
    },
    /// The file of `--write-expectations` is one of `--expectations`, in another form than the list that is written.
    #[error(
        "cannot write a plain list to {}: --expectations would read it in another format; choose another \
         name, such as known.txt",
        .0.display()
    )]
    OtherForm(PathBuf),
}

impl ReportError {
    /// Creates an error from the system's error for this file or directory.
    pub fn new(path: &Path, source: io::Error) -> Self {
        Self::System {
            path: path.to_owned(),
            source,
        }
    }
}

/// A file that is written at the run's end.
#[derive(Debug)]
pub struct ReportFile {
    /// The file, as it was named.
    path: PathBuf,
    target: Target,
    delivery: Arc<Delivery>,
}

/// Where the bytes of a report go.
#[derive(Debug)]
enum Target {
    /// A file at this path, which is no link, or none yet. It is replaced as a whole.
    Replaced(PathBuf),
    /// Standard output, standard error or a device.
    Open(File),
    /// A pipe. If it had a reader when it was checked, it stays open: otherwise the reader would take the check for the
    /// whole report.
    Pipe(Option<File>),
}

impl ReportFile {
    /// Checks a file without observing its delivery.
    ///
    /// # Errors
    /// As for `delivered`.
    #[cfg(test)]
    pub fn check(path: &Path) -> Result<Self, ReportError> {
        Self::delivered(path, Arc::default())
    }

    /// Checks, as far as possible now, that the file can be written later. Its `delivery` is observed.
    ///
    /// # Errors
    /// [`ReportError`] if its directory is missing or not writable, or the file itself is not writable.
    pub(super) fn delivered(path: &Path, delivery: Arc<Delivery>) -> Result<Self, ReportError> {
        let target = Target::of(path).map_err(|source| ReportError::new(path, source))?;
        Ok(Self {
            path: path.to_owned(),
            target,
            delivery,
        })
    }

    /// Writes the whole file. It is written under another name and then renamed, so that nobody sees half a report. If
    /// it is a pipe, it is written when the run is over: its reader may take its time.
    ///
    /// # Errors
    /// [`ReportError`] with the system's error.
    pub fn write(&self, bytes: &[u8]) -> Result<(), ReportError> {
        self.write_with(bytes, None)
    }

    /// As [`Self::write`], but only its owner can read the file.
    ///
    /// # Errors
    /// The same.
    pub fn write_private(&self, bytes: &[u8]) -> Result<(), ReportError> {
        self.write_with(bytes, Some(Permissions::from_mode(PRIVATE_MODE)))
    }

    fn write_with(
        &self,
        bytes: &[u8],
        permissions: Option<Permissions>,
    ) -> Result<(), ReportError> {
        let written = match &self.target {
            Target::Replaced(path) => replace(path, bytes, permissions),
            Target::Open(file) => match (&*file).write_all(bytes) {
                // The reader of standard output has closed the pipe.
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
                written => written,
            },
            Target::Pipe(held) => {
                let held = held.as_ref().and_then(|pipe| pipe.try_clone().ok());
                self.delivery.add(PipeReport {
                    path: self.path.clone(),
                    held,
                    bytes: bytes.to_vec(),
                });
                Ok(())
            }
        };
        written.map_err(|source| {
            self.delivery.lose();
            ReportError::new(&self.path, source)
        })
    }

    /// Removes what the file has now. One that is mounted in its place, as containers do, is emptied.
    pub fn discard_old(&self) {
        if let Target::Replaced(path) = &self.target
            && fs::remove_file(path).is_err_and(|error| error.kind() == io::ErrorKind::ResourceBusy)
        {
            // If this fails, so does writing the report, which says why.
            let _ = fs::write(path, "");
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
    fn of(path: &Path) -> io::Result<Self> {
        if let Some(file) = standard_stream(path)? {
            return Ok(Self::Open(file));
        }
        match fs::metadata(path).map(|meta| meta.file_type()) {
            Ok(kind) if kind.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
            Ok(kind) if kind.is_fifo() => PipeReport::open(path).map(Self::Pipe),
            Ok(kind) if !kind.is_file() => {
                OpenOptions::new().write(true).open(path).map(Self::Open)
            }
            _ => {
                let path = followed(path);
                let (dir, name) = directory_and_name(&path)?;
                dir.draft(name, Draft::USUAL_MODE)?;
                Ok(Self::Replaced(path))
            }
        }
    }
}

/// Returns standard output or standard error, if the path leads to the same file (`/dev/stdout`). Opened once more, a
/// file would be written from its beginning.
pub(super) fn standard_stream(path: &Path) -> io::Result<Option<File>> {
    let Ok(wanted) = fs::metadata(path) else {
        return Ok(None);
    };
    let output = io::stdout();
    let errors = io::stderr();
    for stream in [output.as_fd(), errors.as_fd()] {
        let file = File::from(BorrowedFd::try_clone_to_owned(&stream)?);
        let own = file.metadata()?;
        if (own.dev(), own.ino()) == (wanted.dev(), wanted.ino()) {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

/// Returns the path that a path leads to when all links are followed, whether a file is there or not.
pub(super) fn followed(path: &Path) -> PathBuf {
    let mut path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    for _ in 0..MAX_LINKS {
        let Ok(target) = fs::read_link(&path) else {
            break;
        };
        path.pop();
        path.push(target);
    }
    match (path.parent().map(fs::canonicalize), path.file_name()) {
        (Some(Ok(parent)), Some(name)) => parent.join(name),
        _ => path,
    }
}

/// Writes a file under another name and renames it, so that nobody sees half of it. `permissions` are those of the new
/// file, if they are not the usual ones. `path` must be [`followed`] already.
pub(super) fn replace(
    path: &Path,
    bytes: &[u8],
    permissions: Option<Permissions>,
) -> io::Result<()> {
    let (dir, name) = directory_and_name(path)?;
    let mut draft = dir.draft(
        name,
        permissions
            .as_ref()
            .map_or(Draft::USUAL_MODE, Permissions::mode),
    )?;
    draft.file.write_all(bytes)?;
    permissions.map_or(Ok(()), |permissions| {
        draft.file.set_permissions(permissions)
    })?;
    draft.replace()
}

/// Opens the directory of a path that is [`followed`]. A test may have replaced it by a link since, and may still run.
fn directory_and_name(path: &Path) -> io::Result<(WriteRoot, &Path)> {
    let name = Path::new(path.file_name().unwrap_or_default());
    Ok((
        WriteRoot::open_without_links(path.parent().unwrap_or(path))?,
        name,
    ))
}

/// Whether a tree may have nothing written to this path below its root: commands would be run from there.
pub fn is_protected(path: &Path) -> bool {
    path.iter().any(|name| {
        [".git", ".hg", ".jj", "runner.toml"]
            .iter()
            .any(|own| name.eq_ignore_ascii_case(own))
    })
}

/// Checks a path to which the user wants something written.
///
/// # Errors
/// The root is confined, and a link in the tree decides where the path leads.
pub fn refuse_links(root: &ReadRoot, path: &Path) -> io::Result<()> {
    let is_in_tree = |link: &Path| {
        link.parent()
            .and_then(|dir| dir.canonicalize().ok())
            .is_some_and(|dir| dir.starts_with(root))
    };
    if root.is_confined()
        && std::path::absolute(path)?
            .ancestors()
            .any(|part| part.is_symlink() && is_in_tree(part))
    {
        return Err(io::Error::other(
            "with --sandbox or --untrusted-tree, reports follow no links in the tree",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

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
