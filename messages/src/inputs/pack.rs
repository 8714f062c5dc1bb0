//! Several small blobs, or a chunk of a large one, in one message.
//!
//! ```text
//! data of a pack = zstd of: part ...
//! part: digest of the whole blob 32 | its size u64 | where the piece begins u64 | length u32 | bytes
//! ```
//!
//! One message per blob would make small files three times as large, since compression could not
//! exploit what they have in common. Numbers are big-endian.
//!
//! If a part is a whole blob, its digest is sent as zeros. The receiver has to hash the blob
//! anyway, and digests do not compress: they would make up a tenth of a pack of test files.

use std::collections::BTreeSet;
use std::ops::Range;
use std::{fmt, io};

use bytes::{Buf, TryGetError};
use serde::{Deserialize, Serialize};

use super::{Digest, take, take_array};

/// The maximum size of an unpacked pack in bytes, including the headers of its parts.
pub const MAX_PACK_SIZE: usize = 1 << 20;

/// The size of a part's header in an unpacked pack.
pub const PART_HEADER_SIZE: usize = Digest::SIZE + 8 + 8 + 4;
/// The placeholder for the digest of a whole blob, which the receiver computes.
const OMITTED: Digest = Digest([0; Digest::SIZE]);

/// The compression level of a pack. The discriminant is the zstd level; the figures were measured
/// on V8's tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CompressionLevel {
    /// For networks that are faster than compression: a third larger than `Low`, and a quarter
    /// faster at both ends.
    Least = -3,
    /// About 2 ms for a full pack.
    Low = 1,
    /// 8% smaller than `Low`, and takes 25% longer.
    Medium = 3,
    /// 15% smaller than `Low`, and takes 2.5 times as long.
    High = 5,
    /// 19% smaller than `Low`, and takes 4 times as long. Higher levels gain little more.
    Most = 6,
}

/// Several parts in one message.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobPack {
    /// The unpacked size of the data in bytes, at most [`MAX_PACK_SIZE`]; as claimed by the sender.
    pub unpacked: u32,
    /// The compressed parts.
    #[serde(with = "serde_bytes")]
    pub data: Vec<u8>,
}

/// A blob, or a chunk of one. The chunks of a blob are sent in order, each except the last as large
/// as fits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PackPart<'a> {
    /// The digest of the whole blob; a single chunk cannot be verified.
    pub digest: Digest,
    /// The size of the whole blob in bytes.
    pub total: u64,
    /// The offset of the chunk in the blob, in bytes.
    pub offset: u64,
    /// The bytes of the chunk.
    pub bytes: &'a [u8],
}

/// An error building or decoding a pack.
#[derive(Debug, thiserror::Error)]
pub enum PackError {
    /// A part does not fit into the rest of the pack.
    #[error("a part of {size} bytes does not fit in the pack, which has room for {room}")]
    Full {
        /// The size of the part in bytes.
        size: usize,
        /// The free space in bytes.
        room: usize,
    },
    /// A part extends past the end of its blob.
    #[error("a part of blob {0} goes beyond its end")]
    Beyond(Digest),
    /// The same blob occurs twice.
    #[error("blob {0} is in the pack twice")]
    Twice(Digest),
    /// Larger than [`MAX_PACK_SIZE`].
    #[error("the pack claims {0} bytes, more than {MAX_PACK_SIZE}")]
    TooLarge(u32),
    /// The data is not valid zstd, or decompresses to more than the limit.
    #[error("the pack cannot be unpacked: {0}")]
    Zstd(io::Error),
    /// The decompressed size differs from the claimed size.
    #[error("the pack claims {claimed} bytes and has {actual}")]
    Size {
        /// The claimed size in bytes.
        claimed: u32,
        /// The actual size in bytes.
        actual: usize,
    },
    /// The data ends in the middle of a part.
    #[error("the pack is truncated")]
    Truncated,
    /// There are no parts.
    #[error("the pack is empty")]
    Empty,
}

impl From<TryGetError> for PackError {
    fn from(_: TryGetError) -> Self {
        Self::Truncated
    }
}

impl BlobPack {
    /// The parts of the pack. The digests of whole blobs are computed here; those of chunks are the
    /// sender's claims.
    ///
    /// # Errors
    /// [`PackError`] for anything that a [`PackBuilder`] would not have made. Nothing larger than
    /// [`MAX_PACK_SIZE`] is allocated, whatever the pack claims or contains.
    pub fn unpack(&self) -> Result<DecodedPack, PackError> {
        self.unpack_reusing(None)
    }

    /// Like [`unpack`](Self::unpack), but reuses the buffer of an earlier pack. Allocating fresh
    /// memory takes as long as unpacking.
    ///
    /// # Errors
    /// As [`unpack`](Self::unpack).
    pub fn unpack_reusing(&self, earlier: Option<DecodedPack>) -> Result<DecodedPack, PackError> {
        let claimed = self.unpacked;
        if claimed as usize > MAX_PACK_SIZE {
            return Err(PackError::TooLarge(claimed));
        }
        // The capacity of `body` is the limit for zstd, so a pack that unpacks to more than it
        // claims fails there.
        let mut body = earlier.map(|earlier| earlier.body).unwrap_or_default();
        body.clear();
        body.reserve_exact(claimed as usize);
        let mut decompressor = zstd::bulk::Decompressor::new().map_err(PackError::Zstd)?;
        decompressor
            .decompress_to_buffer(&self.data, &mut body)
            .map_err(PackError::Zstd)?;
        if body.len() != claimed as usize {
            return Err(PackError::Size {
                claimed,
                actual: body.len(),
            });
        }
        if body.is_empty() {
            return Err(PackError::Empty);
        }
        let mut parts = Vec::new();
        let mut seen = BTreeSet::new();
        let reader = &mut &body[..];
        while !reader.is_empty() {
            let mut digest = Digest(take_array(reader)?);
            let total = reader.try_get_u64()?;
            let offset = reader.try_get_u64()?;
            let length = reader.try_get_u32()? as usize;
            let start = body.len() - reader.len();
            let part = PackPart {
                digest,
                total,
                offset,
                bytes: take(reader, length)?,
            };
            part.check()?;
            // A digest that is computed here is right by construction. Any other is the sender's
            // claim, which the receiver must verify once it has the whole blob.
            if part.is_whole() {
                digest = Digest::from_content(part.bytes);
            }
            if !seen.insert(digest) {
                return Err(PackError::Twice(digest));
            }
            parts.push(PartRange {
                digest,
                total,
                offset,
                range: start..start + length,
            });
        }
        Ok(DecodedPack { body, parts })
    }
}

impl fmt::Debug for BlobPack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pack")
            .field("unpacked", &self.unpacked)
            .field("data", &self.data.len())
            .finish()
    }
}

impl PackPart<'_> {
    /// Whether this part completes the blob.
    pub fn is_last(&self) -> bool {
        self.offset.checked_add(self.bytes.len() as u64) == Some(self.total)
    }

    /// Whether this part is all of the blob.
    pub fn is_whole(&self) -> bool {
        self.offset == 0 && self.is_last()
    }

    fn check(&self) -> Result<(), PackError> {
        match self.offset.checked_add(self.bytes.len() as u64) {
            Some(end) if end <= self.total => Ok(()),
            _ => Err(PackError::Beyond(self.digest)),
        }
    }
}

impl fmt::Debug for PackPart<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            digest,
            total,
            offset,
            bytes,
        } = self;
        write!(
            f,
            "{digest}: {} bytes from {offset} of {total}",
            bytes.len()
        )
    }
}

/// The parts of a pack.
#[derive(Clone)]
pub struct DecodedPack {
    body: Vec<u8>,
    parts: Vec<PartRange>,
}

/// A part, with the range of its bytes in the body.
#[derive(Clone)]
struct PartRange {
    digest: Digest,
    total: u64,
    offset: u64,
    range: Range<usize>,
}

impl DecodedPack {
    /// The part with this index.
    pub fn part(&self, index: usize) -> Option<PackPart<'_>> {
        Some(self.resolve(self.parts.get(index)?))
    }

    /// The parts in the order in which they were added; each blob occurs once.
    pub fn parts(&self) -> impl ExactSizeIterator<Item = PackPart<'_>> {
        self.parts.iter().map(|part| self.resolve(part))
    }

    fn resolve(&self, part: &PartRange) -> PackPart<'_> {
        PackPart {
            digest: part.digest,
            total: part.total,
            offset: part.offset,
            // The range was computed from this body, so it is in bounds.
            bytes: &self.body[part.range.clone()],
        }
    }
}

impl fmt::Debug for DecodedPack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.parts()).finish()
    }
}

/// Builds a sequence of packs, reusing its buffers.
pub struct PackBuilder {
    body: Vec<u8>,
    seen: BTreeSet<Digest>,
    compressor: zstd::bulk::Compressor<'static>,
    effort: CompressionLevel,
}

impl PackBuilder {
    /// Creates an empty packer with [`CompressionLevel::Medium`].
    ///
    /// # Errors
    /// [`PackError::Zstd`] when there is not enough memory for the compressor.
    pub fn new() -> Result<Self, PackError> {
        let effort = CompressionLevel::Medium;
        let compressor = zstd::bulk::Compressor::new(effort as i32).map_err(PackError::Zstd)?;
        Ok(Self {
            body: Vec::new(),
            seen: BTreeSet::new(),
            compressor,
            effort,
        })
    }

    /// Sets the effort for this pack and later ones.
    pub fn set_effort(&mut self, effort: CompressionLevel) {
        self.effort = effort;
    }

    /// Whether nothing has been added since the last pack.
    pub fn is_empty(&self) -> bool {
        self.body.is_empty()
    }

    /// The largest part that still fits, in bytes; `None` when not even an empty part does.
    pub fn room(&self) -> Option<usize> {
        MAX_PACK_SIZE.checked_sub(self.body.len() + PART_HEADER_SIZE)
    }

    /// Adds a part.
    ///
    /// # Errors
    /// [`PackError::Full`] when it is larger than the [room](Self::room), [`PackError::Twice`] and
    /// [`PackError::Beyond`]. The pack is then unchanged.
    pub fn add(&mut self, part: PackPart<'_>) -> Result<(), PackError> {
        let size = part.bytes.len();
        if self.room().is_none_or(|room| size > room) {
            return Err(PackError::Full {
                size,
                room: self.room().unwrap_or(0),
            });
        }
        part.check()?;
        if !self.seen.insert(part.digest) {
            return Err(PackError::Twice(part.digest));
        }
        let stated = if part.is_whole() {
            OMITTED
        } else {
            part.digest
        };
        self.body.extend_from_slice(&stated.0);
        self.body.extend_from_slice(&part.total.to_be_bytes());
        self.body.extend_from_slice(&part.offset.to_be_bytes());
        // The size is below MAX_PACK_SIZE, so the cast is lossless.
        self.body.extend_from_slice(&(size as u32).to_be_bytes());
        self.body.extend_from_slice(part.bytes);
        Ok(())
    }

    /// Compresses the added parts into a pack, and starts an empty one.
    ///
    /// # Errors
    /// [`PackError::Empty`], or [`PackError::Zstd`] when there is not enough memory.
    pub fn finish(&mut self) -> Result<BlobPack, PackError> {
        if self.body.is_empty() {
            return Err(PackError::Empty);
        }
        self.compressor
            .set_compression_level(self.effort as i32)
            .map_err(PackError::Zstd)?;
        let data = self
            .compressor
            .compress(&self.body)
            .map_err(PackError::Zstd)?;
        // The length is at most MAX_PACK_SIZE, so the cast is lossless.
        let unpacked = self.body.len() as u32;
        self.body.clear();
        self.seen.clear();
        Ok(BlobPack { unpacked, data })
    }
}

impl fmt::Debug for PackBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Packer")
            .field("bytes", &self.body.len())
            .field("parts", &self.seen.len())
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn whole(bytes: &[u8]) -> PackPart<'_> {
        PackPart {
            digest: Digest::from_content(bytes),
            total: bytes.len() as u64,
            offset: 0,
            bytes,
        }
    }

    fn pack(parts: &[PackPart<'_>]) -> BlobPack {
        let mut packer = PackBuilder::new().unwrap();
        parts.iter().for_each(|part| packer.add(*part).unwrap());
        packer.finish().unwrap()
    }

    /// A correctly compressed pack with any body.
    fn raw(body: &[u8]) -> BlobPack {
        let data = zstd::bulk::compress(body, 1).unwrap();
        BlobPack {
            unpacked: body.len() as u32,
            data,
        }
    }

    #[test]
    fn the_digests_of_whole_blobs_are_computed_and_never_believed() {
        let lie = Digest([1; 32]);
        let piece = PackPart {
            total: 9,
            ..whole(b"piece")
        };
        let sent = pack(&[
            PackPart {
                digest: lie,
                ..whole(b"x")
            },
            piece,
        ]);
        let unpacked = sent.unpack().unwrap();
        assert_eq!(unpacked.parts().collect::<Vec<_>>(), [whole(b"x"), piece]);
        assert!(unpacked.body.starts_with(&OMITTED.0));

        let stated = [&header(lie, 1, 0, 1)[..], b"x"].concat();
        assert_eq!(raw(&stated).unpack().unwrap().part(0), Some(whole(b"x")));
        assert_matches!(raw(&stated.repeat(2)).unpack(), Err(PackError::Twice(_)));
    }

    #[test]
    fn more_effort_makes_smaller_packs() {
        let mut packer = PackBuilder::new().unwrap();
        let [high, low] = [CompressionLevel::High, CompressionLevel::Low].map(|effort| {
            packer.set_effort(effort);
            packer.add(whole(include_bytes!("pack.rs"))).unwrap();
            packer.finish().unwrap().data.len()
        });
        assert!(high < low, "{high} {low}");
    }

    fn header(digest: Digest, total: u64, offset: u64, length: u32) -> Vec<u8> {
        [
            &digest.0[..],
            &total.to_be_bytes(),
            &offset.to_be_bytes(),
            &length.to_be_bytes(),
        ]
        .concat()
    }

    #[test]
    fn a_claimed_size_allocates_nothing() {
        let pack = BlobPack {
            unpacked: u32::MAX,
            data: vec![0; 6],
        };
        assert_matches!(pack.unpack(), Err(PackError::TooLarge(u32::MAX)));
    }

    #[test]
    fn a_bomb_is_refused_before_it_unpacks() {
        let mut bomb = raw(&vec![0; 64 << 20]);
        assert!(bomb.data.len() < 16 << 10);
        bomb.unpacked = MAX_PACK_SIZE as u32;
        assert_matches!(bomb.unpack(), Err(PackError::Zstd(_)));
    }

    #[test]
    fn a_size_that_is_not_the_claimed_one_is_refused() {
        let good = pack(&[whole(b"abc")]);
        let claims = |unpacked| {
            BlobPack {
                unpacked,
                ..good.clone()
            }
            .unpack()
            .map(|_| ())
        };
        assert!(claims(good.unpacked).is_ok());
        assert_matches!(claims(good.unpacked + 1), Err(PackError::Size { .. }));
        assert_matches!(claims(good.unpacked - 1), Err(PackError::Zstd(_)));
        assert!(claims(0).is_err());
    }

    #[test]
    fn hostile_parts_are_refused() {
        let digest = Digest([1; 32]);
        let unpack = |body: Vec<u8>| raw(&body).unpack().unwrap_err();
        assert_matches!(unpack(vec![]), PackError::Empty);
        assert_matches!(unpack(vec![0; PART_HEADER_SIZE - 1]), PackError::Truncated);
        assert_matches!(
            unpack(header(digest, u64::MAX, 0, u32::MAX)),
            PackError::Truncated
        );
        let beyond = [header(digest, 2, 1, 2), vec![0; 2]].concat();
        assert_matches!(unpack(beyond), PackError::Beyond(_));
        let around = [header(digest, u64::MAX, u64::MAX, 1), vec![0]].concat();
        assert_matches!(unpack(around), PackError::Beyond(_));
        let twice = header(digest, 0, 0, 0).repeat(2);
        assert_matches!(unpack(twice), PackError::Twice(_));
        assert_matches!(PackBuilder::new().unwrap().finish(), Err(PackError::Empty));
    }

    #[test]
    fn a_large_blob_goes_in_pieces() {
        let blob: Vec<u8> = (0..3_000_000_u32)
            .map(|i| (i.wrapping_mul(i) >> 7) as u8)
            .collect();
        let digest = Digest::from_content(&blob);
        let mut packer = PackBuilder::new().unwrap();
        let mut back = Vec::new();
        let mut packs = 0;
        while back.len() < blob.len() {
            let offset = back.len();
            let end = blob.len().min(offset + packer.room().unwrap());
            let part = PackPart {
                digest,
                total: blob.len() as u64,
                offset: offset as u64,
                bytes: &blob[offset..end],
            };
            packer.add(part).unwrap();
            let unpacked = packer.finish().unwrap().unpack().unwrap();
            let [part] = unpacked.parts().collect::<Vec<_>>()[..] else {
                panic!("one part")
            };
            assert_eq!(part.offset as usize, back.len());
            back.extend_from_slice(part.bytes);
            assert_eq!(part.is_last(), back.len() == blob.len());
            packs += 1;
        }
        assert_eq!(packs, 3);
        assert_eq!(back, blob);
    }

    #[test]
    fn adding_to_a_full_pack_fails_and_changes_nothing() {
        let mut packer = PackBuilder::new().unwrap();
        let bytes = vec![7; packer.room().unwrap() + 1];
        assert_matches!(packer.add(whole(&bytes)), Err(PackError::Full { .. }));
        assert!(packer.is_empty());
        packer.add(whole(&bytes[1..])).unwrap();
        assert_eq!(packer.room(), None);
        assert_matches!(packer.add(whole(b"")), Err(PackError::Full { .. }));
        assert_eq!(packer.finish().unwrap().unpack().unwrap().parts().len(), 1);
    }

    proptest! {
        #[test]
        fn parts_come_back_as_they_went_in(blobs in proptest::collection::btree_set(vec(any::<u8>(), 0..99), 1..20)) {
            let parts: Vec<_> = blobs.iter().map(|bytes| whole(bytes)).collect();
            let unpacked = pack(&parts).unpack().unwrap();
            prop_assert_eq!(unpacked.parts().collect::<Vec<_>>(), parts);
        }

        #[test]
        fn flipped_bits_and_any_bytes_make_nothing_panic(
            bytes in vec(any::<u8>(), 0..300), flips in vec(any::<proptest::sample::Index>(), 0..3), compressed in any::<bool>(),
        ) {
            let mut pack = if compressed { raw(&bytes) } else { BlobPack { unpacked: 300, data: bytes } };
            let flips = if pack.data.is_empty() { &[] } else { &flips[..] };
            for flip in flips {
                let bit = flip.index(pack.data.len() * 8);
                pack.data[bit / 8] ^= 1 << (bit % 8);
            }
            if let Ok(unpacked) = pack.unpack() {
                let held: usize = unpacked.parts().map(|part| PART_HEADER_SIZE + part.bytes.len()).sum();
                prop_assert_eq!(held, pack.unpacked as usize);
            }
        }
    }
}
