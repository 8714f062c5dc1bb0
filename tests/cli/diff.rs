//! End-to-end tests of `runner diff`.

use std::fs;
use std::path::Path;
use std::process::Command;

use support::runs::{printed, runner};
use support::{Fixture, Ran, runner_path};

fn diff(args: &[&Path], more: &[&str]) -> Ran {
    Ran(Command::new(runner_path())
        .arg("diff")
        .args(args)
        .args(more)
        .output()
        .unwrap())
}

#[test]
fn two_runs_of_a_tree_are_compared() {
    let tree = Fixture::with(&[
        ("same", "exit 1"),
        ("worse", "exit 0"),
        ("better", "exit 1"),
        ("gone", "exit 0"),
    ]);
    let old = tree.path("old.ndjson");
    let new = tree.path("new.ndjson");
    let run = |file: &Path| {
        tree.run(&[
            "-j2",
            "--variants=default",
            "--no-network",
            "--events",
            file.to_str().unwrap(),
        ])
    };
    assert_eq!(run(&old).code(), Some(1));
    tree.test("worse", "kill -SEGV $$");
    tree.test("better", "exit 0");
    fs::remove_file(tree.path("test/mjsunit/gone.js")).unwrap();
    tree.test("fresh", "exit 0");
    tree.test("freshly-broken", "exit 1");
    assert_eq!(run(&new).code(), Some(1));
    let ran = diff(&[&old, &new], &[]);
    let expected = "\
2 newly failing:
  mjsunit/freshly-broken (default): FAIL (was not run)
  mjsunit/worse (default): CRASH (was PASS)
1 newly passing:
  mjsunit/better (default): was FAIL
1 no longer run:
  mjsunit/gone (default)
1 new:
  mjsunit/fresh (default)
1 still failing.
";
    assert_eq!(
        (ran.code(), ran.stdout().as_str(), ran.stderr().as_str()),
        (Some(1), expected, "")
    );
    let ran = diff(&[&old, &new], &["--json"]);
    let value: serde_json::Value = serde_json::from_slice(&ran.0.stdout).unwrap();
    let first =
        r#"{"before":"not run","name":"mjsunit/freshly-broken","now":"FAIL","variant":"default"}"#;
    assert_eq!(
        (ran.code(), value["newly_failing"][0].to_string().as_str()),
        (Some(1), first)
    );
    assert_eq!(
        (&value["newly_passing"][0]["name"], &value["notes"]),
        (&"mjsunit/better".into(), &serde_json::json!([]))
    );
    let same = diff(&[&old, &old], &[]);
    assert_eq!(
        (same.code(), same.stdout().as_str()),
        (Some(0), "2 still failing.\n")
    );
}

/// `runner diff` called a test that is expected to fail newly passing, and the other way round
/// newly failing.
#[test]
fn a_change_of_expectations_is_neither_a_failure_nor_a_pass() {
    let tree = Fixture::with(&[
        ("fails", "exit 1"),
        ("passes", "exit 0"),
        ("breaks", "exit 0"),
        ("later", "exit 0"),
    ]);
    let run = |file: &str, status: &str| {
        tree.status(status);
        tree.run(&[
            "-j2",
            "--no-network",
            "--no-history",
            "--events",
            tree.path(file).to_str().unwrap(),
        ])
    };
    run("old.ndjson", "[]");
    tree.test("breaks", "exit 1");
    run(
        "new.ndjson",
        "[[ALWAYS, {'fails': [FAIL], 'passes': [FAIL], 'breaks': [FAIL], 'later': [SKIP]}]]",
    );
    let old = tree.path("old.ndjson");
    let new = tree.path("new.ndjson");
    let ran = diff(&[&old, &new], &[]);
    let expected = "\
1 newly failing:
  mjsunit/breaks (default): XFAIL (was PASS)
1 no longer expected:
  mjsunit/passes (default): XPASS (was PASS)
1 now expected:
  mjsunit/fails (default): XFAIL (was FAIL)
1 now skipped:
  mjsunit/later (default): skipped: later
";
    assert_eq!(
        (ran.code(), ran.stdout().as_str()),
        (Some(1), expected),
        "{}",
        ran.all()
    );
    tree.test("breaks", "exit 0");
    run("new.ndjson", "[[ALWAYS, {'fails': [FAIL]}]]");
    for files in [[&old, &new], [&new, &old]] {
        let ran = diff(&[files[0], files[1]], &[]);
        assert_eq!(
            (ran.code(), ran.stdout().contains("newly")),
            (Some(0), false),
            "{}",
            ran.all()
        );
    }
}

#[test]
fn unusable_files_are_reported_with_the_reason() {
    let tree = Fixture::with(&[("a", "")]);
    runner(&tree, "--events log --json-report report.json", 0);
    for (words, message) in [
        ("diff missing log", "no such run or file: 'missing'"),
        (
            "diff log report.json",
            "report.json: line 1: it is not an event log",
        ),
        ("diff", "there is no run last~1"),
    ] {
        printed(&runner(&tree, words, 2), message);
    }
    assert_eq!(runner(&tree, "diff log", 0).stdout(), "No differences.\n");
}
