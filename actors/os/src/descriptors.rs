//! Keeps inherited descriptors from the processes that this one starts.

use std::fs;
use std::os::fd::RawFd;

/// The first descriptor after the standard streams.
const FIRST: RawFd = 3;

/// Makes sure that processes get no descriptors but their standard streams, whatever this process has inherited from
/// its parent. What it opens itself is never passed on. Call it when the program starts.
///
/// Before Linux 5.11, and on other systems, this needs `/dev/fd`.
pub fn keep_descriptors() {
    #[cfg(target_os = "linux")]
    {
        // SAFETY: The call takes no pointer. With this flag it closes nothing, so all descriptors stay valid.
        let result = unsafe {
            libc::syscall(
                libc::SYS_close_range,
                FIRST,
                u32::MAX,
                libc::CLOSE_RANGE_CLOEXEC,
            )
        };
        if result == 0 {
            return;
        }
    }
    keep_one_by_one();
}

fn keep_one_by_one() {
    let Ok(entries) = fs::read_dir("/dev/fd") else {
        return;
    };
    for entry in entries.flatten() {
        if let Ok(descriptor) = entry.file_name().to_string_lossy().parse::<RawFd>()
            && descriptor >= FIRST
        {
            // SAFETY: The call takes no pointer and closes nothing. If the descriptor is gone by now, it only fails.
            unsafe { libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC) };
        }
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::{FdFlags, dup, fcntl_getfd};

    use super::*;

    #[test]
    fn either_way_keeps_all_descriptors_but_the_standard_streams() {
        for keep in [keep_descriptors, keep_one_by_one] {
            let inherited = dup(std::io::stderr()).unwrap();
            assert_eq!(fcntl_getfd(&inherited), Ok(FdFlags::empty()));
            keep();
            assert_eq!(fcntl_getfd(&inherited), Ok(FdFlags::CLOEXEC));
            assert_eq!(fcntl_getfd(std::io::stderr()), Ok(FdFlags::empty()));
        }
    }
}
