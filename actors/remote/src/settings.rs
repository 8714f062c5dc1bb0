//! Where the server is, and how it is used.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU16;
use std::path::PathBuf;

/// The settings of `runner --remote`.
#[derive(Clone)]
pub struct RemoteSettings {
    /// `HOST[:PORT]`.
    pub authority: String,
    /// Whether the connection has TLS.
    pub tls: bool,
    /// The name of the instance; may be empty.
    pub instance: String,
    /// Sent with every request.
    pub headers: BTreeMap<String, String>,
    /// A PEM file with the authorities to trust instead of the system's.
    pub ca: Option<PathBuf>,
    /// The PEM files of the client's certificate and key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The properties that a worker must have.
    pub platform: BTreeMap<String, String>,
    /// The priority of the actions. 0 is the default; on most servers, lower is sooner.
    pub priority: i32,
    /// The number of actions in flight.
    pub jobs: NonZeroU16,
    /// How the action cache is used.
    pub cache: CacheUse,
    /// The directory that keeps the server's digests of files between runs.
    pub digests: Option<PathBuf>,
    /// The command of the built-in shell. Its program is sent if tests need it.
    pub builtin: Vec<std::ffi::OsString>,
}

/// How the action cache is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheUse {
    /// Every test runs, and no result is kept.
    Off,
    /// A test that has passed with the same digests does not run again, but no result is kept.
    Read,
    /// The same, and results are kept.
    On,
}

impl fmt::Debug for RemoteSettings {
    /// Leaves out the headers, which have secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.authority, self.instance)
    }
}
