//! Connects the standard streams of a process, and starts it.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::fs::{Mode, OFlags};
use rustix::io::ioctl_fionbio;
use rustix::process::Pid;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, OptionalActions, OutputModes, tcgetattr, tcsetattr};

use super::capture::OutputSource;
use super::launch::Wiring;
use super::resident::Resident;
use super::spawn;

/// How a process comes to be.
pub(super) enum Starter<'a, 'b> {
    Spawn(&'a mut Spawner<'b>),
    /// It has the pipes of its server.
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
    /// The command's first word, if it is started by [`spawn::in_place`].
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
            Some((name, [out, err])) => spawn::in_place(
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
