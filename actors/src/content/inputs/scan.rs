//! Makes a tree of files on disk.

use crate::kit::unix_nanos;
use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use flotilla_messages::inputs::{EntryKind, FileMode};
use rayon::prelude::*;
use walkdir::WalkDir;

use super::error::ScanError;
use super::file::{self, Stat};
use super::link;
use super::stat_cache::{StatCache, StatRecord};
use super::tree::{Builder, Counts, Source, Tree};
use super::unsent::UnsentInputs;
use super::watched::ScannedFile;

/// Names of directories that no test reads and that change all the time. They are not sent.
pub const LEFT_OUT: [&str; 5] = [".git", ".hg", ".svn", "__pycache__", ".flotilla"];

/// The maximum number of bytes of new files to keep in memory, so that they are read only once: enough for all files of
/// a suite that a peer sees for the first time.
const MAX_KEPT_BYTES: u64 = 96 << 20;

/// The files and directories to send.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The root of the tests. Places in the tree are relative to it.
    pub root: PathBuf,
    /// Files and directories below the root, relative to it. An empty path selects everything. A file may be selected
    /// several times.
    pub chosen: Vec<PathBuf>,
    /// Further files and directories, from anywhere.
    pub placed: Vec<Placed>,
    /// Files with credentials. They are left out under any of their names.
    pub withheld: Vec<PathBuf>,
}

/// A file or directory that gets a place in the tree, such as the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Placed {
    /// The path on disk. A link is followed.
    pub source: PathBuf,
    /// The place in the tree, relative to the root.
    pub place: PathBuf,
}

/// An entry that was found on disk.
struct ScannedEntry {
    /// The place in the tree.
    place: PathBuf,
    path: PathBuf,
    kind: fs::FileType,
    /// The index of the base that it belongs to.
    base: usize,
}

/// A directory that links must not leave, and its place in the tree. The path to the directory contains no links.
struct Base {
    root: PathBuf,
    place: PathBuf,
}

/// The form that an entry takes in the tree.
enum Shipped {
    Directory,
    Link(EntryKind, PathBuf),
    Unsent(String),
    File { node: EntryKind, source: Source, stat: Stat, record: Option<StatRecord>, read: bool },
}

/// Makes the tree of a selection. Files that the cache knows to be unchanged are not read. The others are added to the
/// cache, which the caller has to [save](StatCache::save).
///
/// Files keep their [`FileMode`]; directories have none. Links stay links. [`LEFT_OUT`] is skipped. Blocks, on all
/// cores.
///
/// # Errors
/// [`ScanError`] for anything that cannot be sent as it is, with its path, except for [`UnsentInputs`].
pub fn scan(selection: &Selection, cache: &mut StatCache) -> Result<Tree, ScanError> {
    let root = fs::canonicalize(&selection.root).map_err(ScanError::io(&selection.root))?;
    let mut bases = vec![Base { root: root.clone(), place: PathBuf::new() }];
    let mut found = Vec::new();
    for chosen in outermost(&selection.chosen)? {
        walk(&root.join(&chosen), &chosen, false, 0, &mut found)?;
    }
    for Placed { source, place } in &selection.placed {
        let place = confined(place)?;
        let source = fs::canonicalize(source).map_err(ScanError::io(source))?;
        walk(&source, &place, true, bases.len(), &mut found)?;
        bases.push(Base { root: source, place });
    }
    let known = &*cache;
    let room = AtomicU64::new(MAX_KEPT_BYTES);
    let shipped: Vec<_> = found
        .into_par_iter()
        .map(|found| {
            let base = &bases[found.base];
            match ship(&found, base, known, &room) {
                // Not for what is placed: every test needs the engine.
                Err(error @ (ScanError::Leaves { .. } | ScanError::Special(_))) if found.base == 0 => {
                    Ok((found.place, Shipped::Unsent(error.to_string())))
                }
                shipped => shipped.map(|shipped| (found.place, shipped)),
            }
        })
        .collect::<Result<_, ScanError>>()?;

    let mut builder = Builder::default();
    let mut files = BTreeMap::new();
    let mut counts = Counts::default();
    let mut records = Vec::new();
    let (mut scanned, mut links) = (Vec::new(), Vec::new());
    let placed = bases.into_iter().skip(1).map(|base| base.place).collect();
    let mut unsent = UnsentInputs { reasons: BTreeMap::new(), placed };
    let withheld: Vec<_> =
        selection.withheld.iter().flat_map(fs::metadata).map(|meta| Stat::of(&meta)).collect();
    for (place, shipped) in shipped {
        let leaf = match shipped {
            Shipped::File { stat, .. }
                if withheld.iter().any(|it| (it.dev, it.ino) == (stat.dev, stat.ino)) =>
            {
                continue;
            }
            Shipped::Unsent(reason) => {
                unsent.reasons.insert(place, reason);
                continue;
            }
            Shipped::Directory => None,
            Shipped::Link(node, path) => {
                links.push(path);
                Some(node)
            }
            Shipped::File { node, source, stat, record, read } => {
                counts.files += 1;
                counts.bytes += source.size;
                counts.read += u64::from(read);
                records.extend(record);
                if let EntryKind::File { digest, .. } = node {
                    scanned.push(ScannedFile {
                        path: source.path.clone(),
                        digest,
                        stat,
                        settled: record.is_some(),
                    });
                    // A tree may not have more files than fit into a u32.
                    let order = u32::try_from(counts.files).unwrap_or(u32::MAX);
                    files.entry(digest).or_insert(Source { order, ..source });
                }
                Some(node)
            }
        };
        builder.insert(&place, leaf)?;
    }
    cache.absorb(records);
    let (root, directories) = builder.finish()?;
    scanned.extend(linked(links, &scanned));
    Ok(Tree { root, directories, files, counts, unsent, scanned })
}

/// Returns the links that lead to one of these files, each with the content of that file.
fn linked(links: Vec<PathBuf>, files: &[ScannedFile]) -> Vec<ScannedFile> {
    if links.is_empty() {
        return Vec::new();
    }
    let by_inode: HashMap<_, _> = files.iter().map(|file| ((file.stat.dev, file.stat.ino), file)).collect();
    let follow = |path: PathBuf| {
        let Stat { dev, ino, .. } = Stat::of(&fs::metadata(&path).ok()?);
        Some(ScannedFile { path, ..**by_inode.get(&(dev, ino))? })
    };
    links.into_iter().filter_map(follow).collect()
}

/// Returns the paths that are not inside any of the others.
fn outermost(chosen: &[PathBuf]) -> Result<Vec<PathBuf>, ScanError> {
    let mut chosen = chosen.iter().map(|path| confined(path)).collect::<Result<Vec<_>, _>>()?;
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

/// Appends everything at and below `source`.
fn walk(
    source: &Path,
    place: &Path,
    follow: bool,
    base: usize,
    found: &mut Vec<ScannedEntry>,
) -> Result<(), ScanError> {
    let left_out = |name: &OsStr| LEFT_OUT.iter().any(|left_out| name == *left_out);
    let entries = WalkDir::new(source)
        .follow_root_links(follow)
        .into_iter()
        .filter_entry(|entry| entry.depth() == 0 || !left_out(entry.file_name()));
    for entry in entries {
        let entry = entry.map_err(|error| {
            let path = error.path().unwrap_or(source).to_owned();
            let source = error.into_io_error().unwrap_or_else(|| std::io::Error::other("a symlink loop"));
            ScanError::Io { path, source }
        })?;
        // Every path begins with the one where the walk began.
        let below = entry.path().strip_prefix(source).unwrap_or(Path::new(""));
        let place = if below.as_os_str().is_empty() { place.to_owned() } else { place.join(below) };
        found.push(ScannedEntry { place, kind: entry.file_type(), path: entry.into_path(), base });
    }
    Ok(())
}

/// Converts an entry found on disk to its form in the tree.
fn ship(
    found: &ScannedEntry,
    base: &Base,
    cache: &StatCache,
    room: &AtomicU64,
) -> Result<Shipped, ScanError> {
    let ScannedEntry { place, path, kind, .. } = found;
    if kind.is_dir() {
        return Ok(Shipped::Directory);
    }
    if kind.is_symlink() {
        let below = place.strip_prefix(&base.place).unwrap_or(place);
        let target = link::target(&base.root, below, path)?;
        return Ok(Shipped::Link(EntryKind::Symlink { target }, path.clone()));
    }
    if !kind.is_file() {
        return Err(ScanError::Special(path.clone()));
    }
    let began = unix_nanos();
    let meta =
        (!cache.is_empty()).then(|| fs::symlink_metadata(path)).transpose().map_err(ScanError::io(path))?;
    let known = meta
        .filter(fs::Metadata::is_file)
        .map(|meta| Stat::of(&meta))
        .and_then(|stat| Some((cache.get(&stat)?, stat)));
    let (digest, stat, content, read) = match known {
        Some((digest, stat)) => (digest, stat, None, false),
        None => {
            let file::Content { digest, stat, content } = file::digest(path)?;
            let take = |left: u64| left.checked_sub(stat.size);
            let content = content.filter(|_| room.fetch_update(Relaxed, Relaxed, take).is_ok());
            (digest, stat, content, true)
        }
    };
    let source = Source { path: path.clone(), size: stat.size, order: 0, content };
    let node = EntryKind::File { digest, size: stat.size, mode: FileMode::of(stat.mode) };
    Ok(Shipped::File { node, source, stat, record: StatRecord::settled(stat, digest, began), read })
}
