//! The Local port: a runner or the `peerd` command talks to the daemon of the same host. Both ends prove that they
//! hold the host's identity. Questions are answered in order, each by exactly one answer.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::activity::{Activities, RunProgress};
use super::status::Load;
use crate::pairing::PairingCode;
use crate::{Fingerprint, TestCase};

/// The maximum number of peers on one page.
pub const PEERS_A_PAGE: usize = 64;
/// The maximum length of a reason, in bytes.
pub const MAX_TEXT_LENGTH: usize = 1024;

/// A message on the Local port.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum LocalMessage {
    /// To the daemon.
    Ask(Question),
    /// From the daemon.
    Answer(Box<Answer>),
}

/// A question or order to the daemon.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Question {
    /// Identity, ports, load and warnings of the daemon.
    Overview,
    /// The known peers, in the order of their fingerprints.
    Peers {
        /// The last fingerprint of the previous page; `None`: start at the first.
        after: Option<Fingerprint>,
    },
    /// What this machine and its neighbours are doing. Neighbours report only while this is asked every few seconds.
    Activities,
    /// The sender's run has come this far. It counts as going on until this link ends.
    InformProgress(RunProgress),
    /// Trust this Ed25519 public key.
    Approve {
        /// The key's 32 bytes.
        key: [u8; 32],
    },
    /// Trust the key with this fingerprint. The daemon must know the key, or have heard its machine.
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
    /// This peer has refused a run, or has run a test of it.
    InformService {
        /// The peer's fingerprint.
        peer: Fingerprint,
        /// The reason that it gave; `None`: it has run a test.
        refusal: Option<String>,
    },
    /// The speed of this peer relative to this machine.
    UpdatePerformance {
        /// The peer's fingerprint.
        peer: Fingerprint,
        /// Number of tests it finishes while one slot of this machine finishes 1000.
        permille: u32,
    },
    /// Reserve this many slots of this machine until this link ends; 0 releases them. Replaces an earlier claim.
    ClaimSlots {
        /// Number of slots to reserve.
        slots: u16,
    },
    /// These tests run on this machine, or wait for their permits. Replaces an earlier list, and lasts until this link
    /// ends.
    ClaimPermits {
        /// A number for each test, not used for another one on this link.
        tests: Vec<(u64, Exclusion)>,
    },
    /// Shut down at once.
    Shutdown,
    /// Drain, and shut down when no test of a client runs, or when the time for that is over.
    DrainAndShutdown,
    /// Serve the cluster page until the daemon ends, even if its settings do not. The page's port is published later.
    ServePage,
    /// Begin or end draining: running tests of clients end as usual, and no others start.
    Drain {
        /// Whether to drain from now on.
        on: bool,
    },
    /// Pair this machine with others, until this link ends. One client at a time can do so.
    Pair {
        /// The machine to pair with; `None`: all that run `peerd pair`, one after the other.
        with: Option<PairWith>,
    },
    /// What has happened since [`Pair`](Question::Pair).
    PairingNews {
        /// Number of events that the client has already.
        after: u32,
    },
    /// A person has compared the codes.
    CodesCompared {
        /// The number of [`PairingEvent::Compare`].
        attempt: u32,
        /// Whether the other machine shows the same code.
        same: bool,
    },
}

/// Which tests must not run on a machine while this one does, whatever run they belong to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exclusion {
    /// If the test is HEAVY: how many such tests its run allows at a time.
    pub max_heavy: Option<u16>,
    /// The test's group.
    pub group: Option<String>,
    /// Whether the test is [serial](TestCase::serial), and runs in the machine's own network namespace.
    pub serial: bool,
}

impl Exclusion {
    /// Returns what a test excludes; `None` if it may run beside any others. `isolated`: it gets a network namespace.
    pub fn from_case(case: &TestCase, max_heavy: u16, isolated: bool) -> Option<Self> {
        let max_heavy = case.heavy.then_some(max_heavy);
        let serial = case.serial && !isolated;
        Some(Self {
            max_heavy,
            group: case.group.clone(),
            serial,
        })
        .filter(|it| *it != Self::default())
    }
}

/// The machine to pair with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairWith {
    /// The machine with this key, which discovery has heard.
    Key(Fingerprint),
    /// The machine whose Status port this is.
    Address(SocketAddr),
}

/// A machine during pairing. Only its fingerprint identifies it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairedMachine {
    /// The peer's fingerprint; `None` if it has not been reached yet.
    pub key: Option<Fingerprint>,
    /// What it calls itself.
    pub name: Option<String>,
    /// The peer's address, without a port.
    pub address: String,
}

/// An event while `peerd pair` runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PairingEvent {
    /// Several machines wait to be paired. Sent when there are other ones than before.
    Waiting(Vec<PairedMachine>),
    /// A person must say whether that machine shows the same code.
    Compare {
        /// The number of this attempt, for the answer.
        attempt: u32,
        /// The other machine.
        machine: PairedMachine,
        /// The code that this machine shows.
        code: PairingCode,
    },
    /// A machine could not be paired.
    Failed {
        /// The attempt, if its code was shown.
        attempt: Option<u32>,
        /// The other machine.
        machine: PairedMachine,
        /// The reason, as text for users.
        reason: String,
    },
    /// Both sides have confirmed the code, and trust each other.
    Paired {
        /// The other machine.
        machine: PairedMachine,
    },
    /// Pairing has ended.
    Over {
        /// The reason; `None` if no other machine waits to be paired.
        reason: Option<String>,
    },
}

/// The daemon's answer to a question.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    /// To [`Question::Overview`].
    Overview(Box<Overview>),
    /// To [`Question::Activities`].
    Activities(Box<Activities>),
    /// To [`Question::Peers`].
    Peers {
        /// At most [`PEERS_A_PAGE`].
        page: Vec<PeerView>,
        /// Whether more pages follow.
        more: bool,
    },
    /// To the questions that change trust: [`Question::Approve`], [`Question::ApproveKnown`] and
    /// [`Question::Revoke`].
    Trust {
        /// Whether this changed anything.
        changed: bool,
        /// The key that was approved or revoked.
        key: Fingerprint,
        /// The consequences for other keys; at most [`PEERS_A_PAGE`].
        follows: Vec<Consequence>,
    },
    /// To [`Question::ClaimSlots`].
    Slots {
        /// Number of slots now reserved for the sender of the claim.
        granted: u16,
        /// Number of slots in total.
        of: u16,
    },
    /// To [`Question::ClaimPermits`]: the tests that may run. Ask again for the others.
    Permits(Vec<u64>),
    /// To [`Question::PairingNews`]: the next events, at most [`PEERS_A_PAGE`].
    Pairing(Vec<PairingEvent>),
    /// To [`Question::DrainAndShutdown`], if there are jobs to wait for.
    Draining {
        /// The longest wait.
        seconds: u32,
    },
    /// The order was carried out.
    Done,
    /// The order was not carried out.
    Refused {
        /// The reason; reads well after "cannot ...: ".
        reason: String,
    },
}

/// A consequence of an approval or a revocation for another key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consequence {
    /// The other key.
    pub key: Fingerprint,
    /// `None`: the key is now trusted. Otherwise the reason why it no longer is.
    pub lost: Option<String>,
    /// Whether it was revoked elsewhere, and so may be a thief's.
    pub suspect: bool,
}

/// A daemon's view of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overview {
    /// The fingerprint of its key.
    pub fingerprint: Fingerprint,
    /// The id of its process.
    pub pid: u32,
    /// The version of its software.
    pub software: String,
    /// The machine's operating system and architecture.
    pub platform: String,
    /// When it started, in seconds since 1970.
    pub since: u64,
    /// Number of tests it runs at a time.
    pub jobs: u16,
    /// How busy it is.
    pub load: Load,
    /// The machine's TCP ports.
    pub ports: Vec<PortView>,
    /// Statistics of discovery; `None` if discovery is off.
    pub discovery: Option<HeardView>,
    /// The serial and the expiry (seconds since 1970) of its own statement.
    pub statement: Option<(u64, u64)>,
    /// Number of keys it trusts.
    pub trusted: u32,
    /// Warnings for the user, each a sentence.
    pub warnings: Vec<String>,
    /// How well it confines the tests of clients; `None` if it refuses to run any.
    pub confinement: Option<crate::Extent>,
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
    /// Number of connections refused since the start.
    pub refused: u64,
    /// The latest refusals, oldest first.
    pub refusals: Vec<RefusalView>,
}

/// A connection that was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusalView {
    /// When it was refused, in seconds since 1970.
    pub time: u64,
    /// The address it came from.
    pub address: String,
    /// The key of the other side, if the handshake got that far.
    pub key: Option<Fingerprint>,
    /// The reason for refusing it.
    pub reason: String,
}

/// What discovery has received since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeardView {
    /// The UDP port that this daemon shares with no other.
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
    /// There is no link, and none is being made.
    None,
    /// There is no link, because one of the two daemons has too many peers to link to all. That is no obstacle.
    Spare,
    /// A link is being made.
    Dialling,
    /// The link is up.
    Up {
        /// Whether the peer has been silent for longer than it should be.
        suspected: bool,
    },
    /// The link failed or ended.
    Down {
        /// Why it failed or ended.
        reason: String,
        /// What that means for the user.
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
    pub load: Option<Load>,
    /// The chain of trust to it: from the key approved on this machine to the peer; empty if it is not trusted.
    pub chain: Vec<Fingerprint>,
    /// The chain by which it trusts this machine: from the key it approves to this machine; empty if no known
    /// statements form one.
    pub trusts_me: Vec<Fingerprint>,
    /// Whether it was revoked on this machine.
    pub barred: bool,
    /// Who has revoked it and when, as far as is known, such as "revoked here on DATE". Reads well after its name.
    pub revocation: Option<String>,
    /// Milliseconds since its last datagram.
    pub heard: Option<u64>,
    /// Whether it is on the network, as far as discovery or a link shows.
    pub present: bool,
    /// The state of the link to it.
    pub link: LinkView,
    /// Why it cannot be used; `None` if it can be. Reads well after its name.
    pub obstacle: Option<String>,
    /// The machine's speed as reported by runners, see [`Question::UpdatePerformance`].
    pub performance: Option<u32>,
    /// What it calls itself.
    pub name: Option<String>,
    /// What it called itself when it gained trust.
    pub first_name: Option<String>,
    /// What the user can do about the obstacle, such as a command.
    pub remedy: Option<String>,
    /// The last time that it refused a run of this machine. That is no obstacle: the next run may be another kind.
    pub refusal: Option<RunRefusal>,
}

/// A peer's last refusal of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRefusal {
    /// When it refused, in seconds since 1970.
    pub time: u64,
    /// The reason that it gave.
    pub reason: String,
    /// Number of refusals since it last ran a test.
    pub in_a_row: u32,
}

impl RunRefusal {
    /// Whether the peer counts as refusing every run.
    pub fn is_constant(&self) -> bool {
        self.in_a_row >= 2
    }
}
