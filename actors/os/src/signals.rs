//! What this process does with signals.

use std::{mem, ptr};

/// Returns true if this process ignores the signal with this number, as it may have inherited from its parent.
pub fn is_ignored(signal: i32) -> bool {
    // SAFETY: The structure has only numbers and an optional pointer, for which zero is valid.
    let mut action: libc::sigaction = unsafe { mem::zeroed() };
    // SAFETY: Without a new action, the call changes nothing. It writes only to `action`, which is ours.
    let result = unsafe { libc::sigaction(signal, ptr::null(), &raw mut action) };
    result == 0 && action.sa_sigaction == libc::SIG_IGN
}
