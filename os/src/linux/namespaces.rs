//! Linux user and network namespaces, and ID-mapped mounts.

use std::fs;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::sched::{CloneFlags, unshare};
use rustix::fs::CWD;
use rustix::mount::{OpenTreeFlags, open_tree};
use rustix::process::{
    DumpableBehavior, Pid, Signal, WaitOptions, getegid, geteuid, kill_process,
    set_dumpable_behavior, waitpid,
};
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

/// Returns a detached mount of `path` in which the files of its owner appear to belong to the user
/// and group `id`. Files that this user creates there belong to the real owner. See "ID-mapped
/// mounts" in mount_setattr(2).
///
/// # Errors
/// The process is not root, or the file system does not support this, as overlayfs and NFS do not.
pub fn mount_owned_by(path: &Path, id: u32) -> io::Result<OwnedFd> {
    let owner = path.metadata()?;
    let user_namespace = namespace_mapping(owner.uid(), owner.gid(), id)?;
    let flags = OpenTreeFlags::OPEN_TREE_CLONE
        | OpenTreeFlags::OPEN_TREE_CLOEXEC
        | OpenTreeFlags::AT_RECURSIVE;
    let mount = open_tree(CWD, path, flags)?;
    let attributes = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_IDMAP,
        attr_clr: 0,
        propagation: 0,
        userns_fd: user_namespace.as_raw_fd().cast_unsigned().into(),
    };
    // SAFETY: Both pointers are valid for the duration of the call, which only reads them, and the
    // size is the structure's.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            mount.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH | libc::AT_RECURSIVE,
            &raw const attributes,
            size_of_val(&attributes),
        )
    };
    if result != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(mount)
}

/// Returns a new user namespace in which `user` and `group` map to the ID `outside`.
fn namespace_mapping(user: u32, group: u32, outside: u32) -> io::Result<fs::File> {
    // Only a process can create a namespace, so a child does that and waits to be killed.
    let flags = libc::c_long::from(libc::CLONE_NEWUSER | libc::SIGCHLD);
    // SAFETY: Without a stack of its own, the child gets a copy of this process, as after fork(2).
    // It only calls `pause`, which is allowed there even if this process has other threads.
    let pid = unsafe { libc::syscall(libc::SYS_clone, flags, 0_usize, 0_usize, 0_usize, 0_usize) };
    if pid < 0 {
        return Err(io::Error::last_os_error());
    }
    let Some(child) = Pid::from_raw(pid as i32) else {
        loop {
            rustix::event::pause();
        }
    };
    let namespace = fs::write(
        format!("/proc/{pid}/uid_map"),
        format!("{user} {outside} 1"),
    )
    .and_then(|()| {
        fs::write(
            format!("/proc/{pid}/gid_map"),
            format!("{group} {outside} 1"),
        )
    })
    .and_then(|()| fs::File::open(format!("/proc/{pid}/ns/user")));
    kill_process(child, Signal::KILL)?;
    waitpid(Some(child), WaitOptions::empty())?;
    namespace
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
