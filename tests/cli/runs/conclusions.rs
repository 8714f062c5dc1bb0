//! Checks that every report agrees with the exit code, for every way in which a run can end.

use std::fs;
use std::process::Command;

use quick_junit::{Report, TestCaseStatus};
use serde_json::Value;

use support::runs::{command, lines, listed, printed, runner, text};
use support::{Fixture, Ran, json};

/// A test that runs until it is killed.
const HANGS: &str = "exec tail -f /dev/null";
/// A test that fails only the first time.
const FLAKY: &str = "[ -e once ] || { : >once; exit 1; }";
/// The options that write all reports.
const REPORTS: &str = "--junitout r.xml --logfile r.tap --json-test-results r.json \
                       --events r.ndjson --html live.html";

/// What a reader learns of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Seen {
    Green,
    /// Tests failed, and none is missing.
    Red,
    /// Tests are missing, whatever the others did.
    Incomplete,
}

impl Seen {
    fn of(has_failures: bool, has_gaps: bool) -> Self {
        match (has_failures, has_gaps) {
            (_, true) => Self::Incomplete,
            (true, false) => Self::Red,
            (false, false) => Self::Green,
        }
    }

    /// Reads the object that JSON files have.
    fn of_conclusion(conclusion: &Value) -> Self {
        let has = |list: &str| {
            conclusion[list]
                .as_array()
                .is_some_and(|list| !list.is_empty())
        };
        Self::of(has("failures"), has("gaps"))
    }

    /// Reads words for people.
    fn of_words(text: &str) -> Self {
        let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
        let gaps = [
            "incomplete",
            "not run",
            "not all tests",
            "could not start",
            "report is incomplete",
        ];
        Self::of(
            has(&["failed", "unexpectedly", "counts as a failure"]),
            has(&gaps),
        )
    }
}

/// A run that has ended, in a directory that had the reports of a green run before.
struct Ended {
    tree: Fixture,
    ran: Ran,
    exit_code: i32,
    /// Whether the tree is Node's, for which there is `--conformance`.
    has_scores: bool,
}

/// Returns a checkout of Node whose tests `test-a`, `test-b` and `test-c` pass.
fn node() -> Fixture {
    Fixture::node(&[
        ("parallel/test-a.js", ""),
        ("parallel/test-b.js", ""),
        ("parallel/test-c.js", ""),
    ])
}

fn v8(tests: &[(&str, &str)]) -> Fixture {
    Fixture::with_version((13, 8), tests)
}

/// Runs a tree while it is green, has it changed, and runs it again with these options.
fn end(tree: Fixture, change: impl FnOnce(&Fixture), options: &str, exit_code: i32) -> Ended {
    let has_scores = tree.path("src/node_version.h").exists();
    let scores = if has_scores {
        "--conformance c.md"
    } else {
        "--no-variants"
    };
    let words = format!("-j1 --no-sorting -t 300 {scores} {REPORTS}");
    runner(&tree, &words, 0);
    fs::copy(tree.path("r.ndjson"), tree.path("green.ndjson")).unwrap();

    change(&tree);
    let mut command = command(&tree, &format!("{words} {options}"));
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", tree.path("summary.md"));
    let ran = Ran(command.output().unwrap());
    assert_eq!(ran.code(), Some(exit_code), "{}", ran.all());
    Ended {
        tree,
        ran,
        exit_code,
        has_scores,
    }
}

/// The same in a checkout of Node, whose second test becomes this script.
fn end_with(script: &str, options: &str, exit_code: i32) -> Ended {
    end(
        node(),
        |tree| tree.file("test/parallel/test-b.js", script),
        options,
        exit_code,
    )
}

impl Ended {
    fn junit(&self) -> Seen {
        let report = Report::deserialize_from_str(&text(&self.tree, "r.xml")).unwrap();
        let cases = || {
            report
                .test_suites
                .iter()
                .flat_map(|suite| &suite.test_cases)
        };
        let failed: Vec<_> = cases()
            .filter(|case| matches!(case.status, TestCaseStatus::NonSuccess { .. }))
            .collect();
        assert_eq!(report.failures + report.errors, failed.len());
        Seen::of(
            !failed.is_empty(),
            failed
                .iter()
                .any(|case| case.classname.as_deref() == Some("runner")),
        )
    }

    fn tap(&self) -> Seen {
        let tap = text(&self.tree, "r.tap");
        let has_failures = tap.lines().any(|line| line.starts_with("not ok"));
        // Where Perl's own reader of TAP is installed, it gives a second opinion.
        if which::which("prove").is_ok() {
            let proved = Ran(Command::new("prove")
                .args(["-e", "cat"])
                .arg(self.tree.path("r.tap"))
                .output()
                .unwrap());
            assert_eq!(
                proved.0.status.success(),
                !has_failures,
                "{}\n{tap}",
                proved.all()
            );
            assert!(!proved.all().contains("Badly formed"), "{}", proved.all());
        }
        Seen::of(has_failures, tap.contains("\nBail out! "))
    }

    fn json(&self) -> Seen {
        let conclusion = &json(&self.tree.path("r.json"))["conclusion"];
        assert_eq!(conclusion["exit_code"], self.exit_code);
        Seen::of_conclusion(conclusion)
    }

    fn events(&self) -> Seen {
        let last = lines(&text(&self.tree, "r.ndjson")).pop().unwrap();
        assert_eq!(last["exit_code"], self.exit_code);
        let seen = Seen::of_conclusion(&last);
        assert_eq!(last["conclusion"] == "passed", seen == Seen::Green);
        seen
    }

    fn annotations(&self) -> Seen {
        let stdout = self.ran.stdout();
        let annotations: Vec<&str> = stdout
            .lines()
            .filter(|line| line.starts_with("::"))
            .collect();
        assert_eq!(
            annotations.iter().any(|line| line.starts_with("::error")),
            self.exit_code != 0,
            "{stdout}"
        );
        let has_gaps = annotations
            .iter()
            .any(|line| Seen::of_words(line) == Seen::Incomplete);
        Seen::of(!annotations.is_empty(), has_gaps)
    }

    fn summary(&self) -> Seen {
        let summary = text(&self.tree, "summary.md");
        assert!(summary.starts_with("### Tests"), "{summary}");
        Seen::of_words(&summary)
    }

    /// V8's trees have no scores, and get the answer of JSON.
    fn conformance(&self) -> Seen {
        if !self.has_scores {
            printed(
                &runner(&self.tree, "runs replay r.ndjson --conformance c.md", 2),
                "works only for",
            );
            return self.json();
        }
        let tables = text(&self.tree, "c.md");
        assert!(tables.contains("| passed |"), "{tables}");
        let total = tables
            .lines()
            .find(|line| line.starts_with("| all "))
            .unwrap();
        match Seen::of_words(&tables) {
            Seen::Green if !total.contains("100.0 %") => Seen::Red,
            seen => seen,
        }
    }

    /// Reads the last line in a style of the console. A replay has the reporters of a run.
    fn console(&self, style: &str) -> Seen {
        let replay = runner(
            &self.tree,
            &format!("runs replay r.ndjson --color=always -p {style}"),
            self.exit_code,
        );
        let stdout = replay.stdout();
        let last = stdout.lines().last().unwrap();
        let seen = Seen::of_words(last);
        assert!(
            seen == Seen::Green || !last.starts_with("\x1b[32m"),
            "{last}"
        );
        seen
    }

    fn page_of_log(&self) -> Seen {
        runner(
            &self.tree,
            "runs replay r.ndjson --html r.html",
            self.exit_code,
        );
        self.page("r.html")
    }

    fn page(&self, file: &str) -> Seen {
        let page = text(&self.tree, file);
        let is_bad = page.contains(r#""tone":"bad""#);
        assert_eq!(is_bad, self.exit_code != 0);
        Seen::of(is_bad, !page.contains(r#""warning":null"#))
    }

    fn list(&self) -> Seen {
        let last = listed(&self.tree).pop().unwrap();
        assert_eq!(last["exit_code"], self.exit_code);
        let has_failed = last["status"] == "failed";
        let is_complete =
            last["status"] == "passed" || (has_failed && last["counts"]["not_run"] == 0);
        Seen::of(has_failed, !is_complete)
    }

    /// Compares with the green run.
    fn diff(&self) -> Seen {
        let words = "diff green.ndjson r.ndjson";
        let ran = Ran(command(&self.tree, words).output().unwrap());
        let has_gaps = ran.stdout().contains("the newer run is incomplete")
            || ran.stderr().contains("could not start");
        assert!(!has_gaps || ran.code() != Some(0), "{}", ran.all());
        // An unexpected pass is listed, but is no new failure.
        Seen::of(
            ran.code() != Some(0) || ran.stdout().contains("no longer expected"),
            has_gaps,
        )
    }

    /// Merges with a green run of another test.
    fn merge(&self) -> Seen {
        let other = if self.has_scores { node() } else { v8(&[]) };
        let options = if self.has_scores {
            other.file("test/parallel/test-other.js", "");
            "parallel/test-other"
        } else {
            other.test("other", "");
            "--no-variants"
        };
        runner(
            &other,
            &format!("--events other.ndjson -t 300 {options}"),
            0,
        );
        fs::copy(other.path("other.ndjson"), self.tree.path("other.ndjson")).unwrap();

        let merged = Ran(command(&self.tree, "runs merge r.ndjson other.ndjson")
            .output()
            .unwrap());
        printed(&merged, "Merged into run");
        runner(
            &self.tree,
            "runs replay --json-test-results m.json",
            self.exit_code,
        );
        let seen = Seen::of_conclusion(&json(&self.tree.path("m.json"))["conclusion"]);
        assert_eq!(
            merged.code() != Some(0),
            seen == Seen::Incomplete,
            "{}",
            merged.all()
        );
        seen
    }

    /// Checks one row of the table.
    #[track_caller]
    fn is_seen_as(&self, wanted: Seen) {
        let mut row = vec![
            ("JUnit", self.junit()),
            ("TAP", self.tap()),
            ("JSON", self.json()),
            ("events", self.events()),
            ("annotations", self.annotations()),
            ("GitHub's summary", self.summary()),
            ("conformance", self.conformance()),
            ("page", self.page("live.html")),
            ("replayed page", self.page_of_log()),
            ("runs list", self.list()),
            ("diff", self.diff()),
            ("runs merge", self.merge()),
        ];
        for style in [
            "plain", "none", "bar", "mono", "color", "dots", "verbose", "ci", "stream", "tap",
            "actions",
        ] {
            row.push((style, self.console(style)));
        }
        row.retain(|(_, seen)| *seen != wanted);
        assert_eq!(row, [], "{wanted:?} is right: {}", self.ran.all());
    }
}

#[test]
fn a_run_that_passes() {
    end_with("", "", 0).is_seen_as(Seen::Green);
}

#[test]
fn a_flaky_test_that_is_tolerated() {
    end_with(FLAKY, "--rerun-failures-count=1", 0).is_seen_as(Seen::Green);
}

#[test]
fn a_flaky_test_that_counts_as_a_failure() {
    end_with(FLAKY, "--rerun-failures-count=1 --flaky=fail", 1).is_seen_as(Seen::Red);
}

#[test]
fn a_failure() {
    end_with("echo why; exit 1", "", 1).is_seen_as(Seen::Red);
}

#[test]
fn an_unexpected_pass() {
    let list = |tree: &Fixture| tree.file("known.txt", "parallel/test-b FAIL\n");
    end(node(), list, "--expectations known.txt", 1).is_seen_as(Seen::Red);
}

#[test]
fn the_limit_on_failures() {
    let change = |tree: &Fixture| {
        tree.file("test/parallel/test-b.js", "exit 1");
        tree.file("test/parallel/test-c.js", HANGS);
    };
    end(node(), change, "--exit-after-n-failures=1", 1).is_seen_as(Seen::Incomplete);
}

#[test]
fn the_total_timeout() {
    end_with(HANGS, "--total-timeout-sec=3", 1).is_seen_as(Seen::Incomplete);
}

#[test]
fn the_total_timeout_in_a_tree_of_v8() {
    let tree = v8(&[("a", ""), ("b", "")]);
    end(
        tree,
        |tree| tree.test("b", HANGS),
        "--total-timeout-sec=5",
        0,
    )
    .is_seen_as(Seen::Incomplete);
}

#[test]
fn an_interruption() {
    end_with(&format!("kill -INT $PPID; {HANGS}"), "", 3).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_termination() {
    end_with(&format!("kill -TERM $PPID; {HANGS}"), "", 4).is_seen_as(Seen::Incomplete);
}

#[test]
fn an_engine_that_changes() {
    end_with(&format!("echo >>out/Release/node; {HANGS}"), "", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn no_machine_to_run_on() {
    end_with("", "--local-jobs=0 --infra-wait=1 --launch=false", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_refused_suite() {
    let change = |tree: &Fixture| {
        tree.file("test/odd/testcfg.py", "import something");
        tree.file("test/odd/d.py", "");
    };
    end(node(), change, "", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_program_that_is_not_built() {
    let change = |tree: &Fixture| {
        tree.file(
            "tools/testrunner/base_runner.py",
            "TEST_MAP = {'default': ['mjsunit', 'cctest']}\n",
        );
        tree.file("test/cctest/cctest.status", "[]");
    };
    end(v8(&[("a", "")]), change, "", 1).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_test_that_does_not_exist() {
    end_with("", "parallel/test-renamed", 2).is_seen_as(Seen::Incomplete);
}

#[test]
fn an_engine_that_is_missing() {
    let change = |tree: &Fixture| fs::remove_file(tree.path("out/Release/node")).unwrap();
    end(node(), change, "", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn an_error_before_the_tree_is_known_replaces_the_reports_too() {
    for (options, exit_code) in [
        ("--root nowhere", 2),
        ("--test-list gone.txt", 2),
        ("--profile none", 2),
    ] {
        let ended = end_with("", options, exit_code);
        let seen = [
            ended.junit(),
            ended.tap(),
            ended.json(),
            ended.events(),
            ended.conformance(),
        ];
        assert_eq!(seen, [Seen::Incomplete; 5], "{options}");
    }
}

#[test]
fn a_signal_while_the_run_is_planned() {
    // The runner starts the engine to ask how it was built.
    let change = |tree: &Fixture| {
        tree.program(
            "out/Release/node",
            format!("#!/bin/sh\nkill -INT $PPID; {HANGS}"),
        );
    };
    end(node(), change, "", 3).is_seen_as(Seen::Incomplete);
}

/// Regression: the exit code was 0, beside the red reports of an earlier run.
#[test]
fn nothing_to_rerun() {
    let stale = |tree: &Fixture| {
        for report in ["r.xml", "r.tap", "r.json", "f.json", "c.md", "live.html"] {
            tree.file(report, "not ok: 1 test failed");
        }
    };
    let ended = end(node(), stale, "--rerun-failed", 0);
    printed(&ended.ran, "No tests to rerun");
    let seen = [
        ended.junit(),
        ended.tap(),
        ended.json(),
        ended.events(),
        ended.annotations(),
        ended.page("live.html"),
        ended.list(),
    ];
    assert_eq!(seen, [Seen::Green; 7]);
}

/// Regression: the exit code was 5, while all other reports said that the run had passed.
#[test]
fn a_report_on_a_full_disk() {
    end_with("", "--conformance /dev/full", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_log_on_a_full_disk() {
    end_with("", "--wptreport /dev/full", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_report_whose_directory_goes_away() {
    let change = |tree: &Fixture| {
        tree.file("gone/keep", "");
        tree.file("test/parallel/test-b.js", "rm -r gone");
    };
    end(node(), change, "--conformance gone/c.md", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_report_on_a_pipe_without_a_reader() {
    let change = |tree: &Fixture| assert!(tree.shell("mkfifo \"$FIXTURE/pipe\"").status.success());
    end(node(), change, "--conformance pipe", 5).is_seen_as(Seen::Incomplete);
}

#[test]
fn a_report_whose_directory_cannot_be_created() {
    let ended = end_with("", "--conformance /dev/null/c.md", 5);
    ended.is_seen_as(Seen::Incomplete);
    let stderr = ended.ran.stderr();
    assert_eq!(stderr.matches("cannot write").count(), 1, "{stderr}");
}

/// Regression: the exit code was 0, beside a JUnit report with an error.
#[test]
fn the_time_of_until_fail_ends_in_a_later_round() {
    // The first run of `end` and the first round pass.
    let script = format!("[ -e once ] && {HANGS}; : >once");
    let ended = end_with(&script, "--until-fail --total-timeout-sec=10", 0);
    let seen = [
        ended.junit(),
        ended.tap(),
        ended.json(),
        ended.events(),
        ended.page("live.html"),
    ];
    assert_eq!(seen, [Seen::Green; 5]);
    assert_eq!(
        listed(&ended.tree).len(),
        3,
        "the last whole round is still recorded"
    );
}

/// Regression: this was called an interruption.
#[test]
fn a_full_disk_ends_the_rounds_of_until_fail() {
    let ran = runner(&node(), "--until-fail --junit /dev/full", 5);
    printed(
        &ran,
        "1 round: the last one is incomplete: /dev/full could not be written",
    );
}

#[test]
fn a_run_that_is_killed_leaves_no_report_of_an_earlier_one() {
    let tree = node();
    let words = format!("-j1 --no-sorting --conformance c.md {REPORTS}");
    runner(&tree, &words, 0);
    tree.file("test/parallel/test-b.js", "kill -KILL $PPID");
    assert_eq!(command(&tree, &words).output().unwrap().status.code(), None);
    for report in ["r.xml", "r.json", "f.json", "c.md"] {
        assert!(!tree.path(report).exists(), "{report}");
    }
    assert!(!text(&tree, "r.tap").contains("ok 3"));
    printed(&runner(&tree, "runs replay r.ndjson", 5), "was killed");
}

#[test]
fn runs_of_other_selections_are_neither_merged_nor_compared_in_silence() {
    let tree = node();
    tree.file("test/parallel/test-d.js", "");
    for (file, options) in [
        ("all", ""),
        ("1", "-r 0,2"),
        ("2", "-r 1,2"),
        ("less", "-r 1,2 --exclude parallel/test-d"),
    ] {
        runner(&tree, &format!("--events {file}.ndjson {options}"), 0);
    }
    printed(
        &runner(&tree, "runs merge 1.ndjson less.ndjson", 2),
        "the test selections differ",
    );
    runner(&tree, "runs merge 1.ndjson 2.ndjson", 0);
    printed(&runner(&tree, "diff all.ndjson last", 0), "No differences.");
    for words in ["diff 1 2", "diff all.ndjson 1.ndjson"] {
        printed(
            &runner(&tree, words, 3),
            "2 ran only in the older one, and 0 only in the newer one",
        );
    }

    // A test that is deleted is a difference like any other.
    fs::remove_file(tree.path("test/parallel/test-d.js")).unwrap();
    runner(&tree, "--events later.ndjson", 0);
    printed(
        &runner(&tree, "diff all.ndjson later.ndjson", 0),
        "1 no longer run",
    );
}
