//! Combines every injected engine bug with every way of running. The exit code and every report
//! must show a failure.

use std::fs::{self, File};

use support::machine::Machine;
use support::runs::{lines, text};
use support::{Ran, add_words, json, runner_path, until};

use super::project::{Defect, ENGINE, Project, SHELL_COPY, SuiteKind, THOROUGH_HOST};

/// The options that write all reports. The events come last.
const REPORTS: [&str; 8] = [
    "--junit",
    "r.xml",
    "--logfile",
    "r.tap",
    "--json-report",
    "r.json",
    "--events",
    "r.ndjson",
];
/// The options of the list that knows the one failure of a healthy engine.
const KNOWN: [&str; 2] = ["--expectations", "known.txt"];

/// Ends `sum` with the right result, and the engine with the exit code 86 after the test.
const ENDS_LATER: &str = "sum = (a, b) => (later(86), a + b);";

/// A row of the matrix.
#[derive(Clone, Copy, Default)]
struct Fault {
    name: &'static str,
    defect: Defect,
    /// The test that meets the fault; empty for all tests.
    test: &'static str,
    /// The words by which a run must name the fault.
    words: &'static str,
    /// The value of `--timeout`, in seconds.
    timeout: &'static str,
}

const fn fault(
    name: &'static str,
    [before, after]: [&'static str; 2],
    test: &'static str,
    words: &'static str,
) -> Fault {
    let defect = Defect { before, after };
    Fault {
        name,
        defect,
        test,
        words,
        timeout: "60",
    }
}

/// Returns a fault that makes every run of the test time out, so the timeout can be short.
const fn hang(name: &'static str, defect: [&'static str; 2], test: &'static str) -> Fault {
    Fault {
        timeout: "1",
        ..fault(name, defect, test, "TIMEOUT")
    }
}

#[rustfmt::skip]
const FAULTS: [Fault; 16] = [
    fault("a wrong result", ["sum = () => 5;", ""], "sum", "Test262Error"),
    fault("an abort after the right output", [ENDS_LATER, "[ $code = 86 ] && kill -ABRT $$"], "sum", "SIGABRT"),
    fault("a segfault after the right output", [ENDS_LATER, "[ $code = 86 ] && kill -SEGV $$"], "sum", "SIGSEGV"),
    fault(
        "a sanitizer's report after the right output",
        [ENDS_LATER, r"[ $code = 86 ] && printf '==1==ERROR: LeakSanitizer: detected memory leaks\n    #0 0x1 in f a.c:1\n' >&2"],
        "sum",
        "LeakSanitizer",
    ),
    fault(
        "undefined behavior, after which the engine goes on",
        [ENDS_LATER, "[ $code = 86 ] && echo 'a.c:1:2: runtime error: overflow' >&2 && case $UBSAN_OPTIONS in halt_on_error=1*) ;; *) code=0; esac"],
        "sum",
        "runtime error",
    ),
    fault("an abort after the expected error", ["", "has NEGATIVE && kill -ABRT $$"], "negative", "SIGABRT"),
    fault("a segfault in a wrapper's child after the expected error", ["", "has NEGATIVE && code=139"], "negative", "crash"),
    fault(
        "a panic after the expected error",
        ["", r#"has NEGATIVE && printf "thread 'main' panicked at vm.rs:1:2:\nno frame\n" >&2 && code=101"#],
        "negative",
        "no frame",
    ),
    fault("a silent exit halfway", ["sum = () => quit(0);", ""], "sum", "before the end of the test"),
    fault("a silent exit halfway through a module", ["sum = () => quit(0);", ""], "module", "before the end of the test"),
    fault("a lost $262 function", ["delete $262.gc;", ""], "gc", "not a function"),
    fault("lost promise jobs", ["Promise.prototype.then = () => {};", ""], "jobs", "AsyncTestComplete"),
    hang("a hang", ["sum = () => quit(86);", "[ $code = 86 ] && exec tail -f /dev/null"], "sum"),
    fault("a swallowed exit code", ["sum = () => 5;", "code=0"], "sum", "does not fail a failing script"),
    fault("an abort in the place of a known failure", ["", "has KNOWN && kill -ABRT $$"], "known", "SIGABRT"),
    fault(
        "a sanitizer's report in the place of a known failure",
        ["", r"has KNOWN && printf '==1==ERROR: AddressSanitizer: heap-use-after-free on 0x1\n    #0 0x1 in f a.c:1\n' >&2 && code=1"],
        "known",
        "heap-use-after-free",
    ),
];

/// The faults that a second run of the test does not meet. They strike in a warm engine only: at
/// once, or in its second test.
#[rustfmt::skip]
const RARE_FAULTS: [Fault; 6] = [
    fault("a wrong result, once", ["sum = (a, b) => globalThis.hasMet !== undefined ? 5 : a + b;", ""], "sum", "Test262Error"),
    // A warm timeout only counts if the cold run is four times as fast, which a short timeout would
    // not allow on a busy machine.
    fault("a hang, once", ["sum = (a, b) => globalThis.hasMet !== undefined ? readline() : a + b;", ""], "sum", "TIMEOUT"),
    fault("a silent exit, once", ["sum = (a, b) => globalThis.hasMet !== undefined ? quit(0) : a + b;", ""], "sum", "exited with code 0"),
    fault("a wrong result in a later test", ["var calls = 0; sum = (a, b) => calls++ ? 5 : a + b;", ""], "sum*", "Test262Error"),
    fault(
        "a segfault in a later test",
        ["var calls = 0; sum = (a, b) => calls++ ? quit(86) : a + b;", "[ $code = 86 ] && kill -SEGV $$"],
        "sum*",
        "SIGSEGV",
    ),
    fault(
        "a sanitizer's report in a later test",
        ["var calls = 0; sum = (a, b) => calls++ ? quit(86) : a + b;", r"[ $code = 86 ] && printf '==1==ERROR: AddressSanitizer: heap-use-after-free on 0x1\n    #0 0x1 in f a.c:1\n' >&2 && code=1"],
        "sum*",
        "heap-use-after-free",
    ),
];

/// The faults of the column for WPT. Its one file has a known failure, which must hide none of
/// them.
#[rustfmt::skip]
const WPT_FAULTS: [Fault; 11] = [
    fault("a wrong result", ["sum = () => 5;", ""], "", r#"FAIL "sum""#),
    fault("a silent exit halfway", ["sum = () => quit(0);", ""], "", "INCOMPLETE harness"),
    fault("a silent exit before all subtests", ["begin = () => quit(0);", ""], "", "EMPTY harness"),
    fault("an error outside of all subtests", ["end = null;", ""], "", "ERROR harness"),
    fault("a known failure that is never reached", ["hasKnown = false;", ""], "", r#"MISSING "known""#),
    hang("a subtest that never ends", ["wait = () => new Promise(() => {});", ""], ""),
    fault("an exit code after the right output", ["end = () => { forcedExit = 3; };", ""], "", "after the tests"),
    fault("an abort after the right output", ["end = () => { forcedExit = 86; };", "[ $code = 86 ] && kill -ABRT $$"], "", "SIGABRT"),
    fault(
        "a sanitizer's report after the right output",
        ["end = () => { forcedExit = 86; };", r"[ $code = 86 ] && printf '==1==ERROR: LeakSanitizer: detected memory leaks\n    #0 0x1 in f a.c:1\n' >&2"],
        "",
        "LeakSanitizer",
    ),
    fault("lost output", ["print = console.log = () => {};", ""], "", "does not run on this shell"),
    fault("timers that never run", ["setTimeout = () => {};", ""], "", "does not run on this shell"),
];

/// The faults of the column for TAP. Its one file has a known failure, and so ends with exit code 1
/// when it is healthy.
#[rustfmt::skip]
const TAP_FAULTS: [Fault; 10] = [
    fault("a wrong result", ["sum = () => 5;", ""], "", r#"FAIL "sum""#),
    fault("a silent exit halfway", ["sum = () => quit(0);", ""], "", "INCOMPLETE harness"),
    fault("a silent exit before all subtests", ["begin = () => quit(0);", ""], "", "EMPTY harness"),
    fault("an error outside of all subtests", ["end = null;", ""], "", "has no plan"),
    fault("a known failure that is never reached", ["hasKnown = false;", ""], "", r#"MISSING "known""#),
    fault("a subtest that is not in the plan", ["end = () => print(\"ok 3\");", ""], "", "the plan is 1..2"),
    hang("a hang", ["sum = () => quit(86);", "[ $code = 86 ] && exec tail -f /dev/null"], ""),
    fault("an abort after the right output", ["", "kill -ABRT $$"], "", "SIGABRT"),
    fault("a segfault in a wrapper's child after the right output", ["", "code=139"], "", "crash"),
    fault("a sanitizer's report after the right output", ["", r"printf '==1==ERROR: LeakSanitizer: detected memory leaks\n    #0 0x1 in f a.c:1\n' >&2"], "", "LeakSanitizer"),
];

/// What a way to run has come to. Its reports are in the files of [`REPORTS`].
struct Ended {
    /// `None` if the runner goes on.
    exit_code: Option<i32>,
    printed: String,
}

impl From<Ran> for Ended {
    fn from(ran: Ran) -> Self {
        Self {
            exit_code: ran.code(),
            printed: ran.all(),
        }
    }
}

impl Ended {
    /// Returns each reader's name, and whether it sees a green run.
    fn colors(&self, project: &Project) -> Vec<(&'static str, bool)> {
        let tree = &project.tree;
        let junit = text(tree, "r.xml");
        let mut colors = vec![
            (
                "JUnit",
                !junit.contains("<failure") && !junit.contains("<error"),
            ),
            ("TAP", !text(tree, "r.tap").contains("not ok")),
            (
                "JSON",
                json(&tree.path("r.json"))["conclusion"]["exit_code"] == 0,
            ),
        ];
        // A replay writes no events.
        let last_event = lines(&text(tree, "r.ndjson")).pop();
        colors.extend(last_event.map(|event| ("events", event["conclusion"] == "passed")));
        colors.extend(self.exit_code.map(|code| ("exit code", code == 0)));
        colors
    }
}

/// Returns the faults that a project has a test for, each with that test.
fn rows(project: &Project) -> Vec<(Fault, String)> {
    let directory = match project.kind {
        SuiteKind::Wpt => return WPT_FAULTS.map(|fault| (fault, "wpt".into())).into(),
        SuiteKind::Tap => return TAP_FAULTS.map(|fault| (fault, "s".into())).into(),
        SuiteKind::Test262 => "language",
        SuiteKind::Records => "s",
    };
    let mut rows = Vec::new();
    for mut fault in FAULTS {
        let test = format!("{directory}/{}", fault.test);
        // Records have no smoke tests and no end marker, so the judge's pattern finds these.
        if project.kind == SuiteKind::Records
            && (fault.name.contains("silent") || fault.name.contains("swallowed"))
        {
            fault.words = "stdout does not match";
        }
        // The judge names the exit code that it has expected.
        if project.kind == SuiteKind::Records && fault.name.contains("wrapper's child") {
            fault.words = "exited with code 139";
        }
        if project.tree.path(&format!("test/{test}.js")).exists() {
            rows.push((fault, test));
        }
    }
    rows
}

/// Checks a column. `run` gets the words that select tests, after the engine has got its fault.
fn check(project: &Project, run: impl Fn(&[&str]) -> Ended) {
    check_rows(project, rows(project), run);
}

/// Like [`check`], for a column that only transports results, and does not decide them. By default,
/// it has one fault for each kind of information that could get lost on the way.
fn check_transport(project: &Project, run: impl Fn(&[&str]) -> Ended) {
    const REPRESENTATIVE: [&str; 6] = [
        "a wrong result",
        "an abort after the right output",
        "undefined behavior, after which the engine goes on",
        "a swallowed exit code",
        "a known failure that is never reached",
        "a sanitizer's report in the place of a known failure",
    ];
    let mut rows = rows(project);
    if !support::runs_whole_matrices() {
        rows.retain(|(fault, _)| REPRESENTATIVE.contains(&fault.name));
    }
    check_rows(project, rows, run);
}

fn check_rows(project: &Project, rows: Vec<(Fault, String)>, run: impl Fn(&[&str]) -> Ended) {
    let healthy = run(&[]);
    let colors = healthy.colors(project);
    assert!(
        colors.iter().all(|(_, is_green)| *is_green),
        "{colors:?}\n{}",
        healthy.printed
    );

    let mut wrong = Vec::new();
    for (fault, test) in support::sample(rows) {
        project.build(ENGINE, fault.defect);
        let ended = run(&[&test, "--timeout", fault.timeout]);
        let mut green = ended.colors(project);
        green.retain(|(_, is_green)| *is_green);
        if !green.is_empty() {
            wrong.push(format!(
                "GREEN: {}: {green:?}\n{}",
                fault.name, ended.printed
            ));
        } else if !ended
            .printed
            .to_lowercase()
            .contains(&fault.words.to_lowercase())
        {
            wrong.push(format!("UNNAMED: {}\n{}", fault.name, ended.printed));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Checks a column in which one run with these options does all.
fn check_with(project: &Project, options: &[&str]) {
    check(project, |tests| {
        project.run(&[tests, &REPORTS, options].concat()).into()
    });
}

#[test]
fn plain() {
    let project = Project::new();
    fs::remove_file(project.tree.path("test/language/known.js")).unwrap();
    check_with(&project, &[]);
}

#[test]
fn with_known_failures() {
    check_with(&Project::new(), &KNOWN);
}

#[test]
fn after_the_list_was_written_on_the_healthy_engine() {
    let project = Project::new();
    project.run(&["--write-expectations", "written.txt"]);
    check_with(&project, &["--expectations", "written.txt"]);
}

#[test]
fn after_a_merged_list_was_repaired_from_a_log() {
    let project = Project::new();
    project.run(&[]);
    project.tree.file(
        "merged.txt",
        "test262/language/sum FAIL\ntest262/language/sum PASS\n",
    );
    support::runs::runner(
        &project.tree,
        "runs replay --write-expectations merged.txt",
        0,
    );
    check_with(&project, &["--expectations=merged.txt"]);
}

#[test]
fn with_a_healthy_baseline() {
    let project = Project::new();
    let baseline = Defect {
        after: "# An earlier build.",
        ..Defect::default()
    };
    project.build("before", baseline);
    check_with(&project, &["--baseline", "before", "--baseline-ok"]);
}

#[test]
fn wpt_after_the_list_was_written_on_the_healthy_engine() {
    let project = Project::wpt();
    project.run(&["--write-expectations", "written.txt"]);
    check_with(&project, &["--expectations", "written.txt"]);
}

#[test]
fn with_records() {
    check_with(&Project::records(), &[]);
}

#[test]
fn tap_after_the_list_was_written_on_the_healthy_engine() {
    let project = Project::tap();
    project.run(&["--write-expectations", "written.txt"]);
    check_with(&project, &["--expectations", "written.txt"]);
}

#[test]
fn with_retries() {
    check_with(&Project::new(), &[KNOWN, ["--retries", "1"]].concat());
}

#[test]
fn warm() {
    let project = Project::new();
    check_with(
        &project,
        &[
            &KNOWN[..],
            &["--warm=4", "FLOTILLA_RUNNER__WARM_CHECK=0", "--no-history"],
        ]
        .concat(),
    );
}

#[test]
fn warm_with_failures_that_count() {
    let project = Project::new();
    project.tree.file("host.toml", THOROUGH_HOST);
    // Without a history, no test runs cold because it has failed under the fault before.
    let options = [
        &KNOWN[..],
        &["--warm=4", "FLOTILLA_RUNNER__WARM_CHECK=0", "--no-history"],
    ]
    .concat();
    support::assert_output(&project.run(&options), 0, &["; 4 warm"]);
    check_with(&project, &options);
}

#[test]
fn warm_with_rare_faults() {
    let project = Project::new();
    project.tree.file("host.toml", THOROUGH_HOST);
    project.test("sum-again", "flags: [noStrict]", "assert(sum(1, 1) === 2);");
    let options = [
        "--warm",
        "FLOTILLA_RUNNER__WARM_CHECK=0",
        "--no-history",
        "--flaky=fail",
        "-j1",
    ];
    let rows = RARE_FAULTS.map(|fault| (fault, format!("language/{}", fault.test)));
    check_rows(&project, rows.into(), |tests| {
        project
            .run(&[tests, &REPORTS, &KNOWN, &options].concat())
            .into()
    });
}

#[test]
fn in_shards_that_are_merged() {
    let project = Project::new();
    check_transport(&project, |tests| {
        for (shard, log) in [("1/2", "1.ndjson"), ("2/2", "2.ndjson")] {
            project.run(&[tests, &KNOWN, &["--shard", shard, "--events", log]].concat());
        }
        let merged = project
            .tree
            .subcommand(&["runs", "merge", "1.ndjson", "2.ndjson"]);
        assert!(merged.all().contains("Merged into run"), "{}", merged.all());
        replay(&project)
    });
}

#[test]
fn in_a_replay() {
    let project = Project::new();
    check_transport(&project, |tests| {
        project.run(&[tests, &KNOWN].concat());
        replay(&project)
    });
}

/// Replays the last run.
fn replay(project: &Project) -> Ended {
    project
        .tree
        .subcommand(&[&["runs", "replay"][..], &REPORTS[..6]].concat())
        .into()
}

/// Checks a column in which all tests run on other machines.
fn check_elsewhere(project: &Project, home: &Machine, machines: &[&str]) {
    // These machines confine a test to the files that they get, so the built-in shell must be among
    // those.
    fs::copy(runner_path(), project.tree.path(SHELL_COPY)).unwrap();
    let engine = ["--shell", ENGINE, "--host", "host.toml", "--local-jobs=0"];
    check_transport(project, |tests| {
        let mut command = project.tree.in_environment(runner_path());
        add_words(
            &mut command,
            &[tests, &engine, &KNOWN, &REPORTS, machines].concat(),
        );
        command
            .current_dir(project.tree.root())
            .env("FLOTILLA_HOME", home.path(""));
        Ran(command.output().unwrap()).into()
    });
}

#[test]
fn on_a_peer() {
    let peer = Machine::new();
    let own = Machine::new();
    peer.done(&["approve", &own.pem()]);
    own.done(&["approve", &peer.pem()]);
    peer.start(&[]);
    let port = peer.ports().unwrap().work.to_string();
    check_elsewhere(&Project::new(), &own, &["--peer", &port]);
    for project in [Project::wpt(), Project::records(), Project::tap()] {
        check_elsewhere(&project, &own, &["--peer", &port]);
    }
}

#[test]
fn on_launched_workers_that_check_each_other() {
    let own = Machine::new();
    let [first, second] = ["first", "second"].map(|store| {
        format!(
            "{} worker -j1 --store {}",
            support::quoted_runner(),
            own.path(store).display()
        )
    });
    check_elsewhere(
        &Project::new(),
        &own,
        &["--launch", &first, "--launch", &second],
    );
}

#[test]
fn in_a_round_of_watch() {
    const WAITING: &str = "Waiting for the engine or a test to change";
    let project = Project::new();
    let tree = &project.tree;
    check_transport(&project, |tests| {
        // The watch begins with a healthy engine, and the engine with the fault is built while it
        // waits.
        fs::rename(tree.path(ENGINE), tree.path("next")).unwrap();
        project.build(ENGINE, Defect::default());
        let printed = File::create(tree.path("printed")).unwrap();
        let mut command = tree.in_environment(runner_path());
        command.args([
            "--watch",
            "--shell",
            ENGINE,
            "--host",
            "host.toml",
            "--no-network",
        ]);
        command
            .args(tests)
            .args(KNOWN)
            .args(REPORTS)
            .current_dir(tree.root());
        let mut child = command
            .stdout(printed.try_clone().unwrap())
            .stderr(printed)
            .spawn()
            .unwrap();
        let has_waited = |count| text(tree, "printed").matches(WAITING).count() >= count;
        until("the first round ends", || has_waited(1));
        fs::rename(tree.path("next"), tree.path(ENGINE)).unwrap();
        until("the second round ends", || has_waited(2));
        child.kill().unwrap();
        child.wait().unwrap();
        Ended {
            exit_code: None,
            printed: text(tree, "printed"),
        }
    });
}
