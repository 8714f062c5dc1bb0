//! Files that keep what was read from a tree for later runs, and the stamps that tell whether that is still valid.
//!
//! What was read is valid while its source has the same stamp. A source that was changed in the two seconds before is not
//! settled, because it could change again within one step of the file system's clock. The digests of inputs follow the same
//! rule.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_messages::inputs::Digest;
use rustix::fs::Stat;
use rustix::process::{Resource, getrlimit};

use crate::syntax::read::read;

/// The minimum age of a change in seconds, not counting the current one.
const SETTLED: i64 = 2;

/// Returns a hash that is stable across runs, but not across builds.
pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns a hash of the metadata that change with a file.
pub fn stamp(it: &Stat) -> u64 {
    let times = ([it.st_mtime, it.st_ctime], [it.st_mtime_nsec, it.st_ctime_nsec]);
    hash((it.st_dev, it.st_ino, it.st_size, it.st_mode, times))
}

/// Whether every change of a file after `now` will change its stamp. `now` must be from before its metadata were read.
pub fn is_settled(it: &Stat, now: SystemTime) -> bool {
    let now = now.duration_since(UNIX_EPOCH).ok().and_then(|now| i64::try_from(now.as_secs()).ok());
    now.is_some_and(|now| it.st_mtime.max(it.st_ctime) < now - SETTLED)
}

/// Returns the text that was saved; `None` if the file is missing or damaged.
pub fn load(file: &Path) -> Option<String> {
    let mut bytes = read(file).ok()?;
    let digest = bytes.split_off(bytes.len().checked_sub(Digest::SIZE)?);
    String::from_utf8(bytes).ok().filter(|text| Digest::of(text.as_bytes()).0[..] == digest)
}

/// Replaces a file atomically by one with this text and its digest. Creates its directory.
///
/// # Errors
/// An error of the system. The next run is then only slower.
pub fn save(file: &Path, text: String) -> io::Result<()> {
    let mut bytes = text.into_bytes();
    bytes.extend(Digest::of(&bytes).0);
    // To exceed `ulimit -f` would kill the runner.
    if getrlimit(Resource::Fsize).current.is_some_and(|limit| bytes.len() as u64 > limit) {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let partial = file.with_extension(std::process::id().to_string());
    fs::create_dir_all(file.parent().unwrap_or(file))?;
    fs::write(&partial, bytes)
        .and_then(|()| fs::rename(&partial, file))
        .inspect_err(|_| drop(fs::remove_file(&partial)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("below/cache");
        save(&file, "a\tb\n".into()).unwrap();
        assert_eq!(load(&file).unwrap(), "a\tb\n");
        fs::write(&file, [b"x", &fs::read(&file).unwrap()[1..]].concat()).unwrap();
        assert_eq!(load(&file), None);
    }
}
