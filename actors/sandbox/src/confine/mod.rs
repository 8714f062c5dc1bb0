//! Confines a [job process](super::job_process) and every test that it starts. See
//! docs/design/security.md for the guarantees.
//!
//! Each step applies to the calling thread and its descendants, and is irreversible. The steps
//! therefore run while the process is single-threaded, and the process exits when its job ends.
//!
//! Namespaces hide the machine's processes and network, and `mounts` builds a root directory
//! containing only the `visible` paths. Landlock restricts tests to the same paths, even where
//! namespaces are unavailable. Finally, `syscalls` blocks the system calls that could bypass both.
//!
//! Before Linux 5.19, enabling Landlock would forbid moving files between directories. On those
//! kernels, full confinement relies on its read-only mounts instead, so tests can write to their
//! own files in `/proc`.
//!
//! Seccomp blocks io_uring, keyrings, System V IPC, message queues, BPF, performance counters,
//! `fallocate`, new user namespaces, unusual socket families, and changing limits or scheduling by
//! process ID.

mod mounts;
mod syscalls;
mod visible;

use std::error::Error;
use std::ffi::OsString;
use std::fmt::Display;
use std::{fs, io};

use flotilla_messages::ConfinementLevel;
use flotilla_os::linux::namespaces::{enter_user_namespace, loopback_up};
use nix::sched::{CloneFlags, unshare};
use rustix::process::{DumpableBehavior, Gid, Uid, geteuid, set_dumpable_behavior};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, configure_capability_in_ambient_set,
    remove_capability_from_bounding_set, set_capabilities, set_no_new_privs, set_thread_groups,
    set_thread_res_gid, set_thread_res_uid,
};
use serde::{Deserialize, Serialize};

use self::visible::VisiblePaths;

/// What a job's tests may access besides the installed system. Paths are absolute, and need not be
/// UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfinementPolicy {
    /// Which mechanisms are used. If one of them fails, the job does not start.
    pub level: ConfinementLevel,
    /// Whether the job must not start if its tests could signal the other processes of this user.
    pub must_block_signals: bool,
    /// The network that tests can use.
    pub network: JobNetwork,
    /// Files and directories that may be read and executed. Missing ones are skipped.
    pub read: Vec<OsString>,
    /// Files and directories with full access.
    pub write: Vec<OsString>,
    /// Directories to exclude from the installed system, even if they are under `/opt` or a similar
    /// directory.
    pub hide: Vec<OsString>,
    /// Symlinks that give the job's workspace further paths. They are only created with full
    /// confinement.
    pub workspace_aliases: Vec<PathAlias>,
    /// The user and group ID for the tests, which only root can change. `None` keeps this process's
    /// IDs.
    pub user: Option<u32>,
}

impl ConfinementPolicy {
    /// Returns the strictest confinement, which exposes only the installed system and a loopback
    /// interface.
    pub fn full() -> Self {
        Self {
            level: ConfinementLevel::Full,
            must_block_signals: false,
            network: JobNetwork::Loopback,
            read: Vec::new(),
            write: Vec::new(),
            hide: Vec::new(),
            workspace_aliases: Vec::new(),
            user: None,
        }
    }

    /// Whether the tests run in a private network namespace.
    pub fn has_own_network(&self) -> bool {
        self.level == ConfinementLevel::Full && self.network != JobNetwork::Host
    }

    /// Makes the supervisor's next child the init process of a new PID namespace. The caller must
    /// be single-threaded, and cannot start threads afterwards.
    ///
    /// # Errors
    /// Namespaces are unavailable.
    pub(crate) fn prepare_child(&self) -> Result<(), ConfineError> {
        if self.level == ConfinementLevel::Full {
            prepare_pid_namespace()
        } else {
            Ok(())
        }
    }

    /// Confines the child spawned after [`Self::prepare_child`], which must be single-threaded.
    /// `tmpfs_bytes` is the combined size of `/tmp` and similar directories; the default is half of
    /// the memory. Returns whether the child is in a private user namespace.
    ///
    /// # Errors
    /// Returns the step that failed. The process is then partially confined and must exit.
    pub(crate) fn enter(&self, tmpfs_bytes: Option<u64>) -> Result<bool, ConfineError> {
        let full = self.level == ConfinementLevel::Full;
        let is_root = geteuid().is_root();
        // The order is fixed, because each step removes something that the earlier steps need.
        // Symlinks are resolved first, while the machine's root is still in place.
        let visible = VisiblePaths::new(self)?;
        if full {
            // The kernel only lists the sockets of the current network namespace, so read the list
            // before leaving it.
            let sockets = fs::read("/proc/net/unix").context("list unix sockets")?;
            enter_namespaces(self.network)?;
            mounts::change_root(&visible, &sockets, tmpfs_bytes)?;
        }
        // Mounting needs root privileges, so only change user afterwards.
        if let Some(id) = self.user {
            change_user(id)?;
            visible.check_reachable(id)?;
        }
        // For root, a user namespace only serves to count the job's processes separately, so
        // failing to create one is not an error.
        let has_user_namespace = full && (!is_root || enter_user_namespace().is_ok());
        drop_capabilities()?;
        // Tests run as the same user, but must not trace this process or open its pipes through
        // /proc.
        set_dumpable_behavior(DumpableBehavior::NotDumpable).context("forbid tracing")?;
        // Landlock forbids further mounts, and seccomp forbids user namespaces, so these two come
        // last.
        if self.level != ConfinementLevel::Off {
            let scoped = visible.restrict(self.level)?;
            if self.must_block_signals && !(full || scoped || self.user.is_some()) {
                return Err("without namespaces, that needs Linux 6.12")
                    .context("keep tests from signaling your processes");
            }
            syscalls::install_filters(self, scoped)?;
        }
        Ok(has_user_namespace)
    }
}

/// A symlink to create in a job's private root.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathAlias {
    /// The path of the link. It is untrusted, so the link is not created if it would overlap a path
    /// that tests can see.
    pub link: OsString,
    /// The directory that the link leads to.
    pub target: OsString,
}

/// The network of a job's tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobNetwork {
    /// IPv4 and IPv6 are blocked.
    None,
    /// A loopback interface private to the job. Without namespaces, this is the same as `None`.
    #[default]
    Loopback,
    /// The network of this machine.
    Host,
}

/// Why a job process cannot be set up.
#[derive(Debug, thiserror::Error)]
#[error("cannot {doing}: {source}")]
pub struct ConfineError {
    doing: String,
    source: Box<dyn Error + Send + Sync>,
}

/// Adds the name of the failed step to an error.
pub(crate) trait ErrorContext<T> {
    /// `doing` completes the message "cannot ...", such as `mount /proc`.
    fn context(self, doing: impl Display) -> Result<T, ConfineError>;
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> ErrorContext<T> for Result<T, E> {
    fn context(self, doing: impl Display) -> Result<T, ConfineError> {
        self.map_err(|error| ConfineError {
            doing: doing.to_string(),
            source: error.into(),
        })
    }
}

/// Makes the next child init of a new PID namespace, with the capabilities that
/// [`enter_namespaces`] and the mounts need.
fn prepare_pid_namespace() -> Result<(), ConfineError> {
    // Root sets up the job under its own ID, because the tests' user may be unable to reach the
    // workspace.
    if !geteuid().is_root() {
        enter_user_namespace().context("create a user namespace")?;
        keep_across_exec(
            CapabilitySet::SYS_ADMIN | CapabilitySet::NET_ADMIN | CapabilitySet::SETPCAP,
        )
        .context("use a user namespace")?;
    }
    unshare(CloneFlags::CLONE_NEWPID)
        .map_err(io::Error::from)
        .context("create a PID namespace")
}

/// Makes these capabilities ambient, so that they survive an exec.
fn keep_across_exec(wanted: CapabilitySet) -> rustix::io::Result<()> {
    let mut sets = capabilities(None)?;
    sets.inheritable = wanted;
    set_capabilities(None, sets)?;
    wanted
        .iter()
        .try_for_each(|capability| configure_capability_in_ambient_set(capability, true))
}

/// Enters new mount, IPC and network namespaces. The supervisor stays outside of these.
fn enter_namespaces(network: JobNetwork) -> Result<(), ConfineError> {
    let mut flags = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWIPC;
    flags.set(CloneFlags::CLONE_NEWNET, network != JobNetwork::Host);
    unshare(flags)
        .map_err(io::Error::from)
        .context("create mount, IPC and network namespaces")?;
    if network == JobNetwork::Loopback {
        loopback_up().context("bring up the loopback interface")?;
    }
    Ok(())
}

/// The id of the user `nobody` and of its group.
const NOBODY: u32 = 65534;

/// Returns the user and group ID for clients' tests if this process is root: that of `nobody`.
/// Returns `None` for other users, and in a user namespace that does not map that ID, such as one
/// created by `unshare -r`.
pub fn guest_user() -> Option<u32> {
    let maps_nobody = |map| fs::read_to_string(map).map_or(true, |map| is_mapped(&map, NOBODY));
    (geteuid().is_root() && maps_nobody("/proc/self/uid_map") && maps_nobody("/proc/self/gid_map"))
        .then_some(NOBODY)
}

/// Whether `id` is mapped in the contents of a `uid_map` or `gid_map` file (user_namespaces(7)).
fn is_mapped(map: &str, id: u32) -> bool {
    map.lines().any(|line| {
        let numbers: Vec<u64> = line
            .split_whitespace()
            .filter_map(|word| word.parse().ok())
            .collect();
        matches!(numbers[..], [first, _, count] if (first..first + count).contains(&id.into()))
    })
}

/// Switches the user and group to this ID, and drops supplementary groups.
fn change_user(id: u32) -> Result<(), ConfineError> {
    let user = Uid::from_raw(id);
    let group = Gid::from_raw(id);
    set_thread_groups(&[])
        .and_then(|()| set_thread_res_gid(group, group, group))
        .and_then(|()| set_thread_res_uid(user, user, user))
        .context(format_args!("run tests as user {id}"))
}

/// Drops all capabilities. Executing a program cannot regain them, even as root.
fn drop_capabilities() -> Result<(), ConfineError> {
    // The error is ignored: it occurs after the last capability, or immediately without
    // CAP_SETPCAP, and no_new_privs is sufficient by itself.
    let _ = (0..u64::BITS).try_for_each(|bit| {
        remove_capability_from_bounding_set(CapabilitySet::from_bits_retain(1 << bit))
    });
    let none = CapabilitySet::empty();
    set_capabilities(
        None,
        CapabilitySets {
            effective: none,
            permitted: none,
            inheritable: none,
        },
    )
    .and_then(|()| set_no_new_privs(true))
    .context("drop capabilities")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_exists_only_where_the_map_has_it() {
        assert!(is_mapped("         0          0 4294967295\n", NOBODY));
        assert!(is_mapped("0 1000 1\n1 100000 65534\n", NOBODY));
        assert!(!is_mapped("0 1000 1\n1 100000 65533\n", NOBODY));
        assert!(!is_mapped("", NOBODY));
    }
}
