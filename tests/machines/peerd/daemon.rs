//! The daemon's lifecycle: how it is started, located, controlled and stopped.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Output};
use std::time::Duration;

use rustix::process::Signal;
use support::machine::{Machine, failed, succeeded, until};

#[test]
fn start_prints_pid_and_fingerprint_and_stop_stops_the_daemon() {
    let machine = Machine::new();
    let said = machine.start(&[]);
    let pid = machine.pid().unwrap();
    assert_eq!(
        said,
        format!(
            "peerd is running (pid {pid}), fingerprint {}\n",
            machine.name()
        )
    );
    let ports = machine.ports().unwrap();
    for address in [ports.work, ports.status] {
        assert!(TcpStream::connect(address).is_ok(), "{address}");
    }
    assert_eq!(
        machine.done(&["stop"]),
        format!("peerd has stopped (pid {pid})\n")
    );
    assert!(TcpStream::connect(ports.work).is_err());
    for left in ["data/peerd.pid", "data/peerd.ports", "data/peerd.sock"] {
        assert!(!machine.path(left).exists(), "{left} is left");
    }
    machine.refused(&["stop"], 1, &["peerd is not running"]);
}

#[test]
fn the_daemon_is_in_a_session_of_its_own_and_keeps_no_directory() {
    let machine = Machine::running();
    let process = format!("/proc/{}", machine.pid().unwrap());
    assert_eq!(
        fs::read_link(format!("{process}/cwd")).unwrap(),
        std::path::Path::new("/")
    );
    let stat = fs::read_to_string(format!("{process}/stat")).unwrap();
    // After the name in parentheses: state, parent, group, session.
    let session = stat
        .rsplit_once(") ")
        .unwrap()
        .1
        .split(' ')
        .nth(3)
        .unwrap()
        .to_owned();
    assert_eq!(session, machine.pid().unwrap().to_string());
}

/// Regression: "peerd is already running" was followed by "the daemon failed to start", and the
/// exit code was 1.
#[test]
fn starting_a_daemon_that_runs_already_is_no_failure() {
    let machine = Machine::running();
    let pid = machine.pid().unwrap();
    assert_eq!(
        machine.done(&["start"]),
        format!("peerd is already running (pid {pid})\n")
    );
    assert_eq!(machine.pid(), Some(pid));
}

#[test]
fn a_second_daemon_on_the_same_home_is_refused() {
    let machine = Machine::running();
    let pid = machine.pid().unwrap();
    let running = format!("peerd is already running (pid {pid})");
    failed(
        machine.serving("start", &[]).output().unwrap(),
        1,
        &[&running, "peerd restart --set"],
    );
    failed(
        machine.serving("run", &[]).output().unwrap(),
        1,
        &[&running],
    );
    assert_eq!(machine.pid(), Some(pid));
    assert!(machine.ports().is_some());
    let log = machine.log();
    assert!(
        log.matches("starting peerd").count() == 1 && !log.contains("already"),
        "the log is the first one's: {log}"
    );
}

#[test]
fn of_many_starts_at_a_time_one_wins() {
    let machine = Machine::new();
    let outputs: Vec<Output> = std::thread::scope(|scope| {
        let starts: Vec<_> = (0..5)
            .map(|_| scope.spawn(|| machine.serving("start", &[]).output().unwrap()))
            .collect();
        starts
            .into_iter()
            .map(|start| start.join().unwrap())
            .collect()
    });
    let (won, lost): (Vec<_>, Vec<_>) = outputs
        .into_iter()
        .partition(|output| output.status.success());
    assert_eq!((won.len(), lost.len()), (1, 4));
    lost.into_iter()
        .for_each(|output| failed(output, 1, &["peerd is already running"]));
}

#[test]
fn restart_replaces_the_daemon_or_starts_one() {
    let machine = Machine::new();
    let said = succeeded(machine.serving("restart", &[]).output().unwrap());
    let first = machine.pid().unwrap();
    assert!(
        said.starts_with(&format!("peerd is running (pid {first})")),
        "{said}"
    );
    let said = succeeded(machine.serving("restart", &[]).output().unwrap());
    let second = machine.pid().unwrap();
    assert_ne!(first, second);
    assert!(
        said.starts_with(&format!(
            "peerd has stopped (pid {first})\npeerd is running (pid {second})"
        )),
        "{said}"
    );
    assert!(
        !machine.log().contains("connection lost"),
        "the command took leave: {}",
        machine.log()
    );
}

#[test]
fn restart_leaves_a_daemon_to_its_service_manager() {
    let machine = Machine::new();
    let mut service = machine.foreground(|_| {});
    machine.refused(&["restart"], 1, &["systemctl restart peerd"]);
    assert_eq!(machine.pid(), Some(service.id()));
    machine.done(&["stop"]);
    assert!(service.wait().unwrap().success());
}

#[test]
fn restart_names_the_settings_that_it_drops_without_their_values() {
    let machine = Machine::new();
    machine.start(&["--set=work.env.TOKEN=a=secret", "--set=work.jobs=3"]);
    let restarted = machine
        .serving("restart", &["--set=work.jobs=2"])
        .output()
        .unwrap();
    let warnings = String::from_utf8_lossy(&restarted.stderr);
    assert!(restarted.status.success(), "{warnings}");
    assert!(warnings.contains("--set work.env.TOKEN "), "{warnings}");
    assert!(
        !warnings.contains("secret") && !warnings.contains("work.jobs"),
        "{warnings}"
    );
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_daemon_on_a_noexec_mount_offers_no_slots_and_says_why() {
    let machine = Machine::new();
    let start = machine.serving("start", &[]);
    let script = r#"mkdir -p "$0"; mount -t tmpfs -o noexec work "$0"; exec "$@""#;
    let mut mounted = Command::new("unshare");
    mounted
        .args(["--mount", "sh", "-ec", script])
        .arg(machine.home().work());
    mounted.arg(start.get_program()).args(start.get_args());
    mounted.envs(
        start
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    assert!(mounted.output().unwrap().status.success());

    let status = machine.done(&["status"]);
    assert!(status.contains("jobs       0"), "{status}");
    let cause = format!(
        "{}, because it is mounted noexec",
        machine.home().work().display()
    );
    for text in [status, machine.log()] {
        assert!(
            text.contains(&cause) && text.contains("FLOTILLA_HOME"),
            "{text}"
        );
    }
}

#[test]
fn the_next_daemon_gets_the_ports_of_the_one_before() {
    let machine = Machine::running();
    let ports = machine.ports().unwrap();
    let set = |section: &str, address| format!("{section}.address={address}");
    let sets = [set("work", ports.work), set("status", ports.status)];
    let args: Vec<&str> = sets.iter().flat_map(|set| ["--set", set]).collect();
    for _ in 0..3 {
        succeeded(machine.serving("restart", &args).output().unwrap());
        assert_eq!(machine.ports(), Some(ports));
    }
}

#[test]
fn restart_leaves_the_old_daemon_when_the_new_one_could_not_run() {
    let machine = Machine::running();
    let pid = machine.pid();
    fs::write(machine.path("peerd.toml"), "[work]\njobs = \"many\"\n").unwrap();
    failed(
        machine.serving("restart", &[]).output().unwrap(),
        1,
        &["peerd.toml", "line 2"],
    );
    assert_eq!(machine.pid(), pid);
}

#[test]
fn a_stale_pid_file_is_reported_and_replaced() {
    let machine = Machine::new();
    fs::write(machine.path("data/peerd.pid"), "4711\n").unwrap();
    machine.refused(&["stop"], 1, &["peerd is not running"]);
    let output = machine.serving("start", &[]).output().unwrap();
    assert!(output.status.success());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        said.contains("(pid 4711) did not shut down cleanly"),
        "{said}"
    );
    assert!(
        machine
            .log()
            .contains("(pid 4711) did not shut down cleanly")
    );
}

#[test]
fn after_a_kill_it_starts_again() {
    let machine = Machine::running();
    let killed = machine.pid().unwrap();
    let ports = machine.ports();
    machine.send(Signal::KILL);
    until("it is gone", || machine.pid().is_none());
    assert_eq!(machine.ports(), ports, "nobody took it away");
    let output = machine.serving("start", &[]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && said.contains(&format!("(pid {killed}) did not shut down")),
        "{said}"
    );
    assert_ne!(machine.ports(), ports);
}

#[test]
fn start_reports_a_port_in_use() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let machine = Machine::new();
    let output = machine
        .serving("start", &["--set", &format!("status.address={address}")])
        .output()
        .unwrap();
    // The daemon's own message and its advice are enough.
    assert_eq!(
        String::from_utf8_lossy(&output.stderr).lines().count(),
        2,
        "{output:?}"
    );
    failed(
        output,
        1,
        &[
            &address,
            "in use",
            "\nhelp: stop the program",
            "status.address",
        ],
    );
    assert!(machine.log().contains(&address), "{}", machine.log());
    assert_eq!(machine.pid(), None);
    assert!(!machine.path("data/peerd.pid").exists());
}

#[test]
fn start_reports_files_that_cannot_be_written() {
    let machine = Machine::new();
    fs::write(machine.path("log"), "").unwrap();
    failed(
        machine.serving("start", &[]).output().unwrap(),
        1,
        &["cannot write the log", "log/peerd.log"],
    );
    assert_eq!(machine.pid(), None);
    fs::remove_file(machine.path("log")).unwrap();

    fs::create_dir(machine.path("data/peerd.pid")).unwrap();
    failed(
        machine.serving("start", &[]).output().unwrap(),
        1,
        &["cannot write", "peerd.pid"],
    );

    let nowhere = Machine::bare();
    fs::write(nowhere.path(""), "").unwrap_err();
    fs::write(nowhere.dir.path().join("home"), "a file").unwrap();
    nowhere.refused(&["setup"], 1, &["cannot create the directory", "home"]);
    failed(
        nowhere.serving("start", &[]).output().unwrap(),
        1,
        &["home"],
    );
}

#[test]
fn without_an_identity_only_start_makes_one() {
    let machine = Machine::bare();
    for word in ["run", "restart"] {
        failed(
            machine.serving(word, &[]).output().unwrap(),
            1,
            &["peerd start"],
        );
    }
    machine.refused(&["stop"], 1, &["peerd is not running"]);
    machine.refused(&["log"], 1, &["peerd start"]);
    assert!(!machine.path("").exists());
    assert!(machine.start(&[]).contains("created a new identity"));
    machine.done(&["stop"]);
    assert!(!machine.start(&[]).contains("identity"), "once");
}

#[test]
#[ignore = "needs root"]
fn root_is_refused_unless_asked_for() {
    let machine = Machine::new();
    for word in ["start", "run", "restart"] {
        machine.refused(&[word], 1, &["root", "--allow-root"]);
    }
}

#[test]
fn in_the_foreground_signals_end_it_in_order_and_the_log_goes_to_standard_error_too() {
    let machine = Machine::new();
    for (signal, name) in [(Signal::TERM, "SIGTERM"), (Signal::INT, "SIGINT")] {
        let child = machine.foreground(|_| {});
        machine.send(signal);
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(0));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            said.contains(&format!("shutting down ({name})"))
                && said.contains("info  flotilla::peerd::serve: "),
            "{said}"
        );
        assert!(machine.log().contains(&*said), "{said}");
        assert!(!machine.path("data/peerd.ports").exists());
        fs::remove_file(machine.path("log/peerd.log")).unwrap();
    }
}

#[test]
fn the_service_manager_is_notified_of_start_and_stop() {
    let machine = Machine::new();
    let path = machine.dir.path().join("notify");
    let manager = UnixDatagram::bind(&path).unwrap();
    manager
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    let hear = || {
        let mut bytes = [0; 256];
        let count = manager.recv(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..count])
            .trim_end()
            .to_owned()
    };
    let mut child = machine.foreground(|command| {
        command.env("NOTIFY_SOCKET", &path);
    });
    assert_eq!(hear(), "READY=1");
    machine.send(Signal::TERM);
    assert_eq!(hear(), "STOPPING=1");
    assert!(child.wait().unwrap().success());
}

#[test]
fn stop_sends_a_signal_when_the_local_port_does_not_answer() {
    let machine = Machine::running();
    let pid = machine.pid().unwrap();
    fs::remove_file(machine.home().socket()).unwrap();
    let output = machine.run(&["stop"]);
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{said}");
    assert!(
        said.contains(&format!("sending SIGTERM to pid {pid}")),
        "{said}"
    );
    assert_eq!(machine.pid(), None);
    assert!(machine.log().contains("shutting down (SIGTERM)"));
}

#[test]
fn stop_leaves_a_process_alone_that_only_has_the_daemons_number() {
    let machine = Machine::running();
    let pid = machine.pid().unwrap();
    let mut other = Command::new("sleep").arg("1000").spawn().unwrap();
    // As on a disk that several machines share: the file is locked, and its number is another
    // machine's.
    fs::write(machine.path("data/peerd.pid"), format!("{}\n", other.id())).unwrap();
    fs::remove_file(machine.path("data/peerd.ports")).unwrap();
    machine.refused(&["stop"], 1, &["runs on another machine"]);
    assert!(other.try_wait().unwrap().is_none());
    other.kill().unwrap();
    other.wait().unwrap();
    machine.refused(&["stop"], 1, &["runs on another machine"]);
    fs::write(machine.path("data/peerd.pid"), format!("{pid}\n")).unwrap();
}

#[test]
fn a_second_machine_with_the_same_home_is_told_to_use_a_local_disk() {
    let machine = Machine::new();
    // As over NFS, the lock is visible, but its process and its socket are not.
    fs::write(machine.path("data/peerd.pid"), "4999999\n").unwrap();
    let pid_file = fs::File::open(machine.path("data/peerd.pid")).unwrap();
    pid_file.lock().unwrap();
    for command in ["start", "run", "status"] {
        let mut peerd = Command::new(support::peerd_path());
        peerd.arg("--home").arg(machine.path("")).arg(command);
        support::assert_output(
            &support::Ran(peerd.output().unwrap()),
            1,
            &["another machine", "FLOTILLA_HOME"],
        );
    }
}
