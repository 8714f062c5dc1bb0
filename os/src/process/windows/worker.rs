//! The loop that supervises one process. Windows cannot wait for pipes and a process at once, so threads wait for each
//! and send [`News`] to the worker.

use std::io::{self, PipeReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, SyncSender};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::{Exit, Output, PrintedTo};
use tempfile::NamedTempFile;

use super::job::{Job, KILLED, forbid_dialogs};
use crate::process::output::{LongReader, OutputSource, Stream};
use crate::process::worker::{BUFFER, PATIENCE, READ_FILES};
use crate::process::{
    Ended, Launch, Launcher, Limits, ProcessError, StopStage, StopSwitch, Wiring,
};

/// What a thread has found.
enum News {
    /// Bytes from the stream with this index.
    Printed(usize, Vec<u8>),
    /// The leader has ended.
    Ended,
}

/// A runner of processes, one at a time.
pub struct Worker {
    /// Whether to measure the memory use of processes.
    pub(crate) measures: bool,
    /// Whether others may look at what processes print.
    pub(crate) is_viewed: bool,
    buffer: Box<[u8]>,
}

impl Worker {
    /// Creates a worker.
    ///
    /// # Errors
    /// None on this system.
    pub fn new() -> io::Result<Self> {
        forbid_dialogs();
        Ok(Self {
            measures: false,
            is_viewed: true,
            buffer: vec![0; BUFFER].into_boxed_slice(),
        })
    }

    /// Runs one command to its end. `long` reads standard output and standard error if they are longer than the cap.
    ///
    /// # Errors
    /// [`ProcessError`] if it cannot be started or followed.
    pub fn run(
        &mut self,
        launcher: &Launcher,
        launch: Launch<'_>,
        limits: Limits,
        [long_out, long_err]: [LongReader<'_>; 2],
        switch: &StopSwitch,
    ) -> Result<Ended, ProcessError> {
        let mut command = launcher.command(launch)?;
        let program = PathBuf::from(command.get_program());
        command.stdin(launcher.input(launch)?.map_or(Stdio::null(), Stdio::from));
        let ([out, err], one_pipe) = connect(&mut command, launch.wiring).map_err(|error| {
            ProcessError::Prepare(format!(
                "cannot open a file or terminal for its output: {error}"
            ))
        })?;
        let live = self.is_viewed.then_some(&switch.output);
        let streams = [
            Stream::new(out, limits.cap, long_out).live(live, PrintedTo::Stdout),
            Stream::new(err, limits.cap, long_err).live(live, PrintedTo::Stderr),
        ];
        let job = Job::spawn(&mut command).map_err(|source| launcher.explain(&program, source))?;
        // The command holds write ends, with which a pipe would never end.
        drop(command);
        self.supervise(
            job,
            one_pipe,
            streams,
            limits,
            switch,
            launch.orphans.is_some(),
        )
        .map_err(|source| ProcessError::Follow { program, source })
    }

    fn supervise(
        &mut self,
        mut job: Job,
        one_pipe: Option<PipeReader>,
        mut streams: [Stream<'_>; 2],
        limits: Limits,
        switch: &StopSwitch,
        names_leftovers: bool,
    ) -> io::Result<Ended> {
        let started = SystemTime::now();
        let begun = Instant::now();
        // With so little room, a test that prints much waits for its judge.
        let (sender, news) = mpsc::sync_channel(2);
        if let Some(pipe) = one_pipe {
            start_reading(pipe, 0, sender.clone())?;
        }
        start_threads(&mut job, sender)?;

        let mut timed_out = false;
        let mut stopped = false;
        let mut left_behind = Vec::new();
        // The age of the job when it was killed: at the leader's end, at the time limit, or on request.
        let mut killed = None;
        loop {
            let rest = match killed {
                None => limits.timeout.saturating_sub(begun.elapsed()),
                Some(_) => READ_FILES,
            };
            let mut has_ended = false;
            match news.recv_timeout(rest.min(READ_FILES)) {
                Ok(News::Printed(index, bytes)) => streams[index].add(&bytes),
                Ok(News::Ended) => has_ended = true,
                Err(RecvTimeoutError::Timeout) => {}
                // The leader has ended, and no process has a pipe any more.
                Err(RecvTimeoutError::Disconnected) => break,
            }
            for stream in &mut streams {
                stream.read_file(&mut self.buffer);
            }
            let age = begun.elapsed();
            match killed {
                Some(killed) if age > killed + PATIENCE => break,
                Some(_) => {}
                None => {
                    // The news of the end may still be waiting behind output.
                    has_ended |= age >= limits.timeout && job.leader.try_wait()?.is_some();
                    timed_out = !has_ended && age >= limits.timeout;
                    stopped = !has_ended && switch.stage() > StopStage::Run;
                    if has_ended && names_leftovers {
                        left_behind = job.left_behind();
                    }
                    if has_ended || timed_out || stopped {
                        job.kill();
                        killed = Some(age);
                    }
                }
            }
        }

        let code = job.leader.try_wait()?.and_then(|status| status.code());
        let [stdout, stderr] = streams.map(|mut stream| {
            stream.read_file(&mut self.buffer);
            stream.finish()
        });
        let mut output = Output {
            exit: Exit::Code(code.unwrap_or(KILLED.cast_signed())),
            timed_out,
            stdout,
            stderr,
            duration: killed.unwrap_or(Duration::ZERO),
            started: Some(started),
            left_behind,
            ..Output::default()
        };
        if self.measures {
            output.memory = job.memory();
        }
        Ok(Ended {
            output,
            stopped,
            suspended: None,
        })
    }
}

/// Sets the outputs of a command. Returns those that no thread has to read, and the pipe of [`Wiring::OnePipe`].
fn connect(
    command: &mut Command,
    wiring: Wiring<'_>,
) -> io::Result<([OutputSource; 2], Option<PipeReader>)> {
    match wiring {
        Wiring::Pipes => {
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
            Ok(([OutputSource::Ended, OutputSource::Ended], None))
        }
        Wiring::OnePipe => {
            let (reader, writer) = io::pipe()?;
            command.stdout(writer.try_clone()?).stderr(writer);
            Ok(([OutputSource::Ended, OutputSource::Ended], Some(reader)))
        }
        Wiring::Files(path) => {
            let dir = path.parent().unwrap_or(Path::new("."));
            let out = NamedTempFile::new_in(dir)?;
            let err = NamedTempFile::new_in(dir)?;
            // The test gets handles of its own, whose positions our reads do not move.
            command.stdout(out.reopen()?).stderr(err.reopen()?);
            Ok((
                [out, err].map(|file| OutputSource::File(file.into_file())),
                None,
            ))
        }
        Wiring::Terminal(_) => Err(io::Error::other("tests get no terminal on Windows")),
    }
}

/// Starts a thread for the leader's end and one for each pipe. They end with the processes of the job.
fn start_threads(job: &mut Job, sender: SyncSender<News>) -> io::Result<()> {
    if let Some(pipe) = job.leader.stdout.take() {
        start_reading(pipe, 0, sender.clone())?;
    }
    if let Some(pipe) = job.leader.stderr.take() {
        start_reading(pipe, 1, sender.clone())?;
    }
    let wait = job.waiter()?;
    thread::Builder::new().name("wait".into()).spawn(move || {
        wait();
        let _ = sender.send(News::Ended);
    })?;
    Ok(())
}

fn start_reading(
    mut pipe: impl Read + Send + 'static,
    index: usize,
    sender: SyncSender<News>,
) -> io::Result<()> {
    thread::Builder::new()
        .name("output".into())
        .spawn(move || {
            let mut buffer = vec![0; BUFFER];
            while let Ok(count @ 1..) = pipe.read(&mut buffer) {
                if sender
                    .send(News::Printed(index, buffer[..count].to_vec()))
                    .is_err()
                {
                    return;
                }
            }
        })?;
    Ok(())
}
