//! OS helpers for Flotilla's own tests: crashing a process and sending Ctrl-C.

pub use system::*;

/// Crashes this process with an invalid memory access, as a buggy engine would.
pub fn crash() {
    // SAFETY: The first page belongs to no Rust allocation, and a volatile write to such memory may
    // trap.
    unsafe { std::ptr::without_provenance_mut::<u8>(1).write_volatile(0) }
}

#[cfg(unix)]
mod system {
    use std::io;
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    use rustix::process::{Pid, Signal, kill_process_group};
    use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTSTP};

    use crate::interrupts::{is_ignored, survive};

    /// Lets the children of this process get the signals that it was told to ignore, by `nohup` or
    /// by a shell's `&`.
    ///
    /// Children inherit that a signal is ignored, so a test that sends one would wait forever. They
    /// inherit no handler, so each ignored signal gets one that does nothing.
    pub fn stop_passing_on_ignored_signals() {
        for signal in [SIGHUP, SIGINT, SIGQUIT, SIGTSTP] {
            if is_ignored(signal) {
                survive(&[signal]);
            }
        }
    }

    /// Prepares a command so that [`press_ctrl_c`] reaches its process, and not the caller.
    pub fn give_own_console(command: &mut Command) {
        command.process_group(0);
    }

    /// Does what Ctrl-C does in the terminal of a process: interrupts its whole group.
    ///
    /// # Errors
    /// There is no such process.
    pub fn press_ctrl_c(pid: u32) -> io::Result<()> {
        let group = Pid::from_raw(pid.cast_signed()).ok_or(io::ErrorKind::InvalidInput)?;
        Ok(kill_process_group(group, Signal::INT)?)
    }
}

#[cfg(windows)]
mod system {
    use std::io;
    use std::os::windows::process::CommandExt;
    use std::process::Command;

    use windows_sys::Win32::System::Console::{
        AttachConsole, CTRL_C_EVENT, FreeConsole, GenerateConsoleCtrlEvent, SetConsoleCtrlHandler,
    };
    use windows_sys::Win32::System::Threading::CREATE_NO_WINDOW;

    /// Prepares a command so that [`press_ctrl_c`] reaches its process, and not the caller.
    pub fn give_own_console(command: &mut Command) {
        // Children inherit whether Ctrl-C is ignored, as it is below nextest and on some machines
        // of CI.
        // SAFETY: Without a handler, this only clears a flag of the process.
        unsafe { SetConsoleCtrlHandler(None, 0) };
        command.creation_flags(CREATE_NO_WINDOW);
    }

    /// Does what Ctrl-C does in the console of a process: interrupts all that are attached to it.
    /// The caller has to leave its own console for that, so it should be a process that does
    /// nothing else.
    ///
    /// # Errors
    /// There is no such process, or it has no console.
    pub fn press_ctrl_c(pid: u32) -> io::Result<()> {
        // SAFETY: This call takes no pointer, and handles of a console that is left only make later
        // calls fail.
        unsafe { FreeConsole() };
        // SAFETY: This call takes no pointer.
        succeeded(unsafe { AttachConsole(pid) })?;
        // SAFETY: Without a handler, this only sets the flag by which the caller ignores its own
        // Ctrl-C.
        succeeded(unsafe { SetConsoleCtrlHandler(None, 1) })?;
        // SAFETY: This call takes no pointer.
        succeeded(unsafe { GenerateConsoleCtrlEvent(CTRL_C_EVENT, 0) })
    }

    fn succeeded(result: i32) -> io::Result<()> {
        if result == 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(())
    }
}
