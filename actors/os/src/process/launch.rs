//! How a process is started: its command, its standard streams, and why it may fail to start.

use std::collections::BTreeMap;
use std::ffi::{CString, OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::OnceLock;

use flotilla_messages::LeaseId;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::SigSet;
use rustix::fs::{Mode, OFlags};
use rustix::io::{Errno, ioctl_fionbio, retry_on_intr};
use rustix::process::{Pid, WaitOptions, waitpid};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, OptionalActions, OutputModes, tcgetattr, tcsetattr};

use super::hang::HangInspector;
use super::output::OutputSource;
use super::resident::Resident;
use crate::files::has_execute_bit;
use crate::process::marker;
use crate::process::orphans::Orphans;
use crate::{ReadRoot, THREAD_LIMIT, is_shortage};

/// A command to start.
#[derive(Clone, Copy, Debug)]
pub struct Launch<'a> {
    /// Program and arguments. A program without `/` is looked up in the environment's PATH. A relative path with `/` is
    /// below the root.
    pub argv: &'a [OsString],
    /// Variables on top of the run's environment.
    pub env: &'a BTreeMap<String, String>,
    /// Variables of the run's environment to leave out.
    pub unset: &'a [String],
    /// The value of the marker variable.
    pub marker: &'a str,
    /// How to find the processes that the command leaves behind, and the lease in its marker. Without it,
    /// [`Output::left_behind`](flotilla_messages::Output::left_behind) stays empty.
    pub orphans: Option<(&'a Orphans, LeaseId)>,
    /// What its standard streams are connected to.
    pub wiring: Wiring<'a>,
    /// Looks at the command if it exceeds its time limit.
    pub inspector: Option<&'a dyn HangInspector>,
}

impl<'a> Launch<'a> {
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
            wiring: Wiring::Pipes,
            inspector: None,
        }
    }
}

/// What the standard streams of a command are connected to.
#[derive(Clone, Copy, Debug)]
pub enum Wiring<'a> {
    /// No input, and two pipes.
    Pipes,
    /// No input, and two files without names. They are created at this path, which nothing else may use.
    Files(&'a Path),
    /// A pseudo-terminal with this input. The command gets no process group: it must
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
        /// The system's error.
        source: io::Error,
        /// The probable reason; empty, or begins with a space.
        hint: &'static str,
    },
    /// The [preparation](crate::process::preparation) of the process failed; the reason.
    #[error("{0}")]
    Prepare(String),
    /// The process was started but could not be followed to its end. It has been killed.
    #[error("cannot watch process {}: {source}", program.display())]
    Follow {
        /// The program.
        program: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

impl ProcessError {
    /// Adds the probable reason to an error, as far as it can be found out. `dir` is the
    /// working directory of the program.
    pub(super) fn from_spawn(program: &Path, dir: &Path, source: io::Error) -> Self {
        let exists = program.exists();
        let hint = match Errno::from_io_error(&source) {
            Some(Errno::NOENT) if !dir.is_dir() => " (the working directory does not exist)",
            Some(Errno::NOENT) if exists => {
                " (the file exists, but its interpreter or loader does not)"
            }
            Some(Errno::NOEXEC) => {
                " (neither a program for this machine nor a script with a `#!` line)"
            }
            Some(Errno::ACCESS) if has_execute_bit(program) => {
                " (its file system may be mounted noexec)"
            }
            Some(Errno::ACCESS) if exists => " (not executable)",
            Some(Errno::AGAIN) => THREAD_LIMIT,
            Some(Errno::TOOBIG) => " (arguments and environment are too long)",
            _ => "",
        };
        Self::Spawn {
            program: program.to_owned(),
            source,
            hint,
        }
    }

    /// Whether another machine may be able to start a test of the tree at `root` that this one cannot. That is assumed unless
    /// the cause is something that the client has sent.
    pub fn is_machines_fault(&self, root: &Path) -> bool {
        match self {
            Self::Spawn {
                source, program, ..
            } => match Errno::from_io_error(source) {
                Some(Errno::TOOBIG) => false,
                Some(Errno::ACCESS) => has_execute_bit(program),
                Some(Errno::NOENT) => program.exists() || !program.starts_with(root),
                _ => source.kind() != io::ErrorKind::InvalidInput,
            },
            Self::Follow { source, .. } => is_shortage(source),
            Self::Prepare(_) | Self::NotInPath(_) => true,
            Self::Empty => false,
        }
    }
}

/// The settings from which the commands of one run are built.
#[derive(Clone, Debug)]
pub struct Launcher {
    root: ReadRoot,
    env: Vec<(OsString, OsString)>,
    path: Option<OsString>,
    /// Whether `root` is the working directory of this process.
    entered: bool,
    umask: OnceLock<Option<u32>>,
}

impl Launcher {
    /// Creates a launcher. Commands run in `root`, which must be absolute, with all of `env` and nothing else of this
    /// process's environment.
    pub fn new(root: ReadRoot, mut env: Vec<(OsString, OsString)>) -> Self {
        // A runner that is itself a test has a marker, which must not be passed on.
        env.retain(|(name, _)| name != marker::VARIABLE);
        let path = env
            .iter()
            .find(|(name, _)| name == "PATH")
            .map(|(_, value)| value.clone());
        Self {
            root,
            env,
            path,
            entered: false,
            umask: OnceLock::new(),
        }
    }

    /// Makes the root the working directory of this process, which must not change it again. Commands then start faster,
    /// and inherit no ignored signal.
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

    /// Returns the first word of a command if it can be started [in place](spawn_in_place). A `Command` hides
    /// a NUL in its words until std starts it.
    pub(super) fn name_in_place<'a>(&self, launch: Launch<'a>) -> Option<&'a OsStr> {
        let in_place = self.entered
            && !matches!(launch.wiring, Wiring::Terminal(_))
            && !launch
                .argv
                .iter()
                .any(|word| word.as_encoded_bytes().contains(&0));
        if !in_place {
            return None;
        }
        launch.argv.first().map(OsString::as_os_str)
    }

    /// Returns the directory that commands run in, through which the files of tests are read.
    pub fn root(&self) -> &ReadRoot {
        &self.root
    }

    /// Returns the umask that commands inherit, if the system shows it: umask(2) would change it for all threads.
    pub fn umask(&self) -> Option<u32> {
        *self.umask.get_or_init(|| {
            let status = std::fs::read_to_string("/proc/self/status").ok()?;
            let mask = status
                .lines()
                .find_map(|line| line.strip_prefix("Umask:"))?;
            u32::from_str_radix(mask.trim(), 8).ok()
        })
    }

    /// Returns the environment of commands.
    pub fn env(&self) -> &[(OsString, OsString)] {
        &self.env
    }

    /// Builds a command, complete except for its standard streams.
    ///
    /// # Errors
    /// [`ProcessError::Empty`], [`ProcessError::NotInPath`].
    pub fn command(&self, launch: Launch<'_>) -> Result<Command, ProcessError> {
        let (word, args) = launch.argv.split_first().ok_or(ProcessError::Empty)?;
        let mut command = Command::new(self.program(word)?);
        command
            .arg0(word)
            .args(args)
            .current_dir(&self.root)
            .env_clear();
        if !matches!(launch.wiring, Wiring::Terminal(_)) {
            command.process_group(0);
        }
        for (name, value) in &self.env {
            if launch.unset.is_empty() || !launch.unset.iter().any(|unset| name == unset.as_str()) {
                command.env(name, value);
            }
        }
        command
            .envs(launch.env)
            .env(marker::VARIABLE, launch.marker);
        Ok(command)
    }

    /// Returns the absolute path of a program: with a bare name, std would have to fork.
    fn program(&self, word: &OsStr) -> Result<PathBuf, ProcessError> {
        let path = Path::new(word);
        if path.is_absolute() {
            return Ok(path.to_owned());
        }
        if word.as_encoded_bytes().contains(&b'/') {
            return Ok(self.root.join(path));
        }
        let found = self
            .path
            .as_deref()
            .and_then(|dirs| which::which_in(path, Some(dirs), &self.root).ok());
        found.ok_or_else(|| ProcessError::NotInPath(word.to_string_lossy().into_owned()))
    }

    /// Returns the error of a program that has not started, with its probable reason.
    pub fn explain(&self, program: &Path, source: io::Error) -> ProcessError {
        ProcessError::from_spawn(program, &self.root, source)
    }
}

/// How a process comes to be.
pub(super) enum Starter<'a, 'b> {
    Spawn(&'a mut Spawner<'b>),
    /// A fork has the pipes of its server.
    Fork {
        server: &'a Resident,
        args: &'a [OsString],
    },
}

impl<'a> Starter<'a, '_> {
    /// Returns our side of standard output and standard error.
    pub(super) fn connect(&mut self, null: &File) -> io::Result<[OutputSource; 2]> {
        match self {
            Self::Spawn(spawner) => spawner.connect(null),
            Self::Fork { server, .. } => server.sources(),
        }
    }

    pub(super) fn spawn(&mut self, null: &File) -> io::Result<Pid> {
        match self {
            Self::Spawn(spawner) => spawner.spawn(null),
            Self::Fork { server, args } => server.fork(args),
        }
    }

    pub(super) fn close_write_ends(&mut self) {
        if let Self::Spawn(spawner) = self {
            spawner.close_write_ends();
        }
    }

    pub(super) fn server(&self) -> Option<&'a Resident> {
        match self {
            Self::Spawn(_) => None,
            Self::Fork { server, .. } => Some(server),
        }
    }
}

/// A command, with our copies of the ends that it writes to. While these are open its pipes never end, so a silent
/// process that ends soon causes only one wake-up, by its exit.
pub(super) struct Spawner<'a> {
    command: Command,
    wiring: Wiring<'a>,
    /// The command's first word, if it is started by [`spawn_in_place`].
    in_place: Option<&'a OsStr>,
    /// Only then; otherwise the command has them.
    write_ends: Option<[OwnedFd; 2]>,
}

impl<'a> Spawner<'a> {
    pub(super) fn new(command: Command, wiring: Wiring<'a>, in_place: Option<&'a OsStr>) -> Self {
        Self {
            command,
            wiring,
            in_place,
            write_ends: None,
        }
    }

    /// Creates what standard output and standard error go to, and returns our side of it.
    fn connect(&mut self, null: &File) -> io::Result<[OutputSource; 2]> {
        let [(out, out_end), (err, err_end)] = match self.wiring {
            Wiring::Pipes => [pipe()?, pipe()?],
            Wiring::Files(path) => [nameless_file(path)?, nameless_file(path)?],
            Wiring::Terminal(input) => {
                let (ours, theirs) = terminal(input)?;
                self.command
                    .stdin(theirs.try_clone()?)
                    .stdout(theirs.try_clone()?)
                    .stderr(theirs);
                return Ok([OutputSource::Pipe(ours), OutputSource::Ended]);
            }
        };
        if self.in_place.is_some() {
            self.write_ends = Some([out_end, err_end]);
        } else {
            self.command
                .stdin(null.try_clone()?)
                .stdout(out_end)
                .stderr(err_end);
        }
        Ok([out, err])
    }

    fn spawn(&mut self, null: &File) -> io::Result<Pid> {
        match self.in_place.zip(self.write_ends.as_ref()) {
            Some((name, [out, err])) => spawn_in_place(
                &self.command,
                name,
                [null.as_fd(), out.as_fd(), err.as_fd()],
            ),
            None => self.command.spawn().map(|child| Pid::from_child(&child)),
        }
    }

    fn close_write_ends(&mut self) {
        self.write_ends = None;
        self.command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
    }
}

fn pipe() -> io::Result<(OutputSource, OwnedFd)> {
    let (reader, writer) = io::pipe()?;
    Ok((OutputSource::Pipe(reader.into()), writer.into()))
}

/// Creates a file at `path` and removes its name.
fn nameless_file(path: &Path) -> io::Result<(OutputSource, OwnedFd)> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    fs::remove_file(path)?;
    Ok((OutputSource::File(file.try_clone()?), file.into()))
}

/// Opens a pseudo-terminal as Node's `tools/pseudo-tty.py` does, and types `input`. Returns our side and the other.
fn terminal(input: &[u8]) -> io::Result<(OwnedFd, OwnedFd)> {
    let ours = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
    grantpt(&ours)?;
    unlockpt(&ours)?;
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let theirs = rustix::fs::open(ptsname(&ours, Vec::new())?, flags, Mode::empty())?;
    let mut modes = tcgetattr(&theirs)?;
    modes.output_modes -= OutputModes::ONLCR;
    modes.local_modes -= LocalModes::ECHOCTL;
    tcsetattr(&theirs, OptionalActions::Now, &modes)?;
    ioctl_fionbio(&ours, true)?;
    let mut ours = File::from(ours);
    ours.write_all(input)
        .map_err(|error| io::Error::other(format!("cannot type its input: {error}")))?;
    Ok((ours.into(), theirs))
}

/// Starts the program of `command` with its arguments and no variables but its own, in the current directory and in a
/// new process group. `streams` become its descriptors 0, 1 and 2, and must be none of these here.
///
/// Before its exec, the child of glibc's `posix_spawn` reads and then sets the action of each signal:
/// 120 system calls, a seventh of the cost of a short test. If it is told to reset all signals, it
/// does not read them. std cannot ask for that; nix can, but cannot set the child's directory. So
/// only a process that works in the tree's root already can use this.
fn spawn_in_place(
    command: &Command,
    arg0: &OsStr,
    streams: [BorrowedFd<'_>; 3],
) -> io::Result<Pid> {
    let args = std::iter::once(arg0)
        .chain(command.get_args())
        .map(|arg| CString::new(arg.as_encoded_bytes()));
    let env = command.get_envs().filter_map(|(name, value)| {
        Some(CString::new(
            [name.as_encoded_bytes(), b"=", value?.as_encoded_bytes()].concat(),
        ))
    });
    let args = args.collect::<Result<Vec<_>, _>>()?;
    let env = env.collect::<Result<Vec<_>, _>>()?;
    let mut actions = PosixSpawnFileActions::init()?;
    for (number, stream) in (0..).zip(streams) {
        actions.add_dup2(stream.as_raw_fd(), number)?;
    }
    let mut attributes = PosixSpawnAttr::init()?;
    attributes.set_sigdefault(&SigSet::all())?;
    attributes.set_flags(
        PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF | PosixSpawnFlags::POSIX_SPAWN_SETPGROUP,
    )?;
    let child = posix_spawn(command.get_program(), &actions, &attributes, &args, &env)?;
    Pid::from_raw(child.as_raw()).ok_or_else(|| io::Error::other("the process has no number"))
}

/// Waits for the end of a child, however it was started.
pub(super) fn reap(child: Pid) -> io::Result<ExitStatus> {
    let ended = retry_on_intr(|| waitpid(Some(child), WaitOptions::empty()))?;
    let (_, status) = ended.ok_or_else(|| io::Error::other("the process has not ended"))?;
    Ok(ExitStatus::from_raw(status.as_raw()))
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::fd::AsFd;

    use super::*;

    fn words(command: &Command) -> Vec<(OsString, OsString)> {
        command
            .get_envs()
            .filter_map(|(name, value)| Some((name.into(), value?.into())))
            .collect()
    }

    fn launcher() -> Launcher {
        let env = [
            ("PATH", "/nowhere:/bin"),
            ("A", "1"),
            ("FLOTILLA_RUN", "outer"),
        ];
        Launcher::new(
            "/".into(),
            env.iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    }

    #[test]
    fn the_environment_is_the_runs_less_the_unset_plus_the_tests_and_the_marker() {
        let env = BTreeMap::from([("B".to_owned(), "2".to_owned())]);
        let launch = Launch {
            inspector: None,
            argv: &["sh".into()],
            env: &env,
            unset: &["A".into()],
            marker: "m",
            orphans: None,
            wiring: Wiring::Pipes,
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
        let launcher = Launcher::new(root.path().into(), env.into_iter().collect());
        assert_eq!(launcher.program("d8".as_ref()).unwrap(), second);
    }

    #[test]
    fn a_process_gets_its_name_its_variables_and_a_group_of_its_own() {
        let mut command = Command::new("/bin/sh");
        let script = "read -r _ _ _ _ group _ </proc/$$/stat; echo $0 $A$HOME $((group - $$)); echo no >&2; exit 3";
        command.args(["-c", script]).env("A", "1");
        let null = File::open("/dev/null").unwrap();
        let (out, end) = io::pipe().unwrap();
        let streams = [null.as_fd(), end.as_fd(), null.as_fd()];
        let child = spawn_in_place(&command, "sh".as_ref(), streams).unwrap();
        let missing =
            spawn_in_place(&Command::new("/nowhere"), "sh".as_ref(), streams).unwrap_err();
        drop(end);
        assert_eq!(io::read_to_string(out).unwrap(), "sh 1 0\n");
        assert_eq!(
            (reap(child).unwrap().code(), missing.kind()),
            (Some(3), io::ErrorKind::NotFound)
        );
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
