//! Node's tests run on peers like all others.

use crate::harness::Cluster;
use support::{Fixture, Ran, runner_path};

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
        settings.work_settings.builtin = builtin.clone()
    })
    .await;
    cluster.befriend(0, 1).await;
    let peer = cluster.daemon(1).addresses().work.to_string();
    let mut command = fixture.command(&["--local-jobs=0", "--peer", &peer]);
    // Cargo sets the second for tests; the libraries that a script loads cannot be determined.
    command
        .env("FLOTILLA_HOME", cluster.peers[0].home().path())
        .env_remove("LD_LIBRARY_PATH");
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
