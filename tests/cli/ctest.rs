//! Tests the example suite for CTest, with a fake `ctest` that prints a listing.
//! `tests/conformance/harnesses.py` compares the example with the real `ctest`.

use serde_json::{Value, json};
use support::{Fixture, Ran, assert_output};

/// Runs the example on a listing of this major version. `tests` holds the name, script and
/// properties of each test.
fn run(major: u32, tests: &[(&str, &str, Value)]) -> Ran {
    run_in(&project(major, tests), &[])
}

/// Creates a project for [`run`].
fn project(major: u32, tests: &[(&str, &str, Value)]) -> Fixture {
    let fixture = Fixture::empty();
    fixture.copy("conf/suites/engines/ctest", "test/ctest");
    fixture.file("build/marker", "");
    let listed = |(name, script, properties): &(&str, &str, Value)| {
        let mut properties = properties.as_object().unwrap().clone();
        properties.insert("WORKING_DIRECTORY".into(), json!(fixture.path("build")));
        let properties: Vec<_> = properties
            .iter()
            .map(|(name, value)| json!({ "name": name, "value": value }))
            .collect();
        json!({ "name": name, "command": ["/bin/sh", "-c", script], "properties": properties })
    };
    let tests: Vec<_> = tests.iter().map(listed).collect();
    let listing = json!({ "kind": "ctestInfo", "version": { "major": major }, "tests": tests });
    fixture.file("build/listing.json", listing.to_string());
    fixture.program("tools/ctest", "#!/bin/sh\n[ $1 = --help-property-list ] && exec echo TIMEOUT DEPENDS\necho $3 $4 >$2/options\ncat \"$2/listing.json\"\n");
    fixture
}

fn run_in(fixture: &Fixture, args: &[&str]) -> Ran {
    let tools = fixture.path("tools");
    let path = format!("{}:{}", tools.display(), std::env::var("PATH").unwrap());
    let mut command = fixture.in_environment(support::runner_path());
    command.args(["--outdir=build", "--no-network"]).args(args);
    command.current_dir(fixture.root()).env("PATH", path);
    Ran(command.output().unwrap())
}

#[test]
#[ignore = "needs python3"]
fn each_property_gives_ctests_verdict() {
    let skips = || json!({ "SKIP_REGULAR_EXPRESSION": ["no GPU"], "SKIP_RETURN_CODE": 77 });
    let will_fail = || json!({ "WILL_FAIL": true });
    let prints = || json!({ "PASS_REGULAR_EXPRESSION": ["{go+d}"] });
    let healthy = [
        ("directory", "test -f marker", json!({})),
        ("env", "test $A = x=y", json!({ "ENVIRONMENT": ["A=x=y"] })),
        ("will fail", "exit 1", will_fail()),
        ("prints", "echo {good} >&2; exit 3", prints()),
        (
            "bracket",
            "echo [",
            json!({ "PASS_REGULAR_EXPRESSION": ["^[[]"] }),
        ),
        (
            "bracket",
            "true",
            json!({ "OUR_OWN": "x", "RUN_SERIAL": true }),
        ),
        ("does not skip", "true", skips()),
        ("skips", "echo no GPU", skips()),
        ("skips with 1", "echo no GPU; exit 1", skips()),
        ("skips by code", "exit 77", skips()),
        ("disabled", "exit 1", json!({ "DISABLED": true })),
    ];
    assert_output(&run(1, &healthy), 0, &["11 tests: 7 passed, 4 skipped"]);
    let broken = [
        ("a, b", "exit 1", json!({})),
        ("will fail", "true", will_fail()),
        ("prints", "echo bad", prints()),
        ("does not skip", "exit 1", skips()),
        ("skips and crashes", "echo no GPU; kill -SEGV $$", skips()),
        ("hangs", "sleep 1000", json!({ "TIMEOUT": 0.1 })),
    ];
    assert_output(
        &run(1, &broken),
        1,
        &["6 tests: 6 failed (1 crashed, 1 timed out)"],
    );
}

#[test]
#[ignore = "needs python3"]
fn a_test_with_an_unsupported_property_always_fails_and_other_tests_still_run() {
    let tests = [
        ("a", "true", json!({})),
        ("b", "true", json!({ "DEPENDS": ["a"] })),
    ];
    let tree = project(1, &tests);
    let refused = [
        "cannot run the test: it has the property DEPENDS",
        "1 passed, 1 failed",
    ];
    assert_output(&run_in(&tree, &["--write-expectations"]), 1, &refused);
    tree.file("known-failures.txt", "ctest/b FAIL\n");
    assert_output(&run_in(&tree, &[]), 1, &refused);
    assert_output(&run_in(&tree, &["ctest/a"]), 0, &["1 passed"]);
    tree.file("runner.toml", "exclude = ['ctest/b']\n");
    assert_output(&run_in(&tree, &[]), 0, &["1 passed"]);
    assert_output(&run(2, &[]), 5, &["unknown format of ctest's listing"]);
}

#[test]
#[ignore = "needs python3"]
fn a_multi_config_build_needs_one_of_its_configurations() {
    let tree = project(1, &[("a", "true", json!({}))]);
    tree.file(
        "build/CMakeCache.txt",
        "CMAKE_GENERATOR:INTERNAL=Ninja Multi-Config\nCMAKE_CONFIGURATION_TYPES:STRING=Debug;Release\n",
    );
    let suite = support::runs::text(&tree, "test/ctest/suite.toml");
    for (option, code) in [("", 5), (" -C Fast", 5), (" -C Release", 0)] {
        tree.file(
            "test/ctest/suite.toml",
            suite.replace("{build}", &format!("{{build}}{option}")),
        );
        assert_output(&run_in(&tree, &[]), code, &[]);
    }
    assert_eq!(support::runs::text(&tree, "build/options"), "-C Release\n");
}

#[test]
#[ignore = "needs python3"]
fn tests_that_share_any_lock_never_overlap() {
    let script = "mkdir held && sleep 0.05 && rmdir held";
    let locks = |names: &[&str]| json!({ "RESOURCE_LOCK": names });
    let tests = [
        ("a", script, locks(&["x"])),
        ("b", script, locks(&["y", "x"])),
        ("c", script, locks(&["y"])),
        ("d", script, json!({ "RUN_SERIAL": true })),
    ];
    assert_output(&run_in(&project(1, &tests), &["-j4"]), 0, &["4 passed"]);
}

#[test]
#[ignore = "needs python3"]
fn a_timeout_comes_from_the_test_the_run_or_the_project() {
    let tests = [
        ("own", "true", json!({ "TIMEOUT": 7.0 })),
        ("plain", "true", json!({})),
    ];
    let tree = project(1, &tests);
    for (configured, option, expected) in [
        ("", "--no-history", 60.0),
        ("TimeOut: 1500\n", "--no-history", 60.0),
        ("TimeOut: 1500\n", "--timeout=3", 3.0),
        ("CurlOptions: \nTimeOut: 5\n", "--no-history", 5.0),
        ("TimeOut: 5\n", "--timeout=3", 3.0),
    ] {
        tree.file("build/DartConfiguration.tcl", configured);
        let listed = run_in(&tree, &["--list-format=json", option]);
        let tests = support::runs::lines(&listed.stdout());
        let timeouts = Vec::from_iter(tests.iter().map(|test| test["timeout"].as_f64()));
        assert_eq!(
            timeouts,
            [Some(7.0), Some(expected)],
            "{configured} {option}"
        );
    }
}
