//! The console on Windows.

use std::io::{self, IsTerminal};
use std::os::windows::io::AsRawHandle;

use windows_sys::Win32::System::Console::{
    ENABLE_VIRTUAL_TERMINAL_PROCESSING, GetConsoleMode, SetConsoleMode,
};

/// Whether standard output is a console that supports escape sequences. Enables them as a side
/// effect.
pub fn owns_output() -> bool {
    let console = io::stdout().as_raw_handle();
    let mut mode = 0;
    // SAFETY: The call writes only to `mode`, and fails for a handle of another kind.
    if unsafe { GetConsoleMode(console, &raw mut mode) } == 0 {
        return false;
    }
    // SAFETY: The call takes no pointer.
    unsafe { SetConsoleMode(console, mode | ENABLE_VIRTUAL_TERMINAL_PROCESSING) != 0 }
}

/// Whether standard input is a console.
pub fn owns_input() -> bool {
    io::stdin().is_terminal()
}

/// Whether standard output is a console, since Windows has no background processes.
pub fn in_foreground() -> bool {
    io::stdout().is_terminal()
}
