//! Checks that the sample files written by released versions (tests/released) are still readable.
//! Never change the samples: users have such files too.

use std::fs;

use support::machine::Machine;
use support::{Fixture, repository, runner_path, says, test262};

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
fn a_host_file_runs_and_skips_the_same_tests() {
    for version in versions() {
        let tree = test262::checkout();
        let with_code = |code| format!("/*---\nflags: [noStrict]\n---*/\n{code}\n");
        tree.file("test/new/passes.js", with_code("assert(hasPrelude);"));
        tree.file("test/new/fails.js", with_code("assert(false);"));
        tree.file("test/new/skipped.js", with_code("$262.agent.start('');"));
        let host = repository(&format!("{version}/host.toml"));
        let host = host.to_str().unwrap();
        let ran = tree.run(&["--shell", runner_path(), "--host", host, "new"]);
        says(&ran, 1, &["new/fails", "1 passed, 1 failed, 1 skipped"]);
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
