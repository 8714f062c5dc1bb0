//! Checks which tests `--rerun-failed` runs, and its exit code, in everyday scenarios.

use std::fs;

use support::{BUILD_CONFIG, Fixture, Ran, add_runner_to_path, assert_output, runs};

/// A script that serves as each test of the suites `s` and `t`, and as the engine of a V8 build. It
/// logs the test's name, and fails if the file `NAME.fails` contains a shell condition that is
/// true. The condition can read the test's flags and seed from `$*`.
const TEST: &str = r#"#!/bin/sh
for word in "$0" "$@"; do case $word in *.js) name=$(basename "$word" .js);; esac; done
[ "$name" ] || exit 0
echo "$name" >> "$FIXTURE/ran"
run=$(grep -c "$name" "$FIXTURE/ran")
! { [ -e "$FIXTURE/$name.fails" ] && . "$FIXTURE/$name.fails"; }
"#;

/// The shell functions of the scenarios. `red` and `green` run `runner` and expect it to fail or
/// pass, and `R` runs `runner --rerun-failed`.
const PRELUDE: &str = r#"set -e
fail() { echo "${2:-true}" > "$1.fails"; }
fail_with() { fail "$1" "case \"\$0 \$*\" in *$2*) ;; *) false;; esac"; }
fix() { rm "$1.fails"; }
green() { runner "$@" >&2; }
red() { runner "$@" >&2 && exit 99 || [ $? = 1 ]; }
R() { runner --rerun-failed "$@"; }
"#;

/// Returns a project whose suite `s` has the tests a and b, and whose suite `t` has c.
fn project() -> Fixture {
    let tree = Fixture::empty();
    let settings = "jobs = 1\norder = 'listed'\nvariant-flags.jit = ['--jit']\nprofile.asan.gtest = 'asan/units'\n";
    tree.file("runner.toml", settings);
    for test in ["s/a", "s/b", "t/c"] {
        tree.file(&format!("test/{test}.js"), TEST);
        let suite = "files = '*.js'\nvariants = true\ncommand = 'sh {file} {flags} seed:{seed}'";
        tree.file(&format!("test/{}/suite.toml", &test[..1]), suite);
    }
    let units = "#!/bin/sh\ncase $1 in --gtest_list_tests) printf 'A.\\n  a\\n';; --gtest_filter=*) exit 1;; esac";
    tree.program("asan/units", units);
    tree
}

/// Returns a checkout of V8 with the test a, and a release and a debug build.
fn v8() -> Fixture {
    let tree = Fixture::with(&[("a", "")]);
    fs::remove_dir_all(tree.path("out")).unwrap();
    tree.file(
        "runner.toml",
        "variants = 'default'\noutdir = 'out/release'",
    );
    for build in ["release", "debug"] {
        let is_debug = format!(r#""is_debug": {}"#, build == "debug");
        let config = BUILD_CONFIG.replace(r#""is_debug": false"#, &is_debug);
        tree.file(&format!("out/{build}/v8_build_config.json"), config);
        tree.program(&format!("out/{build}/d8"), TEST);
    }
    tree
}

fn shell(tree: &Fixture, script: &str) -> Ran {
    let root = tree.root();
    let path = add_runner_to_path();
    Ran(tree.shell(&format!(
        "cd '{}'; {path}; unset TZ\n{PRELUDE}{script}",
        root.display()
    )))
}

/// The setup commands, the command to check, the tests that it must run, its exit code, and text
/// that it must print. If the text is empty, the command must print nothing to standard error.
type Scenario = (&'static str, &'static str, &'static str, i32, &'static str);

fn check(project: fn() -> Fixture, scenarios: &[Scenario]) {
    for &(actions, last, tests, code, text) in support::sample(scenarios) {
        let tree = project();
        let before = shell(&tree, actions);
        assert_eq!(before.code(), Some(0), "{actions}\n{}", before.all());
        let log = || fs::read_to_string(tree.path("ran")).unwrap_or_default();
        let earlier = log();
        let ran = shell(&tree, last);
        let ran_tests = Vec::from_iter(log()[earlier.len()..].lines()).join(" ");
        let context = format!("{actions}; {last}\n{}", ran.all());
        assert_eq!(
            (ran_tests.as_str(), ran.code()),
            (tests, Some(code)),
            "{context}"
        );
        assert!(ran.all().contains(text), "{context}");
        assert!(!text.is_empty() || ran.stderr().is_empty(), "{context}");
    }
}

#[test]
#[rustfmt::skip]
fn everyday_scenarios() {
    check(project, &[
        ("fail a; red; fix a", "R", "a", 0, ""),
        ("fail a; red; fix a; R", "R", "", 0, ""),
        ("", "R", "", 2, "no earlier run"),
        ("green s", "R t", "", 2, "no earlier run"),
        ("fail a; fail c; red; fix a; green s/a", "R", "c", 1, ""),
        ("fail a; red --fail-fast; fix a", "R", "a b c", 0, ""),
        ("fail a '[ $run = 1 ]'; green --retries 1", "R", "a", 0, ""),
        ("fail a; fail c; red; fix a; R s", "R s", "", 0, ""),
        ("fail a; red; rm test/s/a.js", "R", "", 0, "now deleted or skipped: s/a"),
        ("fail a; red; echo 's/a SKIP' > known-failures.txt", "R", "", 0, "now deleted or skipped: s/a"),
        ("fail a; red; rm test/s/a.js; green", "R", "", 0, ""),
        ("fail a; fail b; red; mv test/s/a.js test/s/d.js; fix b", "R", "b", 0, "now deleted or skipped: s/a"),
        ("fail_with a --jit; red --variants default,jit", "R", "", 1, "runner --variants default,jit --rerun-failed"),
        ("fail_with a --jit; red --variants default,jit; fail b; red; fix b", "R", "b", 0, ""),
        ("fail a; red --variants default,jit --fail-fast; fix a; green", "R", "", 0, ""),
        ("fail b; red; fix b; fail_with a --x; red --extra-flags=--x s/a", "R", "b", 1, "--extra-flags=--x --rerun-failed s/a"),
        ("fail_with a --x; red --extra-flags=--x; green", "R", "", 0, ""),
        ("green; red --profile asan", "R", "", 1, "runner --profile asan --rerun-failed"),
        ("fail_with a seed:77; red --random-seed 77", "R", "a", 1, "Restored from the failures: --random-seed=77"),
        ("fail a '[ \"$TZ\" = JST-9 ]'; (export TZ=JST-9; red)", "R", "a", 1, "TZ=JST-9"),
        ("fail a '[ $run = 2 ]'; red --stress 5", "R", "a", 0, ""),
    ]);
}

#[test]
#[rustfmt::skip]
fn a_rerun_restores_random_seeds_and_time_zones() {
    check(project, &[
        // Each test has its own stored seed, and keeps it for as long as it fails.
        ("fail_with a seed:7; fail_with c seed:8; red s --random-seed 7; red t --random-seed 8; red --rerun-failed",
         "R", "a c", 1, "2 failed"),
        ("fail_with a seed:77; red --random-seed 77", "R --random-seed 5", "a", 0, ""),
        ("fail_with a seed:77; red --random-seed 77; echo 'random-seed = 5' >> runner.toml", "R", "a", 1, ""),
        ("fail_with a seed:77; red --random-seed 77; green", "R 1", "a", 1, "Restored from the failures: --random-seed=77"),
        // The test only fails with the second round's seed, so the rerun must restore that seed.
        ("fail a 'if [ $run = 2 ]; then echo \"$*\" > seed; fi; grep -qse \"$*\" seed'; red --random-seed-stress-count 3", "R", "a", 1, ""),
        ("fail a '[ \"$TZ\" = JST-9 ]'; (export TZ=JST-9; red); red --rerun-failed", "R", "a", 1, "TZ=JST-9"),
        ("fail a '[ \"$TZ\" = JST-9 ]'; (export TZ=JST-9; red)", "export TZ=UTC; R", "a", 0, ""),
        ("fail a '[ \"$TZ\" = JST-9 ]'; (export TZ=JST-9; red)", "R", "a", 1, "env TZ=JST-9 runner s/a --no-capture"),
        ("fail a '[ \"$TZ\" = JST-9 ]'; (export TZ=JST-9; red)", "R --write-expectations", "a", 0, "1 passed"),
    ]);
}

#[test]
#[rustfmt::skip]
fn failures_of_the_last_run_under_other_settings() {
    check(project, &[
        ("fail_with a --jit; red --variants default,jit", "R --no-variants", "", 0, "not rerun: 1 test"),
        ("fail_with a --jit; red --variants default,jit", "R t", "", 0, ""),
        ("fail_with a --jit; red --variants default,jit", "R --exclude s/a", "", 0, ""),
        ("fail_with a --jit; red --variants default,jit; rm test/s/a.js", "R", "", 0, "now deleted or skipped: s/a"),
        ("green; fail_with a --x; red --extra-flags=--x; rm test/s/a.js", "R", "", 0, "now deleted or skipped: s/a"),
        ("green; fail_with a --x; red --extra-flags=--x; red --extra-flags=--x --rerun-failed", "R", "", 1, "--extra-flags=--x"),
        ("green; fail_with a --x; red --extra-flags=--x; fix a; R --extra-flags=--x", "R", "", 0, ""),
        ("fail_with a --x; red --extra-flags=--x", "R", "", 2, "--extra-flags=--x --rerun-failed"),
        // The test was flaky with other flags, but that run passed, so the rerun has nothing to
        // report.
        ("green; fail a '[ $run = 2 ]'; green --extra-flags=--x --retries 1", "R", "", 0, ""),
        ("fail c; red; rm -r test/t", "R", "", 0, "now deleted or skipped: t/c"),
        ("fail c; red; echo \"command = '{build}/e {file}'\" > test/t/suite.toml; echo \"files = '*.js'\" >> test/t/suite.toml", "R", "", 2, "needs a build"),
        ("green; fail a; export TOKEN=very-secret; red --env TOKEN --extra-flags=very-secret", "R", "", 1, "--extra-flags ${TOKEN}"),
    ]);
}

#[test]
#[rustfmt::skip]
fn after_an_edit_of_the_settings() {
    const FLAG: &str = "fail a; red; echo \"extra-flags = ['--x']\" >> runner.toml";
    check(project, &[
        (FLAG, "R", "a", 1, "1 failed"),
        (FLAG, "fix a; R", "a", 0, ""),
        (FLAG, "fix a; R >&2; R", "a", 0, "No tests to rerun"),
        (FLAG, "R s", "", 2, "runner --rerun-failed"),
        (FLAG, "R -j2 --no-network", "a", 1, "1 failed"),
        ("fail a; red -j2; echo \"extra-flags = ['--x']\" >> runner.toml", "R", "a", 1, "1 failed"),
        ("green; cp runner.toml old; echo \"extra-flags = ['--x']\" >> runner.toml; fail a; red; cp old runner.toml", "R", "a", 1, ""),
        ("cp runner.toml old; echo \"variants = 'jit'\" >> runner.toml; fail a; red; cp old runner.toml", "R", "a", 1, "1 failed"),
    ]);
}

#[test]
#[rustfmt::skip]
fn the_failures_of_another_engine_are_not_taken_over() {
    // Test `a` only fails on the engine in `old`, which was the last to run.
    const RED_ON_OLD: &str = r#"for dir in old new; do mkdir $dir; printf '#!/bin/sh\nENGINE=%s exec sh "$@"' $dir > $dir/js; chmod +x $dir/js; done
        sed -i 's/sh {file}/{shell} {file}/' test/s/suite.toml; echo "shell = 'js'" >> runner.toml; fail a '[ $ENGINE = old ]'
        (PATH=$PWD/new:$PATH; green); (PATH=$PWD/old:$PATH; red)"#;
    const ADVICE: &str = "runner --shell old/js --rerun-failed";
    check(project, &[
        (RED_ON_OLD, "PATH=$PWD/new:$PATH; R", "", 1, ADVICE),
        (RED_ON_OLD, "sed -i \"s|'js'|'new/js'|\" runner.toml; R", "", 1, ADVICE),
        (RED_ON_OLD, "PATH=$PWD/new:$PATH; R --shell old/js", "a", 1, "1 failed"),
        (RED_ON_OLD, "PATH=$PWD/new:$PATH; fix a; R --shell old/js >&2; R", "a", 0, "No tests to rerun"),
    ]);
    check(v8, &[(
        "green --outdir out/debug; fail_with a release/d8; red; sed -i s/release/debug/ runner.toml",
        "R", "", 1, "runner --outdir out/release --rerun-failed",
    )]);
}

#[test]
#[rustfmt::skip]
fn an_engine_in_path_is_the_same_through_every_link() {
    check(project, &[(
        "mkdir v26; ln -s \"$(command -v sh)\" v26/js; ln -s v26 one; ln -s v26 two; echo \"shell = 'js'\" >> runner.toml
         fail a; PATH=$PWD/one:$PATH; red; green t",
        "PATH=$PWD/two:$PATH; R", "a", 1, "",
    )]);
}

#[test]
#[rustfmt::skip]
fn after_a_run_was_killed() {
    // The second test kills `runner` as soon as `runs list` shows the run.
    const KILLED: &str = "fail a; fail b 'until runner runs list | grep -q running; do :; done; kill -KILL $PPID'
        green t; runner s >&2 || [ $? = 137 ]; fix a; fix b";
    check(project, &[
        (KILLED, "R t", "", 1, "never reached"),
        (KILLED, "green; R", "a b c", 0, "No tests to rerun"),
        // A run in progress also lacks a final event, but must not be mistaken for a killed run.
        ("green; fail c '! runner --rerun-failed'", "runner t", "c", 0, ""),
    ]);
}

#[test]
#[rustfmt::skip]
fn the_build_defaults_to_that_of_the_latest_run() {
    const RED: &str = "echo \"variants = 'default'\" > runner.toml; green --outdir out/release; fail_with a debug/d8; red --outdir out/debug";
    const NOTE: &str = "using --outdir out/debug, as in the latest run";
    check(v8, &[
        (RED, "R", "a", 1, NOTE),
        (RED, "R", "a", 1, "runner --outdir out/debug mjsunit/a"),
        (RED, "runner why mjsunit/a", "", 0, NOTE),
        (RED, "runner runs list", "", 0, NOTE),
        (RED, "runner", "", 2, "several builds"),
        (RED, "red --outdir out/release,out/debug; R", "a a a", 1, "using --outdir out/debug,out/release"),
        ("rm runner.toml", "R", "", 2, "several builds"),
    ]);
}

#[test]
#[rustfmt::skip]
fn several_builds() {
    const FAILS_IN_DEBUG: &str = "green; green --outdir out/debug; fail_with a debug/d8; red --outdir out/release,out/debug";
    check(v8, &[
        (FAILS_IN_DEBUG, "R --outdir out/debug", "a", 1, ""),
        (FAILS_IN_DEBUG, "R --outdir out/debug,out/release", "a", 1, "a (default, x64.debug)"),
        (FAILS_IN_DEBUG, "R", "", 1, "--outdir out/release,out/debug --rerun-failed"),
        (FAILS_IN_DEBUG, "R --outdir out/release", "", 0, "not rerun: 1 test"),
        (FAILS_IN_DEBUG, "runner history --outdir out/release,out/debug", "", 0, "FAIL, unexpected (2 runs)"),
        ("green; fail_with a debug/d8; red --outdir out/debug", "R", "", 1, "--outdir out/debug --rerun-failed"),
        ("fail_with a debug/d8; red --outdir out/debug; green", "R", "", 0, ""),
    ]);
}

#[test]
fn the_joint_history_of_several_builds_is_still_rerun() {
    let tree = v8();
    let both = "--outdir out/release,out/debug";
    assert_output(
        &shell(
            &tree,
            &format!("fail_with a debug/d8; red {both} --events log"),
        ),
        0,
        &[],
    );
    // Move the failure to where earlier versions stored it.
    let name = runs::lines(&runs::text(&tree, "log"))[0]["run"]["configuration"].clone();
    let joint = tree.path("out/.flotilla/history.sqlite");
    fs::rename(tree.path("out/debug/.flotilla/history.sqlite"), &joint).unwrap();
    let id = "mjsunit/a (default, x64.debug)";
    let key = flotilla_messages::history_key(id).cast_signed();
    let statements = format!(
        "UPDATE configurations SET name = '{}'; UPDATE tests SET id = '{id}', key = {key};
         UPDATE results SET test = {key}, run = NULL",
        name.as_str().unwrap()
    );
    rusqlite::Connection::open(joint)
        .unwrap()
        .execute_batch(&statements)
        .unwrap();

    assert_output(
        &shell(&tree, &format!("runner history {both}")),
        0,
        &["FAIL, unexpected"],
    );
    assert_output(
        &shell(&tree, &format!("fix a; R {both}")),
        0,
        &["1 test: 1 passed"],
    );
    assert_output(
        &shell(&tree, &format!("R {both}")),
        0,
        &["No tests to rerun"],
    );
}

#[test]
fn a_rerun_cannot_pass_if_the_history_is_not_writable() {
    let tree = v8();
    assert_output(&shell(&tree, "green; R"), 0, &["No tests to rerun"]);
    let file = tree.path("out/release/.flotilla/history.sqlite");
    let holder = rusqlite::Connection::open(&file).unwrap();
    holder.execute_batch("BEGIN IMMEDIATE").unwrap();
    assert_output(&shell(&tree, "R"), 5, &["results are not saved", "locked"]);
    drop(holder);

    // SQLite treats a file with this write version as read-only, even for root.
    let mut bytes = fs::read(&file).unwrap();
    bytes[18] = 3;
    fs::write(&file, &bytes).unwrap();
    assert_output(
        &shell(&tree, "fail a; red; R"),
        5,
        &["results are not saved", "readonly"],
    );

    bytes[..16].fill(0);
    fs::write(&file, &bytes).unwrap();
    assert_output(&shell(&tree, "R"), 5, &["damaged"]);
}
