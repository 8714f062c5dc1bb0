//! The library that pauses an engine when it first touches its test, so that tests can be forked
//! from there. `library.rs` is its source.

// This makes rustfmt find the file, which only `build.rs` compiles.
#[cfg(false)]
mod library;
pub(super) mod protocol;

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use self::protocol::{EXTENDED_VARIABLES, PATH_VARIABLE};
use super::{HAS_FORK_SERVER, LaunchSpec, ProcessLauncher, scratch};

/// The compiled library, which is empty on the systems that lack it.
const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/preload.so"));

/// Why tests cannot be forked from an engine. The messages read well after "because".
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum ForkObstacle {
    #[error("forking needs Linux on x86-64 or AArch64")]
    Unsupported,
    #[error("the shell has a command prefix")]
    Prefix,
    #[error("the shell is a script")]
    Script,
    #[error("LLVM_PROFILE_FILE contains %p, so all forks would write one file")]
    ProfilePerProcess,
    #[error(
        "the shell exits before it can be paused at its test, as it does if it is static or the temporary directory is noexec"
    )]
    Exits,
    #[error("the shell exceeds a limit of the test before it opens it")]
    ExceedsLimit,
    #[error("another process than the shell opens the test")]
    OtherProcess,
    #[error("the shell has several threads when it opens the test")]
    Threads,
    #[error("the shell has a child process when it opens the test")]
    Child,
    #[error("the shell has a timer when it opens the test")]
    Timer,
    #[error("the shell has writable shared memory when it opens the test")]
    SharedMemory,
    #[error("the shell has another file open when it opens the test")]
    Descriptor,
    #[error("a smoke test has the wrong result in a fork")]
    SmokeTest,
    #[error("the run was stopped")]
    Stopped,
    #[error("a fork server cannot be set up: {0}")]
    Io(#[from] io::Error),
}

/// A copy of the library on disk.
#[derive(Debug)]
pub struct PreloadLibrary {
    path: String,
}

impl PreloadLibrary {
    /// Writes the library into `dir`, which [only this user can enter](scratch::make).
    ///
    /// # Errors
    /// This system has no such library, or it cannot be written.
    pub fn install(dir: &Path) -> Result<Self, ForkObstacle> {
        if !HAS_FORK_SERVER || LIBRARY.is_empty() {
            return Err(ForkObstacle::Unsupported);
        }
        let path = dir.join("preload.so");
        // The loader would split or expand such a path, and so load another file.
        let text = path.to_str().filter(|text| !text.contains([':', ' ', '$']));
        let text =
            text.ok_or_else(|| io::Error::other("LD_PRELOAD cannot name the temporary directory"))?;
        scratch::make(dir)?;
        File::create_new(&path)?.write_all(LIBRARY)?;
        Ok(Self { path: text.into() })
    }

    /// Returns the variables of `launch`, with those that make its engine pause at `test_file`.
    ///
    /// # Errors
    /// The command is one whose forks might differ from new processes.
    pub fn server_env(
        &self,
        launcher: &ProcessLauncher,
        launch: LaunchSpec<'_>,
        test_file: &Path,
    ) -> Result<BTreeMap<String, String>, ForkObstacle> {
        let command = launcher.command(launch).map_err(io::Error::other)?;
        let mut magic = [0; 4];
        crate::open(command.get_program().as_ref())?.read_exact(&mut magic)?;
        if magic != *b"\x7fELF" {
            return Err(ForkObstacle::Script);
        }
        let text = |text: &OsStr| match text.to_str() {
            Some(text) => Ok(text.to_owned()),
            None => Err(io::Error::other(format!("{} is not UTF-8", text.display()))),
        };
        let variable = |name: &str| {
            let found = command.get_envs().find(|(key, _)| *key == name);
            found.and_then(|(_, value)| value).map(text).transpose()
        };
        if variable("LLVM_PROFILE_FILE")?.is_some_and(|pattern| pattern.contains("%p")) {
            return Err(ForkObstacle::ProfilePerProcess);
        }
        let mut env = launch.env.clone();
        env.insert(
            PATH_VARIABLE.to_string_lossy().into(),
            text(test_file.as_os_str())?,
        );
        // Our library comes last, so the user's keep their precedence. GCC's ASan insists on being
        // first, but works behind wrappers that call it.
        let additions = [&*self.path, "verify_asan_link_order=0"];
        for (name, addition) in EXTENDED_VARIABLES.iter().zip(additions) {
            let name = name.to_string_lossy();
            let before = variable(&name)?.map_or_default(|value| value + ":");
            env.insert(name.into(), before + addition);
        }
        Ok(env)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_library_overwrites_the_variable_that_marks_a_lease() {
        let name = protocol::MARKER_VARIABLE.to_str();
        assert_eq!(name, Ok(crate::process::marker::VARIABLE));
    }
}
