//! Other machines get the programs that tests need. One that is odd, broken or missing costs a run no
//! more than its own tests.

use std::fs;
use std::os::unix::fs::symlink;

use super::command;
use super::conditions::{Project, run};
use support::{Fixture, Ran, assert_output};

const SUCCEEDS: &str = "int main(void) { return 0; }";
const ABORTS: &str = "int main(void) { __builtin_abort(); }";

/// Creates a checkout of V8 13.8 with a passing test of mjsunit, and these other suites.
fn checkout(suites: &[&str]) -> Fixture {
    let tree = Fixture::with_version((13, 8), &[("a", "")]);
    tree.file("tools/testrunner/base_runner.py", "");
    tree.compile("out/d8", SUCCEEDS);
    for suite in suites {
        tree.file(&format!("test/{suite}/{suite}.status"), "[]");
    }
    tree
}

/// Runs tests only on a worker.
fn on_worker(tree: &Fixture, args: &[&str]) -> Ran {
    let home = Fixture::empty();
    let launch = format!(
        "--launch={} worker -j1 --store='{}'",
        support::quoted_runner(),
        home.path("store").display()
    );
    let options = [&launch, "--local-jobs=0", "--infra-wait=1"];
    run(command(&tree.root(), &home.root(), &options).args(args))
}

/// Returns a program that prints `text`, and aborts unless the variable is set.
fn needing(variable: &str, text: &str) -> String {
    format!(
        "#include <stdio.h>\n#include <stdlib.h>\n\
         int main(void) {{ if (!getenv(\"{variable}\")) abort(); fputs({text:?}, stdout); }}"
    )
}

#[test]
fn inspector_test_is_not_probed_because_it_never_exits_by_itself() {
    let tree = checkout(&["inspector"]);
    let source = include_str!("../../support/stand-ins/inspector-test.c");
    tree.compile("out/inspector-test", source);
    for file in ["protocol-test.js", "runtime/a.js", "runtime/a-expected.txt"] {
        tree.file(&format!("test/inspector/{file}"), "");
    }
    let ran = on_worker(&tree, &["mjsunit", "inspector"]);
    assert_output(&ran, 0, &["2 passed"]);
}

#[test]
fn a_program_that_crashes_everywhere_only_fails_its_own_tests() {
    let tree = checkout(&["mkgrokdump"]);
    tree.compile("out/mkgrokdump", ABORTS);
    let ran = on_worker(&tree, &["mjsunit", "mkgrokdump"]);
    assert_output(&ran, 1, &["1 passed", "1 failed"]);
}

#[test]
fn a_shell_that_cannot_start_is_refused_only_if_a_test_needs_it() {
    let tree = checkout(&["mkgrokdump"]);
    tree.compile("out/d8", ABORTS);
    tree.program("out/mkgrokdump", "#!/bin/sh\nexit 3\n");
    let both = || on_worker(&tree, &["mjsunit", "mkgrokdump"]);
    assert_output(&both(), 5, &["the engine does not work", "d8 /dev/null"]);
    tree.status("[[ALWAYS, {'*': [SKIP]}]]");
    assert_output(&both(), 1, &["1 failed"]);
}

#[test]
fn the_missing_program_of_skipped_tests_is_not_needed() {
    let tree = checkout(&[]);
    tree.file(
        "test/fuzzer/fuzzer.status",
        "[[ALWAYS, {'wasm/*': [SKIP]}]]",
    );
    tree.file("test/fuzzer/json/runs", "1");
    tree.file("test/fuzzer/wasm/code/skipped", "1");
    tree.compile("out/v8_simple_json_fuzzer", SUCCEEDS);
    assert_output(&on_worker(&tree, &["fuzzer"]), 0, &["1 passed"]);
}

#[test]
fn programs_are_listed_and_probed_with_the_variables_of_their_build() {
    let tree = checkout(&["cctest"]);
    let config = fs::read_to_string(tree.path("out/v8_build_config.json")).unwrap();
    let config = config.replace("\"asan\": false", "\"asan\": true");
    tree.file("out/v8_build_config.json", config);
    let listing = "**>Test: test-api/A\nTotal number of tests: 1\n";
    tree.compile("out/cctest", &needing("ASAN_OPTIONS", listing));
    tree.compile("out/d8", &needing("ASAN_OPTIONS", ""));
    assert_output(&on_worker(&tree, &["mjsunit", "cctest"]), 0, &["2 passed"]);
}

#[test]
fn an_engine_is_probed_and_compared_with_the_variables_of_its_suite() {
    let project = Project::new("", "env = { MYJS_HOME = '{root}/lib' }");
    project
        .tree
        .compile(project.engine, &needing("MYJS_HOME", "1.0"));
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);

    // This wrapper only has a version with the variable, and has another one on the worker.
    let wrapper = "#!/bin/sh\n[ -d \"${MYJS_HOME%/lib}/test\" ] && echo \"1.$LOCAL_PATCH\"\n";
    project.tree.program(project.engine, wrapper);
    assert_output(&run(&mut project.command("")), 0, &["1 passed"]);
    let mut patched = project.command("");
    let ran = run(patched.arg("--infra-wait=1").env("LOCAL_PATCH", "applied"));
    assert_output(&ran, 5, &["it has a different engine"]);
}

#[test]
fn the_test_programs_of_nodes_build_are_beside_node_on_a_worker_too() {
    // Like Node's tests, this one looks beside the binary's real file, and passes if it finds nothing.
    let test = "dir=$(dirname \"$(readlink -f \"$NODE\")\")\n\
                for name in openssl-cli overlapped-checker nop; do \"$dir/$name\" || exit 0; done; exit 1";
    let tree = Fixture::node(&[("parallel/test-a.js", test)]);
    let node = fs::read_to_string(tree.path("out/Release/node")).unwrap();
    tree.program("out/Release/node", node.replace("exec ", "NODE=$0 exec "));
    let run_with = |shell: &str| on_worker(&tree, &["--shell", shell]);
    let built = tree.path("out/Release/node");
    assert_output(&run_with(built.to_str().unwrap()), 0, &["1 passed"]);

    for name in ["openssl-cli", "overlapped-checker", "nop"] {
        tree.program(&format!("out/Release/{name}"), "#!/bin/sh\n");
    }
    // `make` creates this link.
    symlink("out/Release/node", tree.path("node")).unwrap();
    let other = Fixture::empty();
    support::copy(&tree.path("out/Release"), &other.path("build"));
    for shell in [built, tree.path("node"), other.path("build/node")] {
        assert_output(&run_with(shell.to_str().unwrap()), 1, &["1 failed"]);
    }

    // The build is on another disk.
    fs::rename(tree.path("out"), other.path("out")).unwrap();
    symlink(other.path("out"), tree.path("out")).unwrap();
    assert_output(&on_worker(&tree, &[]), 1, &["1 failed"]);
}
