//! Whose files may decide what this process does.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;

/// Returns the uid of a file's owner, unless that is this process's user or root.
pub fn other_owner(file: &Metadata) -> Option<u32> {
    Some(file.uid()).filter(|&uid| uid != 0 && uid != rustix::process::geteuid().as_raw())
}
