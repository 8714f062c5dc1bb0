//! All workspaces of a peer, seen from outside.

use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flotilla_messages::Fingerprint;
use flotilla_os::sealed::{self, Magic};

const SIZE: &str = "size";
const MAGIC: Magic = *b"FLSIZE\0\x01";
/// The bytes that an entry takes on disk besides its content: half a block on average.
pub(super) const SLACK: u64 = 2048;

/// A workspace on disk, open or not.
#[derive(Clone, Debug)]
pub struct FoundWorkspace {
    /// Its directory.
    pub dir: PathBuf,
    /// When it was last opened or changed.
    pub used: SystemTime,
}

impl FoundWorkspace {
    /// Returns the workspaces in this directory, the most recently used first. Their names begin with a client's key.
    pub fn all(work: &Path) -> Vec<Self> {
        let workspace = |entry: fs::DirEntry| {
            entry
                .file_name()
                .to_str()?
                .split('.')
                .next()?
                .parse::<Fingerprint>()
                .ok()?;
            let dir = entry.path();
            // One without a lock file is what an interrupted removal has left.
            let used = dir
                .join("lock")
                .symlink_metadata()
                .and_then(|meta| meta.modified());
            Some(Self {
                dir,
                used: used.unwrap_or(SystemTime::UNIX_EPOCH),
            })
        };
        // There is no such directory before the first job.
        let mut found: Vec<_> = fs::read_dir(work)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(workspace)
            .collect();
        found.sort_unstable_by_key(|found| std::cmp::Reverse(found.used));
        found
    }

    /// Returns about how many bytes its tree takes on disk; 0 if none was recorded.
    pub fn size(&self) -> u64 {
        size(&self.dir).unwrap_or(0)
    }

    /// Whether a job has it open. Only for the thread that opens workspaces: it takes the lock for a moment.
    pub fn is_open(&self) -> bool {
        File::options()
            .write(true)
            .open(self.dir.join("lock"))
            .is_ok_and(|lock| {
                let tried = lock.try_lock();
                // Closing is not enough: a child that is being spawned has the file open, too.
                let _ = lock.unlock();
                matches!(tried, Err(TryLockError::WouldBlock))
            })
    }
}

fn size(dir: &Path) -> Option<u64> {
    Some(u64::from_be_bytes(
        sealed::read(&dir.join(SIZE), &MAGIC)?.try_into().ok()?,
    ))
}

/// Records the size of a workspace in bytes, so that cleaning need not walk it.
pub(super) fn record_size(dir: &Path, bytes: u64) {
    if size(dir) != Some(bytes) {
        // A failure only makes the choice of what to remove worse.
        let _ = sealed::write(&dir.join(SIZE), &MAGIC, &bytes.to_be_bytes());
    }
}
