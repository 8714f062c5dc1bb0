//! Decides which files outside the tree may be sent to other machines. docs/design/security.md
//! describes the same rule for users.
//!
//! A run follows the tree's symlinks, but a link to `~/.ssh` must not cause its target to be sent.
//! A file outside the tree is therefore sent only if it is:
//!
//! - under a path listed in the settings, under the build directory, or under the data directories
//!   of V8's suites;
//! - a program that is installed on the system or is in PATH, or a library or snapshot that a
//!   program loads.
//!
//! Nothing in `peerd`'s home directory is ever sent.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_os::files::has_execute_bit;
use flotilla_os::linux::installed::is_installed;
use flotilla_os::{OutsideRootError, PathExt};
use flotilla_suites::PeerInputs;

use crate::contents::ShipmentContents;
use crate::notice::UserNotice;
use crate::project::ProjectSettings;

/// Why a file may not be sent.
#[derive(Debug, thiserror::Error)]
pub enum OutsideFileError {
    /// The tree refers to a file outside it, and no setting allows that file.
    #[error("the checkout refers to {}, but {source}", shown(path))]
    NotAllowed {
        /// The path that the tree refers to.
        path: PathBuf,
        /// What the path resolves to.
        source: OutsideRootError,
    },
    /// The file is in `peerd`'s home directory, which contains this machine's key.
    #[error("tests would have access to {}, which is in peerd's home directory", shown(.0))]
    Home(PathBuf),
}

/// Returns the canonical paths outside the tree that tests need: the files that make up the
/// programs in `contents`, their `libraries`, and the directories that named paths are symlinked into.
///
/// # Errors
/// Fails on the first file that may not be sent.
pub fn outside_files(
    project: &ProjectSettings,
    contents: &ShipmentContents,
    libraries: &[PathBuf],
) -> Result<BTreeSet<PathBuf>, OutsideFileError> {
    let rule = Rule::new(project, &contents.inputs);
    let mut files = rule.linked_directories(&contents.linked)?;
    files.append(&mut rule.engine_files(libraries)?);
    Ok(files)
}

/// Returns a notice that lists the [`outside_files`], except for system files.
///
/// Several files in one directory are listed as that directory, since a build may have dozens of
/// libraries.
pub fn outside_notice(files: &BTreeSet<PathBuf>, project: &ProjectSettings) -> Option<UserNotice> {
    let mut by_dir = BTreeMap::<&Path, Vec<&Path>>::new();
    for path in files.iter().filter(|path| !is_system_path(path, project)) {
        by_dir
            .entry(path.parent().unwrap_or(path))
            .or_default()
            .push(path);
    }
    let mut notable = Vec::new();
    for (dir, paths) in by_dir {
        notable.push(match paths[..] {
            [only] => shown(only),
            _ => format!("{} in {}", paths.len(), shown(dir)),
        });
    }
    (!notable.is_empty()).then_some(UserNotice::OutsideFiles(notable))
}

/// The allow rule, applied to the inputs of one run.
struct Rule<'a> {
    project: &'a ProjectSettings,
    inputs: &'a PeerInputs,
    /// The canonical paths under which the tree may refer to anything.
    allowed: Vec<PathBuf>,
}

impl<'a> Rule<'a> {
    fn new(project: &'a ProjectSettings, inputs: &'a PeerInputs) -> Self {
        let root = &project.root;
        let builds_and_data = inputs.builds.iter().chain(&project.data_dirs);
        let mut allowed: Vec<PathBuf> = builds_and_data.flat_map(|dir| dir.real_path()).collect();
        // A link to the user's home, or to an ancestor of the tree, is neither a build nor a data
        // directory.
        let user_home = &project.user_home;
        allowed.retain(|dir| {
            !root.starts_with(dir) && !user_home.as_ref().is_some_and(|home| home.starts_with(dir))
        });
        allowed.extend(project.named_paths.iter().flat_map(|path| path.real_path()));
        Self {
            project,
            inputs,
            allowed,
        }
    }

    /// Returns the allowed paths outside the tree that contain these relative paths.
    fn linked_directories(
        &self,
        rel_paths: &BTreeSet<PathBuf>,
    ) -> Result<BTreeSet<PathBuf>, OutsideFileError> {
        let mut dirs = BTreeSet::new();
        for rel_path in rel_paths {
            let path = self.project.root.join(rel_path);
            let Ok(real) = path.real_path() else {
                continue;
            };
            if self.is_inside(&real)? {
                continue;
            }
            let above = self
                .allowed_above(&real)
                .ok_or_else(|| not_allowed(path, real))?;
            dirs.insert(above.clone());
        }
        Ok(dirs)
    }

    /// Returns the engine files outside the tree: programs, libraries, and data files next to the
    /// programs.
    fn engine_files(&self, libraries: &[PathBuf]) -> Result<BTreeSet<PathBuf>, OutsideFileError> {
        let programs = self.inputs.programs.values();
        let own = programs.flat_map(|program| program.files.iter().chain(&program.companions));
        let mut files = BTreeSet::new();
        for path in own.chain(libraries) {
            // A missing file cannot leak anything.
            let Ok(real) = path.real_path() else {
                continue;
            };
            if self.is_inside(&real)? {
                continue;
            }
            if !libraries.contains(path) && !self.allows(path, &real) {
                return Err(not_allowed(path.clone(), real));
            }
            files.insert(real);
        }
        Ok(files)
    }

    /// Whether a program, or a data file that it loads, may be sent. `real` is the canonical form
    /// of `path`.
    fn allows(&self, path: &Path, real: &Path) -> bool {
        if self.allowed_above(real).is_some() {
            return true;
        }
        let programs = &self.inputs.programs;
        if programs.contains_key(path) {
            let is_in_trusted_location = is_system_path(real, self.project)
                || is_in_path(path, real, self.project)
                || self.is_in_build(path);
            return is_in_trusted_location && has_execute_bit(real);
        }
        // A data file is allowed if it is next to its program. That is not enough if its directory
        // is inside the tree, because the tree can contain a link to anywhere.
        let is_parent_outside_tree =
            real_parent(path).is_some_and(|dir| !dir.starts_with(&self.project.root));
        let mut targets = programs.keys().flat_map(|program| program.real_path());
        is_parent_outside_tree
            || self.is_in_build(path)
            || targets.any(|target| target.parent() == real.parent())
    }

    fn allowed_above(&self, real: &Path) -> Option<&PathBuf> {
        self.allowed.iter().find(|dir| real.starts_with(dir))
    }

    /// Whether a file is directly in a build directory. It may be a symlink, as all of Bazel's
    /// outputs are.
    fn is_in_build(&self, path: &Path) -> bool {
        let mut builds = self.inputs.builds.iter();
        builds.any(|dir| path.parent() == Some(dir))
    }

    /// Whether a canonical path is inside the tree. Fails if it is inside `peerd`'s home.
    fn is_inside(&self, real: &Path) -> Result<bool, OutsideFileError> {
        if let Some(home) = &self.project.key_dir
            && real.starts_with(home)
            && real != home
        {
            return Err(OutsideFileError::Home(real.to_owned()));
        }
        Ok(real.starts_with(&self.project.root))
    }
}

/// Whether a canonical path belongs to the installed system. The user's home does not, even if it
/// is under `/opt`.
pub fn is_system_path(real: &Path, project: &ProjectSettings) -> bool {
    let home = project.user_home.as_ref();
    // A service account's home may be `/`, which does not make every file private.
    let inner_home = home.filter(|home| home.parent().is_some_and(is_installed));
    is_installed(real) && !inner_home.is_some_and(|home| real.starts_with(home))
}

/// Returns the canonical path of the parent directory, if it exists.
fn real_parent(path: &Path) -> Option<PathBuf> {
    path.parent()?.real_path().ok()
}

fn not_allowed(path: PathBuf, target: PathBuf) -> OutsideFileError {
    OutsideFileError::NotAllowed {
        path,
        source: OutsideRootError { target },
    }
}

/// Whether looking up the program's name in PATH finds the same file.
fn is_in_path(program: &Path, real: &Path, project: &ProjectSettings) -> bool {
    let names = [program.file_name(), real.file_name()]
        .into_iter()
        .flatten();
    let mut found = names.flat_map(|name| {
        which::which_in_all(name, project.search_path.as_ref(), &project.root)
            .into_iter()
            .flatten()
    });
    found.any(|found| found.real_path().is_ok_and(|found| found == real))
}

/// Returns a path in a form that is safe to print.
pub fn shown(path: &Path) -> String {
    untrusted_text(path.as_os_str().as_encoded_bytes(), LONG)
}
