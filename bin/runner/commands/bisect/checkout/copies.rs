//! Copies of the user's files, for what git cannot bring back.
//!
//! git knows nothing of an untracked test. And it may write a tracked file with other line endings or permissions than the
//! user's had, depending on settings such as `core.autocrlf` and `core.fileMode`.

use std::fs::{self, Permissions};
use std::path::Path;

use super::super::error::BisectError;

/// The size of the largest file that is copied, in bytes. Larger ones are hardly scripts, and copies are kept in memory.
const MAX_SIZE: u64 = 1 << 20;

/// The content and the permissions of a regular file.
#[derive(Debug, PartialEq, Eq)]
pub struct FileCopy {
    bytes: Vec<u8>,
    permissions: Permissions,
}

impl FileCopy {
    /// Copies a file. Returns `None` if it is too large, no regular file, or cannot be read.
    pub fn take(path: &Path) -> Option<Self> {
        Self::take_up_to(path, MAX_SIZE)
    }

    /// Copies a file as [`Self::take`] does, with another limit in bytes.
    pub fn take_up_to(path: &Path, max_size: u64) -> Option<Self> {
        let found = path.symlink_metadata().ok()?;
        if !found.is_file() || found.len() > max_size {
            return None;
        }
        Some(Self {
            bytes: flotilla_os::read(path).ok()?,
            permissions: found.permissions(),
        })
    }

    /// Whether the content is text, and so no compiled program.
    pub fn is_text(&self) -> bool {
        !self.bytes.contains(&0)
    }

    /// Whether the file at this path is the same as the copy.
    pub fn matches(&self, path: &Path) -> bool {
        Self::take_up_to(path, self.bytes.len() as u64).as_ref() == Some(self)
    }

    /// Writes the copy to a path.
    pub fn put(&self, path: &Path) -> Result<(), BisectError> {
        let dir = path.parent().unwrap_or(path);
        flotilla_os::create_dirs(dir).map_err(BisectError::at("create", dir))?;
        flotilla_os::replace(path, &self.bytes).map_err(BisectError::at("write", path))?;
        fs::set_permissions(path, self.permissions.clone()).map_err(BisectError::at("write", path))
    }
}
