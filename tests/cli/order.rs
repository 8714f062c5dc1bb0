//! `--order` and `--changes`: which tests start first.

use std::assert_matches;
use std::fs;
use std::time::{Duration, SystemTime};

use support::{Fixture, assert_output};

/// Returns a tree whose tests note their starts. Only `sweep` names the function `SweepPages`.
fn tree() -> Fixture {
    let tree = Fixture::new();
    for name in ["a", "b", "c", "sweep", "z"] {
        add(&tree, name, "");
    }
    tree.file("src/heap.cc", "void SweepPages() {\n  one();\n}\n");
    tree
}

fn add(tree: &Fixture, name: &str, script: &str) {
    tree.test(name, &format!("echo {name} >>starts.log; {script}"));
}

/// Runs the tests one at a time, and returns their names in the order of their starts.
fn starts(tree: &Fixture, words: &[&str]) -> Vec<String> {
    tree.file("starts.log", "");
    let ran = tree.run(&[&["-j1", "--variants=default"], words].concat());
    assert_matches!(ran.code(), Some(0 | 1), "{}", ran.all());
    let log = fs::read_to_string(tree.path("starts.log")).unwrap();
    log.lines().map(String::from).collect()
}

/// Returns the first test of a run without a history.
fn first(tree: &Fixture, words: &[&str]) -> String {
    starts(tree, &[&["--no-history"], words].concat()).remove(0)
}

#[test]
fn failed_tests_start_before_new_and_edited_ones_and_those_before_the_longest() {
    let tree = tree();
    add(&tree, "z", "exit 1");
    add(&tree, "b", "sleep 0.3");
    starts(&tree, &[]);
    add(&tree, "new", "");
    let edited = fs::File::options()
        .write(true)
        .open(tree.path("test/mjsunit/c.js"));
    edited
        .unwrap()
        .set_modified(SystemTime::now() + Duration::from_mins(1))
        .unwrap();

    let listed = tree
        .run(&["--list", "--order=likely", "-j1", "--variants=default"])
        .stdout();
    let log = tree.path("events");
    let order = starts(&tree, &["--events", log.to_str().unwrap()]);
    let lines = order
        .iter()
        .map(|name| format!("mjsunit/{name} (default)\n"));
    assert_eq!(listed, String::from_iter(lines));
    assert_eq!(order[0], "z");
    let mut next = order[1..3].to_vec();
    next.sort();
    assert_eq!(next, ["c", "new"]);
    assert_eq!(order.len(), 6);
    let placed = support::runs::placements(&log);
    for (position, name) in order[..3].iter().enumerate() {
        assert_eq!(placed[position]["test"]["name"], *name);
    }
    for words in ["--order=listed", "--no-sorting"] {
        assert_eq!(
            starts(&tree, &[words]),
            ["a", "b", "c", "new", "sweep", "z"]
        );
    }
}

#[test]
fn the_change_is_the_working_tree_or_else_the_last_commit() {
    let tree = tree();
    tree.init_repository();
    assert_eq!(
        first(&tree, &[]),
        "a",
        "a commit without a parent is no change"
    );
    tree.file("src/heap.cc", "void SweepPages() {\n  two();\n}\n");
    assert_eq!(first(&tree, &[]), "sweep");
    tree.commit("Change the heap");
    assert_eq!(first(&tree, &[]), "sweep");
    for words in ["--order=longest", "--changes=HEAD"] {
        assert_eq!(first(&tree, &[words]), "a", "{words}");
    }
    add(&tree, "untracked", "");
    assert_eq!(first(&tree, &[]), "untracked");
    fs::remove_file(tree.path("test/mjsunit/untracked.js")).unwrap();
    add(&tree, "z", "true");
    assert_eq!(first(&tree, &[]), "z");
    assert_eq!(
        starts(&tree, &["--no-history", "--changes=HEAD~1"])[..2],
        ["z", "sweep"]
    );
}

#[test]
fn renamed_and_untracked_tests_and_those_with_accents_count_as_edited() {
    let tree = tree();
    add(&tree, "zé", "");
    tree.init_repository();
    add(&tree, "zé", "true");
    assert_eq!(first(&tree, &[]), "zé");
    tree.commit("Edit");
    add(&tree, "young", "");
    assert_eq!(first(&tree, &["--changes=HEAD"]), "young");
    tree.commit("Add");
    tree.git(&["mv", "test/mjsunit/b.js", "test/mjsunit/y.js"]);
    assert_eq!(first(&tree, &[]), "b");
}

#[test]
fn the_change_is_that_of_the_engines_repository() {
    let engine = tree();
    engine.init_repository();
    engine.file("src/heap.cc", "void SweepPages() {\n  two();\n}\n");
    let shell = engine.path("out/d8");
    assert_eq!(
        first(&tree(), &["--shell", shell.to_str().unwrap()]),
        "sweep"
    );
}

#[test]
fn a_named_change_that_cannot_be_used_is_an_error_or_a_warning() {
    let tree = tree();
    tree.init_repository();
    let with = |name: &str, content: &[u8]| {
        tree.file(name, content);
        tree.run(&["--changes", tree.path(name).to_str().unwrap()])
    };
    let hunk = b"--- a/sweep.cc\n+++ b/sweep.cc\n@@ -1 +1 @@\n-one\n+two\n";
    assert_output(
        &with("huge.log", &hunk.repeat(100_000_000 / hunk.len())),
        0,
        &["--changes is ignored: the change is too large"],
    );
    assert_output(
        &with("binary.log", b"\x7fELF\0\xff\n"),
        2,
        &["binary.log is not a unified diff"],
    );
    assert_output(
        &with(
            "picture.log",
            b"diff --git a/p b/p\nGIT binary patch\n\xff\0",
        ),
        0,
        &["passed"],
    );
    assert_output(
        &tree.run(&["--changes=nope"]),
        2,
        &["'nope' is neither a file nor a revision"],
    );
    assert_output(
        &tree.run(&["--changes=--output=x"]),
        2,
        &["cannot start with '-'"],
    );
}
