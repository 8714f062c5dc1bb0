//! Updates a list that the user or another run may have changed since this run read it.

use std::collections::HashSet;
use std::fs::{File, TryLockError};
use std::io;
use std::time::{Duration, Instant};

use flotilla_os::{Access, Destination};

/// How long to wait for another run to finish updating a list. If the lock is held for longer, it
/// is assumed to belong to another program and is ignored.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval between attempts to acquire the lock.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Applies the change from `old` to `new` to a file, preserving concurrent edits. If the file no
/// longer exists, writes `new`.
///
/// # Errors
/// Fails if the file is read-only, or if it cannot be read, since lines could then be lost.
pub(super) fn update(file: &Destination, old: &[u8], new: &[u8]) -> io::Result<()> {
    let _lock = lock_directory_of(file);
    match file.read()? {
        None => file.replace(new, Access::Usual),
        Some((_, permissions)) if permissions.readonly() => {
            Err(io::Error::other("it is read-only"))
        }
        Some((current, permissions)) => {
            file.replace(&merged(old, new, &current), Access::Like(permissions))
        }
    }
}

/// Prevents other runs from updating a file until the result is dropped. Locks the directory,
/// because an update replaces the file. Returns `None` if the lock is unavailable, as on some file
/// systems.
fn lock_directory_of(file: &Destination) -> Option<File> {
    let directory = file.open_parent().ok()?.0.open_as_file().ok()?;
    let until = Instant::now() + LOCK_TIMEOUT;
    loop {
        match directory.try_lock() {
            Ok(()) => return Some(directory),
            Err(TryLockError::WouldBlock) if Instant::now() < until => {
                std::thread::sleep(POLL_INTERVAL);
            }
            Err(_) => return None,
        }
    }
}

/// Performs a three-way merge: returns `current` minus the lines that `new` removed from `old`,
/// followed by the lines that it added. Lines are matched by content, not by position.
fn merged(old: &[u8], new: &[u8], current: &[u8]) -> Vec<u8> {
    if current == old || current == new {
        return new.to_vec();
    }
    let [in_old, in_new, in_current] =
        [old, new, current].map(|text| lines(text).collect::<HashSet<_>>());
    let kept = lines(current).filter(|line| in_new.contains(line) || !in_old.contains(line));
    let added = lines(new).filter(|line| !in_old.contains(line) && !in_current.contains(line));
    let mut text = Vec::new();
    for line in kept.chain(added) {
        text.extend_from_slice(line);
        text.push(b'\n');
    }
    text
}

fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let with_ends = text.split_inclusive(|byte| *byte == b'\n');
    with_ends.map(|line| line.strip_suffix(b"\n").unwrap_or(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_changes_of_both_sides_are_kept() {
        let old = b"a FAIL\nb FAIL\nc FAIL\n";
        let new = b"a CRASH\nb FAIL\nc FAIL\nd FAIL\ne FAIL\n";
        let current = b"# by hand\na FAIL\nc FAIL\ne FAIL\nf SKIP";
        let text = String::from_utf8(merged(old, new, current)).unwrap();
        assert_eq!(text, "# by hand\nc FAIL\ne FAIL\nf SKIP\na CRASH\nd FAIL\n");
    }
}
