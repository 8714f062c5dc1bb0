//! Finds out how well this machine can confine tests, by starting job processes without tests. Nothing less would tell: a
//! security module may allow a namespace and forbid the mounts in it.

use std::ffi::OsString;
use std::time::Duration;

use flotilla_execution::executor::ExecutorEventKind;
use flotilla_messages::Extent;
use tokio::sync::mpsc::unbounded_channel;

use super::handle::{JobOwner, JobProcess};
use super::protocol::JobSetup;
use crate::confine::Confinement;

/// The maximum time for a job process to start.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// The strictest confinement that works on this machine.
#[derive(Clone, Debug)]
pub struct BestConfinement {
    /// The confinement, with the extent that was reached.
    pub confinement: Confinement,
    /// If that is not full: what it lacks and why, for users.
    pub warning: Option<String>,
}

/// Returns the strictest confinement that works, at least to the extent of `least`. `command` starts a job process. Takes a
/// few milliseconds.
///
/// # Errors
/// Why not even that works; begins with "cannot".
pub async fn detect(command: &[OsString], least: Confinement) -> Result<BestConfinement, String> {
    let mut obstacle = String::new();
    for extent in [Extent::Full, Extent::Partial, Extent::Off]
        .into_iter()
        .filter(|it| *it >= least.extent)
    {
        let setup = JobSetup::bare(Confinement {
            extent,
            ..least.clone()
        });
        match try_host(command, &setup).await {
            Ok(()) => {
                let warning = extent
                    .caveat()
                    .map(|caveat| format!("{caveat} ({obstacle})"));
                return Ok(BestConfinement {
                    confinement: setup.confinement,
                    warning,
                });
            }
            Err(reason) => obstacle = reason,
        }
    }
    Err(obstacle)
}

async fn try_host(command: &[OsString], setup: &JobSetup) -> Result<(), String> {
    let (events, mut incoming) = unbounded_channel();
    let owner = JobOwner::of(move |event| drop(events.send(event)));
    let host = JobProcess::start(command, setup, owner)
        .map_err(|error| format!("cannot start a job process: {error}"))?;
    let first = tokio::time::timeout(START_TIMEOUT, incoming.recv()).await;
    host.end().await;
    match first {
        Ok(Some(ExecutorEventKind::Ready { .. })) => Ok(()),
        Ok(Some(ExecutorEventKind::Lost { reason })) => Err(reason),
        _ => Err("cannot start a job process: it does not answer".to_owned()),
    }
}
