//! A workspace's directory, and how it is changed to match a tree.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flotilla_messages::inputs::{Digest, Survey, TreeLimits, survey};
use flotilla_os::files::create_private_dirs;
use rustix::fs::{Mode, Timespec, Timestamps, UTIME_NOW};
use rustix::io::Errno;

use super::confined::{self, Trash};
use super::error::WorkspaceError;
use super::laying::{Laying, Updated};
use super::recheck::drop_damaged;
use super::shelf::{SLACK, record_size};
use super::state::{FileTable, Files, boot_id};
use crate::blobs::BlobStore;

/// How many times, a millisecond apart, the clock of files is read. Its steps are 1 to 10 ms long.
const CLOCK_CHECKS: u32 = 50;

/// The file that exists while a workspace is [suspected](Workspace::suspect).
const SUSPECT: &str = "suspect";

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
    /// The lock file, locked while the workspace is open.
    lock: File,
    owner: Option<u32>,
}

impl Workspace {
    /// Opens the workspace in this directory, which is created if it does not exist.
    ///
    /// # Errors
    /// [`WorkspaceError::Locked`] if the workspace is open already, or an error of the system.
    pub fn open(dir: impl Into<PathBuf>) -> Result<Self, WorkspaceError> {
        let path = dir.into();
        // Nobody else may see what a client sends.
        let made = create_private_dirs(&path);
        made.map_err(WorkspaceError::io("create the directory", &path))?;
        let lock_path = path.join("lock");
        let opened = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(&lock_path);
        let lock = opened.map_err(WorkspaceError::io("open", &lock_path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(WorkspaceError::Locked(path)),
            Err(TryLockError::Error(error)) => {
                return Err(WorkspaceError::io("lock", &lock_path)(error));
            }
        }
        // If this fails, the workspace looks unused for longer and may be removed earlier.
        let _ = lock.set_modified(SystemTime::now());
        let opened = confined::open_top(&path).map_err(WorkspaceError::io("open", &path))?;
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
            .map_err(WorkspaceError::io("empty", &workspace.path))?;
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
                Err(WorkspaceError::io("write", &path)(error))
            }
            _ => Ok(()),
        }
    }

    /// Returns the directory in which the tests run.
    pub fn root(&self) -> &Path {
        &self.root_path
    }

    /// Changes the workspace to match the tree, regardless of its previous content. No test may run in it meanwhile.
    ///
    /// Blocks on the disk, and copies on all cores.
    ///
    /// # Errors
    /// [`WorkspaceError::Missing`] lists all blobs that the store lacks, as far as the directories in the store show.
    /// Files that were correct then stay as they are. For all other errors, [`WorkspaceError::fault`] returns whose
    /// fault they are.
    pub fn update(
        &mut self,
        root: Digest,
        limits: &TreeLimits,
        store: &mut BlobStore,
    ) -> Result<Updated, WorkspaceError> {
        let tree = survey(root, limits, |digest| {
            store.read(digest).map_err(WorkspaceError::from)
        })?;
        if !tree.missing.is_empty() {
            return Err(WorkspaceError::Missing(tree.missing));
        }
        let laying = self.begin(tree)?;
        let updated = self.finish(laying, store);
        self.save()?;
        updated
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
            .map_err(WorkspaceError::io("open", &self.root_path))?;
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
        if is_suspect {
            // The damaged files are gone now. If the mark stays, the others are only read once more.
            let _ = fs::remove_file(mark);
        }
        Ok(laying)
    }

    /// Writes the files that were not [taken](Laying::take) yet from the store. Tests may then run, even before
    /// the state is [saved](Self::save).
    ///
    /// # Errors
    /// As for [`update`](Self::update). In any case, the state records the files that are correct, for the next update.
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
                .map_err(WorkspaceError::io("write", &path))?;
            self.is_saved = true;
        }
        Ok(())
    }

    /// Takes over the state of a laying, and empties the trash.
    fn settle(&mut self, laying: Laying) -> Result<Updated, WorkspaceError> {
        let (mut trash, mut state, updated) = laying.into_parts();
        let removed = trash
            .empty()
            .map_err(WorkspaceError::io("empty", &self.path.join("trash")));
        if state != self.state {
            self.wait_for_clock(&mut state);
            self.state = state;
            self.is_saved = false;
        }
        removed.map(|()| updated)
    }

    fn trash(&self) -> Result<Trash, WorkspaceError> {
        let name = b"trash";
        let opened = match confined::open_directory(&self.dir, name) {
            Err(Errno::NOENT) => rustix::fs::mkdirat(&self.dir, &name[..], Mode::RWXU)
                .and_then(|()| confined::open_directory(&self.dir, name)),
            opened => opened,
        };
        opened
            .map(Trash::new)
            .map_err(WorkspaceError::io("open", &self.path.join("trash")))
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
            let looked = rustix::fs::futimens(&self.lock, &times)
                .and_then(|()| rustix::fs::fstat(&self.lock));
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

impl Drop for Workspace {
    fn drop(&mut self) {
        // Closing is not enough: a child that is being spawned has the file open, too.
        let _ = self.lock.unlock();
    }
}
