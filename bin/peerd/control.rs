//! `start`, `stop`, `restart` and `drain`: controlling the daemon from another process.
//!
//! A daemon started in the background writes the line `ready PID FINGERPRINT` to stdout once its
//! ports accept connections, and then closes stdout and stderr. Until then, its stderr is forwarded
//! to the command's stderr. If stdout closes without that line, startup has failed and the reason
//! is on stderr.

use std::fs::OpenOptions;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpListener;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use flotilla_messages::port::local::{DaemonRequest, DaemonResponse};
use flotilla_messages::{ExitCode, Fingerprint};
use flotilla_net::Endpoint;
use flotilla_net::trust::identity::{HomeDir, HomeError, Identity, ListenAddresses};
use flotilla_proxy::daemon_client::{DaemonClient, DaemonConnectError, DaemonRequestError};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

use crate::peerd::cli::ServeArgs;
use crate::peerd::error::{CommandError, END_TIMEOUT, ServeError, StopError};
use crate::peerd::logging::LoggerHandle;
use crate::peerd::running_daemon::RunningDaemon;
use crate::peerd::{self, config, print, web};

/// The timeout for a response from the Local port.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check whether the daemon has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts a daemon in the background.
pub fn start(home: &HomeDir, args: &ServeArgs) -> Result<(), CommandError> {
    peerd::refuse_root(args.allow_root)?;
    let LaunchedDaemon { pid, fingerprint } = launch(home, args)?;
    print(&format!(
        "peerd is running (pid {pid}), fingerprint {fingerprint}\n"
    ))
}

/// Stops the daemon of this home; if `now` is set, without draining.
pub fn stop(home: &HomeDir, now: bool) -> Result<(), CommandError> {
    let pid = shut_down(home, now)?;
    print(&format!("peerd has stopped (pid {pid})\n"))
}

/// Stops the daemon, if it is running, and starts a new one. Fails if [`launch`] did not start the
/// running one, since the new one would run outside its service manager.
pub fn restart(home: &HomeDir, args: &ServeArgs, now: bool) -> Result<(), CommandError> {
    let old_keys = match home.daemon_pid() {
        Ok(Some(pid)) => keys_set_at_launch(pid).ok_or(CommandError::NotLaunched(pid))?,
        _ => Vec::new(),
    };
    peerd::refuse_root(args.allow_root)?;
    // Load the configuration first, so that an invalid one leaves the old daemon running. The new
    // daemon prints any warnings.
    let settings = config::load(home, std::env::vars_os(), &args.set)?.settings;
    if let (Ok(Some(_)), Ok(Some(held))) = (home.daemon_pid(), home.ports()) {
        prepare_start(home, &settings, held)
            .map_err(|error| CommandError::NotRestarted(error.into()))?;
    }
    match stop(home, now) {
        Ok(()) | Err(CommandError::Stop(StopError::NotRunning)) => {}
        Err(error) => return Err(error),
    }
    for key in old_keys {
        if args.set.iter().all(|set| set.key.to_string() != key) {
            notice!(
                "peerd: warning: the earlier --set {key} no longer applies; to keep a setting, put it in peerd.toml"
            );
        }
    }
    start(home, args)
}

/// Returns the keys of a daemon's `--set` options, or `None` unless [`launch`] started it. This reads
/// its command line, because a daemon of another version cannot be queried.
fn keys_set_at_launch(pid: u32) -> Option<Vec<String>> {
    let command_line = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let command_line = String::from_utf8_lossy(&command_line);
    let (_, options) = command_line.split_once("\0--background\0")?;
    let settings = options.split('\0').filter_map(|arg| arg.split_once('='));
    Some(settings.map(|(key, _)| key.to_owned()).collect())
}

/// Checks that a new daemon could read its token and bind its TCP ports once the old one has
/// released `held`. Creates the token if it is missing.
fn prepare_start(
    home: &HomeDir,
    settings: &config::Settings,
    held: ListenAddresses,
) -> Result<(), CommandError> {
    let held = [Some(held.work), Some(held.status), held.web];
    for (section, address) in [
        ("work", Some(settings.work.address)),
        ("status", Some(settings.status.address)),
        ("web", settings.web.enabled.then_some(settings.web.address)),
    ] {
        if let Some(address) = address
            && held.iter().flatten().all(|held| held.port() != address.port())
            && let Err(source) = TcpListener::bind(address)
            // Without IPv6, binding `[::]` fails with other errors. Ignore those, since the daemon
            // falls back to IPv4.
            && (!address.ip().is_unspecified() || matches!(source.kind(), ErrorKind::AddrInUse | ErrorKind::PermissionDenied))
        {
            return Err(ServeError::Listen {
                section,
                address,
                source,
            }
            .into());
        }
    }
    if settings.web.enabled {
        web::ensure_metrics_token(home, &settings.web.metrics_token)?;
    }
    Ok(())
}

/// Starts or stops draining.
pub fn drain(home: &HomeDir, on: bool) -> Result<(), CommandError> {
    let daemon = RunningDaemon::require(home)?;
    daemon.ask(async |client| Ok(client.ask(DaemonRequest::Drain { on }).await?))?;
    print(if on {
        "peerd is draining: it will not start new tests until `peerd drain off`\n"
    } else {
        "peerd accepts tests again\n"
    })
}

/// Asks the daemon to shut down and waits for it to exit. Returns its pid.
fn shut_down(home: &HomeDir, now: bool) -> Result<u32, StopError> {
    if !home.path().exists() {
        return Err(StopError::NotRunning);
    }
    let pid = home.daemon_pid()?.ok_or(StopError::NotRunning)?;
    let identity = home.identity()?;
    let mut timeout = END_TIMEOUT;
    let question = if now {
        DaemonRequest::Shutdown
    } else {
        DaemonRequest::DrainAndShutdown
    };
    match request_shutdown(home, identity, question) {
        Ok(DaemonResponse::Draining { seconds }) => {
            // A restart must continue even if stdout is closed.
            let _ = print(&format!(
                "waiting up to {seconds} s for running tests (--now does not wait)\n"
            ));
            timeout += Duration::from_secs(seconds.into());
        }
        Ok(_) => {}
        // The error's own advice is to do what the user is already doing.
        Err(ShutdownError::Connect(DaemonConnectError::OtherProtocol(_))) => {
            notice!("peerd: the daemon has another protocol version; sending SIGTERM to pid {pid}");
            terminate(home, pid)?;
        }
        Err(why) => {
            notice!("peerd: warning: {why}; sending SIGTERM to pid {pid}");
            terminate(home, pid)?;
        }
    }
    let deadline = Instant::now() + timeout;
    while home.daemon_pid()? == Some(pid) {
        if Instant::now() > deadline {
            return Err(StopError::StillRunning {
                pid,
                waited: timeout,
            });
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(pid)
}

/// Why the shutdown request could not be delivered.
#[derive(Debug, thiserror::Error)]
enum ShutdownError {
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error("the daemon is still starting")]
    Starting,
    #[error(transparent)]
    Connect(#[from] DaemonConnectError),
    #[error(transparent)]
    Ask(#[from] DaemonRequestError),
    #[error("{0} did not answer within {seconds} s", seconds = ANSWER_TIMEOUT.as_secs())]
    Silent(Endpoint),
}

/// Sends the shutdown request to the Local port.
fn request_shutdown(
    home: &HomeDir,
    identity: Identity,
    question: DaemonRequest,
) -> Result<DaemonResponse, ShutdownError> {
    home.ports()?.ok_or(ShutdownError::Starting)?;
    let local = home.local_endpoint();
    let asking = async {
        let mut client = DaemonClient::connect(local.clone(), &identity).await?;
        let answer = client.ask(question).await;
        client.close().await;
        Ok(answer?)
    };
    let answer = actix::System::new()
        .block_on(async { actix_rt::time::timeout(ANSWER_TIMEOUT, asking).await });
    answer.unwrap_or(Err(ShutdownError::Silent(local)))
}

/// Sends SIGTERM to the daemon, but never to another process that has reused its pid.
fn terminate(home: &HomeDir, pid: u32) -> Result<(), StopError> {
    let failed = |why| StopError::Signal { pid, why };
    let target = i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .ok_or(failed(Errno::SRCH))?;
    // Open the pidfd first, then check that the process is the daemon. If the daemon exits in
    // between and its pid is reused, the signal goes to the dead process, which is harmless.
    // Kernels before Linux 5.3 have no pidfds, so that short window remains there.
    let pidfd = pidfd_open(target, PidfdFlags::empty());
    let held = home.held_by(pid);
    // If the daemon is still running, the pidfd refers to it, unless it runs on another machine.
    if home.daemon_pid()? != Some(pid) {
        return Ok(());
    }
    if !held {
        return Err(StopError::Elsewhere { pid });
    }
    let sent = match pidfd {
        Ok(pidfd) => pidfd_send_signal(pidfd, Signal::TERM),
        Err(_) => kill_process(target, Signal::TERM),
    };
    match sent {
        Err(Errno::SRCH) => Ok(()),
        sent => sent.map_err(failed),
    }
}

/// How long a daemon may take to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the rest of the daemon's stderr once it is ready or has exited.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// Why the daemon could not be started in the background.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// The process cannot be spawned.
    #[error("cannot start the daemon: {0}")]
    Spawn(#[from] io::Error),
    /// The daemon printed the reason itself and exited with this code.
    #[error("the daemon failed to start")]
    Reported(ExitCode),
    /// The daemon exited without giving a reason.
    #[error("the daemon exited before it was ready: {0}")]
    Ended(ExitStatus),
    /// The daemon did not become ready in time.
    #[error("the daemon was not ready within {} s and was killed", READY_TIMEOUT.as_secs())]
    TimedOut,
}

/// A daemon that is ready.
pub struct LaunchedDaemon {
    /// The daemon's process id.
    pub pid: u32,
    /// The fingerprint of its identity.
    pub fingerprint: String,
}

/// Starts the daemon in the background and waits until it is ready.
pub fn launch(home: &HomeDir, args: &ServeArgs) -> Result<LaunchedDaemon, LaunchError> {
    let mut command = Command::new(flotilla_os::machine::program_path()?);
    // The path must be absolute because the daemon changes its working directory.
    command
        .arg("--home")
        .arg(std::path::absolute(home.path())?)
        .args(["run", "--background"]);
    if args.allow_root {
        command.arg("--allow-root");
    }
    for set in &args.set {
        command.arg("--set").arg(set.to_string());
    }
    // A service manager that started this command waits for the command, so the daemon must not
    // notify it.
    command.env_remove("NOTIFY_SOCKET");
    let mut child = command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let (line_sender, line_receiver) = mpsc::channel();
    if let Some(output) = child.stdout.take() {
        std::thread::spawn(move || {
            let mut text = String::new();
            let read = BufReader::new(output).read_line(&mut text);
            // Fails if the receiver is gone: the line came too late.
            let _ = line_sender.send(read.map(|_| text));
        });
    }
    let (copy_sender, copy_result) = mpsc::channel();
    if let Some(errors) = child.stderr.take() {
        std::thread::spawn(move || {
            let _ = copy_sender.send(copy_to_stderr(errors));
        });
    }
    let line = match line_receiver.recv_timeout(READY_TIMEOUT) {
        Ok(line) => line?,
        Err(_) => {
            child.kill()?;
            child.wait()?;
            return Err(LaunchError::TimedOut);
        }
    };
    let has_messages = copy_result.recv_timeout(STDERR_TIMEOUT).unwrap_or(false);
    if let Some(fingerprint) = fingerprint_of_ready(&line, child.id()) {
        return Ok(LaunchedDaemon {
            pid: child.id(),
            fingerprint: fingerprint.to_owned(),
        });
    }

    let status = child.wait()?;
    // Only these exit codes mean that the daemon printed the reason. Report any other exit, such as
    // by a signal.
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    match code.map(ExitCode::from) {
        Some(code @ (ExitCode::Failed | ExitCode::Usage)) if has_messages => {
            Err(LaunchError::Reported(code))
        }
        _ => Err(LaunchError::Ended(status)),
    }
}

/// Parses the `ready` line of the daemon with this pid and returns its fingerprint; `None` for any
/// other line.
fn fingerprint_of_ready(line: &str, pid: u32) -> Option<&str> {
    let words: Vec<&str> = line.split_whitespace().collect();
    match words[..] {
        ["ready", ready_pid, fingerprint] if ready_pid == pid.to_string() => Some(fingerprint),
        _ => None,
    }
}

/// Forwards the daemon's stderr to this command's stderr. Returns whether there was any output.
fn copy_to_stderr(mut errors: impl Read) -> bool {
    let mut any = false;
    let mut buffer = [0; 4096];
    while let Ok(count @ 1..) = errors.read(&mut buffer) {
        any = true;
        // Best-effort: the messages are also in the daemon's log.
        let _ = io::stderr().write_all(&buffer[..count]);
    }
    any
}

/// Called in the daemon: leaves the terminal's session, so that neither a hangup nor Ctrl-C reaches
/// the daemon.
pub fn leave_session() {
    // Fails if this process already leads a session, which serves the same purpose.
    let _ = rustix::process::setsid();
}

/// Called in the daemon: reports readiness to the command that spawned it, and detaches from that
/// command.
pub fn report_ready(logs: &LoggerHandle, fingerprint: &Fingerprint) {
    logs.detach();
    let reported = (|| -> io::Result<()> {
        let dev_null = OpenOptions::new()
            .read(true)
            .write(true)
            .open("/dev/null")?;
        std::env::set_current_dir("/")?;
        // Close stderr first, so that the command has received every message by the time it reads
        // the `ready` line.
        rustix::stdio::dup2_stderr(&dev_null)?;
        let mut out = io::stdout().lock();
        let written =
            writeln!(out, "ready {} {fingerprint}", std::process::id()).and_then(|()| out.flush());
        rustix::stdio::dup2_stdout(&dev_null)?;
        written
    })();
    if let Err(error) = reported {
        log::warn!("cannot report to the command that started this daemon: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_is_ready_when_it_names_itself_and_its_key() {
        assert_eq!(fingerprint_of_ready("ready 17 ab12\n", 17), Some("ab12"));
        for line in [
            "",
            "ready 18 ab12\n",
            "ready 17\n",
            "ready 17 ab12 more\n",
            "steady 17 ab12\n",
        ] {
            assert_eq!(fingerprint_of_ready(line, 17), None, "{line:?}");
        }
    }

    #[test]
    fn a_daemon_with_error_messages_is_distinguished_from_a_silent_one() {
        assert!(copy_to_stderr(
            &b"(a complaint of a daemon, made by a test)\n"[..]
        ));
        assert!(!copy_to_stderr(&b""[..]));
    }
}
