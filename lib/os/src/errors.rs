//! Classifies OS errors: resource exhaustion, data loss, and the limit on processes and threads.

use std::io::{self, ErrorKind, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// An explanation to append to an `EAGAIN` error from starting a thread or process.
pub const THREAD_LIMIT_HINT: &str =
    " (the limit on processes and threads is reached: see ulimit -u, and pids.max of the cgroup)";

/// Whether a message indicates that the system ran out of threads or processes.
pub fn is_about_thread_limit(message: &str) -> bool {
    message.contains(&thread_limit_error().to_string())
        || message.contains(&format!("code: {}, kind: WouldBlock", libc::EAGAIN))
}

/// Installs a panic hook that prints one plain line for panics caused by the thread limit. Other
/// panics are unaffected.
pub fn explain_thread_panics() {
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if is_about_thread_limit(&panic.to_string()) {
            // Write directly, because job processes have no logger.
            let _ = writeln!(
                io::stderr(),
                "runner: cannot start a thread{THREAD_LIMIT_HINT}"
            );
        } else {
            previous_hook(panic);
        }
    }));
}

/// Calls a library function that starts threads, converting a panic into an error. actix, tokio and
/// rayon panic at the thread limit.
///
/// # Errors
/// The function panicked, which is how these libraries report that no more threads are available.
pub fn starting_threads<T>(start: impl FnOnce() -> T) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(start)).map_err(|panic| match panic.downcast::<String>() {
        Ok(text) if !is_about_thread_limit(&text) => io::Error::other(*text),
        _ => thread_limit_error(),
    })
}

/// Returns the error for running out of threads or processes.
fn thread_limit_error() -> io::Error {
    if cfg!(unix) {
        io::Error::from_raw_os_error(libc::EAGAIN)
    } else {
        ErrorKind::WouldBlock.into()
    }
}

/// Returns an error's Unix errno, or `None` on Windows, whose error codes have different meanings.
pub(crate) fn errno(error: &io::Error) -> Option<i32> {
    if cfg!(unix) {
        error.raw_os_error()
    } else {
        None
    }
}

/// Whether an error means that the system ran out of a resource. A device error (`EIO`) and a
/// program that is still open for writing (`ETXTBSY`) also count.
pub fn is_shortage(error: &io::Error) -> bool {
    let by_kind = matches!(
        error.kind(),
        ErrorKind::StorageFull
            | ErrorKind::QuotaExceeded
            | ErrorKind::OutOfMemory
            | ErrorKind::WouldBlock
            | ErrorKind::ExecutableFileBusy
    );
    by_kind || matches!(errno(error), Some(libc::EMFILE | libc::ENFILE | libc::EIO))
}

/// Whether a read error means that the content is lost and must be fetched again: the file is
/// missing or truncated, a sector is bad, or a file system checksum is wrong.
pub fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof)
        || matches!(errno(error), Some(libc::EIO | libc::EBADMSG))
}

/// Whether an error means that the path does not exist.
pub fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}
