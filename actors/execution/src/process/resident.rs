//! A process that serves a job slot for many tests: a fork server, or a warm engine.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Child;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

use super::capture::OutputSource;
use super::launch::{Launch, Launcher};

/// The maximum time for a read or write on its socket.
const PATIENCE: Duration = Duration::from_secs(10);

/// The process. It has the run's marker, so the reaper finds it, and it is killed when this is dropped.
pub struct Resident {
    child: Child,
    /// Its standard input.
    pub(super) socket: UnixStream,
    /// Its standard output and standard error.
    pipes: [OwnedFd; 2],
    command: (Vec<OsString>, BTreeMap<String, String>, Vec<String>),
    /// The number of tests that it was given.
    pub(super) tests: u32,
    /// Added to the numbers of its tests, so that a test cannot guess its own.
    pub(super) offset: u32,
}

impl Resident {
    /// Returns `kept` if it runs this command and was given fewer than `most` tests, or else a new process.
    ///
    /// # Errors
    /// The command cannot be started.
    pub fn reuse(
        kept: Option<Self>,
        launcher: &Launcher,
        launch: Launch<'_>,
        most: u32,
    ) -> io::Result<Self> {
        let fits = |kept: &Self| {
            let (argv, env, unset) = &kept.command;
            kept.tests < most && argv == launch.argv && env == launch.env && unset == launch.unset
        };
        if let Some(kept) = kept.filter(fits) {
            return Ok(kept);
        }
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_write_timeout(Some(PATIENCE))?;
        let (out, out_end) = io::pipe()?;
        let (err, err_end) = io::pipe()?;
        let mut command = launcher.command(launch).map_err(io::Error::other)?;
        let child = command
            .stdin(OwnedFd::from(theirs))
            .stdout(out_end)
            .stderr(err_end)
            .spawn()?;
        let command = (
            launch.argv.to_vec(),
            launch.env.clone(),
            launch.unset.to_vec(),
        );
        Ok(Self {
            child,
            socket,
            pipes: [out.into(), err.into()],
            command,
            tests: 0,
            offset: RandomState::new().hash_one(0) as u32,
        })
    }

    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    pub(super) fn sources(&self) -> io::Result<[OutputSource; 2]> {
        let [out, err] = &self.pipes;
        Ok([out.try_clone()?, err.try_clone()?].map(OutputSource::Pipe))
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        let _ = kill_process_group(self.pid(), Signal::KILL);
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
