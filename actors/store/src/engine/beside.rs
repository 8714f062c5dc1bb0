//! The files that an engine loads from its own directory.

use std::path::{Path, PathBuf};

/// Returns the program, and the libraries, snapshots and data files beside it. Only their names tell.
pub fn with_files_beside(program: &Path) -> Vec<PathBuf> {
    let entries = program
        .parent()
        .and_then(|directory| directory.read_dir().ok());
    let loaded = entries
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| is_loaded(&entry.file_name().to_string_lossy()));
    loaded
        .map(|entry| entry.path())
        .chain([program.to_owned()])
        .collect()
}

fn is_loaded(name: &str) -> bool {
    let without_version = name.trim_end_matches(|char: char| char == '.' || char.is_ascii_digit());
    name.ends_with(".bin") || name.ends_with(".dat") || without_version.ends_with(".so")
}
