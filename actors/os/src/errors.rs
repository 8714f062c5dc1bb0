//! What errors of the system mean: shortages, damage, and the limit on processes and threads.

use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

use rustix::io::Errno;

/// What the error `EAGAIN` means when a thread or a process is started. It reads well after that error.
pub const THREAD_LIMIT: &str =
    " (the limit on processes and threads is reached: see ulimit -u, and pids.max of the cgroup)";

/// Whether a message tells that the system had no thread or process left.
pub fn is_about_thread_limit(message: &str) -> bool {
    message.contains(&io::Error::from(Errno::AGAIN).to_string())
        || message.contains("code: 11, kind: WouldBlock")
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
        _ => Errno::AGAIN.into(),
    })
}

/// Whether the system is short of a resource.
pub fn is_shortage(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(
            Errno::NOSPC
                | Errno::DQUOT
                | Errno::NOMEM
                | Errno::AGAIN
                | Errno::MFILE
                | Errno::NFILE
                | Errno::IO
                | Errno::TXTBSY
        )
    )
}

/// Whether an error of reading means that the content is lost, and must be fetched again: the file is gone or too short,
/// a sector is bad, or a checksum of the file system is wrong.
pub fn is_damage(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof
    ) || matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::BADMSG))
}
