//! Checks that must succeed on this machine before a test's outcome is accepted: its engine's smoke
//! test and its setup command. Each runs once per pool.

use std::error::Error;
use std::sync::{Mutex, MutexGuard};

use flotilla_judge::check_driver;
use flotilla_messages::judge::END_MARK;
use flotilla_messages::untrusted::LONG;
use flotilla_messages::{
    ProcessOutput, SetupCommand, SmokeTest, SmokeTestKind, TestCase, shell_words, untrusted_lines,
};
use flotilla_os::lock;
use flotilla_os::process::ProcessError;

use super::once_map::OnceMap;

/// The smoke tests of a run's engines. Each runs once, under the same conditions as the first test
/// to finish on its engine.
pub(super) struct SmokeTests {
    /// Each smoke test, and whether it passed (`None` until it has run).
    smoke_tests: Vec<(SmokeTest, Mutex<Option<bool>>)>,
}

/// Why a test's outcome is meaningless.
pub(super) enum PrerequisiteFailure<'a> {
    /// A smoke test has just failed for this reason, which the caller must report. The guard keeps other
    /// tests waiting until then.
    Failed(String, MutexGuard<'a, Option<bool>>),
    /// A smoke test was stopped, or has failed earlier.
    NothingToReport,
}

impl SmokeTests {
    /// Creates a run's smoke tests.
    pub(super) fn new(smoke_tests: Vec<SmokeTest>) -> Self {
        let smoke_tests = smoke_tests
            .into_iter()
            .map(|smoke_test| (smoke_test, Mutex::new(None)))
            .collect();
        Self { smoke_tests }
    }

    /// Checks that the test's engine passes its smoke tests, so that the test's outcome is
    /// meaningful. `run` runs a case, returning `None` if it was stopped. Blocks while another
    /// thread runs the same smoke test.
    pub(super) fn ensure_passed(
        &self,
        case: &TestCase,
        mut run: impl FnMut(&TestCase) -> Result<Option<ProcessOutput>, Box<dyn Error>>,
    ) -> Result<(), PrerequisiteFailure<'_>> {
        for (smoke_test, passed) in &self.smoke_tests {
            if smoke_test.program != case.program {
                continue;
            }
            let mut passed = lock(passed);
            if passed.is_none() {
                let failure = match run(&smoke_test.case_like(case)) {
                    // The smoke test was stopped, so leave it pending for the next test.
                    Ok(None) => return Err(PrerequisiteFailure::NothingToReport),
                    Ok(Some(output)) => smoke_test_failure(smoke_test, &output)
                        .map(|why| format!("{}: {why}", smoke_test.failure)),
                    Err(error) => Some(format!("cannot smoke-test the engine: {error}")),
                };
                *passed = Some(failure.is_none());
                if let Some(failure) = failure {
                    return Err(PrerequisiteFailure::Failed(failure, passed));
                }
            }
            if *passed == Some(false) {
                return Err(PrerequisiteFailure::NothingToReport);
            }
        }
        Ok(())
    }
}

/// Returns why a smoke test failed, if it did, quoting the program's output where possible.
pub fn smoke_test_failure(smoke_test: &SmokeTest, output: &ProcessOutput) -> Option<String> {
    let texts = [&output.stderr, &output.stdout].map(|stream| stream.text().trim().to_owned());
    let printed = texts
        .iter()
        .find(|text| !text.is_empty() && *text != END_MARK);
    let printed = printed.map(|text| untrusted_lines(text, LONG));
    let is_mark = |line: &str| line.ends_with(END_MARK);
    let what = match (smoke_test.kind, output.exit.success()) {
        (SmokeTestKind::Subtests, _) => {
            return check_driver(output).err().map(|error| error.to_string());
        }
        _ if output.timed_out => "a one-line script timed out",
        (SmokeTestKind::Fails, true) => "it exits with code 0 after an uncaught exception",
        (SmokeTestKind::Fails, false) => return None,
        (SmokeTestKind::Passes, true) if output.stdout.text().lines().any(is_mark) => return None,
        (SmokeTestKind::Passes, true) => {
            "it exited with code 0, but did not run a script that calls print()"
        }
        (SmokeTestKind::Passes, false) => {
            return printed.or_else(|| Some(format!("it {}", output.exit.verb_phrase())));
        }
    };
    Some(printed.map_or_else(|| what.to_owned(), |printed| format!("{what}: {printed}")))
}

/// The number of trailing lines per stream that are quoted when a setup command or service fails.
const TAIL_LINES: usize = 20;

/// A setup command failed, so the tests that need it cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the setup command `{command}` failed: {why}")]
pub struct SetupError {
    command: String,
    pub(super) why: String,
    pub(super) cause: SetupErrorCause,
}

/// What is to blame for a [`SetupError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SetupErrorCause {
    Command,
    /// The machine ran out of a resource.
    Shortage,
    /// The command started a program of the client's that this machine lacks.
    Unsent,
}

impl SetupError {
    pub(super) fn new(command: &SetupCommand, why: String) -> Self {
        let words = shell_words::words(command.relative_argv());
        Self {
            command: String::from_utf8_lossy_owned(words),
            why,
            cause: SetupErrorCause::Command,
        }
    }

    pub(super) fn from_process(command: &SetupCommand, error: &ProcessError) -> Self {
        Self {
            cause: if error.is_shortage() {
                SetupErrorCause::Shortage
            } else {
                SetupErrorCause::Command
            },
            ..Self::new(command, error.to_string())
        }
    }

    /// Describes a command that has failed with this output.
    pub fn from_output(command: &SetupCommand, output: &ProcessOutput) -> Self {
        let why = if output.timed_out {
            format!("it timed out after {} s", command.timeout.as_secs_f64())
        } else {
            format!("it {}", output.exit.verb_phrase())
        };
        Self::new(command, why + &output_tail(output))
    }
}

/// Returns the last lines of both streams of a process, each after a line break.
pub(super) fn output_tail(output: &ProcessOutput) -> String {
    let mut tail = String::new();
    for stream in [&output.stdout, &output.stderr] {
        let printed = last_lines(&stream.text());
        if !printed.is_empty() {
            tail = format!("{tail}\n{printed}");
        }
    }
    tail
}

/// Returns the last lines of `text`, since what a program prints last usually explains its failure.
fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.trim_end().lines().collect();
    untrusted_lines(
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n"),
        LONG / 2,
    )
}

/// The result of a setup command, or `None` if it has not run to completion.
type SetupResult = Option<Result<(), SetupError>>;

/// Runs each setup command once, before the first test that needs it.
#[derive(Debug, Default)]
pub(super) struct SetupCommands {
    done: OnceMap<SetupCommand, Result<(), SetupError>>,
}

impl SetupCommands {
    /// Returns the cached result of a command, or calls `run` if no result is cached yet. Blocks
    /// while another thread runs the same command. Returns `None` if the command was stopped, in
    /// which case it runs again for the next test that needs it.
    pub(super) fn get_or_run(
        &self,
        command: &SetupCommand,
        run: impl FnOnce() -> SetupResult,
    ) -> SetupResult {
        let cell = self.done.cell(command);
        let mut result = lock(&cell);
        if result.is_none() {
            *result = run();
        }
        result.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::mpsc;
    use std::time::Duration;

    use flotilla_messages::{CapturedStream, FileRecipe, ProcessExit, TestProgram};

    use super::*;

    fn ended(exit: ProcessExit, stdout: &str) -> ProcessOutput {
        ProcessOutput {
            exit,
            stdout: CapturedStream::whole(stdout),
            ..ProcessOutput::default()
        }
    }

    /// Calls `ensure_passed` once per smoke test result in `ends`. Returns its answers and the
    /// reports.
    fn tried(ends: Vec<Result<Option<ProcessOutput>, Box<dyn Error>>>) -> (Vec<bool>, Vec<String>) {
        let case = TestCase::for_tests("a");
        let program = case.program.clone();
        let smoke_test = SmokeTest {
            program,
            args: Vec::new(),
            recipe: FileRecipe::default(),
            kind: SmokeTestKind::Passes,
            failure: "it does not load".into(),
        };
        let (report, reports) = mpsc::channel();
        let smoke_tests = SmokeTests::new(vec![smoke_test]);
        let answers = ends
            .into_iter()
            .map(|end| {
                let mut end = Some(end);
                let result = smoke_tests.ensure_passed(&case, |_| end.take().unwrap());
                if let Err(PrerequisiteFailure::Failed(reason, _)) = &result {
                    report.send(reason.clone()).unwrap();
                }
                result.is_ok()
            })
            .collect();
        (answers, reports.try_iter().collect())
    }

    #[test]
    fn a_smoke_test_runs_until_it_has_a_result() {
        let fine = ended(ProcessExit::Code(0), "noise\nTest262:End\r\n");
        let ends = vec![Ok(None), Ok(Some(fine)), Err("it ran again".into())];
        assert_eq!(tried(ends), (vec![false, true, true], Vec::new()));
    }

    #[test]
    fn an_engine_that_fails_its_smoke_test_is_reported_once_with_the_reason() {
        for (end, reason) in [
            (
                Ok(ended(ProcessExit::Code(1), "host.js:1: no\n\n")),
                "host.js:1: no",
            ),
            (
                Ok(ended(ProcessExit::Code(3), "Test262:End\n")),
                "it exited with code 3",
            ),
            (
                Ok(ended(ProcessExit::Code(0), "print('Test262:End')")),
                "it exited with code 0, but did not run",
            ),
            (
                Ok(ProcessOutput {
                    timed_out: true,
                    ..ended(ProcessExit::Signal(9), "")
                }),
                "a one-line script timed out",
            ),
        ] {
            let end: Result<ProcessOutput, String> = end;
            let smoke_test = || end.clone().map(Some).map_err(Box::from);
            let (answers, reports) = tried([smoke_test(), smoke_test()].into());
            assert_eq!((answers, reports.len()), (vec![false; 2], 1));
            assert!(
                reports[0].starts_with(&format!("it does not load: {reason}")),
                "{reports:?}"
            );
        }
    }

    #[test]
    fn each_command_runs_once_unless_it_was_stopped() {
        let command = |seconds| SetupCommand {
            program: TestProgram::Builtin,
            args: Vec::new(),
            env: BTreeMap::new(),
            unset_env: Vec::new(),
            timeout: Duration::from_secs(seconds),
        };
        let setups = SetupCommands::default();
        assert_eq!(setups.get_or_run(&command(1), || None), None);
        assert_eq!(
            setups.get_or_run(&command(1), || Some(Err(SetupError::new(
                &command(1),
                "no".into()
            )))),
            Some(Err(SetupError::new(&command(1), "no".into())))
        );
        assert_eq!(
            setups.get_or_run(&command(1), || panic!("it has run")),
            Some(Err(SetupError::new(&command(1), "no".into())))
        );
        assert_eq!(
            setups.get_or_run(&command(2), || Some(Ok(()))),
            Some(Ok(())),
            "another command"
        );
    }
}
