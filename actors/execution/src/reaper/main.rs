//! The reaper process itself.

use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{getpid, setsid};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};

use super::terminal::ModeChange;
use crate::marker::{Mark, RunId};
use crate::{procfs, scratch};

/// The reaper's name for `ps` and `killall`. It differs from the runner's name: otherwise `killall` would kill both.
const NAME: &std::ffi::CStr = c"flotilla-reaper";
/// How long the reaper keeps trying if processes do not die.
const BOUND: Duration = Duration::from_secs(10);
/// The pauses before the passes in a row that must find nothing. One pass is not enough: a process in the middle of an
/// exec has no environment for a moment.
const CLEAN: [Duration; 3] = [
    Duration::ZERO,
    Duration::from_millis(5),
    Duration::from_millis(20),
];

/// Runs the reaper process, for the binary's hidden subcommand: waits for the end of standard input, then restores the
/// terminal, ends all processes of `run` and removes its temporary files. Exit code 0 if nothing is left, 1 if something
/// did not die, 2 for an invalid id.
pub fn main(run: &str) -> ExitCode {
    let Some(run) = RunId::parse(run) else {
        return ExitCode::from(2);
    };
    let _ = rustix::thread::set_name(NAME);
    // This fails only for a group's leader. Job control signals of a shell do not reach that one either, as its group
    // is its own.
    let _ = setsid();
    // Handlers that do nothing: signals meant for the runner must not end its reaper.
    for signal in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2] {
        let _ = signal_hook::flag::register(signal, Arc::new(AtomicBool::new(false)));
    }
    // Do not keep a file system busy.
    let _ = std::env::set_current_dir("/");
    let mut report = io::stdout();
    let _ = report.write_all(b"r").and_then(|()| report.flush());
    if let Some(change) = wait_for_end() {
        change.undo(io::stderr());
    }
    let ended = end_all(&run);
    scratch::remove(&scratch::of(&run, None));
    if ended {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Waits until the runner has exited. Returns its last change of the terminal.
fn wait_for_end() -> Option<ModeChange> {
    let lines = io::stdin().lines().map_while(Result::ok);
    lines.last().and_then(|line| ModeChange::parse(&line))
}

/// Kills every process of the run until no more are found. Returns whether that succeeded.
fn end_all(run: &RunId) -> bool {
    let needle = run.needle();
    let own = getpid();
    let begun = Instant::now();
    let marked = |pid| matches!(procfs::mark(pid, &needle), Mark::Of(_));
    let mut clean = 0;
    while let Some(pause) = CLEAN.get(clean) {
        if begun.elapsed() > BOUND {
            return false;
        }
        thread::sleep(*pause);
        let Ok(processes) = procfs::processes() else {
            return false;
        };
        let found = processes.filter(|&pid| pid != own && marked(pid));
        let killed = found.map(|pid| procfs::kill(pid, marked)).count();
        clean = if killed == 0 { clean + 1 } else { 0 };
        if killed > 0 {
            // Killed processes need a moment to die.
            thread::sleep(Duration::from_millis(1));
        }
    }
    true
}
