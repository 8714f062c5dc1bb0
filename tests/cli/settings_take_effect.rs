//! Every setting takes effect, is refused, or gets a warning.

use flotilla_options::{DeclaredOption, OptionGroup, all, keys};
use flotilla_plan::request::{BuildOptions, InvocationOptions};
use flotilla_suites::{NodeOptions, SelectOptions, SuiteOptions, V8Options};
use support::{Fixture, Ran, assert_output};

use crate::suite_independence::add_suites;

/// The options that may leave a listing unchanged. Each has tests of its own.
const EXCEPTIONS: &[&str] = &[
    // These change how tests run, not their commands.
    "abort-on-timeout",
    "isolate-network",
    "no-warm",
    "warm",
    "warm-check",
    "always-cold",
    "max-output",
    "memory-limit",
    "temp-dir",
    "no-fork-server",
    // These need a history, or marks and conditions in the suite's expectations.
    "flaky-tests",
    "build-type",
    "dont-skip-slow-simulator-tests",
    "arch",
];

/// Returns the rows of the grid. A new option in these groups is included automatically.
fn options() -> Vec<DeclaredOption> {
    let mut options = [all(SuiteOptions::OPTIONS), all(SelectOptions::OPTIONS)].concat();
    options.retain(|option| ["host", "shell_dir", "variants"].contains(&option.field));
    [
        options,
        all(BuildOptions::OPTIONS),
        all(InvocationOptions::OPTIONS),
    ]
    .concat()
}

/// Returns a value that is not the default, as TOML.
fn value(key: &str) -> &'static str {
    match key {
        "always-cold" | "extra-flags" | "node-args" => "['--fast']",
        "arch" => "'arm64'",
        "arch-and-mode" => "'arm64.debug'",
        "build-type" => "'fips'",
        "command-prefix" => "'nice'",
        "features" => "'+Temporal'",
        "flaky-tests" => "'skip'",
        "host" => "'qjs'",
        "max-output" | "memory-limit" | "random-seed" | "timeout" | "warm-check" => "77",
        "mode" => "'debug'",
        "outdir" | "sancov-dir" | "shell-dir" | "temp-dir" => "'other'",
        "shell" => "'other/d8'",
        "skip-tests" => "'test-a'",
        "special-command" => "'nice@'",
        "variants" => "'default,jit'",
        _ => "true",
    }
}

fn run(tree: &Fixture, words: &str) -> Ran {
    let mut command = tree.in_environment(support::runner_path());
    command
        .args(words.split_whitespace())
        .current_dir(tree.path(""));
    Ran(command.output().unwrap())
}

/// Checks one column of the grid. With `tests`, a profile gets no warnings, so it is not tried.
/// `foreign` are the options of other layouts, which must be reported.
fn check_column(tree: &Fixture, settings: &str, tests: &str, foreign: &[String]) {
    add_suites(tree);
    tree.file("262/features.txt", "Temporal\n");
    tree.program("other/d8", "#!/bin/sh");
    let list = |profile: &str, option: &str| {
        let file = format!(
            "random-seed = 1\nvariant-flags.jit = ['--jit']\n{settings}\n[profile.p]\n{profile}"
        );
        tree.file("runner.toml", file);
        run(tree, &format!("list --json --profile=p {tests} {option}"))
    };
    let usual = list("", "");
    assert_output(&usual, 0, &[]);
    let mut silent = Vec::new();
    for option in support::sample(options()) {
        let key = option.key();
        let mut cells = Vec::new();
        if !option.rule.key_only {
            let typed = format!("--{key}={}", value(&key).trim_matches(['[', '\'', ']']));
            cells.push(list("", typed.trim_end_matches("=true")));
        }
        if !option.rule.command_line_only && tests.is_empty() {
            cells.push(list(&format!("{key} = {}", value(&key)), ""));
        }
        for ran in cells {
            let stderr = ran.stderr().replace('`', "").replace('_', "-");
            assert!(
                !stderr.contains("a value is required") && !stderr.contains("invalid type"),
                "{key} needs a row in `value`"
            );
            let has_effect = ran.code() != Some(0) || ran.stdout() != usual.stdout();
            let is_unused = stderr.contains(&format!("{key} has no effect"));
            assert!(is_unused || !foreign.contains(&key), "{key}: {stderr}");
            assert!(!(is_unused && has_effect), "{key}: {}", ran.all());
            if !has_effect && !stderr.contains(&key) && !EXCEPTIONS.contains(&key.as_str()) {
                silent.push(key.clone());
            }
        }
    }
    assert_eq!(silent, [""; 0], "{settings} {tests}");
}

#[test]
fn grid_of_v8() {
    let tree = Fixture::with(&[("a", "// Files: test/mjsunit/a.js")]);
    check_column(&tree, "", "", &keys::<NodeOptions>());
    check_column(&tree, "test262 = '262'", "test262", &keys::<NodeOptions>());
}

#[test]
fn grid_of_node() {
    let tree = Fixture::node(&[("parallel/test-a.js", ""), ("parallel/test-b.js", "")]);
    check_column(&tree, "", "", &keys::<V8Options>());
    check_column(&tree, "test262 = '262'", "test262", &keys::<V8Options>());
}

#[test]
fn grid_of_plain_projects() {
    let foreign = [keys::<V8Options>(), keys::<NodeOptions>()].concat();
    for settings in ["test262 = '262'", "wpt = 'web'"] {
        check_column(&Fixture::empty(), settings, "", &foreign);
    }
    for suite in [
        "files = '*.js'\nvariants = true\ncommand = '{shell} {flags} {seed} {file}'",
        "files = '*.js'\ncommand = 'sh {file}'",
        r#"kind = 'list'
           records = true
           list = ['echo', '{{"name": "a", "command": ["true"]}}']"#,
    ] {
        let tree = project("", "");
        tree.file("test/s/suite.toml", suite);
        check_column(&tree, "", "", &foreign);
    }
}

/// Returns a project with one empty test, whose engine is `build/e`.
fn project(settings: &str, suite: &str) -> Fixture {
    let tree = Fixture::empty();
    tree.program("build/e", "#!/bin/sh");
    tree.program("asan/e", "#!/bin/false");
    tree.file("runner.toml", format!("shell = 'build/e'\n{settings}"));
    tree.file("test/s/suite.toml", format!("files = '*.js'\n{suite}"));
    tree.file("test/s/a.js", "");
    tree
}

#[track_caller]
fn passes_silently(ran: &Ran) {
    assert_eq!((ran.code(), ran.stderr().as_str()), (Some(0), ""));
}

#[test]
fn lost_flags_and_files_are_an_error_or_for_an_override_a_warning() {
    let command = "command = '{shell} {file}'";
    let overriding = format!("[[override]]\nfiles = 'a.js'\n{command}");
    for (keys, source, message) in [
        ("flags = ['-x']", "", "has no {flags}"),
        ("directives = '//'", "// Flags: -x", "has no {flags}"),
        ("directives = '//'", "// Files: a.js", "has no {files}"),
        (
            "[[expect]]\ntests = 'a'\nflags = ['-x']",
            "",
            "has no {flags}",
        ),
    ] {
        for (suite, code) in [
            (format!("{command}\n{keys}"), 1),
            (format!("{keys}\n{overriding}"), 0),
        ] {
            let tree = project("", &suite);
            tree.file("test/s/a.js", source);
            assert_output(&run(&tree, ""), code, &[message]);
        }
    }
    let tree = project("", &format!("directives = '//'\n{overriding}"));
    tree.file("test/s/b.js", "// Flags: -x");
    passes_silently(&run(&tree, ""));
    passes_silently(&run(&tree, "s/b --extra-flags=-x"));
    assert_output(
        &run(&tree, "--extra-flags=-x"),
        0,
        &["s/a runs without its flags"],
    );
    tree.program("build/e", "#!/bin/sh\ncase $1 in *a.js) exit 1; esac");
    assert_output(
        &run(&tree, "--extra-flags=-x"),
        1,
        &["s/a runs without its flags", "1 failed"],
    );
}

#[test]
fn only_typed_retries_apply_to_a_search_for_flaky_tests() {
    for tree in [
        project("retries = 2", ""),
        project("", "[[expect]]\ntests = 'a'\nretries = 2"),
    ] {
        tree.program("build/e", "#!/bin/sh\n[ $FLOTILLA_ATTEMPT = 2 ]");
        for (words, code) in [
            ("", 0),
            ("--stress 2", 1),
            ("--until-fail", 1),
            ("--stress 2 --retries 1", 0),
        ] {
            assert_output(&run(&tree, words), code, &[]);
        }
    }
}

#[test]
fn a_typed_option_is_an_error_unless_some_suite_can_use_it() {
    let tree = project("variant-flags.jit = ['-x']", "command = 'sh {file}'");
    let options = [
        "--shell=asan/e",
        "--outdir=build",
        "--extra-flags=-x",
        "--variants=jit",
        "--exhaustive-variants",
    ];
    for option in options.iter().chain(&["--gc-stress", "--node-args=-x"]) {
        assert_output(
            &run(&tree, option),
            2,
            &["no suite of this project can use"],
        );
    }
    passes_silently(&run(&tree, "--variants=default"));
    let without_shell = project("", "");
    without_shell.file("runner.toml", "");
    assert_output(
        &run(&without_shell, "--outdir=asan"),
        2,
        &["only --shell chooses the engine"],
    );

    tree.file("test/other/suite.toml", "files = '*.js'\nvariants = true");
    for option in options {
        assert_output(
            &run(&tree, &format!("s {option}")),
            0,
            &["warning", "1 passed"],
        );
    }
    // The header only names the variants that run.
    assert!(
        !run(&tree, "s --exhaustive-variants")
            .stdout()
            .contains("jit")
    );
}

#[test]
fn a_run_of_all_suites_fails_unless_one_that_it_cannot_reach_is_waived() {
    for (file, waivers) in [
        (
            "test/group/t/suite.toml",
            ["--missing=skip", "--exclude=group", "s"],
        ),
        (
            "tests/t/suite.toml",
            ["--missing=skip", "--test-root=test", "s"],
        ),
    ] {
        let tree = project("", "");
        tree.file(file, "files = '*.js'");
        assert_output(&run(&tree, ""), 1, &["1 passed", "Excluded: "]);
        for words in waivers {
            assert_output(&run(&tree, words), 0, &["1 passed"]);
        }
    }
}

#[test]
fn a_comparison_needs_something_to_compare_with() {
    for key in ["compare = 'lines'", "stream = 'stderr'"] {
        let tree = project("", &format!("[judge]\n{key}"));
        assert_output(&run(&tree, ""), 5, &["suite.toml:3", "add `expected`"]);
    }
}

#[test]
fn a_pattern_for_all_suites_gets_a_warning() {
    let tree = project("", "");
    tree.file("known-failures.txt", "s/* SLOW\n*/a SLOW\n");
    assert_output(
        &run(&tree, ""),
        0,
        &["known-failures.txt:2", "name of a suite"],
    );
}

#[test]
fn a_disabled_network_does_not_silently_disable_a_higher_layers_workers() {
    let tree = project("network = false", "");
    let mut command = tree.in_environment(support::runner_path());
    command
        .current_dir(tree.path(""))
        .env("FLOTILLA_RUNNER__LAUNCH__COMMANDS", "false");
    assert_output(
        &Ran(command.output().unwrap()),
        0,
        &["also disables [launch]"],
    );
    passes_silently(&Ran(command.arg("--no-network").output().unwrap()));
}

#[test]
fn a_placeholder_in_a_comment_is_not_a_use() {
    let tree = Fixture::empty();
    tree.file("test/s/a.sh", "");
    for (rest, is_used) in [
        ("# {shell} is --shell", false),
        ("\nsetup = '{shell}'", true),
    ] {
        tree.file(
            "test/s/suite.toml",
            format!("files = '*.sh'\ncommand = 'sh {{file}}' {rest}"),
        );
        let ran = tree.subcommand(&["--shell=/bin/true"]);
        assert_eq!(ran.stderr().contains("--shell"), !is_used, "{}", ran.all());
    }
}

#[test]
fn builds_without_an_engine_have_separate_histories() {
    let tree = project("", "command = '{build}/e {file}'");
    tree.file("runner.toml", "");
    assert_output(&run(&tree, "--outdir asan"), 1, &["1 failed"]);
    passes_silently(&run(&tree, ""));
    assert_output(
        &run(&tree, "--outdir ./asan/ --rerun-failed"),
        1,
        &["1 failed"],
    );
    assert_output(
        &run(&tree, "--outdir build,asan"),
        2,
        &["use one run for each build"],
    );
}

#[test]
fn builds_that_share_an_engine_have_separate_histories() {
    let tree = project("", "command = '{shell} {build}/e {file}'");
    let on_sh = |words: &str| run(&tree, &format!("--shell sh {words}"));
    tree.file("asan/e", "exit 1");
    assert_output(&on_sh("--outdir asan"), 1, &["1 failed"]);
    assert_output(&on_sh("--outdir build"), 0, &["1 passed"]);
    assert_output(&on_sh("--outdir asan --rerun-failed"), 1, &["1 failed"]);
}

#[test]
fn the_two_usual_build_directories_have_separate_histories() {
    let tree = project("", "command = '{build}/e {file}'");
    tree.file("runner.toml", "");
    tree.program("out/e", "#!/bin/false");
    assert_output(&run(&tree, ""), 1, &["1 failed"]);
    passes_silently(&run(&tree, "--outdir build"));
    assert_output(&run(&tree, "--outdir out --rerun-failed"), 1, &["1 failed"]);
}

#[test]
fn a_tilde_is_the_home_directory_before_a_path_is_checked() {
    let home = Fixture::empty();
    home.program("bin/e", "#!/bin/sh\nexit 1");
    let with = |settings: &str, words: &str| {
        let tree = project("", "");
        tree.file("runner.toml", settings);
        let mut command = support::runs::command(&tree, words);
        let ran = Ran(command.env("HOME", home.root()).output().unwrap());
        assert!(!tree.path("~").exists());
        ran
    };
    assert_output(&with("shell = '~/bin/e'", ""), 1, &["1 failed"]);
    assert_output(
        &with("", "--shell=~/bin/e --junit=~/r.xml"),
        1,
        &["1 failed"],
    );
    assert!(home.path("r.xml").exists());
    // The project's `runner.toml` comes from the repository, so it must not access the user's home
    // directory.
    assert_output(
        &with("junit = '~/r.xml'", ""),
        2,
        &["must stay below the root"],
    );
    assert_output(&with("inputs = '~/bin'", ""), 2, &["mode 0600"]);
}

#[test]
fn an_explicitly_selected_test_is_reported_if_the_exclude_setting_skips_it() {
    for exclusion in ["s/b", "s/b*", "s/b (default)", "s"] {
        let tree = project(&format!("exclude = '{exclusion}'"), "");
        tree.file("test/s/b.js", "");
        tree.file("test/t/suite.toml", "files = '*.js'");
        tree.file("test/t/c.js", "");
        passes_silently(&run(&tree, ""));
        for named in ["s/b", "test/s/b.js", "s/b --run-skipped"] {
            assert_output(
                &run(&tree, &format!("t/c {named}")),
                0,
                &["skipped: s/b: the setting `exclude`", "1 passed, 1 skipped"],
            );
        }
        assert_output(&run(&tree, "s/b"), 2, &["the setting `exclude`"]);
        assert_output(&run(&tree, "why s/b"), 0, &["the setting `exclude`"]);
        assert_output(&run(&tree, "history"), 0, &["t/c"]);
        if exclusion == "s" {
            assert_output(
                &run(&tree, "s t"),
                0,
                &["s is left out by the setting `exclude`"],
            );
        } else {
            passes_silently(&run(&tree, "s t"));
        }
    }
}
