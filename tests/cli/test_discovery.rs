//! Test discovery: a run never silently omits requested tests, and every test can be selected by
//! name.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use support::{Fixture, Ran, assert_output, until};

use crate::DETACH;

const FILES: &str = "kind = 'files'\nfiles = '**/*.sh'\ncommand = 'sh {file}'\n";

/// Creates a tree with the suite `own`, whose tests are shell scripts.
fn own(tests: &[(&str, &str)]) -> Fixture {
    let tree = Fixture::new();
    tree.file("test/own/suite.toml", FILES);
    for (name, script) in tests {
        tree.file(&format!("test/own/{name}.sh"), script);
    }
    tree
}

/// Creates a tree with the suite `own`, whose tests this script lists.
fn listed_by(script: &str) -> Fixture {
    let tree = Fixture::new();
    tree.file(
        "test/own/suite.toml",
        "kind = 'list'\nlist = 'sh {suite}/list.sh'\ncommand = 'true {name}'\n",
    );
    tree.file("test/own/list.sh", script);
    tree
}

/// Regression: of two commands that listed tests at the same time, one could reap the other as an
/// orphan, because all children of the main thread are treated as orphans.
#[test]
fn a_lister_is_not_a_child_of_the_main_thread() {
    let tree = listed_by("grep -qw $$ /proc/$PPID/task/$PPID/children || echo safe");
    assert_output(&tree.subcommand(&["list", "own"]), 0, &["own/safe"]);
}

/// Runs the runner as a user who cannot read everything.
fn run_as_nobody(tree: &Fixture) -> Ran {
    const NOBODY: u32 = 65534;
    if !rustix::process::geteuid().is_root() {
        return tree.run(&["--no-history"]);
    }
    fs::set_permissions(tree.root(), fs::Permissions::from_mode(0o755)).unwrap();
    // The build may be in a directory that only root can enter.
    let program = tree.path("runner");
    support::place_program(support::runner_path(), &program);
    let mut command = tree.in_environment(program.to_str().unwrap());
    command.args(tree.command(&["--no-history"]).get_args());
    Ran(command.uid(NOBODY).gid(NOBODY).output().unwrap())
}

/// Such a directory was passed over, and the run was green.
#[test]
fn a_directory_that_cannot_be_read_ends_the_run_before_it_begins() {
    for locked in ["test/own", "test/own/d", "test/mjsunit/d"] {
        let tree = own(&[("a", ""), ("d/b", "exit 1")]);
        tree.test("d/c", "exit 1");
        fs::set_permissions(tree.path(locked), fs::Permissions::from_mode(0o000)).unwrap();
        let ran = run_as_nobody(&tree);
        fs::set_permissions(tree.path(locked), fs::Permissions::from_mode(0o755)).unwrap();
        assert_output(
            &ran,
            5,
            &["runner: cannot read ", locked, "Permission denied"],
        );
        assert_eq!(ran.stdout(), "", "nothing ran");
    }
}

#[test]
fn a_suite_with_an_invalid_suite_toml_is_not_skipped() {
    let broken = |change: &dyn Fn(&Fixture)| {
        let tree = own(&[("a", "")]);
        fs::remove_file(tree.path("test/own/suite.toml")).unwrap();
        change(&tree);
        assert_output(&tree.run(&[]), 5, &["runner: cannot read ", "test/own"]);
        // Nobody asked for it.
        assert_ne!(tree.run(&["mjsunit"]).code(), Some(5));
    };
    broken(&|tree| symlink("nowhere", tree.path("test/own/suite.toml")).unwrap());
    broken(&|tree| fs::create_dir(tree.path("test/own/suite.toml")).unwrap());
    broken(&|tree| {
        fs::remove_dir_all(tree.path("test/own")).unwrap();
        symlink("nowhere", tree.path("test/own")).unwrap();
    });
}

#[test]
fn a_link_to_missing_tests_is_an_error_unless_it_is_excluded() {
    let tree = own(&[("a", "")]);
    symlink("nowhere", tree.path("test/own/more")).unwrap();
    symlink("nowhere", tree.path("test/own/notes.txt")).unwrap();
    assert_output(
        &tree.run(&["own"]),
        5,
        &["test/own/suite.toml: broken link more"],
    );
    tree.file("test/own/suite.toml", format!("{FILES}exclude = 'more'\n"));
    assert_output(&tree.run(&["own"]), 0, &["1 test: 1 passed"]);
    // A link that is a test itself fails alone.
    symlink("nowhere", tree.path("test/own/b.sh")).unwrap();
    assert_output(
        &tree.run(&["own"]),
        1,
        &[
            "2 tests: 1 passed, 1 failed",
            "own/b (default)",
            "No such file",
        ],
    );
}

/// Regression: a sparse file exhausted memory, and a pipe blocked until the timeout.
#[test]
fn a_source_that_cannot_be_read_whole_fails_alone_and_at_once() {
    let tree = own(&[("a", ""), ("huge", "")]);
    tree.file("test/own/suite.toml", format!("{FILES}directives = '#'\n"));
    fs::File::create(tree.path("test/own/huge.sh"))
        .unwrap()
        .set_len(1 << 40)
        .unwrap();
    let pipe = Command::new("mkfifo")
        .arg(tree.path("test/own/pipe.sh"))
        .status();
    assert!(pipe.unwrap().success());
    let begun = Instant::now();
    let parts = [
        "3 tests: 1 passed, 2 failed",
        "huge.sh: it is larger than 64 MiB",
        "pipe.sh: not a regular file",
    ];
    assert_output(&tree.run(&["own"]), 1, &parts);
    tree.file("test/own/suite.toml", FILES);
    assert_output(
        &tree.run(&["own/pipe"]),
        1,
        &["pipe.sh: not a regular file"],
    );
    assert!(
        begun.elapsed() < Duration::from_secs(50),
        "{:?}",
        begun.elapsed()
    );
}

#[test]
fn a_list_that_does_not_end_is_an_error_within_its_limit() {
    let tree = listed_by("echo one; trap '' TERM; while :; do sleep 100; done");
    assert_output(
        &tree.run(&["own", "FLOTILLA_RUNNER__LIST_TIMEOUT=4"]),
        5,
        &[
            "the suite 'own'",
            "it did not finish within 4 s (list-timeout in runner.toml)",
            "stdout: one",
        ],
    );
    assert_eq!(tree.processes(), [] as [u32; 0]);
    assert_output(
        &listed_by("yes").run(&["own"]),
        5,
        &["it printed more than 64 MiB"],
    );
}

/// Regression: the time of the run did not end while suites were listed.
#[test]
fn the_time_for_the_whole_run_also_limits_a_list() {
    let tree = listed_by("echo one; trap '' TERM; while :; do sleep 100; done");
    let late = "it did not finish before the run timed out (--total-timeout-sec)";
    assert_output(
        &tree.run(&["own", "--total-timeout-sec=3"]),
        5,
        &["the suite 'own'", late],
    );
}

#[test]
fn what_a_list_command_leaves_behind_is_not_waited_for_and_ends() {
    let tree = listed_by(&format!(
        "echo one; sleep 100 & {DETACH} sleep 100 & exit 0"
    ));
    let begun = Instant::now();
    assert_eq!(tree.run(&["own", "--list"]).stdout(), "own/one (default)\n");
    assert!(
        begun.elapsed() < Duration::from_secs(50),
        "{:?}",
        begun.elapsed()
    );
    until("its processes end", || tree.processes().is_empty());
}

#[test]
fn a_list_command_ends_with_a_runner_that_is_killed() {
    let tree =
        listed_by("trap '' INT TERM HUP; touch \"$FIXTURE/begun\"; while :; do sleep 100; done");
    let mut runner = tree.start(&["own"]);
    until("the command begins", || tree.path("begun").exists());
    runner.kill().unwrap();
    runner.wait().unwrap();
    until("its processes end", || tree.processes().is_empty());
}

/// Lines of the program itself were listed as tests, and a test that does not exist passed.
#[test]
fn only_tests_of_googletest_are_tests_and_one_of_them_must_run() {
    let tree = Fixture::new();
    tree.file(
        "test/own/suite.toml",
        "kind = 'gtest'\nprogram = '{suite}/units'\n",
    );
    let units = "#!/bin/sh\ncase $1 in\n--gtest_list_tests) printf 'Loading modules.\\nA.\\n  one\\n  [debug] x\\n  two\\n';;\n\
                 *one) echo '[       OK ] A.one';;\n\
                 *) echo '[==========] Running 0 tests from 0 test suites.';;\nesac\n";
    tree.program("test/own/units", units);
    assert_eq!(
        tree.run(&["own", "--list"]).stdout(),
        "own/A.one (default)\nown/A.two (default)\n"
    );
    assert_output(
        &tree.run(&["own"]),
        1,
        &[
            "1 failed",
            "own/A.two (default)",
            "0 tests from 0 test suites",
        ],
    );
}

#[test]
fn settings_without_effect_are_reported_with_their_line() {
    let tree = own(&[("a", "")]);
    let expect = "[[expect]]\ntests = ['a', 'b']\noutcomes = 'PASS'\n";
    tree.file(
        "test/own/suite.toml",
        format!("\nfiles = '*.sh'\ncommand = ['sh', '{{file}}', '|', 'cat']\n{expect}"),
    );
    let warnings = "runner: warning: test/own/suite.toml:3: '|' is passed as an argument: no shell runs the command\n\
                    runner: warning: test/own/suite.toml:5: 'b' matches no test\n";
    assert_eq!(tree.run(&["own", "--list"]).stderr(), warnings);
    let part = tree.run(&["own/a", "--list"]).stderr();
    assert!(!part.contains("matches no test"), "{part}");
    tree.file(
        "test/own/suite.toml",
        FILES.replace("{file}", "{file} \"|\""),
    );
    assert_eq!(
        tree.run(&["own", "--list"]).stderr(),
        "",
        "in quotes it is meant"
    );
}

/// Names that mean something else where lists and command lines are read.
const ODD: [&str; 13] = [
    "a",
    "a b",
    "a*b",
    "acb",
    "#a",
    "a?",
    "[ab]",
    "new\nline",
    "q\"uote",
    "-a",
    "back\\slash",
    "a (default)",
    "\u{e9}",
];

/// The test called `a (default)` was printed as the test `a` in its variant `default` is.
#[test]
fn every_list_is_read_back_as_the_same_tests() {
    let tree = own(&ODD.map(|name| (name, if name == "acb" { "exit 0" } else { "exit 1" })));
    let known = tree.path("known.txt");
    let write = format!("--write-expectations={}", known.display());
    let read = format!("--expectations={}", known.display());
    assert_output(
        &tree.run(&["own", &write]),
        0,
        &["13 tests: 1 passed, 12 failed"],
    );
    let list = fs::read_to_string(&known).unwrap();
    assert_output(
        &tree.run(&["own", &read]),
        0,
        &["1 passed, 12 known failures"],
    );
    // As editors of other systems save it.
    tree.file(
        "known.txt",
        format!("\u{feff}{}", list.replace('\n', "\r\n")),
    );
    assert_output(&tree.run(&["own", &read]), 0, &["12 known failures"]);

    let lines = tree.run(&["own", "--list"]).stdout();
    assert_eq!(lines.lines().count(), ODD.len(), "{lines}");
    for line in lines.lines() {
        let name = line.strip_suffix(" (default)").unwrap();
        for test in [line, name] {
            let ran = tree.run(&["--list", test]);
            assert_eq!(ran.stdout(), format!("{line}\n"), "{test}: {}", ran.all());
        }
    }
    assert_output(&tree.run(&["own"]), 1, &["12 failed"]);
    let failed = tree.run(&["--rerun-failed", "--list"]).stdout();
    let expected: Vec<&str> = lines.lines().filter(|line| !line.contains("acb")).collect();
    assert_eq!(failed.lines().collect::<Vec<_>>(), expected);
}

/// Each suite was listed, so that one which was not built prevented it.
#[test]
fn what_failed_is_known_without_listing_other_suites() {
    let tree = own(&[("a", "exit 1"), ("b", "")]);
    tree.file(
        "test/broken/suite.toml",
        "kind = 'list'\nlist = 'false'\ncommand = 'true {name}'\n",
    );
    assert_output(&tree.run(&[]), 5, &["the suite 'broken'"]);
    assert_output(&tree.run(&["own"]), 1, &["2 tests: "]);
    assert_output(&tree.run(&["--rerun-failed"]), 1, &["1 test: "]);
    let history = Ran(Command::new(support::runner_path())
        .args(["history", "slowest", "--no-config", "--root"])
        .arg(tree.root())
        .stdin(Stdio::null())
        .output()
        .unwrap());
    assert_output(&history, 0, &["own/a (default)"]);
}

#[test]
fn tests_are_found_by_what_people_type_or_the_hint_works() {
    let tree = own(&[("array-sort", ""), ("d/b", ""), ("d", "")]);
    tree.test("array-join", "");
    tree.file(
        "test/keep/suite.toml",
        format!("{FILES}keep-extensions = true\n"),
    );
    tree.file("test/keep/x.sh", "");
    let found = |dir: &str, test: &str| {
        let mut command = tree.command(&["--list", test]);
        Ran(command.current_dir(tree.path(dir)).output().unwrap())
    };
    for (dir, test, expected) in [
        ("", "test/own/array-sort.sh", "own/array-sort"),
        ("test/own", "array-sort", "own/array-sort"),
        ("test/own/d", "b", "own/d/b"),
        ("", "own/d", "own/d"),
        ("", "own/d/", "own/d/b"),
        ("", "own/d (default)", "own/d"),
        ("", "*array*", "mjsunit/array-join own/array-sort"),
        ("", "o*/*array*", "own/array-sort"),
    ] {
        let ran = found(dir, test);
        let names: Vec<String> = ran
            .stdout()
            .lines()
            .map(|line| line.replace(" (default)", ""))
            .collect();
        assert_eq!(names.join(" "), expected, "{dir}: {test}: {}", ran.all());
    }
    for (dir, test, hint) in [
        ("", "own/aray-sort", "own/array-sort"),
        ("", "keep/x", "keep/x.sh"),
        ("test/own", "aray-sort", "own/array-sort"),
        ("", "onw", "own"),
    ] {
        let ran = found(dir, test);
        assert_output(
            &ran,
            2,
            &[&format!("'{test}'"), &format!("did you mean '{hint}'?")],
        );
        assert_eq!(found(dir, hint).code(), Some(0), "{hint}");
    }
    assert_output(&found("", "*zzz*"), 2, &["no test matches '*zzz*'"]);
}

#[test]
fn names_that_are_not_utf8_are_refused_with_their_bytes() {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    let tree = own(&[("a", "")]);
    let odd = OsStr::from_bytes(b"b\xff.sh");
    fs::write(tree.path("test/own").join(odd), "").unwrap();
    assert_output(
        &tree.run(&["own"]),
        5,
        &["the name of b\\xff.sh is not UTF-8"],
    );
    let ran = Ran(tree.command(&[]).arg(odd).output().unwrap());
    assert_output(&ran, 2, &["runner: invalid test name b\\xff.sh: not UTF-8"]);
}

#[test]
fn each_suite_has_its_own_locale_unless_env_passes_one() {
    let tree = own(&[("lang", "echo \"own $LANG ${LC_TIME-}.\"; exit 1")]);
    tree.test("lang", "echo \"v8 $LANG.\"; exit 1");
    let run = |args: &[&str]| {
        let mut command = tree.command(args);
        command.env_remove("LC_ALL");
        command.envs([("LANG", "de_DE.UTF-8"), ("LC_TIME", "C")]);
        Ran(command.output().unwrap())
    };
    let expected = ["own C.UTF-8 .", "v8 en_US.UTF-8."];
    assert_output(&run(&["own", "mjsunit"]), 1, &expected);

    let named = run(&["own", "--env=LANG"]);
    assert_output(&named, 1, &["own de_DE.UTF-8 ."]);
    let printed = named.stdout();
    let debug = printed.lines().find(|line| line.contains("Debug: "));
    assert!(debug.unwrap().contains("--env LANG"), "{printed}");
}

/// Regression: the tests behind such links were left out in silence.
#[test]
fn a_broken_link_to_a_directory_is_an_error_in_every_kind_of_suite() {
    let tree = own(&[("a", "")]);
    tree.test("a", "");
    for (suite, link) in [("mjsunit", "more"), ("own", "v1.2")] {
        symlink("nowhere", tree.path(&format!("test/{suite}/{link}"))).unwrap();
        assert_output(&tree.run(&[suite]), 5, &[link, "broken link"]);
    }
}

#[test]
fn an_editors_lock_file_is_not_a_test() {
    let tree = own(&[("d/a", "")]);
    symlink("ada@laptop.42", tree.path("test/own/d/.#a.sh")).unwrap();
    assert_output(&tree.run(&["own"]), 0, &["1 test: 1 passed"]);
    for file in ["d/a.sh", "d/.b.sh", "d/#c.sh"] {
        tree.file(&format!("test/own/{file}"), "false");
    }
    assert_output(&tree.run(&["own"]), 1, &["3 tests: 3 failed"]);
}

#[test]
fn a_hidden_directory_has_tests_only_if_a_pattern_names_it() {
    let tree = own(&[("a", ""), (".named/b", ""), (".other/c", "")]);
    tree.file(
        "test/own/suite.toml",
        FILES.replace("'**/*.sh'", "['**/*.sh', '.named/*.sh']"),
    );
    assert_eq!(
        tree.run(&["own", "--list"]).stdout(),
        "own/a (default)\nown/.named/b (default)\n"
    );
}
