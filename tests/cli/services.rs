//! A suite's `service`: a server that runs for the duration of the run.

use std::fs;
use std::net::TcpListener;

use support::machine::Machine;
use support::runs::text;
use support::{Fixture, Ran, assert_output, until};

/// Answers each connection with `hello`, on all its ports. It ends when it is told `die`.
const SERVER: &str = r#"import os, socket, sys, threading
def serve(listener):
    while True:
        connection, _ = listener.accept()
        if connection.recv(3) == b"die":
            os._exit(3)
        connection.sendall(b"hello")
        connection.close()
for port in [sys.argv[1], os.environ["FLOTILLA_PORT_2"]]:
    threading.Thread(target=serve, args=[socket.create_server(("127.0.0.1", int(port)))]).start()
"#;
/// A test that says its own text to both ports.
const CLIENT: &str = r#"import os, socket, sys
for port in [sys.argv[2], os.environ["FLOTILLA_PORT_2"]]:
    connection = socket.create_connection(("127.0.0.1", int(port)))
    connection.sendall(open(sys.argv[1], "rb").read())
    assert connection.recv(5) == b"hello"
"#;

/// Creates a project whose tests say these words to the service, which `start.sh` begins.
fn project(start: &str, tests: &[&str]) -> Fixture {
    let tree = Fixture::empty();
    tree.file(
        "tests/suite.toml",
        "kind = 'files'\nfiles = '*.txt'\ncommand = 'sh {suite}/test.sh {file} {port}'\n\
         service = 'sh {suite}/start.sh {port}'\nservice-ports = 2\n",
    );
    tree.file(
        "tests/start.sh",
        format!("{start}\nexec python3 tests/server.py $1"),
    );
    tree.file("tests/test.sh", r#"exec python3 tests/client.py "$@""#);
    tree.file("tests/server.py", SERVER);
    tree.file("tests/client.py", CLIENT);
    for (number, word) in tests.iter().enumerate() {
        tree.file(&format!("tests/{number}.txt"), word);
    }
    tree
}

#[test]
#[ignore = "needs python3"]
fn a_service_starts_once_and_ends_with_the_run() {
    let tree = project("echo >> starts", &["hi"; 4]);
    assert_output(&tree.run(&["-j2"]), 0, &["4 passed"]);
    assert_eq!(text(&tree, "starts"), "\n");
    assert_eq!(tree.processes(), [0_u32; 0]);
}

#[test]
#[ignore = "needs python3"]
fn a_service_that_finds_its_port_taken_gets_other_ports() {
    let tree = project("[ -e tried ] || { touch tried; exit 98; }", &["hi"]);
    assert_output(&tree.run(&[]), 0, &["1 passed"]);
}

#[test]
#[ignore = "needs python3"]
fn the_tests_of_a_dead_service_have_no_verdict() {
    let tree = project("", &["hi", "die", "hi"]);
    tree.file("known.txt", "tests/1 FAIL\ntests/2 FAIL\n");
    let ran = tree.subcommand(&["-j1", "--no-history", "--expectations", "known.txt"]);
    assert_output(
        &ran,
        5,
        &[
            "the service `sh tests/start.sh",
            "exited with code 3",
            "1 passed",
            "2 tests have no result",
        ],
    );
}

#[test]
fn a_service_that_never_answers_is_named_with_its_last_words() {
    let tree = project("echo no database >&2; exit 1", &["hi"]);
    assert_output(&tree.run(&[]), 5, &["the service", "no database"]);
    tree.file("tests/start.sh", "exec tail -f /dev/null");
    tree.file(
        "tests/suite.toml",
        text(&tree, "tests/suite.toml") + "setup-timeout = 0.1",
    );
    assert_output(
        &tree.run(&[]),
        5,
        &["did not answer on its ports within 0.1 s"],
    );
    assert_eq!(tree.processes(), [0_u32; 0]);
}

#[test]
fn a_service_ends_when_the_runner_is_killed() {
    let tree = project("touch started; exec tail -f /dev/null", &["hi"]);
    let mut runner = tree.start(&[]);
    until("the service has started", || tree.path("started").exists());
    runner.kill().unwrap();
    runner.wait().unwrap();
    until("the service has ended", || tree.processes().is_empty());
}

#[test]
fn a_port_needs_a_service() {
    let tree = project("", &["hi"]);
    tree.file(
        "tests/suite.toml",
        "kind = 'files'\nfiles = '*.txt'\ncommand = 'sh {port} {file}'\n",
    );
    assert_output(
        &tree.run(&[]),
        5,
        &["tests/suite.toml:3:15", "there is no `service`"],
    );
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_worker_has_a_service_of_its_own() {
    let tree = project("", &["hi", "hi"]);
    let own = Machine::new();
    let worker = format!(
        "{} worker -j2 --store {}",
        support::quoted_runner(),
        own.path("store").display()
    );
    let run = || {
        let mut command = tree.command(&["--launch", &worker, "--local-jobs=0"]);
        command
            .env("FLOTILLA_HOME", own.path(""))
            .env("PATH", "/usr/bin:/bin");
        Ran(command.output().unwrap())
    };
    assert_output(&run(), 0, &["2 passed"]);
    until("the service has ended", || tree.processes().is_empty());

    let settings =
        text(&tree, "tests/suite.toml").replace("service = 'sh", "service = 'no-such-server");
    fs::write(tree.path("tests/suite.toml"), settings).unwrap();
    assert_output(&run(), 5, &["no-such-server"]);
}

#[test]
#[ignore = "needs /usr/bin/python3"]
fn a_service_can_clean_up_but_cannot_keep_the_run_from_ending() {
    // A confined service can't leave a file, so its cleanup connects to this port.
    let cleaned = TcpListener::bind("127.0.0.1:0").unwrap();
    cleaned.set_nonblocking(true).unwrap();
    let own = Machine::new();
    let worker = format!(
        "--launch={} worker -j1 --set work.network=host --store {}",
        support::quoted_runner(),
        own.path("store").display()
    );
    let port = cleaned.local_addr().unwrap().port();
    // The handler takes longer than the wrapper needs to exit.
    let slow = format!(
        "lambda *_: (time.sleep(0.1), socket.create_connection(('127.0.0.1', {port})), os._exit(0))"
    );
    let here = &["--no-network"][..];
    for (start, handler, args) in [
        ("", &*slow, here),
        ("python3 tests/server.py $1; exit", &slow, here),
        (
            "python3 tests/server.py $1 >/dev/null 2>&1; exit",
            &slow,
            here,
        ),
        (
            "python3 tests/server.py $1; exit",
            &slow,
            &[&worker, "--local-jobs=0"],
        ),
        ("", "signal.SIG_IGN", here),
        (
            "python3 tests/server.py $1; exit",
            "signal.SIG_IGN",
            &[&worker, "--local-jobs=0"],
        ),
    ] {
        let tree = project(start, &["hi"]);
        let server = format!(
            "import os, signal, time\nsignal.signal(signal.SIGTERM, {handler})\n{SERVER}signal.pause()\n"
        );
        tree.file("tests/server.py", server);
        let mut command = tree.command(args);
        command
            .env("FLOTILLA_HOME", own.path(""))
            .env("PATH", "/usr/bin:/bin");
        assert_output(&Ran(command.output().unwrap()), 0, &["1 passed"]);
        until("the service has ended", || tree.processes().is_empty());
        if handler == slow {
            until("the service has cleaned up", || cleaned.accept().is_ok());
        }
    }
}
