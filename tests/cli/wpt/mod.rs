//! The Web Platform Tests: which files run and how, their subtests in lists and reports, and their
//! scores.

mod runtimes;
mod server;

use std::fs;

use serde_json::json;
use support::runs::text;
use support::wpt::project;
use support::{Fixture, assert_output, json};

/// A file with one subtest that passes, and one that fails.
const HALF: &str = r#"test(() => {}, "good"); test(() => assert_equals(1, 2), "bad");"#;
const KNOWN: [&str; 2] = ["--expectations", "known.txt"];

/// Writes an engine that is the built-in shell after some JavaScript.
fn build(tree: &Fixture, path: &str, first: &str) {
    let script = format!(
        "#!/bin/sh\nexec {} shell -e '{first}' \"$@\"\n",
        support::quoted_runner()
    );
    tree.program(path, script);
}

#[test]
fn a_file_runs_in_each_variant_after_its_scripts() {
    let test = "// META: title=untitled\n// META: script=/common/a.js\n// META: script=../b.js\n\
                // META: variant=?1-2\n// META: variant=?last\n\
                test(() => assert_equals(a + b, 3)); test(() => {}, location.search);";
    let tree = project(&[
        ("url/deep/x.any.js", test),
        ("common/a.js", "const a = 1;"),
        ("url/b.js", "const b = 2;"),
        ("url/resources/helper.any.js", "throw 1"),
        ("dom/y.any.js", HALF),
    ]);
    for name in ["url", "wpt/url", "url/deep/x.any.js", "wpt/url/deep/x.any"] {
        assert_output(
            &tree.subcommand(&[name]),
            0,
            &["4 subtests: 4 passed", "2 tests: 2 passed"],
        );
    }
    let one = ["url/deep/x.any.js?last", "--wptreport", "report.json"];
    assert_output(&tree.subcommand(&one), 0, &["1 test: 1 passed"]);
    let result = &json(&tree.path("report.json"))["results"][0];
    assert_eq!(result["test"], "/url/deep/x.any.html?last");
    assert_eq!(result["status"], "OK");
    let passed = |name| json!({"name": name, "status": "PASS", "message": null});
    assert_eq!(
        result["subtests"],
        json!([passed("untitled"), passed("?last")])
    );
}

#[test]
fn only_the_top_level_common_directory_has_no_tests() {
    let tree = project(&[("common/a.any.js", HALF), ("url/common/b.any.js", HALF)]);
    assert_eq!(
        tree.subcommand(&["list"]).stdout(),
        "wpt/url/common/b.any (default)\n"
    );
}

#[test]
fn what_cannot_run_is_skipped_with_its_reason() {
    let tree = project(&[
        ("url/page.html", ""),
        ("url/a.window.js", HALF),
        ("url/b.any.js", "fetch('echo.py')"),
        ("url/c.sub.any.js", "'{{domains[www]}}'"),
        ("url/d.any.js", "// META: global=serviceworker\n"),
        ("url/e.any.js", "test(() => {}, 'good')"),
    ]);
    assert_output(
        &tree.subcommand(&["-v"]),
        0,
        &[
            "HTML needs a browser",
            "does not run .window.js files",
            "has no server",
            "subdomains",
            "special kinds of workers",
            "6 tests: 1 passed, 5 skipped",
        ],
    );
}

#[test]
fn fetch_and_import_scripts_read_the_checkout() {
    let fetching = "promise_test(async () => assert_equals((await (await fetch('resources/a.json')).json()).a, 'ä'), 'json');
        promise_test(async () => assert_equals((await fetch('/none')).ok, false), 'none');";
    let importing =
        "importScripts('/resources/testharness.js', 'b.js'); test(() => assert_equals(b, 2), 'b');";
    let tree = project(&[
        ("url/a.any.js", fetching),
        ("url/resources/a.json", r#"{"a": "ä"}"#),
        ("url/b.worker.js", importing),
        ("url/b.js", "var b = 2;"),
    ]);
    assert_output(
        &tree.subcommand(&["url/a.any.js", "-v"]),
        0,
        &["has no function `read`"],
    );
    let host = "extends = 'builtin'\n[wpt]\nscopes = ['worker']\n\
                functions = '{read: (path) => Array.from(unescape(encodeURIComponent(read(path))), (c) => c.charCodeAt(0))}'";
    tree.file("host.toml", host);
    assert_output(
        &tree.subcommand(&["--host", "host.toml"]),
        0,
        &["3 subtests: 3 passed"],
    );
}

#[test]
fn a_list_knows_subtests_and_is_kept_up_to_date() {
    let tree = project(&[("url/a.any.js", HALF), ("url/empty.any.js", "")]);
    let record = || tree.subcommand(&["--write-expectations", "known.txt"]);
    let entries = || {
        let list = text(&tree, "known.txt");
        Vec::from_iter(
            list.lines()
                .filter(|line| line.starts_with("wpt/"))
                .map(String::from),
        )
    };
    assert_output(
        &tree.subcommand(&[]),
        1,
        &["FAIL \"bad\": expected 2 but got 1", "EMPTY harness"],
    );
    record();
    let empty = "wpt/url/empty.any :: harness EMPTY";
    assert_eq!(entries(), [r#"wpt/url/a.any :: "bad" FAIL"#, empty]);
    assert_output(
        &tree.subcommand(&KNOWN),
        0,
        &["2 subtests: 1 passed, 1 known failure"],
    );

    tree.file(
        "wpt/url/a.any.js",
        HALF.replace("{}", "assert_equals(3, 4)"),
    );
    assert_output(&tree.subcommand(&KNOWN), 1, &[r#"FAIL "good""#]);
    tree.file("wpt/url/a.any.js", HALF.replace('2', "1"));
    assert_output(&tree.subcommand(&KNOWN), 1, &[r#"XPASS "bad""#]);
    tree.file("wpt/url/a.any.js", HALF.replace("bad", "other"));
    assert_output(&tree.subcommand(&KNOWN), 1, &[r#"MISSING "bad""#]);

    tree.subcommand(&[&KNOWN[..], &["--write-expectations", "known.txt"]].concat());
    assert_eq!(entries(), [r#"wpt/url/a.any :: "other" FAIL"#, empty]);
    assert_output(&tree.subcommand(&KNOWN), 0, &[]);
}

#[test]
fn the_comment_of_a_fixed_subtest_is_kept() {
    let tree = project(&[("url/a.any.js", "test(() => {}, 'fixed');")]);
    tree.file("known.txt", "wpt/url/a.any :: \"fixed\" FAIL  # bug 1\n");
    tree.subcommand(&[&KNOWN[..], &["--write-expectations", "known.txt"]].concat());
    assert_eq!(
        text(&tree, "known.txt"),
        "wpt/url/a.any :: \"fixed\" PASS  # bug 1\n"
    );
    assert_output(&tree.subcommand(&KNOWN), 0, &[]);
}

#[test]
fn a_known_error_tolerates_no_earlier_one_and_erases_no_line() {
    let test = |ended: usize| {
        format!("for (const name of 'abc'.slice(0, {ended})) test(() => {{}}, name); throw 1;")
    };
    let tree = project(&[("url/a.any.js", &test(2))]);
    let update = [&KNOWN[..], &["--write-expectations", "known.txt"]].concat();
    tree.file("known.txt", "wpt/url/a.any :: \"c\" FAIL  # bug 1\n");
    tree.subcommand(&update);
    assert_eq!(
        text(&tree, "known.txt"),
        "wpt/url/a.any :: \"b\" PASS\nwpt/url/a.any :: \"c\" FAIL MISSING  # bug 1\nwpt/url/a.any :: \"harness: N\" ERROR\n"
    );
    assert_output(&tree.subcommand(&KNOWN), 0, &[]);
    tree.file("wpt/url/a.any.js", test(1));
    assert_output(&tree.subcommand(&KNOWN), 1, &[r#"MISSING "b""#]);

    // Once an update has seen that the file reaches a subtest again, that one may not vanish.
    tree.subcommand(&update);
    tree.file("wpt/url/a.any.js", test(2));
    tree.subcommand(&update);
    tree.file("wpt/url/a.any.js", test(1));
    assert_output(&tree.subcommand(&KNOWN), 1, &["is listed, but missing"]);
}

#[test]
fn a_known_crash_tolerates_no_error_before_it_unless_the_file_allows_errors() {
    let test = "test(() => {}, 'a'); promise_test(() => quit(86), 'z'); throw 'new';";
    let tree = project(&[("url/a.any.js", test)]);
    let crashes = "code=$?; [ $code = 86 ] && kill -SEGV $$; exit $code";
    let script = format!(
        "#!/bin/sh\n{} shell \"$@\"\n{crashes}\n",
        support::quoted_runner()
    );
    tree.program("myjs", script);
    tree.file(
        "known.txt",
        "wpt/url/a.any CRASH\nwpt/url/a.any :: \"z\" TIMEOUT\n",
    );
    let args = [&KNOWN[..], &["--shell", "./myjs", "--stacks", "0"]].concat();
    assert_output(&tree.subcommand(&args), 1, &["ERROR harness: new"]);

    // Once the error is gone, an update leaves nothing that would hide the next one.
    let update = [&args[..], &["--write-expectations", "known.txt"]].concat();
    tree.subcommand(&update);
    tree.file("wpt/url/a.any.js", test.replace("throw", "void"));
    tree.subcommand(&update);
    assert!(!text(&tree, "known.txt").contains("harness"));

    let allowing = format!("setup({{ allow_uncaught_exception: true }}); {test}");
    tree.file("wpt/url/a.any.js", allowing);
    assert_output(&tree.subcommand(&args), 0, &["1 known failure"]);
}

#[test]
fn a_known_harness_error_hides_no_other() {
    let test = |error: &str| format!("test(() => {{}}, 'a'); throw {error};");
    let tree = project(&[("url/a.any.js", &test("new TypeError('old at 0x1f')"))]);
    tree.subcommand(&["--write-expectations", "known.txt"]);
    tree.file("wpt/url/a.any.js", test("new TypeError('old at 0x2e')"));
    assert_output(&tree.subcommand(&KNOWN), 0, &[]);
    tree.file("wpt/url/a.any.js", test("new RangeError('new')"));
    assert_output(&tree.subcommand(&KNOWN), 1, &["RangeError: new"]);

    tree.subcommand(&[&KNOWN[..], &["--write-expectations", "known.txt"]].concat());
    assert!(!text(&tree, "known.txt").contains("TypeError"));
    assert_output(&tree.subcommand(&KNOWN), 0, &[]);
}

#[test]
fn a_line_for_all_variants_outlives_what_is_written_about_one() {
    let test = "// META: variant=\n// META: variant=?b\ntest(() => assert_equals(location.search, ''), 'bad');";
    let tree = project(&[("url/a.any.js", test)]);
    let line = r#"wpt/url/a.any.js :: "bad" FAIL"#;
    tree.file("known.txt", line);
    tree.subcommand(&[&KNOWN[..], &["--write-expectations", "known.txt"]].concat());
    assert_output(&tree.subcommand(&KNOWN), 0, &["1 known failure"]);
    let ran = tree.subcommand(&["--write-expectations", "known.txt", "wpt/url/a.any?b"]);
    assert_output(&ran, 0, &["0 removed"]);
    assert!(text(&tree, "known.txt").contains(line));
}

#[test]
fn a_skip_by_the_driver_hides_no_failure() {
    let tree = project(&[("url/a.any.js", &format!("{HALF} fetch('data.json');"))]);
    assert_output(
        &tree.subcommand(&["--write-expectations", "known.txt"]),
        0,
        &[],
    );
    assert_output(&tree.subcommand(&KNOWN), 0, &["1 skipped"]);
}

#[test]
fn a_list_takes_a_file_for_all_its_variants() {
    let test = format!("// META: variant=?a\n// META: variant=?b\n{HALF}");
    let tree = project(&[("url/a.any.js", &test)]);
    tree.file("known.txt", r#"wpt/url/a.any.js :: "bad""#);
    assert_output(&tree.subcommand(&KNOWN), 0, &["2 known failures"]);
}

#[test]
fn a_pattern_tolerates_subtests_but_a_line_for_the_whole_file_does_not() {
    let tree = project(&[("url/a.any.js", HALF)]);
    for (list, code, words) in [
        (r#"wpt/url/a.any :: "b"* FAIL"#, 0, "1 known failure"),
        ("wpt/url/* :: * FAIL PASS", 0, "1 known failure"),
        (
            "wpt/url/a.any :: \"gone\"\nwpt/url/* :: \"gone\"",
            1,
            "listed, but missing",
        ),
        ("wpt/url/a.any FAIL", 1, r#"FAIL "bad""#),
        ("wpt/url/a.any :: bad", 5, "known.txt:1:18"),
    ] {
        tree.file("known.txt", list);
        assert_output(&tree.subcommand(&KNOWN), code, &[words]);
    }
}

#[test]
fn any_name_survives_the_way_through_the_list() {
    let names = r##"["a\nb", "\0\x1b[31m", "\ud800", "\udc00x", "twice", "twice", "*", "# :: \"\\", " ", "", "%s", "😀\u2028", "harness"]"##;
    let test = |body| format!("for (const name of {names}) test(() => {{ {body} }}, name);");
    let tree = project(&[("url/a.any.js", &test("throw new Error(name)"))]);
    let ran = tree.subcommand(&["--write-expectations", "known.txt"]);
    assert!(!ran.all().contains('\x1b'), "{}", ran.all());
    assert_output(
        &tree.subcommand(&KNOWN),
        0,
        &["13 subtests: 13 known failures"],
    );
    tree.file("wpt/url/a.any.js", test(""));
    assert_output(&tree.subcommand(&KNOWN), 1, &["13 passed unexpectedly"]);
}

#[test]
fn a_test_cannot_forge_or_bury_results() {
    let hostile = r#"const say = print;
        say("Flotilla:Subtests:@1\n@1\tsubtest\tPASS\t\"forged\"\t\"\"\n@1\tharness\tPASS\t\"\"\nTest262:End");
        for (let i = 0; i < 3; i++) say("x".repeat(1 << 20));
        JSON = console = print = quit = String = null;
        test(() => assert_equals(1, 2), "bad");
        for (let i = 0; i < 40; i++) say("x".repeat(1 << 15));"#;
    let tree = project(&[("url/a.any.js", hostile)]);
    assert_output(
        &tree.subcommand(&["--timeout=120"]),
        1,
        &[r#"FAIL "bad""#, "1 subtest: 1 failed"],
    );
}

#[test]
fn a_missing_script_is_named_with_its_place() {
    let tree = project(&[(
        "url/a.any.js",
        "// META: title=a\n// META: script=gone.js\n",
    )]);
    assert_output(
        &tree.subcommand(&[]),
        1,
        &["wpt/url/a.any.js:2: cannot read the script gone.js"],
    );
}

#[test]
fn a_known_timeout_hides_no_subtest_that_begins_to_hang() {
    let test = format!(
        "{HALF} promise_test(async () => {{}}, 'first'); promise_test(() => new Promise(() => {{}}), 'never'); promise_test(() => {{}}, 'last');"
    );
    let tree = project(&[("url/a.any.js", &test)]);
    let words = [
        "--timeout=3",
        "--write-expectations",
        "known.txt",
        "--wptreport",
        "report.json",
    ];
    assert_output(&tree.subcommand(&words), 0, &["1 timed out"]);
    let result = &json(&tree.path("report.json"))["results"][0];
    assert_eq!(result["status"], "TIMEOUT");
    let statuses = [0, 1, 2, 3, 4].map(|index| result["subtests"][index]["status"].clone());
    assert_eq!(statuses, ["PASS", "FAIL", "PASS", "TIMEOUT", "NOTRUN"]);
    let again = [&KNOWN[..], &["--timeout=3"]].concat();
    assert_output(&tree.subcommand(&again), 0, &[]);
    tree.file(
        "wpt/url/a.any.js",
        test.replace("async () => {}", "() => new Promise(() => {})"),
    );
    assert_output(&tree.subcommand(&again), 1, &[r#"TIMEOUT "first""#]);
}

#[test]
fn every_report_names_the_subtest() {
    let tree = project(&[(
        "url/a.any.js",
        &HALF.replace('2', "1").replace("bad", "needle"),
    )]);
    tree.subcommand(&["--events", "before.ndjson"]);
    tree.file("wpt/url/a.any.js", HALF.replace("bad", "needle"));
    let files = ["r.xml", "r.tap", "r.json", "r.ndjson", "page.html"];
    let options = [
        "--junit",
        "--logfile",
        "--json-report",
        "--events",
        "--html",
    ];
    let words = Vec::from_iter(options.into_iter().zip(files).flat_map(<[&str; 2]>::from));
    assert_output(&tree.subcommand(&words), 1, &["needle"]);
    for file in files {
        assert!(text(&tree, file).contains("needle"), "{file}");
    }
    assert_output(
        &tree.subcommand(&["diff", "before.ndjson"]),
        1,
        &[r#"wpt/url/a.any :: "needle""#],
    );
    assert_output(&tree.subcommand(&["why", "url/a.any.js"]), 0, &["needle"]);
    tree.subcommand(&["runs", "replay", "--wptreport", "replayed.json"]);
    assert!(text(&tree, "replayed.json").contains("needle"));
}

#[test]
fn subtests_that_a_reason_only_counts_are_named_where_there_is_room() {
    let test = "for (let i = 1; i <= 9; i++) test(() => assert_equals(i, 0), 'number ' + i);";
    let tree = project(&[("url/a.any.js", test)]);
    let ran = tree.subcommand(&["--junit", "r.xml", "--html", "page.html"]);
    assert_output(&ran, 1, &["number 4", "... and 5 more subtests"]);
    assert!(!ran.all().contains("number 9"));
    for file in ["r.xml", "page.html"] {
        assert!(text(&tree, file).contains("number 9"), "{file}");
    }
    assert_output(
        &tree.subcommand(&["--show-output=failed"]),
        1,
        &["number 9"],
    );
}

#[test]
fn a_baseline_tolerates_only_the_same_subtests() {
    let test = format!("{HALF} test(() => assert_equals(sum, 4), 'sum');");
    let tree = project(&[
        ("url/a.any.js", &test),
        ("url/b.any.js", "test(() => {}, 'b')"),
    ]);
    build(&tree, "before", "var sum = 4;");
    let words = [
        "--shell",
        "./now",
        "--host",
        "builtin",
        "--baseline",
        "before",
        "--baseline-ok",
    ];
    build(&tree, "now", "var sum = 2 + 2;");
    assert_output(&tree.subcommand(&words), 0, &[]);
    build(&tree, "now", "var sum = 5;");
    assert_output(&tree.subcommand(&words), 1, &[r#"FAIL "sum""#]);
}

#[test]
fn bisect_finds_the_commit_of_a_subtest_in_a_file_with_a_known_failure() {
    let test = format!("{HALF} test(() => assert_equals(number < 3, true), 'small');");
    let tree = project(&[("url/a.any.js", &test)]);
    tree.file("known.txt", r#"wpt/url/a.any :: "bad" FAIL"#);
    tree.file(".gitignore", "built\ncache\n");
    build(&tree, "engine", "var number = 0;");
    tree.init_repository();
    for number in 1..=4 {
        build(&tree, "engine", &format!("var number = {number};"));
        tree.commit(&format!("Commit {number}"));
    }
    let engine = [
        "--shell",
        "./built",
        "--host",
        "builtin",
        "--build",
        "cp engine built",
    ];
    let words = [
        &["bisect", "url/a.any.js", "--good=main~4"][..],
        &engine,
        &KNOWN,
    ]
    .concat();
    assert_output(
        &tree.subcommand(&words),
        0,
        &[r#""small""#, "    Commit 3\n"],
    );
}

#[test]
fn the_score_is_the_mean_over_the_files_for_any_scope() {
    let variants = "// META: variant=?a\n// META: variant=?b\n// META: variant=?wpt_flags=h2\n\
                    test(() => assert_equals(location.search, '?a'), 'variant');";
    let many = "for (let i = 0; i < 100; i++) test(() => {}, 'number ' + i);";
    let tree = project(&[
        ("url/a.any.js", HALF),
        ("url/many.any.js", many),
        ("url/skipped.any.js", "fetch('echo.py')"),
        ("url/variants.any.js", variants),
        ("url/page.html", ""),
        ("url/b.window.js", ""),
        ("dom/a.any.js", "test(() => {}, 'good'); throw 1;"),
    ]);
    tree.file("known.txt", r#"wpt/url/a.any :: "bad" FAIL"#);
    let files = ["--conformance", "score.json", "--conformance", "score.svg"];
    assert_output(
        &tree.subcommand(&[&KNOWN[..], &files].concat()),
        1,
        &[".window.js"],
    );
    let scores = json(&tree.path("score.json"));
    let url = json!({"passed": 1, "skipped": 1, "tests": 4, "points": 2.0});
    assert_eq!(scores["areas"]["url"], url);
    assert_eq!(scores["areas"]["dom"]["points"], 0.5);
    assert_eq!(scores["other_scopes"][".window.js"]["skipped"], 1);
    assert!(text(&tree, "score.svg").contains(">50.0 %<"));
}

#[test]
fn the_score_page_names_its_date_its_engine_and_its_revision() {
    let tree = project(&[("url/a.any.js", HALF)]);
    tree.file(
        "runner.toml",
        "wpt = '.'\nnetwork = false\nhost = 'builtin'\nshell = './myjs'",
    );
    tree.file("resources/testharness.js", support::wpt::HARNESS);
    let version = "[ \"$1\" = --version ] && echo 'myjs <1.2>' && exit";
    tree.program(
        "myjs",
        format!(
            "#!/bin/sh\n{version}\nexec {} shell \"$@\"\n",
            support::quoted_runner()
        ),
    );
    let commit = "0123456789".repeat(4);
    tree.file(".git/HEAD", &commit);
    tree.subcommand(&["--conformance", "score.html"]);
    tree.subcommand(&["runs", "replay", "--conformance", "replayed.html"]);
    for page in ["score.html", "replayed.html"] {
        let page = text(&tree, page);
        for part in ["Date: 2", "myjs &lt;1.2&gt;", &commit, "0 of 1"] {
            assert!(page.contains(part), "{part}: {page}");
        }
    }
}

#[test]
fn causes_are_grouped_by_message() {
    let tree = project(&[]);
    for name in 'a'..='l' {
        tree.file(
            &format!("wpt/url/{name}.any.js"),
            format!("test(() => Gone, 'name of {name}');"),
        );
    }
    assert_output(&tree.subcommand(&[]), 1, &["12  Gone is not defined"]);
}

#[test]
fn init_finds_the_checkout_and_leads_to_a_green_run() {
    let tree = project(&[("url/a.any.js", HALF)]);
    fs::remove_file(tree.path("runner.toml")).unwrap();
    build(&tree, "myjs", "");
    assert_output(&tree.subcommand(&["init", "--shell", "./myjs"]), 0, &[]);
    assert!(text(&tree, "runner.toml").contains("wpt = \"wpt\""));
    tree.subcommand(&["--no-network", "--write-expectations"]);
    assert_output(&tree.subcommand(&["--no-network"]), 0, &["1 known failure"]);
}

#[test]
#[ignore = "needs node"]
fn node_reports_errors_outside_of_subtests() {
    let waiting = "promise_test(() => new Promise((resolve) => setTimeout(resolve, 0)), 'good');";
    let tree = project(&[
        (
            "url/a.window.js",
            "test(() => assert_equals(window, self), 'window');",
        ),
        (
            "url/b.any.js",
            "test(() => {}, 'good'); Promise.reject('lost');",
        ),
        (
            "url/c.any.js",
            &format!("setTimeout(() => {{ throw 'late'; }}, 0); {waiting}"),
        ),
    ]);
    assert_output(
        &tree.subcommand(&["--shell", "node"]),
        1,
        &[
            "ERROR harness: lost",
            "ERROR harness: late",
            "3 tests: 1 passed, 2 failed",
        ],
    );
}

#[test]
#[ignore = "needs node"]
fn an_error_outside_of_subtests_has_its_source_line() {
    let tree = project(&[
        (
            "url/throws.any.js",
            "test(() => {}, 'good');\n\nmissing();\n",
        ),
        ("url/syntax.any.js", "\nlet let;\n"),
    ]);
    let places = [
        "throws.any.js:3: error: ERROR",
        "syntax.any.js:2: error: ERROR",
    ];
    assert_output(&tree.subcommand(&["--shell", "node"]), 1, &places);
}

#[test]
#[ignore = "needs node"]
fn each_subtest_has_a_row_and_the_first_has_its_source_line() {
    let test = "test(() => {}, 'good');\ntest(() => assert_equals(1, 2), 'first');\n\
                test(() => { throw new Error('two\\nlines'); }, 'second');\n";
    let tree = project(&[("url/a.any.js", test)]);
    let block = r#"
wpt/url/a.any.js:2: error: FAIL "first": expected 2 but got 1
  1 | test(() => {}, 'good');
  2 | test(() => assert_equals(1, 2), 'first');
    | ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
  3 | test(() => { throw new Error('two\nlines'); }, 'second');

  FAIL "second"
    two
    lines
"#;
    assert_output(&tree.subcommand(&["--shell", "node"]), 1, &[block]);
}

#[test]
fn an_update_keeps_a_flaky_harness_error_and_prunes_a_removed_variant() {
    let flaky = "wpt/url/a.any?new :: \"harness: Error: late\" ERROR MISSING\n";
    for error in ["", "throw new Error('late');"] {
        let test = format!("// META: variant=?new\ntest(() => {{}}, 'good'); {error}");
        let tree = project(&[("url/a.any.js", &test)]);
        tree.file(
            "known.txt",
            format!("{flaky}wpt/url/a.any?old :: \"good\" FAIL\n"),
        );
        let ran = tree.subcommand(&["url", KNOWN[0], KNOWN[1], "--write-expectations"]);
        assert_output(&ran, 0, &["Removed 1 line"]);
        let list = text(&tree, "known.txt");
        assert!(list.contains(flaky) && !list.contains("?old"), "{list}");
    }
}

#[test]
fn a_subtest_cannot_be_skipped() {
    let tree = project(&[("url/a.any.js", HALF)]);
    tree.file("known.txt", "wpt/url/a.any :: \"bad\" SKIP\n");
    assert_output(
        &tree.subcommand(&KNOWN),
        5,
        &["known.txt:1:", "cannot be skipped"],
    );
}
