//! Situations in which a run could look better than it is: passing without running a test, or
//! reporting results for stale content.

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use proptest::prelude::*;
use support::{Fixture, Ran, assert_output, runner_path};

/// A GoogleTest binary with the tests `A.Good` and `A.Exits`, which obeys variables as the real one
/// does.
const UNITS: &str = r#"#!/bin/sh
only=${GTEST_FILTER:-${TESTBRIDGE_TEST_ONLY:-*}}
for arg; do case $arg in --gtest_filter=*) only=${arg#*=};; --gtest_list_tests) list=1;; esac; done
if [ $list ]; then
  echo A.; for test in Good Exits; do case A.$test in $only) echo "  $test";; esac; done; exit
fi
[ "$GTEST_REPEAT" != 0 ] || exit 0
echo "[ RUN      ] $only"
[ $only != A.Exits ] || { echo 'units.cc:5: Failure'; exit 0; }
[ -n "$GTEST_BRIEF" ] || echo "[       OK ] $only"
"#;

/// Returns a tree with nothing but the suite `s` of shell scripts.
fn scripts(more_toml: &str, tests: &[(&str, &str)]) -> Fixture {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        format!("kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {{file}}'\n{more_toml}"),
    );
    for (name, script) in tests {
        tree.file(&format!("test/s/{name}.sh"), script);
    }
    tree
}

/// Runs a shell script in a mount namespace of its own. `$RUNNER` runs the tree.
fn with_mounts(tree: &Fixture, script: &str) -> Ran {
    let mut command = tree.in_environment("unshare");
    command
        .args(["--mount", "sh", "-ec", script])
        .current_dir(tree.root())
        .env("RUNNER", runner_path());
    Ran(command.env_remove("GITHUB_ACTIONS").output().unwrap())
}

#[test]
fn a_google_test_passes_only_if_it_says_so_whatever_the_environment() {
    let own = Fixture::new();
    own.file(
        "test/unittests/suite.toml",
        "kind = 'gtest'\nprogram = '{build}/unittests'\n",
    );
    let of_v8 = Fixture::new();
    of_v8.file("test/unittests/unittests.status", "[]");
    let variables = [
        ("GTEST_FILTER", "A.Good"),
        ("TESTBRIDGE_TEST_ONLY", "A.Good"),
        ("GTEST_REPEAT", "0"),
        ("GTEST_BRIEF", "1"),
    ];
    for tree in [own, of_v8] {
        tree.program("out/unittests", UNITS);
        for (name, value) in variables {
            let ran = Ran(tree
                .command(&["--no-variants", "unittests"])
                .env(name, value)
                .output()
                .unwrap());
            assert_output(
                &ran,
                1,
                &[
                    "2 tests: 1 passed, 1 failed",
                    "FAIL  unittests/A.Exits",
                    "GoogleTest reported a failure",
                ],
            );
        }
    }
}

#[test]
fn a_shard_that_only_the_environment_asks_for_is_announced() {
    let tree = scripts("", &[("a", ""), ("b", "")]);
    let mut command = tree.command(&["--list"]);
    command
        .env("GTEST_TOTAL_SHARDS", "2")
        .env("GTEST_SHARD_INDEX", "0");
    assert_output(
        &Ran(command.output().unwrap()),
        0,
        &["only shard 1 of 2, due to GTEST_SHARD_INDEX"],
    );
}

#[test]
fn a_missing_expected_file_hides_no_crash() {
    let tests = [
        ("crashes", "kill -SEGV $$"),
        ("aborts", "echo the stack; kill -ABRT $$"),
        ("ends", ""),
    ];
    let tree = scripts("[judge]\nexpected = '{dir}/{name}.out'\n", &tests);
    assert_output(&tree.run(&["s/crashes"]), 1, &["CRASH  s/crashes"]);
    assert_output(
        &tree.run(&["s/aborts"]),
        1,
        &[
            "CRASH  s/aborts",
            "error: killed by signal 6 (SIGABRT)",
            "the stack",
        ],
    );
    assert_output(
        &tree.run(&["s/ends"]),
        1,
        &["ends.sh:1: error: cannot read the expected output"],
    );
    tree.file("known.txt", "s/ends FAIL\n");
    let known = format!("--expectations={}", tree.path("known.txt").display());
    assert_output(
        &tree.run(&["s/ends", &known]),
        1,
        &["Expected FAIL, but for another reason"],
    );
}

#[test]
fn flaky_tests_pass_by_default_in_a_tree_that_is_not_v8s() {
    let tree = scripts("", &[("a", "[ -e once ] || { : >once; exit 1; }")]);
    assert_output(&tree.run(&["--rerun-failures-count=1"]), 0, &["1 flaky"]);
}

#[test]
fn a_list_of_known_failures_loses_nothing_about_tests_that_did_not_run() {
    let tests = [
        ("a", "exit 1"),
        ("b", "exit 1"),
        ("c", "exit 1"),
        ("d", "exit 1"),
    ];
    let tree = scripts("[judge]\nskip-exit-code = 77\n", &tests);
    let known = tree.path("known.txt");
    let write = |more: &[&str], code| {
        let ran = tree.run(
            &[
                &[
                    "-j1",
                    "--no-sorting",
                    "--write-expectations",
                    known.to_str().unwrap(),
                ],
                more,
            ]
            .concat(),
        );
        assert_output(&ran, code, &[]);
        let text = fs::read_to_string(&known).unwrap();
        let names = text
            .lines()
            .filter_map(|line| line.strip_circumfix("s/", " FAIL"));
        BTreeSet::from_iter(names).into_iter().collect::<String>()
    };
    assert_eq!(write(&[], 0), "abcd");

    tree.file("test/s/a.sh", "kill -INT $PPID; exec tail -f /dev/null");
    assert_eq!(write(&[], 3), "abcd", "interrupted");
    tree.file("test/s/a.sh", "");
    assert_eq!(write(&["s/a"], 0), "bcd", "the others were not selected");
    tree.file("test/s/b.sh", "exit 77");
    fs::remove_file(tree.path("test/s/c.sh")).unwrap();
    assert_eq!(write(&[], 0), "bd", "b skipped itself, and c is gone");
}

#[test]
fn annotations_name_files_relative_to_a_workspace_that_is_a_link() {
    let tree = scripts("", &[("a", "exit 1")]);
    let elsewhere = Fixture::new();
    symlink(tree.root(), elsewhere.path("workspace")).unwrap();
    let mut command = tree.command(&[]);
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_WORKSPACE", elsewhere.path("workspace"));
    assert_output(
        &Ran(command.env_remove("GITHUB_STEP_SUMMARY").output().unwrap()),
        1,
        &["::error file=test/s/a.sh,"],
    );
}

#[test]
fn a_failure_that_only_a_peer_has_is_in_every_report() {
    // Peers do not get the runner's environment. Tests here wait until the peer has ended one test
    // and begins the next.
    let meeting = Fixture::new();
    let script = r#"[ -n "$BEGUN" ] || { echo the clue; exit 1; }; until [ -e "$BEGUN" ]; do sleep 0.05; done"#;
    let tree = scripts(
        "",
        &["a", "b", "c", "d", "e", "f"].map(|name| (name, script)),
    );
    let launch = format!(
        "--launch={runner} worker -j1 --store={}",
        meeting.path("store").display(),
        runner = support::quoted_runner()
    );
    let reports = [
        "--junitout=r.xml",
        "--json-test-results=r.json",
        "--events=r.ndjson",
        "--logfile=r.tap",
    ];
    let mut command = tree.command(&[&["--local-jobs=1", "-t300", &launch], &reports[..]].concat());
    command
        .current_dir(meeting.root())
        .env("BEGUN", meeting.path("begun"));
    let run = command
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    support::until("the peer has failed", || {
        let log = fs::read_to_string(meeting.path("r.ndjson")).unwrap_or_default();
        log.lines()
            .filter(|line| line.contains("test_started") && line.contains("launch-1"))
            .count()
            > 1
    });
    meeting.file("begun", "");
    let ran = Ran(run.wait_with_output().unwrap());
    assert_output(&ran, 0, &["DIFFERS  s/", "the clue", "6 passed"]);
    for report in ["r.xml", "r.json", "r.ndjson", "r.tap"] {
        assert!(
            fs::read_to_string(meeting.path(report))
                .unwrap()
                .contains("the clue"),
            "{report}"
        );
    }
}

#[test]
#[ignore = "needs root, namespaces"]
fn a_worker_that_cannot_start_programs_fails_no_test() {
    let script = r#"mkdir store; mount -t tmpfs -o noexec store store
        "$RUNNER" --no-config --local-jobs=0 --infra-wait=1 --launch "'$RUNNER' worker --store=$PWD/store/s""#;
    let ran = with_mounts(&scripts("", &[("a", "")]), script);
    assert_output(&ran, 5, &["store/s/0/work", "mounted noexec", "--store"]);
    assert!(!ran.all().contains("--inputs"), "{}", ran.all());
}

#[test]
#[ignore = "needs root, namespaces"]
fn an_update_does_not_record_an_oom_kill() {
    let tree = scripts(
        "",
        &[
            ("hog", "echo oom_kill 1 >vmstat; kill -KILL $$"),
            ("fails", "false"),
        ],
    );
    tree.file("vmstat", "oom_kill 0\n");
    let live = with_mounts(
        &tree,
        r#"mount --bind vmstat /proc/vmstat; "$RUNNER" --write-expectations"#,
    );
    for ran in [
        live,
        tree.subcommand(&["runs", "replay", "--write-expectations"]),
    ] {
        assert_output(&ran, 1, &["a lower -j", "by hand:\n  s/hog CRASH\n"]);
    }
    let list = support::runs::text(&tree, "known-failures.txt");
    assert!(
        list.contains("s/fails FAIL") && !list.contains("hog"),
        "{list}"
    );
}

/// Nothing but its content tells the second file from the first: tmpfs does not notice writes
/// through `mmap`.
#[test]
#[ignore = "needs root, namespaces, python3"]
fn a_large_file_on_a_file_system_without_reliable_times_is_read_in_each_run() {
    let tree = scripts("", &[("a", "head -c1 data/large | grep -q 0")]);
    let script = r#"mkdir data; mount -t tmpfs data data; yes 0 | head -c 2000000 >data/large
        until [ $(($(date +%s) - $(stat -c %Z data/large))) -gt 3 ]; do sleep 0.1; done
        run() { "$RUNNER" --no-config --local-jobs=0 --launch "'$RUNNER' worker --store=$XDG_CACHE_HOME/s"; }
        run
        python3 -c 'import mmap; f = open("data/large", "r+b"); m = mmap.mmap(f.fileno(), 0); m[0] += 1'
        run"#;
    let ran = with_mounts(&tree, script);
    assert_output(&ran, 1, &["1 passed", "1 failed"]);
}

#[test]
fn the_limit_on_threads_is_named_without_a_panic() {
    // Stacks that do not fit into the address space have the same effect, and need no root.
    let tree = scripts("", &[("a", "")]);
    let mut command = tree.in_environment("sh");
    command
        .args([
            "-c",
            r#"ulimit -v 40000000 && exec "$0" --no-config -j64"#,
            runner_path(),
        ])
        .current_dir(tree.root());
    let ran = Ran(command
        .env("RUST_MIN_STACK", (1_u64 << 30).to_string())
        .output()
        .unwrap());
    assert_output(&ran, 5, &["the limit on processes and threads"]);
    assert!(!ran.all().contains("panicked"), "{}", ran.all());
}

/// The kinds of trees, by how they divide tests among shards.
#[derive(Clone, Copy, Debug)]
enum Kind {
    V8(u32, u32),
    Node,
    Custom,
    Test262,
}

/// Returns a tree whose tests `t0`, `t1`, ... pass, fail, or fail only the first time, for 0, 1
/// and 2.
fn tree_of(kind: Kind, fates: &[u8]) -> Fixture {
    let tree = match kind {
        Kind::V8(9.., _) => Fixture::new(),
        Kind::V8(major, minor) => {
            let tree = Fixture::new();
            tree.file(
                "include/v8-version.h",
                format!("#define V8_MAJOR_VERSION {major}\n#define V8_MINOR_VERSION {minor}\n"),
            );
            tree.file(
                "out/v8_build_config.json",
                support::BUILD_CONFIG.replacen('{', r#"{"v8_use_snapshot": true,"#, 1),
            );
            tree.file("tools/testrunner/local/execution.py", "");
            tree.file(
                "tools/run-tests.py",
                "VARIANTS = ['default']\nTEST_MAP = {'default': ['mjsunit']}\n",
            );
            tree.file("out/x64.release/.keep", "");
            fs::copy(tree.path("out/d8"), tree.path("out/x64.release/d8")).unwrap();
            tree
        }
        Kind::Node => Fixture::node(&[("parallel/test-t0.js", "")]),
        Kind::Custom => scripts("", &[]),
        Kind::Test262 => {
            let tree = Fixture::empty();
            ["features.txt", "harness/assert.js", "harness/sta.js"]
                .iter()
                .for_each(|file| tree.file(file, ""));
            tree
        }
    };
    for (number, fate) in fates.iter().enumerate() {
        let flaky = format!("[ -e once{number} ] || {{ : >once{number}; exit 1; }}");
        let script = ["", "exit 1", &flaky][usize::from(*fate)];
        match kind {
            Kind::V8(..) => tree.test(&format!("t{number}"), script),
            Kind::Node => tree.file(&format!("test/parallel/test-t{number}.js"), script),
            Kind::Custom => tree.file(&format!("test/s/t{number}.sh"), script),
            Kind::Test262 => {
                let code = if *fate == 0 { "" } else { "throw 1;" };
                tree.file(
                    &format!("test/x/t{number}.js"),
                    format!("/*---\nflags: [noStrict]\n---*/\n{code}"),
                );
            }
        }
    }
    tree
}

fn names(tree: &Fixture, options: &[&str]) -> Vec<String> {
    let ran = tree.run(&[&["--list", "--variants=default"], options].concat());
    assert_matches!(ran.code(), Some(0 | 2), "{}", ran.all());
    ran.stdout()
        .lines()
        .filter(|line| line.contains('/'))
        .map(String::from)
        .collect()
}

/// Checks the shards of a CI, each of which has a tree and a history of its own.
fn check_shards(kind: Kind, fates: &[u8], count: usize, narrowing: &[&str]) {
    let mut all = names(&tree_of(kind, fates), narrowing);
    let mut in_shards = Vec::new();
    let fate = |name: &String| fates[number_in(name).unwrap()];
    for number in 1..=count {
        let tree = tree_of(kind, fates);
        let shard = [
            format!("--shard-count={count}"),
            format!("--shard-run={number}"),
        ];
        let options = [&[shard[0].as_str(), &shard[1]], narrowing].concat();
        let own = names(&tree, &options);
        if own.is_empty() {
            continue;
        }
        tree.run(
            &[
                &["--variants=default", "--rerun-failures-count=1"],
                &options[..],
            ]
            .concat(),
        );

        let with = |more: &[&str]| names(&tree, &[&options[..], more].concat());
        let those = |wanted: &dyn Fn(u8) -> bool| {
            Vec::from_iter(own.iter().filter(|it| wanted(fate(it))).cloned())
        };
        assert_eq!(
            with(&["--rerun-failed"]),
            those(&|fate| fate != 0),
            "{kind:?}"
        );
        assert_eq!(
            with(&["-E", "failed(last)"]),
            those(&|fate| fate != 0),
            "{kind:?}"
        );
        assert_eq!(
            with(&["-E", "not failed(last)"]),
            those(&|fate| fate == 0),
            "{kind:?}"
        );
        in_shards.extend(own);
    }
    all.sort();
    in_shards.sort();
    assert_eq!(in_shards, all, "{kind:?}");
    assert!(!all.is_empty(), "{kind:?}");
}

/// Returns the only digit after the directory of a test's name.
fn number_in(name: &str) -> Option<usize> {
    let own = name.rsplit('/').next()?;
    own.chars()
        .find_map(|char| char.to_digit(10))
        .map(|digit| digit as usize)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: if support::runs_whole_matrices() { 8 } else { 1 },
        max_shrink_iters: 20,
        ..ProptestConfig::default()
    })]

    #[test]
    fn shards_partition_the_suite_whatever_their_histories(
        fates in proptest::collection::vec(0..3_u8, 3..9),
        count in 2..4_usize,
        narrowing in proptest::sample::select(vec![&[][..], &["-E", "not name(*t1)"]]),
    ) {
        for kind in [Kind::V8(13, 8), Kind::V8(6, 3), Kind::V8(5, 4), Kind::Node, Kind::Custom, Kind::Test262] {
            check_shards(kind, &fates, count, narrowing);
        }
    }
}

#[test]
fn the_report_of_a_sanitizer_is_shown_although_the_expected_file_is_missing() {
    let tree = scripts(
        "[judge]\nexpected = '{dir}/{name}.out'\n",
        &[("a", "echo AddressSanitizer >&2; exit 1")],
    );
    assert_output(
        &tree.run(&[]),
        1,
        &["cannot read the expected output", "AddressSanitizer"],
    );
}

#[test]
fn no_report_of_an_earlier_run_survives_a_wrong_option_or_a_kill_while_tests_are_listed() {
    let tree = scripts("", &[("a", "")]);
    tree.file("runner.toml", "junit = 'junit.xml'\n");
    let is_green =
        || fs::read_to_string(tree.path("junit.xml")).is_ok_and(|it| it.contains(r#"errors="0""#));
    let run = |args: &[&str]| {
        let mut command = Command::new(runner_path());
        command
            .current_dir(tree.root())
            .env("HOME", tree.path("home"))
            .env_remove("XDG_CONFIG_HOME");
        command
            .args(["--no-network", "--no-history"])
            .args(args)
            .output()
            .unwrap()
            .status
            .code()
    };
    for wrong in [
        ["--test-list", "no-such-file"],
        ["--update", "--write-expectations"],
    ] {
        assert_eq!((run(&[]), is_green()), (Some(0), true));
        assert_eq!((run(&wrong), is_green()), (Some(2), false), "{wrong:?}");
    }
    assert_eq!((run(&[]), is_green()), (Some(0), true));
    tree.file(
        "test/g/suite.toml",
        "kind = 'gtest'\nprogram = '{root}/units'\n",
    );
    tree.program("units", "#!/bin/sh\nkill -KILL $PPID\n");
    assert_eq!((run(&["g"]), is_green()), (None, false));
}

#[test]
fn a_run_that_cannot_start_replaces_neither_a_list_nor_the_target_of_a_link() {
    let tree = scripts("", &[("a", "")]);
    let outside = tempfile::NamedTempFile::new().unwrap();
    let [list, link] =
        ["known.txt", "link.xml"].map(|name| tree.path(name).to_str().unwrap().to_owned());
    tree.file("known.txt", "s/a FAIL\n");
    assert_output(
        &tree.run(&["--write-expectations", &list, "--junitout", &list]),
        2,
        &["two reports to one file"],
    );
    assert_output(
        &tree.run(&["--conformance", &list]),
        2,
        &["--conformance works only"],
    );
    assert_eq!(fs::read_to_string(&list).unwrap(), "s/a FAIL\n");

    // A run with invalid settings writes no report through a link either.
    symlink(outside.path(), &link).unwrap();
    assert_output(
        &tree.run(&["--profile", "none", "--junitout", &link]),
        2,
        &[],
    );
    assert_eq!(fs::read(outside.path()).unwrap(), b"");
}
