//! The directory in which a local run keeps the files generated for its tests. It is inside the
//! system's temporary directory, and is removed at the end of the run.

use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::files::{dir_builder, other_owner};
use crate::process::backend::remove_tree;
use crate::process::marker::RunId;

/// Returns the path of a run's directory. The run's reaper derives the same path. `parent`
/// overrides the system's temporary directory.
pub fn path(run: &RunId, parent: Option<&Path>) -> PathBuf {
    // Keep it short: Node's tests create sockets below it, and socket paths are limited to 107
    // bytes.
    parent
        .map_or_else(std::env::temp_dir, Path::to_owned)
        .join(format!("flo-{:.8}", run.to_string()))
}

/// Returns the system's temporary directory, or `/tmp` instead of macOS's per-user one, whose path
/// is too long for sockets to be created below it.
pub fn short_temp_dir() -> PathBuf {
    let dir = std::env::temp_dir();
    if dir.starts_with("/var/folders") {
        "/tmp".into()
    } else {
        dir
    }
}

/// Creates a directory that only this user can enter, unless it exists.
///
/// # Errors
/// The directory cannot be created, or the path exists and is not a directory owned by this user or
/// by root, as everything is on a mount without owners. This is checked because anybody may write to
/// the system's temporary directory.
pub fn make(dir: &Path) -> io::Result<()> {
    match dir_builder(0o700).create(dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            let found = fs::symlink_metadata(dir)?;
            if found.is_dir() && other_owner(&found).is_none() {
                Ok(())
            } else {
                Err(io::Error::other(format!(
                    "{} belongs to another user or is not a directory",
                    dir.display()
                )))
            }
        }
        made => made,
    }
}

/// Recursively removes a run's directory, regardless of its depth or any permissions that tests
/// removed. A failure is logged as a warning.
pub fn remove(dir: &Path) {
    let removed = match fs::symlink_metadata(dir) {
        Ok(found) if found.is_dir() => remove_tree(dir),
        // A test replaced the directory with something else.
        Ok(_) => fs::remove_file(dir),
        Err(error) => Err(error),
    };
    if let Err(error) = removed
        && !crate::is_absent(&error)
    {
        log::warn!("cannot remove {}: {error}", dir.display());
    }
}

#[cfg(unix)]
#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_directory_is_created_once_and_only_for_this_user() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("flotilla-x");
        make(&dir).unwrap();
        make(&dir).unwrap();
        assert_eq!(
            fs::metadata(&dir).unwrap().permissions().mode() & 0o777,
            0o700
        );
        fs::create_dir_all(dir.join("locked/below")).unwrap();
        fs::set_permissions(dir.join("locked"), fs::Permissions::from_mode(0o000)).unwrap();
        remove(&dir);
        remove(&dir);
        assert!(!dir.exists());
    }

    #[test]
    fn another_file_in_its_place_is_not_used() {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("flotilla-x");
        symlink(parent.path(), &dir).unwrap();
        assert!(
            make(&dir)
                .unwrap_err()
                .to_string()
                .contains("belongs to another user")
        );
    }
}
