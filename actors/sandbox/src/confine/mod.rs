//! Confines a [job process](super::job_process) with every test that it starts, or the [whole of `runner`](super::outer).
//! docs/design/security.md has the promise.
//!
//! Each step applies to the calling thread and its descendants, and cannot be undone. So the steps run while the
//! process has one thread, and the process ends with its job.
//!
//! Namespaces hide the machine's processes and network, and `mounts` builds a root directory that has only the paths
//! that are `visible`. Landlock restricts tests to the same paths, also where namespaces are barred. Last, `syscalls`
//! refuses what reaches past both.

mod mounts;
mod syscalls;
mod visible;

use std::error::Error;
use std::ffi::OsString;
use std::fmt::Display;
use std::path::Path;
use std::{fs, io};

use flotilla_messages::Extent;
use flotilla_os::linux::namespaces::{enter_user_namespace, loopback_up};
use nix::sched::{CloneFlags, unshare};
use rustix::process::{DumpableBehavior, Gid, Uid, geteuid, set_dumpable_behavior};
use rustix::thread::{
    CapabilitySet, CapabilitySets, capabilities, configure_capability_in_ambient_set,
    remove_capability_from_bounding_set, set_capabilities, set_no_new_privs, set_thread_groups,
    set_thread_res_gid, set_thread_res_uid,
};
use serde::{Deserialize, Serialize};

pub use self::mounts::{SPARE_CACHE_DIR, TEMP_DIR};
use self::visible::Visible;
pub use self::visible::is_installed;

/// What a job's tests may access besides the installed system. Paths are absolute, and need not be UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confinement {
    /// Which mechanisms are used. If one of them fails, the job does not start.
    pub extent: Extent,
    /// The network that tests can use.
    pub network: JobNetwork,
    /// Files and directories that may be read and run. Missing ones are skipped.
    pub read: Vec<OsString>,
    /// Files and directories with full access.
    pub write: Vec<OsString>,
    /// Directories that are not part of the installed system, even if they are below `/opt` or the like.
    pub hide: Vec<OsString>,
    /// Symlinks to create, each with its target, so that the paths above can be reached as the user spells them.
    pub links: Vec<(OsString, OsString)>,
    /// The user and group id of the tests; only root can change them. `None`: those of this process.
    pub user: Option<u32>,
}

/// What is being confined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layer<'a> {
    /// A job process. `tmpfs` is the size in bytes of `/tmp` and the like together; by default, half of the memory.
    Job { tmpfs: Option<u64> },
    /// `runner`, in the working directory `dir`. It must still be able to confine job processes, so it may create
    /// namespaces and mounts. Its root directory is read-only, so that no file is silently written to nowhere.
    Outer { dir: &'a Path },
}

impl Confinement {
    /// Returns the strictest confinement, which shows only the installed system and has a loopback interface.
    pub fn full() -> Self {
        Self {
            extent: Extent::Full,
            network: JobNetwork::Loopback,
            read: Vec::new(),
            write: Vec::new(),
            hide: Vec::new(),
            links: Vec::new(),
            user: None,
        }
    }

    /// Whether the tests have a network namespace of their own.
    pub fn has_own_network(&self) -> bool {
        self.extent == Extent::Full && self.network != JobNetwork::Host
    }

    /// Makes the supervisor's next child the init process of a new PID namespace. The caller must have one
    /// thread, and cannot start another one afterwards.
    ///
    /// # Errors
    /// Namespaces are barred.
    pub(crate) fn prepare_child(&self) -> Result<(), ConfineError> {
        if self.extent == Extent::Full {
            prepare_pid_namespace()
        } else {
            Ok(())
        }
    }

    /// Confines that child, which must have one thread. Returns whether it has a user namespace of its own.
    ///
    /// # Errors
    /// The step that failed. The process is then half confined, and has to exit.
    pub(crate) fn enter(&self, layer: Layer<'_>) -> Result<bool, ConfineError> {
        let full = self.extent == Extent::Full;
        let is_root = geteuid().is_root();
        // Each step takes away something that the steps before it need, so their order is fixed. Links are resolved first,
        // while the machine's own root is still in place.
        let visible = Visible::new(self)?;
        if full {
            // The kernel lists the sockets of the current network namespace, so the list is read before that is left.
            let sockets = fs::read("/proc/net/unix").doing("list unix sockets")?;
            enter_namespaces(self.network)?;
            mounts::change_root(&visible, &sockets, layer, self.user)?;
        }
        // Mounting needed the rights of root, which the change of user gives up.
        if let Some(id) = self.user {
            change_user(id)?;
            visible.check_reachable(id)?;
        }
        // Root needs a user namespace only to have the job's processes counted apart, and can do without.
        let own_users = full && (!is_root || enter_user_namespace().is_ok());
        drop_capabilities()?;
        // Tests have the same user, but must not trace this process or open its pipes through /proc.
        set_dumpable_behavior(DumpableBehavior::NotDumpable).doing("forbid tracing")?;
        // Landlock forbids further mounts, and seccomp forbids user namespaces, so these two come last.
        if self.extent != Extent::Off {
            let is_job = matches!(layer, Layer::Job { .. });
            let scoped = is_job && visible.restrict(self.extent)?;
            syscalls::filter(self, scoped, is_job)?;
        }
        Ok(own_users)
    }
}

/// The network of a job's tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobNetwork {
    /// IPv4 and IPv6 are refused.
    None,
    /// A loopback interface of the job's own. Without namespaces, the same as `None`.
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

/// Names the step that an error comes from.
pub(crate) trait Doing<T> {
    /// `doing` reads well after "cannot".
    fn doing(self, doing: impl Display) -> Result<T, ConfineError>;
}

impl<T, E: Into<Box<dyn Error + Send + Sync>>> Doing<T> for Result<T, E> {
    fn doing(self, doing: impl Display) -> Result<T, ConfineError> {
        self.map_err(|error| ConfineError {
            doing: doing.to_string(),
            source: error.into(),
        })
    }
}

/// Makes the next child init of a new PID namespace, with the capabilities that [`enter_namespaces`] and the mounts need.
fn prepare_pid_namespace() -> Result<(), ConfineError> {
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
fn enter_namespaces(network: JobNetwork) -> Result<(), ConfineError> {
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

/// The id of the user `nobody` and of its group.
const NOBODY: u32 = 65534;

/// Returns the user and group id that tests of clients get if this process is root: that of `nobody`. `None` for other
/// users, and in a user namespace without that id, such as that of `unshare -r`.
pub fn guest_user() -> Option<u32> {
    let exists = |map| fs::read_to_string(map).map_or(true, |map| maps(&map, NOBODY));
    (geteuid().is_root() && exists("/proc/self/uid_map") && exists("/proc/self/gid_map"))
        .then_some(NOBODY)
}

/// Whether an id is in a map of user_namespaces(7).
fn maps(map: &str, id: u32) -> bool {
    map.lines().any(|line| {
        let numbers: Vec<u64> = line
            .split_whitespace()
            .filter_map(|word| word.parse().ok())
            .collect();
        matches!(numbers[..], [first, _, count] if (first..first + count).contains(&id.into()))
    })
}

/// Changes user and group to this id, without other groups.
fn change_user(id: u32) -> Result<(), ConfineError> {
    let user = Uid::from_raw(id);
    let group = Gid::from_raw(id);
    set_thread_groups(&[])
        .and_then(|()| set_thread_res_gid(group, group, group))
        .and_then(|()| set_thread_res_uid(user, user, user))
        .doing(format_args!("run tests as user {id}"))
}

/// Drops all capabilities. No program can bring one back, not even for root.
fn drop_capabilities() -> Result<(), ConfineError> {
    // This fails after the last capability, or at once without CAP_SETPCAP. no_new_privs is enough by itself.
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
    .doing("drop capabilities")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_exists_only_where_the_map_has_it() {
        assert!(maps("         0          0 4294967295\n", NOBODY));
        assert!(maps("0 1000 1\n1 100000 65534\n", NOBODY));
        assert!(!maps("0 1000 1\n1 100000 65533\n", NOBODY));
        assert!(!maps("", NOBODY));
    }
}
