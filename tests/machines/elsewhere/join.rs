//! `--listen` and `runner worker --join` on loopback. See `faults::networks` for workers behind
//! NAT.

use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use support::{Fixture, Ran, assert_output, runner_path};

use super::{ALL_PASSED, Running, command, is_as_here, sleepers};

const VARIABLE: &str = "FLOTILLA_JOIN_SECRET";
const SECRET: &str = "a secret of more than thirty-two characters";
pub(super) const LISTEN: &str = "--listen=127.0.0.1:0";

/// Starts a run that listens, and returns it with its address.
pub(super) fn listening(root: &Path, home: &Fixture, args: &[&str]) -> (Running, String) {
    listening_with(command(root, &home.root(), args))
}

/// Like [`listening`], for a prepared command.
pub(super) fn listening_with(mut runner: Command) -> (Running, String) {
    runner.env(VARIABLE, SECRET);
    let run = Running::until(runner, "listening for workers at ");
    let address = run.seen.split_whitespace().last().unwrap().to_owned();
    (run, address)
}

pub(super) fn worker(home: &Fixture, address: &str, args: &[&str]) -> Command {
    let mut worker = Command::new(runner_path());
    worker
        .args(["worker", "--join", address])
        .env(VARIABLE, SECRET);
    if !args.iter().any(|arg| arg.starts_with("-j")) {
        worker.arg("-j2");
    }
    support::add_words(&mut worker, args)
        .env("XDG_CACHE_HOME", home.path("cache"))
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    worker
}

pub(super) fn ended(child: Child) -> Ran {
    Ran(child.wait_with_output().unwrap())
}

#[test]
fn the_reports_are_those_of_a_local_run_and_the_worker_ends_with_it() {
    let home = Fixture::new();
    let run = |root: &Path, args: &[&str]| {
        if !args.contains(&LISTEN) {
            return Ran(command(root, &home.root(), args).output().unwrap());
        }
        let (run, address) = listening(root, &home, args);
        let worker = worker(&home, &address, &[]).output().unwrap();
        assert_output(&Ran(worker), 0, &["the run is over"]);
        run.end()
    };
    is_as_here(run, &[LISTEN]);
}

/// Passes connections on to `to`. Returns its own address, and each connection that it accepts.
fn relay(to: String) -> (String, Receiver<TcpStream>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (accepted, connections) = channel();
    std::thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let Ok(far) = TcpStream::connect(&to) else {
                return;
            };
            for (from, to) in [(&near, &far), (&far, &near)] {
                let [mut from, mut to] = [from, to].map(|end| end.try_clone().unwrap());
                std::thread::spawn(move || {
                    let _ = io::copy(&mut from, &mut to);
                    let _ = to.shutdown(Shutdown::Both);
                });
            }
            let _ = accepted.send(near);
        }
    });
    (address, connections)
}

#[test]
fn a_worker_comes_back_after_a_lost_connection() {
    let tree = sleepers();
    let home = Fixture::new();
    let (mut run, address) = listening(&tree.root(), &home, &[LISTEN, "--local-jobs=0"]);
    let (address, connections) = relay(address);
    let worker = worker(&home, &address, &[]).spawn().unwrap();
    run.wait_for(": pass");
    connections
        .recv()
        .unwrap()
        .shutdown(Shutdown::Both)
        .unwrap();
    assert_output(&run.end(), 0, &[ALL_PASSED, "joined again"]);
    assert_output(&ended(worker), 0, &["connecting again", "the run is over"]);
}

#[test]
fn strangers_and_workers_of_other_runs_are_refused_and_the_run_goes_on() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let home = Fixture::new();
    let (run, address) = listening(
        &tree.root(),
        &home,
        &[LISTEN, "--local-jobs=0", "--join-id=7"],
    );
    flotilla_os::machine::raise_open_file_limit(4096);
    let mut strangers = Vec::new();
    for number in 0..1000 {
        let mut stranger = TcpStream::connect(&address).unwrap();
        // Most say nothing, and hold their places. The runner may have closed the connection
        // already.
        if number % 10 == 0 {
            let _ = stranger.write_all(b"\nflotilla-worker 1 eve\n");
        }
        strangers.push(stranger);
    }
    let other_secret = format!("{VARIABLE}={SECRET}!");
    for args in [
        &["--join-id=8", "--join-wait=1"][..],
        &[],
        &["--join-id=7", "--join-wait=0", &other_secret],
    ] {
        let refused = worker(&home, &address, args).output().unwrap();
        assert_output(
            &Ran(refused),
            2,
            &["has a different secret, or another --join-id"],
        );
    }
    let welcome = worker(&home, &address, &["--join-id=7"]).output().unwrap();
    assert_output(&Ran(welcome), 0, &[]);
    let ran = run.end();
    assert_output(&ran, 0, &["1 passed"]);
    assert_eq!(ran.all().matches("rejected a worker").count(), 1);
}

#[test]
fn neither_side_waits_for_the_other_for_ever() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let home = Fixture::new();
    let args = [LISTEN, "--local-jobs=0", "--infra-wait=1"];
    let (run, _) = listening(&tree.root(), &home, &args);
    assert_output(
        &run.end(),
        5,
        &["no worker has connected for 1 s (--infra-wait)"],
    );
    let late = worker(&home, "127.0.0.1:1", &["--join-wait=1"])
        .output()
        .unwrap();
    assert_output(&Ran(late), 0, &["found no runner in 1 s"]);
}

#[test]
fn the_secret_must_be_long_and_no_test_inherits_it() {
    let tree = Fixture::with(&[("a", r#"[ -z "$FLOTILLA_JOIN_SECRET" ]"#)]);
    let home = Fixture::new();
    let with = |secret: &str| {
        let mut runner = command(&tree.root(), &home.root(), &[LISTEN]);
        Ran(runner.env(VARIABLE, secret).output().unwrap())
    };
    assert_output(&with(""), 2, &["no join secret was provided"]);
    assert_output(&with(&SECRET[..31]), 2, &["fewer than 32 characters"]);
    let made = home.subcommand(&["worker", "--new-secret"]).stdout();
    assert_output(&with(&made), 0, &["1 passed"]);

    let args = [LISTEN, "--local-jobs=0", "--env=FLOTILLA_JOIN_SECRET"];
    let (run, address) = listening(&tree.root(), &home, &args);
    let worker = worker(&home, &address, &[]).spawn().unwrap();
    assert_output(&run.end(), 0, &["1 passed"]);
    assert_output(&ended(worker), 0, &[]);
}

#[test]
fn a_worker_with_an_id_waits_until_its_own_run_has_the_port() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let home = Fixture::new();
    let args = [LISTEN, "--local-jobs=0", "--join-id=1"];
    let (mut earlier, address) = listening(&tree.root(), &home, &args);
    let waiting = worker(&home, &address, &["--join-id=2"]).spawn().unwrap();
    earlier.wait_for("rejected a worker");
    earlier.process.kill().unwrap();
    earlier.end();
    let listen = format!("--listen={address}");
    let (own, _) = listening(
        &tree.root(),
        &home,
        &[&listen, "--local-jobs=0", "--join-id=2"],
    );
    assert_output(&own.end(), 0, &["1 passed"]);
    assert_output(
        &ended(waiting),
        0,
        &["another --join-id", "the run is over"],
    );
}

#[test]
fn settings_that_would_lose_the_workers_are_refused() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let home = Fixture::new();
    let by_setting = "FLOTILLA_RUNNER__LAUNCH__JOIN__LISTEN=127.0.0.1:0";
    let mut runner = command(&tree.root(), &home.root(), &[by_setting, "--until-fail"]);
    assert_output(
        &Ran(runner.current_dir(tree.root()).output().unwrap()),
        2,
        &["workers exit after the first run"],
    );
}
