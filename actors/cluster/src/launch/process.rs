//! A command whose standard input and output are a stream.

use std::ffi::OsString;
use std::io::{self, Read};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flotilla_messages::JOIN_SECRET_VARIABLE;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_net::link::Duplex;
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

/// The number of bytes that are kept of the end of standard error.
const KEPT: usize = 4096;
/// The number of lines of it that explain a failure.
const SHOWN_LINES: usize = 3;
/// The script of ssh prints this on standard error first. What comes before it, such as a banner, explains no failure.
const BEGUN: &str = "flotilla-begun\n";
/// How long a command that has closed its output may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The standard input and output of a command. Dropping it sends SIGTERM to the command and its children.
pub(super) type CommandStream = BufReader<Duplex<pipe::Receiver, pipe::Sender>>;

/// What a command prints on standard error, and how it ends.
pub(super) struct CommandWatch {
    state: Arc<Mutex<CommandState>>,
    ended: watch::Receiver<()>,
}

#[derive(Default)]
struct CommandState {
    stderr: Vec<u8>,
    status: Option<ExitStatus>,
}

/// Ends a command when it is dropped.
struct Terminator(Pid, Arc<Mutex<CommandState>>);

impl Drop for Terminator {
    fn drop(&mut self) {
        if lock(&self.1).status.is_none() {
            // The command has no group of its own in its first moments.
            let _ = kill_process_group(self.0, Signal::TERM)
                .or_else(|_| kill_process(self.0, Signal::TERM));
        }
    }
}

/// Starts a command. It has no terminal, so it cannot prompt and gets no Ctrl-C, and it gets SIGTERM if this process
/// dies. `program` is this program, which prepares that.
pub(super) async fn start(
    program: &Path,
    argv: Vec<OsString>,
) -> Result<(CommandStream, CommandWatch), LaunchError> {
    if let Some(name) = argv.first().filter(|name| which::which(name).is_err()) {
        return Err(LaunchError::NoProgram(name.clone()));
    }
    let words = preparation::command(program.as_os_str(), &[PrepareStep::Attendant], argv);
    // The file may have been removed since the run began.
    let mut command = Command::new(if program.exists() {
        program.to_owned()
    } else {
        own_program()
    });
    command
        .args(words.iter().skip(1))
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
    // A thread of its own: the children of the main thread are taken for orphans of tests.
    std::thread::Builder::new()
        .name("launch".into())
        .spawn(move || {
            // If nobody waits for the command any more, the failed send drops its terminator, which ends it.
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
    let stream = Duplex::new(
        pipe::Receiver::from_owned_fd(output.into())?,
        pipe::Sender::from_owned_fd(input.into())?,
        terminator,
    );
    Ok((BufReader::new(stream), CommandWatch { state, ended }))
}

fn follow(mut child: Child, state: &Mutex<CommandState>) {
    let mut buffer = [0; KEPT];
    while let Some(Ok(count @ 1..)) = child.stderr.as_mut().map(|stderr| stderr.read(&mut buffer)) {
        log::info!(
            "a launcher says: {}",
            untrusted_text(buffer[..count].trim_ascii(), LONG)
        );
        let kept = &mut lock(state).stderr;
        kept.extend_from_slice(&buffer[..count]);
        kept.drain(..kept.len().saturating_sub(KEPT));
    }
    let status = child.wait().ok();
    lock(state).status = status;
}

/// Runs a command to its end, for at most `limit`. Returns its output and its last words, or why it has failed.
pub(super) async fn output(
    program: &Path,
    argv: Vec<OsString>,
    limit: Duration,
) -> Result<[String; 2], LaunchError> {
    let (mut stream, mut watch) = start(program, argv).await?;
    let mut bytes = Vec::new();
    timeout(limit, stream.read_to_end(&mut bytes))
        .await
        .map_err(|_| LaunchError::CommandTimeout(limit))??;
    let words = watch.failure(&[]).await;
    match watch.status() {
        Some(status) if status.success() => {
            Ok([String::from_utf8_lossy(&bytes).into_owned(), words])
        }
        _ => Err(LaunchError::Failed(words)),
    }
}

impl CommandWatch {
    /// Returns why a command has closed its output: its last words there (`stdout`) and on standard error, or else how it
    /// ended.
    pub(super) async fn failure(&mut self, stdout: &[u8]) -> String {
        let _ = timeout(EXIT_TIMEOUT, self.ended.changed()).await;
        match (self.last_words(), last_lines(stdout), self.status()) {
            (Some(error), Some(output), _) => format!("{error}; {output}"),
            (Some(words), None, _) | (None, Some(words), _) => words,
            (None, None, Some(status)) => format!("it ended ({status}) without a message"),
            (None, None, None) => "its output is not that of `runner worker`".into(),
        }
    }

    /// Returns how the command has ended, if it has.
    pub(super) fn status(&self) -> Option<ExitStatus> {
        lock(&self.state).status
    }

    /// Returns the last lines of standard error as one line.
    pub(super) fn last_words(&self) -> Option<String> {
        let state = lock(&self.state);
        last_lines(
            String::from_utf8_lossy(&state.stderr)
                .rsplit(BEGUN)
                .next()?
                .as_bytes(),
        )
    }
}

/// Returns the last lines of a text as one line that is safe to print.
pub(super) fn last_lines(text: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(text);
    let lines: Vec<&str> = text
        .lines()
        .map(|it| it.trim().trim_end_matches('.'))
        .filter(|it| !it.is_empty())
        .collect();
    (!lines.is_empty()).then(|| {
        untrusted_text(
            lines[lines.len().saturating_sub(SHOWN_LINES)..].join("; "),
            LONG,
        )
    })
}
