//! A suite behaves the same regardless of the tree's layout and of which other suites run with it.

use serde_json::Value;
use support::{Fixture, assert_output};

/// The suites that any layout can contain.
const SUITES: [&str; 3] = ["own", "test262", "wpt"];

const OPTION_SETS: [&str; 10] = [
    "",
    "--mode=debug",
    "--mode=debug --asan",
    "--arch=arm64",
    "--gc-stress --isolates",
    "--timeout=7",
    "--extra-flags=--fast",
    "--command-prefix=nice",
    "--expectations=known.txt",
    "--run-skipped --one-mode",
];

/// Adds the files of all three suites to a tree. Options, or the name of a directory, then make
/// each of them count.
pub fn add_suites(tree: &Fixture) {
    let suite = "kind = 'files'\nfiles = '*.js'\ncommand = '{shell} {flags} {file}'\n\
        [[expect]]\ntests = 'slow'\noutcomes = 'SLOW'\n\
        [[expect]]\ntests = 'odd'\nwhen = 'mode == debug or arch == arm64'\noutcomes = 'SKIP'";
    tree.file("own/suite.toml", suite);
    for name in ["plain", "slow", "odd"] {
        tree.file(&format!("own/{name}.js"), "");
    }
    for file in ["harness/assert.js", "harness/sta.js", "features.txt"] {
        tree.file(&format!("262/{file}"), "");
    }
    for name in ["language/a", "local/b"] {
        tree.file(&format!("262/test/{name}.js"), "/*---\n---*/");
    }
    tree.file("web/resources/testharness.js", support::wpt::HARNESS);
    tree.file("web/url/a.any.js", "");
    let known = "own/plain FAIL\nlanguage/a FAIL\nlocal/b SKIP\nwpt/url/a.any TIMEOUT\n";
    tree.file("known.txt", known);
}

/// Lists the tests of `suite` as JSON, in a project that has `present` of the three suites.
fn listing(tree: &Fixture, present: &[&str], suite: &str, options: &str) -> Vec<Value> {
    let _ = std::fs::remove_dir_all(tree.path("test/own"));
    let mut words = vec![
        "list",
        "--json",
        "--random-seed=1",
        "--shell=builtin",
        suite,
    ];
    words.extend(options.split_whitespace());
    for name in present {
        match *name {
            "own" => support::copy(&tree.path("own"), &tree.path("test/own")),
            "test262" => words.push("--test262=262"),
            _ => words.push("--wpt=web"),
        }
    }
    let ran = tree.subcommand(&words);
    assert_output(&ran, 0, &[suite]);
    support::runs::lines(&ran.stdout())
}

#[test]
fn a_suite_does_not_depend_on_its_neighbors() {
    let tree = Fixture::empty();
    add_suites(&tree);
    for suite in SUITES {
        let others = Vec::from_iter(SUITES.into_iter().filter(|other| *other != suite));
        for options in support::sample(OPTION_SETS) {
            let alone = listing(&tree, &[suite], suite, options);
            for neighbors in [&others[..1], &others[1..], &others] {
                let present = [neighbors, &[suite]].concat();
                let together = listing(&tree, &present, suite, options);
                assert_eq!(together, alone, "{suite} among {present:?}: {options}");
            }
        }
    }
}

#[test]
fn every_layout_runs_its_own_suites_and_those_that_options_name() {
    for (tree, own) in [
        (Fixture::with(&[("a", "")]), "mjsunit/a"),
        (
            Fixture::node(&[("parallel/test-a.js", "")]),
            "parallel/test-a",
        ),
    ] {
        add_suites(&tree);
        let ran = tree.subcommand(&["list", "--test262=262", "--wpt=web"]);
        assert_output(&ran, 0, &[own, "test262/language/a", "wpt/url/a.any"]);
    }
}

#[test]
fn test262_gets_the_flags_of_a_variant_of_v8() {
    let tree = Fixture::new();
    add_suites(&tree);
    let listed = listing(&tree, &["test262"], "test262", "--variants=stress");
    assert!(listed[0]["argv"].to_string().contains("--stress-opt"));
}

#[test]
fn a_project_defines_variants_for_its_suites() {
    let tree = Fixture::empty();
    add_suites(&tree);
    let suite = "kind = 'files'\nfiles = '*.js'\nvariants = true\n[[expect]]\ntests = 'a'\nwhen = 'variant == ion'";
    tree.file("test/jit/suite.toml", suite);
    tree.file("test/jit/a.js", "");
    tree.file("test/own/suite.toml", "kind = 'files'\nfiles = '*.js'");
    tree.file("test/own/a.js", "");
    let settings = "test262 = '262'\nwpt = 'web'\n[variant-flags]\n";
    tree.file("runner.toml", format!("{settings}ion = ['--ion-eager']"));
    let list = |variants| tree.subcommand(&["list", "--json", "--variants", variants]);
    assert!(!list("default").stdout().contains("--ion-eager"));

    let ran = list("ion");
    assert_output(&ran, 0, &["--variants is ignored in own"]);
    let mut suites = Vec::new();
    for line in ran
        .stdout()
        .lines()
        .filter(|line| line.contains(r#""skipped":false"#))
    {
        let test: Value = serde_json::from_str(line).unwrap();
        let has_flag = test["argv"].to_string().contains("--ion-eager");
        assert_eq!(has_flag, test["suite"] != "own", "{test}");
        assert!(test["suite"] != "jit" || test["expected"][0] == "FAIL");
        suites.push(test["suite"].as_str().unwrap().to_owned());
    }
    suites.sort();
    suites.dedup();
    assert_eq!(suites, ["jit", "own", "test262", "wpt"]);
    assert_output(
        &list("exhaustive"),
        0,
        &[r#""variant":"ion""#, r#""variant":"default""#],
    );

    for (table, message) in [
        ("default = ['-x']", "is built in"),
        ("'a,b' = []", "the name of a variant"),
    ] {
        tree.file("runner.toml", format!("{settings}{table}"));
        assert_output(&list("default"), 2, &["[variant-flags]", message]);
    }
}

#[test]
fn an_option_replaces_a_checkouts_own_suite() {
    let tree = Fixture::new();
    add_suites(&tree);
    tree.file("test/test262/test262.status", "[]");
    tree.file("test/test262/data/test/of-v8.js", "/*---\n---*/");
    let ran = tree.subcommand(&[
        "--list",
        "-v",
        "--shell=builtin",
        "--test262=262",
        "test262",
    ]);
    let note = "--test262 replaces the suite in test/test262";
    assert_output(&ran, 0, &[note, "test262/language/a"]);
    assert!(!ran.all().contains("of-v8"));
}

#[test]
fn two_suites_of_one_name_are_an_error() {
    let tree = Fixture::empty();
    add_suites(&tree);
    support::copy(&tree.path("own"), &tree.path("test/wpt"));
    let ran = tree.subcommand(&["list", "--wpt=web"]);
    assert_output(&ran, 2, &["--wpt", "test/wpt/suite.toml", "rename one"]);
}

#[test]
fn a_condition_of_v8_is_an_error_in_a_plain_project() {
    let tree = Fixture::empty();
    let suite = "kind = 'files'\nfiles = '*.js'\n[[expect]]\ntests = 'a'\nwhen = 'is_clang'\noutcomes = 'SKIP'";
    tree.file("test/own/suite.toml", suite);
    tree.file("test/own/a.js", "");
    let names = "can use only arch, byteorder, mode, system and variant";
    assert_output(
        &tree.run(&[]),
        5,
        &["test/own/suite.toml:5", "is_clang", names],
    );
}

#[test]
fn a_setting_that_no_suite_uses_is_not_reported_and_has_no_history_of_its_own() {
    let tree = Fixture::empty();
    add_suites(&tree);
    support::copy(&tree.path("own"), &tree.path("test/own"));
    tree.file("runner.toml", "gc-stress = true\nworker = true\n");
    let ran = tree.run(&["own"]);
    assert!(!ran.all().contains("no effect"), "{}", ran.all());
    let history = tree.subcommand(&["history", "--json"]);
    assert_output(&history, 0, &["own/plain"]);
    assert!(!history.all().contains("--gc-stress"), "{}", history.all());
}

#[test]
fn an_option_of_v8_is_suggested_only_in_its_checkouts() {
    let suggests = |tree: &Fixture| {
        let mut command = tree.command(&["--gc-stres-"]);
        let output = command.current_dir(tree.path("")).output().unwrap();
        String::from_utf8_lossy(&output.stderr).contains("'--gc-stress'")
    };
    assert!(suggests(&Fixture::new()));
    assert!(!suggests(&Fixture::empty()));
}

/// Regression: with the root as the directory of suites, those in V8's format were left out without
/// a word.
#[test]
fn suites_in_the_format_of_v8_are_found_in_any_test_root() {
    let tree = Fixture::empty();
    add_suites(&tree);
    tree.file("mjsunit/mjsunit.status", "[]");
    tree.file("mjsunit/a.js", "");
    tree.file("runner.toml", "test-root = '.'");
    assert_output(&tree.subcommand(&["list"]), 0, &["mjsunit/a", "own/plain"]);
}

/// Regression: if `test` was itself a suite, any `testcfg.py` beside it turned the project into a
/// checkout of V8.
#[test]
fn a_directory_beside_the_only_suite_does_not_change_the_layout() {
    let tree = Fixture::empty();
    tree.file("test/suite.toml", "kind = 'files'\nfiles = '*.js'");
    tree.file("test/a.js", "");
    tree.file("tool/testcfg.py", "");
    let ran = tree.subcommand(&["list", "--gc-stress", "--json"]);
    assert_output(&ran, 0, &[r#"["runner","shell","test/a.js"]"#]);
}

/// Regression: the built-in shell was tested in its place.
#[test]
fn a_plain_project_runs_the_engine_of_a_build_of_v8() {
    let tree = Fixture::empty();
    add_suites(&tree);
    support::copy(&tree.path("own"), &tree.path("test/own"));
    tree.file("built/v8_build_config.json", "{}");
    tree.program("built/d8", "#!/bin/sh\nexit 1");
    assert_output(&tree.run(&["own/plain"]), 0, &["1 passed"]);
    assert_output(
        &tree.run(&["own/plain", "--outdir=built"]),
        1,
        &["1 failed"],
    );
}

#[test]
fn a_plain_project_names_what_it_passes_over_and_rejects_what_it_would_misread() {
    let tree = Fixture::empty();
    add_suites(&tree);
    support::copy(&tree.path("own"), &tree.path("test/own"));
    support::copy(&tree.path("262"), &tree.path("test/test262"));
    let list = |option| tree.subcommand(&["list", option]);
    assert_output(
        &list("--quickcheck"),
        0,
        &["own/plain", "run only with --test262 test/test262"],
    );
    assert_output(&list("--host=d8"), 0, &["--host has no effect"]);
    assert_output(&list("--arch=x86_64"), 2, &["expected one of", "x64"]);
    tree.file("runner.toml", "jobs = 1\nasan = true");
    assert_output(
        &list("-v"),
        2,
        &["line 2", "pass --asan on the command line"],
    );
}

#[test]
fn a_bare_test262_leaves_out_files_by_a_pattern() {
    let tree = Fixture::empty();
    add_suites(&tree);
    support::copy(&tree.path("262"), &tree.path(""));
    let ran = tree.subcommand(&["list", "--exclude=*/b.js"]);
    assert_output(&ran, 0, &["language/a"]);
    assert!(!ran.stdout().contains("local/b"), "{}", ran.all());
}
