//! Passes files on while a scan is still reading others.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use flotilla_messages::inputs::{
    Digest, Directory, MAX_PACK_SIZE, PART_HEADER_SIZE, Pack, PackError, PackPart, Packer,
};

/// Small files that a scan has read, and that fill one pack. Each blob is in at most one batch, and none is a directory as
/// well. Cheap to clone.
#[derive(Clone, Debug)]
pub struct FileBatch(Arc<[(Digest, Bytes)]>);

impl FileBatch {
    /// Returns the digests of the files.
    pub fn digests(&self) -> impl Iterator<Item = Digest> {
        self.0.iter().map(|(digest, _)| *digest)
    }

    /// Makes a pack of the files with an empty packer. Blocks for some milliseconds.
    ///
    /// # Errors
    /// There is not enough memory.
    pub fn pack(&self, packer: &mut Packer) -> Result<Pack, PackError> {
        for (digest, bytes) in &*self.0 {
            packer.add(PackPart {
                digest: *digest,
                total: bytes.len() as u64,
                offset: 0,
                bytes,
            })?;
        }
        packer.finish()
    }
}

/// Collects files from the threads of a scan. The last ones, which fill no pack, are not passed on.
pub(super) struct Batcher<'a> {
    take: &'a (dyn Fn(FileBatch) + Sync),
    open: Mutex<OpenBatch>,
}

#[derive(Default)]
struct OpenBatch {
    files: Vec<(Digest, Bytes)>,
    /// Their size in a pack, in bytes.
    size: usize,
    /// The blobs of all batches.
    seen: HashSet<Digest>,
}

impl<'a> Batcher<'a> {
    pub(super) fn new(take: &'a (dyn Fn(FileBatch) + Sync)) -> Self {
        Self {
            take,
            open: Mutex::default(),
        }
    }

    /// Adds files, each of which must fit in a pack.
    pub(super) fn add<'f>(&self, files: impl Iterator<Item = (Digest, &'f Bytes)>) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        for (digest, bytes) in files {
            // A directory with these bytes would be sent once more, with its level.
            if Directory::decode(bytes).is_ok() || !open.seen.insert(digest) {
                continue;
            }
            let size = PART_HEADER_SIZE + bytes.len();
            if open.size + size > MAX_PACK_SIZE {
                (self.take)(FileBatch(open.files.drain(..).collect()));
                open.size = 0;
            }
            open.size += size;
            open.files.push((digest, bytes.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_fits_in_a_pack_and_has_neither_a_blob_twice_nor_a_directory() {
        let batches = Mutex::new(Vec::new());
        let take = |batch| batches.lock().unwrap().push(batch);
        // Sixteen would fill a pack but for their headers.
        let files: Vec<_> = (0..40)
            .map(|byte| Bytes::from(vec![byte; MAX_PACK_SIZE / 16]))
            .collect();
        let directory = Bytes::from(Directory::new(Vec::new()).unwrap().encode());
        let all = [&directory].into_iter().chain(&files[..20]).chain(&files);
        Batcher::new(&take).add(all.map(|bytes| (Digest::of(bytes), bytes)));

        let mut packer = Packer::new().unwrap();
        let mut packed = Vec::new();
        for batch in batches.into_inner().unwrap() {
            let unpacked = batch.pack(&mut packer).unwrap().unpack().unwrap();
            assert!(unpacked.parts().map(|part| part.digest).eq(batch.digests()));
            packed.extend(unpacked.parts().map(|part| part.bytes.to_vec()));
        }
        assert!(packed == files[..30], "two full packs");
    }
}
