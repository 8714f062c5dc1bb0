//! Collects the results of a run, as far as a list can record them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use flotilla_messages::case::ExpectationListContext;
use flotilla_messages::{
    CrossCheckFinding, ExecutionPlace, FailureReasonKind, Outcome, SubtestStatus, TestCase,
    TestReport,
};

use super::keywords::{OutcomeKeyword, OutcomeKeywords, ResultTopic};
use crate::expectations::entries::TEST262;
use flotilla_messages::subtests::WPT;

/// The results of a run.
#[derive(Debug, Default)]
pub struct RunResults {
    /// The results of each test in the variants and modes that ran.
    pub(super) tests: BTreeMap<TestId, Vec<InstanceResult>>,
    /// The full names of the tests in each source file. The files of test262 and WPT are left out,
    /// since lists match those by name.
    pub(super) names_by_file: HashMap<String, BTreeSet<String>>,
    /// The tests with an unexpected result that no line can describe.
    pub(super) unrecordable: BTreeSet<TestId>,
    /// The tests that passed, but keep their TIMEOUT because they are still slow.
    pub(super) slow_passes: BTreeSet<TestId>,
    /// The results that a line could describe, but that only the user can decide to accept.
    pub unreliable: BTreeMap<UnreliableReason, Self>,
    /// Whether tests are repeated in order to find their flaky results (`--stress`).
    pub is_repeated: bool,
}

/// Why a result may not be what the engine reliably does. Its line would hide a real failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnreliableReason {
    /// Only peers saw a failure, although the run's own machine can run the test.
    OnlyOnPeers,
    /// The OOM killer chose the test, perhaps because of the tests beside it.
    OutOfMemory,
    /// The test crashed in one attempt, but not in another.
    FlakyCrash,
}

impl UnreliableReason {
    fn of(report: &TestReport, is_repeated: bool) -> Option<Self> {
        if !report.counts_as_failure() {
            return None;
        }
        if report.is_not_checked() || (report.is_checkable && has_failure_only_on_peers(report)) {
            return Some(Self::OnlyOnPeers);
        }
        let mut unexpected = report.attempts().filter(|attempt| !attempt.as_expected);
        if unexpected.any(|attempt| attempt.reason_kind() == Some(FailureReasonKind::OutOfMemory)) {
            return Some(Self::OutOfMemory);
        }
        let has_crashed = report
            .attempts()
            .any(|attempt| attempt.outcome == Outcome::Crash && !attempt.as_expected);
        let has_recovered = report.as_expected
            || report.is_fixed()
            || report.finding() == Some(CrossCheckFinding::Flaky);
        (has_crashed && has_recovered && !is_repeated).then_some(Self::FlakyCrash)
    }
}

/// Whether a peer's attempt has an unexpected failure that no local attempt has.
fn has_failure_only_on_peers(report: &TestReport) -> bool {
    let mut local = BTreeSet::new();
    let mut remote = BTreeSet::new();
    for attempt in report.attempts().filter(|attempt| !attempt.as_expected) {
        let failures = match attempt.place {
            ExecutionPlace::Local => &mut local,
            ExecutionPlace::Peer(_) => &mut remote,
        };
        let outcome = attempt
            .subtests()
            .map_or(attempt.outcome, |subtests| subtests.process);
        if outcome != Outcome::Pass {
            failures.insert((ResultTopic::Test, OutcomeKeyword::Test(outcome)));
        }
        for subtest in attempt
            .subtests()
            .iter()
            .flat_map(|subtests| &subtests.results)
        {
            if !subtest.as_expected && subtest.status != SubtestStatus::Pass {
                let topic = ResultTopic::Subtest(subtest.name.clone());
                failures.insert((topic, OutcomeKeyword::Subtest(subtest.status)));
            }
        }
    }
    !remote.is_subset(&local)
}

/// A test, regardless of its variant and mode.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TestId {
    pub suite: String,
    pub name: String,
    /// See [`ExpectationListContext::file`].
    pub file: Option<String>,
}

impl TestId {
    /// Returns the name with the suite.
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.suite, self.name)
    }
}

/// The results of a test in one variant and mode, across all attempts and rounds.
#[derive(Debug, Default)]
pub struct InstanceResult {
    pub variant: String,
    pub context: ExpectationListContext,
    pub topics: BTreeMap<ResultTopic, ObservedResults>,
    pub attempt_count: usize,
    /// Whether an attempt ended before it had run all subtests.
    pub ended_early: bool,
    /// Whether an attempt timed out, so that its last subtest depends on the machine.
    pub timed_out: bool,
    /// Whether the updated list accepts a crash of the file with subtests.
    pub may_crash: bool,
    /// Whether an attempt finished instead of timing out, but would time out on a slower machine.
    pub is_still_slow: bool,
    /// The labels of the lines that matched no subtest.
    pub missing: BTreeSet<String>,
}

/// The results for one topic.
#[derive(Debug, Default)]
pub struct ObservedResults {
    pub keywords: OutcomeKeywords,
    /// The number of attempts that had a result.
    pub attempt_count: usize,
    pub is_unexpected: bool,
    /// Whether this is the last subtest of an attempt that ended early.
    pub is_last_reached: bool,
}

impl RunResults {
    /// Adds a test's verdict.
    pub fn add(&mut self, report: &TestReport) {
        match UnreliableReason::of(report, self.is_repeated) {
            Some(cause) => self.unreliable.entry(cause).or_default().record(report),
            None => self.record(report),
        }
    }

    /// Returns the full names of the tests, apart from the unreliable ones.
    pub fn names(&self) -> Vec<String> {
        self.tests
            .keys()
            .chain(&self.unrecordable)
            .map(TestId::full_name)
            .collect()
    }

    /// Returns the suites of those tests.
    pub fn suites(&self) -> BTreeSet<&str> {
        let tests = self.tests.keys().chain(&self.unrecordable);
        tests.map(|test| test.suite.as_str()).collect()
    }

    fn record(&mut self, report: &TestReport) {
        let context = report
            .case
            .as_ref()
            .map(|case| &*case.expectation.list_context);
        let id = TestId {
            suite: report.name.suite.clone(),
            name: report.name.name.clone(),
            file: context.and_then(|context| context.file.clone()),
        };
        let Some(case) = report
            .case
            .as_ref()
            .filter(|case| is_recordable(report, case))
        else {
            if report.counts_as_failure() {
                self.unrecordable.insert(id);
            }
            return;
        };
        if let Some(file) = case.source_file()
            && ![TEST262, WPT].contains(&&*id.suite)
        {
            let names = self.names_by_file.entry(file.to_owned()).or_default();
            names.insert(report.name.path());
        }

        let context = &*case.expectation.list_context;
        let variant = &report.name.variant;
        let instances = self.tests.entry(id.clone()).or_default();
        let mut instance = match instances
            .iter()
            .position(|known| known.is_in(variant, context.mode()))
        {
            Some(index) => instances.swap_remove(index),
            None => InstanceResult {
                variant: variant.clone(),
                context: context.clone(),
                ..InstanceResult::default()
            },
        };
        if report.counts_as_failure() {
            for attempt in &report.earlier {
                instance.add(attempt, case);
            }
        }
        instance.add(report, case);
        if instance.is_still_slow
            && report.outcome == Outcome::Pass
            && !case.expectation.allows(Outcome::Pass)
        {
            self.slow_passes.insert(id);
        }
        instances.push(instance);
    }
}

/// Whether a verdict says something about the engine that a line can express.
fn is_recordable(report: &TestReport, case: &TestCase) -> bool {
    // If a test could not run, the machine may be at fault, and a line would outlive the problem.
    if report.output.is_none()
        || report.attempts().any(TestReport::is_too_long)
        || report.outcome == Outcome::Skip
    {
        return false;
    }
    if !report.counts_as_failure() {
        return true;
    }
    // Allowing an outcome of only a warm engine or only one peer would hide real failures.
    let differs_warm = report.fails_as_flaky && report.attempts().any(TestReport::is_warm);
    let context = &case.expectation.list_context;
    let lost_subtests =
        context.has_subtests && report.outcome == Outcome::Fail && report.subtests().is_none();
    let is_listed_already =
        !report.as_expected && case.expectation.allows(report.outcome) && !context.inherits_message;
    !(differs_warm || report.is_unconfirmed() || lost_subtests || is_listed_already)
}

impl InstanceResult {
    /// Whether these are the results in this variant and mode.
    pub fn is_in(&self, variant: &str, mode: &str) -> bool {
        self.variant == variant && self.context.mode() == mode
    }

    fn add(&mut self, attempt: &TestReport, case: &TestCase) {
        let Some(output) = &attempt.output else {
            return;
        };
        // The TIMEOUT of a status file does not accept a slow pass.
        let is_listed = !self.context.inherited.contains(&Outcome::Timeout);
        self.is_still_slow |= case.expectation.allows(Outcome::Timeout)
            && !output.timed_out
            && case.is_near_timeout(output.duration)
            && (is_listed || attempt.as_expected || attempt.outcome != Outcome::Pass);
        self.attempt_count += 1;
        let Some(subtests) = attempt.subtests() else {
            self.observe(
                ResultTopic::Test,
                OutcomeKeyword::Test(attempt.outcome),
                attempt.as_expected,
            );
            return;
        };
        let process = subtests.process;
        self.observe(
            ResultTopic::Test,
            OutcomeKeyword::Test(process),
            attempt.as_expected || case.expectation.allows(process),
        );
        for subtest in &subtests.results {
            self.observe(
                ResultTopic::Subtest(subtest.name.clone()),
                OutcomeKeyword::Subtest(subtest.status),
                subtest.as_expected,
            );
        }
        self.missing.extend(subtests.missing.iter().cloned());
        self.timed_out |= process == Outcome::Timeout;
        self.may_crash |= match process {
            // A timeout leaves `CRASH TIMEOUT` as it is, but replaces a lone CRASH.
            Outcome::Timeout => {
                case.expectation.allows(Outcome::Crash) && case.expectation.outcomes.len() > 1
            }
            _ => process == Outcome::Crash,
        };
        self.ended_early |= !subtests.is_complete();
        if !subtests.is_complete()
            && let Some(last) = subtests.without_harness().last()
        {
            let observed = self
                .topics
                .entry(ResultTopic::Subtest(last.name.clone()))
                .or_default();
            observed.is_last_reached = true;
        }
    }

    fn observe(&mut self, topic: ResultTopic, keyword: OutcomeKeyword, as_expected: bool) {
        let observed = self.topics.entry(topic).or_default();
        observed.keywords.insert(keyword);
        observed.attempt_count += 1;
        observed.is_unexpected |= !as_expected;
    }
}
