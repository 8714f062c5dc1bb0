//! Finds the files through which a write to the checkout would have an effect outside it.
//!
//! Mounts restrict paths, not files. A hard link is a second path to the same file, so a test that
//! writes to one in the checkout also changes the file outside. Tests cannot create such a link,
//! because the kernel does not link across mounts. So it is enough to check the files that exist
//! before a run.

use std::collections::HashMap;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use flotilla_run::linux::READ_ONLY;
use flotilla_suites::map_in_parallel;
use rustix::fs::Mode;

use super::error::{PathProblem, SandboxError};

/// What one directory contains.
#[derive(Default)]
struct Entries {
    directories: Vec<PathBuf>,
    /// The files with more than one link.
    linked: Vec<(PathBuf, Metadata)>,
}

/// Checks that all hard links to each writable file are inside the checkout, and that no file is a
/// setuid or setgid program, which would keep its privileges if a test rewrote it. Costs one `stat`
/// per file.
///
/// # Errors
/// Fails at the first file that breaks these rules, or at a directory that cannot be read.
pub fn check(checkout: &Path) -> Result<(), SandboxError> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let mut linked = Vec::new();
    let mut level = vec![checkout.to_owned()];
    while !level.is_empty() {
        let found = map_in_parallel(&level, threads, |_, dir| read(dir, dir == checkout));
        level.clear();
        for entries in found {
            let entries = entries?;
            level.extend(entries.directories);
            linked.extend(entries.linked);
        }
    }

    let mut links_inside: HashMap<(u64, u64), u64> = HashMap::new();
    for (_, file) in &linked {
        *links_inside.entry((file.dev(), file.ino())).or_default() += 1;
    }
    for (path, file) in &linked {
        if links_inside[&(file.dev(), file.ino())] < file.nlink() {
            return Err(PathProblem::HardLink.at(path));
        }
    }
    Ok(())
}

/// Reads one directory, without following symlinks.
fn read(dir: &Path, is_top: bool) -> Result<Entries, SandboxError> {
    let mut entries = Entries::default();
    let Some(listing) = unless_removed(dir.read_dir(), dir)? else {
        return Ok(entries);
    };
    for entry in listing {
        let entry = entry.map_err(|error| PathProblem::Unchecked(error).at(dir))?;
        if is_top && READ_ONLY.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        let Some(file) = unless_removed(entry.metadata(), dir)? else {
            continue;
        };
        if file.is_dir() {
            entries.directories.push(entry.path());
        } else if Mode::from_raw_mode(file.mode()).intersects(Mode::SUID | Mode::SGID) {
            return Err(PathProblem::Setuid.at(&entry.path()));
        } else if file.nlink() > 1 {
            entries.linked.push((entry.path(), file));
        }
    }
    Ok(entries)
}

/// Returns `None` for a file that was removed during the check, as a build or an editor may do.
fn unless_removed<T>(result: io::Result<T>, dir: &Path) -> Result<Option<T>, SandboxError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        // Skipping an unreadable directory would be unsafe, since a test could make it readable
        // again.
        Err(error) => Err(PathProblem::Unchecked(error).at(dir)),
    }
}
