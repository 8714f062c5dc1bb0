//! Checks that correctly configured projects pass without warnings, and use their peers. Any new
//! warning, and any new rule that keeps tests or files on this machine, must pass these tests.
//!
//! Each of the [`projects`] has the stray files and environment variables that everyday development
//! leaves behind. A run with a discovered peer must have the same verdicts as a local run, leave
//! the checkout clean, and send no private files. Each everyday command must have the right exit
//! code, and print only [the usual lines](USUAL_LINES).

mod projects;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex::Regex;
use serde_json::Value;
use support::machine::{Lan, Machine, befriend, until};
use support::{BUILD_CONFIG, Fixture, Ran, add_runner_to_path, assert_output, runner_path};
use walkdir::WalkDir;

/// The content of every file that must not reach the peer.
const PRIVATE: &str = "only for this machine";

/// What a developer's shell has exported. None of it concerns the tests.
const VARIABLES: [(&str, &str); 6] = [
    ("LANG", "de_DE.UTF-8"),
    ("LC_PAPER", "sv_SE.UTF-8"),
    ("D8_PATH", "/opt/v8"),
    ("NODE_VERSION", "26"),
    ("CMAKE_BUILD_TYPE", "Release"),
    ("GITHUB_TOKEN", PRIVATE),
];

/// Patterns for every line that a passing run may print: its header, progress, machines and
/// summary.
const USUAL_LINES: [&str; 10] = [
    r"Rerunning 1 test that failed .*",
    r"Restored from the failures: --random-seed=-?\d+",
    r"No tests to rerun\.",
    r"Running tests (for \S+ )?with [^ ]+(; variants: .*)?",
    r"\d+ of \d+( or more)? tests, \d+ failed.*",
    r"SLOW .*",
    r"sending inputs .*",
    r"spare joined \(.*\)",
    r"\d+ tests? ran on this machine.* on spare.*",
    r"\d+ tests?: \d+ passed.* s\)",
];

/// Patterns for the extra lines of a failing test: its block, whose details are indented, and how
/// to rerun it.
const FAILURE_LINES: [&str; 6] = [
    "FAIL .*",
    r"(\S+: )?error: .*",
    "( .*)?",
    "Command: .*",
    "Rerun .*",
    r"\d+ tests?: .*1 failed.*",
];

/// The notice that is printed once when a build outside the checkout is sent.
const LINKED_BUILD: &str = "other machines get files from outside the checkout: [^,]*";

struct HealthyProject {
    /// A shell script that creates the project in an empty repository. It can use the functions of
    /// `prelude.sh`.
    script: &'static str,
    /// Where the developer works, relative to that repository.
    dir: &'static str,
    /// The names of its suites, each of which must use the peer.
    suites: &'static [&'static str],
    /// The name of one test of the first suite.
    test: &'static str,
    /// A source file of `test`. Appending a `throw` to it makes the test fail.
    file: &'static str,
    /// The ignored paths that CI creates in its clone before it runs the tests.
    built: &'static str,
}

/// A developer's directory with a project, and their machine.
struct Workplace<'a> {
    files: Fixture,
    project: &'a HealthyProject,
    machine: Machine,
}

impl<'a> Workplace<'a> {
    fn new(project: &'a HealthyProject, machine: Machine) -> Self {
        let files = Fixture::empty();
        let runner = format!("#define RUNNER {:?}\n", runner_path());
        files.compile("engine", &(runner + include_str!("engine.c")));
        files.compile("google-test", include_str!("google_test.c"));
        files.file("home/.gitconfig", "[user]\nname = A\nemail = a@example.org");
        let workplace = Self {
            files,
            project,
            machine,
        };
        let script = [
            include_str!("prelude.sh"),
            &add_runner_to_path(),
            "git init --quiet project; cd project; (",
            project.script,
            &format!("); cd ./{}; droppings", project.dir),
        ];
        workplace.shell(&script.join("\n"));
        workplace
    }

    /// Runs a script in the developer's working directory, or in the fixture's root if that doesn't
    /// exist yet.
    fn shell(&self, script: &str) {
        let mut shell = self.command("sh");
        if !self.dir().exists() {
            shell.current_dir(self.files.root());
        }
        shell
            .args(["-ec", script])
            .envs([("PRIVATE", PRIVATE), ("BUILD_CONFIG", BUILD_CONFIG)]);
        assert_output(&Ran(shell.output().unwrap()), 0, &[]);
    }

    fn dir(&self) -> PathBuf {
        self.files.path("project").join(self.project.dir)
    }

    /// Returns a command as the developer would start it.
    fn command(&self, program: &str) -> Command {
        let mut command = self.files.in_environment(program);
        command
            .current_dir(self.dir())
            .env("HOME", self.files.path("home"))
            .env("FLOTILLA_HOME", self.machine.path(""))
            .env_remove("LC_ALL")
            .envs(VARIABLES);
        command
    }

    /// Runs the tests, and returns the output and the events of the finished tests.
    fn run(&self, change: impl FnOnce(&mut Command) -> &mut Command) -> (Ran, Vec<Value>) {
        let log = self.files.path("events");
        let mut runner = self.command(runner_path());
        runner
            .args(["-j1", "--events"])
            .arg(&log)
            .env("EVENTS", &log);
        let ran = Ran(change(&mut runner).output().unwrap());
        assert_output(&ran, 0, &[]);
        let text = fs::read_to_string(&log).unwrap();
        fs::remove_file(log).unwrap();
        let events = text.lines().map(|line| serde_json::from_str(line).unwrap());
        let finished = events.filter(|event: &Value| event["type"] == "test_finished");
        (ran, finished.collect())
    }

    /// Runs `runner` with nothing but these arguments.
    fn runner(&self, args: &[&str]) -> Ran {
        Ran(self.command(runner_path()).args(args).output().unwrap())
    }

    /// Runs all tests in a fresh clone, on a machine that has never had a daemon.
    fn run_in_ci(&self) -> Ran {
        self.shell(&format!(
            r#"git -c protocol.file.allow=always clone --recurse-submodules "$(git rev-parse --show-toplevel)" "$FIXTURE/clone"
               ln -s "clone/$(git rev-parse --show-prefix)" "$FIXTURE/ci"
               cp -RL --parents {} "$FIXTURE/ci/""#,
            self.project.built
        ));
        let mut runner = self.files.in_environment(runner_path());
        runner
            .current_dir(self.files.path("ci"))
            .env("HOME", self.files.path("ci-home"))
            .env("CI", "true");
        Ran(runner.output().unwrap())
    }

    /// Returns what git considers changed or untracked.
    fn changes(&self) -> String {
        let mut git = self.command("git");
        Ran(git.args(["status", "--porcelain"]).output().unwrap()).stdout()
    }
}

/// Asserts that a command has this exit code and summary, and prints only [`USUAL_LINES`] and
/// `more_lines`.
#[track_caller]
fn assert_quiet(ran: &Ran, code: i32, summary: &str, more_lines: &[&str]) {
    assert_output(ran, code, &[summary]);
    let allowed = [&USUAL_LINES, more_lines].concat().join("|");
    let allowed = Regex::new(&format!("^(?:{allowed})$")).unwrap();
    let is_quiet =
        ran.stderr().is_empty() && ran.stdout().lines().all(|line| allowed.is_match(line));
    assert!(is_quiet, "a healthy project gets a message:\n{}", ran.all());
}

/// Returns the outcome of each test, by its name.
fn verdicts(finished: &[Value]) -> BTreeMap<String, &Value> {
    let verdicts = finished
        .iter()
        .map(|event| (event["test"].to_string(), &event["outcome"]));
    verdicts.collect()
}

/// Returns a shell command that waits until the peer has passed a test of each suite. It fails if that
/// doesn't happen within 50 seconds.
fn wait_for_peer(suites: &[&str]) -> String {
    let has_passed = |suite| format!(r#"grep test_finished.*{suite} "$EVENTS" | grep -q spare"#);
    let condition = Vec::from_iter(suites.iter().map(has_passed)).join(" && ");
    format!("timeout 50 sh -c 'until {condition}; do sleep 0.05; done'")
}

/// Returns the developer's machine, and the peer that it has discovered.
fn paired_machines() -> (Machine, Machine) {
    let (own, mut peer) = (Machine::new(), Machine::with_page("spare"));
    // A sandbox would hide the built-in shell from `engine.c`.
    peer.remove_features("landlock");
    befriend(&own, &peer);
    let lan = Lan::new();
    lan.start(&own);
    lan.start(&peer);
    until("the peer is usable", || {
        own.peer(&peer.name())["usable"] == true
    });
    (own, peer)
}

fn check(project: &HealthyProject) {
    let (own, peer) = paired_machines();
    let workplace = Workplace::new(project, own);
    check_run_with_peer(&workplace, &peer);
    // The everyday commands differ little between projects, so a sample only tries them in V8's.
    if support::runs_whole_tables() || project.suites.contains(&"mjsunit") {
        check_working_day(&workplace);
    }
}

fn check_working_day(workplace: &Workplace<'_>) {
    let HealthyProject {
        suites, test, file, ..
    } = workplace.project;
    // On a busy machine, any of these runs may last long enough to use the peer.
    let on_peer = [LINKED_BUILD];
    assert_quiet(&workplace.runner(&[]), 0, " passed", &on_peer);
    assert_quiet(&workplace.runner(&[test]), 0, "1 test: 1 passed", &on_peer);
    for suite in *suites {
        assert_quiet(&workplace.runner(&[suite]), 0, " passed", &on_peer);
    }

    workplace.shell(&format!("echo 'throw new Error();' >>{file}"));
    let allowed = [&FAILURE_LINES[..], &on_peer].concat();
    assert_quiet(&workplace.runner(&[]), 1, " 1 failed", &allowed);
    workplace.shell(&format!("git checkout {file}"));
    let rerun = workplace.runner(&["--rerun-failed"]);
    assert_quiet(&rerun, 0, "1 test: 1 passed", &on_peer);
    let idle_rerun = || workplace.runner(&["--rerun-failed"]);
    assert_quiet(&idle_rerun(), 0, "No tests to rerun", &[]);

    // A scratch test fails, and is deleted.
    let scratch = Path::new(file)
        .with_file_name(format!("test-scratch.{}", file.rsplit_once('.').unwrap().1));
    workplace.shell(&format!(
        "{{ cat {file}; echo 'throw new Error();'; }} >{}",
        scratch.display()
    ));
    let has_failed = workplace.runner(&[]).code() == Some(1);
    workplace.shell(&format!("rm {}", scratch.display()));
    let rerun = idle_rerun();
    assert_output(&rerun, 0, &["No tests to rerun"]);
    assert_eq!(
        rerun.stderr().contains("now deleted"),
        has_failed,
        "{}",
        rerun.all()
    );
    assert_quiet(&workplace.runner(&[]), 0, " passed", &on_peer);
    assert_quiet(&idle_rerun(), 0, "No tests to rerun", &[]);

    assert_quiet(&workplace.run_in_ci(), 0, " passed", &[]);
}

fn check_run_with_peer(workplace: &Workplace<'_>, peer: &Machine) {
    let project = workplace.project;
    let (_, here) = workplace.run(|runner| runner.arg("--no-network"));
    assert!(here.len() >= 4 * project.suites.len(), "{here:?}");

    // The first local test blocks the only local slot, so the other tests must run on the peer.
    let (ran, shared) = workplace.run(|runner| {
        let wait = wait_for_peer(project.suites);
        runner
            .arg("--network-min-seconds=0")
            .env("BEFORE_LOCAL_TEST", wait)
    });
    assert_eq!(verdicts(&shared), verdicts(&here), "{}", ran.all());
    assert_quiet(&ran, 0, "on spare", &[LINKED_BUILD]);
    let is_checked = |event: &Value| event.get("cross_check").is_some();
    assert!(!shared.iter().any(is_checked), "{}", ran.all());
    assert_eq!(workplace.changes(), "");

    let mut received = 0;
    for file in WalkDir::new(peer.home().work()).into_iter().flatten() {
        if file.file_type().is_file() {
            let is_private = fs::read_to_string(file.path()).is_ok_and(|it| it.contains(PRIVATE));
            assert!(!is_private, "the peer got {}", file.path().display());
            received += 1;
        }
    }
    assert!(received >= project.suites.len());
}
