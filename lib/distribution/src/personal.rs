//! Decides whether an entry of the project is *personal*, which means hidden or private.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use flotilla_suites::PeerInputs;

use crate::engine_directory::program_places;
use crate::places::{children, has_hidden_name, link_chain, real_place};
use crate::project::ProjectSettings;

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
        for (place, _) in program_places(root, inputs).filter(|(_, is_engine)| *is_engine) {
            rule.exempt(&place);
        }
        rule
    }

    /// Exempts an entry, and the directories and symlinks that lead to it.
    pub fn exempt(&mut self, place: &Path) {
        for step in link_chain(&self.root, place) {
            self.exempt.extend(step.ancestors().map(PathBuf::from));
        }
    }

    /// Returns why an entry is itself personal, whatever the directories around it are.
    pub fn kind_of(&self, place: &Path) -> Option<PersonalKind> {
        let path = self.root.join(place);
        // A symlink's target in the project is sent or withheld separately.
        let is_inner_link = || path.is_symlink() && real_place(&self.root, place).is_some();
        if self.exempt.contains(place) {
            None
        } else if self.is_mode_deliberate && is_owners_alone(&path) && !is_inner_link() {
            Some(PersonalKind::Private)
        } else {
            is_hidden(&self.root, place).then_some(PersonalKind::Hidden)
        }
    }

    /// Returns the outermost personal entry among `place` and the directories around it.
    pub fn personal_part(&self, place: &Path) -> Option<(PathBuf, PersonalKind)> {
        let parts = place.ancestors();
        let personal = parts.filter_map(|part| Some((part.into(), self.kind_of(part)?)));
        personal.last()
    }
}

/// Whether an entry is hidden by its name. The directories in which libtool and package managers
/// keep programs and libraries are not.
pub fn is_hidden(root: &Path, place: &Path) -> bool {
    let is_of_tool =
        || place.ends_with(".libs") || place.with_file_name("").ends_with("node_modules");
    has_hidden_name(place) && !(is_of_tool() && root.join(place).is_dir())
}

/// Whether the mode of an absolute path lets only its owner read it.
fn is_owners_alone(path: &Path) -> bool {
    let mode = path.metadata().map(|found| found.permissions().mode());
    mode.is_ok_and(|mode| mode & (0o400 | READABLE_BY_OTHERS) == 0o400)
}
