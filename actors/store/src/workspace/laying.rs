//! Compares a workspace with a tree and corrects the differences as the blobs arrive.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use flotilla_messages::inputs::{
    Digest, DirectoryEntry, EntryKind, PackPart, Survey, SurveyedDirectory, Unpacked,
};
use rayon::prelude::*;
use rustix::io::Errno;

use super::confined::{self, Trash, enter};
use super::differences::Differences;
use super::error::WorkspaceError;
use super::shelf::SLACK;
use super::state::{FileTable, KeptFile};
use crate::blobs::{BlobStore, Located, PackName};
use crate::damage::{copy_and_digest, digest_of, is_damage};

/// The number of files of one directory that a thread writes at a time.
const AT_A_TIME: usize = 64;

/// The results of an update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Updated {
    /// The number of files that were already correct.
    pub kept: u64,
    /// The number of files that were written.
    pub written: u64,
    /// The size of the written files in bytes.
    pub bytes: u64,
    /// The number of directory entries that were removed. A directory with everything in it counts as one.
    pub removed: u64,
}

/// A workspace that is being changed to match a tree.
#[derive(Debug)]
pub struct Laying {
    tree: Survey,
    root: OwnedFd,
    /// The path of the root, for messages.
    root_path: PathBuf,
    trash: Trash,
    state: FileTable,
    updated: Updated,
    /// The places of the files that must still be written, by blob.
    wanted: HashMap<Digest, Vec<FilePlace>>,
    share_blocks: AtomicBool,
    /// The user and group id of files and directories, if not those of this process.
    owner: Option<u32>,
}

/// The place of a file: the index of its directory in the tree, and of its entry in that directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FilePlace {
    directory: usize,
    entry: usize,
}

/// A file that will be written.
#[derive(Clone, Copy, Debug)]
struct FileToWrite<'a> {
    spot: FilePlace,
    digest: Digest,
    content: FileContent<'a>,
}

/// The source of a file's content.
#[derive(Clone, Copy, Debug)]
enum FileContent<'a> {
    /// The content, whose digest has been verified.
    Bytes(&'a [u8]),
    /// A file of the store, which may be damaged.
    Blob { path: &'a Path, size: u64 },
}

/// The result of writing a file.
enum Written {
    Done(KeptFile),
    /// The blob's file is missing, or does not match the digest.
    Damaged,
}

impl Laying {
    pub(super) fn begin(
        tree: Survey,
        root: OwnedFd,
        root_path: PathBuf,
        trash: Trash,
        before: &FileTable,
        owner: Option<u32>,
    ) -> Result<Self, WorkspaceError> {
        let mut laying = Self {
            tree: Survey::default(),
            root,
            root_path,
            trash,
            state: FileTable::default(),
            updated: Updated::default(),
            wanted: HashMap::new(),
            share_blocks: AtomicBool::new(true),
            owner,
        };
        laying.compare(&tree, before)?;
        laying.tree = tree;
        Ok(laying)
    }

    /// Returns the tree that is being laid out.
    pub fn tree(&self) -> &Survey {
        &self.tree
    }

    /// Returns about how many bytes on disk the files take that are still to be written.
    pub fn bytes_left(&self) -> u64 {
        let sizes = self
            .wanted
            .values()
            .flatten()
            .filter_map(|spot| size(self.entry(*spot)?));
        sizes.map(|size| size + SLACK).sum()
    }

    pub(super) fn into_parts(self) -> (Trash, FileTable, Updated) {
        (self.trash, self.state, self.updated)
    }

    /// Writes the files whose blobs are complete in a pack. The pack must have been verified.
    ///
    /// # Errors
    /// [`WorkspaceError`] if a file cannot be written.
    pub fn take(&mut self, unpacked: &Unpacked) -> Result<(), WorkspaceError> {
        let whole = unpacked.parts().filter(PackPart::is_whole);
        self.write_all(whole.map(|part| (part.digest, part.bytes)))
    }

    /// Writes the files with these blobs, which must have been verified.
    fn write_all<'b>(
        &mut self,
        blobs: impl Iterator<Item = (Digest, &'b [u8])>,
    ) -> Result<(), WorkspaceError> {
        let mut jobs = Vec::new();
        for (digest, bytes) in blobs {
            let spots = self.wanted.remove(&digest).unwrap_or_default();
            jobs.extend(spots.into_iter().map(|spot| FileToWrite {
                spot,
                digest,
                content: FileContent::Bytes(bytes),
            }));
        }
        self.write(jobs).map(drop)
    }

    /// Writes the remaining files from the store. Returns the digests of the blobs that the store lacks, sorted.
    pub(super) fn rest(&mut self, store: &mut BlobStore) -> Result<Vec<Digest>, WorkspaceError> {
        let mut missing = Vec::new();
        let mut files = Vec::new();
        let mut packs: BTreeMap<PackName, Vec<Digest>> = BTreeMap::new();
        for (digest, spots) in &self.wanted {
            let Some(located) = store.locate(digest) else {
                missing.push(*digest);
                continue;
            };
            let actual = located.size();
            let mut claims = spots.iter().filter_map(|spot| size(self.entry(*spot)?));
            if let Some(claimed) = claims.find(|claimed| *claimed != actual) {
                // Either the tree lies or the file is damaged. A lie must not cost other clients their blob.
                if store.check(digest)? {
                    return Err(WorkspaceError::Size {
                        digest: *digest,
                        claimed,
                        actual,
                    });
                }
                missing.push(*digest);
                continue;
            }
            match located {
                Located::Packed { pack, .. } => packs.entry(pack).or_default().push(*digest),
                Located::File { path, size } => files.push((*digest, path, size)),
            }
        }
        if !missing.is_empty() {
            missing.sort_unstable();
            return Ok(missing);
        }
        for (pack, digests) in packs {
            let body = store.body(pack)?;
            let blob = |digest: &Digest| body.as_ref().and_then(|body| body.get(digest));
            missing.extend(digests.iter().filter(|digest| blob(digest).is_none()));
            self.write_all(
                digests
                    .iter()
                    .filter_map(|digest| Some((*digest, blob(digest)?))),
            )?;
        }
        let mut jobs = Vec::new();
        for (digest, path, size) in &files {
            let content = FileContent::Blob { path, size: *size };
            let spots = self.wanted.remove(digest).unwrap_or_default();
            jobs.extend(spots.into_iter().map(|spot| FileToWrite {
                spot,
                digest: *digest,
                content,
            }));
        }
        for digest in self.write(jobs)? {
            store.damaged(&digest);
            missing.push(digest);
        }
        missing.sort_unstable();
        missing.dedup();
        Ok(missing)
    }

    /// Creates directories and links, removes what the tree does not have, and records which files must be written.
    fn compare(&mut self, tree: &Survey, before: &FileTable) -> Result<(), WorkspaceError> {
        self.make_directories(tree)?;
        let Self {
            root,
            root_path,
            trash,
            state,
            updated,
            wanted,
            owner,
            ..
        } = self;
        let failed = |place, error: Errno| {
            WorkspaceError::io("update", &shown(root_path, place, b""))(error)
        };
        // A job's first test waits for this, and most of it is one system call for each file.
        let found: Vec<_> = (tree.directories.par_iter())
            .map(|place| Differences::find(root, place, before.0.get(&place.path), *owner))
            .collect();
        for (directory, (place, found)) in tree.directories.iter().zip(found).enumerate() {
            let found = found.map_err(|error| failed(place, error))?;
            updated.removed += found
                .clear(root, place, trash)
                .map_err(|error| failed(place, error))?;
            updated.kept += found.kept.len() as u64;
            for (entry, digest) in found.missing {
                wanted
                    .entry(digest)
                    .or_default()
                    .push(FilePlace { directory, entry });
            }
            if !found.kept.is_empty() {
                state.0.insert(place.path.clone(), found.kept);
            }
        }
        Ok(())
    }

    /// Creates the directories of the tree, and gives them their permission bits and their owner.
    fn make_directories(&mut self, tree: &Survey) -> Result<(), WorkspaceError> {
        let Self {
            root,
            root_path,
            trash,
            owner,
            ..
        } = self;
        // The directories on the path to the current one. In a survey, each directory comes after its parent.
        let mut way: Vec<OwnedFd> = Vec::new();
        for place in &tree.directories {
            way.truncate(place.depth);
            let failed =
                |error: Errno| WorkspaceError::io("update", &shown(root_path, place, b""))(error);
            let opened = match way.last() {
                None => root
                    .try_clone()
                    .map_err(WorkspaceError::io("open", root_path))?,
                Some(parent) => {
                    let name = place
                        .path
                        .rsplit(|byte| *byte == b'/')
                        .next()
                        .unwrap_or_default();
                    enter(parent, name, trash).map_err(failed)?
                }
            };
            confined::set_directory_mode(&opened).map_err(failed)?;
            confined::give(&opened, *owner).map_err(failed)?;
            way.push(opened);
        }
        Ok(())
    }

    /// Writes files, on all cores. Returns the digests of blobs that are missing or damaged.
    fn write(&mut self, mut jobs: Vec<FileToWrite<'_>>) -> Result<Vec<Digest>, WorkspaceError> {
        // Each thread opens one directory at a time: a large tree has more directories than a process may have
        // descriptors.
        jobs.sort_unstable_by_key(|job| job.spot);
        let chunks: Vec<_> = jobs
            .chunk_by(|a, b| a.spot.directory == b.spot.directory)
            .flat_map(|jobs| jobs.chunks(AT_A_TIME))
            .collect();
        let written: Vec<_> = chunks
            .into_par_iter()
            .flat_map_iter(|jobs| self.write_some(jobs))
            .collect();
        let mut damaged = Vec::new();
        let mut result = Ok(());
        for (FileToWrite { spot, digest, .. }, written) in written {
            match written {
                Ok(Written::Done(kept)) => {
                    self.updated.written += 1;
                    self.updated.bytes += kept.stamp.size;
                    let Some(place) = self.tree.directories.get(spot.directory) else {
                        continue;
                    };
                    let Some(entry) = place.directory.entries().get(spot.entry) else {
                        continue;
                    };
                    let name = entry.name.as_bytes().to_vec();
                    match self.state.0.get_mut(&place.path) {
                        Some(files) => files.insert(name, kept),
                        None => self
                            .state
                            .0
                            .entry(place.path.clone())
                            .or_default()
                            .insert(name, kept),
                    };
                }
                Ok(Written::Damaged) => damaged.push(digest),
                Err(error) => result = result.and(Err(error)),
            }
        }
        result.map(|()| damaged)
    }

    /// Writes files of one directory.
    fn write_some<'j>(
        &self,
        jobs: &[FileToWrite<'j>],
    ) -> Vec<(FileToWrite<'j>, Result<Written, WorkspaceError>)> {
        let place = jobs
            .first()
            .and_then(|job| self.tree.directories.get(job.spot.directory));
        let directory = place
            .ok_or(Errno::NOENT)
            .and_then(|place| confined::open_path(&self.root, &place.path));
        let write = |job: &FileToWrite<'j>| -> io::Result<Written> {
            let directory = directory.as_ref().map_err(|error| *error)?;
            let entry = self.entry(job.spot).ok_or(Errno::NOENT)?;
            write_file(directory, entry, job, &self.share_blocks, self.owner)
        };
        let write = |job: &FileToWrite<'j>| {
            let written = write(job).map_err(|error| {
                let name = self
                    .entry(job.spot)
                    .map_or(&b""[..], |entry| entry.name.as_bytes());
                let path = place.map_or_else(
                    || self.root_path.clone(),
                    |p| shown(&self.root_path, p, name),
                );
                WorkspaceError::io("write", &path)(error)
            });
            (*job, written)
        };
        jobs.iter().map(write).collect()
    }

    fn entry(&self, spot: FilePlace) -> Option<&DirectoryEntry> {
        self.tree
            .directories
            .get(spot.directory)?
            .directory
            .entries()
            .get(spot.entry)
    }
}

/// Returns the size that the tree states for a file.
fn size(entry: &DirectoryEntry) -> Option<u64> {
    match entry.node {
        EntryKind::File { size, .. } => Some(size),
        _ => None,
    }
}

/// Returns the path of an entry, for messages.
fn shown(root: &Path, directory: &SurveyedDirectory, name: &[u8]) -> PathBuf {
    let part = |bytes| Path::new(OsStr::from_bytes(bytes));
    root.join(part(&directory.path)).join(part(name))
}

/// Writes a file that does not exist. If this fails, the next update writes it again, since the state does not mention
/// it.
fn write_file(
    directory: &OwnedFd,
    entry: &DirectoryEntry,
    job: &FileToWrite<'_>,
    share_blocks: &AtomicBool,
    owner: Option<u32>,
) -> io::Result<Written> {
    let EntryKind::File { mode, .. } = entry.node else {
        return Err(Errno::INVAL.into());
    };
    let mode = mode.bits().into();
    let name = entry.name.as_bytes();
    let done = |file: &File| -> io::Result<Written> {
        let stamp = confined::finish(file, mode, owner)?;
        Ok(Written::Done(KeptFile {
            digest: job.digest,
            stamp,
        }))
    };
    let (path, size) = match job.content {
        FileContent::Bytes(bytes) => {
            let mut file = confined::create(directory, name, mode)?;
            file.write_all(bytes)?;
            return done(&file);
        }
        FileContent::Blob { path, size } => (path, size),
    };
    let blob = match File::open(path) {
        Err(error) if is_damage(&error) => return Ok(Written::Damaged),
        blob => blob?,
    };
    let file = confined::create(directory, name, mode)?;
    // One byte more shows that the file is too long.
    let bytes = (&blob).take(size.saturating_add(1));
    let read = if share_blocks.load(Ordering::Relaxed)
        && rustix::fs::ioctl_ficlone(&file, &blob).is_ok()
    {
        digest_of(bytes)
    } else {
        share_blocks.store(false, Ordering::Relaxed);
        copy_and_digest(bytes, &file)?
    };
    match read {
        Ok(digest) if digest == job.digest => done(&file),
        Err(error) if !is_damage(&error) => Err(error),
        _ => Ok(Written::Damaged),
    }
}
