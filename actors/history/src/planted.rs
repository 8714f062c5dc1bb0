//! Guards a history that is inside a tree, where a checkout or another user may have put links and files first.

use std::path::{Path, PathBuf};
use std::{fs, io};

use flotilla_os::files::{BUILD_HISTORY_DIR, check_not_planted};
use rusqlite::OpenFlags;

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
