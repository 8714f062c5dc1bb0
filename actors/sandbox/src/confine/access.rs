//! Confinement by Landlock: files from Linux 5.13 on, signals and abstract sockets from 6.12, sockets with a path from
//! 7.1. The network is left to its namespace and to seccomp.

use std::path::Path;

use flotilla_messages::Extent;
use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, LandlockStatus, Ruleset, RulesetAttr,
    RulesetCreated, RulesetCreatedAttr, Scope, path_beneath_rules,
};

use super::confinement::{ConfineError, Doing};
use super::visible::{Permission, TEMPORARY, Visible};

/// The newest version that is known here; an older kernel enforces the rights that it has.
const VERSION: ABI = ABI::V10;

/// Restricts this thread to the visible paths. Returns whether signals and abstract sockets stay within the job.
pub(super) fn restrict(visible: &Visible, extent: Extent) -> Result<bool, ConfineError> {
    let all = AccessFs::from_all(VERSION);
    let read = AccessFs::Execute | AccessFs::ReadFile | AccessFs::ReadDir;
    let mut paths: Vec<_> = visible
        .paths
        .iter()
        .map(|(path, permission)| (&**path, *permission))
        .collect();
    paths.push((Path::new("/proc"), Permission::Read));
    if extent == Extent::Full {
        paths.extend([
            (Path::new("/"), Permission::Read),
            (Path::new("/dev/pts"), Permission::Device),
        ]);
        paths.extend(TEMPORARY.map(|dir| (Path::new(dir), Permission::Write)));
    }
    let rules = paths.into_iter().flat_map(|(path, permission)| {
        let rights = match permission {
            Permission::Read => read,
            Permission::Device => read | AccessFs::WriteFile | AccessFs::IoctlDev,
            Permission::Write => all,
        };
        path_beneath_rules([path], rights)
    });
    let status = Ruleset::default()
        .set_compatibility(CompatLevel::BestEffort)
        .handle_access(all)
        .and_then(|ruleset| ruleset.scope(Scope::from_all(VERSION)))
        .and_then(Ruleset::create)
        .and_then(|ruleset| ruleset.add_rules(rules))
        .and_then(RulesetCreated::restrict_self)
        .doing("use Landlock")?;
    match status.landlock {
        // Without namespaces, only Landlock keeps tests from truncating the user's files.
        LandlockStatus::Available { effective_abi, .. }
            if extent != Extent::Full && effective_abi < ABI::V3 =>
        {
            Err("without namespaces, it needs Linux 6.2").doing("use Landlock")
        }
        LandlockStatus::Available { effective_abi, .. } => Ok(effective_abi >= ABI::V6),
        _ => Err("it is not enabled in this kernel").doing("use Landlock"),
    }
}
