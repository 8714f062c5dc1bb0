//! The namespaces of a job.

use std::io;

use flotilla_os::linux::namespaces::{enter_user_namespace, loopback_up};
use nix::sched::{CloneFlags, unshare};
use rustix::process::geteuid;
use rustix::thread::{
    CapabilitySet, capabilities, configure_capability_in_ambient_set, set_capabilities,
};

use super::confinement::{ConfineError, Doing, JobNetwork};

/// Makes the next child init of a new PID namespace, with the capabilities that [`enter`] and the mounts need.
pub(super) fn prepare_child() -> Result<(), ConfineError> {
    // Root sets the job up as itself: the user of the tests may be unable to reach the workspace.
    if !geteuid().is_root() {
        enter_user_namespace().doing("create a user namespace")?;
        pass_on(CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN | CapabilitySet::SETPCAP)
            .doing("use a user namespace")?;
    }
    unshare(CloneFlags::CLONE_NEWPID)
        .map_err(io::Error::from)
        .doing("create a PID namespace")
}

/// Lets capabilities survive an exec.
fn pass_on(wanted: CapabilitySet) -> rustix::io::Result<()> {
    let mut sets = capabilities(None)?;
    sets.inheritable = wanted;
    set_capabilities(None, sets)?;
    wanted
        .iter()
        .try_for_each(|capability| configure_capability_in_ambient_set(capability, true))
}

/// Enters new mount, IPC and network namespaces. The supervisor stays outside of these.
pub(super) fn enter(network: JobNetwork) -> Result<(), ConfineError> {
    let mut flags = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC;
    flags.set(CloneFlags::CLONE_NEWNET, network != JobNetwork::Host);
    unshare(flags)
        .map_err(io::Error::from)
        .doing("create mount, IPC and network namespaces")?;
    if network == JobNetwork::Loopback {
        loopback_up().doing("bring up the loopback interface")?;
    }
    Ok(())
}
