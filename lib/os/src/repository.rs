//! Finds the git repository that contains a path, without running git.

use std::path::Path;

/// Whether a directory is the root of a repository.
pub fn is_repository(path: &Path) -> bool {
    path.join(".git").exists()
}

/// Returns the root of the repository that contains this file or directory, if any.
pub fn repository_of(path: &Path) -> Option<&Path> {
    path.ancestors().find(|dir| is_repository(dir))
}
