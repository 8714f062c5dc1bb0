//! What tests need of the system to provoke a run, and cannot do without `unsafe` code.

use std::io;
use std::process::Command;

/// Ends this process by an invalid access to memory, as a faulty engine does.
pub fn crash() {
    // SAFETY: The first page belongs to no Rust allocation, for which a volatile write is allowed to trap.
    unsafe { std::ptr::without_provenance_mut::<u8>(1).write_volatile(0) }
}

/// Prepares a command so that [`press_ctrl_c`] reaches its process, and not the caller's.
pub fn give_own_console(command: &mut Command) {
    std::os::unix::process::CommandExt::process_group(command, 0);
}

/// Does what Ctrl-C does in the console of a process.
///
/// # Errors
/// There is no such process.
pub fn press_ctrl_c(pid: u32) -> io::Result<()> {
    use rustix::process::{Pid, Signal, kill_process_group};

    let group = Pid::from_raw(pid.cast_signed()).ok_or(io::ErrorKind::InvalidInput)?;
    Ok(kill_process_group(group, Signal::INT)?)
}
