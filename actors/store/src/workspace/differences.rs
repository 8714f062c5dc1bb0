//! How one directory of a workspace differs from that of a tree.

use std::os::fd::{AsFd, OwnedFd};

use flotilla_messages::inputs::{Digest, EntryKind, SurveyedDirectory};
use rustix::io::Errno;

use super::confined::{self, Trash};
use super::state::Files;

/// The differences of one directory, without those of the directories in it.
#[derive(Debug, Default)]
pub(super) struct Differences {
    /// The files that are as they were laid out, and as the tree has them.
    pub kept: Files,
    /// The files that must be written: the index of the entry, and its blob.
    pub missing: Vec<(usize, Digest)>,
    /// The names of what is in the place of those.
    outdated: Vec<Vec<u8>>,
    /// The names that the tree does not have.
    surplus: Vec<Vec<u8>>,
}

impl Differences {
    /// Compares a directory, which must exist. `before` is what was laid out in it. Changes nothing, so that many
    /// directories can be compared at once.
    pub fn find(
        root: &OwnedFd,
        place: &SurveyedDirectory,
        before: Option<&Files>,
        owner: Option<u32>,
    ) -> Result<Self, Errno> {
        let opened = confined::peek_path(root, &place.path)?;
        let (names, surplus): (Vec<_>, Vec<_>) = confined::names(&opened)?
            .into_iter()
            .partition(|name| place.directory.get(name).is_some());
        let mut found = Self {
            surplus,
            ..Self::default()
        };
        let mut kept = Vec::new();
        // Both are sorted.
        let mut names = names.into_iter().peekable();
        for (at, entry) in place.directory.entries().iter().enumerate() {
            let name = names.next_if(|name| name == entry.name.as_bytes());
            let EntryKind::File { digest, mode, .. } = entry.node else {
                continue;
            };
            if let Some(name) = name
                && let Some(stat) = confined::stat(&opened, &name)?
            {
                let same = before.and_then(|before| before.get(&name)).filter(|file| {
                    file.digest == digest
                        && confined::is_file(&stat, mode.bits().into())
                        && confined::stamp(&stat) == file.stamp
                        && owner.is_none_or(|owner| stat.st_uid == owner)
                });
                if let Some(file) = same {
                    kept.push((name, *file));
                    continue;
                }
                found.outdated.push(name);
            }
            found.missing.push((at, digest));
        }
        Ok(Self {
            kept: kept.into_iter().collect(),
            ..found
        })
    }

    /// Removes what is outdated or surplus, and creates the links. Returns the number of entries that were removed, not
    /// counting those that files will replace.
    pub fn clear(
        &self,
        root: &OwnedFd,
        place: &SurveyedDirectory,
        trash: &mut Trash,
    ) -> Result<u64, Errno> {
        let links: Vec<_> = (place.directory.entries().iter())
            .filter_map(|entry| match &entry.node {
                EntryKind::Symlink { target } => Some((entry.name.as_bytes(), target)),
                _ => None,
            })
            .collect();
        if links.is_empty() && self.surplus.is_empty() && self.outdated.is_empty() {
            return Ok(0);
        }
        let opened = confined::open_path(root, &place.path)?;
        for name in self.surplus.iter().chain(&self.outdated) {
            trash.take(opened.as_fd(), name)?;
        }
        let mut removed = self.surplus.len() as u64;
        for (name, target) in links {
            removed += u64::from(confined::put_link(&opened, name, target, trash)?);
        }
        Ok(removed)
    }
}
