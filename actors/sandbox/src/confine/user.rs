//! The user and the capabilities of a job.

use std::fs;

use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{
    CapabilitySet, CapabilitySets, remove_capability_from_bounding_set, set_capabilities,
    set_no_new_privs, set_thread_groups, set_thread_res_gid, set_thread_res_uid,
};

use super::confinement::{ConfineError, Doing};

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
pub(super) fn change_to(id: u32) -> Result<(), ConfineError> {
    let user = Uid::from_raw(id);
    let group = Gid::from_raw(id);
    set_thread_groups(&[])
        .and_then(|()| set_thread_res_gid(group, group, group))
        .and_then(|()| set_thread_res_uid(user, user, user))
        .doing(format_args!("run tests as user {id}"))
}

/// Drops all capabilities. No program can bring one back, not even for root.
pub(super) fn drop_capabilities() -> Result<(), ConfineError> {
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
