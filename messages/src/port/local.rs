//! The Local port, over which a runner or the `peerd` command talks to the daemon on the same
//! machine. Both ends prove that they hold the machine's identity. Each request ([`DaemonRequest`])
//! receives exactly one [`DaemonResponse`], in order.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::activity::{JobActivity, RunProgress};
use super::status::MachineLoad;
use crate::pairing::PairingCode;
use crate::{Fingerprint, TestCase};

/// The maximum number of peers, consequences or pairing events in one [`DaemonResponse`].
pub const MAX_ANSWER_ITEMS: usize = 64;
/// The maximum length of a reason, in characters.
pub const MAX_TEXT_LENGTH: usize = 1024;

/// A message on the Local port.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum LocalMessage {
    /// To the daemon.
    Ask(DaemonRequest),
    /// From the daemon.
    Answer(Box<DaemonResponse>),
}

/// A request to the daemon.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum DaemonRequest {
    /// Identity, ports, load and warnings of the daemon.
    Overview,
    /// The known peers, in the order of their fingerprints.
    Peers {
        /// The last fingerprint of the previous page; `None`: start at the first.
        after: Option<Fingerprint>,
    },
    /// Reports the progress of the sender's run. The run is considered active until this link
    /// closes.
    InformProgress(RunProgress),
    /// Trust this Ed25519 public key.
    Approve {
        /// The key's 32 bytes.
        key: [u8; 32],
    },
    /// Trust the key with this fingerprint. The daemon must already know the key, or have
    /// discovered its machine.
    ApproveKnown {
        /// The key's fingerprint.
        key: Fingerprint,
    },
    /// Stop trusting this key, and block it.
    Revoke {
        /// The key's fingerprint.
        key: Fingerprint,
    },
    /// This peer did not respond when it was given work: check whether it is still reachable.
    Unresponsive {
        /// The peer's fingerprint.
        peer: Fingerprint,
        /// What the runner observed.
        reason: String,
    },
    /// Reports that this peer rejected a run, or ran one of its tests.
    InformService {
        /// The peer's fingerprint.
        peer: Fingerprint,
        /// The reason for the rejection, or `None` if the peer ran a test.
        refusal: Option<String>,
    },
    /// Reserve this many slots of this machine until this link ends; 0 releases them. Replaces an
    /// earlier claim.
    ClaimSlots {
        /// Number of slots to reserve.
        slots: u16,
    },
    /// Request permits for these tests, which are running or waiting to run on this machine.
    /// Replaces any earlier list, and lasts until this link closes.
    ClaimPermits {
        /// Each test's exclusions, with an id that is unique on this link.
        tests: Vec<(u64, ConcurrencyLimits)>,
    },
    /// Shut down immediately.
    Shutdown,
    /// Drain, then shut down once no client tests are running or the drain timeout expires.
    DrainAndShutdown,
    /// Serve the cluster page until the daemon exits, even if its settings disable it. The page's
    /// port is published later.
    ServePage,
    /// Start or stop draining. While draining, clients' running tests finish normally and no new
    /// ones start.
    Drain {
        /// Whether to drain from now on.
        on: bool,
    },
    /// Pair this machine with others, until this link ends. One client at a time can do so.
    Pair {
        /// The machine to pair with. `None` pairs with every machine that is running `peerd pair`,
        /// one at a time.
        with: Option<PairingTarget>,
    },
    /// Poll for events since [`Pair`](DaemonRequest::Pair).
    PairingEvents {
        /// Number of events that the client has already received.
        after: u32,
    },
    /// The user has compared the codes.
    CodesCompared {
        /// The attempt number from [`PairingEvent::Compare`].
        attempt: u32,
        /// Whether the other machine shows the same code.
        same: bool,
    },
}

/// Constraints on which other tests, from any run, may run on a machine at the same time as this
/// one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConcurrencyLimits {
    /// If the test is HEAVY: how many such tests its run allows at a time.
    pub max_heavy: Option<u16>,
    /// The test's group.
    pub group: Option<String>,
    /// Whether the test is [serial](TestCase::serial), and runs in the machine's own network
    /// namespace.
    pub serial: bool,
}

impl ConcurrencyLimits {
    /// Returns a test's exclusions, or `None` if it can run alongside any test. `isolated` is true
    /// if it runs in a private network namespace.
    pub fn from_case(case: &TestCase, max_heavy: u16, isolated: bool) -> Option<Self> {
        let max_heavy = case.heavy.then_some(max_heavy);
        let serial = case.serial && !isolated;
        Some(Self {
            max_heavy,
            group: case.group.clone(),
            serial,
        })
        .filter(|exclusion| *exclusion != Self::default())
    }
}

/// The machine to pair with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairingTarget {
    /// The discovered machine with this key.
    Key(Fingerprint),
    /// The machine with this Status port address.
    Address(SocketAddr),
}

/// A machine during pairing. Only its fingerprint identifies it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairingPeer {
    /// The peer's fingerprint; `None` if it has not been reached yet.
    pub key: Option<Fingerprint>,
    /// The machine's self-reported name.
    pub name: Option<String>,
    /// The peer's address, without a port.
    pub address: String,
}

/// An event while `peerd pair` runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairingEvent {
    /// Several machines are waiting to be paired. Sent whenever the set changes.
    Waiting(Vec<PairingPeer>),
    /// The user must confirm whether the other machine shows the same code.
    Compare {
        /// The number of this attempt, for the answer.
        attempt: u32,
        /// The other machine.
        machine: PairingPeer,
        /// The code that this machine shows.
        code: PairingCode,
    },
    /// A machine could not be paired.
    Failed {
        /// The attempt, if its code was shown.
        attempt: Option<u32>,
        /// The other machine.
        machine: PairingPeer,
        /// The reason, as text for users.
        reason: String,
    },
    /// Both sides have confirmed the code, and trust each other.
    Paired {
        /// The other machine.
        machine: PairingPeer,
    },
    /// Pairing has ended.
    Over {
        /// The reason, or `None` if no more machines are waiting to be paired.
        reason: Option<String>,
    },
}

/// The daemon's answer to a question.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum DaemonResponse {
    /// To [`DaemonRequest::Overview`].
    Overview(Box<DaemonOverview>),
    /// To [`DaemonRequest::Peers`].
    Peers {
        /// At most [`MAX_ANSWER_ITEMS`].
        page: Vec<PeerView>,
        /// Whether more pages follow.
        more: bool,
    },
    /// To the questions that change trust: [`DaemonRequest::Approve`], [`DaemonRequest::ApproveKnown`] and
    /// [`DaemonRequest::Revoke`].
    Trust {
        /// Whether this changed anything.
        changed: bool,
        /// The key that was approved or revoked.
        key: Fingerprint,
        /// The consequences for other keys; at most [`MAX_ANSWER_ITEMS`].
        follows: Vec<TrustSideEffect>,
    },
    /// To [`DaemonRequest::ClaimPermits`]: the tests that may run. Poll again for the others.
    Permits(Vec<u64>),
    /// To [`DaemonRequest::PairingEvents`]: the next events, at most [`MAX_ANSWER_ITEMS`].
    Pairing(Vec<PairingEvent>),
    /// To [`DaemonRequest::DrainAndShutdown`], if there are jobs to wait for.
    Draining {
        /// The maximum wait, in seconds.
        seconds: u32,
    },
    /// The request succeeded.
    Done,
    /// The request was rejected.
    Refused {
        /// The reason, worded to follow "cannot ...: ".
        reason: String,
    },
}

/// A consequence of an approval or a revocation for another key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustSideEffect {
    /// The other key.
    pub key: Fingerprint,
    /// Why the key is no longer trusted, or `None` if it is now trusted.
    pub lost: Option<String>,
    /// Whether the key was revoked elsewhere, and so may be compromised.
    pub suspect: bool,
}

/// A daemon's view of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DaemonOverview {
    /// The fingerprint of its key.
    pub fingerprint: Fingerprint,
    /// The id of its process.
    pub pid: u32,
    /// The version of its software.
    pub software: String,
    /// The commit that it was built from, if that is known.
    pub commit: Option<String>,
    /// The machine's operating system and architecture.
    pub platform: String,
    /// When it started, in seconds since 1970.
    pub since: u64,
    /// Number of tests it runs at a time.
    pub jobs: u16,
    /// How busy it is.
    pub load: MachineLoad,
    /// The machine's TCP ports.
    pub ports: Vec<PortView>,
    /// Statistics of discovery; `None` if discovery is off.
    pub discovery: Option<DiscoveryStats>,
    /// The serial and the expiry (seconds since 1970) of its own statement.
    pub statement: Option<(u64, u64)>,
    /// Number of keys it trusts.
    pub trusted: u32,
    /// Warnings for the user, each a sentence.
    pub warnings: Vec<String>,
    /// Further warnings, about peers that will soon no longer be trusted.
    pub expiring_trust: Vec<String>,
    /// The jobs of the clients that it is serving.
    pub guests: Vec<JobActivity>,
    /// How strictly it confines clients' tests, or `None` if it does not run any.
    pub confinement: Option<crate::ConfinementLevel>,
    /// The name under which other machines see it.
    pub name: Option<String>,
}

/// One TCP port of a daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PortView {
    /// The port's name: Local, Work or Status.
    pub name: String,
    /// The address it listens on.
    pub address: String,
    /// Number of links that are up or have presented their key.
    pub links: u32,
    /// Number of connections rejected since the daemon started.
    pub refused: u64,
    /// The most recent rejections, oldest first.
    pub refusals: Vec<RefusedConnectionView>,
}

/// A rejected connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedConnectionView {
    /// When it was rejected, in seconds since 1970.
    pub time: u64,
    /// The address it came from.
    pub address: String,
    /// The key of the other side, if the handshake got that far.
    pub key: Option<Fingerprint>,
    /// The reason for rejecting it.
    pub reason: String,
}

/// Discovery statistics since the daemon started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiscoveryStats {
    /// The UDP port that only this daemon listens on.
    pub port: u16,
    /// The UDP port on which all peers of the network send and receive.
    pub shared_port: u16,
    /// Number of datagrams with a valid signature.
    pub good: u64,
    /// Number of datagrams with an invalid signature.
    pub forged: u64,
    /// Number of datagrams of another program or version, truncated, or with impossible fields.
    pub malformed: u64,
    /// Number of datagrams dropped because they arrived faster than they could be processed.
    pub dropped: u64,
    /// Number of datagrams older than the newest one of their key, or repeated after the peer left.
    pub replayed: u64,
}

/// A link to a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkView {
    /// There is no link, and no connection attempt.
    None,
    /// A connection attempt is in progress.
    Dialing,
    /// The link is up.
    Up {
        /// Whether the peer has been silent for longer than it should be.
        suspected: bool,
    },
    /// The link failed or ended.
    Down {
        /// Why it failed or ended.
        reason: String,
        /// The category of the failure, for advising the user.
        cause: LinkFailure,
    },
}

/// What kind of failure keeps a link down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkFailure {
    /// The peer does not trust this machine.
    Distrust,
    /// The peer's TCP port does not answer, though its datagrams arrive.
    Blocked,
    /// Any other.
    #[default]
    Other,
}

/// A daemon's view of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerView {
    /// The fingerprint of its key.
    pub fingerprint: Fingerprint,
    /// The address of its Work port: as linked, otherwise as last received by discovery.
    pub address: Option<String>,
    /// Number of tests it runs at a time, as stated by the peer.
    pub jobs: Option<u16>,
    /// Operating system and architecture; known after the first link.
    pub platform: Option<String>,
    /// The version of its software; known after the first link.
    pub software: Option<String>,
    /// How busy it is, if it reported that recently.
    pub load: Option<MachineLoad>,
    /// The chain of trust to it: from the key approved on this machine to the peer; empty if it is
    /// not trusted.
    pub chain: Vec<Fingerprint>,
    /// The chain by which the peer trusts this machine, from the key that it approves to this
    /// machine. Empty if the known statements do not form one.
    pub trusts_me: Vec<Fingerprint>,
    /// Whether it was revoked on this machine.
    pub barred: bool,
    /// Who revoked the peer and when, if known, such as "revoked here on DATE". Worded to follow
    /// its name.
    pub revocation: Option<String>,
    /// Milliseconds since its last datagram.
    pub heard: Option<u64>,
    /// Whether it is on the network, as far as discovery, a link or its rejection of one shows.
    pub present: bool,
    /// The state of the link to it.
    pub link: LinkView,
    /// Why the peer cannot be used, or `None` if it can. Worded to follow its name.
    pub obstacle: Option<String>,
    /// The peer's self-reported name.
    pub name: Option<String>,
    /// The peer's name when it was first trusted.
    pub first_name: Option<String>,
    /// How the user can fix the obstacle, such as a command to run.
    pub remedy: Option<String>,
    /// The peer's last rejection of a run from this machine. This does not make it unusable,
    /// because the next run may be of a different kind.
    pub refusal: Option<RunRefusal>,
}

impl PeerView {
    /// Whether this machine trusts the peer, directly or through others.
    pub fn is_trusted(&self) -> bool {
        !self.chain.is_empty()
    }
}

/// A peer's last rejection of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRefusal {
    /// When it happened, in seconds since 1970.
    pub time: u64,
    /// The reason that it gave.
    pub reason: String,
    /// Number of rejections since the peer last ran a test.
    pub in_a_row: u32,
}

impl RunRefusal {
    /// Whether the peer is considered to reject every run.
    pub fn is_persistent(&self) -> bool {
        self.in_a_row >= 2
    }
}
