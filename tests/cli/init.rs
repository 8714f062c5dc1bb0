//! `runner init` in a project with its own tests, with or without test262, once or again.

use support::runs::{runner, text};
use support::{Fixture, assert_output};

use crate::probe::with_shell;

/// An engine that only runs with its flag, and only if it gets that once.
const NEEDS_FLAG: &str = r#"[ "$1" = --js ] && [ "$2" != --js ] || exit 2; shift; exec $JS "$@""#;

/// Returns a project with the engine `myjs` and three tests.
fn project(engine: &str) -> Fixture {
    let tree = with_shell(Fixture::empty(), engine);
    for name in ["a", "b", "c"] {
        tree.file(&format!("tests/{name}.js"), "print(1)");
    }
    tree
}

/// Adds a clone of test262, and returns its commit.
fn clone_test262(tree: &Fixture) -> String {
    let upstream = support::test262::checkout();
    upstream.init_repository();
    upstream.commit("tests");
    tree.git(&["clone", "-q", upstream.root().to_str().unwrap(), "test262"]);
    upstream.git(&["rev-parse", "HEAD"]).trim().to_owned()
}

#[test]
fn a_bare_run_follows_and_a_second_init_adds_test262() {
    let tree = project(NEEDS_FLAG);
    let init = runner(&tree, "init --shell ./myjs --extra-flags=--js", 0);
    assert_output(
        &init,
        0,
        &["Wrote host.toml", "Wrote tests/suite.toml", "pytest"],
    );
    assert_output(&runner(&tree, "", 0), 0, &["3 passed"]);
    let first = text(&tree, "runner.toml");
    assert!(first.contains("\n# test262 = ") && first.contains("\n# test262-commit = "));
    assert_output(&runner(&tree, "init", 0), 0, &["lacks nothing"]);
    assert_eq!(text(&tree, "runner.toml"), first);

    let commit = clone_test262(&tree);
    runner(&tree, "init", 0);
    let second = text(&tree, "runner.toml");
    assert!(
        second.starts_with(&first) && second.contains(&commit),
        "{second}"
    );
    runner(&tree, "--fetch tests built-ins/Array/pass", 0);
}

#[test]
fn own_tests_get_a_suite_beside_test262_even_if_they_contain_it() {
    for checkout in ["test262", "tests/vendor/test262"] {
        let tree = project(r#"exec $JS "$@""#);
        support::copy(&support::test262::checkout().root(), &tree.path(checkout));
        let init = runner(&tree, "init --shell ./myjs", 0);
        assert_output(&init, 0, &["Wrote tests/suite.toml"]);
        let listed = runner(&tree, "--list", 0).stdout();
        let own = listed.lines().filter(|name| name.starts_with("tests/"));
        assert_eq!(own.count(), 3, "{listed}");
        assert!(listed.contains("test262/built-ins/Array/pass"), "{listed}");
    }
}

#[test]
fn keys_that_would_land_in_a_table_are_only_printed() {
    let tree = project("exec $JS \"$@\"");
    let settings = "shell = './myjs'\n[profile.ci]\njobs = 1\n";
    tree.file("runner.toml", settings);
    clone_test262(&tree);
    let ran = runner(&tree, "init --shell builtin", 0);
    assert_output(
        &ran,
        0,
        &["edit `shell`", "at the top", "test262 = \"test262\""],
    );
    assert_eq!(text(&tree, "runner.toml"), settings);
}

#[test]
fn flags_are_saved_once_in_a_host() {
    for words in [
        "init --shell ./myjs --extra-flags=--js",
        "host init ./myjs --extra-flags=--js",
    ] {
        let tree = with_shell(Fixture::empty(), NEEDS_FLAG);
        clone_test262(&tree);
        runner(&tree, words, 0);
        let options = "--shell ./myjs --host host.toml --test262 test262";
        runner(&tree, &format!("{options} built-ins/Array/pass"), 0);
        runner(&tree, &format!("{options} built-ins/Array/fail"), 1);
    }
}

#[test]
fn golden_files_are_only_compared_if_most_tests_have_one() {
    let few = "Only 1 of 3 tests have a .out file";
    for (golden, note, code) in [
        (&["a"][..], few, 0),
        (&["a", "b"], "1 of 3 tests have no .out", 1),
    ] {
        let tree = project("");
        for name in golden {
            tree.file(&format!("tests/{name}.out"), "2\n");
        }
        assert_output(&runner(&tree, "init --shell builtin", 0), 0, &[note]);
        runner(&tree, "tests/a", code);
    }
}

#[test]
fn without_an_engine_a_run_names_the_file_that_init_printed() {
    let tree = Fixture::empty();
    tree.file("tests/a.sh", "");
    runner(&tree, "init", 0);
    assert_output(&runner(&tree, "", 5), 5, &["tests/suite.toml"]);
}
