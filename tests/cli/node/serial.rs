//! Serial tests never share a network namespace.

use std::fs;

use flotilla_execution::preparation::check_isolation;
use flotilla_messages::for_tests::skipped;

use super::kit::ended;
use support::{Fixture, Ran, runner_path};

/// Takes "the port" for a moment, and notes if it is taken.
const USES_PORT: &str = "mkdir port || touch clash; sleep 0.1; rmdir port; test $TEST_PARALLEL = 0";

#[test]
fn serial_tests_overlap_neither_within_a_run_nor_between_two() {
    let tree = Fixture::node(&[
        ("sequential/test-a.js", USES_PORT),
        ("abort/test-b.js", USES_PORT),
    ]);
    let start = || tree.start(&["-j4", "--repeat=3"]);
    for run in [start(), start()] {
        ended(&Ran(run.wait_with_output().unwrap()), 0, &["6 passed"]);
    }
    assert!(!tree.path("clash").exists());
}

#[test]
fn isolated_tests_run_side_by_side_each_in_a_namespace_but_not_those_that_need_the_network() {
    if let Err(reason) = check_isolation(runner_path().as_ref()) {
        return skipped(&format!("network namespaces ({reason})"));
    }
    // Each waits for the other.
    let meets =
        "readlink /proc/self/ns/net >> seen; until [ $(wc -l < seen) -ge 2 ]; do sleep 0.01; done";
    let own = fs::read_link("/proc/self/ns/net")
        .unwrap()
        .display()
        .to_string();
    let outside = format!("test $(readlink /proc/self/ns/net) = '{own}'");
    let tree = Fixture::node(&[
        ("sequential/test-a.js", meets),
        ("sequential/test-b.js", meets),
        ("internet/test-c.js", &outside),
    ]);
    let ran = tree.run(&["-j2", "--isolate-network", "sequential", "internet"]);
    ended(&ran, 0, &["3 passed"]);
    assert!(!ran.all().contains("alone"), "{}", ran.all());
    let seen = fs::read_to_string(tree.path("seen")).unwrap();
    let seen: Vec<&str> = seen.lines().collect();
    assert!(
        seen.len() == 2 && seen[0] != seen[1] && !seen.contains(&&*own),
        "{seen:?}"
    );

    tree.file("test/sequential/test-a.js", outside);
    let ran = tree.run(&["--isolate-network", "sequential/test-a"]);
    ended(
        &ran,
        0,
        &[
            "failed beside other tests, but not alone; that verdict counts",
            "1 flaky",
        ],
    );
}

#[test]
fn a_serial_test_that_fails_beside_another_gets_the_verdict_of_a_run_alone() {
    let neighbour = "touch busy; until [ -e met ]; do sleep 0.01; done; rm -f busy";
    let disturbed =
        "[ -e met ] && exit 0; until [ -e busy ]; do sleep 0.01; done; touch met; exit 1";
    let tree = Fixture::node(&[
        ("parallel/test-a.js", neighbour),
        ("sequential/test-b.js", disturbed),
    ]);
    let ran = tree.run(&["-j2"]);
    ended(
        &ran,
        0,
        &[
            "sequential/test-b (default) failed beside other tests, but not alone",
            "1 flaky",
        ],
    );

    // Regression: the attempt alone hid the failures that these options look for.
    for option in ["--flaky=fail", "--stress=2", "--until-fail"] {
        fs::remove_file(tree.path("met")).unwrap();
        ended(&tree.run(&["-j3", option]), 1, &[]);
    }
}
