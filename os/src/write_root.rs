//! A directory below which files are written.

use std::ffi::OsString;
use std::fs::{File, Permissions};
use std::io::{self, ErrorKind, Write};

use std::path::{Path, PathBuf};

use cap_fs_ext::{DirExt, FollowSymlinks, OpenOptionsFollowExt, OpenOptionsSyncExt};
use cap_std::ambient_authority;
use cap_std::fs::{Dir, OpenOptions};

use crate::files::{self, PRIVATE_MODE};

/// Who may use a new file.
#[derive(Clone, Debug)]
pub enum Access {
    /// Those whom the umask allows.
    Usual,
    /// Only its owner.
    Private,
    /// Those whom these permissions of another file allow.
    Like(Permissions),
}

/// A directory below which files are written. Paths given to its methods are relative to it. No link on the way leads out
/// of it, and a link in the place of a file is replaced, not followed.
#[derive(Debug)]
pub struct WriteRoot {
    dir: Dir,
}

impl WriteRoot {
    /// Opens a directory that the user has named, or that is the program's own. Its path may have links.
    ///
    /// # Errors
    /// An error of the system.
    pub fn open(path: &Path) -> io::Result<Self> {
        let path = if path.as_os_str().is_empty() {
            Path::new(".")
        } else {
            path
        };
        Ok(Self {
            dir: Dir::open_ambient_dir(path, ambient_authority())?,
        })
    }

    /// Opens a directory by an absolute path, and follows no link. With `creates`, missing directories are created.
    pub(crate) fn open_without_links(path: &Path, creates: bool) -> io::Result<Self> {
        // On Windows, the top is a drive or a share.
        let top = path.ancestors().last().unwrap_or(path);
        let mut dir = Dir::open_ambient_dir(top, ambient_authority())?;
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

    /// Opens a regular file that is no link, without waiting.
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
    /// An error of the system. Windows has no such files.
    pub fn as_file(&self) -> io::Result<File> {
        Ok(self.dir.open(".")?.into_std())
    }

    /// Removes a file, or a link in its place.
    ///
    /// # Errors
    /// An error of the system.
    pub fn remove(&self, path: &Path) -> io::Result<()> {
        if cfg!(windows) {
            // A file that is open would keep its name until it is closed.
            let aside = path.with_file_name(format!(".{:016x}.removed", fastrand::u64(..)));
            self.dir.rename(path, &self.dir, &aside)?;
            return self.dir.remove_file(aside);
        }
        self.dir.remove_file(path)
    }

    /// Creates a directory and those above it, as far as they are missing.
    ///
    /// # Errors
    /// An error of the system, also if a link leads out.
    pub fn create_dirs(&self, path: &Path) -> io::Result<()> {
        self.dir.create_dir_all(path)
    }

    /// Creates a symbolic link to `target`, which may be anywhere. On Windows it is a copy.
    ///
    /// # Errors
    /// An error of the system, also if something has this path already.
    pub fn link(&self, path: &Path, target: &Path) -> io::Result<()> {
        files::link_below(&self.dir, target, path)
    }

    /// Writes a file as a whole, so that nobody sees half of it. It is not synced to the disk.
    ///
    /// # Errors
    /// An error of the system.
    pub fn replace(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut draft = self.draft(path, Draft::USUAL_MODE)?;
        draft.file.write_all(bytes)?;
        draft.replace()
    }

    /// Begins a file as [`Self::draft`] does, with this access.
    ///
    /// # Errors
    /// An error of the system.
    pub fn draft_with(&self, path: &Path, access: Access) -> io::Result<Draft<'_>> {
        if matches!(access, Access::Usual) {
            return self.draft(path, Draft::USUAL_MODE);
        }
        // The file is private from the start, so that nobody else can open it meanwhile.
        let draft = self.draft(path, PRIVATE_MODE)?;
        if let Access::Like(permissions) = access {
            draft.file.set_permissions(permissions)?;
        }
        Ok(draft)
    }

    /// Begins a file under a hidden name beside `path`. The umask applies to `mode`.
    ///
    /// # Errors
    /// An error of the system.
    pub fn draft(&self, path: &Path, mode: u32) -> io::Result<Draft<'_>> {
        // Two processes may write the same file at once, also on different machines.
        let name = OsString::from(format!(".{:016x}{}", fastrand::u64(..), Draft::SUFFIX));
        let own = path.with_file_name(name);
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true);
        files::set_mode(&mut options, mode);
        let file = self.dir.open_with(&own, &options)?;
        Ok(Draft {
            file: file.into_std(),
            dir: &self.dir,
            own,
            path: path.to_owned(),
        })
    }
}

/// Returns the error of an access that follows no link, in clearer words if `name` is one.
fn explained(error: io::Error, dir: &Dir, name: &Path) -> io::Error {
    match dir.symlink_metadata(name) {
        Ok(found) if found.is_symlink() => {
            io::Error::other("it, or its directory, was replaced by a link during the run")
        }
        _ => error,
    }
}

/// A file that is being written. If it is dropped, it is removed.
#[derive(Debug)]
pub struct Draft<'a> {
    /// The open file.
    pub file: File,
    dir: &'a Dir,
    /// The path that it has for now.
    own: PathBuf,
    /// The path that it will have.
    path: PathBuf,
}

impl Draft<'_> {
    /// The end of the names of drafts, which a process that is killed leaves behind.
    pub const SUFFIX: &'static str = ".draft";
    /// The mode of a file that is not private.
    const USUAL_MODE: u32 = 0o666;

    /// Puts the file in its place, instead of what is there.
    ///
    /// # Errors
    /// An error of the system.
    pub fn replace(&self) -> io::Result<()> {
        match self.dir.rename(&self.own, self.dir, &self.path) {
            // Such a file can only be overwritten.
            Err(error) if files::is_held_in_place(&error) => {
                let mut options = OpenOptions::new();
                options
                    .write(true)
                    .truncate(true)
                    .follow(FollowSymlinks::No);
                let mut content = &self.file;
                io::Seek::rewind(&mut content)?;
                io::copy(&mut content, &mut self.dir.open_with(&self.path, &options)?).map(drop)
            }
            renamed => renamed,
        }
    }

    /// Puts the file in its place, unless something is there.
    ///
    /// # Errors
    /// An error of the system; of the kind `AlreadyExists` if something is there.
    pub fn create(&self) -> io::Result<()> {
        self.dir.hard_link(&self.own, self.dir, &self.path)
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        // After a rename, there is nothing to remove.
        let _ = self.dir.remove_file(&self.own);
    }
}

/// Creates a directory of the program's own, and those above it. Whatever the umask, no other user may write there:
/// workers are started from the cache.
///
/// # Errors
/// An error of the system.
pub fn create_dirs(path: &Path) -> io::Result<()> {
    files::dir_builder(0o755).recursive(true).create(path)
}

/// Writes a file that is the program's own, as [`WriteRoot::replace`] does.
///
/// # Errors
/// An error of the system.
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
