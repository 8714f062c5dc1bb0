//! Failure reasons in all reports, grouping by reason, and the HTML report of a run.

use std::fs;

use support::runs::text;
use support::{Fixture, assert_output};

/// A test that fails in its second line as those of mjsunit do.
const ASSERTION: &str = "\necho \"$PWD/test/mjsunit/mjsunit.js:9: Failure: expected <1> found <2>\n\nStack: at $0:2:1\"; exit 1";

/// Returns the data of an HTML report.
fn page_data(tree: &Fixture, file: &str) -> String {
    let page = text(tree, file);
    let (_, data) = page.split_once("id=\"data\">").unwrap();
    data.split_once("</script>")
        .unwrap()
        .0
        .replace("\\u003c", "<")
}

#[test]
fn each_report_has_the_assertion_and_its_line() {
    let tree = Fixture::with(&[("a", ASSERTION)]);
    let words = [
        "--no-variants",
        "-p=actions",
        "--junitout=junit.xml",
        "--events=events.ndjson",
        "--html=page.html",
    ];
    let ran = tree.subcommand(&words);
    let reason = "test/mjsunit/a.js:2: expected <1> found <2>";
    let in_summary = format!("  mjsunit/a (default): FAIL: {reason}\n");
    let for_editors = format!("\n{reason}\n--- FAILED ---");
    assert_output(
        &ran,
        1,
        &[
            &in_summary,
            &for_editors,
            "::error file=test/mjsunit/a.js,line=2,",
        ],
    );
    assert!(text(&tree, "events.ndjson").contains(
        r#""reason":{"message":"expected <1> found <2>","file":"test/mjsunit/a.js","line":2}"#
    ));
    assert!(
        text(&tree, "junit.xml")
            .contains("got FAIL: test/mjsunit/a.js:2: expected &lt;1&gt; found")
    );
    let data = page_data(&tree, "page.html");
    assert!(
        data.contains(r#""error":"expected <1> found <2>""#)
            && data.contains(r#""first":1,"line":2,"text":"\necho"#),
        "{data}"
    );
}

#[test]
fn a_suite_adds_patterns_and_no_hidden_file_is_quoted() {
    let tree = Fixture::empty();
    let suite = "kind = 'files'\nfiles = '*.sh'\ncommand = ['sh', '{file}']\n[judge]\n";
    tree.file(
        "test/own/suite.toml",
        format!("{suite}reasons = '^oops (?<file>\\S+) (?<line>\\d) (?<message>.*)'"),
    );
    tree.file("test/own/a.sh", "echo oops .env 1 too big; exit 1");
    tree.file(".env", "TOKEN=secret\n");
    assert_output(
        &tree.subcommand(&["--events=events.ndjson"]),
        1,
        &[".env:1: error: too big\n"],
    );
    assert!(!text(&tree, "events.ndjson").contains("secret"));
    std::os::unix::fs::symlink(".env", tree.path("link")).unwrap();
    tree.file("test/own/a.sh", "echo oops link 1 too big; exit 1");
    assert_output(
        &tree.subcommand(&["--events=events.ndjson"]),
        1,
        &["link:1: error: too big\n"],
    );
    assert!(!text(&tree, "events.ndjson").contains("secret"));
    tree.file("test/own/suite.toml", format!("{suite}reasons = '('"));
    assert_output(
        &tree.run(&[]),
        5,
        &["suite.toml:5:11: invalid regular expression"],
    );
}

#[test]
fn of_many_failures_each_cause_is_shown_once_unless_all_are_asked_for() {
    let tree = Fixture::new();
    let missing = |name| format!("echo 'ReferenceError: {name} is not defined\n    at x'; exit 1");
    for number in 0..40 {
        tree.test(&format!("a/{number}"), &missing("Temporal"));
    }
    for number in 0..5 {
        tree.test(&format!("b/{number}"), &missing("Atomics"));
    }
    let run =
        |words: &[&str]| tree.run(&[&["--no-variants", "--order=listed", "-j1"], words].concat());
    let groups = [
        "40  ReferenceError: Temporal is not defined",
        " 5  ReferenceError: Atomics is not defined",
    ];
    for (option, in_full) in [
        // A log has all blocks of the cause that covers only five.
        ("-p=plain", 6),
        ("--show-output=failed", 45),
        ("-p=dots", 45),
    ] {
        let ran = run(&[option]);
        assert_output(&ran, 1, &groups);
        assert_eq!(
            ran.stdout().matches("Command: ").count(),
            in_full,
            "{option}"
        );
    }
}

#[test]
fn the_page_names_the_commit_says_since_when_a_test_fails_and_lists_new_failures() {
    let tree = Fixture::with(&[("a", "true"), ("b", "exit 1")]);
    tree.init_repository();
    assert_output(&tree.subcommand(&["--no-variants", "mjsunit/a"]), 0, &[]);
    let good = tree.git(&["rev-parse", "--short=10", "HEAD"]);
    tree.test("a", "exit 1");
    tree.commit("Break a");
    let bad = tree.git(&["rev-parse", "--short=10", "HEAD"]);
    assert_output(
        &tree.subcommand(&["--no-variants", "--html=page.log"]),
        1,
        &[],
    );

    let data: serde_json::Value = serde_json::from_str(&page_data(&tree, "page.log")).unwrap();
    let project = tree
        .root()
        .file_name()
        .unwrap()
        .to_str()
        .unwrap()
        .to_owned();
    assert_eq!(data["project"], format!("{project} at {bad}"));
    let since = |test: &str| &data["texts"][data["since"][test].as_u64().unwrap_or(0) as usize];
    let of_a = since("0").as_str().unwrap();
    assert!(
        of_a.starts_with("New: it passed in its last run. It passed in run 1 of")
            && of_a.contains(&good),
        "{of_a}"
    );
    assert_eq!(since("1"), "");
    let lists = data["changes"]["lists"].as_array().unwrap();
    assert_eq!((lists.len(), &lists[0][0]), (1, &"newly failing".into()));
    // That includes the test that the earlier run did not select.
    assert_eq!(lists[0][1].as_array().unwrap().len(), 2);
}

#[test]
fn the_page_needs_no_history_is_checked_first_and_replaces_an_old_one() {
    let tree = Fixture::with(&[("a", ": >ran")]);
    assert_output(
        &tree.subcommand(&["--html=out/d8/page.html"]),
        5,
        &["out/d8/page.html"],
    );
    assert!(!tree.path("ran").exists());
    assert_output(
        &tree.subcommand(&["--no-variants", "--no-history", "--html=page.html"]),
        0,
        &[],
    );
    assert!(page_data(&tree, "page.html").contains("1 test passed"));
    assert_output(
        &tree.subcommand(&["--html=page.html", "mjsunit/nope"]),
        2,
        &[],
    );
    assert!(page_data(&tree, "page.html").contains("could not start"));
}

#[test]
fn open_shows_the_page_in_the_users_browser() {
    let tree = Fixture::with(&[("a", "true")]);
    tree.program(
        "browser",
        "#!/bin/sh\ncp \"$1\" \"$FIXTURE/copy\" && mv \"$FIXTURE/copy\" \"$FIXTURE/seen\"\n",
    );
    let mut command = tree.command(&["--no-variants", "--open"]);
    assert!(
        command
            .env("BROWSER", tree.path("browser"))
            .output()
            .unwrap()
            .status
            .success()
    );
    support::until("the browser has the page", || {
        fs::exists(tree.path("seen")).unwrap()
    });
    assert!(page_data(&tree, "seen").contains("1 test passed"));
}

#[test]
fn the_page_of_a_small_run_reads_no_large_record_and_only_a_live_one_uses_the_history() {
    let noise = "head -c 400000 /dev/urandom | base64; exit 1";
    let tree = Fixture::with(&[("a", "exit 1"), ("noisy", noise)]);
    tree.subcommand(&["--no-variants", "--max-output=0"]);
    let page = |args: &[&str]| {
        tree.subcommand(&[args, &["--html=page.html"]].concat());
        page_data(&tree, "page.html")
    };
    let live = page(&["--no-variants", "mjsunit/a"]);
    assert!(live.contains("It has never passed.") && !live.contains("run 1 of"));
    assert!(!page(&["runs", "replay", "1"]).contains("never passed"));
    assert!(page(&["runs", "replay", "--against=1"]).contains("It also failed in run 1 of"));
}
