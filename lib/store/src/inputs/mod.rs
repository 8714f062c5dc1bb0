//! The client side of input transfer: builds a Merkle tree from files on disk, and packs the blobs
//! that a peer lacks.
//!
//! [`scan`] reads an [`InputSelection`] into a [`MerkleTree`] in parallel, skipping large files whose digests
//! are in the [`StatCache`]. [`PackIterator`] then yields the blobs that a peer requests. A
//! [`WatchedFile`] detects whether a file has changed since the run started.
//!
//! Everything here blocks on disk I/O or uses all cores, so it must not be called on an arbiter
//! thread.
//!
//! Permissions are preserved, except for the setuid, setgid and sticky bits, and directories get
//! mode 755. A file that is deleted during the scan, such as a test's temporary file, is left out
//! unless a suite or the user refers to it. Files between 1 and 256 MiB are sent as deltas if the
//! peer has one of the last eight versions.

mod bases;
mod file;
mod packs;
mod programs;
mod reader;
mod stat_cache;
#[cfg(test)]
mod tests;
mod tree;
mod unreadable;
mod walk;
mod watched;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use flotilla_messages::inputs::{Digest, DirectoryError, EntryNameError, PackError};
use flotilla_os::files::FileStamp;
use flotilla_os::{PathExt, ReadRoot};

pub use self::bases::DeltaBaseCache;
pub use self::packs::PackIterator;
pub use self::programs::{ProgramNeedsRule, TreeAdjustments};
pub use self::reader::BlobReader;
pub use self::stat_cache::StatCache;
use self::stat_cache::{StatRecord, today};
use self::tree::TreeBuilder;
pub use self::tree::{BlobSource, MerkleTree, ScanStats, UnsentInputs};
pub use self::unreadable::UnreadableInputs;
pub use self::walk::EXCLUDED;
use self::walk::{FoundFile, SymlinkBoundary, WalkRoot, has_vanished, is_own_place, walk};
pub use self::watched::{ChangeKind, FileStatus, ScannedFile, WatchedFile};
use crate::exclusion::{ExclusionPattern, is_excluded};

/// The files and directories to send.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(Default))]
pub struct InputSelection {
    /// The root of the tests. A *place* in the tree is a path relative to it. If the root is
    /// restricted, only what it allows is sent.
    pub root: ReadRoot,
    /// Files and directories below the root, relative to it. An empty path selects everything. A
    /// file may be selected several times.
    pub chosen: Vec<PathBuf>,
    /// Those of `chosen` that nothing names, and that were only found by listing a directory. Like
    /// the entries below a chosen directory, they may have vanished by the time they are read.
    pub optional: BTreeSet<PathBuf>,
    /// Places at or below a symlink that leads out of the root. They are sent as the files and
    /// directories that they are there, in place of the link.
    pub linked: Vec<PathBuf>,
    /// If set, the only entries at or below `chosen` and `linked` that may be sent. Others may have
    /// appeared since the selection was made, and nothing has checked whether they are secrets.
    pub admitted: Option<Arc<HashSet<PathBuf>>>,
    /// Additional files and directories, which may be outside the root.
    pub placed: Vec<MappedPath>,
    /// Credential files, and the files and directories that the run writes. They are matched by
    /// inode, so they are excluded under any path.
    pub withheld: Vec<PathBuf>,
    /// What the user excludes.
    pub excluded: Vec<ExclusionPattern>,
    /// Set if tests may start any program of the selection, whose libraries are then sent too.
    pub program_rule: Option<Arc<dyn ProgramNeedsRule>>,
}

/// A file or directory, such as the engine, that is mapped to a given place in the tree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MappedPath {
    /// The path on disk. A link is followed.
    pub source: PathBuf,
    /// The place in the tree, relative to the root.
    pub place: PathBuf,
}

/// Builds the tree for a selection. Large files that are unchanged according to the cache are not
/// read. Other large files are added to the cache, which the caller must [save](StatCache::save).
///
/// Files keep their [`FileMode`](flotilla_messages::inputs::FileMode); directories have no mode.
/// Symlinks found by the walk are not followed, and [`EXCLUDED`] is skipped. So is an entry that
/// vanishes meanwhile, unless the selection names it: tests may already be running. Blocks, and uses
/// all cores.
///
/// # Errors
/// [`ScanError`], with the path, for anything that cannot be sent and is not recorded in
/// [`UnsentInputs`].
pub fn scan(selection: &InputSelection, cache: &mut StatCache) -> Result<MerkleTree, ScanError> {
    let root = selection
        .root
        .real_path()
        .map_err(ScanError::io(&*selection.root))?;
    let base = SymlinkBoundary {
        root: root.clone(),
        tree_path: PathBuf::new(),
        is_placed: false,
        admitted: selection.admitted.clone(),
    };
    let mut starts = Vec::new();
    for tree_path in outermost(&selection.chosen)? {
        starts.push(WalkRoot {
            path: root.join(&tree_path),
            is_named: !selection.optional.contains(&tree_path),
            tree_path,
            base: base.clone(),
        });
    }
    let mut unsent = UnsentInputs::default();
    starts.extend(linked_starts(&selection.linked, &base, &mut unsent)?);
    starts.extend(placed_starts(&selection.placed, &mut unsent)?);
    starts.retain(|start| {
        // The user's patterns, such as `.*` or `lib/`, don't mean the places that we made up.
        let is_place_excluded = !is_own_place(&start.tree_path)
            && is_excluded(&root.join(&start.tree_path), &selection.excluded);
        !is_place_excluded && !is_excluded(&start.path, &selection.excluded)
    });
    // The walk does not follow links, so only the path to a starting point can lead outside the
    // root.
    for WalkRoot { path, is_named, .. } in starts.iter().filter(|start| !start.path.is_symlink()) {
        match selection.root.check(path) {
            Err(error) if *is_named || !has_vanished(&error) => {
                return Err(ScanError::io(path)(error));
            }
            _ => {}
        }
    }
    let withheld: Vec<_> = selection
        .withheld
        .iter()
        .flat_map(fs::metadata)
        .map(|meta| FileStamp::from(&meta))
        .collect();

    let mut walked = walk(&starts, cache, &withheld, &selection.excluded)?;
    let programs = match &selection.program_rule {
        Some(rule) => rule.apply(&programs::executables(&walked, &root)),
        None => TreeAdjustments::default(),
    };
    programs.insert_stubs(&mut walked, &root);
    // These need none of the checks above, since they are inside the root and not excluded.
    let starts = placed_starts(&programs.libraries, &mut unsent)?;
    walked.extend(walk(&starts, cache, &withheld, &selection.excluded)?);

    let mut leaves = Vec::new();
    let mut found = Vec::new();
    let mut links = Vec::new();
    for directory in walked {
        leaves.push((directory.tree_path, directory.leaves));
        found.push(directory.files);
        links.extend(directory.links);
        unsent.reasons.extend(directory.unsent);
    }
    let all = || found.iter().flatten();
    let day = today();
    let cacheable = all()
        .filter(|found| found.is_cacheable)
        .map(|FoundFile { file, .. }| StatRecord {
            stat: file.stat,
            digest: file.digest,
            day,
        });
    cache.absorb(cacheable.collect());

    let directories = || {
        let mut builder = TreeBuilder::default();
        for (tree_path, leaves) in leaves {
            builder.insert(&tree_path, leaves)?;
        }
        builder.finish()
    };
    // Both steps sort all files while the first peer is waiting, so run them in parallel.
    let ((files, counts), directories) = rayon::join(|| sources(all()), directories);
    let (root_digest, directories) = directories?;
    let mut scanned: Vec<_> = found
        .into_iter()
        .flatten()
        .map(|found| found.file)
        .collect();
    if !programs.stubs.is_empty() {
        // A stub differs from the file on disk, which must not count as an edit.
        scanned.retain(|file| {
            !file
                .path
                .strip_prefix(&root)
                .is_ok_and(|place| programs.stubs.contains_key(place))
        });
    }
    scanned.extend(linked(links, &scanned));
    let named = selection.chosen.iter();
    let named = named.filter(|place| !selection.optional.contains(*place));
    let placed = selection.placed.iter().map(|file| file.source.clone());
    let required = named.chain(&unsent.placed).map(|place| root.join(place));
    let required = required.chain(placed).collect();
    Ok(MerkleTree {
        on_disk: selection.root.clone(),
        root: root_digest,
        directories,
        files,
        counts,
        unsent,
        required,
        scanned,
        programs,
    })
}

/// Returns the starting points for [`InputSelection::linked`], and records their places.
fn linked_starts(
    linked: &[PathBuf],
    base: &SymlinkBoundary,
    unsent: &mut UnsentInputs,
) -> Result<Vec<WalkRoot>, ScanError> {
    let mut places = Vec::new();
    for place in linked {
        let tree_path = confined(place)?;
        let path = base.root.join(&tree_path);
        places.push((tree_path, path.real_path().map_err(ScanError::io(path))?));
    }
    places.sort();
    // A further link may lead out of the directory that seems to contain a place.
    places.dedup_by(|(place, real), (outer, outer_real)| {
        place.starts_with(&*outer) && real.starts_with(&*outer_real)
    });
    let mut starts = Vec::new();
    for (tree_path, real) in places {
        unsent.placed.push(tree_path.clone());
        // A directory keeps its path below the root, to which exclusions refer. The trailing slash
        // makes the system follow a link there.
        let path = if real.is_dir() {
            base.root.join(&tree_path).join("")
        } else {
            real
        };
        starts.push(WalkRoot {
            path,
            tree_path,
            base: base.clone(),
            is_named: true,
        });
    }
    Ok(starts)
}

/// Returns the starting points for files that are placed, and records their places.
fn placed_starts(
    placed: &[MappedPath],
    unsent: &mut UnsentInputs,
) -> Result<Vec<WalkRoot>, ScanError> {
    let mut starts = Vec::new();
    for MappedPath { source, place } in placed {
        let tree_path = confined(place)?;
        let path = source.real_path().map_err(ScanError::io(source))?;
        let base = SymlinkBoundary {
            root: path.clone(),
            tree_path: tree_path.clone(),
            is_placed: true,
            admitted: None,
        };
        unsent.placed.push(tree_path.clone());
        starts.push(WalkRoot {
            path,
            tree_path,
            base,
            is_named: true,
        });
    }
    Ok(starts)
}

/// Returns the first file of each blob, and the counts of all files.
fn sources<'a>(
    found: impl Iterator<Item = &'a FoundFile>,
) -> (BTreeMap<Digest, BlobSource>, ScanStats) {
    let mut numbered = Vec::new();
    let mut counts = ScanStats::default();
    for found in found {
        counts.files += 1;
        counts.bytes += found.file.stat.size;
        counts.read += u64::from(found.read);
        // A valid tree has fewer than `u32::MAX` files.
        numbered.push((
            found.file.digest,
            u32::try_from(counts.files).unwrap_or(u32::MAX),
            found,
        ));
    }
    // Sorting and collecting is much faster than inserting into the map one by one.
    numbered.sort_unstable_by_key(|(digest, order, _)| (*digest, *order));
    numbered.dedup_by_key(|(digest, ..)| *digest);
    let source = |(digest, order, FoundFile { file, content, .. }): (_, _, &FoundFile)| {
        (
            digest,
            BlobSource {
                path: file.path.clone(),
                size: file.stat.size,
                order,
                content: content.clone(),
            },
        )
    };
    (numbered.into_iter().map(source).collect(), counts)
}

/// Returns the symlinks that point to one of these files, each with that file's digest and
/// metadata.
fn linked(links: Vec<PathBuf>, files: &[ScannedFile]) -> Vec<ScannedFile> {
    if links.is_empty() {
        return Vec::new();
    }
    let by_inode: HashMap<_, _> = files
        .iter()
        .map(|file| ((file.stat.device, file.stat.inode), file))
        .collect();
    let follow = |path: PathBuf| {
        let FileStamp { device, inode, .. } = FileStamp::from(&fs::metadata(&path).ok()?);
        Some(ScannedFile {
            path,
            ..**by_inode.get(&(device, inode))?
        })
    };
    links.into_iter().filter_map(follow).collect()
}

/// Returns the paths that are not inside any of the others.
fn outermost(chosen: &[PathBuf]) -> Result<Vec<PathBuf>, ScanError> {
    let mut chosen = chosen
        .iter()
        .map(|path| confined(path))
        .collect::<Result<Vec<_>, _>>()?;
    // Paths are sorted by components, so everything in a directory comes right after it.
    chosen.sort();
    chosen.dedup_by(|path, before| path.starts_with(&*before));
    Ok(chosen)
}

/// Returns the path without `.`; an error if it contains `..` or is absolute.
fn confined(path: &Path) -> Result<PathBuf, ScanError> {
    let part = |component| match component {
        Component::Normal(name) => Some(Ok(name)),
        Component::CurDir => None,
        _ => Some(Err(ScanError::Outside(path.to_owned()))),
    };
    path.components().filter_map(part).collect()
}

/// An error building the tree for a selection.
#[derive(Debug, thiserror::Error)]
pub enum ScanError {
    /// A file or directory cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The underlying OS error.
        source: io::Error,
    },
    /// Files or directories cannot be read, and the user could exclude them.
    #[error(transparent)]
    Unreadable(UnreadableInputs),
    /// A path of the selection is absolute, contains `..`, or is empty where a name is needed.
    #[error("cannot send {}: not a path below the root", .0.display())]
    Outside(PathBuf),
    /// A link that another machine cannot follow.
    #[error("cannot send {}: it links to {}, which is outside {}", path.display(), target.display(), root.display())]
    LinkEscapes {
        /// The link.
        path: PathBuf,
        /// The link's target.
        target: PathBuf,
        /// The directory that must contain the target.
        root: PathBuf,
    },
    /// A pipe, a socket or a device.
    #[error("cannot send {}: not a file, a directory or a link", .0.display())]
    Special(PathBuf),
    /// The file is being written, for example by a build that is still in progress.
    #[error("cannot send {}: it changed while it was being read", .0.display())]
    ChangedWhileRead(PathBuf),
    /// Two different entries have the same place.
    #[error("cannot send {}: another input has the same path", .0.display())]
    Conflict(PathBuf),
    /// A name that a tree cannot contain.
    #[error("cannot send {}: {source}", path.display())]
    Name {
        /// The path with the name.
        path: PathBuf,
        /// What is wrong with the name.
        source: EntryNameError,
    },
    /// A directory that a tree cannot contain.
    #[error("cannot send {}: {source}", path.display())]
    Directory {
        /// The directory's place in the tree.
        path: PathBuf,
        /// What is wrong with the directory.
        source: DirectoryError,
    },
}

impl ScanError {
    /// Returns a function for `map_err` that wraps an I/O error.
    fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }
}

/// An error sending a blob. The tree no longer matches the disk and must be scanned again.
#[derive(Debug, thiserror::Error)]
pub enum SendError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The underlying OS error.
        source: io::Error,
    },
    /// The file has changed since the scan.
    #[error("cannot send {}: it has changed since the run began\n\
         help: if tests write it, exclude it with --inputs '!PATH'", .0.display())]
    Changed(PathBuf),
    /// The peer requests a blob that it was not offered.
    #[error("cannot send blob {0}: it is not in the tree")]
    NotInTree(Digest),
    /// A pack cannot be made.
    #[error("cannot send: {0}")]
    Pack(#[from] PackError),
}

impl SendError {
    /// Converts a read error. An unexpected end of file means that the file has changed.
    fn reading(path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::UnexpectedEof => Self::Changed(path),
            _ => Self::Io { path, source },
        }
    }
}
