//! Errors from starting a command in the sandbox.

#![cfg_attr(
    not(target_os = "linux"),
    allow(dead_code, reason = "other systems only reject --sandbox")
)]

use std::io;
use std::path::{Path, PathBuf};

use flotilla_messages::ExitCode;
use flotilla_messages::untrusted::{LONG, untrusted_text};

use crate::options::ConfigError;

/// Why a command cannot start in the sandbox.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    #[cfg(not(target_os = "linux"))]
    #[error("--sandbox works only on Linux")]
    NotLinux,
    #[error("{what} cannot be used with --sandbox: {reason}")]
    Unsupported { what: String, reason: &'static str },
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("cannot use {} with --sandbox: {problem}", shown(path))]
    Path {
        path: PathBuf,
        #[source]
        problem: PathProblem,
    },
    #[error(
        "cannot start the sandbox as root in a user namespace that has no other user\nhelp: run this as an ordinary user"
    )]
    NoGuestUser,
    #[error("cannot start the sandbox: {source}\n{}", help(*is_root))]
    Setup {
        source: Box<dyn std::error::Error + Send + Sync>,
        is_root: bool,
    },
}

/// What is wrong with a path.
#[derive(Debug, thiserror::Error)]
pub enum PathProblem {
    #[error(
        "{} is a symlink, and an untrusted checkout could have placed it there\nhelp: if you expect it to lead to {}, pass that path instead",
        shown(link),
        shown(target)
    )]
    Symlink { link: PathBuf, target: PathBuf },
    #[error(
        "it would expose {what} ({}) to the tests\nhelp: specify a directory that does not contain it",
        shown(path)
    )]
    Exposes { what: &'static str, path: PathBuf },
    #[error(
        "it is a system directory\nhelp: run this in the checkout, or pass the checkout to --root"
    )]
    System,
    #[error("it is inside the checkout, where tests can replace it\nhelp: {0}")]
    InCheckout(&'static str),
    #[error("only reports can be written outside the checkout\nhelp: give --{0} a path inside it")]
    NotInCheckout(&'static str),
    #[error(
        "--watch would not notice when this file is replaced\nhelp: also pass its directory with --inputs"
    )]
    Unwatchable,
    #[error(
        "it has a hard link outside the checkout, which would change if a test wrote to it\nhelp: replace such files with copies; `find . -type f -links +1` lists them, and pnpm avoids them with --package-import-method=copy"
    )]
    HardLink,
    #[error(
        "it is a setuid or setgid program, which a test could rewrite\nhelp: clear these bits with `chmod ug-s`"
    )]
    Setuid,
    #[error("it cannot be checked for hard links: {0}\nhelp: make it readable, or remove it")]
    Unchecked(#[source] io::Error),
    #[error("it is neither a regular file nor a pipe")]
    NotFile,
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl PathProblem {
    /// Returns the error for a path that has this problem.
    pub fn at(self, path: &Path) -> SandboxError {
        SandboxError::Path {
            path: path.to_owned(),
            problem: self,
        }
    }
}

impl SandboxError {
    /// The exit code, which distinguishes usage errors from problems with the machine.
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::NoGuestUser | Self::Setup { .. } => ExitCode::Broken,
            _ => ExitCode::Usage,
        }
    }
}

fn help(is_root: bool) -> String {
    let mut help = "\
help: --sandbox needs unprivileged user namespaces, and Landlock (Linux 5.13)
      on Ubuntu 24.04: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      in Docker: start the container with --privileged
      elsewhere: make sure that sysctl user.max_user_namespaces is not 0"
        .to_owned();
    if is_root {
        help += "\nhelp: root also needs a file system with ID-mapped mounts, such as ext4; an ordinary user does not";
    }
    help
}

/// Formats a path that an untrusted checkout may control so that it is safe to print.
pub fn shown(path: &Path) -> String {
    untrusted_text(path.as_os_str().as_encoded_bytes(), LONG)
}
