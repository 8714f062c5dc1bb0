//! Makes a tree of files on disk.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::path::{Component, Path, PathBuf};

use flotilla_messages::inputs::Digest;
use flotilla_os::ReadRoot;
use flotilla_os::files::FileStamp;

use super::error::ScanError;
use super::stat_cache::{StatCache, StatRecord, today};
use super::tree::{Builder, Counts, Source, Tree};
use super::unsent::UnsentInputs;
use super::walk::{Base, FoundFile, Start, walk};
use super::watched::ScannedFile;

/// The files and directories to send.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The root of the tests. Places in the tree are relative to it. If it is confined, nothing is sent that it does not
    /// allow, whichever links a test makes meanwhile.
    pub root: ReadRoot,
    /// Files and directories below the root, relative to it. An empty path selects everything. A file may be selected
    /// several times.
    pub chosen: Vec<PathBuf>,
    /// Further files and directories, from anywhere.
    pub placed: Vec<Placed>,
    /// Files with credentials, and the files and directories that the run writes. They are left out under any of their names.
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

/// Makes the tree of a selection. Large files that the cache knows to be unchanged are not read. Other large ones are
/// added to the cache, which the caller has to [save](StatCache::save).
///
/// Files keep their [`FileMode`](flotilla_messages::inputs::FileMode); directories have no mode. Symbolic links
/// are not followed, and [`LEFT_OUT`](super::LEFT_OUT) is skipped. Blocks, and uses all cores.
///
/// # Errors
/// [`ScanError`] for anything that cannot be sent as it is, with its path, except for [`UnsentInputs`].
pub fn scan(selection: &Selection, cache: &mut StatCache) -> Result<Tree, ScanError> {
    let root = fs::canonicalize(&selection.root).map_err(ScanError::io(&*selection.root))?;
    let base = Base {
        root: root.clone(),
        place: PathBuf::new(),
        is_placed: false,
    };
    let mut starts = Vec::new();
    for place in outermost(&selection.chosen)? {
        starts.push(Start {
            path: root.join(&place),
            place,
            base: base.clone(),
        });
    }
    let mut unsent = UnsentInputs {
        reasons: BTreeMap::new(),
        placed: Vec::new(),
    };
    for Placed { source, place } in &selection.placed {
        let place = confined(place)?;
        let path = fs::canonicalize(source).map_err(ScanError::io(source))?;
        let base = Base {
            root: path.clone(),
            place: place.clone(),
            is_placed: true,
        };
        unsent.placed.push(place.clone());
        starts.push(Start { path, place, base });
    }
    let withheld = selection
        .withheld
        .iter()
        .flat_map(fs::metadata)
        .map(|meta| FileStamp::from(&meta))
        .collect();

    let mut leaves = Vec::new();
    let mut found = Vec::new();
    let mut links = Vec::new();
    for directory in walk(&selection.root, &starts, cache, withheld)? {
        leaves.push((directory.place, directory.leaves));
        found.push(directory.files);
        links.extend(directory.links);
        unsent.reasons.extend(directory.unsent);
    }
    let directories = || {
        let mut builder = Builder::default();
        leaves
            .into_iter()
            .try_for_each(|(place, leaves)| builder.insert(&place, leaves))?;
        builder.finish()
    };
    let all = || found.iter().flatten();
    let mut remember = || {
        let kept = all()
            .filter(|found| found.is_cacheable)
            .map(|found| &found.file);
        let day = today();
        cache.absorb(
            kept.map(|file| StatRecord {
                stat: file.stat,
                digest: file.digest,
                day,
            })
            .collect(),
        );
    };
    let ((files, counts), (directories, ())) = rayon::join(
        || sources(all()),
        || rayon::join(directories, &mut remember),
    );
    let (root, directories) = directories?;
    let mut scanned = Vec::with_capacity(all().count());
    scanned.extend(found.into_iter().flatten().map(|found| found.file));
    scanned.extend(linked(links, &scanned));
    Ok(Tree {
        on_disk: selection.root.clone(),
        root,
        directories,
        files,
        counts,
        unsent,
        scanned,
    })
}

/// Returns the first file of each blob, and the counts of all files.
fn sources<'a>(found: impl Iterator<Item = &'a FoundFile>) -> (BTreeMap<Digest, Source>, Counts) {
    let mut numbered = Vec::new();
    let mut counts = Counts::default();
    for found in found {
        counts.files += 1;
        counts.bytes += found.file.stat.size;
        counts.read += u64::from(found.read);
        // A tree may not have more files than fit into a u32.
        numbered.push((
            found.file.digest,
            u32::try_from(counts.files).unwrap_or(u32::MAX),
            found,
        ));
    }
    // Far quicker than to insert them into the map one by one.
    numbered.sort_unstable_by_key(|(digest, order, _)| (*digest, *order));
    numbered.dedup_by_key(|(digest, ..)| *digest);
    let source = |(digest, order, FoundFile { file, content, .. }): (_, _, &FoundFile)| {
        (
            digest,
            Source {
                path: file.path.clone(),
                size: file.stat.size,
                order,
                content: content.clone(),
            },
        )
    };
    (numbered.into_iter().map(source).collect(), counts)
}

/// Returns the links that lead to one of these files, each with the content of that file.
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
