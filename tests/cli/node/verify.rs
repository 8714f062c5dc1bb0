//! `runner verify`, with the stand-in `test.py` of this directory.

use flotilla_messages::for_tests::skipped;

use super::kit::ended;
use support::Fixture;

#[test]
fn verify_compares_with_test_py() {
    if which::which("python3").is_err() {
        return skipped("python3");
    }
    let tree = Fixture::node(&[
        ("parallel/test-a.js", ""),
        ("parallel/test-a.mjs", ""),
        ("sequential/test-b.js", ""),
    ]);
    tree.file("tools/test.py", include_str!("test.py"));
    let verify = |args: &[&str]| tree.subcommand(&[&["verify"], args].concat());
    let same = [
        "Intended difference in 3 tests: runner always sets NODE_TEST_DIR",
        "3 tests: the same as tools/test.py",
    ];
    ended(&verify(&["--node-args=--more"]), 0, &same);
    let twice = ["a test that is listed twice runs once", "1 test: the same"];
    ended(
        &verify(&["sequential", "test/sequential/test-b.js"]),
        0,
        &twice,
    );

    ended(
        &verify(&["--type=unheard-of"]),
        5,
        &["cannot ask tools/test.py", "There is no such type."],
    );

    tree.file(
        "test/parallel/parallel.status",
        "prefix parallel\ntest-a: FAIL\n",
    );
    let differs = [
        "2 tests: FAIL is expected instead of PASS",
        "2 of 3 tests: different from tools/test.py",
    ];
    ended(&verify(&[]), 1, &differs);
}
