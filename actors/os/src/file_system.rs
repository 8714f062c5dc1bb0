//! What some file systems cannot do.

use std::io;
use std::path::Path;

use flotilla_messages::file_times;
use rustix::io::Errno;

/// Whether the change time of the file at `path` will show any change after `now`: see [`file_times::are_reliable`].
pub fn has_reliable_times(path: &Path, changed: i64, now: i64) -> bool {
    // The types of all file systems fit into 32 bits, whatever the type of the field.
    rustix::fs::statfs(path)
        .is_ok_and(|it| file_times::are_reliable(it.f_type as u32, changed, now))
}

/// Whether the error of an attempt to lock a file means that its file system has no locks, as NFS without lockd and
/// Lustre without `flock`.
pub fn means_no_locks(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NOLCK | Errno::NOSYS | Errno::OPNOTSUPP)
    )
}

/// Puts the error of an attempt to lock a file into words that name the cause.
pub fn lock_error(error: io::Error) -> io::Error {
    if !means_no_locks(&error) {
        return error;
    }
    let text =
        format!("its file system has no file locks ({error}); choose a directory on a local disk");
    io::Error::new(error.kind(), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lack_of_locks_is_named_and_other_errors_stay() {
        for errno in [Errno::NOLCK, Errno::NOSYS] {
            assert!(
                lock_error(errno.into())
                    .to_string()
                    .starts_with("its file system has no file locks")
            );
        }
        assert_eq!(
            Errno::from_io_error(&lock_error(Errno::IO.into())),
            Some(Errno::IO)
        );
    }
}
