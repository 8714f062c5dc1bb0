//! The recorded events of a run in which everything happens once, with fixed times. The snapshots
//! show this run.

pub mod replay;
pub mod reporters;

use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::{
    BuildHeader, CapturedStream, CaseId, CommandArg, CrossCheck, CrossCheckFinding, EventKind,
    ExecutionPlace, ExpectedCounts, FailureReason, FailureReasonKind, LeakedProcess, Outcome,
    OutputDiff, OverheadTimes, PeerRole, PeerRoleChange, ProcessExit, ProcessOutput,
    ProgressTracker, RepeatCount, Reporter, RunHeader, RunSummary, StopReason, TestCase, TestName,
    TestPlacement, TestProgram, TestReport, Timestamp, Verdict,
};

use crate::ReporterContext;
use crate::record::RunInfo;

/// The run's start: 2023-11-14 22:13:20 UTC.
const START: Duration = Duration::from_secs(1_700_000_000);

impl ReporterContext {
    pub(crate) fn for_tests() -> Self {
        let run = RunInfo {
            root: "/root-of-tree".into(),
            builtin_argv: vec!["runner".into(), "shell".into()],
            again_argv: vec!["runner".into()],
            test_command: "runner".into(),
            ..RunInfo::default()
        };
        Self {
            run_command: "runner".into(),
            ..Self::new(run)
        }
    }
}

/// Plays the whole run to a reporter.
pub fn play(reporter: &mut dyn Reporter, stop: StopReason) {
    let begun = Instant::now();
    let mut progress = ProgressTracker::new(begun);
    for (millis, step) in steps(stop) {
        let since = Duration::from_millis(millis);
        let now = Timestamp {
            instant: begun + since,
            at: SystemTime::UNIX_EPOCH + START + since,
        };
        match step {
            Step::Event(EventKind::RunFinished(end)) => {
                let summary = RunSummary {
                    counts: progress.stats().counts,
                    ..end.summary
                };
                let not_run = (101..=100 + summary.not_run).map(CaseId).collect();
                let kind = EventKind::RunFinished(Box::new(progress.end(summary, not_run)));
                reporter.event(&progress.event(now, kind));
            }
            Step::Event(kind) => reporter.event(&progress.event(now, kind)),
            Step::Tick if reporter.wants_ticks() => reporter.tick(&progress.status(now)),
            Step::Tick => {}
        }
    }
}

/// What happens at a moment of the run.
enum Step {
    Event(EventKind),
    Tick,
}

/// Returns the steps of the run, each with its time in milliseconds since the start.
fn steps(stop: StopReason) -> Vec<(u64, Step)> {
    let mut steps = Vec::new();
    let mut at = |millis: u64, kind: EventKind| steps.push((millis, Step::Event(kind)));
    at(0, EventKind::RunStarted(Box::new(header())));
    at(
        0,
        peer(
            "dora",
            PeerRole::Out {
                reason: "it does not trust this machine".into(),
            },
        ),
    );
    at(
        5,
        EventKind::Listed {
            tests: 8,
            complete: false,
        },
    );
    for peer_name in ["anna", "bob", "carl"] {
        at(10, peer(peer_name, PeerRole::Asked));
    }
    at(20, started(1, "passes"));
    at(60, finished(report(1, "passes", Outcome::Pass, 40)));
    at(80, started(2, "fails"));
    at(
        100,
        EventKind::Listed {
            tests: 24,
            complete: true,
        },
    );
    at(200, finished(failing()));
    at(210, started(3, "crashes"));
    at(300, finished(crashing()));
    at(310, started(4, "hangs"));
    at(
        1000,
        EventKind::Sending {
            peer: "bob".into(),
            sent: 1_900_000,
            total: 4_000_000,
        },
    );
    at(
        2000,
        EventKind::Sending {
            peer: "bob".into(),
            sent: 4_000_000,
            total: 4_000_000,
        },
    );
    at(
        2000,
        peer(
            "bob",
            PeerRole::Joined {
                sent: 4_000_000,
                slots: Some(2),
            },
        ),
    );
    at(2010, EventKind::Placed(Box::new(placement())));
    at(2500, started(5, "is-slow"));
    at(2500, started(6, "is-flaky"));
    at(2600, EventKind::Rerun(Box::new(flaky_attempt())));
    steps.push((9_000, Step::Tick));
    let mut at = |millis: u64, kind: EventKind| steps.push((millis, Step::Event(kind)));
    at(10_310, finished(hanging()));
    at(10_400, finished(unrunnable()));
    at(10_500, finished(unexpected_pass()));
    at(10_600, finished(expected_failure()));
    at(10_700, finished(skipping()));
    at(10_800, finished(leaving()));
    at(11_000, finished(remote(10, "passes-there", Outcome::Pass)));
    at(11_100, finished(doubtful_on_a_peer()));
    at(
        11_200,
        EventKind::Notice("mjsunit/differs (default) differs on bob: it failed there".into()),
    );
    at(11_200, finished(differing()));
    at(
        11_300,
        peer(
            "bob",
            PeerRole::Out {
                reason: "its link is cut".into(),
            },
        ),
    );
    at(
        11_400,
        peer(
            "carl",
            PeerRole::Out {
                reason: "it is full.".into(),
            },
        ),
    );
    at(11_500, started(6, "is-flaky"));
    at(11_600, finished(flaky()));
    steps.push((12_000, Step::Tick));
    steps.push((75_000, Step::Tick));
    let mut at = |millis: u64, kind: EventKind| steps.push((millis, Step::Event(kind)));
    at(80_000, EventKind::Stopping(stop));
    at(
        80_500,
        EventKind::RunFinished(Box::new(flotilla_messages::RunEnd::new(summary(stop)))),
    );
    steps
}

fn header() -> RunHeader {
    RunHeader {
        local_only: None,
        name_parts: Vec::new(),
        builds: vec![BuildHeader {
            shown_programs: None,
            build_dir: Some("out/build".into()),
            detected: vec!["asan".into(), "is_debug".into()],
            product: Some("x64.debug".into()),
            engine: "out/build/d8".into(),
            variants: vec!["default".into(), "stress".into()],
            rules_version: Some("V8 13.8".into()),
        }],
        rounds: Some(RepeatCount {
            count: Some(3),
            seeds: true,
        }),
        shuffle: Some(17),
        forecast: Some(ExpectedCounts {
            total: 20,
            skipped: 6,
            unrunnable: 1,
            pass: 11,
            fail: 1,
            may_crash: 0,
            either: 1,
        }),
        unused_rules: vec!["test/mjsunit/mjsunit.status: 'gone': [SKIP]".into()],
    }
}

/// Returns the summary without counts; `play` adds those of the events.
fn summary(stop: StopReason) -> RunSummary {
    RunSummary {
        counts: Default::default(),
        skipped: 3,
        not_run: 12,
        listing_complete: true,
        stopped: Some(stop),
        elapsed: Duration::from_millis(11_600),
        total_timeout_fails: true,
    }
}

/// Returns the event for a change in a peer's status.
pub fn peer(name: &str, role: PeerRole) -> EventKind {
    EventKind::Peer(PeerRoleChange {
        peer: name.into(),
        role,
    })
}

/// Returns the placement of a test on a peer.
pub fn placement() -> TestPlacement {
    TestPlacement {
        test: CaseId(10),
        place: ExecutionPlace::Peer("bob".into()),
        attempt: 1,
    }
}

fn started(test: u64, name: &str) -> EventKind {
    let place = ExecutionPlace::Local;
    let timeout = Duration::from_secs(10);
    EventKind::Started {
        test: CaseId(test),
        name: test_name(name),
        place,
        timeout,
    }
}

/// Returns the event of a verdict.
pub fn finished(report: TestReport) -> EventKind {
    EventKind::Finished(Box::new(report))
}

fn test_name(name: &str) -> TestName {
    TestName {
        suite: "mjsunit".into(),
        name: name.into(),
        variant: "default".into(),
        detail: None,
        is_only_variant: false,
    }
}

/// Returns a case of this name.
pub fn case(name: &str) -> TestCase {
    TestCase {
        name: test_name(name),
        id: format!("mjsunit/{name} default"),
        program: TestProgram::Shell(CommandArg::Path("out/build/d8".into())),
        args: vec![
            CommandArg::Text("--test".into()),
            CommandArg::Path(format!("test/mjsunit/{name}.js")),
        ],
        env: [("TZ".to_owned(), "UTC".to_owned())].into(),
        timeout: Duration::from_secs(10),
        random_seed: Some(7),
        ..TestCase::for_tests(name)
    }
}

/// Returns the report of a local run of this many milliseconds with this outcome. The test is
/// expected to pass.
pub fn report(test: u64, name: &str, outcome: Outcome, millis: u64) -> TestReport {
    let case = case(name);
    let exit = match outcome {
        Outcome::Pass | Outcome::Skip => ProcessExit::Code(0),
        Outcome::Fail => ProcessExit::Code(1),
        Outcome::Crash => ProcessExit::Signal(11),
        Outcome::Timeout => ProcessExit::Signal(9),
    };
    let output = ProcessOutput {
        exit,
        timed_out: outcome == Outcome::Timeout,
        duration: Duration::from_millis(millis),
        started: Some(SystemTime::UNIX_EPOCH + START),
        ..ProcessOutput::default()
    };
    TestReport {
        test: CaseId(test),
        name: case.name.clone(),
        id: case.id.clone(),
        outcome,
        as_expected: matches!(outcome, Outcome::Pass | Outcome::Skip),
        case: Some(case),
        output: Some(output),
        times: OverheadTimes {
            queued: Duration::from_millis(2),
            transfer: Duration::ZERO,
        },
        ..TestReport::for_tests("t")
    }
}

fn printed(mut report: TestReport, stdout: &str, stderr: &str) -> TestReport {
    if let Some(output) = &mut report.output {
        output.stdout = CapturedStream::whole(stdout);
        output.stderr = CapturedStream::whole(stderr);
    }
    report
}

fn failing() -> TestReport {
    let difference = "@@ -1,2 +1,2 @@\n-one\n-two\n+1\n+2\n";
    let report = printed(
        report(2, "fails", Outcome::Fail, 120),
        "1\n2\n",
        "a warning <&>\n",
    );
    let why = Some(FailureReason::new(
        FailureReasonKind::OutputDiffers,
        "line 1 of the output is not as in fails.out".into(),
    ));
    TestReport {
        why,
        difference: Some(OutputDiff::for_tests(difference)),
        ..report
    }
}

fn crashing() -> TestReport {
    let mut report = printed(
        report(3, "crashes", Outcome::Crash, 90),
        "",
        "# Fatal error\n# Stack\n",
    );
    if let Some(output) = &mut report.output {
        output.stderr.total += 4000;
        output.stderr.tail = "# Stack\n".len();
    }
    TestReport {
        why: Some("killed by signal 11".into()),
        ..report
    }
}

fn hanging() -> TestReport {
    report(4, "hangs", Outcome::Timeout, 10_000)
}

fn flaky_attempt() -> TestReport {
    printed(report(6, "is-flaky", Outcome::Fail, 100), "not today\n", "")
}

fn flaky() -> TestReport {
    let earlier = vec![flaky_attempt()];
    TestReport {
        attempt: 2,
        earlier,
        ..report(6, "is-flaky", Outcome::Pass, 80)
    }
}

fn unrunnable() -> TestReport {
    let why = Some("cannot read test/mjsunit/lost.js: no such file".into());
    TestReport {
        why,
        case: None,
        output: None,
        times: OverheadTimes::default(),
        ..report(7, "lost", Outcome::Fail, 0)
    }
}

fn expecting_failure(mut report: TestReport, as_expected: bool) -> TestReport {
    if let Some(case) = &mut report.case {
        case.expectation.outcomes = vec![Outcome::Fail];
        case.expectation.reason = Some("test/mjsunit/mjsunit.status:12: 'fixed': [FAIL]".into());
    }
    TestReport {
        as_expected,
        ..report
    }
}

fn unexpected_pass() -> TestReport {
    expecting_failure(report(8, "fixed", Outcome::Pass, 30), false)
}

fn expected_failure() -> TestReport {
    expecting_failure(report(9, "known-to-fail", Outcome::Fail, 30), true)
}

fn skipping() -> TestReport {
    TestReport {
        why: Some("no network".into()),
        ..report(13, "skips-itself", Outcome::Skip, 20)
    }
}

fn leaving() -> TestReport {
    let mut report = report(14, "leaves-a-server", Outcome::Pass, 20);
    if let Some(output) = &mut report.output {
        output.left_behind = vec![LeakedProcess {
            name: "server".into(),
            pid: 4711,
        }];
    }
    report
}

fn remote(test: u64, name: &str, outcome: Outcome) -> TestReport {
    let times = OverheadTimes {
        queued: Duration::from_millis(20),
        transfer: Duration::from_millis(30),
    };
    let mut report = report(test, name, outcome, 400);
    if let Some(output) = &mut report.output {
        output.started = None;
    }
    TestReport {
        place: ExecutionPlace::Peer("bob".into()),
        times,
        ..report
    }
}

fn doubtful_on_a_peer() -> TestReport {
    let mut report = remote(11, "fails-there", Outcome::Fail);
    if let Some(case) = &mut report.case {
        case.expectation.doubt =
            Some("test/mjsunit/mjsunit.status:40: 'new_flag' is not known".into());
    }
    report
}

fn differing() -> TestReport {
    let there = TestReport {
        place: ExecutionPlace::Peer("bob".into()),
        ..report(12, "differs", Outcome::Fail, 40)
    };
    TestReport {
        attempt: 2,
        cross_check: Some(CrossCheck {
            finding: CrossCheckFinding::Overruled,
            uncounted: vec![there],
        }),
        ..report(12, "differs", Outcome::Pass, 50)
    }
}

/// Returns the verdict that is printed as this word.
pub(crate) fn verdict_named(word: &str) -> Option<Verdict> {
    for outcome in Outcome::ALL {
        for as_expected in [true, false] {
            let verdict = Verdict {
                outcome,
                as_expected,
            };
            if verdict.as_str() == word {
                return Some(verdict);
            }
        }
    }
    None
}
