//! The cluster as one daemon sees it: what the page, `/metrics` and `peerd top` show.

pub mod words;

use std::collections::{BTreeMap, BTreeSet};

use flotilla_messages::Fingerprint;
use flotilla_messages::port::activity::{Activities, Activity, JobActivity, RunProgress};
use flotilla_messages::port::local::{Overview, PeerView};
use flotilla_messages::port::status::Load;
use flotilla_report::format::span;

use crate::peerd::peers;
use crate::peerd::status::latest_refusals;

/// The maximum number of peers that are shown: a trusted key can make up thousands.
const MAX_MEMBERS: usize = 200;

/// All that one daemon knows at one moment.
pub struct Cluster {
    /// Seconds since 1970.
    pub now: u64,
    /// The daemon's view of itself.
    pub own: Overview,
    /// What the machines say that they are doing.
    pub activities: Activities,
    /// Trusted peers: first those that report, then those that are present; each part by name.
    pub trusted: Vec<PeerView>,
    /// Machines that are not trusted.
    pub strangers: Vec<PeerView>,
    names: BTreeMap<Fingerprint, String>,
}

/// This machine or a trusted peer. What is not known is `None`.
pub struct Member<'a> {
    /// The machine's key.
    pub key: Fingerprint,
    /// The machine's address, or "this machine".
    pub place: String,
    /// The machine's job slots.
    pub slots: Option<u16>,
    /// The machine's load.
    pub load: Option<Load>,
    /// What it is doing.
    pub activity: Option<&'a Activity>,
    /// The machine's state in a word.
    pub state: MemberState,
    /// Why it runs no tests of others, and what to do about that.
    pub trouble: Option<String>,
}

/// The state of a [`Member`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// The machine has clients, or runs of its own.
    Busy,
    /// The machine takes tests.
    Ready,
    /// The machine is usable as far as is known without a link.
    Spare,
    /// The machine starts no more tests of clients.
    Draining,
    /// The machine is on the network, but cannot be used.
    Unusable,
    /// The machine is not on the network.
    Away,
}

/// A key in the tree of shortest chains, whose root is this machine.
pub struct TrustNode {
    /// The key.
    pub key: Fingerprint,
    /// Whether it trusts this machine, in words.
    pub returned: String,
    /// The keys that are trusted because it approves them.
    pub approves: Vec<Self>,
}

/// A machine that is not trusted, or a connection that was refused.
pub struct TurnedAway {
    /// The machine's name or address.
    pub who: String,
    /// The machine's key, and where and when it was seen.
    pub details: String,
    /// The reason. Commands in it are between backticks.
    pub why: String,
}

impl Cluster {
    /// Puts the answers of a daemon together.
    pub fn new(now: u64, own: Overview, peers: Vec<PeerView>, activities: Activities) -> Self {
        let (mut strangers, mut trusted): (Vec<_>, Vec<_>) =
            peers.into_iter().partition(|peer| peer.chain.is_empty());
        let names = distinct_names(&own, &trusted);
        let reporting: BTreeSet<_> = activities.neighbours.iter().map(|(key, _)| key).collect();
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
            own,
            activities,
            trusted,
            strangers,
            names,
        }
    }

    /// The name of a trusted key; of any other, the first digits: a stranger can call itself anything.
    pub fn name(&self, key: Fingerprint) -> String {
        self.names.get(&key).cloned().unwrap_or_else(|| key.short())
    }

    fn shown(&self) -> impl Iterator<Item = &PeerView> {
        self.trusted.iter().take(MAX_MEMBERS)
    }

    /// This machine, then the first trusted peers.
    pub fn members(&self) -> Vec<Member<'_>> {
        let load = Some(self.own.load);
        let activity = Some(&self.activities.own);
        let trouble = self
            .own
            .confinement
            .is_none()
            .then(|| "refuses tests from other machines".to_owned());
        let own = Member {
            key: self.own.fingerprint,
            place: "this machine".to_owned(),
            slots: Some(self.own.jobs),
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

    /// One of the trusted peers.
    pub fn member(&self, peer: &PeerView) -> Member<'_> {
        let key = peer.fingerprint;
        let activity = self
            .activities
            .neighbours
            .iter()
            .find_map(|(of, told)| (*of == key).then_some(told));
        let trouble = peers::trouble(peer);
        let state = match &trouble {
            Some(_) if !peer.present => MemberState::Away,
            None if peers::is_on_demand(peer) => MemberState::Spare,
            _ => MemberState::new(peer.load, activity, trouble.is_some()),
        };
        Member {
            key,
            place: peers::address(peer).unwrap_or_default(),
            slots: peer.jobs,
            // The last load of a silent peer says nothing about now.
            load: activity.and(peer.load),
            activity,
            state,
            trouble: trouble.filter(|trouble| trouble != state.word()),
        }
    }

    /// The chains to the [members](Self::members).
    pub fn trust(&self) -> TrustNode {
        let leaf = |key| TrustNode {
            key,
            returned: String::new(),
            approves: Vec::new(),
        };
        let mut root = TrustNode {
            returned: "this machine".to_owned(),
            ..leaf(self.own.fingerprint)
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
            end.returned = peers::returned_trust(peer, |key| self.name(*key));
        }
        root
    }

    /// The first strangers, then the latest refused connections.
    pub fn turned_away(&self) -> Vec<TurnedAway> {
        let listed =
            |parts: [Option<String>; 2]| parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let stranger = |peer: &PeerView| TurnedAway {
            who: peer.name.clone().unwrap_or_else(|| "no name".to_owned()),
            details: listed([Some(peer.fingerprint.short()), peers::address(peer)]),
            why: peers::trouble(peer).unwrap_or_default(),
        };
        let refusals = latest_refusals(&self.own)
            .into_iter()
            .map(|(port, refusal)| {
                let when = format!(
                    "{port} port, {} ago",
                    span(self.now.saturating_sub(refusal.time))
                );
                let details = listed([refusal.key.map(|key| self.name(key)), Some(when)]);
                TurnedAway {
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

    /// A sentence about the machines that the lists leave out, if there are any.
    pub fn left_out(&self) -> Option<String> {
        let count = self.trusted.len().saturating_sub(MAX_MEMBERS)
            + self.strangers.len().saturating_sub(peers::MAX_STRANGERS);
        (count > 0).then(|| format!("Machines not shown: {count}. See `peerd peers --all`."))
    }
}

/// Names the machines that have a name. Those that share one also get digits of their keys.
fn distinct_names(own: &Overview, trusted: &[PeerView]) -> BTreeMap<Fingerprint, String> {
    let all = trusted
        .iter()
        .map(|peer| (peer.fingerprint, &peer.name))
        .chain([(own.fingerprint, &own.name)]);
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

impl Member<'_> {
    /// The runs that were started on it.
    pub fn runs(&self) -> &[RunProgress] {
        self.activity.map_or(&[], |activity| &activity.runs)
    }

    /// The jobs of its clients.
    pub fn jobs(&self) -> &[JobActivity] {
        self.activity.map_or(&[], |activity| &activity.jobs)
    }
}

impl MemberState {
    /// All states.
    pub const ALL: [Self; 6] = [
        Self::Busy,
        Self::Ready,
        Self::Spare,
        Self::Draining,
        Self::Unusable,
        Self::Away,
    ];

    fn new(load: Option<Load>, activity: Option<&Activity>, has_trouble: bool) -> Self {
        match activity {
            Some(_) if load.is_some_and(|load| load.draining) => Self::Draining,
            _ if has_trouble => Self::Unusable,
            Some(activity) if activity.served > 0 || activity.own_runs > 0 => Self::Busy,
            _ => Self::Ready,
        }
    }

    /// The state as people read it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Busy => "busy",
            Self::Ready => "ready",
            Self::Spare => "spare",
            Self::Draining => "draining",
            Self::Unusable => "unusable",
            Self::Away => "away",
        }
    }
}
