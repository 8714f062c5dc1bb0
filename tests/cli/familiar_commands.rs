//! Commands familiar from other test runners, commands without arguments, help and shell
//! completion.

use std::fs;

use support::{Fixture, Ran, assert_output, runner_path};

fn tree() -> Fixture {
    Fixture::with(&[
        ("array-sort", "true"),
        ("array-join", "false"),
        ("map", "true"),
    ])
}

#[test]
fn the_usual_options_work_or_name_the_right_one() {
    let tree = tree();
    for (words, code, said) in [
        (
            "run --jobs 2 --retries 1 --junit r.xml --json-report r.json",
            1,
            "3 tests: 2 passed, 1 failed",
        ),
        ("--lf", 1, "1 test: 1 failed"),
        ("-j1 --no-sorting --fail-fast", 1, "not run"),
        ("list --json mjsunit/map", 0, "{\""),
        ("--shard 0/3", 2, "such as 2/3"),
        ("-k sort", 2, "'runner WORD'"),
        ("--no-fail-fast", 2, "--max-fail=0"),
    ] {
        assert_output(
            &tree.subcommand(&Vec::from_iter(words.split(' ').chain(["--no-variants"]))),
            code,
            &[said],
        );
    }
    for run in ["1", "2", "3"] {
        let list = |words: &[&str]| tree.subcommand(&[&["list"], words].concat()).stdout();
        assert_eq!(
            list(&["--shard", &format!("{run}/3")]),
            list(&["--shard-count=3", "--shard-run", run])
        );
    }
}

#[test]
fn words_select_the_names_that_contain_them_and_say_so() {
    let tree = tree();
    let ran = tree.run(&["--no-variants", "array"]);
    assert_output(&ran, 1, &["2 tests: ", "[only names with 'array']"]);
    let ran = tree.run(&["--no-variants", "array", "map"]);
    assert_output(
        &ran,
        1,
        &["3 tests: ", "[only names with 'array' or 'map']"],
    );
    tree.test("mjsunt", "true");
    tree.file("list", "array");
    for strict in [
        &["mjsunt"][..],
        &["array", "nothing"],
        &["array (stress)"],
        &["array", "mjsunt"],
        &["array", "mjsunit"],
        &["--exclude=array"],
        &["--test-list", tree.path("list").to_str().unwrap()],
    ] {
        assert_output(&tree.run(strict), 2, &[]);
    }
}

#[test]
fn no_report_overwrites_a_file_of_a_suite() {
    let tree = tree();
    let test = "test/mjsunit/map.js";
    let before = fs::read(tree.path(test)).unwrap();
    for option in [
        "--json",
        "--junit",
        "--logfile",
        "--html",
        "--write-expectations",
    ] {
        let of_file = match option {
            "--write-expectations" => "which selects tests",
            _ => "it is a file of the suite mjsunit",
        };
        assert_output(&tree.subcommand(&[option, test]), 2, &[of_file]);
        let ran = tree.subcommand(&[option, "mjsunit"]);
        assert_output(&ran, 2, &["which selects tests"]);
    }
    assert_eq!(fs::read(tree.path(test)).unwrap(), before);

    tree.file("runner.toml", "skip-list = ['skip.txt']");
    tree.file("skip.txt", "mjsunit/map");
    for (option, file) in [
        ("--json", "runner.toml"),
        ("--write-expectations", "skip.txt"),
    ] {
        assert_output(
            &tree.subcommand(&[option, file]),
            2,
            &["it is an input of the tests"],
        );
    }
}

#[test]
fn subcommands_without_arguments_do_the_obvious_thing() {
    let tree = tree();
    for words in [&["--no-variants"][..], &["run", "--no-variants"]] {
        assert_output(&tree.subcommand(words), 1, &[]);
    }
    for (words, said) in [
        ("runs", "runner run --no-variants"),
        ("history", "slowest:"),
        (
            "history mjsunit/map",
            "mjsunit/map (default): PASS (2 runs)",
        ),
        ("why", "mjsunit/array-join (default): FAIL"),
        ("why sort", "runner run --no-variants"),
        ("diff", "ailing"),
    ] {
        assert_output(
            &tree.subcommand(&Vec::from_iter(words.split(' '))),
            0,
            &[said],
        );
    }
}

#[test]
fn update_says_whether_a_new_run_would_be_green() {
    let tree = Fixture::empty();
    tree.file("test/s/suite.toml", "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file}'\n[judge]\nexpected = '{dir}/{name}.out'");
    tree.file("test/s/prints.sh", "echo 1");
    tree.file("test/s/fails.sh", "exit 1");
    assert_output(
        &tree.run(&["--update"]),
        1,
        &[
            "Created test/s/prints.out",
            "would still have 1 failing test",
        ],
    );
    tree.file("test/s/fails.sh", "echo 2");
    assert_output(&tree.run(&["--update"]), 0, &["A new run would pass."]);
    assert_output(&tree.run(&[]), 0, &[]);
}

#[test]
fn help_is_about_the_tree_that_one_is_in() {
    for (tree, own) in [
        (tree(), "run-tests.py"),
        (Fixture::empty(), "runner init --shell"),
    ] {
        let help = tree.subcommand(&["--help"]).stdout();
        assert!(
            help.contains(own) && !help.contains("--gcov-coverage"),
            "{help}"
        );
        assert_output(&tree.subcommand(&["--help-all"]), 0, &["--gcov-coverage"]);
    }
}

#[test]
fn completion_offers_bash_no_name_with_a_newline() {
    let tree = Fixture::with(&[("new\nid", ""), ("next", "")]);
    let mut command = tree.in_environment(runner_path());
    command
        .current_dir(tree.root())
        .args(["--", "runner", "mjsunit/ne"]);
    command.envs([
        ("FLOTILLA_COMPLETE", "bash"),
        ("_CLAP_IFS", "\x0b"),
        ("_CLAP_COMPLETE_INDEX", "1"),
    ]);
    assert_eq!(Ran(command.output().unwrap()).stdout(), "mjsunit/next");
}

#[test]
fn completion_knows_suites_tests_variants_and_hosts() {
    let tree = tree();
    for (shell, registration) in [
        ("bash", "-F _clap_complete_runner runner"),
        ("zsh", "#compdef runner"),
        ("fish", "--command runner"),
    ] {
        let script = tree.subcommand(&["completions", shell]);
        assert_output(&script, 0, &[registration, "FLOTILLA_COMPLETE="]);
    }
    for (typed, offered) in [
        ("--rerun-faile", "--rerun-failed"),
        ("history slow", "slowest"),
        ("mjs", "mjsunit/"),
        (
            "why mjsunit/array-",
            "mjsunit/array-join mjsunit/array-sort",
        ),
        ("--variants stress,defa", "stress,default"),
        ("--host qj", "qjs qjs-2024 qjs-2025-04 qjs-intl"),
    ] {
        let mut command = tree.in_environment(runner_path());
        command
            .current_dir(tree.root())
            .env("FLOTILLA_COMPLETE", "fish")
            .args(["--", "runner"])
            .args(typed.split(' '));
        let ran = Ran(command.output().unwrap());
        // A tab separates a word from its description.
        let stdout = ran.stdout();
        let words = stdout.lines().filter_map(|line| line.split('\t').next());
        assert_eq!(Vec::from_iter(words).join(" "), offered, "{}", ran.all());
    }
}
