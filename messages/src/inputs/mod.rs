//! The input files of a test run, by content: a Merkle tree of directories, and the packs that transfer its blobs.
//!
//! A client names the digest of the root [`Directory`], and a peer requests the blobs it lacks, so an unchanged tree
//! costs one round trip and no blob. All of this comes from a peer that may be hostile: names are confined when they
//! are read, sizes are checked before anything is allocated, and [`survey()`] limits the size of the unfolded tree,
//! because one small directory named a thousand times is a large tree.

mod difference;
mod directory;
mod pack;
mod survey;

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use difference::{
    Base, DifferencePiece, MAX_BASES, MAX_PATCHED_SIZE, difference, max_difference_size, patch,
};
pub use directory::{
    Directory, DirectoryEntry, DirectoryError, EntryKind, FileMode, MAX_DIRECTORY_SIZE,
    MAX_ENTRIES, MAX_NAME_SIZE, MAX_TARGET_SIZE, Name, NameError, Target, TargetError,
};
pub use pack::{
    Effort, MAX_PACK_SIZE, PART_HEADER_SIZE, Pack, PackError, PackPart, Packer, Unpacked,
};
pub use survey::{Survey, SurveyError, SurveyedDirectory, TreeLimits, survey};

/// Reads fixed layouts from bytes, never past their end. It holds the unread bytes.
struct Reader<'a>(&'a [u8]);

/// The bytes end within a field.
#[derive(Debug)]
struct Truncated;

impl<'a> Reader<'a> {
    fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Number of unread bytes.
    fn left(&self) -> usize {
        self.0.len()
    }

    /// The next `count` bytes.
    fn take(&mut self, count: usize) -> Result<&'a [u8], Truncated> {
        let (taken, left) = self.0.split_at_checked(count).ok_or(Truncated)?;
        self.0 = left;
        Ok(taken)
    }

    /// The next `N` bytes.
    fn array<const N: usize>(&mut self) -> Result<[u8; N], Truncated> {
        let (taken, left) = self.0.split_first_chunk::<N>().ok_or(Truncated)?;
        self.0 = left;
        Ok(*taken)
    }

    /// A big-endian number.
    fn u8(&mut self) -> Result<u8, Truncated> {
        self.array::<1>().map(|[byte]| byte)
    }

    /// A big-endian number.
    fn u16(&mut self) -> Result<u16, Truncated> {
        self.array().map(u16::from_be_bytes)
    }

    /// A big-endian number.
    fn u32(&mut self) -> Result<u32, Truncated> {
        self.array().map(u32::from_be_bytes)
    }

    /// A big-endian number.
    fn u64(&mut self) -> Result<u64, Truncated> {
        self.array().map(u64::from_be_bytes)
    }
}

/// Hexadecimal digits of a digest.
const DIGITS: usize = 2 * Digest::SIZE;

/// The BLAKE3 digest of a blob's bytes, by which the blob is named everywhere.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Digest(#[serde(with = "serde_bytes")] pub [u8; Self::SIZE]);

/// A text that is not a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a digest is 64 lower-case hexadecimal digits")]
pub struct DigestError;

impl Digest {
    /// The size of a digest in bytes.
    pub const SIZE: usize = 32;

    /// The digest of these bytes.
    pub fn from_content(bytes: &[u8]) -> Self {
        Self(*blake3::hash(bytes).as_bytes())
    }
}

/// The order of the bytes, without a call of `memcmp`: trees keep tens of thousands of digests in ordered maps.
impl Ord for Digest {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let start = |digest: &Self| digest.0.first_chunk().copied().map(u64::from_be_bytes);
        start(self)
            .cmp(&start(other))
            .then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for Digest {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Computes a digest incrementally.
#[derive(Clone, Debug, Default)]
pub struct Hasher(blake3::Hasher);

impl Hasher {
    /// A hasher that has read no bytes yet.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The digest of all bytes so far.
    pub fn digest(&self) -> Digest {
        Digest(*self.0.finalize().as_bytes())
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Digest {
    type Err = DigestError;

    /// Accepts exactly what [`Display`](fmt::Display) writes, so that a digest has only one name on disk.
    fn from_str(text: &str) -> Result<Self, DigestError> {
        let value = |digit: u8| match digit {
            b'0'..=b'9' => Ok(digit - b'0'),
            b'a'..=b'f' => Ok(digit - b'a' + 10),
            _ => Err(DigestError),
        };
        let digits: &[u8; DIGITS] = text.as_bytes().try_into().map_err(|_| DigestError)?;
        let mut bytes = [0; Self::SIZE];
        for (byte, pair) in bytes.iter_mut().zip(digits.as_chunks::<2>().0) {
            *byte = (value(pair[0])? << 4) | value(pair[1])?;
        }
        Ok(Self(bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_blake3() {
        let empty = "af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262";
        assert_eq!(Digest::from_content(b"").to_string(), empty);
        assert_eq!(empty.parse(), Ok(Digest::from_content(b"")));
    }

    #[test]
    fn a_digest_has_one_text() {
        let text = Digest::from_content(b"x").to_string();
        assert!(text.to_uppercase().parse::<Digest>().is_err());
        assert!(text[1..].parse::<Digest>().is_err());
        assert!(format!("{text}0").parse::<Digest>().is_err());
        assert!("é".repeat(32).parse::<Digest>().is_err());
    }

    #[test]
    fn bytes_in_pieces_have_the_digest_of_the_whole() {
        let mut hasher = Hasher::new();
        hasher.update(b"ab");
        hasher.update(b"c");
        assert_eq!(hasher.digest(), Digest::from_content(b"abc"));
    }
}
