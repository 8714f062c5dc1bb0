//! Engines whose behavior could produce false passes or false failures.

use std::assert_matches;
use std::fs;

use support::runs::text;
use support::{Fixture, assert_output};

use super::project::{Defect, ENGINE, Project, THOROUGH_HOST};

#[test]
fn the_mark_of_the_end_changes_no_test() {
    let project = Project::new();
    fs::remove_dir_all(project.tree.path("test")).unwrap();
    let names = "Object.getOwnPropertyNames(globalThis).sort().join()";
    let tests = [
        ("comment", "", "assert(true) // no line break follows"),
        ("print", "", "print = null; Object.freeze(globalThis);"),
        ("assert", "", "var assert = 1;"),
        ("unfinished-line", "", "write('no line break follows');"),
        (
            "directive",
            "flags: [noStrict]",
            "'use strict'; assert((function () { return this; })() === undefined);",
        ),
        (
            "line",
            "flags: [noStrict]",
            r"assert(/:4:\d+/.test(new Error().stack));",
        ),
        (
            "words",
            "",
            "print('==1==ERROR: AddressSanitizer: no'); printErr(\"thread 'a' panicked at a.rs:1:1:\");",
        ),
        ("raw", "flags: [raw]", "quit(0); throw 1;"),
        (
            "names-marked",
            "flags: [noStrict]",
            &format!("print({names});"),
        ),
        (
            "names-unmarked",
            "flags: [noStrict]\nnegative: {phase: runtime, type: TypeError}",
            &format!("print({names}); null.a;"),
        ),
    ];
    for (name, matter, code) in tests {
        project.test(name, matter, code);
    }
    let ran = project.run(&["--show-output=all"]);
    assert_output(&ran, 0, &["15 tests: 15 passed"]);
    let stdout = ran.stdout();
    assert!(!stdout.contains("Test262:End"), "{stdout}");
    let lists: Vec<&str> = stdout
        .lines()
        .filter(|line| line.contains(",Array,"))
        .collect();
    assert_matches!(lists[..], [marked, unmarked] if marked == unmarked, "{lists:#?}");
}

#[test]
fn a_host_that_cannot_mark_modules_says_so_and_one_that_cannot_mark_scripts_is_refused() {
    let project = Project::new();
    let check = || {
        project
            .tree
            .subcommand(&["host", "check", ENGINE, "--host", "host.toml"])
    };
    project.tree.file("host.toml", "extends = 'builtin'");
    assert_output(&check(), 0, &["yes  a module proves"]);
    let in_place = |section: &str| {
        let args = "['--test262', '%{compiled}', '--module', '%{test}']";
        project.tree.file(
            "host.toml",
            format!("extends = 'builtin'\n[{section}]\nargs = {args}\nfile = '%{{harness}}'"),
        );
    };
    in_place("module");
    assert_output(&check(), 0, &["module results cannot be verified"]);
    in_place("script");
    assert_output(&check(), 2, &["%{mark}"]);
}

#[test]
fn a_known_name_does_not_save_an_engine_its_smoke_tests() {
    let project = Project::new();
    let drops_options =
        r#"for word; do case $word in -*) ;; *) set -- "$@" "$word";; esac; shift; done"#;
    for name in ["qjs", "jsc", "boa"] {
        let script = format!(
            "#!/bin/sh\n{drops_options}\n{} shell \"$@\" | cat\n",
            support::quoted_runner()
        );
        project.tree.program(name, script);
        let ran = project
            .tree
            .subcommand(&["--shell", &format!("./{name}"), "language/sum"]);
        assert_output(&ran, 5, &["does not fail a failing script"]);
    }
    let ran = project.tree.subcommand(&["host", "check", "./qjs"]);
    assert_output(&ran, 1, &["fails its test\n       the shell exits with 0"]);
    project.tree.file("quits.js", "quit(0)");
    let ran = project
        .tree
        .subcommand(&["--extra-flags=quits.js", "language/sum"]);
    assert_output(&ran, 5, &["a one-line script failed"]);
}

#[test]
fn a_leak_of_a_warm_engine_shows_although_a_later_test_has_cost_that_engine() {
    let project = Project::new();
    project.test("verbose", "flags: [noStrict]", "print('x'.repeat(100000));");
    let leaks = Defect {
        before: "sum = (a, b) => (later(86), a + b);",
        after: "[ $code = 86 ] && kill -ABRT $$",
    };
    project.build(ENGINE, leaks);
    let options = [
        "--warm=9",
        "FLOTILLA_RUNNER__WARM_CHECK=0",
        "-j1",
        "--order=listed",
    ];
    let ran = project.run(&[&options[..], &["language/sum", "language/verbose"]].concat());
    assert_output(&ran, 5, &["SIGABRT"]);
}

#[test]
fn an_engine_that_aborts_after_each_error_needs_a_host_that_says_so() {
    let project = Project::new();
    let aborts = Defect {
        after: "[ $code = 1 ] && kill -ABRT $$",
        ..Defect::default()
    };
    project.build(ENGINE, aborts);
    let tree = &project.tree;
    let words = [
        "--shell",
        ENGINE,
        "--expectations",
        "known.txt",
        "language/negative",
        "language/known",
    ];
    assert_output(
        &tree.subcommand(&words),
        5,
        &["it aborts after an uncaught exception"],
    );
    assert_output(
        &tree.subcommand(&["host", "init", ENGINE, "-o", "own.toml"]),
        0,
        &[],
    );
    let ran = tree.subcommand(&[&words[..], &["--host", "own.toml"]].concat());
    assert_output(&ran, 0, &["1 passed, 1 known failure"]);
}

/// Returns a project with one suite of shell scripts, which has these further lines in its
/// `suite.toml`.
pub fn suite(lines: &str, tests: &[(&str, &str)]) -> Fixture {
    let tree = Fixture::empty();
    let start = "kind = 'files'\nfiles = '**/*.sh'\ncommand = 'sh {file}'";
    tree.file("test/s/suite.toml", format!("{start}\n{lines}"));
    for (name, script) in tests {
        tree.file(&format!("test/s/{name}.sh"), script);
    }
    tree
}

#[test]
fn a_suite_says_what_an_abort_means() {
    for (judge, code, words) in [
        ("exit-code = 'failure'", 1, "CRASH"),
        ("exit-code = 'any'", 1, "CRASH"),
        ("exit-code = 'failure'\nabort = 'fail'", 0, "1 passed"),
        ("abort = 'fail'", 1, "FAIL  s/a"),
        ("exit-code = 'abort'", 0, "1 passed"),
    ] {
        let tree = suite(&format!("[judge]\n{judge}"), &[("a", "kill -ABRT $$")]);
        assert_output(&tree.run(&[]), code, &[words]);
    }
}

#[test]
fn the_options_of_the_user_and_of_the_suite_follow_halt_on_error() {
    for (lines, wanted) in [
        ("", "halt_on_error=1:a=1"),
        ("env.UBSAN_OPTIONS = 'b=1'", "halt_on_error=1:b=1"),
    ] {
        let tree = suite(lines, &[("a", &format!("[ $UBSAN_OPTIONS = {wanted} ]"))]);
        let status = tree
            .command(&[])
            .env("UBSAN_OPTIONS", "a=1")
            .output()
            .unwrap()
            .status;
        assert!(status.success(), "{wanted}");
    }
    let v8 = Fixture::with(&[("a", r#"[ -z "$UBSAN_OPTIONS" ]"#)]);
    assert!(
        v8.command(&[])
            .env_remove("UBSAN_OPTIONS")
            .output()
            .unwrap()
            .status
            .success()
    );
}

#[test]
fn a_sanitizer_that_reports_to_a_file_aborts() {
    for (lines, path) in [
        ("", "user"),
        ("env.ASAN_OPTIONS = 'log_path=suite'", "suite"),
    ] {
        let script = format!("[ $ASAN_OPTIONS = abort_on_error=1:log_path={path} ]");
        let tree = suite(lines, &[("a", &script)]);
        let mut command = tree.command(&[]);
        command.env("ASAN_OPTIONS", "log_path=user");
        assert!(command.output().unwrap().status.success(), "{path}");
    }
}

#[test]
fn an_update_takes_no_output_of_a_crash() {
    let script = "echo new; echo '==1==ERROR: AddressSanitizer: SEGV' >&2; exit 1";
    let tree = suite(
        "[judge]\nexit-code = 'any'\nexpected = '{dir}/{name}.out'",
        &[("a", script)],
    );
    tree.file("test/s/a.out", "old\n");
    assert_output(&tree.run(&["--update"]), 1, &["s/a crashed"]);
    assert_eq!(text(&tree, "test/s/a.out"), "old\n");
}

#[test]
fn a_ruler_is_no_frontmatter() {
    let ruler = "#/*----------*/\n#/*--- helpers ---*/\n#/*--- ---*/\n";
    let negative = format!(
        "{ruler}: <<END\n/*---\nnegative:\n  type: TypeError\n---*/\nEND\n{ruler}echo TypeError; exit 1"
    );
    let tree = suite(
        "[judge]\ntest262 = true",
        &[("plain", ruler), ("negative", &negative)],
    );
    assert_output(&tree.run(&[]), 0, &["2 passed"]);
}

#[test]
fn init_writes_the_features_that_the_engine_has() {
    let tree = Fixture::empty();
    let checkout = support::test262::checkout();
    support::copy(&checkout.root(), &tree.path("test262"));
    let build = |own: &str| {
        let script = format!(
            "#!/bin/sh\nexec {} shell -e '{own}' \"$@\"\n",
            support::quoted_runner()
        );
        tree.program("build/myjs", script);
    };
    build("var $262 = { gc() {} };");
    tree.file("test262/test/language/gc.js", "$262.gc();");
    let ran = tree.subcommand(&["init", "--shell=build/myjs"]);
    assert_output(&ran, 0, &["shell = \"build/myjs\"", "host = \"host.toml\""]);
    assert_output(&tree.subcommand(&["language/gc"]), 0, &["2 passed"]);
    build("var $262 = {};");
    assert_output(&tree.subcommand(&["language/gc"]), 1, &["2 failed"]);
}

#[test]
fn init_tries_only_whole_names_of_known_shells() {
    let tree = Fixture::empty();
    for name in ["hermes-lit.in", "node-publish", "qjs"] {
        tree.program(name, "#!/bin/sh\ntouch \"$0.ran\"; exec cat \"$@\"\n");
    }
    assert_output(
        &tree.subcommand(&["init"]),
        2,
        &["qjs does not run JavaScript", "--shell ./node-publish"],
    );
    let ran = ["hermes-lit.in", "node-publish", "qjs"]
        .map(|name| tree.path(&format!("{name}.ran")).exists());
    assert_eq!(ran, [false, false, true]);
}

#[test]
fn host_check_finds_what_a_warm_engine_does_wrong() {
    let project = Project::new();
    let check = |old: &str, new: &str| {
        assert!(THOROUGH_HOST.contains(old));
        project
            .tree
            .file("host.toml", THOROUGH_HOST.replace(old, new));
        project
            .tree
            .subcommand(&["host", "check", ENGINE, "--host", "host.toml"])
    };
    assert_output(&check("", ""), 0, &["yes  --warm: no state passes"]);
    for (old, new, words) in support::sample([
        (
            "Done:\" + line[1]",
            "Done:7\" + line[1]",
            "where only the line",
        ),
        (
            "(0, eval)(read(line[2]))",
            "(serve[line[2]] ??= (0, eval)(read(line[2])))",
            "is PASS warm, but FAIL cold",
        ),
        (
            "realm.global.sum = sum",
            "realm.global.Math = Math",
            "'built-in objects are new' is FAIL warm",
        ),
        (
            "setTimeout(() => {",
            "((f) => f())(() => {",
            "'promise jobs run' is FAIL warm",
        ),
    ]) {
        assert_output(&check(old, new), 1, &[words, "cannot be trusted"]);
    }
}
