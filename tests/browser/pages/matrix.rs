//! The HTML report of runs that were merged from several configurations.

use support::runs::command;
use support::{Fixture, Ran, assert_output, test262};

use super::report::{assert_shows, go_to, look_at_all_views, open_report};
use crate::browser::Browser;

/// Runs both projects with `args`, labeled `old` and `new`, and opens their merged report.
fn open_merged(old: &Fixture, new: &Fixture, args: &[&str]) -> Browser {
    for (tree, label) in [(old, "old"), (new, "new")] {
        let events = format!(
            "--events={}",
            old.path(&format!("{label}.ndjson")).display()
        );
        tree.subcommand(&[args, &["--label", label, &events]].concat());
    }
    let merged = command(old, "runs merge old.ndjson new.ndjson").output();
    assert_output(&Ran(merged.unwrap()), 0, &["2 configurations"]);
    let mut browser = Browser::start();
    open_report(&mut browser, old, "");
    browser
}

/// Runs the last command of the selected test in a shell, outside its project.
fn paste_command(browser: &mut Browser, tree: &Fixture) -> Ran {
    let command = browser.text(".details .block:last-child pre");
    let mut shell = tree.in_environment("sh");
    Ran(shell
        .current_dir("/")
        .args(["-c", &command])
        .output()
        .unwrap())
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn each_configuration_has_its_own_score_and_commands() {
    let (old, new) = (test262::checkout(), test262::checkout());
    new.file(
        "test/built-ins/Array/pass.js",
        "/*---\ndescription: d\n---*/\nthrow new Error('regressed');",
    );
    let browser = &mut open_merged(&old, &new, &[]);
    browser.press("/");
    browser.type_text("test/built-ins/Array/pass.js");
    browser.click("[aria-label*='only on new'] td:last-child a");
    assert_shows(browser, ".details h2", &["Array/pass", "new"]);
    assert_output(&paste_command(browser, &new), 1, &["regressed", "1 failed"]);

    go_to(browser, "score");
    let passed = test262::verdicts().filter(|(_, passes)| *passes).count();
    let rows = [format!("old\t{passed}\t"), format!("new\t{}\t", passed - 1)];
    assert_shows(
        browser,
        "[aria-label=Configurations]",
        &[&rows[0], &rows[1]],
    );
    browser.click("[aria-label=Configurations] a");
    browser.wait_for("document.querySelector('main > p').innerText.startsWith('new: ')");
    look_at_all_views(browser, "matrix");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn wrong_output_has_a_command_that_fails_and_flaky_tests_are_listed() {
    let project = |word: &str, wavers: &str| {
        let tree = Fixture::empty();
        let suite = "files = '*.sh'\ncommand = 'sh {file}'\n[judge]\nexpected = '{dir}/{name}.out'";
        tree.file("test/s/suite.toml", suite);
        tree.file("test/s/a.sh", format!("echo {word}"));
        tree.file("test/s/a.out", "right\n");
        tree.file("test/s/wavers.sh", wavers);
        tree.file("test/s/wavers.out", "");
        tree
    };
    let old = project("right", "true");
    let new = project("wrong", "[ -e seen ] || { touch seen; false; }");
    let browser = &mut open_merged(&old, &new, &["--rerun-failures-count=1"]);
    assert_shows(
        browser,
        "[aria-label='1 test is flaky on new']",
        &["s/wavers", "FLAKY"],
    );
    go_to(browser, "failures");
    assert_output(&paste_command(browser, &new), 1, &["+wrong"]);
    new.file("test/s/a.sh", "echo right");
    assert_output(&paste_command(browser, &new), 0, &["1 passed"]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_search_counts_and_opens_only_the_tests_that_match() {
    let project = || Fixture::with(&[("a", "false"), ("b", "false")]);
    let (old, new) = (project(), project());
    let browser = &mut open_merged(&old, &new, &["--variants=default"]);
    go_to(browser, "failures");
    assert_eq!(browser.text(".status"), "4 tests");
    browser.press("/");
    browser.type_text("new");
    assert_eq!(browser.text(".status"), "2 tests");
    assert_eq!(
        browser.eval("document.querySelectorAll('.details').length"),
        1
    );
    assert_shows(browser, ".details h2", &["new"]);
}

/// Runs a project once for each list of arguments, and opens the merged report.
fn open_merged_runs(tree: &Fixture, runs: &[&str]) -> Browser {
    let mut merge = "runs merge".to_owned();
    for (number, args) in runs.iter().enumerate() {
        command(tree, &format!("{args} --events={number}.ndjson"))
            .output()
            .unwrap();
        merge.push_str(&format!(" {number}.ndjson"));
    }
    let merged = Ran(command(tree, &merge).output().unwrap());
    assert!(merged.all().contains("Merged into"), "{}", merged.all());
    let mut browser = Browser::start();
    open_report(&mut browser, tree, "");
    browser
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn only_the_scores_of_partial_runs_are_marked() {
    let tree = test262::checkout();
    let runs = [
        "--label=whole --shard=1/2",
        "--label=whole --shard=2/2",
        "--label=some built-ins/Array",
        "--label=stopped --max-fail=1 -j1",
    ];
    let browser = &mut open_merged_runs(&tree, &runs);
    go_to(browser, "score");
    let rows = ["whole\t", "some (partial)\t", "stopped (partial)\t"];
    assert_shows(browser, "[aria-label=Configurations]", &rows);
    assert!(!browser.text("main").contains("score is partial"));
    browser.click("[aria-label=Configurations] a");
    browser.wait_for("/score is partial.*built-ins.Array/.test(document.body.innerText)");
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_copied_command_has_the_settings_of_its_own_run() {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        "files = '*.sh'\ncommand = 'sh {file}'\n[judge]\nexpected = '{dir}/{name}.out'",
    );
    for (name, script) in [("a", "true"), ("b", "echo wrong")] {
        tree.file(&format!("test/s/{name}.sh"), script);
        tree.file(&format!("test/s/{name}.out"), "");
    }
    let runs = ["s/a", "s/b --timeout=77 --env=SHELL"];
    let browser = &mut open_merged_runs(&tree, &runs);
    go_to(browser, "failures");
    assert_shows(
        browser,
        ".details .block:last-child pre",
        &["--timeout 77", "--env SHELL"],
    );
    assert_shows(
        browser,
        ".details .note.warn",
        &["Set SHELL as the run did"],
    );
    assert_output(&paste_command(browser, &tree), 1, &["+wrong"]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn a_filter_lists_one_configuration_and_is_part_of_the_address() {
    let tree = Fixture::with(&[("a", "false"), ("b", "false")]);
    let runs = [
        "--no-variants --label=release",
        "--no-variants --label=release-asan",
    ];
    let browser = &mut open_merged_runs(&tree, &runs);
    go_to(browser, "failures");
    assert_eq!(browser.text(".status"), "4 tests");
    browser.eval("document.querySelector('[aria-label=Configuration]').focus()");
    browser.press("ArrowDown");
    browser.wait_for("location.hash.includes('configuration=release')");
    browser.reload();
    assert_eq!(browser.text(".status"), "2 tests");
    assert!(!browser.text(".explorer .list").contains("asan"));
    assert_eq!(browser.errors(), [""; 0]);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_banner_names_the_configuration_that_ended_early() {
    let tree = Fixture::new();
    for number in 0..20 {
        tree.test(&format!("t{number}"), "false");
    }
    let runs = [
        "--no-variants --label=whole",
        "--no-variants --label=short --max-fail=1 -j1",
    ];
    let browser = &mut open_merged_runs(&tree, &runs);
    let parts = [
        "This report is incomplete: it lacks the results of",
        "tests on short (stopped after",
    ];
    assert_shows(browser, "header .note.warn", &parts);
}

#[test]
#[ignore = "drives Chromium: .ci/full browser"]
fn the_causes_obey_the_filter_by_configuration() {
    let everywhere = "echo \"$0:1: TypeError: everywhere\"; false";
    let old = Fixture::with(&[("a", everywhere), ("b", "")]);
    let new = Fixture::with(&[
        ("a", everywhere),
        ("b", "echo \"$0:1: RangeError: only here\"; false"),
    ]);
    let browser = &mut open_merged(&old, &new, &[]);
    go_to(browser, "failures");
    assert_shows(browser, ".causes", &["everywhere", "only here"]);
    let filter = "document.querySelector('[aria-label=Configuration]')";
    browser.eval(&format!(
        "{filter}.value = 'old'; {filter}.dispatchEvent(new Event('change'))"
    ));
    assert!(!browser.text(".causes").contains("only here"));
    browser.click(".causes a");
    browser.wait_for("location.hash.includes('only=')");
    assert_eq!(browser.eval(&format!("{filter}.value")), "old");
}
