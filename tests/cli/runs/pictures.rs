//! `runner runs report` and `runner runs trace`. How their files render in a browser is tested in
//! `tests/browser`.

use std::collections::BTreeMap;
use std::fs;

use serde_json::{Value, json};

use support::runs::{command, printed, runner};
use support::{Fixture, json, until};

/// Writes a report. Returns its data, and what the command printed.
fn report(tree: &Fixture, args: &str) -> (Value, String) {
    let ran = runner(tree, &format!("runs report --html report.html {args}"), 0);
    let file = fs::read_to_string(tree.path("report.html")).unwrap();
    let (_, rest) = file.split_once(r#"id="data">"#).unwrap();
    (
        serde_json::from_str(rest.split_once('<').unwrap().0).unwrap(),
        ran.stderr(),
    )
}

/// Writes a trace and checks it against the rules of the format. Returns `NAME: CATEGORY` of its
/// slices, sorted.
fn trace(tree: &Fixture, args: &str) -> Vec<String> {
    runner(tree, &format!("runs trace {args} trace.json"), 0);
    let mut free_from = BTreeMap::new();
    let mut slices = Vec::new();
    for event in json(&tree.path("trace.json"))["traceEvents"]
        .as_array()
        .unwrap()
    {
        let number = |key| event[key].as_u64().unwrap();
        let text = |key| event[key].as_str().unwrap();
        let thread = (number("pid"), number("tid"));
        match text("ph") {
            "M" => {
                assert!(event["args"]["name"].is_string(), "{event}");
                free_from.insert(thread, 0);
            }
            "X" => {
                let free = free_from
                    .insert(thread, number("ts") + number("dur"))
                    .unwrap();
                assert!(
                    free <= number("ts"),
                    "the slices of a thread overlap: {event}"
                );
                slices.push(format!("{}: {}", text("name"), text("cat")));
            }
            phase => assert_eq!((phase, text("s"), event["ts"].is_u64()), ("i", "t", true)),
        }
    }
    slices.sort();
    slices
}

#[test]
fn a_trace_has_every_attempt() {
    let tree = Fixture::with(&[("a", "true"), ("b", "[ -e seen ] || ! touch seen")]);
    tree.run(&["-j2", "--rerun-failures-count=1"]);
    let slices = [
        "a (default): expected",
        "b (default): expected",
        "b (default): unexpected",
    ];
    assert_eq!(
        trace(&tree, ""),
        slices.map(|slice| format!("mjsunit/{slice}"))
    );
    assert_eq!(
        report(&tree, "").0["headline"],
        json!({"tone": "warn", "text": "1 test needed a rerun"})
    );
}

#[test]
fn a_run_is_not_mistaken_for_the_output_file() {
    let tree = Fixture::with(&[("a", "true")]);
    runner(&tree, "--events log", 0);
    runner(&tree, "runs export run.zip", 0);
    for words in ["trace 1", "report --html", "export 1", "replay --junitout"] {
        for file in ["2", "last", "log", "run.zip", "-"] {
            printed(
                &runner(&tree, &format!("runs {words} {file}"), 2),
                "will not write to",
            );
        }
    }
    runner(&tree, "runs report --html no/such.html", 5);
    assert_eq!(trace(&tree, "log").len(), 1);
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
    runner(&tree, "runs report --html r.html --against 9", 2);
}

#[test]
fn markup_and_control_characters_stay_text_and_secrets_stay_out() {
    let tree = Fixture::with(&[("<!--<b>\x07", r"printf '</script>\033[2J\000\377'; false")]);
    tree.run(&["--env", "TOKEN=open-sesame"]);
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
    assert!(!trace(&tree, "")[0].contains('\x07'));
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
    assert_eq!(trace(&tree, "log"), ["mjsunit/a (default): expected"]);

    tree.file("log", "{}\n");
    runner(&tree, "runs report log --html none", 2);
    runner(&tree, "runs trace log none", 2);
    assert!(!tree.path("none").exists());
}

#[test]
fn a_run_that_goes_on_is_shown_so_far() {
    let tree = Fixture::with(&[("waits", "while [ -e hold ]; do sleep 0.1; done")]);
    tree.file("hold", "");
    let mut run = command(&tree, "-t 300 --events log").spawn().unwrap();
    let has_started = |log: String| log.contains("test_started") && log.ends_with('\n');
    until("the test starts", || {
        fs::read_to_string(tree.path("log")).is_ok_and(has_started)
    });
    let (data, warning) = report(&tree, "log");
    assert_eq!(
        data["headline"],
        json!({"tone": "warn", "text": "The run was still in progress"})
    );
    assert!(warning.contains("is still running"), "{warning}");
    assert_eq!(trace(&tree, "log"), ["mjsunit/waits (default): uncounted"]);
    fs::remove_file(tree.path("hold")).unwrap();
    assert!(run.wait().unwrap().success());
}
