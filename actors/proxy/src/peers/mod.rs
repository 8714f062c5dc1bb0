//! Manages the peers of a run: when to start using them, which to dial, and what to do when one is
//! lost.
//!
//! [`PeersCore`] is the pure state machine that makes these decisions. `Peers` is the actor that
//! wraps it: it scans the inputs, starts a [proxy](crate::proxy) for each dial, and runs the
//! timers.

mod actor;
mod core;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use actix::{Actor, Recipient};
use flotilla_messages::packet::SystemConditions;
use flotilla_messages::{ExecSettings, Fingerprint};
use flotilla_net::link::LinkTimeouts;
use flotilla_net::trust::identity::Identity;
use flotilla_scheduler::peers::{LocalCapability, PeerSource, RunHandles, StopPeers};
use flotilla_store::inputs::InputSelection;

use self::actor::Peers;
pub use self::core::{Effect, Input, PeersCore};
use crate::daemon_client::DaemonSession;
use crate::launch::LaunchOptions;
use crate::proxy::{
    DifferencePolicy, InputSelector, OmissionHint, PeerTarget, PeerTransport, PlatformBuilds,
    ServiceGateway, SuiteLocales,
};

/// The options for running tests on peers.
#[derive(Clone, Debug)]
pub struct PeersOptions {
    /// The identity of this client.
    pub identity: Arc<Identity>,
    /// The peers to use from the start.
    pub peers: Vec<PeerTarget>,
    /// How to start the peers that are workers.
    pub launch: LaunchOptions,
    /// The gateway, if one of the peers is a gateway.
    pub gateway: Option<Arc<dyn ServiceGateway>>,
    /// Whether additional peers are used as soon as the daemon reports them as usable.
    pub others_join: bool,
    /// What to do about a peer with a daemon whose system differs.
    pub difference_policy: DifferencePolicy,
    /// The keys that are accepted from a peer whose key is not known in advance.
    pub trusted: Vec<Fingerprint>,
    /// The delay between the start of the run and the first use of peers.
    pub after: Duration,
    /// Whether to skip the rest of `after` once recorded test durations show that the run will be
    /// long.
    pub skips_delay_if_long: bool,
    /// The files to send to peers.
    pub inputs: Arc<LazyInputs>,
    /// Whether `inputs` has more than one platform.
    pub has_several_platforms: bool,
    /// The file that caches input digests between runs.
    pub stat_cache_file: PathBuf,
    /// The directory that stores the bases for delta transfers between runs. With `None`, files are
    /// always sent in full.
    pub bases_dir: Option<PathBuf>,
    /// See [`WorkPacket::logical_root`](flotilla_messages::packet::WorkPacket::logical_root).
    pub logical_root: Option<String>,
    /// Environment variables for the tests on peers.
    pub env: Vec<(String, String)>,
    /// What else those tests inherit here.
    pub conditions: SystemConditions,
    /// The locales that the suites need.
    pub suite_locales: SuiteLocales,
    /// Set once the inputs have been scanned, to describe the project files that are not sent to
    /// peers.
    pub omission_hint: Arc<OnceLock<OmissionHint>>,
    /// The warnings to report once a peer is contacted, in addition to
    /// [`SelectedInputs::warnings`].
    pub warnings: Vec<String>,
    /// Whether to report peers that run tests without full confinement.
    pub is_verbose: bool,
    /// How long a peer may go without progress, on top of the time allowed for its current work.
    pub timeout: Duration,
    /// How long a run that depends on peers waits for a peer to reconnect.
    pub infra_wait: Duration,
    /// The timeouts of links.
    pub timeouts: LinkTimeouts,
    /// A session with the local daemon, if one is running. The run uses it to report
    /// unresponsive peers, and to learn which peers lose trust, come back or change address.
    /// Without it, the peer list is fixed at the start of the run.
    pub daemon: Option<DaemonSession>,
}

/// The files to send to peers, or the error from selecting them.
///
/// Selection may walk the whole project, so it is deferred to the thread that scans the inputs. A
/// short run never pays for it.
pub type LazyInputs = LazyLock<InputsResult, Box<dyn FnOnce() -> InputsResult + Send>>;
type InputsResult = Result<SelectedInputs, Arc<dyn Error + Send + Sync>>;

/// The files that a run sends to peers, with the related warnings and notices.
#[derive(Debug, Default)]
pub struct SelectedInputs {
    /// The platforms of the run's builds, each with the files that its tests need.
    pub platforms: Vec<(PlatformBuilds, InputSelection)>,
    /// Repeats the selection for later scans. With `None`, every scan uses the same selection.
    pub selector: Option<Arc<dyn InputSelector>>,
    /// The warnings to report once a peer is contacted.
    pub warnings: Vec<String>,
    /// Notices about files that the user may not expect to be sent to peers. They are only reported
    /// once a transfer starts.
    pub transfer_notices: Vec<String>,
    /// The files and whole directories that are sent although git ignores them, relative to the
    /// root.
    pub sent_although_ignored: BTreeSet<PathBuf>,
    /// The untracked files and directories that are not sent because they are hidden or private,
    /// relative to the root.
    pub withheld: BTreeSet<PathBuf>,
}

impl SelectedInputs {
    /// Returns the platforms with a fresh selection of files, since files are created and deleted
    /// during a run.
    ///
    /// If selecting again fails, the original selection is used, so that no additional files are
    /// sent.
    fn current_platforms(&self) -> Vec<(PlatformBuilds, InputSelection)> {
        let mut platforms = self.platforms.clone();
        let latest = self
            .selector
            .as_ref()
            .and_then(|selector| selector.select_again());
        for ((_, selection), latest) in platforms.iter_mut().zip(latest.into_iter().flatten()) {
            *selection = latest;
        }
        for (_, selection) in &mut platforms {
            // Drop selected paths that have since been deleted, so that they don't cause an error.
            let root = &selection.root;
            selection
                .chosen
                .retain(|path| root.join(path).symlink_metadata().is_ok());
            selection.linked.retain(|path| root.join(path).exists());
        }
        platforms
    }

    /// Whether the run has a build for machines of this architecture.
    pub fn has_build_for(&self, arch: &str) -> bool {
        self.platforms
            .iter()
            .any(|(platform, _)| platform.fits(arch))
    }
}

impl PeerSource for PeersOptions {
    fn has_several_platforms(&self) -> bool {
        self.has_several_platforms
    }

    fn launches_workers(&self) -> bool {
        self.peers
            .iter()
            .any(|peer| matches!(peer.transport, PeerTransport::Worker(_)))
    }

    fn start(
        self: Box<Self>,
        root: &Path,
        exec: ExecSettings,
        run: RunHandles,
        local_capability: LocalCapability,
    ) -> Recipient<StopPeers> {
        Peers::new(*self, root, exec, run, local_capability)
            .start()
            .recipient()
    }
}
