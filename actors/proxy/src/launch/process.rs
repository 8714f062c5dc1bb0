//! Runs a command and exposes its standard input and output as a byte stream.

use std::ffi::OsString;
use std::io::{self, Read};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flotilla_messages::JOIN_SECRET_VARIABLE;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_net::link::DuplexStream;
use flotilla_os::lock;
use flotilla_os::machine::own_program;
use flotilla_os::process::marker;
use flotilla_os::process::preparation::{self, PrepareStep};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::io::{AsyncReadExt, BufReader};
use tokio::net::unix::pipe;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use super::LaunchError;

/// How many trailing bytes of standard error are kept.
const STDERR_TAIL_BYTES: usize = 4096;
/// How many trailing lines of output are included in an error.
const SHOWN_LINES: usize = 3;
/// The marker that the ssh script prints first on standard error. Anything before it, such as a
/// login banner, is omitted from errors.
const START_MARKER: &str = "flotilla-begun\n";
/// How long a command that has closed its output may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The standard input and output of a command. Dropping it sends SIGTERM to the command and its
/// children.
pub(super) type CommandStream = BufReader<DuplexStream<pipe::Receiver, pipe::Sender>>;

/// Tracks a command's standard error and exit status.
pub(super) struct CommandWatch {
    state: Arc<Mutex<CommandState>>,
    ended: watch::Receiver<()>,
}

#[derive(Default)]
struct CommandState {
    stderr: Vec<u8>,
    status: Option<ExitStatus>,
}

/// Terminates a command on drop.
struct Terminator(Pid, Arc<Mutex<CommandState>>);

impl Drop for Terminator {
    fn drop(&mut self) {
        if lock(&self.1).status.is_none() {
            // Immediately after spawning, the command does not have its own process group yet, so
            // fall back to signalling the process itself.
            let _ = kill_process_group(self.0, Signal::TERM)
                .or_else(|_| kill_process(self.0, Signal::TERM));
        }
    }
}

/// Spawns a command. The command has no controlling terminal, so it cannot prompt and does not
/// receive Ctrl-C, and it is sent SIGTERM if this process dies. `program` is the current
/// executable, which sets this up.
pub(super) async fn start(
    program: &Path,
    argv: Vec<OsString>,
) -> Result<(CommandStream, CommandWatch), LaunchError> {
    if let Some(name) = argv.first().filter(|name| which::which(name).is_err()) {
        return Err(LaunchError::NoProgram(name.clone()));
    }
    let wrapped = preparation::command(program.as_os_str(), &[PrepareStep::Attendant], argv);
    // The executable may have been deleted since the run started, so fall back to the image of the
    // running process.
    let mut command = Command::new(if program.exists() {
        program.to_owned()
    } else {
        own_program()
    });
    command
        .args(wrapped.iter().skip(1))
        .env_remove(marker::VARIABLE)
        .env_remove(JOIN_SECRET_VARIABLE);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let state = Arc::<Mutex<CommandState>>::default();
    let (started, outcome) = oneshot::channel();
    let (ending, ended) = watch::channel(());
    let shared = Arc::clone(&state);
    // Spawn from a dedicated thread, because children of the main thread are treated as orphans
    // left behind by tests.
    std::thread::Builder::new()
        .name("launch".into())
        .spawn(move || {
            // If the caller has gone away, the failed send drops the `Terminator`, which terminates
            // the command.
            match command.spawn() {
                Ok(mut child) => {
                    let terminator = Terminator(Pid::from_child(&child), Arc::clone(&shared));
                    let _ = started.send(Ok((child.stdout.take(), child.stdin.take(), terminator)));
                    follow(child, &shared);
                    drop(ending);
                }
                Err(error) => {
                    let _ = started.send(Err(error));
                }
            }
        })?;
    let (Some(output), Some(input), terminator) = outcome.await.map_err(io::Error::other)?? else {
        return Err(LaunchError::Io(io::ErrorKind::BrokenPipe.into()));
    };
    let stream = DuplexStream::new(
        pipe::Receiver::from_owned_fd(output.into())?,
        pipe::Sender::from_owned_fd(input.into())?,
        terminator,
    );
    Ok((BufReader::new(stream), CommandWatch { state, ended }))
}

/// Logs the child's standard error and keeps its tail, and then records the exit status. Blocks.
fn follow(mut child: Child, state: &Mutex<CommandState>) {
    let mut buffer = [0; STDERR_TAIL_BYTES];
    while let Some(Ok(count @ 1..)) = child.stderr.as_mut().map(|stderr| stderr.read(&mut buffer)) {
        log::info!(
            "launcher stderr: {}",
            untrusted_text(buffer[..count].trim_ascii(), LONG)
        );
        let kept = &mut lock(state).stderr;
        kept.extend_from_slice(&buffer[..count]);
        kept.drain(..kept.len().saturating_sub(STDERR_TAIL_BYTES));
    }
    let status = child.wait().ok();
    lock(state).status = status;
}

/// Runs a command to completion, with `limit` as the timeout. Returns its standard output and the
/// tail of its standard error or, if that is empty, a description of its exit status.
pub(super) async fn run_to_completion(
    program: &Path,
    argv: Vec<OsString>,
    limit: Duration,
) -> Result<[String; 2], LaunchError> {
    let (mut stream, mut watch) = start(program, argv).await?;
    let mut bytes = Vec::new();
    timeout(limit, stream.read_to_end(&mut bytes))
        .await
        .map_err(|_| LaunchError::CommandTimeout(limit))??;
    let message = watch.explain_exit(&[]).await;
    match watch.status() {
        Some(status) if status.success() => Ok([String::from_utf8_lossy_owned(bytes), message]),
        _ => Err(LaunchError::Failed(message)),
    }
}

impl CommandWatch {
    /// Explains why a command closed its output, using the last lines of `stdout` and standard
    /// error or, if both are empty, the exit status.
    pub(super) async fn explain_exit(&mut self, stdout: &[u8]) -> String {
        let _ = timeout(EXIT_TIMEOUT, self.ended.changed()).await;
        match (self.stderr_tail(), last_lines(stdout), self.status()) {
            (Some(error), Some(output), _) => format!("{error}; {output}"),
            (Some(message), None, _) | (None, Some(message), _) => message,
            (None, None, Some(status)) => format!("it exited ({status}) without a message"),
            (None, None, None) => "its output does not come from `runner worker`".into(),
        }
    }

    /// Returns the exit status, if the command has exited.
    pub(super) fn status(&self) -> Option<ExitStatus> {
        lock(&self.state).status
    }

    /// Returns the last lines of standard error as one line.
    pub(super) fn stderr_tail(&self) -> Option<String> {
        let state = lock(&self.state);
        last_lines(
            String::from_utf8_lossy(&state.stderr)
                .rsplit(START_MARKER)
                .next()?
                .as_bytes(),
        )
    }
}

/// Joins the last lines of `text` into a single line that is safe to print.
pub(super) fn last_lines(text: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(text);
    let lines: Vec<&str> = text
        .lines()
        .map(|line| line.trim().trim_end_matches('.'))
        .filter(|line| !line.is_empty())
        .collect();
    (!lines.is_empty()).then(|| {
        untrusted_text(
            lines[lines.len().saturating_sub(SHOWN_LINES)..].join("; "),
            LONG,
        )
    })
}
