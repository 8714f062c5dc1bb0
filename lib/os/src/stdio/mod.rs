//! The standard streams of this process, pipes, and what children inherit.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::path::Path;

pub use self::system::*;

/// Whether a path is a special name for an open stream, such as `/dev/stdout`, which may resolve to
/// any file. Every path below `/proc` counts as one.
pub fn names_stream(path: &Path) -> bool {
    ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"]
        .iter()
        .any(|name| path.starts_with(name))
}
