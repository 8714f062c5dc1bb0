//! Which files from outside the tree are sent to other machines. docs/design/security.md has the same rule for users.
//!
//! A run reads through the tree's symlinks, but a link to `~/.ssh` must not get its target sent. So a file outside the
//! tree is sent only if it is:
//!
//! - below a path that the settings name, below the build, or below the data of V8's suites;
//! - a program of the installed system or in PATH, or a library or snapshot that a program loads.
//!
//! Nothing in the home of `peerd` is ever sent.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_net::trust::identity::Home;
use flotilla_os::files::has_execute_bit;
use flotilla_os::{OutsideError, PathExt};
use flotilla_sandbox::confine::is_installed;
use flotilla_suites::Inputs;

use crate::request::Request;
use crate::tree::left_out;

/// Why a file may not be sent.
#[derive(Debug, thiserror::Error)]
pub enum OutsideFileError {
    /// The file is outside, and only the tree has named it.
    #[error("the tree names {}, but {source}", shown(path))]
    NotAllowed {
        /// The path that the tree has named.
        path: PathBuf,
        /// Where it leads.
        source: OutsideError,
    },
    /// The file is in the home of `peerd`, which has this machine's key.
    #[error("tests would get {}, which belongs to the home of peerd", shown(.0))]
    Home(PathBuf),
}

/// Returns the directory with this machine's key, without links: the home of `peerd`, which `named` may name, or a part of
/// it if the tree at `root` lies in the home.
pub fn home_with_key(named: Option<PathBuf>, root: &Path) -> Option<PathBuf> {
    // A home that does not exist has no key to protect.
    let home = Home::find(named)?;
    let whole = home.path().real_path().ok()?;
    if root.starts_with(&whole) {
        home.key_file().parent()?.real_path().ok()
    } else {
        Some(whole)
    }
}

/// Returns the files outside the tree that the programs of `inputs` consist of, with their `libraries`, and the
/// directories outside to which links above the chosen files lead. None of the paths has links. Prints those that are not
/// part of the installed system.
///
/// # Errors
/// The first file that may not be sent.
pub fn outside_files(
    request: &Request,
    inputs: &Inputs,
    libraries: &[PathBuf],
) -> Result<BTreeSet<PathBuf>, OutsideFileError> {
    let rule = Rule::new(request, inputs);
    let mut files = rule.linked_directories()?;
    files.append(&mut rule.engine_files(libraries)?);
    let notable = files.iter().filter(|path| !is_system_path(path));
    let notable: Vec<String> = notable.map(|path| shown(path)).collect();
    if !notable.is_empty() {
        notice!(
            "runner: from outside the tree, tests get {}",
            notable.join(", ")
        );
    }
    Ok(files)
}

/// The rule for the inputs of one run.
struct Rule<'a> {
    root: &'a Path,
    inputs: &'a Inputs,
    /// The home of `peerd`, without links.
    home: Option<PathBuf>,
    /// The files and directories below which the tree may name anything, without links.
    allowed: Vec<PathBuf>,
}

impl<'a> Rule<'a> {
    fn new(request: &'a Request, inputs: &'a Inputs) -> Self {
        let root = &request.subject.root;
        let data = left_out::data_places().map(|place| root.join("test").join(place));
        let builds_and_data = inputs.builds.iter().cloned().chain(data);
        let mut allowed: Vec<PathBuf> = builds_and_data.flat_map(|dir| dir.real_path()).collect();
        // A link to the user's home, or to a directory above the tree, leads to neither a build nor data.
        let user_home = std::env::home_dir();
        allowed.retain(|dir| {
            !root.starts_with(dir) && !user_home.as_ref().is_some_and(|home| home.starts_with(dir))
        });
        allowed.extend(
            request
                .named_paths()
                .iter()
                .flat_map(|path| path.real_path()),
        );
        Self {
            root,
            inputs,
            home: home_with_key(request.machines.home.clone(), root),
            allowed,
        }
    }

    /// Returns the allowed directories outside the tree in which chosen files lie, because a link above them leads there.
    fn linked_directories(&self) -> Result<BTreeSet<PathBuf>, OutsideFileError> {
        let mut dirs = BTreeSet::new();
        for place in &self.inputs.chosen {
            let path = self.root.join(place);
            // A link at the end of the path is sent as a link, so only the directory is resolved.
            let Some((dir, name)) = real_parent(&path).zip(place.file_name()) else {
                continue;
            };
            let real = dir.join(name);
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

    /// Returns the files outside the tree that engines consist of: programs, libraries, and data beside the programs.
    fn engine_files(&self, libraries: &[PathBuf]) -> Result<BTreeSet<PathBuf>, OutsideFileError> {
        let engines = self
            .inputs
            .engines
            .iter()
            .map(|place| self.root.join(place));
        let others = self.inputs.outside.iter().map(|file| file.source.clone());

        let mut files = BTreeSet::new();
        for path in engines.chain(others).chain(libraries.to_vec()) {
            // A file that is missing gives nothing away.
            let Ok(real) = path.real_path() else {
                continue;
            };
            if self.is_inside(&real)? {
                continue;
            }
            if !libraries.contains(&path) && !self.allows(&path, &real) {
                return Err(not_allowed(path, real));
            }
            files.insert(real);
        }
        Ok(files)
    }

    /// Whether a program, or data that a program loads, may be sent. `real` is where `path` leads.
    fn allows(&self, path: &Path, real: &Path) -> bool {
        if self.allowed_above(real).is_some() {
            return true;
        }
        let programs = &self.inputs.programs;
        if programs.iter().any(|program| program == path) {
            let is_known = is_system_path(real) || is_in_path(path, real) || self.is_in_build(path);
            return is_known && has_execute_bit(real);
        }
        // Data lies beside its program. In the tree's own directories that proves nothing, since it may be any link.
        let is_beside_link = real_parent(path).is_some_and(|dir| !dir.starts_with(self.root));
        let mut targets = programs.iter().flat_map(|program| program.real_path());
        is_beside_link || self.is_in_build(path) || targets.any(|it| it.parent() == real.parent())
    }

    fn allowed_above(&self, real: &Path) -> Option<&PathBuf> {
        self.allowed.iter().find(|dir| real.starts_with(dir))
    }

    /// Whether a file is in a build. It may be a link, as all of Bazel's outputs are.
    fn is_in_build(&self, path: &Path) -> bool {
        let mut builds = self.inputs.builds.iter();
        builds.any(|dir| path.parent() == Some(dir))
    }

    /// Whether a path without links is in the tree.
    fn is_inside(&self, real: &Path) -> Result<bool, OutsideFileError> {
        if let Some(home) = &self.home
            && real.starts_with(home)
            && real != home
        {
            return Err(OutsideFileError::Home(real.to_owned()));
        }
        Ok(real.starts_with(self.root))
    }
}

/// Whether a path without links belongs to the installed system. The user's home does not, even if it is below `/opt`.
pub fn is_system_path(real: &Path) -> bool {
    let home = std::env::home_dir().and_then(|home| home.real_path().ok());
    // The home of a service may be `/`, which says nothing about whose files these are.
    let inner_home = home.filter(|home| home.parent().is_some_and(is_installed));
    is_installed(real) && !inner_home.is_some_and(|home| real.starts_with(home))
}

/// Returns the directory of a path without links, if it exists.
fn real_parent(path: &Path) -> Option<PathBuf> {
    path.parent()?.real_path().ok()
}

fn not_allowed(path: PathBuf, target: PathBuf) -> OutsideFileError {
    OutsideFileError::NotAllowed {
        path,
        source: OutsideError { target },
    }
}

/// Whether PATH has a program of this name that is the same file.
fn is_in_path(program: &Path, real: &Path) -> bool {
    let names = [program.file_name(), real.file_name()]
        .into_iter()
        .flatten();
    let mut found = names.flat_map(|name| which::which_all(name).into_iter().flatten());
    found.any(|found| found.real_path().is_ok_and(|found| found == real))
}

fn shown(path: &Path) -> String {
    untrusted_text(path.as_os_str().as_encoded_bytes(), LONG)
}
