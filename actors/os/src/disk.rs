//! Directories on a disk, and its free space.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Creates a directory and those above it, as far as they are missing, for this user alone.
pub fn make_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// The state of a disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    /// What users other than root may still write.
    pub free: u64,
    /// What must stay free.
    pub floor: u64,
}

impl DiskSpace {
    /// Measures the disk of this path, on which `keep_free` bytes must stay free, but at most a twentieth of it. `None` if
    /// the system does not tell.
    pub fn of(path: impl AsRef<Path>, keep_free: u64) -> Option<Self> {
        let disk = rustix::fs::statvfs(path.as_ref())
            .ok()
            .filter(|disk| disk.f_blocks > 0)?;
        Some(Self {
            free: disk.f_bavail * disk.f_frsize,
            floor: keep_free.min(disk.f_blocks * disk.f_frsize / 20),
        })
    }
}
