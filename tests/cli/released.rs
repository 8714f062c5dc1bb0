//! Checks that the sample files written by released versions (tests/released) are still readable.
//! Never change the samples: users have such files too.

use std::fs;

use support::machine::Machine;
use support::{Fixture, repository, says};

/// Returns the directory of each version, relative to the repository.
fn versions() -> Vec<String> {
    let entries = fs::read_dir(repository("tests/released")).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name());
    names
        .map(|name| format!("tests/released/{}", name.display()))
        .collect()
}

#[test]
fn a_project_has_the_same_verdicts() {
    for version in versions() {
        let tree = Fixture::empty();
        tree.copy(&format!("{version}/tree"), "");
        let ran = tree.subcommand(&["--profile", "ci"]);
        says(&ran, 0, &["1 passed, 1 known failure, 1 skipped"]);
        assert!(tree.path("results.xml").exists(), "{version}");
    }
}

#[test]
fn an_event_log_is_replayed() {
    for version in versions() {
        let tree = Fixture::new();
        let log = repository(&format!("{version}/events.ndjson"));
        let shown = ["greet/hello", "1 failed, 1 known failure, 1 skipped"];
        says(
            &tree.subcommand(&["runs", "replay", log.to_str().unwrap()]),
            1,
            &shown,
        );
    }
}

#[test]
fn a_daemon_starts_with_its_settings() {
    for version in versions() {
        let machine = Machine::new();
        let settings = repository(&format!("{version}/peerd.toml"));
        fs::copy(settings, machine.path("peerd.toml")).unwrap();
        machine.start(&[]);
        let status = machine.done(&["status"]);
        assert!(status.contains("sample"), "{version}: {status}");
    }
}
