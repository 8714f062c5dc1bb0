//! Lets runs that update the same list take turns.

use std::fs::{File, TryLockError};
use std::time::{Duration, Instant};

use flotilla_os::Destination;

/// How long to wait for another run to finish updating a list. If the lock is held for longer, it
/// is assumed to belong to another program and is ignored.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval between attempts to acquire the lock.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Prevents other runs from updating a file until the result is dropped. Locks the directory,
/// because an update replaces the file. Returns `None` if the lock is unavailable, as on some file
/// systems.
pub(super) fn lock_directory_of(file: &Destination) -> Option<File> {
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
