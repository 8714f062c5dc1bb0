//! The peers of one run: when they are worth asking, which are dialled, and what becomes of one that is lost.
//!
//! [`PeersCore`] decides, without a clock or an actor. `Peers` is the actor around it: it scans the inputs, starts a
//! [proxy](crate::proxy) for each dial, and keeps the timers.

mod actor;
mod core;
mod worth;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Recipient};
use flotilla_messages::{ExecSettings, Fingerprint};
use flotilla_net::link::Timing;
use flotilla_net::trust::identity::Identity;
use flotilla_scheduler::peers::{LocalShare, PeerSource, RunParts, StopPeers};
use flotilla_store::inputs::Selection;

use self::actor::Peers;
pub use self::core::{Effect, Input, PeersCore};
use crate::daemon_client::DaemonSession;
use crate::launch::LaunchOptions;
use crate::proxy::{Gateway, Platform, Reach, Target};

/// The options for running tests on peers.
#[derive(Clone, Debug)]
pub struct PeersOptions {
    /// The identity of this client.
    pub identity: Arc<Identity>,
    /// The peers to use from the start.
    pub peers: Vec<Target>,
    /// How those of them are started that are workers.
    pub launch: LaunchOptions,
    /// The gateway, if it is one of them.
    pub gateway: Option<Arc<dyn Gateway>>,
    /// Whether other peers join as soon as the daemon reports that they can be used.
    pub others_join: bool,
    /// The keys that are accepted from a peer whose key is not known in advance.
    pub trusted: Vec<Fingerprint>,
    /// Peers are brought in once the run has lasted this long without ending; `None`: once that is expected to pay off.
    pub after: Option<Duration>,
    /// The platforms of the run's builds, each with the files that its tests need. There is at least one.
    pub platforms: Vec<(Platform, Selection)>,
    /// The file that keeps the digests of inputs between runs.
    pub cache: PathBuf,
    /// The directory that keeps the bases of differences between runs; `None`: all files travel whole.
    pub bases: Option<PathBuf>,
    /// Environment variables for the tests on peers.
    pub env: Vec<(String, String)>,
    /// How long a peer may make no progress, on top of the time that its work may take.
    pub timeout: Duration,
    /// How often a test that is suspected of killing executors runs alone on a peer before it is given up.
    pub infra_retries: u32,
    /// How long a run without local slots waits for a peer to come back.
    pub infra_wait: Duration,
    /// The timeouts of links.
    pub timing: Timing,
    /// A session with this machine's own daemon, if it runs. The run reports the speed of peers and unresponsive peers to
    /// it, and learns from it which peers lose trust, come back or move. Without it, all stays as it was when the run
    /// began.
    pub daemon: Option<DaemonSession>,
}

impl PeersOptions {
    /// Whether the run has a build for machines of this architecture.
    pub fn has_build_for(&self, arch: &str) -> bool {
        self.platforms
            .iter()
            .any(|(platform, _)| platform.fits(arch))
    }
}

impl PeerSource for PeersOptions {
    fn infra_retries(&self) -> u32 {
        self.infra_retries
    }

    fn has_several_platforms(&self) -> bool {
        self.platforms.len() > 1
    }

    fn launches_workers(&self) -> bool {
        self.peers
            .iter()
            .any(|peer| matches!(peer.reach, Reach::Worker(_)))
    }

    fn start(
        self: Box<Self>,
        root: &Path,
        exec: ExecSettings,
        run: RunParts,
        local_share: LocalShare,
    ) -> Recipient<StopPeers> {
        Peers::new(*self, root, exec, run, local_share)
            .start()
            .recipient()
    }
}
