//! Garbage collection for the store and the workspaces: by age, by size, and when disk space is
//! low.
//!
//! This is safe while jobs are running, since open workspaces and pinned blobs are never removed.
//! Failures are only logged, because a job that runs out of space reports that itself.

use std::path::Path;
use std::time::Duration;

use flotilla_os::files::DiskSpace;
use flotilla_os::linux::trash::remove_tree;

use super::blobs::BlobStore;
use super::workspace::FoundWorkspace;

/// Maximum number of workspaces kept, regardless of their size.
const MAX_WORKSPACES: usize = 32;

/// A peer's retention policy for inputs that no job is using. The store enforces its own size
/// limit.
#[derive(Clone, Copy, Debug)]
pub struct RetentionPolicy {
    /// Blobs that were not used for this long are removed.
    pub blob_age: Duration,
    /// Workspaces that were not used for this long are removed.
    pub workspace_age: Duration,
    /// Maximum total size of the workspaces in bytes. The most recent one is kept even if it is
    /// larger.
    pub workspace_limit: u64,
    /// Minimum free disk space in bytes, capped at 5% of the disk.
    pub min_free_disk: u64,
}

impl RetentionPolicy {
    /// Applies all limits to the workspaces in `work` and to the store, if it is open, and compacts
    /// packs.
    pub fn clean(&self, work: &Path, store: Option<&mut BlobStore>) {
        let mut count = 0;
        let mut bytes = 0_u64;
        for found in FoundWorkspace::all(work) {
            let with_it = bytes.saturating_add(found.size());
            let why = if found
                .last_used
                .elapsed()
                .is_ok_and(|age| age > self.workspace_age)
            {
                Some("it has not been used for a long time (work.workspace-days)")
            } else if count > 0 && with_it > self.workspace_limit {
                Some("workspaces take too much space (work.workspace-limit)")
            } else {
                (count >= MAX_WORKSPACES).then_some("there are too many workspaces")
            };
            if !why.is_some_and(|why| remove(&found, why)) {
                count += 1;
                bytes = with_it;
            }
        }
        let Some(store) = store else { return };
        let expired = store.expire(self.blob_age);
        self.keep_free(work, store);
        if let Err(error) = expired.and_then(|()| store.compact()) {
            log::warn!("{error}");
        }
    }

    /// Frees enough space to restore the minimum that jobs require.
    pub fn keep_free(&self, work: &Path, store: &mut BlobStore) {
        self.free_until(work, store, |floor| floor);
    }

    /// Whether a workspace could grow by this many bytes if all other inputs were removed.
    pub fn could_hold(&self, work: &Path, store: &BlobStore, bytes: u64) -> bool {
        let shortfall = DiskSpace::measure(work, self.min_free_disk)
            .map_or(0, |disk| (bytes + disk.floor).saturating_sub(disk.free));
        let workspace_bytes = || {
            FoundWorkspace::all(work)
                .iter()
                .map(FoundWorkspace::size)
                .sum::<u64>()
        };
        shortfall == 0 || shortfall <= store.usage().used + workspace_bytes()
    }

    /// Frees the bytes that running jobs still need for their inputs, plus headroom for test
    /// output, which is assumed to equal the minimum free space.
    pub fn make_room(&self, work: &Path, store: &mut BlobStore, needed: u64) {
        self.free_until(work, store, |floor| needed + 2 * floor);
    }

    fn free_until(&self, work: &Path, store: &mut BlobStore, wanted: impl Fn(u64) -> u64) {
        let shortfall = |disk: DiskSpace| wanted(disk.floor).saturating_sub(disk.free);
        free(work, store, |path| {
            DiskSpace::measure(path, self.min_free_disk).map_or(0, shortfall)
        });
    }
}

/// Removes the least recently used data while `shortfall` reports a shortfall on a path's disk.
/// Workspaces are removed first, because they can be restored without the network.
fn free(work: &Path, store: &mut BlobStore, shortfall: impl Fn(&Path) -> u64) {
    const WHY: &str = "the disk is short of space (work.min-free-disk)";
    if shortfall(work) > 0 {
        for found in FoundWorkspace::all(work).iter().rev() {
            remove(found, WHY);
            if shortfall(work) == 0 {
                break;
            }
        }
    }
    let before = store.usage().blobs;
    match store
        .free(shortfall(store.dir()))
        .map(|()| before - store.usage().blobs)
    {
        Ok(0) => {}
        Ok(count) => log::info!("removed {count} blobs: {WHY}"),
        Err(error) => log::warn!("{error}"),
    }
}

/// Removes a workspace unless it is open. Returns whether it is gone.
fn remove(found: &FoundWorkspace, why: &str) -> bool {
    if found.is_open() {
        return false;
    }
    let dir = found.dir.display();
    log::info!("removing {dir}: {why}");
    remove_tree(&found.dir)
        .inspect_err(|error| log::warn!("cannot remove {dir}: {error}"))
        .is_ok()
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::path::PathBuf;
    use std::time::SystemTime;

    use flotilla_messages::Fingerprint;
    use flotilla_messages::inputs::{Digest, PackBuilder, PackPart, TreeInventory};

    use super::*;
    use crate::blobs::UploaderId;
    use crate::workspace::Workspace;

    const HOUR: Duration = Duration::from_hours(1);
    const ALL: RetentionPolicy = RetentionPolicy {
        blob_age: Duration::MAX,
        workspace_age: Duration::MAX,
        workspace_limit: u64::MAX,
        min_free_disk: 0,
    };

    /// Opens a workspace of 100 bytes that was last used this many hours ago. Their trees have between
    /// one and a million entries.
    fn open(work: &Path, hours: u8) -> (PathBuf, Workspace) {
        let entries = 10_u64.pow(u32::from(hours % 7));
        let mut workspace = Workspace::open_for(work, Fingerprint([hours; 32]), entries).unwrap();
        let dir = workspace.root().parent().unwrap().to_owned();
        workspace
            .begin_update(TreeInventory {
                bytes: 100,
                ..TreeInventory::default()
            })
            .unwrap();
        File::open(dir.join("lock"))
            .unwrap()
            .set_modified(SystemTime::now() - HOUR * hours.into())
            .unwrap();
        (dir, workspace)
    }

    /// Regression: such a tree evicted the inputs of all other clients, and then filled the disk.
    #[test]
    fn a_tree_larger_than_the_disk_is_known_not_to_fit() {
        let dir = tempfile::tempdir().unwrap();
        let store = BlobStore::open(dir.path().join("blobs"), 1 << 20).unwrap();
        assert_eq!(
            [1, 1 << 62].map(|bytes| ALL.could_hold(dir.path(), &store, bytes)),
            [true, false]
        );
    }

    #[test]
    fn workspaces_go_by_number_age_and_size_unless_they_are_open() {
        let dir = tempfile::tempdir().unwrap();
        let work = dir.path();
        fs::create_dir(work.join("notes")).unwrap();
        let closed: Vec<_> = (0..34).map(|hours| open(work, hours).0).collect();
        let (in_use, _workspace) = open(work, 99);
        let left = |retention: RetentionPolicy| {
            retention.clean(work, None);
            closed
                .iter()
                .filter(|dir| dir.exists())
                .cloned()
                .collect::<Vec<_>>()
        };
        assert_eq!(left(ALL), closed[..MAX_WORKSPACES]);
        assert_eq!(
            left(RetentionPolicy {
                workspace_age: 19 * HOUR / 2,
                ..ALL
            }),
            closed[..10]
        );
        assert_eq!(
            left(RetentionPolicy {
                workspace_limit: 399,
                ..ALL
            }),
            closed[..3]
        );
        assert_eq!(
            left(RetentionPolicy {
                workspace_limit: 1,
                ..ALL
            }),
            closed[..1]
        );
        assert!(in_use.exists() && work.join("notes").exists());
    }

    #[test]
    fn the_workspaces_of_concurrent_jobs_expire_too() {
        let dir = tempfile::tempdir().unwrap();
        let work = dir.path();
        for hours in [7, 9] {
            drop([open(work, hours), open(work, hours)]);
        }
        assert_eq!(work.read_dir().unwrap().count(), 4);
        let retention = RetentionPolicy {
            workspace_age: HOUR,
            ..ALL
        };
        retention.clean(work, None);
        assert_eq!(work.read_dir().unwrap().count(), 0);
    }

    #[test]
    fn a_full_disk_costs_workspaces_first_and_nothing_that_is_in_use() {
        let dir = tempfile::tempdir().unwrap();
        let work = dir.path();
        let mut store = BlobStore::open(work.join("blobs"), u64::MAX).unwrap();
        let digests = [b"1", b"2", b"3"].map(|bytes| {
            let mut packer = PackBuilder::new().unwrap();
            let digest = Digest::from_content(bytes);
            packer
                .add(PackPart {
                    digest,
                    total: 1,
                    offset: 0,
                    bytes,
                })
                .unwrap();
            let pack = packer.finish().unwrap();
            store
                .put(UploaderId(0), &pack, &pack.unpack().unwrap())
                .unwrap();
            digest
        });
        store.pin([digests[0]]);
        let [young, old] = [1, 2].map(|hours| open(work, hours).0);
        let (in_use, _workspace) = open(work, 3);
        free(work, &mut store, |_| old.exists().into());
        assert_eq!(
            (young.exists(), old.exists(), store.usage().blobs),
            (true, false, 3)
        );
        free(work, &mut store, |_| 1);
        assert_eq!(
            (young.exists(), store.missing(digests)),
            (false, vec![digests[1]])
        );
        free(work, &mut store, |_| u64::MAX);
        assert_eq!(store.missing(digests), digests[1..]);
        assert!(in_use.exists());
    }
}
