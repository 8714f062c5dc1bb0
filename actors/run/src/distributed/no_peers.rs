//! The reasons why a run uses no peers, and whether the user needs to hear about them.

use std::path::PathBuf;
use std::time::Duration;

use flotilla_distribution::{DistributionError, PeerOptOut, PeerRequirement};
use flotilla_net::Endpoint;
use flotilla_net::host::HostError;
use flotilla_net::trust::identity::HomeError;
use flotilla_proxy::daemon_client::{DaemonConnectError, DaemonRequestError};
use flotilla_suites::LocalOnlyReason;

/// Why a run uses no peers.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct NoPeers {
    #[source]
    pub reason: Box<NoPeersReason>,
    /// Whether having no peers is normal, because the user is not relying on them. If so, only
    /// `runner peers` shows the reason.
    pub is_expected: bool,
}

/// Either a decision against peers, or a failure to use them.
#[derive(Debug, thiserror::Error)]
pub enum NoPeersReason {
    #[error(transparent)]
    Declined(#[from] PeerOptOut),
    #[error(transparent)]
    Failed(#[from] PeersError),
}

impl NoPeers {
    /// Decides whether the user needs to hear why no peers are used.
    pub fn new(reason: impl Into<NoPeersReason>, requirement: PeerRequirement) -> Self {
        use NoPeersReason::{Declined, Failed};

        let reason = reason.into();
        let is_expected = match reason {
            Declined(PeerOptOut::Off | PeerOptOut::OnlyWorkers | PeerOptOut::LocalVariable(_)) => {
                true
            }
            Declined(PeerOptOut::UnsentVariables(_) | PeerOptOut::WritesExpected) => {
                !requirement.is_relied_on()
            }
            // Peers are simply not set up.
            Failed(PeersError::NoIdentity(_)) => {
                matches!(
                    requirement,
                    PeerRequirement::Optional | PeerRequirement::Configured
                )
            }
            Failed(
                PeersError::NoHome
                | PeersError::NoneOnline
                | PeersError::NoneUsable(_)
                | PeersError::NotRunning(_),
            ) => !requirement.is_relied_on(),
            Declined(_) | Failed(_) => false,
        };
        Self {
            reason: Box::new(reason),
            is_expected,
        }
    }
}

/// An error that prevents a run from using peers.
#[derive(Debug, thiserror::Error)]
pub enum PeersError {
    #[error("no home directory found")]
    NoHome,
    #[error("no identity in {}: create one with `peerd start`", .0.display())]
    NoIdentity(PathBuf),
    #[error(transparent)]
    Home(#[from] HomeError),
    #[error(transparent)]
    Connect(#[from] DaemonConnectError),
    #[error("{0}; start it with `peerd start`")]
    NotRunning(#[source] DaemonConnectError),
    #[error("several peers are called {} (--peer): choose one of '{}'", .0, .1.join("', '"))]
    AmbiguousName(String, Vec<String>),
    #[error("cannot use {0} (--peer): {1}")]
    Unusable(String, String),
    #[error("{source} (this home is {})", home.display())]
    OtherIdentity {
        home: PathBuf,
        source: Box<DaemonConnectError>,
    },
    #[error("the peerd at {0} did not answer within {millis} ms", millis = .1.as_millis())]
    DaemonTimeout(Endpoint, Duration),
    #[error(transparent)]
    Ask(#[from] DaemonRequestError),
    #[error(
        "no usable peers: no paired machine is online; pair one with `peerd pair`, and check it with `runner peers`"
    )]
    NoneOnline,
    #[error("no usable peers{}", list_obstacles(.0))]
    NoneUsable(Vec<UnusablePeer>),
    #[error("the limit of {limit} open files (ulimit -n) is too low for {peers} peers")]
    OpenFileLimit { limit: u64, peers: usize },
    #[error("cannot look up {name} (--peer): {source}; `runner peers` lists your paired machines")]
    Lookup { name: String, source: HostError },
    #[error(transparent)]
    LocalOnly(#[from] LocalOnlyReason),
    #[error(transparent)]
    Distribution(#[from] DistributionError),
}

impl PeersError {
    /// Whether the local daemon is stopped, starting or busy, and so may answer later.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::NotRunning(_) | Self::DaemonTimeout(..) | Self::Ask(_) => true,
            Self::Connect(error) => !error.is_permanent(),
            _ => false,
        }
    }
}

/// A trusted peer that is online, but cannot be used.
#[derive(Debug)]
pub struct UnusablePeer {
    pub name: String,
    pub obstacle: String,
}

/// Formats the obstacles of these peers, after a colon if there are any.
pub fn list_obstacles(peers: &[UnusablePeer]) -> String {
    let mut text = String::new();
    for UnusablePeer { name, obstacle } in peers {
        let separator = if text.is_empty() { ':' } else { ';' };
        text += &format!("{separator} {name}: {obstacle}");
    }
    text
}
