//! Small records that would take much memory or time, and real ones that compress as well as those.

use serde_json::{Value, json};

use support::Fixture;
use support::runs::{lines, listed, runner, says};

const REFUSAL: &str = "it expands too much for its size";

/// Returns the first line of this type in a real log, with other values at these places.
fn line(kind: &str, changes: &[(&str, Value)]) -> String {
    let log = lines(include_str!("logs/1.0.ndjson"));
    let mut line = log.into_iter().find(|line| line["type"] == kind).unwrap();
    for (place, value) in changes {
        *line.pointer_mut(place).unwrap() = value.clone();
    }
    format!("{line}\n")
}

fn long(length: usize) -> Value {
    "x".repeat(length).into()
}

/// Returns logs that would be costly, each for its own reason. All but the first are short.
fn bombs() -> [(&'static str, String); 6] {
    let start = line("run_started", &[]);
    let result = |place, value| line("test_finished", &[("/key", json!("1")), (place, value)]);
    let words = |count| json!(vec![""; count]);
    let started = line("test_started", &[("/key", json!("1"))]);
    let paths = [
        ("/case/argv", words(1000)),
        ("/case/paths", json!(Vec::from_iter(0..1000))),
    ];
    [
        (
            "name",
            start.clone() + &result("/test/name", long(20 << 20)),
        ),
        (
            "values",
            start.clone() + &result("/case/argv", words(300_000)),
        ),
        (
            "root-in-each-path",
            line("run_started", &[("/run/root", long(200_000))]) + &line("test_finished", &paths),
        ),
        (
            "program-in-each-command",
            line("run_started", &[("/run/again_argv/0", long(200_000))])
                + &line("test_finished", &[]).repeat(50),
        ),
        (
            "name-by-key",
            start.clone() + &result("/test/name", long(100_000)) + &started.repeat(1000),
        ),
        (
            "command-by-key",
            start + &started.repeat(1000) + &result("/case/argv/1", long(100_000)),
        ),
    ]
}

#[test]
fn every_command_refuses_a_record_that_is_too_costly_for_its_size() {
    let tree = Fixture::new();
    tree.file(
        "empty",
        line("run_started", &[]) + &line("run_finished", &[]),
    );
    for (name, log) in bombs() {
        let record = zstd::encode_all((log + &line("run_finished", &[])).as_bytes(), 3).unwrap();
        assert!(record.len() < 20_000, "{name}: {}", record.len());
        tree.file(name, record);
        for words in [
            "replay F",
            "import F",
            "merge empty F",
            "report F --html=html",
            "trace F trace",
            "diff empty F",
        ] {
            says(
                &runner(&tree, &format!("runs {}", words.replace('F', name)), 2),
                REFUSAL,
            );
        }
    }
    assert_eq!(listed(&tree).len(), 0);
}

#[test]
fn a_long_name_does_not_widen_the_table_of_scores() {
    let tree = Fixture::new();
    let start =
        line("run_started", &[]).replacen(r#""root":"#, r#""proposed_features":[],"root":"#, 1);
    let labels = format!(r#""labels":{{"area":{}}},"id":"#, long(70_000));
    let result = line("test_finished", &[]).replacen(r#""id":"#, &labels, 1);
    tree.file("log", start + &result + &line("run_finished", &[]));
    assert!(runner(&tree, "runs replay log", 3).stdout().len() < 80_000);
}

#[test]
fn the_plain_log_of_a_test_with_many_reruns_is_read() {
    let tree = Fixture::with(&[("a", "yes | head -c 20000; exit 1")]);
    runner(
        &tree,
        "--no-variants --rerun-failures-count=20 --events=log",
        1,
    );
    runner(&tree, "runs import log", 0);
}

#[test]
fn a_real_run_that_compresses_as_well_can_be_exported_imported_and_merged() {
    let script = "yes | head -c 500000; exit 1";
    let tree = Fixture::with(&[("a", script), ("b", script), ("c", script), ("d", script)]);
    let flags = format!("--no-variants --extra-flags=--{}", "x".repeat(100_000));
    runner(&tree, &format!("{flags} mjsunit/a mjsunit/b"), 1);
    runner(&tree, &format!("{flags} mjsunit/c mjsunit/d"), 1);
    let record = "out/.flotilla/history.runs/1.ndjson.zst";
    says(
        &runner(&tree, &format!("runs replay {record}"), 1),
        "2 failed",
    );
    runner(&tree, "runs export 1 1.zip", 0);
    runner(&tree, "runs export 2 2.zip", 0);

    let other = Fixture::new();
    for (from, to) in [(record, "copy"), ("1.zip", "1.zip"), ("2.zip", "2.zip")] {
        other.file(to, std::fs::read(tree.path(from)).unwrap());
    }
    runner(&other, "runs import 1.zip", 0);
    runner(&other, "runs merge 1 2.zip", 0);
    says(&runner(&other, "runs replay 2", 1), "4 failed");

    // A plain copy has no padding. The advice of the refusal works.
    says(&runner(&other, "runs import copy", 2), REFUSAL);
    other.file(
        "log",
        zstd::decode_all(&std::fs::read(other.path("copy")).unwrap()[..]).unwrap(),
    );
    runner(&other, "runs import log", 0);
    says(&runner(&other, "runs replay 3", 1), "2 failed");
}
