//! The outer layer of `runner --sandbox`, which confines the whole of `runner`.
//!
//! ```text
//!  outer process        │ init                runner               │ job processes
//!  run() ──── starts ──▶│ confines itself ──▶ reads the checkout ─▶│ tests, listers, git
//!  relays signals ◀────▶│ relays signals                           │
//! ```
//!
//! `runner` cannot be the first process in its PID namespace, because that process ignores every
//! signal that it does not handle, and cannot suspend itself. So a small init process sits between
//! the outer process and `runner`. When init exits, the kernel kills everything in the namespace.
//!
//! All three stay in the process group that the shell created, so `runner` can use the terminal as
//! usual.

mod signals;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use flotilla_os::process::keep_child_status;
use flotilla_os::stdio::make_inheritable;
use rustix::process::Pid;
use serde::{Deserialize, Serialize};

use self::signals::{STARTED, relay_as_init, relay_as_outer};
use crate::confine::{ConfineError, Confinement, Doing, Layer};

/// The variable that passes the [`InitSetup`] to init, as JSON. The standard streams cannot carry
/// it, because they belong to the user.
const SETUP_VARIABLE: &str = "FLOTILLA_SANDBOX_INIT";
/// The name of init for `ps`.
const INIT_NAME: &std::ffi::CStr = c"flotilla-init";

/// A program to run inside the outer layer. Paths are absolute and have no symlinks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConfinedCommand {
    /// What the program may access.
    pub confinement: Confinement,
    /// The program, which must be visible in the confinement.
    pub program: OsString,
    /// The whole command line, starting with the name under which the program was called.
    pub argv: Vec<OsString>,
    /// The whole environment.
    pub env: Vec<(OsString, OsString)>,
    /// The working directory. It is created empty if it is not visible.
    pub dir: OsString,
    /// The descriptors that the program inherits, besides the standard streams.
    pub descriptors: Vec<RawFd>,
}

/// What init needs from the outer process.
#[derive(Serialize, Deserialize)]
struct InitSetup {
    command: ConfinedCommand,
    /// The write end of a pipe that only the outer process reads.
    pipe: RawFd,
}

/// Why a [`ConfinedCommand`] did not run.
#[derive(Debug, thiserror::Error)]
pub enum OuterError {
    /// A step of the outer process failed.
    #[error(transparent)]
    Outer(#[from] ConfineError),
    /// Init failed, with this message.
    #[error("{0}")]
    Init(String),
}

impl ConfinedCommand {
    /// Runs the command and returns its exit code, or 128 plus the signal that killed it.
    /// `init_command` must start a process that calls [`init`]. The calling process must be
    /// single-threaded, and cannot start threads afterwards.
    ///
    /// # Errors
    /// The confinement cannot be set up, in which case the command has not started.
    pub fn run(self, init_command: &[OsString]) -> Result<u8, OuterError> {
        keep_child_status().doing("watch processes")?;
        self.confinement.prepare_child()?;
        let (mut from_init, to_outer) = io::pipe().doing("create a pipe")?;
        let setup = InitSetup {
            command: self,
            pipe: to_outer.as_raw_fd(),
        };
        let init = spawn_init(init_command, &setup).doing("start the sandbox")?;
        drop(to_outer);

        // Until init reports back, any signal kills this process, and init follows. So no signal is
        // lost while `runner` cannot yet receive it.
        let mut message = vec![STARTED];
        from_init
            .read_exact(&mut message)
            .doing("start the sandbox")?;
        if message != [STARTED] {
            let _ = from_init.read_to_end(&mut message);
            return Err(OuterError::Init(
                String::from_utf8_lossy(&message).into_owned(),
            ));
        }
        Ok(relay_as_outer(init, from_init).doing("wait for the sandbox")?)
    }
}

fn spawn_init(init_command: &[OsString], setup: &InitSetup) -> io::Result<Pid> {
    let (program, args) = init_command
        .split_first()
        .ok_or(io::ErrorKind::InvalidInput)?;
    make_inheritable(setup.pipe)?;
    for descriptor in &setup.command.descriptors {
        make_inheritable(*descriptor)?;
    }
    // Init starts out unconfined, so it must not inherit variables such as LD_PRELOAD.
    let init = Command::new(program)
        .args(args)
        .env_clear()
        .env(SETUP_VARIABLE, serde_json::to_string(setup)?)
        .current_dir("/")
        .spawn()?;
    Ok(Pid::from_child(&init))
}

/// Runs the init process, for the binary's hidden subcommand. The process must be single-threaded.
pub fn init() -> ExitCode {
    let _ = rustix::thread::set_name(INIT_NAME);
    let Ok((command, mut to_outer)) = read_setup() else {
        return ExitCode::FAILURE;
    };
    let result = start(&command).and_then(|runner| {
        relay_as_init(runner, &to_outer).doing("wait for runner in the sandbox")
    });
    match result {
        Ok(code) => code.into(),
        Err(error) => {
            // If this fails, the outer process is gone.
            let _ = write!(to_outer, "{error}");
            ExitCode::FAILURE
        }
    }
}

fn read_setup() -> io::Result<(ConfinedCommand, File)> {
    let json = std::env::var(SETUP_VARIABLE).map_err(io::Error::other)?;
    let InitSetup { command, pipe } = serde_json::from_str(&json)?;
    let to_outer = File::options()
        .write(true)
        .open(format!("/proc/self/fd/{pipe}"))?;
    Ok((command, to_outer))
}

/// Confines this process, and starts the command as its child.
fn start(command: &ConfinedCommand) -> Result<Pid, ConfineError> {
    let dir = command.dir.as_ref();
    command.confinement.enter(Layer::Outer { dir })?;
    for descriptor in &command.descriptors {
        make_inheritable(*descriptor).doing("pass on a descriptor")?;
    }
    let mut argv = command.argv.iter();
    let runner = Command::new(&command.program)
        .arg0(argv.next().unwrap_or(&command.program))
        .args(argv)
        .env_clear()
        .envs(command.env.iter().cloned())
        .current_dir(dir)
        .spawn()
        .doing(format_args!(
            "start {} in {}",
            command.program.display(),
            dir.display()
        ))?;
    Ok(Pid::from_child(&runner))
}
