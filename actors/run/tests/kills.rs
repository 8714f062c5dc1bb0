//! Checks that nothing is left when a run is ended from outside, with the real program and real
//! signals.
#![cfg(target_os = "linux")]
#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "helpers of tests fail the test"
)]

use std::fs;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

/// The maximum time for anything, even on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// A run of `run-commands`, whose processes are recognized by an environment variable.
struct Run {
    dir: tempfile::TempDir,
    child: Child,
}

impl Run {
    /// Starts commands, one per line. `$DIR` stands for a directory of this run.
    fn start(commands: &str, jobs: usize) -> Self {
        Self::start_by(
            Command::new(env!("CARGO_BIN_EXE_run-commands")),
            commands,
            jobs,
        )
    }

    fn start_by(mut command: Command, commands: &str, jobs: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().to_str().unwrap();
        let file = dir.path().join("commands");
        fs::write(&file, commands.replace("$DIR", path)).unwrap();
        let child = command
            .args(["--jobs", &jobs.to_string(), file.to_str().unwrap()])
            .env("KILLED_RUN", path)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::inherit())
            .process_group(0)
            .spawn()
            .unwrap();
        Self { dir, child }
    }

    /// Writes a script, and returns its command. It is not executed directly, which fails while a
    /// child that another test has just forked still has it open.
    fn script(dir: &Path, name: &str, text: &str) -> String {
        let path = dir.join(name);
        fs::write(&path, text).unwrap();
        format!("/bin/sh {}", path.display())
    }

    fn pid(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// Waits until this many files called `begun*` exist.
    fn await_begun(&self, count: usize) {
        let begun = || {
            let names = fs::read_dir(self.dir.path())
                .unwrap()
                .map(|entry| entry.unwrap().file_name());
            names
                .filter(|name| name.to_string_lossy().starts_with("begun"))
                .count()
        };
        poll_until("the commands begin", || begun() >= count);
    }

    /// Returns the processes of this run except the runner itself: ids and command lines.
    fn processes(&self) -> Vec<(Pid, String)> {
        let needle = format!("KILLED_RUN={}", self.dir.path().display()).into_bytes();
        let found = |entry: fs::DirEntry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let environ = fs::read(entry.path().join("environ")).ok()?;
            let marked = environ.split(|&byte| byte == 0).any(|item| item == needle);
            let words = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let command = String::from_utf8_lossy(&words).replace('\0', " ");
            (marked && pid != self.pid()).then_some((pid, command))
        };
        fs::read_dir("/proc")
            .unwrap()
            .filter_map(|entry| found(entry.ok()?))
            .collect()
    }

    fn assert_nothing_left(&self) {
        let mut left = Vec::new();
        let until = Instant::now() + PATIENCE;
        while Instant::now() < until {
            left = self.processes();
            if left.is_empty() {
                return;
            }
        }
        panic!("left behind: {left:#?}");
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        // A failed test leaves nothing behind either.
        for (pid, _) in self.processes() {
            let _ = kill_process(pid, Signal::KILL);
        }
    }
}

fn poll_until(what: &str, mut condition: impl FnMut() -> bool) {
    let until = Instant::now() + PATIENCE;
    while !condition() {
        assert!(Instant::now() < until, "waiting in vain until {what}");
        std::thread::yield_now();
    }
}

/// The beginning of a script whose grandchild leaves the session and creates a file there.
const LEAVES: &str = "(setsid sh -c ': > '$1'/begun'$$';";
/// The end of the script, which waits until the grandchild's file exists.
const AWAITS: &str = "while [ ! -e $1/begun$$ ]; do :; done";

/// Returns commands for four tests that do not end by themselves: a plain one, one whose grandchild
/// left the session, one with a daemon (already orphaned, in its own session), and one that ignores
/// signals. The directory holds their scripts.
fn stubborn() -> (tempfile::TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    let scripts = [
        ("plain", ": > $1/begun1; sleep 600"),
        (
            "session",
            "setsid sh -c 'sleep 600; :' & : > $1/begun2; wait",
        ),
        (
            "daemon",
            "(setsid sh -c ': > '$1'/begun3; sleep 600; :' >/dev/null 2>&1 &) ; sleep 600",
        ),
        (
            "deaf",
            "trap '' INT TERM HUP; : > $1/begun4; while :; do sleep 1; done",
        ),
    ];
    let line = |(name, text)| format!("{} $DIR\n", Run::script(dir.path(), name, text));
    let commands = scripts.map(line).concat();
    (dir, commands)
}

#[test]
fn a_killed_runner_leaves_nothing() {
    let (_scripts, commands) = stubborn();
    let mut run = Run::start(&commands, 4);
    run.await_begun(4);
    run.child.kill().unwrap();
    run.child.wait().unwrap();
    run.assert_nothing_left();
}

#[test]
fn a_killed_process_group_leaves_nothing() {
    let (_scripts, commands) = stubborn();
    let mut run = Run::start(&commands, 4);
    run.await_begun(4);
    kill_process_group(run.pid(), Signal::KILL).unwrap();
    run.child.wait().unwrap();
    run.assert_nothing_left();
}

#[test]
fn signals_to_the_whole_group_do_not_disarm_the_reaper() {
    let (_scripts, commands) = stubborn();
    let mut run = Run::start(&commands, 4);
    run.await_begun(4);
    // This signal ends the runner, which does not catch it.
    kill_process_group(run.pid(), Signal::USR1).unwrap();
    assert_eq!(
        run.child.wait().unwrap().signal(),
        Some(Signal::USR1.as_raw())
    );
    run.assert_nothing_left();
}

#[test]
fn killing_a_runner_at_any_moment_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let script = Run::script(
        dir.path(),
        "brief",
        &format!("{LEAVES} exec sleep 600' &); {AWAITS}"),
    );
    let commands = format!("{script} $DIR\n").repeat(400);
    for round in 1..=8 {
        let mut run = Run::start(&commands, 3);
        run.await_begun(round * 3);
        run.child.kill().unwrap();
        run.child.wait().unwrap();
        run.assert_nothing_left();
    }
}

#[test]
fn a_run_that_ends_by_itself_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let text = format!("{LEAVES} setsid sleep 600 & sleep 600' &); {AWAITS}");
    let script = Run::script(dir.path(), "brief", &text);
    let mut run = Run::start(&format!("{script} $DIR\n").repeat(50), 2);
    assert_eq!(run.child.wait().unwrap().code(), Some(0));
    // Nothing is left even right after the exit.
    assert_eq!(run.processes(), []);
}

#[test]
fn processes_without_an_environment_are_killed_too_when_the_runner_exits() {
    let dir = tempfile::tempdir().unwrap();
    // The order matters: a process that still has its marker is ended with its test.
    let scrubbed = "env -i sh -c 'echo $$ > '$1'/pid; : > '$1'/begun'$$'; exec sleep 600'";
    let text = format!("(setsid {scrubbed} &); {AWAITS}");
    let script = Run::script(dir.path(), "scrubs", &text);
    let mut run = Run::start(&format!("{script} $DIR\n/bin/sleep 0.5\n"), 1);
    assert_eq!(run.child.wait().unwrap().code(), Some(0));
    let pid = fs::read_to_string(run.dir.path().join("pid")).unwrap();
    assert!(!Path::new("/proc").join(pid.trim()).exists());
}

#[test]
fn interrupt_and_terminate_end_the_run_with_their_exit_codes() {
    for (signal, code) in [(Signal::INT, 3), (Signal::TERM, 4)] {
        let (_scripts, commands) = stubborn();
        let mut run = Run::start(&commands, 4);
        run.await_begun(4);
        kill_process(run.pid(), signal).unwrap();
        assert_eq!(run.child.wait().unwrap().code(), Some(code));
        assert_eq!(run.processes(), []);
    }
}

#[test]
fn a_second_interrupt_kills_at_once() {
    let attempt = || {
        let (_scripts, commands) = stubborn();
        let mut run = Run::start(&commands, 4);
        run.await_begun(4);
        let begun = Instant::now();
        // Two signals of the same kind may be merged, so they are repeated until the run ends: as a
        // held key repeats, since a process that gets them faster than it handles them does nothing
        // else.
        while run.child.try_wait().unwrap().is_none() {
            kill_process(run.pid(), Signal::INT).ok();
            assert!(
                begun.elapsed() < PATIENCE,
                "still there: {:#?}",
                run.processes()
            );
            std::thread::park_timeout(Duration::from_millis(30));
        }
        let took = begun.elapsed();
        assert_eq!(run.child.wait().unwrap().code(), Some(3));
        assert_eq!(run.processes(), []);
        took
    };
    // Without a second signal, the test that ignores SIGTERM would get one second. A busy machine
    // gets three attempts.
    assert!((0..3).any(|_| attempt() < Duration::from_millis(950)));
}

#[test]
#[ignore = "needs perl"]
fn a_parent_that_ignores_the_end_of_its_children_does_no_harm() {
    let mut command = Command::new("perl");
    command.args([
        "-e",
        "$SIG{CHLD} = 'IGNORE'; exec @ARGV",
        env!("CARGO_BIN_EXE_run-commands"),
    ]);
    let mut run = Run::start_by(command, "/bin/true\n/bin/sleep 0.2\n", 2);
    assert_eq!(run.child.wait().unwrap().code(), Some(0));
}

/// The main thread unwinds while tests run and keys are read.
#[test]
fn a_panic_leaves_the_terminal_as_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let changed = "until stty -a -F \"$TTY\" | grep -q -e -icanon; do sleep 0.01; done";
    let changed = Run::script(dir.path(), "changed", changed);
    let commands = dir.path().join("commands");
    fs::write(&commands, format!("{changed}\nsleep 1000\n")).unwrap();
    let program = env!("CARGO_BIN_EXE_run-commands");
    let shell = format!(
        "stty sane; before=$(stty -g); export TTY=$(tty); '{program}' --jobs 2 --panic {}; echo code $?; \
         [ \"$before\" = \"$(stty -g)\" ] && echo restored",
        commands.display()
    );
    // `script` opens a terminal for the shell.
    let mut script = Command::new("script");
    let script = script
        .args(["-qec", &shell, "/dev/null"])
        .env("SHELL", "/bin/sh")
        .stdin(Stdio::piped());
    let mut child = script.stdout(Stdio::piped()).spawn().unwrap();
    let _keyboard = child.stdin.take();
    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        text.contains("code 101") && text.contains("restored"),
        "{text}"
    );
}
