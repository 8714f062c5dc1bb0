//! The standard streams and pipes on Linux and macOS.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, RawFd};
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, Mode, OFlags, fstat};
use rustix::io::Errno;
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::unix::pipe;

use crate::files::is_same_file;

/// The first descriptor after the standard streams.
const FIRST: RawFd = 3;

/// Marks all inherited descriptors except the standard streams as close-on-exec, so that child
/// processes do not receive them. Descriptors that this process opens itself are never inherited.
/// Call this at startup.
///
/// Before Linux 5.11, and on other systems, this needs `/dev/fd`.
pub fn set_inherited_cloexec() {
    #[cfg(target_os = "linux")]
    {
        // SAFETY: The call takes no pointer. With this flag it closes nothing, so all descriptors
        // stay valid.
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
    set_cloexec_one_by_one();
}

fn set_cloexec_one_by_one() {
    let Ok(entries) = fs::read_dir("/dev/fd") else {
        return;
    };
    for entry in entries.flatten() {
        if let Ok(descriptor) = entry.file_name().to_string_lossy().parse::<RawFd>()
            && descriptor >= FIRST
        {
            // SAFETY: The call takes no pointer and closes nothing. If the descriptor is gone by
            // now, it only fails.
            unsafe { libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC) };
        }
    }
}

/// Returns standard output or standard error if the path refers to the same file, as `/dev/stdout`
/// does. Reopening that file would overwrite it from the beginning.
///
/// # Errors
/// The descriptor cannot be duplicated.
pub fn standard_stream(path: &Path) -> io::Result<Option<File>> {
    let Ok(wanted) = fs::metadata(path) else {
        return Ok(None);
    };
    let output = io::stdout();
    let errors = io::stderr();
    for stream in [output.as_fd(), errors.as_fd()] {
        let file = File::from(BorrowedFd::try_clone_to_owned(&stream)?);
        let own = file.metadata()?;
        if is_same_file(&own, &wanted) {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

/// Reserves standard output for one writer. Anything else printed to it is redirected to standard
/// error.
///
/// # Errors
/// The descriptor cannot be duplicated.
pub fn take_stdout() -> io::Result<File> {
    let stdout = io::stdout().as_fd().try_clone_to_owned()?;
    rustix::stdio::dup2_stdout(io::stderr())?;
    Ok(stdout.into())
}

/// Opens a named pipe for non-blocking writes. Returns `None` if it has no reader yet.
///
/// # Errors
/// An I/O error.
pub fn open_pipe_if_has_reader(path: &Path) -> io::Result<Option<File>> {
    let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    match rustix::fs::open(path, flags, Mode::empty()) {
        Ok(pipe) => Ok(Some(pipe.into())),
        Err(Errno::NXIO) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Waits up to `timeout` until a pipe is writable. Returns whether it is.
///
/// # Errors
/// An I/O error.
pub fn wait_for_room(pipe: &File, timeout: Duration) -> io::Result<bool> {
    let timeout = Timespec::try_from(timeout).ok();
    Ok(poll(&mut [PollFd::new(pipe, PollFlags::OUT)], timeout.as_ref())? > 0)
}

/// Writes all bytes to a pipe from [`open_pipe_if_has_reader`]. Returns false if its reader stalls
/// for longer than `timeout`.
///
/// # Errors
/// An I/O error.
pub async fn write_to_pipe(pipe: File, mut bytes: &[u8], timeout: Duration) -> io::Result<bool> {
    let mut pipe = pipe::Sender::from_file(pipe)?;
    while !bytes.is_empty() {
        let Ok(written) = tokio::time::timeout(timeout, pipe.write_buf(&mut bytes)).await else {
            return Ok(false);
        };
        written?;
    }
    Ok(true)
}

/// Waits until the reader of standard output has closed it, and returns true. Returns false
/// immediately if it is not a pipe.
///
/// # Errors
/// Standard output cannot be watched.
pub async fn wait_for_stdout_closed() -> io::Result<bool> {
    let output = io::stdout();
    if FileType::from_raw_mode(fstat(&output)?.st_mode) != FileType::Fifo {
        return Ok(false);
    }
    // This handle is only watched, never written to, so it can stay blocking. Making it
    // non-blocking would affect everything else that prints to standard output.
    let pipe = pipe::Sender::from_owned_fd_unchecked(output.as_fd().try_clone_to_owned()?)?;
    // A pipe without a reader is reported as being in an error state.
    while !pipe.ready(Interest::ERROR).await?.is_error() {}
    Ok(true)
}

#[cfg(test)]
mod tests {
    use rustix::io::{FdFlags, dup, fcntl_getfd};

    use super::*;

    #[test]
    fn either_way_keeps_all_descriptors_but_the_standard_streams() {
        for keep in [set_inherited_cloexec, set_cloexec_one_by_one] {
            let inherited = dup(std::io::stderr()).unwrap();
            assert_eq!(fcntl_getfd(&inherited), Ok(FdFlags::empty()));
            keep();
            assert_eq!(fcntl_getfd(&inherited), Ok(FdFlags::CLOEXEC));
            assert_eq!(fcntl_getfd(std::io::stderr()), Ok(FdFlags::empty()));
        }
    }
}
