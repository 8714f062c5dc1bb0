//! Runs a failed test on an earlier build of the engine, to tell whether the failure is new.

use std::path::Path;

use flotilla_messages::port::work::JudgedRun;
use flotilla_messages::{
    Arg, Baseline, Comparison, Exit, Outcome, Program, Reason, SourceLine, TestCase,
};
use flotilla_os::PathExt;

/// The file name that stands for the built-in shell in [`Baseline::engine`].
pub const BUILTIN_ENGINE: &str = "";

/// How a test ended. Two failures are the same only if all of this is: a baseline that is broken
/// fails every test, but hardly in the same way as the test fails here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Signature {
    outcome: Outcome,
    exit: Exit,
    cause: Option<String>,
    /// The failing line of the test or of its expected file. Lines of the engine move between builds.
    place: Option<SourceLine>,
}

/// How one turn of a test ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    Ended(Signature),
    NotStarted,
    /// The run is being stopped.
    Stopped,
}

impl Turn {
    /// Describes a turn of `case`.
    pub(super) fn new(case: &TestCase, run: &JudgedRun) -> Self {
        if run.output.shows_no_start() {
            return Self::NotStarted;
        }
        let reason = run.judgement.why.as_deref().map(Reason::parse);
        let expected_file = case.expected_file.as_ref().map(Arg::relative);
        let own_files = [case.source_file(), expected_file.as_deref()];
        let is_own = |place: &SourceLine| own_files.contains(&Some(&place.file));
        Self::Ended(Signature {
            outcome: run.judgement.outcome,
            exit: run.output.exit,
            cause: reason.as_ref().map(Reason::cause),
            place: reason.and_then(|reason| reason.place).filter(is_own),
        })
    }
}

/// Returns the test with the baseline's program in place of its own.
fn on_baseline(baseline: &Baseline, case: &TestCase) -> TestCase {
    let own = match &case.program {
        Program::Shell(path) => path.relative(),
        Program::Builtin => BUILTIN_ENGINE.into(),
    };
    let own = Path::new(&own).file_name().unwrap_or_default();
    let name = match &baseline.engine {
        Some((engine, counterpart)) if own == engine.as_str() => counterpart.as_ref(),
        _ => own,
    };
    let path = Path::new(&baseline.dir).join(name);
    TestCase {
        program: Program::Shell(Arg::Text(path.display().to_string())),
        ..case.clone()
    }
}

/// Whether two cases have the same file as their program, as a wrapper or a wrong baseline has.
fn have_same_program(one: &TestCase, other: &TestCase, root: &Path) -> bool {
    let file = |case: &TestCase| match &case.program {
        Program::Shell(path) => root.join(path.resolve(root)).real_path().ok(),
        Program::Builtin => None,
    };
    file(one).is_some_and(|one| Some(one) == file(other))
}

/// Compares a test that has just failed; `None` if the run is stopped meanwhile. `run` runs a case
/// once in the tree at `root`.
pub(super) fn compare(
    baseline: &Baseline,
    root: &Path,
    case: &TestCase,
    failure: &Turn,
    mut run: impl FnMut(&TestCase) -> Turn,
) -> Option<Comparison> {
    let old = on_baseline(baseline, case);
    if have_same_program(case, &old, root) {
        return Some(Comparison::NotStarted);
    }
    // A flaky test may fail here and pass there by chance, so a failure is new only if it holds
    // when both engines get further turns.
    for _ in 0..2 {
        match run(&old) {
            Turn::Stopped => return None,
            Turn::NotStarted => return Some(Comparison::NotStarted),
            there if there != *failure => {}
            _ if baseline.excuses => return Some(Comparison::Excused),
            _ => return Some(Comparison::AlreadyFailing),
        }
        // Each further turn of a hang would cost its whole time limit.
        if matches!(failure, Turn::Ended(it) if it.outcome == Outcome::Timeout) {
            break;
        }
        match run(case) {
            Turn::Stopped => return None,
            Turn::Ended(here) if case.expectation.allows(here.outcome) => {
                return Some(Comparison::Flaky);
            }
            Turn::Ended(_) | Turn::NotStarted => {}
        }
    }
    Some(Comparison::New)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASS: Turn = ended(Outcome::Pass, Exit::Code(0));
    const FAIL: Turn = ended(Outcome::Fail, Exit::Code(1));

    const fn ended(outcome: Outcome, exit: Exit) -> Turn {
        Turn::Ended(Signature {
            outcome,
            exit,
            cause: None,
            place: None,
        })
    }

    fn baseline() -> Baseline {
        Baseline {
            dir: "/old".into(),
            engine: Some(("d8".into(), "d8.before".into())),
            excuses: false,
        }
    }

    #[test]
    fn the_engine_has_its_counterpart_and_other_programs_their_namesakes() {
        for (own, old) in [("out/d8", "/old/d8.before"), ("out/cctest", "/old/cctest")] {
            let mut case = TestCase::for_tests("a");
            case.program = Program::Shell(Arg::Path(own.into()));
            assert_eq!(on_baseline(&baseline(), &case).relative_argv()[0], old);
        }
    }

    #[test]
    fn a_failure_is_new_only_if_it_holds_in_further_turns() {
        let crash = ended(Outcome::Crash, Exit::Signal(11));
        let other = ended(Outcome::Fail, Exit::Code(9));
        // The turns begin with the baseline.
        let cases: [(&[Turn], _); 7] = [
            (&[PASS, FAIL, PASS, FAIL], Some(Comparison::New)),
            (&[crash, FAIL, other, FAIL], Some(Comparison::New)),
            (&[FAIL], Some(Comparison::AlreadyFailing)),
            (&[PASS, FAIL, FAIL], Some(Comparison::AlreadyFailing)),
            (&[PASS, FAIL, PASS, PASS], Some(Comparison::Flaky)),
            (&[Turn::NotStarted], Some(Comparison::NotStarted)),
            (&[PASS, Turn::Stopped], None),
        ];
        for (turns, wanted) in cases {
            let mut left = turns.iter().cloned();

            let case = TestCase::for_tests("a");
            let found = compare(&baseline(), "/r".as_ref(), &case, &FAIL, |_| {
                left.next().unwrap()
            });
            assert_eq!((found, left.len()), (wanted, 0), "{turns:?}");
        }
    }
}
