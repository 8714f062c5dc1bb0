//! Directories in the user's home.

use std::path::{Path, PathBuf};

/// `$XDG_CACHE_HOME/flotilla`, else `~/.cache/flotilla`.
pub fn cache_directory() -> Option<PathBuf> {
    let base = std::env::var_os("XDG_CACHE_HOME")
        .map(PathBuf::from)
        .filter(|path| path.is_absolute())
        .or_else(|| std::env::home_dir().map(|home| home.join(".cache")))?;
    Some(base.join("flotilla"))
}

/// Expands `~`, which no shell has seen if the path comes from `runner.toml`.
pub fn expanded(path: &Path) -> Option<PathBuf> {
    path.strip_prefix("~").map_or_else(
        |_| Some(path.into()),
        |rest| Some(std::env::home_dir()?.join(rest)),
    )
}
