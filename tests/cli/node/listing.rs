//! Listing Node's tests and their commands, including `runner verify` against the stub `test.py` in
//! this directory.

use serde_json::json;
use support::{Fixture, Ran, assert_output};

use super::{listed, names, words};

fn tree() -> Fixture {
    Fixture::node(&[
        (
            "parallel/test-fs-read.js",
            "# // Flags: --expose-gc --inspect\n# // Env: A=1 B=x=y",
        ),
        ("parallel/test-os-eol.mjs", ""),
        ("parallel/helper.js", ""),
        ("parallel/below/test-not.js", ""),
        ("sequential/test-fs-watch.js", ""),
        ("pummel/test-fs-large.js", ""),
        ("message/error.js", "# // Flags: --no-warnings"),
        ("addons/hello/test.js", ""),
    ])
}

#[test]
fn tests_are_selected_by_suite_path_subsystem_and_regular_expression() {
    let tree = tree();
    for (args, expected) in [
        (
            &[][..],
            "message/error parallel/test-fs-read parallel/test-os-eol sequential/test-fs-watch",
        ),
        (
            &["fs"],
            "parallel/test-fs-read pummel/test-fs-large sequential/test-fs-watch",
        ),
        (&["parallel/test-(os|net)-*"], "parallel/test-os-eol"),
        (
            &["test/parallel/test-fs-read.js", "parallel/test-fs-read"],
            "parallel/test-fs-read",
        ),
        (&["addons/hello"], "addons/hello/test"),
        (&["test/p*", "--exclude", "fs"], "parallel/test-os-eol"),
        (
            &["parallel", "--skip-tests=nothing,.mjs"],
            "parallel/test-fs-read",
        ),
        (
            &["-r", "1,2"],
            "parallel/test-fs-read sequential/test-fs-watch",
        ),
    ] {
        assert_eq!(names(&tree, args), expected, "{args:?}");
    }
    assert_output(&tree.run(&["paralel"]), 2, &["did you mean 'parallel'"]);
    assert_output(
        &tree.run(&["parallel/test-fs-raed"]),
        2,
        &["did you mean 'parallel/test-fs-read'"],
    );
    assert_output(
        &tree.run(&["test-os-eol", "parallel"]),
        2,
        &["did you mean 'parallel/test-os-eol'"],
    );
    assert_output(
        &tree.run(&["parallel/test-(os"]),
        2,
        &["missing ), unterminated subpattern"],
    );
}

#[test]
fn a_test_whose_file_has_two_extensions_is_selected_by_its_printed_name() {
    let tree = tree();
    tree.file("test/parallel/test-twice.js.js", "");
    for word in ["parallel/test-twice.js", "test/parallel/test-twice.js.js"] {
        assert_eq!(names(&tree, &[word]), "parallel/test-twice.js");
    }
    assert_eq!(
        names(&tree, &["parallel/test-os-eol"]),
        "parallel/test-os-eol"
    );
}

/// Regression: the arguments of `make test-ci` and `make test-all-suites` were refused.
#[test]
fn entries_of_the_test_directory_that_are_not_suites_are_ignored_with_a_warning() {
    let tree = tree();
    let ran = tree.run(&["--list", "test/testpy", "testpy", "test/message"]);
    assert_output(
        &ran,
        0,
        &[
            "warning: test/testpy is ignored",
            "warning: testpy is ignored",
            "message/error",
        ],
    );
    let ran = tree.run(&["--list", "test/message/error.js", "test/message/testcfg.py"]);
    assert_output(
        &ran,
        0,
        &["testcfg.py is ignored: it is not a test", "message/error"],
    );
    assert_output(
        &tree.run(&["testpy"]),
        2,
        &["no suite selected", "testpy is ignored"],
    );
}

/// Regression: `why` showed the result of an older run on Node.
#[test]
fn runs_on_another_binary_are_recorded_with_those_of_the_build() {
    let tree = tree();
    let other = tree.path("other");
    std::fs::copy(tree.path("out/Release/node"), &other).unwrap();
    assert_output(
        &tree.run(&[
            "--shell",
            &other.display().to_string(),
            "parallel/test-os-eol",
        ]),
        0,
        &[],
    );
    assert!(tree.path("out/Release/.flotilla").is_dir());
}

#[test]
fn commands_have_flags_then_options_but_tests_with_expected_output_get_no_options() {
    let tree = tree();
    let options = [
        "--node-args=--a b",
        "--worker",
        "--special-command=nice%20-n1@--last",
    ];
    let test = listed(&tree, &[&options[..], &["parallel/test-fs-read"]].concat());
    let expected = "-n1 out/Release/node --expose-gc --inspect --a b tools/run-worker.js test/parallel/test-fs-read.js --last";
    assert_eq!(words(&test), expected);
    assert_eq!(
        [
            &test["env"]["A"],
            &test["env"]["B"],
            &test["env"]["TEST_PARALLEL"]
        ],
        ["1", "x=y", "1"]
    );
    assert_eq!(
        words(&listed(&tree, &["--node-args=--a", "--worker", "message"])),
        "--no-warnings test/message/error.js"
    );
}

#[test]
fn a_binary_without_the_inspector_gets_none_of_the_flags_of_a_test_that_needs_it() {
    let tree = tree();
    let ran = Ran(tree
        .command(&["--list-format=json", "fs"])
        .env("INSPECTOR", "false")
        .output()
        .unwrap());
    assert_output(
        &ran,
        0,
        &[r#"["out/Release/node","test/parallel/test-fs-read.js"]"#],
    );
}

#[test]
#[cfg(target_arch = "x86_64")]
fn timeouts_depend_on_the_suite_and_the_mode_but_not_on_slow() {
    let tree = tree();
    tree.file("test/root.status", "parallel: SLOW\n");
    let limit = |args: &[&str]| listed(&tree, args)["timeout"].as_f64().unwrap() as u32;
    assert_eq!(
        [
            limit(&["parallel"]),
            limit(&["pummel"]),
            limit(&["pummel", "-t2", "-mdebug"])
        ],
        [120, 720, 48]
    );
}

#[test]
fn rules_of_all_status_files_are_joined_and_unused_ones_have_their_place() {
    let tree = tree();
    tree.file(
        "test/root.status",
        "[$arch==x64 && $type==simple]\n*/test-fs-*: SLOW\n",
    );
    let status = "prefix parallel\ntest-fs-read: FAIL\ngone: SKIP\ntest-os-eol: FLAKEY\n[$type==fips]\ntest-os*: SKIP\n";
    tree.file("test/parallel/parallel.status", status);
    let test = listed(&tree, &["parallel/test-fs-read"]);
    assert_eq!(
        (&test["expected"], &test["slow"]),
        (&json!(["FAIL", "PASS"]), &json!(true))
    );
    assert_eq!(
        names(&tree, &["parallel", "--type=fips"]),
        "parallel/test-fs-read"
    );
    assert_eq!(
        names(&tree, &["parallel", "--flaky-tests=skip"]),
        "parallel/test-os-eol"
    );
    let expected = [
        "parallel.status:3: 'gone' matches no test",
        "parallel.status:4: unknown outcome 'FLAKEY'; did you mean",
    ];
    assert_output(&tree.run(&["--list", "--warn-unused"]), 0, &expected);
    let why = tree.subcommand(&["why", "parallel/test-fs-read"]);
    assert_output(
        &why,
        0,
        &["test/root.status:2", "test/parallel/parallel.status:2"],
    );
}

#[test]
fn another_runtime_gets_its_own_words_and_the_tests_of_its_list() {
    let tree = tree();
    tree.file(
        "config.jsonc",
        r#"{"tests": {"parallel/test-fs-read.js": {"extraDenoArgs": ["--x"]}}} // why"#,
    );
    let list = tree.path("config.jsonc").display().to_string();
    let args = ["--host=deno", "--expectations", &list];
    assert_eq!(names(&tree, &args), "parallel/test-fs-read");
    let test = listed(&tree, &[&args[..], &["parallel"]].concat());
    assert_eq!(
        words(&test),
        "run -A --quiet --unsafe-proto --unstable-detect-cjs --v8-flags=--expose-gc --x test/parallel/test-fs-read.js"
    );

    tree.file(
        "host.toml",
        "[[skip]]\nflags = ['--inspect']\nreason = 'it has no inspector'\n",
    );
    let ran = tree.run(&[
        "--host",
        &tree.path("host.toml").display().to_string(),
        "parallel",
    ]);
    assert_output(&ran, 0, &["1 passed, 1 skipped by host.toml"]);
}

#[test]
fn denos_list_selects_its_suites_and_a_list_of_known_failures_does_not() {
    let tree = Fixture::node(&[
        ("parallel/test-a.js", ""),
        ("pummel/test-fails.js", "exit 1"),
        ("pummel/test-unlisted.js", "exit 1"),
        ("internet/test-ignored.js", "exit 1"),
    ]);
    tree.file(
        "config.jsonc",
        r#"{"tests": {"parallel/test-a.js": {}, "pummel/test-fails.js": {}, "internet/test-ignored.js": {"ignore": true}}}"#,
    );
    let run = |list: &str, tests: &[&str]| {
        let list = format!("--expectations={}", tree.path(list).display());
        tree.run(&[&[list.as_str()], tests].concat())
    };
    assert_output(
        &run("config.jsonc", &[]),
        1,
        &["FAIL  pummel/test-fails", "3 tests: 1 passed, 1 failed"],
    );
    assert_output(
        &run("config.jsonc", &["parallel"]),
        0,
        &["1 test: 1 passed"],
    );

    let why =
        |options: &[&str]| tree.subcommand(&[&["why", "pummel/test-fails"], options].concat());
    let excluded = "pummel is not in the group 'default'";
    assert_output(&why(&[]), 0, &[excluded]);
    let ran = why(&["--expectations=config.jsonc"]);
    assert_output(&ran, 0, &["pummel/test-fails"]);
    assert!(!ran.all().contains(excluded), "{}", ran.all());

    tree.file("known.txt", "pummel/test-fails\n");
    let ran = run("known.txt", &[]);
    assert_output(&ran, 0, &["1 test: 1 passed"]);
    assert!(!ran.all().contains("pummel"), "{}", ran.all());
}

#[test]
fn the_limits_of_a_built_in_runtime_are_counted_but_only_named_on_request() {
    let tree = Fixture::node(&[
        ("parallel/test-internal.js", "// Flags: --expose-internals"),
        ("parallel/test-bad.js", "exit 1"),
    ]);
    let reason = "Bun has none of Node's internal modules";
    let ran = tree.run(&["--host=bun"]);
    assert_output(&ran, 1, &["1 failed, 1 skipped"]);
    assert!(!ran.all().contains(reason), "{}", ran.all());
    assert_output(&tree.run(&["--host=bun", "-v"]), 1, &[reason]);
}

#[test]
fn a_suite_toml_in_a_checkout_runs_by_default_with_node_as_its_shell() {
    let tree = Fixture::node(&[("parallel/test-a.js", "")]);
    tree.file("test/mine/suite.toml", "kind = 'files'\nfiles = '*.js'\n");
    tree.file("test/mine/b.js", "exit 0");
    assert_output(&tree.run(&[]), 0, &["2 passed"]);
}

#[test]
#[ignore = "needs python3"]
fn verify_compares_with_test_py() {
    let tree = Fixture::node(&[
        ("parallel/test-a.js", ""),
        ("parallel/test-a.mjs", ""),
        ("sequential/test-b.js", ""),
    ]);
    tree.file("tools/test.py", include_str!("test.py"));
    let verify = |args: &[&str]| tree.subcommand(&[&["verify"], args].concat());
    let same = [
        "Intended difference in 3 tests: runner sets NODE_TEST_DIR",
        "3 tests: the same as tools/test.py",
    ];
    assert_output(&verify(&["--node-args=--more"]), 0, &same);
    let twice = ["a test that is listed twice runs once", "1 test: the same"];
    assert_output(
        &verify(&["sequential", "test/sequential/test-b.js"]),
        0,
        &twice,
    );

    assert_output(
        &verify(&["--type=unheard-of"]),
        5,
        &["tools/test.py cannot list it", "There is no such type."],
    );

    tree.file("known.txt", "parallel/test-a FAIL\n");
    let differs = [
        "2 tests: FAIL is expected instead of PASS",
        "2 of 3 tests: different from tools/test.py",
    ];
    assert_output(&verify(&["--expectations=known.txt"]), 1, &differs);
}

#[test]
fn suites_are_parallel_by_default_if_testpy_has_serial_classes() {
    for (class, file, parallel) in [
        ("Simple", "s/test-a.js", 1),
        ("Abort", "s/test-a.js", 1),
        ("Addon", "s/a/test.js", 1),
        ("Serial", "s/test-a.js", 0),
        ("SerialAddon", "s/a/test.js", 0),
    ] {
        let tree = Fixture::node(&[(file, &format!("[ $TEST_PARALLEL = {parallel} ]"))]);
        tree.file("test/testpy/__init__.py", "class SerialTestConfiguration:");
        tree.file("test/s/testcfg.py", support::node::testcfg(class, "s"));
        let ran = tree.run(&["s"]);
        assert_output(&ran, 0, &["1 passed"]);
        assert_eq!(ran.stderr(), "", "{class}");
    }
}
