//! Builds the packs and deltas for one peer, adapting the compression level to the speed of its
//! link.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use actix::Message;
use flotilla_messages::inputs::{BlobPack, CompressionLevel, DeltaPiece, Digest, MAX_PACK_SIZE};
use flotilla_messages::port::work::LARGE_BLOB;
use flotilla_os::lock;
use flotilla_store::inputs::{DeltaBaseCache, MerkleTree, PackIterator, SendError};

/// A link with this many bytes queued is slower than compression, because the kernel's send buffer
/// must be full.
const BUSY_QUEUE: usize = 32 << 10;
/// Compression levels, from fast links to slow ones. A pack that finds the link busy moves two
/// steps up, and any other moves one step down. The highest level spans many steps, because a slow
/// link is still transmitting for a while after its queue empties.
const STEPS: [CompressionLevel; 16] = {
    use CompressionLevel::{High, Least, Low, Medium, Most};
    [
        Least, Least, Least, Low, Medium, Medium, High, High, Most, Most, Most, Most, Most, Most,
        Most, Most,
    ]
};

/// The initial index into [`STEPS`].
const FIRST_STEP: usize = 5;

/// Maximum bytes of packs in one [`PackCache`]. Each platform of each scan has its own.
const MAX_CACHED_BYTES: usize = 96 << 20;

/// Packs keyed by the requested blobs. Peers often make identical
/// requests.
#[derive(Debug, Default)]
pub(super) struct PackCache {
    packs: BTreeMap<Vec<Digest>, Arc<[BlobPack]>>,
    /// The total size of the packs.
    bytes: usize,
}

/// The packing state for one peer. Clones share the same state.
#[derive(Clone, Debug)]
pub(super) struct PeerPacker {
    /// An index of [`STEPS`].
    step: Arc<AtomicUsize>,
    /// The bases that the peer has.
    pub(super) peer_bases: Vec<Digest>,
    /// The blobs that were sent as deltas. If the peer requests one again, it is sent in full.
    patched: Arc<Mutex<BTreeSet<Digest>>>,
}

/// A message with the content of blobs.
#[derive(Debug, Message)]
#[rtype(result = "()")]
pub(super) enum BlobMessage {
    Pack(BlobPack),
    /// A chunk of a delta, and the number of blob bytes that it represents.
    Difference(DeltaPiece, u64),
}

impl Default for PeerPacker {
    fn default() -> Self {
        Self {
            step: Arc::new(FIRST_STEP.into()),
            peer_bases: Vec::new(),
            patched: Arc::default(),
        }
    }
}

impl PeerPacker {
    /// Adapts the compression level to the backlog of `bytes` that a pack found on the link. Small
    /// packs are ignored, because they take no time to build.
    pub(super) fn adapt_to_backlog(&self, pack: &BlobPack, bytes: usize) {
        if pack.unpacked as usize >= MAX_PACK_SIZE / 4 {
            let step = self.step.load(Relaxed);
            let next = if bytes >= BUSY_QUEUE {
                (step + 2).min(STEPS.len() - 1)
            } else {
                step.saturating_sub(1)
            };
            self.step.store(next, Relaxed);
        }
    }

    /// Returns the effort for the next pack.
    pub(super) fn effort(&self) -> CompressionLevel {
        STEPS[self.step.load(Relaxed)]
    }

    /// Packs the requested blobs, until `take` returns false. Blocks.
    pub(super) fn pack(
        &self,
        tree: &MerkleTree,
        bases: &DeltaBaseCache,
        cache: &Mutex<PackCache>,
        asked: Vec<Digest>,
        mut take: impl FnMut(BlobMessage) -> bool,
    ) -> Result<(), SendError> {
        let mut whole = Vec::new();
        for blob in asked {
            match bases.prepare(&blob, &self.peer_bases) {
                Some((base, difference)) if self.claim_delta(blob) => {
                    if !pieces(blob, tree.size(&blob), base, &difference).all(&mut take) {
                        return Ok(());
                    }
                }
                _ => whole.push(blob),
            }
        }
        // Cache each large file separately, since peers differ in which ones they lack.
        let (large, small): (Vec<_>, _) = whole
            .into_iter()
            .partition(|blob| tree.size(blob) >= LARGE_BLOB);
        for blobs in std::iter::once(small).chain(large.into_iter().map(|blob| vec![blob])) {
            if !self.pack_whole(tree, cache, blobs, &mut take)? {
                break;
            }
        }
        Ok(())
    }

    /// Passes the packs for these blobs to `take`. Stops and returns false if `take` returns false.
    fn pack_whole(
        &self,
        tree: &MerkleTree,
        cache: &Mutex<PackCache>,
        blobs: Vec<Digest>,
        take: &mut impl FnMut(BlobMessage) -> bool,
    ) -> Result<bool, SendError> {
        let cached = lock(cache).packs.get(&blobs).cloned();
        if let Some(packs) = cached {
            return Ok(packs
                .iter()
                .all(|pack| take(BlobMessage::Pack(pack.clone()))));
        }
        let room = MAX_CACHED_BYTES.saturating_sub(lock(cache).bytes);
        let mut made = Some(Vec::new());
        let mut made_bytes = 0;
        let mut packs = PackIterator::new(tree, blobs.iter().copied())?;
        loop {
            // A cached pack is sent many times, so it is worth compressing harder.
            let least = if made.is_some() {
                CompressionLevel::Medium
            } else {
                CompressionLevel::Least
            };
            packs.set_effort(self.effort().max(least));
            let Some(pack) = packs.next().transpose()? else {
                break;
            };
            made_bytes += pack.data.len();
            made.take_if(|_| made_bytes > room);
            if let Some(made) = &mut made {
                made.push(pack.clone());
            }
            if !take(BlobMessage::Pack(pack)) {
                return Ok(false);
            }
        }
        if let Some(made) = made {
            let mut cache = lock(cache);
            if cache.packs.insert(blobs, made.into()).is_none() {
                cache.bytes += made_bytes;
            }
        }
        Ok(true)
    }

    fn claim_delta(&self, blob: Digest) -> bool {
        let mut patched = lock(&self.patched);
        patched.insert(blob)
    }
}

/// Splits the delta for a blob of `size` bytes into messages.
fn pieces(
    blob: Digest,
    size: u64,
    base: Digest,
    difference: &[u8],
) -> impl Iterator<Item = BlobMessage> {
    let chunks = difference.chunks(MAX_PACK_SIZE);
    let count = chunks.len();
    chunks.enumerate().map(move |(number, bytes)| {
        let piece = DeltaPiece {
            blob,
            base,
            bytes: bytes.to_vec(),
            is_last: number + 1 == count,
        };
        BlobMessage::Difference(piece, size / count as u64)
    })
}

#[cfg(test)]
mod tests {
    use flotilla_store::inputs::{InputSelection, StatCache, scan};

    use super::*;

    fn only_pack(peer_packer: &PeerPacker) -> BlobPack {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("text"), include_str!("packing.rs")).unwrap();
        let selection = InputSelection {
            admitted: None,
            optional: BTreeSet::new(),
            linked: Vec::new(),
            root: dir.path().into(),
            chosen: vec!["text".into()],
            placed: Vec::new(),
            withheld: Vec::new(),
            excluded: Vec::new(),
            program_rule: None,
        };
        let tree = scan(&selection, &mut StatCache::load(dir.path().join("cache"))).unwrap();
        let mut first = None;
        peer_packer
            .pack(
                &tree,
                &DeltaBaseCache::default(),
                &Mutex::default(),
                tree.files.keys().copied().collect(),
                |pack| first.replace(pack).is_none(),
            )
            .unwrap();
        match first {
            Some(BlobMessage::Pack(pack)) => pack,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn packs_get_smaller_when_the_link_has_a_queue() {
        let peer_packer = PeerPacker::default();
        let find = |size: usize, bytes| {
            STEPS.iter().for_each(|_| {
                peer_packer.adapt_to_backlog(
                    &BlobPack {
                        unpacked: size as u32,
                        data: Vec::new(),
                    },
                    bytes,
                );
            });
        };
        find(MAX_PACK_SIZE, 0);
        assert_eq!(peer_packer.effort(), CompressionLevel::Least);
        let quick = only_pack(&peer_packer);
        find(MAX_PACK_SIZE, BUSY_QUEUE);
        find(1000, 0);
        assert_eq!(peer_packer.effort(), CompressionLevel::Most);
        assert!(only_pack(&peer_packer).data.len() < quick.data.len());
    }
}
