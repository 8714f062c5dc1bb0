//! Expands directories into the files to send to peers.
//!
//! The input scan sends no other file of the project, so only this module applies the rule for personal files:
//!
//! > A file that git doesn't track is not sent if it is hidden or private, unless `inputs` covers it.

use std::collections::{BTreeSet, HashSet};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};

use crate::git_status::{GitAnswer, GitStatus, GitStatuses};
use crate::places::{has_hidden_name, is_never_sent, is_within, typed_children};
use crate::project::ProjectSettings;

/// The permission bits that let the group and other users read a file.
const READABLE_BY_OTHERS: u32 = 0o044;

/// Recognizes private files, which only their owner can read. Keys and core dumps are created that way.
#[derive(Clone, Copy, Debug)]
pub struct PrivateFileRule {
    /// False if the umask or the file system makes every file owner-only, so that the mode doesn't indicate a secret.
    is_mode_deliberate: bool,
}

impl PrivateFileRule {
    pub fn new(project: &ProjectSettings) -> Self {
        let rule = Self {
            is_mode_deliberate: project.umask & READABLE_BY_OTHERS != READABLE_BY_OTHERS,
        };
        // A file system without permissions gives all entries the same mode. So ignore modes if every top-level entry
        // looks private.
        let mut entries = typed_children(&project.root, Path::new(""));
        let is_mode_deliberate = rule.is_mode_deliberate
            && entries.any(|(place, kind)| {
                !kind.is_symlink() && !rule.is_private(&project.root.join(place))
            });
        Self { is_mode_deliberate }
    }

    /// Whether the file at an absolute path is private.
    pub fn is_private(self, path: &Path) -> bool {
        let is_owners_alone = |mode| mode & (0o400 | READABLE_BY_OTHERS) == 0o400;
        self.is_mode_deliberate
            && (path.metadata()).is_ok_and(|found| is_owners_alone(found.permissions().mode()))
    }
}

/// The outcome of a [`FileWalk`]. Paths are relative to the root.
#[derive(Default)]
pub struct WalkedFiles {
    /// The files, symlinks and directories that are sent.
    pub sent: HashSet<PathBuf>,
    /// The sent files that git ignores, apart from those in wholly ignored directories.
    pub sent_although_ignored: BTreeSet<PathBuf>,
    /// The hidden and private files that are not sent.
    pub withheld: BTreeSet<PathBuf>,
    /// The other files and directories that a walk has left out. Another walk may have sent them.
    pub omitted: BTreeSet<PathBuf>,
}

/// Collects the files to send.
pub struct FileWalk<'a> {
    pub root: &'a Path,
    pub statuses: GitStatuses<'a>,
    pub privacy: PrivateFileRule,
    pub exclusions: &'a [ExclusionPattern],
    /// The real paths of all `inputs`.
    pub inputs: &'a BTreeSet<PathBuf>,
    /// The start paths that are followed if they are symlinks.
    pub linked: &'a BTreeSet<PathBuf>,
    pub found: WalkedFiles,
}

impl FileWalk<'_> {
    /// Adds the entries at and below `start` whose status is at least `lowest`, apart from the `skipped` ones.
    ///
    /// No directory below `start` is walked twice, so callers must add paths in ascending order of `lowest`.
    pub fn add(&mut self, start: &Path, lowest: GitStatus, skipped: &BTreeSet<PathBuf>) {
        let path = self.root.join(start);
        let found = match self.linked.contains(start) {
            true => path.metadata(),
            false => path.symlink_metadata(),
        };
        let mut pending = Vec::from_iter(found.map(|found| (start.to_owned(), found.file_type())));
        while let Some((place, kind)) = pending.pop() {
            let status = self.statuses.of(&place, kind);
            if status < lowest || skipped.contains(&place) {
                self.found.omitted.insert(place);
                continue;
            }
            if kind.is_file() && status != GitStatus::Tracked && !self.admits(&place, status) {
                self.found.withheld.insert(place);
                continue;
            }
            // The scan applies the exclusions to every entry. Checking directories here only saves time.
            if kind.is_dir() && !is_excluded(&self.root.join(&place), self.exclusions) {
                let is_new =
                    |entry: &Path| !is_never_sent(entry) && !self.found.sent.contains(entry);
                pending
                    .extend(typed_children(self.root, &place).filter(|(entry, _)| is_new(entry)));
            }
            self.found.sent.insert(place);
        }
    }

    /// Applies the rule for personal files to an untracked or ignored regular file. Returns whether it is sent.
    fn admits(&mut self, place: &Path, status: GitStatus) -> bool {
        let parent = place.parent().unwrap_or(place);
        let dir = self.statuses.directory(parent);
        let is_ignored = status == GitStatus::Ignored;
        // Two kinds of dotfiles are not treated as hidden: those in a wholly ignored directory, such as a build's
        // `.config`, and, without a repository, those in subdirectories that aren't ignored. The latter presumably
        // came with an unpacked archive.
        let is_hidden = has_hidden_name(place)
            && !dir.is_wholly_ignored
            && (dir.answer != GitAnswer::NoRepository || is_ignored || parent.is_empty());
        let path = self.root.join(place);
        let is_admitted = !(is_hidden || self.privacy.is_private(&path))
            || (path.real_path()).is_ok_and(|real| is_within(&real, self.inputs));
        if is_admitted && is_ignored && !dir.is_wholly_ignored {
            self.found.sent_although_ignored.insert(place.into());
        }
        is_admitted
    }
}
