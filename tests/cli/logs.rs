//! What editors and readers of a CI log find: a line for each failure, warnings, and advice that works.

use std::fs;

use support::{Fixture, Ran, assert_output};

/// Returns a project with the test `s/good`, and this many that fail in the same way.
fn project(failures: usize) -> Fixture {
    let tree = Fixture::empty();
    tree.file("runner.toml", "shell = '/bin/sh'\nmax-fail = 0");
    tree.file("test/s/suite.toml", "files = '*.sh'");
    tree.file("test/s/good.sh", "");
    tree.file("build/.keep", "");
    for number in 0..failures {
        tree.file(&format!("test/s/{number}.sh"), "exit 3");
    }
    tree
}

fn run_in_build(tree: &Fixture, command: &str) -> Ran {
    let script = format!("{}; {command}", support::add_runner_to_path());
    let mut shell = tree.in_environment("/bin/sh");
    Ran(shell
        .args(["-c", &script])
        .current_dir(tree.path("build"))
        .output()
        .unwrap())
}

#[test]
fn a_location_works_from_the_current_directory_and_selects_its_test() {
    let tree = project(1);
    let line = "\n../test/s/0.sh:1: error: exited with code 3\n";
    for command in [
        "runner ../test/s/0.sh:1",
        "runner ../test/s/0.sh:1:2:",
        "runner runs replay",
    ] {
        assert_output(&run_in_build(&tree, command), 1, &[line, "1 test: "]);
    }
}

#[test]
fn only_what_fails_the_run_is_an_error() {
    let tree = project(1);
    tree.file("known-failures.txt", "s/0 FAIL\n");
    tree.file("test/s/flaky.sh", "rm tried || { touch tried; exit 1; }");
    let ran = run_in_build(&tree, "runner --show-known --retries=1 --flaky=pass");
    assert_output(&ran, 0, &["0.sh:1: note: ", "flaky.sh:1: warning: "]);
    assert!(!ran.all().contains("error:"), "{}", ran.all());
    assert_output(
        &run_in_build(&tree, "runner --retries=1 --flaky=fail"),
        1,
        &["flaky.sh:1: error: "],
    );
}

#[test]
fn a_log_has_a_line_for_each_further_failure_and_counts_the_rest() {
    let tree = project(110);
    let log = run_in_build(&tree, "runner");
    assert_output(
        &log,
        1,
        &[
            "/10.sh:1: error: FAIL s/10: exited with code 3\n",
            "and 9 more failures",
        ],
    );
    assert_eq!(log.stdout().matches(": error: ").count(), 101);

    let lines = run_in_build(&tree, "runner --show-output=none").stdout();
    assert_eq!(lines.matches(": error: FAIL s/").count(), 110);
    assert!(!lines.contains("Command:"), "{lines}");
}

#[test]
fn a_log_names_further_unexpected_passes_too() {
    let tree = project(0);
    for number in 0..30 {
        tree.file(&format!("test/s/{number}.sh"), "");
    }
    let list = String::from_iter((0..30).map(|number| format!("s/{number} FAIL\n")));
    tree.file("known-failures.txt", list);
    let log = run_in_build(&tree, "runner");
    assert_output(&log, 1, &[]);
    assert_eq!(log.stdout().matches(".sh:1: error: ").count(), 30);
}

#[test]
fn the_warning_about_skipped_tests_reaches_the_log() {
    let tree = support::wpt::project(&[
        ("url/a.any.js", "test(() => {}, 'good')"),
        ("url/needs-a-server.any.js", "fetch('echo.py')"),
    ]);
    let live = tree.subcommand(&["--events=log"]);
    for ran in [live, tree.subcommand(&["runs", "replay", "./log"])] {
        assert_output(&ran, 0, &["1 passed, 1 skipped"]);
        let warnings = ran.stderr().matches("warning: skipped 1 test").count();
        assert_eq!(warnings, 1, "{}", ran.all());
    }
}

#[test]
fn a_new_failure_is_named_below_the_known_ones() {
    let tree = project(3);
    tree.file("known-failures.txt", "s/0 FAIL\ns/1 FAIL\ns/good FAIL\n");
    assert_output(
        &run_in_build(&tree, "runner --show-known | tail -8"),
        0,
        &["FAIL  s/2", "s/good: passed unexpectedly"],
    );
}

#[test]
fn a_warning_is_printed_once_and_reaches_the_reports() {
    let tree = project(1);
    let warning = "none of its tests is selected";
    let live = "GITHUB_ACTIONS=true GITHUB_STEP_SUMMARY=summary runner s/good --exclude s/0 --events=log --html=a.html";
    for command in [live, "runner runs replay ./log"] {
        let ran = run_in_build(&tree, command);
        assert_eq!(ran.stderr().matches(warning).count(), 1, "{}", ran.all());
        assert!(!ran.stdout().contains(warning), "{}", ran.all());
    }
    for report in ["build/summary", "build/a.html"] {
        assert!(
            fs::read_to_string(tree.path(report))
                .unwrap()
                .contains(warning),
            "{report}"
        );
    }
}

#[test]
fn the_command_for_a_merge_conflict_works_as_printed() {
    let tree = project(2);
    tree.file(
        "known-failures.txt",
        "<<<<<<< a\ns/0 FAIL\n=======\ns/1 FAIL\n>>>>>>> b\n",
    );
    let advice = run_in_build(&tree, "runner s/good").stderr();
    let command = advice
        .lines()
        .find(|line| line.contains("--write-expectations"));
    assert_output(&run_in_build(&tree, command.unwrap()), 0, &[]);
    assert_output(&run_in_build(&tree, "runner"), 0, &["3 tests: "]);
}

#[test]
fn small_runs_do_not_evict_the_last_full_run() {
    let tree = project(1);
    run_in_build(
        &tree,
        "runner; runner; runner s/good --repeat=5; for n in $(seq 21); do runner s/good; done",
    );
    assert_output(
        &run_in_build(&tree, "runner runs replay 2"),
        1,
        &["FAIL  s/0"],
    );
    let listed = run_in_build(&tree, "runner runs list --json").stdout();
    assert_eq!(
        serde_json::from_str::<Vec<serde_json::Value>>(&listed)
            .unwrap()
            .len(),
        21
    );
}

#[test]
fn the_warnings_of_merged_runs_name_their_run() {
    let tree = Fixture::with(&[("a", "true"), ("b", "true")]);
    let runs = [
        ("1.ndjson", "--label=x", "--shard=1/2"),
        ("2.ndjson", "--label=x", "--shard=2/2"),
        ("3.ndjson", "--label=y", "--shard=1/1"),
    ];
    for (log, label, shard) in runs {
        let log = tree.path(log);
        tree.run(&[label, shard, "--events", log.to_str().unwrap()]);
        let text = fs::read_to_string(&log).unwrap();
        let (first, rest) = text.split_once('\n').unwrap();
        let mut warning: serde_json::Value = serde_json::from_str(first).unwrap();
        warning["type"] = "warning".into();
        warning["text"] = "warning: the same".into();
        fs::write(log, format!("{first}\n{warning}\n{rest}")).unwrap();
    }
    let output = |args| Ran(support::runs::command(&tree, args).output().unwrap());
    assert_output(&output("runs merge 1.ndjson 2.ndjson 3.ndjson"), 0, &[]);
    assert_output(&output("runs replay --html=page.html"), 0, &[]);
    let page = fs::read_to_string(tree.path("page.html")).unwrap();
    for run in ["x, shard 1 of 2", "x, shard 2 of 2", "y"] {
        assert!(
            page.contains(&format!("\"{run}: warning: the same")),
            "{run}"
        );
    }
}
