//! Running test262 on shells without a host definition, and `runner host`.

use std::fs;

use support::runs::runner;
use support::test262::{checkout, verdicts};
use support::{Fixture, Ran, assert_output};

/// Adds a shell `myjs`: a script that may use `$JS`, a real engine.
pub fn with_shell(tree: Fixture, script: &str) -> Fixture {
    tree.program(
        "myjs",
        format!(
            "#!/bin/sh\n{}\nJS='runner shell'\n{script}\n",
            support::add_runner_to_path()
        ),
    );
    tree
}

/// Regression: tests that a probe skipped made the score partial, although the score counts them as
/// failures.
#[test]
fn tests_skipped_by_a_probe_do_not_make_the_score_partial() {
    let tree = with_shell(checkout(), "exec $JS \"$1\"");
    let is_partial = |words: &str| {
        let args = Vec::from_iter(words.split(' ').chain(["--conformance=badge.svg"]));
        tree.subcommand(&args);
        support::runs::text(&tree, "badge.svg").contains("partial")
    };
    assert!(!is_partial("--shell=./myjs --events=log"));
    assert!(is_partial("--shell=./myjs --max-fail=1 -j1"));
    assert!(!is_partial("runs replay ./log"));
}

#[test]
fn an_unknown_shell_gets_the_verdicts_of_a_known_one_or_skips_with_a_reason() {
    let tree = with_shell(checkout(), "exec $JS \"$1\"");
    let ran = tree.subcommand(&["--shell", "./myjs", "-p", "verbose"]);
    assert_output(
        &ran,
        1,
        &["Excluded: tests that were skipped because the host does not support modules"],
    );
    let mut compared = 0;
    // This shell reports an unhandled rejection just like an exception, and in a single file the
    // harness is strict too. No host can fix that, so these tests fail.
    let beyond_any_host = |line: &str| {
        line.starts_with("test262/built-ins/Array/unhandled ")
            || line.starts_with("test262/language/directive ") && line.contains("strict")
    };
    for (name, passes) in verdicts() {
        for line in ran
            .stdout()
            .lines()
            .filter(|line| line.starts_with(&format!("test262/{name} ")))
        {
            let passes = passes && !beyond_any_host(line);
            assert_eq!(line.ends_with(": pass"), passes, "{line}");
            compared += 1;
        }
    }
    assert!(compared > 20, "{}", ran.all());
}

#[test]
fn the_harness_gets_its_own_file_only_if_no_check_gets_worse() {
    for (script, has_own_file) in [
        ("exec $JS \"$@\"", true),
        // These ignore the second file, give it another global scope, and ignore its directive.
        ("exec $JS \"$1\"", false),
        ("for file; do $JS \"$file\" || exit; done", false),
        ("cat \"$@\" > \"$0.$$.js\"; exec $JS \"$0.$$.js\"", false),
    ] {
        let tree = with_shell(checkout(), script);
        assert_output(&tree.subcommand(&["host", "init", "./myjs"]), 0, &[]);
        let host = fs::read_to_string(tree.path("host.toml")).unwrap();
        let has_key = host.contains("omit-unneeded-harness = true");
        assert_eq!(has_key, has_own_file, "{script}\n{host}");
    }
}

#[test]
fn a_separate_harness_keeps_line_numbers_and_only_affects_the_tests_that_need_it() {
    let tree = with_shell(checkout(), "exec $JS \"$@\"");
    let run = |matter: &str, code: &str| {
        let file = "test/language/own.js";
        tree.file(file, format!("/*---\n{matter}\n---*/\n{code}"));
        tree.subcommand(&["--shell", "./myjs", file])
    };
    // The engine's own message must have the line, and not only the report that we derive from it.
    let ran = run(
        "flags: [noStrict]",
        "print(/:(\\d+)/.exec(Error().stack)[1] + '!'); null.x;",
    );
    assert_output(&ran, 1, &[" 4!"]);

    // A young engine may be unable to load the harness.
    tree.file("harness/assert.js", "null.x;");
    assert_output(&run("flags: [noStrict]", "var x;"), 1, &["1 failed"]);
    assert_output(&run("flags: [raw]", "var x;"), 0, &["1 passed"]);
    let early = "flags: [noStrict]\nnegative: {phase: parse, type: SyntaxError}";
    assert_output(&run(early, "var = ;"), 0, &["1 passed"]);
    assert_output(&run(early, "var x;"), 1, &["1 failed"]);
}

/// Throws a text, as a faulty engine might. A test that mentioned the error would be skipped.
const THROWS_TEXT: &str = "throw 'TypeE' + 'rror: x';";

/// Runs a test with this flag and this code, which expects an error of this type at run time.
fn run_negative(tree: &Fixture, options: &[&str], flag: &str, kind: &str, code: &str) -> Ran {
    let matter = format!("flags: [{flag}]\nnegative: {{phase: runtime, type: {kind}}}");
    let file = "test/language/negative.js";
    tree.file(file, format!("/*---\n{matter}\n---*/\n{code}"));
    tree.subcommand(&[&["--shell", "./myjs", file], options].concat())
}

#[test]
fn a_value_that_only_reads_like_the_expected_error_does_not_pass_on_a_probed_shell() {
    let tree = with_shell(checkout(), "exec $JS \"$1\"");
    let run = |kind, code| run_negative(&tree, &[], "noStrict", kind, code);
    assert_output(&run("TypeError", "null.x;"), 0, &["1 passed"]);
    let own = "throw new Test262Error('x');";
    assert_output(&run("Test262Error", own), 0, &["1 passed"]);
    assert_output(&run("TypeError", THROWS_TEXT), 1, &["only looks like one"]);
    for (kind, code) in support::sample([
        ("TypeError", "class E extends TypeError {} throw new E();"),
        ("TypeError", "try { null.x; } catch (e) { throw '' + e; }"),
        ("OwnError", "null.x;"),
        ("TypeError", "throw 'TypeError: x';"),
        (
            "TypeError",
            "var error = new RangeError('x'); error.name = 'TypeError'; throw error;",
        ),
    ]) {
        assert_output(&run(kind, code), 2, &["could forge"]);
    }
}

#[test]
fn a_raw_test_is_tagged_by_a_preceding_file_or_is_skipped() {
    let tree = with_shell(checkout(), "cat \"$@\" > \"$1.js\"; exec $JS \"$1.js\"");
    let start =
        "can-block = false\nerror = '(?P<type>\\w*Error): '\nerror-type = 'name'\n[script]\n";
    let one = "args = ['%{compiled}']\nfile = '%{harness}%{test}'";
    let two =
        "args = ['%{compiled-harness}', '%{compiled}']\nharness = '%{harness}'\nfile = '%{test}'";
    tree.file("one.toml", format!("{start}{one}"));
    tree.file("two.toml", format!("{start}{two}"));
    let run = |host, code| run_negative(&tree, &["--host", host], "raw", "TypeError", code);
    assert_output(&run("two.toml", "null.x;"), 0, &["1 passed"]);
    assert_output(&run("two.toml", THROWS_TEXT), 1, &["only looks like one"]);
    assert_output(
        &run("one.toml", THROWS_TEXT),
        2,
        &["only after a file `harness`"],
    );
    let early = run_negative(
        &tree,
        &["--host", "two.toml"],
        "noStrict",
        "SyntaxError",
        "var = ;",
    );
    assert_output(&early, 2, &["lacks a pattern `runtime`"]);
}

#[test]
fn a_host_must_say_truly_where_the_type_of_an_error_comes_from() {
    let tree = with_shell(checkout(), "exec $JS \"$1\"");
    let host = "can-block = false\nerror = '(?P<type>\\w*Error): '\n\
        [script]\nargs = ['%{compiled}']\nfile = '%{strict}%{harness}%{test}'";
    tree.file("silent.toml", host);
    tree.file("wrong.toml", format!("error-type = 'constructor'\n{host}"));
    let options = ["--host", "silent.toml"];
    let ran = run_negative(&tree, &options, "noStrict", "TypeError", THROWS_TEXT);
    assert_output(&ran, 2, &["lacks `error-type`"]);

    let check = |host| tree.subcommand(&["host", "check", "./myjs", "--host", host]);
    assert_output(&check("silent.toml"), 0, &["lacks `error-type`"]);
    let lookalike = "no   the output tells a thrown string from a TypeError";
    assert_output(
        &check("wrong.toml"),
        1,
        &[lookalike, "`error-type` is wrong"],
    );
}

#[test]
fn without_capture_the_smoke_tests_of_a_shell_stay_unseen() {
    let tree = with_shell(checkout(), "exec $JS \"$1\"");
    tree.file("test/language/loud.js", "/*---\n---*/\nprint('own words');");
    let ran = tree.subcommand(&["--shell", "./myjs", "--no-capture", "language/loud"]);
    assert_output(&ran, 0, &["own words"]);
    assert!(!ran.all().contains("must fail"), "{}", ran.all());
}

#[test]
fn nothing_passes_on_a_shell_that_cannot_tell_a_failure() {
    for (script, reason) in support::sample([
        ("exec sleep 100", "did not finish"),
        ("kill -SEGV $$", "signal 11"),
        ("cat", "standard input"),
        (
            "[ \"$1\" = -m ] && kill -SEGV $$; exec $JS \"$1\"",
            "it crashes on this script",
        ),
        ("$JS \"$1\"; exit 0", "an uncaught exception"),
    ]) {
        let tree = with_shell(checkout(), script);
        let limit = if script.contains("sleep") { "1" } else { "60" };
        let ran = tree.subcommand(&[
            "--shell",
            "./myjs",
            &format!("FLOTILLA_RUNNER__LIST_TIMEOUT={limit}"),
        ]);
        assert_output(&ran, 5, &["cannot run test262 on ", reason]);
        assert!(!ran.stdout().contains("passed"), "{}", ran.all());
    }
}

#[test]
fn a_written_host_is_that_of_the_probe_and_can_be_checked() {
    let tree = with_shell(checkout(), "exec $JS \"$1\"");
    assert_output(
        &tree.subcommand(&["host", "init", "./myjs"]),
        0,
        &["Wrote host.toml"],
    );
    assert_output(
        &tree.subcommand(&["host", "init", "./myjs"]),
        2,
        &["host.toml already exists"],
    );
    let list = |more: &[&str]| {
        tree.subcommand(&[&["list", "--shell", "./myjs"], more].concat())
            .stdout()
    };
    assert_eq!(list(&["--host", "host.toml"]), list(&[]));

    let check = || tree.subcommand(&["host", "check", "./myjs", "--host", "host.toml"]);
    assert_output(
        &check(),
        0,
        &[
            "yes  the output names an uncaught TypeError",
            "no   modules",
        ],
    );
    let text = fs::read_to_string(tree.path("host.toml")).unwrap();
    tree.file(
        "host.toml",
        text.replace(
            "%{harness}%{test}\"\n\n",
            "%{harness}try { %{test} } catch (error) {}%{mark}\"\n\n",
        ),
    );
    assert_output(
        &check(),
        1,
        &[
            "no   a failed assertion fails its test",
            "cannot be trusted",
        ],
    );
}

#[test]
fn host_check_says_why_tests_are_not_forked() {
    let tree = with_shell(checkout(), "exec $JS \"$@\"");
    let ran = tree.subcommand(&["host", "check", "./myjs"]);
    let reason = if cfg!(feature = "portable") {
        "forking needs Linux"
    } else {
        "the shell is a script"
    };
    assert_output(
        &ran,
        0,
        &[&format!("Tests are not forked, because {reason}")],
    );
}

#[test]
#[ignore = "needs node"]
fn a_renamed_node_gets_its_shipped_host() {
    let node = which::which("node").unwrap();
    let tree = with_shell(Fixture::empty(), &format!("exec {} \"$@\"", node.display()));
    assert_output(&tree.subcommand(&["host", "init", "./myjs"]), 0, &[]);
    assert!(
        fs::read_to_string(tree.path("host.toml"))
            .unwrap()
            .contains("extends = \"node\"")
    );
}

#[test]
fn an_older_qjs_gets_the_host_for_its_release_and_one_broken_feature_stays_red() {
    let transfer = "delete ArrayBuffer.prototype.transfer;";
    let of_2025 = format!("{transfer} delete Promise.try; delete Float16Array;");
    let of_2024 = format!("{of_2025} delete WeakRef;");
    for (removals, host, code, summary) in support::sample([
        ("", "qjs", 0, "4 passed"),
        (transfer, "qjs", 1, "2 failed"),
        (&of_2025, "qjs-2025-04", 0, "1 skipped"),
        (&of_2024, "qjs-2024", 0, "1 skipped"),
    ]) {
        // The stand-in for qjs ignores all options, and removes features before it runs the files.
        let tree = with_shell(
            checkout(),
            r#"for word; do case $word in -*) ;; *) set -- "$@" "$word";; esac; shift; done
               exec $JS "$(dirname "$0")/removals.js" "$@""#,
        );
        fs::rename(tree.path("myjs"), tree.path("qjs")).unwrap();
        tree.file("removals.js", removals);
        tree.file(
            "test/built-ins/Array/detaches.js",
            "/*---\n---*/\n$262.detachArrayBuffer(new ArrayBuffer(1));",
        );
        let tests = ["built-ins/Array/detaches", "built-ins/Array/pass"];
        let ran = tree.subcommand(&["--shell=./qjs", tests[0], tests[1]]);
        assert_output(&ran, code, &[summary]);
        assert_output(&tree.subcommand(&["host", "init", "./qjs"]), 0, &[]);
        let written = support::runs::text(&tree, "host.toml");
        assert!(
            written.contains(&format!("extends = \"{host}\"")),
            "{written}"
        );
    }
}

#[test]
fn a_shell_with_intl_runs_its_tests_unless_its_host_is_named() {
    let script = r#"for word; do case $word in -*) ;; *) set -- "$@" "$word";; esac; shift; done
                    exec $JS "$(dirname "$0")/additions.js" "$@""#;
    for shell in ["qjs", "run-test262"] {
        let tree = with_shell(checkout(), script);
        fs::rename(tree.path("myjs"), tree.path(shell)).unwrap();
        tree.file("test/intl402/a.js", "/*---\n---*/\nassert(false);");
        let run = |words: &str, code| {
            let tests = "intl402/a built-ins/Array/pass";
            runner(&tree, &format!("--shell ./{shell} {words} {tests}"), code)
        };
        // Like the original QuickJS, this shell has no global `gc`.
        tree.file(
            "additions.js",
            "this.$262 = { gc() {} }; delete globalThis.gc;",
        );
        assert_output(&run("", 0), 0, &["1 skipped"]);
        tree.file("additions.js", "this.$262 = { gc() {} }; this.Intl = {};");
        run("", 1);
        run(&format!("--host {shell}"), 0);
        runner(&tree, &format!("host init ./{shell}"), 0);
        // The saved choice holds, so an engine that loses Intl fails its tests.
        tree.file("additions.js", "this.$262 = { gc() {} };");
        run("--host host.toml", 1);
    }
}

#[test]
fn a_shell_that_needs_a_subcommand_or_lacks_closures_is_probed() {
    let scripts = [
        r#"[ "$1" = run ] || exit 2; shift; exec $JS "$@""#,
        r#"grep -qs 'function (global)' "$1" && exit 1; exec $JS "$@""#,
    ];
    for script in scripts {
        let tree = with_shell(checkout(), script);
        assert_output(
            &run_negative(&tree, &[], "noStrict", "TypeError", "null.x;"),
            0,
            &["1 passed"],
        );
    }
}

/// Runs a command that `runner` has printed, in the project's root.
fn paste(tree: &Fixture, command: &str) -> Ran {
    let root = tree.root();
    Ran(tree.shell(&format!(
        "cd '{}' && {}; {command}",
        root.display(),
        support::add_runner_to_path()
    )))
}

#[test]
fn init_runs_no_guessed_program_and_its_advice_keeps_the_arguments() {
    let tree = with_shell(
        Fixture::empty(),
        r#"touch "$0.ran"; [ "$1" = script ] || exit 2; shift; exec $JS "$@""#,
    );
    let ran = tree.subcommand(&["init", "--extra-flags=script"]);
    let advice = "runner init --shell ./myjs --extra-flags=script";
    assert_output(&ran, 2, &[advice]);
    assert!(!tree.path("myjs.ran").exists() && !tree.path("runner.toml").exists());
    assert!(!ran.all().contains("test262"), "{}", ran.all());

    let followed = paste(&tree, advice);
    assert_output(&followed, 0, &["Wrote host.toml"]);
    assert!(support::runs::text(&tree, "host.toml").contains(r#"extra-flags = ["script"]"#));
    for file in ["runner.toml", "host.toml"] {
        fs::remove_file(tree.path(file)).unwrap();
    }
    assert_output(
        &tree.subcommand(&["init", "--shell=./myjs"]),
        2,
        &["--extra-flags", "runner help suites"],
    );
}

#[test]
fn init_suggests_any_binary_beside_test262_and_judges_by_expected_files() {
    let tree = Fixture::empty();
    tree.file("test262/harness/assert.js", "");
    tree.file("test262/test/language/a.js", "");
    tree.compile("build/duk", "int main(void) { return 0; }");
    assert_output(&tree.subcommand(&["init"]), 2, &["--shell ./build/duk"]);

    let tree = Fixture::empty();
    tree.file("tests/a.sh", "");
    tree.file("tests/a.out", "");
    assert_output(
        &tree.subcommand(&["init"]),
        0,
        &[r#"judge.expected = "{dir}/{name}.out""#],
    );
}

#[test]
fn init_only_insists_on_an_engine_if_a_suite_needs_one() {
    for (program, command, code) in [
        ("build/myjs", "sh {file}", 0),
        ("build/myjs", "{shell} {file}", 2),
        // A known shell that is too broken to pass the probe.
        ("build/qjs", "{shell} {file}", 2),
    ] {
        let tree = Fixture::empty();
        tree.program(program, "#!/bin/sh\nexit 1");
        tree.file(
            "test/s/suite.toml",
            format!("files = '*.js'\ncommand = '{command}'"),
        );
        assert_output(&tree.subcommand(&["init"]), code, &[]);
        assert_eq!(tree.path("runner.toml").exists(), code == 0);
    }
}

#[test]
fn a_feature_that_an_unsaved_probe_misses_fails_the_run() {
    let tree = with_shell(checkout(), r#"[ "$1" = --js ] && exec $JS "$2""#);
    tree.file("test/intl402/a.js", "/*---\n---*/\nIntl.Collator;");
    tree.file(
        "test/own/blocks.js",
        "/*---\nflags: [CanBlockIsTrue]\n---*/",
    );
    tree.file(
        "test/own/cannot.js",
        "/*---\nflags: [CanBlockIsFalse]\n---*/",
    );
    tree.file("test/own/plain.js", "/*---\n---*/");
    tree.file("skipped.txt", "intl402\n");
    let run = |args: &[&str]| {
        tree.subcommand(&[&["--shell=./myjs", "--extra-flags=--js", "own"], args].concat())
    };
    assert_output(&run(&[]), 0, &["1 skipped"]);
    assert_output(
        &run(&["intl402", "--skip-list=skipped.txt"]),
        0,
        &["2 skipped"],
    );
    let ran = run(&["intl402"]);
    assert_output(
        &ran,
        1,
        &[
            "2 skipped",
            "Excluded: tests that were skipped because the shell has no Intl",
        ],
    );

    let output = ran.stdout();
    let advice = output.split('`').nth(1).unwrap();
    assert_output(&paste(&tree, advice), 0, &["Wrote host.toml"]);
    assert_output(&run(&["intl402", "--host=host.toml"]), 0, &["2 skipped"]);
}

#[test]
fn shipped_hosts_are_listed_printed_and_extended_with_flags_for_features() {
    let tree = checkout();
    assert_output(&tree.subcommand(&["host"]), 0, &["deno ", "engine262 "]);
    assert_output(&tree.subcommand(&["host", "show", "qjs"]), 0, &["[script]"]);
    tree.file(
        "own.toml",
        "extends = 'builtin'\n[flags]\nclass = ['--with-classes']\n",
    );
    tree.file("test/own/with.js", "/*---\nfeatures: [class]\n---*/");
    tree.file("test/own/without.js", "/*---\n---*/");
    let has_flag = |test| {
        tree.subcommand(&["list", "--json", "--host", "own.toml", test])
            .stdout()
            .contains("--with-classes")
    };
    assert!(has_flag("own/with") && !has_flag("own/without"));
}

#[test]
fn a_sanitizers_error_at_startup_is_a_crash() {
    let report = "echo '==1==ERROR: AddressSanitizer: heap-use-after-free' >&2; exit 1";
    let probed = with_shell(checkout(), report).subcommand(&["--shell", "./myjs"]);
    assert_output(&probed, 5, &["heap-use-after-free", "&& gdb --args "]);
}

#[test]
fn a_crash_at_startup_comes_with_a_command_for_the_debugger() {
    let tree = with_shell(checkout(), "kill -SEGV $$");
    let probed = tree.subcommand(&["--shell", "./myjs"]);
    assert_output(&probed, 5, &["SIGSEGV", "&& gdb --args "]);
    assert!(!probed.all().contains("--extra-flags"), "{}", probed.all());

    let ran = tree.subcommand(&[
        "--shell=./myjs",
        "--host=d8",
        "--write-expectations=list.txt",
    ]);
    assert_output(
        &ran,
        5,
        &["--debugger 'gdb --args'", "a one-line script failed"],
    );
    assert_eq!(ran.stdout().matches("CRASH  ").count(), 1);
    assert!(!tree.path("list.txt").exists());
}

/// Returns an initialized project whose shell runs `script` for the test `language/special`, and
/// for the probe's unhandled rejection runs `on_rejection`.
fn with_special_test(matter: &str, script: &str, on_rejection: &str) -> Fixture {
    let shell = format!(
        "grep -q SPECIAL \"$1\" && {{ {script}; }}\n\
         grep -q 'Promise.reject(1)' \"$1\" && {{ {on_rejection}; }}\n\
         exec $JS \"$1\""
    );
    let tree = project(&shell);
    tree.file(
        "test262/test/language/special.js",
        format!("/*---\n{matter}\n---*/\n'SPECIAL';"),
    );
    assert_output(&init(&tree), 0, &[]);
    tree
}

/// Returns a project that contains test262 and [a shell](with_shell).
fn project(script: &str) -> Fixture {
    let tree = with_shell(Fixture::empty(), script);
    support::copy(&checkout().root(), &tree.path("test262"));
    tree
}

fn init(tree: &Fixture) -> Ran {
    tree.subcommand(&["init", "--shell", "./myjs"])
}

#[test]
fn only_a_panic_of_gos_runtime_turns_a_known_failure_red() {
    for (panic, code) in [
        ("TypeError: no", 0),
        ("runtime error: nil pointer dereference", 1),
    ] {
        let tree = with_special_test("", &format!("echo 'panic: {panic}' >&2; exit 2"), ":");
        tree.file("known-failures.txt", "test262/language/special FAIL\n");
        assert_output(&tree.subcommand(&["language/special"]), code, &[]);
    }
}

#[test]
fn a_rejection_only_excuses_the_usual_exit_of_a_finished_test() {
    let report = "echo 'Error: unhandled rejection' >&2";
    let usual = "echo Test262:End; exit 1";
    for (matter, end, code) in support::sample([
        ("", usual, 0),
        ("", "exit 1", 1),
        ("", "echo Test262:End; exit 2", 1),
        ("", "echo Test262:End; exit 134", 1),
        ("flags: [async]", usual, 1),
        (
            "flags: [async]",
            "echo Test262:AsyncTestComplete; exit 1",
            1,
        ),
        (
            "flags: [async]",
            "echo Test262:End; echo Test262:AsyncTestComplete; exit 1",
            0,
        ),
        ("flags: [raw]", "exit 1", 1),
    ]) {
        let tree = with_special_test(
            matter,
            &format!("{report}; {end}"),
            &format!("{report}; {usual}"),
        );
        assert_output(
            &tree.subcommand(&["language/special", "--stacks=0"]),
            code,
            &[],
        );
    }
}

#[test]
fn a_shell_that_quotes_the_source_runs_tests_of_syntax_errors() {
    for location in ["", "a.js:1:5: "] {
        let tree = project(&format!(
            r#"$JS "$1" >"$1.out" 2>&1 && exec cat "$1.out"
            echo 'Error in file a.js:'; grep 'Error: here' "$1"
            sed -E 's/^(Uncaught |[^ ]+: )?([A-Za-z0-9_]+Error)/{location}\2/' "$1.out"; exit 1"#
        ));
        assert_output(&init(&tree), 0, &[]);
        for (source, code, summary) in [
            ("var = ;", 0, "2 passed"),
            ("null.x; // SyntaxError: here", 1, "2 failed"),
        ] {
            tree.file(
                "test262/test/language/special.js",
                format!("/*---\n{EARLY_ERROR}\n---*/\n{source}"),
            );
            assert_output(&tree.subcommand(&["language/special"]), code, &[summary]);
        }
    }
}

const EARLY_ERROR: &str = "negative: {phase: parse, type: SyntaxError}";

#[test]
fn a_cause_has_the_engines_own_words() {
    for (matter, printed, cause) in support::sample([
        (
            "",
            "Line 1:5 Unexpected token",
            "exited with code 64: Line 1:5 Unexpected token\n",
        ),
        (
            "flags: [async]",
            r"Test262:AsyncTestComplete\nlate",
            "exited with code 64: late\n",
        ),
        (
            "",
            r#"{ message: "a is not b" }"#,
            "exited with code 64: a is not b\n",
        ),
        (
            "",
            r#"Test262Error {\n  message: "a is not b",\n}"#,
            "Test262Error: a is not b\n",
        ),
        (
            EARLY_ERROR,
            "ReferenceError: $DONOTEVALUATE is not defined",
            "the program was accepted",
        ),
        (
            EARLY_ERROR,
            r"TypeError: no\n$DONOTEVALUATE();",
            "TypeError: no, expected a SyntaxError",
        ),
    ]) {
        let tree = with_special_test(matter, &format!(r"printf '{printed}\n'; exit 64"), ":");
        assert_output(&tree.subcommand(&["language/special"]), 1, &[cause]);
    }
}

#[test]
fn the_probe_does_not_repeat_a_catch_variable() {
    let tree = project(
        r#"grep -o 'catch ([a-z0-9]*)' "$1" | sort | uniq -d | grep . && exit 1; exec $JS "$1""#,
    );
    assert_output(&init(&tree), 0, &[]);
}

#[test]
fn the_books_wrapper_helps_a_shell_that_decorates_its_output() {
    let tree = project(
        r#"out=$($JS "$1"); code=$?; echo "$out" | sed 's|^|2026/01/02 03:04:05 |' >&2; exit $code"#,
    );
    assert_output(&init(&tree), 5, &["03:04:05", "wrapper script"]);

    let page = fs::read_to_string(support::repository("docs/reference/hosts.md")).unwrap();
    let wrapper = page
        .split("```")
        .find_map(|block| block.strip_prefix("bash\n"));
    tree.program("wrapper", wrapper.unwrap());
    assert_output(&tree.subcommand(&["init", "--shell=./wrapper"]), 0, &[]);
    let ran = tree.subcommand(&["built-ins/Array/pass", "built-ins/Array/fail"]);
    assert_output(&ran, 1, &["2 passed, 2 failed"]);
}

#[test]
fn init_uses_an_existing_host_only_if_it_works_and_never_changes_it() {
    let host = "can-block = false\nerror = '(?P<type>\\w*Error)'\n[script]\n\
                args = ['%{compiled}', '--batch']\nfile = '%{strict}%{harness}%{test}'\n";
    let picky = r#"[ "$2" = --batch ] && exec $JS "$1""#;
    for (shell, host, code, message) in [
        (picky, host.to_owned(), 0, "The existing host.toml works"),
        (picky, host.replace("batch", "other"), 5, "fix that file"),
        (picky, host.replace("Error)", "Error"), 2, "line 2"),
        (picky, host.replace("{test}", "{text}"), 2, "line 3"),
        (r#"$JS "$1"; true"#, host.to_owned(), 5, "exits with 0"),
    ] {
        let tree = project(shell);
        tree.file("host.toml", &host);
        assert_output(&init(&tree), code, &[message]);
        assert_eq!(fs::read_to_string(tree.path("host.toml")).unwrap(), host);
        assert_eq!(tree.path("runner.toml").exists(), code == 0);
    }
}

#[test]
fn init_names_the_limits_that_make_healthy_tests_fail() {
    let tree =
        project(r#"{ echo '(function () {'; cat "$1"; echo '})()'; } >"$1.js"; exec $JS "$1.js""#);
    assert_output(
        &init(&tree),
        0,
        &[
            "no   tests are global scripts",
            "unhandled promise rejection",
            "runner host check",
        ],
    );
    let plain = init(&project(r#"exec $JS "$1""#)).all();
    assert!(
        !plain.contains("global") && !plain.contains("link error"),
        "{plain}"
    );
}

#[test]
fn an_update_names_a_harness_file_that_does_not_load() {
    let tree = project(r#"exec $JS "$1""#);
    assert_output(&init(&tree), 0, &[]);
    let update = || tree.subcommand(&["built-ins/Array/pass", "--write-expectations"]);
    assert!(!update().all().contains("cannot load"));
    tree.file("test262/harness/sta.js", "syntax from the future");
    assert_output(&update(), 0, &["cannot load test262's harness/sta.js"]);
}

#[test]
fn the_probe_skips_dynamic_imports_only_if_the_shell_cannot_load_them() {
    let test = "/*---\nflags: [async, noStrict]\nfeatures: [dynamic-import]\n---*/\n\
                import('./imported_FIXTURE.js').then(function () { $DONE(); }, $DONE);";
    // The last two shells move the file away from its neighbors, and crash on an import.
    for (script, code, summary) in support::sample([
        ("exec $JS \"$1\"", 0, "2 passed"),
        (
            "mkdir -p away; cp \"$1\" away/$$.js; exec $JS away/$$.js",
            0,
            "1 skipped",
        ),
        (
            "grep -q 'import(' \"$1\" && kill -SEGV $$; exec $JS \"$1\"",
            1,
            "1 crashed",
        ),
    ]) {
        let tree = project(script);
        tree.file("test262/test/language/dynamic/imports.js", test);
        tree.file("test262/test/language/dynamic/imported_FIXTURE.js", "");
        assert_output(&init(&tree), 0, &[]);
        let ran = tree.subcommand(&["language/dynamic", "built-ins/Array/pass", "--one-mode"]);
        assert_output(&ran, code, &[summary]);
        let checked = tree.subcommand(&["host", "check"]).stdout();
        let is_skipped = checked.contains("no   import() (such tests are skipped)");
        assert_eq!(is_skipped, summary == "1 skipped", "{checked}");
    }
}

#[test]
fn a_host_sets_the_working_directory_of_its_shell() {
    let tree = project("[ \"$PWD\" = / ] || [ -f resources.bin ] || exit 9\nexec $JS \"$@\"");
    tree.file("share/resources.bin", "");
    let run_in = |dir: &str| {
        tree.file("host.toml", format!("extends = 'builtin'\ncwd = '{dir}'"));
        tree.file(
            "runner.toml",
            "test262 = 'test262'\nshell = './myjs'\nhost = 'host.toml'",
        );
        tree.subcommand(&["built-ins/Array/pass"])
    };
    for dir in ["/", "share"] {
        assert_output(&run_in(dir), 0, &["2 passed"]);
        assert_output(&tree.subcommand(&["host", "check"]), 0, &["yes  modules"]);
    }
    assert_output(&run_in("."), 5, &["code 9"]);
    assert!(run_in("../x").stderr().contains("line 2: cwd must be"));
}
