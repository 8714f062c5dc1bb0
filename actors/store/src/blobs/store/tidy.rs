//! Evicts by age and on demand, and compacts packs. Pinned blobs stay where they are.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use flotilla_messages::inputs::{Digest, PackError, PackPart, Packer};
use flotilla_os::unix_nanos;

use super::{BlobStore, PackName};
use crate::blobs::compaction::{day, plan};
use crate::blobs::error::BlobError;
use crate::blobs::files::{Incoming, path, set_used};
use crate::blobs::ledger::Unit;
use crate::blobs::packed;

/// The maximum number of groups of packs, of up to 1 MiB each, that one call rewrites: jobs wait meanwhile.
const MAX_REWRITTEN: usize = 16;
/// The pause after a compaction that has left nothing to do. Planning one visits every blob.
const COMPACTION_PAUSE: Duration = Duration::from_secs(600);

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
        let groups: Vec<_> = plan(&self.ledger).take(MAX_REWRITTEN).collect();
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
            let (name, bytes) = pack_file(&parts)
                .map_err(io::Error::other)
                .map_err(BlobError::io("compact", &self.dir))?;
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
fn pack_file(parts: &[PackPart<'_>]) -> Result<(Digest, Vec<u8>), PackError> {
    let mut packer = Packer::new()?;
    parts.iter().try_for_each(|part| packer.add(*part))?;
    let pack = packer.finish()?;
    Ok(packed::file(&pack, &pack.unpack()?))
}
