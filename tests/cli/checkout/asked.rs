//! A V8 suite whose `testcfg.py` is not recognized, so the upstream runner is queried.

use serde_json::json;
use support::{Fixture, says};

use super::newest::*;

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
    says(&tree.run(&["mjsunit"]), 0, &["2 passed"]);
    tree.test("plain", &aborts);
    says(
        &tree.run(&["mjsunit"]),
        1,
        &["FAIL  mjsunit/plain", "1 passed"],
    );
    tree.test("must-crash", prints);
    says(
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
    const TEST_SUITE: &str = "tools/testrunner/local/testsuite.py";
    let tree = with_own_config();
    tree.test("array-sort", "# // CHECK: hello\necho hello");
    append(
        &tree,
        TEST_SUITE,
        "def on_load(name): print(name, file=open('loads', 'a'))",
    );
    let loads = |words: &[&str]| {
        tree.file("loads", "");
        says(&tree.subcommand(words), 0, &["mjsunit/array-sort"]);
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
