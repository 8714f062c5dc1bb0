//! The client's cache of the large files that it last sent, which serve as bases for delta
//! transfers.
//!
//! ```text
//! DIR/<digest of the file's path>-<digest of its content>
//! ```
//!
//! There is one copy per path, and its mtime is the time of its last use. The cache is best-effort:
//! if anything goes wrong, the file is sent in full.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use flotilla_messages::inputs::{
    Base, Digest, MAX_BASES, MAX_PATCHED_SIZE, difference, max_difference_size,
};
use flotilla_messages::port::work::LARGE_BLOB;
use flotilla_os::files::{create_private_dirs, open_unfollowed};

use super::tree::{Source, Tree};

/// Maximum total size of the copies in bytes. The least recently used ones are evicted.
const MAX_BYTES: u64 = 1 << 30;

/// The delta bases for the large files of one tree. The default has no bases and caches nothing.
#[derive(Debug, Default)]
pub struct Bases {
    dir: PathBuf,
    /// The files that differ from their cached copy or have none, by digest.
    changed: BTreeMap<Digest, ChangedFile>,
}

#[derive(Debug)]
struct ChangedFile {
    source: Source,
    base: Option<Base>,
    /// Shared by all peers of a run, so that the work for each file is only done once.
    state: Mutex<FileState>,
}

#[derive(Debug, Default)]
struct FileState {
    /// The base, until the delta has been computed. It is held open because the new copy will soon
    /// replace it.
    base: Option<File>,
    difference: Option<Arc<[u8]>>,
    /// Whether caching the new version was attempted, successfully or not.
    keep_attempted: bool,
}

/// A file in the cache.
struct CachedCopy {
    path: PathBuf,
    /// The digest of the original's path.
    key: Digest,
    base: Base,
    last_used: SystemTime,
}

impl Bases {
    /// Finds the bases for the largest files of a tree in this directory. Reads no content.
    pub fn open(dir: &Path, tree: &Tree) -> Self {
        let copies = copies(dir);
        let is_suitable = |source: &Source| (LARGE_BLOB..=MAX_PATCHED_SIZE).contains(&source.size);
        let mut files: Vec<_> = tree
            .files
            .iter()
            .filter(|(_, source)| is_suitable(source))
            .collect();
        files.sort_by_key(|(_, source)| std::cmp::Reverse(source.size));
        let mut changed = BTreeMap::new();
        for (digest, source) in files.into_iter().take(MAX_BASES) {
            let key = key_of(&source.path);
            let copy = copies.iter().rfind(|copy| copy.key == key);
            let file = copy.and_then(|copy| open_and_touch(&copy.path).ok());
            if copy.is_some_and(|copy| copy.base.digest == *digest) {
                continue;
            }
            let changed_file = ChangedFile {
                source: source.clone(),
                base: copy.map(|copy| copy.base),
                state: Mutex::new(FileState {
                    base: file,
                    ..FileState::default()
                }),
            };
            changed.insert(*digest, changed_file);
        }
        Self {
            dir: dir.to_owned(),
            changed,
        }
    }

    /// Returns the bases of the files that have changed.
    pub fn all(&self) -> Vec<Base> {
        self.changed.values().filter_map(|file| file.base).collect()
    }

    /// Prepares to send a blob to a peer that has the bases `held`, and caches a copy for the next
    /// run. Returns the base and the delta, or `None` if the blob must be sent in full. Blocking.
    pub fn prepare(&self, blob: &Digest, held: &[Digest]) -> Option<(Digest, Arc<[u8]>)> {
        let file = self.changed.get(blob)?;
        let base = file.base.filter(|base| held.contains(&base.digest));
        let mut state = flotilla_os::lock(&file.state);
        if let Err(error) = self.update(blob, &file.source, base, &mut state) {
            log::info!("no difference for {}: {error}", file.source.path.display());
        }
        Some((base?.digest, state.difference.clone()?))
    }

    /// Computes the delta from this base and caches the new copy. Each is attempted only once.
    fn update(
        &self,
        blob: &Digest,
        source: &Source,
        base: Option<Base>,
        state: &mut FileState,
    ) -> io::Result<()> {
        let earlier = base.and_then(|base| Some((base, state.base.take()?)));
        let was_attempted = std::mem::replace(&mut state.keep_attempted, true);
        if was_attempted && earlier.is_none() {
            return Ok(());
        }
        let content = read_verified(open_unfollowed(&source.path)?, blob)?;
        if !was_attempted && let Err(error) = self.keep(key_of(&source.path), blob, &content) {
            log::info!("cannot keep a copy of {}: {error}", source.path.display());
        }
        if let Some((base, file)) = earlier {
            let bytes = difference(&read_verified(file, &base.digest)?, &content)?;
            if bytes.len() as u64 <= max_difference_size(source.size) {
                state.difference = Some(bytes.into());
            }
        }
        Ok(())
    }

    /// Writes the copy for a path, evicting the path's previous copy and any others that exceed the
    /// limit.
    fn keep(&self, key: Digest, digest: &Digest, content: &[u8]) -> io::Result<()> {
        create_private_dirs(&self.dir)?;
        let mut bytes = content.len() as u64;
        for copy in copies(&self.dir).into_iter().rev() {
            if copy.key != key && bytes + copy.base.size <= MAX_BYTES {
                bytes += copy.base.size;
            } else {
                fs::remove_file(&copy.path)?;
            }
        }
        flotilla_os::replace(&self.dir.join(format!("{key}-{digest}")), content)
    }
}

fn key_of(path: &Path) -> Digest {
    Digest::from_content(path.as_os_str().as_encoded_bytes())
}

/// Returns the cached files, least recently used first.
fn copies(dir: &Path) -> Vec<CachedCopy> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut copies: Vec<_> = entries.filter_map(|entry| copy_at(&entry)).collect();
    copies.sort_by_key(|copy| copy.last_used);
    copies
}

fn copy_at(entry: &fs::DirEntry) -> Option<CachedCopy> {
    let name = entry.file_name();
    let (key, digest) = name.to_str()?.split_once('-')?;
    let found = entry.metadata().ok()?;
    Some(CachedCopy {
        path: entry.path(),
        key: key.parse().ok()?,
        base: Base {
            digest: digest.parse().ok()?,
            size: found.len(),
        },
        last_used: found.modified().ok()?,
    })
}

fn open_and_touch(path: &Path) -> io::Result<File> {
    let file = open_unfollowed(path)?;
    file.set_modified(SystemTime::now())?;
    Ok(file)
}

fn read_verified(file: File, digest: &Digest) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    file.take(MAX_PATCHED_SIZE).read_to_end(&mut content)?;
    if Digest::from_content(&content) != *digest {
        return Err(io::Error::other("the file or its base has changed"));
    }
    Ok(content)
}
