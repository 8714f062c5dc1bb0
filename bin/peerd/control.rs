//! `start`, `stop`, `restart` and `drain`: controls the daemon from another process.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use flotilla_cluster::daemon_client::Client;
use flotilla_messages::port::local::{Answer, Question};
use flotilla_net::trust::identity::{Home, Identity, Ports};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};

use crate::peerd::cli::ServeArgs;
use crate::peerd::error::{CommandError, END_TIMEOUT, ServeError, StopError};
use crate::peerd::launch::{self, Launched};
use crate::peerd::online::{Online, OnlineError};
use crate::peerd::out::print;
use crate::peerd::{config, user, web};

/// How long the Local port may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often to check whether the daemon has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts a daemon in the background.
pub fn start(home: &Home, args: &ServeArgs) -> Result<(), CommandError> {
    user::check(args.allow_root)?;
    let Launched { pid, fingerprint } = launch::launch(home, args)?;
    print(&format!(
        "peerd is running (pid {pid}), fingerprint {fingerprint}\n"
    ))
}

/// Stops the daemon of this home; if `now` is set, without draining.
pub fn stop(home: &Home, now: bool) -> Result<(), CommandError> {
    let pid = end(home, now)?;
    print(&format!("peerd has stopped (pid {pid})\n"))
}

/// Stops the daemon, if one runs, and starts a new one.
pub fn restart(home: &Home, args: &ServeArgs, now: bool) -> Result<(), CommandError> {
    user::check(args.allow_root)?;
    // With a bad configuration, the old daemon keeps running. Warnings are left to the new one.
    let settings = config::load(home, std::env::vars_os(), &args.set)?.settings;
    if let (Ok(Some(_)), Ok(Some(held))) = (home.daemon(), home.ports()) {
        check_start(home, &settings, held)
            .map_err(|error| CommandError::NotRestarted(error.into()))?;
    }
    match end(home, now) {
        Ok(pid) => print(&format!("peerd has stopped (pid {pid})\n"))?,
        Err(StopError::NotRunning) => {}
        Err(error) => return Err(error.into()),
    }
    start(home, args)
}

/// Checks that a new daemon would get its token and its TCP ports, once the old one has released `held`.
fn check_start(home: &Home, settings: &config::Settings, held: Ports) -> Result<(), CommandError> {
    let held = [held.local, Some(held.work), Some(held.status), held.web];
    for (section, address) in [
        ("local", settings.local.address),
        ("work", Some(settings.work.address)),
        ("status", Some(settings.status.address)),
        ("web", settings.web.enabled.then_some(settings.web.address)),
    ] {
        if let Some(address) = address
            && held.iter().flatten().all(|held| held.port() != address.port())
            && let Err(source) = TcpListener::bind(address)
            // Without IPv6, `[::]` fails in other ways, and the daemon falls back to IPv4.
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
        web::metrics_token(home, &settings.web.metrics_token)?;
    }
    Ok(())
}

/// Begins or ends draining.
pub fn drain(home: &Home, on: bool) -> Result<(), CommandError> {
    let daemon = Online::of(home)?.ok_or(StopError::NotRunning)?;
    daemon.ask(async |client| {
        client
            .ask(Question::Drain { on })
            .await
            .map_err(OnlineError::from)
    })?;
    print(match on {
        true => "peerd is draining: it starts no more tests until `peerd drain off`\n",
        false => "peerd takes tests\n",
    })
}

/// Asks the daemon to end, and waits until it has ended. Returns its pid.
fn end(home: &Home, now: bool) -> Result<u32, StopError> {
    let identity = home.identity()?;
    let Some(pid) = home.daemon()? else {
        return Err(StopError::NotRunning);
    };
    let mut patience = END_TIMEOUT;
    match request_shutdown(
        home,
        identity,
        if now {
            Question::Shutdown
        } else {
            Question::DrainAndShutdown
        },
    ) {
        Ok(Answer::Draining { seconds }) => {
            // A restart must go on even if nobody reads this.
            let _ = print(&format!(
                "waiting up to {seconds} s for running tests (--now does not wait)\n"
            ));
            patience += Duration::from_secs(seconds.into());
        }
        Ok(_) => {}
        Err(why) => {
            notice!("peerd: warning: {why}; sending SIGTERM to pid {pid}");
            terminate(home, pid)?;
        }
    }
    let limit = Instant::now() + patience;
    while home.daemon()? == Some(pid) {
        if Instant::now() > limit {
            return Err(StopError::StillRuns {
                pid,
                waited: patience,
            });
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(pid)
}

/// Sends the request to shut down to the Local port. The error is the reason why that failed.
fn request_shutdown(home: &Home, identity: Identity, question: Question) -> Result<Answer, String> {
    let ports = home.ports().map_err(|error| error.to_string())?;
    let Some(ports) = ports else {
        return Err("the daemon is still starting".to_owned());
    };
    let local = home.local_port(Some(ports));
    let asked = async {
        let mut client = Client::connect(local.clone(), &identity)
            .await
            .map_err(|error| error.to_string())?;
        let answer = client.ask(question).await;
        client.close().await;
        answer.map_err(|error| error.to_string())
    };
    let answer = actix::System::new()
        .block_on(async { actix_rt::time::timeout(ANSWER_TIMEOUT, asked).await });
    match answer {
        Ok(asked) => asked,
        Err(_) => Err(format!(
            "{local} did not answer within {} s",
            ANSWER_TIMEOUT.as_secs()
        )),
    }
}

/// Sends SIGTERM to the daemon, but never to another process that got the same pid later.
fn terminate(home: &Home, pid: u32) -> Result<(), StopError> {
    let failed = |why| StopError::Signal { pid, why };
    let named = i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .ok_or(failed(rustix::io::Errno::SRCH))?;
    let process = match pidfd_open(named, PidfdFlags::empty()) {
        Err(rustix::io::Errno::SRCH) if home.daemon()? != Some(pid) => return Ok(()),
        Err(rustix::io::Errno::SRCH) => return Err(StopError::Elsewhere { pid }),
        opened => opened.map_err(failed)?,
    };
    let held = home.held_by(pid);
    // The daemon still runs, so the opened process is the daemon, unless it runs on another machine.
    if home.daemon()? != Some(pid) {
        return Ok(());
    }
    if !held {
        return Err(StopError::Elsewhere { pid });
    }
    match pidfd_send_signal(process, Signal::TERM) {
        Err(rustix::io::Errno::SRCH) => Ok(()),
        sent => sent.map_err(failed),
    }
}
