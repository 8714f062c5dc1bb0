//! How the summary and the reports count each test: passed, known failure, skipped or interrupted.

use std::fs;

use insta::assert_snapshot;
use rustix::process::{Pid, Signal, kill_process};
use support::{Fixture, Ran, json, until};

/// The last line of a run's output.
fn summary(ran: &Ran) -> String {
    ran.stdout().lines().last().unwrap_or_default().to_owned()
}

/// A tree with one test of each kind.
fn one_of_each() -> Fixture {
    let tree = Fixture::with(&[
        ("passes", "exit 0"),
        ("fails", "exit 1"),
        ("known", "exit 1"),
        ("known-crash", "kill -SEGV $$"),
        ("fixed", "exit 0"),
        ("skipped", "exit 1"),
    ]);
    tree.status(
        "[\n[ALWAYS, {\n  'known': [FAIL],\n  'known-crash': [CRASH],\n  'fixed': [FAIL],\n  'skip*': \
         [SKIP],\n}],\n]\n",
    );
    tree
}

/// The summary told neither skipped tests nor known failures; the reports had no skipped tests
/// at all.
#[test]
fn every_test_is_counted_and_named_for_what_it_is() {
    let tree = one_of_each();
    let results = tree.path("r.json");
    let junit = tree.path("r.xml");
    let ran = tree.run(&[
        "--no-network",
        "-j1",
        "--json-test-results",
        results.to_str().unwrap(),
        "--junitout",
        junit.to_str().unwrap(),
    ]);
    let counts =
        "6 tests: 1 passed, 1 failed, 1 passed unexpectedly, 2 known failures, 1 skipped (";
    assert!(summary(&ran).starts_with(counts), "{}", ran.all());
    let results = json(&results);
    assert_eq!(
        results["verdicts"].to_string(),
        r#"{"FAIL":{"default":{"mjsunit":["fails"]}},"PASS":{"default":{"mjsunit":["passes"]}},"#
            .to_owned()
            + r#""XFAIL":{"default":{"mjsunit":["known"]}},"XFAIL (CRASH)":{"default":{"mjsunit":["known-crash"]}},"#
            + r#""XPASS":{"default":{"mjsunit":["fixed"]}}}"#
    );
    let skipped = &results["skipped"][0];
    assert_eq!(
        (&skipped["rule"], &skipped["condition"]),
        (&"skip*".into(), &"ALWAYS".into())
    );
    assert_eq!(
        (&skipped["file"], &skipped["line"]),
        (&"test/mjsunit/mjsunit.status".into(), &6.into())
    );
    assert_eq!(
        skipped["tests"].to_string(),
        r#"{"":{"mjsunit":["skipped"]}}"#
    );
    assert_eq!(
        (&results["counts"]["skipped"], &results["stopped"]),
        (&1.into(), &serde_json::Value::Null)
    );
    let xml = fs::read_to_string(&junit).unwrap();
    assert_snapshot!("each_kind_in_junit", tree.redact(&xml));
    // `stream` is V8's own style, with V8's own words.
    for style in ["verbose", "stream"] {
        let ran = tree.run(&["--no-network", "--no-history", "-j1", "-p", style]);
        assert_snapshot!(format!("each_kind_in_{style}"), tree.transcript(&ran));
    }
}

#[test]
fn tests_skipped_in_some_variants_or_by_an_option_are_counted_as_well() {
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "exit 0"), ("slow", "exit 0")]);
    tree.status("[[ALWAYS, {'slow': [PASS, SLOW]}], ['variant == stress', {'b': [SKIP]}]]");
    let ran = tree.run(&[
        "--no-network",
        "--variants=default,stress",
        "--slow-tests=skip",
    ]);
    assert!(
        summary(&ran).starts_with("5 tests: 3 passed, 2 skipped ("),
        "{}",
        ran.all()
    );
    let of_shard = |run: &str| {
        summary(&tree.run(&[
            "--no-network",
            "--variants=default",
            "--slow-tests=skip",
            "--shard-count=2",
            run,
        ]))
    };
    let both = [of_shard("--shard-run=1"), of_shard("--shard-run=2")];
    assert_eq!(
        both.iter()
            .filter(|line| line.contains(", 1 skipped ("))
            .count(),
        1,
        "{both:?}"
    );
    let none = tree.run(&["mjsunit/slow", "--no-network", "--slow-tests=skip"]);
    assert!(
        summary(&none).starts_with("No tests ran: 1 skipped ("),
        "{}",
        none.all()
    );
}

/// Only two of the styles listed what had failed, and in the order of the run.
#[test]
fn failing_tests_are_listed_in_order_at_the_end_of_v8s_styles() {
    let tree = Fixture::with(&[("a", "sleep 0.2; exit 1"), ("b", "exit 1"), ("c", "exit 0")]);
    for style in ["mono", "color", "dots", "verbose", "ci", "stream"] {
        let ran = tree.run(&["-j2", "--no-network", "--no-history", "-p", style]);
        let out = ran.stdout();
        let last: Vec<&str> = out.lines().rev().take(3).collect();
        assert!(
            last[2].starts_with("  mjsunit/a (default): FAIL"),
            "{style}: {out}"
        );
        assert!(
            last[1].starts_with("  mjsunit/b (default): FAIL"),
            "{style}: {out}"
        );
        assert!(
            last[0].contains("3 tests: 1 passed, 2 failed ("),
            "{style}: {out}"
        );
    }
}

/// A run that `--total-timeout-sec` cut off ended with "all as expected" and exit code 0.
#[test]
fn a_run_that_runs_out_of_time_fails_and_names_what_did_not_run() {
    let tree = Fixture::new();
    fs::remove_file(tree.path("out/v8_build_config.json")).unwrap();
    tree.file(
        "test/own/suite.toml",
        "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file}'\n",
    );
    for name in ["a", "b", "c"] {
        tree.file(
            &format!("test/own/{name}.sh"),
            if name == "a" {
                "exit 0\n"
            } else {
                "exec sleep 60\n"
            },
        );
    }
    let results = tree.path("r.json");
    let junit = tree.path("r.xml");
    let files = [
        "--json-test-results",
        results.to_str().unwrap(),
        "--junitout",
        junit.to_str().unwrap(),
    ];
    let run = |more: &[&str]| {
        let args = [
            "own",
            "-j1",
            "--no-network",
            "--no-history",
            "--total-timeout-sec=2",
        ];
        tree.run(&[&args[..], more].concat())
    };
    let ran = run(&files);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    let reason = "total timeout: --total-timeout-sec";
    assert!(ran.stdout().contains(&format!(
        "2 tests have no result ({reason}):\n  own/b (default)\n  own/c (default)\n"
    )));
    assert!(
        summary(&ran).starts_with(&format!("3 tests: 1 passed, 2 not run ({reason}) (")),
        "{}",
        ran.all()
    );
    let results = json(&results);
    assert_eq!(
        (&results["stopped"], &results["counts"]["not_run"]),
        (&reason.into(), &2.into())
    );
    assert_eq!(
        results["not_run"].to_string(),
        r#"{"default":{"own":["b","c"]}}"#
    );
    let xml = fs::read_to_string(&junit).unwrap();
    assert!(
        xml.contains("name=\"own/c (default)\"") && xml.contains("not run: total timeout"),
        "{xml}"
    );
    assert!(
        xml.contains(&format!("<error message=\"2 not run ({reason})\"")),
        "{xml}"
    );
    let endless = run(&["--until-fail"]);
    // Regression: the exit code was 0, although two tests never finished.
    assert_eq!(
        endless.code(),
        Some(1),
        "the time is the regular end only once every test has run: {}",
        endless.all()
    );
}

/// "No tests ran (0.00 s)" was said of a run that was interrupted after two seconds.
#[test]
fn an_interrupted_run_says_how_long_it_was_and_what_did_not_end() {
    let tree = Fixture::with(&[("a", "touch \"$FIXTURE/runs\"; exec sleep 60")]);
    let child = tree.start(&["--no-network", "-p", "dots"]);
    until("the test runs", || tree.path("runs").exists());
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let ran = Ran(child.wait_with_output().unwrap());
    let line = summary(&ran);
    assert!(
        line.starts_with("No test finished: 1 not run (interrupted) ("),
        "{}",
        ran.all()
    );
    assert!(!line.ends_with("(0.00 s)"), "{line}");
}

/// The options were ignored with `--list`, so that a status file could not be checked without
/// running its suite.
#[test]
fn expectations_can_be_inspected_without_a_run() {
    let tree = one_of_each();
    tree.test("passes", "touch \"$FIXTURE/ran\"");
    tree.status("[[ALWAYS, {'known': [FAIL], 'gone': [FAIL], 'skipped': [SKIP]}]]");
    let ran = tree.run(&["--list", "--report", "--warn-unused"]);
    assert_eq!(
        (ran.code(), ran.stdout().as_str()),
        (
            Some(0),
            "Total: 6 tests\n *      1 tests are expected to fail\n *      4 tests are expected to pass\n \
             *      1 tests will be skipped\nUnused rule: test/mjsunit/mjsunit.status:1: 'gone' (ALWAYS) matches no test\n"
        )
    );
    let ran = tree.run(&["--list-format=json", "--warn-unused"]);
    let value: serde_json::Value = serde_json::from_slice(&ran.0.stdout).unwrap();
    assert!(
        value["unused_rules"][0]
            .as_str()
            .unwrap()
            .contains("'gone'"),
        "{}",
        ran.all()
    );
    assert!(!tree.path("ran").exists());
}

/// Names were printed in three forms, none of which was accepted as TESTS.
#[test]
fn a_printed_name_selects_the_test_in_that_variant() {
    let tree = Fixture::with(&[("a", "exit 0"), ("b", "exit 0"), ("odd (x)", "exit 0")]);
    let run = |tests: &[&str]| {
        tree.run(&[&["--variants=default,stress", "--no-network"], tests].concat())
    };
    let listed = tree
        .run(&["--list", "--variants=default,stress", "mjsunit/a"])
        .stdout();
    let mut names: Vec<&str> = listed.lines().collect();
    names.sort_unstable();
    assert_eq!(names, ["mjsunit/a (default)", "mjsunit/a (stress)"]);
    let verbose = run(&["-p", "verbose", names[1]]);
    assert!(
        verbose.stdout().contains("mjsunit/a stress: pass\n"),
        "{}",
        verbose.all()
    );
    assert!(
        summary(&verbose).starts_with("1 test: "),
        "{}",
        verbose.all()
    );
    assert!(summary(&run(&[names[0], "mjsunit/b"])).starts_with("3 tests: "));
    // A name may end in brackets.
    tree.test("odd", "exit 0");
    assert!(summary(&run(&["mjsunit/odd (x)"])).starts_with("2 tests: "));
    assert_eq!(
        tree.run(&["--list", "--variants=default,stress", names[1]])
            .stdout(),
        "mjsunit/a (stress)\n"
    );
    let wrong = run(&["mjsunit/a (strss)"]);
    assert_eq!(wrong.code(), Some(2), "{}", wrong.all());
    assert!(
        wrong
            .stderr()
            .contains("no test matches 'mjsunit/a (strss)'"),
        "{}",
        wrong.all()
    );
}

/// The commands were quoted as V8 quotes them, so that the shell replaced `$0`, and came after the
/// summary.
#[test]
fn the_slowest_tests_come_with_commands_to_paste_and_before_the_summary() {
    let tree = Fixture::new();
    tree.file(
        "test/own/suite.toml",
        "kind = 'list'\nlist = ['echo', \"it's\"]\ncommand = ['sh', '-c', 'echo \"<$0>\"; exit 3', '{name}']\n",
    );
    let results = tree.path("r.json");
    let ran = tree.run(&[
        "own",
        "--time",
        "--no-network",
        "--json-test-results",
        results.to_str().unwrap(),
    ]);
    let out = ran.stdout();
    let lines: Vec<&str> = out.lines().collect();
    let at = lines
        .iter()
        .position(|line| *line == "Slowest tests:")
        .unwrap();
    assert!(lines[at + 1].ends_with(" s  own/it's (default)"), "{out}");
    assert!(
        lines.last().unwrap().starts_with("1 test: 1 failed ("),
        "{out}"
    );
    let command = json(&results)["slowest_tests"][0]["command"]
        .as_str()
        .unwrap()
        .to_owned();
    for command in [lines[at + 2].trim(), &command] {
        let pasted = std::process::Command::new("/bin/sh")
            .args(["-c", command])
            .current_dir(tree.root())
            .output();
        let pasted = Ran(pasted.unwrap());
        assert_eq!(
            (pasted.code(), pasted.stdout().as_str()),
            (Some(3), "<it's>\n"),
            "{command}"
        );
    }
}

#[test]
fn the_console_and_the_reports_header_and_tabs_agree() {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        "files = '*.sh'\ncommand = 'sh {file}'\njudge.subtests = 'tap'",
    );
    let mut list = "s/skipped SKIP\ns/crashes CRASH\n".to_owned();
    let flaky = "[ $FLOTILLA_ATTEMPT = 2 ] || printf 'not '";
    for (name, first, second, is_listed) in [
        ("passes", "ok", "", false),
        ("skipped", "ok", "", false),
        ("crashes", "ok", "kill -SEGV $$", false),
        ("known", "not ok", "", true),
        ("fixed", "ok", "", true),
        ("fails", "not ok", "printf 'not '", true),
        ("flaky", "not ok", flaky, true),
    ] {
        tree.file(
            &format!("test/s/{name}.sh"),
            format!("echo 1..2; echo {first} 1 gadget\n{second}\necho ok 2 b"),
        );
        if is_listed {
            list += &format!("s/{name} :: \"gadget\" FAIL\n");
        }
    }
    tree.file("known-failures.txt", list);
    let ran = tree.subcommand(&["--retries=1", "--stacks=0", "--html=r.html"]);
    let page = fs::read_to_string(tree.path("r.html")).unwrap();
    let data = &page[page.find(">{\"").unwrap() + 1..];
    let data: serde_json::Value =
        serde_json::from_str(data.split("</script>").next().unwrap()).unwrap();
    let text =
        |index: &serde_json::Value| data["texts"][index.as_u64().unwrap() as usize].to_string();
    let rows = data["tests"].as_array().unwrap().iter();
    let rows =
        Vec::from_iter(rows.map(|row| String::from_iter(row.as_array().unwrap().iter().map(text))));
    for (category, count, label) in [
        ("passed", 1, "passed,"),
        ("failed", 1, "failed"),
        ("unexpected_pass", 1, "passed unexpectedly"),
        ("expected_failure", 2, "known failures"),
        ("flaky", 1, "flaky"),
        ("skipped", 1, "skipped"),
    ] {
        assert!(
            summary(&ran).contains(&format!("{count} {label}")),
            "{}",
            ran.all()
        );
        assert_eq!(data["counts"][category], count, "{category}");
        let in_category = rows
            .iter()
            .filter(|row| row.contains(&format!("\"{category}\"")));
        assert_eq!(in_category.count(), count, "{category}");
    }
    let known = data["causes"]["known"].as_array().unwrap().iter();
    assert_eq!(
        known.flat_map(|cause| cause[1].as_array().unwrap()).count(),
        2
    );
    assert!(
        rows.iter()
            .any(|row| row.contains("\"XFAIL\"") && row.contains("gadget")),
        "{rows:?}"
    );
    assert!(!page.contains("expected PASS, got FAIL"));
    let slots = data["machines"][0]["slots"].as_array().unwrap().iter();
    let mut timeline = slots.flat_map(|slot| slot.as_array().unwrap());
    assert!(timeline.any(|span| {
        let row = &rows[span[0].as_u64().unwrap() as usize];
        row.contains("known\"") && text(&span[3]) == "\"XFAIL\""
    }));

    tree.subcommand(&["--write-expectations", "--stacks=0", "--html=r.html"]);
    assert!(
        fs::read_to_string(tree.path("r.html"))
            .unwrap()
            .contains("3 new results recorded")
    );
}
