//! End-to-end tests of `runner` with `peerd`: the runner loads its identity from a home directory,
//! and tests run on other machines.

use std::fs;
use std::path::Path;
use std::process::Command;

use support::machine::{Lan, Machine, befriend, until};
use support::terminal::Terminal;
use support::{Fixture, Ran, assert_output, runner_path};

/// Sets up a machine that works for others, and one that runs tests; they trust each other.
fn two() -> (Machine, Machine) {
    two_with(&[])
}

/// The same, with these options for the daemon.
fn two_with(options: &[&str]) -> (Machine, Machine) {
    let peer = Machine::new();
    let own = Machine::new();
    peer.done(&["approve", &own.pem()]);
    own.done(&["approve", &peer.pem()]);
    peer.start(options);
    (peer, own)
}

pub(crate) fn runner(own: &Machine, root: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(runner_path());
    command
        .arg("--root")
        .arg(root)
        .args(["--no-config", "--exit-after-n-failures=0"])
        .args(args)
        .env("FLOTILLA_HOME", own.path(""))
        .env("XDG_CACHE_HOME", own.path("cache"))
        .env_remove("LD_LIBRARY_PATH");
    command
}

#[test]
fn the_demo_is_green_on_a_peers_built_in_shell() {
    let (peer, own) = two();
    let address = peer.ports().unwrap().work.to_string();
    let root = support::repository("tests/demo");
    let here = Ran(runner(&own, &root, &[]).output().unwrap());
    for _ in 0..2 {
        let there = Ran(runner(&own, &root, &["--local-jobs=0", "--peer", &address])
            .output()
            .unwrap());
        assert_eq!(there.code(), Some(0), "{}", there.all());
        let count = |ran: &Ran| {
            let out = ran.stdout();
            let line = out
                .lines()
                .find(|line| line.contains(" tests: "))
                .unwrap()
                .to_owned();
            line.split(' ').next().unwrap().to_owned()
        };
        assert_eq!(count(&there), count(&here));
        assert!(there.stdout().contains("0 tests ran on this machine, "));
    }
    // The peer's log names the client and its job.
    let begins = format!("starting a job of {}: ", own.name());
    let log = peer.log();
    let told = log.lines().find(|line| line.contains(&begins)).unwrap();
    assert!(
        told.contains(" tests so far, for the built-in shell"),
        "{told}"
    );
    // The second run finds all inputs there.
    let again = Ran(runner(&own, &root, &["--local-jobs=0", "--peer", &address])
        .output()
        .unwrap());
    assert!(
        again.stdout().contains("joined (nothing to send)"),
        "{}",
        again.all()
    );
}

#[test]
fn a_run_on_a_peer_is_replayed_and_no_log_has_what_env_passed_to_it() {
    let (peer, own) = two_with(&["--set", "log.level=trace"]);
    let address = peer.ports().unwrap().work.to_string();
    let tree = Fixture::with(&[("passes", ""), ("tells", "echo \"it is $TOKEN\"; exit 1")]);
    let shown = ["-pstream", "--show-output=failed"];
    let mut run = runner(
        &own,
        &tree.root(),
        &["--local-jobs=0", "--peer", &address, "--env=TOKEN"],
    );
    let live = Ran(run
        .args(shown)
        .envs([("TOKEN", "hush-hush"), ("FLOTILLA_LOG", "trace")])
        .output()
        .unwrap());
    assert!(live.stdout().contains("it is hush-hush"), "{}", live.all());
    assert!(!live.stderr().contains("hush-hush") && !peer.log().contains("hush-hush"));
    let mut replay = Command::new(runner_path());
    replay
        .args(["runs", "replay", "--no-config", "--root"])
        .arg(tree.root())
        .args(shown);
    assert_eq!(
        Ran(replay.output().unwrap()).stdout(),
        live.stdout().replace("hush-hush", "${TOKEN}")
    );
}

/// V8's NetworkedRunner.Run returned `not self.failed` as an exit code: 1 for success.
#[test]
fn the_exit_code_of_a_networked_run_is_not_inverted_and_reports_agree() {
    let (peer, own) = two();
    let address = peer.ports().unwrap().work.to_string();
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "sleep 0.1")]);
    for (failing, code) in [(false, 0), (true, 1)] {
        if failing {
            tree.test("c", "sleep 0.2; exit 1");
        }
        let file = tree.path("r.json");
        let args = [
            "--local-jobs=0",
            "--variants=default",
            "-pverbose",
            "--peer",
            &address,
            "--peer",
        ];
        let more = ["127.0.0.1:1", "--json-test-results", file.to_str().unwrap()];
        let ran = Ran(runner(&own, &tree.root(), &[&args[..], &more].concat())
            .output()
            .unwrap());
        assert_eq!(ran.code(), Some(code), "{}", ran.all());
        let results = support::json(&file);
        assert_eq!(
            results["results"].as_array().unwrap().len(),
            usize::from(failing),
            "{results:#}"
        );
        let slowest = results["slowest_tests"].as_array().unwrap();
        for test in slowest {
            assert_eq!(test["peer"], address.as_str());
            let [queued, transfer, ran] =
                ["queued", "transfer", "duration"].map(|part| test[part].as_f64().unwrap());
            assert!(
                queued > 0.0 && transfer > 0.0 && ran > 0.0 && queued + transfer + ran < 60.0,
                "{test:#}"
            );
        }
        let out = ran.stdout();
        let count = slowest.len();
        let line = out
            .lines()
            .find(|line| line.starts_with("0 tests ran on this machine, "))
            .unwrap();
        assert!(
            line.starts_with(&format!(
                "0 tests ran on this machine, {count} on {address} ("
            )),
            "{line}"
        );
        assert!(line.ends_with("(100% of test time)."), "{line}");
        assert_eq!(out.matches("127.0.0.1:1 is not used").count(), 1, "{out}");
        assert!(!out.contains("was not used"), "{out}");
        assert!(
            out.contains(&format!("mjsunit/a default: pass (on {address})")),
            "{out}"
        );
        assert_eq!(
            out.contains(&format!("Ran on {address}. Queued ")),
            failing,
            "{out}"
        );
    }
}

#[test]
fn the_output_of_a_peers_tests_is_shown_as_if_they_had_run_here() {
    let (peer, own) = two();
    let address = peer.ports().unwrap().work.to_string();
    let run = |tree: &Fixture, args: &[&str]| {
        let args = [&["--local-jobs=0", "--peer", &address], args].concat();
        Ran(runner(&own, &tree.root(), &args).output().unwrap())
    };
    let tree = Fixture::with(&[("a", "echo I pass")]);
    let ran = run(&tree, &["--show-output=passed"]);
    assert!(
        ran.stdout()
            .contains("PASS  mjsunit/a (default)\n--- stdout ---\nI pass\n"),
        "{}",
        ran.all()
    );
    let tree = support::test262::checkout();
    let ran = run(&tree, &["built-ins/Array/fail", "--show-output=failed"]);
    let file = tree.root().join("test/built-ins/Array/fail.js");
    assert!(
        ran.stdout().contains(&format!("{}:", file.display())),
        "{}",
        ran.all()
    );
    assert!(
        !ran.stdout().contains(".flotilla-compiled"),
        "{}",
        ran.all()
    );
}

#[test]
fn a_peer_that_is_killed_during_a_run_costs_no_verdict() {
    let (peer, own) = two();
    let address = peer.ports().unwrap().work.to_string();
    let tree = Fixture::new();
    for number in 0..40 {
        tree.test(&format!("a{number}"), "sleep 0.1");
    }
    let mut command = runner(
        &own,
        &tree.root(),
        &[
            "-j1",
            "--variants=default",
            "--peer",
            &address,
            "-p",
            "stream",
        ],
    );
    command
        .env("FIXTURE", tree.root())
        .args(["--env", "FIXTURE"]);
    let child = command
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    support::until("the peer runs a test", || {
        peer.log().contains("starting a job") && tree.processes().len() > 2
    });
    peer.send(rustix::process::Signal::KILL);
    let ran = Ran(child.wait_with_output().unwrap());
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    assert!(ran.stdout().contains("40 tests: "), "{}", ran.all());
    support::until("nothing is left", || tree.processes().is_empty());
}

#[test]
fn peers_marks_a_peer_that_rejects_every_run_and_keeps_its_last_reason() {
    let (peer, own) = two();
    own.start(&[]);
    let address = peer.ports().unwrap().work.to_string();
    let tree = Fixture::with(&[("a", "exit 0")]);
    let shown_after_run = |code| {
        let ran = Ran(
            runner(&own, &tree.root(), &["--local-jobs=0", "--peer", &address])
                .output()
                .unwrap(),
        );
        assert_eq!(ran.code(), Some(code), "{}", ran.all());
        let shown = own.done(&["peers"]);
        let is_refusal =
            |line: &str| line.starts_with("  last rejected a run on ") && line.contains("blobs");
        assert!(shown.lines().any(is_refusal), "{shown}");
        own.done(&["peers", "--json"])
            .contains(r#""rejects_every_run":true"#)
    };
    fs::write(peer.path("blobs"), "in the way of the store").unwrap();
    assert_eq!([5, 5].map(shown_after_run), [false, true]);
    fs::remove_file(peer.path("blobs")).unwrap();
    assert!(!shown_after_run(0));
}

#[test]
fn peers_leave_the_descriptors_that_local_tests_need() {
    let (_peer, own) = two();
    let tree = Fixture::with(&[("a", "exit 0")]);
    let mut command = Command::new("sh");
    command.args([
        "-c",
        "ulimit -n 80 && exec \"$@\"",
        "sh",
        runner_path(),
        "--no-config",
        "-j1",
        "--root",
    ]);
    command
        .arg(tree.root())
        .args((1..=30).map(|host| format!("--peer=127.0.0.{host}:1")));
    command.env_remove("LD_LIBRARY_PATH");
    let ran = Ran(command
        .env("FLOTILLA_HOME", own.path(""))
        .env("XDG_CACHE_HOME", own.path("cache"))
        .output()
        .unwrap());
    assert!(
        ran.code() == Some(0) && ran.stderr().contains("too low for 30 peers"),
        "{}",
        ran.all()
    );
}

fn run(fixture: &Fixture, machine: &Machine) -> Ran {
    Ran(fixture
        .command(&["--home", machine.path("").to_str().unwrap()])
        .output()
        .unwrap())
}

#[test]
fn a_daemon_with_another_identity_is_reported_and_the_tests_still_run() {
    let fixture = Fixture::with(&[("a", "exit 0")]);
    let ours = Machine::new();
    let theirs = Machine::running();
    std::os::unix::fs::symlink(theirs.home().socket(), ours.home().socket()).unwrap();
    let ran = run(&fixture, &ours);
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    let said = ran.stderr();
    let local = ours.home().socket().display().to_string();
    for part in [
        &*local,
        "a different identity",
        &ours.name(),
        &theirs.name(),
        "all tests run on this machine",
    ] {
        assert!(said.contains(part), "{part:?} is not in {said}");
    }
}

#[test]
fn a_daemon_with_our_identity_and_a_stopped_daemon_need_no_message() {
    let fixture = Fixture::with(&[("a", "exit 0")]);
    let machine = Machine::running();
    let ports = fs::read(machine.path("data/peerd.ports")).unwrap();
    assert_eq!(run(&fixture, &machine).stderr(), "");
    machine.done(&["stop"]);
    assert_eq!(run(&fixture, &machine).stderr(), "");
    fs::write(machine.path("data/peerd.ports"), ports).unwrap();
    drop(std::os::unix::net::UnixListener::bind(machine.home().socket()).unwrap());
    assert_eq!(
        run(&fixture, &machine).stderr(),
        "",
        "files of a daemon that was killed"
    );
}

#[test]
fn a_home_without_identity_is_reported_if_it_was_given() {
    let fixture = Fixture::with(&[("a", "exit 0")]);
    let ran = run(&fixture, &Machine::bare());
    assert_eq!(ran.code(), Some(0));
    assert!(ran.stderr().contains("peerd start"), "{}", ran.all());
    assert_eq!(fixture.run(&[]).stderr(), "", "and to nobody else");
}

/// Starts a machine that has discovered usable peers with these names.
pub(crate) fn with_discovered(names: &[&str]) -> (Machine, Vec<Machine>) {
    let lan = Lan::new();
    let own = Machine::new();
    lan.start(&own);
    let peers = Vec::from_iter(names.iter().map(|name| Machine::with_page(name)));
    for peer in &peers {
        befriend(&own, peer);
        lan.start(peer);
        until("the peer is usable", || {
            own.peer(&peer.name())["usable"] == true
        });
    }
    (own, peers)
}

#[test]
fn a_peer_is_selected_by_its_listed_name() {
    let (own, peers) = with_discovered(&["spare", "ci", "ci"]);
    let tree = Fixture::with(&[("a", "")]);
    let on = |name: &str| {
        Ran(
            runner(&own, &tree.root(), &["--local-jobs=0", "--peer", name])
                .output()
                .unwrap(),
        )
    };
    assert_output(&on("spare"), 0, &["spare joined"]);
    let full_name = format!("ci ({})", peers[2].ports().unwrap().work);
    assert_output(&on("ci"), 2, &["several peers are called ci", &full_name]);
    assert_output(&on(&full_name), 0, &[&format!("{full_name} joined")]);
}

#[test]
fn a_run_that_ends_before_peers_would_join_says_nothing_about_them() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = Fixture::empty();
    let suite = "files = '*.sh'\ncommand = 'sh {file}'\n";
    tree.file("test/unasked/suite.toml", suite);
    let reserved = format!("{suite}distribute = true\nenv.LD_DEBUG = ''");
    tree.file("test/reserved/suite.toml", reserved);
    for name in ["unasked", "reserved"] {
        tree.file(&format!("test/{name}/a.sh"), "");
        let with_delay = |seconds| {
            let args = [name, "--network-min-seconds", seconds];
            Ran(runner(&own, &tree.root(), &args).output().unwrap())
        };
        assert_output(&with_delay("0"), 0, &["stay on this machine"]);
        let short = with_delay("600");
        assert!(!short.all().contains("machine"), "{}", short.all());
    }
}

#[test]
fn test262_uses_a_discovered_peer_beside_an_own_suite_that_stays_here() {
    let (own, peers) = with_discovered(&["spare"]);
    let tree = Fixture::empty();
    support::copy(
        &support::test262::checkout().path("harness"),
        &tree.path("test262/harness"),
    );
    for number in 0..8 {
        tree.file(
            &format!("test262/test/a/{number}.js"),
            "/*---\ndescription: passes\n---*/",
        );
    }
    tree.file(
        "test/own/suite.toml",
        "files = '*.sh'\ncommand = 'sh {file}'",
    );
    // This blocks the only local slot until the peer has finished a test.
    tree.file(
        "test/own/a.sh",
        "until grep -q 'test_finished.*spare' events; do sleep 0.05; done",
    );
    tree.file("private.txt", "");
    let args = [
        "--test262=test262",
        "-j1",
        "--events=events",
        "--order=listed",
        "--network-min-seconds=0",
        "own",
        "test262",
    ];
    let ran = Ran(runner(&own, &tree.root(), &args)
        .current_dir(tree.root())
        .output()
        .unwrap());
    assert_output(
        &ran,
        0,
        &[
            "on spare",
            "all tests in the suite own stay on this machine",
            "`distribute = true`",
            "`distribute = false`",
        ],
    );

    let files = walkdir::WalkDir::new(peers[0].home().work())
        .into_iter()
        .flatten();
    let names = Vec::from_iter(files.map(|file| file.file_name().to_owned()));
    assert!(names.contains(&"0.js".into()), "{names:?}");
    assert!(
        !names.contains(&"private.txt".into()) && !names.contains(&"a.sh".into()),
        "{names:?}"
    );
}

#[test]
fn a_run_on_workers_alone_only_adds_paired_machines_on_request() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = Fixture::with(&[("a", "")]);
    let mut command = runner(&own, &tree.root(), &["--local-jobs=0", "--launch=exit 1"]);
    assert_output(&Ran(command.output().unwrap()), 5, &["no usable peers"]);
    assert_output(
        &Ran(command.arg("--network").output().unwrap()),
        0,
        &["1 on spare"],
    );
}

#[test]
fn consent_for_a_worker_is_none_for_discovered_peers() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = Fixture::empty();
    tree.file("test/s/a.sh", "");
    tree.git(&["init"]);
    let peers = |suite_settings: &str, option: &str| {
        let suite = ["files = '*.sh'\ncommand = 'sh {file}'\n", suite_settings];
        tree.file("test/s/suite.toml", suite.concat());
        let mut command = tree.in_environment(runner_path());
        command
            .args(["peers", "--launch=exit 1", option])
            .env("FLOTILLA_HOME", own.path(""))
            .current_dir(tree.root());
        Ran(command.output().unwrap()).all()
    };
    let kept_out = "to add paired machines, pass --network";
    for (settings, option, is_kept_out) in [
        ("", "-j1", true),
        ("", "--network", false),
        ("distribute = true", "-j1", false),
    ] {
        let listing = peers(settings, option);
        assert_eq!(listing.contains(kept_out), is_kept_out, "{listing}");
    }
}

#[test]
fn coverage_keeps_a_run_away_from_discovered_peers() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = Fixture::with(&[("a", "")]);
    let events = tree.path("events");
    let output = |option| {
        let mut command = runner(&own, &tree.root(), &[option, "--events"]);
        Ran(command
            .arg(&events)
            .env("FLOTILLA_RUNNER__DISTRIBUTE", "true")
            .env("LLVM_PROFILE_FILE", "a.profraw")
            .output()
            .unwrap())
        .all()
    };
    assert!(!output("--network-min-seconds=600").contains("LLVM_PROFILE_FILE"));
    assert!(output("--local-jobs=0").contains("warning: LLVM_PROFILE_FILE"));

    let events = events.display();
    let wait = format!("until grep -q notice '{events}'; do sleep 0.05; done");
    tree.test("a", &wait);
    let printed = output("--network-min-seconds=0");
    let reason = "paired machines are not used: LLVM_PROFILE_FILE";
    assert!(printed.contains(reason), "{printed}");
}

#[test]
fn a_long_run_on_a_terminal_suggests_starting_the_daemon_of_a_paired_machine() {
    const LONG: &str = "--network-min-seconds=0";
    let own = Machine::new();
    let tree = Fixture::with(&[("a", "")]);
    let suggests = |args: &[&str]| {
        let mut terminal = Terminal::new(80);
        let mut child = terminal.start(&[], "\"$@\"", &runner(&own, &tree.root(), args));
        assert_eq!(terminal.wait(&mut child), Some(0));
        terminal.text().contains("peerd start")
    };
    assert!(!suggests(&[LONG]));
    befriend(&own, &Machine::new());
    assert!(suggests(&[LONG]));
    assert!(!suggests(&[LONG, "--no-network"]));
    assert!(!suggests(&["--network-min-seconds=600"]));
    assert_eq!(
        runner(&own, &tree.root(), &[LONG]).output().unwrap().stderr,
        b""
    );
}

#[test]
fn a_peer_that_loses_landlock_offers_no_slots_and_says_why() {
    let lan = Lan::new();
    let own = Machine::new();
    let mut peer = Machine::with_page("spare");
    befriend(&own, &peer);
    lan.start(&own);
    lan.start(&peer);
    until("the peer is usable", || {
        own.peer(&peer.name())["usable"] == true
    });
    peer.done(&["stop"]);
    peer.remove_features("landlock");
    peer.require_confinement();

    let explanation = [
        "cannot use Landlock",
        "With \"off\", any trusted machine can",
    ];
    assert_output(
        &Ran(lan.start_command(&peer, "127.0.0.1").output().unwrap()),
        0,
        &explanation,
    );
    assert_output(&Ran(peer.run(&["status"])), 0, &explanation);
    until("the peer has no slots", || {
        own.done(&["status"]).contains("offers no job slots")
    });
    let tree = Fixture::with(&[("a", "")]);
    let ran = Ran(runner(&own, &tree.root(), &["--local-jobs=0"])
        .output()
        .unwrap());
    assert_output(
        &ran,
        2,
        &["spare: offers no job slots: run `peerd status` there"],
    );

    let address = format!("--peer={}", peer.ports().unwrap().work);
    let home = format!("--home={}", own.path("").display());
    let listed = tree.subcommand(&["peers", &home, &address]).all();
    assert!(listed.contains("offers no job slots"), "{listed}");
}

#[test]
fn a_peer_reduces_its_slots_to_the_file_limit_and_leaves_unchanged_limits_alone() {
    let own = Machine::new();
    let mut peer = Machine::new();
    befriend(&own, &peer);
    peer.remove_features("rlimit_nice");
    let start = peer.serving("start", &["--set", "work.jobs=128"]);
    let mut limited = Command::new("bash");
    let script = "ulimit -n 1024; [ $(ulimit -He) = 0 ] || ulimit -e 0; exec \"$@\"";
    limited
        .args(["-c", script, "bash"])
        .arg(start.get_program())
        .args(start.get_args())
        .env("FLOTILLA_HOME", peer.path(""));
    assert_output(
        &Ran(limited.output().unwrap()),
        0,
        &["too low for 128 parallel tests: running 96"],
    );
    assert_output(&Ran(peer.run(&["status"])), 0, &["jobs       96:"]);

    let tree = Fixture::with(&[("a", "")]);
    let address = peer.ports().unwrap().work.to_string();
    let ran = Ran(
        runner(&own, &tree.root(), &["--local-jobs=0", "--peer", &address])
            .output()
            .unwrap(),
    );
    assert_output(&ran, 0, &[]);
}
