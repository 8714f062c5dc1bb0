//! Describes how to start a process: its command, its standard streams, and the ways in which
//! starting can fail.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::io::{BufRead, Read};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use flotilla_messages::{LeaseId, OperatingSystem};
use std::fs::File;

use super::{HangInspector, OrphanTracker, marker, system};
use crate::errors::errno;
use crate::files::has_execute_bit;
use crate::{ReadRoot, THREAD_LIMIT_HINT, is_shortage};

/// A command to start.
#[derive(Clone, Copy)]
pub struct LaunchSpec<'a> {
    /// The program and its arguments. A program without `/` is looked up in the launcher's PATH;
    /// `env` and `unset` do not affect that. A relative path with `/` is resolved against the root.
    pub argv: &'a [OsString],
    /// Variables to add to the run's environment.
    pub env: &'a BTreeMap<String, String>,
    /// Variables to remove from the run's environment.
    pub unset: &'a [String],
    /// The value of the marker variable.
    pub marker: &'a str,
    /// Tracks the processes that the command leaves behind. They inherit the marker variable, and
    /// are recognized by the lease id in it. Without a tracker,
    /// [`ProcessOutput::left_behind`](flotilla_messages::ProcessOutput::left_behind) stays empty.
    pub orphans: Option<(&'a OrphanTracker, LeaseId)>,
    /// What its standard streams are connected to.
    pub wiring: StdioWiring<'a>,
    /// The file in the tree to use as standard input, unless the command runs in a terminal; `None`
    /// for no input.
    pub input: Option<&'a Path>,
    /// The command's working directory; `None` for the root.
    pub dir: Option<&'a Path>,
    /// Inspects the command if it times out.
    pub inspector: Option<&'a dyn HangInspector>,
}

impl<'a> LaunchSpec<'a> {
    /// Returns a command with two pipes, whose leftover processes are not reported.
    pub fn plain(
        argv: &'a [OsString],
        env: &'a BTreeMap<String, String>,
        unset: &'a [String],
        marker: &'a str,
    ) -> Self {
        Self {
            argv,
            env,
            unset,
            marker,
            orphans: None,
            wiring: StdioWiring::Pipes,
            input: None,
            dir: None,
            inspector: None,
        }
    }
}

/// What the standard streams of a command are connected to.
#[derive(Clone, Copy, Debug)]
pub enum StdioWiring<'a> {
    /// Two pipes.
    Pipes,
    /// One pipe for both outputs, which is read as standard output.
    OnePipe,
    /// Two temporary files. On Unix, each is created at this path and unlinked at once, so nothing
    /// else may use the path.
    Files(&'a Path),
    /// A pseudo-terminal with this input. No process group is created for the command: it must
    /// [start a session](crate::process::preparation::PrepareStep::Terminal) itself.
    Terminal(&'a [u8]),
}

/// Why a command has no result.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// The command has no program.
    #[error("the command is empty")]
    Empty,
    /// A program named without `/` is not in PATH.
    #[error("cannot start `{0}`: no such program in PATH")]
    NotInPath(String),
    /// The system could not start the program.
    #[error("cannot start {}: {source}{hint}", program.display())]
    Spawn {
        /// The program.
        program: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
        /// The probable cause. Either empty, or begins with a space.
        hint: &'static str,
    },
    /// Opening the process's input or output failed, or a
    /// [preparation](crate::process::preparation) step did.
    #[error("{0}")]
    Setup(String),
    /// The process started, but could not be monitored until it exited. It has been killed.
    #[error("cannot watch process {}: {source}", program.display())]
    Follow {
        /// The program.
        program: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// Returns the first line of a script, as far as the kernel reads it.
fn first_line(program: &Path) -> Vec<u8> {
    let bytes = crate::open(program)
        .into_iter()
        .flat_map(|file| io::BufReader::new(file.take(256)).split(b'\n'));
    bytes.flatten().next().unwrap_or_default()
}

impl ProcessError {
    /// Adds the probable cause to a spawn error, if it can be determined. `dir` is the program's
    /// working directory.
    pub(super) fn from_spawn(program: &Path, dir: &Path, source: io::Error) -> Self {
        let exists = program.exists();
        let hint = match source.kind() {
            ErrorKind::NotFound if !dir.is_dir() => " (the working directory does not exist)",
            ErrorKind::NotFound if first_line(program).ends_with(b"\r") => {
                " (its `#!` line ends in CR LF; save the script with LF line ends)"
            }
            ErrorKind::NotFound if exists => {
                " (the file exists, but its interpreter or loader does not)"
            }
            _ if errno(&source) == Some(libc::ENOEXEC) => {
                " (neither a program for this machine nor a script with a `#!` line; to use an emulator, pass --command-prefix)"
            }
            _ if errno(&source) == Some(libc::EACCES) && has_execute_bit(program) => {
                " (its file system may be mounted noexec)"
            }
            ErrorKind::PermissionDenied if exists => " (not executable)",
            ErrorKind::WouldBlock => THREAD_LIMIT_HINT,
            ErrorKind::ArgumentListTooLong => " (arguments and environment are too long)",
            _ => "",
        };
        Self::Spawn {
            program: program.to_owned(),
            source,
            hint,
        }
    }

    /// Whether the system ran out of a resource, such as processes, in which case the command
    /// itself may be fine.
    pub fn is_shortage(&self) -> bool {
        matches!(self, Self::Spawn { source, .. } | Self::Follow { source, .. } if is_shortage(source))
    }

    /// Whether the failure may be specific to this machine, so that another one could start the
    /// test. That is assumed unless the cause is the command that the client sent, such as a
    /// program missing from the tree at `root`. An unreadable stdin file counts as the machine's
    /// fault, even though it is in the tree. A failure to monitor the process only counts if it is
    /// a shortage.
    pub fn is_machines_fault(&self, root: &Path) -> bool {
        match self {
            Self::Spawn {
                source, program, ..
            } => match source.kind() {
                ErrorKind::ArgumentListTooLong | ErrorKind::InvalidInput => false,
                ErrorKind::PermissionDenied => has_execute_bit(program),
                ErrorKind::NotFound => program.exists() || !program.starts_with(root),
                _ => true,
            },
            Self::Follow { source, .. } => is_shortage(source),
            Self::Setup(_) | Self::NotInPath(_) => true,
            Self::Empty => false,
        }
    }
}

/// The settings from which the commands of one run are built.
#[derive(Clone, Debug)]
pub struct ProcessLauncher {
    root: ReadRoot,
    env: Vec<(OsString, OsString)>,
    search_path: Option<OsString>,
    /// Whether `root` is the working directory of this process.
    #[cfg_attr(windows, expect(dead_code))]
    pub(super) entered: bool,
    umask: OnceLock<Option<u32>>,
}

impl ProcessLauncher {
    /// Creates a launcher. Commands run in `root`, which must be absolute, with exactly `env` as
    /// their base environment.
    pub fn new(root: ReadRoot, mut env: Vec<(OsString, OsString)>) -> Self {
        // A runner that is itself running as a test has a marker, which must not be inherited.
        env.retain(|(name, _)| name != marker::VARIABLE);
        let search_path = env
            .iter()
            .find(|(name, _)| OperatingSystem::HOST.is_same_variable(name, "PATH"))
            .map(|(_, value)| value.clone());
        Self {
            root,
            env,
            search_path,
            entered: false,
            umask: OnceLock::new(),
        }
    }

    /// Makes the root the working directory of this process, which must not change it again.
    /// Commands can then be started by `spawn_in_place`, which is faster and resets ignored
    /// signals.
    ///
    /// # Errors
    /// The root cannot be entered.
    pub fn enter_root(self) -> io::Result<Self> {
        std::env::set_current_dir(&self.root)?;
        Ok(Self {
            entered: true,
            ..self
        })
    }

    /// Returns the directory that commands run in, through which the files of tests are read.
    pub fn root(&self) -> &ReadRoot {
        &self.root
    }

    /// Returns the umask that commands inherit, if it is known.
    pub fn umask(&self) -> Option<u32> {
        *self.umask.get_or_init(crate::machine::umask)
    }

    /// Returns the environment of commands.
    pub fn env(&self) -> &[(OsString, OsString)] {
        &self.env
    }

    /// Builds a command, complete except for its standard streams.
    ///
    /// # Errors
    /// [`ProcessError::Empty`], [`ProcessError::NotInPath`].
    pub fn command(&self, launch: LaunchSpec<'_>) -> Result<Command, ProcessError> {
        let (word, args) = launch.argv.split_first().ok_or(ProcessError::Empty)?;
        let mut command = Command::new(self.program(word)?);
        command
            .args(args)
            .current_dir(launch.dir.unwrap_or(&self.root))
            .env_clear();
        system::lead_group(&mut command, word, launch.wiring);
        for (name, value) in &self.env {
            let is_unset = |unset: &String| OperatingSystem::HOST.is_same_variable(name, unset);
            if !launch.unset.iter().any(is_unset) {
                match launch.dir {
                    // Update PWD: some programs trust it, and an inherited value would make them
                    // write to the wrong directory.
                    Some(dir) if name == "PWD" => command.env(name, dir),
                    _ => command.env(name, value),
                };
            }
        }
        command
            .envs(launch.env)
            .env(marker::VARIABLE, launch.marker);
        Ok(command)
    }

    /// Opens the input of a command, if it has one.
    pub(super) fn open_input(&self, launch: LaunchSpec<'_>) -> Result<Option<File>, ProcessError> {
        let Some(path) = launch.input else {
            return Ok(None);
        };
        let file = self.root.open(path).map_err(|error| {
            ProcessError::Setup(format!("cannot read {}: {error}", path.display()))
        })?;
        Ok(Some(file))
    }

    /// Returns the absolute path of a program. Given a bare name, std would use a slow fork instead
    /// of `posix_spawn`.
    fn program(&self, word: &OsStr) -> Result<PathBuf, ProcessError> {
        let path = Path::new(word);
        if path.is_absolute() {
            return Ok(path.to_owned());
        }
        if path.file_name() != Some(word) {
            return Ok(crate::files::program_file(&self.root.join(path)));
        }
        let found = self
            .search_path
            .as_deref()
            .and_then(|dirs| which::which_in(path, Some(dirs), &self.root).ok());
        found.ok_or_else(|| ProcessError::NotInPath(word.to_string_lossy().into_owned()))
    }

    /// Looks up a program in `PATH`, skipping the directories below the root.
    pub fn program_outside_root(&self, name: &str) -> Option<PathBuf> {
        let mut found = which::which_in_all(name, self.search_path.as_ref(), &self.root).ok()?;
        found.find(|path| !path.starts_with(&self.root))
    }

    /// Returns the error for a program that failed to start, with its probable cause.
    pub fn explain(
        &self,
        launch: LaunchSpec<'_>,
        program: &Path,
        source: io::Error,
    ) -> ProcessError {
        ProcessError::from_spawn(program, launch.dir.unwrap_or(&self.root), source)
    }
}
#[cfg(unix)]
#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    fn words(command: &Command) -> Vec<(OsString, OsString)> {
        command
            .get_envs()
            .filter_map(|(name, value)| Some((name.into(), value?.into())))
            .collect()
    }

    fn launcher() -> ProcessLauncher {
        let env = [
            ("PATH", "/nowhere:/bin"),
            ("A", "1"),
            ("FLOTILLA_RUN", "outer"),
        ];
        ProcessLauncher::new(
            "/".into(),
            env.iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }

    #[test]
    fn the_environment_is_the_runs_less_the_unset_plus_the_tests_and_the_marker() {
        let env = BTreeMap::from([("B".to_owned(), "2".to_owned())]);
        let launch = LaunchSpec {
            inspector: None,
            argv: &["sh".into()],
            env: &env,
            unset: &["A".into()],
            marker: "m",
            orphans: None,
            wiring: StdioWiring::Pipes,
            input: None,
            dir: None,
        };
        let command = launcher().command(launch).unwrap();
        let expected = [("B", "2"), ("FLOTILLA_RUN", "m"), ("PATH", "/nowhere:/bin")];
        assert_eq!(
            words(&command),
            expected.map(|(name, value)| (name.into(), value.into()))
        );
        assert_eq!(command.get_program(), "/bin/sh");
    }

    #[test]
    fn programs_become_absolute_or_an_error_that_names_them() {
        let launcher = launcher();
        assert_eq!(
            launcher.program("/x/d8".as_ref()).unwrap(),
            Path::new("/x/d8")
        );
        assert_eq!(
            launcher.program("./d8".as_ref()).unwrap(),
            Path::new("/./d8")
        );
        let error = launcher.program("no-such-program".as_ref()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "cannot start `no-such-program`: no such program in PATH"
        );
    }

    #[test]
    fn a_file_in_path_that_may_not_be_executed_is_passed_over() {
        use std::os::unix::fs::PermissionsExt;

        let root = tempfile::tempdir().unwrap();
        let file = |place: &str, mode| {
            let path = root.path().join(place);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, "#!/bin/sh\n").unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
            path
        };
        file("first/d8", 0o644);
        std::fs::create_dir_all(root.path().join("directory/d8")).unwrap();
        let second = file("second/d8", 0o755);
        // A relative directory in PATH is below the root, where tests run.
        let env = [("PATH".into(), "first:directory:second".into())];
        let launcher = ProcessLauncher::new(root.path().into(), env.into_iter().collect());
        assert_eq!(launcher.program("d8".as_ref()).unwrap(), second);
    }

    #[test]
    fn a_missing_interpreter_is_the_machines_fault_but_a_missing_program_is_not() {
        let spawn = |program: &str, errno: Errno| ProcessError::Spawn {
            program: program.into(),
            source: errno.into(),
            hint: "",
        };
        let is_machines = |error: ProcessError| error.is_machines_fault(Path::new("/tree"));
        assert!(is_machines(spawn("/", Errno::NOENT)));
        assert!(!is_machines(spawn("/tree/missing", Errno::NOENT)));
        assert!(is_machines(spawn("/opt/not/installed", Errno::NOENT)));
        assert!(is_machines(spawn("/", Errno::NOEXEC)));
        assert!(is_machines(spawn("/", Errno::NOMEM)));
        assert!(!is_machines(spawn("/", Errno::ACCESS)));
        assert!(
            is_machines(spawn("/bin/sh", Errno::ACCESS)),
            "as on a file system that is mounted noexec"
        );
        assert!(!is_machines(ProcessError::Empty));
    }
}
