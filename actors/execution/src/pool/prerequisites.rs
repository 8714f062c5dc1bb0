//! Finds out whether an engine can run tests at all, before any of its verdicts counts.

use std::sync::{Mutex, PoisonError};

use flotilla_messages::untrusted::LONG;
use flotilla_messages::{Output, TestCase, Trial, untrusted_lines};

/// The trials of a run's engines. Each runs once, under the conditions of the first test of its engine that ends.
pub(super) struct Trials {
    /// Each trial, and whether it has passed, once that is known.
    trials: Vec<(Trial, Mutex<Option<bool>>)>,
    report: Box<dyn Fn(String) + Send + Sync>,
}

impl Trials {
    /// Creates the trials of a run. `report` is told why an engine cannot run any test; the run should end then.
    pub(super) fn new(trials: Vec<Trial>, report: impl Fn(String) + Send + Sync + 'static) -> Self {
        let trials = trials
            .into_iter()
            .map(|trial| (trial, Mutex::new(None)))
            .collect();
        Self {
            trials,
            report: Box::new(report),
        }
    }

    /// Returns whether the outcome of a test is the test's own, and not that of an engine that can run no test. `run`
    /// runs a case, and returns nothing if it was stopped. Blocks while another thread runs the trial.
    pub(super) fn confirm(
        &self,
        case: &TestCase,
        run: impl FnOnce(&TestCase) -> Result<Option<Output>, String>,
    ) -> bool {
        let Some((trial, passed)) = self
            .trials
            .iter()
            .find(|(trial, _)| trial.program == case.program)
        else {
            return true;
        };
        let mut passed = passed.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(passed) = *passed {
            return passed;
        }
        let failure = match run(&trial.beside(case)) {
            // The next test tries again.
            Ok(None) => return false,
            Ok(Some(output)) => trial_failure(trial, &output),
            Err(reason) => Some(reason),
        };
        if let Some(failure) = &failure {
            (self.report)(format!("{}: {failure}", trial.failure));
        }
        *passed.insert(failure.is_none())
    }
}

/// Why a trial has failed, if it has: preferably in the program's own words.
pub fn trial_failure(trial: &Trial, output: &Output) -> Option<String> {
    let texts = [&output.stderr, &output.stdout].map(|stream| stream.text().trim().to_owned());
    let is_marker = |line: &str| Some(line) == trial.marker.as_deref();
    let said = texts
        .iter()
        .find(|text| !text.is_empty() && !is_marker(text));
    let said = said.map(|text| untrusted_lines(text, LONG));
    let what = if output.timed_out {
        "an empty test timed out"
    } else if !output.exit.success() {
        return said.or_else(|| Some(format!("it ended with {}", output.exit)));
    } else if trial.marker.is_some() && !output.stdout.text().lines().any(is_marker) {
        "it ended with exit code 0, but did not run a script that calls print()"
    } else {
        return None;
    };
    Some(said.map_or_else(|| what.to_owned(), |said| format!("{what}: {said}")))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use flotilla_messages::{Captured, Exit, Recipe};

    use super::*;

    fn ended(exit: Exit, stdout: &str) -> Output {
        Output {
            exit,
            stdout: Captured::whole(stdout),
            ..Output::default()
        }
    }

    /// Confirms one test for each of these ends of the trial. Returns the answers and the reports.
    fn tried(ends: Vec<Result<Option<Output>, String>>) -> (Vec<bool>, Vec<String>) {
        let case = TestCase::for_tests("a");
        let program = case.program.clone();
        let trial = Trial {
            program,
            args: Vec::new(),
            recipe: Recipe::default(),
            marker: Some("loaded".into()),
            failure: "it does not load".into(),
        };
        let (report, reports) = mpsc::channel();
        let trials = Trials::new(vec![trial], move |reason| report.send(reason).unwrap());
        let answers = ends
            .into_iter()
            .map(|end| trials.confirm(&case, |_| end))
            .collect();
        (answers, reports.try_iter().collect())
    }

    #[test]
    fn a_trial_runs_until_it_has_a_result() {
        let fine = ended(Exit::Code(0), "noise\nloaded\r\n");
        let ends = vec![Ok(None), Ok(Some(fine)), Err("it ran again".into())];
        assert_eq!(tried(ends), (vec![false, true, true], Vec::new()));
    }

    #[test]
    fn an_engine_that_fails_its_trial_is_reported_once_with_the_reason() {
        for (end, reason) in [
            (
                Ok(ended(Exit::Code(1), "host.js:1: no\n\n")),
                "host.js:1: no",
            ),
            (
                Ok(ended(Exit::Code(3), "loaded\n")),
                "it ended with exit code 3",
            ),
            (
                Ok(ended(Exit::Code(0), "print('loaded')")),
                "it ended with exit code 0, but did not run",
            ),
            (
                Ok(Output {
                    timed_out: true,
                    ..ended(Exit::Signal(9), "")
                }),
                "an empty test timed out",
            ),
            (Err("no space".to_owned()), "no space"),
        ] {
            let (answers, reports) = tried(vec![end.map(Some); 2]);
            assert_eq!((answers, reports.len()), (vec![false; 2], 1));
            assert!(
                reports[0].starts_with(&format!("it does not load: {reason}")),
                "{reports:?}"
            );
        }
    }
}
