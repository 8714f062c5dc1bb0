//! Test lists that change during a run, refer to other tests, or come from other runners.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use support::assert_output;
use support::runs::text;

use super::engines::suite;
use super::project::{Defect, ENGINE, Project};

const UPDATE: [&str; 4] = [
    "--expectations",
    "known.txt",
    "--write-expectations",
    "known.txt",
];

#[test]
fn no_line_is_lost_whatever_happens_to_a_list_during_the_run() {
    for (change, wanted) in [
        (
            "echo 's/later SKIP' >>known.txt",
            "s/a FAIL\ns/b FAIL # why\ns/later SKIP\n",
        ),
        ("rm known.txt", "s/a FAIL\ns/b FAIL # why\n"),
        ("echo '#' >known.txt", "#\ns/a FAIL\ns/b FAIL\n"),
    ] {
        let tree = suite("", &[("a", &format!("{change}; exit 1")), ("b", "exit 1")]);
        tree.file("known.txt", "s/b FAIL # why\n");
        assert_output(&tree.subcommand(&UPDATE), 0, &[]);
        assert_eq!(text(&tree, "known.txt"), wanted, "{change}");
    }
}

#[test]
fn a_list_that_is_made_read_only_during_the_run_keeps_its_lines_and_its_mode() {
    let tree = suite("", &[("a", "chmod a-w known.txt; exit 1"), ("b", "exit 1")]);
    tree.file("known.txt", "s/b FAIL\n");
    assert_output(&tree.subcommand(&UPDATE), 5, &["it is read-only"]);
    assert_eq!(text(&tree, "known.txt"), "s/b FAIL\n");
    assert_eq!(
        fs::metadata(tree.path("known.txt"))
            .unwrap()
            .permissions()
            .mode()
            & 0o222,
        0
    );
}

#[test]
fn a_known_failure_does_not_make_a_crash_flaky() {
    let crashes_once = "[ -e crashed ] && exit 1; : >crashed; kill -SEGV $$";
    let tree = suite("", &[("a", crashes_once)]);
    tree.file("known.txt", "s/a FAIL\n");
    let options = ["--expectations=known.txt", "--retries=2", "--flaky=pass"];
    assert_output(&tree.subcommand(&options), 1, &["1 crashed"]);
}

#[test]
fn a_known_failure_does_not_hide_a_crash_behind_a_wrapper() {
    let tree = suite("", &[("a", "sh -c 'kill -SEGV $$'; exit $?")]);
    let listed = ["--expectations=known.txt"];
    tree.file("known.txt", "s/a FAIL\n");
    assert_output(&tree.subcommand(&listed), 1, &["1 crashed"]);

    assert_output(&tree.subcommand(&UPDATE), 0, &[]);
    assert_eq!(text(&tree, "known.txt"), "s/a CRASH\n");
    assert_output(&tree.subcommand(&listed), 0, &[]);
}

#[test]
fn a_test_that_could_not_run_is_not_listed() {
    let tree = suite("setup = 'false'", &[("a", "")]);
    tree.file("known.txt", "# none\n");
    assert_output(&tree.subcommand(&UPDATE), 1, &["still have 1 failing test"]);
    assert_eq!(text(&tree, "known.txt"), "# none\n");
}

#[test]
fn a_list_may_mention_suites_that_are_not_in_the_run() {
    let tree = suite("", &[("a", "")]);
    support::copy(&tree.path("test/s"), &tree.path("test/other"));
    tree.file("known.txt", "other/a PASS\nabsent/a FAIL\n");
    let ran = tree.subcommand(&["s", "--expectations", "known.txt"]);
    assert_eq!((ran.code(), ran.stderr()), (Some(0), String::new()));
}

#[test]
fn the_exit_codes_of_javascriptcore_tell_an_abort_from_an_exception() {
    let project = Project::new();
    let aborts = Defect {
        after: "has KNOWN && kill -ABRT $$",
        ..Defect::default()
    };
    project.build(ENGINE, aborts);
    for (listed, code) in [(3, 1), (134, 0)] {
        let list = format!("---\ntest/language/known.js:\n  default: {listed}\n");
        project.tree.file("expectations.yaml", list);
        assert_output(
            &project.run(&["language/known", "--expectations", "expectations.yaml"]),
            code,
            &[],
        );
    }
}

#[test]
fn the_flags_of_javascriptcore_go_to_the_tests_of_their_features() {
    let project = Project::new();
    project.test("temporal", "features: [Temporal]", "");
    project
        .tree
        .file("config.yaml", "flags:\n  Temporal: useTemporal\n");
    for (test, has_flag) in [("language/temporal", true), ("language/sum", false)] {
        let listed = project.run(&[test, "--skip-list", "config.yaml", "--list-format=json"]);
        assert_eq!(
            listed.stdout().contains("--useTemporal=1"),
            has_flag,
            "{}",
            listed.all()
        );
    }
}

#[test]
fn hermes_skips_by_platform_and_by_any_part_of_a_path() {
    let project = Project::new();
    let list = r#"{"skip_list": ["test/language/sum.js", "anguage/mod", "mjsunit/a.js"], "lazy_skip_list": ["test262/"],
        "unsupported_features": ["retired"],
        "platform_skip_list": {"linux": [{"paths": ["test262/test/language/gc"]}], "win32": ["test262/"]}}"#;
    project.tree.file("skiplist.json", list);
    let ran = project.run(&["--list", "--skip-list", "skiplist.json"]);
    assert_eq!(
        ran.stderr(),
        "runner: warning: skiplist.json:1: 'lazy_skip_list' is ignored\n"
    );
    let left =
        ["jobs", "known", "negative"].map(|name| format!("test262/language/{name} (sloppy)\n"));
    assert_eq!(ran.stdout(), left.concat());
}
