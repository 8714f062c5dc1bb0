//! Decides whether an entry of the project is *personal*, which means hidden or private.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use flotilla_suites::PeerInputs;

use crate::engine_directory::program_paths;
use crate::project::ProjectSettings;
use crate::relative_paths::{children, has_hidden_name, link_chain, real_rel_path};

/// The permission bits that let the group and other users read an entry.
const READABLE_BY_OTHERS: u32 = 0o044;

/// Why an entry is personal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PersonalKind {
    /// Only the entry's owner can read it, as with keys and core dumps.
    #[error("readable only by its owner")]
    Private,
    /// The entry's name starts with a dot.
    #[error("hidden")]
    Hidden,
}

/// Recognizes personal entries.
#[derive(Debug)]
pub struct PersonalRule {
    root: PathBuf,
    /// False if the umask or the file system makes every entry owner-only, so that the mode doesn't
    /// indicate a secret.
    is_mode_deliberate: bool,
    /// The entries that are never personal, because tests or engines are in them.
    exempt: BTreeSet<PathBuf>,
}

impl PersonalRule {
    /// Creates the rule for suites with these `inputs`.
    pub fn new(project: &ProjectSettings, inputs: &PeerInputs) -> Self {
        let root = &project.root;
        // A file system without permissions gives all entries the same mode. So ignore modes if
        // every top-level entry looks private.
        let mut entries = children(root, Path::new("")).map(|entry| root.join(entry));
        let mut rule = Self {
            root: root.clone(),
            is_mode_deliberate: project.umask & READABLE_BY_OTHERS != READABLE_BY_OTHERS
                && entries.any(|path| !path.is_symlink() && !is_owners_alone(&path)),
            exempt: [PathBuf::new()].into(),
        };
        for dir in &inputs.suite_dirs {
            rule.exempt(dir);
        }
        for (rel_path, _) in program_paths(root, inputs).filter(|(_, is_engine)| *is_engine) {
            rule.exempt(&rel_path);
        }
        rule
    }

    /// Exempts an entry, and the directories and symlinks that lead to it.
    pub fn exempt(&mut self, rel_path: &Path) {
        for step in link_chain(&self.root, rel_path) {
            self.exempt.extend(step.ancestors().map(PathBuf::from));
        }
    }

    /// Returns why an entry is itself personal, whatever the directories around it are.
    pub fn kind_of(&self, rel_path: &Path) -> Option<PersonalKind> {
        let path = self.root.join(rel_path);
        // A symlink's target in the project is sent or withheld separately.
        let is_inner_link = || path.is_symlink() && real_rel_path(&self.root, rel_path).is_some();
        if self.exempt.contains(rel_path) {
            None
        } else if self.is_mode_deliberate && is_owners_alone(&path) && !is_inner_link() {
            Some(PersonalKind::Private)
        } else {
            is_hidden(&self.root, rel_path).then_some(PersonalKind::Hidden)
        }
    }

    /// Returns the outermost personal entry among `rel_path` and the directories around it.
    pub fn personal_part(&self, rel_path: &Path) -> Option<(PathBuf, PersonalKind)> {
        let parts = rel_path.ancestors();
        let personal = parts.filter_map(|part| Some((part.into(), self.kind_of(part)?)));
        personal.last()
    }
}

/// Whether an entry is hidden by its name. The directories in which libtool and package managers
/// keep programs and libraries are not.
pub fn is_hidden(root: &Path, rel_path: &Path) -> bool {
    let is_of_tool =
        || rel_path.ends_with(".libs") || rel_path.with_file_name("").ends_with("node_modules");
    has_hidden_name(rel_path) && !(is_of_tool() && root.join(rel_path).is_dir())
}

/// Whether the mode of an absolute path lets only its owner read it.
fn is_owners_alone(path: &Path) -> bool {
    let mode = path.metadata().map(|found| found.permissions().mode());
    mode.is_ok_and(|mode| mode & (0o400 | READABLE_BY_OTHERS) == 0o400)
}
