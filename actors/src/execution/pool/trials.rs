//! Finds out whether an engine can run tests at all, when the first of its tests fails.

use std::fmt;
use std::sync::OnceLock;

use flotilla_messages::untrusted::LONG;
use flotilla_messages::{Outcome, Output, TestCase, Trial, untrusted_lines};

/// The trials of a run's engines. Each runs at most once, and not before a test of its engine has failed: an engine that
/// passes tests needs no trial.
#[derive(Default)]
pub struct Trials {
    trials: Vec<(Trial, OnceLock<bool>)>,
    report: Option<Box<dyn Fn(String) + Send + Sync>>,
}

impl Trials {
    /// Creates the trials of a run. `report` is told why an engine cannot run any test; the run should end then.
    pub fn new(trials: Vec<Trial>, report: impl Fn(String) + Send + Sync + 'static) -> Self {
        let trials = trials.into_iter().map(|trial| (trial, OnceLock::new())).collect();
        Self { trials, report: Some(Box::new(report)) }
    }

    /// Returns the trials, for a pool in another process.
    pub(crate) fn all(&self) -> Vec<Trial> {
        self.trials.iter().map(|(trial, _)| trial.clone()).collect()
    }

    /// Reports why an engine cannot run any test.
    pub(crate) fn report(&self, reason: String) {
        if let Some(report) = &self.report {
            report(reason);
        }
    }

    /// Returns whether the outcome of a test is the test's own, and not that of an engine that can run no test. `run`
    /// runs a case, and returns nothing if it did not run to its end. Blocks while another thread runs the trial.
    pub(super) fn confirm(
        &self,
        case: &TestCase,
        outcome: Outcome,
        run: impl FnOnce(&TestCase) -> Option<Output>,
    ) -> bool {
        let trial = self.trials.iter().find(|(trial, _)| trial.program == case.program);
        let Some((trial, passed)) = trial.filter(|_| matches!(outcome, Outcome::Fail | Outcome::Crash))
        else {
            return true;
        };
        *passed.get_or_init(|| {
            // A slow machine proves nothing.
            let output =
                run(&trial.beside(case)).filter(|output| !output.timed_out && !output.exit.success());
            if let Some(output) = &output {
                self.report(format!("{}: {}", trial.failure, message(output)));
            }
            output.is_none()
        })
    }
}

impl fmt::Debug for Trials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.trials).finish()
    }
}

/// What a failed program printed, or how it ended if it printed nothing.
fn message(output: &Output) -> String {
    let texts = [&output.stderr, &output.stdout].map(|stream| stream.text().trim().to_owned());
    match texts.into_iter().find(|text| !text.is_empty()) {
        Some(text) => untrusted_lines(text, LONG),
        None => format!("it ended with {}", output.exit),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use flotilla_messages::{Captured, Exit, Memory, Recipe};

    use super::*;

    fn ended(exit: Exit, timed_out: bool) -> Output {
        Output {
            exit,
            timed_out,
            stdout: Captured::whole("host.js:1: SyntaxError: no\n\n"),
            stderr: Captured::default(),
            duration: Duration::ZERO,
            memory: Memory::default(),
            left_behind: Vec::new(),
            started: None,
        }
    }

    /// Runs the trial for the outcomes of some tests in turn. Returns how often it ran, the last answer and the reports.
    fn tried(outcomes: &[Outcome], output: Option<Output>) -> (usize, bool, Vec<String>) {
        let case = TestCase::for_tests("a");
        let program = case.program.clone();
        let trial = Trial {
            program,
            args: Vec::new(),
            recipe: Recipe::default(),
            failure: "it does not load".into(),
        };
        let (report, reports) = mpsc::channel();
        let trials = Trials::new(vec![trial], move |reason| report.send(reason).unwrap());
        let mut runs = 0;
        let mut run = |_: &TestCase| {
            runs += 1;
            output.clone()
        };
        let last = outcomes.iter().map(|outcome| trials.confirm(&case, *outcome, &mut run)).last();
        (runs, last.unwrap(), reports.try_iter().collect())
    }

    #[test]
    fn an_engine_is_tried_once_and_only_when_a_test_has_failed() {
        let fine = Some(ended(Exit::Code(0), false));
        assert_eq!(tried(&[Outcome::Pass, Outcome::Timeout], fine.clone()), (0, true, Vec::new()));
        assert_eq!(tried(&[Outcome::Fail, Outcome::Crash, Outcome::Fail], fine), (1, true, Vec::new()));
    }

    #[test]
    fn an_engine_that_fails_its_trial_is_reported_once_with_its_message() {
        let reason = "it does not load: host.js:1: SyntaxError: no".to_owned();
        let broken = Some(ended(Exit::Code(1), false));
        assert_eq!(tried(&[Outcome::Fail, Outcome::Fail], broken), (1, false, vec![reason]));
    }

    #[test]
    fn a_trial_without_a_result_proves_nothing() {
        assert_eq!(tried(&[Outcome::Fail], None), (1, true, Vec::new()));
        assert_eq!(tried(&[Outcome::Fail], Some(ended(Exit::Signal(9), true))), (1, true, Vec::new()));
    }
}
