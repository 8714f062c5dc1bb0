//! Records that are cut, foreign or hostile, and disks that take none.

use std::fs;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::process::Command;

use flotilla_messages::for_tests::skipped;

use support::runs::{listed, mixed, runner, says};
use support::{Fixture, Ran, runner_path};

const LOG: &str = include_str!("logs/1.0.ndjson");
const STORE: &str = "out/.flotilla/history.runs";

#[test]
fn what_is_no_log_is_refused_with_the_place() {
    let tree = mixed();
    runner(&tree, "mjsunit/passes", 0);
    runner(&tree, "runs export 1 run.zip", 0);
    let zip = fs::read(tree.path("run.zip")).unwrap();
    let mut slipping = zip.clone();
    for at in (0..zip.len()).filter(|at| zip[*at..].starts_with(b"events.")) {
        slipping[at..at + 3].copy_from_slice(b"../");
    }
    for (bytes, fault) in [
        (&b""[..], "line 1: it is not an event log"),
        (b"{\"results\": []}\n", "line 1: it is not an event log"),
        (
            LOG.replace("\"dora\"", "7").as_bytes(),
            "line 2: invalid type: integer `7`, expected a string at column",
        ),
        (
            LOG.replacen(
                "\"argv\":[",
                &format!("\"argv\":[{}", r#""\"","#.repeat(500_000)),
                1,
            )
            .as_bytes(),
            "line 1: it has more than 500000 values",
        ),
        (
            &zip[..zip.len() / 2],
            "the zip file is truncated or damaged",
        ),
        (
            &slipping,
            "this zip file was not written by 'runner runs export'",
        ),
    ] {
        tree.file("bad", bytes);
        says(
            &runner(&tree, "runs import bad", 2),
            &format!("cannot read bad: {fault}"),
        );
    }
    tree.file(&format!("{STORE}/2.ndjson.zst"), "damaged");
    says(&runner(&tree, "runs list", 0), "warning: cannot read ");
    assert_eq!(listed(&tree).len(), 1);
}

#[test]
fn a_cut_or_altered_record_never_passes_for_the_run() {
    let tree = Fixture::new();
    let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
    encoder.include_checksum(true).unwrap();
    for line in LOG.split_inclusive('\n') {
        encoder
            .write_all(line.as_bytes())
            .and_then(|()| encoder.flush())
            .unwrap();
    }
    let mut record = encoder.finish().unwrap();
    for bytes in [&record[..], LOG.as_bytes()] {
        tree.file("cut", &bytes[..bytes.len() * 2 / 3]);
        let ran = runner(&tree, "runs replay cut", 5);
        says(&ran, "=== mjsunit/fails (default) ===");
        says(&ran, "not run (the run was aborted)");
    }
    *record.last_mut().unwrap() ^= 1;
    tree.file("altered", record);
    says(&runner(&tree, "runs replay altered", 2), "checksum");
}

#[test]
fn a_hostile_record_writes_nothing_and_cannot_control_the_terminal() {
    let tree = Fixture::new();
    let mut log = LOG.replacen(
        "\"argv\":[\"runner\"",
        "\"compiled_dir\":\"evil\",\"argv\":[\"runner\",\"--junitout=evil\"",
        1,
    );
    for text in ["mjsunit", "bob", "alice", "root-of-tree", "a warning"] {
        log = log.replace(text, r"\u001b]0;title\u0007<script>\u009b2J\u202e");
    }
    assert!(log.contains("evil"));
    tree.file("log", log);
    runner(&tree, "runs import log", 0);
    for (words, code) in [
        ("list", 0),
        ("replay -v --explain --time -p verbose --junitout=xml", 3),
        ("merge 1 log", 2),
    ] {
        let shown = runner(&tree, &format!("runs {words}"), code).all();
        assert!(
            shown.contains("<script>") && !shown.contains(['\x1b', '\x07', '\u{9b}', '\u{202e}']),
            "{shown}"
        );
    }
    assert!(
        !fs::read_to_string(tree.path("xml"))
            .unwrap()
            .contains("<script>")
    );
    assert!(!tree.path("evil").exists());
}

#[test]
fn records_follow_no_planted_link() {
    let tree = mixed();
    for dir in ["private", "out/.flotilla"] {
        fs::create_dir(tree.path(dir)).unwrap();
    }
    symlink(tree.path("private"), tree.path(STORE)).unwrap();
    says(
        &runner(&tree, "mjsunit/passes", 0),
        "history.runs is a symbolic link",
    );
    says(
        &runner(&tree, "runs list", 2),
        "history.runs is a symbolic link",
    );
    assert_eq!(fs::read_dir(tree.path("private")).unwrap().count(), 0);
}

/// Runs a test that passes and prints much that cannot be compressed, after these words of a shell.
fn noisy_run(tree: &Fixture, before: &str) -> Ran {
    tree.test("noisy", "head -c 700000 /dev/urandom | base64");
    let root = tree.root();
    Ran(tree.shell(&format!(
        "cd {} && {before} {runner} --no-config --no-variants --show-output=all",
        root.display(),
        runner = runner_path()
    )))
}

#[test]
fn a_record_that_cannot_be_written_does_not_fail_the_run() {
    let tree = Fixture::new();
    let ran = noisy_run(&tree, "ulimit -f 500 &&");
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    says(&ran, "the record of this run is incomplete: cannot write ");

    fs::remove_dir_all(tree.path(STORE)).unwrap();
    tree.file(STORE, "");
    says(
        &runner(&tree, "--no-variants", 0),
        "this run is not recorded: ",
    );
}

#[test]
fn a_disk_that_fills_while_recording_does_not_fail_the_run() {
    let tree = Fixture::new();
    fs::create_dir_all(tree.path(STORE)).unwrap();
    let mount = format!(
        "mount -t tmpfs -o size=16k none {}",
        tree.path(STORE).display()
    );
    if !Command::new("unshare")
        .args(["--mount", "sh", "-c", &mount])
        .output()
        .is_ok_and(|ran| ran.status.success())
    {
        return skipped("root and unshare, to mount a file system");
    }
    let ran = noisy_run(
        &tree,
        &format!("unshare --mount sh -c '{mount} && exec \"$@\"' sh"),
    );
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    says(&ran, "1.ndjson.zst: No space left on device");
}

#[test]
fn a_file_with_a_huge_number_hides_no_run() {
    let tree = mixed();
    tree.file(&format!("{STORE}/{}.ndjson.zst", u32::MAX), "");
    runner(&tree, "mjsunit/passes", 0);
    runner(&tree, "runs replay", 0);
    tree.file(&format!("{STORE}/{}.ndjson.zst", u64::MAX), "");
    says(&runner(&tree, "mjsunit/passes", 0), "no run number is left");
}
