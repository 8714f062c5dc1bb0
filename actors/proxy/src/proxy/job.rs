//! The settings and inputs that the proxies of a run share.

use std::rc::Rc;
use std::sync::{Arc, Mutex};

use actix::{Addr, Recipient};
use flotilla_messages::inputs::Digest;
use flotilla_messages::packet::{COMMON_LIBRARIES, EngineSpec, WorkPacket};
use flotilla_scheduler::Scheduler;
use flotilla_scheduler::changes::ChangedSentFiles;
use flotilla_store::inputs::{DeltaBaseCache, MerkleTree};

use super::cases::CaseBuilder;
use super::core::PeerLimits;
use super::dial::WorkPortDialer;
use super::gateway::ServiceGateway;
use super::messages::ProxyEvent;
use super::packing::PackCache;
use super::platform::PlatformBuilds;
use super::selector::OmissionHint;
use super::system_differences::{DifferencePolicy, SuiteLocales};
use super::waiting_peers::WaitingPeerQueue;
use crate::launch::WorkerLaunchers;

/// The job settings shared by all peers of a run.
pub struct JobSettings {
    /// The identity of this client, and the settings of its links.
    pub dialer: WorkPortDialer,
    /// The work packet. Inputs, engine, recipient, exporter and time are filled in for each peer.
    pub packet: WorkPacket,
    /// The limits applied to each peer.
    pub limits: PeerLimits,
    /// What to do about a peer with a daemon whose system differs.
    pub difference_policy: DifferencePolicy,
    /// The locales that the suites need.
    pub suite_locales: SuiteLocales,
    /// Describes the project files that are not sent to peers, if any.
    pub omission_hint: OmissionHint,
    /// Starts the peers that are workers.
    pub launchers: Rc<WorkerLaunchers>,
    /// The run's gateway, if it has one.
    pub gateway: Option<Arc<dyn ServiceGateway>>,
    /// The actor that builds test cases.
    pub case_maker: Addr<CaseBuilder>,
    /// The queue of peers waiting for their inputs.
    pub waiting_peers: WaitingPeerQueue,
    /// The scheduler, which receives the `AddExecutor` and `ExecutorEvent` messages of the proxies.
    pub scheduler: Addr<Scheduler>,
    /// The recipient of the proxies' own events.
    pub owner: Recipient<ProxyEvent>,
}

/// The inputs for the machines of one platform, and the state shared by the proxies that send them.
pub struct JobInputs {
    /// The builds that these machines can and cannot run.
    pub platform: PlatformBuilds,
    /// The tree of inputs.
    pub tree: Arc<MerkleTree>,
    /// Previous versions of the tree's large files, used for delta transfers.
    pub(super) bases: Arc<DeltaBaseCache>,
    /// The files that have changed since the run started.
    pub(super) changed: ChangedSentFiles,
    /// The packs that were built for earlier peers.
    pub(super) pack_cache: Arc<Mutex<PackCache>>,
}

impl JobInputs {
    pub fn new(
        mut platform: PlatformBuilds,
        tree: MerkleTree,
        bases: DeltaBaseCache,
        changed: ChangedSentFiles,
    ) -> Self {
        if let EngineSpec::Native(native) = &mut platform.engine {
            native.has_stubs = !tree.programs.stubs.is_empty();
            native.helpers.clone_from(&tree.programs.helpers);
            // A peer only sets a library path, which includes the private directories, if one is named.
            if !tree.programs.libraries.is_empty() && native.libraries.is_empty() {
                native.libraries.push(COMMON_LIBRARIES.into());
            }
        }
        Self {
            platform,
            tree: Arc::new(tree),
            bases: Arc::new(bases),
            changed,
            pack_cache: Arc::default(),
        }
    }

    /// Returns the total size of these blobs in bytes.
    pub(super) fn size(&self, digests: &[Digest]) -> u64 {
        digests.iter().map(|digest| self.tree.size(digest)).sum()
    }
}

/// One scan of the inputs of all platforms.
pub struct InputScan {
    /// The first platform's inputs, which are also the fallback if no platform matches a machine.
    /// The machine then rejects them with a reason.
    pub first: Rc<JobInputs>,
    /// The inputs for additional platforms.
    pub others: Vec<Rc<JobInputs>>,
}

impl InputScan {
    /// Combines the inputs of all platforms. Returns `None` if there are none.
    pub fn new(all: Vec<JobInputs>) -> Option<Self> {
        let mut all = all.into_iter().map(Rc::new);
        Some(Self {
            first: all.next()?,
            others: all.collect(),
        })
    }

    /// Returns the inputs with the most builds that a machine of this architecture can run.
    pub(super) fn for_arch(&self, arch: &str) -> &Rc<JobInputs> {
        let all = self.others.iter().chain([&self.first]);
        all.filter(|inputs| inputs.platform.fits(arch))
            .min_by_key(|inputs| inputs.platform.lacks.len())
            .unwrap_or(&self.first)
    }
}
