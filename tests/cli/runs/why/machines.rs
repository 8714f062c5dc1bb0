//! `runner why` explains where a test ran and why a peer was not used. Uses real daemons.

use std::fs;
use std::process::{Child, Command, Stdio};

use flotilla_messages::for_tests::reserved_udp_port;
use rustix::process::Signal;
use support::machine::Machine;
use support::runs::ended;
use support::{Fixture, until};

use super::{json, says, seconds};

/// A test that keeps a job slot until the tree has a file `go`. On a peer, where `FIXTURE` is not
/// set, it never ends.
const HELD: &str = "until [ -e \"$FIXTURE/go\" ]; do sleep 0.05; done";

/// A machine that runs tests, and a running peer; they trust each other.
struct Pair {
    own: Machine,
    peer: Machine,
    /// The peer's address, which is also its name in runs.
    name: String,
}

impl Pair {
    fn new(args: &[&str]) -> Self {
        let peer = Machine::new();
        let own = Machine::new();
        peer.done(&["approve", &own.pem()]);
        own.done(&["approve", &peer.pem()]);
        peer.start(args);
        Self {
            name: peer.ports().unwrap().work.to_string(),
            own,
            peer,
        }
    }

    fn start(&self, tree: &Fixture, args: &[&str]) -> Child {
        start(&self.own, tree, &[&["--peer", &self.name], args].concat())
    }

    /// Runs all tests on the peer.
    fn run_there(&self, tree: &Fixture, code: i32) {
        end(tree, self.start(tree, &["--local-jobs=0"]), code);
    }

    /// Asserts that both answers give this reason for not using the peer.
    fn was_not_used(&self, tree: &Fixture, reason: &str) {
        for question in ["mjsunit/a", "--peers"] {
            let text = says(tree, &[question], &[]);
            let is_it = |line: &str| {
                line.starts_with(&format!(" not used {}: ", self.name)) && line.contains(reason)
            };
            assert!(text.lines().any(is_it), "{text}");
        }
    }
}

fn start(own: &Machine, tree: &Fixture, args: &[&str]) -> Child {
    let mut command = tree.command(&[&["--variants=default", "--no-sorting"], args].concat());
    command
        .env("FLOTILLA_HOME", own.path(""))
        .env_remove("LD_LIBRARY_PATH");
    command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Lets the tests of a run end, and asserts its exit code.
fn end(tree: &Fixture, run: Child, code: i32) {
    tree.file("go", "");
    ended(run, code);
}

/// Asks about a run that goes on, until the answer has this part.
fn until_said(tree: &Fixture, question: &str, part: &str) {
    until(part, || {
        tree.subcommand(&["why", question]).stdout().contains(part)
    });
}

#[test]
fn ran_here_though_peers_were_there() {
    let pair = Pair::new(&["--set", "work.jobs=8"]);
    // This machine gets all tests, and is held until the peer has taken over the last one and
    // failed it.
    let tree = Fixture::with(&[
        ("a", HELD),
        ("b", "true"),
        ("c", "true"),
        ("d", "[ -n \"$FIXTURE\" ]"),
    ]);
    pair.peer.done(&["drain", "on"]);
    let run = pair.start(&tree, &["-j1"]);
    until_said(&tree, "mjsunit/d", "no peer was ready then");
    until_said(&tree, "--peers", "it is draining");
    pair.peer.done(&["drain", "off"]);
    until_said(&tree, "mjsunit/d", "to check");
    end(&tree, run, 0);
    let name = &pair.name;
    let checked = format!("this machine: to check the result from {name}");
    says(
        &tree,
        &["mjsunit/d"],
        &[
            "PASS on this machine",
            &checked,
            &format!("but not on {name}"),
        ],
    );
    says(
        &tree,
        &["mjsunit/a"],
        &["PASS on this machine", "no peer was ready then"],
    );
    says(&tree, &["--peers"], &["1 of its results were checked"]);
    says(
        &tree,
        &["--peers"],
        &[&format!(
            "differs {name}: as expected here, but not there: mjsunit/d"
        )],
    );
}

#[test]
fn not_used_because_it_is_not_trusted() {
    let own = Machine::new();
    let stranger = Machine::new();
    let port = format!("discovery.port={}", reserved_udp_port());
    for machine in [&own, &stranger] {
        let settings = [
            "discovery.enabled=true",
            "discovery.interfaces=[\"lo\"]",
            "discovery.name=bob",
            &port,
        ];
        machine.start(&settings.map(|setting| ["--set", setting]).concat());
    }
    let key = stranger.name();
    until("the stranger is seen", || !own.peer(&key).is_null());
    let tree = Fixture::with(&[("a", "")]);
    end(&tree, start(&own, &tree, &["--network"]), 0);
    for question in ["mjsunit/a", "--peers"] {
        says(
            &tree,
            &[question],
            &[&format!(
                "not used bob ({}): not trusted yet: run `peerd pair`",
                &key[..16]
            )],
        );
    }
}

#[test]
#[ignore = "needs glibc"]
fn not_used_because_the_engine_is_for_another_platform() {
    let mut engine = fs::read("/bin/true").unwrap();
    let version = engine
        .windows(8)
        .position(|bytes| bytes == b"GLIBC_2.")
        .unwrap();
    engine[version + 6] = b'9';
    let pair = Pair::new(&[]);
    let tree = Fixture::with(&[("a", "")]);
    tree.file("out/d8", engine);
    pair.run_there(&tree, 5);
    pair.was_not_used(&tree, "the engine needs GLIBC_9.");
}

#[test]
#[ignore = "needs root, namespaces"]
fn not_used_because_its_disk_is_full() {
    let pair = Pair::new(&[]);
    let tree = Fixture::with(&[("a", "")]);
    tree.file("test/mjsunit/large", vec![1; 2 << 20]);
    let disk = pair.peer.path("work");
    fs::create_dir_all(&disk).unwrap();
    let mount = Command::new("mount")
        .args(["-t", "tmpfs", "-o", "size=1m", "tmpfs"])
        .arg(&disk)
        .output()
        .unwrap();
    assert!(mount.status.success(), "{mount:?}");
    let ended = pair.start(&tree, &["--local-jobs=0"]).wait_with_output();
    Command::new("umount")
        .arg("-l")
        .arg(&disk)
        .status()
        .unwrap();
    assert_eq!(ended.unwrap().status.code(), Some(5));
    pair.was_not_used(&tree, "disk");
}

#[test]
fn not_used_because_the_run_was_too_short() {
    let pair = Pair::new(&[]);
    let tree = Fixture::with(&[("a", "")]);
    end(&tree, pair.start(&tree, &["--network-min-seconds=600"]), 0);
    pair.was_not_used(&tree, "the run was too short: peers are used after 600 s");
}

#[test]
fn not_used_because_it_was_busy_for_others_and_lost_for_those() {
    let pair = Pair::new(&["--set", "work.share=serial"]);
    let [other, tree] = [(); 2].map(|()| Fixture::with(&[("a", HELD)]));
    let first = pair.start(&other, &["--local-jobs=0", "--infra-wait=0"]);
    until_said(&other, "--peers", "it joined");
    let second = pair.start(&tree, &[]);
    until_said(&tree, "--peers", "other clients");
    end(&tree, second, 0);
    pair.was_not_used(&tree, "it was busy with other clients: 1 ahead of this run");
    pair.peer.send(Signal::KILL);
    end(&other, first, 5);
    says(&other, &["--peers"], &[&format!("lost {} at ", pair.name)]);
}

#[test]
fn slow_because_it_was_sent() {
    let pair = Pair::new(&[]);
    let tree = Fixture::with(&[("a", "")]);
    pair.run_there(&tree, 0);
    let text = says(
        &tree,
        &["mjsunit/a"],
        &[&format!("PASS on {}", pair.name), ", sent "],
    );
    let peer = &json(&tree, &["--peers"])["machines"]["peers"][&pair.name];
    assert!(
        peer["tests"] == 1 && peer["not_used"].is_null() && peer["bytes_sent"].as_u64() > Some(0),
        "{peer}"
    );
    assert_eq!(peer["busy"], seconds(&tree, "mjsunit/a", "run"));
    let has_waited = Some(seconds(&tree, "mjsunit/a", "listed")) < peer["joined"].as_f64();
    assert_eq!(text.contains(", inputs sent "), has_waited, "{text}");
}

#[test]
fn slow_because_of_the_peer() {
    let pair = Pair::new(&[]);
    let tree = Fixture::with(&[(
        "a",
        "[ -n \"$FIXTURE\" ] || sleep $(cat test/mjsunit/delay)",
    )]);
    super::run(&tree, &[], 0);
    tree.file(
        "test/mjsunit/delay",
        (2.0 * seconds(&tree, "mjsunit/a", "run") + 0.1).to_string(),
    );
    pair.run_there(&tree, 0);
    says(
        &tree,
        &["mjsunit/a"],
        &[&format!(
            "times as long on {} as on other machines",
            pair.name
        )],
    );
}
