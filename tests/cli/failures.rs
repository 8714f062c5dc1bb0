//! How failures are reported: test output, large numbers of failures, the command to rerun them,
//! and GitHub Actions.

use std::fs;
use std::process::Command;

use insta::assert_snapshot;
use support::terminal::Terminal;
use support::{Fixture, Ran, json};

/// A tree with a test that passes and one that fails. Both print their names.
fn talkative() -> Fixture {
    Fixture::with(&[("passes", "echo I pass"), ("fails", "echo I fail; exit 1")])
}

#[test]
fn every_style_shows_the_requested_output() {
    let tree = talkative();
    for style in support::sample([
        "bar", "plain", "mono", "color", "dots", "verbose", "ci", "stream",
    ]) {
        for (which, passed, failed) in [
            ("all", true, true),
            ("passed", true, false),
            ("failed", false, true),
            ("none", false, false),
        ] {
            let ran = tree.run(&["--no-network", "-p", style, "--show-output", which]);
            let shown = |text: &str| ran.stdout().contains(&format!("--- stdout ---\n{text}\n"));
            assert_eq!(
                (shown("I pass"), shown("I fail")),
                (passed, failed),
                "{style} {which}: {}",
                ran.all()
            );
        }
        let ran = tree.run(&["--no-network", "-p", style]);
        assert_eq!(
            ran.stdout().contains("I fail"),
            style != "stream",
            "{style}: {}",
            ran.all()
        );
        assert!(!ran.stdout().contains("I pass"), "{style}: {}", ran.all());
    }
}

#[test]
fn junit_has_the_output_of_passed_tests_if_it_is_kept() {
    let tree = talkative();
    let report = tree.path("r.xml");
    let xml = |args: &[&str]| {
        tree.run(
            &[
                &["--no-network", "--junitout", report.to_str().unwrap()],
                args,
            ]
            .concat(),
        );
        fs::read_to_string(&report).unwrap()
    };
    assert!(!xml(&[]).contains("I pass"));
    assert!(xml(&["--show-output=all"]).contains("<system-out>I pass\n</system-out>"));
}

#[test]
fn junit_has_the_difference_from_the_expected_file() {
    let tree = Fixture::new();
    let judge = "[judge]\nexpected = \"{dir}/{name}.out\"\n";
    tree.file(
        "test/own/suite.toml",
        format!("kind = \"files\"\nfiles = \"*.sh\"\ncommand = \"/bin/sh {{file}}\"\n{judge}"),
    );
    tree.file("test/own/a.sh", "echo one; printf 'tw\\377\\n'\n");
    tree.file("test/own/a.out", "one\ntwo\n");
    let report = tree.path("r.xml");
    let ran = tree.run(&[
        "--no-network",
        "--junitout",
        report.to_str().unwrap(),
        "own",
    ]);
    let difference = "--- test/own/a.out\n+++ <actual>\n@@ -1,2 +1,2 @@\n one\n-two\n+tw\\xff\n";
    assert!(
        ran.stdout().contains("    -two\n    +tw\\xff\n"),
        "{}",
        ran.all()
    );
    let xml = fs::read_to_string(&report).unwrap();
    let escaped = difference.replace('<', "&lt;").replace('>', "&gt;");
    assert!(xml.contains(&escaped), "{xml}");
}

/// Returns the command after `start` on a line of the output.
fn command(output: &str, start: &str) -> String {
    let found = output
        .lines()
        .find_map(|line| line.trim().strip_prefix(start)?.split_once(": "));
    assert!(found.is_some(), "no {start} in {output}");
    found.unwrap().1.to_owned()
}

/// 3,000 failures used to print 42,000 lines.
#[test]
fn many_failures_are_grouped_and_shown_in_part_on_a_terminal() {
    let tree = Fixture::new();
    for n in 0..45 {
        tree.test(
            &format!("{}/{n}", if n < 40 { "many" } else { "few" }),
            &format!("echo some output; exit {}", if n < 40 { 1 } else { 2 }),
        );
    }
    let run = tree.command(&[
        "--no-network",
        "--exit-after-n-failures=0",
        "--order=listed",
    ]);
    let mut terminal = Terminal::new(100);
    let mut child = terminal.start(&[], "exec \"$@\"", &run);
    assert_eq!(terminal.wait(&mut child), Some(1));
    let text = terminal.text().replace('\r', "");
    assert_eq!(text.matches("some output").count(), 2, "{text}");
    assert!(
        text.contains("45 failures in 45 files, with 2 causes:"),
        "{text}"
    );

    let pasted = |command: String| Ran(tree.shell(&command));
    let page = tree.path("page.html");
    let to_file = format!("--html={}", page.display());
    let written = pasted(command(&text, "View all failures").replace("--open", &to_file));
    assert!(page.exists(), "{}", written.all());
    let again = pasted(command(&text, "Rerun the 45 failures") + " --show-output=failed");
    assert!(
        again.stdout().contains("45 tests: 45 failed"),
        "{}",
        again.all()
    );
    assert_eq!(
        again.stdout().matches("some output").count(),
        45,
        "--show-output has all: {}",
        again.all()
    );
}

#[test]
fn the_command_of_a_rerun_has_the_seed_with_which_the_test_failed() {
    let tree = Fixture::with(&[("fails", "exit 1")]);
    let first = tree.run(&["--no-network"]).stdout();
    let again = Ran(tree.shell(&command(&first, "Rerun the failure"))).stdout();
    let seed = |text: &str| {
        let (_, rest) = text.split_once("--random-seed=").unwrap();
        rest.split_whitespace().next().unwrap().to_owned()
    };
    assert_eq!(seed(&again), seed(&first), "{again}");
}

#[test]
fn the_command_of_a_rerun_chooses_the_same_tests_and_fits_the_last_lines() {
    let tree = talkative();
    let ran = tree.run(&["--no-network", "mjsunit/fa*"]);
    let out = ran.stdout();
    let last: Vec<&str> = out.lines().rev().take(3).collect();
    assert!(last[0].starts_with("1 test: 1 failed ("), "{out}");
    assert!(
        last[1].starts_with("Rerun the failure: ") && last[1].ends_with(" 'mjsunit/fa*'"),
        "{out}"
    );
    let silent = tree.run(&["--no-network", "--no-history"]);
    assert!(
        !silent.stdout().contains("Rerun"),
        "nothing is known then: {}",
        silent.all()
    );
}

#[test]
fn github_gets_annotations_and_a_summary() {
    let tree = Fixture::with(&[
        (
            "a",
            "echo \"$0:3: Error: 50%\" | sed 's/^.*test/test/'; exit 1",
        ),
        ("b", "exit 0"),
    ]);
    let summary = tree.path("summary.md");
    let run = |args: &[&str]| {
        let mut command = tree.command(&[&["--no-network"], args].concat());
        command
            .env("GITHUB_ACTIONS", "true")
            .env("GITHUB_STEP_SUMMARY", &summary);
        Ran(command
            .env("GITHUB_WORKSPACE", tree.root())
            .output()
            .unwrap())
    };
    fs::write(&summary, "before\n").unwrap();
    let ran = run(&["-j1"]);
    assert_snapshot!("github_annotation", tree.transcript(&ran));
    let text = fs::read_to_string(&summary).unwrap();
    assert_snapshot!("github_summary", tree.redact(&text));
    for n in 0..20 {
        tree.test(&format!("more-{n}"), "exit 1");
    }
    let ran = run(&["--no-github"]);
    assert!(!ran.stdout().contains("::error"), "{}", ran.all());
    assert_eq!(fs::read_to_string(&summary).unwrap(), text);
    let ran = run(&["-p", "dots"]);
    assert_eq!(
        ran.stdout().matches("\n::error ").count(),
        10,
        "{}",
        ran.all()
    );
    assert!(
        ran.stdout().contains("::12 more tests failed\n"),
        "{}",
        ran.all()
    );
}

#[test]
fn the_annotation_of_a_timeout_is_at_the_line_that_the_output_names() {
    let tree = Fixture::with(&[("a", "echo waiting at test/mjsunit/a.js:7; sleep 1000")]);
    let mut command = tree.command(&["--no-variants", "-t1"]);
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_WORKSPACE", tree.root());
    let ran = Ran(command.output().unwrap());
    support::assert_output(&ran, 1, &["::error file=test/mjsunit/a.js,line=7,"]);
}

/// Regression: a test could hide words of the log, or make the job deaf to later commands.
#[test]
fn github_obeys_nothing_that_a_test_prints() {
    let script = "printf '::add-mask::e\\n \\t::error::x\\n##[error]y\\na\\r::warning::z\\n'";
    let tree = Fixture::with(&[
        ("a", &format!("{script}; {script} >&2; exit 1")),
        ("b", script),
    ]);
    let styles = [
        "bar", "plain", "mono", "color", "dots", "verbose", "ci", "stream",
    ];
    let all = styles.map(|style| vec!["--show-output=all", "-p", style]);
    for args in all
        .into_iter()
        .chain([vec!["--no-capture"], vec!["--no-capture", "--no-github"]])
    {
        let ran = Ran(tree
            .command(&args)
            .env("GITHUB_ACTIONS", "true")
            .output()
            .unwrap());
        let text = format!("{}{}", ran.stdout(), ran.stderr());
        let commands = text
            .split(['\r', '\n'])
            .map(str::trim_start)
            .filter(|line| line.starts_with("::"));
        let commands: Vec<_> = commands.collect();
        let own = usize::from(!args.contains(&"--no-github"));
        assert!(
            commands.len() == own && !text.contains("##["),
            "{args:?} {commands:?}: {text}"
        );
        assert!(
            text.contains(":\\:add-mask::e\n") && text.contains("##\\[error]y\n"),
            "{args:?}: {text}"
        );
    }
    assert!(
        tree.run(&["--no-capture"])
            .stdout()
            .contains("\n::add-mask::e\n"),
        "elsewhere it is only text"
    );
}

#[test]
fn a_job_summary_that_cannot_be_written_is_a_warning() {
    let tree = Fixture::with(&[("a", "exit 0")]);
    let mut command = tree.command(&["--no-network"]);
    command
        .env("GITHUB_ACTIONS", "true")
        .env("GITHUB_STEP_SUMMARY", tree.path("no/such/directory"));
    let ran = Ran(command.output().unwrap());
    assert!(
        ran.code() == Some(0) && ran.stderr().contains("--no-github"),
        "{}",
        ran.all()
    );
    tree.test("a", "exit 1");
    support::assert_output(&Ran(command.output().unwrap()), 1, &["--no-github"]);
}

#[test]
fn no_list_breaks_a_name_into_lines_or_lets_it_control_the_terminal() {
    let tree = Fixture::with(&[("other", "exit 0")]);
    tree.run(&[]);
    tree.test("a\n\x1b[2J", "exit 0");
    let verbose = tree.run(&["-p", "verbose"]);
    assert!(
        verbose
            .stdout()
            .contains("\nmjsunit/a\\n\\x1b[2J default: pass\n"),
        "{}",
        verbose.all()
    );
    let quoted = "\"mjsunit/a\\n\\u{1b}[2J\"";
    let diff = tree.subcommand(&["diff"]);
    assert_eq!(
        diff.stdout(),
        format!("1 new:\n  {quoted} (default)\n"),
        "{}",
        diff.all()
    );
    assert!(
        tree.run(&["--cat"])
            .stdout()
            .starts_with(&format!("--- begin source: {quoted} ---\n"))
    );
    let mut slowest = Command::new(support::runner_path());
    slowest
        .args(["history", "slowest", "--no-config", "--root"])
        .arg(tree.root());
    let slowest = Ran(slowest.output().unwrap());
    assert!(
        slowest
            .stdout()
            .contains(&format!("  {quoted} (default): PASS")),
        "{}",
        slowest.all()
    );
}

#[test]
fn a_tree_that_is_not_v8s_has_neither_architecture_nor_a_built_in_shell() {
    let tree = Fixture::new();
    fs::remove_dir_all(tree.path("out")).unwrap();
    fs::remove_dir_all(tree.path("test")).unwrap();
    tree.file(
        "test/own/suite.toml",
        "kind = \"files\"\nfiles = \"*.sh\"\ncommand = \"/bin/sh {file}\"\n",
    );
    tree.file("test/own/a.sh", "exit 0");
    let run = |args: &[&str]| {
        let mut command = Command::new(support::runner_path());
        command
            .args(args)
            .args(["--no-config", "--root"])
            .arg(tree.root());
        Ran(command
            .env("XDG_CACHE_HOME", tree.path("cache"))
            .output()
            .unwrap())
    };
    let ran = run(&["--no-network"]);
    assert!(
        ran.stdout().starts_with("Running tests with /bin/sh\n"),
        "{}",
        ran.all()
    );
    let history = run(&["history", "slowest"]);
    assert!(
        history.stdout().starts_with("custom suites:\n"),
        "{}",
        history.all()
    );
}

#[test]
fn a_huge_expected_file_is_not_read() {
    let tree = Fixture::new();
    tree.file("test/message/message.status", "[]");
    tree.file("test/message/a.js", "echo a");
    let huge = fs::File::create(tree.path("test/message/a.out")).unwrap();
    huge.set_len(65 << 20).unwrap();
    let results = tree.path("r.json");
    let ran = tree.run(&[
        "--no-network",
        "--json-test-results",
        results.to_str().unwrap(),
        "message",
    ]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    let why = json(&results)["results"][0]["why"]
        .as_str()
        .unwrap()
        .to_owned();
    assert!(why.ends_with("a.out: it is larger than 64 MiB"), "{why}");
}
