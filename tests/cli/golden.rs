//! Tests of suites with expected output: streams, replacements, standard input, working directories
//! and expectation comments.

use support::runs::text;
use support::{Fixture, assert_output};

/// Creates a project whose directory `tests` is a suite of shell scripts, with these further
/// settings.
fn project(settings: &str) -> Fixture {
    let tree = Fixture::empty();
    let head = "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file}'\n";
    tree.file("tests/suite.toml", [head, settings].concat());
    tree
}

#[test]
fn the_directory_of_tests_may_be_the_suite_itself() {
    let tree = project("");
    tree.file("tests/a.sh", "");
    tree.file("examples/suite.toml", "not one of the project's suites");
    std::os::unix::fs::symlink("nowhere", tree.path("result")).unwrap();
    for words in [&[][..], &["tests"], &["tests/a"], &["tests/a.sh"]] {
        assert_output(&tree.run(words), 0, &["1 test: 1 passed"]);
    }
    tree.file("tests/b/suite.toml", text(&tree, "tests/suite.toml"));
    tree.file("tests/b/c.sh", "");
    assert_output(
        &tree.run(&[]),
        5,
        &["tests/suite.toml", "cannot be a suite itself"],
    );
}

#[test]
fn both_streams_are_written_to_one_file_after_the_replacements() {
    let tree = project(
        r"[judge]
          expected = '{dir}/{name}.out'
          stream = 'both'
          replace = [{ pattern = 'pid \d+', with = 'pid N' }]",
    );
    tree.file("tests/a.sh", "echo 1; echo pid $$ >&2; echo 3");
    assert_output(&tree.run(&["--update"]), 0, &["Created tests/a.out"]);
    assert_eq!(text(&tree, "tests/a.out"), "1\npid N\n3\n");
    assert_output(&tree.run(&[]), 0, &["1 passed"]);
    tree.file("tests/a.sh", "echo 1; echo 3; echo pid $$ >&2");
    assert_output(&tree.run(&[]), 1, &[" pid N", "+3"]);
}

#[test]
fn a_difference_after_the_output_limit_is_found_despite_replacements() {
    let tree = project(
        "[judge]\nexpected = '{dir}/out'\nreplace = [{ pattern = '^noise\\n', with = '' }]",
    );
    tree.file("tests/out", "end\n");
    tree.file("tests/a.sh", "yes noise | head -n 9999; echo end");
    tree.file(
        "tests/b.sh",
        "yes noise | head -n 9999; echo bad; yes noise | head -n 9999; echo end",
    );
    assert_output(
        &tree.run(&["--max-output=1024"]),
        1,
        &["FAIL  tests/b", "1 passed"],
    );
}

#[test]
fn each_test_gets_its_input_and_an_empty_directory() {
    let tree =
        project("fresh-dir = true\nstdin = '{dir}/{name}.in'\njudge.expected = '{dir}/{name}.out'");
    let litters = "cat; ls -A; mkdir -p left/over; chmod 0 left .";
    for (name, output) in [("a", "typed\n"), ("b", ""), ("c", "")] {
        tree.file(&format!("tests/{name}.sh"), litters);
        tree.file(&format!("tests/{name}.out"), output);
    }
    tree.file("tests/a.in", "typed\n");
    assert_output(&tree.run(&["-j1"]), 0, &["3 passed"]);
    assert!(!tree.path("left").exists());

    std::fs::create_dir(tree.path("tests/b.in")).unwrap();
    assert_output(&tree.run(&["tests/b"]), 1, &["cannot read", "b.in"]);
}

#[test]
fn comments_give_the_output_and_the_exit_code() {
    let tree = project(
        "[[judge.comment]]
         pattern = '# expect: (.*)'
         stdout = '$1'
         [[judge.comment]]
         pattern = '# error: (.*)'
         stderr = 'line $line: $1'
         exit-code = 65",
    );
    let test = "echo 3 # expect: 3\necho line 2: no >&2; exit 65 # error: no\n";
    tree.file("tests/a.sh", test);
    assert_output(&tree.run(&[]), 0, &["1 passed"]);
    for (right, wrong, shown) in [
        ("echo 3", "echo 4", "+4"),
        ("echo 3", "echo 3; echo 5", "+5"),
        ("line 2", "line 1", "+line 1: no"),
        ("exit 65", "exit 0", "expected exit code 65"),
    ] {
        let test = test.replace(right, wrong);
        tree.file("tests/a.sh", &test);
        let ran = tree.run(&[]);
        assert_output(&ran, 1, &[shown]);
        assert!(!ran.all().contains("--update"), "{}", ran.all());
        assert_output(&tree.run(&["--update"]), 1, &["No expected files changed"]);
        assert_eq!(text(&tree, "tests/a.sh"), test);
    }
}

#[test]
fn check_lines_judge_a_test_and_are_never_updated() {
    let tree = project("[judge]\nexpected = '{file}'\ncompare = 'filecheck'");
    tree.file("tests/a.sh", "echo pid $$\n# CHECK: pid {{[0-9]+}}\n");
    assert_output(&tree.run(&[]), 0, &["1 passed"]);
    let wrong = "echo other\n# CHECK: pid\n";
    tree.file("tests/a.sh", wrong);
    assert_output(&tree.run(&["--update"]), 1, &["Not updated: tests/a"]);
    assert_eq!(text(&tree, "tests/a.sh"), wrong);
}

#[test]
fn an_update_never_overwrites_the_source_of_a_test() {
    let tree = project("judge.expected = '{file}'");
    tree.file("tests/a.sh", "echo x");
    assert_output(&tree.run(&["--update"]), 1, &["is also its source"]);
    assert_eq!(text(&tree, "tests/a.sh"), "echo x");
}

#[test]
fn an_update_knows_a_file_behind_any_link() {
    let tree = project("judge.expected = '{dir}/{name}.out'");
    for name in ["a", "b", "c", "d"] {
        tree.file(&format!("tests/{name}.sh"), format!("echo {name}"));
    }
    tree.file("tests/c.out", "old");
    for (link, target) in [("a.out", "a.sh"), ("b.out", "c.sh"), ("d.out", "c.out")] {
        std::os::unix::fs::symlink(target, tree.path("tests").join(link)).unwrap();
    }
    let reasons = [
        "is also its source",
        "a file with another extension",
        "printed something else",
        "No expected files changed",
    ];
    assert_output(&tree.run(&["--update"]), 1, &reasons);
    for (file, content) in [("a.sh", "echo a"), ("c.sh", "echo c"), ("c.out", "old")] {
        assert_eq!(text(&tree, &format!("tests/{file}")), content);
    }
}

#[test]
fn some_tests_have_another_command_and_further_replacements() {
    let tree = project(
        "judge.expected = '{dir}/out'
         [[override]]
         files = 'b.sh'
         command = 'sh {file} 7'
         replace = [{ pattern = '7', with = 'one' }]",
    );
    tree.file("tests/out", "one\n");
    tree.file("tests/a.sh", "echo one $1");
    tree.file("tests/b.sh", "echo $1");
    tree.file("tests/c.sh", "echo 7");
    assert_output(&tree.run(&[]), 1, &["FAIL  tests/c", "2 passed"]);
}

#[test]
fn settings_that_would_check_less_than_they_say_are_refused_with_their_line() {
    let compared = "judge.expected = 'out'\njudge.replace = [{ pattern = ";
    for (settings, line, why) in [
        (
            format!("{compared}'(', with = '' }}]"),
            5,
            "invalid regular expression",
        ),
        (
            format!("{compared}'(a)', with = '$1st' }}]"),
            5,
            "no group '1st'",
        ),
        (
            "judge.replace = [{ pattern = 'a', with = '' }]".into(),
            4,
            "nothing is compared",
        ),
        (
            "judge.stream = 'both'\njudge.stderr-not = 'a'".into(),
            5,
            "all output is standard output",
        ),
        (
            "[[override]]\nfiles = 'a.sh'\ncommand = 'sh'".into(),
            6,
            "lacks {file}",
        ),
        (
            "stdin = '{file}.typo'".into(),
            4,
            "does not exist for any test",
        ),
        (
            "fresh-dir = true\n[[override]]\nfiles = '*'\ncommand = 'sh tests/a.sh {file}'".into(),
            7,
            "{root}/tests/a.sh",
        ),
        ("judge.compare = 'filecheck'".into(), 4, "needs the file"),
        (
            "judge.comment = [{ pattern = 'a' }]".into(),
            4,
            "expects nothing",
        ),
        (
            "judge.expected = 'out'\njudge.comment = [{ pattern = 'a', stdout = '' }]".into(),
            4,
            "already specified by comments",
        ),
        (
            "[[override]]\nfiles = 'gone.sh'\ncommand = 'cat {file}'".into(),
            4,
            "matches no test file",
        ),
    ] {
        let tree = project(&settings);
        tree.file("tests/a.sh", "");
        assert_output(
            &tree.run(&[]),
            5,
            &[&format!("tests/suite.toml:{line}"), why],
        );
    }
}

#[test]
fn an_update_keeps_a_file_that_was_edited_during_the_run() {
    // `b` edits the file of the test before it, or of the one after it.
    for (edit, edited) in [
        ("echo edited >test/s/a.out", "a"),
        ("echo edited >test/s/c.out", "c"),
        ("echo edited >test/s/new.out", "new"),
    ] {
        let tree = Fixture::empty();
        let suite = "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file}'";
        tree.file(
            "test/s/suite.toml",
            format!("{suite}\njudge.expected = '{{dir}}/{{name}}.out'"),
        );
        for name in ["a", "c", "new"] {
            tree.file(&format!("test/s/{name}.sh"), "echo new");
        }
        tree.file("test/s/a.out", "old");
        tree.file("test/s/c.out", "old");
        tree.file("test/s/b.sh", edit);
        let ran = tree.run(&["--update", "-j1", "--order=listed"]);
        assert_output(&ran, 1, &["Not updated: ", "3 expected files changed"]);
        let kept = std::fs::read_to_string(tree.path(&format!("test/s/{edited}.out")));
        assert_eq!(kept.unwrap(), "edited\n");
    }
}

#[test]
fn an_exact_comparison_applies_to_comments() {
    for (compare, code) in [("lines", 0), ("exact", 1)] {
        let tree = Fixture::empty();
        let suite = "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file}'";
        let comment = "comment = [{ pattern = '# prints (.*)', stdout = '$1' }]";
        tree.file(
            "test/s/suite.toml",
            format!("{suite}\n[judge]\ncompare = '{compare}'\n{comment}"),
        );
        tree.file("test/s/right.sh", "echo 1 # prints 1");
        tree.file("test/s/space.sh", "echo '1 ' # prints 1");
        assert_output(&tree.run(&[]), code, &[&format!("{} passed", 2 - code)]);
    }
}

#[test]
fn every_difference_in_the_output_can_be_accepted() {
    let tree = Fixture::empty();
    tree.file("test/s/suite.toml", "kind = 'files'\nfiles = '*.sh'\ncommand = 'sh {file}'\n[judge]\nexpected = '{dir}/{name}.out'\ncompare = 'exact'\n");
    for script in ["echo new", "printf old", ":", "echo; echo TypeError: no"] {
        tree.file("test/s/a.sh", script);
        tree.file("test/s/a.out", "old\n");
        assert_output(
            &tree.subcommand(&["s"]),
            1,
            &["differs from", "To accept it:"],
        );
        assert_output(&tree.subcommand(&["runs", "replay"]), 1, &["To accept it:"]);
        assert!(tree.subcommand(&["--update"]).stdout().contains("CHANGED"));
        assert_output(&tree.subcommand(&["s"]), 0, &[]);
    }
}

#[test]
fn a_test_in_a_directory_with_a_space_has_a_source_excerpt() {
    let tree = Fixture::empty();
    tree.file("runner.toml", "test-root = 'my tests'\nshell = 'builtin'\n");
    tree.file("my tests/s/suite.toml", "kind = 'files'\nfiles = '*.js'\n");
    tree.file(
        "my tests/s/a.js",
        "// context\nthrow new TypeError('no');\n",
    );
    assert_output(
        &tree.subcommand(&["s"]),
        1,
        &["my tests/s/a.js:2", "1 | // context"],
    );
}

#[test]
fn any_test_root_may_be_the_only_suite() {
    for dir in ["spec", "lang/spec"] {
        let tree = project("");
        let suite = text(&tree, "tests/suite.toml");
        tree.file(&format!("{dir}/suite.toml"), &suite);
        tree.file(&format!("{dir}/good.sh"), "");
        tree.file(&format!("{dir}/bad.sh"), "false");
        tree.file(&format!("{dir}/../other/suite.toml"), suite);
        tree.file("runner.toml", format!("test-root = '{dir}'"));
        for words in [&[][..], &["spec"], &[dir], &["."]] {
            let parts = ["spec/bad", "2 tests: 1 passed, 1 failed"];
            assert_output(&tree.subcommand(words), 1, &parts);
        }
        for word in ["spec/good", &format!("{dir}/good.sh")] {
            assert_output(&tree.subcommand(&[word]), 0, &["1 test: 1 passed"]);
        }
    }
}
