//! Reads the files that a test case names: expected output, and the parts of a generated file.

use std::io;
use std::path::Path;

use flotilla_os::ReadRoot;

/// Reads such a file. An earlier test may have replaced it by anything.
///
/// # Errors
/// As [`ReadRoot::read`].
pub fn read_tree_file(root: &ReadRoot, path: &Path) -> io::Result<Vec<u8>> {
    // The empty test of a trial.
    if path == Path::new("/dev/null") {
        return Ok(Vec::new());
    }
    root.read(path)
}
