//! The directory in which a peer runs a client's tests, laid out from a tree and a store of blobs.
//!
//! ```text
//! DIR/root     what the tests see
//! DIR/state    what was laid out there, with the stamps by which changes are detected
//! DIR/size     about how many bytes that takes
//! DIR/suspect  exists if the next update must read all files
//! DIR/trash    what is being removed
//! DIR/lock     held while the workspace is open
//! ```
//!
//! A workspace is laid out once and then updated by differences. Unchanged files stay, files that a test changed are
//! restored, and files that a test created are removed.
//!
//! **Files are copies**, never hard links to blobs. Tests may write to their inputs. Through a hard link, that would
//! change the blob behind its digest, and the same file in every other workspace. Where the file system shares blocks
//! between files (FICLONE: Btrfs, XFS, bcachefs), a copy costs no data.
//!
//! **Nothing outside is touched.** Tests may leave links behind. Every directory is opened from the one above it,
//! without following links. Files are created, never opened and overwritten. No test may run in a workspace while it is
//! updated.
//!
//! **A power failure** can leave a file empty behind an unchanged stamp, since nothing is synced. So the state is valid
//! only in the boot in which it was written. After a reboot, everything is laid out again.
//!
//! **A failing disk** can change a file behind its stamp at any time. Reading everything for each job would delay its
//! first test, so that is done only for a [suspected](Workspace::suspect) workspace.
//!
//! Everything here blocks and must not be called on the thread of an arbiter.

mod confined;
mod laying;
mod state;
#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{Digest, Survey, SurveyError};
use flotilla_os::checksummed::{self, Magic};
use rustix::fs::{Mode, Timespec, Timestamps, UTIME_NOW};
use rustix::io::Errno;

use self::confined::Trash;
pub use self::laying::{Laying, Updated};
use self::state::{FileTable, Files, boot_id, drop_damaged};
use crate::Findings;
use crate::blobs::{BlobError, BlobStore};
use crate::disk::{DirectoryLock, DiskError, LOCK, remove_file};

/// Why a workspace cannot be laid out or updated. The next update repairs whatever was left incomplete.
#[derive(Debug, thiserror::Error)]
pub enum WorkspaceError {
    /// The system refuses an operation.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// Another process, or another job of this process, uses the workspace.
    #[error("cannot use {}: it is in use", .0.display())]
    Locked(PathBuf),
    /// The tree exceeds its limits or breaks its rules.
    #[error("cannot create a workspace: {0}")]
    Tree(#[from] SurveyError),
    /// The tree states a wrong size for a blob, and could get past the limits that way.
    #[error(
        "cannot create a workspace: the tree lists blob {digest} with {claimed} bytes, but it has {actual}"
    )]
    Size {
        /// The blob's digest.
        digest: Digest,
        /// The size that the tree states, in bytes.
        claimed: u64,
        /// The size that the blob has, in bytes.
        actual: u64,
    },
    /// The blob store reports an error.
    #[error("cannot create a workspace: {0}")]
    Blob(#[from] BlobError),
    /// Blobs are not in the store, or are damaged there. They must be fetched before the update is tried again.
    #[error("cannot create a workspace: {} blobs are missing", .0.len())]
    Missing(Vec<Digest>),
}

/// How many times, a millisecond apart, the clock of files is read. Its steps are 1 to 10 ms long.
const CLOCK_CHECKS: u32 = 50;
/// The file that exists while a workspace is [suspected](Workspace::suspect).
const SUSPECT: &str = "suspect";
/// The file with the size of a workspace.
const SIZE: &str = "size";
const MAGIC: Magic = *b"FLSIZE\0\x01";
/// The bytes that an entry takes on disk besides its content: half a block on average.
const SLACK: u64 = 2048;

/// A directory for one client's tree.
#[derive(Debug)]
pub struct Workspace {
    path: PathBuf,
    root_path: PathBuf,
    dir: OwnedFd,
    state: FileTable,
    /// Whether the state is on disk.
    is_saved: bool,
    boot: String,
    lock: DirectoryLock,
    owner: Option<u32>,
}

impl Workspace {
    /// Opens the workspace in this directory, which is created if it does not exist.
    ///
    /// # Errors
    /// [`WorkspaceError::Locked`] if the workspace is open already, or an error of the system.
    pub fn open(dir: impl Into<PathBuf>) -> Result<Self, WorkspaceError> {
        let path = dir.into();
        let Some(lock) = DirectoryLock::acquire(&path)? else {
            return Err(WorkspaceError::Locked(path));
        };
        // If this fails, the workspace looks unused for longer and may be removed earlier.
        if let Err(error) = lock.0.set_modified(SystemTime::now()) {
            log::debug!("cannot record the use of {}: {error}", path.display());
        }
        let opened = confined::open_top(&path).map_err(DiskError::at("open", &path))?;
        let boot = boot_id();
        let state = FileTable::load(&path.join("state"), &boot);
        let workspace = Self {
            root_path: path.join("root"),
            path,
            dir: opened,
            state,
            is_saved: true,
            boot,
            lock,
            owner: None,
        };
        workspace
            .trash()?
            .empty()
            .map_err(DiskError::at("empty", &workspace.path))?;
        Ok(workspace)
    }

    /// Sets the user and group id of everything that is laid out. Needs root. `None`: those of this process.
    #[must_use]
    pub fn owned_by(mut self, owner: Option<u32>) -> Self {
        self.owner = owner;
        self
    }

    /// Makes the next update of the workspace with this [root](Self::root) read all files instead of believing their
    /// stamps. The workspace may be open, in any process.
    ///
    /// # Errors
    /// An error of the system.
    pub fn suspect(root: &Path) -> Result<(), WorkspaceError> {
        let path = root.with_file_name(SUSPECT);
        match File::create_new(&path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(DiskError::at("write", &path)(error).into())
            }
            _ => Ok(()),
        }
    }

    /// Returns the directory in which the tests run.
    pub fn root(&self) -> &Path {
        &self.root_path
    }

    /// Creates all directories and links of a tree, and removes what the tree does not have. The survey must not lack a
    /// directory. No test may run in the workspace until [`finish`](Self::finish) has returned.
    ///
    /// # Errors
    /// An error of the system.
    pub fn begin(&mut self, tree: Survey) -> Result<Laying, WorkspaceError> {
        // Tests that are not confined may have removed these directories too.
        let mut trash = self.trash()?;
        let root = confined::enter(&self.dir, b"root", &mut trash)
            .map_err(DiskError::at("open", &self.root_path))?;
        record_size(&self.path, tree.bytes + tree.entries * SLACK);
        let mark = self.path.join(SUSPECT);
        let is_suspect = mark.symlink_metadata().is_ok();
        if is_suspect && let damaged @ [first, ..] = &drop_damaged(&root, &mut self.state)[..] {
            let count = damaged.len();
            let root = self.root_path.display();
            log::warn!("damaged files in {root} will be written again: {count}, such as {first:?}");
        }
        let laying = Laying::begin(
            tree,
            root,
            self.root_path.clone(),
            trash,
            &self.state,
            self.owner,
        )?;
        // The damaged files are gone now. If the mark stays, the others are only read once more.
        if is_suspect && let Err(error) = remove_file(&mark) {
            log::debug!("{error}");
        }
        Ok(laying)
    }

    /// Writes the files that were not [taken](Laying::take) yet from the store. Tests may then run, even before
    /// the state is [saved](Self::save).
    ///
    /// # Errors
    /// [`WorkspaceError::Missing`] lists all blobs that the store lacks. After any error, the state records the files that are correct, for the next update.
    pub fn finish(
        &mut self,
        mut laying: Laying,
        store: &mut BlobStore,
    ) -> Result<Updated, WorkspaceError> {
        let rest = laying.rest(store);
        let updated = self.settle(laying)?;
        let missing = rest?;
        if missing.is_empty() {
            Ok(updated)
        } else {
            Err(WorkspaceError::Missing(missing))
        }
    }

    /// Saves the state of the workspace and empties the trash, even if files are still to be written.
    ///
    /// # Errors
    /// An error of the system.
    pub fn leave(&mut self, laying: Laying) -> Result<Updated, WorkspaceError> {
        let updated = self.settle(laying);
        self.save()?;
        updated
    }

    /// Saves which files are correct. Without that, they are written again after the workspace was closed.
    ///
    /// # Errors
    /// An error of the system.
    pub fn save(&mut self) -> Result<(), WorkspaceError> {
        if !self.is_saved {
            let path = self.path.join("state");
            self.state
                .save(&path, &self.boot)
                .map_err(DiskError::at("write", &path))?;
            self.is_saved = true;
        }
        Ok(())
    }

    /// Takes over the state of a laying, and empties the trash.
    fn settle(&mut self, laying: Laying) -> Result<Updated, WorkspaceError> {
        let (mut trash, mut state, updated) = laying.into_parts();
        let removed = trash
            .empty()
            .map_err(DiskError::at("empty", &self.path.join("trash")));
        if state != self.state {
            self.wait_for_clock(&mut state);
            self.state = state;
            self.is_saved = false;
        }
        removed?;
        Ok(updated)
    }

    fn trash(&self) -> Result<Trash, DiskError> {
        let name = b"trash";
        let opened = match confined::open_directory(&self.dir, name) {
            Err(Errno::NOENT) => rustix::fs::mkdirat(&self.dir, &name[..], Mode::RWXU)
                .and_then(|()| confined::open_directory(&self.dir, name)),
            opened => opened,
        };
        opened
            .map(Trash::new)
            .map_err(DiskError::at("open", &self.path.join("trash")))
    }

    /// Waits until the clock of files has advanced since the last file was written. Otherwise, a test that changed that
    /// file within the same step of the clock would not change its stamp. If the clock does not advance, the last files
    /// are dropped from the state, and the next update writes them again.
    fn wait_for_clock(&self, state: &mut FileTable) {
        let kept = || state.0.values().flat_map(Files::values);
        let last = kept()
            .map(|kept| kept.stamp.ctime)
            .max()
            .unwrap_or(i64::MIN);
        let now = Timespec {
            tv_sec: 0,
            tv_nsec: UTIME_NOW as _,
        };
        let times = Timestamps {
            last_access: now,
            last_modification: now,
        };
        for _ in 0..CLOCK_CHECKS {
            let looked = rustix::fs::futimens(&self.lock.0, &times)
                .and_then(|()| rustix::fs::fstat(&self.lock.0));
            if looked.is_ok_and(|stat| confined::stamp(&stat).ctime > last) {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        for files in state.0.values_mut() {
            files.retain(|_, kept| kept.stamp.ctime < last);
        }
    }
}

/// A workspace on disk, open or not.
#[derive(Clone, Debug)]
pub struct FoundWorkspace {
    /// The workspace's directory.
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
                .join(LOCK)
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
        DirectoryLock::is_held(&self.dir)
    }
}

fn size(dir: &Path) -> Option<u64> {
    Some(u64::from_be_bytes(
        checksummed::read(&dir.join(SIZE), &MAGIC)?
            .try_into()
            .ok()?,
    ))
}

/// Records the size of a workspace in bytes, so that cleaning need not walk it.
fn record_size(dir: &Path, bytes: u64) {
    // A failure only makes the choice of what to remove worse.
    if size(dir) != Some(bytes)
        && let Err(error) = checksummed::write(&dir.join(SIZE), &MAGIC, &bytes.to_be_bytes())
    {
        log::debug!("cannot record the size of {}: {error}", dir.display());
    }
}

/// Reads the files that later jobs would keep in the workspaces in `work`. Damaged ones are written again before the next
/// job there. Takes no lock, so jobs may run meanwhile.
///
/// # Errors
/// An error of the system.
pub fn verify_workspaces(work: &Path) -> Result<Findings, WorkspaceError> {
    let mut findings = Findings::default();
    let boot = boot_id();
    for FoundWorkspace { dir, .. } in FoundWorkspace::all(work) {
        let path = dir.join("root");
        let root = match confined::open_top(&path) {
            // The next job lays it out anew.
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => continue,
            root => root.map_err(DiskError::at("open", &path))?,
        };
        let mut state = FileTable::load(&dir.join("state"), &boot);
        findings.files += state.0.values().map(Files::len).sum::<usize>();
        let damaged = drop_damaged(&root, &mut state);
        if !damaged.is_empty() {
            Workspace::suspect(&path)?;
        }
        findings
            .damaged
            .extend(damaged.iter().map(|file| path.join(file)));
    }
    Ok(findings)
}
