//! The standard streams of a command.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Builder;
use std::time::Duration;

use rustix::fs::{FallocateFlags, Mode, OFlags, fallocate};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{LocalModes, OptionalActions, OutputModes, tcgetattr, tcsetattr};

use crate::plan::StepStreams;
use crate::report::STREAM_LIMIT;

const HALF: usize = STREAM_LIMIT / 2;
/// How long a pipe is read after the end of the command. Only a process that could not be killed keeps it open.
const DRAIN: Duration = Duration::from_secs(2);

/// The first and the last bytes of a stream.
#[derive(Default)]
pub struct Kept {
    head: Vec<u8>,
    tail: VecDeque<u8>,
    /// The number of all its bytes.
    pub total: u64,
}

impl Kept {
    fn add(&mut self, bytes: &[u8]) {
        let (head, tail) = bytes.split_at(bytes.len().min(HALF - self.head.len()));
        self.head.extend(head);
        self.tail.extend(tail);
        self.tail.drain(..self.tail.len().saturating_sub(HALF));
        self.total += bytes.len() as u64;
    }

    pub fn bytes(&self) -> Vec<u8> {
        [&self.head, self.tail.as_slices().0, self.tail.as_slices().1].concat()
    }
}

enum Capture {
    /// A thread reads it, and closes the channel at its end.
    Pipe(Arc<Mutex<Kept>>, Receiver<()>),
    File(File),
    Nothing,
}

/// Our side of standard output and standard error.
pub struct Captures([Capture; 2]);

impl Captures {
    /// Connects the streams of a command. They end only once the command is dropped.
    pub fn connect(streams: &StepStreams, command: &mut Command, tmp: &Path) -> io::Result<Self> {
        let [(out, out_end), (err, err_end)] = match streams {
            StepStreams::Pipes => [pipe()?, pipe()?],
            StepStreams::Files => [nameless_file(tmp)?, nameless_file(tmp)?],
            StepStreams::Terminal(input) => {
                let input = if input.is_empty() {
                    Vec::new()
                } else {
                    fs::read(input)?
                };
                let (ours, theirs) = terminal()?;
                let mut keyboard = ours.try_clone()?;
                Builder::new().spawn(move || keyboard.write_all(&input))?;
                command
                    .stdin(theirs.try_clone()?)
                    .stdout(theirs.try_clone()?)
                    .stderr(theirs);
                return Ok(Self([read(ours)?, Capture::Nothing]));
            }
        };
        command.stdin(Stdio::null()).stdout(out_end).stderr(err_end);
        Ok(Self([out, err]))
    }

    /// Frees the middle of long files, so that a test that never stops printing does not fill the disk.
    pub fn free_space(&self) {
        for capture in &self.0 {
            if let Capture::File(file) = capture
                && let Ok(middle @ 1..) = file
                    .metadata()
                    .map(|it| it.len().saturating_sub(STREAM_LIMIT as u64))
            {
                let _ = fallocate(
                    file,
                    FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
                    HALF as u64,
                    middle,
                );
            }
        }
    }

    pub fn finish(self) -> io::Result<[Kept; 2]> {
        let [out, err] = self.0.map(|capture| match capture {
            Capture::Pipe(kept, ended) => {
                let _ = ended.recv_timeout(DRAIN);
                Ok(std::mem::take(
                    &mut *kept.lock().unwrap_or_else(PoisonError::into_inner),
                ))
            }
            Capture::File(file) => ends_of(&file),
            Capture::Nothing => Ok(Kept::default()),
        });
        Ok([out?, err?])
    }
}

fn ends_of(file: &File) -> io::Result<Kept> {
    let total = file.metadata()?.len();
    let mut head = vec![0; total.min(HALF as u64) as usize];
    let mut tail = vec![0; (total - head.len() as u64).min(HALF as u64) as usize];
    file.read_exact_at(&mut head, 0)?;
    let start = total - tail.len() as u64;
    file.read_exact_at(&mut tail, start)?;
    Ok(Kept {
        head,
        tail: tail.into(),
        total,
    })
}

fn read(mut source: impl Read + Send + 'static) -> io::Result<Capture> {
    let kept = Arc::<Mutex<Kept>>::default();
    let (ending, ended) = mpsc::channel();
    let shared = Arc::clone(&kept);
    Builder::new().spawn(move || {
        let mut buffer = vec![0; 64 << 10];
        // A terminal ends with an error.
        while let Ok(count @ 1..) = source.read(&mut buffer) {
            shared
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .add(&buffer[..count]);
        }
        drop(ending);
    })?;
    Ok(Capture::Pipe(kept, ended))
}

fn pipe() -> io::Result<(Capture, Stdio)> {
    let (reader, writer) = io::pipe()?;
    Ok((read(reader)?, writer.into()))
}

fn nameless_file(tmp: &Path) -> io::Result<(Capture, Stdio)> {
    let path = tmp.join("output");
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(&path)?;
    fs::remove_file(path)?;
    Ok((Capture::File(file.try_clone()?), file.into()))
}

/// Opens a pseudo-terminal as Node's `tools/pseudo-tty.py` does. Returns our side and the other.
fn terminal() -> io::Result<(File, File)> {
    let ours = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
    grantpt(&ours).and_then(|()| unlockpt(&ours))?;
    let name = ptsname(&ours, Vec::new())?;
    let theirs = rustix::fs::open(
        name,
        OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC,
        Mode::empty(),
    )?;
    let mut modes = tcgetattr(&theirs)?;
    modes.output_modes.remove(OutputModes::ONLCR);
    modes.local_modes.remove(LocalModes::ECHOCTL);
    tcsetattr(&theirs, OptionalActions::Now, &modes)?;
    Ok((ours.into(), theirs.into()))
}
