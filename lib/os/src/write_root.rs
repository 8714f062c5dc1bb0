//! Writes files below a root directory, atomically and without escaping it through symlinks.

use std::ffi::OsString;
use std::fs::{File, Permissions};
use std::io::{self, ErrorKind, Write};

use std::path::{Path, PathBuf};

use cap_fs_ext::{DirExt, FollowSymlinks, OpenOptionsFollowExt, OpenOptionsSyncExt};
use cap_std::fs::{Dir, OpenOptions};

use crate::directory;
use crate::files::{self, PRIVATE_MODE};

/// The permissions of a new file.
#[derive(Clone, Debug)]
pub enum FilePermissions {
    /// The default permissions, subject to the umask.
    Usual,
    /// Accessible only to its owner.
    Private,
    /// These permissions, copied from another file.
    Like(Permissions),
}

/// A directory below which files are written. Paths given to its methods are relative to it.
/// Symlinks cannot lead out of it, and a symlink at a file's location is replaced rather than
/// followed.
#[derive(Debug)]
pub struct WriteRoot {
    dir: Dir,
}

impl WriteRoot {
    /// Opens a directory that the user specified or that belongs to this program. Its path may
    /// contain symlinks.
    ///
    /// # Errors
    /// An I/O error.
    pub fn open(path: &Path) -> io::Result<Self> {
        let path = if path.is_empty() {
            Path::new(".")
        } else {
            path
        };
        Ok(Self {
            dir: directory::open(path)?,
        })
    }

    /// Opens a directory by absolute path, without following symlinks. With `creates`, missing
    /// directories are created.
    pub(crate) fn open_without_links(path: &Path, creates: bool) -> io::Result<Self> {
        // On Windows, the top is a drive or a share.
        let top = path.ancestors().last().unwrap_or(path);
        let mut dir = directory::open(top)?;
        for name in path.iter().skip(top.iter().count()) {
            if creates
                && dir.symlink_metadata(name).is_err()
                && let Err(error) = dir.create_dir(name)
                && error.kind() != ErrorKind::AlreadyExists
            {
                return Err(error);
            }
            dir = dir
                .open_dir_nofollow(name)
                .map_err(|error| explained(error, &dir, name.as_ref()))?;
        }
        Ok(Self { dir })
    }

    /// Opens a regular file without following a symlink or blocking.
    pub(crate) fn open_regular(&self, name: &Path, mut options: OpenOptions) -> io::Result<File> {
        options.follow(FollowSymlinks::No).nonblock(true);
        let opened = self.dir.open_with(name, &options);
        let file = opened.map_err(|error| explained(error, &self.dir, name))?;
        if !file.metadata()?.is_file() {
            return Err(io::Error::other("not a regular file"));
        }
        Ok(file.into_std())
    }

    /// Opens the directory itself as a file, which can be locked.
    ///
    /// # Errors
    /// An I/O error. Always fails on Windows.
    pub fn open_as_file(&self) -> io::Result<File> {
        Ok(self.dir.open(".")?.into_std())
    }

    /// Removes a file, or a symlink at its location.
    ///
    /// # Errors
    /// An I/O error.
    pub fn remove(&self, path: &Path) -> io::Result<()> {
        if cfg!(windows) {
            // Rename it first, because an open file would keep its name until it is closed.
            let aside = path.with_file_name(format!(".{:016x}.removed", fastrand::u64(..)));
            self.dir.rename(path, &self.dir, &aside)?;
            return self.dir.remove_file(aside);
        }
        self.dir.remove_file(path)
    }

    /// Creates a directory and any missing parents.
    ///
    /// # Errors
    /// An I/O error, including when a symlink leads out of the root.
    pub fn create_dirs(&self, path: &Path) -> io::Result<()> {
        self.dir.create_dir_all(path)
    }

    /// Creates a symbolic link to `target`, which may be anywhere. On Windows it is a copy.
    ///
    /// # Errors
    /// An I/O error, including when the path already exists.
    pub fn link(&self, path: &Path, target: &Path) -> io::Result<()> {
        files::symlink_or_copy_below(&self.dir, target, path)
    }

    /// Writes a file atomically, so that no reader sees partial content. The file is not synced to
    /// disk. See [`AtomicFile::replace`] for when the write is not atomic.
    ///
    /// # Errors
    /// An I/O error.
    pub fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut draft = self.draft(path, AtomicFile::USUAL_MODE)?;
        draft.file.write_all(bytes)?;
        draft.replace()
    }

    /// Like [`Self::draft`], but with these permissions.
    ///
    /// # Errors
    /// An I/O error.
    pub fn draft_with(&self, path: &Path, access: FilePermissions) -> io::Result<AtomicFile<'_>> {
        if matches!(access, FilePermissions::Usual) {
            return self.draft(path, AtomicFile::USUAL_MODE);
        }
        // Start with no wider permissions than the final ones, or others could open the file meanwhile.
        let mode = match &access {
            #[cfg(unix)]
            FilePermissions::Like(permissions) => {
                std::os::unix::fs::PermissionsExt::mode(permissions) & 0o777
            }
            _ => PRIVATE_MODE,
        };
        let draft = self.draft(path, mode)?;
        // Some mounts, such as SMB shares, are writable but refuse chmod.
        if let FilePermissions::Like(permissions) = access
            && let Err(error) = draft.file.set_permissions(permissions)
        {
            log::debug!("cannot set the permissions of {}: {error}", path.display());
        }
        Ok(draft)
    }

    /// Creates a temporary file with a hidden name next to `path`. The umask applies to `mode`.
    ///
    /// # Errors
    /// An I/O error.
    pub fn draft(&self, path: &Path, mode: u32) -> io::Result<AtomicFile<'_>> {
        // Use a random name: two processes, possibly on different machines, may write the same file
        // concurrently.
        let name = OsString::from(format!(".{:016x}{}", fastrand::u64(..), AtomicFile::SUFFIX));
        let temp_path = path.with_file_name(name);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true);
        files::set_mode(&mut options, mode);
        let file = self.dir.open_with(&temp_path, &options)?;
        Ok(AtomicFile {
            file: file.into_std(),
            dir: &self.dir,
            temp_path,
            path: path.to_owned(),
        })
    }
}

/// Replaces the error from a no-follow access with a clearer one if `name` is a symlink.
fn explained(error: io::Error, dir: &Dir, name: &Path) -> io::Error {
    match dir.symlink_metadata(name) {
        Ok(found) if found.is_symlink() => {
            io::Error::other("it, or its directory, was replaced by a link during the run")
        }
        _ => error,
    }
}

/// A temporary file that is moved into place once written. Dropping it removes the temporary file.
#[derive(Debug)]
pub struct AtomicFile<'a> {
    /// The open file.
    pub file: File,
    dir: &'a Dir,
    /// The temporary path.
    temp_path: PathBuf,
    /// The final path.
    path: PathBuf,
}

impl AtomicFile<'_> {
    /// The file name suffix of drafts, which a killed process may leave behind.
    pub const SUFFIX: &'static str = ".draft";
    /// The mode of a file that is not private.
    const USUAL_MODE: u32 = 0o666;

    /// Moves the file into place, replacing any existing file. If that file is bind-mounted, or
    /// open on Windows, it is overwritten instead, which is not atomic.
    ///
    /// # Errors
    /// An I/O error.
    pub fn replace(&self) -> io::Result<()> {
        files::check_written(&self.file)?;
        match self.dir.rename(&self.temp_path, self.dir, &self.path) {
            // The target cannot be replaced, so overwrite it in place.
            Err(error) if files::is_held_in_place(&error) => {
                let mut options = OpenOptions::new();
                options
                    .write(true)
                    .truncate(true)
                    .follow(FollowSymlinks::No);
                let mut content = &self.file;
                io::Seek::rewind(&mut content)?;
                let mut target = self.dir.open_with(&self.path, &options)?.into_std();
                io::copy(&mut content, &mut target)?;
                files::check_written(&target)
            }
            renamed => renamed,
        }
    }

    /// Moves the file into place, unless the path already exists.
    ///
    /// # Errors
    /// An I/O error, of kind `AlreadyExists` if the path exists.
    pub fn create(&self) -> io::Result<()> {
        files::check_written(&self.file)?;
        self.dir.hard_link(&self.temp_path, self.dir, &self.path)
    }
}

impl Drop for AtomicFile<'_> {
    fn drop(&mut self) {
        // Ignore an error: after a rename, there is nothing to remove.
        let _ = self.dir.remove_file(&self.temp_path);
    }
}

/// Creates one of this program's directories, and any missing parents. Regardless of the umask, no
/// other user may write there, because worker binaries are executed from the cache.
///
/// # Errors
/// An I/O error.
pub fn create_dirs(path: &Path) -> io::Result<()> {
    files::dir_builder(0o755).recursive(true).create(path)
}

/// Atomically writes one of this program's files, like [`WriteRoot::replace`].
///
/// # Errors
/// An I/O error.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let name = path.file_name().ok_or(ErrorKind::IsADirectory)?;
    WriteRoot::open(path.parent().unwrap_or(path))?.replace(name.as_ref(), bytes)
}

#[cfg(unix)]
#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn nothing_is_written_through_a_link() {
        let inside = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        let victim = outside.path().join("victim");
        fs::write(&victim, "old").unwrap();
        let root = WriteRoot::open(inside.path()).unwrap();
        root.link("file".as_ref(), &victim).unwrap();
        symlink(outside.path(), inside.path().join("dir")).unwrap();

        root.replace("file".as_ref(), b"new").unwrap();
        assert_eq!(fs::read(inside.path().join("file")).unwrap(), b"new");
        assert!(root.replace("dir/victim".as_ref(), b"new").is_err());
        assert!(root.create_dirs("dir/below".as_ref()).is_err());
        assert!(WriteRoot::open_without_links(&inside.path().join("dir"), false).is_err());
        assert_eq!(fs::read(&victim).unwrap(), b"old");
        assert_eq!(fs::read_dir(outside.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_draft_that_is_not_used_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let root = WriteRoot::open(dir.path()).unwrap();
        root.replace("file".as_ref(), b"first").unwrap();
        let second = root.draft("file".as_ref(), 0o600).unwrap().create();
        assert_eq!(second.unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
