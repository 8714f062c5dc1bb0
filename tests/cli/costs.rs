//! A small run only reads what it selects.

use std::fs;

use support::runs::text;
use support::test262::checkout;
use support::{Fixture, Ran, assert_output, runner_path, until};

/// Runs `runner`, and returns the paths that it and its children opened.
fn opened(tree: &Fixture, args: &[&str]) -> String {
    let mut strace = tree.in_environment("strace");
    strace
        .args(["-fy", "-o.trace", "-etrace=/^open", runner_path()])
        .args(args);
    assert_output(
        &Ran(strace.current_dir(tree.root()).output().unwrap()),
        0,
        &[],
    );
    text(tree, ".trace")
}

#[test]
#[ignore = "needs strace"]
fn a_shard_opens_only_its_own_files() {
    let tree = checkout();
    for number in 0..400 {
        tree.file(
            &format!("test/own/t{number}.js"),
            "/*---\nflags: [noStrict]\n---*/",
        );
    }
    until("the frontmatter is cached", || {
        !opened(&tree, &["--list", "own"]).contains("own/t")
    });
    let trace = opened(&tree, &["--shard=1/20", "own"]);
    let count = (0..400)
        .filter(|number| trace.contains(&format!("own/t{number}.js")))
        .count();
    assert!((1..50).contains(&count), "{count}");
}

#[test]
#[ignore = "needs strace"]
fn one_test_reads_no_unrelated_directory() {
    let tree = checkout();
    tree.file("test/built-ins/unrelated/a.js", "");
    let lines = (0..20).map(|number| format!("test262/gone/{number} FAIL\n"));
    tree.file("known-failures.txt", String::from_iter(lines));
    tree.git(&["init"]);
    assert!(!opened(&tree, &["built-ins/Array/pass"]).contains("/unrelated"));
    assert!(opened(&tree, &["built-ins/Array/pass", "--warn-unused"]).contains("/unrelated"));
    assert!(
        tree.subcommand(&["--list"])
            .all()
            .contains("20 of 20 lines match no test")
    );
}

#[test]
#[ignore = "needs strace"]
fn a_glob_searches_only_suites_and_reads_their_settings_once() {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        "dir = '../../src/checks'\nfiles = '*.js'",
    );
    tree.file("node_modules/unrelated/a.js", "");
    for number in 0..50 {
        tree.file(&format!("src/checks/{number}.js"), "");
    }
    let trace = opened(&tree, &["--list", "**/*.js"]);
    assert!(!trace.contains("/unrelated"));
    assert!(trace.matches("suite.toml").count() < 20);
}

#[test]
fn a_glob_selects_records_in_directories_that_it_does_not_search() {
    let tree = Fixture::empty();
    let outside = Fixture::empty();
    outside.file("linked.js", "");
    std::os::unix::fs::symlink(outside.root(), tree.path("third")).unwrap();
    tree.file("node_modules/package.js", "");
    tree.file("node_modules/other.txt", "");
    tree.file(
        "test/r/suite.toml",
        "kind = 'list'\nrecords = true\nlist = 'cat test/r/records'",
    );
    tree.file(
        "test/r/records",
        r#"{"name": "a", "file": "third/linked.js", "command": ["false"]}
{"name": "b", "file": "node_modules/package.js", "command": ["true"]}
{"name": "c", "file": "node_modules/other.txt", "command": ["true"]}
"#,
    );
    let run = |glob| tree.subcommand(&["--no-network", glob]);
    assert_output(&run("**/*.js"), 1, &["2 tests: 1 passed, 1 failed"]);
    assert_output(&run("**/*.none"), 2, &["**/*.none"]);
}

/// Runs `runner`, and returns the number of bytes that it read from histories.
fn history_bytes_read(tree: &Fixture, args: &[&str]) -> u64 {
    // `-ff` writes one trace file per process, so no system call is split over two lines.
    let traces = Fixture::empty();
    let mut strace = tree.in_environment("strace");
    strace
        .args(["-ffy", "-s0", "-etrace=read,pread64", "-o"])
        .args([traces.path("trace").as_os_str(), runner_path().as_ref()])
        .args(args);
    let ran = Ran(strace.current_dir(tree.root()).output().unwrap());
    assert_output(&ran, 0, &[]);
    let mut bytes = 0;
    for trace in fs::read_dir(traces.root()).unwrap() {
        let calls = fs::read_to_string(trace.unwrap().path()).unwrap_or_default();
        for call in calls.lines().filter(|call| call.contains(".sqlite>")) {
            bytes += call.rsplit(' ').next().unwrap().parse::<u64>().unwrap();
        }
    }
    bytes
}

#[test]
#[ignore = "needs strace"]
fn a_single_test_run_and_the_why_command_read_little_of_a_large_history() {
    let tree = Fixture::with(&[("a", "true")]);
    assert_output(&tree.subcommand(&["--no-variants"]), 0, &[]);
    let history = tree.path("out/.flotilla/history.sqlite");
    let add_other_tests = "
        CREATE TEMP TABLE more AS
            WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 30000)
            SELECT results.* FROM numbers, results;
        UPDATE more SET test = rowid;
        INSERT INTO results SELECT * FROM more;
        INSERT INTO tests SELECT test, 'other/' || test, 'default' FROM more;";
    let connection = rusqlite::Connection::open(history).unwrap();
    connection.execute_batch(add_other_tests).unwrap();
    drop(connection);

    assert!(history_bytes_read(&tree, &["--no-variants", "mjsunit"]) > 1_000_000);
    for args in [["--no-variants", "mjsunit/a"], ["why", "mjsunit/a"]] {
        let bytes = history_bytes_read(&tree, &args);
        assert!((1..300_000).contains(&bytes), "{args:?}: {bytes}");
    }
}
