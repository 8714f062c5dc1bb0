//! What errors of the system mean: shortages, damage, and the limit on processes and threads.

use std::io::{self, ErrorKind, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// What the error `EAGAIN` means when a thread or a process is started. It reads well after that error.
pub const THREAD_LIMIT: &str =
    " (the limit on processes and threads is reached: see ulimit -u, and pids.max of the cgroup)";

/// Whether a message tells that the system had no thread or process left.
pub fn is_about_thread_limit(message: &str) -> bool {
    message.contains(&thread_limit().to_string())
        || message.contains(&format!("code: {}, kind: WouldBlock", libc::EAGAIN))
}

/// Makes this process print one plain line instead of a panic about the limit. Other panics stay as they are.
pub fn explain_thread_panics() {
    let others = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if is_about_thread_limit(&panic.to_string()) {
            // The processes of job processes have no logger.
            let _ = writeln!(io::stderr(), "runner: cannot start a thread{THREAD_LIMIT}");
        } else {
            others(panic);
        }
    }));
}

/// Calls a function of a library that starts threads: actix, tokio and rayon panic at the limit.
///
/// # Errors
/// The function has panicked, which is how it reports that the system has no thread left.
pub fn starting_threads<T>(start: impl FnOnce() -> T) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(start)).map_err(|panic| match panic.downcast::<String>() {
        Ok(text) if !is_about_thread_limit(&text) => io::Error::other(*text),
        _ => thread_limit(),
    })
}

/// Returns the error of a system that has no thread or process left.
fn thread_limit() -> io::Error {
    if cfg!(unix) {
        io::Error::from_raw_os_error(libc::EAGAIN)
    } else {
        ErrorKind::WouldBlock.into()
    }
}

/// Returns the Unix number of an error. The numbers of Windows mean other things.
pub(crate) fn errno(error: &io::Error) -> Option<i32> {
    if cfg!(unix) {
        error.raw_os_error()
    } else {
        None
    }
}

/// Whether the system is short of a resource.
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

/// Whether an error of reading means that the content is lost, and must be fetched again: the file is gone or too short,
/// a sector is bad, or a checksum of the file system is wrong.
pub fn is_damage(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof)
        || matches!(errno(error), Some(libc::EIO | libc::EBADMSG))
}

/// Whether an error means that nothing has this path.
pub fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}
