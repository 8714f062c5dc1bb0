//! Finds the repository of git in which a path lies, without starting git.

use std::path::Path;

/// Whether a directory is the top of a repository.
pub fn is_repository(path: &Path) -> bool {
    path.join(".git").exists()
}

/// Returns the top of the repository that has this file or directory, if one does.
pub fn repository_of(path: &Path) -> Option<&Path> {
    path.ancestors().find(|dir| is_repository(dir))
}
