//! Lets the caller of a scan decide what the programs among the files need, without a second walk.

use std::fmt::Debug;
use std::path::Path;

use super::walk::{FoundDirectory, FoundFile};
use super::{Placed, ScanError};

/// Decides what the programs that a scan finds need on another machine.
pub trait ProgramRule: Debug + Send + Sync {
    /// Returns the libraries to add for the executable files at these places. They must be inside the
    /// root, and not excluded.
    ///
    /// # Errors
    /// A program would load a wrong library.
    fn apply(&self, executables: &[&Path]) -> Result<Vec<Placed>, ScanError>;
}

/// Returns the places of the executable files, except for those that were placed elsewhere.
pub(super) fn executables<'a>(found: &'a [FoundDirectory], root: &Path) -> Vec<&'a Path> {
    let mut places = Vec::new();
    for directory in found {
        for FoundFile { file, .. } in &directory.files {
            if file.stat.mode & 0o111 != 0
                && let Ok(place) = file.path.strip_prefix(root)
                && place.parent() == Some(&directory.tree_path)
            {
                places.push(place);
            }
        }
    }
    places
}
