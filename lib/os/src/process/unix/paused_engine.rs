//! Starts an engine as a fork server, and checks that its forks can't differ from new processes.
//!
//! The [preloaded library](crate::process::preload) pauses the engine. From then on, it speaks the
//! same protocol as [the built-in shell's server](super::fork_server).

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::fork_server::{is_single_threaded, read_i32};
use super::pause::CHECK_INTERVAL;
use super::persistent::PersistentProcess;
use super::slot::{ProcessSlot, drain, read_ready, wait};
use crate::files::{FileStamp, remove_if_present};
use crate::process::backend::MemoryWatch;
use crate::process::output::NonBlockingStream;
use crate::process::preload::protocol::{HAS_TIMER, IS_OTHER_PROCESS};
use crate::process::{
    ForkObstacle, LaunchSpec, ProcessLauncher, ProcessLimits, StopSwitch, StopUrgency,
};

/// What a server had done when it paused.
#[derive(Default)]
pub(super) struct PauseState {
    /// The server's standard output and standard error, with which those of each fork begin.
    pub output: [Vec<u8>; 2],
    /// The server's program and libraries as they were at the pause, for noticing a rebuild.
    code_files: Vec<(PathBuf, FileStamp)>,
}

impl ProcessSlot {
    /// Starts an engine, and waits until it pauses at `test_file`. `launch` must have
    /// [a server's variables](crate::process::PreloadLibrary::server_env), and the longest marker.
    ///
    /// Removes `test_file` first, so that the engine cannot have seen contents that forks must not
    /// see.
    ///
    /// # Errors
    /// The engine doesn't pause within the `limits`, or has state that forks would lack or share.
    pub fn start_paused(
        &mut self,
        launcher: &ProcessLauncher,
        launch: LaunchSpec<'_>,
        test_file: &Path,
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Result<PersistentProcess, ForkObstacle> {
        remove_if_present(test_file)?;
        // The path that is started may be a link, which a build may redirect.
        let program = launcher.command(launch).map_err(io::Error::other)?;
        let mut code_files = vec![stamped(program.get_program().as_ref())?];
        let mut server = PersistentProcess::start(launcher, launch, switch)?;
        let output = self.output_until_pause(&server, limits, switch);
        switch.clock.forget();
        let output = output?;
        let socket = match read_i32(&server.socket) {
            Ok(IS_OTHER_PROCESS) => return Err(ForkObstacle::OtherProcess),
            Ok(HAS_TIMER) => return Err(ForkObstacle::Timer),
            Ok(descriptor) => descriptor,
            Err(_) => return Err(ForkObstacle::Exits),
        };
        let dir = PathBuf::from(format!("/proc/{}", server.pid()));
        check_is_alone(&server, &dir)?;
        for path in mapped_code(&dir)? {
            code_files.push(stamped(&path)?);
        }
        check_descriptors(&server, &dir, socket)?;
        server.pause_state = PauseState { output, code_files };
        Ok(server)
    }

    /// Collects a new server's output until it writes to its socket, or closes it.
    fn output_until_pause(
        &mut self,
        server: &PersistentProcess,
        limits: ProcessLimits,
        switch: &StopSwitch,
    ) -> Result<[Vec<u8>; 2], ForkObstacle> {
        let clock = &switch.clock;
        let end = server.socket.as_fd();
        let mut streams = NonBlockingStream::pair(server.sources(), limits.cap, None);
        let mut memory = MemoryWatch::default();
        // Track the server like a test, so that Ctrl-Z suspends it.
        let (_, begun) = clock.start_process(|| Ok(server.pid()))?;
        loop {
            let age = clock.now().saturating_duration_since(begun);
            let rest = limits.timeout.checked_sub(age);
            let rest = rest.ok_or(ForkObstacle::ExceedsLimit)?.min(CHECK_INTERVAL);
            let ready = wait(Some(end), switch, &streams, Some(rest)).map_err(io::Error::from)?;
            if ready.switch && switch.drain_and_get_stage() > StopUrgency::Run {
                return Err(ForkObstacle::Stopped);
            }
            if ready.ended {
                drain(end, switch, &mut streams, &mut self.buffer);
            } else {
                read_ready(&mut streams, ready.streams, &mut self.buffer);
            }
            if streams.iter().any(NonBlockingStream::is_cut)
                || age >= CHECK_INTERVAL
                    && memory.check(server.pid(), None, limits.memory).is_some()
            {
                return Err(ForkObstacle::ExceedsLimit);
            }
            if ready.ended {
                return Ok(streams.map(|stream| stream.finish().bytes));
            }
        }
    }
}

impl PersistentProcess {
    /// Whether a [paused](ProcessSlot::start_paused) engine or one of its libraries has been
    /// rebuilt.
    pub fn is_outdated(&self) -> bool {
        let mut files = self.pause_state.code_files.iter();
        files.any(|(path, then)| stamp(path).ok() != Some(*then))
    }
}

fn stamp(path: &Path) -> io::Result<FileStamp> {
    Ok(FileStamp::from(&path.metadata()?))
}

fn stamped(path: &Path) -> io::Result<(PathBuf, FileStamp)> {
    Ok((path.to_owned(), stamp(path)?))
}

/// Checks that the server, which `dir` describes, has no threads, children or timers. A fork would
/// lack them.
fn check_is_alone(server: &PersistentProcess, dir: &Path) -> Result<(), ForkObstacle> {
    if !is_single_threaded(dir)? {
        return Err(ForkObstacle::Threads);
    }
    if !fs::read(dir.join(format!("task/{}/children", server.pid())))?.is_empty() {
        return Err(ForkObstacle::Child);
    }
    if !fs::read(dir.join("timers"))?.is_empty() {
        return Err(ForkObstacle::Timer);
    }
    Ok(())
}

/// Returns the files whose code a process has mapped.
///
/// # Errors
/// The process has memory through which one fork could affect the next.
fn mapped_code(dir: &Path) -> Result<BTreeSet<PathBuf>, ForkObstacle> {
    let mut files = BTreeSet::new();
    for line in fs::read_to_string(dir.join("maps"))?.lines() {
        let permissions = line.split(' ').nth(1).unwrap_or_default();
        let path = line.find('/').map(|start| &line[start..]);
        // Anonymous shared memory is listed as a deleted file. A fork could make it writable.
        if permissions.contains('s') && (permissions.contains('w') || line.ends_with("(deleted)")) {
            return Err(ForkObstacle::SharedMemory);
        }
        if permissions.contains('x') {
            files.extend(path.map(PathBuf::from));
        }
    }
    Ok(files)
}

/// Checks that the server has only its socket and the standard streams that it was given. Forks
/// would share the offset of any other file.
fn check_descriptors(
    server: &PersistentProcess,
    dir: &Path,
    socket: i32,
) -> Result<(), ForkObstacle> {
    let mut given = vec![fs::metadata("/dev/null")?.ino()];
    for pipe in &server.pipes {
        given.push(rustix::fs::fstat(pipe).map_err(io::Error::from)?.st_ino);
    }
    for entry in fs::read_dir(dir.join("fd"))? {
        let entry = entry?;
        let number: usize = entry
            .file_name()
            .to_string_lossy()
            .parse()
            .map_err(io::Error::other)?;
        if usize::try_from(socket) != Ok(number)
            && given.get(number) != Some(&fs::metadata(entry.path())?.ino())
        {
            return Err(ForkObstacle::Descriptor);
        }
    }
    Ok(())
}
