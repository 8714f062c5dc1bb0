//! Using `runner` in a user's own repository: `runner init`, a nested test262, skip lists and
//! GoogleTest binaries.

use std::fs;

use support::test262::checkout;
use support::{Fixture, Ran, assert_output, copy, runner_path};

/// A program that behaves like a GoogleTest binary with the tests `A.good` and `A.bad`.
const GTEST: &str = "#!/bin/sh\ncase \"$*\" in\n\
    *gtest_list_tests*) printf 'A.\\n  good\\n  bad\\n';;\n\
    *gtest_filter=A.good*) echo '[       OK ] A.good (0 ms)';;\n\
    *) exit 1;;\nesac\n";

/// Returns a repository with test262 in `vendor/test262`, and an engine in `build/myjs`.
fn project() -> Fixture {
    let tree = Fixture::empty();
    copy(&checkout().root(), &tree.path("vendor/test262"));
    tree.program(
        "build/myjs",
        format!(
            "#!/bin/sh\nexec {} shell \"$1\"\n",
            support::quoted_runner()
        ),
    );
    tree
}

fn run_in(tree: &Fixture, dir: &str, args: &[&str]) -> Ran {
    Ran(tree
        .in_environment(runner_path())
        .current_dir(tree.path(dir))
        .args(args)
        .output()
        .unwrap())
}

#[test]
fn three_commands_lead_from_a_repository_to_a_green_run() {
    let tree = project();
    tree.program("build/unit_tests", GTEST);
    // A test that cannot be assembled fails even if it is listed as a known failure.
    for name in ["include-missing", "not-yaml"] {
        fs::remove_file(tree.path(&format!("vendor/test262/test/built-ins/Array/{name}.js")))
            .unwrap();
    }
    assert_output(&tree.subcommand(&[]), 2, &["runner init"]);
    assert_output(
        &tree.subcommand(&["init", "--shell", "build/myjs"]),
        0,
        &[
            "test262 = \"vendor/test262\"",
            "shell = \"build/myjs\"",
            "gtest = [\"build/unit_tests\"]",
        ],
    );
    assert_output(
        &tree.subcommand(&["--write-expectations", "known-failures.txt"]),
        0,
        &["known-failures.txt: 0 removed"],
    );
    assert_output(
        &tree.subcommand(&[]),
        0,
        &["with build/myjs", "known failure"],
    );
    // Within the checkout, the project's settings still hold.
    assert_output(
        &run_in(&tree, "vendor/test262/test", &["built-ins"]),
        0,
        &["with build/myjs"],
    );
    assert_output(
        &tree.subcommand(&["--root", "vendor/test262", "language/import"]),
        0,
        &["runner.toml is not used"],
    );
}

#[test]
fn init_overwrites_nothing_and_names_the_command_that_fetches_a_submodule() {
    let tree = Fixture::empty();
    tree.file(
        ".gitmodules",
        "[submodule \"t\"]\n\tpath = deps/t262\n\turl = https://github.com/tc39/test262.git\n",
    );
    tree.file("known-failures.txt", "# mine\n");
    let fetch = "git submodule update --init --checkout deps/t262";
    assert_output(&tree.subcommand(&["init"]), 0, &[fetch]);
    assert_output(&tree.subcommand(&[]), 5, &[fetch]);
    tree.file("runner.toml", "# mine\n");
    assert_output(&tree.subcommand(&["init"]), 0, &["Added to runner.toml"]);
    let text = |name| fs::read_to_string(tree.path(name)).unwrap();
    assert!(text("runner.toml").starts_with("# mine\n"));
    assert_eq!(text("known-failures.txt"), "# mine\n");
}

#[test]
fn init_pins_the_host_of_a_named_engine_and_says_what_it_leaves_out() {
    assert_output(
        &Fixture::empty().subcommand(&["init"]),
        2,
        &["build the project first"],
    );
    let tree = project();
    tree.program("build/lexer/tests", GTEST);
    tree.program("build/parser/tests", GTEST);
    assert_output(
        &tree.subcommand(&["init", "--shell", "build/myjs"]),
        0,
        &[
            "host = \"host.toml\"",
            "write a suite.toml for build/parser/tests",
        ],
    );
    tree.file("skip.txt", "feature:clas");
    assert_output(
        &tree.subcommand(&["list", "--skip-list", "skip.txt"]),
        0,
        &["skip.txt:1: test262 has no feature 'clas'; did you mean 'class'?"],
    );
}

#[test]
fn a_path_into_a_checkout_works_from_outside() {
    let tree = project();
    let path = "vendor/test262/test/language/import";
    assert_output(&tree.subcommand(&[path]), 0, &["passed"]);
    assert_output(
        &tree.subcommand(&[path, checkout().path("test").to_str().unwrap()]),
        2,
        &["a second checkout"],
    );
    tree.file("other/runner.toml", "");
    assert_output(
        &run_in(&tree, "other", &[&format!("../{path}")]),
        0,
        &["passed"],
    );
    tree.file("other/runner.toml", "test262 = '../vendor/test262'");
    assert_output(
        &run_in(&tree, "other", &["test262/language/import"]),
        0,
        &["passed"],
    );
}

#[test]
fn the_lists_of_engines_skip_by_path_and_by_feature() {
    let tree = Fixture::empty();
    tree.file("runner.toml", "test262 = 'test262'");
    tree.file("test262/harness/assert.js", "");
    tree.file("test262/harness/sta.js", "");
    for (name, features) in [
        ("a/runs", "Map"),
        ("a/needs", "Temporal"),
        ("b/below", "Map"),
        ("a/named", "Map"),
    ] {
        tree.file(
            &format!("test262/test/{name}.js"),
            format!("/*---\nflags: [noStrict]\nfeatures: [{features}]\n---*/"),
        );
    }
    for (file, text) in [
        ("skip.txt", "test/b/\na/named.js\nfeature:Temporal\n"),
        (
            "test262.conf",
            "[config]\ntestdir=test262/test\n[features]\nMap\nTemporal=skip\n[exclude]\ntest262/test/b/\ntest262/test/a/named.js\n",
        ),
        (
            "config.yaml",
            "---\nflags:\n  Map: useMap\nskip:\n  features:\n    - Temporal # later\n  paths:\n    - test/b\n  files:\n    - test/a/named.js\n",
        ),
        (
            "test262_config.toml",
            "commit = 'x'\n[ignored]\nfeatures = ['Temporal']\ntests = ['test/b/', 'test/a/named.js']\n",
        ),
        (
            "skiplist.json",
            "{\n\"skip_list\": [\"test262/test/b/\", {\"paths\": [\"test262/test/a/named.js\"]}],\n\"unsupported_features\": [\"Temporal\"]}",
        ),
    ] {
        tree.file(file, text);
        let ran = tree.subcommand(&["list", "--skip-list", file]);
        assert_eq!(
            ran.stdout(),
            "test262/a/runs (sloppy)\n",
            "{file}: {}",
            ran.all()
        );
    }
    // QuickJS includes a directory again with `!`.
    tree.file(
        "test262/test/b/again/c.js",
        "/*---\nflags: [noStrict]\n---*/",
    );
    tree.file(
        "test262.conf",
        "[exclude]\ntest262/test/b/\n!test262/test/b/again/\n",
    );
    let ran = tree.subcommand(&["list", "test262/b", "--skip-list", "test262.conf"]);
    assert_eq!(ran.stdout(), "test262/b/again/c (sloppy)\n");

    tree.file("nova.json", "{\"skip\": []}");
    assert_output(
        &tree.subcommand(&["--skip-list", "nova.json"]),
        5,
        &["test262.conf", "skiplist.json"],
    );
}

#[test]
fn a_google_test_binary_needs_no_file_and_no_other_program_is_run() {
    let tree = Fixture::empty();
    tree.program("build/unit_tests", GTEST);
    assert_output(
        &tree.subcommand(&["./build/unit_tests", "--junit", "r.xml"]),
        1,
        &["FAIL  unit_tests/A.bad", "2 tests: 1 passed, 1 failed"],
    );
    assert!(
        !fs::read_to_string(tree.path("r.xml"))
            .unwrap()
            .contains("v8tests")
    );
    assert_output(
        &tree.subcommand(&["build/unit_tests/A.good"]),
        0,
        &["1 test: 1 passed"],
    );

    tree.program("build/deploy", "#!/bin/sh\ntouch deployed\n");
    assert_output(
        &tree.subcommand(&["./build/deploy"]),
        2,
        &["is not a GoogleTest binary"],
    );
    assert_output(
        &tree.subcommand(&["--gtest", "build/deploy"]),
        2,
        &["is not a GoogleTest binary"],
    );
    assert!(!tree.path("deployed").exists());
}

#[test]
fn custom_suites_are_found_in_tests_with_a_plain_timeout_and_build() {
    let tree = Fixture::empty();
    tree.program("build/unit_tests", GTEST);
    tree.file(
        "tests/unit/suite.toml",
        "kind = 'gtest'\nprogram = '{build}/unit_tests'\ntimeout = 7",
    );
    assert_eq!(
        tree.subcommand(&["list"]).stdout(),
        "unit/A.bad\nunit/A.good\n"
    );
    assert_output(
        &tree.subcommand(&["unit/A.good (default)"]),
        0,
        &["1 test: 1 passed"],
    );
    assert_output(
        &tree.subcommand(&["why", "A.good"]),
        0,
        &["PASS within 7 s"],
    );
}

#[test]
fn the_page_and_the_badge_count_skipped_files_and_say_if_the_run_was_partial() {
    let tree = checkout();
    let badge = |args: &[&str]| {
        let ran =
            tree.subcommand(&[&["--conformance=c.html", "--conformance=c.svg"], args].concat());
        assert!(ran.stderr().contains("wrote c.html"), "{}", ran.all());
        fs::read_to_string(tree.path("c.svg")).unwrap()
    };
    // Of 24 files, 15 pass and 2 are skipped.
    assert!(badge(&[]).contains(">62.5 %<"));
    assert!(badge(&["language/import"]).contains(">100.0 % (partial)<"));
    for part in ["--shard=1/2", "--one-mode", "--exclude=language/import"] {
        assert!(badge(&[part]).contains("(partial)"), "{part}");
    }
    for whole in [".", "test", "test262", "--run-skipped"] {
        assert!(!badge(&[whole]).contains("(partial)"), "{whole}");
    }

    tree.file("docs/unrelated.js", "");
    tree.init_repository();
    tree.git(&["sparse-checkout", "set", "harness", "test"]);
    assert!(badge(&[]).contains(">62.5 %<"));
    tree.git(&["sparse-checkout", "set", "harness", "test/language/import"]);
    assert!(badge(&[]).contains("(partial)"));
    tree.subcommand(&["runs", "replay", "--conformance=c.md"]);
    assert!(
        fs::read_to_string(tree.path("c.md"))
            .unwrap()
            .contains("a sparse checkout omits")
    );
}

#[test]
fn a_prompt_is_not_a_version() {
    let tree = checkout();
    for (answer, version) in [(">>>", "unknown"), ("myjs 2", "myjs 2")] {
        let runner = support::quoted_runner();
        tree.program(
            "myjs",
            format!(
                "#!/bin/sh\n[ $1 = --version ] && exec echo '{answer}'\nexec {runner} shell \"$@\""
            ),
        );
        let ran = tree.subcommand(&[
            "--shell=./myjs",
            "--host=builtin",
            "--conformance=c.md",
            "language/import",
        ]);
        let text = fs::read_to_string(tree.path("c.md")).unwrap();
        assert!(
            text.contains(&format!("Engine version: {version}.")),
            "{text}{}",
            ran.all()
        );
    }
}

#[test]
#[ignore = "needs node"]
fn init_suggests_warm_runs_only_if_the_host_supports_them() {
    assert_output(
        &project().subcommand(&["init", "--shell=node"]),
        0,
        &["runner --warm"],
    );
    assert!(!project().subcommand(&["init"]).stdout().contains("--warm"));
}
