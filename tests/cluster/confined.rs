//! Checks that a trusted peer's tests are confined, using the real process pool.

use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};

use flotilla_messages::port::work::{JudgedRun, RemoteLeaseResult, WorkMessage};
use flotilla_messages::{CommandArg, ConfinementLevel, Judge, Outcome, OutputTemplateRules};
use flotilla_pool::executor::ExecutorEventKind;
use flotilla_sandbox::confine::ConfinementPolicy;
use flotilla_sandbox::job_process::{JobEventHandlers, JobProcess, JobSetup};

use crate::harness::Cluster;
use support::client::{Client, Files, lease};

/// Starts a peer that works for two others.
async fn three() -> Cluster {
    let cluster = Cluster::start(3).await;
    cluster.approve(0, 1).await;
    cluster.approve(0, 2).await;
    cluster
}

async fn connect(cluster: &Cluster, who: usize) -> Client {
    let address = cluster.daemon(0).addresses().work;
    Client::connect(
        cluster.peers[who].identity(),
        cluster.peers[0].fingerprint,
        address,
    )
    .await
    .unwrap()
}

fn workspace(cluster: &Cluster, who: usize) -> PathBuf {
    cluster.peers[0]
        .home()
        .path()
        .join("work")
        .join(cluster.peers[who].fingerprint.to_string())
        .join("root")
}

/// Runs these scripts as tests of the first client, and returns the outcome and the output of each.
/// In the scripts, `can COMMAND` fails the test unless the command succeeds, and `cannot COMMAND`
/// fails it unless the command fails.
async fn results(cluster: &Cluster, scripts: &[(&str, String)]) -> Vec<(Outcome, String)> {
    const WORDS: &str = "can() { \"$@\" || { echo \"cannot: $*\"; exit 1; }; }\n\
                         cannot() { if \"$@\"; then echo \"can: $*\"; exit 1; fi; }\n";
    let scripts: Vec<_> = scripts
        .iter()
        .map(|(name, text)| (*name, format!("{WORDS}{text}\nexit 0")))
        .collect();
    let borrowed: Vec<_> = scripts
        .iter()
        .map(|(name, text)| (*name, text.as_str()))
        .collect();
    let files = Files::new(&borrowed);
    let mut client = connect(cluster, 1).await;
    client.ready(&files).await;
    let leases = borrowed
        .iter()
        .zip(1..)
        .map(|((name, _), number)| lease(number, name));
    client.say(WorkMessage::Assign(leases.collect()));
    let endings = client.endings(scripts.len()).await;
    client.done().await;
    let told = |ending: RemoteLeaseResult| match ending {
        RemoteLeaseResult::Judged(JudgedRun {
            output, judgement, ..
        }) => (
            judgement.outcome,
            format!("{}{}", output.stdout.text(), output.stderr.text()),
        ),
        other => panic!("{other:?}"),
    };
    endings.into_values().map(told).collect()
}

async fn all_pass(cluster: &Cluster, scripts: &[(&str, String)]) {
    for ((outcome, said), (name, _)) in results(cluster, scripts).await.into_iter().zip(scripts) {
        assert_eq!(outcome, Outcome::Pass, "{name}: {said}");
    }
}

fn shown(path: &Path) -> std::path::Display<'_> {
    path.display()
}

#[actix_rt::test]
#[ignore = "needs confinement"]
async fn a_test_reads_neither_the_identity_nor_another_clients_workspace_and_writes_to_its_own_alone()
 {
    let cluster = three().await;
    // Another client's workspace, with a file in it.
    let mut other = connect(&cluster, 2).await;
    other.ready(&Files::new(&[("secret", "exit 0")])).await;
    other.done().await;
    let theirs = workspace(&cluster, 2);
    assert!(theirs.join("test/secret.sh").exists());
    let outside = tempfile::tempdir().unwrap();
    fs::write(outside.path().join("file"), "before").unwrap();
    let home = cluster.peers[0].home().path().to_owned();
    let outside = outside.path().to_owned();
    let home_shown = shown(&home);
    let theirs_shown = shown(&theirs);
    let at = shown(&outside);
    all_pass(
        &cluster,
        &[
            ("own", "can touch new \"$TMPDIR/new\"; can cat test/own.sh /etc/passwd > /dev/null".into()),
            ("key", format!("cannot cat {home_shown}/data/identity.key; cannot ls {home_shown}/data")),
            (
                "theirs",
                format!(
                    "cannot cat {theirs_shown}/test/secret.sh; cannot ls {theirs_shown}; \
                     cannot touch {theirs_shown}/new; cannot rm {theirs_shown}/test/secret.sh"
                ),
            ),
            (
                "outside",
                format!(
                    "cannot touch {at}/new; cannot mkdir {at}/dir; cannot cp /dev/null {at}/file; cannot rm {at}/file; \
                     can ln -s {at}/file link; cannot cat link; cannot ln {at}/file hard; touch {home_shown}/new"
                ),
            ),
            ("blobs", format!("cannot ls {home_shown}/blobs; cannot touch {home_shown}/blobs/new")),
        ],
    )
    .await;
    assert_eq!(fs::read_to_string(outside.join("file")).unwrap(), "before");
    assert_eq!(fs::read_dir(&outside).unwrap().count(), 1);
    assert!(theirs.join("test/secret.sh").exists() && !theirs.join("new").exists());
    assert!(
        !home.join("new").exists(),
        "a job with its own /tmp writes there"
    );
    fs::remove_dir_all(&outside).unwrap();
    cluster.end().await;
}

#[actix_rt::test]
#[ignore = "needs confinement"]
async fn an_expected_file_is_not_read_through_a_link_that_a_test_left() {
    let cluster = three().await;
    let key = cluster.peers[0].home().path().join("data/identity.key");
    let link = format!("ln -s {} test/link.out", key.display());
    let files = Files::new(&[("link", &link), ("good", "exit 0")]);
    let mut client = connect(&cluster, 1).await;
    client.ready(&files).await;
    client.say(WorkMessage::Assign(vec![lease(1, "link")]));
    client.endings(1).await;
    // If the expected file were read through the link, the difference would reveal its content.
    let mut through = lease(2, "good");
    through.case.expected_file = Some(CommandArg::Path("test/link.out".into()));
    through.case.judge = Judge::Template {
        fails: false,
        basename: "good".into(),
        exit_code_counts: true,
        rules: OutputTemplateRules::default(),
    };
    client.say(WorkMessage::Assign(vec![through]));
    let endings = client.endings(1).await;
    let RemoteLeaseResult::Failed { reason, .. } = &endings[&2] else {
        panic!("{endings:?}")
    };
    assert!(
        reason.starts_with("cannot read the expected output") && reason.contains("test/link.out"),
        "{reason}"
    );
    client.done().await;
    cluster.end().await;
}

#[actix_rt::test]
#[ignore = "needs confinement"]
async fn a_test_cannot_signal_the_daemon() {
    let cluster = three().await;
    let own = std::process::id();
    let script = format!("cannot kill -0 {own}; cannot kill -USR1 {own}; sleep 60 & can kill $!");
    all_pass(&cluster, &[("signal", script)]).await;
    cluster.end().await;
}

#[actix_rt::test]
#[ignore = "needs confinement"]
async fn a_test_cannot_reach_the_ports_of_its_daemon() {
    // bash is the only shell that can open TCP connections.
    let cluster = three().await;
    let port = cluster.daemon(0).addresses().work.port();
    assert!(
        std::net::TcpStream::connect(("127.0.0.1", port)).is_ok(),
        "it is there"
    );
    let script = format!("cannot /bin/bash -c 'exec 3<>/dev/tcp/127.0.0.1/{port}'");
    all_pass(&cluster, &[("connect", script)]).await;
    cluster.end().await;
}

#[actix_rt::test]
#[ignore = "needs confinement"]
async fn the_clients_root_leads_to_the_workspace_unless_it_would_expose_or_replace_something() {
    let cluster = three().await;
    let home = cluster.peers[0].home().path().display().to_string();
    let key = cluster.peers[0].home().key_file();
    let roots = [
        ("/home/ada/v8", true),
        ("/tmp/ada/v8", true),
        ("/", false),
        ("/usr", false),
        ("/usr/src/v8", false),
        (&home, false),
        ("/home/ada/../../etc/v8", false),
        ("/home/ada/../v8", false),
    ];
    let both_spellings = roots
        .iter()
        .flat_map(|root| [(*root, false), (*root, true)]);
    for ((root, is_linked), is_logical) in both_spellings {
        let script = format!(
            "set -e; test {} -e '{root}/test/check.sh'; test ! -e '{}'; test -x /usr/bin/env; test -s /etc/passwd",
            if is_linked { "" } else { "!" },
            key.display()
        );
        let files = Files::new(&[("check", &script)]);
        let mut client = connect(&cluster, 1).await;
        let tree = files.tree();
        let mut packet = client.packet(&files, tree.root);
        if is_logical {
            packet.client_root = "/disk/v8".into();
            packet.logical_root = Some(root.into());
        } else {
            packet.client_root = root.into();
        }
        client.turn().await;
        client.say_packet(&packet);
        client.ship(&tree).await;
        client.say(WorkMessage::Assign(vec![lease(1, "check")]));
        let endings = client.endings(1).await;
        client.done().await;
        assert_matches!(&endings[&1], RemoteLeaseResult::Judged(run) if run.judgement.outcome == Outcome::Pass, "{root}");
    }
    cluster.end().await;
}

/// Runs on any kernel.
#[actix_rt::test]
async fn a_test_can_fill_neither_the_disk_with_one_file_nor_leave_a_core() {
    let cluster = three().await;
    let script = r#"can test "$(ulimit -Hc)" = 0; can test "$(ulimit -Hf)" != unlimited; can test "$(ulimit -Hn)" -le 4096"#;
    all_pass(&cluster, &[("limits", script.into())]).await;
    cluster.end().await;
}

/// Regression: the supervisor dropped the job process's exit code, so the test was blamed.
#[actix_rt::test]
async fn a_job_process_that_cannot_set_itself_up_blames_no_test() {
    let confinement = ConfinementPolicy {
        level: ConfinementLevel::Off,
        ..ConfinementPolicy::full()
    };
    let setup = JobSetup {
        root: "/does/not/exist".into(),
        ..JobSetup::bare(confinement)
    };
    let (sender, mut events) = tokio::sync::mpsc::unbounded_channel();
    let owner = JobEventHandlers::new(move |event| drop(sender.send(event)));
    let command = [support::peerd_path().into(), "--job-process".into()];
    let process = JobProcess::start(&command, &setup, owner).unwrap();
    process.run(lease(0, "true"), false);

    let event = events.recv().await.unwrap();
    assert_matches!(event, ExecutorEventKind::Lost { .. });
}
