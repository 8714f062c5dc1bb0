//! The start of the supervisor and of the job process.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::process::ExitCode;

use flotilla_messages::Extent;
use rustix::process::{Signal, set_parent_process_death_signal};

use super::protocol::{JobSetup, UNFIT, read_frame};
use super::supervisor::{self, INSIDE, JobError};
use super::{probes, relay};
use crate::confine::{ConfineError, Doing};
use crate::limits::JobLimits;

/// The name of the job process for `ps`.
const NAME: &std::ffi::CStr = c"flotilla-job";

/// Runs the supervisor or the job process, for the binary's hidden subcommand; `words` follow that subcommand. The process
/// must have one thread.
pub fn main(words: &[OsString]) -> ExitCode {
    match run(words == [INSIDE]) {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            // Nobody reads it if the owner is gone.
            let _ = writeln!(io::stderr(), "{reason}");
            let of_a_test = reason
                .downcast_ref()
                .is_some_and(JobError::may_be_of_a_test);
            if of_a_test {
                ExitCode::FAILURE
            } else {
                ExitCode::from(UNFIT)
            }
        }
    }
}

fn run(inside: bool) -> Result<(), Box<dyn std::error::Error>> {
    // Without the buffer of `Stdin`.
    let orders = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let setup: JobSetup = read_frame(&orders).doing("read the job's setup")?;
    if !inside {
        return Ok(supervisor::supervise(&setup, &orders)?);
    }
    let _ = rustix::thread::set_name(NAME);
    confine(&setup)?;
    probes::run(&setup)?;
    let served = relay::serve(setup, orders).doing("run tests");
    // In case the supervisor was killed.
    supervisor::kill_descendants();
    Ok(served?)
}

fn confine(setup: &JobSetup) -> Result<(), ConfineError> {
    let limits = setup.limits.as_ref();
    if let Some(cgroup) = setup.cgroup() {
        cgroup.join().doing("join the job's cgroup")?;
    }
    if limits.is_some() {
        JobLimits::lower_priority();
    }
    let own_users = setup
        .confinement
        .enter(limits.map(|limits| limits.memory))?;
    if setup.confinement.extent == Extent::Full {
        // The kernel then kills the whole namespace. A change of user would clear this.
        set_parent_process_death_signal(Some(Signal::KILL)).doing("follow the supervisor")?;
    }
    limits.map_or(Ok(()), |limits| limits.impose(setup.jobs.get(), own_users))
}
