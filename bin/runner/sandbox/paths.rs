//! Resolves user-specified paths without following any symlink that a checkout could control.
//!
//! The root may be only part of an untrusted repository, so the symlinks around it cannot be
//! trusted either. Only symlinks directly in the user's home or in one of its ancestors are
//! followed, since no checkout can contain those.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use super::error::PathProblem;

/// The number of symlinks that the kernel follows in one path.
const MAX_LINKS: usize = 40;

/// Where a path leads.
#[derive(Debug, PartialEq, Eq)]
pub enum Location {
    /// Into the checkout. The rest of the path is resolved inside the sandbox.
    Checkout,
    /// Into `/dev` or `/proc`, which the sandbox mounts separately.
    Kernel,
    /// To this path, which has no symlinks and need not exist.
    Outside(PathBuf),
}

/// Resolves paths, and remembers the symlinks that it has followed.
#[derive(Debug, Default)]
pub struct Resolver {
    /// The checkout, without symlinks, once it is known.
    pub checkout: Option<PathBuf>,
    /// The user's home, without symlinks.
    pub home: Option<PathBuf>,
    /// Each symlink with its target.
    pub followed: Vec<(PathBuf, PathBuf)>,
}

impl Resolver {
    /// Returns where an absolute path leads.
    ///
    /// # Errors
    /// Fails if the path passes through an untrusted symlink, or through too many symlinks.
    pub fn locate(&mut self, path: &Path) -> Result<Location, PathProblem> {
        let home = self.home.clone().unwrap_or_else(|| "/".into());
        self.walk(path, |dir| home.starts_with(dir))
    }

    /// Whether an absolute path passes through the checkout, if all symlinks outside it are
    /// followed.
    pub fn passes_through_checkout(&self, path: &Path) -> bool {
        let mut resolver = Self {
            checkout: self.checkout.clone(),
            ..Self::default()
        };
        matches!(resolver.walk(path, |_| true), Ok(Location::Checkout))
    }

    /// Resolves a path one component at a time, like the kernel. `is_trusted` is called with the
    /// directory of each symlink.
    fn walk(
        &mut self,
        path: &Path,
        is_trusted: impl Fn(&Path) -> bool,
    ) -> Result<Location, PathProblem> {
        let mut rest = reversed(path);
        let mut reached = PathBuf::new();
        let mut links = 0;
        while let Some(name) = rest.pop() {
            // Tests cannot move the checkout itself, so its parent is always the same.
            if name == ".." {
                reached.pop();
                continue;
            }
            if Some(&reached) == self.checkout.as_ref() && name != "/" {
                return Ok(Location::Checkout);
            }
            let next = reached.join(name);
            if is_kernel_path(&next) && next != Path::new("/dev") {
                return Ok(Location::Kernel);
            }
            let Ok(target) = next.read_link() else {
                reached = next;
                continue;
            };
            if !is_trusted(&reached) {
                let mut target = reached.join(target);
                target.extend(rest.iter().rev());
                return Err(PathProblem::Symlink { link: next, target });
            }
            links += 1;
            if links > MAX_LINKS {
                return Err(io::Error::other("too many levels of symbolic links").into());
            }
            rest.extend(reversed(&target));
            self.followed.push((next, target));
        }
        if Some(&reached) == self.checkout.as_ref() {
            Ok(Location::Checkout)
        } else if is_kernel_path(&reached) {
            Ok(Location::Kernel)
        } else {
            Ok(Location::Outside(reached))
        }
    }
}

fn reversed(path: &Path) -> Vec<OsString> {
    let names = path.iter().rev().filter(|name| *name != ".");
    names.map(OsString::from).collect()
}

fn is_kernel_path(path: &Path) -> bool {
    path.starts_with("/proc") || (path.starts_with("/dev") && !path.starts_with("/dev/shm"))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use flotilla_os::PathExt;

    use super::*;

    /// Returns a home with the checkout `repository/checkout`, and with a symlink to `private` in
    /// each of the three.
    fn home() -> (tempfile::TempDir, Resolver) {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().real_path().unwrap();
        let checkout = home.join("repository/checkout");
        fs::create_dir_all(&checkout).unwrap();
        fs::create_dir(home.join("private")).unwrap();
        for place in checkout.ancestors().take(3) {
            symlink(home.join("private"), place.join("link")).unwrap();
        }
        symlink("repository/checkout/link", home.join("through")).unwrap();
        let resolver = Resolver {
            checkout: Some(checkout),
            home: Some(home),
            followed: Vec::new(),
        };
        (dir, resolver)
    }

    #[test]
    fn a_path_that_enters_the_checkout_stays_there() {
        let (dir, mut resolver) = home();
        for path in [
            "repository/checkout",
            "repository/checkout/link/file",
            "repository/checkout/link/../private",
            "repository/checkout/missing/../../../private",
            "private/../repository/./checkout/link",
            "through",
        ] {
            let path = dir.path().join(path);
            assert_eq!(
                resolver.locate(&path).unwrap(),
                Location::Checkout,
                "{path:?}"
            );
            assert!(resolver.passes_through_checkout(&path), "{path:?}");
        }
    }

    #[test]
    fn only_symlinks_in_the_home_itself_are_followed() {
        let (_dir, mut resolver) = home();
        let home = resolver.home.clone().unwrap();
        for path in ["link/file", "repository/checkout/../../private/file"] {
            let found = resolver.locate(&home.join(path)).unwrap();
            assert_eq!(found, Location::Outside(home.join("private/file")));
        }
        assert_eq!(
            resolver.followed,
            [(home.join("link"), home.join("private"))]
        );

        let beside_the_root = home.join("repository/checkout/../link/file");
        let Err(PathProblem::Symlink { link, target }) = resolver.locate(&beside_the_root) else {
            panic!("the symlink was followed");
        };
        assert_eq!(link, home.join("repository/link"));
        assert_eq!(target, home.join("private/file"));
    }

    #[test]
    fn the_magic_links_of_the_kernel_are_not_followed() {
        let (dir, mut resolver) = home();
        for path in ["/proc/self/root/etc", "/dev/fd/0/..", "/dev", "/dev/stdout"] {
            assert_eq!(resolver.locate(path.as_ref()).unwrap(), Location::Kernel);
        }
        symlink("loop", dir.path().join("loop")).unwrap();
        assert!(resolver.locate(&dir.path().join("loop")).is_err());
    }
}
