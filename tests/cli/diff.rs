//! End-to-end tests of `runner diff`.

use std::fs;
use std::path::Path;
use std::process::Command;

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
    let old = tree.path("old.json");
    let new = tree.path("new.json");
    let run = |file: &Path| {
        tree.run(&[
            "-j2",
            "--variants=default",
            "--no-network",
            "--json-test-results",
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
1 still failing.
1 no longer run:
  mjsunit/gone (default)
1 new:
  mjsunit/fresh (default)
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
            "--json-test-results",
            tree.path(file).to_str().unwrap(),
        ])
    };
    run("old.json", "[]");
    tree.test("breaks", "exit 1");
    run(
        "new.json",
        "[[ALWAYS, {'fails': [FAIL], 'passes': [FAIL], 'breaks': [FAIL], 'later': [SKIP]}]]",
    );
    let old = tree.path("old.json");
    let new = tree.path("new.json");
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
    run("new.json", "[[ALWAYS, {'fails': [FAIL]}]]");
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

/// The files that V8's own runners write: 9.2 an object, earlier versions a list.
#[test]
fn v8s_own_files_are_compared_and_their_gaps_noted() {
    let tree = Fixture::new();
    let record = |name: &str, result: &str| {
        format!(
            r#"{{"name": "mjsunit/{name}", "flags": ["a"], "command": "d8 a", "run": 1, "exit_code": 1, "expected": ["PASS"],
                "duration": 0.1, "random_seed": 1, "target_name": "d8", "variant": "default", "variant_flags": [],
                "framework_name": "standard_runner", "result": "{result}", "stdout": "", "stderr": ""}}"#
        )
    };
    let tail = r#""slowest_tests": [], "duration_mean": 0.5, "test_total": 10"#;
    let old = format!(
        "[{{\"arch\": \"x64\", \"mode\": \"release\", \"results\": [{}], {tail}}}]",
        record("a", "FAIL")
    );
    let new = format!("{{\"results\": [{}], {tail}}}", record("b", "TIMEOUT"));
    tree.file("old.json", old);
    tree.file("new.json", new);
    let ran = diff(&[&tree.path("old.json"), &tree.path("new.json")], &[]);
    let expected = "\
1 newly failing:
  mjsunit/b (default): TIMEOUT (was as expected or not run)
1 no longer unexpected:
  mjsunit/a (default): as expected or not run (was FAIL)
Note: the older file does not distinguish tests that ran as expected from tests that did not run.
Note: the newer file does not distinguish tests that ran as expected from tests that did not run.
";
    assert_eq!(
        (ran.code(), ran.stdout().as_str()),
        (Some(1), expected),
        "{}",
        ran.all()
    );
}

#[test]
fn unusable_files_are_reported_with_the_reason() {
    let tree = Fixture::new();
    tree.file("good.json", "{\"results\": [], \"verdicts\": {}}");
    tree.file("bad.json", "no json");
    tree.file("shape.json", "{\"results\": {\"a\": 1}}");

    tree.file(
        "verdicts.json",
        "{\"results\": [], \"verdicts\": {\"GOOD\": {}}}",
    );
    let good = tree.path("good.json");
    for (name, said) in [
        ("missing.json", "cannot read "),
        (
            "bad.json",
            "it contains no test results: expected ident at line 1 column 2",
        ),
        (
            "shape.json",
            "invalid type: map, expected a sequence at line 1 column 12",
        ),
        ("verdicts.json", "unknown verdict 'GOOD' at line 1 column "),
    ] {
        for files in [[&tree.path(name), &good], [&good, &tree.path(name)]] {
            let ran = diff(&[files[0], files[1]], &[]);
            assert_eq!(
                (ran.code(), ran.stdout().as_str()),
                (Some(2), ""),
                "{}",
                ran.all()
            );
            assert!(
                ran.stderr().contains(said) && ran.stderr().contains(name),
                "{}",
                ran.all()
            );
        }
    }
    assert_eq!(
        diff(&[&good], &[]).code(),
        Some(2),
        "one file is no difference"
    );
    let same = diff(&[&good, &good], &[]);
    assert_eq!(
        (same.code(), same.stdout().as_str()),
        (Some(0), "No differences.\n")
    );
}
