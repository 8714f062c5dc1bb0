//! Finds the repository of git in which a path lies, without starting git.

use std::path::Path;

use crate::PathExt;

/// Whether a directory is the top of a repository.
pub fn is_repository(path: &Path) -> bool {
    path.join(".git").exists()
}

/// Returns the top of the repository that has this file or directory, if one does.
pub fn repository_of(path: &Path) -> Option<&Path> {
    path.ancestors().find(|dir| is_repository(dir))
}

/// As [`repository_of`], if that may be a stranger's checkout. One that has the user's home is not.
pub fn checkout_of(dir: &Path) -> Option<&Path> {
    let top = repository_of(dir)?;
    let home = std::env::home_dir().and_then(|home| home.real_path().ok());
    let has_home = home.is_some_and(|home| home.starts_with(top));
    (!has_home).then_some(top)
}
