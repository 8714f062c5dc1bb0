//! Lets the supervisors of a daemon see how much memory each other's jobs use. Tests cannot reach these files.

use std::ffi::OsStr;
use std::fs::{self, DirEntry, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A file that was not written for this long is that of a supervisor that was killed.
const STALE: Duration = Duration::from_secs(10);

/// This supervisor's file, in a directory with one for each job. If the disk fails, each job has only its own limit.
pub(super) struct MemoryBoard(PathBuf);

impl MemoryBoard {
    pub fn new(dir: &OsStr) -> Self {
        let _ = fs::create_dir(dir);
        Self(Path::new(dir).join(std::process::id().to_string()))
    }

    /// Publishes the bytes that this job uses.
    pub fn post(&self, bytes: u64) {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&self.0);
        let _ = file.and_then(|file| file.write_all_at(&bytes.to_le_bytes(), 0));
    }

    /// Returns the bytes that each other job uses.
    pub fn others(&self) -> Vec<u64> {
        let read = |entry: DirEntry| {
            if entry
                .metadata()
                .ok()?
                .modified()
                .ok()?
                .elapsed()
                .is_ok_and(|age| age > STALE)
            {
                let _ = fs::remove_file(entry.path());
                return None;
            }
            Some(u64::from_le_bytes(
                flotilla_os::read(&entry.path()).ok()?.try_into().ok()?,
            ))
        };
        let entries = self
            .0
            .parent()
            .into_iter()
            .flat_map(fs::read_dir)
            .flatten()
            .flatten();
        entries
            .filter(|entry| entry.path() != self.0)
            .filter_map(read)
            .collect()
    }
}

impl Drop for MemoryBoard {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}
