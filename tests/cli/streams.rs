//! The terminal, pipes and files that a run is connected to: what tests inherit, and what happens
//! when these are in use elsewhere, full or closed.

use std::fs::{self, File};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::fs::{CWD, Mode, mkfifoat};
use rustix::process::{Pid, Signal, kill_process};
use support::terminal::Terminal;
use support::{Fixture, json, runner_path, until};

/// The name of a test that waits for a file, and its script.
const PATIENT: (&str, &str) = (
    "patient",
    "touch \"$FIXTURE/runs$$\"\nuntil [ -e \"$FIXTURE/go\" ]; do sleep 0.01; done",
);

/// Returns how many patient tests have begun.
fn begun(tree: &Fixture) -> usize {
    let names = fs::read_dir(tree.root())
        .unwrap()
        .map(|entry| entry.unwrap().file_name());
    names
        .filter(|name| name.to_str().unwrap().starts_with("runs"))
        .count()
}

/// Returns the processes of the tree whose command line contains all of these words.
fn processes(tree: &Fixture, words: &[&str]) -> Vec<u32> {
    let command =
        |pid: &u32| fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let matches = |pid: &u32| words.iter().all(|word| command(pid).contains(word));
    tree.processes().into_iter().filter(matches).collect()
}

/// Returns true if a process is stopped, or waits for a child that was stopped before it became
/// another program.
fn is_stopped(pid: u32) -> bool {
    let state = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    state.contains(") T ") || state.contains(") D ")
}

fn fifo(tree: &Fixture, name: &str) -> String {
    let path = tree.path(name);
    mkfifoat(CWD, &path, Mode::RUSR | Mode::WUSR).unwrap();
    path.to_str().unwrap().to_owned()
}

#[test]
fn tests_and_listing_commands_inherit_only_their_standard_streams() {
    let check = "for fd in 7 8 9; do [ ! -e /proc/self/fd/$fd ] || exit 1; done";
    let tree = Fixture::with(&[("descriptors", check)]);
    tree.file("list", format!("{check}\necho listed"));
    let suite =
        "kind = \"list\"\nlist = [\"/bin/sh\", \"list\"]\ncommand = [\"true\", \"{name}\"]\n";
    tree.file("test/mine/suite.toml", suite);
    let runner = tree.command(&["--no-network"]);
    let mut shell = Command::new("/bin/sh");
    shell
        .args([
            "-c",
            "exec \"$@\" 7</dev/null 8<&0 9>&1",
            "sh",
            runner_path(),
        ])
        .args(runner.get_args());
    let ran = support::Ran(shell.output().unwrap());
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    assert!(ran.stdout().contains("2 tests"), "{}", ran.all());
}

#[test]
fn ctrl_z_pauses_tests_and_their_deadlines_until_the_shell_resumes_the_run() {
    let tree = Fixture::with(&[PATIENT]);
    let mut terminal = Terminal::new(80);
    let shell = "\"$@\"; echo \"status $?\"; touch \"$FIXTURE/stopped\"; until [ -e \"$FIXTURE/go\" ]; do sleep 0.01; done; fg; echo \"code $?\"";
    let mut child = terminal.start(&["-m"], shell, &tree.command(&["-t2", "--no-network"]));
    terminal.until("the test runs", |_| begun(&tree) == 1);
    terminal.until("the keys are read", |terminal| !terminal.is_untouched());
    terminal.type_keys(b"\x1a");
    terminal.until("the shell goes on", |_| tree.path("stopped").exists());
    assert!(terminal.is_untouched());
    terminal.until("the test is stopped", |_| {
        let tests = processes(&tree, &["/patient.js"]);
        !tests.is_empty() && tests.into_iter().all(is_stopped)
    });
    let stopped = Instant::now();
    terminal.until("the deadline would have passed", |_| {
        stopped.elapsed() > Duration::from_secs(3)
    });
    tree.file("go", "");
    terminal.wait(&mut child);
    // SIGTSTP, as from any other program.
    assert!(
        terminal.text().contains("status 148"),
        "{}",
        terminal.text()
    );
    assert!(terminal.text().contains("code 0"), "{}", terminal.text());
    assert!(terminal.is_untouched());
}

/// Regression: the bar was drawn once more after it had been erased, and the shell wrote its prompt
/// over it.
#[test]
fn ctrl_z_leaves_nothing_of_the_display_on_the_screen() {
    let tree = Fixture::with(&[("quick", "sleep 0.01")]);
    let shell = "\"$@\"; echo 'the prompt'; kill -KILL %1";
    for (style, erased) in [("bar", "\r\x1b[J"), ("color", "\x1b[1K\r")] {
        let args = [
            "-j2",
            "--no-network",
            "--stress=1000",
            "-p",
            style,
            "--color=always",
        ];
        let mut terminal = Terminal::new(80);
        let mut child = terminal.start(&["-m"], shell, &tree.command(&args));
        let drawn = |terminal: &Terminal| terminal.text().matches("mjsunit/quick").count();
        terminal.until("the display was drawn several times", |terminal| {
            drawn(terminal) > 10
        });
        terminal.type_keys(b"\x1a");
        terminal.wait(&mut child);
        let text = terminal.text();
        let (before, _) = text.split_once("the prompt").unwrap();
        let after = &before[before.rfind(erased).unwrap() + erased.len()..];
        assert!(
            !after.contains("quick") && !after.contains("\x1b["),
            "{style}: {after:?}"
        );
    }
}

#[test]
fn ctrl_z_does_not_stop_a_run_that_no_shell_could_resume() {
    let tree = Fixture::with(&[PATIENT]);
    let mut terminal = Terminal::new(80);
    let mut child = terminal.start(&[], "exec \"$@\"", &tree.command(&["--no-network"]));
    terminal.until("the test runs", |_| begun(&tree) == 1);
    terminal.type_keys(b"\x1a");
    tree.file("go", "");
    assert_eq!(terminal.wait(&mut child), Some(0), "{}", terminal.text());
}

#[test]
fn ctrl_z_also_works_while_the_next_round_is_prepared() {
    let tree = Fixture::new();
    // In the second round, the list is never complete.
    tree.file(
        "list",
        "[ -e once ] && touch twice && sleep 1000\ntouch once; echo a\n",
    );
    let suite =
        "kind = \"list\"\nlist = [\"/bin/sh\", \"list\"]\ncommand = [\"true\", \"{name}\"]\n";
    tree.file("test/mine/suite.toml", suite);
    let mut terminal = Terminal::new(80);
    let shell = "\"$@\"; touch \"$FIXTURE/stopped\"; kill -KILL %1";
    let mut child = terminal.start(
        &["-m"],
        shell,
        &tree.command(&["--no-network", "--until-fail", "mine"]),
    );
    terminal.until("the second list is made", |_| tree.path("twice").exists());
    terminal.type_keys(b"\x1a");
    terminal.until("the shell goes on", |_| tree.path("stopped").exists());
    terminal.wait(&mut child);
    until("nothing is left", || tree.processes().is_empty());
}

#[test]
fn a_test_that_something_stops_fails_at_once_and_says_why() {
    let tree = Fixture::with(&[
        ("changes", "stty sane < /dev/tty"),
        ("reads", "read line < /dev/tty"),
        ("stops", "echo before; kill -STOP $$"),
    ]);
    let mut terminal = Terminal::new(80);
    let command = tree.command(&["--no-network", "-t1000", "-p", "plain", "--color=never"]);
    let mut child = terminal.start(&[], "exec \"$@\"", &command);
    assert_eq!(terminal.wait(&mut child), Some(1), "{}", terminal.text());
    let text = terminal.text();
    for (name, why) in [
        ("changes", "SIGTTOU: it tried to use the terminal"),
        ("reads", "SIGTTIN: it tried to use the terminal"),
        ("stops", "SIGSTOP: nothing resumed it"),
    ] {
        let line = format!("mjsunit/{name} (default)\r\n  it was stopped by {why}");
        assert!(text.contains(&line), "{line}: {text}");
    }
    assert!(text.contains("stdout:\r\n    before"), "{text}");
}

#[test]
fn a_listing_command_that_something_stops_says_why() {
    let tree = Fixture::new();
    let suite = "kind = \"list\"\nlist = [\"/bin/sh\", \"-c\", \"kill -STOP $$\"]\ncommand = [\"true\", \"{name}\"]\n";
    tree.file("test/mine/suite.toml", suite);
    let ran = tree.run(&["--no-network", "mine"]);
    assert_eq!(ran.code(), Some(5), "{}", ran.all());
    assert!(
        ran.stderr()
            .contains("it was stopped by SIGSTOP: nothing resumed it"),
        "{}",
        ran.all()
    );
}

#[test]
fn ctrl_c_restores_the_terminal_and_so_does_the_reaper_of_a_killed_runner() {
    for killed in [false, true] {
        let tree = Fixture::with(&[PATIENT]);
        let mut terminal = Terminal::new(80);
        // This shell restores nothing itself.
        let shell = "trap : INT; \"$@\"; echo \"code $?\"; until [ -e \"$FIXTURE/go\" ]; do sleep 0.01; done";
        let mut child = terminal.start(&[], shell, &tree.command(&["--no-network"]));
        terminal.until("the test runs", |_| begun(&tree) == 1);
        terminal.until("typed keys are hidden", |terminal| !terminal.is_untouched());
        if killed {
            let runner = processes(&tree, &[runner_path(), "--root"])
                .into_iter()
                .max()
                .unwrap();
            kill_process(Pid::from_raw(runner.cast_signed()).unwrap(), Signal::KILL).unwrap();
        } else {
            terminal.type_keys(b"\x03");
        }
        let code = if killed { "code 137" } else { "code 3" };
        terminal.until(code, |terminal| terminal.text().contains(code));
        // The bar itself never ends with this sequence.
        let erased =
            |terminal: &Terminal| terminal.text().replace("\x1b[J\r", "").contains("\x1b[J");
        terminal.until("the reaper erases the bar", |terminal| {
            !killed || erased(terminal)
        });
        terminal.until("typed keys are shown", Terminal::is_untouched);
        tree.file("go", "");
        terminal.wait(&mut child);
    }
}

#[test]
fn a_closed_terminal_ends_the_run_unless_sighup_is_ignored() {
    for (ignored, code) in [(false, 4), (true, 1)] {
        let tree = Fixture::with(&[("fails", "exit 1"), PATIENT]);
        let results = tree.path("r.json");
        let junit = tree.path("r.xml");
        let command = tree.command(&[
            "--no-network",
            "-j1",
            &format!("--json-test-results={}", results.display()),
            &format!("--junitout={}", junit.display()),
        ]);
        let terminal = &mut Terminal::new(80);
        let shell = if ignored {
            "trap '' HUP; exec \"$@\""
        } else {
            "exec \"$@\""
        };
        let mut child = terminal.start(&[], shell, &command);
        terminal.until("the test runs", |_| begun(&tree) == 1);
        *terminal = Terminal::new(80);
        if ignored {
            tree.file("go", "");
        }
        assert_eq!(child.wait().unwrap().code(), Some(code));
        assert_eq!(json(&results)["results"][0]["name"], "mjsunit/fails");
        assert!(
            fs::read_to_string(&junit)
                .unwrap()
                .contains("mjsunit/fails")
        );
        until("nothing is left", || tree.processes().is_empty());
    }
}

#[test]
fn in_the_background_the_terminal_is_left_alone() {
    let tree = Fixture::with(&[("fails", "exit 1"), PATIENT]);
    let mut terminal = Terminal::new(80);
    let shell = "\"$@\" & wait $!; echo \"code $?\"";
    let mut child = terminal.start(&["-m"], shell, &tree.command(&["--no-network"]));
    terminal.until("the test runs", |_| begun(&tree) == 1);
    let running = Instant::now();
    terminal.until("a bar would be drawn", |_| {
        running.elapsed() > Duration::from_millis(500)
    });
    assert!(terminal.is_untouched());
    tree.file("go", "");
    terminal.wait(&mut child);
    let text = terminal.text();
    assert!(
        text.contains("2 tests") && text.contains("code 1"),
        "{text}"
    );
    assert!(
        !text.contains("1/2") && !text.replace("\r\n", "").contains('\r'),
        "{text:?}"
    );
}

#[test]
fn two_runners_in_one_terminal_leave_it_as_it_was() {
    let tree = Fixture::with(&[PATIENT]);
    let mut terminal = Terminal::new(80);
    let command = tree.command(&["--no-network"]);
    let mut child = terminal.start(
        &[],
        "\"$@\" & \"$@\"; echo \"code $?\"; wait $!; echo \"code $?\"",
        &command,
    );
    terminal.until("both run", |_| begun(&tree) == 2);
    assert!(!terminal.is_untouched());
    tree.file("go", "");
    terminal.wait(&mut child);
    assert_eq!(
        terminal.text().matches("code 0").count(),
        2,
        "{}",
        terminal.text()
    );
    assert!(terminal.is_untouched());
}

#[test]
fn a_narrow_terminal_and_one_of_unknown_kind_will_do() {
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "sleep 0.3")]);
    let command = tree.command(&["--no-network"]);
    for (columns, shell) in [
        (20, "exec \"$@\""),
        (80, "unset TERM; exec \"$@\""),
        (80, "TERM=dumb exec \"$@\""),
    ] {
        let mut terminal = Terminal::new(columns);
        let mut child = terminal.start(&[], shell, &command);
        assert_eq!(
            terminal.wait(&mut child),
            Some(0),
            "{shell}: {}",
            terminal.text()
        );
        let text = terminal.text();
        assert!(text.contains("2 tests"), "{shell}: {text}");
        assert_eq!(text.contains('\x1b'), columns == 20, "{shell}: {text:?}");
    }
}

/// Regression: the reader of a pipe got nothing, and the runner waited for another one for ever.
#[test]
fn a_report_reaches_the_reader_of_a_pipe() {
    let tree = Fixture::with(&[("fails", "head -c 300000 /dev/zero | tr '\\0' x; exit 1")]);
    let pipe = fifo(&tree, "pipe");
    let reader = thread::spawn({
        let pipe = pipe.clone();
        move || fs::read(pipe).unwrap()
    });
    let ran = tree.run(&["--no-network", "--json-test-results", &pipe]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    let report: serde_json::Value = serde_json::from_slice(&reader.join().unwrap()).unwrap();
    assert_eq!(
        report["results"][0]["stdout"].as_str().unwrap().len(),
        300_000
    );
}

#[test]
fn a_report_that_nobody_reads_ends_with_the_run() {
    let tree = Fixture::with(&[("fails", "head -c 300000 /dev/zero | tr '\\0' x; exit 1")]);
    let pipe = fifo(&tree, "pipe");
    let ran = tree.run(&["--no-network", "--json-test-results", &pipe]);
    assert_eq!(ran.code(), Some(5), "{}", ran.all());
    assert!(
        ran.stderr().contains("no process is reading this pipe"),
        "{}",
        ran.all()
    );
    // This one opens the pipe and does not read. It ends when the pipe is opened for writing.
    let reader = thread::spawn(move || File::open(pipe).unwrap());
    let mut child = tree.start(&[
        "--no-network",
        "--json-test-results",
        tree.path("pipe").to_str().unwrap(),
    ]);
    let _held = reader.join().unwrap();
    until("Ctrl-C ends it", || {
        kill_process(Pid::from_child(&child), Signal::INT).ok();
        child.try_wait().unwrap().is_some()
    });
}

/// Regression: if standard output was a file, root replaced /dev/stdout.
#[test]
fn a_report_to_standard_output_follows_the_text() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let file = tree.path("both");
    let link = tree.path("stdout");
    // What /dev/stdout is.
    std::os::unix::fs::symlink("/proc/self/fd/1", &link).unwrap();
    let mut command = tree.command(&[
        "--no-network",
        "--json-test-results",
        link.to_str().unwrap(),
    ]);
    let status = command
        .stdout(File::create(&file).unwrap())
        .status()
        .unwrap();
    assert_eq!(status.code(), Some(0));
    let text = fs::read_to_string(file).unwrap();
    let (shown, report) = text.split_at(text.find('{').unwrap());
    assert!(shown.contains("1 test"), "{text}");
    assert_eq!(
        serde_json::from_str::<serde_json::Value>(report).unwrap()["test_total"],
        1
    );
    assert!(link.is_symlink());
}

#[test]
fn two_reports_cannot_go_to_one_file() {
    let tree = Fixture::with(&[("a", "touch \"$FIXTURE/ran\"")]);
    std::os::unix::fs::symlink(".", tree.path("link")).unwrap();
    let option = |name: &str, file: &str| format!("--{name}={}", tree.path(file).display());
    for second in [
        option("junitout", "out/../r"),
        option("junitout", "link/r"),
        option("logfile", "r"),
    ] {
        let ran = tree.run(&["--no-network", &option("json-test-results", "r"), &second]);
        assert_eq!(ran.code(), Some(2), "{}", ran.all());
        assert!(
            ran.stderr()
                .contains("cannot write two reports to one file"),
            "{}",
            ran.all()
        );
    }
    assert!(!tree.path("ran").exists());
}

#[test]
fn a_report_that_cannot_be_written_changes_the_exit_code() {
    let tree = Fixture::with(&[("a", "rm -r \"$FIXTURE/reports\"")]);
    for option in ["json-test-results", "junitout", "write-expectations"] {
        fs::create_dir(tree.path("reports")).unwrap();
        let report = tree.path("reports/r");
        let ran = tree.run(&["--no-network", &format!("--{option}={}", report.display())]);
        assert_eq!(ran.code(), Some(5), "{}", ran.all());
        assert!(ran.stdout().contains("1 test"), "{}", ran.all());
        assert!(
            ran.stderr()
                .contains(&format!("cannot write {}", report.display())),
            "{}",
            ran.all()
        );
    }
    let ran = tree.run(&["--no-network", "--logfile=/dev/full"]);
    assert_eq!(ran.code(), Some(5), "{}", ran.all());
}

/// Regression: the exit code was 101 if standard error could not be written to.
#[test]
fn streams_that_cannot_be_written_to_change_no_exit_code() {
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "exit 1")]);
    // An invalid level is a warning on standard error.
    let shell = |redirected: &str, args: &[&str]| {
        let runner = tree.command(args);
        let mut shell = Command::new("/bin/sh");
        shell
            .args(["-c", &format!("\"$@\" {redirected}"), "sh", runner_path()])
            .args(runner.get_args());
        shell
            .env("FLOTILLA_LOG", "nonsense")
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        shell.status().unwrap().code()
    };
    for redirected in [
        ">/dev/full",
        "2>/dev/full",
        ">/dev/full 2>&1",
        ">&-",
        "2>&-",
        "<&- >&- 2>&-",
    ] {
        for style in ["plain", "bar", "verbose", "color", "dots"] {
            let args = ["--no-network", "-v", "--time", "-p", style];
            assert_eq!(shell(redirected, &args), Some(1), "{redirected} {style}");
        }
        assert_eq!(
            shell(redirected, &["no-such-suite"]),
            Some(2),
            "{redirected}"
        );
    }
}

#[test]
fn a_reader_that_has_seen_enough_ends_a_run_that_writes_nothing_else() {
    let tree = Fixture::with(&[PATIENT]);
    let mut child = tree.start(&["--no-network"]);
    until("the test runs", || begun(&tree) == 1);
    drop(child.stdout.take());
    assert_eq!(child.wait().unwrap().code(), Some(3));
    until("nothing is left", || tree.processes().is_empty());
}

/// Regression: `runner help | head -1` said "cannot print: Broken pipe".
#[test]
fn commands_that_only_print_are_quiet_if_their_reader_has_gone() {
    let home = tempfile::tempdir().unwrap();
    let setup = Command::new(support::peerd_path())
        .arg("setup")
        .env("FLOTILLA_HOME", home.path())
        .output()
        .unwrap();
    assert_eq!(setup.status.code(), Some(0), "{setup:?}");
    let runner = [
        &["help"][..],
        &["help", "diff"],
        &["--help"],
        &["-h"],
        &["completions", "bash"],
        &["history", "--help"],
    ];
    let peerd = [
        &["help"][..],
        &["--help"],
        &["completions", "bash"],
        &["fingerprint"],
        &["peers"],
    ];
    let commands = runner
        .map(|words| (runner_path(), words))
        .into_iter()
        .chain(peerd.map(|words| (support::peerd_path(), words)));
    for (program, words) in commands {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = Command::new(program);
        let ended = command
            .args(words)
            .env("FLOTILLA_HOME", home.path())
            .stdout(writer)
            .output()
            .unwrap();
        assert_eq!(
            (ended.status.code(), &ended.stderr[..]),
            (Some(0), &b""[..]),
            "{words:?}: {ended:?}"
        );
    }
}

#[test]
fn a_reader_that_has_seen_enough_does_not_end_a_run_with_a_report() {
    let tree = Fixture::with(&[("a", "exit 1"), PATIENT]);
    let results = tree.path("r.json");
    let mut child = tree.start(&[
        "--no-network",
        "--json-test-results",
        results.to_str().unwrap(),
    ]);
    until("the test runs", || begun(&tree) == 1);
    drop(child.stdout.take());
    tree.file("go", "");
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(String::from_utf8_lossy(&output.stderr), "");
    assert_eq!(json(&results)["test_total"], 2);
}

/// Regression: a log waited for the reader of its pipe forever, and so did a report for one that
/// did not read.
#[test]
fn no_pipe_keeps_a_run_from_ending() {
    let tree = Fixture::with(&[("fails", "seq 50000; exit 1")]);
    let unopened = fifo(&tree, "unopened");
    let unread = fifo(&tree, "unread");
    let _reader = File::options()
        .read(true)
        .write(true)
        .open(&unread)
        .unwrap();
    let runs =
        [("--logfile", &unopened, 5), ("--junitout", &unread, 5)].map(|(option, pipe, code)| {
            (
                tree.start(&["--no-network", "--show-output=none", option, pipe]),
                code,
            )
        });
    for (child, code) in runs {
        let ran = support::Ran(child.wait_with_output().unwrap());
        assert!(
            ran.code() == Some(code) && ran.stderr().contains("no process is reading"),
            "{}",
            ran.all()
        );
    }
}
