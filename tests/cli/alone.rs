//! Tests that need the machine to themselves, and `-j` as a percentage.

use support::runs::{lines, runner, text};
use support::{Fixture, assert_output};

/// Returns a project with the passing tests `a` to `f`.
fn project(settings: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        format!("files = '*.sh'\ncommand = 'sh {{file}}'\n{settings}"),
    );
    for name in 'a'..='f' {
        tree.file(&format!("test/s/{name}.sh"), "");
    }
    tree
}

/// Returns each start and end of an attempt in a log, such as `+a` and `-a`.
fn starts_and_ends(tree: &Fixture) -> Vec<String> {
    let step = |line: serde_json::Value| {
        let sign = match line["type"].as_str()? {
            "test_started" => '+',
            "test_finished" | "test_rerun" => '-',
            _ => return None,
        };
        Some(format!("{sign}{}", line["test"]["name"].as_str()?))
    };
    lines(&text(tree, "log"))
        .into_iter()
        .filter_map(step)
        .collect()
}

#[test]
fn marked_tests_and_their_retries_run_last_and_one_at_a_time() {
    let tree = project(
        "[[expect]]\ntests = ['b', 'c']\nalone = true\n[[expect]]\ntests = 'c'\nalone = false",
    );
    tree.file("known-failures.txt", "s/a ALONE\n");
    tree.file("test/s/b.sh", "[ -e tried ] || ! touch tried");
    runner(&tree, "-j4 --retries 1 --events log", 0);
    let steps = starts_and_ends(&tree);
    assert_eq!(
        steps[8..],
        ["+a", "-a", "+b", "-b", "+b", "-b"],
        "{steps:?}"
    );

    let passed = runner(&tree, "-j4", 0);
    assert!(
        !passed.all().to_lowercase().contains("alone"),
        "{}",
        passed.all()
    );
    assert_output(&runner(&tree, "why s/a", 0), 0, &["ALONE"]);
    assert_output(&runner(&tree, "why s/b", 0), 0, &["alone = true"]);
}

#[test]
fn an_update_keeps_the_marker_and_a_misspelled_one_is_an_error() {
    let tree = project("");
    tree.file("known-failures.txt", "s/a ALONE\ns/b FAIL ALONE\n");
    tree.file("test/s/a.sh", "false");
    runner(&tree, "--write-expectations", 0);
    runner(&tree, "", 0);
    assert_eq!(
        text(&tree, "known-failures.txt").matches("ALONE").count(),
        2
    );

    tree.file("known-failures.txt", "\ns/a ALOEN\n");
    let refused = tree.subcommand(&[]);
    assert_output(&refused, 5, &["known-failures.txt:2", "ALONE"]);
}

#[test]
fn jobs_can_be_a_share_of_the_processors() {
    let tree = project("");
    let slots = |option: &str| {
        runner(&tree, &format!("--events log {option}"), 0);
        lines(&text(&tree, "log"))[0]["run"]["jobs"]
            .as_u64()
            .unwrap()
    };
    let all = slots("-j auto");
    assert_eq!(
        [slots("-j 1%"), slots("-j 200%")],
        [(all / 100).max(1), 2 * all]
    );
    tree.file("runner.toml", "jobs = '300%'");
    assert_eq!(slots(""), 3 * all);
    for wrong in ["0%", "x%"] {
        assert_output(
            &runner(&tree, &format!("-j {wrong}"), 2),
            2,
            &["percentage above 0"],
        );
        tree.file("runner.toml", format!("\njobs = '{wrong}'"));
        assert_output(&runner(&tree, "", 2), 2, &["line 2", "percentage above 0"]);
    }
}
