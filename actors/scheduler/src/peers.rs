//! What a run needs of the machines that help it. The cluster crate implements this.

use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;

use actix::{Addr, Message, Recipient};
use flotilla_execution::executor::ExecutorId;
use flotilla_messages::{Cases, ExecSettings};

use crate::Scheduler;
use crate::aggregator::ResultAggregator;
use crate::changes::InputWatch;

/// The parts of a run that its executors work with.
#[derive(Clone)]
pub struct RunParts {
    /// Makes the case of each lease.
    pub cases: Arc<dyn Cases>,
    /// Knows which inputs have changed during the run.
    pub watch: Arc<InputWatch>,
    /// Executors join it, and answer its leases.
    pub scheduler: Addr<Scheduler>,
    /// Takes the events for the reports.
    pub aggregator: Addr<ResultAggregator>,
}

/// Which tests of a run this machine takes. For the others, the run depends on peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalShare {
    /// This machine can run every test, so peers only save time.
    All,
    /// This machine lacks some builds, whose tests wait for peers.
    SomeBuilds,
    /// This machine has no slots. Its idle executor is reported as lost when no peer is left, which ends the run.
    Nothing(ExecutorId),
}

/// Brings other machines into a run as executors.
pub trait PeerSource: Debug {
    /// Returns how often a test that is suspected of killing executors runs alone on a peer before it is given up.
    fn infra_retries(&self) -> u32;

    /// Whether some peers may get only some of the builds.
    fn has_several_platforms(&self) -> bool;

    /// Whether commands such as ssh will be started on this machine. The processes that these leave are not the run's.
    fn launches_workers(&self) -> bool;

    /// Begins to bring in peers for the tree at `root`. Must be called in an actix `System`.
    fn start(
        self: Box<Self>,
        root: &Path,
        exec: ExecSettings,
        run: RunParts,
        local_share: LocalShare,
    ) -> Recipient<StopPeers>;
}

/// The run is over: say Bye to all peers. Answered when they have received it, or after a time limit.
#[derive(Clone, Copy, Debug, Message)]
#[rtype(result = "()")]
pub struct StopPeers;
