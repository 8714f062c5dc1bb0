//! Estimates whether a run is long enough to benefit from peers. Using them is not free: reading
//! and sending their inputs slows this machine down.

use std::path::{Path, PathBuf};
use std::time::Duration;

use flotilla_messages::inputs::Digest;
use flotilla_os::checksummed::{self, Magic};

/// The interval between estimates. It is long enough to tell whether tests without a history are
/// short.
pub(super) const ESTIMATE_EVERY: Duration = Duration::from_millis(100);
/// The join time assumed for a tree that has never been sent.
const DEFAULT_JOIN_TIME: Duration = Duration::from_millis(500);
/// With less remaining work than this, peers are not worth the risk that a slow one ends up with
/// the last test.
const MIN_TIME_LEFT: Duration = Duration::from_secs(1);
/// A run that lasts this long always uses peers: the estimate may be wrong, and the previous join
/// may have transferred much more data.
const MAX_DELAY: Duration = Duration::from_secs(3);

const MAGIC: Magic = *b"FLJOIN\0\x01";
/// The size of a record: 8 bytes of the root path's digest, and 4 bytes of milliseconds.
const RECORD_SIZE: usize = 12;
/// The number of trees that are remembered.
const MAX_TREES: usize = 64;

/// Whether peers would save time, given the run's `age`, the estimated time `left` for its queued
/// tests, and the time that a peer takes to `join`.
pub(super) fn is_worthwhile(age: Duration, left: Duration, join: Duration) -> bool {
    age >= MAX_DELAY || left >= MIN_TIME_LEFT.max(join.saturating_mul(2))
}

/// The persisted time from the start of the scan until the first peer joined, in a tree's previous
/// run.
#[derive(Clone, Debug)]
pub(super) struct JoinHistory {
    file: PathBuf,
    tree: Digest,
}

impl JoinHistory {
    pub(super) fn new(file: PathBuf, root: &Path) -> Self {
        Self {
            file,
            tree: Digest::from_content(root.as_os_str().as_encoded_bytes()),
        }
    }

    pub(super) fn expected(&self) -> Duration {
        let last_join = self
            .records()
            .into_iter()
            .find(|record| self.is_for_this_tree(record));
        last_join
            .and_then(|record| record.last_chunk().copied())
            .map_or(DEFAULT_JOIN_TIME, |millis| {
                Duration::from_millis(u32::from_be_bytes(millis).into())
            })
    }

    pub(super) fn record(&self, took: Duration) {
        let millis = u32::try_from(took.as_millis())
            .unwrap_or(u32::MAX)
            .to_be_bytes();
        let others = self
            .records()
            .into_iter()
            .filter(|record| !self.is_for_this_tree(record))
            .take(MAX_TREES - 1);
        let body: Vec<u8> = self.tree.0[..8]
            .iter()
            .copied()
            .chain(millis)
            .chain(others.flatten())
            .collect();
        if let Err(error) = checksummed::write(&self.file, &MAGIC, &body) {
            log::info!("cannot write {}: {error}", self.file.display());
        }
    }

    fn is_for_this_tree(&self, record: &[u8; RECORD_SIZE]) -> bool {
        record[..8] == self.tree.0[..8]
    }

    fn records(&self) -> Vec<[u8; RECORD_SIZE]> {
        checksummed::read(&self.file, &MAGIC)
            .unwrap_or_default()
            .as_chunks()
            .0
            .to_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_asked_if_they_would_be_there_for_half_of_the_rest() {
        let asks = |times: [u64; 3]| {
            let [age, left, join] = times.map(Duration::from_millis);
            is_worthwhile(age, left, join)
        };
        assert!(asks([100, 1900, 50]) && asks([100, 8000, 4000]) && asks([3000, 0, 60_000]));
        assert!(!asks([100, 900, 50]) && !asks([100, 7000, 4000]));
    }

    #[test]
    fn each_tree_has_the_time_of_its_last_join() {
        let dir = tempfile::tempdir().unwrap();
        let [a, b, c] =
            ["a", "b", "c"].map(|root| JoinHistory::new(dir.path().join("joins"), root.as_ref()));
        for (tree, seconds) in [(&a, 1), (&b, 2), (&a, 3)] {
            tree.record(Duration::from_secs(seconds));
        }
        assert_eq!(
            [a, b, c].map(|tree| tree.expected().as_millis()),
            [3000, 2000, 500]
        );
    }
}
