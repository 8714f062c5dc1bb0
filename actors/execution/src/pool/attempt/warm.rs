//! Runs a test in a [warm engine](flotilla_messages::warm), and decides whether that result counts.
//!
//! Earlier tests may have left their traces in the engine. So a warm result counts only if it is a pass or a plain
//! failure that was expected. Every other test runs again in a process of its own, and so does a sample of the rest. If the
//! two runs disagree, the warm one is kept as evidence.

use std::io;
use std::time::Duration;

use flotilla_judge::{Judging, shows_cause};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::warm::{WarmError, describe_end, end_problem};
use flotilla_messages::{Judgement, Outcome, Output, Reason, Recipe, TestCase, WarmRun};
use flotilla_os::process::{Ended, Launch, Limits, LongReader, PersistentProcess};

use super::Attempt;
use super::process::until_judged;
use crate::executor::{Judged, LeaseResult};
use crate::pool::persistent::SlotProcess;

/// A test that takes longer in a warm engine runs again in its own process. With the test's own timeout, a hang would
/// cost that time twice.
const LIMITS: Limits = Limits {
    timeout: Duration::from_secs(10),
    grace: None,
    abort: false,
    cap: 64 << 10,
};
/// If no test comes for so long, the run may have no more for this machine.
const LAST_TEST_PATIENCE: Duration = Duration::from_millis(200);
/// A test has hung in a warm engine if it needs at most this fraction of the timeout when it runs cold. Otherwise it may just
/// be slow.
const HANG_FACTOR: u32 = 4;
/// The most tests that the report about an engine lists.
const MAX_LISTED: usize = 20;

/// Describes the tests that an engine has run, with the last ones on lines of their own.
fn describe_tests(tests: &[Recipe]) -> String {
    let mut files: Vec<&str> = tests.iter().filter_map(Recipe::test_file).collect();
    files.dedup();
    let last = &files[files.len().saturating_sub(MAX_LISTED)..];
    match files.len() {
        0 => "It had not finished any test.".into(),
        count => format!(
            "Files it had run: {count}, ending with\n  {}",
            last.join("\n  ")
        ),
    }
}

/// Returns why a run has failed, without the paths and addresses that differ between two processes.
fn cause(run: &JudgedRun) -> Option<String> {
    let why = run.judgement.why.as_deref()?;
    Some(Reason::parse(why).cause())
}

/// How a test has ended in a warm engine.
enum WarmResult {
    /// The engine has answered, or has exceeded the timeout.
    Judged(JudgedRun),
    /// The test has failed without an error message. That does not prove even a known failure.
    Unexplained(JudgedRun),
    /// The engine has crashed or exited. An earlier test may be the cause, so this is not a result of the test yet.
    EngineFailed { run: JudgedRun, tests: String },
}

impl Attempt<'_> {
    /// Runs the test in a warm engine if it may, and in a process of its own if that does not settle it.
    pub(super) fn run_warm_or_cold(&mut self, case: TestCase, isolated: bool) -> LeaseResult {
        let Some(warm) = self.warm_run(&case) else {
            return self.run_cold(case, isolated);
        };
        match self.try_warm(&case, warm) {
            None if self.switch.is_raised() => LeaseResult::Withdrawn,
            None => self.run_cold(case, isolated),
            Some(WarmResult::Judged(run))
                if case.expectation.allows(run.judgement.outcome) && !warm.checked =>
            {
                LeaseResult::Judged(Box::new(Judged::new(case, run)))
            }
            Some(WarmResult::Judged(run) | WarmResult::Unexplained(run)) => {
                self.compare_with_cold(case, isolated, run)
            }
            Some(WarmResult::EngineFailed { run, tests }) => {
                self.explain_by_cold(case, isolated, run, &tests)
            }
        }
    }

    /// Runs a test cold that has a warm result, and keeps that result if they disagree.
    fn compare_with_cold(
        &mut self,
        case: TestCase,
        isolated: bool,
        warm: JudgedRun,
    ) -> LeaseResult {
        let mut result = self.run_cold(case, isolated);
        let LeaseResult::Judged(cold) = &mut result else {
            return result;
        };
        let expectation = &cold.case.expectation;
        let was_expected = expectation.allows(warm.judgement.outcome);
        let is_expected = expectation.allows(cold.run.judgement.outcome);
        let is_only_slow =
            warm.output.timed_out && cold.run.output.duration * HANG_FACTOR > warm.output.duration;
        let is_same = warm.judgement.outcome == cold.run.judgement.outcome;
        if is_same || is_only_slow || (was_expected && is_expected) {
            return result;
        }
        let name = &cold.case.name;
        if was_expected {
            self.distrust_engines(format!("{name} ended as expected only in a warm engine"));
        } else if warm.judgement.outcome == Outcome::Pass {
            // The engine hides a known failure, so it may hide new ones.
            self.distrust_engines(format!("{name} passed only in a warm engine"));
        }
        cold.run.warm_attempt = Some(Box::new(warm));
        result
    }

    /// Runs the test cold at which a warm engine has failed. Unless it fails in the same way there, the engine is at fault.
    fn explain_by_cold(
        &mut self,
        case: TestCase,
        isolated: bool,
        warm: JudgedRun,
        tests: &str,
    ) -> LeaseResult {
        let mut result = self.run_cold(case.clone(), isolated);
        if let LeaseResult::Judged(cold) = &mut result
            && cold.run.judgement.outcome == warm.judgement.outcome
            && cold.run.output.exit == warm.output.exit
            && cause(&cold.run) == cause(&warm)
        {
            if warm.judgement.outcome == Outcome::Crash {
                cold.run.warm_attempt = Some(Box::new(warm));
            }
            return result;
        }
        let how = match (warm.judgement.outcome, &warm.judgement.why) {
            (Outcome::Crash, Some(why)) => format!("crashed ({why})"),
            _ => format!("ended with {}", warm.output.exit),
        };
        self.distrust_engines(format!(
            "a warm engine {how} at {}, and that test alone does not explain it\n{tests}\n{}",
            case.name,
            describe_end(&warm.output)
        ));
        match result {
            // Only a result can carry the report.
            LeaseResult::Withdrawn => LeaseResult::Judged(Box::new(Judged::new(case, warm))),
            result => result,
        }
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
        if let Some(doubt) = self.warm_doubt.take() {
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

    /// Runs a test in a warm engine. Returns `None` if that says nothing about the test or the engine.
    fn try_warm(&mut self, case: &TestCase, warm: &WarmRun) -> Option<WarmResult> {
        self.announce(case);
        let (output, judgement, tests_of_ended) = self.judge_warm(case, warm)?;
        let outcome = judgement.outcome;
        let lacks_cause =
            outcome == Outcome::Fail && !shows_cause(&case.judge, &output, self.regexes);
        let run = self.evidence(case).complete(output, judgement);
        if let Some(tests) = tests_of_ended {
            return Some(WarmResult::EngineFailed { run, tests });
        }
        if outcome == Outcome::Crash {
            let mut tests = String::new();
            if let Some(engine) = self.control.engines.take(self.scratch_dir.slot()) {
                tests = describe_tests(&engine.tests);
                self.retire(engine, case);
            }
            return Some(WarmResult::EngineFailed { run, tests });
        }
        if !lacks_cause {
            return Some(WarmResult::Judged(run));
        }
        // After code 0, the rest of the test may still come, and would be treated as the next test's end.
        if run.output.exit.success()
            && let Some(engine) = self.control.engines.take(self.scratch_dir.slot())
        {
            self.retire(engine, case);
        }
        Some(WarmResult::Unexplained(run))
    }

    /// Runs a test in the slot's engine, which is started if necessary, and judges it. If the engine has exited, also
    /// returns a description of the tests that it had run.
    fn judge_warm(
        &mut self,
        case: &TestCase,
        warm: &WarmRun,
    ) -> Option<(Output, Judgement, Option<String>)> {
        let setup = self.setup();
        let root = setup.launcher.root();
        let file = self.scratch_dir.compiled_path();
        let argv = case.argv_with(&warm.args, root, &setup.builtin, Some(&file));
        let marker = setup.run.value(self.lease);
        let launch = Launch::plain(&argv, &case.env, &case.unset_env, &marker);
        let limits = Limits {
            timeout: case.timeout.min(LIMITS.timeout),
            ..LIMITS
        };
        let slot = self.scratch_dir.slot();
        let engines = &self.control.engines;
        let mut kept = engines.take(slot);
        if let Some(spent) = kept.take_if(|kept| !kept.process.fits(launch, warm.tests.get())) {
            self.retire(spent, case);
        }
        // Only a new engine reads the program that serves the tests.
        let mut recipe = Recipe {
            parts: warm.recipe.parts.clone(),
            beside: warm.recipe.beside.clone(),
            harness: None,
        };
        if kept.is_none() {
            recipe.harness.clone_from(&warm.recipe.harness);
        }
        // If the file cannot be made, the run in a new process reports why.
        if self.scratch_dir.put(&recipe, root).is_err() {
            self.retire(kept?, case);
            return None;
        }
        let mut earlier = Vec::new();
        let run = |engine: &mut SlotProcess| {
            let mut once = |limits, long: [LongReader<'_>; 2]| {
                let output =
                    self.worker
                        .run_warm(&mut engine.process, &file, limits, long, self.switch)?;
                Ok(Ended {
                    output,
                    stopped: false,
                    suspended: None,
                })
            };
            let judged: Result<_, WarmError> =
                until_judged(setup, self.regexes, case, None, limits, &mut once);
            match judged {
                Ok(_) => engine.tests.push(recipe),
                Err(_) => earlier = std::mem::take(&mut engine.tests),
            }
            judged
        };
        let error = match engines.with(slot, kept, &setup.launcher, launch, run)? {
            Ok(judged) => return judged.map(|(output, judgement)| (output, judgement, None)),
            Err(error) => error,
        };
        let event = format!("at {}, a warm engine {error}", case.name);
        if error.breaks_protocol() {
            self.distrust_engines(event);
            return None;
        }
        log::info!("{event}");
        let tests = describe_tests(&earlier);
        self.prove_earlier_tests(earlier, launch, case);
        let (mut output, tests) = match error {
            WarmError::Ended(output) => (*output, Some(tests)),
            WarmError::TimedOut(output) => (*output, None),
            _ => return None,
        };
        if let Some(client) = &setup.client {
            client.rewrite(&mut output);
        }
        let judgement = Judging::new(&case.judge, None).judge(&output, self.regexes)?;
        Some((output, judgement, tests))
    }

    /// Repeats the tests of an engine that was lost at `case`. That engine could not [end by itself](Self::retire), so their
    /// results are not proved yet.
    fn prove_earlier_tests(&mut self, tests: Vec<Recipe>, launch: Launch<'_>, case: &TestCase) {
        if self.switch.is_raised() {
            return;
        }
        match self.repeat_tests(&tests, launch) {
            Ok(Some(process)) => self.retire(SlotProcess { process, tests }, case),
            Ok(None) | Err(WarmError::Stopped) => {}
            Err(error) => self.distrust_engines(format!(
                "when it repeated the tests before {}, a warm engine {error}\n{}",
                case.name,
                describe_tests(&tests)
            )),
        }
    }

    /// Returns a new engine that has run these tests, if there are any.
    fn repeat_tests(
        &mut self,
        tests: &[Recipe],
        launch: Launch<'_>,
    ) -> Result<Option<PersistentProcess>, WarmError> {
        let launcher = &self.setup().launcher;
        let mut engine = None;
        for recipe in tests {
            let file = self.scratch_dir.put(recipe, launcher.root());
            let file = file.map_err(io::Error::other)?;
            // The first recipe contains the program that the engine starts with.
            let engine = match &mut engine {
                Some(engine) => engine,
                None => engine.insert(PersistentProcess::start(launcher, launch)?),
            };
            let long: [LongReader<'_>; 2] = [&mut |_| {}, &mut |_| {}];
            self.worker
                .run_warm(engine, &file, LIMITS, long, self.switch)?;
        }
        Ok(engine)
    }

    /// Lets a warm engine end by itself. Leaks and some corruption show only then, and a test that caused them would have
    /// crashed in a process of its own. `case` is any test of the suite.
    fn retire(&mut self, engine: SlotProcess, case: &TestCase) {
        let Some(output) = self.worker.retire(engine.process, LIMITS, self.switch) else {
            if !self.switch.is_raised() {
                self.distrust_engines("a warm engine did not end with its input".into());
            }
            return;
        };
        let judgement = flotilla_judge::judge(&case.judge, &output, None);
        let printed = describe_end(&output);
        let problem = if judgement.outcome == Outcome::Crash {
            let run = self.evidence(case).complete(output, judgement);
            format!(
                "crashed at its end: {}",
                run.judgement.why.unwrap_or_default()
            )
        } else if let Some(problem) = end_problem(&output) {
            problem
        } else {
            return;
        };
        let tests = describe_tests(&engine.tests);
        self.distrust_engines(format!("a warm engine {problem}\n{tests}\n{printed}"));
    }

    /// Records why earlier warm results are doubtful. All further tests run cold, where a failure is their own.
    fn distrust_engines(&mut self, why: String) {
        *self.warm_doubt = Some(self.for_client(why));
        self.control.engines.end();
    }
}
