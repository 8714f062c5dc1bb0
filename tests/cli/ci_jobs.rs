//! Runs on shared CI machines, and what other programs read from them.

use support::runs::text;
use support::terminal::Terminal;
use support::{Fixture, Ran, assert_output, runner_path};

fn project(script: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file("test/s/suite.toml", "files = '*.sh'\ncommand = 'sh {file}'");
    tree.file("test/s/a.sh", script);
    tree
}

fn run_in(tree: &Fixture, dir: &str, args: &[&str]) -> Ran {
    std::fs::create_dir_all(tree.path(dir)).unwrap();
    let mut command = tree.in_environment(runner_path());
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_WORKSPACE", tree.path(dir))
        .env("GITHUB_STEP_SUMMARY", tree.path("summary"));
    Ran(command
        .args(args)
        .current_dir(tree.path(dir))
        .output()
        .unwrap())
}

#[test]
fn a_merge_belongs_to_its_directory() {
    let machine = Fixture::empty();
    for script in ["false", "true"] {
        let tree = project(script);
        run_in(&tree, "", &["--events=log"]);
        let log = tree.path("log").display().to_string();
        assert_output(&run_in(&machine, script, &["runs", "merge", &log]), 0, &[]);
    }
    let replay = |dir| run_in(&machine, dir, &["runs", "replay"]);
    assert_output(&replay("false"), 1, &["::error file=test/s/a.sh,"]);
    assert_output(&replay("true"), 0, &[]);
    assert_output(&replay("other"), 2, &["the directory of the merge"]);
}

#[test]
fn reports_need_no_writable_home() {
    let tree = project(r#"test "$(stat -c %a "$FIXTURE"/tmp/.flotilla-record-*)" = 700"#);
    tree.file("cache", "");
    tree.file("tmp/other", "");
    let mut command = tree.in_environment(runner_path());
    command
        .args(["--html=page.html", "--events=log"])
        .current_dir(tree.path(""))
        .env("TMPDIR", tree.path("tmp"));
    assert_output(&Ran(command.output().unwrap()), 0, &[]);
    assert!(text(&tree, "page.html").contains("1 test passed"));
    tree.file("test/s/fails.sh", "false");
    assert_output(&Ran(command.output().unwrap()), 1, &["1 failed"]);
    assert!(text(&tree, "page.html").contains("1 test failed"));
    assert_output(
        &run_in(&tree, "", &["runs", "merge", "log"]),
        5,
        &["XDG_CACHE_HOME"],
    );
}

#[test]
fn a_terminal_in_ci_gets_a_log_with_colors() {
    let tree = project("false");
    for (value, is_log) in [("true", true), ("false", false), ("0", false), ("", false)] {
        let mut terminal = Terminal::new(80);
        let mut child = terminal.start(
            &[],
            "exec \"$@\"",
            tree.command(&[]).env("CI", value).env("NO_COLOR", ""),
        );
        assert_eq!(terminal.wait(&mut child), Some(1));
        let screen = terminal.text();
        assert_eq!(screen.contains("Command: "), is_log, "{screen}");
        assert!(screen.contains("\x1b["), "{screen}");
    }
}

#[test]
fn the_job_summary_names_fixed_tests_and_the_update() {
    let tree = project("");
    tree.file("known-failures.txt", "s/a FAIL");
    assert_output(&run_in(&tree, "", &[]), 1, &[]);
    let summary = text(&tree, "summary");
    assert!(
        summary.contains("`s/a`") && summary.contains("--write-expectations"),
        "{summary}"
    );
}

#[test]
fn junit_keeps_tabs_and_the_message_from_the_middle_of_long_output() {
    let tree = project(r"printf 'a\tb\n'; seq 9000; echo 'TypeError: middle'; seq 90000; false");
    assert_output(&run_in(&tree, "", &["--junit=xml"]), 1, &[]);
    let xml = text(&tree, "xml");
    assert!(xml.len() < 70_000);
    for part in [
        "<failure",
        r"a\tb",
        "TypeError: middle",
        "--events log",
        "90000",
    ] {
        assert!(xml.contains(part), "{part}");
    }
}

#[test]
fn a_run_without_tests_looks_failed_to_other_readers() {
    let tree = project("");
    tree.file("known-failures.txt", "s/a SKIP");
    assert_output(
        &run_in(&tree, "", &["--junit=xml", "--logfile=tap"]),
        2,
        &[],
    );
    assert!(!text(&tree, "tap").contains("1..0"));
    for part in ["</error>", "</skipped>", r#"classname="s" time="0.000""#] {
        assert!(text(&tree, "xml").contains(part), "{part}");
    }
}

#[test]
fn a_replay_does_not_quote_a_file_that_only_the_log_names() {
    let tree = project("false");
    tree.file("other.txt", "");
    run_in(&tree, "", &["--expectations=other.txt"]);
    tree.file("other.txt", "TOKEN canary");
    let ran = run_in(
        &tree,
        "",
        &["runs", "replay", "--write-expectations=new.txt"],
    );
    assert_output(&ran, 5, &["other.txt"]);
    assert!(!ran.all().contains("canary"));
}
