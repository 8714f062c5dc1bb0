//! A newcomer with a plain folder of tests, and the mistakes that come naturally.

use support::runs::{runner, text};
use support::{Fixture, assert_output};

/// Returns the lines of a message that set these keys.
fn suggested(message: &str, keys: &[&str]) -> String {
    let is_setting = |line: &&str| {
        keys.iter()
            .any(|key| line.trim().starts_with(&format!("{key} = ")))
    };
    Vec::from_iter(message.lines().filter(is_setting)).join("\n")
}

#[test]
fn a_folder_of_tests_runs_after_one_hint() {
    for (file, failure, init) in [
        ("tests/deep/a.sh", "false", &["init"][..]),
        ("tests/a.js", "throw 1", &["init", "--shell=builtin"]),
    ] {
        let tree = Fixture::empty();
        tree.file(file, "");
        tree.file("tests/a.txt", "");
        let ran = tree.subcommand(init);
        assert_output(&ran, 0, &["tests/suite.toml", "must exit with an error"]);
        assert!(!text(&tree, "runner.toml").contains("\ntest262"));
        // `init` only writes the suite if it knows the engine.
        if init.len() == 1 {
            let suite = suggested(&ran.stdout(), &["files", "command"]);
            tree.file("tests/suite.toml", suite);
        }
        assert_output(&tree.subcommand(&[]), 0, &["1 passed"]);
        tree.file(file, failure);
        runner(&tree, "", 1);
    }
}

#[test]
fn files_that_only_define_tests_get_pytest() {
    let tree = Fixture::empty();
    tree.file("tests/test_a.py", "def test_a():\n    assert False\n");
    assert_output(
        &tree.subcommand(&["init"]),
        0,
        &["python3 -m pytest {flags} {file}"],
    );
}

fn with_command(command: &str, test: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.file(
        "test/s/suite.toml",
        format!("files = '*.sh'\ncommand = '''{command} '''"),
    );
    tree.file("test/s/a.sh", test);
    tree
}

#[test]
fn only_an_unquoted_shell_operator_is_an_error() {
    for (rest, code) in [
        ("|grep ok", 5),
        (" && true", 5),
        ("; true", 5),
        (" 2>/dev/null", 5),
        (" '|'", 0),
        (r#" \| "a\";'""#, 0),
    ] {
        runner(
            &with_command(&format!("sh {{file}}{rest}"), "[ \"$1\" = '|' ]"),
            "",
            code,
        );
    }
}

#[test]
fn the_suggestion_for_a_pipe_is_red_if_the_engine_crashes() {
    let tree = with_command("{shell} {file} | grep ok", "");
    let message = tree.subcommand(&[]).stderr();
    let (_, advice) = message.split_once("as in ").unwrap();
    let judge = advice.lines().next().unwrap();
    tree.file("test/s/suite.toml", format!("files = '*.sh'\n{judge}"));
    for (test, code) in [
        ("echo ok", 0),
        ("echo not ok", 1),
        ("echo ok; kill -SEGV $$", 1),
    ] {
        tree.file("test/s/a.sh", test);
        runner(&tree, "--shell=sh --stacks=0", code);
    }
}

#[test]
fn an_unused_shell_is_an_error() {
    for (command, is_error) in [
        ("sh {file}", true),
        ("{shell} {file}", false),
        ("sh {file} {shell}", false),
    ] {
        let ran = with_command(command, "").subcommand(&["--shell=bash"]);
        assert_eq!(
            ran.stderr()
                .contains("no suite of this project can use --shell"),
            is_error,
            "{command}"
        );
    }
}

#[test]
fn a_typo_only_becomes_the_last_run_if_it_overwrites_a_report() {
    let tree = with_command("{shell} {file}", "false");
    runner(&tree, "--shell=sh", 1);
    for (words, replayed_code) in [
        ("--variants=defualt", 1),
        ("--shell=bsah", 1),
        ("--shell=bsah --junit=r.xml", 5),
    ] {
        runner(&tree, words, 5);
        runner(&tree, "runs replay", replayed_code);
    }
}

#[test]
fn init_points_a_cmake_build_to_ctest_and_never_suggests_data_files() {
    let tree = Fixture::empty();
    for file in ["a.yml", "b.yml", "a.expect", "b.expect", "a.lua"] {
        tree.file(&format!("tests/{file}"), "");
    }
    assert_output(
        &tree.subcommand(&["init"]),
        0,
        &["**/*.lua", "{name}.expect"],
    );

    std::fs::remove_file(tree.path("runner.toml")).unwrap();
    tree.file("out/CTestTestfile.cmake", "");
    tree.file("out/tests/CTestTestfile.cmake", "");
    let ran = tree.subcommand(&["init"]);
    assert_output(&ran, 0, &["conf/suites/engines/ctest", "--outdir out\n"]);
    assert!(!ran.all().contains("files ="), "{}", ran.all());
}

#[test]
fn init_finds_test262_behind_a_symlink() {
    let (tree, checkout) = (Fixture::empty(), support::test262::checkout());
    tree.file("vendor/README", "");
    std::os::unix::fs::symlink(checkout.root(), tree.path("vendor/conformance")).unwrap();
    assert_output(
        &tree.subcommand(&["init"]),
        0,
        &["test262 = \"vendor/conformance\""],
    );
    runner(&tree, "built-ins/Array/pass", 0);
}

#[test]
fn the_header_counts_the_programs_beside_the_engine_and_names_the_others() {
    let tree = Fixture::empty();
    for (suite, program) in [
        ("a", "out/api"),
        ("b", "out/fuzzer"),
        ("c", "out/myjs"),
        ("d", "tools/lint"),
    ] {
        tree.program(program, "#!/bin/sh\n");
        tree.file(&format!("test/{suite}/one.txt"), "");
        let settings = format!("files = ['*.txt']\ncommand = ['{{root}}/{program}', '{{file}}']");
        tree.file(&format!("test/{suite}/suite.toml"), settings);
    }
    tree.file("test/c/suite.toml", "files = ['*.txt']");
    tree.file("runner.toml", "shell = 'out/myjs'");
    let brief = "with out/myjs and 2 other programs beside it, tools/lint\n";
    assert_output(&tree.subcommand(&[]), 0, &[brief]);
    let all = "with out/myjs, out/api, out/fuzzer, tools/lint\n";
    assert_output(&tree.subcommand(&["-v"]), 0, &[all]);
}
