//! Runs a command that lists tests in a job process, for `runner --sandbox`.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use flotilla_execution::executor::{ExecutorEventKind, LeaseResult};
use flotilla_messages::port::work::RemoteLease;
use flotilla_messages::{Arg, ListCommand, ListOutput, Program, TestCase, TestName};
use flotilla_os::process::{Launcher, RunId, scratch};
use tokio::sync::mpsc::unbounded_channel;

use super::detect::detect;
use super::handle::{JobOwner, JobProcess};
use super::protocol::JobSetup;
use crate::confine::Confinement;

/// Runs a command as the only test of a job process, in the root and with the environment of `launcher`. `host` starts a job
/// process, which is confined at least as `least` says. Must not be called in an actix `System`.
///
/// # Errors
/// Why the command could not be confined or started.
pub fn list_confined(
    host: &[OsString],
    least: Confinement,
    launcher: &Launcher,
    command: &ListCommand,
) -> Result<ListOutput, String> {
    let case = case_of(command, launcher.root()).ok_or("the command is empty")?;
    let tmp = scratch::path(&RunId::random(), None);
    scratch::make(&tmp).map_err(|error| format!("cannot create {}: {error}", tmp.display()))?;
    let result = actix_rt::System::new().block_on(async {
        let confinement = detect(host, least).await?.confinement;
        let mut setup = JobSetup::of_sandbox(confinement, launcher, &tmp);
        setup.exec.output_cap = command.max_output;
        run_alone(host, &setup, case).await
    });
    scratch::remove(&tmp);
    let output = match result? {
        LeaseResult::Judged(judged) => judged.run.output,
        LeaseResult::Failed(failed) => return Err(failed.reason),
        LeaseResult::Unable { reason } | LeaseResult::Unsent { reason } => return Err(reason),
        LeaseResult::Withdrawn => return Err("it was stopped".into()),
    };
    Ok(output.into())
}

fn case_of(command: &ListCommand, root: &Path) -> Option<TestCase> {
    // The root's path need not be UTF-8.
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
    };
    Some(TestCase {
        args: args.iter().map(|word| arg(word)).collect(),
        env: command.env.clone(),
        unset_env: command.unset_env.clone(),
        ..TestCase::new(name, Program::Shell(arg(program)), command.timeout)
    })
}

async fn run_alone(
    host: &[OsString],
    setup: &JobSetup,
    case: TestCase,
) -> Result<LeaseResult, String> {
    let (events, mut incoming) = unbounded_channel();
    let owner = JobOwner::of(move |event| drop(events.send(event)));
    let host = JobProcess::start(host, setup, owner)
        .map_err(|error| format!("cannot start a job process: {error}"))?;
    host.run(
        RemoteLease {
            lease: 0,
            case,
            keep_output: true,
        },
        false,
    );
    let result = loop {
        match incoming.recv().await {
            Some(ExecutorEventKind::Finished { ending, .. }) => break Ok(ending),
            Some(ExecutorEventKind::Lost { reason } | ExecutorEventKind::Died { reason, .. }) => {
                break Err(reason);
            }
            None => break Err("the job process has ended".into()),
            Some(_) => {}
        }
    };
    host.end().await;
    result
}
