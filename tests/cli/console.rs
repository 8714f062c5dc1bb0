//! Console output in Flotilla's native progress styles, on a terminal and in a pipe.

use std::process::Command;

use regex::Regex;
use support::terminal::Terminal;
use support::{Fixture, Ran, assert_output, runner_path, test262};

/// A debugger that has a stack for each crash and each hang.
const GDB: &str = "#!/bin/sh
echo Flotilla:Stack
echo 'Thread 1 (LWP 7):'
echo '#0  0x00007f01 in raise () from /lib/libc.so.6'
number=1
for function in lre_exec_backtrack lre_exec js_regexp_exec JS_CallInternal JS_EvalInternal eval_buf main; do
  echo \"#$number  0x00005501 in $function (...) at /build/engine/regexp.c:${number}00\"
  number=$((number + 1))
done
";

/// A checkout of test262 whose tests are these.
fn checkout(tests: &[(&str, &str)]) -> Fixture {
    let tree = test262::checkout();
    std::fs::remove_dir_all(tree.path("test")).unwrap();
    for (name, code) in tests {
        let text = format!("/*---\ndescription: A test.\n---*/\n{code}\n");
        tree.file(&format!("test/built-ins/{name}.js"), text);
    }
    tree
}

/// A project with one suite of shell scripts, which has these further lines in its `suite.toml`.
fn scripts(lines: &str, tests: &[(&str, &str)]) -> Fixture {
    let tree = Fixture::empty();
    let start = "kind = 'files'\nfiles = '*.sh'\ncommand = '/bin/sh {file}'";
    tree.file("test/s/suite.toml", format!("{start}\n{lines}"));
    tree.program("bin/gdb", GDB);
    for (name, script) in tests {
        tree.file(&format!("test/s/{name}.sh"), script);
    }
    tree
}

/// Returns the command that a user types in the root.
fn command(tree: &Fixture, args: &[&str]) -> Command {
    let programs = std::path::Path::new(runner_path()).parent().unwrap();
    let path = format!(
        "{}:{}:/usr/bin:/bin",
        tree.path("bin").display(),
        programs.display()
    );
    let mut command = tree.in_environment("env");
    command.env("PATH", path).arg("-C").arg(tree.root());
    command.args(["runner", "--stacks=5"]).args(args);
    command
}

fn in_pipe(tree: &Fixture, args: &[&str]) -> Ran {
    Ran(command(tree, args).output().unwrap())
}

fn on_terminal(tree: &Fixture, columns: u16, args: &[&str]) -> String {
    let mut terminal = Terminal::new(columns);
    let args = [args, &["--progress=none", "--color=never"]].concat();
    let mut child = terminal.start(&[], r#"exec "$@""#, &command(tree, &args));
    terminal.wait(&mut child);
    terminal.text().replace("\r\n", "\n")
}

/// Returns what three first runs print: at 80 columns, at 120, and in a pipe.
fn screens(new_tree: impl Fn() -> Fixture) -> String {
    let mut all = String::new();
    for columns in [Some(80), Some(120), None] {
        let tree = new_tree();
        let (title, text) = match columns {
            Some(columns) => (
                format!("{columns} columns"),
                on_terminal(&tree, columns, &[]),
            ),
            None => (
                "a pipe".into(),
                in_pipe(&tree, &["--progress=none"]).stdout(),
            ),
        };
        let text = text.replace(&tree.root().display().to_string(), "ROOT");
        all.push_str(&format!("------ {title}\n{text}"));
    }
    let all = all
        .replace(&support::quoted_runner(), "RUNNER")
        .replace(runner_path(), "RUNNER");
    let all = Regex::new(r"\(\d+\.\d+ s\)")
        .unwrap()
        .replace_all(&all, "(TIME)");
    let kept = Regex::new(r"\S+/failed/\d+").unwrap();
    kept.replace_all(&all, "KEPT").into_owned()
}

const WRONG_SIZE: &str = "var map = new Map();
map.set(-0, 'zero');
assert(map.size === 2, 'a Map has one entry for each of the two zeros, the positive and the negative one');
map.clear();";

#[test]
fn a_green_run() {
    insta::assert_snapshot!(screens(|| checkout(&[("a", "assert(true);")])));
}

#[test]
fn one_failure() {
    insta::assert_snapshot!(screens(|| checkout(&[("a", ""), ("Map/zero", WRONG_SIZE)])));
}

#[test]
fn many_failures() {
    insta::assert_snapshot!(screens(|| {
        let mut tests = Vec::new();
        for (name, count) in [
            ("Temporal", 12),
            ("Intl2", 6),
            ("ShadowRealm", 3),
            ("Other", 1),
        ] {
            for number in 0..count {
                tests.push((format!("{name}/{number:02}"), format!("{name}.now();")));
            }
        }
        let tests = Vec::from_iter(tests.iter().map(|(name, code)| (&**name, &**code)));
        let tree = checkout(&tests);
        // The first test of a cause gets the block.
        tree.file("runner.toml", "jobs = 1\norder = 'listed'");
        tree
    }));
}

#[test]
fn a_crash() {
    insta::assert_snapshot!(screens(|| scripts(
        "",
        &[("a", "echo step 1; kill -SEGV $$")]
    )));
}

#[test]
fn a_hang() {
    insta::assert_snapshot!(screens(|| scripts(
        "timeout = 1",
        &[("a", "exec sleep 600")]
    )));
}

#[test]
fn a_golden_difference() {
    insta::assert_snapshot!(screens(|| {
        let judge = "[judge]\nexpected = '{dir}/{name}.out'";
        let tree = scripts(
            judge,
            &[("a", "echo hello; echo wrld; echo bye; echo slow >&2")],
        );
        tree.file("test/s/a.out", "hello\nworld\nbye\n");
        tree
    }));
}

#[test]
fn a_file_that_fails_alike_in_both_modes_fits_a_screen_and_has_its_message_once() {
    let screen = on_terminal(&checkout(&[("Map/zero", WRONG_SIZE)]), 80, &[]);
    let rows: usize = screen
        .lines()
        .map(|line| line.chars().count().div_ceil(80).max(1))
        .sum();
    assert!(rows < 24, "{screen}");
    assert_eq!(screen.matches("Test262Error").count(), 1, "{screen}");
}

#[test]
fn a_terminal_gets_the_engines_command_on_request() {
    let tree = scripts("", &[("a", "exit 1")]);
    assert!(!on_terminal(&tree, 80, &[]).contains("Command: "));
    for option in ["--no-capture", "--show-output=failed"] {
        assert!(on_terminal(&tree, 80, &[option]).contains("Command: "));
    }
}

#[test]
fn a_checkout_outside_the_root_has_its_lines_and_its_page() {
    let names = Vec::from_iter((0..12).map(|number| number.to_string()));
    let tests = Vec::from_iter(names.iter().map(|name| (&**name, WRONG_SIZE)));
    let [outside, here] = [checkout(&tests), Fixture::empty()];
    let option = format!("--test262={}", outside.root().display());
    let ran = in_pipe(&here, &[&option]);
    assert_output(&ran, 1, &["map.set(-0", "runs replay --open --root "]);
}

#[test]
fn a_block_says_whether_its_failure_is_new() {
    let tree = scripts("", &[("a", "")]);
    assert_output(&in_pipe(&tree, &[]), 0, &[]);
    tree.file("test/s/a.sh", "exit 1");
    assert_output(
        &in_pipe(&tree, &[]),
        1,
        &["New: it passed in its last run."],
    );
    assert_output(&in_pipe(&tree, &[]), 1, &["It has not passed since 2"]);
}

#[test]
fn a_crash_among_many_failures_gets_a_block_and_all_do_on_request() {
    let names = Vec::from_iter((0..30).map(|number| format!("t{number}")));
    let mut tests = Vec::from_iter(names.iter().map(|name| (&**name, "exit 1")));
    tests.push(("z", "kill -SEGV $$"));
    let tree = scripts("", &tests);
    assert_output(
        &in_pipe(&tree, &[]),
        1,
        &["CRASH  s/z", "error: FAIL s/t19: "],
    );
    let all = in_pipe(&tree, &["--show-output=failed"]).stdout();
    assert_eq!(all.matches("Command: ").count(), 31, "{all}");
    assert_output(&in_pipe(&tree, &[]), 1, &["runner runs replay --open"]);
}

#[test]
fn writing_a_list_shows_its_changes_and_no_blocks() {
    let tree = scripts("", &[("fixed", ""), ("broken", "exit 1")]);
    tree.file("known.txt", "s/fixed FAIL\n");
    let ran = in_pipe(
        &tree,
        &["--expectations=known.txt", "--write-expectations=known.txt"],
    );
    assert_output(
        &ran,
        0,
        &["+ s/broken FAIL\nknown.txt: 1 removed, 1 added\n"],
    );
    assert_eq!(ran.stdout().lines().count(), 2, "{}", ran.all());
}

#[test]
fn hostile_sources_and_messages_leave_a_block_small_and_true() {
    let long = format!("\t漢字\x1b[2J {} throw", "x".repeat(1 << 20));
    let error = |file: &str| {
        format!("echo 'Error: broken on purpose\n    at test/s/{file}:1:1' >&2; exit 1")
    };
    let tree = scripts(
        "",
        &[
            ("long", &format!("#{long}\n{}", error("long.sh"))),
            ("gone", &format!("rm $0; {}", error("gone.sh"))),
            // The clock of files is coarse, so the test that rewrites itself sets the exact time.
            (
                "changed",
                &format!(
                    "{{ echo innocent >$0; touch -d $(date +%FT%T.%N) $0; {}; }}",
                    error("changed.sh")
                ),
            ),
            (
                "endless",
                "echo 'Error: the first line'; seq 10000; echo '    at a.js:1:1'; exit 1",
            ),
        ],
    );
    let screen = on_terminal(&tree, 20, &[]);
    assert!(screen.len() < 6000, "{screen}");
    assert!(
        !screen.contains('\x1b') && !screen.contains("innocent"),
        "{screen}"
    );
    for part in ["…", "test/s/gone.sh:1", "test/s/changed.sh:1", "... 99"] {
        assert!(screen.contains(part), "{part}: {screen}");
    }
}

#[test]
fn the_summary_names_the_host_file_for_its_own_skips() {
    let tree = checkout(&[("a", "")]);
    for dir in ["intl402", "annexB"] {
        tree.file(
            &format!("test/{dir}/a.js"),
            "/*---\nflags: [noStrict]\n---*/\n",
        );
    }
    tree.file(
        "mine.toml",
        "extends = 'builtin'\n[[skip]]\nbelow = ['annexB']\nreason = 'not yet'",
    );
    let host = format!("--host={}", tree.path("mine.toml").display());
    let ran = in_pipe(&tree, &[&host]);
    assert_output(&ran, 0, &["2 skipped (1 by mine.toml)"]);
    assert_eq!(ran.stderr(), "");
    let ran = in_pipe(&tree, &[&host, "-v"]);
    assert_output(&ran, 0, &["skipped 1 test: not yet", "delete mine.toml"]);
}

#[test]
fn the_counts_and_the_notes_of_a_shard_are_its_own() {
    let tree = checkout(&[("a", "")]);
    for number in 0..4 {
        let text = "/*---\nflags: [noStrict]\n---*/\n";
        tree.file(&format!("test/intl402/{number}.js"), text);
    }
    let ran = in_pipe(&tree, &["--shard=2/2"]);
    assert_output(&ran, 0, &["2 skipped"]);
    assert!(!ran.stderr().contains("skipped"), "a fixed limit needs -v");
    let ran = in_pipe(&tree, &["--shard=2/2", "-v"]);
    assert_output(
        &ran,
        0,
        &["skipped 2 tests: ", "4 tests: 2 passed, 2 skipped"],
    );
}

#[test]
fn a_feature_of_which_only_negative_tests_pass_is_marked() {
    let tree = checkout(&[]);
    let negative = "negative: {phase: parse, type: SyntaxError}";
    for (name, matter, code) in [
        ("a", format!("features: [lacking]\n{negative}"), "var = ;"),
        ("b", "features: [lacking]".into(), "var = ;"),
        ("c", "features: [working]".into(), ""),
    ] {
        tree.file(
            &format!("test/built-ins/{name}.js"),
            format!("/*---\n{matter}\n---*/\n{code}"),
        );
    }
    assert_output(
        &in_pipe(&tree, &["--conformance=scores.html"]),
        1,
        &["Files that pass"],
    );
    let page = support::runs::text(&tree, "scores.html");
    assert!(
        page.contains(r#""only negative tests pass"],["working","100.0 %",1,0,0,0,0,null]"#),
        "{page}"
    );
    for args in [&["-q", "--conformance=scores.html"][..], &[]] {
        assert!(
            !in_pipe(&tree, args).stdout().contains("Files that pass"),
            "{args:?}"
        );
    }
}

#[test]
fn keys_start_the_rounds_of_watch_on_a_cleared_screen() {
    let tree = scripts("", &[("good", ""), ("bad", "exit 1")]);
    let mut terminal = Terminal::new(80);
    let mut child = terminal.start(
        &[],
        r#"exec "$@""#,
        &command(&tree, &["-w", "--color=never"]),
    );
    let rounds = [
        ("2 tests:", b"f"),
        ("1 test:", b"\n"),
        ("1 test:", b"a"),
        ("2 tests:", b"q"),
    ];
    for (rounds, (counts, key)) in (1..).zip(rounds) {
        terminal.until("it waits", |terminal| {
            terminal.text().matches("q: quit").count() == rounds
        });
        let text = terminal.text();
        let screen = text.rsplit("\x1b[2J").next().unwrap();
        assert!(
            screen.contains(counts) && screen.matches("q: quit").count() == 1,
            "{screen}"
        );
        terminal.type_keys(key);
    }
    assert_eq!(terminal.wait(&mut child), Some(1));
    assert!(terminal.is_untouched());
}
