//! Walks directories and reads their files in parallel.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, FileType};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use flotilla_messages::file_times::is_settled;
use flotilla_messages::inputs::{EntryKind, EntryName, FileMode, SymlinkTarget};
use flotilla_messages::packet::RESERVED;
use flotilla_os::files::{DirectoryHandle, FileStamp};
use flotilla_os::{PathExt, unix_nanos};
use rayon::Scope;

use super::ScanError;
use super::file::{self, BUFFER, FileLocation, HashedFile};
use super::stat_cache::{StatCache, may_cache};
use super::unreadable::{UnreadableEntry, UnreadableInputs};
use super::watched::ScannedFile;
use crate::exclusion::ExclusionPattern;

/// Names of directories that no test reads and that change all the time. Entries with these names
/// are skipped when a directory is listed, even if they are files.
pub const EXCLUDED: [&str; 6] = [".git", ".hg", ".jj", ".svn", "__pycache__", ".flotilla"];

/// Maximum bytes of file content cached in memory to avoid reading it twice. This is enough for all
/// files of a suite that a peer has never seen.
const MAX_KEPT_BYTES: u64 = 96 << 20;
/// The number of entries of one directory that a thread reads at a time.
const ENTRIES_PER_TASK: usize = 256;
/// The size in bytes of the memory blocks that files are read into. Cached content stays in its
/// block.
const BLOCK: usize = 4 << 20;

/// A starting point of a walk. If it is a symlink, it is not followed.
pub(super) struct WalkRoot {
    pub path: PathBuf,
    /// The place in the tree.
    pub tree_path: PathBuf,
    pub base: SymlinkBoundary,
    /// Whether it must exist.
    pub is_named: bool,
}

/// A directory that symlinks must not escape, and its place in the tree. Its path contains no
/// symlinks.
#[derive(Clone)]
pub(super) struct SymlinkBoundary {
    pub root: PathBuf,
    pub tree_path: PathBuf,
    /// Whether it is [`MappedPath`](super::MappedPath), in which case all of it must be sent, because every
    /// test needs the engine.
    pub is_placed: bool,
    /// See [`InputSelection::admitted`](super::InputSelection::admitted).
    pub admitted: Option<Arc<HashSet<PathBuf>>>,
}

impl SymlinkBoundary {
    fn admits(&self, tree_path: &Path) -> bool {
        let admitted = self.admitted.as_ref();
        admitted.is_none_or(|places| places.contains(tree_path))
    }
}

/// Some or all of a directory's entries, excluding subdirectories.
#[derive(Default)]
pub(super) struct FoundDirectory {
    /// The place in the tree.
    pub tree_path: PathBuf,
    /// The files and symlinks, as tree entries.
    pub leaves: Vec<(EntryName, EntryKind)>,
    pub files: Vec<FoundFile>,
    /// The paths of the links on disk.
    pub links: Vec<PathBuf>,
    /// The places that cannot be sent, each with the reason.
    pub unsent: Vec<(PathBuf, String)>,
}

/// A regular file.
pub(super) struct FoundFile {
    pub file: ScannedFile,
    /// The content, if it is kept.
    pub content: Option<Bytes>,
    /// Whether it was read because it was not in the cache.
    pub read: bool,
    /// Whether the cache may keep its digest.
    pub is_cacheable: bool,
}

/// Returns everything at and below the starting points, sorted by place and name because
/// neighboring files compress better together. Anything with the same inode as an entry of
/// `withheld` is left out, as are the `excluded` paths below the starting points.
///
/// # Errors
/// The first [`ScanError`] in that order, or else [`ScanError::Unreadable`].
pub(super) fn walk(
    starts: &[WalkRoot],
    cache: &StatCache,
    withheld: &[FileStamp],
    excluded: &[ExclusionPattern],
) -> Result<Vec<FoundDirectory>, ScanError> {
    let walk = Walk::new(cache, withheld, excluded);
    rayon::scope(|scope| {
        for start in starts {
            let walk = &walk;
            scope.spawn(move |scope| walk.start(start, scope));
        }
    });
    walk.finish()
}

/// Whether a place is one that we made up, for a file that has none in the project.
pub(super) fn is_own_place(tree_path: &Path) -> bool {
    tree_path.iter().any(|name| name == RESERVED)
}

/// Whether an error means that an entry was removed after it was listed. NFS reports that as a stale
/// handle.
pub(super) fn has_vanished(error: &io::Error) -> bool {
    use io::ErrorKind::{NotADirectory, NotFound, StaleNetworkFileHandle};
    matches!(
        error.kind(),
        NotFound | NotADirectory | StaleNetworkFileHandle
    )
}

/// The sort key of a result: the directory's place, and the name of the result's first entry.
type Position = (PathBuf, PathBuf);

/// The state shared by the threads of a walk.
struct Walk<'a> {
    cache: &'a StatCache,
    withheld: &'a [FileStamp],
    excluded: &'a [ExclusionPattern],
    /// The bytes of content that may still be kept.
    room: AtomicU64,
    /// The unused remainders of blocks that no thread is currently reading into.
    blocks: Mutex<Vec<BytesMut>>,
    found: Mutex<Vec<(Position, Result<FoundDirectory, ScanError>)>>,
    unreadable: Mutex<Vec<UnreadableEntry>>,
}

impl<'a> Walk<'a> {
    fn new(
        cache: &'a StatCache,
        withheld: &'a [FileStamp],
        excluded: &'a [ExclusionPattern],
    ) -> Self {
        Self {
            cache,
            withheld,
            excluded,
            room: AtomicU64::new(MAX_KEPT_BYTES),
            blocks: Mutex::default(),
            found: Mutex::default(),
            unreadable: Mutex::default(),
        }
    }

    /// Returns the results in an order that doesn't depend on the threads.
    fn finish(self) -> Result<Vec<FoundDirectory>, ScanError> {
        let mut found = self
            .found
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner);
        found.sort_by(|(one, _), (other, _)| one.cmp(other));
        let found = found.into_iter().map(|(_, found)| found);
        let found = found.collect::<Result<_, _>>()?;
        let mut unreadable = self
            .unreadable
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner);
        if unreadable.is_empty() {
            return Ok(found);
        }
        unreadable.sort_by(|one, other| one.tree_path.cmp(&other.tree_path));
        unreadable.dedup_by(|one, other| one.tree_path == other.tree_path);
        Err(ScanError::Unreadable(UnreadableInputs(unreadable)))
    }

    fn start<'s>(&'s self, start: &'s WalkRoot, scope: &Scope<'s>) {
        let WalkRoot {
            path,
            tree_path,
            base,
            ..
        } = start;
        let found = match (
            fs::symlink_metadata(path),
            tree_path.parent().zip(tree_path.file_name()),
        ) {
            (Ok(_), _) if !base.admits(tree_path) => return,
            (Ok(meta), _) if meta.is_dir() => {
                self.directory(path, tree_path, start, scope);
                return;
            }
            (Ok(meta), Some((parent, name))) => {
                let mut found = FoundDirectory {
                    tree_path: parent.into(),
                    ..FoundDirectory::default()
                };
                self.add(
                    &mut found,
                    name,
                    FileLocation::new(path),
                    meta.file_type(),
                    base,
                )
                .map(|()| found)
            }
            (Ok(_), None) => Err(ScanError::Outside(tree_path.clone())),
            (Err(error), _) => Err(ScanError::io(path)(error)),
        };
        match found {
            Ok(found) => self.push_result((tree_path.clone(), PathBuf::new()), Ok(found)),
            Err(error) => self.push_error(error, tree_path, start),
        }
    }

    /// Lists a directory. Its entries are processed as separate tasks, so that stack usage does not
    /// grow with the depth of the tree.
    fn directory<'s>(
        &'s self,
        path: &Path,
        tree_path: &Path,
        start: &'s WalkRoot,
        scope: &Scope<'s>,
    ) {
        if fs::metadata(path).is_ok_and(|meta| self.is_withheld(&FileStamp::from(&meta))) {
            return;
        }
        let empty = || FoundDirectory {
            tree_path: tree_path.into(),
            ..FoundDirectory::default()
        };
        let (directories, mut others): (Vec<_>, Vec<_>) = match list(path, self.excluded) {
            Ok(mut entries) => {
                entries.retain(|(name, _)| start.base.admits(&tree_path.join(name)));
                entries.into_iter().partition(|(_, kind)| kind.is_dir())
            }
            Err(error) => {
                self.push_error(ScanError::io(path)(error), tree_path, start);
                return;
            }
        };
        if others.is_empty() {
            self.push_result((tree_path.into(), PathBuf::new()), Ok(empty()));
        }
        while !others.is_empty() {
            let some = others.split_off(others.len().saturating_sub(ENTRIES_PER_TASK));
            let position = (
                tree_path.to_owned(),
                some.first()
                    .map(|(name, _)| name.into())
                    .unwrap_or_default(),
            );
            let path = path.to_owned();
            let found = empty();
            scope.spawn(move |_| {
                if let Some(found) = self.add_all(found, &path, &some, start) {
                    self.push_result(position, Ok(found));
                }
            });
        }
        for (name, _) in directories {
            let path = path.join(&name);
            let tree_path = tree_path.join(&name);
            scope.spawn(move |scope| self.directory(&path, &tree_path, start, scope));
        }
    }

    fn is_withheld(&self, stat: &FileStamp) -> bool {
        self.withheld
            .iter()
            .any(|other| (other.device, other.inode) == (stat.device, stat.inode))
    }

    fn push_result(&self, position: Position, found: Result<FoundDirectory, ScanError>) {
        flotilla_os::lock(&self.found).push((position, found));
    }

    /// Records that the entry at `tree_path`, which is `start` or below it, cannot be sent.
    fn push_error(&self, error: ScanError, tree_path: &Path, start: &WalkRoot) {
        let is_named = start.is_named && tree_path == start.tree_path;
        match error {
            ScanError::Io { source, .. } if has_vanished(&source) && !is_named => {}
            // An exclusion is no remedy for a missing input, and cannot name a place that we made up.
            ScanError::Io { path, source }
                if !has_vanished(&source) && !is_own_place(tree_path) =>
            {
                flotilla_os::lock(&self.unreadable).push(UnreadableEntry {
                    path,
                    tree_path: tree_path.into(),
                    source,
                });
            }
            error => self.push_result((tree_path.into(), PathBuf::new()), Err(error)),
        }
    }

    /// Adds these entries of the directory at `path`. Returns `None` if that cannot be opened.
    fn add_all(
        &self,
        mut to: FoundDirectory,
        path: &Path,
        entries: &[(OsString, FileType)],
        start: &WalkRoot,
    ) -> Option<FoundDirectory> {
        let directory = DirectoryHandle::open(path)
            .map_err(|error| self.push_error(ScanError::io(path)(error), &to.tree_path, start))
            .ok()?;
        to.leaves.reserve(entries.len());
        to.files.reserve(entries.len());
        for (name, kind) in entries {
            let location = FileLocation {
                directory: Some(&directory),
                name: name.as_ref(),
                path: &path.join(name),
            };
            if let Err(error) = self.add(&mut to, name, location, *kind, &start.base) {
                self.push_error(error, &to.tree_path.join(name), start);
            }
        }
        Some(to)
    }

    /// Adds a non-directory entry. `name` is its name in the tree.
    fn add(
        &self,
        to: &mut FoundDirectory,
        name: &OsStr,
        location: FileLocation<'_>,
        kind: FileType,
        base: &SymlinkBoundary,
    ) -> Result<(), ScanError> {
        let path = location.path;
        let tree_path = || to.tree_path.join(name);
        let leaf = if kind.is_file() {
            let found = self.file(location)?;
            let ScannedFile { digest, stat, .. } = found.file;
            if self.is_withheld(&stat) {
                return Ok(());
            }
            to.files.push(found);
            Ok(EntryKind::File {
                digest,
                size: stat.size,
                mode: FileMode::from_stat(stat.mode),
            })
        } else if kind.is_symlink() {
            let tree_path = tree_path();
            let target = link_target(&base.root, tree_path.trim_prefix(&base.tree_path), path);
            target
                .map(|target| EntryKind::Symlink { target })
                .inspect(|_| to.links.push(path.into()))
        } else {
            Err(ScanError::Special(path.into()))
        };
        match leaf {
            Ok(leaf) => {
                let name =
                    EntryName::new(name.as_encoded_bytes()).map_err(|source| ScanError::Name {
                        path: tree_path(),
                        source,
                    })?;
                to.leaves.push((name, leaf));
            }
            Err(error @ (ScanError::LinkEscapes { .. } | ScanError::Special(_)))
                if !base.is_placed =>
            {
                to.unsent.push((tree_path(), error.to_string()));
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Finds the digest of a file: in the cache, or by reading it.
    fn file(&self, location: FileLocation<'_>) -> Result<FoundFile, ScanError> {
        let began = unix_nanos();
        let path = location.path.to_owned();
        // A small file is read straight into a large block, and if its content is kept, it stays
        // there: the block is split, and the next file is read into the rest. That saves an
        // allocation and a copy for each of many thousands of files.
        let blocks = || flotilla_os::lock(&self.blocks);
        let unused = blocks().pop().filter(|block| block.len() >= BUFFER);
        let mut block = unused.unwrap_or_else(|| BytesMut::zeroed(BLOCK));
        let buffer = &mut block[..BUFFER];

        let cached = self.cached(location, began);
        let read = cached.is_none();
        let HashedFile {
            digest,
            stat,
            is_in_buffer,
        } = match cached {
            Some(hashed) => hashed,
            None => file::digest(location, buffer)?,
        };

        let take = |left: u64| left.checked_sub(stat.size);
        let is_kept = is_in_buffer && self.room.try_update(Relaxed, Relaxed, take).is_ok();
        let content = is_kept.then(|| block.split_to(stat.size as usize).freeze());
        blocks().push(block);
        let is_cacheable = may_cache(&path, &stat, began);
        let file = ScannedFile {
            path,
            digest,
            stat,
            settled: is_settled(stat.changed, began),
        };
        Ok(FoundFile {
            file,
            content,
            read,
            is_cacheable,
        })
    }

    /// Looks a file up in the cache. Errors are ignored here, since reading the file will hit them
    /// again.
    fn cached(&self, location: FileLocation<'_>, began: i64) -> Option<HashedFile> {
        let stat = location
            .stat()
            .ok()?
            .filter(|stat| may_cache(location.path, stat, began))?;
        Some(HashedFile {
            digest: self.cache.get(&stat)?,
            stat,
            is_in_buffer: false,
        })
    }
}

/// Returns the entries of a directory, sorted by name, without [`EXCLUDED`] and the `excluded` paths.
fn list(path: &Path, excluded: &[ExclusionPattern]) -> io::Result<Vec<(OsString, FileType)>> {
    let mut entries = Vec::new();
    let real = if excluded.is_empty() {
        path.to_owned()
    } else {
        path.real_path()?
    };
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let name = entry.file_name();
        // Some file systems don't list types, so this may need another look at the entry.
        let kind = match entry.file_type() {
            Err(error) if has_vanished(&error) => continue,
            kind => kind?,
        };
        let is_unwanted = excluded.iter().any(|exclusion| {
            exclusion.matches(&entry.path(), kind.is_dir())
                || (real != path && exclusion.matches(&real.join(&name), kind.is_dir()))
        });
        if !is_unwanted && !EXCLUDED.iter().any(|excluded| name == *excluded) {
            entries.push((name, kind));
        }
    }
    entries.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    Ok(entries)
}

/// Returns the target of the link at `path`, which is at `tree_path` below `root`. `root` must
/// not contain links.
///
/// A target that lexically stays inside the root is kept unchanged, even if it is dangling. Any
/// other target, such as an absolute one, is accepted if it resolves to something inside the root,
/// and is rewritten as the shortest relative path.
fn link_target(root: &Path, tree_path: &Path, path: &Path) -> Result<SymlinkTarget, ScanError> {
    let text = fs::read_link(path).map_err(ScanError::io(path))?;
    let depth = tree_path.components().count().saturating_sub(1);
    if let Ok(target) = SymlinkTarget::new(text.as_os_str().as_encoded_bytes())
        && target.levels_up() <= depth
    {
        return Ok(target);
    }
    let inside = path.real_path().ok().and_then(|real| {
        let inside = relative(
            tree_path.parent().unwrap_or(Path::new("")),
            real.strip_prefix(root).ok()?,
        );
        SymlinkTarget::new(&inside).ok()
    });
    inside.ok_or_else(|| ScanError::LinkEscapes {
        path: path.to_owned(),
        target: text,
        root: root.to_owned(),
    })
}

/// Returns the path from the directory `from` to `to`. Both are below the same root.
fn relative(from: &Path, to: &Path) -> Vec<u8> {
    match pathdiff::diff_paths(to, from) {
        Some(path) if path != Path::new("") => path.into_os_string().into_encoded_bytes(),
        _ => b".".to_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a directory with the file `kept`, as if it had been listed with more entries.
    #[test]
    fn entries_that_vanish_after_their_listing_are_left_out() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().real_path().unwrap();
        fs::write(root.join("kept"), "").unwrap();
        fs::write(root.join("file"), "").unwrap();
        std::os::unix::fs::symlink("kept", root.join("link")).unwrap();
        let entries = list(&root, &[]).unwrap();
        fs::remove_file(root.join("file")).unwrap();
        fs::remove_file(root.join("link")).unwrap();

        let cache = StatCache::load("/nowhere/cache");
        let walk = Walk::new(&cache, &[], &[]);
        let start = WalkRoot {
            path: root.clone(),
            tree_path: PathBuf::new(),
            base: SymlinkBoundary {
                root: root.clone(),
                tree_path: PathBuf::new(),
                is_placed: false,
                admitted: None,
            },
            is_named: true,
        };
        let found = walk.add_all(FoundDirectory::default(), &root, &entries, &start);
        let leaves = found.unwrap().leaves;
        let names = Vec::from_iter(leaves.iter().map(|(name, _)| name.to_string_lossy()));
        assert_eq!(names, ["kept"]);
        // A directory may vanish before or after it is listed, or become a file.
        for name in ["gone", "kept"] {
            let path = root.join(name);
            rayon::scope(|scope| walk.directory(&path, name.as_ref(), &start, scope));
            let found = FoundDirectory {
                tree_path: name.into(),
                ..FoundDirectory::default()
            };
            walk.add_all(found, &path, &entries, &start);
        }
        assert!(walk.finish().unwrap().is_empty());
    }

    #[test]
    fn the_shortest_way_is_found() {
        let way = |from: &str, to: &str| {
            String::from_utf8(relative(Path::new(from), Path::new(to))).unwrap()
        };
        assert_eq!(way("a/b", "a/c/d"), "../c/d");
        assert_eq!(way("", "a"), "a");
        assert_eq!(way("a", ""), "..");
        assert_eq!(way("a", "a"), ".");
        assert_eq!(way("ab", "a"), "../a");
    }
}
