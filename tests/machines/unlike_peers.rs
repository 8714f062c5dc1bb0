//! A discovered peer on which a test could pass for the wrong reason is kept out, and a machine that cannot
//! protect its owner offers no slots.

use std::process::Command;

use support::machine::{Machine, befriend};
use support::{Fixture, Ran, assert_output};

use crate::elsewhere::differences::{run_behind, with_mount};
use crate::elsewhere::inputs::{BOTH_BUILDS, with_foreign_build};
use crate::runs::{runner, with_discovered};

/// Returns a project whose first test blocks its slot until a peer has joined, or the run has given up on it.
fn project(shell: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file("runner.toml", "");
    tree.file(
        "test/s/suite.toml",
        format!("files = '*.sh'\ncommand = '{shell} {{file}}'\n"),
    );
    tree.file(
        "test/s/a.sh",
        r#"[ ! -e events ] || until grep -Eq '"role":"(joined|out)"' events; do sleep 0.05; done"#,
    );
    for name in ["b", "c", "d"] {
        tree.file(&format!("test/s/{name}.sh"), "");
    }
    tree
}

fn on_network(own: &Machine, tree: &Fixture, args: &[&str]) -> Command {
    let options = [
        "-j1",
        "--network",
        "--network-min-seconds=0",
        "--events=events",
        "--order=listed",
    ];
    let mut command = runner(own, &tree.root(), &[&options, args].concat());
    command.current_dir(tree.root());
    command
}

/// Returns the words of the advice that starts with `option`.
fn advice<'a>(output: &'a str, option: &'a str) -> [&'a str; 2] {
    let (_, rest) = output.split_once(&format!("pass {option} ")).unwrap();
    [option, rest.split([';', ',', '\n']).next().unwrap()]
}

#[test]
fn an_unsent_variable_of_the_engine_keeps_discovered_peers_out() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = project("{shell}");
    tree.program("build/myjs", std::fs::read("/bin/sh").unwrap());
    let run = |args: &[&str]| {
        let mut command = on_network(&own, &tree, &[&["--shell=build/myjs"], args].concat());
        Ran(command.env("MYJS_GC", "stress").output().unwrap())
    };
    let kept_out = run(&["s/b"]);
    assert_output(
        &kept_out,
        0,
        &["all tests run on this machine: other machines would lack MYJS_GC"],
    );
    // Without `--network`, the notice appears when the peer would have joined. The test waits for
    // that notice.
    tree.file(
        "test/s/b.sh",
        "until grep -q notice.*MYJS_GC events; do sleep 0.05; done",
    );
    tree.file("runner.toml", "distribute = true");
    let mut unasked = tree.in_environment(support::runner_path());
    unasked
        .args([
            "--shell=build/myjs",
            "--events=events",
            "--network-min-seconds=0.1",
            "s/b",
        ])
        .current_dir(tree.root())
        .env("FLOTILLA_HOME", own.path(""))
        .env("MYJS_GC", "stress");
    let unasked = Ran(unasked.output().unwrap());
    assert_output(&unasked, 0, &["1 passed"]);
    assert_eq!(unasked.all().matches("would lack MYJS_GC").count(), 1);
    tree.file("test/s/b.sh", "");

    assert_output(
        &run(&advice(&kept_out.all(), "--env")),
        0,
        &["spare joined"],
    );
    for option in ["--peer=spare", "--local-jobs=0"] {
        assert_output(&run(&[option]), 0, &["spare joined", "MYJS_GC is not sent"]);
    }
}

#[test]
#[ignore = "needs root"]
fn only_an_explicit_locale_keeps_a_custom_suite_off_a_peer_that_lacks_it() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = project("sh");
    let here =
        with_mount("mount -t tmpfs none /usr/lib/locale && mkdir /usr/lib/locale/zz_ZZ.utf8");
    let run_with = |variable: &str, args: &[&str]| {
        let mut command = on_network(&own, &tree, args);
        run_behind(&here, command.env(variable, "zz_ZZ.UTF-8"))
    };
    for variable in ["LANG", "LC_PAPER"] {
        let unnamed = run_with(variable, &[]);
        assert_output(&unnamed, 0, &["spare joined"]);
        assert!(!unnamed.all().contains("zz_ZZ"), "{}", unnamed.all());
    }
    let run = |args: &[&str]| run_with("LC_ALL", args);
    for kept_out in [run(&[]), run_with("LANG", &["--env=LANG"])] {
        let printed = kept_out.all();
        assert_output(&kept_out, 0, &["it lacks the locale zz_ZZ.UTF-8\n"]);
        assert_eq!(printed.matches("zz_ZZ").count(), 1, "{printed}");
        assert!(!printed.contains("spare joined"), "{printed}");
    }
    let named = run(&["--peer=spare"]);
    assert_output(&named, 0, &["spare joined", "tests get the C locale there"]);

    tree.file(
        "test/t/suite.toml",
        "files = '*.sh'\ncommand = 'sh {file}'\nenv.LC_ALL = 'C'",
    );
    tree.file("test/t/a.sh", "");
    tree.file(
        "test/s/a.sh",
        "until grep -q 'test_finished.*spare' events; do sleep 0.05; done",
    );
    assert_output(
        &run(&[]),
        0,
        &[
            "it gets no tests of s\n",
            "4 tests ran on this machine",
            "1 on spare",
        ],
    );
}

/// Compiles `main` into a program that links zlib. Returns a command prefix under which the program
/// loads a different version of zlib than it does on peers.
fn with_other_zlib(tree: &Fixture, program: &str, main: &str) -> String {
    let headers = "#include <stdlib.h>\n#include <unistd.h>";
    tree.file(
        "main.c",
        format!("{headers}\nint main(int n, char **argv) {{ {main} }}"),
    );
    let script = "mkdir -p $(dirname $0) .upper; cc main.c -Wl,--no-as-needed -l:libz.so.1 -o $0
        library=$(realpath $(cc -print-file-name=libz.so.1))
        cp $library .upper/libz.so.1.999; ln -s libz.so.1.999 .upper/libz.so.1; dirname $library";
    let mut shell = tree.in_environment("sh");
    let dir = Ran(shell
        .args(["-ec", script, program])
        .current_dir(tree.root())
        .output()
        .unwrap())
    .stdout();
    let dir = dir.trim();
    with_mount(&format!(
        "mount -t overlay overlay -o lowerdir=.upper:{dir} {dir}"
    ))
}

#[test]
#[ignore = "needs root, cc"]
fn a_foreign_build_does_not_let_an_unlike_peer_run_the_native_one() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = with_foreign_build();
    let main = r#"return n > 3 && getenv("HERE") && system(getenv("HERE"));"#;
    let here = with_other_zlib(&tree, "builds/own/d8", main);
    for number in 0..20 {
        tree.test(&format!("t{number}"), "");
    }
    let options = [BOTH_BUILDS, "--infra-wait=0", "--max-fail=0"];
    let mut command = on_network(&own, &tree, &options);
    let wait_and_fail = r#"until grep -q '"role":"joined"' events; do sleep 0.05; done; exit 1"#;
    let ran = run_behind(&here, command.env("HERE", wait_and_fail));
    assert_output(&ran, 5, &["spare joined", "22 failed"]);
}

#[test]
#[ignore = "needs root, cc"]
fn another_version_of_a_system_library_keeps_a_discovered_peer_out() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = project("{shell}");
    let here = with_other_zlib(&tree, "build/myjs", r#"return execv("/bin/sh", argv);"#);
    let run = |args: &[&str]| {
        run_behind(
            &here,
            &on_network(&own, &tree, &[&["--shell=build/myjs"], args].concat()),
        )
    };
    let kept_out = run(&[]);
    assert_output(&kept_out, 0, &["instead of libz.so.1.999"]);
    assert!(
        !kept_out.all().contains("spare joined"),
        "{}",
        kept_out.all()
    );

    let sent = run(&advice(&kept_out.all(), "--inputs"));
    assert_output(&sent, 0, &["spare joined"]);
    assert!(!sent.all().contains("instead of"), "{}", sent.all());
    // `--peer` would exclude all other peers, so the message must not suggest it.
    assert!(!kept_out.all().contains("--peer"), "{}", kept_out.all());
    let named = run(&["--peer=spare"]);
    assert_output(&named, 0, &["spare joined", "instead of libz.so.1.999"]);
}

#[test]
#[ignore = "needs confinement"]
fn partial_confinement_only_suffices_by_default_if_it_blocks_signals() {
    let mut peer = Machine::unprivileged();
    peer.remove_features("landlock>5,namespaces");
    peer.require_confinement();
    let explanation = [
        "cannot keep tests from signaling your processes",
        "conf/apparmor/flotilla",
        "work.confine",
    ];
    assert_output(
        &Ran(peer.serving("start", &[]).output().unwrap()),
        0,
        &explanation,
    );
    peer.done(&["stop"]);
    peer.start(&["--set=work.confine=partial"]);
    assert_output(&Ran(peer.run(&["status"])), 0, &["partial"]);
    assert!(
        !peer
            .done(&["status"])
            .contains("cannot run tests for others")
    );
}

#[test]
#[ignore = "needs confinement"]
fn a_test_can_move_a_file_under_the_first_version_of_landlock() {
    let own = Machine::new();
    let mut peer = Machine::new();
    befriend(&own, &peer);
    peer.remove_features("landlock>1");
    peer.require_confinement();
    peer.start(&[]);
    let script =
        "cd /tmp && mkdir below && touch file && ln file below/file && ! touch /usr/planted";
    let tree = Fixture::with(&[("a", script)]);
    let address = peer.ports().unwrap().work.to_string();
    let mut command = runner(&own, &tree.root(), &["--local-jobs=0", "--peer", &address]);
    assert_output(&Ran(command.output().unwrap()), 0, &["1 passed"]);
}

#[test]
fn a_switch_in_the_environment_fails_a_test_on_a_peer_too() {
    let (own, _peers) = with_discovered(&["spare"]);
    let tree = project("sh");
    tree.file("test/s/b.sh", r#"[ -z "$GC_STRESS" ]"#);
    tree.file("test/s/c.sh", r#"[ -z "$REMOVED$SLURM_PROCID$TOKEN" ]"#);
    tree.file(
        "test/s/suite.toml",
        "files = '*.sh'\ncommand = 'sh {file}'\nunset-env = ['REMOVED']",
    );
    let mut command = on_network(&own, &tree, &["--local-jobs=0", "s/b", "s/c"]);
    command.envs([
        ("GC_STRESS", "1"),
        ("REMOVED", "1"),
        ("SLURM_PROCID", "0"),
        ("TOKEN", "10"),
    ]);
    assert_output(
        &Ran(command.output().unwrap()),
        1,
        &["FAIL  s/b", "1 passed, 1 failed"],
    );
}
