//! One daemon's view of the cluster: the data behind the web page and `/metrics`.

pub mod display;

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::Fingerprint;
use flotilla_messages::port::activity::{
    ClusterActivity, JobActivity, MachineActivity, RunProgress,
};
use flotilla_messages::port::local::{DaemonOverview, PeerView};
use flotilla_messages::port::status::MachineLoad;
use flotilla_report::format::span;

use crate::peerd::peers;
use crate::peerd::status::latest_refusals;

/// The maximum number of peers to show, since a trusted key can invent thousands.
const MAX_SHOWN_PEERS: usize = 200;

/// A snapshot of everything the daemon knows about the cluster.
pub struct ClusterSnapshot {
    /// Unix time, in seconds.
    pub now: u64,
    /// The daemon's view of itself.
    pub overview: DaemonOverview,
    /// The activity that each machine reports.
    pub activities: ClusterActivity,
    /// Trusted peers: first those that report activity, then those that are present, each group
    /// sorted by name.
    pub trusted: Vec<PeerView>,
    /// Machines that are not trusted.
    pub strangers: Vec<PeerView>,
    names: BTreeMap<Fingerprint, String>,
}

/// This machine or a trusted peer. Unknown values are `None`.
pub struct ClusterMember<'a> {
    /// The machine's key.
    pub key: Fingerprint,
    /// The machine's address, or "this machine".
    pub address: String,
    /// The machine's job slots.
    pub slots: Option<u16>,
    /// The machine's load.
    pub load: Option<MachineLoad>,
    /// The machine's reported activity.
    pub activity: Option<&'a MachineActivity>,
    /// The machine's overall state.
    pub state: MemberState,
    /// Why the machine cannot run tests for others, and how to fix that.
    pub trouble: Option<String>,
}

/// The state of a [`ClusterMember`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// The machine is serving clients or has local runs.
    Busy,
    /// The machine accepts tests.
    Ready,
    /// The machine no longer starts tests for clients.
    Draining,
    /// The machine is on the network, but cannot be used.
    Unusable,
    /// The machine is not on the network.
    Away,
}

/// A node in the tree of shortest approval chains, rooted at this machine.
pub struct TrustTreeNode {
    /// The key.
    pub key: Fingerprint,
    /// A description of whether the key trusts this machine back.
    pub reverse_trust: String,
    /// The keys that are trusted because this key approves them.
    pub approves: Vec<Self>,
}

/// An untrusted machine or a rejected connection.
pub struct RejectedMachine {
    /// The machine's name or address.
    pub who: String,
    /// The machine's key, and where and when it was seen.
    pub details: String,
    /// The reason, with any commands in backticks.
    pub why: String,
}

impl ClusterSnapshot {
    /// Builds the view from the daemon's responses.
    pub fn new(
        now: u64,
        overview: DaemonOverview,
        peers: Vec<PeerView>,
        activities: ClusterActivity,
    ) -> Self {
        let (mut strangers, mut trusted): (Vec<_>, Vec<_>) =
            peers.into_iter().partition(|peer| !peer.is_trusted());
        let names = distinct_names(&overview, &trusted);
        let reporting: BTreeSet<_> = activities.neighbors.iter().map(|(key, _)| key).collect();
        trusted.sort_by_cached_key(|peer| {
            (
                !reporting.contains(&peer.fingerprint),
                !peer.present,
                names.get(&peer.fingerprint),
            )
        });
        strangers.sort_by_key(|peer| (!peer.present, !peer.barred));
        Self {
            now,
            overview,
            activities,
            trusted,
            strangers,
            names,
        }
    }

    /// Returns a trusted key's name, or else the key's short fingerprint: an untrusted machine can
    /// claim any name.
    pub fn name(&self, key: Fingerprint) -> String {
        self.names.get(&key).cloned().unwrap_or_else(|| key.short())
    }

    fn shown(&self) -> impl Iterator<Item = &PeerView> {
        self.trusted.iter().take(MAX_SHOWN_PEERS)
    }

    /// Returns this machine, followed by up to `MAX_SHOWN_PEERS` trusted peers.
    pub fn members(&self) -> Vec<ClusterMember<'_>> {
        let load = Some(self.overview.load);
        let activity = Some(&self.activities.own);
        let trouble = self
            .overview
            .confinement
            .is_none()
            .then(|| "refuses tests from other machines".to_owned());
        let own = ClusterMember {
            key: self.overview.fingerprint,
            address: "this machine".to_owned(),
            slots: Some(self.overview.jobs),
            load,
            activity,
            state: MemberState::new(load, activity, trouble.is_some()),
            trouble,
        };
        [own]
            .into_iter()
            .chain(self.shown().map(|peer| self.member(peer)))
            .collect()
    }

    /// Builds the [`ClusterMember`] for a trusted peer.
    pub fn member(&self, peer: &PeerView) -> ClusterMember<'_> {
        let key = peer.fingerprint;
        let activity = self
            .activities
            .neighbors
            .iter()
            .find_map(|(of, activity)| (*of == key).then_some(activity));
        let trouble = peers::trouble(peer);
        let state = match &trouble {
            Some(_) if !peer.present => MemberState::Away,
            _ => MemberState::new(peer.load, activity, trouble.is_some()),
        };
        ClusterMember {
            key,
            address: peers::address(peer).unwrap_or_default(),
            slots: peer.jobs,
            // The last known load of a peer that no longer reports is stale.
            load: activity.and(peer.load),
            activity,
            state,
            trouble: trouble.filter(|trouble| trouble != state.label()),
        }
    }

    /// Returns the approval chains that lead to the [members](Self::members).
    pub fn trust(&self) -> TrustTreeNode {
        let leaf = |key| TrustTreeNode {
            key,
            reverse_trust: String::new(),
            approves: Vec::new(),
        };
        let mut root = TrustTreeNode {
            reverse_trust: "this machine".to_owned(),
            ..leaf(self.overview.fingerprint)
        };
        for peer in self.shown() {
            let end = peer.chain.iter().fold(&mut root, |node, key| {
                let at = node
                    .approves
                    .iter()
                    .position(|next| next.key == *key)
                    .unwrap_or_else(|| {
                        node.approves.push(leaf(*key));
                        node.approves.len() - 1
                    });
                &mut node.approves[at]
            });
            end.reverse_trust = peers::reverse_trust(peer, |key| self.name(*key));
        }
        root
    }

    /// Returns the first few untrusted machines, followed by the most recently rejected
    /// connections.
    pub fn rejections(&self) -> Vec<RejectedMachine> {
        let listed =
            |parts: [Option<String>; 2]| parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let stranger = |peer: &PeerView| RejectedMachine {
            who: peer.name.clone().unwrap_or_else(|| "no name".to_owned()),
            details: listed([Some(peer.fingerprint.short()), peers::address(peer)]),
            why: peers::trouble(peer).unwrap_or_default(),
        };
        let refusals = latest_refusals(&self.overview)
            .into_iter()
            .map(|(port, refusal)| {
                let when = format!(
                    "{port} port, {} ago",
                    span(self.now.saturating_sub(refusal.time))
                );
                let details = listed([refusal.key.map(|key| self.name(key)), Some(when)]);
                RejectedMachine {
                    who: refusal.address.clone(),
                    details,
                    why: refusal.reason.clone(),
                }
            });
        self.strangers
            .iter()
            .take(peers::MAX_STRANGERS)
            .map(stranger)
            .chain(refusals)
            .collect()
    }

    /// Returns a note about the machines omitted from the lists, if any.
    pub fn omitted_note(&self) -> Option<String> {
        let count = self.trusted.len().saturating_sub(MAX_SHOWN_PEERS)
            + self.strangers.len().saturating_sub(peers::MAX_STRANGERS);
        (count > 0).then(|| format!("Machines not shown: {count}. See `peerd peers --all`."))
    }
}

/// Maps keys to display names. Duplicate names are disambiguated with a fingerprint prefix.
fn distinct_names(
    overview: &DaemonOverview,
    trusted: &[PeerView],
) -> BTreeMap<Fingerprint, String> {
    let all = trusted
        .iter()
        .map(|peer| (peer.fingerprint, &peer.name))
        .chain([(overview.fingerprint, &overview.name)]);
    let named = all.filter_map(|(key, name)| Some((key, name.as_deref()?)));
    let mut seen = BTreeSet::new();
    let shared: BTreeSet<_> = named
        .clone()
        .map(|(_, name)| name)
        .filter(|name| !seen.insert(*name))
        .collect();
    let distinct = |(key, name): (Fingerprint, &str)| {
        if shared.contains(name) {
            (key, format!("{name} ({:.6})", key.short()))
        } else {
            (key, name.to_owned())
        }
    };
    named.map(distinct).collect()
}

impl ClusterMember<'_> {
    /// The runs started on this machine.
    pub fn runs(&self) -> &[RunProgress] {
        self.activity.map_or(&[], |activity| &activity.runs)
    }

    /// The jobs that this machine runs for clients.
    pub fn jobs(&self) -> &[JobActivity] {
        self.activity.map_or(&[], |activity| &activity.jobs)
    }
}

impl MemberState {
    /// All states.
    pub const ALL: [Self; 5] = [
        Self::Busy,
        Self::Ready,
        Self::Draining,
        Self::Unusable,
        Self::Away,
    ];

    fn new(
        load: Option<MachineLoad>,
        activity: Option<&MachineActivity>,
        has_trouble: bool,
    ) -> Self {
        match activity {
            _ if load.is_some_and(|load| load.draining) => Self::Draining,
            _ if has_trouble => Self::Unusable,
            Some(activity) if activity.served > 0 || activity.own_runs > 0 => Self::Busy,
            _ => Self::Ready,
        }
    }

    /// The state's display name.
    pub fn label(self) -> &'static str {
        match self {
            Self::Busy => "busy",
            Self::Ready => "ready",
            Self::Draining => "draining",
            Self::Unusable => "unusable",
            Self::Away => "away",
        }
    }
}
