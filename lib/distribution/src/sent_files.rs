//! Expands directories into the files to send to peers, by this rule:
//!
//! > An untracked file stays on this machine if it, or a directory that it is in, is hidden or
//! > private, unless `inputs` covers it.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};

use flotilla_os::PathExt;
use flotilla_store::exclusion::{ExclusionPattern, is_excluded};

use crate::git_status::{GitAnswer, GitStatus, GitStatuses};
use crate::personal::{PersonalKind, PersonalRule};
use crate::relative_paths::{is_never_sent, is_within, top_level, typed_children};

/// The outcome of a [`FileWalk`]. Paths are relative to the root.
#[derive(Default)]
pub struct WalkedFiles {
    /// The files, symlinks and directories that are sent.
    pub sent: HashSet<PathBuf>,
    /// The sent files that git ignores. A wholly ignored directory stands for its files.
    pub sent_although_ignored: BTreeSet<PathBuf>,
    /// The entries that the rule keeps here. Some files in such a directory may still be sent.
    pub withheld: BTreeSet<PathBuf>,
    /// The other files and directories that a walk has left out. Another walk may have sent them.
    pub omitted: BTreeSet<PathBuf>,
}

/// Collects the files to send.
pub struct FileWalk<'a> {
    pub root: &'a Path,
    pub statuses: GitStatuses<'a>,
    pub rule: PersonalRule,
    pub exclusions: &'a [ExclusionPattern],
    /// The real paths of all `inputs`.
    pub inputs: &'a BTreeSet<PathBuf>,
    /// The start paths that are followed if they are symlinks.
    pub linked: &'a BTreeSet<PathBuf>,
    pub found: WalkedFiles,
}

impl FileWalk<'_> {
    /// Adds the entries at and below `start` whose status is at least `lowest`, apart from the
    /// `skipped` ones.
    ///
    /// No directory below `start` is walked twice, so callers must add paths in ascending order of
    /// `lowest`.
    pub fn add(&mut self, start: &Path, lowest: GitStatus, skipped: &BTreeSet<PathBuf>) {
        let path = self.root.join(start);
        let found = match self.linked.contains(start) {
            true => path.metadata(),
            false => path.symlink_metadata(),
        };
        let Ok(found) = found else { return };
        let in_personal = start.ancestors().skip(1).any(|dir| self.is_personal(dir));
        let mut pending = vec![(start.to_owned(), found.file_type(), in_personal)];
        while let Some((rel_path, kind, in_personal)) = pending.pop() {
            let status = self.statuses.of(&rel_path, kind);
            if status < lowest || skipped.contains(&rel_path) {
                self.found.omitted.insert(rel_path);
                continue;
            }
            let path = self.root.join(&rel_path);
            let is_tracked = status == GitStatus::Tracked;
            // A tracked directory may have untracked files, but a tracked file needs no check.
            let is_personal =
                (kind.is_dir() || !is_tracked) && (in_personal || self.is_personal(&rel_path));
            let is_withheld = is_personal && !is_tracked && !self.is_input(&path);
            // The scan applies the exclusions to every entry. Checking directories here only saves
            // time. A withheld directory is searched for nested repositories, except at the top,
            // where directories such as `.cache` are huge, and not the project's.
            if kind.is_dir()
                && !is_excluded(&path, self.exclusions)
                && !(is_withheld && top_level(&rel_path).is_some_and(|top| self.is_personal(&top)))
            {
                for (entry, kind) in typed_children(self.root, &rel_path) {
                    if !is_never_sent(&entry) && !self.found.sent.contains(&entry) {
                        pending.push((entry, kind, is_personal));
                    }
                }
            }
            if is_withheld {
                self.found.withheld.insert(rel_path);
                continue;
            }
            if status == GitStatus::Ignored
                && !is_within(&rel_path, &self.found.sent_although_ignored)
                && (!kind.is_dir() || self.statuses.is_wholly_ignored(&rel_path))
            {
                self.found.sent_although_ignored.insert(rel_path.clone());
            }
            self.found.sent.insert(rel_path);
        }
    }

    /// Whether `inputs` covers the entry at an absolute path, or what it leads to.
    fn is_input(&self, path: &Path) -> bool {
        let own = (path.parent().zip(path.file_name()))
            .and_then(|(dir, name)| Some(dir.real_path().ok()?.join(name)));
        (own.into_iter().chain(path.real_path())).any(|real| is_within(&real, self.inputs))
    }

    /// Whether an entry is itself hidden or private.
    fn is_personal(&mut self, rel_path: &Path) -> bool {
        let kind = self.rule.kind_of(rel_path);
        let parent = rel_path.parent().unwrap_or(rel_path);
        // Without a repository, a hidden entry below the top presumably came with an unpacked
        // archive, unless it is ignored.
        let is_from_archive = kind == Some(PersonalKind::Hidden)
            && !parent.is_empty()
            && self.statuses.directory(parent).answer == GitAnswer::NoRepository
            && self.statuses.ignored_around(rel_path).is_none();
        kind.is_some() && !is_from_archive
    }
}
