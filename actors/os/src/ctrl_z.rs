//! Catches Ctrl-Z (SIGTSTP). Unlike signal-hook and tokio, this can give the signal its default action back.

use std::sync::atomic::{AtomicBool, Ordering};

/// Whether Ctrl-Z was pressed since the last look. Signal handlers can use nothing but statics.
static PRESSED: AtomicBool = AtomicBool::new(false);

extern "C" fn note_press(_signal: libc::c_int) {
    PRESSED.store(true, Ordering::Relaxed);
}

/// From now on, Ctrl-Z does not stop this process, but is noted for [`take_press`]. Interrupted system calls restart.
pub fn catch() {
    // SAFETY: The handler has the signature that signal(2) expects. It only stores to an atomic, which is allowed
    // wherever a thread is interrupted.
    unsafe { libc::signal(libc::SIGTSTP, note_press as *const () as libc::sighandler_t) };
}

/// From now on, Ctrl-Z stops this process, as it does by default.
pub fn release() {
    // SAFETY: The default action runs no code in this process.
    unsafe { libc::signal(libc::SIGTSTP, libc::SIG_DFL) };
}

/// Returns whether Ctrl-Z was caught since the last call.
pub fn take_press() -> bool {
    PRESSED.swap(false, Ordering::Relaxed)
}
