//! The inputs of clients on this machine's disk. All blocking calls run on a separate thread.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::{fs, io};

use actix::{Actor, Handler, SyncContext};
use flotilla_messages::Fingerprint;
use flotilla_messages::inputs::{
    Digest, MAX_DIRECTORY_SIZE, Pack, PackPart, Packer, Survey as Tree, TreeLimits, Unpacked,
    survey,
};
use flotilla_messages::port::activity::StoreSize;
use flotilla_messages::port::work::LARGE_BLOB;
use flotilla_net::link::LinkId;
use flotilla_os::files::create_private_dirs;
use flotilla_os::linux::trash::remove_tree;
use flotilla_store::blobs::{BlobError, BlobStore, Owner, Piece, PinId};
use flotilla_store::cleaning::Retention;
use flotilla_store::workspace::{Laying, Workspace, WorkspaceError};
use walkdir::WalkDir;

use super::store_requests::{
    CleanUp, Cut, CutOut, Fetched, GiveUp, Lack, Laid, LayOut, Put, PutFetched, SaveWorkspace,
    StopInputStore, StoreError, StoredPack, SurveyInputs,
};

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
    /// The name of its workspace.
    name: String,
    pin: Option<PinId>,
    /// The files of the tree, once all directories are known.
    files: BTreeSet<Digest>,
    /// Blobs that have not arrived yet, with the size that the tree states. For directories, the tree states none.
    wanted: HashMap<Digest, Option<u64>>,
    /// While the client sends all without being asked: what has arrived. It sends what other jobs have stored, too.
    pushed: Option<HashSet<Digest>>,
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
    /// Creates the actor's state. Nothing is opened before the first use.
    pub fn new(paths: StorePaths) -> Self {
        Self {
            paths,
            store: None,
            jobs: BTreeMap::new(),
            begun: 0,
        }
    }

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
    pub(super) fn size(&self) -> StoreSize {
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

    /// Whether the store has no blob, and no job that will add any.
    fn is_empty(&mut self) -> Result<bool, StoreError> {
        Ok(self.jobs.is_empty() && self.store()?.usage().used == 0)
    }

    /// Whether a job has the workspace with this name.
    fn is_in_use(&self, name: &str) -> bool {
        self.jobs.values().any(|job| job.name == name)
    }

    /// Returns the blobs that the job lacks next, without the small files of a client that sends all.
    fn survey(
        &mut self,
        id: LinkId,
        client: Fingerprint,
        root: Digest,
    ) -> Result<Vec<Digest>, StoreError> {
        self.store()?;
        if !self.jobs.contains_key(&id) {
            self.begun += 1;
            let owner = Owner(self.begun);
            // Tests write to their workspace, so runs of one key at the same time have KEY, KEY.2 and so on.
            let mut names = [client.to_string()]
                .into_iter()
                .chain((2..).map(|n| format!("{client}.{n}")));
            let name = names
                .find(|name| !self.is_in_use(name))
                .ok_or(StoreError::NoJob)?;
            let files = BTreeSet::new();
            let wanted = HashMap::new();
            let workspace = None;
            let laying = None;
            self.jobs.insert(
                id,
                StoreJob {
                    owner,
                    client,
                    name,
                    pin: None,
                    files,
                    wanted,
                    pushed: None,
                    root,
                    workspace,
                    laying,
                    laid: None,
                    tmp: None,
                },
            );
        }
        let job = self.jobs.get_mut(&id).ok_or(StoreError::NoJob)?;
        let store = self.store.as_mut().ok_or(StoreError::NoJob)?;
        if let Some(laying) = &job.laying {
            // All directories were present in an earlier survey, and are pinned.
            let files = store.missing(laying.tree().files.keys().copied());
            job.wanted = files_wanted(&files, laying.tree());
            return Ok(files);
        }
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
        let found = survey(root, &TreeLimits::default(), read)?;
        let directories = found
            .directories
            .iter()
            .map(|place| place.digest)
            .chain(found.missing.iter().copied());
        // Files that will be pushed need no pin before they can arrive.
        let files = found
            .files
            .keys()
            .copied()
            .filter(|_| job.pushed.is_none() || found.missing.is_empty());
        let pin = store.pin(directories.chain(files).collect::<BTreeSet<_>>());
        if let Some(before) = job.pin.replace(pin) {
            store.unpin(before);
        }
        self.paths.retention.keep_free(&self.paths.work, store);
        // Requests directories first and alone. Files can be laid out as they arrive only once the whole tree is known,
        // which soon makes up for one round trip per level.
        if !found.missing.is_empty() {
            job.wanted = found.missing.iter().map(|digest| (*digest, None)).collect();
            return Ok(found.missing);
        }
        let mut files = store.missing(found.files.keys().copied());
        job.wanted = files_wanted(&files, &found);
        if let Some(arrived) = job.pushed.take() {
            // Small files come whether they are missing or not.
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
            none => none.insert(
                Workspace::open(work(&self.paths)?.join(&job.name))?.owned_by(self.paths.user),
            ),
        };
        let bytes = job.laying.insert(workspace.begin(found)?).bytes_left();
        let StorePaths {
            retention, work, ..
        } = &self.paths;
        if !retention.could_hold(work, store, bytes) {
            return Err(StoreError::TooLarge(bytes));
        }
        retention.make_room(
            work,
            store,
            self.jobs.values().map(StoreJob::bytes_to_come).sum(),
        );
        Ok(files)
    }

    fn put(
        &mut self,
        id: LinkId,
        pack: &Pack,
        unpacked: &Unpacked,
    ) -> Result<StoredPack, StoreError> {
        self.store_and_lay_out(id, pack, unpacked)?;
        let job = self.job(id)?;
        let client = job.client;
        let root = job.root;
        let has_level = job.pushed.is_some() && job.wanted.is_empty();
        let missing = if has_level {
            self.survey(id, client, root)?
        } else {
            Vec::new()
        };
        let job = self.job(id)?;
        // Otherwise, what is missing is the next level of directories, which is on its way already.
        let has_tree = has_level && job.pushed.is_none();
        Ok(StoredPack {
            left: job.wanted.len(),
            large: if has_tree { missing } else { Vec::new() },
        })
    }

    fn job(&mut self, id: LinkId) -> Result<&mut StoreJob, StoreError> {
        self.jobs.get_mut(&id).ok_or(StoreError::NoJob)
    }

    fn store_and_lay_out(
        &mut self,
        id: LinkId,
        pack: &Pack,
        unpacked: &Unpacked,
    ) -> Result<(), StoreError> {
        let is_shared = self.jobs.len() > 1;
        let job = self.jobs.get_mut(&id).ok_or(StoreError::NoJob)?;
        let store = self.store.as_mut().ok_or(StoreError::NoJob)?;
        asked_for(unpacked, &job.wanted)?;
        let owner = job.owner;
        let keep = || {
            store
                .put(owner, pack, unpacked)
                .map_err(|error| match error {
                    BlobError::NoRoom { size, limit, .. } if is_shared && size <= limit => {
                        StoreError::Crowded
                    }
                    error => error.into(),
                })
        };
        let lay = || {
            job.laying
                .iter_mut()
                .try_for_each(|laying| laying.take(unpacked))
        };
        let (kept, laid) = rayon::join(keep, lay);
        kept?;
        laid?;
        for part in unpacked.parts().filter(PackPart::is_last) {
            job.wanted.remove(&part.digest);
            job.pushed
                .iter_mut()
                .for_each(|pushed| _ = pushed.insert(part.digest));
        }
        Ok(())
    }

    fn put_fetched(
        &mut self,
        PutFetched { job, pack, only }: &PutFetched,
    ) -> Result<Fetched, StoreError> {
        // The other peer may send only blobs that were requested from it, even if the job wants others too.
        let unpacked = pack.unpack()?;
        if let Some(part) = unpacked.parts().find(|part| !only.contains(&part.digest)) {
            return Err(StoreError::Unasked(part.digest));
        }
        let last = unpacked.parts().filter(PackPart::is_last);
        let whole = last.map(|part| part.digest).collect();
        Ok(Fetched {
            left: self.put(*job, pack, &unpacked)?.left,
            whole,
        })
    }

    fn give_up(&mut self, GiveUp { job, blobs }: &GiveUp) -> usize {
        let Some(job) = self.jobs.get(job) else {
            return 0;
        };
        if let Some(store) = &mut self.store {
            blobs
                .iter()
                .for_each(|digest| store.abandon_blob(job.owner, *digest));
        }
        job.wanted.len()
    }

    fn cut_out(
        &mut self,
        CutOut {
            job,
            digest,
            offset,
        }: &CutOut,
    ) -> Result<Option<Cut>, StoreError> {
        if !self
            .jobs
            .get(job)
            .is_some_and(|job| job.files.contains(digest))
        {
            return Ok(None);
        }
        let mut packer = Packer::new()?;
        let room = packer.room().unwrap_or(0);
        let Some(Piece { bytes, total }) = self.store()?.piece(digest, *offset, room)? else {
            return Ok(None);
        };
        let end = offset + bytes.len() as u64;
        packer.add(PackPart {
            digest: *digest,
            total,
            offset: *offset,
            bytes: &bytes,
        })?;
        Ok(Some(Cut {
            pack: packer.finish()?,
            next: (end < total).then_some(end),
        }))
    }

    fn lay_out(&mut self, id: LinkId, name: &str) -> Result<Laid, StoreError> {
        let tmp = work(&self.paths)?.join("tmp").join(name);
        create_private_dirs(&tmp).map_err(not_created(&tmp))?;
        let job = self.jobs.get_mut(&id).ok_or(StoreError::NoJob)?;
        let store = self.store.as_mut().ok_or(StoreError::NoJob)?;
        // An earlier layout that found damaged blobs has left its directory.
        if let Some(earlier) = job.tmp.replace(tmp.clone()) {
            remove(&earlier);
        }
        let (Some(workspace), Some(laying)) = (&mut job.workspace, job.laying.take()) else {
            return Err(StoreError::NoJob);
        };
        if let Some(user) = self.paths.user {
            admit(user, workspace.root(), &tmp).map_err(|source| StoreError::Io {
                doing: "open to tests",
                path: self.paths.work.clone(),
                source,
            })?;
        }
        job.laid = Some(laying.tree().clone());
        match workspace.finish(laying, store) {
            Ok(updated) => {
                log::debug!(target: "work", "the workspace of {}: {updated:?}", job.client);
                Ok(Laid::Out {
                    root: workspace.root().to_owned(),
                    tmp,
                })
            }
            Err(WorkspaceError::Missing(missing)) => {
                log::debug!(target: "work", "{} blobs of {} are missing", missing.len(), job.client);
                Ok(Laid::Lacking)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Removes what is too old or too much. What jobs use stays.
    fn sweep(&mut self) {
        self.paths
            .retention
            .clean(&self.paths.work, self.store.as_mut());
    }

    /// Sweeps even if no job has opened the store. It is closed again then, since its ledger takes memory.
    pub(super) fn sweep_all(&mut self) {
        let opens = self.store.is_none() && self.paths.blobs.exists();
        if opens && let Err(error) = self.store() {
            log::warn!(target: "work", "{error}");
        }
        self.sweep();
        self.store.take_if(|_| opens);
    }

    fn clear(&mut self) {
        while let Some(&id) = self.jobs.keys().next() {
            self.end_job(id);
        }
        self.sweep();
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
    let found = paths.work.canonicalize();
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
fn asked_for(unpacked: &Unpacked, wanted: &HashMap<Digest, Option<u64>>) -> Result<(), StoreError> {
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

fn not_created(path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    move |source| StoreError::Io {
        doing: "create the directory",
        path: path.to_owned(),
        source,
    }
}

/// Gives the temporary directory to the user of the tests, and lets that user pass through the directories above it and
/// above the root: without a mount namespace, there is no other way in.
fn admit(user: u32, root: &Path, tmp: &Path) -> io::Result<()> {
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

impl Actor for InputStore {
    type Context = SyncContext<Self>;
}

impl Handler<SurveyInputs> for InputStore {
    type Result = Result<Lack, StoreError>;

    fn handle(&mut self, asked: SurveyInputs, _: &mut Self::Context) -> Self::Result {
        let wants_all = asked.offers_all && self.is_empty()?;
        let missing = self.survey(asked.job, asked.client, asked.root)?;
        let Some(job) = self.jobs.get_mut(&asked.job).filter(|_| wants_all) else {
            return Ok(Lack::Blobs(missing));
        };
        job.pushed = Some(HashSet::new());
        Ok(Lack::All)
    }
}

impl Handler<Put> for InputStore {
    type Result = Result<StoredPack, StoreError>;

    fn handle(
        &mut self,
        Put {
            job,
            pack,
            unpacked,
        }: Put,
        _: &mut Self::Context,
    ) -> Self::Result {
        self.put(job, &pack, &unpacked)
    }
}

impl Handler<PutFetched> for InputStore {
    type Result = Result<Fetched, StoreError>;

    fn handle(&mut self, put: PutFetched, _: &mut Self::Context) -> Self::Result {
        self.put_fetched(&put)
    }
}

impl Handler<GiveUp> for InputStore {
    type Result = usize;

    fn handle(&mut self, given_up: GiveUp, _: &mut Self::Context) -> Self::Result {
        self.give_up(&given_up)
    }
}

impl Handler<CutOut> for InputStore {
    type Result = Result<Option<Cut>, StoreError>;

    fn handle(&mut self, cut: CutOut, _: &mut Self::Context) -> Self::Result {
        self.cut_out(&cut)
    }
}

impl Handler<LayOut> for InputStore {
    type Result = Result<Laid, StoreError>;

    fn handle(&mut self, LayOut { job, tmp }: LayOut, _: &mut Self::Context) -> Self::Result {
        self.lay_out(job, &tmp)
    }
}

impl Handler<SaveWorkspace> for InputStore {
    type Result = ();

    fn handle(&mut self, SaveWorkspace(id): SaveWorkspace, _: &mut Self::Context) {
        if let Some(Err(error)) = self
            .job(id)
            .ok()
            .and_then(|job| job.workspace.as_mut())
            .map(Workspace::save)
        {
            log::warn!(target: "work", "{error}");
        }
    }
}

impl Handler<CleanUp> for InputStore {
    type Result = ();

    fn handle(&mut self, CleanUp(job): CleanUp, _: &mut Self::Context) {
        self.end_job(job);
        self.sweep();
    }
}

impl Handler<StopInputStore> for InputStore {
    type Result = ();

    fn handle(&mut self, _: StopInputStore, _: &mut Self::Context) {
        self.clear();
        self.store = None;
    }
}
