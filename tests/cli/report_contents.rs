//! The details that reports contain about each run: deadlines, diffs, memory, shards and logs.

use serde_json::{Value, json};
use support::{Fixture, Ran, json};

/// Runs the tree and reads the JSON results.
fn results(tree: &Fixture, args: &[&str]) -> (Ran, Value) {
    let file = tree.path("r.json");
    let ran = tree.run(
        &[
            &[
                "--no-network",
                "--json-test-results",
                file.to_str().unwrap(),
            ],
            args,
        ]
        .concat(),
    );
    assert!(file.exists(), "{}", ran.all());
    (ran, json(&file))
}

/// Adds a suite with a `suite.toml` whose tests are shell scripts.
fn own_suite(tree: &Fixture, judge: &str) {
    tree.file(
        "test/mine/suite.toml",
        format!(
            "kind = \"files\"\ncommand = [\"/bin/sh\", \"{{file}}\"]\nfiles = [\"*.sh\"]\n{judge}"
        ),
    );
}

/// A busy machine may not run a signal handler within the grace of 0.1 s. So what a handler prints
/// is checked with a longer grace, in `flotilla-os` and on a peer.
#[test]
fn a_test_of_a_custom_suite_gets_sigterm_and_a_grace_at_its_deadline() {
    let tree = Fixture::new();
    own_suite(&tree, "");
    tree.file("test/mine/a.sh", "echo started\nexec sleep 60\n");
    tree.file(
        "test/mine/b.sh",
        "trap '' TERM\nwhile :; do sleep 0.01; done\n",
    );
    let (ran, value) = results(&tree, &["-t1", "mine"]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    let of = |name: &str| {
        let records = value["results"].as_array().unwrap();
        records
            .iter()
            .find(|record| record["name"] == name)
            .cloned()
            .unwrap()
    };
    for (name, exit_code) in [("mine/a", -15), ("mine/b", -9)] {
        let record = of(name);
        assert_eq!(
            (&record["result"], &record["exit_code"]),
            (&json!("TIMEOUT"), &json!(exit_code)),
            "{record}"
        );
    }
    let killed = of("mine/b");
    assert!(killed["duration"].as_f64().unwrap() >= 1.1, "{killed}");
    assert_eq!(of("mine/a")["stdout"], "started\n");
    assert!(ran.stdout().contains("    started\n"), "{}", ran.all());
    support::until("nothing is left", || tree.processes().is_empty());
}

#[test]
fn an_old_tree_kills_at_the_deadline() {
    let tree = Fixture::with(&[(
        "a",
        "trap 'echo got TERM; exit' TERM; echo started; while :; do sleep 0.01; done",
    )]);
    let (ran, value) = results(&tree, &["-t1"]);
    let record = &value["results"][0];
    assert_eq!(
        (&record["exit_code"], &record["stdout"]),
        (&json!(-9), &json!("started\n")),
        "{}",
        ran.all()
    );
}

#[test]
fn a_difference_from_the_expected_file_is_shown() {
    let tree = Fixture::new();
    tree.file("test/message/message.status", "[]");
    for (name, script, expected) in [
        (
            "many",
            "echo one; echo x; echo y; echo 4",
            "# what it prints\none\ntwo\nthree\n{NUMBER}\n",
        ),
        ("one", "echo a; echo c", "a\nb\n"),
        ("code", "echo a; exit 1", "a\n"),
    ] {
        tree.file(&format!("test/message/{name}.js"), script);
        tree.file(&format!("test/message/{name}.out"), expected);
    }
    let (ran, value) = results(&tree, &["message"]);
    let details = |name: &str| {
        let records = value["results"].as_array().unwrap();
        records
            .iter()
            .find(|record| record["name"] == name)
            .unwrap()["error_details"]
            .clone()
    };
    let many = "Output does not match expectation:\n--- test/message/many.out\n+++ <actual>\n\
                @@ -1,4 +1,4 @@\n one\n-two\n-three\n+x\n+y\n 4\n";
    assert_eq!(details("message/many"), many);
    assert!(
        details("message/one")
            .as_str()
            .unwrap()
            .ends_with("@@ -1,2 +1,2 @@\n a\n-b\n+c\n")
    );
    assert_eq!(
        details("message/code"),
        Value::Null,
        "nothing differs but the exit code"
    );
    let out = ran.stdout();
    let shown = "many.out:3: error: the output (+) differs from this file (-)\n     one\n    -two\n    -three\n    +x\n";
    assert!(out.contains(shown), "{out}");
    assert_eq!(out.matches(" differs from ").count(), 2, "{out}");
}

#[test]
fn a_long_difference_is_shown_in_part() {
    let tree = Fixture::new();
    own_suite(&tree, "[judge]\nexpected = \"{dir}/{name}.txt\"\n");
    tree.file("test/mine/a.sh", "seq 1000 1100\n");
    tree.file(
        "test/mine/a.txt",
        (0..101).map(|n| format!("{n}\n")).collect::<String>(),
    );
    let (ran, value) = results(&tree, &["mine"]);
    let details = value["results"][0]["error_details"].as_str().unwrap();
    assert!(
        details.contains("\n-100\n+1000\n") && details.ends_with("+1100\n"),
        "{details}"
    );
    let out = ran.stdout();
    assert!(
        out.contains("    -9\n    ...\n    +1000\n") && out.contains("... and 182 more lines"),
        "{out}"
    );
}

#[test]
fn json_has_the_shard_and_the_marks_of_each_run() {
    let tree = Fixture::with(&[("a", "exit 1")]);
    tree.status("[[ALWAYS, {'a': [PASS, HEAVY]}]]\n");
    let (_, value) = results(&tree, &["--framework=standard_runner"]);
    let record = &value["results"][0];
    assert_eq!(record["shard_id"], 0);
    assert_eq!(record["shard_count"], 1);
    assert_eq!(record["framework_name"], "standard_runner");
    assert_eq!(record["error_details"], Value::Null);
    assert_eq!(value["slowest_tests"][0]["marked_slow"], false);
    assert_eq!(value["slowest_tests"][0]["marked_heavy"], true);
}

#[test]
fn json_says_which_shard_it_is_of() {
    let tree = Fixture::with(&[
        ("a", "exit 1"),
        ("b", "exit 1"),
        ("c", "exit 1"),
        ("d", "exit 1"),
    ]);
    for shard in [1, 2] {
        let (_, value) = results(&tree, &["--shard-count=2", &format!("--shard-run={shard}")]);
        for record in value["results"].as_array().unwrap() {
            // As in V8, counted from 0.
            assert_eq!(
                (&record["shard_id"], &record["shard_count"]),
                (&json!(shard - 1), &json!(2))
            );
        }
    }
}

const FLAKY: &str =
    "n=$(cat \"$0.count\" 2>/dev/null || echo 0); echo 1 >\"$0.count\"; exit $((1 - n))";

#[test]
fn a_tree_of_today_ends_tests_by_sigterm_and_counts_flaky_ones() {
    let late = "exec sleep 60";
    let tree = Fixture::with_version((12, 0), &[("late", late), ("flaky", FLAKY)]);
    let (ran, value) = results(&tree, &["-t1", "--rerun-failures-count=1", "mjsunit/flaky"]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    assert!(
        ran.stdout().contains(
            "\nFlaky tests count as failures (unless --flaky=pass is given).\nRerun the flaky test: "
        ),
        "{}",
        ran.all()
    );
    assert_eq!(value["test_total"], 2);
    std::fs::remove_file(tree.path("test/mjsunit/flaky.js.count")).unwrap();
    let ran = tree.run(&[
        "--rerun-failures-count=1",
        "--flaky=pass",
        "--no-network",
        "mjsunit/flaky",
    ]);
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    let (ran, value) = results(&tree, &["-t1", "mjsunit/late"]);
    assert_eq!(value["results"][0]["exit_code"], -15, "{}", ran.all());
}
