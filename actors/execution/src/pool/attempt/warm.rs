//! Runs a test in a [warm engine](flotilla_messages::warm), and decides whether that result counts.
//!
//! Earlier tests may have left their traces in the engine. So a warm result counts only if it is a pass or a plain
//! failure that was expected. Each surprise runs again in a process of its own, and so does a sample of the rest.

use std::time::Duration;

use flotilla_judge::{Judging, shows_cause};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::warm::{WarmError, end_problem};
use flotilla_messages::{Outcome, Output, Recipe, TestCase, WarmRun, Warmth};
use flotilla_os::process::{Launch, Limits, Resident};

use super::Attempt;
use crate::executor::{Judged, LeaseResult};

/// A test that takes longer in a warm engine, or prints more, runs in a process of its own. With the test's own time
/// limit, a hang would cost that twice.
const LIMITS: Limits = Limits {
    timeout: Duration::from_secs(10),
    grace: None,
    abort: false,
    cap: 64 << 10,
};
/// If no test comes for so long, the run may have no more for this machine.
const LAST_TEST_PATIENCE: Duration = Duration::from_millis(200);

/// What a slot knows about its warm engine.
#[derive(Default)]
pub struct WarmSlot {
    /// The tests that the engine has run since it started.
    tests: Vec<Recipe>,
    /// Why the results of an engine are doubtful. The next result of the slot takes this along.
    doubt: Option<String>,
}

impl Attempt<'_> {
    /// Runs the test in a warm engine if it may, and in a process of its own if that does not settle it.
    pub(super) fn run_warm_or_cold(&mut self, case: TestCase, isolated: bool) -> LeaseResult {
        let Some(warm) = self.warm_run(&case) else {
            return self.run_cold(case, isolated);
        };
        let expected = self.expected_warm_result(&case, warm);
        let was_as_expected = expected.is_some();
        if let Some(run) = expected
            && !warm.checked
        {
            return LeaseResult::Judged(Box::new(Judged::new(case, run)));
        }
        if self.switch.is_raised() {
            return LeaseResult::Withdrawn;
        }
        let mut result = self.run_cold(case, isolated);
        if was_as_expected
            && let LeaseResult::Judged(judged) = &mut result
            && !judged.case.expectation.allows(judged.run.judgement.outcome)
        {
            judged.run.output.warmth = Some(Warmth::Refuted);
            let name = &judged.case.name;
            self.distrust_engines(format!("a warm engine has hidden the outcome of {name}"));
        }
        result
    }

    /// Adds to a result what has made a warm engine doubtful. If this test may be the last one, the idle engines end
    /// first: afterwards, no result could tell of their crashes.
    pub(super) fn report_ends_of_engines(&mut self, judged: &mut Judged) {
        let control = self.control;
        if control.engines.has_idle() && !control.await_lease(LAST_TEST_PATIENCE) {
            while let Some(engine) = control.engines.take_idle() {
                self.retire(engine, &judged.case);
            }
        }
        if let Some(doubt) = self.warm.doubt.take() {
            judged.run.output.diagnosis_mut().warm_doubt = Some(doubt);
        }
    }

    /// Returns how a test runs in a warm engine, if it may here.
    fn warm_run<'c>(&self, case: &'c TestCase) -> Option<&'c WarmRun> {
        let expectation = &case.expectation;
        let may_cost_engine =
            expectation.allows(Outcome::Crash) || expectation.allows(Outcome::Timeout);
        let is_viewed = self.setup().viewer.is_some();
        if may_cost_engine || is_viewed || !self.control.engines.are_used() {
            return None;
        }
        case.warm.as_deref()
    }

    /// Runs a test in a warm engine. Returns the result if it is as expected.
    fn expected_warm_result(&mut self, case: &TestCase, warm: &WarmRun) -> Option<JudgedRun> {
        self.announce(case);
        let mut output = self.warm_output(case, warm)?;
        if let Some(client) = &self.setup().client {
            client.rewrite(&mut output);
        }
        let judgement = Judging::new(&case.judge, None).judge(&output, self.regexes)?;
        let is_expected = case.expectation.allows(judgement.outcome);
        if !is_expected {
            log::info!("{} is {} in a warm engine", case.name, judgement.outcome);
        }
        if judgement.outcome == Outcome::Fail && !shows_cause(&case.judge, &output, self.regexes) {
            // After code 0, the rest of the test may still come, and would be taken for the next test's end.
            if output.exit.success()
                && let Some(engine) = self.control.engines.take(self.scratch_dir.slot())
            {
                self.retire(engine, case);
            }
            return None;
        }
        is_expected.then(|| self.evidence(case).complete(output, judgement))
    }

    /// Has the slot's engine run a test, and starts one if need be. Returns `None` if there is no answer.
    fn warm_output(&mut self, case: &TestCase, warm: &WarmRun) -> Option<Output> {
        let setup = self.setup();
        let root = setup.launcher.root();
        // If the file cannot be made, the run in a new process reports why.
        let file = self.scratch_dir.put(&warm.recipe, root).ok()?;
        let argv = case.argv_with(&warm.args, root, &setup.builtin, Some(&file));
        let marker = setup.run.value(self.lease);
        let launch = Launch::plain(&argv, &case.env, &case.unset_env, &marker);
        let limits = Limits {
            timeout: case.timeout.min(LIMITS.timeout),
            ..LIMITS
        };
        let slot = self.scratch_dir.slot();
        let engines = &self.control.engines;
        if let Some(spent) = engines.take_spent(slot, launch, warm.tests.get()) {
            self.retire(spent, case);
        }
        if !engines.has_one(slot) {
            self.warm.tests.clear();
        }
        let run = |engine: &mut _| self.worker.run_warm(engine, &file, limits, self.switch);
        let error = match engines.with(slot, &setup.launcher, launch, warm.tests.get(), run)? {
            Ok(output) => {
                self.warm.tests.push(warm.recipe.clone());
                return Some(output);
            }
            Err(error) => error,
        };
        let event = format!("at {}, a warm engine {error}", case.name);
        if error.breaks_protocol() {
            self.distrust_engines(event);
        } else {
            log::info!("{event}");
            self.prove_earlier_tests(launch, case);
        }
        None
    }

    /// Repeats the tests of an engine that a test has just cost this slot. That engine could not
    /// [end by itself](Self::retire), so their results are not proved yet.
    fn prove_earlier_tests(&mut self, launch: Launch<'_>, case: &TestCase) {
        if self.warm.tests.is_empty() || self.switch.is_raised() {
            return;
        }
        match self.repeat_tests(launch) {
            Ok(engine) => self.retire(engine, case),
            Err(WarmError::Stopped) => {}
            Err(error) => self.distrust_engines(format!(
                "when it repeated the tests before {}, a warm engine {error}",
                case.name
            )),
        }
    }

    /// Returns a new engine that has run the same tests as the slot's last one.
    fn repeat_tests(&mut self, launch: Launch<'_>) -> Result<Resident, WarmError> {
        let launcher = &self.setup().launcher;
        let mut engine = Resident::start(launcher, launch)?;
        for recipe in std::mem::take(&mut self.warm.tests) {
            let file = self.scratch_dir.put(&recipe, launcher.root());
            let file = file.map_err(std::io::Error::other)?;
            self.worker
                .run_warm(&mut engine, &file, LIMITS, self.switch)?;
        }
        Ok(engine)
    }

    /// Lets a warm engine end by itself. Leaks and some corruption show only then, and a test that caused them would have
    /// crashed in a process of its own. `case` is any test of the suite.
    fn retire(&mut self, engine: Resident, case: &TestCase) {
        let Some(output) = self.worker.retire(engine, LIMITS, self.switch) else {
            if !self.switch.is_raised() {
                self.distrust_engines("a warm engine did not end with its input".into());
            }
            return;
        };
        let judgement = flotilla_judge::judge(&case.judge, &output, None);
        if judgement.outcome == Outcome::Crash {
            let run = self.evidence(case).complete(output, judgement);
            let why = run.judgement.why.unwrap_or_default();
            self.distrust_engines(format!("a warm engine crashed at its end: {why}"));
        } else if let Some(problem) = end_problem(&output) {
            self.distrust_engines(format!("a warm engine {problem}"));
        }
    }

    /// Notes why earlier warm results are doubtful. Each further test runs alone, where a fault is its own.
    fn distrust_engines(&mut self, why: String) {
        self.warm.doubt = Some(self.for_client(why));
        self.control.engines.end();
    }
}
