//! The inputs that a peer keeps: a store of blobs by content, limited in size.
//!
//! ```text
//! DIR/packs/...    small blobs in packs as received; named by the digest of the compressed bytes
//! DIR/ab/cdef...   a large blob, named by its digest
//! DIR/incoming/N   what is incomplete or not verified yet
//! DIR/lock         held while a store is open
//! ```
//!
//! The mtime of a blob or pack is the time of its last use.
//!
//! Small blobs are not unpacked into files: creating a file costs as much as all other work for a blob, and the
//! workspace has to create one anyway. A pack is kept or evicted as a whole.
//!
//! A file gets its name only after all blobs in it have been verified against their digests. Nothing is synced to disk,
//! so a power failure may leave a named file empty or torn. Therefore packs and large blobs are verified whenever they
//! are read, even if only their length is wrong. This also finds damage by a failing disk or a careless user.
//! Damaged files are removed, and their blobs are requested again.

mod files;
mod ledger;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use flotilla_messages::inputs::{Digest, Hasher, Pack, PackError, PackPart, Packer, Unpacked};
use flotilla_os::is_damage;
use flotilla_os::unix_nanos;
use rayon::prelude::*;

pub use self::files::Body;
use self::files::{
    Incoming, Indexed, PACKS, index, is_intact, pack_file, pack_names, packs, path, read_body,
    set_used,
};
pub use self::ledger::PinId;
use self::ledger::{BlobLedger, BlobPlace, Pinned, Unit, day, plan_compaction};
use crate::Findings;
use crate::disk::{DirectoryLock, DiskError, create_directory, remove_file};

/// Why a blob cannot be stored or read. The store stays as it was, and never holds a blob that does not match its
/// digest.
#[derive(Debug, thiserror::Error)]
pub enum BlobError {
    /// The system refuses an operation.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The store's limit is too low for everything that is in use at once.
    #[error(
        "cannot keep a blob of {size} bytes: the store is limited to {limit} bytes, of which {pinned} are in use"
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
    NotItsDigest {
        /// The digest that the sender states.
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
    /// A piece states another size of the whole blob than the first piece did.
    #[error("blob {digest} was announced with {expected} bytes, then with {total}")]
    Total {
        /// The blob's digest.
        digest: Digest,
        /// The size that this piece states, in bytes.
        total: u64,
        /// The size that the first piece stated, in bytes.
        expected: u64,
    },
    /// More blobs are incomplete than a sender can have that sends them one after the other.
    #[error("more than {0} unfinished blobs")]
    TooManyBegun(usize),
}

const INCOMING: &str = "incoming";
/// The maximum number of incomplete blobs of one owner. Packs arrive one after the other, so one would be enough.
const MAX_BEGUN: usize = 4;
/// The number of packs to keep unpacked in memory, the most recently used ones: directories are close together in a few
/// packs.
const KEPT_OPEN: usize = 8;
/// The maximum number of groups of packs, of up to 1 MiB each, that one call rewrites: jobs wait meanwhile.
const MAX_REWRITTEN: usize = 16;
/// The pause after a compaction that has left nothing to do. Planning one visits every blob.
const COMPACTION_PAUSE: Duration = Duration::from_secs(600);

/// A sender: one connection, with a number that the owner of the store assigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Owner(pub u64);

/// A store of blobs by content, on disk.
///
/// All calls are synchronous, and one thread at a time uses the store. [`missing`](Self::missing), [`pin`](Self::pin),
/// [`unpin`](Self::unpin), [`locate`](Self::locate) and [`usage`](Self::usage) access only memory. All others block on
/// the disk. [`put`](Self::put) takes about a millisecond for a pack of 1 MiB, on all cores. The time of
/// [`read`](Self::read) and [`body`](Self::body) grows with the blob or pack. [`open`](Self::open) takes some
/// microseconds for every file in the store, and [`flush`](Self::flush) for every file that was used.
#[derive(Debug)]
pub struct BlobStore {
    dir: PathBuf,
    ledger: BlobLedger,
    begun: BTreeMap<(Owner, Digest), PartialBlob>,
    /// Unpacked packs, the most recently used one last.
    open_packs: VecDeque<(PackName, Arc<Body>)>,
    next_incoming: u64,
    /// When a compaction last left nothing to do.
    compacted: Option<Instant>,
    _lock: DirectoryLock,
}

/// A blob that has arrived in part.
#[derive(Debug)]
struct PartialBlob {
    incoming: Incoming,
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
            return Err(BlobError::NotItsDigest {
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
pub enum Located {
    /// In a file of its own.
    File {
        /// The file. It must only be read, never written or linked to. The reader verifies it, and calls
        /// [`damaged`](BlobStore::damaged) if it does not match its digest.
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

impl Located {
    /// Returns the blob's size in bytes.
    pub fn size(&self) -> u64 {
        let (Self::File { size, .. } | Self::Packed { size, .. }) = self;
        *size
    }
}

/// A piece of a blob.
#[derive(Debug)]
pub struct Piece {
    /// The bytes of the piece.
    pub bytes: Vec<u8>,
    /// The size of the whole blob in bytes.
    pub total: u64,
}

/// The size of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// The number of blobs.
    pub blobs: usize,
    /// Bytes on disk in whole blocks, including those promised to blobs that are arriving.
    pub used: u64,
    /// The maximum number of bytes on disk.
    pub limit: u64,
}

impl BlobStore {
    /// Opens the store in this directory, which is created if it does not exist. `limit` is the maximum number of bytes
    /// on disk, counted in whole blocks. Files that an earlier process left incomplete are removed, and what exceeds
    /// the limit is evicted.
    ///
    /// # Errors
    /// [`BlobError::Locked`] if another process has the store open, or an error of the system.
    pub fn open(dir: impl Into<PathBuf>, limit: u64) -> Result<Self, BlobError> {
        let dir = dir.into();
        let Some(lock) = DirectoryLock::acquire(&dir)? else {
            return Err(BlobError::Locked(dir));
        };
        let incoming = dir.join(INCOMING);
        if let Err(error) = fs::remove_dir_all(&incoming)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(DiskError::at("remove", &incoming)(error).into());
        }
        create_directory(&incoming)?;
        let mut ledger = BlobLedger::new(limit);
        let found: Vec<_> = (0..=u8::MAX)
            .into_par_iter()
            .map(|first| index(&dir, first))
            .collect::<Result<_, _>>()?;
        for (digest, size, used) in found.into_iter().flatten() {
            ledger.insert(Unit::Blob(digest), size, [(digest, size)], used);
        }
        create_directory(&dir.join(PACKS))?;
        for Indexed {
            path,
            name,
            size,
            used,
            list,
        } in packs(&dir.join(PACKS))?
        {
            let unit = Unit::Pack(name);
            let of_use = list.is_some_and(|list| ledger.insert(unit, size, list, used));
            if !of_use {
                log::warn!("removing {}, which is damaged or unusable", path.display());
                remove_file(&path)?;
            }
        }
        let mut store = Self {
            dir,
            ledger,
            begun: BTreeMap::new(),
            open_packs: VecDeque::new(),
            next_incoming: 0,
            compacted: None,
            _lock: lock,
        };
        let evicted = store.ledger.shed();
        store.evict(&evicted)?;
        Ok(store)
    }

    /// Returns those of the digests that are not in the store, in the given order. The others count as used now.
    pub fn missing(&mut self, digests: impl IntoIterator<Item = Digest>) -> Vec<Digest> {
        let now = unix_nanos();
        digests
            .into_iter()
            .filter(|digest| !self.ledger.touch(digest, now))
            .collect()
    }

    /// Stores every part of a pack; `unpacked` is the pack's content. Blobs already in the store are skipped.
    ///
    /// The caller must check first that each part was requested, and has the size that its tree states: the store makes
    /// room for the total size that a part states.
    ///
    /// # Errors
    /// The first [`BlobError`] of any part. The parts before it stay in the store.
    pub fn put(&mut self, owner: Owner, pack: &Pack, unpacked: &Unpacked) -> Result<(), BlobError> {
        let mut whole = Vec::new();
        let mut pieces = Vec::new();
        for part in unpacked.parts() {
            if self.ledger.home(&part.digest).is_some() {
                // Another owner was faster, so what this one has begun of the blob is of no use.
                self.abandon_blob(owner, part.digest);
            } else if part.is_whole() {
                whole.push(part);
            } else {
                pieces.push(part);
            }
        }
        // Whole blobs need no check, since unpacking has computed their digests. A pack is kept as it came only if all of it is
        // of use. Otherwise its pieces and the blobs that are here already would take room twice.
        if whole.len() == unpacked.parts().len() {
            return self.keep_pack(pack, unpacked);
        }
        for part in whole {
            self.keep_blob(part)?;
        }
        for part in pieces {
            self.put_piece(owner, part)?;
        }
        Ok(())
    }

    /// Stores a blob whose content the caller has verified, unless it is in the store.
    ///
    /// # Errors
    /// There is no room, or the system refuses.
    pub fn put_verified(&mut self, digest: Digest, bytes: &[u8]) -> Result<(), BlobError> {
        if self.ledger.home(&digest).is_some() {
            return Ok(());
        }
        self.keep_blob(PackPart {
            digest,
            total: bytes.len() as u64,
            offset: 0,
            bytes,
        })
    }

    /// Writes a pack. All its parts must be complete, new and verified.
    fn keep_pack(&mut self, pack: &Pack, unpacked: &Unpacked) -> Result<(), BlobError> {
        let (name, bytes) = pack_file(pack, unpacked);
        let unit = Unit::Pack(name);
        self.keep(unit, &bytes)?;
        let blobs = unpacked.parts().map(|part| (part.digest, part.total));
        self.ledger
            .insert(unit, bytes.len() as u64, blobs, unix_nanos());
        Ok(())
    }

    /// Writes a blob, which must be complete, new and verified.
    fn keep_blob(&mut self, part: PackPart<'_>) -> Result<(), BlobError> {
        let unit = Unit::Blob(part.digest);
        self.keep(unit, part.bytes)?;
        self.ledger
            .insert(unit, part.total, [(part.digest, part.total)], unix_nanos());
        Ok(())
    }

    /// Writes the file of a unit.
    fn keep(&mut self, unit: Unit, bytes: &[u8]) -> Result<(), BlobError> {
        let size = bytes.len() as u64;
        self.promise(size)?;
        let written = Incoming::create(self.incoming_path()).and_then(|mut incoming| {
            incoming.write(bytes)?;
            incoming.keep(&path(&self.dir, unit))
        });
        self.ledger.release(size);
        Ok(written?)
    }

    /// Discards the incomplete blobs of this owner, for example when its connection ends.
    pub fn abandon(&mut self, owner: Owner) {
        self.begun.retain(|(sender, _), begun| {
            if *sender == owner {
                self.ledger.release(begun.total);
            }
            *sender != owner
        });
    }

    /// Returns the content of a blob, verified; `None` if the blob is not in the store or turns out to be damaged.
    ///
    /// # Errors
    /// An error of the system.
    pub fn read(&mut self, digest: &Digest) -> Result<Option<Vec<u8>>, BlobError> {
        let (path, size) = match self.locate(digest) {
            None => return Ok(None),
            Some(Located::Packed { pack, .. }) => {
                let body = self.body(pack)?;
                return Ok(body.and_then(|body| body.get(digest).map(<[u8]>::to_vec)));
            }
            Some(Located::File { path, size }) => (path, size),
        };
        let mut bytes = Vec::new();
        match File::open(&path)
            .and_then(|file| file.take(size.saturating_add(1)).read_to_end(&mut bytes))
        {
            Ok(_) => {}
            Err(error) if is_damage(&error) => {
                self.damaged(digest);
                return Ok(None);
            }
            Err(error) => return Err(DiskError::at("read", &path)(error).into()),
        }
        if Digest::from_content(&bytes) != *digest {
            self.damaged(digest);
            return Ok(None);
        }
        Ok(Some(bytes))
    }

    /// Returns the blobs of a pack, all verified; `None` if the pack is missing or damaged. All its blobs are
    /// [missing](Self::missing) from then on.
    ///
    /// # Errors
    /// An error of the system.
    pub fn body(&mut self, pack: PackName) -> Result<Option<Arc<Body>>, BlobError> {
        if let Some(at) = self.open_packs.iter().position(|(name, _)| *name == pack)
            && let Some((_, body)) = self.open_packs.remove(at)
        {
            self.open_packs.push_back((pack, Arc::clone(&body)));
            return Ok(Some(body));
        }
        let path = path(&self.dir, Unit::Pack(pack.0));
        let loaded = match File::open(&path).and_then(|mut file| read_body(&mut file, &pack.0)) {
            Err(error) if !is_damage(&error) => {
                return Err(DiskError::at("read", &path)(error).into());
            }
            loaded => loaded.ok().flatten(),
        };
        let Some(body) = loaded.map(Arc::new) else {
            self.discard(Unit::Pack(pack.0));
            return Ok(None);
        };
        if self.open_packs.len() >= KEPT_OPEN {
            self.open_packs.pop_front();
        }
        self.open_packs.push_back((pack, Arc::clone(&body)));
        Ok(Some(body))
    }

    /// Returns a piece of a large blob, of at most `most` bytes, without verifying it: the receiver verifies the whole
    /// blob. Returns `None` if the blob has no file of its own in the store, or ends before `offset`.
    ///
    /// # Errors
    /// An error of the system.
    pub fn piece(
        &mut self,
        digest: &Digest,
        offset: u64,
        most: usize,
    ) -> Result<Option<Piece>, BlobError> {
        let Some(Located::File { path, size: total }) = self.locate(digest) else {
            return Ok(None);
        };
        let Some(left) = total.checked_sub(offset) else {
            return Ok(None);
        };
        let mut bytes = vec![0; most.min(usize::try_from(left).unwrap_or(most))];
        match File::open(&path).and_then(|file| file.read_exact_at(&mut bytes, offset)) {
            Ok(()) => Ok(Some(Piece { bytes, total })),
            Err(error) if is_damage(&error) => {
                self.damaged(digest);
                Ok(None)
            }
            Err(error) => Err(DiskError::at("read", &path)(error).into()),
        }
    }

    /// Discards what this owner has sent of one incomplete blob.
    pub fn abandon_blob(&mut self, owner: Owner, digest: Digest) {
        if let Some(begun) = self.begun.remove(&(owner, digest)) {
            self.ledger.release(begun.total);
        }
    }

    /// Returns the location of a blob, if it is in the store. The blob counts as used now. Accesses no file.
    pub fn locate(&mut self, digest: &Digest) -> Option<Located> {
        let BlobPlace { unit, size, .. } = self.ledger.home(digest)?;
        self.ledger.touch(digest, unix_nanos());
        Some(match unit {
            Unit::Pack(name) => Located::Packed {
                pack: PackName(name),
                size,
            },
            Unit::Blob(_) => Located::File {
                path: path(&self.dir, unit),
                size,
            },
        })
    }

    /// Reads the file of a blob, and returns whether it is intact. If not, the blob is [missing](Self::missing) from
    /// then on.
    ///
    /// # Errors
    /// An error of the system.
    pub fn check(&mut self, digest: &Digest) -> Result<bool, BlobError> {
        let Some(BlobPlace { unit, size, .. }) = self.ledger.home(digest) else {
            return Ok(false);
        };
        let path = path(&self.dir, unit);
        // The size of a large blob is that of its file at the start, which may have been repaired since.
        let has_size =
            || unit != Unit::Blob(*digest) || path.metadata().is_ok_and(|meta| meta.len() == size);
        match is_intact(&self.dir, unit) {
            Ok(true) if has_size() => return Ok(true),
            Err(error) if !is_damage(&error) => {
                return Err(DiskError::at("read", &path)(error).into());
            }
            _ => self.discard(unit),
        }
        Ok(false)
    }

    /// Records that a [located](Self::locate) blob is gone or does not match its digest. It is [missing](Self::missing)
    /// from then on, with everything else in the same file.
    pub fn damaged(&mut self, digest: &Digest) {
        if let Some(BlobPlace { unit, .. }) = self.ledger.home(digest) {
            self.discard(unit);
        }
    }

    /// Removes a unit that is damaged or gone.
    fn discard(&mut self, unit: Unit) {
        let path = path(&self.dir, unit);
        log::warn!(
            "{} is damaged or missing; its blobs will be requested again",
            path.display()
        );
        self.ledger.remove(unit);
        if let Err(error) = self.evict(&[unit]) {
            log::warn!("{error}");
        }
    }

    /// Keeps these blobs from being evicted until [`unpin`](Self::unpin), including those that are not in the store
    /// yet.
    pub fn pin(&mut self, digests: impl IntoIterator<Item = Digest>) -> PinId {
        self.ledger.pin(digests)
    }

    /// Removes a pin.
    pub fn unpin(&mut self, pin: PinId) {
        self.ledger.unpin(pin);
    }

    /// Returns the directory of the store.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the size of the store.
    pub fn usage(&self) -> Usage {
        Usage {
            blobs: self.ledger.len(),
            used: self.ledger.used(),
            limit: self.ledger.limit(),
        }
    }

    /// Saves the times of last use for the next start. Once a minute is enough; dropping the store does it as well.
    pub fn flush(&mut self) {
        for (unit, used) in self.ledger.take_touched() {
            set_used(&self.dir, unit, used);
        }
    }

    /// Appends a piece to its blob, which gets its name with the last piece. After an error, nothing of the blob is kept.
    fn put_piece(&mut self, owner: Owner, part: PackPart<'_>) -> Result<(), BlobError> {
        let key = (owner, part.digest);
        let mut blob = match self.begun.remove(&key) {
            Some(blob) => blob,
            None => self.begin_blob(owner, part)?,
        };
        let appended = blob.append(part);
        if appended.is_ok() && !part.is_last() {
            self.begun.insert(key, blob);
            return Ok(());
        }
        // The blob is complete or has failed, so the room that was promised to it is settled now. If it has failed,
        // dropping it removes its file.
        self.ledger.release(blob.total);
        appended?;
        let unit = Unit::Blob(part.digest);
        blob.incoming.keep(&path(&self.dir, unit))?;
        self.ledger
            .insert(unit, part.total, [(part.digest, part.total)], unix_nanos());
        Ok(())
    }

    /// Makes room and a file for the blob whose first piece this is.
    fn begin_blob(&mut self, owner: Owner, part: PackPart<'_>) -> Result<PartialBlob, BlobError> {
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
            .begun
            .keys()
            .filter(|(sender, _)| *sender == owner)
            .count()
            >= MAX_BEGUN
        {
            return Err(BlobError::TooManyBegun(MAX_BEGUN));
        }
        self.promise(total)?;
        let incoming =
            Incoming::create(self.incoming_path()).inspect_err(|_| self.ledger.release(total))?;
        Ok(PartialBlob {
            incoming,
            total,
            offset,
            hasher: Hasher::new(),
        })
    }

    /// Makes room for a file and promises it.
    fn promise(&mut self, size: u64) -> Result<(), BlobError> {
        let limit = self.ledger.limit();
        let evicted = self
            .ledger
            .promise(size)
            .map_err(|Pinned(pinned)| BlobError::NoRoom {
                size,
                limit,
                pinned,
            })?;
        let result = self.evict(&evicted);
        if result.is_err() {
            self.ledger.release(size);
        }
        result
    }

    /// Removes the files of units that the ledger no longer has.
    fn evict(&mut self, units: &[Unit]) -> Result<(), BlobError> {
        for unit in units {
            self.open_packs
                .retain(|(name, _)| Unit::Pack(name.0) != *unit);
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

// Eviction by age and on demand, and compaction. Pinned blobs stay where they are.
impl BlobStore {
    /// Evicts the files that have not been used for this long.
    ///
    /// # Errors
    /// An error of the system.
    pub fn expire(&mut self, age: Duration) -> Result<(), BlobError> {
        let oldest = unix_nanos().saturating_sub(i64::try_from(age.as_nanos()).unwrap_or(i64::MAX));
        self.evict_while(|used, _| used < oldest)
    }

    /// Evicts the least recently used files until they add up to this many bytes, or none is left.
    ///
    /// # Errors
    /// An error of the system.
    pub fn free(&mut self, bytes: u64) -> Result<(), BlobError> {
        let most = self.ledger.used().saturating_sub(bytes);
        self.evict_while(|_, size| size > most)
    }

    /// Evicts while `goes` holds for the last use of the oldest file and the size of the store.
    fn evict_while(&mut self, goes: impl Fn(i64, u64) -> bool) -> Result<(), BlobError> {
        loop {
            let next = self
                .ledger
                .unpinned()
                .next()
                .filter(|(used, _)| goes(*used, self.ledger.used()));
            let Some((_, unit)) = next else { return Ok(()) };
            self.ledger.remove(unit);
            self.evict(&[unit])?;
        }
    }

    /// Separates blobs that are in use from those that are not, and merges small packs. Each call does a limited amount
    /// of work, and none within ten minutes after all was done.
    ///
    /// # Errors
    /// An error of the system. At worst, some blobs are [missing](Self::missing) afterwards.
    pub fn compact(&mut self) -> Result<(), BlobError> {
        if self
            .compacted
            .is_some_and(|last| last.elapsed() < COMPACTION_PAUSE)
        {
            return Ok(());
        }
        let groups: Vec<_> = plan_compaction(&self.ledger).take(MAX_REWRITTEN).collect();
        self.compacted = (groups.len() < MAX_REWRITTEN).then(Instant::now);
        groups.iter().try_for_each(|group| self.rewrite(group))?;
        // The parts of a pack may take more blocks than the whole.
        let evicted = self.ledger.shed();
        self.evict(&evicted)
    }

    /// Replaces these packs by one for each day on which their blobs were last used.
    fn rewrite(&mut self, names: &[Digest]) -> Result<(), BlobError> {
        let mut bodies = Vec::new();
        for name in names {
            bodies.extend(
                self.body(PackName(*name))?
                    .map(|body| (Unit::Pack(*name), body)),
            );
        }
        let mut days: BTreeMap<i64, (i64, Vec<PackPart<'_>>)> = BTreeMap::new();
        for (unit, body) in &bodies {
            for (digest, blob) in self.ledger.blobs(*unit) {
                let (used, parts) = days.entry(day(blob.used)).or_default();
                *used = blob.used.max(*used);
                parts.extend(body.get(&digest).map(|bytes| PackPart {
                    digest,
                    total: blob.size,
                    offset: 0,
                    bytes,
                }));
            }
        }
        // Everything is written before anything is removed, so that a full disk costs no blob.
        let mut written = Vec::new();
        for (used, parts) in days.into_values() {
            let (name, bytes) = repack(&parts)
                .map_err(io::Error::other)
                .map_err(DiskError::at("compact", &self.dir))?;
            let mut incoming = Incoming::create(self.incoming_path())?;
            incoming.write(&bytes)?;
            written.push((incoming, Unit::Pack(name), bytes.len() as u64, parts, used));
        }
        for (unit, _) in &bodies {
            self.ledger.remove(*unit);
            self.evict(&[*unit])?;
        }
        for (incoming, unit, size, parts, used) in written {
            incoming.keep(&path(&self.dir, unit))?;
            set_used(&self.dir, unit, used);
            self.ledger.insert(
                unit,
                size,
                parts.iter().map(|part| (part.digest, part.total)),
                used,
            );
        }
        Ok(())
    }
}

/// Returns the name and the content of a pack file with these blobs.
fn repack(parts: &[PackPart<'_>]) -> Result<(Digest, Vec<u8>), PackError> {
    let mut packer = Packer::new()?;
    parts.iter().try_for_each(|part| packer.add(*part))?;
    let pack = packer.finish()?;
    Ok(pack_file(&pack, &pack.unpack()?))
}

/// Reads all files of the store in this directory, on all cores, and removes the damaged ones.
///
/// Another process may have the store open: files never change once they have a name, and blobs whose file is gone are
/// requested again.
///
/// # Errors
/// An error of the system. A missing store is an empty one.
pub fn verify_store(dir: &Path) -> Result<Findings, BlobError> {
    let mut units = Vec::new();
    for first in 0..=u8::MAX {
        units.extend(
            index(dir, first)?
                .into_iter()
                .map(|(digest, ..)| Unit::Blob(digest)),
        );
    }
    if dir.join(PACKS).exists() {
        units.extend(
            pack_names(&dir.join(PACKS))?
                .into_iter()
                .map(|(_, name)| Unit::Pack(name)),
        );
    }
    units.sort_unstable();
    let check = |unit: &Unit| {
        let path = path(dir, *unit);
        match is_intact(dir, *unit) {
            Ok(true) => Ok(None),
            // The process that has the store open has just evicted the file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if !is_damage(&error) => Err(DiskError::at("read", &path)(error)),
            _ => remove_file(&path).map(|()| Some(path)),
        }
    };
    let damaged: Vec<_> = units.par_iter().map(check).collect::<Result<_, _>>()?;
    Ok(Findings {
        files: units.len(),
        damaged: damaged.into_iter().flatten().collect(),
    })
}
