//! What confined tests may access.

use std::ffi::OsString;
use std::fmt::Display;

use flotilla_messages::Extent;
use serde::{Deserialize, Serialize};

/// What a job's tests may access besides the installed system. Paths are absolute, and need not be UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confinement {
    /// Which mechanisms are used. If one of them fails, the job does not start.
    pub extent: Extent,
    /// The network that tests can use.
    pub network: JobNetwork,
    /// Files and directories that may be read and run. Missing ones are skipped.
    pub read: Vec<OsString>,
    /// Directories with full access.
    pub write: Vec<OsString>,
    /// Directories that are not part of the installed system, even if they are below `/opt` or the like.
    pub hide: Vec<OsString>,
    /// The user and group id of the tests; only root can change them. `None`: those of this process.
    pub user: Option<u32>,
}

impl Confinement {
    /// Whether the tests have a network namespace of their own.
    pub fn has_own_network(&self) -> bool {
        self.extent == Extent::Full && self.network != JobNetwork::Host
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
#[error("cannot {doing}: {reason}")]
pub struct ConfineError {
    doing: String,
    reason: String,
}

/// Names the step that an error comes from.
pub(crate) trait Doing<T> {
    /// `doing` reads well after "cannot".
    fn doing(self, doing: impl Display) -> Result<T, ConfineError>;
}

impl<T, E: Display> Doing<T> for Result<T, E> {
    fn doing(self, doing: impl Display) -> Result<T, ConfineError> {
        self.map_err(|error| ConfineError {
            doing: doing.to_string(),
            reason: error.to_string(),
        })
    }
}
