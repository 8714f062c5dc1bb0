//! The state of the process that makes a request, captured at startup.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use flotilla_messages::OperatingSystem;
use flotilla_os::PathExt;

use super::warnings::WarningLog;

/// The sanitizer variables whose values are added to the options that the tree sets.
pub const SANITIZER_OPTIONS: [&str; 4] = [
    "ASAN_OPTIONS",
    "MSAN_OPTIONS",
    "TSAN_OPTIONS",
    "UBSAN_OPTIONS",
];

/// The state of the process that makes a request.
#[derive(Clone, Default)]
pub struct CallerEnvironment {
    /// The command line, with the program name as it was typed. No options are read from it.
    pub argv: Vec<OsString>,
    /// The canonical current directory, or `None` if it no longer exists.
    pub here: Option<PathBuf>,
    /// The environment variables.
    pub variables: Arc<[(OsString, OsString)]>,
    /// Flotilla's subdirectory of the user's cache directory, if there is one.
    pub cache_directory: Option<PathBuf>,
    /// Flotilla's subdirectory of the user's configuration directory, if there is one.
    pub config_directory: Option<PathBuf>,
    /// The current executable.
    pub program: CurrentExe,
    /// Where the process's warnings go.
    pub warnings: WarningLog,
}

impl CallerEnvironment {
    /// Returns the directory for the lists of tests that `--show-known` writes.
    pub fn cause_lists_dir(&self) -> Option<PathBuf> {
        Some(self.cache_directory.as_ref()?.join("causes"))
    }

    /// Returns how the shell spells the canonical `path`, if it has reached the current directory
    /// through a symlink that also leads there. Build systems such as CMake store that spelling.
    pub fn logical_path(&self, path: &Path) -> Option<PathBuf> {
        let pwd = Path::new(self.variable("PWD")?);
        // A program that changes its directory need not update `PWD`.
        if !pwd.is_absolute() || pwd.real_path().ok() != self.here {
            return None;
        }
        let logical = pwd.ancestors().find_map(|dir| {
            let below = path.strip_prefix(dir.real_path().ok()?).ok()?;
            Some(PathBuf::from_iter(dir.iter().chain(below)))
        });
        logical.filter(|logical| logical != path)
    }

    /// Returns the value of a variable.
    pub fn variable(&self, name: &str) -> Option<&OsStr> {
        let ignores_case = OperatingSystem::HOST == OperatingSystem::Windows;
        for (key, value) in &*self.variables {
            if key == name || (ignores_case && key.eq_ignore_ascii_case(name)) {
                return Some(value);
            }
        }
        None
    }

    /// Returns the value of a variable, unless it is empty or not UTF-8.
    pub fn text(&self, name: &str) -> Option<&str> {
        let value = self.variable(name)?.to_str()?;
        Some(value).filter(|value| !value.is_empty())
    }
}

/// Omits the variables, which may contain secrets.
impl std::fmt::Debug for CallerEnvironment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Environment")
            .field("here", &self.here)
            .finish_non_exhaustive()
    }
}

/// Why this program cannot re-execute itself as a helper process.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CurrentExeError {
    /// The operating system cannot report the executable's path.
    #[error("cannot find the path of this program: {0}")]
    Unknown(#[source] Arc<io::Error>),
    /// The executable has been replaced or deleted since startup.
    #[error("{} was replaced or deleted while it was running\nhelp: start it again", .0.display())]
    Changed(PathBuf),
}

/// The current executable, which a run re-executes as the reaper and as the built-in shell.
#[derive(Clone, Debug)]
pub struct CurrentExe {
    path: Result<PathBuf, CurrentExeError>,
    /// The file's size and modification time at startup.
    size_and_mtime: Option<(u64, SystemTime)>,
}

impl CurrentExe {
    /// Records the current size and modification time of the file at `path`.
    pub fn new(path: io::Result<PathBuf>) -> Self {
        Self {
            size_and_mtime: path.as_deref().ok().and_then(size_and_mtime),
            path: path.map_err(|error| CurrentExeError::Unknown(Arc::new(error))),
        }
    }

    /// Returns the path, if the file there is still this program.
    ///
    /// # Errors
    /// [`CurrentExeError`]. A different version could judge tests by different rules, or be
    /// incompatible with this one.
    pub fn path(&self) -> Result<&Path, CurrentExeError> {
        let path = self.path.as_ref().map_err(CurrentExeError::clone)?;
        if size_and_mtime(path) != self.size_and_mtime {
            return Err(CurrentExeError::Changed(path.clone()));
        }
        Ok(path)
    }
}

impl Default for CurrentExe {
    fn default() -> Self {
        Self::new(Err(io::ErrorKind::NotFound.into()))
    }
}

fn size_and_mtime(program: &Path) -> Option<(u64, SystemTime)> {
    let found = program.metadata().ok()?;
    Some((found.len(), found.modified().ok()?))
}

/// Expands a leading `~`, since no shell has expanded a path from `runner.toml`. Returns `None` if
/// the user has no home directory.
pub fn expanded(path: &Path) -> Option<PathBuf> {
    match path.strip_prefix("~") {
        Ok(rest) => Some(std::env::home_dir()?.join(rest)),
        Err(_) => Some(path.into()),
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_logical_path_only_follows_a_pwd_that_is_the_current_directory() {
        let temporary = tempfile::tempdir().unwrap();
        let top = temporary.path().real_path().unwrap();
        for dir in ["disk/project/test", "disk/other"] {
            std::fs::create_dir_all(top.join(dir)).unwrap();
        }
        std::os::unix::fs::symlink("disk", top.join("src")).unwrap();
        let logical = |here: &str, pwd: Option<PathBuf>| {
            let environment = CallerEnvironment {
                here: Some(top.join(here)),
                variables: pwd
                    .into_iter()
                    .map(|pwd| ("PWD".into(), pwd.into()))
                    .collect(),
                ..CallerEnvironment::default()
            };
            environment.logical_path(&top.join("disk/project"))
        };
        for dir in ["project", "project/test", "other"] {
            let pwd = top.join("src").join(dir);
            let found = logical(&format!("disk/{dir}"), Some(pwd));
            assert_eq!(found, Some(top.join("src/project")), "{dir}");
        }
        for pwd in [
            None,
            Some("src/project".into()),
            Some(top.join("src/other")),
            Some(top.join("src/gone")),
            Some(top.join("disk/project")),
        ] {
            assert_eq!(logical("disk/project", pwd.clone()), None, "{pwd:?}");
        }
    }
}
