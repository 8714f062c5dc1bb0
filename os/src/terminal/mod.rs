//! The terminal of this process: its size, whose it is, and the keys that are typed there.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub use self::system::*;

/// Returns the numbers of columns and rows of the terminal; 80 and 24 if they are not known.
pub fn size() -> (usize, usize) {
    match terminal_size::terminal_size_of(std::io::stdout()) {
        Some((columns, rows)) => (columns.0.into(), rows.0.into()),
        None => (80, 24),
    }
}

/// What a run does with the keys that are typed while it is in the foreground. Needs the reaper, which restores the
/// terminal if this process is killed. On Windows, keys are always left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TypedKeys {
    /// Nothing: the terminal stays as it is.
    #[default]
    Left,
    /// Keys are not echoed, as they would garble a display that is drawn again and again.
    Hidden,
    /// Keys are read, and some do something. None reaches the shell.
    Read,
}
