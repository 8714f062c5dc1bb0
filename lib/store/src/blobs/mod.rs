//! A peer's cache of inputs: a size-limited, content-addressed blob store.
//!
//! ```text
//! DIR/packs/...    small blobs in packs as received; named by the digest of the compressed bytes
//! DIR/ab/cdef...   a single blob, usually a large one; named by its digest
//! DIR/incoming/N   what is incomplete or not verified yet
//! DIR/lock         held while a store is open
//! ```
//!
//! The mtime of a blob or pack is the time of its last use.
//!
//! Small blobs normally stay in their pack: creating a file costs as much as all other work for a
//! blob, and the workspace has to create one anyway. A pack is kept or evicted as a whole.
//!
//! A file is only renamed into place after all of its blobs have been verified against their
//! digests. Nothing is synced to disk, so a power failure may leave such a file empty or torn.
//! Packs and large blobs are therefore verified again when they are read. A wrong length also
//! counts as damage. This also detects corruption by a failing disk or a careless user. Corrupt
//! files are removed, and their blobs are requested again.

mod files;
mod index;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_messages::inputs::{
    BlobPack, DecodedPack, Digest, Hasher, PackBuilder, PackError, PackPart,
};
use flotilla_os::{FileError, FileLock, is_damage, unix_nanos};
use rayon::prelude::*;

pub use self::files::PackContents;
use self::files::{
    PACKS, TemporaryFile, UnitOnDisk, is_intact, list_blobs, pack_file, pack_names, packs, path,
    read_body, set_last_used,
};
pub use self::index::PinId;
use self::index::{BlobIndex, BlobLocation, EvictionUnit, OutOfSpace, day, plan_compaction};
use crate::VerificationReport;
use crate::disk::{create_directory, lock_directory, remove_file};

/// An error storing or reading a blob. Even after an error, the store never holds a blob that
/// does not match its digest.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    /// A file system operation failed.
    #[error(transparent)]
    Disk(#[from] FileError),
    /// The store's size limit is too low for everything that is currently in use.
    #[error(
        "cannot keep a file of {size} bytes: the store is limited to {limit} bytes (work.store-limit), of which {pinned} are in use"
    )]
    NoRoom {
        /// The size of the file in bytes.
        size: u64,
        /// The store's limit in bytes.
        limit: u64,
        /// The number of bytes that cannot be evicted.
        pinned: u64,
    },
    /// Another process has the store open.
    #[error("cannot use {}: in use by another process", .0.display())]
    Locked(PathBuf),
    /// The bytes do not match the digest.
    #[error("blob {claimed} arrived with the content of blob {actual}")]
    DigestMismatch {
        /// The digest claimed by the sender.
        claimed: Digest,
        /// The digest of the bytes.
        actual: Digest,
    },
    /// A piece does not continue where the previous one ended.
    #[error("received blob {digest} from offset {offset}, expected {expected}")]
    Order {
        /// The blob's digest.
        digest: Digest,
        /// The offset of the piece in bytes.
        offset: u64,
        /// The offset that was expected, in bytes.
        expected: u64,
    },
    /// A piece specifies a different total size from the first piece.
    #[error("blob {digest} was announced with {expected} bytes, then with {total}")]
    Total {
        /// The blob's digest.
        digest: Digest,
        /// The size specified by this piece, in bytes.
        total: u64,
        /// The size specified by the first piece, in bytes.
        expected: u64,
    },
    /// The sender has more incomplete blobs than sequential sending could explain.
    #[error("more than {0} unfinished blobs")]
    TooManyPartial(usize),
}

const INCOMING: &str = "incoming";
/// Maximum number of incomplete blobs per owner. Packs arrive sequentially, so one would be enough.
const MAX_PARTIAL: usize = 4;
/// How many recently used packs are cached in memory. A tree's directories are clustered in a few
/// packs.
const MAX_CACHED_PACKS: usize = 8;
/// Maximum number of groups of packs (up to 1 MiB each) rewritten per call. Jobs are blocked in the
/// meantime.
const MAX_REWRITTEN: usize = 16;
/// How long to wait after a compaction that left nothing to do. Planning a compaction visits every
/// blob.
const COMPACTION_PAUSE: Duration = Duration::from_mins(10);

/// Identifies the connection that is sending a blob. The caller assigns the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UploaderId(pub u64);

/// An on-disk, content-addressed blob store.
///
/// All calls are synchronous, and only one thread uses the store at a time.
/// [`missing`](Self::missing), [`pin`](Self::pin), [`unpin`](Self::unpin), [`locate`](Self::locate)
/// and [`usage`](Self::usage) only access memory; all other methods block on disk I/O.
/// [`put`](Self::put) takes about a millisecond for a 1 MiB pack, using all cores.
/// [`read`](Self::read) and [`body`](Self::body) take time proportional to the blob or pack.
/// [`open`](Self::open) takes a few microseconds per file in the store, and [`flush`](Self::flush)
/// per file that was used.
#[derive(Debug)]
pub struct BlobStore {
    dir: PathBuf,
    index: BlobIndex,
    partial: BTreeMap<(UploaderId, Digest), PartialBlob>,
    /// Unpacked packs, the most recently used one last.
    cached_packs: VecDeque<(PackName, Arc<PackContents>)>,
    next_incoming: u64,
    /// When a compaction last left nothing to do.
    fully_compacted_at: Option<Instant>,
    _lock: FileLock,
}

/// A partially received blob.
#[derive(Debug)]
struct PartialBlob {
    incoming: TemporaryFile,
    total: u64,
    offset: u64,
    hasher: Hasher,
}

impl PartialBlob {
    /// Writes the next piece. With the last one, verifies the whole blob.
    fn append(&mut self, part: PackPart<'_>) -> Result<(), BlobError> {
        let PackPart {
            digest,
            total,
            offset,
            bytes,
        } = part;
        if total != self.total {
            return Err(BlobError::Total {
                digest,
                total,
                expected: self.total,
            });
        }
        if offset != self.offset {
            return Err(BlobError::Order {
                digest,
                offset,
                expected: self.offset,
            });
        }
        self.incoming.write(bytes)?;
        self.hasher.update(bytes);
        self.offset += bytes.len() as u64;
        if part.is_last() && self.hasher.digest() != digest {
            return Err(BlobError::DigestMismatch {
                claimed: digest,
                actual: self.hasher.digest(),
            });
        }
        Ok(())
    }
}

/// The name of a pack: the digest of its compressed bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackName(Digest);

/// The location of a blob. It does not change while the blob is pinned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocatedBlob {
    /// In a separate file.
    File {
        /// The file, which must only be read, never written or linked to. The reader must verify
        /// it, and call [`BlobStore::discard_damaged`] if it does not match its digest.
        path: PathBuf,
        /// The blob's size in bytes.
        size: u64,
    },
    /// In a pack with other blobs; [`body`](BlobStore::body) returns its bytes.
    Packed {
        /// The pack that holds it.
        pack: PackName,
        /// The blob's size in bytes.
        size: u64,
    },
}

impl LocatedBlob {
    /// Returns the blob's size in bytes.
    pub fn size(&self) -> u64 {
        let (Self::File { size, .. } | Self::Packed { size, .. }) = self;
        *size
    }
}

/// The size of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreUsage {
    /// The number of blobs.
    pub blobs: usize,
    /// Disk usage in bytes, rounded up to whole blocks. Includes space reserved for incoming blobs.
    pub used: u64,
    /// The maximum number of bytes on disk.
    pub limit: u64,
}

impl BlobStore {
    /// Opens the store in this directory, creating it if necessary. `limit` is the maximum disk
    /// usage in bytes, counted in whole blocks. Incomplete files from a previous process are
    /// removed, and blobs are evicted to fit the limit.
    ///
    /// # Errors
    /// [`BlobError::Locked`] if another process has the store open, or an I/O error.
    pub fn open(dir: impl Into<PathBuf>, limit: u64) -> Result<Self, BlobError> {
        let dir = dir.into();
        let Some(lock) = lock_directory(&dir)? else {
            return Err(BlobError::Locked(dir));
        };
        let incoming = dir.join(INCOMING);
        if let Err(error) = fs::remove_dir_all(&incoming)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(FileError::at("remove", &incoming)(error).into());
        }
        create_directory(&incoming)?;
        let mut index = BlobIndex::new(limit);
        let found: Vec<_> = (0..=u8::MAX)
            .into_par_iter()
            .map(|first| list_blobs(&dir, first))
            .collect::<Result<_, _>>()?;
        create_directory(&dir.join(PACKS))?;
        let packs = packs(&dir.join(PACKS))?;
        for UnitOnDisk {
            unit,
            size,
            last_used,
            list,
        } in found.into_iter().flatten().chain(packs)
        {
            let is_useful = list.is_some_and(|list| index.insert(unit, size, list, last_used));
            if !is_useful {
                let path = path(&dir, unit);
                log::warn!("removing {}, which is damaged or unusable", path.display());
                remove_file(&path)?;
            }
        }
        let mut store = Self {
            dir,
            index,
            partial: BTreeMap::new(),
            cached_packs: VecDeque::new(),
            next_incoming: 0,
            fully_compacted_at: None,
            _lock: lock,
        };
        let evicted = store.index.trim_to_limit();
        store.delete_files(&evicted)?;
        Ok(store)
    }

    /// Whether the store's directories have been removed since it was opened. It is then unusable.
    pub fn is_deleted(&self) -> bool {
        !self.dir.join(INCOMING).exists() || !self.dir.join(PACKS).exists()
    }

    /// Returns the digests that are not in the store, in the given order. The others are marked as
    /// recently used.
    pub fn missing(&mut self, digests: impl IntoIterator<Item = Digest>) -> Vec<Digest> {
        let now = unix_nanos();
        digests
            .into_iter()
            .filter(|digest| !self.index.touch(digest, now))
            .collect()
    }

    /// Stores every part of a pack; `unpacked` is the pack's content. Blobs already in the store
    /// are skipped.
    ///
    /// The caller must first check that each part was requested and has the size listed in its
    /// tree, because the store evicts blobs to make room for whatever total size a part claims.
    ///
    /// # Errors
    /// The first [`BlobError`] of any part. The parts before it stay in the store.
    pub fn put(
        &mut self,
        uploader: UploaderId,
        pack: &BlobPack,
        decoded: &DecodedPack,
    ) -> Result<(), BlobError> {
        let mut whole = Vec::new();
        let mut pieces = Vec::new();
        for part in decoded.parts() {
            if self.index.location(&part.digest).is_some() {
                // Another owner delivered the blob first, so discard this owner's partial copy.
                self.abandon_blob(uploader, part.digest);
            } else if part.is_whole() {
                whole.push(part);
            } else {
                pieces.push(part);
            }
        }
        // Whole blobs need no verification, since unpacking computed their digests. A pack is only
        // stored as is if all of it is needed; otherwise its pieces and duplicate blobs would take
        // up space twice.
        if whole.len() == decoded.parts().len() {
            return self.keep_pack(pack, decoded);
        }
        for part in whole {
            self.keep_blob(part.digest, part.bytes)?;
        }
        for part in pieces {
            self.put_piece(uploader, part)?;
        }
        Ok(())
    }

    /// Stores a blob whose content the caller has verified, unless it is in the store.
    ///
    /// # Errors
    /// Fails if there is not enough space, or on an I/O error.
    pub fn put_verified(&mut self, digest: Digest, bytes: &[u8]) -> Result<(), BlobError> {
        if self.index.location(&digest).is_some() {
            return Ok(());
        }
        self.keep_blob(digest, bytes)
    }

    /// Writes a pack. All its parts must be complete, new and verified.
    fn keep_pack(&mut self, pack: &BlobPack, decoded: &DecodedPack) -> Result<(), BlobError> {
        let (name, bytes) = pack_file(pack, decoded);
        let blobs = decoded.parts().map(|part| (part.digest, part.total));
        self.keep(EvictionUnit::Pack(name), &bytes, blobs)
    }

    /// Writes a blob, which must be complete, new and verified.
    fn keep_blob(&mut self, digest: Digest, bytes: &[u8]) -> Result<(), BlobError> {
        self.keep(
            EvictionUnit::Blob(digest),
            bytes,
            [(digest, bytes.len() as u64)],
        )
    }

    /// Writes the file of a unit, and adds the blobs in it to the index.
    fn keep(
        &mut self,
        unit: EvictionUnit,
        bytes: &[u8],
        blobs: impl IntoIterator<Item = (Digest, u64)>,
    ) -> Result<(), BlobError> {
        let size = bytes.len() as u64;
        self.reserve(size)?;
        let written = TemporaryFile::create(self.incoming_path()).and_then(|mut incoming| {
            incoming.write(bytes)?;
            incoming.keep(&path(&self.dir, unit))
        });
        self.index.release(size);
        written?;
        self.index.insert(unit, size, blobs, unix_nanos());
        Ok(())
    }

    /// Discards the incomplete blobs of this owner, for example when its connection ends.
    pub fn abandon(&mut self, uploader: UploaderId) {
        self.partial.retain(|(sender, _), partial| {
            if *sender == uploader {
                self.index.release(partial.total);
            }
            *sender != uploader
        });
    }

    /// Returns the content of a blob, verified; `None` if the blob is not in the store or turns out
    /// to be damaged.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn read(&mut self, digest: &Digest) -> Result<Option<Vec<u8>>, BlobError> {
        let (path, size) = match self.locate(digest) {
            None => return Ok(None),
            Some(LocatedBlob::Packed { pack, .. }) => {
                let body = self.body(pack)?;
                return Ok(body.and_then(|body| body.get(digest).map(<[u8]>::to_vec)));
            }
            Some(LocatedBlob::File { path, size }) => (path, size),
        };
        let mut bytes = Vec::new();
        let read = File::open(&path)
            .and_then(|file| file.take(size.saturating_add(1)).read_to_end(&mut bytes));
        match read {
            Ok(_) if Digest::from_content(&bytes) == *digest => Ok(Some(bytes)),
            Err(error) if !is_damage(&error) => Err(FileError::at("read", &path)(error).into()),
            _ => {
                self.discard_damaged(digest);
                Ok(None)
            }
        }
    }

    /// Returns the verified blobs of a pack. Returns `None` if the pack is missing or damaged, in
    /// which case all of its blobs become [missing](Self::missing).
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn body(&mut self, pack: PackName) -> Result<Option<Arc<PackContents>>, BlobError> {
        if let Some(at) = self.cached_packs.iter().position(|(name, _)| *name == pack)
            && let Some((_, body)) = self.cached_packs.remove(at)
        {
            self.cached_packs.push_back((pack, Arc::clone(&body)));
            return Ok(Some(body));
        }
        let path = path(&self.dir, EvictionUnit::Pack(pack.0));
        let loaded = match File::open(&path).and_then(|mut file| read_body(&mut file, &pack.0)) {
            Err(error) if !is_damage(&error) => {
                return Err(FileError::at("read", &path)(error).into());
            }
            loaded => loaded.ok().flatten(),
        };
        let Some(body) = loaded.map(Arc::new) else {
            self.discard(EvictionUnit::Pack(pack.0));
            return Ok(None);
        };
        if self.cached_packs.len() >= MAX_CACHED_PACKS {
            self.cached_packs.pop_front();
        }
        self.cached_packs.push_back((pack, Arc::clone(&body)));
        Ok(Some(body))
    }

    /// Discards what this owner has sent of one incomplete blob.
    fn abandon_blob(&mut self, uploader: UploaderId, digest: Digest) {
        if let Some(partial) = self.partial.remove(&(uploader, digest)) {
            self.index.release(partial.total);
        }
    }

    /// Returns the location of a blob if it is in the store, and marks it as recently used. Does no
    /// I/O.
    pub fn locate(&mut self, digest: &Digest) -> Option<LocatedBlob> {
        let BlobLocation { unit, size, .. } = self.index.location(digest)?;
        self.index.touch(digest, unix_nanos());
        Some(match unit {
            EvictionUnit::Pack(name) => LocatedBlob::Packed {
                pack: PackName(name),
                size,
            },
            EvictionUnit::Blob(_) => LocatedBlob::File {
                path: path(&self.dir, unit),
                size,
            },
        })
    }

    /// Reads a blob's file, and returns whether it is intact. If not, the blob becomes
    /// [missing](Self::missing).
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn verify_or_discard(&mut self, digest: &Digest) -> Result<bool, BlobError> {
        let Some(BlobLocation { unit, size, .. }) = self.index.location(digest) else {
            return Ok(false);
        };
        let path = path(&self.dir, unit);
        // The index records each file's size at startup. A file that was truncated then and has
        // been restored since has the right digest but a wrong recorded size, so discard it.
        let has_size = || {
            unit != EvictionUnit::Blob(*digest)
                || path.metadata().is_ok_and(|meta| meta.len() == size)
        };
        match is_intact(&self.dir, unit) {
            Ok(true) if has_size() => return Ok(true),
            Err(error) if !is_damage(&error) => {
                return Err(FileError::at("read", &path)(error).into());
            }
            _ => self.discard(unit),
        }
        Ok(false)
    }

    /// Records that a [located](Self::locate) blob is gone or does not match its digest. It becomes
    /// [missing](Self::missing), along with everything else in the same file.
    pub fn discard_damaged(&mut self, digest: &Digest) {
        if let Some(BlobLocation { unit, .. }) = self.index.location(digest) {
            self.discard(unit);
        }
    }

    /// Removes a unit that is damaged or gone.
    fn discard(&mut self, unit: EvictionUnit) {
        let path = path(&self.dir, unit);
        log::warn!(
            "{} is damaged or missing; its blobs will be requested again",
            path.display()
        );
        self.index.remove(unit);
        if let Err(error) = self.delete_files(&[unit]) {
            log::warn!("{error}");
        }
    }

    /// Keeps these blobs from being evicted until [`unpin`](Self::unpin), including those that are
    /// not in the store yet.
    pub fn pin(&mut self, digests: impl IntoIterator<Item = Digest>) -> PinId {
        self.index.pin(digests)
    }

    /// Removes a pin.
    pub fn unpin(&mut self, pin: PinId) {
        self.index.unpin(pin);
    }

    /// Returns the directory of the store.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the size of the store.
    pub fn usage(&self) -> StoreUsage {
        StoreUsage {
            blobs: self.index.len(),
            used: self.index.used(),
            limit: self.index.limit(),
        }
    }

    /// Persists the last-use times for the next startup. Once a minute is enough, and dropping the
    /// store also flushes.
    pub fn flush(&mut self) {
        for (unit, last_used) in self.index.take_touched() {
            set_last_used(&self.dir, unit, last_used);
        }
    }

    /// Appends a piece to its blob, and renames the blob into place after the last piece. On error,
    /// the whole blob is discarded.
    fn put_piece(&mut self, uploader: UploaderId, part: PackPart<'_>) -> Result<(), BlobError> {
        let key = (uploader, part.digest);
        let mut blob = match self.partial.remove(&key) {
            Some(blob) => blob,
            None => self.begin_blob(uploader, part)?,
        };
        let appended = blob.append(part);
        if appended.is_ok() && !part.is_last() {
            self.partial.insert(key, blob);
            return Ok(());
        }
        // The blob is either complete or has failed, so release its reservation. If it has failed,
        // dropping it removes its file.
        self.index.release(blob.total);
        appended?;
        let unit = EvictionUnit::Blob(part.digest);
        blob.incoming.keep(&path(&self.dir, unit))?;
        self.index
            .insert(unit, part.total, [(part.digest, part.total)], unix_nanos());
        Ok(())
    }

    /// Reserves space and creates a file for a blob, given its first piece.
    fn begin_blob(
        &mut self,
        uploader: UploaderId,
        part: PackPart<'_>,
    ) -> Result<PartialBlob, BlobError> {
        let PackPart {
            digest,
            total,
            offset,
            ..
        } = part;
        if offset != 0 {
            return Err(BlobError::Order {
                digest,
                offset,
                expected: 0,
            });
        }
        if self
            .partial
            .keys()
            .filter(|(sender, _)| *sender == uploader)
            .count()
            >= MAX_PARTIAL
        {
            return Err(BlobError::TooManyPartial(MAX_PARTIAL));
        }
        self.reserve(total)?;
        let incoming = TemporaryFile::create(self.incoming_path())
            .inspect_err(|_| self.index.release(total))?;
        Ok(PartialBlob {
            incoming,
            total,
            offset,
            hasher: Hasher::new(),
        })
    }

    /// Reserves space for a file, evicting others if necessary.
    fn reserve(&mut self, size: u64) -> Result<(), BlobError> {
        let limit = self.index.limit();
        let evicted = self
            .index
            .reserve(size)
            .map_err(|OutOfSpace(pinned)| BlobError::NoRoom {
                size,
                limit,
                pinned,
            })?;
        let result = self.delete_files(&evicted);
        if result.is_err() {
            self.index.release(size);
        }
        result
    }

    /// Deletes the files of units that have been removed from the index.
    fn delete_files(&mut self, units: &[EvictionUnit]) -> Result<(), BlobError> {
        for unit in units {
            self.cached_packs
                .retain(|(name, _)| EvictionUnit::Pack(name.0) != *unit);
            remove_file(&path(&self.dir, *unit))?;
        }
        Ok(())
    }

    fn incoming_path(&mut self) -> PathBuf {
        let number = self.next_incoming;
        self.next_incoming += 1;
        self.dir.join(INCOMING).join(number.to_string())
    }
}

impl Drop for BlobStore {
    fn drop(&mut self) {
        self.flush();
    }
}

// Eviction (by age and on demand) and compaction. Pinned blobs are never moved.
impl BlobStore {
    /// Evicts the files that have not been used for this long.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn expire(&mut self, age: Duration) -> Result<(), BlobError> {
        let cutoff = unix_nanos().saturating_sub(i64::try_from(age.as_nanos()).unwrap_or(i64::MAX));
        self.evict_while(|last_used, _| last_used < cutoff)
    }

    /// Evicts the least recently used files until this many bytes are freed or nothing is left to
    /// evict.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn free(&mut self, bytes: u64) -> Result<(), BlobError> {
        let most = self.index.used().saturating_sub(bytes);
        self.evict_while(|_, used| used > most)
    }

    /// Evicts the oldest file while `should_evict` returns true for its last-use time and the
    /// store's size.
    fn evict_while(&mut self, should_evict: impl Fn(i64, u64) -> bool) -> Result<(), BlobError> {
        loop {
            let next = self
                .index
                .unpinned()
                .next()
                .filter(|(last_used, _)| should_evict(*last_used, self.index.used()));
            let Some((_, unit)) = next else { return Ok(()) };
            self.index.remove(unit);
            self.delete_files(&[unit])?;
        }
    }

    /// Separates recently used blobs from unused ones, and merges small packs. Each call does a
    /// bounded amount of work. Once nothing is left to do, calls are no-ops for ten minutes.
    ///
    /// # Errors
    /// Fails on an I/O error. At worst, some blobs are [missing](Self::missing) afterwards.
    pub fn compact(&mut self) -> Result<(), BlobError> {
        if self
            .fully_compacted_at
            .is_some_and(|last| last.elapsed() < COMPACTION_PAUSE)
        {
            return Ok(());
        }
        let groups: Vec<_> = plan_compaction(&self.index).take(MAX_REWRITTEN).collect();
        self.fully_compacted_at = (groups.len() < MAX_REWRITTEN).then(Instant::now);
        groups.iter().try_for_each(|group| self.rewrite(group))?;
        // Splitting a pack may increase the number of blocks used, so enforce the limit again.
        let evicted = self.index.trim_to_limit();
        self.delete_files(&evicted)
    }

    /// Replaces these packs with one pack for each day on which their blobs were last used.
    fn rewrite(&mut self, names: &[Digest]) -> Result<(), BlobError> {
        let mut bodies = Vec::new();
        for name in names {
            bodies.extend(
                self.body(PackName(*name))?
                    .map(|body| (EvictionUnit::Pack(*name), body)),
            );
        }
        let mut days: BTreeMap<i64, DayOfBlobs<'_>> = BTreeMap::new();
        for (unit, body) in &bodies {
            for (digest, blob) in self.index.blobs(*unit) {
                let group = days.entry(day(blob.last_used)).or_default();
                group.last_used = blob.last_used.max(group.last_used);
                group.parts.extend(body.get(&digest).map(|bytes| PackPart {
                    digest,
                    total: blob.size,
                    offset: 0,
                    bytes,
                }));
            }
        }
        // Write everything before removing anything, so that no blob is lost if the disk is full.
        let mut written = Vec::new();
        for blobs in days.into_values() {
            let (name, bytes) = repack(&blobs.parts)
                .map_err(io::Error::other)
                .map_err(FileError::at("compact", &self.dir))?;
            let mut incoming = TemporaryFile::create(self.incoming_path())?;
            incoming.write(&bytes)?;
            written.push(NewPack {
                incoming,
                unit: EvictionUnit::Pack(name),
                size: bytes.len() as u64,
                blobs,
            });
        }
        for (unit, _) in &bodies {
            self.index.remove(*unit);
            self.delete_files(&[*unit])?;
        }
        for pack in written {
            let DayOfBlobs { last_used, parts } = pack.blobs;
            pack.incoming.keep(&path(&self.dir, pack.unit))?;
            set_last_used(&self.dir, pack.unit, last_used);
            let blobs = parts.iter().map(|part| (part.digest, part.total));
            self.index.insert(pack.unit, pack.size, blobs, last_used);
        }
        Ok(())
    }
}

/// Blobs that were last used on the same day.
#[derive(Default)]
struct DayOfBlobs<'a> {
    /// The latest of their uses.
    last_used: i64,
    parts: Vec<PackPart<'a>>,
}

/// A pack that compaction has written, but not yet renamed into place.
struct NewPack<'a> {
    incoming: TemporaryFile,
    unit: EvictionUnit,
    size: u64,
    blobs: DayOfBlobs<'a>,
}

/// Returns the name and the content of a pack file with these blobs.
fn repack(parts: &[PackPart<'_>]) -> Result<(Digest, Vec<u8>), PackError> {
    let mut packer = PackBuilder::new()?;
    parts.iter().try_for_each(|part| packer.add(*part))?;
    let pack = packer.finish()?;
    Ok(pack_file(&pack, &pack.unpack()?))
}

/// Reads all files of the store in this directory, on all cores, and removes the damaged ones.
///
/// This is safe while another process has the store open: files are immutable once renamed into
/// place, and blobs whose file is gone are requested again.
///
/// # Errors
/// Fails on an I/O error. A missing store is treated as empty.
pub fn verify_and_clean_store(dir: &Path) -> Result<VerificationReport, BlobError> {
    let mut units = Vec::new();
    for first in 0..=u8::MAX {
        units.extend(list_blobs(dir, first)?.into_iter().map(|blob| blob.unit));
    }
    if dir.join(PACKS).exists() {
        units.extend(
            pack_names(&dir.join(PACKS))?
                .into_iter()
                .map(|(_, name)| EvictionUnit::Pack(name)),
        );
    }
    units.sort_unstable();
    let remove_if_damaged = |unit: &EvictionUnit| {
        let path = path(dir, *unit);
        match is_intact(dir, *unit) {
            Ok(true) => Ok(None),
            // The process that owns the store has just evicted the file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if !is_damage(&error) => Err(FileError::at("read", &path)(error)),
            _ => remove_file(&path).map(|()| Some(path)),
        }
    };
    let damaged: Vec<_> = units
        .par_iter()
        .map(remove_if_damaged)
        .collect::<Result<_, _>>()?;
    Ok(VerificationReport {
        files: units.len(),
        damaged: damaged.into_iter().flatten().collect(),
    })
}
