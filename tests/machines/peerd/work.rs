//! The Work port of the real `peerd`: its built-in shell, its settings for tests, its job process.

use std::assert_matches;
use std::fs;
use std::path::PathBuf;
use std::process::{Child, Stdio};

use flotilla_messages::packet::EngineSpec;
use flotilla_messages::port::work::{JudgedRun, RemoteLeaseResult, WorkMessage};
use flotilla_messages::{CommandArg, Outcome, TestProgram};
use rustix::process::Signal;
use support::client::{Client, Files, lease};
use support::machine::{Machine, processes_in, succeeded, until};

/// Starts a machine that works for others, and connects a client that it trusts.
async fn connected(settings: &str) -> (Machine, Machine, Client) {
    let peer = Machine::new();
    let own = Machine::new();
    fs::write(peer.path("peerd.toml"), settings).unwrap();
    peer.done(&["approve", &own.pem()]);
    peer.start(&[]);
    let name = peer.home().identity().unwrap().fingerprint();
    let identity = own.home().identity().unwrap();
    let client = Client::connect(identity, name, peer.ports().unwrap().work)
        .await
        .unwrap();
    (peer, own, client)
}

#[actix_rt::test]
async fn scripts_run_on_the_peers_own_shell_with_its_owners_variables() {
    let settings = "[work]\njobs = 1\n[work.env]\nPATH = \"/owner\"\n";
    let (peer, own, mut client) = connected(settings).await;
    let files = Files::new(&[("env", "echo $PATH")]);
    files.put(
        "test/hello.js",
        "print('hello'); undefined_function();\n",
        0o644,
    );
    let tree = files.tree();
    client.turn().await;
    let mut packet = client.packet(&files, tree.root);
    packet.engine = EngineSpec::Builtin;
    client.say_packet(&packet);
    client.ship(&tree).await;
    let mut script = lease(1, "hello");
    script.case.program = TestProgram::Builtin;
    script.case.args = vec![CommandArg::Path("test/hello.js".into())];
    client.say(WorkMessage::Assign(vec![script, lease(2, "env")]));
    let endings = client.endings(2).await;
    let RemoteLeaseResult::Judged(JudgedRun {
        output, judgement, ..
    }) = &endings[&1]
    else {
        panic!("{endings:?}")
    };
    assert_eq!(judgement.outcome, Outcome::Fail);
    let said = output.stdout.text();
    let path = format!("{}/test/hello.js:1:", files.root().display());
    assert!(
        said.starts_with("hello\n") && said.contains(&path),
        "{said}"
    );
    let RemoteLeaseResult::Judged(JudgedRun { output, .. }) = &endings[&2] else {
        panic!("{endings:?}")
    };
    assert_eq!(output.stdout.text(), "/owner\n");
    client.done().await;
    // The log names the client, its job and the result.
    until("the log tells", || {
        peer.log()
            .contains("2 tests ran, 1 of them with unexpected results")
    });
    let log = peer.log();
    assert!(
        log.contains(&format!(
            "starting a job of {}: tree {}",
            own.name(),
            tree.root
        )),
        "{log}"
    );
    assert!(
        log.contains("1 tests so far, for the built-in shell"),
        "{log}"
    );
    assert!(
        log.contains("environment variables not passed on: LD_PRELOAD"),
        "{log}"
    );
}

#[actix_rt::test]
async fn the_log_names_the_first_tests_that_cannot_be_started_and_why() {
    let (peer, _own, mut client) = connected("").await;
    let files = Files::new(&[]);
    files.put("bin/foreign", "#!/no/such/loader\n", 0o755);
    files.put("bin/plain", "", 0o644);
    client.ready(&files).await;
    for (number, name) in (0..12).zip(["foreign", "plain"].into_iter().cycle()) {
        let mut lease = lease(number, &format!("{name}{number}\nforged"));
        lease.case.program = TestProgram::Shell(CommandArg::Path(format!("bin/{name}")));
        client.say(WorkMessage::Assign(vec![lease]));
        client.endings(1).await;
    }
    client.done().await;
    until("the job is over", || peer.log().contains("12 were not run"));
    let log = peer.log();
    let lines: Vec<_> = log
        .lines()
        .filter(|line| line.contains("cannot run "))
        .collect();
    assert_eq!(lines.len(), 10, "{log}");
    assert!(
        ["foreign0", "bin/foreign", "its interpreter"]
            .iter()
            .all(|part| lines[0].contains(part)),
        "{log}"
    );
    assert!(
        ["plain1", "bin/plain", "not executable"]
            .iter()
            .all(|part| lines[1].contains(part)),
        "{log}"
    );
}

/// Regression: the count was up to a second old.
#[actix_rt::test]
async fn status_counts_a_test_from_its_start_to_its_end() {
    let (peer, _own, mut client) = connected("").await;
    client
        .ready(&Files::new(&[("long", "exec sleep 1000")]))
        .await;
    client.say(WorkMessage::Assign(vec![lease(1, "long")]));
    client.started(1).await;
    assert!(peer.done(&["status"]).contains(": 1 running"));
    client.say(WorkMessage::Withdraw(vec![1]));
    client.endings(1).await;
    assert!(peer.done(&["status"]).contains(": 0 running"));
}

#[actix_rt::test]
async fn no_test_outlives_a_daemon_that_is_killed() {
    let (peer, own, mut client) = connected("").await;
    let files = Files::new(&[(
        "long",
        "setsid sleep 1000 & trap '' TERM; echo $$ > pid; while :; do sleep 1; done",
    )]);
    client.ready(&files).await;
    client.say(WorkMessage::Assign(vec![lease(1, "long")]));
    // From here on the link may be silent while the test waits for files.
    client.started(1).await;
    let at: PathBuf = peer.path("work").join(own.name()).join("root");
    until("the test runs", || {
        at.join("pid").exists() && processes_in(&at) >= 2
    });
    peer.send(Signal::KILL);
    client.end().await;
    until("the processes are gone", || processes_in(&at) == 0);
    // The next daemon cleans up what the killed one left, and reports it.
    let started = peer.serving("start", &[]).output().unwrap();
    assert!(String::from_utf8_lossy(&started.stderr).contains("did not shut down cleanly"));
    let name = peer.home().identity().unwrap().fingerprint();
    let work = peer.ports().unwrap().work;
    let mut client = Client::connect(own.home().identity().unwrap(), name, work)
        .await
        .unwrap();
    client.ready(&files).await;
    assert_eq!(client.wanted, 0);
    assert_eq!(fs::read_dir(peer.path("work/tmp")).unwrap().count(), 1);
    assert!(!at.join("pid").exists());
}

/// Runs `peerd stop` while lease 1 runs and lease 2 waits. Lease 1 ends once its workspace has a
/// file `go`.
async fn stop_during_a_test(peer: &Machine, client: &mut Client) -> Child {
    client
        .ready(&Files::new(&[(
            "held",
            "until [ -e go ]; do sleep 0.02; done",
        )]))
        .await;
    client.say(WorkMessage::Assign(vec![
        lease(1, "held"),
        lease(2, "held"),
    ]));
    client.started(1).await;
    let stop = peer
        .command(&["stop"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    assert_eq!(client.message().await, WorkMessage::Draining);
    stop
}

#[actix_rt::test]
async fn stop_lets_the_running_test_end_and_returns_the_others() {
    let (peer, own, mut client) = connected("[work]\njobs = 1\n").await;
    let stop = stop_during_a_test(&peer, &mut client).await;
    assert_eq!(client.endings(1).await[&2], RemoteLeaseResult::Withdrawn);
    peer.refused(&["drain", "off"], 1, &["shutting down"]);
    fs::write(peer.path("work").join(own.name()).join("root/go"), "").unwrap();
    let ending = &client.endings(1).await[&1];
    assert_matches!(
        ending,
        RemoteLeaseResult::Judged(run) if run.judgement.outcome == Outcome::Pass
    );
    assert!(client.end().await.to_string().contains("it has drained"));
    assert!(succeeded(stop.wait_with_output().unwrap()).starts_with("waiting up to 60 s"));
    assert!(
        !peer.log().contains("work.drain"),
        "it waited for the limit"
    );
}

#[actix_rt::test]
async fn the_limit_a_signal_and_stop_now_each_end_the_wait_for_a_test() {
    for (limit, how) in [(0, "limit"), (1000, "signal"), (1000, "now")] {
        let (peer, _own, mut client) =
            connected(&format!("[work]\njobs = 1\ndrain = {limit}\n")).await;
        let stop = stop_during_a_test(&peer, &mut client).await;
        match how {
            "signal" => peer.send(Signal::TERM),
            "now" => {
                let mut now = peer.command(&["stop", "--now"]);
                succeeded(
                    actix_rt::task::spawn_blocking(move || now.output())
                        .await
                        .unwrap()
                        .unwrap(),
                );
            }
            _ => {}
        }
        assert!(
            client.end().await.to_string().contains("shutting down"),
            "{how}"
        );
        succeeded(stop.wait_with_output().unwrap());
    }
}

#[actix_rt::test]
async fn a_client_waits_from_drain_on_to_drain_off() {
    let (peer, _own, mut first) = connected("").await;
    first.turn().await;
    peer.done(&["drain", "on"]);
    first.end().await;
    assert!(
        peer.done(&["status"])
            .contains("0 running for guests, draining")
    );
    let mut client = Client::connect(first.identity, first.peer, peer.ports().unwrap().work)
        .await
        .unwrap();
    assert_eq!(client.message().await, WorkMessage::Draining);
    peer.done(&["drain", "off"]);
    client.ready(&Files::new(&[])).await;
}

#[actix_rt::test]
async fn a_serial_peer_lets_the_second_client_wait() {
    let (peer, own, mut first) = connected("[work]\nshare = \"serial\"\n").await;
    first.turn().await;
    let mut second = Client::connect(
        own.home().identity().unwrap(),
        first.peer,
        peer.ports().unwrap().work,
    )
    .await
    .unwrap();
    assert_eq!(second.message().await, WorkMessage::Queue { ahead: 1 });
}

#[actix_rt::test]
async fn a_test_that_needs_more_time_than_the_peer_allows_has_no_verdict() {
    let (_peer, _own, mut client) = connected("[work]\nmax-test-seconds = 1\n").await;
    client
        .ready(&Files::new(&[("long", "exec sleep 1000")]))
        .await;
    let mut modest = lease(2, "long");
    modest.case.timeout = std::time::Duration::from_secs(1);
    client.say(WorkMessage::Assign(vec![lease(1, "long"), modest]));
    let endings = client.endings(2).await;
    let reason = "the test took more than 1 s (work.max-test-seconds)".into();
    assert_eq!(endings[&1], RemoteLeaseResult::ExecutorError { reason });
    assert_matches!(
        &endings[&2],
        RemoteLeaseResult::Judged(run) if run.judgement.outcome == Outcome::Timeout
    );
}
