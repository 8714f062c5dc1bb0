//! The standard streams on Windows. No file [is a pipe](crate::files::is_pipe) here, so the pipe
//! functions always fail.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::windows::io::{AsHandle, AsRawHandle};
use std::path::Path;
use std::time::Duration;

use windows_sys::Win32::System::Console::{STD_OUTPUT_HANDLE, SetStdHandle};

/// Does nothing: a process cannot list the handles that it has inherited.
pub fn set_inherited_cloexec() {}

/// Returns standard output for `/dev/stdout` and standard error for `/dev/stderr`, so that commands
/// work on all systems. Likewise, `/dev/null` is the device `NUL`.
///
/// # Errors
/// The handle cannot be duplicated or opened.
pub fn standard_stream(path: &Path) -> io::Result<Option<File>> {
    let handle = match path.to_str() {
        Some("/dev/stdout") => io::stdout().as_handle().try_clone_to_owned()?,
        Some("/dev/stderr") => io::stderr().as_handle().try_clone_to_owned()?,
        Some("/dev/null" | "NUL" | "nul") => File::options().write(true).open("NUL")?.into(),
        _ => return Ok(None),
    };
    Ok(Some(handle.into()))
}

/// Reserves standard output for one writer. Anything else printed to it is redirected to standard
/// error.
///
/// # Errors
/// The handle cannot be duplicated.
pub fn take_stdout() -> io::Result<File> {
    let stdout = io::stdout().as_handle().try_clone_to_owned()?;
    // SAFETY: The handle of standard error stays open for as long as this process runs.
    match unsafe { SetStdHandle(STD_OUTPUT_HANDLE, io::stderr().as_raw_handle()) } {
        0 => Err(io::Error::last_os_error()),
        _ => Ok(stdout.into()),
    }
}

/// Unsupported on Windows.
///
/// # Errors
/// Always.
pub fn open_pipe_if_has_reader(_: &Path) -> io::Result<Option<File>> {
    Err(ErrorKind::Unsupported.into())
}

/// Unsupported on Windows.
///
/// # Errors
/// Always.
pub fn wait_for_room(_: &File, _: Duration) -> io::Result<bool> {
    Err(ErrorKind::Unsupported.into())
}

/// Unsupported on Windows.
///
/// # Errors
/// Always.
pub async fn write_to_pipe(_: File, _: &[u8], _: Duration) -> io::Result<bool> {
    Err(ErrorKind::Unsupported.into())
}

/// Returns false: on Windows, only a write reveals that the reader of standard output has closed
/// it.
///
/// # Errors
/// Never fails on this platform.
pub async fn wait_for_stdout_closed() -> io::Result<bool> {
    Ok(false)
}
