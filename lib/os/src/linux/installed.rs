//! The directories of the installed system, as opposed to those of its users.

use std::path::Path;

use crate::PathExt;

/// Installed software and information about the system. `resolv.conf` is often a link into `/run`.
pub const INSTALLED: [&str; 13] = [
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

/// Whether a resolved path is part of the installed system, which confined tests can read by
/// default.
pub fn is_installed(path: &Path) -> bool {
    INSTALLED
        .iter()
        .filter_map(|dir| Path::new(dir).real_path().ok())
        .any(|dir| path.starts_with(dir))
}
