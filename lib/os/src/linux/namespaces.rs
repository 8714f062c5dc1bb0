//! Linux user and network namespaces.

use std::fs;
use std::io::{self, Read, Write};

use nix::sched::{CloneFlags, unshare};
use rustix::process::{DumpableBehavior, getegid, geteuid, set_dumpable_behavior};
use socket2::{Domain, Socket, Type};

/// Moves this process into a new network namespace with only a loopback interface. The process must
/// be single-threaded.
///
/// # Errors
/// The system does not permit it. The message identifies the step that failed.
pub fn isolate_network() -> io::Result<()> {
    let cannot =
        |what, error: io::Error| io::Error::new(error.kind(), format!("cannot {what}: {error}"));
    let enter = || unshare(CloneFlags::CLONE_NEWNET).map_err(io::Error::from);
    // Create a user namespace only as a last resort, because root cannot switch to other users
    // inside one.
    if enter().is_err() {
        enter_user_namespace().map_err(|error| cannot("create a user namespace", error))?;
        enter().map_err(|error| cannot("create a network namespace", error))?;
    }
    loopback_up().map_err(|error| cannot("bring up the loopback interface", error))
}

/// Enters a new user namespace in which user and group keep their ids.
///
/// # Errors
/// The system does not allow it.
pub fn enter_user_namespace() -> io::Result<()> {
    let user = geteuid().as_raw();
    let group = getegid().as_raw();
    // After a change of user, the /proc files below belong to root until the process is made
    // dumpable.
    set_dumpable_behavior(DumpableBehavior::Dumpable)?;
    unshare(CloneFlags::CLONE_NEWUSER)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    fs::write("/proc/self/uid_map", format!("{user} {user} 1"))
}

/// Does what `ip link set lo up` does (rtnetlink(7)). The ioctl for it would need unsafe code.
///
/// # Errors
/// The process lacks CAP_NET_ADMIN in its network namespace.
pub fn loopback_up() -> io::Result<()> {
    /// The index of `lo` in every network namespace.
    const LOOPBACK: u32 = 1;
    let up = libc::IFF_UP.to_ne_bytes();
    let flags = (libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
    // nlmsghdr: length, type, flags, sequence and port. ifinfomsg: family and type, index, flags,
    // their mask.
    let header = [
        &32_u32.to_ne_bytes()[..],
        &libc::RTM_SETLINK.to_ne_bytes(),
        &flags.to_ne_bytes(),
        &[0; 8],
    ];
    let link = [[0; 4], LOOPBACK.to_ne_bytes(), up, up];
    let mut socket = Socket::new(Domain::from(libc::AF_NETLINK), Type::DGRAM, None)?;
    socket.write_all(&[header.concat(), link.concat()].concat())?;
    // The reply is a header, followed by a negative error number or 0.
    let mut answer = [0; 20];
    socket.read_exact(&mut answer)?;
    let [.., a, b, c, d] = answer;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}
