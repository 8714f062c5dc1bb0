//! The inputs of clients on this machine's disk: the blob store, and a workspace for each job.
//!
//! All of it blocks, so it runs on a thread of its own. A job is named by the link of its client.

#![allow(
    clippy::disallowed_methods,
    reason = "these directories are the daemon's own"
)]

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::{fs, io};

use actix::{Actor, Addr, Handler, Message, MessageResult, SyncArbiter, SyncContext};
use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{
    Base, DifferencePiece, Digest, MAX_BASES, MAX_DIRECTORY_SIZE, MAX_PATCHED_SIZE, Pack,
    PackError, PackPart, Packer, Survey as Tree, SurveyError, TreeLimits, Unpacked,
    max_difference_size, patch, survey,
};
use flotilla_messages::port::activity::StoreSize;
use flotilla_messages::port::work::LARGE_BLOB;
use flotilla_net::link::LinkId;
use flotilla_os::PathExt;
use flotilla_os::files::create_private_dirs;
use flotilla_os::linux::trash::remove_tree;
use flotilla_store::blobs::{BlobError, BlobStore, Owner, Piece, PinId};
use flotilla_store::cleaning::Retention;
use flotilla_store::workspace::{Laying, Workspace, WorkspaceError};
use walkdir::WalkDir;

/// Where inputs are stored, and the limits of the store.
#[derive(Clone, Debug)]
pub struct StorePaths {
    /// The directory of all clients' blobs.
    pub blobs: PathBuf,
    /// The directory with the workspaces of clients, and with the temporary directories of jobs.
    pub work: PathBuf,
    /// The maximum size of all blobs in bytes.
    pub limit: u64,
    /// What is kept of the inputs that no job uses.
    pub retention: Retention,
    /// The user and group id of tests, if not those of this process.
    pub user: Option<u32>,
}

/// The reason why a job's inputs cannot be provided. Its text reads well after "cannot work for you: ".
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A system call failed.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        /// The operation that was tried.
        doing: &'static str,
        /// The directory that it was tried on.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The blob store failed, or rejected a blob.
    #[error(transparent)]
    Blob(#[from] BlobError),
    /// The workspace cannot be made to match the tree.
    #[error(transparent)]
    Workspace(#[from] WorkspaceError),
    /// The tree is malformed, or exceeds its limits.
    #[error(transparent)]
    Tree(#[from] SurveyError),
    /// The received bytes are not a valid pack.
    #[error(transparent)]
    Pack(#[from] PackError),
    /// A blob arrived that was not requested.
    #[error("received blob {0}, which was not requested")]
    Unasked(Digest),
    /// The size of a blob does not fit its use in the tree.
    #[error("received blob {digest} with {total} bytes, expected {expected}")]
    Total {
        /// The digest of the blob.
        digest: Digest,
        /// The size that the sender states, in bytes.
        total: u64,
        /// The size or the kind that the tree requires.
        expected: String,
    },
    /// A difference is against a base that this machine did not name, or is too large.
    #[error("received a difference for blob {0} that cannot be accepted")]
    Difference(Digest),
    /// The disk is too small for a workspace that needs this many more bytes.
    #[error("not enough disk space for {} MiB of inputs (work.min-free-disk)", .0.div_ceil(1 << 20))]
    TooLarge(u64),
    /// The store is full while other jobs use it. The client may try again.
    #[error("the inputs of other runs fill its store (work.store-limit)")]
    Crowded,
    /// There is no such job.
    #[error("internal error: no job")]
    NoJob,
    /// The store's thread has died.
    #[error("internal error: the input store has stopped")]
    Stopped,
}

impl StoreError {
    /// Whether the store's directory is the cause, and not what the client has sent.
    pub(super) fn is_about_disk(&self) -> bool {
        matches!(
            self,
            Self::Io { .. }
                | Self::TooLarge(_)
                | Self::Blob(BlobError::Disk(_))
                | Self::Workspace(
                    WorkspaceError::Disk(_) | WorkspaceError::Blob(BlobError::Disk(_))
                )
        )
    }
}

/// What a job lacks.
#[derive(Debug)]
pub enum Lack {
    /// These blobs, as far as its tree is known.
    Blobs(Vec<Digest>),
    /// Everything: the store is empty.
    All,
}

/// The result of [`InputStore::put`].
#[derive(Debug)]
pub struct StoredPack {
    /// The number of blobs still to come, including `large`.
    pub left: usize,
    /// Large files that must be requested: all of them after the last directory of a client that sends all, or the one
    /// that a difference did not give.
    pub large: Vec<Digest>,
}

/// The result of [`InputStore::put_fetched`].
#[derive(Debug)]
pub struct Fetched {
    /// The number of blobs still to come, of all that the job wants.
    pub left: usize,
    /// The blobs of the pack that are now complete.
    pub whole: Vec<Digest>,
}

/// A piece of a blob.
#[derive(Debug)]
pub struct Cut {
    /// A pack with this piece only.
    pub pack: Pack,
    /// Where the next piece begins, in bytes; `None` after the last one.
    pub next: Option<u64>,
}

/// The directories of a job.
#[derive(Clone, Debug)]
pub struct Place {
    /// The root of the tree.
    pub root: PathBuf,
    /// The directory for temporary files.
    pub tmp: PathBuf,
}

/// The thread of an [`InputStore`]. It does its tasks in the order in which they are given.
#[derive(Clone)]
pub struct StoreThread(Addr<InputStore>);

impl StoreThread {
    /// Starts the thread. Nothing is opened before the first use.
    pub fn start(paths: StorePaths) -> Self {
        Self(SyncArbiter::start(1, move || InputStore {
            paths: paths.clone(),
            store: None,
            jobs: BTreeMap::new(),
            begun: 0,
        }))
    }

    /// Queues a task for which nobody waits.
    pub fn order(&self, task: impl FnOnce(&mut InputStore) + Send + 'static) {
        self.0.do_send(Task(Box::new(task)));
    }

    /// Queues a task at once, and returns its result. The task is skipped if the future is dropped
    /// before its turn.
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
    paths: StorePaths,
    store: Option<BlobStore>,
    jobs: BTreeMap<LinkId, StoreJob>,
    /// Number of jobs so far.
    begun: u64,
}

struct StoreJob {
    owner: Owner,
    client: Fingerprint,
    /// The name of the job's workspace.
    name: String,
    pin: Option<PinId>,
    /// The files of the tree, once all directories are known.
    files: BTreeSet<Digest>,
    /// Blobs that have not arrived yet, with the size that the tree states. For directories, the tree states none.
    wanted: HashMap<Digest, Option<u64>>,
    /// While the client sends all without being asked: what has arrived. It sends what other jobs have stored, too.
    pushed: Option<HashSet<Digest>>,
    /// The bases that the client may use.
    bases: Vec<Digest>,
    /// What has arrived of the current difference.
    difference: Vec<u8>,
    root: Digest,
    workspace: Option<Workspace>,
    /// Set once all directories are known: the workspace is then laid out while files arrive.
    laying: Option<Laying>,
    /// The tree that tests run in, once it is laid out.
    laid: Option<Tree>,
    tmp: Option<PathBuf>,
}

impl StoreJob {
    /// Returns the bytes that its missing blobs and the rest of its workspace will take.
    fn bytes_to_come(&self) -> u64 {
        self.wanted.values().flatten().sum::<u64>()
            + self.laying.as_ref().map_or(0, Laying::bytes_left)
    }
}

impl InputStore {
    /// Returns the blob store. The first call opens it, and removes temporary files that an earlier process left behind.
    fn store(&mut self) -> Result<&mut BlobStore, StoreError> {
        if self.store.is_none() {
            let store = BlobStore::open(&self.paths.blobs, self.paths.limit)?;
            remove(&self.paths.work.join("tmp"));
            self.store = Some(store);
        }
        self.store.as_mut().ok_or(StoreError::NoJob)
    }

    /// Returns the size of the blob store, without opening it: its index takes memory.
    pub fn size(&self) -> StoreSize {
        let on_disk = || {
            let entries = WalkDir::new(&self.paths.blobs)
                .into_iter()
                .filter_map(|entry| entry.ok()?.metadata().ok());
            entries
                .filter(fs::Metadata::is_file)
                .map(|file| file.blocks() * 512)
                .sum()
        };
        StoreSize {
            used: self
                .store
                .as_ref()
                .map_or_else(on_disk, |store| store.usage().used),
            limit: self.paths.limit,
        }
    }

    /// Returns a job, together with all that is needed to work on it.
    fn job(
        &mut self,
        id: LinkId,
    ) -> Result<(&mut StoreJob, &mut BlobStore, &StorePaths), StoreError> {
        let job = self.jobs.get_mut(&id).ok_or(StoreError::NoJob)?;
        let store = self.store.as_mut().ok_or(StoreError::NoJob)?;
        Ok((job, store, &self.paths))
    }

    /// Returns what is missing of this client's tree. Begins the job if it has not begun. The answer
    /// can be [`Lack::All`] only if the client `offers_all`.
    pub fn survey(
        &mut self,
        id: LinkId,
        client: Fingerprint,
        root: Digest,
        offers_all: bool,
    ) -> Result<Lack, StoreError> {
        let is_empty = self.store()?.usage().used == 0 && self.jobs.is_empty();
        if !self.jobs.contains_key(&id) {
            self.begin_job(id, client, root);
        }
        let missing = self.find_missing(id)?;
        if offers_all && is_empty {
            log::debug!("the store is empty, so {client} sends its whole tree");
            let (job, ..) = self.job(id)?;
            job.pushed = Some(HashSet::new());
            return Ok(Lack::All);
        }
        log::debug!("{} blobs of {client} are missing", missing.len());
        Ok(Lack::Blobs(missing))
    }

    fn begin_job(&mut self, id: LinkId, client: Fingerprint, root: Digest) {
        // Tests write to their workspace, so runs of one key at the same time have KEY, KEY.2 and so on.
        let mut name = client.to_string();
        let mut number = 1;
        while self.jobs.values().any(|job| job.name == name) {
            number += 1;
            name = format!("{client}.{number}");
        }
        self.begun += 1;
        let job = StoreJob {
            owner: Owner(self.begun),
            client,
            name,
            pin: None,
            files: BTreeSet::new(),
            wanted: HashMap::new(),
            pushed: None,
            bases: Vec::new(),
            difference: Vec::new(),
            root,
            workspace: None,
            laying: None,
            laid: None,
            tmp: None,
        };
        self.jobs.insert(id, job);
    }

    /// Returns the blobs that must be requested next, and notes all that the job now waits for.
    ///
    /// A directory's blob names its entries, so the tree becomes known level by level, and this is
    /// called once for each level. Each call walks the known part again from the root. The call that
    /// finds no directory missing begins the workspace and returns the missing files.
    fn find_missing(&mut self, id: LinkId) -> Result<Vec<Digest>, StoreError> {
        let (job, store, paths) = self.job(id)?;
        if let Some(laying) = &job.laying {
            // All directories were present in an earlier survey, and are pinned.
            let files = store.missing(laying.tree().files.keys().copied());
            job.wanted = files_wanted(&files, laying.tree());
            return Ok(files);
        }

        // A client that sends all cannot know what other jobs have stored meanwhile. A directory counts
        // as missing until this client has sent it, or it would arrive unrequested and be refused.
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
        let found = survey(job.root, &TreeLimits::default(), read)?;

        // The new pin is set before the old one goes, so that no blob of the job is unpinned in between.
        let mut pinned: BTreeSet<_> = found.directories.iter().map(|place| place.digest).collect();
        pinned.extend(&found.missing);
        // Files that will be pushed need no pin before they can arrive.
        if job.pushed.is_none() || found.missing.is_empty() {
            pinned.extend(found.files.keys());
        }
        let pin = store.pin(pinned);
        if let Some(before) = job.pin.replace(pin) {
            store.unpin(before);
        }
        paths.retention.keep_free(&paths.work, store);

        // Directories are requested first and alone. Files can be laid out as they arrive only once the whole tree is known,
        // which soon makes up for one round trip per level.
        if !found.missing.is_empty() {
            job.wanted = found.missing.iter().map(|digest| (*digest, None)).collect();
            return Ok(found.missing);
        }
        let mut files = store.missing(found.files.keys().copied());
        job.wanted = files_wanted(&files, &found);
        if let Some(arrived) = job.pushed.take() {
            // A client that sends all sends the small files unasked, whether they are missing or not.
            // Only the large ones are requested, because another peer may have them.
            let is_large = |size: &Option<u64>| size.is_some_and(|size| size >= LARGE_BLOB);
            job.wanted.retain(|_, size| is_large(size));
            files.retain(|digest| job.wanted.contains_key(digest));
            let small = found
                .files
                .iter()
                .filter(|(digest, size)| **size < LARGE_BLOB && !arrived.contains(digest));
            job.wanted
                .extend(small.map(|(digest, size)| (*digest, Some(*size))));
        }
        job.files = found.files.keys().copied().collect();

        let workspace = match &mut job.workspace {
            Some(workspace) => workspace,
            none => {
                none.insert(Workspace::open(work(paths)?.join(&job.name))?.owned_by(paths.user))
            }
        };
        let bytes = job.laying.insert(workspace.begin(found)?).bytes_left();
        if !paths.retention.could_hold(&paths.work, store, bytes) {
            return Err(StoreError::TooLarge(bytes));
        }
        // The other jobs will need room, too.
        let to_come = self.jobs.values().map(StoreJob::bytes_to_come).sum();
        let (_, store, paths) = self.job(id)?;
        paths.retention.make_room(&paths.work, store, to_come);
        Ok(files)
    }

    /// Stores a pack whose blobs are all wanted by the job.
    pub fn put(
        &mut self,
        id: LinkId,
        pack: &Pack,
        unpacked: &Unpacked,
    ) -> Result<StoredPack, StoreError> {
        self.store_and_lay_out(id, pack, unpacked)?;
        let (job, ..) = self.job(id)?;
        // A client that sends all does not wait for requests, so the next level of the tree must be
        // known before its next pack is checked.
        let mut large = Vec::new();
        if job.pushed.is_some() && job.wanted.is_empty() {
            large = self.find_missing(id)?;
        }
        let (job, ..) = self.job(id)?;
        if job.pushed.is_some() {
            // What is missing is the next level of directories, which is on its way already.
            large.clear();
        }
        Ok(StoredPack {
            left: job.wanted.len(),
            large,
        })
    }

    fn store_and_lay_out(
        &mut self,
        id: LinkId,
        pack: &Pack,
        unpacked: &Unpacked,
    ) -> Result<(), StoreError> {
        let is_shared = self.jobs.len() > 1;
        let (job, store, _) = self.job(id)?;
        check_wanted(unpacked, &job.wanted)?;
        let owner = job.owner;
        let keep = || {
            store
                .put(owner, pack, unpacked)
                .map_err(|error| not_kept(error, is_shared))
        };
        let lay = || {
            job.laying
                .as_mut()
                .map_or(Ok(()), |laying| laying.take(unpacked))
        };
        let (kept, laid) = rayon::join(keep, lay);
        kept?;
        laid?;
        for part in unpacked.parts().filter(PackPart::is_last) {
            job.wanted.remove(&part.digest);
            if let Some(pushed) = &mut job.pushed {
                pushed.insert(part.digest);
            }
        }
        Ok(())
    }

    /// Returns those of a client's bases that are in the store, and lets its job use them.
    pub fn find_bases(&mut self, id: LinkId, offered: &[Base]) -> Result<Vec<Digest>, StoreError> {
        let (job, store, _) = self.job(id)?;
        let mut found = Vec::new();
        for Base { digest, size } in offered.iter().take(MAX_BASES) {
            let is_here = store.locate(digest).is_some_and(|it| it.size() == *size);
            if is_here && *size <= MAX_PATCHED_SIZE {
                found.push(*digest);
            }
        }
        job.bases.extend(&found);
        Ok(found)
    }

    /// Takes a piece of a difference. With the last one, stores the blob, or has it requested again.
    pub fn put_difference(
        &mut self,
        id: LinkId,
        piece: &DifferencePiece,
    ) -> Result<StoredPack, StoreError> {
        let is_shared = self.jobs.len() > 1;
        let (job, store, _) = self.job(id)?;
        let blob = piece.blob;
        let Some(&Some(size)) = job.wanted.get(&blob) else {
            return Err(StoreError::Unasked(blob));
        };
        job.difference.extend(&piece.bytes);
        if !job.bases.contains(&piece.base)
            || job.difference.len() as u64 > max_difference_size(size)
        {
            return Err(StoreError::Difference(blob));
        }
        let mut large = Vec::new();
        if piece.is_last {
            let difference = std::mem::take(&mut job.difference);
            // The base may have been evicted meanwhile, or be damaged.
            let base = store.read(&piece.base)?.unwrap_or_default();
            match patch(&base, &difference, blob, size) {
                Ok(bytes) => {
                    let kept = store.put_verified(blob, &bytes);
                    kept.map_err(|error| not_kept(error, is_shared))?;
                    job.wanted.remove(&blob);
                }
                Err(error) => {
                    log::info!(target: "work", "requesting blob {blob} whole: {error}");
                    large.push(blob);
                }
            }
        }
        Ok(StoredPack {
            left: job.wanted.len(),
            large,
        })
    }

    /// Stores a pack from another peer, provided that it contains `only` these blobs.
    pub fn put_fetched(
        &mut self,
        id: LinkId,
        pack: &Pack,
        only: &BTreeSet<Digest>,
    ) -> Result<Fetched, StoreError> {
        // The other peer may send only blobs that were requested from it, even if the job wants others too.
        let unpacked = pack.unpack()?;
        if let Some(part) = unpacked.parts().find(|part| !only.contains(&part.digest)) {
            return Err(StoreError::Unasked(part.digest));
        }
        let last = unpacked.parts().filter(PackPart::is_last);
        let whole = last.map(|part| part.digest).collect();
        Ok(Fetched {
            left: self.put(id, pack, &unpacked)?.left,
            whole,
        })
    }

    /// Discards the parts of these blobs that have arrived. Returns the number of blobs still to come.
    pub fn give_up(&mut self, id: LinkId, blobs: &BTreeSet<Digest>) -> Result<usize, StoreError> {
        let (job, store, _) = self.job(id)?;
        for digest in blobs {
            store.abandon_blob(job.owner, *digest);
        }
        Ok(job.wanted.len())
    }

    /// Reads the piece of a large blob at this offset, to be sent to another peer. Returns `None` unless
    /// the blob is in the store and is a file of this job.
    pub fn cut_out(
        &mut self,
        id: LinkId,
        digest: Digest,
        offset: u64,
    ) -> Result<Option<Cut>, StoreError> {
        if !self
            .jobs
            .get(&id)
            .is_some_and(|job| job.files.contains(&digest))
        {
            return Ok(None);
        }
        let mut packer = Packer::new()?;
        let room = packer.room().unwrap_or(0);
        let Some(Piece { bytes, total }) = self.store()?.piece(&digest, offset, room)? else {
            return Ok(None);
        };
        let end = offset + bytes.len() as u64;
        packer.add(PackPart {
            digest,
            total,
            offset,
            bytes: &bytes,
        })?;
        Ok(Some(Cut {
            pack: packer.finish()?,
            next: (end < total).then_some(end),
        }))
    }

    /// Makes the job's workspace match its tree, and creates an empty directory with this name for its
    /// temporary files. Returns `None` if blobs have disappeared from the store, or are damaged.
    pub fn lay_out(&mut self, id: LinkId, name: &str) -> Result<Option<Place>, StoreError> {
        let (job, store, paths) = self.job(id)?;
        let tmp = work(paths)?.join("tmp").join(name);
        create_private_dirs(&tmp).map_err(not_created(&tmp))?;
        // An earlier layout that found damaged blobs has left its directory.
        if let Some(earlier) = job.tmp.replace(tmp.clone()) {
            remove(&earlier);
        }
        let (Some(workspace), Some(laying)) = (&mut job.workspace, job.laying.take()) else {
            return Err(StoreError::NoJob);
        };
        if let Some(user) = paths.user {
            open_to_tests(user, workspace.root(), &tmp).map_err(|source| StoreError::Io {
                doing: "open to tests",
                path: paths.work.clone(),
                source,
            })?;
        }
        job.laid = Some(laying.tree().clone());
        match workspace.finish(laying, store) {
            Ok(updated) => {
                log::debug!(target: "work", "the workspace of {}: {updated:?}", job.client);
                Ok(Some(Place {
                    root: workspace.root().to_owned(),
                    tmp,
                }))
            }
            Err(WorkspaceError::Missing(missing)) => {
                log::debug!(target: "work", "{} blobs of {} are missing", missing.len(), job.client);
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Saves the state of a job's workspace, which its first test need not wait for.
    pub fn save_workspace(&mut self, id: LinkId) {
        if let Some(job) = self.jobs.get_mut(&id)
            && let Some(workspace) = &mut job.workspace
            && let Err(error) = workspace.save()
        {
            log::warn!(target: "work", "{error}");
        }
    }

    /// Removes what is too old or too much. What jobs use stays.
    fn sweep(&mut self) {
        self.paths
            .retention
            .clean(&self.paths.work, self.store.as_mut());
    }

    /// Sweeps even if no job has opened the store. It is closed again then, since its ledger takes memory.
    pub fn sweep_all(&mut self) {
        let opens = self.store.is_none() && self.paths.blobs.exists();
        if opens && let Err(error) = self.store() {
            log::warn!(target: "work", "{error}");
        }
        self.sweep();
        if opens {
            self.store = None;
        }
    }

    /// Ends the job on this link. None of its processes may still be running.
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
            // Beginning again removes what tests have added or changed.
            && let Some(laying) = job.laying.map(Ok).or_else(|| Some(workspace.begin(job.laid?)))
            && let Err(error) = laying.and_then(|laying| workspace.leave(laying))
        {
            log::warn!(target: "work", "cannot clean up the workspace of {}: {error}", job.client);
        }
        if let Some(store) = &mut self.store {
            store.abandon(job.owner);
            if let Some(pin) = job.pin {
                store.unpin(pin);
            }
            store.flush();
        }
    }
}

/// Returns the directory of workspaces by the path that tests see, since that path is what is replaced in their output.
fn work(paths: &StorePaths) -> Result<PathBuf, StoreError> {
    create_private_dirs(&paths.work).map_err(not_created(&paths.work))?;
    let found = paths.work.real_path();
    found.map_err(|source| StoreError::Io {
        doing: "find",
        path: paths.work.clone(),
        source,
    })
}

/// Returns the files still to come, with the sizes that the tree states.
fn files_wanted(files: &[Digest], tree: &Tree) -> HashMap<Digest, Option<u64>> {
    files
        .iter()
        .map(|digest| (*digest, tree.files.get(digest).copied()))
        .collect()
}

/// Checks that each part belongs to a wanted blob and that the blob has the expected size.
fn check_wanted(
    unpacked: &Unpacked,
    wanted: &HashMap<Digest, Option<u64>>,
) -> Result<(), StoreError> {
    for part in unpacked.parts() {
        let digest = part.digest;
        let total = part.total;
        let expected = match wanted.get(&digest) {
            None => return Err(StoreError::Unasked(digest)),
            Some(Some(size)) if *size != total => size.to_string(),
            Some(None) if total > MAX_DIRECTORY_SIZE as u64 => "a directory".to_owned(),
            Some(_) => continue,
        };
        return Err(StoreError::Total {
            digest,
            total,
            expected,
        });
    }
    Ok(())
}

/// Returns why a blob was not stored. `is_shared`: other jobs use the store, and will make room when they end.
fn not_kept(error: BlobError, is_shared: bool) -> StoreError {
    match error {
        BlobError::NoRoom { size, limit, .. } if is_shared && size <= limit => StoreError::Crowded,
        error => error.into(),
    }
}

fn not_created(path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    move |source| StoreError::Io {
        doing: "create the directory",
        path: path.to_owned(),
        source,
    }
}

/// Gives the temporary directory to the user of the tests, and lets that user pass through the directories above it and
/// above the root: without a mount namespace, there is no other way in.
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
        log::warn!(target: "work", "cannot remove {}: {error}", dir.display());
    }
}
