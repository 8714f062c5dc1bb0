//! Recorded runs: a tree to record, and the commands that read the records.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::{Fixture, Ran, runner_path, until};

/// Returns a tree in which tests pass, fail, crash, fail as expected and are skipped.
pub fn mixed() -> Fixture {
    let tree = Fixture::with(&[
        ("passes", "echo fine"),
        (
            "fails",
            r"printf 'one <&> \033[2J \377\n'; echo two >&2; exit 1",
        ),
        ("crashes", "kill -SEGV $$"),
        ("known", "exit 1"),
        ("skipped", ""),
    ]);
    tree.status("[[ALWAYS, {'known': [FAIL], 'skipped': [SKIP]}]]\n");
    tree
}

/// Returns the command `runner WORDS`, in the root of the tree and with its environment.
pub fn command(tree: &Fixture, words: &str) -> Command {
    let mut command = tree.in_environment(runner_path());

    command
        .args(words.split_whitespace())
        .current_dir(tree.root());
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs `runner WORDS`, which must exit with this code.
#[track_caller]
pub fn runner(tree: &Fixture, words: &str, code: i32) -> Ran {
    ended(command(tree, words).spawn().unwrap(), code)
}

/// Waits for a process, which must exit with this code.
#[track_caller]
pub fn ended(child: Child, code: i32) -> Ran {
    let ran = Ran(child.wait_with_output().unwrap());
    assert_eq!(ran.code(), Some(code), "{}", ran.all());
    ran
}

/// Fails unless a command has printed this text, on either stream.
#[track_caller]
pub fn printed(ran: &Ran, text: &str) {
    assert!(
        ran.all().contains(text),
        "{text:?} is not in: {}",
        ran.all()
    );
}

/// Returns the text of a file in the tree; nothing if there is none.
pub fn text(tree: &Fixture, file: &str) -> String {
    std::fs::read_to_string(tree.path(file)).unwrap_or_default()
}

/// Parses a log.
pub fn lines(log: &str) -> Vec<Value> {
    log.lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Returns the recorded runs.
pub fn listed(tree: &Fixture) -> Vec<Value> {
    serde_json::from_str(&runner(tree, "runs list --json", 0).stdout()).unwrap()
}

/// Starts a run in which `a` has failed, and `b` waits for the file `go`.
pub fn held(words: &str) -> (Fixture, Child) {
    let tree = Fixture::with(&[
        ("a", "exit 1"),
        ("b", "until [ -e go ]; do sleep 0.05; done"),
    ]);
    let run = command(&tree, &format!("--no-variants -j2 -t 300 {words}"))
        .spawn()
        .unwrap();
    until("the failure is recorded", || {
        listed(&tree)
            .first()
            .is_some_and(|run| run["counts"]["failed"] == 1)
    });
    (tree, run)
}

/// Returns a score page without the time of its run.
pub fn without_date(page: &str) -> String {
    let date = regex::Regex::new(r"Date: .*? UTC").unwrap();
    date.replace(page, "Date: [DATE]").into_owned()
}

/// Returns the `test_placed` events of a log.
pub fn placements(log: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(log).unwrap();
    let events = text.lines().map(|line| serde_json::from_str(line).unwrap());
    events
        .filter(|event: &Value| event["type"] == "test_placed")
        .collect()
}
