//! `runner runs replay --html`. How the page renders is tested in `tests/browser`.

use std::fs;

use serde_json::{Value, json};

use support::runs::{command, printed, runner};
use support::{Fixture, Ran};

/// Writes a report. Returns its data, and what the command printed.
fn report(tree: &Fixture, args: &str) -> (Value, String) {
    tree.file("report.html", "");
    let words = format!("runs replay --html report.html {args}");
    let ran = Ran(command(tree, &words).output().unwrap());
    let file = fs::read_to_string(tree.path("report.html")).unwrap();
    let (_, rest) = file.split_once(r#"id="data">"#).unwrap();
    (
        serde_json::from_str(rest.split_once('<').unwrap().0).unwrap(),
        ran.stderr(),
    )
}

/// Returns the number of attempts in the timeline of a report.
fn attempt_count(data: &Value) -> usize {
    let slots = data["machines"][0]["slots"].as_array().unwrap();
    slots
        .iter()
        .map(|slot| slot.as_array().unwrap().len())
        .sum()
}

#[test]
fn the_timeline_has_every_attempt() {
    let tree = Fixture::with(&[("a", "true"), ("b", "[ -e seen ] || ! touch seen")]);
    tree.run(&["-j2", "--rerun-failures-count=1"]);
    let (data, _) = report(&tree, "");
    assert_eq!(attempt_count(&data), 3);
    assert_eq!(
        data["headline"],
        json!({"tone": "warn", "text": "1 test needed a rerun"})
    );
}

#[test]
fn a_run_is_not_mistaken_for_the_output_file() {
    let tree = Fixture::with(&[("a", "true")]);
    runner(&tree, "--events log", 0);
    for words in ["replay --html", "replay --events", "replay --junitout"] {
        for file in ["2", "last", "log"] {
            printed(
                &runner(&tree, &format!("runs {words} {file}"), 2),
                "will not write to",
            );
        }
    }
    runner(&tree, "runs replay --html new/page.html", 0);
    assert_eq!(attempt_count(&report(&tree, "log").0), 1);
}

#[test]
fn a_report_compares_with_the_last_run_of_the_same_command() {
    let tree = Fixture::with(&[("a", "true"), ("b", "true")]);
    tree.run(&[]);
    tree.test("b", "false");
    tree.run(&["mjsunit/b"]);
    tree.run(&[]);
    let first_list = |args| report(&tree, args).0["changes"]["lists"][0][0].clone();
    assert_eq!(first_list(""), "newly failing");
    // Run 2 has not selected `a`, and `b` has failed there too.
    assert_eq!(first_list("--against 2"), Value::Null);
    assert_eq!(first_list("1"), Value::Null);
    runner(&tree, "runs replay --html r.html --against 9", 2);
}

#[test]
fn markup_and_control_characters_stay_text_and_secrets_stay_out() {
    let tree = Fixture::with(&[("<!--<b>\x07", r"printf '</script>\033[2J\000\377'; false")]);
    let mut command = tree.command(&["--env=TOKEN", "--extra-flags=--key=open-sesame"]);
    command.env("TOKEN", "open-sesame").output().unwrap();
    let (data, _) = report(&tree, "");
    assert_eq!(
        data["evidence"]["0"][0]["stdout"],
        r"</script>\x1b[2J\x00\xff"
    );
    assert!(
        data["texts"]
            .as_array()
            .unwrap()
            .contains(&json!(r"<!--<b>\x07")),
        "{data}"
    );
    assert!(!data.to_string().contains("sesame"), "{data}");
}

#[test]
fn a_cut_log_does_not_look_like_a_success_and_a_foreign_one_is_refused() {
    let tree = Fixture::with(&[("a", "true")]);
    runner(&tree, "--events log", 0);
    assert_eq!(
        report(&tree, "log").0["headline"],
        json!({"tone": "good", "text": "1 test passed"})
    );
    let log = fs::read(tree.path("log")).unwrap();
    tree.file("log", &log[..log.len() - 20]);
    let (data, warning) = report(&tree, "log");
    assert_eq!(
        data["headline"],
        json!({"tone": "bad", "text": "The run was killed, or its log is truncated"})
    );
    assert!(
        data["counts"]["passed"] == 1 && warning.contains("its log is truncated"),
        "{data}\n{warning}"
    );
    assert_eq!(attempt_count(&data), 1);

    tree.file("log", "{}\n");
    runner(&tree, "runs replay log --html none", 2);
    assert!(!tree.path("none").exists());
}

#[test]
fn the_error_of_a_run_that_could_not_start_keeps_its_lines() {
    let tree = Fixture::with(&[("a", "true")]);
    runner(&tree, "--events log --env A=secret", 2);
    let (data, _) = report(&tree, "log");
    assert!(
        data["warning"].as_str().unwrap().contains("\nhelp: "),
        "{data}"
    );
}
