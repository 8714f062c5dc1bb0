//! The partitions of a worker's store. Workers that run at the same time each lock their own.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flotilla_os::process::RunId;
use flotilla_os::{FileLock, host_name};
use tokio::time::{Instant, sleep};

/// How long a worker waits for partitions that are in use, since the previous run's worker may not
/// have noticed yet that its run is over.
const LOCK_TIMEOUT: Duration = Duration::from_millis(300);
/// How long it waits for a worker that is cleaning up. In another partition, it would need all
/// inputs again.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The file in a partition that its worker locks while cleaning up.
const CLEANUP_FILE: &str = "leaving";
/// The delay between two attempts to lock a partition.
const LOCK_RETRY: Duration = Duration::from_millis(10);
/// The minimum time between two sweeps of the store at startup.
const SWEEP_EVERY: Duration = Duration::from_hours(24);

/// Returns the worker id saved in this partition of the store. The id outlives the worker, so that
/// a run recognizes a dismissed worker after it restarts.
pub(super) fn read_or_create_id(partition: &Path) -> String {
    let path = partition.join("id");
    let known = std::fs::read_to_string(&path).unwrap_or_default();
    // The id includes the host name, because the store may have been copied to another machine.
    let suffix = format!("@{}", host_name().replace(' ', "-"));
    if known.ends_with(&suffix) {
        return known;
    }
    let id = format!("{}{suffix}", RunId::random());
    if let Err(error) = std::fs::write(&path, &id) {
        log::debug!("cannot write {}: {error}", path.display());
    }
    id
}

/// Returns the first numbered directory in the store that no other worker uses, with the lock on
/// it.
pub(super) async fn lock_partition(store: &Path) -> io::Result<(PathBuf, FileLock)> {
    let mut number = 0_u32;
    let start = Instant::now();
    loop {
        let partition = std::path::absolute(store)?.join(number.to_string());
        DirBuilder::new()
            .recursive(true)
            .mode(0o711)
            .create(&partition)?;
        // Ask first, so that a worker which exits between the two attempts is not taken for a busy one.
        let timeout = match FileLock::try_acquire(open(&partition, CLEANUP_FILE)?)? {
            Some(_) => LOCK_TIMEOUT,
            None => CLEANUP_TIMEOUT,
        };
        match FileLock::try_acquire(open(&partition, "lock")?)? {
            Some(lock) => return Ok((partition, lock)),
            None if start.elapsed() < timeout => sleep(LOCK_RETRY).await,
            None => number += 1,
        }
    }
}

/// Tells other workers that the partition is about to be free, for as long as the result is held.
/// Release the partition's own lock first.
pub(super) fn announce_cleanup(partition: &Path) -> io::Result<Option<FileLock>> {
    // Other workers only hold this lock for an instant.
    FileLock::acquire_within(open(partition, CLEANUP_FILE)?, LOCK_TIMEOUT)
}

fn open(partition: &Path, name: &str) -> io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(partition.join(name))
}

/// Returns whether to sweep the store at startup, since workers rarely live until the handler's
/// periodic sweep. If so, records the sweep in the lock file's modification time.
pub(super) fn claim_sweep(lock: &FileLock) -> bool {
    let lock = lock.file();
    let age = lock
        .metadata()
        .and_then(|metadata| metadata.modified())
        .ok()
        .and_then(|then| then.elapsed().ok());
    age.is_none_or(|age| age > SWEEP_EVERY) && lock.set_modified(SystemTime::now()).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[actix_rt::test]
    async fn workers_at_the_same_time_have_parts_of_their_own_and_later_ones_reuse_them() {
        tokio::time::pause();
        let store = tempfile::tempdir().unwrap();
        let first = lock_partition(store.path()).await.unwrap();
        let second = lock_partition(store.path()).await.unwrap();
        assert_eq!(
            [&first.0, &second.0],
            [&store.path().join("0"), &store.path().join("1")]
        );
        assert!(!claim_sweep(&first.1));
        first.1.file().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert!(claim_sweep(&first.1) && !claim_sweep(&first.1));
        drop(first.1);
        assert_eq!(lock_partition(store.path()).await.unwrap().0, first.0);
    }

    #[actix_rt::test]
    async fn a_worker_waits_for_one_that_is_cleaning_up_but_not_for_ever() {
        tokio::time::pause();
        for (cleanup, expected) in [(CLEANUP_TIMEOUT / 2, "0"), (CLEANUP_TIMEOUT * 2, "1")] {
            let store = tempfile::tempdir().unwrap();
            let (partition, lock) = lock_partition(store.path()).await.unwrap();
            let announcement = announce_cleanup(&partition).unwrap();
            actix_rt::spawn(async move {
                sleep(cleanup).await;
                drop((lock, announcement));
            });
            let (next, _) = lock_partition(store.path()).await.unwrap();
            assert_eq!(next, store.path().join(expected));
        }
    }
}
