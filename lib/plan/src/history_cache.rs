//! The histories in the user's cache: their names, and the removal of those whose checkouts are gone.
//!
//! A history is the user's data and cannot be rebuilt, so anything doubtful is kept. Cleaning is
//! best-effort, and only logs its errors.
//!
//! The first run in a checkout adds a history to the cache. After such a run, `runner` removes the
//! cached history and records of each checkout that meets all of these conditions:
//!
//! - None of these files has changed for 90 days.
//! - Its newest record was made in that checkout, on a machine with this host name.
//! - The checkout was deleted or moved, but its parent directory exists and isn't empty. Otherwise
//!   it might be on a disk that isn't mounted.
//!
//! The same cleanup removes cached frontmatter that was written more than 90 days ago.

use std::hash::Hasher;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use flotilla_history::HistoryReader;
use flotilla_messages::hash::Fnv;
use flotilla_report::record::{RecordStore, RunRef, os_string};
use flotilla_suites::frontmatter_cache_files;

/// How long the files of a deleted checkout are kept after their last change.
const RETENTION: Duration = Duration::from_hours(90 * 24);

/// The directory of the histories, below the cache directory.
const HISTORIES: &str = "history";

/// Returns the path in `cache` of the history of the checkout at `root`.
pub fn history_path(cache: &Path, root: &Path) -> PathBuf {
    let name = root.file_name().unwrap_or_default().to_string_lossy();
    let mut key = Fnv::default();
    key.write(root.as_os_str().as_encoded_bytes());
    let key = key.finish();
    cache.join(format!("{HISTORIES}/{name}-{key:016x}.sqlite"))
}

/// Removes old frontmatter, and the old histories and records of checkouts that no longer exist.
pub fn clean(cache: &Path) {
    for file in frontmatter_cache_files(cache) {
        if is_expired(&file) {
            remove_file(&file);
        }
    }
    for entry in cache
        .join(HISTORIES)
        .read_dir()
        .into_iter()
        .flatten()
        .flatten()
    {
        let store = RecordStore::beside(&entry.path());
        if store.dir() != entry.path() || !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            continue;
        }
        if let Some(files) = abandoned_files(cache, &store) {
            log::info!(
                "removing the history of a deleted checkout: {}",
                store.history().display()
            );
            for file in files {
                remove_file(&file);
            }
            // This fails if the user has put other files there.
            if let Err(error) = fs::remove_dir(store.dir()) {
                log::debug!("cannot remove {}: {error}", store.dir().display());
            }
        }
    }
}

/// Returns the files of a history and its records if they may be removed. The newest record is last,
/// so that an interrupted removal can be resumed.
fn abandoned_files(cache: &Path, store: &RecordStore) -> Option<Vec<PathBuf>> {
    let history = store.history();
    let mut files = vec![history.with_extension("sqlite-journal"), history.clone()];
    files.retain(|file| !is_missing(file));
    files.extend(
        store
            .numbers()
            .ok()?
            .into_iter()
            .map(|number| store.path(number)),
    );
    if !files.iter().all(|file| is_expired(file)) {
        return None;
    }
    let newest = store.open(&RunRef::Last(0)).ok()?;
    let run = newest.info();
    let root = PathBuf::from(os_string(&run.root));
    // A merged run may have the root of another checkout.
    let is_own_root = history_path(cache, &root) == history;
    // Other machines may share the cache, and have other files.
    let is_deleted = run.machine == flotilla_os::host_name() && was_deleted(&root);
    // This rules out files of other programs, and of later versions.
    let is_known_format = || !newest.is_newer() && HistoryReader::open(&history).is_ok();
    (is_own_root && is_deleted && is_known_format()).then_some(files)
}

/// Whether a directory is gone, as opposed to being on a disk that isn't mounted. Its parent would then
/// be missing too, or be the empty mount point.
fn was_deleted(dir: &Path) -> bool {
    let siblings = dir.parent().and_then(|parent| parent.read_dir().ok());
    is_missing(dir) && siblings.is_some_and(|mut entries| entries.next().is_some())
}

fn is_missing(path: &Path) -> bool {
    path.symlink_metadata()
        .is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Whether a path is a regular file that was last changed before [`RETENTION`].
fn is_expired(path: &Path) -> bool {
    let Ok(file) = path.symlink_metadata() else {
        return false;
    };
    let age = file.modified().ok().and_then(|time| time.elapsed().ok());
    file.is_file() && age.is_some_and(|age| age > RETENTION)
}

fn remove_file(path: &Path) {
    if let Err(error) = fs::remove_file(path) {
        log::debug!("cannot remove {}: {error}", path.display());
    }
}
