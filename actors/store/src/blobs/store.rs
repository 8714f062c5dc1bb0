//! The store: a thin layer of file handling around the ledger.

mod tidy;

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use flotilla_messages::inputs::{Digest, Hasher, Pack, PackPart, Unpacked};
use flotilla_os::files::{create_private_dirs, lock_error};
use flotilla_os::unix_nanos;
use rayon::prelude::*;

use super::error::BlobError;
use super::files::{Incoming, Indexed, PACKS, index, is_intact, packs, path, set_used};
use super::ledger::{BlobLedger, BlobPlace, PinId, Pinned, Unit};
use super::packed::{self, Body};
use crate::damage::is_damage;

const INCOMING: &str = "incoming";
/// The maximum number of incomplete blobs of one owner. Packs arrive one after the other, so one would be enough.
const MAX_BEGUN: usize = 4;
/// The number of packs to keep unpacked in memory, the most recently used ones: directories are close together in a few
/// packs.
const KEPT_OPEN: usize = 8;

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
    /// The lock file, locked while the store is open.
    lock: File,
}

/// A blob that has arrived in part.
#[derive(Debug)]
struct PartialBlob {
    incoming: Incoming,
    total: u64,
    offset: u64,
    hasher: Hasher,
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
        create_private_dirs(&dir).map_err(BlobError::io("create the directory", &dir))?;
        let lock_path = dir.join("lock");
        let opened = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(&lock_path);
        let lock = opened.map_err(BlobError::io("open", &lock_path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(BlobError::Locked(dir)),
            Err(TryLockError::Error(error)) => {
                return Err(BlobError::io("lock", &lock_path)(lock_error(error)));
            }
        }
        let incoming = dir.join(INCOMING);
        if let Err(error) = fs::remove_dir_all(&incoming)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(BlobError::io("remove", &incoming)(error));
        }
        create_private_dirs(&incoming).map_err(BlobError::io("create the directory", &incoming))?;
        let mut ledger = BlobLedger::new(limit);
        let found: Vec<_> = (0..=u8::MAX)
            .into_par_iter()
            .map(|first| index(&dir, first))
            .collect::<Result<_, _>>()?;
        for (digest, size, used) in found.into_iter().flatten() {
            ledger.insert(Unit::Blob(digest), size, [(digest, size)], used);
        }
        create_private_dirs(&dir.join(PACKS))
            .map_err(BlobError::io("create the directory", &dir.join(PACKS)))?;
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
                fs::remove_file(&path).map_err(BlobError::io("remove", &path))?;
            }
        }
        let begun = BTreeMap::new();
        let open_packs = VecDeque::new();
        let mut store = Self {
            dir,
            ledger,
            begun,
            open_packs,
            next_incoming: 0,
            compacted: None,
            lock,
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
    /// The first [`BlobError`] of any part. Nothing of the pack is kept then, except pieces that were in order.
    /// [`BlobError::fault`] returns whose fault it is.
    pub fn put(&mut self, owner: Owner, pack: &Pack, unpacked: &Unpacked) -> Result<(), BlobError> {
        let (here, new): (Vec<_>, Vec<_>) = unpacked
            .parts()
            .partition(|part| self.ledger.home(&part.digest).is_some());
        // Another owner was faster.
        here.iter()
            .for_each(|part| self.abandon_one(owner, part.digest));
        let (whole, pieces): (Vec<_>, Vec<_>) = new.into_iter().partition(PackPart::is_whole);
        if whole.is_empty() {
        } else if whole.len() == unpacked.parts().len() {
            self.keep_pack(pack, unpacked)?;
        } else {
            // The pack also has pieces of large blobs, or blobs already in the store. They are not worth keeping.
            whole
                .into_iter()
                .try_for_each(|part| self.keep_blob(part))?;
        }
        pieces
            .into_iter()
            .try_for_each(|part| self.put_piece(owner, part))
    }

    /// Writes a pack. All its parts must be complete, new and verified.
    fn keep_pack(&mut self, pack: &Pack, unpacked: &Unpacked) -> Result<(), BlobError> {
        let (name, bytes) = packed::file(pack, unpacked);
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
        written
    }

    /// Discards the incomplete blobs of this owner, for example when its connection ends.
    pub fn abandon(&mut self, owner: Owner) {
        let of_owner =
            (owner, Digest([0; Digest::SIZE]))..=(owner, Digest([u8::MAX; Digest::SIZE]));
        let begun: Vec<_> = self
            .begun
            .range(of_owner)
            .map(|((_, digest), _)| *digest)
            .collect();
        begun
            .into_iter()
            .for_each(|digest| self.abandon_one(owner, digest));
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
            Err(error) => return Err(BlobError::io("read", path)(error)),
        }
        if Digest::of(&bytes) != *digest {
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
        let loaded = match File::open(&path).and_then(|mut file| packed::load(&mut file, &pack.0)) {
            Err(error) if !is_damage(&error) => {
                return Err(BlobError::io("read", path)(error));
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
        let Some(Located::File {
            path, size: total, ..
        }) = self.locate(digest)
        else {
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
            Err(error) => Err(BlobError::io("read", path)(error)),
        }
    }

    /// Discards what this owner has sent of one incomplete blob.
    pub fn abandon_blob(&mut self, owner: Owner, digest: Digest) {
        self.abandon_one(owner, digest);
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
            Err(error) if !is_damage(&error) => return Err(BlobError::io("read", path)(error)),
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
        self.forget(unit);
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != io::ErrorKind::NotFound
        {
            log::warn!("cannot remove {}: {error}", path.display());
        }
    }

    /// Drops the unpacked content of a pack.
    fn forget(&mut self, unit: Unit) {
        self.open_packs
            .retain(|(name, _)| Unit::Pack(name.0) != unit);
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

    fn put_piece(&mut self, owner: Owner, part: PackPart<'_>) -> Result<(), BlobError> {
        let result = self.try_put_piece(owner, part);
        if result.is_err() {
            self.abandon_one(owner, part.digest);
        }
        result
    }

    fn try_put_piece(&mut self, owner: Owner, part: PackPart<'_>) -> Result<(), BlobError> {
        let PackPart {
            digest,
            total,
            offset,
            bytes,
        } = part;
        let key = (owner, digest);
        if !self.begun.contains_key(&key) {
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
                .filter(|(other, _)| *other == owner)
                .count()
                >= MAX_BEGUN
            {
                return Err(BlobError::TooManyBegun(MAX_BEGUN));
            }
            self.promise(total)?;
            let incoming = match Incoming::create(self.incoming_path()) {
                Ok(incoming) => incoming,
                Err(error) => {
                    self.ledger.release(total);
                    return Err(error);
                }
            };
            self.begun.insert(
                key,
                PartialBlob {
                    incoming,
                    total,
                    offset: 0,
                    hasher: Hasher::new(),
                },
            );
        }
        let Some(begun) = self.begun.get_mut(&key) else {
            return Ok(());
        };
        if begun.total != total {
            return Err(BlobError::Total {
                digest,
                total,
                expected: begun.total,
            });
        }
        if begun.offset != offset {
            return Err(BlobError::Order {
                digest,
                offset,
                expected: begun.offset,
            });
        }
        begun.incoming.write(bytes)?;
        begun.hasher.update(bytes);
        begun.offset += bytes.len() as u64;
        if !part.is_last() {
            return Ok(());
        }
        let actual = begun.hasher.digest();
        if actual != digest {
            return Err(BlobError::NotItsDigest {
                claimed: digest,
                actual,
            });
        }
        let Some(begun) = self.begun.remove(&key) else {
            return Ok(());
        };
        self.ledger.release(total);
        let unit = Unit::Blob(digest);
        begun.incoming.keep(&path(&self.dir, unit))?;
        self.ledger
            .insert(unit, total, [(digest, total)], unix_nanos());
        Ok(())
    }

    fn abandon_one(&mut self, owner: Owner, digest: Digest) {
        if let Some(begun) = self.begun.remove(&(owner, digest)) {
            self.ledger.release(begun.total);
        }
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

    fn evict(&mut self, units: &[Unit]) -> Result<(), BlobError> {
        for unit in units {
            self.forget(*unit);
            let path = path(&self.dir, *unit);
            match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(BlobError::io("remove", path)(error));
                }
                _ => {}
            }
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
        let _ = self.lock.unlock(); // Closing is not enough: a child that is being spawned has the file open, too.
    }
}
