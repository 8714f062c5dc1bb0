//! Runs a failed test on an earlier build of the engine to determine whether the failure is new.

use std::error::Error;
use std::path::{Path, PathBuf};

use flotilla_judge::{MessageMasks, identify_run};
use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::untrusted::{SHORT, untrusted_text};
use flotilla_messages::{
    Baseline, BaselineComparison, CommandArg, FailureMatch, Outcome, ProcessOutput, StackTraces,
    TestCase, TestProgram,
};
use flotilla_os::PathExt;

use super::budget::UsageBudget;
use crate::executor::BaselineCheck;

/// Reruns an attempt's test, with either the original program or the baseline's.
pub(super) trait AttemptRerunner {
    /// Runs a case once. Returns `None` if the run is being stopped, or an error if the case failed
    /// to start.
    fn run(&mut self, case: &TestCase) -> Result<Option<JudgedRun>, Box<dyn Error>>;

    /// Reruns a crashed case in a debugger, if stacks are enabled and a debugger could add
    /// information.
    fn debug(&mut self, case: &TestCase, crash: &ProcessOutput) -> Option<StackTraces>;
}

/// Returns the test with its program replaced by the baseline's.
fn with_baseline_program(baseline: &Baseline, case: &TestCase) -> TestCase {
    let tested = match &case.program {
        TestProgram::Shell(path) => path.relative(),
        TestProgram::Builtin => Baseline::BUILTIN_ENGINE.into(),
    };
    let tested = Path::new(&tested).file_name().unwrap_or_default();
    let name = match &baseline.engine {
        Some((engine, counterpart)) if tested == engine.as_str() => counterpart.as_ref(),
        _ => tested,
    };
    let path = Path::new(&baseline.dir).join(name);
    TestCase {
        program: TestProgram::Shell(CommandArg::Text(path.display().to_string())),
        ..case.clone()
    }
}

/// Returns the path of a test's program, unless that is the built-in shell.
pub(super) fn program_path(case: &TestCase, root: &Path) -> Option<PathBuf> {
    match &case.program {
        TestProgram::Shell(path) => Some(root.join(path.resolve(root))),
        TestProgram::Builtin => None,
    }
}

/// Returns the resolved path of a test's program, if the file exists.
fn program_file(case: &TestCase, root: &Path) -> Option<PathBuf> {
    let file = program_path(case, root)?.real_path().ok()?;
    file.is_file().then_some(file)
}

/// Returns the baseline version of the test, if the baseline has a distinct program for it. With a
/// wrapper or a misconfigured baseline, both programs may resolve to the same file.
fn counterpart(baseline: &Baseline, root: &Path, case: &TestCase) -> Option<TestCase> {
    let old = with_baseline_program(baseline, case);
    let file = program_file(&old, root)?;
    (Some(file) != program_file(case, root)).then_some(old)
}

/// With `--baseline-ok`, checks that the baseline works by running a test that just passed on the
/// engine under test. Does nothing once the baseline has passed a test or `budget` is used up.
pub(super) fn try_on(
    baseline: &Baseline,
    budget: &UsageBudget,
    root: &Path,
    case: &TestCase,
    rerun: &mut impl AttemptRerunner,
) -> Option<BaselineCheck> {
    if !baseline.tolerates_failures || budget.is_exhausted() {
        return None;
    }
    let old = counterpart(baseline, root, case)?;
    if !budget.claim() {
        return None;
    }
    let why = match rerun.run(&old) {
        Ok(Some(run)) if run.judgement.outcome == Outcome::Pass => {
            budget.exhaust();
            return Some(BaselineCheck::Passed);
        }
        Ok(Some(run)) if run.judgement.outcome != Outcome::Skip => describe_failure(&run),
        Err(error) => error.to_string(),
        // A stopped or self-skipped run is inconclusive, so refund the check for another test.
        Ok(_) => {
            budget.refund();
            return None;
        }
    };
    let why = untrusted_text(why, SHORT);
    Some(BaselineCheck::Failed(format!("{}: {why}", case.name)))
}

/// Returns the failure reason plus the last line of stderr, where a broken engine reports what it
/// is missing.
fn describe_failure(run: &JudgedRun) -> String {
    let why = run.judgement.explanation().unwrap_or_default();
    match run.output.stderr.text().trim().lines().last() {
        Some(line) if !why.contains(line) => format!("{why}: {line}"),
        _ => why,
    }
}

/// Compares `failure`, the test's failed run, with the baseline. Returns `None` if the run is
/// stopped in the meantime. If the comparison needs stacks, they are added to `failure`.
pub(super) fn compare(
    baseline: &Baseline,
    root: &Path,
    case: &TestCase,
    failure: &mut JudgedRun,
    rerun: &mut impl AttemptRerunner,
) -> Option<BaselineComparison> {
    let Some(old) = counterpart(baseline, root, case) else {
        return Some(BaselineComparison::NotStarted);
    };
    // A flaky test may fail here and pass on the baseline by chance, so a failure is only new if
    // the difference persists when both engines are retried.
    for _ in 0..2 {
        let mut there = match rerun.run(&old) {
            Ok(there) => there?,
            Err(error) => {
                log::info!("{} is not compared with the baseline: {error}", case.name);
                return Some(BaselineComparison::NotStarted);
            }
        };
        if there.output.failed_to_start() {
            return Some(BaselineComparison::NotStarted);
        }
        match compare_runs(root, [(case, failure), (&old, &mut there)], rerun) {
            FailureMatch::Same => return Some(BaselineComparison::AlreadyFailing),
            FailureMatch::Unknown => return Some(BaselineComparison::Unknown),
            FailureMatch::Different => {}
        }
        // Each retry of a hang would cost the full timeout.
        if failure.judgement.outcome == Outcome::Timeout {
            break;
        }
        match rerun.run(case) {
            Ok(None) => return None,
            Ok(Some(here)) if case.expectation.allows(here.judgement.outcome) => {
                return Some(BaselineComparison::Flaky);
            }
            Ok(Some(_)) | Err(_) => {}
        }
    }
    Some(BaselineComparison::New)
}

/// Compares a test's runs on two engines, collecting stacks for crashes that cannot be told apart
/// without them.
fn compare_runs(
    root: &Path,
    mut runs: [(&TestCase, &mut JudgedRun); 2],
    rerun: &mut impl AttemptRerunner,
) -> FailureMatch {
    // A program may print either the path it was started with or its resolved path, so mask both.
    let mut engines = Vec::new();
    for (case, _) in &runs {
        engines.extend(program_path(case, root));
        engines.extend(program_file(case, root));
    }
    let masks = MessageMasks::new(root, &engines, &std::env::temp_dir());

    let [here, there] = runs
        .each_ref()
        .map(|(case, run)| identify_run(case, run, &masks));
    let likeness = here.compare(&there);
    if likeness != FailureMatch::Unknown || !(here.lacks_frames() || there.lacks_frames()) {
        return likeness;
    }
    for (case, run) in &mut runs {
        if run.output.stacks().is_none() {
            run.output.diagnosis_mut().stacks = rerun.debug(case, &run.output);
        }
    }
    let [here, there] = runs.map(|(case, run)| identify_run(case, run, &masks));
    here.compare(&there)
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use flotilla_messages::{Judge, ProcessExit};

    use super::*;

    const PASS: ProcessExit = ProcessExit::Code(0);
    const FAIL: ProcessExit = ProcessExit::Code(1);
    const CRASH: ProcessExit = ProcessExit::Signal(11);

    /// The ends of the next runs, and the functions in which the next runs in a debugger crash.
    struct Script {
        exits: VecDeque<ProcessExit>,
        functions: VecDeque<&'static str>,
    }

    impl Script {
        fn new(exits: &[ProcessExit], functions: &[&'static str]) -> Self {
            Self {
                exits: exits.iter().copied().collect(),
                functions: functions.iter().copied().collect(),
            }
        }
    }

    impl AttemptRerunner for Script {
        /// The run is stopped when no end is left.
        fn run(&mut self, _: &TestCase) -> Result<Option<JudgedRun>, Box<dyn Error>> {
            Ok(self.exits.pop_front().map(ended))
        }

        fn debug(&mut self, _: &TestCase, _: &ProcessOutput) -> Option<StackTraces> {
            Some(StackTraces {
                text: format!("#0  {} ()", self.functions.pop_front()?),
                has_frames: true,
            })
        }
    }

    fn ended(exit: ProcessExit) -> JudgedRun {
        let output = ProcessOutput::for_tests("", exit);
        JudgedRun {
            judgement: flotilla_judge::judge(&Judge::ExitCode, &output, None),
            output,
            difference: None,
            persistent_attempt: None,
        }
    }

    /// Returns a baseline that has a program for the built-in shell's tests, and such a test.
    fn existing() -> (Baseline, TestCase) {
        let program = std::env::current_exe().unwrap();
        let name = program.file_name().unwrap().to_str().unwrap();
        let baseline = Baseline {
            dir: program.parent().unwrap().display().to_string(),
            engine: Some((Baseline::BUILTIN_ENGINE.into(), name.into())),
            tolerates_failures: true,
        };
        let mut case = TestCase::for_tests("a");
        case.program = TestProgram::Builtin;
        (baseline, case)
    }

    fn compared(exit: ProcessExit, script: &mut Script) -> Option<BaselineComparison> {
        let (baseline, case) = existing();
        compare(&baseline, "/r".as_ref(), &case, &mut ended(exit), script)
    }

    fn baseline() -> Baseline {
        Baseline {
            dir: "/old".into(),
            engine: Some(("d8".into(), "d8.before".into())),
            tolerates_failures: false,
        }
    }

    #[test]
    fn the_engine_has_its_counterpart_and_other_programs_their_namesakes() {
        for (tested, old) in [("out/d8", "/old/d8.before"), ("out/cctest", "/old/cctest")] {
            let mut case = TestCase::for_tests("a");
            case.program = TestProgram::Shell(CommandArg::Path(tested.into()));
            assert_eq!(
                with_baseline_program(&baseline(), &case).relative_argv()[0],
                old
            );
        }
    }

    #[test]
    fn a_failure_is_new_only_if_it_holds_in_further_turns() {
        // The turns begin with the baseline.
        let cases: [(&[ProcessExit], _); 7] = [
            (&[PASS, FAIL, PASS, FAIL], Some(BaselineComparison::New)),
            (
                &[CRASH, FAIL, ProcessExit::Code(9), FAIL],
                Some(BaselineComparison::New),
            ),
            (&[FAIL], Some(BaselineComparison::AlreadyFailing)),
            (
                &[PASS, FAIL, FAIL],
                Some(BaselineComparison::AlreadyFailing),
            ),
            (&[PASS, FAIL, PASS, PASS], Some(BaselineComparison::Flaky)),
            (
                &[ProcessExit::Code(127)],
                Some(BaselineComparison::NotStarted),
            ),
            (&[PASS], None),
        ];
        for (turns, wanted) in cases {
            let mut script = Script::new(turns, &[]);
            let found = compared(FAIL, &mut script);
            assert_eq!((found, script.exits.len()), (wanted, 0), "{turns:?}");
        }
    }

    #[test]
    fn two_crashes_are_compared_by_their_stacks() {
        let cases: [(&[&str], _); 4] = [
            (&["parse", "parse"], BaselineComparison::AlreadyFailing),
            (&["parse", "sweep", "sweep"], BaselineComparison::New),
            (&["parse"], BaselineComparison::Unknown),
            (&[], BaselineComparison::Unknown),
        ];
        for (functions, wanted) in cases {
            let found = compared(CRASH, &mut Script::new(&[CRASH; 4], functions));
            assert_eq!(found, Some(wanted), "{functions:?}");
        }
    }

    #[test]
    fn a_baseline_is_tried_until_it_passes_but_five_times_at_most() {
        let (baseline, case) = existing();
        for (exits, baseline_checks) in [(&[FAIL, PASS, PASS][..], 2), (&[FAIL; 9], 5)] {
            let budget = UsageBudget::new(Baseline::MAX_CHECKS);
            let root = Path::new("/r");
            // A baseline check that is stopped does not use up the budget.
            let stopped = &mut Script::new(&[], &[]);
            assert_eq!(try_on(&baseline, &budget, root, &case, stopped), None);

            let script = &mut Script::new(exits, &[]);
            let tried = (0..9).filter_map(|_| try_on(&baseline, &budget, root, &case, script));
            assert_eq!(tried.count(), baseline_checks);
        }
    }
}
