//! The permissions of a file in a tree.

/// The nine permission bits of a file: never setuid, setgid or sticky.
///
/// The owner may always read. The client could read the file, and on a peer its tests are the owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileMode(u16);

impl FileMode {
    /// `rw-r--r--`.
    pub const PLAIN: Self = Self(0o644);
    /// `rwxr-xr-x`.
    pub const EXECUTABLE: Self = Self(0o755);

    /// What is transferred of a mode of stat(2).
    pub fn of(mode: u32) -> Self {
        Self((mode & 0o777) as u16 | 0o400)
    }

    /// The bits, as for chmod(2).
    pub fn bits(self) -> u16 {
        self.0
    }
}
