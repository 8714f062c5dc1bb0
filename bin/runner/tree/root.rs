//! The root of the tree, and the rule for what lies outside it. docs/security.md has the same rule for users.
//!
//! - What the user names may lie anywhere.
//! - A tree may name programs of the installed system or in PATH.
//! - An ordinary run reads through links. It may send its build and the data of V8's suites, wherever they are.
//! - Nothing else outside is sent or mounted. With `--sandbox` or `--untrusted-tree`, it is not read either.
//! - Nothing of the home of `peerd` is sent or mounted.

use std::collections::BTreeSet;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_net::trust::identity::Home;
use flotilla_os::files::has_execute_bit;
use flotilla_os::{OutsideError, ReadRoot};
use flotilla_sandbox::confine::is_installed;
use flotilla_store::engine::survey;
use flotilla_suites::Inputs;

use crate::runner::config::settings::Settings;
use crate::runner::tree::environment::library_path;
use crate::runner::tree::left_out;

/// The root of the tree. It dereferences to the [`ReadRoot`] through which the tree's files are read.
#[derive(Clone, Debug)]
pub struct TreeRoot {
    files: ReadRoot,
    /// What the settings name, without links.
    named: Vec<PathBuf>,
    /// What the settings name, as absolute paths that may have links.
    as_named: Vec<PathBuf>,
    /// The home of `peerd`, without links, if there is one.
    home: Option<PathBuf>,
    /// The paths outside that have been printed. Clones share them.
    printed: Arc<Mutex<BTreeSet<PathBuf>>>,
}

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

impl TreeRoot {
    /// Opens the tree at `path`, which has no links. `is_untrusted` is `--untrusted-tree`, and `home` is `--home`.
    ///
    /// # Errors
    /// The directory cannot be opened.
    pub fn new(
        path: &Path,
        settings: &Settings,
        is_untrusted: bool,
        home: Option<PathBuf>,
    ) -> io::Result<Self> {
        // If the root is confined, the tree's own runner.toml can set none of these.
        let builds = settings
            .outdir
            .iter()
            .flat_map(|dirs| split_at_commas(dirs));
        let others = [&settings.test_root, &settings.shell_dir]
            .into_iter()
            .flatten();
        let named = (others
            .chain(&settings.expectations)
            .chain(&settings.inputs)
            .cloned())
        .chain(settings.shell.as_ref().map(PathBuf::from))
        .chain(builds);
        let as_named: Vec<PathBuf> = named.map(|one| path.join(one)).collect();
        let named: Vec<PathBuf> = as_named.iter().flat_map(|one| one.canonicalize()).collect();
        let is_confined = is_untrusted || settings.sandbox;
        let files = if is_confined {
            ReadRoot::confined(path, named.clone())?
        } else {
            path.into()
        };
        // If the tree lies in the home, the directory of the key is what matters.
        let home = Home::find(home).and_then(|home| {
            let whole = home.path().canonicalize().ok()?;
            if path.starts_with(&whole) {
                home.key_file().parent()?.canonicalize().ok()
            } else {
                Some(whole)
            }
        });
        Ok(Self {
            files,
            named,
            as_named,
            home,
            printed: Arc::default(),
        })
    }

    /// Returns the home of `peerd`, if there is one.
    pub fn home(&self) -> Option<&Path> {
        self.home.as_deref()
    }

    /// Returns what the user has named outside the tree.
    pub fn named_outside(&self) -> impl Iterator<Item = PathBuf> {
        self.named
            .iter()
            .filter(|path| !path.starts_with(&self.files))
            .cloned()
    }

    /// Returns all that the user has named, by paths that may have links.
    pub fn as_named(&self) -> impl Iterator<Item = PathBuf> {
        self.as_named.iter().cloned()
    }

    /// Returns the files outside the tree that the programs of `inputs` consist of, with their `libraries`, and the
    /// directories outside to which links above the chosen files lead. None of the paths has links.
    ///
    /// # Errors
    /// The first file that the rule does not allow.
    pub fn grants(
        &self,
        inputs: &Inputs,
        libraries: &[PathBuf],
    ) -> Result<BTreeSet<PathBuf>, GrantError> {
        let mut granted = BTreeSet::new();
        let allowed = self.allowed(&inputs.builds);
        for path in inputs
            .chosen
            .iter()
            .filter(|place| place.file_name().is_some())
            .map(|place| self.join(place))
        {
            // A link at the end of the path is sent as a link.
            let Some(dir) = path.parent().and_then(|dir| dir.canonicalize().ok()) else {
                continue;
            };
            let real = dir.join(path.file_name().unwrap_or_default());
            if self.is_inside(&real)? {
                continue;
            }
            let above = allowed.iter().find(|allowed| real.starts_with(allowed));
            granted.insert(above.ok_or_else(|| outside(path, real))?.clone());
        }

        let (programs, of_programs) = self.allowed_programs(inputs, &allowed);
        let library_path: Vec<PathBuf> = library_path(self)
            .iter()
            .flat_map(|dir| dir.canonicalize())
            .collect();
        let engines = inputs.engines.iter().map(|place| self.join(place));
        for path in engines
            .chain(inputs.outside.iter().map(|file| file.source.clone()))
            .chain(libraries.to_vec())
        {
            let Ok(real) = path.canonicalize() else {
                continue;
            };
            if self.is_inside(&real)? {
                continue;
            }
            let is_allowed = if inputs.programs.contains(&path) {
                programs.contains(&path)
            } else if libraries.contains(&path) {
                // An ordinary run trusts its build to name libraries. A file that is no library is not among them.
                let mut dirs = allowed.iter().chain(&library_path);
                !self.is_confined()
                    || is_installed(&real)
                    || of_programs.contains(&path)
                    || dirs.any(|dir| real.starts_with(dir))
            } else {
                // The file is a snapshot, or other data that a program beside it loads.
                let dir = path.parent().and_then(|dir| dir.canonicalize().ok());
                let is_trees_own = dir.is_none_or(|dir| dir.starts_with(self));
                let is_beside =
                    |program: &PathBuf| program.parent() == path.parent() && !is_trees_own;
                let is_beside_target = |program: PathBuf| program.parent() == real.parent();
                programs.iter().any(is_beside)
                    || programs
                        .iter()
                        .flat_map(|program| program.canonicalize())
                        .any(is_beside_target)
                    || allowed.iter().any(|dir| real.starts_with(dir))
                    || self.is_of_build(&path, inputs)
            };
            if !is_allowed {
                return Err(outside(path, real));
            }
            granted.insert(real);
        }
        Ok(granted)
    }

    /// Prints those of these paths that have not been printed, apart from the installed system.
    pub fn announce<'a>(&self, paths: impl IntoIterator<Item = &'a PathBuf>) {
        let mut printed = self.printed.lock().unwrap_or_else(PoisonError::into_inner);
        let is_own = |path: &Path| std::env::home_dir().is_some_and(|home| path.starts_with(home));
        let notable = paths
            .into_iter()
            .filter(|path| !is_installed(path) || is_own(path));
        let new = notable.filter(|path| printed.insert((*path).clone()));
        let new: Vec<String> = new.map(|path| shown(path)).collect();
        if !new.is_empty() {
            notice!(
                "runner: from outside the tree, tests get {}",
                new.join(", ")
            );
        }
    }

    /// Whether a path without links is in the tree.
    fn is_inside(&self, real: &Path) -> Result<bool, GrantError> {
        if self
            .home()
            .is_some_and(|home| real.starts_with(home) && real != home)
        {
            return Err(GrantError::Home(real.to_owned()));
        }
        Ok(real.starts_with(self))
    }

    /// Returns the files and directories below which the tree may name anything, without links.
    fn allowed(&self, builds: &[PathBuf]) -> Vec<PathBuf> {
        if self.is_confined() {
            return self.named.clone();
        }
        let data = left_out::data_places().map(|place| self.join("test").join(place));
        let linked = builds
            .iter()
            .cloned()
            .chain(data)
            .flat_map(|dir| dir.canonicalize());
        // A link to the user's home, or to a directory above the tree, leads to neither a build nor data.
        let has_more = |dir: &Path| {
            self.starts_with(dir) || std::env::home_dir().is_some_and(|home| home.starts_with(dir))
        };
        self.named
            .iter()
            .cloned()
            .chain(linked.filter(|dir| !has_more(dir)))
            .collect()
    }

    /// Returns the programs outside the tree that may be used, and the libraries that they load.
    fn allowed_programs(
        &self,
        inputs: &Inputs,
        allowed: &[PathBuf],
    ) -> (Vec<PathBuf>, Vec<PathBuf>) {
        let is_allowed = |program: &&PathBuf| {
            let Ok(real) = program.canonicalize() else {
                return false;
            };
            let is_executable = has_execute_bit(&real);
            let is_known = is_installed(&real)
                || is_in_path(program, &real)
                || self.is_of_build(program, inputs);
            !real.starts_with(self)
                && (is_executable && is_known || allowed.iter().any(|dir| real.starts_with(dir)))
        };
        let programs: Vec<PathBuf> = inputs.programs.iter().filter(is_allowed).cloned().collect();
        // The survey of all programs has reported any error. An ordinary run does not need this one.
        let loaded = self
            .is_confined()
            .then(|| survey(&programs, &library_path(self)).ok())
            .flatten();
        let libraries = loaded
            .into_iter()
            .flat_map(|found| found.libraries.into_values())
            .collect();
        (programs, libraries)
    }

    /// Whether a file is in the build of an ordinary run. It may be a link, as all of Bazel's outputs are.
    fn is_of_build(&self, path: &Path, inputs: &Inputs) -> bool {
        !self.is_confined() && inputs.builds.iter().any(|dir| path.parent() == Some(dir))
    }
}

impl Deref for TreeRoot {
    type Target = ReadRoot;

    fn deref(&self) -> &ReadRoot {
        &self.files
    }
}

impl AsRef<Path> for TreeRoot {
    fn as_ref(&self) -> &Path {
        &self.files
    }
}

/// Whether PATH has a program of this name that is the same file.
fn is_in_path(program: &Path, real: &Path) -> bool {
    let names = [program.file_name(), real.file_name()]
        .into_iter()
        .flatten();
    let mut found = names.flat_map(|name| which::which_all(name).into_iter().flatten());
    found.any(|found| found.canonicalize().is_ok_and(|found| found == real))
}

/// `--outdir` may name several builds.
fn split_at_commas(dirs: &Path) -> Vec<PathBuf> {
    let parts = dirs.to_str().into_iter().flat_map(|text| text.split(','));
    parts.map(PathBuf::from).chain([dirs.to_owned()]).collect()
}

fn outside(path: PathBuf, target: PathBuf) -> GrantError {
    GrantError::Outside {
        path,
        source: OutsideError { target },
    }
}

fn shown(path: &Path) -> String {
    untrusted_text(path.as_os_str().as_encoded_bytes(), LONG)
}
