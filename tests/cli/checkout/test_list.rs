//! `--test-list`.

use super::{checkout, ends, ran_tests};
use support::{Fixture, Ran};

fn run(tree: &Fixture, list: &str, more: &[&str]) -> Ran {
    tree.file("list.txt", list);
    Ran(tree
        .command(&[&["--test-list=list.txt"], more].concat())
        .current_dir(tree.root())
        .output()
        .unwrap())
}

#[test]
fn the_lines_of_a_list_are_added_to_the_tests() {
    let tree = checkout();
    ends(
        &run(
            &tree,
            "# chosen\r\n\r\n  mjsunit/sub/*  # all of them\r\n",
            &[],
        ),
        0,
        &[],
    );
    assert_eq!(ran_tests(&tree), ["b"]);
    ends(&run(&tree, "test/mjsunit/sub/b.js", &["mjsunit/a"]), 0, &[]);
    assert_eq!(ran_tests(&tree), ["a", "b"]);
}

#[test]
fn a_list_that_is_missing_empty_or_wrong_runs_nothing() {
    let tree = checkout();
    ends(
        &tree.run(&["--test-list=/no/list.txt"]),
        2,
        &["--test-list: cannot read /no/list.txt"],
    );
    ends(
        &run(&tree, "# nothing\n\n", &[]),
        2,
        &["--test-list: list.txt names no test"],
    );
    let typo = run(&tree, "mjsunit/a\n\nmjsunit/aa\n", &[]);
    ends(
        &typo,
        2,
        &["no test matches 'mjsunit/aa'", "list.txt:3: mjsunit/aa"],
    );
    assert!(!typo.all().contains("list.txt:1"), "{}", typo.all());
    ends(
        &run(&tree, "mjsunit/a\nmjunit/a\n", &[]),
        2,
        &["unknown suite 'mjunit'", "list.txt:2: mjunit/a"],
    );
    assert!(ran_tests(&tree).is_empty());
    ends(
        &run(&tree, "", &["mjsunit/a"]),
        0,
        &["warning: --test-list: list.txt names no test"],
    );
}
