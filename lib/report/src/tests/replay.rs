//! Checks that reporters produce the same output for a live run and for its replay.

use std::io::Cursor;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use flotilla_messages::{
    CapturedStream, CaseId, ChangedInputs, CommandArg, Event, EventKind, ExecutionPlace,
    FailureReason, FailureReasonKind, FileRecipe, InfraError, LeakedProcess, Outcome, OutputDiff,
    OverheadTimes, PeerRole, PeerRoleChange, ProcessExit, ProcessOutput, ProgressTracker,
    RecipePart, Reporter, RunEnd, RunSummary, RunningTest, SourceLine, StopReason, TestCase,
    TestCaseProvider, TestExpectation, TestName, TestPlacement, TestProgram, TestReport, Timestamp,
    VerdictCounts,
};
use proptest::collection::{btree_map, vec};
use proptest::option::{of as maybe, weighted};
use proptest::prelude::*;
use proptest::sample::select;

use super::play;
use super::reporters::{Known, Screen};
use crate::FailureBlockPrinter;
use crate::record::{EventEncoder, EventLogReader, RunInfo, SecretRedactor};
use crate::*;

fn log_of(events: &[Event]) -> String {
    let version = "0.1.0".into();
    let machine = "alice".into();
    let info = RunInfo {
        version,
        machine,
        argv: vec!["runner".into(), "mjsunit".into()],
        ..Arc::unwrap_or_clone(ReporterContext::for_tests().run)
    };
    let encoder = EventEncoder {
        info,
        cases: Arc::new(Known),
        build_matrix: None,
        find_failed_file: Box::new(|_| None),
        secrets: SecretRedactor::default(),
    };
    let mut log = Vec::new();
    events
        .iter()
        .for_each(|event| encoder.encode(event.clone(), &mut log, &mut |_| ()));
    String::from_utf8(log).unwrap()
}

fn reader_of(log: String) -> EventLogReader {
    EventLogReader::new(Path::new("log"), Box::new(Cursor::new(log))).unwrap()
}

/// Returns what the reporters print and write.
fn reports(
    events: impl Iterator<Item = Event>,
    context: &ReporterContext,
    cases: &Arc<dyn TestCaseProvider>,
) -> Vec<String> {
    let screen = Screen::default();
    let dir = tempfile::tempdir().unwrap();
    let mut files = ReportFiles::default();
    let paths = ["junit", "json"].map(|name| dir.path().join(name));
    let console = || screen.console(true);
    let context = || context.clone();
    let cases = || Arc::clone(cases);
    let mut reporters: [Box<dyn Reporter>; _] = [
        Box::new(HeaderReporter::new(console(), false, true)),
        Box::new(VerboseReporter::new(console(), context(), false)),
        Box::new(PlainReporter::new(
            console(),
            FailureBlockPrinter::new(context(), &console(), Box::new(|_| None)),
        )),
        Box::new(DotsReporter::new(console(), context())),
        Box::new(CompactReporter::new(console(), context())),
        Box::new(GithubReporter::new(
            console(),
            context(),
            GithubEnvironment::default(),
        )),
        Box::new(FooterReporter::new(
            console(),
            cases(),
            &context(),
            true,
            None,
        )),
        Box::new(JunitReporter::new(
            files.reserve_file(&paths[0]).unwrap(),
            "all",
            context(),
            cases(),
        )),
        Box::new(JsonReporter::new(
            files.reserve_file(&paths[1]).unwrap(),
            context(),
            cases(),
            5,
        )),
    ];
    events.for_each(|event| {
        reporters
            .iter_mut()
            .for_each(|reporter| reporter.event(&event));
    });
    paths
        .iter()
        .map(|path| std::fs::read_to_string(path).unwrap())
        .chain([screen.text()])
        .collect()
}

fn replayed(mut reader: EventLogReader) -> Vec<String> {
    let context = ReporterContext {
        shown_failures: ShownFailures::default(),
        ..ReporterContext::from_record(&reader)
    };
    let cases = reader.cases() as Arc<dyn TestCaseProvider>;
    reports(reader.by_ref().map_while(Result::ok), &context, &cases)
}

fn recorded() -> Vec<Event> {
    struct Collector(Vec<Event>);
    impl Reporter for Collector {
        fn event(&mut self, event: &Event) {
            self.0.push(event.clone());
        }
    }
    let mut collector = Collector(Vec::new());
    play(&mut collector, StopReason::Interrupted);
    collector.0
}

/// Other programs read these lines: see the rules in `record::schema` before you accept a change.
#[test]
fn event_log() {
    insta::assert_snapshot!(log_of(&recorded()));
}

#[test]
fn no_number_in_a_log_makes_a_reporter_panic() {
    fn inflate(value: &mut serde_json::Value, is_wide: bool) {
        match value {
            serde_json::Value::Number(number) if is_wide => *number = u64::MAX.into(),
            serde_json::Value::Object(fields) => fields.iter_mut().for_each(|(name, field)| {
                let ends = ["_ns", "_us", "_bytes", "counts", "skipped", "not_run"];
                inflate(field, is_wide || ends.iter().any(|end| name.ends_with(end)));
            }),
            _ => {}
        }
    }
    let inflated = |line| {
        let mut line = serde_json::from_str(line).unwrap();
        inflate(&mut line, false);
        format!("{line}\n")
    };
    replayed(reader_of(
        log_of(&recorded()).lines().map(inflated).collect(),
    ));
}

#[test]
fn the_longest_output_fits_a_line() {
    let mut events = recorded();
    events.retain(|event| matches!(event.kind, EventKind::RunStarted(_) | EventKind::Rerun(_)));
    let EventKind::Rerun(report) = &mut events[1].kind else {
        panic!()
    };
    report.output.as_mut().unwrap().stdout = CapturedStream::whole(vec![b'a'; 70 << 20]);
    assert_eq!(reader_of(log_of(&events)).map(Result::unwrap).count(), 2);
}

fn text() -> BoxedStrategy<String> {
    let pieces = &[
        "a", "b/c", " ", "\n", "\"'\\", "<&>", "\x1b[31m", "\0", "=", "ü", "\u{efff}", "\u{ffff}",
        "😀",
    ];
    vec(select(pieces), 0..4)
        .prop_map(|pieces| pieces.concat())
        .boxed()
}

fn duration() -> BoxedStrategy<Duration> {
    prop_oneof![Just(0), 0..100_000_000_000_u64]
        .prop_map(Duration::from_nanos)
        .boxed()
}

fn place() -> BoxedStrategy<ExecutionPlace> {
    select(vec![
        ExecutionPlace::Local,
        ExecutionPlace::Peer("bob".into()),
        ExecutionPlace::Peer("\x1b".into()),
    ])
    .boxed()
}

fn arg() -> BoxedStrategy<CommandArg> {
    let all = |[before, path, after]: [String; 3]| {
        let text = CommandArg::Text(before.clone());
        let whole = CommandArg::Path(path.clone());
        select(vec![
            text,
            whole,
            CommandArg::Embedded {
                before,
                path,
                after,
            },
            CommandArg::Compiled,
            CommandArg::Harness,
        ])
    };
    [text(), text(), text()].prop_flat_map(all).boxed()
}

fn stop() -> BoxedStrategy<StopReason> {
    use StopReason::*;
    select(&[
        Interrupted,
        Terminated,
        TooManyFailures(7),
        TotalTimeout,
        Broken,
        Infrastructure,
        EngineChanged,
    ])
    .boxed()
}

prop_compose! {
    fn captured()(text in text(), bytes in vec(any::<u8>(), 0..9), cap in 0..30_usize) -> CapturedStream {
        let mut captured = CapturedStream::whole([text.as_bytes(), &bytes].concat());
        captured.cut_to(cap);
        captured
    }
}

prop_compose! {
    fn output()(
        exit in prop_oneof![(0..3).prop_map(ProcessExit::Code), (1..12).prop_map(ProcessExit::Signal)],
        timed_out in any::<bool>(),
        stdout in captured(), stderr in captured(), duration in duration(),
        left in weighted(0.2, text()), started in maybe(duration()),
    ) -> ProcessOutput {
        let left_behind = Vec::from_iter(left.map(|name| LeakedProcess { name, pid: 7 }));
        let started = started.map(|since| SystemTime::UNIX_EPOCH + since);
        ProcessOutput { exit, timed_out, stdout, stderr, duration, left_behind, started, ..ProcessOutput::default() }
    }
}

prop_compose! {
    fn case()(
        [prefix, unset_env, variant_flags] in [(); 3].map(|()| vec(text(), 0..2)),
        [reason, doubt, source] in [(); 3].map(|()| maybe(text())),
        program in maybe(arg()), args in vec(arg(), 0..4), env in btree_map("[AB]", text(), 0..2),
        outcomes in vec(select(&Outcome::ALL), 1..3), timeout in duration(),
        (slow, heavy, random_seed) in any::<(bool, bool, Option<i64>)>(),
    ) -> TestCase {
        let parts = source.map(|source| vec![RecipePart::Text("harness".into()), RecipePart::File(source + ".js")]);
        TestCase {
            program: program.map_or(TestProgram::Builtin, TestProgram::Shell),
            recipe: parts.map(|parts| Box::new(FileRecipe { parts, ..FileRecipe::default() })),
            expectation: TestExpectation { outcomes, reason, doubt, ..TestExpectation::pass() },
            prefix, args, env, unset_env, timeout, slow, heavy, variant_flags, random_seed,
            ..TestCase::for_tests("")
        }
    }
}

prop_compose! {
    fn reason()(
        kind in select(&[FailureReasonKind::BareExit, FailureReasonKind::ErrorInDiff, FailureReasonKind::Other]),
        place in maybe((text(), 1..999_usize)), message in text(),
    ) -> FailureReason {
        FailureReason { kind, place: place.map(|(file, line)| SourceLine { file, line }), message }
    }
}

prop_compose! {
    fn diff()(
        stream in select(&[flotilla_messages::OutputStream::Stdout, flotilla_messages::OutputStream::Stderr]),
        file in text(), is_inline in any::<bool>(), hunks in text(),
    ) -> OutputDiff {
        OutputDiff { stream, file, is_inline, hunks }
    }
}

prop_compose! {
    fn attempt()(
        [suite, name, variant, id] in [(); 4].map(|()| text()),
        [detail, file, source] in [(); 3].map(|()| maybe(text())),
        (why, difference) in (maybe(reason()), maybe(diff())),
        (test, as_expected, attempt) in (100..u64::MAX, any::<bool>(), 1..4_u32),
        outcome in select(&Outcome::ALL), place in place(), queued in duration(), transfer in duration(),
        case in weighted(0.9, case().boxed()), output in weighted(0.9, output().boxed()),
    ) -> TestReport {
        let name = TestName { suite, name, variant, detail, is_only_variant: false };
        TestReport {
            test: CaseId(test),
            case: case.map(|case| TestCase { name: name.clone(), id: id.clone(), ..case }),
            times: OverheadTimes { queued, transfer },
            changed: ChangedInputs { files: Vec::from_iter(file), source },
            name, id, outcome, as_expected, why, difference, output, place, attempt,
            ..TestReport::for_tests("t")
        }
    }
}

/// Returns an event of each kind that has no report, with these values.
fn other_kinds(
    (number, text, place, time, stop): (u64, String, ExecutionPlace, Duration, StopReason),
) -> Vec<EventKind> {
    let test = CaseId(number);
    let text = || text.clone();
    let place = || place.clone();
    let parts = [
        PeerRole::Asked,
        PeerRole::Idle { reason: text() },
        PeerRole::Joined {
            sent: number,
            slots: Some(8),
        },
        PeerRole::Out { reason: text() },
    ];
    let mut kinds = vec![
        EventKind::Listed {
            tests: number,
            complete: number > 5,
        },
        EventKind::Started {
            test,
            name: Known.name(test),
            place: place(),
            timeout: time,
        },
        EventKind::Slow(Box::new(RunningTest {
            name: Known.name(test),
            place: place(),
            since: time / 3,
            timeout: time,
        })),
        EventKind::Sending {
            peer: text(),
            sent: number << 20,
            total: 8 << 20,
        },
        EventKind::Stopping(stop),
        EventKind::Pausing,
        EventKind::Notice(text()),
    ];
    kinds.extend(parts.map(|role| {
        EventKind::Peer(PeerRoleChange {
            peer: place().to_string(),
            role,
        })
    }));
    kinds.push(EventKind::Placed(Box::new(TestPlacement {
        test,
        place: place(),
        attempt: 2,
    })));
    kinds
}

fn kind() -> BoxedStrategy<EventKind> {
    let finished = |(last, earlier)| EventKind::Finished(Box::new(TestReport { earlier, ..last }));
    prop_oneof![
        3 => (attempt().boxed(), vec(attempt().boxed(), 0..2)).prop_map(finished),
        1 => attempt().boxed().prop_map(|report| EventKind::Held(Box::new(report))),
        1 => attempt().boxed().prop_map(|report| EventKind::Rerun(Box::new(report))),
        6 => (0..10_u64, text(), place(), duration(), stop()).prop_map(other_kinds).prop_flat_map(select),
    ]
    .boxed()
}

prop_compose! {
    fn run()(
        steps in vec((duration(), kind()), 0..16), stopped in maybe(stop()), cause in maybe(text()),
        errors in vec(maybe(text()), 0..3), elapsed in duration(),
        (listing_complete, total_timeout_fails) in any::<(bool, bool)>(),
    ) -> Vec<Event> {
        let mut now = Timestamp { instant: Instant::now(), at: SystemTime::UNIX_EPOCH + elapsed * 10_000_001 };
        let mut progress = ProgressTracker::new(now.instant);
        let mut events = vec![progress.event(now, recorded().remove(0).kind)];
        for (pause, kind) in steps {
            now = Timestamp { instant: now.instant + pause, at: now.at + pause };
            events.push(progress.event(now, kind));
        }
        let not_run: Vec<CaseId> = (0..errors.len() as u64).map(CaseId).collect();
        let error = |(&test, reason): (_, Option<_>)| Some(InfraError { test, reason: reason? });
        let infra_errors: Vec<_> = not_run.iter().zip(errors).filter_map(error).collect();
        let counts = VerdictCounts { infra_errors: infra_errors.len() as u64, ..progress.stats().counts };
        let summary = RunSummary {
            counts, skipped: 3, not_run: not_run.len() as u64, listing_complete, stopped, elapsed, total_timeout_fails,
        };
        let end = RunEnd { infra_errors, cause, ..progress.end(summary, not_run) };
        events.push(progress.event(now, EventKind::RunFinished(Box::new(end))));
        events
    }
}

proptest! {
    #[test]
    fn a_replay_gives_the_same_bytes(events in run()) {
        let log = log_of(&events);
        // The run's header lists two variants.
        let context = ReporterContext { has_several_variants: true, ..ReporterContext::for_tests() };
        let live = reports(events.into_iter(), &context, &(Arc::new(Known) as _));
        prop_assert_eq!(replayed(reader_of(log.clone())), live);
        // Even data that no report shows yet must survive the round trip.
        prop_assert_eq!(log_of(&reader_of(log.clone()).map(Result::unwrap).collect::<Vec<_>>()), log);
    }
}

#[test]
fn skipping_the_progress_lines_removes_only_their_events() {
    let is_progress =
        |event: &Event| matches!(event.kind, EventKind::Placed(_) | EventKind::Started { .. });
    let all = recorded();
    assert!(all.iter().any(is_progress));
    let log = log_of(&all);
    let others = reader_of(log.clone())
        .flatten()
        .filter(|event| !is_progress(event));
    let mut reader = reader_of(log);
    reader.skip_progress();
    assert_eq!(
        Vec::from_iter(reader.flatten().map(|event| event.elapsed)),
        Vec::from_iter(others.map(|event| event.elapsed))
    );
}
