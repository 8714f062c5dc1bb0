//! Suites whose list command prints a JSON record for each test.

use serde_json::{Value, json};
use support::runs::text;
use support::{Fixture, assert_output};

use crate::kinds::run_on_worker;

const SUITE: &str = "kind = 'list'\nrecords = true\nlist = 'sh {suite}/list.sh'\n";

/// Creates a tree with the suite `s`, which has these further keys, and whose lister prints these
/// records.
fn suite(keys: &str, records: impl Fn(&str) -> Vec<Value>) -> Fixture {
    let tree = Fixture::empty();
    tree.file("test/s/suite.toml", format!("{SUITE}{keys}"));
    tree.file("test/s/list.sh", "cat test/s/records");
    let records = records(tree.root().to_str().unwrap());
    let lines: Vec<String> = records.iter().map(Value::to_string).collect();
    tree.file("test/s/records", lines.join("\n"));
    tree
}

/// Returns the record of a script for `sh`, with further fields.
fn script(name: &str, script: &str, fields: Value) -> Value {
    let mut record = fields;
    record["name"] = name.into();
    record["command"] = json!(["sh", "-c", script]);
    record
}

/// Creates a suite in which each field of a record is needed for one test to pass.
fn suite_with_all_fields() -> Fixture {
    let keys = "env = { A = 'suite', B = 'suite' }\n[judge]\nstderr-not = 'warning'\nexit-code = 3";
    let tree = suite(keys, |root| {
        let file = format!("{root}/data/in");
        let zero = json!({ "exit-code": 0 });
        let env = json!({ "B": "own", "FILE": format!("x:{file}") });
        let expected = json!({ "exit-code": 0, "expected": file });
        let comment = json!({ "exit-code": 0, "comment": [{ "pattern": "(.+)", "stdout": "$1" }] });
        vec![
            script("default", "exit 3", json!({})),
            script(
                "env",
                "[ $A$B = suiteown ] && cat ${FILE#x:}",
                json!({ "env": env, "judge": zero }),
            ),
            script("cwd", "cat in", json!({ "cwd": "data", "judge": expected })),
            script("stdin", "cat", json!({ "stdin": file, "judge": expected })),
            script(
                "paths",
                &format!("cmp {file} {root}/data/../data/in"),
                json!({ "judge": zero }),
            ),
            script(
                "file",
                "echo hello",
                json!({ "file": "data/in", "judge": comment }),
            ),
            script(
                "hidden",
                "cat .hidden/a",
                json!({ "inputs": [".hidden"], "judge": zero }),
            ),
            script(
                "known",
                "echo warning >&2; exit 3",
                json!({ "outcomes": "FAIL", "reason": "bug 1" }),
            ),
            script(
                "skipped",
                "exit 1",
                json!({ "outcomes": ["SKIP"], "reason": "bug 2" }),
            ),
        ]
    });
    tree.file("data/in", "hello\n");
    tree.file(".hidden/a", "");
    tree
}

const ALL_FIELDS_SUMMARY: &str = "9 tests: 7 passed, 1 known failure, 1 skipped";

#[test]
fn the_fields_of_a_record_replace_those_of_the_suite() {
    let tree = suite_with_all_fields();
    assert_output(&tree.run(&[]), 0, &[ALL_FIELDS_SUMMARY]);
    assert_output(
        &tree.subcommand(&["why", "s/skipped"]),
        0,
        &["bug 2", "suite.toml:3"],
    );
    tree.file("passes.txt", "s/known PASS");
    assert_output(
        &tree.subcommand(&["--expectations", "passes.txt"]),
        1,
        &["FAIL  s/known"],
    );
}

#[test]
fn records_run_on_a_worker_whose_root_is_elsewhere() {
    let tree = suite_with_all_fields();
    // The worker sees this machine's files too, so a path that was not adapted would still work.
    let root = tree.root().display().to_string();
    let record = script(
        "root",
        &format!("[ $PWD = {root} ] && [ $R = $PWD ] && exit 3"),
        json!({ "env": { "R": root } }),
    );
    tree.file(
        "test/s/records",
        format!("{}\n{record}", text(&tree, "test/s/records")),
    );
    assert_output(&run_on_worker(&tree, &[]), 0, &["10 tests: 8 passed"]);
}

#[test]
fn a_record_sets_its_timeout_and_its_group() {
    let tree = suite("timeout = 60", |_| {
        vec![
            script(
                "hangs",
                "exec tail -f /dev/null",
                json!({ "timeout": 0.2, "outcomes": "TIMEOUT" }),
            ),
            script("a", "true", json!({ "group": "lock" })),
        ]
    });
    assert_output(
        &tree.subcommand(&["--events=events"]),
        0,
        &["1 known failure"],
    );
    assert!(text(&tree, "events").contains(r#""group":"lock""#));
}

#[test]
fn a_test_passes_if_it_meets_any_judge_of_its_list() {
    let judge = json!({ "judge": [
        {},
        { "exit-code": "any", "stderr": "out of memory" },
        { "exit-code": "crash", "stderr": "unhandlable" },
    ]});
    for (code, outcome) in [
        ("true", "1 passed"),
        ("echo out of memory >&2; exit 3", "1 passed"),
        ("echo unhandlable >&2; kill -SEGV $$", "1 passed"),
        ("echo other >&2; exit 3", "FAIL  s/a"),
        ("echo unhandlable >&2; exit 3", "FAIL  s/a"),
        ("echo out of memory >&2; kill -SEGV $$", "CRASH  s/a"),
    ] {
        let tree = suite("", |_| vec![script("a", code, judge.clone())]);
        let exit_code = i32::from(outcome != "1 passed");
        assert_output(&tree.run(&["--stacks=0"]), exit_code, &[outcome]);
    }
}

#[test]
fn modes_and_variants_are_independent() {
    let command = ["sh", "-c", "[ \"$0\" != --ion ]", "{flags}"];
    let tree = suite("variants = true", |_| {
        vec![
            json!({ "name": "a", "command": command }),
            json!({ "name": "a", "mode": "tier2", "command": ["false", "{flags}"] }),
            json!({ "name": "a", "mode": "ion", "command": ["true", "{flags}"] }),
        ]
    });
    let list = |word| tree.subcommand(&["--list", word]).stdout();
    assert_eq!(list("s"), "s/a (default)\ns/a (tier2)\ns/a (ion)\n");
    assert_eq!(list("s/a (tier2)"), "s/a (tier2)\n");
    tree.file("runner.toml", "variant-flags.ion = ['--ion']");
    assert_eq!(
        list("--variants=ion"),
        "s/a (ion)\ns/a (ion, tier2)\ns/a (ion, ion)\n"
    );

    let both = "--variants=default,ion";
    assert_output(
        &tree.subcommand(&[both, "--write-expectations"]),
        0,
        &["+ s/a (ion) FAIL\n+ s/a (tier2) FAIL\n"],
    );
    let ran = tree.subcommand(&[both]);
    assert_output(&ran, 0, &["3 passed, 3 known failures"]);
    assert_eq!(ran.stderr(), "");
}

#[test]
fn a_path_selects_its_tests_in_every_suite_whatever_their_names() {
    let tree = suite("dir = '../../src'", |_| {
        vec![
            script("first", "true", json!({ "file": "src/a.sh" })),
            script("second", "true", json!({ "file": "other/b.sh" })),
        ]
    });
    tree.file(
        "test/s/list.sh",
        r#"grep "\"name\":\"$FLOTILLA_TEST_PREFIXES" test/s/records; true"#,
    );
    tree.file(
        "test/t/suite.toml",
        "kind = 'files'\nfiles = '*.sh'\ndir = '../../src'",
    );
    tree.file("src/a.sh", "");
    tree.file("other/b.sh", "");
    for (word, names) in [
        ("src/a.sh", "s/first\nt/a\n"),
        ("other", "s/second\n"),
        ("--exclude=src/a.sh", "s/second\n"),
    ] {
        let ran = tree.subcommand(&["--list", word]);
        assert_eq!(ran.stdout(), names, "{}", ran.all());
    }
}

#[test]
fn the_update_command_only_runs_for_plain_new_failures() {
    let tests = [
        ("accepted", "echo new"),
        ("crashes", "exit 139"),
        ("edited", "echo >>test/s/edited; exit 1"),
        ("fails", "false"),
        ("hangs", "false"),
        ("known", "false"),
        ("passes", "echo old"),
    ];
    let tree = suite("update = 'sh update.sh {name}'\nsetup-timeout = 3", |_| {
        let fields = |name| json!({ "file": format!("test/s/{name}"), "expected-stdout": "old\n" });
        tests
            .map(|(name, code)| script(name, code, fields(name)))
            .into()
    });
    for (name, _) in tests {
        tree.file(&format!("test/s/{name}"), "");
    }
    tree.file("known-failures.txt", "s/known");
    tree.file(
        "update.sh",
        "echo $1 >>log; case $1 in fails) echo sorry; exit 1;; hangs) exec tail -f /dev/null; esac",
    );
    assert_output(
        &tree.subcommand(&["s/accepted"]),
        1,
        &["-old", "+new", "To accept it:"],
    );
    let words = [
        "s/crashes crashed",
        "exited with code 1\nsorry",
        "command timed out",
        "run the tests again",
        "1 updated, 4 failed",
    ];
    assert_output(&tree.subcommand(&["--update", "--stacks=0"]), 1, &words);
    assert_eq!(text(&tree, "log"), "accepted\nfails\nhangs\n");
}

#[test]
fn a_worker_gets_long_expected_text_and_named_files_but_nothing_from_outside() {
    let lines = String::from_iter((1..=160_000).map(|number| format!("{number}\n")));
    let tree = suite("", |_| {
        vec![
            script("long", "seq 160000", json!({ "expected-stdout": lines })),
            script(
                "named",
                "cat out/a -",
                json!({ "file": "out/a", "stdin": "out/b", "judge": { "expected": "out/c" } }),
            ),
            script("outside", "true", json!({ "file": "/etc/passwd" })),
        ]
    });
    for (file, text) in [("out/a", "a"), ("out/b", "b"), ("out/c", "ab")] {
        tree.file(file, text);
    }
    assert_output(
        &run_on_worker(&tree, &["s/long", "s/named"]),
        0,
        &["2 passed"],
    );
    let ran = run_on_worker(&tree, &["s/outside"]);
    assert!(
        ran.code() != Some(0) && ran.all().contains("outside the checkout"),
        "{}",
        ran.all()
    );
}

#[test]
fn flags_go_where_a_record_has_a_place_for_them() {
    let tree = suite("variants = true", |_| {
        vec![
            json!({ "name": "engine", "command": ["{shell}", "a.js"] }),
            json!({ "name": "word", "command": ["sh", "a.sh", "{flags}", "last"] }),
            json!({ "name": "none", "command": ["true"] }),
        ]
    });
    tree.file("runner.toml", "[variant-flags]\nion = ['--ion']");
    let ran = tree.subcommand(&["list", "--json", "--variants=ion", "--extra-flags=-x"]);
    let expected = [
        r#""shell","--ion","-x","a.js""#,
        r#""a.sh","--ion","-x","last""#,
        "its command has no {flags}",
        "--extra-flags is ignored in s",
    ];
    assert_output(&ran, 0, &expected);
}

#[test]
fn a_lister_may_leave_out_what_is_not_selected() {
    let tree = suite("", |_| Vec::new());
    let lister = r#"echo "$FLOTILLA_TEST_PREFIXES" >asked
        for name in a/1 a/2 b/1; do
          case $name in "$FLOTILLA_TEST_PREFIXES"*) echo '{"name": "'$name'", "command": ["true"]}'; esac
        done"#;
    tree.file("test/s/list.sh", lister);
    let others = (1..=12).map(|number| format!("s/b/{number} (ion)\n"));
    tree.file("known.txt", others.collect::<String>());
    for (tests, asked, count) in [
        ("s", "", "3 tests"),
        ("s/a/*", "a/", "2 tests"),
        ("s/b/1", "b/1", "1 test"),
    ] {
        assert_output(&tree.run(&[tests]), 0, &[count]);
        assert_eq!(text(&tree, "asked").trim_end(), asked);
    }
    assert_eq!(
        tree.subcommand(&["s/a/1", "--expectations=known.txt"])
            .stderr(),
        ""
    );
    assert_output(&tree.run(&["s/c"]), 2, &["no test matches 's/c'"]);
}

#[test]
fn a_missing_working_directory_is_named_as_the_cause() {
    let tree = suite("", |_| {
        vec![script("a", "true", json!({ "cwd": "missing" }))]
    });
    let ran = tree.run(&["s"]);
    assert!(
        ran.all().contains("the working directory does not exist"),
        "{}",
        ran.all()
    );
}

#[test]
fn an_invalid_record_is_an_error_with_its_line() {
    #[rustfmt::skip]
    let cases = [
        (r#"{"name": "a", "command": ["true"]}"#, "listed twice (in the record \"a\")"),
        (r#"{"name": "a", "command": ["true"], "mode": "default"}"#, "listed twice"),
        (r#"{"name": "b", "command": ["true"], "timout": 1}"#, "unknown field `timout`"),
        (r#"{"name": "b", "command": []}"#, "the command is empty"),
        (r#"{"name": "b", "command": "true"}"#, "expected a sequence"),
        (r#"{"name": "", "command": ["true"]}"#, "the name is empty"),
        (r#"{"name": "b"}"#, "missing field `command`"),
        (r#"{"name": "b", "comm"#, "EOF while parsing"),
        (r#"{"name": "b", "command": ["sh", "{shell}"]}"#, "{shell} is not expanded"),
        ("Loading...", "expected value"),
        (r#"{"name": "b", "command": ["true"], "mode": "a,b"}"#, "the name of a variant"),
        (r#"{"name": "b", "command": ["true"], "timeout": 0}"#, "greater than 0"),
        (r#"{"name": "b", "command": ["true"], "outcomes": "FALE"}"#, "FALE"),
        (r#"{"name": "b", "command": ["true"], "env": {"A=B": ""}}"#, "environment variable"),
        (r#"{"name": "b", "command": ["true"], "inputs": ["../a"]}"#, "outside the root"),
        (r#"{"name": "b", "command": ["true"], "judge": {"exit": 1}}"#, "unknown field `exit`"),
        (r#"{"name": "b", "command": ["true"], "judge": {"stdout": "("}}"#, "invalid regular expression"),
        (r#"{"name": "b", "command": ["true"], "judge": []}"#, "the list of judges is empty"),
        (r#"{"name": "b", "command": ["true"], "judge": [{}, {"stream": "both"}]}"#, "must agree"),
    ];
    let tree = suite("", |_| Vec::new());
    let first = script("a", ": >ran", json!({}));
    for (line, message) in cases {
        tree.file("test/s/records", format!("{first}\n\n{line}\n"));
        assert_output(&tree.run(&[]), 5, &["line 3 of its output", message]);
    }
    tree.file("test/s/records", first.to_string());
    for (lister, message) in [
        ("cat test/s/records; exit 1", "exited with code 1"),
        ("", "lists no tests"),
    ] {
        tree.file("test/s/list.sh", lister);
        assert_output(&tree.run(&[]), 5, &[message]);
    }
    assert!(!tree.path("ran").exists());

    tree.file(
        "test/s/suite.toml",
        format!("{SUITE}command = 'true {{name}}'"),
    );
    assert_output(
        &tree.run(&[]),
        5,
        &["`command` only applies to suites without records"],
    );
}

#[test]
fn a_record_without_a_mode_says_nothing_about_the_other_modes() {
    let tree = suite("", |_| {
        vec![
            script("a", "false", json!({ "outcomes": "FAIL" })),
            script("a", "false", json!({ "mode": "ion" })),
            script("b", "true", json!({ "outcomes": "SKIP" })),
            script("b", "false", json!({ "mode": "ion" })),
        ]
    });
    assert_output(&tree.run(&[]), 1, &["FAIL  s/a (ion)", "FAIL  s/b (ion)"]);
}

#[test]
fn update_keeps_the_output_of_another_ending_out_of_the_expected_file() {
    let judges = json!([{ "expected": "out" }, { "expected": "out", "exit-code": 3 }]);
    let tree = suite("", |_| {
        vec![script(
            "a",
            "echo partial; exit 3",
            json!({ "judge": judges }),
        )]
    });
    tree.file("out", "whole\n");
    assert_output(&tree.subcommand(&["--update"]), 1, &["Not updated"]);
    assert_eq!(text(&tree, "out"), "whole\n");
}

#[test]
fn a_record_with_a_directory_shows_its_own_command_and_its_line() {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        "kind = 'list'\nrecords = true\nlist = 'cat {suite}/records'",
    );
    let record = r#"{"name": "a", "file": "cases/a.js", "cwd": "cases", "command": ["./engine", "--eager", "a.js"]}"#;
    tree.file("test/s/records", record);
    tree.file("cases/a.js", "first();\nsecond();\n");
    tree.program("engine", "#!/bin/sh\n[ -f $2 ] || exit 0\nprintf 'Exception: Error: bad\\nglobal code@a.js:2:1\\n'; exit 3");
    for ran in [tree.subcommand(&[]), tree.subcommand(&["runs", "replay"])] {
        assert_output(&ran, 1, &["cases/a.js:2", "--eager a.js"]);
        let text = ran.stdout();
        let command = text
            .lines()
            .find_map(|line| line.trim().strip_prefix("Command: "));
        assert_eq!(
            tree.shell(command.unwrap()).status.code(),
            Some(3),
            "{text}"
        );
    }
}

#[test]
fn a_pattern_selects_or_excludes_one_mode_of_its_tests() {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        "kind = 'list'\nrecords = true\nlist = 'cat {suite}/records'",
    );
    let record =
        |(name, mode)| format!(r#"{{"name": "{name}", "mode": "{mode}", "command": ["true"]}}"#);
    let records = [
        ("a", "default"),
        ("a", "eager"),
        ("b", "default"),
        ("b", "eager"),
        ("c", "other"),
    ];
    tree.file("test/s/records", records.map(record).join("\n"));
    for (args, expected) in [
        (&["s/* (eager)"][..], "s/a (eager)\ns/b (eager)\n"),
        (&["s/* (*, default)"], "s/a (default)\ns/b (default)\n"),
        (
            &["s/* (other)", "s/a"],
            "s/a (default)\ns/a (eager)\ns/c (other)\n",
        ),
        (
            &["--exclude", "s/* (eager)", "--exclude", "*a (default)"],
            "s/b (default)\ns/c (other)\n",
        ),
    ] {
        let ran = tree.run(&[&["--list"], args].concat());
        assert_eq!(
            (ran.stdout().as_str(), ran.stderr().as_str()),
            (expected, ""),
            "{args:?}"
        );
    }
    assert_output(
        &tree.run(&["s/* (eagre)"]),
        2,
        &["no test matches 's/* (eagre)'"],
    );
    assert_output(
        &tree.run(&["--exclude", "s/* (eagre)"]),
        2,
        &["no test matches 's/* (eagre)'"],
    );
}
