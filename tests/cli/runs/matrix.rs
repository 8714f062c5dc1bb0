//! Combining runs of several configurations into one report.

use support::Fixture;
use support::runs::{printed, runner};

/// Returns a tree whose tests fail by the flags that they get.
fn tree() -> Fixture {
    Fixture::with(&[
        ("fine", "exit 0"),
        ("broken", "exit 1"),
        ("date", r#"case "$*" in *--b*) exit 1; esac"#),
        ("regexp", r#"case "$*" in *--b* | *--c*) exit 1; esac"#),
    ])
}

#[test]
fn configurations_with_shards_become_one_table_that_says_where_each_test_fails() {
    let tree = tree();
    for (words, code) in [
        ("--label=linux", 1),
        (
            "--label=macos --shard-count=2 --shard-run=1 --extra-flags=--b",
            1,
        ),
        (
            "--label=macos --shard-count=2 --shard-run=2 --extra-flags=--b",
            1,
        ),
        (
            "--extra-flags=--c --label=windows --exclude=mjsunit/broken",
            1,
        ),
    ] {
        runner(&tree, &format!("--no-variants {words}"), code);
    }
    printed(
        &runner(&tree, "runs merge 1 2 4", 2),
        "shard 2 of 2 is missing for 'macos'",
    );
    insta::assert_snapshot!("matrix", runner(&tree, "runs merge 1 2 3 4", 0).stdout());
    let replayed = runner(&tree, "runs replay", 1);
    printed(&replayed, "1 test fails only on macos:");
    printed(&replayed, "11 tests: 6 passed, 5 failed");
    printed(
        &runner(&tree, "runs list", 0),
        "merged from 3 configurations",
    );
    printed(
        &runner(&tree, "runs merge 5 1", 2),
        "run 5 is already a matrix",
    );
    runner(&tree, "runs replay --html=page.html", 1);
    let page = std::fs::read_to_string(tree.path("page.html")).unwrap();
    assert!(page.contains("1 test fails only on macos, windows"));
}

#[test]
fn the_default_label_is_the_platform_and_the_build_and_no_two_configurations_share_one() {
    let tree = tree();
    for words in [
        "",
        "--extra-flags=--x",
        "--label=one",
        "--label=one --extra-flags=--x",
        "",
    ] {
        runner(
            &tree,
            format!("--no-variants mjsunit/broken {words}").trim(),
            1,
        );
    }
    let merged = runner(&tree, "runs merge 1 2", 0);
    printed(
        &merged,
        &format!("2  {}-{} ", std::env::consts::OS, std::env::consts::ARCH),
    );
    printed(&merged, "1 test fails everywhere:");
    printed(
        &runner(&tree, "runs merge 3 4", 2),
        "runs with the same --label differ",
    );
    printed(
        &runner(&tree, "runs merge 1 5", 2),
        "give each run its own --label",
    );
}
