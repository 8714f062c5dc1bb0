//! The input files of a test run, by content: a Merkle tree of directories, and the packs that transfer its blobs.
//!
//! A client names the digest of the root [`Directory`], and a peer requests the blobs it lacks, so an unchanged tree
//! costs one round trip and no blob. All of this comes from a peer that may be hostile: names are confined when they
//! are read, sizes are checked before anything is allocated, and [`survey()`] limits the size of the unfolded tree,
//! because one small directory named a thousand times is a large tree.

mod digest;
mod directory;
mod pack;
mod survey;

pub use digest::{Digest, DigestError, Hasher};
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
