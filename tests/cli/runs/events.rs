//! `runner --events`, and event logs written by other versions.

use std::fs::File;

use serde_json::json;

use support::runs::{command, ended, held, lines, listed, mixed, printed, runner, text};
use support::{Fixture, until};

fn record(tree: &Fixture) -> String {
    let file = File::open(tree.path("out/.flotilla/history.runs/1.ndjson.zst")).unwrap();
    String::from_utf8(zstd::decode_all(file).unwrap()).unwrap()
}

#[test]
fn standard_output_has_the_lines_of_the_record_and_nothing_else() {
    let tree = mixed();
    let ran = runner(&tree, "--no-variants --no-capture --events -", 1);
    assert!(
        ran.stderr().contains("5 tests: 1 passed") && ran.stderr().contains("fine"),
        "{}",
        ran.all()
    );
    assert_eq!(ran.stdout(), record(&tree));
    let lines = lines(&ran.stdout());
    let of_failure: Vec<_> = lines
        .iter()
        .filter(|line| line["test"]["name"] == "fails")
        .collect();
    let types: Vec<_> = of_failure.iter().map(|line| &line["type"]).collect();
    assert_eq!(types, ["test_placed", "test_started", "test_finished"]);
    assert_eq!(of_failure[2]["process"]["stderr"], json!({"text": "two\n"}));
    assert_eq!(lines.last().unwrap()["exit_code"], 1);
}

#[test]
fn a_line_is_written_when_it_happens() {
    let (tree, run) = held("--events=log");
    until("the verdict is there", || {
        text(&tree, "log").contains("test_finished")
    });
    tree.file("go", "");
    ended(run, 1);
}

#[test]
fn a_reader_that_is_slow_or_gone_holds_up_neither_the_run_nor_its_reports() {
    let tree = Fixture::with(&[("floods", "seq 100000; exit 1"), ("passes", "")]);
    let start = || {
        command(
            &tree,
            "--no-variants -j1 -p stream --events - --junit r.xml",
        )
        .spawn()
        .unwrap()
    };
    let slow = start();
    // Only the last line of the record waits, since a reader that leaves would change the
    // conclusion.
    until("the report is written", || {
        text(&tree, "r.xml").contains("floods")
    });
    assert_eq!(ended(slow, 1).stdout(), record(&tree));

    let mut gone = start();
    drop(gone.stdout.take());
    printed(&ended(gone, 5), "cannot write the event log: Broken pipe");
    let recorded = &listed(&tree)[1];
    assert_eq!(
        (&recorded["counts"]["passed"], &recorded["exit_code"]),
        (&json!(1), &json!(5))
    );
}

#[test]
fn a_run_that_cannot_begin_or_breaks_off_has_one_whole_log() {
    let unreadable = mixed();
    let no_host = support::test262::checkout();
    unreadable.status("[[");
    for (tree, words, cause) in [
        (unreadable, "", "could_not_start"),
        (no_host, "--shell=/bin/false --host=qjs", "broken"),
    ] {
        tree.file("log", include_str!("logs/1.0.ndjson"));
        runner(&tree, &format!("--events=log {words}"), 5);
        assert_eq!(
            lines(&text(&tree, "log")).last().unwrap()["stopped"]["cause"],
            cause
        );
        let replay = runner(&tree, "runs replay log", 5);
        assert_eq!(
            replay.stderr().lines().count(),
            1,
            "it names the cause: {}",
            replay.all()
        );
    }
}

#[test]
fn values_of_variables_are_in_no_event_record_or_log() {
    let tree = Fixture::with(&[("tells", "echo \"it is $TOKEN\"; exit 1")]);
    let words = "--no-variants -p verbose --events=log --env TOKEN --extra-flags=--key=hush-1";
    let variables = [
        ("TOKEN", "hush-1"),
        ("OTHER", "hush-3"),
        ("FLOTILLA_LOG", "trace"),
    ];
    let ran = ended(command(&tree, words).envs(variables).spawn().unwrap(), 1);
    for log in [text(&tree, "log"), record(&tree), ran.stderr()] {
        assert!(!log.contains("hush"), "{log}");
    }
    let history = std::fs::read(tree.path("out/.flotilla/history.sqlite")).unwrap();
    assert!(!String::from_utf8_lossy(&history).contains("hush"));
    assert!(record(&tree).contains("\"OTHER\""));
    let hidden = ran.stdout().replace("hush-1", "${TOKEN}");
    let replayed = runner(&tree, "runs replay -p verbose", 1).stdout();
    assert_eq!(replayed.replace('\'', ""), hidden.replace('\'', ""));

    let refused = runner(&tree, "--events=log --env TYPED=hush-2", 2);
    assert!(!(refused.all() + &text(&tree, "log")).contains("hush"));
}

#[test]
fn settings_reach_no_test_and_headers_are_in_no_log() {
    let tree = Fixture::with(&[(
        "tells",
        "echo \"[$FLOTILLA_RUNNER__REMOTE__HEADERS__KEY] $COPY\"; exit 1",
    )]);
    let variables = [
        ("FLOTILLA_RUNNER__REMOTE__HEADERS__KEY", "Bearer hush-1"),
        ("COPY", "hush-1"),
    ];
    let ran = ended(
        command(&tree, "--no-variants --events=log")
            .envs(variables)
            .spawn()
            .unwrap(),
        1,
    );
    printed(&ran, "[] hush-1");
    for log in [text(&tree, "log"), record(&tree)] {
        assert!(log.contains("[] ${key}") && !log.contains("hush"), "{log}");
    }
}

#[test]
fn only_their_owner_can_read_logs() {
    use std::os::unix::fs::PermissionsExt;

    let tree = Fixture::with(&[("a", "exit 0")]);
    for file in ["old.log", "old.copy"] {
        tree.file(file, "");
        std::fs::set_permissions(tree.path(file), PermissionsExt::from_mode(0o644)).unwrap();
    }
    for (words, file) in [
        ("--events", "new.log"),
        ("--events", "old.log"),
        ("runs replay --events", "new.copy"),
        ("runs replay --events", "old.copy"),
    ] {
        runner(&tree, &format!("{words} {file}"), 0);
        assert_eq!(
            tree.path(file).metadata().unwrap().permissions().mode() & 0o777,
            0o600,
            "{file}"
        );
    }
}

/// The stored logs must never be changed. A new version adds its own.
#[test]
fn logs_of_older_and_newer_versions_are_read() {
    let tree = Fixture::new();
    tree.copy("tests/cli/runs/logs", "logs");
    let old = runner(&tree, "runs replay logs/1.0.ndjson -p verbose", 3);
    assert_eq!(old.stderr(), "");
    insta::assert_snapshot!("old_log", old.stdout());
    let new = runner(&tree, "runs replay logs/1.99.ndjson -p verbose", 1);
    printed(&new, "logs/1.99.ndjson is from a newer runner");
    insta::assert_snapshot!("new_log", new.stdout());
    tree.file("next", "{\"format\":{\"major\":2,\"minor\":1}}\n");
    printed(
        &runner(&tree, "runs replay next", 2),
        "its format is 2.1, and this runner reads only 1.x",
    );
    let unnamed = include_str!("logs/1.0.ndjson").replace(r#""name":"flotilla-events","#, "");
    tree.file("unnamed", &unnamed);
    let refused = runner(&tree, "runs replay unnamed", 2);
    assert!(refused.stderr().contains("it is not an event log"));
    assert_eq!(refused.stderr().lines().count(), 1);
}

#[test]
fn a_value_is_hidden_where_the_runner_shortens_it() {
    let tree = Fixture::new();
    tree.file("test/message/message.status", "[]");
    tree.file("test/message/tells.js", "echo \"Bearer $TOKEN\"");
    tree.file("test/message/tells.out", "nothing\n");
    for (parts, more) in [(20, ""), (200, ""), (200, "--max-output=400")] {
        let token: String = (0..parts).map(|part| format!("hush{part}.")).collect();
        let mut run = command(
            &tree,
            &format!("--no-variants --events=log --env TOKEN message {more}"),
        );
        ended(run.env("TOKEN", token).spawn().unwrap(), 1);
        let log = text(&tree, "log");
        assert!(
            log.contains("Bearer ${TOKEN}") && !log.contains("hush"),
            "{log}"
        );
    }
}

#[test]
fn names_and_variants_are_not_redacted() {
    let tree = Fixture::with(&[("broken", "exit 1")]);
    let mut run = command(&tree, "--env VARIANT --env NAME --variants default,stress");
    ended(
        run.envs([("VARIANT", "stress"), ("NAME", "broken")])
            .spawn()
            .unwrap(),
        1,
    );
    printed(
        &runner(&tree, "why mjsunit/broken", 0),
        "mjsunit/broken (stress): FAIL",
    );
    printed(
        &runner(&tree, "--rerun-failed 1 --variants default,stress", 1),
        "Rerunning 2 tests",
    );
    let one = runner(&tree, "--rerun-failed 1 --variants default", 1);
    printed(&one, "Rerunning 1 test");
}

#[test]
fn failures_in_an_unselected_variant_are_reported_by_a_rerun() {
    let tree = Fixture::with(&[("a", "exit 1"), ("b", "exit 1")]);
    runner(&tree, "--variants default,stress", 1);
    let ran = runner(&tree, "--rerun-failed 1 --variants default", 1);
    printed(
        &ran,
        "not rerun: 2 tests that failed in another configuration or variant",
    );
    printed(&ran, "--variants default,stress --rerun-failed");
}

#[test]
fn a_test_or_a_suite_is_not_mistaken_for_the_log() {
    let tree = mixed();
    let source = text(&tree, "test/mjsunit/passes.js");
    printed(
        &runner(&tree, "--events test/mjsunit/passes.js", 2),
        "only overwrites event logs",
    );
    printed(&runner(&tree, "--events mjsunit", 2), "which selects tests");
    assert_eq!(text(&tree, "test/mjsunit/passes.js"), source);
}
