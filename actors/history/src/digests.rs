//! File digests, which the history uses to detect whether a test or the engine changed between two
//! runs.

use std::collections::HashMap;
use std::fs::{self};
use std::io;
use std::path::PathBuf;
use std::time::UNIX_EPOCH;

use flotilla_messages::TestContent;
use flotilla_messages::inputs::{Digest, Hasher};
use flotilla_os::files::{FileStamp, FileSystem};
use flotilla_os::{ReadRoot, unix_nanos};
use flotilla_store::digest_of;

/// The maximum number of cached digests. A small cache suffices because tests that share files run
/// consecutively.
const MAX_CACHED: usize = 4096;

/// Computes test digests, caching the files that tests share, such as a harness.
#[derive(Debug)]
pub(crate) struct TestDigests {
    root: ReadRoot,
    /// When the run started, in nanoseconds since 1970.
    began: i64,
    /// Cached file digests; `None` for a file that was written or removed since the run started.
    files: HashMap<String, Option<Digest>>,
}

impl TestDigests {
    /// Creates an empty cache for the tree at `root`, for a run that starts now.
    pub fn new(root: ReadRoot) -> Self {
        Self {
            root,
            began: unix_nanos(),
            files: HashMap::new(),
        }
    }

    /// Clears the cache, since files may have changed after they were read.
    pub fn forget(&mut self) {
        self.files.clear();
    }

    /// Returns a hash of a test's content, or 0 if one of its files was written during the run,
    /// since the test may then have seen different content.
    pub fn digest(&mut self, content: &TestContent) -> u64 {
        let mut hasher = Hasher::new();
        hasher.update(&content.digest.0);
        for file in &content.files {
            if self.files.len() >= MAX_CACHED {
                self.files.clear();
            }
            let digest = self
                .files
                .entry(file.clone())
                .or_insert_with_key(|file| digest_if_unchanged_since(self.began, &self.root, file));
            let Some(digest) = digest else { return 0 };
            hasher.update(&digest.0);
        }
        truncate_digest(&hasher.digest())
    }
}

/// The engine's files: its executables, and the libraries and snapshots next to them.
#[derive(Clone, Debug, Default)]
pub struct EngineFiles(pub Vec<PathBuf>);

impl EngineFiles {
    /// Returns a hash of the files' paths, sizes and modification times, or 0 if there are no
    /// files.
    pub fn stamp(&self) -> u64 {
        let mut hasher = Hasher::new();
        for file in &self.0 {
            let Ok(metadata) = file.metadata() else {
                continue;
            };
            let modified = metadata
                .modified()
                .ok()
                .and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            let time = modified.unwrap_or_default().as_nanos();
            hasher.update(format!("{} {} {time};", file.display(), metadata.len()).as_bytes());
        }
        if self.0.is_empty() {
            0
        } else {
            truncate_digest(&hasher.digest())
        }
    }

    /// Returns a hash of metadata that changes whenever a file's content does, even between runs.
    /// Returns `None` if a file's timestamps cannot guarantee that.
    pub fn change_stamp(&self) -> Option<u64> {
        let mut hasher = Hasher::new();
        let now = unix_nanos();
        for file in &self.0 {
            let stamp = FileStamp::from(&file.metadata().ok()?);
            if !FileSystem::at(file)?.shows_changes(&stamp, now) {
                return None;
            }
            hasher
                .update(format!("{} {} {};", stamp.device, stamp.inode, stamp.changed).as_bytes());
        }
        Some(truncate_digest(&hasher.digest()))
    }

    /// Returns a hash of the files' content. Reads all of them.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn digest(&self) -> io::Result<u64> {
        let mut hasher = Hasher::new();
        for file in &self.0 {
            hasher.update(&digest_of(flotilla_os::open(file)?)?.0);
        }
        Ok(truncate_digest(&hasher.digest()))
    }
}

/// Returns the first 64 bits of a digest, mapping 0 to 1 because 0 means "unknown".
fn truncate_digest(digest: &Digest) -> u64 {
    let (first, _) = digest.0.split_first_chunk().unwrap_or((&[0; 8], &[]));
    u64::from_be_bytes(*first).max(1)
}

/// Returns a file's digest, or `None` if it was written after `began`. A missing file counts as
/// written if its nearest existing ancestor directory has changed since then.
fn digest_if_unchanged_since(began: i64, root: &ReadRoot, file: &str) -> Option<Digest> {
    // A missing file makes the test fail, so its absence is part of the test's content.
    const ABSENT: Digest = Digest([0; Digest::SIZE]);
    let path = &root.join(file);
    let (digest, dated) = match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => (
            root.open(file).and_then(digest_of).unwrap_or(ABSENT),
            metadata,
        ),
        Ok(_) => return Some(ABSENT),
        Err(_) => (
            ABSENT,
            path.ancestors()
                .skip(1)
                .find_map(|above| fs::metadata(above).ok())?,
        ),
    };
    (FileStamp::from(&dated).changed <= began).then_some(digest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::File;

    #[test]
    fn a_tests_content_changes_only_with_its_files() {
        let dir = tempfile::tempdir().unwrap();
        let content = TestContent {
            digest: Digest::from_content(b"case"),
            files: vec!["a.js".into(), "gone.js".into()],
        };
        let digest = || TestDigests::new(dir.path().into()).digest(&content);
        fs::write(dir.path().join("a.js"), "1").unwrap();
        let first = digest();
        fs::write(dir.path().join("a.js"), "2").unwrap();
        assert_ne!(digest(), first);
        fs::write(dir.path().join("a.js"), "1").unwrap();
        assert_eq!(digest(), first);
    }

    #[test]
    fn the_content_is_unknown_if_a_file_was_written_or_removed_during_the_run() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("a.js"), "1").unwrap();
        for file in ["a.js", "gone.js"] {
            let content = TestContent {
                digest: Digest::from_content(b"case"),
                files: vec![file.into()],
            };
            let of = |began| {
                TestDigests {
                    began,
                    ..TestDigests::new(dir.path().into())
                }
                .digest(&content)
            };
            assert!(of(0) == 0 && of(i64::MAX) != 0, "{file}");
        }
    }

    #[test]
    fn an_engine_that_was_built_again_without_a_change_is_the_same() {
        let dir = tempfile::tempdir().unwrap();
        let engine = EngineFiles(vec![dir.path().join("d8")]);
        let write = |text: &str, seconds: u64| {
            fs::write(&engine.0[0], text).unwrap();
            let time = UNIX_EPOCH + std::time::Duration::from_secs(seconds);
            File::options()
                .write(true)
                .open(&engine.0[0])
                .unwrap()
                .set_modified(time)
                .unwrap();
            (engine.stamp(), engine.digest().unwrap())
        };
        let (stamp, digest) = write("engine", 1);
        let again = write("engine", 2);
        assert!(again.0 != stamp && again.1 == digest);
        assert_ne!(write("Engine", 2).1, digest);
        assert!(EngineFiles(vec![dir.path().join("gone")]).digest().is_err());
        assert_eq!(EngineFiles::default().stamp(), 0);
    }
}
