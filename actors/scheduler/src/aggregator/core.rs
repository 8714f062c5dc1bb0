//! Turns attempts into counts and events.

use std::collections::HashMap;
use std::time::Instant;

use flotilla_messages::{
    CapturedStream, CaseId, CrossCheck, Event, EventKind, ExitCode, InfraError, KeyPressResponse,
    Outcome, ProgressTracker, RunEnd, RunOmission, RunStatus, RunSummary, StopReason, TestReport,
    Timestamp, VerdictCounts,
};
use flotilla_pool::executor::LeaseResult;

use super::{AggregatorMsg, AttemptResult};

/// Which flaky tests make a run fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FlakyPolicy {
    /// None of them.
    #[default]
    Pass,
    /// Only [crashes](TestReport::may_be_flaky_crash).
    FailCrashes,
    /// All of them.
    Fail,
}

/// What a run does with verdicts.
#[derive(Clone, Debug, Default)]
pub struct VerdictPolicy {
    /// Whether to keep the output of tests with expected results.
    pub keep_passing_output: bool,
    /// Which flaky tests make the run fail.
    pub flaky: FlakyPolicy,
    /// Whether the run fails if the total timeout cuts tests off.
    pub total_timeout_fails: bool,
    /// The parts of the selection that the run omits.
    pub omissions: Vec<RunOmission>,
}

/// The state machine of the aggregator.
pub struct AggregatorCore {
    policy: VerdictPolicy,
    last_verdict_at: Instant,
    progress: ProgressTracker,
    stopped: Option<StopReason>,
    cause: Option<String>,
    skipped: u64,
    infra_errors: Vec<InfraError>,
    /// The warm attempts of tests that have no verdict yet.
    persistent_attempts: HashMap<CaseId, Vec<AttemptResult>>,
    done: bool,
}

impl AggregatorCore {
    /// Creates the core of a run that began at `begun`.
    pub fn new(policy: VerdictPolicy, begun: Instant) -> Self {
        let progress = ProgressTracker::new(begun);
        Self {
            policy,
            last_verdict_at: begun,
            progress,
            stopped: None,
            cause: None,
            skipped: 0,
            infra_errors: Vec::new(),
            persistent_attempts: HashMap::new(),
            done: false,
        }
    }

    /// Sets the number of skipped tests for the summary. Call it before the last message.
    pub fn set_skipped(&mut self, skipped: u64) {
        self.skipped = skipped;
    }

    /// Handles one message and appends the resulting events to `events`, in order. The last event
    /// of a run is [`EventKind::RunFinished`].
    pub fn handle(&mut self, now: Timestamp, message: AggregatorMsg, events: &mut Vec<Event>) {
        if self.done {
            return;
        }
        match message {
            AggregatorMsg::Event(kind) => {
                if let EventKind::Stopping(reason) = &kind {
                    self.stopped = Some(*reason);
                }
                events.push(self.progress.event(now, kind));
            }
            AggregatorMsg::Rerun { test, attempt } => {
                if let Some(report) = report(test, attempt) {
                    events.push(self.progress.event(now, EventKind::Rerun(Box::new(report))));
                }
            }
            AggregatorMsg::Held { test, attempt } => {
                if let Some(report) = report(test, attempt) {
                    events.push(self.progress.event(now, EventKind::Held(Box::new(report))));
                }
            }
            AggregatorMsg::Verdict {
                test,
                attempt,
                earlier,
                cross_check,
                is_checkable,
            } => {
                if let Some(mut report) = report(test, attempt) {
                    report.is_checkable = is_checkable;
                    let mut attempts = self.persistent_attempts.remove(&test).unwrap_or_default();
                    attempts.extend(earlier);
                    attempts.sort_by_key(|attempt| attempt.number);
                    report.earlier = reports(test, attempts);
                    report.cross_check = cross_check.map(|check| CrossCheck {
                        finding: check.finding,
                        uncounted: reports(test, check.uncounted),
                    });
                    self.verdict(now, report, events);
                }
            }
            AggregatorMsg::PersistentAttempt { test, attempt } => {
                self.persistent_attempts
                    .entry(test)
                    .or_default()
                    .push(attempt);
            }
            AggregatorMsg::WarmEngineUnreliable(details) => {
                let summary = details.lines().next().unwrap_or_default();
                self.policy.omissions.push(RunOmission::new(
                    format!("confirmation of the warm results; run with --no-warm ({summary})"),
                    ExitCode::Broken,
                ));
                events.push(self.progress.event(now, EventKind::Notice(details)));
            }
            AggregatorMsg::ShowRunning(outputs) => {
                let running = self.progress.running_with_outputs(outputs);
                events.push(
                    self.progress
                        .event(now, EventKind::Asked(KeyPressResponse::Running(running))),
                );
            }
            AggregatorMsg::Broken(cause) => {
                self.cause.get_or_insert(cause);
            }
            AggregatorMsg::GivenUp(error) => {
                self.progress.record_left_executor(error.test);
                self.stopped.get_or_insert(StopReason::Infrastructure);
                self.infra_errors.push(error);
            }
            AggregatorMsg::Left(test) => self.progress.record_left_executor(test),
            AggregatorMsg::Resumed(paused_for) => self.progress.resumed(paused_for),
            AggregatorMsg::Over { not_run, all_found } => {
                let end = self.finish(now, not_run, all_found);
                events.push(
                    self.progress
                        .event(now, EventKind::RunFinished(Box::new(end))),
                );
            }
        }
    }

    /// Appends an event for each running test that has become slow. Call it regularly.
    pub fn tick(&mut self, now: Timestamp, events: &mut Vec<Event>) {
        if self.done {
            return;
        }
        for test in self.progress.take_newly_slow(now.instant) {
            events.push(self.progress.event(now, EventKind::Slow(Box::new(test))));
        }
    }

    /// Returns the state of the run at `now`.
    pub fn status(&self, now: Timestamp) -> RunStatus {
        self.progress.status(now)
    }

    /// Builds the run's summary.
    fn finish(&mut self, now: Timestamp, not_run: Vec<CaseId>, all_found: bool) -> RunEnd {
        self.done = true;
        let counts = VerdictCounts {
            infra_errors: self.infra_errors.len() as u64,
            ..self.progress.stats().counts
        };
        // A complete run is timed up to its last verdict, even if listing finishes later.
        let is_complete = self.stopped.is_none() && counts.finished() > 0;
        let summary = RunSummary {
            counts,
            skipped: self.skipped + counts.skipped,
            not_run: not_run.len() as u64,
            listing_complete: all_found,
            stopped: self.stopped,
            elapsed: self.progress.elapsed(if is_complete {
                self.last_verdict_at
            } else {
                now.instant
            }),
            total_timeout_fails: self.policy.total_timeout_fails,
        };
        let infra_errors = std::mem::take(&mut self.infra_errors);
        let omissions = std::mem::take(&mut self.policy.omissions);
        RunEnd {
            infra_errors,
            omissions,
            cause: self.cause.take(),
            ..self.progress.end(summary, not_run)
        }
    }

    fn verdict(&mut self, now: Timestamp, mut report: TestReport, events: &mut Vec<Event>) {
        self.last_verdict_at = now.instant;
        report.fails_as_flaky = match self.policy.flaky {
            FlakyPolicy::Pass => false,
            FlakyPolicy::FailCrashes => report.may_be_flaky_crash(),
            FlakyPolicy::Fail => report.flaky(),
        };
        if report.as_expected
            && !report.flaky()
            && !report
                .case
                .as_ref()
                .is_some_and(|case| case.tolerates_outcome(report.outcome))
            && !self.policy.keep_passing_output
            && let Some(output) = &mut report.output
        {
            output.stdout = CapturedStream::default();
            output.stderr = CapturedStream::default();
        }
        if let Some(overruled) = report.overruled() {
            let peer = overruled.place.peer().unwrap_or_default();
            let what = match overruled.skip_reason() {
                Some(reason) => format!("was skipped ({reason})"),
                None if overruled.outcome == Outcome::Pass => "passed unexpectedly".into(),
                None if overruled.ran_out_of_time() => "timed out".into(),
                None => "failed".into(),
            };
            let place = match report.place.peer() {
                Some(other) => format!("on {other}"),
                None => "here".into(),
            };
            let text = format!(
                "{} {what} on {peer}, but not when it was rerun {place}",
                report.name
            );
            events.push(self.progress.event(now, EventKind::Notice(text)));
        }
        events.push(
            self.progress
                .event(now, EventKind::Finished(Box::new(report))),
        );
    }
}

fn reports(test: CaseId, attempts: Vec<AttemptResult>) -> Vec<TestReport> {
    attempts
        .into_iter()
        .filter_map(|attempt| report(test, attempt))
        .collect()
}

/// Builds the report of one attempt. `None` if the attempt gave no verdict.
pub fn report(
    test: CaseId,
    AttemptResult {
        ending,
        place,
        number: attempt,
        times,
    }: AttemptResult,
) -> Option<TestReport> {
    let earlier = Vec::new();
    let as_expected = ending.as_expected()?;
    match ending {
        LeaseResult::Judged(judged) => Some(TestReport {
            test,
            name: judged.case.name.clone(),
            id: judged.case.id.clone(),
            outcome: judged.run.judgement.outcome,
            as_expected,
            fails_as_flaky: false,
            is_checkable: false,
            why: judged.run.judgement.why,
            difference: judged.run.difference,
            changed: judged.changed,
            case: Some(judged.case),
            output: Some(judged.run.output),
            place,
            attempt,
            times,
            cross_check: None,
            earlier,
        }),
        LeaseResult::Failed(failed) => Some(TestReport {
            test,
            name: failed.name,
            id: failed.id,
            outcome: failed.outcome,
            as_expected,
            fails_as_flaky: false,
            is_checkable: false,
            why: Some(failed.reason.into()),
            difference: None,
            changed: failed.changed,
            case: failed.case,
            output: None,
            place,
            attempt,
            times,
            cross_check: None,
            earlier,
        }),
        LeaseResult::Withdrawn
        | LeaseResult::ExecutorError { .. }
        | LeaseResult::Unsent { .. }
        | LeaseResult::LocalOnly => None,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use flotilla_messages::{
        CrossCheckFinding, ExecutionPlace, Judgement, Outcome, OverheadTimes, ProcessOutput,
        TestExpectation, VerdictCounts,
    };

    use super::super::now;
    use super::*;

    fn after(moment: Timestamp, seconds: u64) -> Timestamp {
        let since = Duration::from_secs(seconds);
        Timestamp {
            instant: moment.instant + since,
            at: moment.at + since,
        }
    }
    use flotilla_pool::executor::{JudgedResult, UnjudgedFailure};

    use crate::fake;

    fn judged(outcome: Outcome, expected: Outcome) -> LeaseResult {
        let mut case = fake::case(CaseId(1), &["true"]);
        case.expectation = TestExpectation {
            outcomes: vec![expected],
            reason: None,
            doubt: None,
            ..TestExpectation::pass()
        };
        let output = ProcessOutput {
            stdout: CapturedStream::whole("text"),
            ..ProcessOutput::default()
        };
        LeaseResult::Judged(Box::new(JudgedResult::from_output(
            case,
            output,
            Judgement { outcome, why: None },
        )))
    }

    fn handled(core: &mut AggregatorCore, message: AggregatorMsg) -> Vec<Event> {
        let mut events = Vec::new();
        core.handle(now(), message, &mut events);
        events
    }

    fn verdict(core: &mut AggregatorCore, test: u64, ending: LeaseResult) -> Vec<Event> {
        let test = CaseId(test);
        let earlier = Vec::new();
        handled(
            core,
            AggregatorMsg::Verdict {
                test,
                attempt: attempt(1, ending),
                earlier,
                cross_check: None,
                is_checkable: false,
            },
        )
    }

    fn attempt(number: u32, ending: LeaseResult) -> AttemptResult {
        AttemptResult {
            ending,
            place: ExecutionPlace::Local,
            number,
            times: OverheadTimes::default(),
        }
    }

    fn report(effects: &[Event]) -> &TestReport {
        match effects.first() {
            Some(Event {
                kind: EventKind::Finished(report),
                ..
            }) => report,
            other => panic!("no report: {other:?}"),
        }
    }

    fn summary(core: &mut AggregatorCore) -> RunSummary {
        end(core).summary
    }

    fn end(core: &mut AggregatorCore) -> RunEnd {
        match handled(
            core,
            AggregatorMsg::Over {
                not_run: Vec::new(),
                all_found: true,
            },
        )
        .pop()
        {
            Some(Event {
                kind: EventKind::RunFinished(end),
                ..
            }) => *end,
            other => panic!("no summary: {other:?}"),
        }
    }

    /// Starts a test on this machine and one on a peer, each with a deadline of 30 s, two seconds
    /// apart.
    fn started(core: &mut AggregatorCore, begun: Timestamp) {
        for (test, place) in [
            (1, ExecutionPlace::Local),
            (2, ExecutionPlace::Peer("bob".into())),
        ] {
            let id = CaseId(test);
            let timeout = Duration::from_secs(30);
            let kind = EventKind::Started {
                test: id,
                name: fake::name(id),
                place,
                timeout,
            };
            core.handle(
                after(begun, 2 * (test - 1)),
                AggregatorMsg::Event(kind),
                &mut Vec::new(),
            );
        }
    }

    fn slow(core: &mut AggregatorCore, now: Timestamp) -> Vec<String> {
        let mut events = Vec::new();
        core.tick(now, &mut events);
        let name = |event: Event| match event.kind {
            EventKind::Slow(test) => test.name.name,
            other => panic!("{other:?}"),
        };
        events.into_iter().map(name).collect()
    }

    #[test]
    fn a_test_is_reported_once_after_a_third_of_its_deadline() {
        let begun = now();
        let mut core = AggregatorCore::new(VerdictPolicy::default(), begun.instant);
        started(&mut core, begun);
        assert_eq!(slow(&mut core, after(begun, 9)), [""; 0]);
        assert_eq!(slow(&mut core, after(begun, 10)), ["1"]);
        assert_eq!(slow(&mut core, after(begun, 20)), ["2"]);
        assert_eq!(slow(&mut core, after(begun, 30)), [""; 0]);
    }

    /// Regression: a test was reported as slow on a peer that had shut down.
    #[test]
    fn a_test_that_has_left_its_peer_is_not_slow_there() {
        let begun = now();
        let mut core = AggregatorCore::new(VerdictPolicy::default(), begun.instant);
        started(&mut core, begun);
        handled(&mut core, AggregatorMsg::Left(CaseId(2)));
        assert_eq!(slow(&mut core, after(begun, 20)), ["1"]);
    }

    #[test]
    fn the_time_of_a_pause_does_not_count_on_this_machine() {
        let begun = now();
        let mut core = AggregatorCore::new(VerdictPolicy::default(), begun.instant);
        started(&mut core, begun);
        core.handle(
            after(begun, 8),
            AggregatorMsg::Resumed(Duration::from_secs(5)),
            &mut Vec::new(),
        );
        assert_eq!(slow(&mut core, after(begun, 14)), ["2"]);
        assert_eq!(slow(&mut core, after(begun, 15)), ["1"]);
    }

    #[test]
    fn the_output_so_far_is_shown_of_tests_on_this_machine() {
        let begun = now();
        let mut core = AggregatorCore::new(VerdictPolicy::default(), begun.instant);
        started(&mut core, begun);
        // Number 7 has ended meanwhile.
        let outputs = vec![(CaseId(7), b"old".to_vec()), (CaseId(1), b"text".to_vec())];
        let events = handled(&mut core, AggregatorMsg::ShowRunning(outputs));
        let Some(EventKind::Asked(KeyPressResponse::Running(running))) =
            events.first().map(|event| &event.kind)
        else {
            panic!("{events:?}");
        };
        let shown: Vec<_> = running
            .iter()
            .map(|(test, output)| (&*test.name.name, output.as_deref()))
            .collect();
        assert_eq!(shown, [("1", Some(&b"text"[..])), ("2", None)]);
    }

    #[test]
    fn nothing_follows_the_end() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        assert_eq!(
            verdict(&mut core, 1, judged(Outcome::Pass, Outcome::Pass)).len(),
            1
        );
        assert_eq!(
            summary(&mut core).counts,
            VerdictCounts {
                expected: 1,
                ..VerdictCounts::default()
            }
        );
        assert_eq!(
            verdict(&mut core, 2, judged(Outcome::Pass, Outcome::Pass)),
            []
        );
    }

    #[test]
    fn a_test_that_could_not_run_is_never_as_expected() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        let mut case = fake::case(CaseId(1), &["true"]);
        case.expectation = TestExpectation {
            outcomes: vec![Outcome::Fail],
            reason: None,
            doubt: None,
            ..TestExpectation::pass()
        };
        let failed = LeaseResult::Failed(Box::new(UnjudgedFailure::new(case, "no file".into())));
        let effects = verdict(&mut core, 1, failed);
        assert!(!report(&effects).as_expected);
        assert_eq!(report(&effects).why, Some("no file".into()));
        assert_eq!(summary(&mut core).counts.unexpected, 1);
    }

    #[test]
    fn expected_outcomes_lose_their_text_and_unexpected_ones_keep_it() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        let text = |effects: &[Event]| report(effects).output.as_ref().unwrap().stdout.bytes.len();
        assert_eq!(
            text(&verdict(&mut core, 1, judged(Outcome::Fail, Outcome::Fail))),
            0
        );
        assert_eq!(
            text(&verdict(&mut core, 2, judged(Outcome::Pass, Outcome::Fail))),
            4
        );
        let keep = VerdictPolicy {
            keep_passing_output: true,
            ..VerdictPolicy::default()
        };
        let mut core = AggregatorCore::new(keep, Instant::now());
        assert_eq!(
            text(&verdict(&mut core, 1, judged(Outcome::Pass, Outcome::Pass))),
            4
        );
    }

    #[test]
    fn a_peer_that_differs_is_named_before_the_result() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        let attempt = attempt(2, judged(Outcome::Pass, Outcome::Pass));
        let test = CaseId(1);
        let on_bob = AttemptResult {
            place: ExecutionPlace::Peer("bob".into()),
            ending: judged(Outcome::Fail, Outcome::Pass),
            ..attempt.clone()
        };
        let effects = handled(
            &mut core,
            AggregatorMsg::Verdict {
                is_checkable: false,
                test,
                attempt,
                earlier: Vec::new(),
                cross_check: Some(CrossCheck {
                    finding: CrossCheckFinding::Overruled,
                    uncounted: vec![on_bob],
                }),
            },
        );
        let notice = "fake/1 (default) failed on bob, but not when it was rerun here";
        assert_eq!(
            effects.first().map(|event| &event.kind),
            Some(&EventKind::Notice(notice.into()))
        );
        assert_matches!(effects.last().map(|event| &event.kind), Some(EventKind::Finished(report))
            if report.as_expected && report.differs_on() == Some("bob"));
    }

    #[test]
    fn a_test_that_passes_when_run_again_is_flaky_and_keeps_all_it_printed() {
        let fail = |number| attempt(number, judged(Outcome::Fail, Outcome::Pass));
        for (flaky, code) in [(FlakyPolicy::FailCrashes, 0), (FlakyPolicy::Fail, 1)] {
            let mut core = AggregatorCore::new(
                VerdictPolicy {
                    flaky,
                    ..VerdictPolicy::default()
                },
                Instant::now(),
            );
            let test = CaseId(1);
            let effects = handled(
                &mut core,
                AggregatorMsg::Rerun {
                    test,
                    attempt: fail(1),
                },
            );
            assert_matches!(
                &effects[..],
                [Event { kind: EventKind::Rerun(report), .. }] if !report.as_expected
            );
            let good = attempt(3, judged(Outcome::Pass, Outcome::Pass));
            let earlier = vec![fail(1), fail(2)];
            let effects = handled(
                &mut core,
                AggregatorMsg::Verdict {
                    test,
                    attempt: good,
                    earlier,
                    cross_check: None,
                    is_checkable: false,
                },
            );
            let attempts: Vec<_> = report(&effects).attempts().map(|one| one.attempt).collect();
            assert!(report(&effects).flaky() && attempts == [1, 2, 3]);
            assert!(
                report(&effects)
                    .attempts()
                    .all(|one| one.output.as_ref().unwrap().stdout.total == 4)
            );
            assert!(
                report(&effects).attempts().all(|one| !one
                    .output
                    .as_ref()
                    .unwrap()
                    .stdout
                    .bytes
                    .is_empty())
            );
            let summary = summary(&mut core);
            assert_eq!(
                summary.counts,
                VerdictCounts {
                    expected: 1,
                    flaky: 1,
                    flaky_failures: (flaky == FlakyPolicy::Fail).into(),
                    ..VerdictCounts::default()
                }
            );
            assert_eq!(RunEnd::new(summary).conclusion().exit_code, code);
        }
    }

    #[test]
    fn expected_failures_and_unexpected_passes_are_counted_apart() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        core.set_skipped(9);
        for (test, outcome, expected) in [
            (1, Outcome::Pass, Outcome::Pass),
            (2, Outcome::Fail, Outcome::Fail),
            (3, Outcome::Crash, Outcome::Crash),
            (4, Outcome::Pass, Outcome::Fail),
            (5, Outcome::Fail, Outcome::Pass),
            (6, Outcome::Skip, Outcome::Pass),
        ] {
            verdict(&mut core, test, judged(outcome, expected));
        }
        let RunSummary {
            counts, skipped, ..
        } = summary(&mut core);
        assert_eq!(
            (counts.passed(), counts.known_failures, counts.failed()),
            (1, 2, 1)
        );
        assert_eq!(
            (counts.passed_unexpectedly, counts.finished(), skipped),
            (1, 6, 10)
        );
    }

    #[test]
    fn a_run_without_a_verdict_lasts_until_its_end() {
        let begun = Instant::now();
        let mut core = AggregatorCore::new(VerdictPolicy::default(), begun);
        let now = Timestamp {
            instant: begun + Duration::from_secs(2),
            at: std::time::SystemTime::UNIX_EPOCH,
        };
        let mut events = Vec::new();
        core.handle(
            now,
            AggregatorMsg::Over {
                not_run: vec![CaseId(1)],
                all_found: true,
            },
            &mut events,
        );
        let Some(Event {
            kind: EventKind::RunFinished(end),
            ..
        }) = events.pop()
        else {
            panic!()
        };
        assert_eq!(
            (end.summary.elapsed, end.summary.not_run),
            (Duration::from_secs(2), 1)
        );
        assert_eq!(end.not_run, [CaseId(1)]);
    }

    #[test]
    fn unreliable_warm_results_fail_a_run_whose_tests_all_passed() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        verdict(&mut core, 1, judged(Outcome::Pass, Outcome::Pass));
        handled(
            &mut core,
            AggregatorMsg::WarmEngineUnreliable("it leaks".into()),
        );
        assert_eq!(end(&mut core).conclusion().exit_code, ExitCode::Broken);
    }

    #[test]
    fn the_end_names_the_tests_without_a_result_and_the_first_cause() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        let error = InfraError {
            test: CaseId(1),
            reason: "disk full".into(),
        };
        handled(&mut core, AggregatorMsg::GivenUp(error.clone()));
        for cause in ["first", "second"] {
            handled(&mut core, AggregatorMsg::Broken(cause.into()));
        }
        let end = end(&mut core);
        assert_eq!(end.infra_errors, [error]);
        assert_eq!(end.cause.as_deref(), Some("first"));
    }

    #[test]
    fn an_executor_error_gives_no_verdict() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        assert_eq!(
            verdict(
                &mut core,
                1,
                LeaseResult::ExecutorError {
                    reason: "disk full".into()
                }
            ),
            []
        );
        assert_eq!(summary(&mut core).counts, VerdictCounts::default());
    }

    #[test]
    fn the_summary_of_a_run_that_stops_has_the_reason_and_what_ended_after_it() {
        let mut core = AggregatorCore::new(VerdictPolicy::default(), Instant::now());
        verdict(&mut core, 1, judged(Outcome::Timeout, Outcome::Pass));
        verdict(&mut core, 2, judged(Outcome::Crash, Outcome::Pass));
        let stopping = EventKind::Stopping(StopReason::TooManyFailures(2));
        let events = handled(&mut core, AggregatorMsg::Event(stopping.clone()));
        assert_eq!(
            events
                .into_iter()
                .map(|event| event.kind)
                .collect::<Vec<_>>(),
            [stopping]
        );
        assert_eq!(
            verdict(&mut core, 3, judged(Outcome::Fail, Outcome::Pass)).len(),
            1
        );
        let summary = summary(&mut core);
        assert_eq!(
            summary.counts,
            VerdictCounts {
                unexpected: 3,
                crashed: 1,
                timed_out: 1,
                ..VerdictCounts::default()
            }
        );
        assert_eq!(summary.counts.failed(), 3);
        assert_eq!(summary.stopped, Some(StopReason::TooManyFailures(2)));
        assert_eq!(RunEnd::new(summary).conclusion().exit_code, 1);
    }
}
