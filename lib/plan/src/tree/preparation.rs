//! Checks and prepares what some options need before tests run: the Valgrind script, and
//! directories.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use flotilla_messages::{ExitCode, with_bytes_shown};
use flotilla_os::process::scratch::short_temp_dir;
use flotilla_os::{PathExt, ReadRoot};
use flotilla_suites::TreeLayout;

use crate::request::InvocationOptions;

/// V8's script that runs a command under Valgrind and fails on leaks (V8 5 and 6).
const RUN_VALGRIND: &str = "tools/run-valgrind.py";

/// Why an option cannot be used on this machine.
#[derive(Debug, thiserror::Error)]
pub enum PreparationError {
    /// The tree has no script for Valgrind.
    #[error(
        "--valgrind needs {RUN_VALGRIND}, which is not in this checkout\nhelp: use --command-prefix='valgrind \
         -q --error-exitcode=134' instead"
    )]
    Valgrind,
    /// PATH has no `python`, `python2` or `python3`.
    #[error("no Python in PATH to run {RUN_VALGRIND}")]
    Python,
    /// The directory for coverage does not exist.
    #[error("invalid --sancov-dir: {} does not exist", .0.display())]
    CoverageDir(PathBuf),
    /// The path is not UTF-8, so it cannot be passed to sanitizers in a string.
    #[error("invalid --sancov-dir: {0} is not UTF-8")]
    CoverageDirNotUtf8(String),
    /// The directory for temporary files cannot be used.
    #[error("cannot write temporary files to {} (--temp-dir, NODE_TEST_DIR or TMPDIR): {}", .0.display(), .1)]
    TempDir(PathBuf, #[source] io::Error),
}

impl PreparationError {
    /// Returns the exit code, which distinguishes a mistake on the command line from a problem with
    /// the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Valgrind | Self::Python | Self::CoverageDir(_) | Self::CoverageDirNotUtf8(_) => {
                ExitCode::Usage
            }
            Self::TempDir(..) => ExitCode::Broken,
        }
    }
}

/// Returns the prefix for each command: the Valgrind script, followed by `--command-prefix`.
///
/// # Errors
/// The script or Python is missing.
pub fn command_prefix(
    invocation: &InvocationOptions,
    root: &Path,
) -> Result<String, PreparationError> {
    let prefix = invocation.command_prefix.clone().unwrap_or_default();
    if !invocation.valgrind {
        return Ok(prefix);
    }
    if !root.join(RUN_VALGRIND).is_file() {
        return Err(PreparationError::Valgrind);
    }
    // V8 calls it `python`, so that name comes first.
    for python in ["python", "python2", "python3"] {
        if which::which(python).is_ok() {
            return Ok(format!("{python} -u {RUN_VALGRIND} {prefix}"));
        }
    }
    Err(PreparationError::Python)
}

/// Returns the canonical path of the coverage directory.
///
/// # Errors
/// There is no such directory, or its path is not UTF-8.
pub fn coverage_dir(named: &Path) -> Result<PathBuf, PreparationError> {
    let found = named.real_path().ok().filter(|found| found.is_dir());
    let found = found.ok_or_else(|| PreparationError::CoverageDir(named.to_owned()))?;
    if found.to_str().is_none() {
        let shown = with_bytes_shown(found.as_os_str().as_encoded_bytes());
        return Err(PreparationError::CoverageDirNotUtf8(shown.into_owned()));
    }
    Ok(found)
}

/// The maximum length of the system's temporary directory path, beyond which `/tmp` is used
/// instead. Tests may create Unix sockets in a subdirectory, and a socket's path is limited to 107
/// bytes.
const MAX_TEMP_DIR_LENGTH: usize = 64;

/// Creates the directory for temporary files if one was specified, and checks that it is writable
/// (except for V8's tests, which need none). Returns its path unless it is the system's. The
/// path is canonical, because tests compare paths with the result of `realpath`.
///
/// # Errors
/// No file can be written there.
pub fn prepare_temp_dir(
    invocation: &InvocationOptions,
    layout: TreeLayout,
    root: &ReadRoot,
) -> Result<Option<PathBuf>, PreparationError> {
    let path = match &invocation.temp_dir {
        Some(named) => named.clone(),
        None if layout == TreeLayout::Node => short_temp_dir(),
        None if layout == TreeLayout::V8 => return Ok(None),
        None => {
            // Check the default directory too, or a test that needs it would fail as if its engine
            // were broken.
            let path = std::env::temp_dir();
            let is_too_long = cfg!(unix) && path.as_os_str().len() > MAX_TEMP_DIR_LENGTH;
            try_writing(&path, root).map_err(|source| PreparationError::TempDir(path, source))?;
            if is_too_long {
                return Ok(try_writing(Path::new("/tmp"), root).ok());
            }
            return Ok(None);
        }
    };
    let dir = root.directory_destination(&path);
    dir.check()
        .and_then(|()| dir.create_directory())
        .and_then(|_| try_writing(&path, root))
        .map(Some)
        .map_err(|source| PreparationError::TempDir(path, source))
}

/// Checks that a file can be written in a directory, and returns the directory's canonical path.
fn try_writing(dir: &Path, root: &ReadRoot) -> io::Result<PathBuf> {
    let dir = root.directory_destination(dir);
    dir.check()?;
    // Checking permissions is not enough: root has them all, even in /proc. The file is unnamed,
    // because no reaper is running yet to remove it after SIGKILL.
    tempfile::tempfile_in(dir.path())?.write_all(b"x")?;
    Ok(dir.path().to_owned())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn valgrind_comes_before_other_words_where_the_tree_has_its_script() {
        let root = tempfile::tempdir().unwrap();
        let plain = InvocationOptions {
            command_prefix: Some("nice".into()),
            ..InvocationOptions::default()
        };
        assert_eq!(command_prefix(&plain, root.path()).unwrap(), "nice");
        let checked = InvocationOptions {
            valgrind: true,
            ..plain
        };
        let refused = command_prefix(&checked, root.path()).unwrap_err();
        assert!(
            refused.to_string().contains("--command-prefix="),
            "{refused}"
        );
        std::fs::create_dir(root.path().join("tools")).unwrap();
        std::fs::write(root.path().join(RUN_VALGRIND), "").unwrap();
        match command_prefix(&checked, root.path()) {
            Ok(words) => assert!(words.ends_with(" -u tools/run-valgrind.py nice")),
            Err(error) => assert_matches!(error, PreparationError::Python),
        }
    }

    #[test]
    fn coverage_needs_a_directory() {
        let there = tempfile::tempdir().unwrap();
        assert_eq!(
            coverage_dir(there.path()).unwrap(),
            there.path().canonicalize().unwrap()
        );
        let error = coverage_dir(&there.path().join("no")).unwrap_err();
        assert!(error.to_string().contains("does not exist"));
    }
}
