//! Files that keep what was read from a tree for later runs, and the stamps that tell whether that is still valid.
//!
//! What was read is valid while its source has the same stamp. Only files whose [times are reliable](file_times) have one.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use flotilla_messages::file_times;
use flotilla_messages::inputs::Digest;
use rustix::fs::Stat;
use rustix::process::{Resource, getrlimit};

/// Returns a hash that is stable across runs, but not across builds.
pub fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns a hash of the metadata that change with a file; `None` if a change after `now` might not change them. `now` must
/// be from before the metadata were read, and `file_system` is the `f_type` of `statfs`.
#[allow(
    clippy::unnecessary_cast,
    reason = "the types of these fields differ between architectures"
)]
pub fn stamp(it: &Stat, file_system: u32, now: SystemTime) -> Option<u64> {
    let now = i64::try_from(now.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()?;
    let changed = (it.st_ctime as i64)
        .saturating_mul(1_000_000_000)
        .saturating_add(it.st_ctime_nsec as i64);
    file_times::are_reliable(file_system, changed, now)
        .then(|| hash((it.st_dev, it.st_ino, it.st_size, changed)))
}

/// Returns the text that was saved; `None` if the file is missing or damaged.
pub fn load(file: &Path) -> Option<String> {
    let mut bytes = flotilla_os::read(file).ok()?;
    let digest = bytes.split_off(bytes.len().checked_sub(Digest::SIZE)?);
    String::from_utf8(bytes)
        .ok()
        .filter(|text| Digest::of(text.as_bytes()).0[..] == digest)
}

/// Replaces a file atomically by one with this text and its digest. Creates its directory.
///
/// # Errors
/// An error of the system. The next run is then only slower.
pub fn save(file: &Path, text: String) -> io::Result<()> {
    let mut bytes = text.into_bytes();
    bytes.extend(Digest::of(&bytes).0);
    // To exceed `ulimit -f` would kill the runner.
    if getrlimit(Resource::Fsize)
        .current
        .is_some_and(|limit| bytes.len() as u64 > limit)
    {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    flotilla_os::create_dirs(file.parent().unwrap_or(file))?;
    flotilla_os::replace(file, &bytes)
}

#[cfg(test)]
mod tests {
    use std::fs;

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
