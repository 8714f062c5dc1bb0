//! A V8 suite whose `testcfg.py` is not recognized, so the upstream runner is queried.

use serde_json::json;
use support::{Fixture, assert_output};

use super::newest::*;

const TEST_SUITE: &str = "tools/testrunner/local/testsuite.py";

/// Returns a tree whose tests are judged by their CHECK lines, and must crash if their names say
/// so.
fn with_own_config() -> Fixture {
    let tree = tree();
    std::fs::remove_file(tree.path("test/mjsunit/refused.js")).unwrap();
    tree.file("test/mjsunit/testcfg.py", "# Of no known version.\n");
    append(
        &tree,
        TESTCASE,
        "class Judge:
  def __init__(self, test):
    self._js_file, self.expect_d8_fails = test.file, 'crash' in test.name
  def _is_failure_output(self):
    pass
Judge._is_failure_output.__module__ = 'testrunner.outproc.filecheck'
TestCase.output_proc = property(Judge)
TestCase._get_suite_flags = lambda self: ['--new']",
    );
    tree
}

#[test]
#[ignore = "needs python3"]
fn the_runner_says_which_tests_must_crash() {
    let tree = with_own_config();
    let prints = "# // CHECK: hello\necho hello";
    let aborts = format!("{prints}; kill -ABRT $$");
    tree.test("plain", prints);
    tree.test("must-crash", &aborts);
    assert_output(&tree.run(&["mjsunit"]), 0, &["2 passed"]);
    tree.test("plain", &aborts);
    assert_output(
        &tree.run(&["mjsunit"]),
        1,
        &["FAIL  mjsunit/plain", "1 passed"],
    );
    tree.test("must-crash", prints);
    assert_output(
        &tree.run(&["mjsunit/must-crash"]),
        1,
        &["FAIL  mjsunit/must-crash"],
    );
}

#[test]
#[ignore = "needs python3"]
fn the_runner_gives_the_commands_and_overrules_a_skip() {
    let tree = with_own_config();
    tree.status("[[ALWAYS, {'plain': [SKIP]}]]");
    let test = listed(&tree, &["mjsunit/plain", "--variants=stress"]);
    assert_eq!(
        test["argv"].as_array().unwrap().last(),
        Some(&json!("--new"))
    );
    assert_eq!(test["variant"], "stress");
    // The runner cannot be asked how it judges, and this tree's judges are not V8's.
    let doubt = test["doubt"].as_str().unwrap();
    assert!(doubt.starts_with("tools/testrunner/outproc/base.py matches no known version"));

    let ran = run_with(
        &tree,
        "PATH",
        &path_tree(&tree, "exit 127"),
        &["--list", "mjsunit"],
    );
    let doubt = "test/mjsunit/testcfg.py matches no known version, and was not queried";
    assert!(ran.stderr().contains(doubt), "{}", ran.all());
}

#[test]
#[ignore = "needs python3"]
fn only_the_selected_tests_are_loaded_and_only_once() {
    let tree = with_own_config();
    tree.test("array-sort", "# // CHECK: hello\necho hello");
    append(
        &tree,
        TEST_SUITE,
        "def on_load(name): print(name, file=open('loads', 'a'))",
    );
    let loads = |words: &[&str]| {
        tree.file("loads", "");
        assert_output(&tree.subcommand(words), 0, &["mjsunit/array-sort"]);
        std::fs::read_to_string(tree.path("loads")).unwrap()
    };
    assert_eq!(loads(&["list", "mjsunit/array-sort"]), "array-sort\n");
    assert_eq!(loads(&["list", "ay-sor"]), "array-sort\n");
    assert_eq!(loads(&["why", "mjsunit/array-sort"]), "array-sort\n");

    // A loader without the expected methods still works.
    let code = std::fs::read_to_string(tree.path(TEST_SUITE)).unwrap();
    tree.file(TEST_SUITE, code.replace("_should_filter_by_name", "_skips"));
    assert!(loads(&["list", "mjsunit/array-sort"]).contains("plain\n"));
}

/// Makes the loader walk subdirectories, as V8's does, and log the files that it sees to `walked`.
fn log_walks(tree: &Fixture) {
    append(tree, TEST_SUITE, "def walk(self):
  return [os.path.relpath(f'{top}/{file}', self.test_root) for top, _, files in os.walk(self.test_root) for file in files]
GenericTestLoader._list_test_filenames = walk
class JSTestLoader(GenericTestLoader):
  suite = TestSuite
  def _should_filter_by_name(self, file):
    print(file, file=open('walked', 'a'))
    return super()._should_filter_by_name(file)");
    replace(tree, TEST_SUITE, "= GenericTestLoader(", "= JSTestLoader(");
}

#[test]
#[ignore = "needs python3"]
fn a_narrow_walk_finds_every_selected_failure() {
    let tree = with_own_config();
    for name in ["es6/a", "es6/deep/b.c", "es7/d"] {
        tree.test(name, "exit 1");
    }
    log_walks(&tree);
    for (selector, summary) in [
        ("mjsunit/es6/deep/b.c", "1 test: 1 failed"),
        ("mjsunit/e*/b.?", "1 test: 1 failed"),
        ("mjsunit/es6/*", "2 tests: 2 failed"),
        ("test/mjsunit/es6/**/*.js", "2 tests: 2 failed"),
    ] {
        tree.file("walked", "");
        assert_output(&tree.subcommand(&[selector]), 1, &[summary]);
        let walked = std::fs::read_to_string(tree.path("walked")).unwrap();
        assert!(!walked.contains("es7"), "{selector}: {walked}");
    }
}

#[test]
#[ignore = "needs python3"]
fn each_part_of_a_query_walks_only_its_own_files() {
    let tree = with_own_config();
    let names = ["a", "b.any", "c", "d", "es6/e", "es6.1/f", "es6/g", "es7/h"];
    for name in names {
        tree.test(name, "");
    }
    log_walks(&tree);
    let ran = tree.subcommand(&["list", "-j2", "mjsunit"]);
    let walked = std::fs::read_to_string(tree.path("walked")).unwrap();
    for name in names {
        assert_eq!(
            ran.stdout().matches(&format!("mjsunit/{name} (")).count(),
            1,
            "{}",
            ran.all()
        );
        assert_eq!(
            walked
                .lines()
                .filter(|file| *file == format!("{name}.js"))
                .count(),
            1,
            "{walked}"
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn verify_detects_a_speed_up_that_changes_the_listing() {
    let tree = with_own_config();
    let verify = || tree.subcommand(&["verify", "mjsunit"]);
    assert_output(&verify(), 0, &["1 test: the same"]);
    // This loader finds its tests only in the second pass, which the query omits.
    append(
        &tree,
        TEST_SUITE,
        "passes = iter([[], ['plain']])\nTestLoader.list_tests = lambda self: next(passes)",
    );
    assert_output(&verify(), 1, &["1 of 1 test: different"]);
}

#[test]
#[ignore = "needs python3"]
fn a_named_test_that_the_runner_does_not_list_is_reported() {
    let tree = with_own_config();
    tree.test("helper", "");
    replace(&tree, TEST_SUITE, "== 'mjsunit.js'", "!= 'plain.js'");
    assert_output(
        &tree.run(&["--list", "mjsunit/plain", "mjsunit/helper"]),
        0,
        &["skipped: mjsunit/helper: the upstream runner does not list it"],
    );
}

#[test]
#[ignore = "needs python3"]
fn a_change_of_the_environment_applies_to_later_tests() {
    let tree = with_own_config();
    tree.test("second", "");
    append(
        &tree,
        TESTCASE,
        "TestCase._get_suite_flags = lambda self: os.environ.update(LAST=self.name) or []",
    );
    assert_output(
        &tree.subcommand(&["verify", "mjsunit"]),
        0,
        &["2 tests: the same"],
    );
}

#[test]
#[ignore = "needs python3"]
fn a_query_is_shown_on_request_and_its_error_names_the_version_of_python() {
    let tree = with_own_config();
    let query = "asks tools/run-tests.py";
    assert_output(
        &tree.run(&["--list", "-v", "mjsunit"]),
        0,
        &[query, "--outdir="],
    );
    assert!(!tree.run(&["--list", "mjsunit"]).all().contains(query));

    replace(&tree, STANDARD_RUNNER, "execution.run()", "raise TypeError");
    assert_output(
        &tree.run(&["mjsunit"]),
        5,
        &["TypeError", "python3 is Python 3."],
    );
}

#[test]
#[ignore = "needs python3"]
fn test262_without_its_data_explains_how_to_fetch_it() {
    let tree = with_own_config();
    tree.file("test/test262/testcfg.py", "FEATURE_FLAGS = {}\n");
    tree.file("test/test262/test262.status", "[]");
    let ran = tree.run(&["test262"]);
    assert_output(&ran, 2, &["lacks test/test262/data; to fetch it"]);
    assert!(!ran.all().contains("Traceback"), "{}", ran.all());
}

#[test]
#[ignore = "needs python3"]
fn the_query_gets_the_prefix_and_commands_have_it_once() {
    let tree = with_own_config();
    append(
        &tree,
        TESTCASE,
        "TestCase._get_suite_flags = lambda self: ['--under=' + self.options.command_prefix]",
    );
    let argv =
        listed(&tree, &["mjsunit/plain", "--command-prefix=/usr/bin/env"])["argv"].to_string();
    assert!(argv.starts_with(r#"["/usr/bin/env","out/d8","#), "{argv}");
    assert!(argv.contains("--under=/usr/bin/env"), "{argv}");
}

#[test]
#[ignore = "needs python3"]
fn a_compiled_suite_is_rejected_if_only_its_program_lists_tests() {
    let tree = with_own_config();
    tree.file("test/cctest/testcfg.py", "# Of no known version.\n");
    tree.program(
        "out/cctest",
        "#!/bin/sh\nprintf '**>Test: test-a/A\\nTotal number of tests: 1\\n'",
    );
    replace(
        &tree,
        "tools/testrunner/standard_runner.py",
        " == ['mjsunit']",
        "",
    );
    let list = || tree.run(&["--list", "mjsunit", "cctest"]);
    assert_output(&list(), 5, &["cctest is rejected", "lists no tests"]);
    tree.file(
        "test/cctest/cctest.status",
        "[['variant == default', {'*': [SKIP]}]]",
    );
    assert_output(&list(), 0, &["mjsunit/plain"]);
}

#[test]
#[ignore = "needs python3"]
fn the_parts_of_a_query_add_up_to_the_whole() {
    for change in [
        "",
        // The loader cannot be patched.
        "TestLoader._create_test = lambda self, name: name",
        // The loader knows the tests by other names.
        "TestLoader._filename_to_testname = lambda self, file: file\n\
         TestSuite.ListTests = lambda self: [name[:-3] for name in self._test_loader.list_tests()]",
    ] {
        let tree = with_own_config();
        for number in 0..9 {
            tree.test(&format!("t{number}"), "");
        }
        append(&tree, TEST_SUITE, change);
        let processors = std::thread::available_parallelism().unwrap().get();
        for (jobs, parts) in [("-j2", processors.min(2)), ("-j20", processors.min(16))] {
            let ran = tree.subcommand(&["verify", "-v", jobs, "mjsunit"]);
            assert_output(&ran, 0, &["10 tests: the same"]);
            assert_eq!(ran.stderr().matches(" --fast ").count(), parts);
        }
    }
}

#[test]
#[ignore = "needs python3"]
fn a_query_fails_with_any_of_its_parts() {
    for (ending, reason) in [
        ("os._exit(0)", "incomplete"),
        ("os.kill(os.getpid(), 9)", "SIGKILL"),
    ] {
        let tree = with_own_config();
        append(
            &tree,
            TEST_SUITE,
            &format!("import sys\nif '1/2' in sys.argv: {ending}"),
        );
        assert_output(
            &tree.run(&["-j2", "mjsunit"]),
            5,
            &["mjsunit is rejected", reason],
        );
    }
}

#[test]
#[ignore = "needs python3"]
fn a_rerun_of_a_suite_loads_only_its_failed_tests() {
    let tree = with_own_config();
    tree.test("plain", "# // CHECK: hello\necho hello");
    tree.test("bad", "exit 1");
    assert_output(
        &tree.subcommand(&["mjsunit"]),
        1,
        &["--rerun-failed mjsunit"],
    );
    append(&tree, TEST_SUITE, "def on_load(name): assert name == 'bad'");
    assert_output(
        &tree.subcommand(&["--rerun-failed", "mjsunit"]),
        1,
        &["1 test: 1 failed"],
    );
}
