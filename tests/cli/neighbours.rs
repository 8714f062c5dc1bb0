//! A suite means the same in whatever company it is, and in any layout.

use serde_json::Value;
use support::{Fixture, says};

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

/// Adds the files of all three suites to a tree. Options, or the name of a directory, then make each of them count.
fn add_suites(tree: &Fixture) {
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
    says(&ran, 0, &[suite]);
    support::runs::lines(&ran.stdout())
}

#[test]
fn a_suite_does_not_depend_on_its_neighbours() {
    let tree = Fixture::empty();
    add_suites(&tree);
    for suite in SUITES {
        let others = Vec::from_iter(SUITES.into_iter().filter(|other| *other != suite));
        for options in OPTION_SETS {
            let alone = listing(&tree, &[suite], suite, options);
            for neighbours in [&others[..1], &others[1..], &others] {
                let present = [neighbours, &[suite]].concat();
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
        let ran = tree.subcommand(&["list", "--shell=builtin", "--test262=262", "--wpt=web"]);
        says(&ran, 0, &[own, "test262/language/a", "wpt/url/a.any"]);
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
fn an_option_replaces_a_checkouts_own_suite_and_says_so() {
    let tree = Fixture::new();
    add_suites(&tree);
    tree.file("test/test262/test262.status", "[]");
    tree.file("test/test262/data/test/of-v8.js", "/*---\n---*/");
    let ran = tree.subcommand(&["list", "--shell=builtin", "--test262=262", "test262"]);
    let note = "--test262 replaces the suite in test/test262";
    says(&ran, 0, &[note, "test262/language/a"]);
    assert!(!ran.all().contains("of-v8"));
}

#[test]
fn two_suites_of_one_name_are_an_error() {
    let tree = Fixture::empty();
    add_suites(&tree);
    support::copy(&tree.path("own"), &tree.path("test/wpt"));
    let ran = tree.subcommand(&["list", "--wpt=web"]);
    says(&ran, 2, &["--wpt", "test/wpt/suite.toml", "rename one"]);
}

#[test]
fn a_condition_of_v8_is_an_error_in_a_plain_project() {
    let tree = Fixture::empty();
    let suite = "kind = 'files'\nfiles = '*.js'\n[[expect]]\ntests = 'a'\nwhen = 'is_clang'\noutcomes = 'SKIP'";
    tree.file("test/own/suite.toml", suite);
    tree.file("test/own/a.js", "");
    let names = "can use only arch, byteorder, mode, system and variant";
    says(
        &tree.run(&[]),
        5,
        &["test/own/suite.toml:5", "is_clang", names],
    );
}
