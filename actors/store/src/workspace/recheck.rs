//! Finds files whose content has changed behind an unchanged stamp, as on a failing disk.

use std::ffi::OsStr;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rayon::prelude::*;

use super::confined;
use super::state::{FileTable, KeptFile};
use crate::damage::{digest_of, is_damage};

/// Reads all files of the state, on all cores. Drops the damaged ones from it, and returns their paths from the root.
/// Changes nothing on disk, so tests may be running.
pub(super) fn drop_damaged(root: &OwnedFd, state: &mut FileTable) -> Vec<PathBuf> {
    let damaged = state.0.par_iter_mut().flat_map_iter(|(path, files)| {
        let mut damaged = Vec::new();
        let Ok(directory) = confined::peek_path(root, path) else {
            return damaged;
        };
        files.retain(|name, kept| {
            let is_damaged = is_damaged(&directory, name, kept);
            if is_damaged {
                damaged.push(Path::new(OsStr::from_bytes(path)).join(OsStr::from_bytes(name)));
            }
            !is_damaged
        });
        damaged
    });
    damaged.collect()
}

/// A file with another stamp does not count: a test may have changed it, and every update restores it.
fn is_damaged(directory: &OwnedFd, name: &[u8], kept: &KeptFile) -> bool {
    let read = || -> io::Result<_> {
        digest_of(confined::open_file(directory, name)?.take(kept.stamp.size))
    };
    read().map_or_else(|error| is_damage(&error), |digest| digest != kept.digest)
        && confined::stat(directory, name)
            .ok()
            .flatten()
            .is_some_and(|stat| confined::stamp(&stat) == kept.stamp)
}
