//! The directory in which a peer runs a client's tests, populated from a tree and a blob store.
//!
//! ```text
//! DIR/root     what the tests see
//! DIR/state    the files written there, with stamps for detecting changes
//! DIR/size     their approximate size in bytes
//! DIR/suspect  exists if the next update must read all files
//! DIR/trash    what is being removed
//! DIR/lock     held while the workspace is open
//! ```
//!
//! A workspace is populated once and then updated incrementally. Unchanged files are kept, files
//! that a test modified are restored, and files that a test created are removed.
//!
//! **Files are copies**, never hard links to blobs. Tests may write to their inputs, which through
//! a hard link would corrupt the blob and the same file in every other workspace. On file systems
//! with reflinks (FICLONE: Btrfs, XFS, bcachefs), a copy takes no extra space.
//!
//! **Nothing outside the workspace is touched.** Tests may leave symlinks behind, so every
//! directory is opened relative to its parent without following them, and files are always created
//! rather than overwritten. No test may run in a workspace during an update.
//!
//! **A power failure** can leave a file empty without changing its stamp, since nothing is synced.
//! The state is therefore only valid until the next reboot, after which all files are written
//! again.
//!
//! **A failing disk** can corrupt a file without changing its stamp at any time. Reading every file
//! for each job would delay its first test, so this is only done for a
//! [suspect](Workspace::mark_suspect) workspace.
//!
//! Everything here blocks, so it must not be called on an arbiter thread.
//!
//! A client gets separate workspaces for runs whose file counts differ in order of magnitude, so a
//! small run does not replace the files of a full one.

mod confined;
mod name;
mod state;
#[cfg(test)]
mod tests;
mod update;

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{Digest, InventoryError, TreeInventory};
use flotilla_os::checksummed::{self, Magic};
use flotilla_os::{FileError, FileLock};
use rustix::fs::{Mode, Timespec, Timestamps, UTIME_NOW};
use rustix::io::Errno;

use self::confined::TrashDir;
use self::name::WorkspaceName;
use self::state::{RecordedFiles, WorkspaceFileTable, boot_id, forget_damaged};
pub use self::update::{UpdateStats, WorkspaceUpdate};
use crate::VerificationReport;
use crate::blobs::{BlobError, BlobStore};
use crate::disk::{LOCK, is_locked, lock_directory, remove_file};

/// An error creating or updating a workspace. The next update repairs anything left incomplete.
#[derive(Debug, thiserror::Error)]
pub enum WorkspaceError {
    /// A file system operation failed.
    #[error(transparent)]
    Disk(#[from] FileError),
    /// Another process, or another job of this process, uses the workspace.
    #[error("cannot use {}: it is in use", .0.display())]
    Locked(PathBuf),
    /// The tree exceeds its limits or breaks its rules.
    #[error("cannot create a workspace: {0}")]
    Tree(#[from] InventoryError),
    /// The tree lists the wrong size for a blob, which could be used to bypass the limits.
    #[error(
        "cannot create a workspace: the tree lists blob {digest} with {claimed} bytes, but it has {actual}"
    )]
    Size {
        /// The blob's digest.
        digest: Digest,
        /// The size listed in the tree, in bytes.
        claimed: u64,
        /// The blob's actual size, in bytes.
        actual: u64,
    },
    /// The blob store reports an error.
    #[error("cannot create a workspace: {0}")]
    Blob(#[from] BlobError),
    /// Blobs are not in the store, or are damaged there. They must be fetched before the update is
    /// tried again.
    #[error("cannot create a workspace: {} blobs are missing", .0.len())]
    Missing(Vec<Digest>),
}

/// How many times the file system clock is polled, at 1 ms intervals. Its granularity is 1 to 10
/// ms.
const CLOCK_CHECKS: u32 = 50;
/// The file that exists while a workspace is [suspected](Workspace::mark_suspect).
const SUSPECT: &str = "suspect";
/// The file with the size of a workspace.
const SIZE: &str = "size";
const MAGIC: Magic = *b"FLSIZE\0\x01";
/// The disk overhead per entry in bytes: half a block on average.
const ENTRY_OVERHEAD: u64 = 2048;

/// A directory for one client's tree.
#[derive(Debug)]
pub struct Workspace {
    path: PathBuf,
    root_path: PathBuf,
    dir: OwnedFd,
    state: WorkspaceFileTable,
    /// Whether the state is on disk.
    is_saved: bool,
    boot: String,
    lock: FileLock,
    owner: Option<u32>,
}

impl Workspace {
    /// Opens an unused workspace in `work` for a client's tree with this many entries. It is created
    /// if there is none.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn open_for(
        work: &Path,
        client: Fingerprint,
        entries: u64,
    ) -> Result<Self, WorkspaceError> {
        let mut name = WorkspaceName::first(client, entries);
        loop {
            match Self::open(work.join(name.to_string())) {
                Err(WorkspaceError::Locked(_)) => name = name.next(),
                opened => return opened,
            }
        }
    }

    /// Opens the workspace in this directory, which is created if it does not exist. Fails with
    /// [`WorkspaceError::Locked`] if it is already open.
    fn open(dir: impl Into<PathBuf>) -> Result<Self, WorkspaceError> {
        let path = dir.into();
        let Some(lock) = lock_directory(&path)? else {
            return Err(WorkspaceError::Locked(path));
        };
        // If this fails, the workspace looks unused for longer and may be removed earlier.
        if let Err(error) = lock.file().set_modified(SystemTime::now()) {
            log::debug!("cannot record the use of {}: {error}", path.display());
        }
        let opened = confined::open_top(&path).map_err(FileError::at("open", &path))?;
        let boot = boot_id();
        let state = WorkspaceFileTable::load(&path.join("state"), &boot);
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
        // The trash only has entries now if an earlier job was killed.
        workspace.empty_trash()?;
        Ok(workspace)
    }

    /// Sets the user and group id of all created files and directories, which requires root. `None`
    /// uses those of this process.
    #[must_use]
    pub fn owned_by(mut self, owner: Option<u32>) -> Self {
        self.owner = owner;
        self
    }

    /// Makes the next update of the workspace with this [root](Self::root) verify all files instead
    /// of trusting their stamps. The workspace may be open in any process.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn mark_suspect(root: &Path) -> Result<(), WorkspaceError> {
        let path = root.with_file_name(SUSPECT);
        match File::create_new(&path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(FileError::at("write", &path)(error).into())
            }
            _ => Ok(()),
        }
    }

    /// Returns the directory in which the tests run.
    pub fn root(&self) -> &Path {
        &self.root_path
    }

    /// Starts an update: creates all directories and symlinks of `tree`, and removes entries that
    /// are not in it. All of the tree's directories must be available. No test may run in the
    /// workspace until [`finish`](Self::finish) has returned.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn begin_update(&mut self, tree: TreeInventory) -> Result<WorkspaceUpdate, WorkspaceError> {
        // Unconfined tests may have removed the trash and root directories, so recreate them if
        // necessary.
        let mut trash = self.open_trash()?;
        let root = confined::ensure_directory(&self.dir, b"root", &mut trash)
            .map_err(FileError::at("open", &self.root_path))?;
        record_size(&self.path, tree.bytes + tree.entries * ENTRY_OVERHEAD);
        let mark = self.path.join(SUSPECT);
        let is_suspect = mark.symlink_metadata().is_ok();
        if is_suspect && let damaged @ [first, ..] = &forget_damaged(&root, &mut self.state)[..] {
            let count = damaged.len();
            let root = self.root_path.display();
            log::warn!("damaged files in {root} will be rewritten: {count}, such as {first:?}");
        }
        let update = WorkspaceUpdate::begin(
            tree,
            root,
            self.root_path.clone(),
            trash,
            &self.state,
            self.owner,
        )?;
        // The damaged files are gone now. If the marker cannot be removed, the only cost is
        // verifying the others again.
        if is_suspect && let Err(error) = remove_file(&mark) {
            log::debug!("{error}");
        }
        Ok(update)
    }

    /// Writes the remaining files (those not covered by [`WorkspaceUpdate::write_from_pack`]) from
    /// the store. Tests may then run, even before the state is [saved](Self::save).
    ///
    /// # Errors
    /// [`WorkspaceError::Missing`] lists all blobs that the store lacks. After any error, the state
    /// records the files that are correct, for the next update.
    pub fn finish(
        &mut self,
        mut update: WorkspaceUpdate,
        store: &mut BlobStore,
    ) -> Result<UpdateStats, WorkspaceError> {
        let rest = update.write_remaining(store);
        let updated = self.settle(update);
        let missing = rest?;
        if missing.is_empty() {
            Ok(updated)
        } else {
            Err(WorkspaceError::Missing(missing))
        }
    }

    /// Saves the state of the workspace and empties the trash, even if files are still to be
    /// written. This can take long, so call it after the job.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn save_progress(
        &mut self,
        update: WorkspaceUpdate,
    ) -> Result<UpdateStats, WorkspaceError> {
        let updated = self.settle(update);
        let emptied = self.empty_trash();
        self.save()?;
        emptied?;
        Ok(updated)
    }

    /// Persists the list of correct files. Otherwise, they are written again after the workspace is
    /// reopened.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn save(&mut self) -> Result<(), WorkspaceError> {
        if !self.is_saved {
            let path = self.path.join("state");
            self.state
                .save(&path, &self.boot)
                .map_err(FileError::at("write", &path))?;
            self.is_saved = true;
        }
        Ok(())
    }

    /// Adopts the state of an update.
    fn settle(&mut self, update: WorkspaceUpdate) -> UpdateStats {
        let (mut state, updated) = update.into_parts();
        if state != self.state {
            self.wait_for_clock(&mut state);
            self.state = state;
            self.is_saved = false;
        }
        updated
    }

    fn empty_trash(&self) -> Result<(), FileError> {
        self.open_trash()?
            .empty()
            .map_err(FileError::at("empty", &self.path.join("trash")))
    }

    fn open_trash(&self) -> Result<TrashDir, FileError> {
        let name = b"trash";
        let opened = match confined::force_open_directory(&self.dir, name) {
            Err(Errno::NOENT) => rustix::fs::mkdirat(&self.dir, &name[..], Mode::RWXU)
                .and_then(|()| confined::force_open_directory(&self.dir, name)),
            opened => opened,
        };
        opened
            .map(TrashDir::new)
            .map_err(FileError::at("open", &self.path.join("trash")))
    }

    /// Waits until the file system clock has advanced past the last write. Otherwise, a test that
    /// modified a file within the same clock tick would not change its stamp. If the clock does not
    /// advance, the newest files are dropped from the state, and the next update writes them again.
    fn wait_for_clock(&self, state: &mut WorkspaceFileTable) {
        let recorded = || state.0.values().flat_map(RecordedFiles::values);
        let last = recorded()
            .map(|recorded| recorded.stamp.ctime)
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
            let looked = rustix::fs::futimens(self.lock.file(), &times)
                .and_then(|()| rustix::fs::fstat(self.lock.file()));
            if looked.is_ok_and(|stat| confined::stamp(&stat).ctime > last) {
                return;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        for files in state.0.values_mut() {
            files.retain(|_, recorded| recorded.stamp.ctime < last);
        }
    }
}

/// A workspace on disk, open or not.
#[derive(Clone, Debug)]
pub struct FoundWorkspace {
    /// The workspace's directory.
    pub dir: PathBuf,
    /// When it was last opened or changed.
    pub last_used: SystemTime,
}

impl FoundWorkspace {
    /// Returns the workspaces in this directory, the most recently used first.
    pub fn all(work: &Path) -> Vec<Self> {
        let workspace = |entry: fs::DirEntry| {
            WorkspaceName::parse(entry.file_name().to_str()?)?;
            let dir = entry.path();
            // A workspace without a lock file is left over from an interrupted removal.
            let last_used = dir
                .join(LOCK)
                .symlink_metadata()
                .and_then(|meta| meta.modified());
            Some(Self {
                dir,
                last_used: last_used.unwrap_or(SystemTime::UNIX_EPOCH),
            })
        };
        // The directory does not exist before the first job, so errors are ignored.
        let mut found: Vec<_> = fs::read_dir(work)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(workspace)
            .collect();
        found.sort_unstable_by_key(|found| std::cmp::Reverse(found.last_used));
        found
    }

    /// Returns its approximate disk usage in bytes, or 0 if none was recorded.
    pub fn size(&self) -> u64 {
        size(&self.dir).unwrap_or(0)
    }

    /// Whether a job has it open. This briefly takes the lock, so only call it on the thread that
    /// opens workspaces.
    pub fn is_open(&self) -> bool {
        is_locked(&self.dir)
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
    // Best-effort: a failure only makes cleaning less accurate.
    if size(dir) != Some(bytes)
        && let Err(error) = checksummed::write(&dir.join(SIZE), &MAGIC, &bytes.to_be_bytes())
    {
        log::debug!("cannot record the size of {}: {error}", dir.display());
    }
}

/// Verifies the files that later jobs would reuse in the workspaces under `work`. Damaged files are
/// rewritten before the next job in their workspace. This takes no lock, so jobs may run
/// concurrently.
///
/// # Errors
/// Fails on an I/O error.
pub fn verify_and_mark_workspaces(work: &Path) -> Result<VerificationReport, WorkspaceError> {
    let mut findings = VerificationReport::default();
    let boot = boot_id();
    for FoundWorkspace { dir, .. } in FoundWorkspace::all(work) {
        let path = dir.join("root");
        let root = match confined::open_top(&path) {
            // The root is missing or is not a directory. The next job recreates it.
            Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => continue,
            root => root.map_err(FileError::at("open", &path))?,
        };
        let mut state = WorkspaceFileTable::load(&dir.join("state"), &boot);
        findings.files += state.0.values().map(RecordedFiles::len).sum::<usize>();
        let damaged = forget_damaged(&root, &mut state);
        if !damaged.is_empty() {
            Workspace::mark_suspect(&path)?;
        }
        findings
            .damaged
            .extend(damaged.iter().map(|file| path.join(file)));
    }
    Ok(findings)
}
