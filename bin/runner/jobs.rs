//! How many tests run at the same time on this machine.

use std::num::NonZeroUsize;

use flotilla_actors::kit::allow_descriptors;

use crate::runner::settings::Settings;

/// The limit of open files is too low for even one test at a time.
#[derive(Debug, thiserror::Error)]
#[error("the limit of {limit} open files (ulimit -n) is too low: a single test needs {needed}")]
pub struct TooFewDescriptors {
    limit: u64,
    needed: u64,
}

/// Returns the number of jobs on this machine; 0 if only peers run tests.
///
/// # Errors
/// [`TooFewDescriptors`] if not even one test can run.
pub fn jobs(settings: &Settings) -> Result<usize, TooFewDescriptors> {
    match settings.local_jobs {
        Some(0) => Ok(0),
        local => affordable(wanted(local.or(settings.jobs))).map(NonZeroUsize::get),
    }
}

/// The number of jobs for `-j`. 0 and `None` stand for the number of processors.
pub fn wanted(given: Option<usize>) -> NonZeroUsize {
    given
        .and_then(NonZeroUsize::new)
        .or_else(|| std::thread::available_parallelism().ok())
        .unwrap_or(NonZeroUsize::MIN)
}

/// The maximum number of file descriptors that one job needs, and that the rest of the process needs.
const DESCRIPTORS: (u64, u64) = (10, 64);

/// Returns the number of jobs, reduced if there are too few file descriptors for `jobs`; then a warning is printed. If
/// the soft limit is too low, it is raised first, up to the hard limit. Tests inherit the raised limit.
///
/// # Errors
/// [`TooFewDescriptors`] if there are too few even for one job.
fn affordable(jobs: NonZeroUsize) -> Result<NonZeroUsize, TooFewDescriptors> {
    let (a_job, fixed) = DESCRIPTORS;
    let available = allow_descriptors(descriptors_for(jobs.get()));
    let affordable = usize::try_from(available.saturating_sub(fixed) / a_job).unwrap_or(usize::MAX);
    if affordable >= jobs.get() {
        return Ok(jobs);
    }
    let fewer = NonZeroUsize::new(affordable).ok_or(TooFewDescriptors {
        limit: available,
        needed: fixed + a_job,
    })?;
    notice!(
        "runner: warning: the limit of {available} open files (ulimit -n) is too low for {jobs} parallel \
         tests: running {fewer}"
    );
    Ok(fewer)
}

/// Returns how many of `peers` can be used without taking the file descriptors of `jobs`; warns if not all.
pub fn affordable_peers(jobs: usize, peers: usize) -> usize {
    // Its link, and the file that it is being sent.
    const PER_PEER: u64 = 2;
    // They fit into the descriptors of the rest of the process.
    const FREE_PEERS: u64 = 8;
    let taken = descriptors_for(jobs) - FREE_PEERS * PER_PEER;
    let available = allow_descriptors(taken.saturating_add(PER_PEER * peers as u64));
    let affordable = (available.saturating_sub(taken) / PER_PEER)
        .max(1)
        .min(peers as u64) as usize;
    if affordable < peers {
        notice!(
            "runner: warning: the limit of {available} open files (ulimit -n) is too low for {peers} peers: \
             using {affordable}"
        );
    }
    affordable
}

fn descriptors_for(jobs: usize) -> u64 {
    let (a_job, fixed) = DESCRIPTORS;
    fixed.saturating_add(a_job.saturating_mul(jobs as u64))
}
