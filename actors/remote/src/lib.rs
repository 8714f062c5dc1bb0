//! Runs tests as actions of the Remote Execution API, version 2. To a run, [`RemoteGateway`] is one more peer.
//!
//! ```text
//!  PeerProxy ──Assign──▶ gateway ──▶ attempt ──Plan──▶ action ──Execute──▶ server ──▶ wrapper ──▶ test
//!      ▲                               │  ▲                                              │
//!      └─────────────News──────────────┘  └────────────── report, stdout, stderr ────────┘
//! ```
//!
//! Tests are judged here, by the same judges as everywhere. Whatever goes wrong at the server is never a verdict.
//!
//! To follow a test, begin in `gateway`, which speaks the peer's part of the Work protocol on a thread of its own. For
//! each lease, `attempt` has `planning` turn the case into a plan, and `action` packs that plan with the tree and with
//! `runner` into an action. `server` and `blobs` make the calls. On the server's worker, the [`wrapper`] carries out the
//! plan and writes a report, which `attempt` judges.

mod action;
mod attempt;
mod blobs;
mod error;
mod gateway;
mod hashing;
mod planning;
mod server;
pub mod wrapper;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::num::NonZeroU16;
use std::path::PathBuf;

pub use gateway::RemoteGateway;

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
    /// The command of the built-in shell. Its program is this one, which is also the [`wrapper`] of each action.
    pub builtin: Vec<OsString>,
    /// The directory with builds of this program that take precedence over it (`launch.worker-binaries`).
    pub binaries: Option<PathBuf>,
}

/// How the action cache is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheUse {
    /// Every test runs, and no result is kept.
    Off,
    /// A test that has passed with the same digests does not run again, but no result is kept.
    Read,
    /// A test that has passed with the same digests does not run again, and results are kept.
    On,
}

impl fmt::Debug for RemoteSettings {
    /// Leaves out the headers, which have secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.authority, self.instance)
    }
}
