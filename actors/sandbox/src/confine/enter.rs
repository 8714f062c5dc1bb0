//! The steps by which a job process is confined.

use std::fs;

use flotilla_messages::Extent;
use rustix::process::{DumpableBehavior, geteuid, set_dumpable_behavior};

use super::confinement::{ConfineError, Confinement, Doing};
use super::visible::Visible;
use super::{access, mounts, namespaces, syscalls, user};

impl Confinement {
    /// The supervisor's step: makes its next child the init process of a new PID namespace. The caller must have one
    /// thread, and cannot start another one afterwards.
    ///
    /// # Errors
    /// Namespaces are barred.
    pub(crate) fn prepare_child(&self) -> Result<(), ConfineError> {
        if self.extent == Extent::Full {
            namespaces::prepare_child()
        } else {
            Ok(())
        }
    }

    /// The steps of that child, which must have one thread. `tmpfs` is the size in bytes of `/tmp` and the like
    /// together; by default, half of the memory. Returns whether the job has a user namespace of its own.
    ///
    /// # Errors
    /// The step that failed. The process is then half confined, and has to exit.
    pub(crate) fn enter(&self, tmpfs: Option<u64>) -> Result<bool, ConfineError> {
        let full = self.extent == Extent::Full;
        let is_root = geteuid().is_root();
        let visible = Visible::of(self)?;
        if full {
            // The list is that of the current network namespace.
            let sockets = fs::read("/proc/net/unix").doing("list unix sockets")?;
            namespaces::enter(self.network)?;
            mounts::change_root(&visible, &sockets, tmpfs)?;
        }
        if let Some(id) = self.user {
            user::change_to(id)?;
            visible.check_reachable(id)?;
        }
        // Root needs a user namespace only to have the job's processes counted apart, and can do without.
        let own_users =
            full && (!is_root || flotilla_os::linux::namespaces::enter_user_namespace().is_ok());
        user::drop_capabilities()?;
        // Tests have the same user, but must not trace this process or open its pipes through /proc.
        set_dumpable_behavior(DumpableBehavior::NotDumpable).doing("forbid tracing")?;
        if self.extent != Extent::Off {
            let scoped = access::restrict(&visible, self.extent)?;
            syscalls::filter(self, scoped)?;
        }
        Ok(own_users)
    }
}
