//! Guards a history that is inside a tree, where a checkout or another user may have put links and files first.

use std::path::{Path, PathBuf};
use std::{fs, io};

use flotilla_os::other_owner;
use rusqlite::OpenFlags;

/// The directory of the history in a build.
pub const BUILD_HISTORY_DIR: &str = ".flotilla";

/// Returns the path and the flags with which SQLite may open a file. Files in the user's own places, such as the cache
/// directory, are not checked.
///
/// # Errors
/// The file is in a [`BUILD_HISTORY_DIR`], and that directory or anything in it is a link or another user's.
pub(super) fn guarded(path: &Path) -> io::Result<(PathBuf, OpenFlags)> {
    let dir = path.parent().filter(|dir| dir.ends_with(BUILD_HISTORY_DIR));
    let Some(dir) = dir else {
        return Ok((path.to_owned(), OpenFlags::empty()));
    };
    check_not_planted(dir)?;
    for entry in fs::read_dir(dir)? {
        check_not_planted(&entry?.path())?;
    }
    Ok((path.to_owned(), OpenFlags::SQLITE_OPEN_NOFOLLOW))
}

/// Checks one file or directory, which need not exist.
///
/// # Errors
/// It is a link, or another user's, or it is a [`BUILD_HISTORY_DIR`] with a link above it. Its path had none when it was
/// chosen, so a test has put the link there.
pub fn check_not_planted(path: &Path) -> io::Result<()> {
    if path.ends_with(BUILD_HISTORY_DIR)
        && let Some(link) = path.ancestors().skip(1).find(|above| above.is_symlink())
    {
        return Err(io::Error::other(format!(
            "{} has become a symbolic link",
            link.display()
        )));
    }
    let found = match path.symlink_metadata() {
        // Another runner has just removed its journal.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found?,
    };
    let fault = match other_owner(&found) {
        _ if found.is_symlink() => "is a symbolic link".to_owned(),
        Some(uid) => format!("belongs to another user (uid {uid})"),
        None => return Ok(()),
    };
    Err(io::Error::other(format!(
        "{} {fault}",
        path.file_name().unwrap_or_default().display()
    )))
}
