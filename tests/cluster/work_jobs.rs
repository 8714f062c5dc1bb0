//! Tests of a real daemon's Work port, using hand-written clients.

use std::assert_matches;
use std::path::PathBuf;
use std::time::Duration;

use flotilla_daemon::Settings;
use flotilla_messages::inputs::Digest;
use flotilla_messages::packet::{EngineSpec, NativeEngine};
use flotilla_messages::port::local::{DaemonRequest, DaemonResponse};
use flotilla_messages::port::work::{JudgedRun, LeaseUpdate, RemoteLeaseResult, WorkMessage};
use flotilla_messages::{
    CommandArg, Judge, LineComparisonRules, Outcome, ProbeCommand, ProcessExit, TestProgram,
};
use flotilla_proxy::daemon_client;

use crate::cables::Cable;
use crate::harness::{Cluster, Polls, serial};
use crate::hostile::{in_two_chunks, pack};
use support::client::{Client, Files, lease};
use support::machine::processes_in;

/// The number of the peer that runs tests.
const PEER: usize = 0;

/// Starts a peer that works for this many others; it trusts each of them.
pub async fn peer_of(clients: usize) -> Cluster {
    peer_with(clients, |_, _| ()).await
}

/// The same with other settings.
async fn peer_with(clients: usize, change: fn(usize, &mut Settings)) -> Cluster {
    let mut cluster = Cluster::new(1 + clients);
    change(PEER, &mut cluster.peers[PEER].settings);
    cluster.up(PEER).await;
    for client in 1..=clients {
        cluster.approve(PEER, client).await;
    }
    cluster
}

pub async fn connect(cluster: &Cluster, who: usize) -> Client {
    let address = cluster.daemon(PEER).addresses().work;
    let identity = cluster.peers[who].identity();
    Client::connect(identity, cluster.peers[PEER].fingerprint, address)
        .await
        .unwrap()
}

/// Returns the peer's workspace for this client.
pub fn workspace(cluster: &Cluster, client: usize) -> PathBuf {
    let work = cluster.peers[PEER].home().path().join("work");
    work.join(cluster.peers[client].fingerprint.to_string())
        .join("root")
}

fn temporary(cluster: &Cluster) -> Vec<PathBuf> {
    let tmp = cluster.peers[PEER].home().path().join("work/tmp");
    let Ok(entries) = std::fs::read_dir(tmp) else {
        return Vec::new();
    };
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// Waits until a test has written this file, and returns its content.
async fn written(path: PathBuf) -> String {
    let mut polls = Polls::new();
    loop {
        match std::fs::read_to_string(&path) {
            Ok(text) if text.ends_with('\n') => return text.trim().to_owned(),
            _ => assert!(polls.next().await, "{} is not written", path.display()),
        }
    }
}

/// Waits until no process runs in this client's workspace.
async fn until_gone(cluster: &Cluster, client: usize) {
    let mut polls = Polls::new();
    while processes_in(&workspace(cluster, client)) > 0 {
        assert!(polls.next().await, "a process lives");
    }
}

#[actix_rt::test]
async fn a_peer_reports_the_output_the_difference_and_the_memory_of_a_late_test() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[
        (
            "late",
            "trap 'echo got TERM; exit 0' TERM; echo started; while :; do sleep 0.01; done",
        ),
        ("differs", "echo a; echo c"),
    ]);
    std::fs::write(files.root().join("test/differs.out"), "a\nb\n").unwrap();
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    let mut late = lease(1, "late");
    late.case.timeout = Duration::from_millis(300);
    late.case.term_grace = Some(Duration::from_secs(20));
    let mut differs = lease(2, "differs");
    differs.case.judge = Judge::Lines(LineComparisonRules {
        comments: false,
        exit_code_counts: true,
        skip_linker_warnings: true,
        skip_triple_hash_lines: true,
        skip_unknown_flags: false,
        skip_banners: false,
        every_block: false,
        blank_passes: false,
    });
    differs.case.expected_file = Some(CommandArg::Path("test/differs.out".into()));
    client.say(WorkMessage::Assign(vec![late, differs]));
    let endings = client.endings(2).await;
    let RemoteLeaseResult::Judged(JudgedRun {
        output,
        judgement,
        difference,
        ..
    }) = &endings[&1]
    else {
        panic!("{endings:?}")
    };
    assert_eq!(output.stdout.text(), "started\ngot TERM\n");
    assert_eq!(
        (judgement.outcome, output.exit, difference),
        (Outcome::Timeout, ProcessExit::Code(0), &None)
    );
    assert_eq!(
        output.started, None,
        "its clock is no business of the client's"
    );
    let RemoteLeaseResult::Judged(JudgedRun { difference, .. }) = &endings[&2] else {
        panic!("{endings:?}")
    };
    let wanted = "Output does not match expectation:\n--- test/differs.out\n+++ <actual>\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n";
    assert_eq!(difference.as_ref().unwrap().with_title(), wanted);
    client.done().await;
    cluster.end().await;
}

#[actix_rt::test]
async fn tests_are_run_and_judged_and_know_nothing_of_this_machine() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[
        (
            "good",
            "pwd; echo \"$0\"; echo \"$TMPDIR $HOME\"; cd \"$TMPDIR\" && pwd && echo x > y && mkdir -m 0 z",
        ),
        (
            "bad",
            "echo \"$LANG ${LD_PRELOAD-none} ${FLOTILLA_HOME-none}\" >&2; exit 3",
        ),
        ("quiet", "echo something"),
    ]);
    let mut client = connect(&cluster, 1).await;
    let credit = client.ready(&files).await;
    assert_eq!(credit, 10, "two jobs, and eight ahead");
    let mut quiet = lease(9, "quiet");
    quiet.keep_output = false;
    client.say(WorkMessage::Assign(vec![
        lease(7, "good"),
        lease(8, "bad"),
        quiet,
    ]));
    let endings = client.endings(3).await;
    let judged = |lease| match &endings[&lease] {
        RemoteLeaseResult::Judged(JudgedRun {
            output, judgement, ..
        }) => (output, judgement.outcome),
        other => panic!("{other:?}"),
    };
    let root = files.root().display();
    let (output, outcome) = judged(7);
    assert_eq!(outcome, Outcome::Pass);
    let expected = format!("{root}\n{root}/test/good.sh\n$TMPDIR $TMPDIR\n$TMPDIR\n");
    assert_eq!(output.stdout.text(), expected);
    let (output, outcome) = judged(8);
    assert_eq!(outcome, Outcome::Fail);
    assert_eq!(output.stderr.text(), "de_DE.UTF-8 none none\n");
    let (output, outcome) = judged(9);
    assert_eq!(
        (outcome, output.stdout.text().as_ref(), output.stdout.total),
        (Outcome::Pass, "", 0)
    );
    client.done().await;

    // The same tree again: no blob is requested, and no temporary file of the first job is left.
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    assert_eq!(client.wanted, 0);
    assert_eq!(temporary(&cluster).len(), 1);
    cluster.end().await;
}

#[actix_rt::test]
async fn a_packet_for_somebody_else_or_of_another_link_or_key_is_refused() {
    let cluster = peer_of(2).await;
    let files = Files::new(&[]);
    let root = files.tree().root;
    let mut last = [0; 32];
    for (number, words) in [
        "not for this peer",
        "another connection",
        "not by this link's key",
        "cannot be read",
    ]
    .into_iter()
    .enumerate()
    {
        let mut client = connect(&cluster, 1).await;
        client.turn().await;
        let mut packet = client.packet(&files, root);
        let mut signer = client.identity.signing_key().clone();
        match number {
            0 => packet.recipient = cluster.peers[2].fingerprint,
            // The value of the previous connection.
            1 => packet.exporter = last,
            2 => signer = cluster.peers[2].identity().signing_key().clone(),
            _ => {}
        }
        let mut signed = packet.sign(&signer).unwrap();
        if number == 3 {
            signed.truncate(50);
        }
        client.say(WorkMessage::Packet(signed.into()));
        let refusal = client.refusal().await;
        assert!(number == 3 || refusal.contains(words), "{refusal}");
        last = client.exporter;
    }
    cluster.end().await;
}

#[actix_rt::test]
async fn a_key_that_is_revoked_is_worked_for_no_longer() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[("long", "echo $$ > pid; exec sleep 1000")]);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    client.say(WorkMessage::Assign(vec![lease(1, "long")]));
    written(workspace(&cluster, 1).join("pid")).await;
    cluster.revoke(PEER, 1).await;
    client.end().await;
    until_gone(&cluster, 1).await;
    let address = cluster.daemon(PEER).addresses().work;
    let again = Client::connect(
        cluster.peers[1].identity(),
        cluster.peers[PEER].fingerprint,
        address,
    )
    .await;
    assert!(again.is_err());
    cluster.end().await;
}

#[actix_rt::test]
async fn clients_wait_in_a_queue_and_know_their_position() {
    let cluster = peer_with(3, serial).await;
    let files = Files::new(&[("good", "exit 0")]);
    let mut first = connect(&cluster, 1).await;
    first.ready(&files).await;
    let mut second = connect(&cluster, 2).await;
    assert_eq!(second.message().await, WorkMessage::Queue { ahead: 1 });
    let mut third = connect(&cluster, 3).await;
    assert_eq!(third.message().await, WorkMessage::Queue { ahead: 2 });
    // A client must not send a packet before its turn.
    second.say_packet(&second.packet(&files, files.tree().root));
    assert!(second.refusal().await.contains("turn"));
    assert_eq!(third.message().await, WorkMessage::Queue { ahead: 1 });
    first.say(WorkMessage::Assign(vec![lease(1, "good")]));
    first.endings(1).await;
    first.done().await;
    third.ready(&files).await;
    third.say(WorkMessage::Assign(vec![lease(1, "good")]));
    third.endings(1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_client_that_is_cut_off_leaves_nothing_behind_and_the_next_one_is_served() {
    let cluster = peer_with(2, serial).await;
    let files = Files::new(&[
        (
            "long",
            "setsid sleep 1000 & echo $TMPDIR > tmp; exec sleep 1000",
        ),
        ("good", "exit 0"),
    ]);
    let work = cluster.daemon(PEER).addresses().work;
    cluster.cables.status_port(PEER, work.port());
    let address = cluster.cables.lead(1, work);
    let peer = cluster.peers[PEER].fingerprint;
    let mut client = Client::connect(cluster.peers[1].identity(), peer, address)
        .await
        .unwrap();
    client.ready(&files).await;
    client.say(WorkMessage::Assign(vec![lease(1, "long")]));
    let at = workspace(&cluster, 1);
    let tmp = PathBuf::from(written(at.join("tmp")).await);
    assert!(tmp.is_dir() && processes_in(&at) >= 2);
    let mut next = connect(&cluster, 2).await;
    cluster.cable(PEER, 1, Cable::Cut);
    next.ready(&files).await;
    until_gone(&cluster, 1).await;
    assert!(!tmp.exists());
    next.say(WorkMessage::Assign(vec![lease(1, "good")]));
    next.endings(1).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_daemon_that_ends_leaves_nothing_behind() {
    let mut cluster = peer_of(1).await;
    let files = Files::new(&[(
        "long",
        "trap '' TERM; echo $$ > pid; while :; do sleep 1; done",
    )]);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    client.say(WorkMessage::Assign(vec![lease(1, "long")]));
    written(workspace(&cluster, 1).join("pid")).await;
    cluster.down(PEER).await;
    // This is not a refusal: the peer may be back soon.
    assert!(
        client
            .end()
            .await
            .to_string()
            .contains("closed by the peer: the test says so")
    );
    assert_eq!(temporary(&cluster), Vec::<PathBuf>::new());
    until_gone(&cluster, 1).await;
    // The store and the workspace are free for the next job.
    cluster.up(PEER).await;
    connect(&cluster, 1).await.ready(&files).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_case_with_paths_outside_the_root_fails_without_starting_its_program() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[("good", "exit 0")]);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    let mut absolute = lease(1, "good");
    absolute.case.program = TestProgram::Shell(CommandArg::Text("/bin/true".into()));
    let mut up = lease(2, "good");
    up.case.args = vec![CommandArg::Path("../../../identity.key".into())];
    let mut library = lease(3, "good");
    library.case.env.insert("LD_PRELOAD".into(), "/x.so".into());
    client.say(WorkMessage::Assign(vec![
        absolute,
        up,
        library,
        lease(4, "good"),
    ]));
    let endings = client.endings(4).await;
    for (lease, words) in [
        (1, "not below the root"),
        (2, "is outside the root"),
        (3, "LD_PRELOAD"),
    ] {
        match &endings[&lease] {
            RemoteLeaseResult::Failed {
                outcome: Outcome::Fail,
                reason,
            } => {
                assert!(reason.contains(words), "{reason}");
            }
            other => panic!("{other:?}"),
        }
    }
    assert_matches!(endings[&4], RemoteLeaseResult::Judged(_));
    cluster.end().await;
}

#[actix_rt::test]
async fn blobs_that_were_not_requested_are_refused() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[("good", "exit 0")]);
    let tree = files.tree();
    for (packs, words) in [
        (
            in_two_chunks(tree.root, b"text"),
            "arrived with the content of",
        ),
        (
            vec![pack(Digest::from_content(b"text"), b"text")],
            "not requested",
        ),
    ] {
        let mut client = connect(&cluster, 1).await;
        client.turn().await;
        client.say_packet(&client.packet(&files, tree.root));
        assert_eq!(client.message().await, WorkMessage::Want(vec![tree.root]));
        packs.into_iter().for_each(|pack| client.say(pack));
        let refusal = client.refusal().await;
        assert!(refusal.contains(words), "{refusal}");
    }
    let mut client = connect(&cluster, 1).await;
    client.turn().await;
    client.say(pack(Digest::from_content(b"text"), b"text"));
    assert!(client.refusal().await.contains("not requested"));
    cluster.end().await;
}

#[actix_rt::test]
async fn withdrawn_leases_end_once_whether_they_run_or_wait() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[("long", "exec sleep 1000"), ("good", "exit 0")]);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    client.say(WorkMessage::Assign(
        (1..=9).map(|number| lease(number, "long")).collect(),
    ));
    client.started(1).await;
    client.say(WorkMessage::Withdraw((1..=9).chain([77]).collect()));
    let endings = client.endings(9).await;
    assert!(
        endings
            .values()
            .all(|ending| *ending == RemoteLeaseResult::Withdrawn),
        "{endings:?}"
    );
    client.say(WorkMessage::Assign(vec![lease(10, "good")]));
    assert_matches!(client.endings(1).await[&10], RemoteLeaseResult::Judged(_));
    // More leases than the credit allows.
    client.say(WorkMessage::Assign(
        (11..=21).map(|number| lease(number, "long")).collect(),
    ));
    assert!(client.refusal().await.contains("10 leases"));
    cluster.end().await;
}

#[actix_rt::test]
async fn a_test_that_this_machine_cannot_run_has_no_verdict() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[]);
    files.put("bin/engine", "#!/no/such/interpreter\n", 0o755);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    client.say(WorkMessage::Assign(vec![lease(1, "good")]));
    match &client.endings(1).await[&1] {
        RemoteLeaseResult::ExecutorError { reason } => {
            assert!(reason.contains("interpreter"), "{reason}");
        }
        other => panic!("{other:?}"),
    }
    client.done().await;
    // A probe detects this before the first lease.
    let mut client = connect(&cluster, 1).await;
    client.turn().await;
    let mut packet = client.packet(&files, files.tree().root);
    let probes = vec![ProbeCommand::new(["bin/engine", "--version"])];
    packet.engine = EngineSpec::Native(NativeEngine {
        probes,
        ..NativeEngine::here()
    });
    client.say_packet(&packet);
    let refusal = client.refusal().await;
    assert!(
        refusal.contains("the engine does not work") && refusal.contains("interpreter"),
        "{refusal}"
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn claimed_slots_are_taken_from_the_guests_and_given_back() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[("long", "echo $$ > pid-$1; exec sleep 1000")]);
    let mut client = connect(&cluster, 1).await;
    assert_eq!(client.ready(&files).await, 10);
    let local = cluster.peers[PEER].home().local_endpoint();
    let mut own = daemon_client::DaemonClient::connect(local, &cluster.peers[PEER].identity())
        .await
        .unwrap();
    assert_eq!(
        own.ask(DaemonRequest::ClaimSlots { slots: 1 })
            .await
            .unwrap(),
        DaemonResponse::Done
    );
    assert_eq!(
        client.message().await,
        WorkMessage::Ready { credit: 9 },
        "one slot is left to it"
    );
    let numbered = |number: u64| {
        let mut lease = lease(number, "long");
        lease.case.args.push(CommandArg::Text(number.to_string()));
        lease
    };
    client.say(WorkMessage::Assign(vec![numbered(1), numbered(2)]));
    client.started(1).await;
    drop(own);
    loop {
        match client.message().await {
            WorkMessage::Ready { credit } => {
                assert_eq!(credit, 10);
                break;
            }
            WorkMessage::Updates(news) => {
                let second =
                    |news: &LeaseUpdate| matches!(news, LeaseUpdate::Started { lease: 2, .. });
                assert!(!news.iter().any(second), "two run where one slot is left");
            }
            other => panic!("{other:?}"),
        }
    }
    client.started(2).await;
    cluster.end().await;
}

#[actix_rt::test]
async fn a_test_is_returned_while_its_setup_goes_on() {
    let cluster = peer_of(1).await;
    let script = "echo >> setups; until [ -e go ]; do sleep 0.01; done";
    let files = Files::new(&[("setup", script), ("once", "[ $(wc -l < setups) = 1 ]")]);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    let with_setup = |number| {
        let setup = support::client::case("setup");
        let mut lease = lease(number, "once");
        let command = flotilla_messages::SetupCommand {
            program: setup.program,
            args: setup.args,
            env: setup.env,
            unset_env: setup.unset_env,
            timeout: setup.timeout,
        };
        lease.case.setup = Some(Box::new(command));
        WorkMessage::Assign(vec![lease])
    };
    client.say(with_setup(1));
    let root = workspace(&cluster, 1);
    let mut polls = Polls::new();
    while !root.join("setups").exists() {
        assert!(polls.next().await, "the setup does not start");
    }
    client.say(WorkMessage::Withdraw(vec![1]));
    assert_eq!(client.endings(1).await[&1], RemoteLeaseResult::Withdrawn);

    std::fs::write(root.join("go"), "").unwrap();
    client.say(with_setup(2));
    let endings = client.endings(1).await;
    assert_matches!(
        &endings[&2],
        RemoteLeaseResult::Judged(run) if run.output.exit.success(),
        "{endings:?}"
    );
    cluster.end().await;
}

#[actix_rt::test]
#[ignore = "needs autogroups"]
async fn the_session_of_a_job_has_a_lower_priority() {
    let cluster = peer_of(1).await;
    let files = Files::new(&[(
        "look",
        "until grep 'nice 5$' /proc/self/autogroup; do sleep 0.01; done",
    )]);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    client.say(WorkMessage::Assign(vec![lease(1, "look")]));
    let endings = client.endings(1).await;
    assert_matches!(
        &endings[&1],
        RemoteLeaseResult::Judged(run) if run.output.exit.success(),
        "{endings:?}"
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn a_test_whose_workspace_was_deleted_has_no_verdict() {
    let cluster = peer_of(1).await;
    let mut client = connect(&cluster, 1).await;
    client.ready(&Files::new(&[("passes", "true")])).await;
    std::fs::remove_dir_all(workspace(&cluster, 1)).unwrap();
    let mut known = lease(2, "passes");
    known.case.expectation.outcomes = vec![Outcome::Fail];
    client.say(WorkMessage::Assign(vec![lease(1, "passes"), known]));
    for ending in client.endings(2).await.into_values() {
        let reason = "its workspace was deleted".into();
        assert_eq!(ending, RemoteLeaseResult::ExecutorError { reason });
    }
    cluster.end().await;
}
