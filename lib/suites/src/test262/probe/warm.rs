//! Checks a host's warm engine: tests must have the same outcomes in it as in separate processes,
//! whatever ran before them.

use flotilla_messages::warm::exit_problem;
use flotilla_messages::{CommandArg, Judge, Outcome, ProcessOutput};

use super::ShellProbe;
use crate::common::error::HostError;
use crate::test262::checks::{self, HostCheck};
use crate::test262::host::HostConfig;

/// The program that runs the tests in the warm engine, inside the stand-in checkout.
const PROGRAM: &str = "test/warm.js";
/// The one path that every test is written to, as in a real run. This exposes engines that cache
/// files by path.
const FILE: &str = "test/warm.compiled.js";

/// A check that can run warm.
struct WarmCheck {
    title: &'static str,
    /// The arguments that start the engine.
    args: Vec<CommandArg>,
    /// The file for the engine.
    file: Vec<u8>,
    judge: Judge,
    /// The outcome in a separate process.
    cold: Outcome,
}

impl ShellProbe {
    /// Returns the checks of the warm engine, each with the reason if it fails.
    pub(super) fn check_warm(
        &self,
        host: &HostConfig,
    ) -> Result<Vec<(HostCheck, Option<String>)>, HostError> {
        let mut results = Vec::new();
        for (check, tests) in checks::WARM {
            let problem = self.first_warm_problem(host, tests)?;
            let has_failed = problem.is_some();
            results.push((check, problem));
            // Each check depends on what the earlier ones verify, so stop at the first failure.
            if has_failed {
                break;
            }
        }
        Ok(results)
    }

    fn first_warm_problem(
        &self,
        host: &HostConfig,
        tests: &[HostCheck],
    ) -> Result<Option<String>, HostError> {
        for group in tests.chunks(checks::WARM_GROUP_SIZE) {
            let mut prepared = Vec::new();
            for (number, test) in group.iter().enumerate() {
                prepared.extend(self.prepare_warm(host, test, number)?);
            }
            if let Some(problem) = self.warm_problem(host, &prepared) {
                return Ok(Some(problem));
            }
        }
        Ok(None)
    }

    /// Runs a check cold, and builds its file for the warm engine. Returns `None` if the check
    /// cannot run both ways.
    fn prepare_warm(
        &self,
        host: &HostConfig,
        check: &HostCheck,
        number: usize,
    ) -> Result<Option<WarmCheck>, HostError> {
        let (root, source) = self.write_check(host, check, &format!("warm-{number}"))?;
        let Some((args, recipe)) =
            source.warm_invocation(host, source.matter.has_flag("onlyStrict"))
        else {
            return Ok(None);
        };
        let Some((judge, output)) = self.attempt(host, check)? else {
            return Ok(None);
        };
        let files = self.assemble(&recipe, &root)?;
        self.write(PROGRAM, &files.harness.unwrap_or_default())?;
        Ok(Some(WarmCheck {
            title: check.title,
            args,
            file: files.file,
            cold: outcome(&judge, &output),
            judge,
        }))
    }

    /// Runs checks in one warm engine. Returns the first problem.
    fn warm_problem(&self, host: &HostConfig, checks: &[WarmCheck]) -> Option<String> {
        let program = CommandArg::Path(PROGRAM.into());
        let mut args = checks.first()?.args.clone();
        for arg in args.iter_mut().filter(|arg| **arg == CommandArg::Harness) {
            arg.clone_from(&program);
        }
        let (writable, dir) = (&self.write_root, self.dir.path());
        let mut files = checks.iter().map(|check| {
            writable.replace(FILE.as_ref(), &check.file)?;
            Ok(dir.join(FILE))
        });
        let runner = self.command_runner.runner.as_ref()?;
        let outputs =
            match runner.run_warm(&self.command_with(&args, host.cwd.as_ref()), &mut files) {
                Ok(outputs) => outputs,
                Err(error) => return Some(format!("the warm engine {error}")),
            };
        for (check, output) in checks.iter().zip(&outputs) {
            let WarmCheck { title, cold, .. } = check;
            let warm = outcome(&check.judge, output);
            if warm != *cold {
                return Some(format!("'{title}' is {warm} warm, but {cold} cold"));
            }
        }
        let end = outputs.last()?;
        let is_crash = outcome(&checks.first()?.judge, end) == Outcome::Crash;
        if is_crash {
            return Some(format!(
                "the warm engine crashes on shutdown, with {}",
                end.exit
            ));
        }
        exit_problem(end).map(|problem| format!("the warm engine {problem}"))
    }
}

fn outcome(judge: &Judge, output: &ProcessOutput) -> Outcome {
    flotilla_judge::judge(judge, output, None).outcome
}
