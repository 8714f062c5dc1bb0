//! What the tests of this directory share.

use serde_json::Value;

use support::{Fixture, Ran};

/// Checks the exit code of a run, and that it printed these texts.
#[track_caller]
pub fn ended(ran: &Ran, code: i32, parts: &[&str]) {
    assert_eq!(ran.code(), Some(code), "{}", ran.all());
    for part in parts {
        assert!(
            ran.all().contains(part),
            "{part:?} is not in:\n{}",
            ran.all()
        );
    }
}

/// Returns the names of the tests that would run, with blanks between them.
#[track_caller]
pub fn names(tree: &Fixture, args: &[&str]) -> String {
    let ran = tree.run(&[&["--list"], args].concat());
    ended(&ran, 0, &[]);
    ran.stdout()
        .replace(" (default)", "")
        .lines()
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns the first test that these options list.
#[track_caller]
pub fn listed(tree: &Fixture, args: &[&str]) -> Value {
    let ran = tree.run(&[&["--list-format=json"], args].concat());
    ended(&ran, 0, &[]);
    serde_json::from_str(ran.stdout().lines().next().unwrap()).unwrap()
}

/// Returns the words of a listed test's command after the program.
pub fn words(test: &Value) -> String {
    test["argv"].as_array().unwrap()[1..]
        .iter()
        .map(|word| word.as_str().unwrap())
        .collect::<Vec<_>>()
        .join(" ")
}
