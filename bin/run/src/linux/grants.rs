//! The rule for what tests on peers and in the sandbox get from outside the tree. docs/design/security.md has the same rule for
//! users.
//!
//! - What the user names may lie anywhere.
//! - A tree may name programs of the installed system or in PATH.
//! - An ordinary run reads through links. It may send its build and the data of V8's suites, wherever they are.
//! - Nothing else outside is sent or mounted. With `--sandbox` or `--untrusted-tree`, it is not read either.
//! - Nothing of the home of `peerd` is sent or mounted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_net::trust::identity::Home;
use flotilla_os::files::has_execute_bit;
use flotilla_os::{OutsideError, PathExt};
use flotilla_sandbox::confine::is_installed;
use flotilla_store::engine::survey;
use flotilla_suites::Inputs;

use crate::tree::left_out;
use crate::tree::root::TreeRoot;

/// Why a file may not be given to tests.
#[derive(Debug, thiserror::Error)]
pub enum GrantError {
    /// The file is outside, and only the tree has named it.
    #[error("the tree names {}, but {source}", shown(path))]
    Outside {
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
/// directories outside to which links above the chosen files lead. None of the paths has links.
///
/// # Errors
/// The first file that the rule does not allow.
pub fn grants(
    root: &TreeRoot,
    inputs: &Inputs,
    libraries: &[PathBuf],
) -> Result<BTreeSet<PathBuf>, GrantError> {
    let rule = Rule::new(root, inputs);
    let mut granted = rule.linked_directories()?;
    granted.append(&mut rule.engine_files(libraries)?);
    Ok(granted)
}

/// Prints those of these paths that have not been printed, apart from the installed system.
pub fn announce<'a>(root: &TreeRoot, who_gets: &str, paths: impl IntoIterator<Item = &'a PathBuf>) {
    let mut printed = flotilla_os::lock(&root.printed);
    let notable = paths.into_iter().filter(|path| !is_systems(path));
    let new = notable.filter(|path| printed.insert((*path).clone()));
    let new: Vec<String> = new.map(|path| shown(path)).collect();
    if !new.is_empty() {
        notice!(
            "runner: from outside the tree, {who_gets} {}",
            new.join(", ")
        );
    }
}

/// The rule for the inputs of one run.
struct Rule<'a> {
    root: &'a TreeRoot,
    inputs: &'a Inputs,
    /// The files and directories below which the tree may name anything, without links.
    allowed: Vec<PathBuf>,
}

impl<'a> Rule<'a> {
    fn new(root: &'a TreeRoot, inputs: &'a Inputs) -> Self {
        let mut allowed = root.named.clone();
        if !root.is_confined() {
            let data = left_out::data_places().map(|place| root.join("test").join(place));
            let linked = inputs
                .builds
                .iter()
                .cloned()
                .chain(data)
                .flat_map(|dir| dir.real_path());
            // A link to the user's home, or to a directory above the tree, leads to neither a build nor data.
            let has_more = |dir: &Path| {
                root.starts_with(dir)
                    || std::env::home_dir().is_some_and(|home| home.starts_with(dir))
            };
            allowed.extend(linked.filter(|dir| !has_more(dir)));
        }
        Self {
            root,
            inputs,
            allowed,
        }
    }

    /// Returns the allowed directories outside the tree in which chosen files lie, because a link above them leads there.
    fn linked_directories(&self) -> Result<BTreeSet<PathBuf>, GrantError> {
        let mut granted = BTreeSet::new();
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
                .ok_or_else(|| outside(path, real))?;
            granted.insert(above.clone());
        }
        Ok(granted)
    }

    /// Returns the files outside the tree that engines consist of: programs, libraries, and data beside the programs.
    fn engine_files(&self, libraries: &[PathBuf]) -> Result<BTreeSet<PathBuf>, GrantError> {
        let programs: Vec<PathBuf> = self
            .inputs
            .programs
            .iter()
            .filter(|program| self.allows_program(program))
            .cloned()
            .collect();
        let loaded = self.loaded_by(&programs);
        let engines = self
            .inputs
            .engines
            .iter()
            .map(|place| self.root.join(place));
        let others = self.inputs.outside.iter().map(|file| file.source.clone());

        let mut granted = BTreeSet::new();
        for path in engines.chain(others).chain(libraries.to_vec()) {
            // A file that is missing gives nothing away.
            let Ok(real) = path.real_path() else {
                continue;
            };
            if self.is_inside(&real)? {
                continue;
            }
            let is_allowed = if self.inputs.programs.contains(&path) {
                programs.contains(&path)
            } else if libraries.contains(&path) {
                loaded.contains(&path) || self.allows_library(&real)
            } else {
                self.allows_data(&path, &real, &programs)
            };
            if !is_allowed {
                return Err(outside(path, real));
            }
            granted.insert(real);
        }
        Ok(granted)
    }

    /// Whether a program is outside the tree and may be used.
    fn allows_program(&self, program: &Path) -> bool {
        let Ok(real) = program.real_path() else {
            return false;
        };
        let is_executable = has_execute_bit(&real);
        let is_known = is_systems(&real) || is_in_path(program, &real) || self.is_in_build(program);
        !real.starts_with(self.root)
            && (is_executable && is_known || self.allowed_above(&real).is_some())
    }

    /// Returns the libraries that allowed programs load. Only a confined run has to know them.
    fn loaded_by(&self, programs: &[PathBuf]) -> Vec<PathBuf> {
        if !self.root.is_confined() {
            return Vec::new();
        }
        // The survey of all programs has reported any error.
        let found = survey(programs, &self.root.users_library_path());
        found
            .map(|found| found.libraries.into_values().collect())
            .unwrap_or_default()
    }

    /// Whether any program may load the library at this path without links. An ordinary run trusts its build to name
    /// libraries; a file that is no library is not among them.
    fn allows_library(&self, real: &Path) -> bool {
        let dirs = self.root.users_library_path();
        let mut searched = dirs.iter().flat_map(|dir| dir.real_path());
        !self.root.is_confined()
            || is_systems(real)
            || self.allowed_above(real).is_some()
            || searched.any(|dir| real.starts_with(dir))
    }

    /// Whether a snapshot, or other data that a program beside it loads, may be used. `real` is where `path` leads.
    fn allows_data(&self, path: &Path, real: &Path, programs: &[PathBuf]) -> bool {
        // In the tree's own directories, a link beside a program proves nothing: the tree may have put it there.
        let is_trees_own = real_parent(path)
            .is_none_or(|dir| dir.starts_with(self.root) || self.root.is_in_checkout(&dir));
        let is_beside = |program: &PathBuf| {
            let is_beside_link = !is_trees_own && program.parent() == path.parent();
            let is_beside_target = program.real_path().is_ok_and(|target| {
                target.parent() == real.parent() && self.is_engine(program, &target)
            });
            is_beside_target || (is_beside_link && self.is_in_engines_dir(program))
        };
        programs.iter().any(is_beside)
            || self.allowed_above(real).is_some()
            || self.is_in_build(path)
    }

    /// Whether somebody else than the tree says that the file at `target` is a program. The user may have named it as a list or
    /// an input, which gives away nothing beside it.
    fn is_engine(&self, program: &Path, target: &Path) -> bool {
        let mut named = self.root.programs.iter().flat_map(|one| one.real_path());
        is_systems(target)
            || is_in_path(program, target)
            || self.is_in_build(program)
            || named.any(|named| named == target)
    }

    /// Whether somebody else than the tree has chosen the directory of a program. The tree may know of any link to a program.
    fn is_in_engines_dir(&self, program: &Path) -> bool {
        let Some((dir, name)) = real_parent(program).zip(program.file_name()) else {
            return false;
        };
        let in_path = which::which_all(name).into_iter().flatten();
        let mut known = in_path.chain(self.root.programs.clone());
        is_systems(&dir)
            || self.allowed_above(&dir).is_some()
            || known.any(|known| real_parent(&known).as_ref() == Some(&dir))
    }

    fn allowed_above(&self, real: &Path) -> Option<&PathBuf> {
        self.allowed.iter().find(|dir| real.starts_with(dir))
    }

    /// Whether a file is in the build of an ordinary run. It may be a link, as all of Bazel's outputs are.
    fn is_in_build(&self, path: &Path) -> bool {
        !self.root.is_confined()
            && self
                .inputs
                .builds
                .iter()
                .any(|dir| path.parent() == Some(dir))
    }

    /// Whether a path without links is in the tree.
    fn is_inside(&self, real: &Path) -> Result<bool, GrantError> {
        if let Some(home) = &self.root.home
            && real.starts_with(home)
            && real != home
        {
            return Err(GrantError::Home(real.to_owned()));
        }
        Ok(real.starts_with(self.root))
    }
}

/// Whether a path without links belongs to the installed system. The user's home does not, even if it is below `/opt`.
fn is_systems(real: &Path) -> bool {
    let home = std::env::home_dir().and_then(|home| home.real_path().ok());
    // The home of a service may be `/`, which says nothing about whose files these are.
    let inner_home = home.filter(|home| home.parent().is_some_and(is_installed));
    is_installed(real) && !inner_home.is_some_and(|home| real.starts_with(home))
}

/// Returns the directory of a path without links, if it exists.
fn real_parent(path: &Path) -> Option<PathBuf> {
    path.parent()?.real_path().ok()
}

fn outside(path: PathBuf, target: PathBuf) -> GrantError {
    GrantError::Outside {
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
