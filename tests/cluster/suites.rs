//! Every kind of suite runs on peers: custom suites, Node's tests, and test262, whose files the
//! peer assembles from the tree it received.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;

use support::test262::checkout;
use support::{Fixture, Ran, runner_path};

use crate::equality::cluster_with_shells;
use crate::harness::Cluster;

#[actix_rt::test]
async fn own_suites_run_on_peers() {
    let fixture = Arc::new(Fixture::new());
    fixture.copy("conf/suites", "test");
    // A V8 checkout: only those of its directories are sent that are known to be needed.
    fixture.file("tools/testrunner/none.py", "");
    fixture.file(
        "include/v8-version.h",
        "#define V8_MAJOR_VERSION 9\n#define V8_MINOR_VERSION 2\n",
    );
    // Tests that are programs and need a file of another directory.
    let toml = "kind = 'files'\nfiles = '*.sh'\ncommand = '{file} {root}/data'\ninputs = ['data']\n\
                [judge]\nstdout = '^forty-two$'\n";
    fixture.file("test/programs/suite.toml", toml);
    fixture.file("test/programs/a.sh", "#!/bin/sh\ncat \"$1/answer\"\n");
    std::fs::set_permissions(
        fixture.path("test/programs/a.sh"),
        std::fs::Permissions::from_mode(0o755),
    )
    .unwrap();
    fixture.file("data/answer", "forty-two\n");
    let builtin = vec![runner_path().into(), "shell".into()];
    let cluster = Cluster::start_with(2, |_, settings| {
        settings.work_settings.builtin = builtin.clone();
    })
    .await;
    cluster.befriend(0, 1).await;
    let peer = cluster.daemon(1).addresses().work.to_string();
    let home = cluster.peers[0].home();
    let run = |args: &[&str]| {
        let mut command = fixture.command(args);
        command
            .args(["--local-jobs=0", "--peer", &peer])
            .env("FLOTILLA_HOME", home.path());
        // Cargo sets it for tests; the libraries that a script loads cannot be determined.
        async move {
            Ran(actix_rt::task::spawn_blocking(move || command.output())
                .await
                .unwrap()
                .unwrap())
        }
    };
    let ran = run(&["files", "gtest", "list", "programs", "--shell=builtin"]).await;
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    for part in ["12 tests: ", &format!("11 on {peer}")] {
        assert!(
            ran.stdout().contains(part),
            "{part:?} is not in {}",
            ran.all()
        );
    }
    // Results on the peer are judged as on this machine.
    fixture.file("data/answer", "forty-one\n");
    fixture.file("test/files/greet.out", "hello, you\n");
    let ran = run(&["files", "programs", "--shell=builtin"]).await;
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    for part in [
        "-hello, you",
        "stdout does not match \"^forty-two$\"",
        "2 failed",
    ] {
        assert!(
            ran.stdout().contains(part),
            "{part:?} is not in {}",
            ran.all()
        );
    }
    // What tests say about themselves counts there, too, and a setup command runs there once.
    let toml = "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file}'\nsetup = 'sh {suite}/data/make'\n\
                [judge]\nskip-exit-code = 77\n[[expect]]\ntests = '*'\ngroup = 'all'\n";
    fixture.file("test/settings/suite.toml", toml);
    fixture.file("test/settings/data/make", "echo made >>made\n");
    fixture.file("test/settings/skips.sh", "echo no disk; exit 77\n");
    fixture.file(
        "test/settings/leaves.sh",
        "sleep 1000 & until grep -q sleep /proc/$!/comm; do :; done; [ $(wc -l <made) = 1 ]\n",
    );
    let ran = run(&["settings", "-p", "verbose"]).await;
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    for part in [
        format!("settings/skips default: SKIP (on {peer}): exit code 77: no disk\n"),
        format!("settings/leaves default: pass (on {peer}); left behind: sleep (pid "),
    ] {
        assert!(
            ran.stdout().contains(&part),
            "{part:?} is not in {}",
            ran.all()
        );
    }
    assert!(
        !fixture.path("made").exists(),
        "it ran in the peer's copy of the tree"
    );
    // An engine that a command names as an argument exists only on this machine.
    fixture.file(
        "test/engine/suite.toml",
        "kind = 'files'\nfiles = '*.js'\ncommand = 'true {shell} {file}'\n",
    );
    fixture.file("test/engine/a.js", "");
    let ran = run(&["engine", "--shell=/bin/true"]).await;
    assert!(
        ran.stderr()
            .contains("a command refers to /bin/true, which is outside the checkout"),
        "{}",
        ran.all()
    );
    cluster.end().await;
}

#[actix_rt::test]
async fn a_peer_gets_the_tree_without_v8_and_runs_one_serial_test_at_a_time() {
    let port = "mkdir $TMPDIR/port && sleep 0.1 && rmdir $TMPDIR/port";
    let inputs = "test -f deps/uv/README -a -f src/node_version.h -a ! -e deps/v8/large -a ! -e out/Release/obj";
    let fixture = Fixture::node(&[
        ("parallel/test-inputs.js", inputs),
        (
            "parallel/test-files.js",
            "test -f /dev/stdout && touch $NODE_TEST_DIR/a",
        ),
        (
            "parallel/test-icu-minimum-version.js",
            "test -f deps/v8/src/objects/intl-objects.h",
        ),
        // parallel/test-net-connect-options-fd adds some 65 bytes to this path, for a socket.
        (
            "parallel/test-socket.js",
            "test $(realpath --relative-to=. $NODE_TEST_DIR | wc -c) -le 40",
        ),
        ("abort/test-core.js", "test $(ulimit -Hc) = 0"),
        ("sequential/test-a.js", port),
        ("sequential/test-b.js", port),
        ("message/a.js", "echo $0 >&2; exit 1"),
        ("message/a.out", "*%(basename)s"),
    ]);
    fixture.file("deps/v8/large", "");
    fixture.file("deps/v8/src/objects/intl-objects.h", "");
    fixture.file("out/Release/obj/large", "");
    let builtin = vec![runner_path().into(), "shell".into()];
    let cluster = Cluster::start_with(2, |_, settings| {
        settings.work_settings.builtin = builtin.clone();
    })
    .await;
    cluster.befriend(0, 1).await;
    let peer = cluster.daemon(1).addresses().work.to_string();
    let mut command = fixture.command(&["--local-jobs=0", "--peer", &peer]);
    // Cargo sets the second for tests; the libraries that a script loads cannot be determined.
    command.env("FLOTILLA_HOME", cluster.peers[0].home().path());
    let ran = Ran(actix_rt::task::spawn_blocking(move || command.output())
        .await
        .unwrap()
        .unwrap());
    assert!(
        ran.code() == Some(0) && ran.stdout().contains(&format!("8 on {peer}")),
        "{}",
        ran.all()
    );
    assert!(!ran.all().contains("alone"), "{}", ran.all());
}

/// Returns the verdict of each half, by name. The place in parentheses after the verdict is left
/// out.
fn verdicts(ran: &Ran) -> BTreeMap<String, String> {
    let lines = ran.stdout();
    let done = lines.lines().filter(|line| line.starts_with("test262/"));
    done.filter_map(|line| line.rsplit_once(": "))
        .map(|(name, verdict)| {
            (
                name.to_owned(),
                verdict
                    .split_whitespace()
                    .next()
                    .unwrap_or_default()
                    .to_owned(),
            )
        })
        .collect()
}

#[actix_rt::test]
async fn a_checkout_of_test262_has_the_same_verdicts_on_a_peer() {
    let fixture = Arc::new(checkout());
    let cluster = cluster_with_shells(2).await;
    let peer = cluster.daemon(1).addresses().work.to_string();
    let home = cluster.peers[0].home();
    let run = |more: &[&str]| {
        let mut command =
            fixture.command(&["-p", "verbose", "--no-history", "--exit-after-n-failures=0"]);
        command.args(more).env("FLOTILLA_HOME", home.path());
        async move {
            Ran(actix_rt::task::spawn_blocking(move || command.output())
                .await
                .unwrap()
                .unwrap())
        }
    };
    let here = run(&["--no-network"]).await;
    assert_eq!(here.code(), Some(1), "{}", here.all());
    let there = run(&["--local-jobs=0", "--confirm-failures=off", "--peer", &peer]).await;
    assert_eq!(there.code(), Some(1), "{}", there.all());
    assert!(
        there.stdout().contains(&format!("on {peer}")),
        "{}",
        there.all()
    );
    let told = there.all();
    let here = verdicts(&here);
    let there = verdicts(&there);
    assert!(
        here.len() > 25 && here["test262/language/module/imports default module"] == "pass",
        "{here:?}"
    );
    assert_eq!(here, there, "{told}");
    cluster.end().await;
}
