//! Since when does it fail, and what did it wait for?

use super::asking::{run, says, seconds};
use crate::support::Fixture;

#[test]
fn flaky_since_a_run_and_between_two_commits() {
    let tree = Fixture::with(&[("other", "")]);
    let flaky = "rm mark || { touch mark; exit 1; }";
    for (commit, script, code) in [("a", "", 0), ("b", flaky, 0), ("c", "", 0), ("d", "exit 1", 1)] {
        tree.file(".git/HEAD", commit.repeat(40));
        tree.test("a", script);
        run(&tree, &["--rerun-failures-count=1"], code);
    }
    let since = "FLAKY since run 2, PASS in run 1: commits aaaaaaaaaa..bbbbbbbbbb";
    let text = says(
        &tree,
        &["mjsunit/a", "2"],
        &[since, "attempts FAIL, PASS", "rerun after an unexpected outcome"],
    );
    assert!(!text.contains("run 3"), "{text}");
    run(&tree, &["mjsunit/other"], 0);
    let fails = "FAIL since run 4, PASS in run 3: commits cccccccccc..dddddddddd";
    says(&tree, &["mjsunit/a"], &["The last run (5) does not have this test", "Run 4 ", since, fails]);
    run(&tree, &["--extra-flags=--other"], 1);
    assert!(!says(&tree, &["mjsunit/a"], &["Run 6 "]).contains("since"), "another configuration");
}

#[test]
fn slow_because_it_was_queued() {
    let tree = Fixture::with(&[("a", "sleep 0.2"), ("b", ""), ("c", "")]);
    run(&tree, &["-j1", "--no-sorting", "--no-network"], 0);
    says(&tree, &["mjsunit/c"], &["time listed ", ", queued ", "peers none: --no-network is set"]);
    let [listed, waiting, queued] =
        ["listed", "waiting", "queued"].map(|part| seconds(&tree, "mjsunit/c", part));
    assert!(waiting + queued > 0.0 && listed + waiting + queued >= 0.2, "{listed} {waiting} {queued}");
}
