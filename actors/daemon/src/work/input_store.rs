//! On-disk storage for clients' inputs: the blob store, and a workspace for each job.
//!
//! All operations block, so they run on a dedicated thread. A job is identified by its client's
//! link.

#![allow(
    clippy::disallowed_methods,
    reason = "these directories are the daemon's own"
)]

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use actix::{Actor, Addr, Handler, Message, MessageResult, SyncArbiter, SyncContext};
use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{
    BlobPack, DecodedPack, DeltaBase, DeltaPiece, Digest, InventoryError, MAX_BASES,
    MAX_DIRECTORY_SIZE, MAX_PATCHED_SIZE, PackError, PackPart, TreeInventory, TreeLimits,
    max_difference_size, patch, take_inventory,
};
use flotilla_messages::port::activity::StoreSize;
use flotilla_net::link::LinkId;
use flotilla_os::files::create_private_dirs;
use flotilla_os::linux::trash::remove_tree;
use flotilla_os::{FileError, PathExt};
use flotilla_store::blobs::{BlobError, BlobStore, PinId, UploaderId};
use flotilla_store::cleaning::RetentionPolicy;
use flotilla_store::workspace::{Workspace, WorkspaceError, WorkspaceUpdate};
use rustix::fs::{StatVfsMountFlags, statvfs};
use walkdir::WalkDir;
use walkdir::os::unix::MetadataExt;

/// Where inputs are stored, and the limits of the store.
#[derive(Clone, Debug)]
pub struct StoreSettings {
    /// The directory of all clients' blobs.
    pub blobs: PathBuf,
    /// The directory with the workspaces of clients, and with the temporary directories of jobs.
    pub work: PathBuf,
    /// The maximum size of all blobs in bytes.
    pub limit: u64,
    /// The retention policy for inputs that no job is using.
    pub retention: RetentionPolicy,
    /// The user and group id of tests, if not those of this process.
    pub user: Option<u32>,
}

/// Why a job's inputs cannot be provided.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A system call failed.
    #[error(transparent)]
    Io(#[from] FileError),
    /// No engine could start from the workspaces in this directory.
    #[error("cannot run engines from {}, because it is mounted noexec", .0.display())]
    Noexec(PathBuf),
    /// The blob store failed, or rejected a blob.
    #[error(transparent)]
    Blob(#[from] BlobError),
    /// The workspace cannot be made to match the tree.
    #[error(transparent)]
    Workspace(#[from] WorkspaceError),
    /// The tree is malformed, or exceeds its limits.
    #[error(transparent)]
    Tree(#[from] InventoryError),
    /// The received bytes are not a valid pack.
    #[error(transparent)]
    Pack(#[from] PackError),
    /// A blob arrived that was not requested.
    #[error("received blob {0}, which was not requested")]
    Unrequested(Digest),
    /// The size of a blob does not fit its use in the tree.
    #[error("received blob {digest} with {total} bytes, expected {expected}")]
    SizeMismatch {
        /// The digest of the blob.
        digest: Digest,
        /// The size that the sender declared, in bytes.
        total: u64,
        /// What the tree requires.
        expected: RequestedBlobKind,
    },
    /// A binary delta refers to a base blob that this machine did not accept, or is too large.
    #[error("received a difference for blob {0} that cannot be accepted")]
    InvalidDifference(Digest),
    /// The disk is too small for a workspace that needs this many more bytes.
    #[error("not enough disk space for {} MiB of inputs (work.min-free-disk)", .0.div_ceil(1 << 20))]
    TooLarge(u64),
    /// The store is full because other jobs are using it. The client may retry.
    #[error("the inputs of other runs fill its store (work.store-limit)")]
    Crowded,
    /// There is no such job, or it has not reached the required stage.
    #[error("internal error: no job")]
    NoJob,
    /// The store's thread has died.
    #[error("internal error: the input store has stopped")]
    Stopped,
}

impl StoreError {
    /// Whether the inputs exceed a limit of this machine.
    pub(super) fn is_about_size(&self) -> bool {
        matches!(
            self,
            Self::TooLarge(_)
                | Self::Blob(BlobError::NoRoom { .. })
                | Self::Tree(InventoryError::TooMuch { .. })
        )
    }

    /// Whether the error is caused by the store's directory, rather than by data from the client.
    pub(super) fn is_about_disk(&self) -> bool {
        matches!(
            self,
            Self::Io(_)
                | Self::Noexec(_)
                | Self::Blob(BlobError::Disk(_))
                | Self::Workspace(
                    WorkspaceError::Disk(_) | WorkspaceError::Blob(BlobError::Disk(_))
                )
        )
    }
}

/// Checks that programs can start from the workspaces in `dir`, which need not exist yet.
pub(crate) fn check_executable(dir: &Path) -> Result<(), StoreError> {
    match dir.ancestors().find_map(|dir| statvfs(dir).ok()) {
        Some(mount) if mount.f_flag.contains(StatVfsMountFlags::NOEXEC) => {
            Err(StoreError::Noexec(dir.into()))
        }
        _ => Ok(()),
    }
}

/// What a requested blob is, according to the tree.
#[derive(Clone, Copy, Debug)]
pub enum RequestedBlobKind {
    /// A directory, whose size the tree does not record.
    Directory,
    /// A file of this many bytes.
    File(u64),
}

impl RequestedBlobKind {
    fn size(self) -> Option<u64> {
        match self {
            Self::Directory => None,
            Self::File(size) => Some(size),
        }
    }

    fn allows(self, bytes: u64) -> bool {
        match self {
            Self::Directory => bytes <= MAX_DIRECTORY_SIZE as u64,
            Self::File(size) => bytes == size,
        }
    }
}

impl fmt::Display for RequestedBlobKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory => f.write_str("a directory"),
            Self::File(size) => size.fmt(f),
        }
    }
}

/// The inputs that a job is missing.
#[derive(Debug)]
pub enum MissingInputs {
    /// These blobs, from the part of the tree that is known so far.
    Blobs(Vec<Digest>),
    /// Everything: the store is empty.
    All,
}

/// The result of [`InputStore::put`] or [`InputStore::put_difference`].
#[derive(Debug)]
pub struct PackStoreResult {
    /// The number of blobs still outstanding, including `unpatched`.
    pub left: usize,
    /// The blob whose difference could not be applied.
    pub unpatched: Option<Digest>,
}

/// The directories of a job.
#[derive(Clone, Debug)]
pub struct JobDirs {
    /// The root of the tree.
    pub root: PathBuf,
    /// The directory for temporary files.
    pub tmp: PathBuf,
}

/// A handle to the thread of an [`InputStore`]. Tasks run in the order in which they are enqueued.
#[derive(Clone)]
pub struct StoreThread(Addr<InputStore>);

impl StoreThread {
    /// Starts the thread. Nothing is opened before the first use.
    pub fn start(settings: StoreSettings) -> Self {
        Self(SyncArbiter::start(1, move || InputStore {
            settings: settings.clone(),
            store: None,
            jobs: BTreeMap::new(),
            jobs_begun: 0,
        }))
    }

    /// Enqueues a task without waiting for it.
    pub fn enqueue(&self, task: impl FnOnce(&mut InputStore) + Send + 'static) {
        self.0.do_send(Task(Box::new(task)));
    }

    /// Enqueues a task immediately, and returns a future for its result. The task is skipped if the
    /// future is dropped before it runs.
    pub fn ask<T, F>(&self, task: F) -> impl Future<Output = Result<T, StoreError>> + use<T, F>
    where
        T: Send + 'static,
        F: FnOnce(&mut InputStore) -> Result<T, StoreError> + Send + 'static,
    {
        let request = self.0.send(Task(Box::new(task)));
        async { request.await.unwrap_or(Err(StoreError::Stopped)) }
    }
}

struct Task<T>(Box<dyn FnOnce(&mut InputStore) -> T + Send>);

impl<T: 'static> Message for Task<T> {
    type Result = T;
}

impl Actor for InputStore {
    type Context = SyncContext<Self>;
}

impl<T: 'static> Handler<Task<T>> for InputStore {
    type Result = MessageResult<Task<T>>;

    fn handle(&mut self, Task(task): Task<T>, _: &mut Self::Context) -> Self::Result {
        MessageResult(task(self))
    }
}

/// The blob store, and the workspaces of the current jobs.
pub struct InputStore {
    settings: StoreSettings,
    store: Option<BlobStore>,
    jobs: BTreeMap<LinkId, StoreJob>,
    /// Number of jobs so far.
    jobs_begun: u64,
}

struct StoreJob {
    uploader: UploaderId,
    client: Fingerprint,
    pin: Option<PinId>,
    /// Blobs that have not arrived yet.
    wanted: HashMap<Digest, RequestedBlobKind>,
    /// The blobs received so far while the client pushes its whole tree. The push includes blobs
    /// that other jobs have already stored.
    pushed: Option<HashSet<Digest>>,
    /// The blobs that the client may use as bases for differences (binary deltas).
    bases: Vec<Digest>,
    /// The bytes of the current difference that have arrived so far.
    difference: Vec<u8>,
    root: Digest,
    workspace: Option<Workspace>,
    /// Set once all directories are known: the workspace is then laid out while files arrive.
    update: Option<WorkspaceUpdate>,
    /// The tree that tests run in, once it is laid out.
    laid: Option<TreeInventory>,
    tmp: Option<PathBuf>,
}

impl StoreJob {
    /// Returns the disk space, in bytes, needed for the job's missing blobs and the rest of its
    /// workspace.
    fn bytes_needed(&self) -> u64 {
        let sizes = self
            .wanted
            .values()
            .copied()
            .filter_map(RequestedBlobKind::size);
        sizes.sum::<u64>() + self.update.as_ref().map_or(0, WorkspaceUpdate::bytes_left)
    }
}

impl InputStore {
    /// Returns the blob store. The first call opens it, and removes temporary files that an earlier
    /// process left behind. It is opened again if its owner has deleted it to free space.
    fn get_or_open_store(&mut self) -> Result<&mut BlobStore, StoreError> {
        if self.store.as_ref().is_some_and(BlobStore::is_deleted) {
            log::warn!(
                "{} was deleted, so inputs must be sent again",
                self.settings.blobs.display()
            );
            self.store = None;
            for job in self.jobs.values_mut() {
                job.pin = None;
            }
        }
        if self.store.is_none() {
            let store = BlobStore::open(&self.settings.blobs, self.settings.limit)?;
            if self.jobs.is_empty() {
                remove(&self.settings.work.join("tmp"));
            }
            self.store = Some(store);
        }
        self.store.as_mut().ok_or(StoreError::NoJob)
    }

    /// Returns the size of the blob store without opening it, since its index uses memory.
    pub fn size(&self) -> StoreSize {
        let on_disk = || {
            let entries = WalkDir::new(&self.settings.blobs)
                .into_iter()
                .filter_map(|entry| entry.ok()?.metadata().ok());
            entries
                .filter(walkdir::Metadata::is_file)
                .map(|file| file.blocks() * 512)
                .sum()
        };
        StoreSize {
            used: self
                .store
                .as_ref()
                .map_or_else(on_disk, |store| store.usage().used),
            limit: self.settings.limit,
        }
    }

    /// Returns a job, together with the blob store and the settings.
    fn job(
        &mut self,
        id: LinkId,
    ) -> Result<(&mut StoreJob, &mut BlobStore, &StoreSettings), StoreError> {
        let job = self.jobs.get_mut(&id).ok_or(StoreError::NoJob)?;
        let store = self.store.as_mut().ok_or(StoreError::NoJob)?;
        Ok((job, store, &self.settings))
    }

    /// Returns the missing parts of this client's tree, and creates the job if necessary. Returns
    /// [`MissingInputs::All`] only if the client `offers_all`.
    pub fn scan(
        &mut self,
        id: LinkId,
        client: Fingerprint,
        root: Digest,
        offers_all: bool,
    ) -> Result<MissingInputs, StoreError> {
        check_executable(&self.settings.work)?;
        let is_empty = self.get_or_open_store()?.usage().used == 0 && self.jobs.is_empty();
        if !self.jobs.contains_key(&id) {
            self.begin_job(id, client, root);
        }
        let missing = self.advance_tree_transfer(id)?;
        if offers_all && is_empty {
            log::debug!("the store is empty, so {client} sends its whole tree");
            let (job, ..) = self.job(id)?;
            job.pushed = Some(HashSet::new());
            return Ok(MissingInputs::All);
        }
        log::debug!("{} blobs of {client} are missing", missing.len());
        Ok(MissingInputs::Blobs(missing))
    }

    fn begin_job(&mut self, id: LinkId, client: Fingerprint, root: Digest) {
        self.jobs_begun += 1;
        let job = StoreJob {
            uploader: UploaderId(self.jobs_begun),
            client,
            pin: None,
            wanted: HashMap::new(),
            pushed: None,
            bases: Vec::new(),
            difference: Vec::new(),
            root,
            workspace: None,
            update: None,
            laid: None,
            tmp: None,
        };
        self.jobs.insert(id, job);
    }

    /// Returns the blobs to request next, and records everything that the job is now waiting for.
    ///
    /// A directory's blob lists its entries, so the tree is discovered level by level, with one
    /// call per level. Each call walks the known part again from the root. The call that finds no
    /// directory missing starts laying out the workspace and returns the missing files.
    fn advance_tree_transfer(&mut self, id: LinkId) -> Result<Vec<Digest>, StoreError> {
        let (job, store, settings) = self.job(id)?;
        if let Some(update) = &job.update {
            // An earlier call found all directories present, and pinned them.
            let files = store.missing(update.tree().files.keys().copied());
            job.wanted = files_wanted(&files, update.tree());
            return Ok(files);
        }

        // A client that pushes its whole tree cannot know what other jobs have stored meanwhile.
        // Treat a directory as missing until this client has sent it, or it would be rejected as
        // unrequested when it arrives.
        let is_to_come = |digest: &Digest| {
            job.pushed
                .as_ref()
                .is_some_and(|pushed| !pushed.contains(digest))
        };
        let read = |digest: &Digest| {
            if is_to_come(digest) {
                Ok(None)
            } else {
                store.read(digest).map_err(StoreError::from)
            }
        };
        let found = take_inventory(job.root, &TreeLimits::default(), read)?;

        // Create the new pin before releasing the old one, so that the job's blobs are never
        // unpinned in between.
        let mut pinned: BTreeSet<_> = found
            .directories
            .iter()
            .map(|directory| directory.digest)
            .collect();
        pinned.extend(&found.missing);
        // While the client is still pushing directories, no file can arrive, so files are not
        // pinned yet.
        if job.pushed.is_none() || found.missing.is_empty() {
            pinned.extend(found.files.keys());
        }
        let pin = store.pin(pinned);
        if let Some(before) = job.pin.replace(pin) {
            store.unpin(before);
        }
        settings.retention.keep_free(&settings.work, store);

        // Directories are requested first, without any files. Files can be laid out as they arrive
        // only once the whole tree is known, which easily outweighs one round trip per level.
        if !found.missing.is_empty() {
            job.wanted = found
                .missing
                .iter()
                .map(|digest| (*digest, RequestedBlobKind::Directory))
                .collect();
            return Ok(found.missing);
        }
        let all = found.files.keys().copied();
        let files = match job.pushed.take() {
            // A client that pushes its whole tree sends all files, whether they are missing or not.
            Some(arrived) => all.filter(|digest| !arrived.contains(digest)).collect(),
            None => store.missing(all),
        };
        job.wanted = files_wanted(&files, &found);
        let workspace = match &mut job.workspace {
            Some(workspace) => workspace,
            none => none.insert(open_workspace(settings, job.client, &found)?),
        };
        let bytes = job
            .update
            .insert(workspace.begin_update(found)?)
            .bytes_left();
        if !settings.retention.could_hold(&settings.work, store, bytes) {
            return Err(StoreError::TooLarge(bytes));
        }
        // The other jobs will need room, too.
        let to_come = self.jobs.values().map(StoreJob::bytes_needed).sum();
        let (_, store, settings) = self.job(id)?;
        settings.retention.make_room(&settings.work, store, to_come);
        Ok(files)
    }

    /// Stores a pack whose blobs are all wanted by the job.
    pub fn put(
        &mut self,
        id: LinkId,
        pack: &BlobPack,
        decoded: &DecodedPack,
    ) -> Result<PackStoreResult, StoreError> {
        self.store_and_lay_out(id, pack, decoded)?;
        let (job, ..) = self.job(id)?;
        // A client that pushes its whole tree does not wait for requests, so the next level must be
        // known before its next pack is checked.
        if job.pushed.is_some() && job.wanted.is_empty() {
            self.advance_tree_transfer(id)?;
        }
        let (job, ..) = self.job(id)?;
        Ok(PackStoreResult {
            left: job.wanted.len(),
            unpatched: None,
        })
    }

    fn store_and_lay_out(
        &mut self,
        id: LinkId,
        pack: &BlobPack,
        decoded: &DecodedPack,
    ) -> Result<(), StoreError> {
        let is_shared = self.jobs.len() > 1;
        let (job, store, _) = self.job(id)?;
        check_wanted(decoded, &job.wanted)?;
        let owner = job.uploader;
        let keep = || {
            store
                .put(owner, pack, decoded)
                .map_err(|error| store_error(error, is_shared))
        };
        let lay = || {
            job.update
                .as_mut()
                .map_or(Ok(()), |update| update.write_from_pack(decoded))
        };
        let (kept, laid) = rayon::join(keep, lay);
        kept?;
        laid?;
        for part in decoded.parts().filter(PackPart::is_last) {
            job.wanted.remove(&part.digest);
            if let Some(pushed) = &mut job.pushed {
                pushed.insert(part.digest);
            }
        }
        Ok(())
    }

    /// Returns the offered bases that are in the store, and allows the job to use them.
    pub fn accept_bases(
        &mut self,
        id: LinkId,
        offered: &[DeltaBase],
    ) -> Result<Vec<Digest>, StoreError> {
        let (job, store, _) = self.job(id)?;
        let mut found = Vec::new();
        for DeltaBase { digest, size } in offered.iter().take(MAX_BASES) {
            let is_here = store
                .locate(digest)
                .is_some_and(|stored| stored.size() == *size);
            if is_here && *size <= MAX_PATCHED_SIZE {
                found.push(*digest);
            }
        }
        job.bases.extend(&found);
        Ok(found)
    }

    /// Accepts a piece of a difference. After the last piece, stores the patched blob, or requests
    /// it in full if patching fails.
    pub fn put_difference(
        &mut self,
        id: LinkId,
        piece: &DeltaPiece,
    ) -> Result<PackStoreResult, StoreError> {
        let is_shared = self.jobs.len() > 1;
        let (job, store, _) = self.job(id)?;
        let blob = piece.blob;
        let Some(&RequestedBlobKind::File(size)) = job.wanted.get(&blob) else {
            return Err(StoreError::Unrequested(blob));
        };
        job.difference.extend(&piece.bytes);
        if !job.bases.contains(&piece.base)
            || job.difference.len() as u64 > max_difference_size(size)
        {
            return Err(StoreError::InvalidDifference(blob));
        }
        let mut unpatched = None;
        if piece.is_last {
            let difference = std::mem::take(&mut job.difference);
            // The base may have been evicted meanwhile, or be damaged.
            let base = store.read(&piece.base)?.unwrap_or_default();
            match patch(&base, &difference, blob, size) {
                Ok(bytes) => {
                    let kept = store.put_verified(blob, &bytes);
                    kept.map_err(|error| store_error(error, is_shared))?;
                    job.wanted.remove(&blob);
                }
                Err(error) => {
                    log::info!("requesting blob {blob} whole: {error}");
                    unpatched = Some(blob);
                }
            }
        }
        Ok(PackStoreResult {
            left: job.wanted.len(),
            unpatched,
        })
    }

    /// Makes the job's workspace match its tree, and creates the empty directory `tmp_name` for
    /// its temporary files. Returns `None` if blobs have disappeared from the store, or are
    /// damaged.
    pub fn lay_out(&mut self, id: LinkId, tmp_name: &str) -> Result<Option<JobDirs>, StoreError> {
        let (job, store, settings) = self.job(id)?;
        let tmp = real_work_dir(settings)?.join("tmp").join(tmp_name);
        create_private_dirs(&tmp).map_err(FileError::at("create the directory", &tmp))?;
        // Remove the directory left by an earlier attempt that found damaged blobs.
        if let Some(earlier) = job.tmp.replace(tmp.clone()) {
            remove(&earlier);
        }
        let (Some(workspace), Some(update)) = (&mut job.workspace, job.update.take()) else {
            return Err(StoreError::NoJob);
        };
        if let Some(user) = settings.user {
            open_to_tests(user, workspace.root(), &tmp)
                .map_err(FileError::at("open to tests", &settings.work))?;
        }
        job.laid = Some(update.tree().clone());
        match workspace.finish(update, store) {
            Ok(updated) => {
                log::debug!("the workspace of {}: {updated:?}", job.client);
                Ok(Some(JobDirs {
                    root: workspace.root().to_owned(),
                    tmp,
                }))
            }
            Err(WorkspaceError::Missing(missing)) => {
                log::debug!("{} blobs of {} are missing", missing.len(), job.client);
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Saves the state of a job's workspace. This is a separate step so that the first test need
    /// not wait for it.
    pub fn save_workspace(&mut self, id: LinkId) {
        if let Some(job) = self.jobs.get_mut(&id)
            && let Some(workspace) = &mut job.workspace
            && let Err(error) = workspace.save()
        {
            log::warn!("{error}");
        }
    }

    /// Removes inputs that exceed the age or size limits, except those that jobs are using.
    fn sweep(&mut self) {
        self.settings
            .retention
            .clean(&self.settings.work, self.store.as_mut());
    }

    /// Removes expired and excess inputs even if no job has opened the store. In that case the
    /// store is closed again afterwards, since its index uses memory.
    pub fn open_and_sweep(&mut self) {
        let opens_temporarily = self.store.is_none() && self.settings.blobs.exists();
        if opens_temporarily && let Err(error) = self.get_or_open_store() {
            log::warn!("{error}");
        }
        self.sweep();
        if opens_temporarily {
            self.store = None;
        }
    }

    /// Cleans up the job on this link. All of its processes must have exited.
    pub fn clean_up(&mut self, id: LinkId) {
        self.end_job(id);
        self.sweep();
    }

    /// Ends all jobs and closes the store, which saves when blobs were last used.
    pub fn close(&mut self) {
        while let Some(&id) = self.jobs.keys().next() {
            self.end_job(id);
        }
        self.sweep();
        self.store = None;
    }

    fn end_job(&mut self, id: LinkId) {
        let Some(job) = self.jobs.remove(&id) else {
            return;
        };
        if let Some(tmp) = &job.tmp {
            remove(tmp);
        }
        if let Some(mut workspace) = job.workspace
            // Starting the layout again removes whatever the tests added or changed.
            && let Some(update) = job.update.map(Ok).or_else(|| Some(workspace.begin_update(job.laid?)))
            && let Err(error) = update.and_then(|update| workspace.save_progress(update))
        {
            log::warn!("cannot clean up the workspace of {}: {error}", job.client);
        }
        if let Some(store) = &mut self.store {
            store.abandon(job.uploader);
            if let Some(pin) = job.pin {
                store.unpin(pin);
            }
            store.flush();
        }
    }
}

/// Opens a workspace for a client's tree.
fn open_workspace(
    settings: &StoreSettings,
    client: Fingerprint,
    tree: &TreeInventory,
) -> Result<Workspace, StoreError> {
    let workspace = Workspace::open_for(&real_work_dir(settings)?, client, tree.entries)?;
    Ok(workspace.owned_by(settings.user))
}

/// Returns the real path of the workspaces' directory. Tests see that path, so it is the one to
/// replace in their output.
fn real_work_dir(settings: &StoreSettings) -> Result<PathBuf, StoreError> {
    create_private_dirs(&settings.work)
        .map_err(FileError::at("create the directory", &settings.work))?;
    let found = settings.work.real_path();
    Ok(found.map_err(FileError::at("find", &settings.work))?)
}

/// Maps the outstanding files to their sizes in the tree.
fn files_wanted(files: &[Digest], tree: &TreeInventory) -> HashMap<Digest, RequestedBlobKind> {
    files
        .iter()
        .filter_map(|digest| Some((*digest, RequestedBlobKind::File(*tree.files.get(digest)?))))
        .collect()
}

/// Checks that each part belongs to a wanted blob and that the blob has the expected size.
fn check_wanted(
    decoded: &DecodedPack,
    wanted: &HashMap<Digest, RequestedBlobKind>,
) -> Result<(), StoreError> {
    for part in decoded.parts() {
        let digest = part.digest;
        let total = part.total;
        let expected = *wanted.get(&digest).ok_or(StoreError::Unrequested(digest))?;
        if !expected.allows(total) {
            return Err(StoreError::SizeMismatch {
                digest,
                total,
                expected,
            });
        }
    }
    Ok(())
}

/// Converts a blob store error. `is_shared` means that other jobs are using the store, and will
/// free space when they finish.
fn store_error(error: BlobError, is_shared: bool) -> StoreError {
    match error {
        BlobError::NoRoom { size, limit, .. } if is_shared && size <= limit => StoreError::Crowded,
        error => error.into(),
    }
}

/// Makes `user` the owner of the temporary directory, and lets that user traverse the parents of
/// `tmp` and `root`. Without a mount namespace, tests have no other way to reach them.
fn open_to_tests(user: u32, root: &Path, tmp: &Path) -> io::Result<()> {
    chown(tmp, Some(user), Some(user))?;
    tmp.ancestors()
        .skip(1)
        .take(2)
        .chain(root.parent())
        .try_for_each(|above| {
            chown(above, None, Some(user))?;
            fs::set_permissions(above, fs::Permissions::from_mode(0o710))
        })
}

fn remove(dir: &Path) {
    if let Err(error) = remove_tree(dir) {
        log::warn!("cannot remove {}: {error}", dir.display());
    }
}
