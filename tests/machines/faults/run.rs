//! Runs a tree whose verdicts are known in advance, and checks the results.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use quick_junit::{Report, TestCaseStatus};
use rustix::process::{Pid, Signal, kill_process};
use support::bridge::{Host, inside};
use support::{Fixture, json, runner_path};

/// Maximum time without any output. The longest silence of a run is the wait for a silent peer.
const PATIENCE: Duration = Duration::from_mins(1);

/// The secret of all runs that listen for workers.
pub const SECRET: &str = "a secret of more than thirty-two characters";
/// The option with which they do.
pub const LISTEN: &str = "--listen=0.0.0.0:7000";

/// A worker that joins the runs of one machine. It is killed when this is dropped.
pub struct Worker {
    pub process: Child,
    _store: tempfile::TempDir,
}

impl Worker {
    /// Starts a worker with two slots in a namespace.
    pub fn start(namespace: &str, runner: &Host, secret: &str) -> Self {
        let store = tempfile::tempdir().unwrap();
        let mut command = Command::new(runner_path());
        command
            .args([
                "worker",
                "-j2",
                &format!("--join={}:7000", runner.address),
                "--store",
            ])
            .arg(store.path())
            .env("FLOTILLA_JOIN_SECRET", secret);
        let process = inside(namespace, &command)
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self {
            process,
            _store: store,
        }
    }

    /// Waits for the worker's end, and returns its exit code.
    pub fn end(&mut self) -> Option<i32> {
        support::until("the worker has ended", || {
            self.process.try_wait().unwrap().is_some()
        });
        self.process.wait().unwrap().code()
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A runner that was started.
pub struct Run {
    child: Child,
    lines: Receiver<String>,
    /// The lines printed so far.
    pub seen: Vec<String>,
    complaints: Option<JoinHandle<String>>,
    reports: tempfile::TempDir,
}

/// The end of a runner.
#[derive(Debug)]
pub struct Ended {
    pub status: ExitStatus,
    pub out: Vec<String>,
    pub complaints: String,
    /// The verdict of each test, if there are reports.
    pub verdicts: BTreeMap<String, String>,
    /// Number of tests by place; `here` is the runner's machine.
    pub places: BTreeMap<String, usize>,
}

impl Run {
    /// Starts a runner on this machine and this tree, with one local job unless `args` set another
    /// number.
    pub fn start(on: &Host, known: &Known, args: &[&str]) -> Self {
        let reports = tempfile::tempdir().unwrap();
        let mut command = known
            .tree
            .command(&["-t60", "--variants=default", "--progress=stream"]);
        command
            .args([
                "--env=FIXTURE",
                "--network",
                "--network-min-seconds=0",
                "--local-jobs=1",
            ])
            .arg("--junitout")
            .arg(reports.path().join("junit.xml"))
            .arg("--json-test-results")
            .arg(reports.path().join("results.json"))
            .args(args)
            .env("FLOTILLA_HOME", on.machine.path(""))
            .env("FLOTILLA_JOIN_SECRET", SECRET)
            .env("TMPDIR", known.tree.path("out"));
        let mut command = inside(&on.namespace, &command);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let out = child.stdout.take().unwrap();
        let mut err = child.stderr.take().unwrap();
        let (say, lines) = channel();
        // Ends with the pipe, or when the receiver is dropped.
        std::thread::spawn(move || {
            for line in BufReader::new(out).split(b'\n') {
                let line = String::from_utf8_lossy_owned(line.unwrap());
                if say.send(line).is_err() {
                    return;
                }
            }
        });
        let complaints = std::thread::spawn(move || {
            let mut said = Vec::new();
            err.read_to_end(&mut said).unwrap();
            String::from_utf8_lossy(&said).into_owned()
        });
        Self {
            child,
            lines,
            seen: Vec::new(),
            complaints: Some(complaints),
            reports,
        }
    }

    /// Waits until `holds` returns true. Returns false if the runner ends before that.
    pub fn reaches(&mut self, mut holds: impl FnMut(&Self) -> bool) -> bool {
        loop {
            if holds(self) {
                return true;
            }
            match self.lines.recv_timeout(PATIENCE) {
                Ok(line) => self.seen.push(line),
                Err(std::sync::mpsc::RecvTimeoutError::Disconnected) => return false,
                Err(std::sync::mpsc::RecvTimeoutError::Timeout) => {
                    panic!("nothing is said for {PATIENCE:?} after {:#?}", self.seen)
                }
            }
        }
    }

    /// Waits for the runner's end, but no longer than this.
    pub fn within(&mut self, time: Duration) {
        let end = Instant::now() + time;
        while let Ok(line) = self
            .lines
            .recv_timeout(end.saturating_duration_since(Instant::now()))
        {
            self.seen.push(line);
        }
    }

    /// Waits for the next line, but no longer than this. Returns whether it has come.
    pub fn has_news(&mut self, time: Duration) -> bool {
        let line = self.lines.recv_timeout(time);
        line.map(|line| self.seen.push(line)).is_ok()
    }

    /// Waits until these peers take part and this many tests have their verdicts.
    pub fn amid(&mut self, peers: &[&Host], verdicts: usize) {
        let there = self.reaches(|run| {
            run.verdicts() >= verdicts
                && peers
                    .iter()
                    .all(|peer| run.contains(&[&format!("{} joined", peer.name)]))
        });
        let told: Vec<&String> = self
            .seen
            .iter()
            .filter(|line| !line.starts_with("PASS: "))
            .collect();
        let complaints = if there { None } else { self.complaints.take() };
        let complaints = complaints.map(|complaints| complaints.join().unwrap());
        assert!(there, "it ended before: {told:#?} {complaints:?}");
    }

    /// Returns the number of verdicts so far.
    pub fn verdicts(&self) -> usize {
        let verdict = |line: &&String| {
            line.split_once(": ")
                .is_some_and(|(_, name)| name.starts_with("mjsunit/"))
        };
        self.seen.iter().filter(verdict).count()
    }

    /// Returns true if one line contains all of `parts`.
    pub fn contains(&self, parts: &[&str]) -> bool {
        self.seen
            .iter()
            .any(|line| parts.iter().all(|part| line.contains(part)))
    }

    /// Kills the runner with SIGKILL.
    pub fn kill(&mut self) {
        self.child.kill().unwrap();
    }

    /// Freezes the runner, or lets it continue.
    pub fn freeze(&self, frozen: bool) {
        let pid = Pid::from_raw(self.child.id().cast_signed()).unwrap();
        kill_process(pid, if frozen { Signal::STOP } else { Signal::CONT }).unwrap();
    }

    /// Waits for the runner's end.
    pub fn end(mut self) -> Ended {
        self.reaches(|_| false);
        let status = self.child.wait().unwrap();
        let complaints = self.complaints.take().unwrap().join().unwrap();
        let mut ended = Ended {
            status,
            out: std::mem::take(&mut self.seen),
            complaints,
            verdicts: BTreeMap::new(),
            places: BTreeMap::new(),
        };
        self.read(&mut ended);
        ended
    }

    /// Reads the reports, and asserts that they agree.
    fn read(&self, ended: &mut Ended) {
        let Ok(junit) = std::fs::read_to_string(self.reports.path().join("junit.xml")) else {
            return;
        };
        let report = Report::deserialize_from_str(&junit).unwrap();
        let given_up = ended.given_up();
        let mut failed = Vec::new();
        for case in report
            .test_suites
            .iter()
            .flat_map(|suite| &suite.test_cases)
        {
            let name = case.name.as_str().trim_end_matches(" (default)").to_owned();
            // These have no verdict, so the JSON report omits them.
            if given_up.contains(&name)
                || (!given_up.is_empty() && name == "every test has a result")
            {
                continue;
            }
            let verdict = match &case.status {
                TestCaseStatus::Success { .. } => "PASS".to_owned(),
                TestCaseStatus::NonSuccess { ty, .. } => {
                    failed.push(name.clone());
                    ty.as_ref()
                        .map(|ty| ty.as_str().to_owned())
                        .unwrap_or_default()
                }
                TestCaseStatus::Skipped { .. } => "skipped".to_owned(),
            };
            let peer = case
                .properties
                .iter()
                .find(|property| property.name.as_str() == "peer");
            let place = peer.map_or("here", |property| property.value.as_str());
            *ended.places.entry(place.to_owned()).or_default() += 1;
            let before = ended.verdicts.insert(name, verdict);
            assert_eq!(before, None, "{} has two verdicts", case.name.as_str());
        }
        let results = json(&self.reports.path().join("results.json"));
        let names = |result: &serde_json::Value| result["name"].as_str().unwrap().to_owned();
        let mut told: Vec<String> = results["results"]
            .as_array()
            .unwrap()
            .iter()
            .map(names)
            .collect();
        told.sort();
        failed.sort();
        assert_eq!(told, failed, "{:#?}\n{}", ended.told(), ended.complaints);
        assert_eq!(results["test_total"], ended.verdicts.len());
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Ended {
    /// Asserts that the exit code is right, and that every test has exactly the verdict it should
    /// have.
    pub fn is_right(&self, known: &Known) {
        let wrong = || {
            let of = |(name, verdict): (&String, &String)| {
                let got = self.verdicts.get(name);
                (got != Some(verdict)).then(|| format!("{name}: {got:?} instead of {verdict}"))
            };
            let wrong: Vec<String> = known.verdicts.iter().filter_map(of).collect();
            format!("{wrong:#?}\n{:#?}\n{}", self.told(), self.complaints)
        };
        assert_eq!(self.verdicts, known.verdicts, "{}", wrong());
        assert_eq!(self.status.code(), Some(known.code()), "{}", wrong());
    }

    /// Like [`Self::is_right`], but for a run without local slots. There, a test that loses its
    /// machine three times is an infrastructure error.
    pub fn is_right_on_peers_only(&self, known: &Known) {
        let given_up = self.given_up();
        if given_up.is_empty() {
            return self.is_right(known);
        }
        let losses = self.out.iter().filter(|line| line.starts_with("lost "));
        assert!(losses.count() >= 3, "{:#?}", self.told());
        let mut verdicts = known.verdicts.clone();
        verdicts.retain(|name, _| !given_up.contains(name));
        assert_eq!(self.verdicts, verdicts, "{:#?}", self.told());
        assert_eq!(self.status.code(), Some(5), "{:#?}", self.told());
    }

    /// Returns the names of the tests that lost their machines too often.
    fn given_up(&self) -> Vec<String> {
        let mut names = Vec::new();
        for line in &self.out {
            if let Some((name, _)) = line.split_once(" (default): its machine was lost 3 times") {
                names.push(name.trim().to_owned());
            }
        }
        names
    }

    /// Returns the printed lines except those of passed tests.
    pub fn told(&self) -> Vec<&String> {
        self.out
            .iter()
            .filter(|line| !line.starts_with("PASS: "))
            .collect()
    }

    /// Returns true if one line contains all of `parts`.
    pub fn contains(&self, parts: &[&str]) -> bool {
        self.out
            .iter()
            .any(|line| parts.iter().all(|part| line.contains(part)))
    }

    /// Asserts that one line contains all of `parts`.
    pub fn said(&self, parts: &[&str]) {
        assert!(
            self.contains(parts),
            "{parts:?} is in no line of {:#?}\n{}",
            self.told(),
            self.complaints
        );
    }
}

/// Tests that do not pass: name, outcome and script.
const ODD: [(&str, &str, &str); 3] = [
    ("fail", "FAIL", "echo to stdout; echo to stderr >&2; exit 3"),
    ("crash", "CRASH", "kill -SEGV $$"),
    (
        "flood",
        "FAIL",
        "head -c 3000000 /dev/zero | tr '\\0' x; exit 1",
    ),
];

/// A script that fails if the disk is full.
pub const WRITES: &str = "file=$(mktemp) && head -c 100000 /dev/zero > \"$file\" && rm \"$file\"";

/// The pattern of the tests for the run after a fault: they take no time and pass.
pub const NEXT: &str = "mjsunit/next*";
/// Number of these tests.
pub const NEXT_TESTS: usize = 6;

/// A tree, and the expected verdict of each of its tests.
pub struct Known {
    pub tree: Fixture,
    pub verdicts: BTreeMap<String, String>,
}

impl Known {
    /// Creates a tree with this many tests that leave a process behind, need disk space and take a
    /// fifth of a second, and with some that do not pass.
    pub fn mixed(tests: usize) -> Self {
        let mut known = Self::of(tests, &format!("setsid sleep 1000 & {WRITES} && sleep 0.2"));
        for (name, verdict, script) in ODD {
            known.test(name, verdict, script);
        }
        known
    }

    /// Creates a tree with this many tests that run this script and pass.
    pub fn of(tests: usize, script: &str) -> Self {
        let mut known = Self {
            tree: Fixture::new(),
            verdicts: BTreeMap::new(),
        };
        for number in 0..tests {
            known.test(&format!("pass{number}"), "PASS", script);
        }
        for number in 0..NEXT_TESTS {
            known.test(&format!("next{number}"), "PASS", "exit 0");
        }
        known
    }

    /// Adds a large file, and a test that reads it.
    pub fn with_large_file(mut self) -> Self {
        self.tree.file("test/mjsunit/large", "y\n".repeat(600_000));
        self.test(
            "large",
            "PASS",
            "yes | head -n 600000 | cmp - test/mjsunit/large",
        );
        self
    }

    fn test(&mut self, name: &str, verdict: &str, script: &str) {
        self.tree.test(name, script);
        self.verdicts
            .insert(format!("mjsunit/{name}"), verdict.to_owned());
    }

    /// Returns the exit code of a run of the whole tree.
    pub fn code(&self) -> i32 {
        i32::from(self.verdicts.values().any(|verdict| verdict != "PASS"))
    }
}
