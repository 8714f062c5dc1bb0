//! Runs a command that lists tests in a job process, for `runner --sandbox`.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use flotilla_execution::executor::{ExecutorEventKind, LeaseResult};
use flotilla_messages::port::work::RemoteLease;
use flotilla_messages::{Arg, ListCommand, ListOutput, Program, TestCase, TestName};
use flotilla_os::process::{Launcher, RunId, scratch};

use super::JobSetup;
use super::handle::{JobProcessError, ReadyJob};
use crate::confine::Confinement;

/// Runs a command as the only test of a job process, using the root and environment of `launcher`.
/// `job_command` is the command that starts that process, and `confinement` is applied to it. Must
/// not be called in an actix `System`.
///
/// # Errors
/// Fails if the command could not be confined or started.
pub fn list_confined(
    job_command: &[OsString],
    confinement: Confinement,
    launcher: &Launcher,
    command: &ListCommand,
) -> Result<ListOutput, JobProcessError> {
    let case = test_case(command, launcher.root())
        .ok_or_else(|| JobProcessError::Failed("the command is empty".into()))?;
    let tmp = scratch::path(&RunId::random(), None);
    scratch::make(&tmp).map_err(|error| JobProcessError::Scratch(tmp.clone(), error))?;
    let mut setup = JobSetup::for_sandbox(confinement, launcher, &tmp);
    setup.exec.output_cap = command.max_output;
    let result = actix_rt::System::new().block_on(run_in_job_process(job_command, setup, case));
    scratch::remove(&tmp);
    let reason = match result? {
        LeaseResult::Judged(judged) => return Ok(judged.run.output.into()),
        LeaseResult::Failed(failed) => failed.reason,
        LeaseResult::ExecutorError { reason } | LeaseResult::Unsent { reason } => reason,
        LeaseResult::Withdrawn => "it was stopped".into(),
    };
    Err(JobProcessError::Failed(reason))
}

fn test_case(command: &ListCommand, root: &Path) -> Option<TestCase> {
    // The root's path need not be UTF-8, so pass paths below it as relative paths.
    let arg = |word: &OsStr| match Path::new(word).strip_prefix(root) {
        Ok(inside) => Arg::Path(inside.to_string_lossy().into_owned()),
        Err(_) => Arg::Text(word.to_string_lossy().into_owned()),
    };
    let (program, args) = command.argv.split_first()?;
    let name = TestName {
        suite: "list".into(),
        name: "tests".into(),
        variant: String::new(),
        detail: None,
        is_only_variant: false,
    };
    Some(TestCase {
        args: args.iter().map(|word| arg(word)).collect(),
        env: command.env.clone(),
        unset_env: command.unset_env.clone(),
        ..TestCase::new(name, Program::Shell(arg(program)), command.timeout)
    })
}

async fn run_in_job_process(
    job_command: &[OsString],
    setup: JobSetup,
    case: TestCase,
) -> Result<LeaseResult, JobProcessError> {
    let mut job = ReadyJob::start(job_command, &setup).await?;
    let lease = RemoteLease {
        lease: 0,
        case,
        keep_output: true,
    };
    job.process.run(lease, false);
    let result = loop {
        match job.events.recv().await {
            Some(ExecutorEventKind::Finished { ending, .. }) => break Ok(ending),
            Some(ExecutorEventKind::Lost { reason } | ExecutorEventKind::Died { reason }) => {
                break Err(reason);
            }
            None => break Err("the job process exited".into()),
            Some(_) => {}
        }
    };
    job.process.end().await;
    result.map_err(JobProcessError::Failed)
}
