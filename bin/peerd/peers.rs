//! The output of `peerd peers`: what is known about other machines.

use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView, PeerView, RunRefusal};
use flotilla_messages::port::status::MachineLoad;
use flotilla_messages::wording::counted;
use flotilla_proxy::proxy::shown_address;
use flotilla_report::format::{clause, date};
use serde::Serialize;

/// One line of `peers --json`.
#[derive(Serialize)]
pub struct PeerJson<'a> {
    fingerprint: String,
    /// The peer's self-reported name.
    name: Option<&'a str>,
    /// The address of the Work port.
    address: Option<&'a str>,
    jobs: Option<u16>,
    platform: Option<&'a str>,
    software: Option<&'a str>,
    load: Option<LoadJson>,
    i_trust: bool,
    /// The chain of approvals: the key approved here first, the peer last. Empty if the peer is not
    /// trusted.
    chain: Vec<String>,
    trusts_me: bool,
    /// The reverse chain: first the key that the peer approves, last this machine. Empty if the
    /// known statements form no chain.
    trusts_me_chain: Vec<String>,
    barred: bool,
    /// Who revoked the peer and when, if this machine or a trusted one did.
    revocation: Option<&'a str>,
    /// Whether the peer appears to be on the network.
    present: bool,
    /// Milliseconds since the peer's last datagram.
    heard_ms_ago: Option<u64>,
    /// none, dialing, up, silent or down.
    link: &'static str,
    /// Why the link is down.
    link_reason: Option<&'a str>,
    usable: bool,
    /// Why the peer cannot be used.
    reason: Option<&'a str>,
    /// A suggested fix, such as a command.
    remedy: Option<&'a str>,
    rejects_every_run: bool,
    last_refusal: Option<&'a RunRefusal>,
}

/// How busy a machine is.
#[derive(Serialize)]
pub struct LoadJson {
    running: u16,
    claimed: u16,
    waiting: u16,
    /// The load average over one minute.
    average: Option<f32>,
    draining: bool,
}

impl From<MachineLoad> for LoadJson {
    fn from(
        MachineLoad {
            running,
            claimed,
            waiting,
            average,
            draining,
        }: MachineLoad,
    ) -> Self {
        Self {
            running,
            claimed,
            waiting,
            average: average.map(|hundredths| hundredths as f32 / 100.0),
            draining,
        }
    }
}

impl<'a> From<&'a PeerView> for PeerJson<'a> {
    fn from(peer: &'a PeerView) -> Self {
        let fingerprints = |chain: &[Fingerprint]| chain.iter().map(ToString::to_string).collect();
        Self {
            fingerprint: peer.fingerprint.to_string(),
            name: peer.name.as_deref(),
            address: peer.address.as_deref(),
            jobs: peer.jobs,
            platform: peer.platform.as_deref(),
            software: peer.software.as_deref(),
            load: peer.load.map(LoadJson::from),
            i_trust: peer.is_trusted(),
            chain: fingerprints(&peer.chain),
            trusts_me: trusts_me(peer),
            trusts_me_chain: fingerprints(&peer.trusts_me),
            barred: peer.barred,
            revocation: peer.revocation.as_deref(),
            present: peer.present,
            heard_ms_ago: peer.heard,
            link: match &peer.link {
                LinkView::None => "none",
                LinkView::Dialing => "dialing",
                LinkView::Up { suspected: false } => "up",
                LinkView::Up { suspected: true } => "silent",
                LinkView::Down { .. } => "down",
            },
            link_reason: match &peer.link {
                LinkView::Down { reason, .. } => Some(reason),
                _ => None,
            },
            usable: peer.obstacle.is_none(),
            reason: peer.obstacle.as_deref(),
            remedy: peer.remedy.as_deref(),
            rejects_every_run: persistent_refusal(peer).is_some(),
            last_refusal: peer.refusal.as_ref(),
        }
    }
}

/// Whether the peer trusts this machine, according to its statements or to a link (which requires
/// mutual trust).
pub fn trusts_me(peer: &PeerView) -> bool {
    !peer.trusts_me.is_empty() || matches!(peer.link, LinkView::Up { .. })
}

/// Whether the peer is neither trusted nor revoked, meaning that anybody could have invented it.
pub fn is_unknown(peer: &PeerView) -> bool {
    !peer.is_trusted() && peer.revocation.is_none()
}

/// Whether the peer rejected a link because it does not trust this machine.
pub fn distrusts_me(peer: &PeerView) -> bool {
    matches!(
        peer.link,
        LinkView::Down {
            cause: LinkFailure::Distrust,
            ..
        }
    )
}

/// All peers as JSON, one object per line.
pub fn json(peers: &[PeerView]) -> String {
    // Serialization cannot fail for these types, so no peer is dropped.
    let lines = ranked(peers)
        .into_iter()
        .filter_map(|peer| serde_json::to_string(&PeerJson::from(peer)).ok());
    lines.map(|line| line + "\n").collect()
}

/// The message for an empty peer list.
pub const NO_PEERS: &str = "No other machines found yet. Run `peerd start` on them too.\nFor a machine on another network, use `peerd pair ADDRESS`.\n";

/// All peers as text, one paragraph each. The number of untrusted peers is capped unless `all` is
/// set.
pub fn text(peers: &[PeerView], all: bool) -> String {
    if peers.is_empty() {
        return NO_PEERS.to_owned();
    }
    let (shown, rest) = if all {
        (ranked(peers), String::new())
    } else {
        ranked_and_capped(peers)
    };
    shown.into_iter().map(paragraph).chain([rest]).collect()
}

/// The maximum number of untrusted machines to list, since anybody can announce any number of them.
pub const MAX_STRANGERS: usize = 20;

/// Sorts peers: usable, then other trusted, then revoked, then unknown.
fn ranked(peers: &[PeerView]) -> Vec<&PeerView> {
    let mut sorted: Vec<&PeerView> = peers.iter().collect();
    sorted.sort_by_key(|peer| {
        (
            !peer.is_trusted(),
            is_unknown(peer),
            peer.obstacle.is_some(),
            !peer.present,
        )
    });
    sorted
}

/// Returns the sorted peers with the untrusted ones capped, and a line counting those omitted, if
/// any.
fn ranked_and_capped(peers: &[PeerView]) -> (Vec<&PeerView>, String) {
    let mut shown = ranked(peers);
    shown.truncate(shown.partition_point(|peer| peer.is_trusted()) + MAX_STRANGERS);
    let rest = match peers.len() - shown.len() {
        0 => String::new(),
        1 => "and 1 more that is not trusted (see `peerd peers --all`)\n".to_owned(),
        hidden => format!("and {hidden} more that are not trusted (see `peerd peers --all`)\n"),
    };
    (shown, rest)
}

/// The peers as a table, one line for each.
pub fn table(peers: &[PeerView]) -> String {
    let (shown, rest) = ranked_and_capped(peers);
    let rows: Vec<[String; 4]> = shown.into_iter().map(row).collect();
    let width = |column: usize| {
        rows.iter()
            .map(|row| row[column].chars().count())
            .max()
            .unwrap_or_default()
    };
    let widths = [width(0), width(1), width(2)];
    let line = |[name, address, jobs, state]: &[String; 4]| {
        let [first, second, third] = widths;
        format!("{name:first$}  {address:second$}  {jobs:>third$}  {state}\n")
    };
    rows.iter().map(line).chain([rest]).collect()
}

/// The name, the address, the jobs and the state of a peer.
fn row(peer: &PeerView) -> [String; 4] {
    let ready = || match peer.load {
        Some(load) => format!("ready, {}", describe_load(load)),
        None => "ready".to_owned(),
    };
    let jobs = peer.jobs.map(jobs).unwrap_or_default();
    let state = trouble(peer).unwrap_or_else(ready);
    [
        peer.name
            .clone()
            .unwrap_or_else(|| peer.fingerprint.short()),
        address(peer).unwrap_or_default(),
        jobs,
        state,
    ]
}

/// A peer's address, formatted for display.
pub fn address(peer: &PeerView) -> Option<String> {
    let text = peer.address.as_deref()?;
    Some(
        text.parse()
            .map_or_else(|_| text.to_owned(), |address| shown_address(&address)),
    )
}

/// Why a peer does not run tests for this machine.
pub fn trouble(peer: &PeerView) -> Option<String> {
    why_unusable(peer).or_else(|| {
        Some(format!(
            "rejects every run: {}",
            persistent_refusal(peer)?.reason
        ))
    })
}

/// Why a peer cannot be used, and how to fix that.
fn why_unusable(peer: &PeerView) -> Option<String> {
    let obstacle = peer.obstacle.as_deref()?;
    let remedy = clause("; ", peer.remedy.as_ref(), "");
    Some(format!("{obstacle}{remedy}"))
}

/// The most recent rejection, if the peer rejects every run.
fn persistent_refusal(peer: &PeerView) -> Option<&RunRefusal> {
    peer.refusal.as_ref().filter(|last| last.is_persistent())
}

fn jobs(jobs: u16) -> String {
    counted(jobs, "job")
}

fn paragraph(peer: &PeerView) -> String {
    let mut text = format!("{}\n", peer.fingerprint);
    let mut line = |content: &str| text.push_str(&format!("  {content}\n"));
    if let Some(details) = details(peer) {
        line(&details);
    }
    line(&match &peer.revocation {
        Some(revocation) => format!("{}; {revocation}", trust(peer)),
        None => trust(peer),
    });
    line(&reverse_trust(peer, ToString::to_string));
    line(&link(peer));
    line(&match (why_unusable(peer), persistent_refusal(peer)) {
        (Some(why), _) => format!("not usable: {why}"),
        (None, Some(last)) => format!("rejects every run ({} in a row)", last.in_a_row),
        (None, None) => "usable".to_owned(),
    });
    if let Some(RunRefusal { time, reason, .. }) = &peer.refusal {
        line(&format!("last rejected a run on {}: {reason}", date(*time)));
    }
    text
}

/// The peer's name, address, platform, jobs and load, where known.
fn details(peer: &PeerView) -> Option<String> {
    let parts = [
        peer.name.clone(),
        peer.address.clone(),
        peer.platform.clone(),
        peer.jobs.map(jobs),
        peer.load.map(describe_load),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Describes a machine's load.
pub fn describe_load(
    MachineLoad {
        running,
        claimed,
        waiting,
        average,
        draining,
    }: MachineLoad,
) -> String {
    let mut text = format!("{running} running for guests");
    if draining {
        text.push_str(", draining");
    }
    if claimed > 0 {
        text.push_str(&format!(", {claimed} reserved for local runs"));
    }
    if waiting > 0 {
        text.push_str(&format!(", {}", counted(waiting, "client")));
    }
    if let Some(hundredths) = average {
        text.push_str(&format!(", load {:.1}", hundredths as f32 / 100.0));
    }
    text
}

/// Describes whether a peer trusts this machine, and through which keys.
pub fn reverse_trust(peer: &PeerView, name: impl Fn(&Fingerprint) -> String) -> String {
    match peer.trusts_me.as_slice() {
        [] if !trusts_me(peer) => "not known to trust this machine".to_owned(),
        [] | [_] => "trusts this machine".to_owned(),
        [through @ .., _] => format!("trusts this machine through {}", joined(through, name)),
    }
}

fn trust(peer: &PeerView) -> String {
    match peer.chain.as_slice() {
        [] => "not trusted".to_owned(),
        [_] => "trusted: approved here".to_owned(),
        [through @ .., _] => format!("trusted through {}", joined(through, ToString::to_string)),
    }
}

fn link(peer: &PeerView) -> String {
    let link = match &peer.link {
        LinkView::None => "not connected".to_owned(),
        LinkView::Dialing => "connecting".to_owned(),
        LinkView::Up { suspected: false } => "connected".to_owned(),
        LinkView::Up { suspected: true } => "connected, but not responding".to_owned(),
        LinkView::Down { reason, .. } => format!("disconnected: {reason}"),
    };
    match peer.heard {
        Some(heard) if peer.present => format!("{link}; last seen {} s ago", heard / 1000),
        Some(heard) => format!("{link}; gone, last seen {} s ago", heard / 1000),
        None => link,
    }
}

fn joined(keys: &[Fingerprint], name: impl Fn(&Fingerprint) -> String) -> String {
    keys.iter().map(name).collect::<Vec<_>>().join(", ")
}
