//! Determines which paths a job's tests can access, and uses Landlock to block all others.
//!
//! Landlock covers files from Linux 5.19 on, signals and abstract sockets from 6.12, and sockets
//! with a path from 7.1. The network is left to its namespace and to seccomp.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

use flotilla_messages::ConfinementLevel;
use flotilla_os::PathExt;
use flotilla_os::linux::installed::INSTALLED;
use landlock::{
    ABI, Access, AccessFs, CompatLevel, Compatible, LandlockStatus, Ruleset, RulesetAttr,
    RulesetCreated, RulesetCreatedAttr, Scope, path_beneath_rules,
};

use super::{ConfineError, ConfinementPolicy, ErrorContext};

/// The devices that tests may use. A job has no terminal, unless a test creates one.
const DEVICES: [&str; 6] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
];
/// The directories that are empty and writable in a job's private root.
pub(super) const TEMPORARY: [&str; 4] = ["/tmp", "/var/tmp", "/run", "/dev/shm"];
/// The newest Landlock ABI that we support. An older kernel enforces the subset that it implements.
const LANDLOCK: ABI = ABI::V10;

/// What tests may do with a path and everything below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathPermission {
    Read,
    /// Read and write a device, but not modify the device node.
    Device,
    Write,
}

/// The paths that tests can access.
#[derive(Debug, Default)]
pub(super) struct VisiblePaths {
    /// Resolved paths, with each directory ordered before its contents.
    pub paths: BTreeMap<PathBuf, PathPermission>,
    /// Other names of these paths, such as `/bin` for `/usr/bin`.
    pub aliases: BTreeMap<PathBuf, PathBuf>,
}

impl VisiblePaths {
    /// Resolves the paths. Read-only paths need not exist.
    pub fn new(confinement: &ConfinementPolicy) -> Result<Self, ConfineError> {
        let mut visible = Self::default();
        let hidden: Vec<_> = confinement
            .hide
            .iter()
            .filter_map(|dir| Path::new(dir).real_path().ok())
            .collect();
        for path in INSTALLED {
            if let Ok(real) = visible.resolve_and_add_alias(path.as_ref()) {
                visible.add_without(real, &hidden);
            }
        }
        let devices = DEVICES
            .iter()
            .map(|path| (Path::new(path), PathPermission::Device));
        let read = confinement
            .read
            .iter()
            .map(|path| (Path::new(path), PathPermission::Read));
        for (path, permission) in devices.chain(read) {
            if let Ok(real) = visible.resolve_and_add_alias(path) {
                visible.paths.insert(real, permission);
            }
        }
        for path in &confinement.write {
            let real = visible
                .resolve_and_add_alias(path.as_ref())
                .context(format_args!("find {}", path.display()))?;
            visible.paths.insert(real, PathPermission::Write);
        }
        for alias in &confinement.workspace_aliases {
            if !visible.is_vacant(alias.link.as_ref(), &hidden) {
                continue;
            }
            // Collecting the components strips any trailing slash, which would make creating the
            // symlink fail.
            let link = Path::new(&alias.link).components().collect();
            visible.aliases.insert(link, alias.target.clone().into());
        }
        Ok(visible)
    }

    /// Whether a symlink can safely be created at the untrusted path `link`.
    ///
    /// The link must not be equal to, above or below any path that tests can see. It may be below a
    /// temporary or `hidden` directory, since those are empty or absent in a private root.
    fn is_vacant(&self, link: &Path, hidden: &[PathBuf]) -> bool {
        let system = INSTALLED.iter().chain(&["/dev", "/proc"]).map(Path::new);
        let mut occupied = system.chain(
            self.paths
                .keys()
                .chain(self.aliases.keys())
                .map(PathBuf::as_path),
        );
        let mut empty = TEMPORARY
            .iter()
            .map(Path::new)
            .chain(hidden.iter().map(PathBuf::as_path));
        link.is_absolute()
            && link.components().all(|part| part != Component::ParentDir)
            && !occupied.any(|path| path.starts_with(link) || link.starts_with(path))
            && !empty.any(|dir| dir.starts_with(link))
    }

    /// Returns the tests' permission for a resolved path, or `None` if it is not visible.
    pub fn permission(&self, path: &Path) -> Option<PathPermission> {
        path.ancestors()
            .find_map(|above| self.paths.get(above))
            .copied()
    }

    /// Checks that the current user, whose ID is `user`, can traverse the parent directories of all
    /// paths.
    pub fn check_reachable(&self, user: u32) -> Result<(), ConfineError> {
        for path in self.paths.keys() {
            fs::metadata(path).context(format_args!(
                "reach {} as user {user}, who runs the tests",
                path.display()
            ))?;
        }
        Ok(())
    }

    /// Restricts this thread to the visible paths. Returns whether signals and abstract sockets
    /// stay within the job.
    pub fn restrict(&self, level: ConfinementLevel) -> Result<bool, ConfineError> {
        // Landlock's first version always forbids moving a file to another directory. The read-only mounts
        // of a private root cover nearly all that it would.
        if level == ConfinementLevel::Full
            && !can_handle(AccessFs::Refer)
            && can_handle(AccessFs::Execute)
        {
            return Ok(false);
        }
        let all = AccessFs::from_all(LANDLOCK);
        let read = AccessFs::Execute | AccessFs::ReadFile | AccessFs::ReadDir;
        let mut paths: Vec<_> = self
            .paths
            .iter()
            .map(|(path, permission)| (&**path, *permission))
            .collect();
        paths.push((Path::new("/proc"), PathPermission::Read));
        if level == ConfinementLevel::Full {
            paths.extend([
                (Path::new("/"), PathPermission::Read),
                (Path::new("/dev/pts"), PathPermission::Device),
            ]);
            paths.extend(TEMPORARY.map(|dir| (Path::new(dir), PathPermission::Write)));
        }
        let rules = paths.into_iter().flat_map(|(path, permission)| {
            let rights = match permission {
                PathPermission::Read => read,
                PathPermission::Device => read | AccessFs::WriteFile | AccessFs::IoctlDev,
                PathPermission::Write => all,
            };
            path_beneath_rules([path], rights)
        });
        let status = Ruleset::default()
            .set_compatibility(CompatLevel::BestEffort)
            .handle_access(all)
            .and_then(|ruleset| ruleset.scope(Scope::from_all(LANDLOCK)))
            .and_then(Ruleset::create)
            .and_then(|ruleset| ruleset.add_rules(rules))
            .and_then(RulesetCreated::restrict_self)
            .context("use Landlock")?;
        match status.landlock {
            // Without namespaces, only Landlock keeps tests from truncating the user's files.
            LandlockStatus::Available { effective_abi, .. }
                if level != ConfinementLevel::Full && effective_abi < ABI::V3 =>
            {
                Err("without namespaces, it needs Linux 6.2").context("use Landlock")
            }
            LandlockStatus::Available { effective_abi, .. } => Ok(effective_abi >= ABI::V6),
            _ => Err("it is not enabled in this kernel").context("use Landlock"),
        }
    }

    fn resolve_and_add_alias(&mut self, path: &Path) -> std::io::Result<PathBuf> {
        let real = path.real_path()?;
        if real != path {
            self.aliases.insert(path.to_owned(), real.clone());
        }
        Ok(real)
    }

    /// Adds a path for reading, excluding any hidden directories below it. Landlock has no deny
    /// rules, so their siblings are added individually.
    fn add_without(&mut self, path: PathBuf, hidden: &[PathBuf]) {
        if !hidden
            .iter()
            .any(|dir| dir.starts_with(&path) && *dir != path)
        {
            self.paths.insert(path, PathPermission::Read);
            return;
        }
        for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
            let entry = entry.path();
            if entry.is_symlink() {
                // Recreate the link as an alias, which works if its target is visible. Dangling
                // links are skipped.
                let _ = self.resolve_and_add_alias(&entry);
            } else if !hidden.contains(&entry) && (entry.is_dir() || entry.is_file()) {
                self.add_without(entry, hidden);
            }
        }
    }
}

/// Whether this kernel's Landlock knows a kind of access.
fn can_handle(access: AccessFs) -> bool {
    let ruleset = Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
    ruleset.handle_access(access).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_workspace_alias_is_only_created_if_it_overlaps_no_visible_path() {
        let mut visible = VisiblePaths::default();
        visible
            .paths
            .insert("/home/bob/work/root".into(), PathPermission::Write);
        visible
            .aliases
            .insert("/data".into(), "/home/bob/work/root".into());
        let is_vacant = |link: &str| {
            visible.is_vacant(link.as_ref(), &["/home/bob".into(), "/srv/home".into()])
        };
        for link in ["/home/anna/v8", "/home/bob/v8", "/tmp/project", "/src"] {
            assert!(is_vacant(link), "{link}");
        }
        for link in [
            "",
            "v8",
            "/",
            "/usr",
            "/usr/src/v8",
            "/lib32",
            "/proc/1",
            "/dev/fd/3",
            "/tmp",
            "/var",
            "/home",
            "/home/bob",
            "/srv/home",
            "/home/bob/work/root/a",
            "/data/a",
            "/src/../etc/a",
            "/src/..",
        ] {
            assert!(!is_vacant(link), "{link}");
        }
    }

    #[test]
    fn a_home_below_installed_software_is_left_out() {
        let dir = tempfile::tempdir().unwrap();
        let opt = dir.path().canonicalize().unwrap();
        for below in ["node/bin", "flotilla/bin", "flotilla/home/data"] {
            fs::create_dir_all(opt.join(below)).unwrap();
        }
        std::os::unix::fs::symlink("flotilla/home", opt.join("link")).unwrap();
        let mut visible = VisiblePaths::default();
        visible.add_without(opt.clone(), &[opt.join("flotilla/home"), "/".into()]);
        assert_eq!(
            Vec::from_iter(visible.paths.keys()),
            [&opt.join("flotilla/bin"), &opt.join("node")]
        );
        assert_eq!(
            visible.permission(&opt.join("node/bin")),
            Some(PathPermission::Read)
        );
        assert_eq!(visible.permission(&opt.join("flotilla/home/data")), None);
    }
}
