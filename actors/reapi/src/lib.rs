//! Runs tests as actions on a Remote Execution API (v2) server. To a run, [`RemoteGateway`] is just
//! another peer.
//!
//! ```text
//!  PeerProxy ──Assign──▶ gateway ──▶ attempt ──plan──▶ action ──Execute──▶ server ──▶ wrapper ──▶ test
//!      ▲                               │  ▲                                              │
//!      └───────────Updates─────────────┘  └────────────── report, stdout, stderr ────────┘
//! ```
//!
//! Tests are judged locally, by the usual judges. A server-side problem never becomes a test's
//! verdict.
//!
//! To trace a test through the code, start in `gateway`, which implements the peer side of the Work
//! protocol on a dedicated thread. For each lease, `attempt` calls `planning` to turn the case into
//! a plan, and `action` packages the plan, the tree and `runner` as an action. `server` and `blobs`
//! make the RPCs. On the server's worker, the [`wrapper`] executes the plan and writes a report,
//! which `attempt` judges.
//!
//! # Errors and queues
//!
//! Transient errors, including an HTTP proxy's error pages, are retried for about five seconds.
//! After that, the server is treated as a lost peer, and `runner` reconnects. If the server
//! requests a delay (`RetryInfo`), `runner` waits that long. If the requested delays for one
//! request exceed a minute in total, `runner` continues without the server. If the server loses an
//! action, the action is executed up to three times in all, unless it already has a result or has
//! timed out. Authentication and argument errors are not retried.
//!
//! While the server reports that actions are queued, `runner` waits for up to 30 × `peer-timeout`,
//! an hour by default. Idle local slots take over queued tests within ten seconds, except for the
//! repeats of a cross-check.

mod action;
mod attempt;
mod blobs;
mod error;
mod gateway;
mod hashing;
mod planning;
mod queue;
mod server;
pub mod wrapper;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::num::NonZeroU16;
use std::path::PathBuf;

pub use gateway::RemoteGateway;

/// The address of a gRPC service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrpcAddress {
    /// `HOST[:PORT]`.
    pub authority: String,
    /// Whether the connection uses TLS.
    pub tls: bool,
}

/// The settings of `runner --remote`.
#[derive(Clone)]
pub struct RemoteSettings {
    /// Where actions are executed.
    pub server: GrpcAddress,
    /// Where blobs and the action cache are stored. Usually the same as `server`.
    pub storage: GrpcAddress,
    /// The name of the instance; may be empty.
    pub instance: String,
    /// Sent with every request.
    pub headers: BTreeMap<String, String>,
    /// A PEM file with the certificate authorities to trust instead of the system's.
    pub ca: Option<PathBuf>,
    /// The PEM files of the client's certificate and key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The properties that a worker must have.
    pub platform: BTreeMap<String, String>,
    /// The priority of the actions. 0 is the default; on most servers, lower values run sooner.
    pub priority: i32,
    /// The number of actions in flight.
    pub jobs: NonZeroU16,
    /// How the action cache is used.
    pub cache: ActionCachePolicy,
    /// The directory in which the server's file digests are cached between runs.
    pub digest_cache_dir: Option<PathBuf>,
    /// The command of the built-in shell. Its executable is the current one, which is also each
    /// action's [`wrapper`].
    pub builtin: Vec<OsString>,
    /// A directory of builds of this program to use in preference to the current one
    /// (`launch.worker-binaries`).
    pub binaries: Option<PathBuf>,
}

/// How the action cache is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionCachePolicy {
    /// Every test runs, and no results are cached.
    Off,
    /// Tests that passed with the same digests are not rerun, but new results are not cached.
    Read,
    /// Tests that passed with the same digests are not rerun, and new results are cached.
    On,
}

impl fmt::Debug for RemoteSettings {
    /// Omits the headers, which contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.server.authority, self.instance)
    }
}
