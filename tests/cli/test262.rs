//! End-to-end tests on a plain test262 checkout: results, selection, hosts, and which files are
//! kept or cleaned up.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use insta::assert_snapshot;
use support::runs::without_date;
use support::test262::{checkout, verdicts};
use support::{Fixture, Ran, assert_output, json, runner_path, until};

/// Runs the tree and returns whether each half passed, by name.
fn outcomes(tree: &Fixture, args: &[&str]) -> (Ran, BTreeMap<String, bool>) {
    let mut all = vec!["-p", "verbose", "--no-history", "--exit-after-n-failures=0"];
    all.extend_from_slice(args);
    let ran = tree.run(&all);
    let out = ran.stdout();
    // Lines such as `test262/NAME default strict: pass`.
    let lines = out
        .lines()
        .filter(|line| line.starts_with("test262/"))
        .filter_map(|line| line.rsplit_once(": "));
    let found = lines
        .map(|(name, verdict)| (name.to_owned(), verdict == "pass"))
        .collect();
    (ran, found)
}

fn fake_shell(tree: &Fixture) -> PathBuf {
    let shell = tree.path("fake");
    // The shell runs nothing: the content of a test's file decides.
    fs::write(&shell, "#!/bin/sh\n[ \"$1\" = --run ] || exit 0\necho Test262:HarnessLoaded\ngrep -q -e sameValue.1,.2 -e must.fail \"$2\" && { echo 'Oops TypeError: no' >&2; exit 3; }\necho Test262:End\n").unwrap();
    fs::set_permissions(&shell, fs::Permissions::from_mode(0o755)).unwrap();
    tree.file(
        "fake.toml",
        "prelude = \"fake.js\"\ncan-block = true\nerror = '(?m)^Oops (?P<type>\\w+)'\n\
         [script]\nargs = [\"--run\", \"%{compiled}\"]\nfile = \"%{strict}%{prelude}%{harness}%{test}\"\n",
    );
    tree.file("fake.js", "// the prelude\n");
    shell
}

#[test]
fn a_reason_names_the_tests_file_and_not_the_one_that_was_put_together() {
    let tree = checkout();
    let shell = fake_shell(&tree);
    let script = fs::read_to_string(&shell).unwrap();
    tree.program(
        "fake",
        script.replace("TypeError: no'", "TypeError: no in '\"$2\""),
    );
    let shell = format!("--shell={}", shell.display());
    let host = format!("--host={}", tree.path("fake.toml").display());
    let all = tree.run(&[&shell, &host]).all();
    let reasons = all
        .lines()
        .filter(|line| line.contains("TypeError: no in "));
    let reasons: Vec<&str> = reasons.collect();
    assert!(!reasons.is_empty(), "{all}");
    assert!(
        reasons
            .iter()
            .all(|line| !line.contains("flotilla-compiled")),
        "{all}"
    );
}

#[test]
fn every_kind_of_test_has_its_verdict_on_the_built_in_shell() {
    let tree = checkout();
    let (ran, found) = outcomes(&tree, &[]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    for (name, passes) in verdicts() {
        let halves: Vec<_> = found
            .iter()
            .filter(|(half, _)| half.starts_with(&format!("test262/{name} ")))
            .collect();
        assert!(!halves.is_empty(), "{name} did not run: {}", ran.all());
        assert!(
            halves.iter().all(|(_, passed)| **passed == passes),
            "{name}: {halves:?}\n{}",
            ran.all()
        );
    }
    let halves = |name: &str| {
        let prefix = format!("test262/{name} ");
        found
            .keys()
            .filter_map(|half| half.strip_prefix(&prefix))
            .map(String::from)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        halves("built-ins/Array/pass"),
        ["default", "default strict"]
    );
    assert_eq!(halves("built-ins/Array/raw"), ["default"]);
    assert_eq!(halves("built-ins/Array/only-strict"), ["default strict"]);
    assert_eq!(halves("language/module/imports"), ["default module"]);
    let out = ran.stdout();
    for part in [
        "test/built-ins/Array/not-yaml.js:3",
        "the output lacks \"Test262:AsyncTestComplete\"",
        "Test262:AsyncTestFailure:Error: on purpose",
        "TypeError: ",
        "Test262Error: 1 is not 2",
        "cannot assemble the test: cannot read ",
        "expected a SyntaxError (phase parse)",
    ] {
        assert!(out.contains(part), "{part:?} is not in {}", ran.all());
    }
}

#[test]
#[ignore = "needs node"]
fn node_runs_scripts_and_modules_as_the_built_in_shell_does() {
    let node = which::which("node").unwrap();
    let tree = checkout();
    let tests = [
        "language/module",
        "language/import",
        "language/parse",
        "language/runtime",
        "language/directive",
        "built-ins/Array/realm",
    ];
    let (ran, found) = outcomes(
        &tree,
        &[&["--shell", node.to_str().unwrap()], &tests[..]].concat(),
    );
    let mut compared = 0;
    for (name, passes) in
        verdicts().filter(|(name, _)| tests.iter().any(|test| name.starts_with(test)))
    {
        for (half, passed) in found
            .iter()
            .filter(|(half, _)| half.starts_with(&format!("test262/{name} ")))
        {
            assert_eq!(*passed, passes, "{half}\n{}", ran.all());
            compared += 1;
        }
    }
    assert_eq!(compared, 3 + 2 + 2 * 4, "{}", ran.all());
}

/// Regression: `import.source()` returned a module namespace, and warm tests got the main realm's
/// `AbstractModuleSource`.
#[test]
#[ignore = "needs node"]
fn node_supports_source_phase_imports_in_cold_and_warm_runs() {
    let tree = checkout();
    tree.file("test/x/module_FIXTURE.js", "throw 'it was evaluated';");
    tree.file(
        "test/x/import.js",
        "/*---\nflags: [async]\n---*/\nimport.source('./module_FIXTURE.js').then(\n\
         () => $DONE('no error'), (error) => $DONE(error.name !== 'SyntaxError' && error));",
    );
    tree.file(
        "test/x/constructor.js",
        "/*---\n---*/\nif (!($262.AbstractModuleSource instanceof Function)) throw 'of another realm';",
    );
    for (mode, summary) in [
        ("--no-warm", "4 tests: 4 passed ("),
        ("--warm=100", "4 tests: 4 passed; 4 warm ("),
    ] {
        assert_output(&tree.run(&["--shell", "node", mode, "x"]), 0, &[summary]);
    }
}

/// Regression: the prelude threw before any test could start.
#[test]
#[ignore = "needs node"]
fn node_runs_tests_without_webassembly() {
    let ran = checkout().run(&[
        "--shell=node",
        "--extra-flags=--jitless",
        "built-ins/Array/includes",
    ]);
    assert_output(&ran, 0, &["2 tests: 2 passed"]);
}

/// A host file for the built-in shell as if it read only one file.
const ONE_PROGRAM: &str = r#"
can-block = false
error = '(?m)^Test262:Uncaught:(?P<phase>\w+):(?P<type>[^:\n]*)'
error-type = "constructor"
[script]
args = ["shell", "--test262", "%{compiled}"]
file = "%{strict}%{harness}%{test}"
"#;

/// An error of the harness, or one in another phase, used to satisfy any test that waits for an
/// error of its type.
#[test]
fn negative_tests_pass_by_their_own_error_in_its_phase_alone() {
    check_negative_tests(&["--shell", "builtin"]);
    let hosts = Fixture::empty();
    hosts.file("one.toml", ONE_PROGRAM);
    let host = hosts.path("one.toml");
    check_negative_tests(&["--shell", runner_path(), "--host", host.to_str().unwrap()]);
}

#[test]
#[ignore = "needs node"]
fn negative_tests_pass_by_their_own_error_in_its_phase_alone_on_node() {
    check_negative_tests(&["--shell", "node"]);
}

fn check_negative_tests(shell: &[&str]) {
    let tree = checkout();
    tree.file("harness/unparsable.js", "var = ;");
    tree.file(
        "harness/throws.js",
        "throw new Test262Error('of the include');",
    );
    for (name, phase, kind, include, code) in [
        (
            "of-include",
            "parse",
            "SyntaxError",
            "unparsable.js",
            "$DONOTEVALUATE();",
        ),
        (
            "thrown-by-include",
            "runtime",
            "Test262Error",
            "throws.js",
            "",
        ),
        (
            "late",
            "parse",
            "SyntaxError",
            "more.js",
            "throw new SyntaxError('late');",
        ),
        (
            "late-by-eval",
            "parse",
            "SyntaxError",
            "more.js",
            "eval('var = ;');",
        ),
        ("early", "runtime", "SyntaxError", "more.js", "var = ;"),
    ] {
        let matter = format!("negative:\n  phase: {phase}\n  type: {kind}\nincludes: [{include}]");
        tree.file(
            &format!("test/wrong/{name}.js"),
            format!("/*---\n{matter}\n---*/\n{code}\n"),
        );
    }
    let (ran, found) = outcomes(
        &tree,
        &[shell, &["wrong", "language/parse", "language/runtime"]].concat(),
    );
    assert_eq!(found.len(), 2 * (5 + 2), "{shell:?}: {}", ran.all());
    for (half, passed) in found {
        assert_eq!(
            passed,
            half.starts_with("test262/language/"),
            "{half} with {shell:?}: {}",
            ran.all()
        );
    }
    assert!(
        ran.stdout()
            .contains("the harness did not load: uncaught Test262Error: of the include"),
        "{}",
        ran.all()
    );
    assert!(
        !ran.stdout().contains("Test262:HarnessLoaded"),
        "{}",
        ran.all()
    );
}

#[test]
fn the_harness_is_not_blamed_for_a_test_that_does_not_parse_in_its_file() {
    let tree = checkout();
    tree.file(
        "test/new.js",
        "/*---\nnegative:\n  phase: runtime\n  type: TypeError\n---*/\nvar = ;",
    );
    tree.file("one.toml", ONE_PROGRAM);
    let (ran, _) = outcomes(
        &tree,
        &[
            "--shell",
            runner_path(),
            "--host",
            tree.path("one.toml").to_str().unwrap(),
            "new",
        ],
    );
    assert!(
        ran.stdout()
            .contains("the test does not parse, in one file with its harness"),
        "{}",
        ran.all()
    );
}

#[test]
fn an_include_outside_the_harness_is_the_tests_failure() {
    let tree = checkout();
    tree.file(
        "test/x/outside.js",
        "/*---\nincludes: [../features.txt]\n---*/\n",
    );
    let ran = tree.run(&["--no-history", "x", "built-ins/Array/pass"]);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    let reason = "test/x/outside.js: the include '../features.txt' is not below harness/";
    assert!(ran.stdout().contains(reason), "{}", ran.all());
}

#[test]
fn a_shell_that_does_not_load_its_host_ends_the_run() {
    let tree = checkout();
    let shell = tree.path("d8");
    fs::write(
        &shell,
        "#!/bin/sh\necho 'host.js:3: SyntaxError: Unexpected token {'\nexit 1\n",
    )
    .unwrap();
    fs::set_permissions(&shell, fs::Permissions::from_mode(0o755)).unwrap();
    let ran = tree.run(&["--no-history", "--shell", shell.to_str().unwrap()]);
    assert_eq!(ran.code(), Some(5), "{}", ran.all());
    let reason = "runner: a one-line script failed with the host d8 (if that host does not fit, `runner init --shell PATH` writes one): host.js:3: SyntaxError: Unexpected token {";
    assert!(ran.stderr().contains(reason), "{}", ran.all());
    assert!(!ran.stdout().contains("FAIL"), "{}", ran.all());
}

#[test]
fn no_test_passes_on_a_shell_that_runs_nothing() {
    let tree = checkout();
    for (host, script, test) in [
        (
            "hermes",
            "echo '/x/h.js:1:1: error: bad' >&2; exit 1",
            "language/parse",
        ),
        ("d8", "exit 0", "built-ins/Array/pass"),
    ] {
        // A file that is called like the kind is no host file.
        tree.program(host, format!("#!/bin/sh\n{script}\n"));
        let mut command = tree.command(&["--no-history", "--shell", host, "--host", host, test]);
        let ran = Ran(command.current_dir(tree.root()).output().unwrap());
        assert_eq!(ran.code(), Some(5), "{}", ran.all());
        assert!(
            ran.stderr()
                .contains(&format!("failed with the host {host}")),
            "{}",
            ran.all()
        );
    }
}

#[test]
fn the_smoke_test_has_the_extra_flags_but_not_the_limit_on_output() {
    let shell = [
        "--shell",
        runner_path(),
        "--host=builtin",
        "--extra-flags=shell",
        "--max-output=4",
    ];
    let ran = checkout().run(&[&shell[..], &["built-ins/Array/pass"]].concat());
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
}

#[test]
fn a_module_that_never_finishes_fails() {
    check_unfinished_module("builtin");
}

#[test]
#[ignore = "needs node"]
fn a_module_that_never_finishes_fails_on_node() {
    check_unfinished_module("node");
}

fn check_unfinished_module(shell: &str) {
    let tree = checkout();
    tree.file(
        "test/x/waits.js",
        "/*---\nflags: [module]\n---*/\nawait new Promise(() => {}); throw 1;",
    );
    tree.file("test/x/ends.js", "/*---\nflags: [module]\n---*/\nawait 1;");
    let (ran, found) = outcomes(&tree, &["--shell", shell, "x"]);
    assert_eq!(
        found.into_values().collect::<Vec<_>>(),
        [true, false],
        "{}",
        ran.all()
    );
    assert!(
        ran.stdout().contains("the module never finished"),
        "{}",
        ran.all()
    );
}

#[test]
fn a_link_out_of_the_harness_is_refused_unless_the_harness_is_made_of_links() {
    let tree = checkout();
    let with_link = |name: &str| {
        let file = tree.path("harness").join(name);
        fs::rename(&file, tree.path(name)).unwrap();
        symlink(format!("../{name}"), file).unwrap();
        tree.run(&["--no-history", "built-ins/Array/includes"])
    };
    let ran = with_link("more.js");
    assert!(
        ran.stdout()
            .contains("the include 'more.js' is a link out of harness/"),
        "{}",
        ran.all()
    );
    assert_eq!(
        (ran.code(), with_link("assert.js").code()),
        (Some(1), Some(0))
    );
}

#[test]
fn the_harness_is_checked_in_v8s_layout_too() {
    let tree = Fixture::new();
    tree.copy("tests/demo/test/test262", "test/test262");
    tree.file("test/test262/test262.status", "[]");
    tree.file("test/test262/data/o.js", "");
    tree.file("test/test262/data/harness/unparsable.js", "var = ;");
    tree.file(
        "test/test262/data/harness/throws.js",
        "throw new SyntaxError('x');",
    );
    for (include, reason) in [
        ("../o.js", "the include '../o.js' is not below harness/"),
        (
            "unparsable.js",
            "the harness did not load: the error is in unparsable.js",
        ),
        (
            "throws.js",
            "the harness did not load: the error is in throws.js",
        ),
    ] {
        let matter =
            format!("negative:\n  phase: parse\n  type: SyntaxError\nincludes: [{include}]");
        tree.file(
            "test/test262/data/test/x.js",
            format!("/*---\n{matter}\n---*/\nvar = ;\n"),
        );
        let ran = tree.run(&["--no-history", "--shell=builtin", "test262/x"]);
        assert!(
            ran.code() == Some(1) && ran.stdout().contains(reason),
            "{}",
            ran.all()
        );
    }
}

/// V8 5.4 lacks all that the first script takes away.
#[test]
fn the_host_for_d8_loads_on_an_old_v8() {
    let tree = checkout();
    let old = "var detached = [], realEval = eval;\n\
        eval = function (code) {\n\
          if (code.indexOf('%ArrayBufferDetach') >= 0) throw new SyntaxError('ArrayBufferDetach is not defined');\n\
          return realEval(code.replace('%ArrayBufferNeuter', 'detached.push'));\n\
        };\n\
        var Realm = { current: function () { return 0; }, eval: function (realm, code) { return realEval(code); } };\n\
        delete globalThis.SharedArrayBuffer; delete globalThis.Atomics; delete globalThis.WebAssembly;\n\
        delete globalThis.globalThis;";
    tree.file("old.js", old);
    tree.copy("conf/hosts", "hosts");
    tree.file("test.js", "$262.detachArrayBuffer(1); print(detached, $262.evalScript('1 + 1'), $262.agent, $262.global === this);");
    let output = Command::new(runner_path())
        .args(["shell", "old.js", "hosts/d8.js", "test.js"])
        .current_dir(tree.root())
        .output()
        .unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "1 2 undefined true\n"
    );
}

#[test]
fn a_run_is_summed_up_by_area_and_edition() {
    let tree = checkout();
    tree.file(
        "features.txt",
        "## Proposed language features\n# why\ncross-realm\n\n## Standard language features\nclass\ndynamic-import\n",
    );
    let markdown = tree.path("summary.md");
    let file = tree.path("summary.json");
    let ran = tree.run(&["--conformance", markdown.to_str().unwrap()]);
    // A test that passes in only one half does not pass. A test whose frontmatter cannot be read
    // counts.
    let printed = ran.stdout();
    let rows: Vec<&str> = printed
        .lines()
        .filter(|line| line.starts_with('|'))
        .collect();
    assert_snapshot!("conformance_on_the_console", rows.join("\n"));
    assert_snapshot!(
        "conformance_in_markdown",
        without_date(&tree.redact(&fs::read_to_string(markdown).unwrap()))
    );
    tree.run(&["--conformance", file.to_str().unwrap(), "built-ins"]);
    let summary = json(&file);
    assert_eq!(summary["areas"]["built-ins/Array"]["passed"], 8);
    assert_eq!(summary["total"]["tests"], 13);
}

#[test]
fn nothing_is_left_behind() {
    let tree = checkout();
    let tmp = tree.path("tmp");
    fs::create_dir(&tmp).unwrap();
    let output = tree
        .command(&["--no-history", "language"])
        .env("TMPDIR", &tmp)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(fs::read_dir(&tmp).unwrap().count(), 0);
}

/// The reaper removes what a killed runner cannot.
#[test]
fn nothing_is_left_behind_by_a_runner_that_was_killed() {
    let tree = checkout();
    let tmp = tree.path("tmp");
    let shell = tree.path("jsc");
    fs::create_dir(&tmp).unwrap();
    // The runner is killed while it starts this engine. The portable backend learns of a process
    // only after its start, so there the engine ends by itself, at the broken pipe.
    let hang = if cfg!(feature = "portable") {
        "while echo; do sleep 0.1; done"
    } else {
        "exec sleep 1000"
    };
    fs::write(&shell, format!("#!/bin/sh\n{hang}\n")).unwrap();
    fs::set_permissions(&shell, fs::Permissions::from_mode(0o755)).unwrap();
    let args = [
        "--no-history",
        "--shell",
        shell.to_str().unwrap(),
        "built-ins/Array/pass",
    ];
    let mut runner = tree
        .command(&args)
        .env("TMPDIR", &tmp)
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let files = || fs::read_dir(&tmp).unwrap().count();
    until("a file is put together", || files() > 0);
    runner.kill().unwrap();
    runner.wait().unwrap();
    until("it is gone", || files() == 0 && tree.processes().is_empty());
}

#[test]
fn a_harness_file_that_silences_print_fails_no_correct_test_and_hides_no_failure() {
    let tree = checkout();
    tree.file("harness/sm/non262.js", "function print() {}");
    let negative = "negative:\n  phase: parse\n  type: SyntaxError\n";
    for (matter, code, exit_code) in [
        ("", "assert(true);", 0),
        ("", "assert(false);", 1),
        (negative, "var = ;", 0),
        (negative, "var valid;", 1),
    ] {
        tree.file(
            "test/staging/sm/silent.js",
            format!("/*---\nincludes: [sm/non262.js]\n{matter}---*/\n{code}"),
        );
        let ran = tree.run(&["staging/sm/silent"]);
        assert_eq!(ran.code(), Some(exit_code), "{code}: {}", ran.all());
    }
}

#[test]
fn tests_are_chosen_by_path_and_by_feature() {
    let tree = checkout();
    let count = |args: &[&str]| {
        let ran = tree.run(&[&["--list"], args].concat());
        assert_eq!(ran.code(), Some(0), "{}", ran.all());
        ran.stdout().lines().count()
    };
    let all = count(&[]);
    assert_eq!(count(&["test"]), all);
    assert_eq!(count(&["test/language", "built-ins"]), all);
    assert_eq!(
        count(&["test262/built-ins/Array/*"]),
        count(&["test/built-ins/Array/"])
    );
    assert_eq!(count(&["test/built-ins/Array/pass.js"]), 2);
    // A test whose frontmatter cannot be read is never left out: it fails.
    assert_eq!(count(&["--features=class"]), 2 + 1);
    assert_eq!(count(&["--features=+class,-class"]), 1);
    assert_eq!(count(&["--features", "-class"]), all - 2);
    let unknown = tree.run(&["--features=+klass"]);
    assert_eq!(unknown.code(), Some(2), "{}", unknown.all());
    assert!(
        unknown.stderr().contains("did you mean 'class'?"),
        "{}",
        unknown.stderr()
    );
    let nothing = tree.run(&["test/built-ins/Aray"]);
    assert_eq!(nothing.code(), Some(2), "{}", nothing.all());
    assert!(
        nothing
            .stderr()
            .contains("no test matches 'test/built-ins/Aray'"),
        "{}",
        nothing.stderr()
    );
}

#[test]
fn listings_say_which_tests_are_skipped_and_why() {
    let tree = checkout();
    let ran = tree.run(&["--list-format=json", "language"]);
    let lines: Vec<serde_json::Value> = ran
        .stdout()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let of = |name: &str| lines.iter().find(|line| line["name"] == name).unwrap();
    assert!(
        of("language/agent")["skipped"]["rule"]
            .as_str()
            .unwrap()
            .contains("no agents")
    );
    assert_eq!(of("language/module/imports")["skipped"], false);
    let argv = of("language/module/imports")["argv"].as_array().unwrap();
    let words: Vec<&str> = argv.iter().filter_map(|word| word.as_str()).collect();
    assert_eq!(
        words,
        [
            "runner",
            "shell",
            "--test262",
            "%{compiled-harness}",
            "--module",
            "%{compiled}"
        ]
    );
    assert_eq!(of("language/runtime")["timeout"], 10.0);
}

#[test]
fn a_status_file_in_the_root_says_what_is_expected() {
    let tree = checkout();
    tree.file(
        "test262.status",
        "[[ALWAYS, {'built-ins/Array/fail': [FAIL], 'built-ins/Array/no-such': [FAIL]}]]",
    );
    let ran = tree.run(&[
        "--no-history",
        "--warn-unused",
        "built-ins/Array/fail",
        "built-ins/Array/pass",
    ]);
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    assert!(
        ran.all()
            .contains("'built-ins/Array/no-such' (ALWAYS) matches no test"),
        "{}",
        ran.all()
    );
}

#[test]
fn a_checkout_without_its_harness_is_refused() {
    let tree = checkout();
    fs::remove_dir_all(tree.path("harness")).unwrap();
    let ran = tree.run(&["--list"]);
    assert_eq!(ran.code(), Some(5), "{}", ran.all());
    assert!(
        ran.stderr()
            .contains("looks like test262, but has no harness/assert.js"),
        "{}",
        ran.stderr()
    );
}

#[test]
fn an_unknown_shell_needs_its_kind() {
    let tree = checkout();
    let shell = fake_shell(&tree);
    let shell = shell.to_str().unwrap();
    let ran = tree.run(&["--shell", shell]);
    assert_snapshot!("unknown_shell", tree.transcript(&ran));
    let odd = tree.run(&["--shell", shell, "--host", "nodejs"]);
    assert_snapshot!("unknown_host", tree.transcript(&odd));
    tree.file("broken.toml", "can-block = 3\n");
    let broken = tree.path("broken.toml");
    let broken = tree.run(&["--shell", shell, "--host", broken.to_str().unwrap()]);
    assert_snapshot!("broken_host_file", tree.transcript(&broken));
    fs::set_permissions(shell, fs::Permissions::from_mode(0o644)).unwrap();
    let unusable = tree.run(&["--shell", shell, "--host", "d8"]);
    assert_snapshot!("shell_that_is_not_executable", tree.transcript(&unusable));
}

#[test]
fn a_host_file_is_all_that_another_shell_takes() {
    let tree = checkout();
    let shell = fake_shell(&tree);
    let host = tree.path("fake.toml");
    let kept = tree.path("kept");
    let args = [
        "--shell",
        shell.to_str().unwrap(),
        "--host",
        host.to_str().unwrap(),
        "--keep-compiled",
        kept.to_str().unwrap(),
        "built-ins/Array/pass",
        "built-ins/Array/fail",
        "language/module/imports",
    ];
    let (ran, found) = outcomes(&tree, &args);
    assert_eq!(ran.code(), Some(1), "{}", ran.all());
    assert_eq!(
        found.values().filter(|passed| **passed).count(),
        2,
        "{}",
        ran.all()
    );
    assert!(
        ran.stdout().contains("uncaught TypeError: no\n"),
        "{}",
        ran.all()
    );
    assert!(ran.stdout().contains("1 skipped by "), "{}", ran.all());
    let file = fs::read_to_string(kept.join("built-ins/Array/pass.strict.js")).unwrap();
    assert!(
        file.starts_with("\"use strict\";\n// the prelude\nfunction assert("),
        "{file}"
    );
    assert!(file.contains("assert.sameValue(1, 1);\n\n;("), "{file}");
    let sloppy = fs::read_to_string(kept.join("built-ins/Array/pass.sloppy.js")).unwrap();
    assert_eq!(
        file.strip_prefix("\"use strict\";\n"),
        Some(sloppy.as_str())
    );
}

/// The command in the report of a failure runs one half on the engine itself. It used to run both
/// on `runner`.
#[test]
fn the_command_of_a_failure_runs_its_half_alone() {
    check_command_of_failure("builtin");
}

#[test]
#[ignore = "needs node"]
fn the_command_of_a_failure_runs_its_half_alone_on_node() {
    check_command_of_failure("node");
}

fn check_command_of_failure(shell: &str) {
    let tree = checkout();
    let source = fs::read_to_string(tree.path("test/built-ins/Array/fail.js")).unwrap();
    let line = 1 + source
        .lines()
        .position(|line| line.contains("sameValue(1, 2)"))
        .unwrap();
    let place = format!("test/built-ins/Array/fail.js:{line}: error: ");
    let report = tree.path("r.json");
    let args = [
        "--no-history",
        "--shell",
        shell,
        "--json-test-results",
        report.to_str().unwrap(),
        "built-ins/Array/fail",
    ];
    let ran = tree.run(&args);
    let out = ran.stdout();
    let commands: Vec<&str> = out
        .lines()
        .filter_map(|line| line.strip_prefix("Command: "))
        .collect();
    assert_eq!(commands.len(), 1, "{}", ran.all());
    assert_eq!(out.matches(&place).count(), 1, "{place}: {}", ran.all());
    for command in commands {
        assert!(!command.contains("--root"), "{command}");
        let direct = Ran(Command::new("/bin/sh")
            .args(["-c", command])
            .output()
            .unwrap());
        assert_eq!(direct.code(), Some(1), "{}", direct.all());
        let error = "Test262:Uncaught:runtime:Test262Error: 1 is not 2";
        assert!(direct.all().contains(error), "{}", direct.all());
    }
    // The file with the results may be read on another machine, so its commands need no file of
    // this run.
    let again = json(&report)["results"][1]["command"]
        .as_str()
        .unwrap()
        .to_owned();
    let again = Ran(tree.shell(&again));
    assert!(
        again.stdout().contains("1 test: 1 failed ("),
        "{}",
        again.all()
    );
}

#[test]
fn what_a_kept_test_imports_lies_beside_it() {
    let tree = checkout();
    let kept = tree.path("kept");
    let ran = tree.run(&[
        "--no-history",
        "--keep-compiled",
        kept.to_str().unwrap(),
        "language/import",
        "-v",
    ]);
    assert_eq!(ran.code(), Some(0), "{}", ran.all());
    let shown = ran.stdout();
    let command = shown
        .lines()
        .find_map(|line| line.strip_prefix("# "))
        .unwrap();
    let output = Command::new("/bin/sh")
        .arg("-c")
        .arg(command)
        .output()
        .unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "Test262:AsyncTestComplete\n"
    );
}

#[test]
fn reports_name_halves() {
    let tree = checkout();
    let report = tree.path("report.json");
    tree.run(&[
        "--no-history",
        "--json-test-results",
        report.to_str().unwrap(),
        "built-ins/Array/fail",
    ]);
    let report = json(&report);
    let text = report.to_string();
    assert!(text.contains("test262/built-ins/Array/fail"), "{text}");
    assert!(
        text.contains("\"built-ins/Array/fail.strict.js\"") && !text.contains("%{"),
        "{text}"
    );
}

#[test]
fn one_mode_runs_each_file_once_and_writes_nothing_of_the_other_mode() {
    let tree = checkout();
    let tests = ["fail", "only-strict", "pass"].map(|name| format!("built-ins/Array/{name}"));
    let list = tree.path("known.txt").display().to_string();
    let mut words = vec!["--one-mode", "--write-expectations", &list];
    words.extend(tests.iter().map(String::as_str));
    let (ran, found) = outcomes(&tree, &words);
    let strict: Vec<bool> = found.keys().map(|name| name.ends_with(" strict")).collect();
    assert_eq!(strict, [false, true, false], "{}", ran.all());
    assert_output(&ran, 0, &["+ test262/built-ins/Array/fail (sloppy) FAIL"]);

    // What a list knows of the other mode is not lost.
    tree.file("known.txt", "test262/built-ins/Array/fail FAIL\n");
    outcomes(&tree, &words);
    assert_output(
        &tree.run(&[&tests[0], "--expectations", &list]),
        0,
        &["2 known failures"],
    );
}

#[test]
fn no_report_is_written_to_the_name_of_a_test() {
    let tree = checkout();
    for option in [
        "--conformance",
        "--events",
        "--html",
        "--json-report",
        "--junit",
        "--logfile",
        "--wptreport",
    ] {
        for name in ["built-ins/Array", "built-ins/Array/pass"] {
            let ran = tree.subcommand(&[option, name]);
            assert_output(&ran, 2, &["which selects tests"]);
            assert!(!tree.path("built-ins").exists(), "{option} {name}");
        }
    }
    // This word is only a part of a name.
    let ran = tree.subcommand(&["--junit", "pass", "built-ins/Array/pass"]);
    assert_output(&ran, 0, &[]);
}

#[test]
fn a_word_that_names_tests_is_no_list_to_write() {
    let tree = checkout();
    let test = "test/built-ins/Array/pass.js";
    let source = support::runs::text(&tree, test);
    for word in ["built-ins/Array", "only-strict", test] {
        let ran = tree.subcommand(&["language/parse", "--write-expectations", word]);
        assert_output(&ran, 2, &["which selects tests"]);
    }
    assert_eq!(support::runs::text(&tree, test), source);
}

#[test]
fn a_test_that_is_edited_during_a_run_is_judged_by_its_new_frontmatter() {
    for (matter, code, shown) in [
        (
            "flags: [onlyStrict]\nnegative:\n  phase: runtime\n  type: TypeError",
            0,
            "2 passed",
        ),
        ("flags: [noStrict]", 1, "was edited during the run"),
    ] {
        let tree = checkout();
        let strict = "/*---\nflags: [onlyStrict]\n---*/\n";
        tree.file("test/edit/a.js", format!("{strict}// EDITS"));
        tree.file("test/edit/b.js", strict);
        tree.file(
            "new.js",
            format!("/*---\n{matter}\n---*/\nthrow new TypeError();"),
        );
        tree.program(
            "prefix",
            "#!/bin/sh\ngrep -qsI EDITS -- \"$@\" && cp new.js test/edit/b.js\nexec \"$@\"",
        );
        let ran = tree.run(&["-j1", "--command-prefix=./prefix", "edit"]);
        assert_output(&ran, code, &[shown]);
        assert_ne!(
            fs::read_to_string(tree.path("test/edit/b.js")).unwrap(),
            strict
        );
    }
}
