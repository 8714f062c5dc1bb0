//! End-to-end tests of remote workers, reached through a launch command, by joining, over ssh,
//! through Slurm or through the Remote Execution API.
//!
//! All modules except `conditions`, `inputs`, `join`, `launch`, `programs`, `project_files` and `stand_ins` need root and the real
//! programs, which `.ci/full` installs; see `site.sh`.

#[cfg(feature = "remote")]
mod buildbox;
mod conditions;
mod cross_checks;
pub(crate) mod differences;
mod fleet;
pub(crate) mod inputs;
mod join;
mod launch;
mod programs;
mod project_files;
#[cfg(feature = "remote")]
mod remote;
mod site;
mod slurm;
mod ssh;
mod stand_ins;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};
use support::{self, Fixture, Ran, assert_output, runner_path};

/// Returns the command of a runner whose configuration and caches are in `home`.
fn command(root: &Path, home: &Path, args: &[&str]) -> Command {
    let mut command = command_with_history(root, home, args);
    command.arg("--no-history");
    command
}

/// Like [`command`], but the run keeps a history in `home`.
fn command_with_history(root: &Path, home: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(runner_path());
    support::add_words(&mut command, args)
        .arg("--root")
        .arg(root);
    command.args([
        "--stacks=0",
        "--variants=default",
        "--random-seed=7",
        "--exit-after-n-failures=0",
    ]);
    for (name, dir) in [
        ("FLOTILLA_HOME", "no-home"),
        ("XDG_CACHE_HOME", "cache"),
        ("XDG_CONFIG_HOME", "config"),
        ("XDG_DATA_HOME", "data"),
    ] {
        command.env(name, home.join(dir));
    }
    command
        .env_remove("LD_LIBRARY_PATH")
        .env_remove("GITHUB_ACTIONS")
        .stdin(Stdio::null());
    command
}

/// Runs the demo, and a tree whose tests go wrong in every way, here and with the options `there`.
/// The reports must agree, and a second run must send nothing.
fn is_as_here(runner: impl Fn(&Path, &[&str]) -> Ran, there: &[&str]) {
    let bad = Fixture::with(&[
        ("passes", "echo fine"),
        ("fails", r"printf 'out\377\0\n'; echo $0 a/tree >&2; exit 3"),
        ("exits-139", "exit 139"),
        ("crashes", "echo last words; kill -SEGV $$"),
        ("interrupted", "kill -INT $$"),
        ("killed", "kill -KILL $$"),
        ("hangs", "echo waits; exec sleep 1000"),
        ("floods", "yes flood | head -c 5000000; echo end; exit 1"),
    ]);
    let demo = Fixture::new();
    demo.copy("tests/demo", "demo");
    if !support::runs_whole_matrices() {
        // The other tree already has tests of this suite, which is the largest.
        std::fs::remove_dir_all(demo.path("demo/test/mjsunit")).unwrap();
    }
    let trees = [
        (bad.root(), "--timeout=4", 1),
        (demo.root().join("demo"), "--timeout=60", 0),
    ];
    for (root, option, code) in support::sample(trees) {
        let reports = |more: &[&str]| {
            let files = ["json", "xml"].map(|name| demo.path(name));
            let [json, junit] = files.each_ref().map(|file| file.to_str().unwrap());
            let args = [
                option,
                "--json-test-results",
                json,
                "--junitout",
                junit,
                "--confirm-failures=off",
            ];
            let ran = runner(&root, &[&args, more].concat());
            assert_output(&ran, code, &[]);
            (
                ran,
                comparable_json(support::json(&files[0])),
                comparable_junit(&files[1]),
            )
        };
        let there = [there, &["--local-jobs=0"]].concat();
        let here = reports(&[]);
        let elsewhere = reports(&there);
        assert_output(&elsewhere.0, code, &["0 tests ran on this machine"]);
        assert_eq!(here.1, elsewhere.1);
        assert_eq!(here.2, elsewhere.2);
    }
    assert_output(
        &runner(
            &bad.root(),
            &[there, &["--local-jobs=0", "mjsunit/passes"]].concat(),
        ),
        0,
        &["(nothing to send)"],
    );
}

/// Leaves out times, memory, places and order.
fn comparable_json(mut all: Value) -> Value {
    let keys = [
        "result",
        "exit_code",
        "stdout",
        "stderr",
        "expected",
        "command",
        "flags",
    ];
    let result = |one: &Value| {
        (
            one["name"].to_string(),
            keys.map(|key| one.get(key).unwrap().clone()),
        )
    };
    let results: BTreeMap<_, _> = all["results"]
        .as_array()
        .unwrap()
        .iter()
        .map(result)
        .collect();
    sort(&mut all["verdicts"]);
    json!([
        results,
        all["verdicts"],
        all["counts"],
        all["test_total"],
        all["skipped"],
        all["not_run"]
    ])
}

fn sort(value: &mut Value) {
    match value {
        Value::Array(items) => items.sort_by_key(Value::to_string),
        Value::Object(fields) => fields.values_mut().for_each(sort),
        _ => {}
    }
}

/// Returns the test cases in order, without times and places.
fn comparable_junit(file: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(file).unwrap();
    let varies = |line: &str| {
        ["peer", "queued", "transfer"]
            .iter()
            .any(|it| line.contains(&format!("name=\"{it}\"")))
    };
    // Without the varying properties, these tags may be absent.
    let is_structure = |line: &str| line.contains("</test") || line.contains("properties>");
    let timeless = |line: &str| line.split(" time=").next().unwrap().to_owned();
    let case = |text: &str| {
        text.lines()
            .filter(|line| !varies(line) && !is_structure(line))
            .map(timeless)
            .collect::<String>()
            .trim()
            .to_owned()
    };
    let mut cases: Vec<_> = text.split("<testcase ").skip(1).map(case).collect();
    assert!(cases.len() >= 7);
    cases.sort();
    cases
}

/// Returns a tree of 30 tests that pass after 0.2 s.
fn sleepers() -> Fixture {
    let tree = Fixture::new();
    add_tests(&tree, "sleep 0.2");
    tree
}

/// Adds 30 tests that run `script`.
fn add_tests(tree: &Fixture, script: &str) {
    for number in 0..30 {
        tree.test(&format!("t{number}"), script);
    }
}

/// What the summary says if all of them have passed.
const ALL_PASSED: &str = "30 tests: 30 passed";

/// A run whose output is read as it comes.
struct Running {
    pub process: Child,
    output: BufReader<ChildStdout>,
    seen: String,
}

impl Running {
    /// Starts a run, and waits for a line that has `text`.
    pub fn until(mut command: Command, text: &str) -> Self {
        let mut process = command
            .arg("-pverbose")
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let output = BufReader::new(process.stdout.take().unwrap());
        let mut running = Self {
            process,
            output,
            seen: String::new(),
        };
        running.wait_for(text);
        running
    }

    /// Reads on until the output has `text`.
    pub fn wait_for(&mut self, text: &str) {
        self.wait_for_count(text, 1);
    }

    /// Reads on until the output has `text` this many times.
    pub fn wait_for_count(&mut self, text: &str, count: usize) {
        while self.seen.matches(text).count() < count {
            if self.output.read_line(&mut self.seen).unwrap() == 0 {
                let stderr = std::io::read_to_string(self.process.stderr.take().unwrap());
                panic!("no {text:?} in {}{}", self.seen, stderr.unwrap());
            }
        }
    }

    /// Waits for the end.
    pub fn end(mut self) -> Ran {
        self.output.read_to_string(&mut self.seen).unwrap();
        Ran(std::process::Output {
            stdout: self.seen.into(),
            ..self.process.wait_with_output().unwrap()
        })
    }
}
