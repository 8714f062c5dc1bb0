//! How well a machine confines the tests of its clients.

use std::fmt;

use serde::{Deserialize, Serialize};

/// How well tests are confined; a greater value is stricter. docs/security.md says what each one promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Extent {
    /// Tests can do whatever their user can.
    Off,
    /// Landlock and seccomp, without namespaces.
    Partial,
    /// Namespaces, Landlock and seccomp.
    Full,
}

impl Extent {
    /// Returns what tests notice of this extent, or what it lacks. `None` for [`Full`](Self::Full).
    pub fn caveat(self) -> Option<&'static str> {
        match self {
            Self::Full => None,
            Self::Partial => Some(
                "confinement is partial: tests can see other processes, and have no unix sockets, no /tmp and no \
                 loopback of their own",
            ),
            Self::Off => Some("confinement is off: tests can do whatever their user can"),
        }
    }
}

impl fmt::Display for Extent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Off => "off",
            Self::Partial => "partial",
            Self::Full => "full",
        })
    }
}
