//! The example for CTest, with a stand-in that prints its listing. `tests/conformance/harnesses.py`
//! compares the example with the real program.

use serde_json::{Value, json};
use support::{Fixture, Ran, assert_output};

/// Runs the example on a listing of this major version. `tests` holds the name, script and
/// properties of each test.
fn run(major: u32, tests: &[(&str, &str, Value)]) -> Ran {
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
    fixture.program("tools/ctest", "#!/bin/sh\ncat \"$2/listing.json\"\n");
    let tools = fixture.path("tools");
    let path = format!("{}:{}", tools.display(), std::env::var("PATH").unwrap());
    let mut command = fixture.in_environment(support::runner_path());
    command.args(["--outdir=build", "--no-network"]);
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
        ("does not skip", "true", skips()),
        ("skips", "echo no GPU", skips()),
        ("skips with 1", "echo no GPU; exit 1", skips()),
        ("skips by code", "exit 77", skips()),
        ("disabled", "exit 1", json!({ "DISABLED": true })),
    ];
    assert_output(&run(1, &healthy), 0, &["9 tests: 5 passed, 4 skipped"]);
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
fn what_the_lister_does_not_know_is_refused_by_name() {
    let tests = [("b", "true", json!({ "DEPENDS": ["a"] }))];
    assert_output(&run(1, &tests), 5, &["b has the property DEPENDS"]);
    assert_output(&run(2, &[]), 5, &["unknown format of ctest's listing"]);
}
