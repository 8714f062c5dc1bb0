//! The namespaces of a job.

use std::fs;
use std::io::{self, Read, Write};

use nix::libc;
use nix::sched::{CloneFlags, unshare};
use rustix::process::{DumpableBehavior, getegid, geteuid, set_dumpable_behavior};
use rustix::thread::{
    CapabilitySet, capabilities, configure_capability_in_ambient_set, set_capabilities,
};
use socket2::{Domain, Socket, Type};

use super::confinement::{ConfineError, Doing, JobNetwork};

/// Makes the next child init of a new PID namespace, with the capabilities that [`enter`] and the mounts need.
pub(super) fn prepare_child() -> Result<(), ConfineError> {
    // Root sets the job up as itself: the user of the tests may be unable to reach the workspace.
    if !geteuid().is_root() {
        enter_user().doing("create a user namespace")?;
        pass_on(CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN | CapabilitySet::SETPCAP)
            .doing("use a user namespace")?;
    }
    unshare(CloneFlags::CLONE_NEWPID)
        .map_err(io::Error::from)
        .doing("create a PID namespace")
}

/// Enters a new user namespace in which user and group keep their ids.
pub(super) fn enter_user() -> io::Result<()> {
    let user = geteuid().as_raw();
    let group = getegid().as_raw();
    // After a change of user, the files below belong to root.
    set_dumpable_behavior(DumpableBehavior::Dumpable)?;
    unshare(CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    fs::write("/proc/self/uid_map", format!("{user} {user} 1"))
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

/// Moves this process into a new network namespace that has only a loopback interface. The process must have one thread.
///
/// # Errors
/// The system does not allow it.
pub fn isolate_network() -> Result<(), ConfineError> {
    let enter = || unshare(CloneFlags::CLONE_NEWNET).map_err(io::Error::from);
    // A user namespace only if it is needed: root could not change to other users in it.
    if enter().is_err() {
        enter_user().doing("create a user namespace")?;
        enter().doing("create a network namespace")?;
    }
    loopback_up().doing("bring up the loopback interface")
}

/// Does what `ip link set lo up` does (rtnetlink(7)). The ioctl for it would need unsafe code.
fn loopback_up() -> io::Result<()> {
    /// The index of `lo` in every network namespace.
    const LOOPBACK: u32 = 1;
    let up = libc::IFF_UP.to_ne_bytes();
    let flags = (libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
    // nlmsghdr: length, type, flags, sequence and port. ifinfomsg: family and type, index, flags, their mask.
    let header = [
        &32_u32.to_ne_bytes()[..],
        &libc::RTM_SETLINK.to_ne_bytes(),
        &flags.to_ne_bytes(),
        &[0; 8],
    ];
    let link = [[0; 4], LOOPBACK.to_ne_bytes(), up, up];
    let mut socket = Socket::new(Domain::from(libc::AF_NETLINK), Type::DGRAM, None)?;
    socket.write_all(&[header.concat(), link.concat()].concat())?;
    // A header, then a negative error number or 0.
    let mut answer = [0; 20];
    socket.read_exact(&mut answer)?;
    let [.., a, b, c, d] = answer;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}
