//! Healthy projects use their peers. Any rule that keeps tests or files on this machine must pass here.
//!
//! Each of the [`projects`] has the droppings and variables of a working day. It must get its local
//! verdicts from a discovered peer, leave its checkout clean, and keep its private files at home.

mod projects;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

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

struct HealthyProject {
    /// Creates the project in an empty repository, with the functions of `prelude.sh`.
    script: &'static str,
    /// Where the developer works, relative to that repository.
    dir: &'static str,
    /// The names of its suites, each of which must use the peer.
    suites: &'static [&'static str],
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
        let mut shell = workplace.command("sh");
        shell
            .args(["-ec", &script.join("\n")])
            .current_dir(workplace.files.root())
            .envs([("PRIVATE", PRIVATE), ("BUILD_CONFIG", BUILD_CONFIG)]);
        assert_output(&Ran(shell.output().unwrap()), 0, &[]);
        workplace
    }

    /// Returns a command as the developer would start it.
    fn command(&self, program: &str) -> Command {
        let mut command = self.files.in_environment(program);
        command
            .current_dir(self.files.path("project").join(self.project.dir))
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

    /// Returns what git considers changed or untracked.
    fn changes(&self) -> String {
        let mut git = self.command("git");
        Ran(git.args(["status", "--porcelain"]).output().unwrap()).stdout()
    }
}

/// Returns the outcome of each test, by its name.
fn verdicts(finished: &[Value]) -> BTreeMap<String, &Value> {
    let verdicts = finished
        .iter()
        .map(|event| (event["test"].to_string(), &event["outcome"]));
    verdicts.collect()
}

/// Returns a shell command that waits until the peer has passed a test of each suite. It fails if that
/// doesn't happen within a minute.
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
    let (_, here) = workplace.run(|runner| runner.arg("--no-network"));
    assert!(here.len() >= 4 * project.suites.len(), "{here:?}");

    // The only local slot is held, so the other tests need the peer.
    let (ran, shared) = workplace.run(|runner| {
        let wait = wait_for_peer(project.suites);
        runner
            .arg("--network-min-seconds=0")
            .env("BEFORE_LOCAL_TEST", wait)
    });
    assert_eq!(verdicts(&shared), verdicts(&here), "{}", ran.all());
    assert_output(&ran, 0, &["on spare"]);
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
