//! The upstream runner's tables after V8 13.8 are either evaluated by Python, or parsed as text and
//! flagged as uncertain.

use serde_json::json;

use super::newest::*;
use support::{Fixture, Ran, assert_output};

/// The first words of the warning that Python has not evaluated the tables.
const WITHOUT_PYTHON: &str =
    "tools/testrunner/local/variants.py and the other tables were read without Python";

/// Checks that a listing of `mjsunit` has both tests, doubts them, and says why.
#[track_caller]
fn is_whole_and_doubted(ran: &Ran, why: &[&str]) {
    assert_output(ran, 0, why);
    assert_eq!(
        ran.stdout()
            .matches("\"doubt\":\"tools/testrunner/")
            .count(),
        2,
        "{}",
        ran.all()
    );
}

fn list_tree(tree: &Fixture, script: &str, more: &[&str]) -> Ran {
    run_with(
        tree,
        "PATH",
        &path_tree(tree, script),
        &[&["--list-format=json", "mjsunit"], more].concat(),
    )
}

#[test]
#[ignore = "needs python3"]
fn a_plain_run_has_what_a_loop_adds_and_no_warning() {
    let tree = tree();
    let ran = Ran(tree
        .command(&["mjsunit"])
        .env_remove("PYTHONDONTWRITEBYTECODE")
        .output()
        .unwrap());
    assert_output(&ran, 0, &["2 tests: 1 passed, 1 known failure"]);
    assert_eq!(ran.stderr(), "");
    // The bytecode makes the next run start sooner.
    assert!(tree.path("tools/testrunner/__pycache__").exists());
}

#[test]
#[ignore = "needs python3"]
fn any_code_may_compute_the_tables() {
    let tree = tree();
    let code = "def add(name):\n  ALL_VARIANT_FLAGS[name] = ['--%s' % name]\nadd('late')\n\
                ALL_VARIANT_FLAGS = {k: v + ['--all'] for k, v in ALL_VARIANT_FLAGS.items()}\n\
                INCOMPATIBLE_FLAGS_PER_VARIANT['late'] = {'--all'}\nALL_VARIANTS = sorted(ALL_VARIANT_FLAGS)";
    append(&tree, VARIANTS, code);
    append(
        &tree,
        STANDARD_RUNNER,
        "VARIANT_ALIASES['dev'] += list(('stress', 'late'))",
    );
    let mode = "type('Mode', (), dict(label='release', flags=['--mode'], timeout_scalefactor=2))";
    append(&tree, BASE_RUNNER, &format!("RELEASE_MODE = {mode}"));
    append(
        &tree,
        BASE_RUNNER,
        "TEST_MAP['mine'] = ['mjsunit/' + 'plain'.lower()]",
    );
    append(
        &tree,
        "tools/testrunner/build_config.py",
        "SCALE_FACTOR['i18n'] = 1 + 0.5",
    );
    let names = tree.run(&["--list", "mine"]);
    assert_eq!(names.all().matches("warning").count(), 0, "{}", names.all());
    assert_eq!(
        names.stdout(),
        "mjsunit/plain (default)\nmjsunit/plain (late)\nmjsunit/plain (stress)\n"
    );
    let late = listed(&tree, &["--variants=late", "--gc-stress", "mine"]);
    assert_eq!(
        late["argv"].as_array().unwrap()[5..],
        ["--mode", "--gc-interval=7", "--late", "--all"]
    );
    assert_eq!(
        (&late["expected"], &late["timeout"]),
        (&json!(["FAIL"]), &json!(180.0))
    );
}

#[test]
fn without_python_a_loop_is_not_guessed_and_results_are_doubted() {
    let tree = tree();
    let path = path_tree(&tree, "exit 1");
    let listing = ["--list-format=json", "mjsunit"];
    let ran = run_with(&tree, "PATH", &path, &listing);
    is_whole_and_doubted(&ran, &[WITHOUT_PYTHON, "variants.py:7:3: ", "in a loop"]);
    let run = run_with(&tree, "PATH", &path, &["mjsunit"]);
    assert_output(&run, 1, &[&format!("Doubtful: {WITHOUT_PYTHON}")]);
}

#[test]
fn without_python_the_literal_part_of_a_table_still_counts() {
    let tree = tree();
    tree.test("plain", "// Flags: --calm");
    let args = ["--list-format=json", "--variants=stress", "mjsunit"];
    let ran = run_with(&tree, "PATH", "/nonexistent", &args);
    is_whole_and_doubted(
        &ran,
        &[WITHOUT_PYTHON, "`python3`: no such program in PATH"],
    );
    assert_eq!(first(&ran)["expected"], json!(["FAIL"]));
    append(
        &tree,
        VARIANTS,
        "globals()['ALL_VARIANT_FLAGS']['late'] = []",
    );
    let unknown = run_with(&tree, "PATH", "/nonexistent", &["--variants=late"]);
    assert_output(&unknown, 5, &["unknown variant 'late'", WITHOUT_PYTHON]);
}

#[test]
#[ignore = "needs python3"]
fn python_2_is_named() {
    let tree = tree();
    let as_python_2 = r#"exec python3 -c "import sys; sys.version_info = (2, 7, 18); $2""#;
    is_whole_and_doubted(
        &list_tree(&tree, as_python_2, &[]),
        &[WITHOUT_PYTHON, "python3 is Python 2.7"],
    );
}

#[test]
fn python_that_hangs_is_ended_with_its_children() {
    let tree = tree();
    let ran = list_tree(
        &tree,
        "sleep 1000 & wait",
        &["FLOTILLA_RUNNER__LIST_TIMEOUT=1"],
    );
    is_whole_and_doubted(
        &ran,
        &[
            WITHOUT_PYTHON,
            "did not finish within 1 s (list-timeout in runner.toml)",
        ],
    );
    assert_eq!(tree.processes(), [0; 0]);
}

#[test]
fn python_that_gives_no_proper_answer_is_not_believed() {
    let tree = tree();
    for (script, why) in [
        ("echo hello", "without printing a result"),
        ("echo 'flotilla: {}'", "cannot be parsed"),
    ] {
        is_whole_and_doubted(&list_tree(&tree, script, &[]), &[WITHOUT_PYTHON, why]);
    }
}

#[test]
#[ignore = "needs python3"]
fn noise_before_the_answer_is_named_and_ignored() {
    let tree = tree();
    append(&tree, VARIANTS, "print('{\"half\": ', end='')");
    let ran = list_tree(&tree, r#"echo Welcome; exec python3 "$@""#, &[]);
    assert_output(
        &ran,
        0,
        &[
            "python3 printed more than the tables of tools/testrunner; ignored: Welcome",
            "[\"FAIL\"]",
        ],
    );
    assert!(!ran.stdout().contains("doubt"), "{}", ran.all());
}

#[test]
#[ignore = "needs python3"]
fn an_exception_while_importing_is_shown_with_its_place() {
    let tree = tree();
    append(&tree, VARIANTS, "raise ValueError('not today')");
    let why = [
        WITHOUT_PYTHON,
        "variants.py\", line 11",
        "ValueError: not today",
    ];
    is_whole_and_doubted(&tree.run(&["--list-format=json", "mjsunit"]), &why);
}

#[test]
#[ignore = "needs python3"]
fn a_table_of_flags_that_cannot_be_had_makes_all_results_doubtful() {
    for (file, code, why) in [
        (
            VARIANTS,
            "INCOMPATIBLE_FLAGS_PER_VARIANT = {'a': 1}",
            "INCOMPATIBLE_FLAGS_PER_VARIANT should be a dict",
        ),
        (
            VARIANTS,
            "del INCOMPATIBLE_FLAGS_PER_EXTRA_FLAG",
            "has no INCOMPATIBLE_FLAGS_PER_EXTRA_FLAG",
        ),
        (
            BASE_RUNNER,
            "DEFAULT_FLAGS = {}",
            "DEFAULT_FLAGS has no 'standard_runner'",
        ),
    ] {
        let tree = tree();
        append(&tree, file, code);
        is_whole_and_doubted(&tree.run(&["--list-format=json", "mjsunit"]), &[file, why]);
    }
}

#[test]
#[ignore = "needs python3"]
fn a_table_that_decides_which_tests_run_is_never_guessed() {
    let tree = tree();
    append(
        &tree,
        BASE_RUNNER,
        "for more in ['webkit']:\n  TEST_MAP['default'].append(more)",
    );
    assert_output(
        &run_with(&tree, "PATH", "/nonexistent", &[]),
        5,
        &["cannot tell which tests to run", "base_runner.py:12:3"],
    );
    append(&tree, VARIANTS, "ALL_VARIANT_FLAGS = {'default': object()}");
    assert_output(
        &tree.run(&[]),
        5,
        &["variants.py: ALL_VARIANT_FLAGS should be a dictionary from variants"],
    );
}

#[test]
#[ignore = "needs python3"]
fn python_runs_neither_for_other_commands_nor_in_older_trees() {
    let tree = tree();
    assert_output(&tree.run(&["mjsunit"]), 0, &[]);
    // These commands work even if the tables cannot be read as text.
    replace(
        &tree,
        VARIANTS,
        "ALL_VARIANT_FLAGS = {",
        "ALL_VARIANT_FLAGS = dict() or {",
    );
    let path = path_tree(&tree, "touch ran");
    let runner = |words: &str| {
        tree.shell(&format!(
            "cd $FIXTURE; PATH='{path}' {} {words}",
            support::quoted_runner()
        ))
    };
    for words in [
        "--help",
        "completions bash",
        "history slowest mjsunit",
        "runs list",
        "runs replay",
    ] {
        let ran = Ran(runner(words));
        assert!(
            ran.code() == Some(0) && !tree.path("ran").exists(),
            "{words}: {}",
            ran.all()
        );
    }
    tree.file(
        "include/v8-version.h",
        "#define V8_MAJOR_VERSION 13\n#define V8_MINOR_VERSION 8\n",
    );
    tree.file(VARIANTS, "");
    assert_output(&Ran(runner("--list mjsunit")), 0, &["mjsunit/plain"]);
    assert!(!tree.path("ran").exists());
}
