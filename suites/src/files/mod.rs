//! Finds tests on disk: by [walking](walk) directories, by asking a [program](binary) or the tree's
//! own [Python](python), and [selects](select) among them by name.

pub mod binary;
pub mod known;
pub mod python;
pub mod select;
pub mod walk;

use std::fs::DirEntry;
use std::path::Path;

use flotilla_os::ReadRoot;

use crate::kit::error::ReadError;

/// Returns the bytes of a file.
///
/// # Errors
/// The file cannot be read.
pub fn read(root: &ReadRoot, path: &Path) -> Result<Vec<u8>, ReadError> {
    root.read(path).map_err(ReadError::at(path))
}

/// Returns the text of a file, in which bytes that are not UTF-8 are replaced.
///
/// # Errors
/// The file cannot be read.
pub fn read_text(root: &ReadRoot, path: &Path) -> Result<String, ReadError> {
    Ok(String::from_utf8_lossy(&read(root, path)?).into_owned())
}

/// Returns the text of a file as [`read_text`] does, or `None` if nothing has this path.
///
/// # Errors
/// The file exists, but cannot be read.
pub fn read_text_if_there(root: &ReadRoot, path: &Path) -> Result<Option<String>, ReadError> {
    let bytes = root.read_if_there(path).map_err(ReadError::at(path))?;
    Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// Returns the entries of a directory, leaving out whatever cannot be read.
pub fn entries(root: &ReadRoot, dir: impl AsRef<Path>) -> impl Iterator<Item = DirEntry> {
    root.list(dir).into_iter().flatten().flatten()
}

/// Returns the sorted names in a directory, leaving out whatever cannot be read or is not UTF-8.
pub fn names_in(root: &ReadRoot, dir: impl AsRef<Path>) -> Vec<String> {
    let names = entries(root, dir).filter_map(|entry| entry.file_name().into_string().ok());
    let mut names: Vec<String> = names.collect();
    names.sort_unstable();
    names
}
