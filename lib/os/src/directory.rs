//! Opens the directory that a read or write root resolves its paths in.

use std::io;
use std::path::Path;

use cap_std::fs::Dir;

/// Opens a directory without needing permission to list it, which a confined job may lack.
///
/// `Dir::open_ambient_dir` also asks for `O_PATH`, but the standard library drops that flag with
/// musl, where it is part of `O_ACCMODE`.
#[cfg(target_os = "linux")]
pub(crate) fn open(path: &Path) -> io::Result<Dir> {
    use rustix::fs::{Mode, OFlags};

    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let descriptor = rustix::fs::open(path, flags, Mode::empty())?;
    Ok(Dir::from(descriptor))
}

/// Opens a directory.
#[cfg(not(target_os = "linux"))]
pub(crate) fn open(path: &Path) -> io::Result<Dir> {
    Dir::open_ambient_dir(path, cap_std::ambient_authority())
}
