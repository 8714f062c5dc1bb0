//! The process that makes a request, as it was when it started.

use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use flotilla_messages::System;

use super::sandbox_view::SandboxView;

/// The variables whose values are added to those that the tree sets for sanitizers.
pub const SANITIZER_OPTIONS: [&str; 4] = [
    "ASAN_OPTIONS",
    "MSAN_OPTIONS",
    "TSAN_OPTIONS",
    "UBSAN_OPTIONS",
];

/// The process that makes a request.
#[derive(Clone, Default)]
pub struct Environment {
    /// The command line, with the program as it was typed. No option is read from it.
    pub argv: Vec<OsString>,
    /// The current directory, without links; `None` if it is gone.
    pub here: Option<PathBuf>,
    /// The environment variables.
    pub variables: Arc<[(OsString, OsString)]>,
    /// Our directory below the user's cache, if the user has one.
    pub cache_directory: Option<PathBuf>,
    /// Our directory below the user's configuration, if the user has one.
    pub config_directory: Option<PathBuf>,
    /// The file of this program.
    pub program: OwnProgram,
    /// The boundary around this process, if it runs inside `--sandbox`.
    pub sandbox: Option<Arc<SandboxView>>,
}

impl Environment {
    /// Returns the directory for the lists of tests that `--show-known` writes.
    pub fn cause_lists(&self) -> Option<PathBuf> {
        Some(self.cache_directory.as_ref()?.join("causes"))
    }

    /// Returns the value of a variable.
    pub fn variable(&self, name: &str) -> Option<&OsStr> {
        let ignores_case = System::HOST == System::Windows;
        for (known, value) in &*self.variables {
            if known == name || (ignores_case && known.eq_ignore_ascii_case(name)) {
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

/// Leaves out the variables, which may have secrets.
impl std::fmt::Debug for Environment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Environment")
            .field("here", &self.here)
            .finish_non_exhaustive()
    }
}

/// Why this program cannot start itself as a helper process.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ProgramError {
    /// The system does not tell where it is.
    #[error("cannot find the path of this program: {0}")]
    Unknown(#[source] Arc<io::Error>),
    /// The file of the program is another one by now, or gone.
    #[error("{} was replaced or deleted while it ran; start it again", .0.display())]
    Changed(PathBuf),
}

/// The file of this program. A run starts it again, as the reaper and as the built-in shell.
#[derive(Clone, Debug)]
pub struct OwnProgram {
    path: Result<PathBuf, ProgramError>,
    /// The size and the time of writing that the file had at first.
    version: Option<(u64, SystemTime)>,
}

impl OwnProgram {
    /// Notes the file at `path` as it is now.
    pub fn new(path: io::Result<PathBuf>) -> Self {
        Self {
            version: path.as_deref().ok().and_then(version),
            path: path.map_err(|error| ProgramError::Unknown(Arc::new(error))),
        }
    }

    /// Returns the path, if the file there is still this program.
    ///
    /// # Errors
    /// [`ProgramError`]. Another version would judge tests by other rules, or not understand this one.
    pub fn path(&self) -> Result<&Path, ProgramError> {
        let path = self.path.as_ref().map_err(ProgramError::clone)?;
        if version(path) != self.version {
            return Err(ProgramError::Changed(path.clone()));
        }
        Ok(path)
    }
}

impl Default for OwnProgram {
    fn default() -> Self {
        Self::new(Err(io::ErrorKind::NotFound.into()))
    }
}

fn version(program: &Path) -> Option<(u64, SystemTime)> {
    let found = program.metadata().ok()?;
    Some((found.len(), found.modified().ok()?))
}

/// Expands `~`, which no shell has seen if the path comes from `runner.toml`. `None` if the user has no home.
pub fn expanded(path: &Path) -> Option<PathBuf> {
    match path.strip_prefix("~") {
        Ok(rest) => Some(std::env::home_dir()?.join(rest)),
        Err(_) => Some(path.into()),
    }
}
