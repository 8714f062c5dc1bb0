//! Directories in which no other user can replace what the pilots run.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use flotilla_os::files::other_owner;
use flotilla_sandbox::confine::guest_user;

/// The bits of a mode that let the group or everybody write.
const OTHERS_WRITE: u32 = 0o022;
/// The bit of a mode with which only its owner can remove or rename an entry, as in `/tmp`.
const STICKY: u32 = 0o1000;

/// Why a directory is not private.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotPrivate {
    #[error("{} belongs to another user", .0.display())]
    Owner(PathBuf),
    #[error("other users can write to {} (chmod go-w)", .0.display())]
    Writable(PathBuf),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Creates a directory unless it exists, and checks that only this user and root can replace the user's files in it.
pub(super) fn make_private(dir: &Path) -> Result<(), NotPrivate> {
    // The tests of root run as another user, who must reach the program and the store.
    let mode = if guest_user().is_some() { 0o711 } else { 0o700 };
    DirBuilder::new().recursive(true).mode(mode).create(dir)?;
    check_path(dir)
}

/// Links are checked rather than resolved, because the nodes may know the directory only by the path that was given.
fn check_path(path: &Path) -> Result<(), NotPrivate> {
    for part in path.ancestors() {
        let found = part.symlink_metadata()?;
        if other_owner(&found).is_some() {
            return Err(NotPrivate::Owner(part.into()));
        }
        if found.is_symlink() {
            check_path(&part.with_file_name(fs::read_link(part)?))?;
        } else if found.mode() & OTHERS_WRITE != 0 && found.mode() & STICKY == 0 {
            return Err(NotPrivate::Writable(part.into()));
        }
    }
    Ok(())
}
