//! Which paths of this machine a job's tests get.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::confinement::{ConfineError, Confinement, Doing};

/// Installed software and information about the system. `resolv.conf` is often a link into `/run`.
const INSTALLED: [&str; 13] = [
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
    "/libx32",
    "/etc",
    "/etc/resolv.conf",
    "/opt",
    "/nix/store",
    "/gnu/store",
    "/sys",
];
/// The devices that tests may use. A job has no terminal, unless a test creates one.
const DEVICES: [&str; 6] = [
    "/dev/null",
    "/dev/zero",
    "/dev/full",
    "/dev/random",
    "/dev/urandom",
    "/dev/tty",
];
/// The directories that are empty and writable in a job's own root.
pub(super) const TEMPORARY: [&str; 4] = ["/tmp", "/var/tmp", "/run", "/dev/shm"];

/// Whether a path without links is in the installed system, which tests can read unless it is
/// [hidden](Confinement::hide).
pub fn is_installed(path: &Path) -> bool {
    INSTALLED
        .iter()
        .filter_map(|dir| fs::canonicalize(dir).ok())
        .any(|dir| path.starts_with(dir))
}

/// What tests may do with a path and everything below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Permission {
    Read,
    /// Read and write a device, but not change its file.
    Device,
    Write,
}

/// The paths that tests get.
#[derive(Debug, Default)]
pub(super) struct Visible {
    /// Paths without links; a directory comes before what is below it.
    pub paths: BTreeMap<PathBuf, Permission>,
    /// Other names of these paths, such as `/bin` for `/usr/bin`.
    pub aliases: BTreeMap<PathBuf, PathBuf>,
}

impl Visible {
    /// Looks the paths up.
    pub fn of(confinement: &Confinement) -> Result<Self, ConfineError> {
        let mut visible = Self::default();
        let hidden: Vec<_> = confinement
            .hide
            .iter()
            .filter_map(|dir| fs::canonicalize(dir).ok())
            .collect();
        for path in INSTALLED {
            let Ok(real) = visible.resolve(path.as_ref()) else {
                continue;
            };
            visible.add_without(real, &hidden);
        }
        let devices = DEVICES
            .iter()
            .map(|path| (Path::new(path), Permission::Device));
        let read = confinement
            .read
            .iter()
            .map(|path| (Path::new(path), Permission::Read));
        for (path, permission) in devices.chain(read) {
            let Ok(real) = visible.resolve(path) else {
                continue;
            };
            visible.paths.insert(real, permission);
        }
        for path in &confinement.write {
            let real = visible
                .resolve(path.as_ref())
                .doing(format_args!("find {}", path.display()))?;
            visible.paths.insert(real, Permission::Write);
        }
        Ok(visible)
    }

    /// Returns what tests may do with a path without links; `None` if they do not get it.
    pub fn permission(&self, path: &Path) -> Option<Permission> {
        path.ancestors()
            .find_map(|above| self.paths.get(above))
            .copied()
    }

    /// Checks that the current user, who has this id, may pass through the directories above all paths.
    pub fn check_reachable(&self, user: u32) -> Result<(), ConfineError> {
        self.paths.keys().try_for_each(|path| {
            let path_shown = path.display();
            fs::metadata(path).map(drop).doing(format_args!(
                "reach {path_shown} as user {user}, who runs the tests"
            ))
        })
    }

    fn resolve(&mut self, path: &Path) -> std::io::Result<PathBuf> {
        let real = fs::canonicalize(path)?;
        if real != path {
            self.aliases.insert(path.to_owned(), real.clone());
        }
        Ok(real)
    }

    /// Adds a path for reading, but not the hidden directories below it. Landlock knows no exceptions, so their siblings
    /// are added one by one.
    fn add_without(&mut self, path: PathBuf, hidden: &[PathBuf]) {
        if !hidden
            .iter()
            .any(|dir| dir.starts_with(&path) && *dir != path)
        {
            self.paths.insert(path, Permission::Read);
            return;
        }
        for entry in fs::read_dir(&path).into_iter().flatten().flatten() {
            let entry = entry.path();
            if entry.is_symlink() {
                // It works if its target is visible.
                let _ = self.resolve(&entry);
            } else if !hidden.contains(&entry) && (entry.is_dir() || entry.is_file()) {
                self.add_without(entry, hidden);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_home_below_installed_software_is_left_out() {
        let dir = tempfile::tempdir().unwrap();
        let opt = dir.path().canonicalize().unwrap();
        for below in ["node/bin", "flotilla/bin", "flotilla/home/data"] {
            fs::create_dir_all(opt.join(below)).unwrap();
        }
        std::os::unix::fs::symlink("flotilla/home", opt.join("link")).unwrap();
        let mut visible = Visible::default();
        visible.add_without(opt.clone(), &[opt.join("flotilla/home"), "/".into()]);
        assert_eq!(
            Vec::from_iter(visible.paths.keys()),
            [&opt.join("flotilla/bin"), &opt.join("node")]
        );
        assert_eq!(
            visible.permission(&opt.join("node/bin")),
            Some(Permission::Read)
        );
        assert_eq!(visible.permission(&opt.join("flotilla/home/data")), None);
    }
}
