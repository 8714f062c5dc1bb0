//! The output of `peerd status`: the daemon, its peers, and why any of them are unusable.

use std::net::SocketAddr;
use std::time::Duration;

use flotilla_messages::port::local::{
    DaemonOverview, DiscoveryStats, PeerView, PortView, RefusedConnectionView,
};
use flotilla_messages::wording::counted;
use flotilla_report::format::{clause, date, span};
use flotilla_report::terminal::supports_escapes;
use serde::Serialize;

use crate::manual;
use crate::peerd::cluster::display::subject;
use crate::peerd::peers::{self, LoadJson, PeerJson};

/// The interval of `--watch`.
pub const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of rejected connections to show.
const MAX_REFUSALS: usize = 8;

/// Above this number, unknown machines are counted rather than listed, since anybody can announce
/// any number of them.
const MAX_UNKNOWN: usize = 5;

/// The object of `status --json`.
#[derive(Serialize)]
struct StatusJson<'a> {
    fingerprint: String,
    /// The name under which other machines see this one.
    name: Option<&'a str>,
    pid: u32,
    software: &'a str,
    /// The commit that the running daemon was built from.
    commit: Option<&'a str>,
    platform: &'a str,
    /// Unix time, in seconds.
    since: u64,
    jobs: u16,
    load: LoadJson,
    trusted: u32,
    statement: Option<StatementJson>,
    ports: Vec<PortJson<'a>>,
    discovery: Option<DiscoveryJson>,
    /// Where the cluster page and `/metrics` are served.
    web: Option<SocketAddr>,
    confinement: Option<flotilla_messages::ConfinementLevel>,
    warnings: Vec<String>,
    guests: Vec<GuestRunJson<'a>>,
    peers: Vec<PeerJson<'a>>,
}

/// Another machine's run on this one.
#[derive(Serialize)]
struct GuestRunJson<'a> {
    fingerprint: String,
    name: Option<&'a str>,
    /// The number of its tests that are running.
    slots: u32,
    /// The run's checkout and suites.
    subject: String,
}

#[derive(Serialize)]
struct StatementJson {
    serial: u64,
    /// Unix time, in seconds.
    expires: u64,
}

#[derive(Serialize)]
struct PortJson<'a> {
    name: &'a str,
    address: &'a str,
    links: u32,
    refused: u64,
    refusals: Vec<RefusalJson<'a>>,
}

#[derive(Serialize)]
struct RefusalJson<'a> {
    /// Unix time, in seconds.
    time: u64,
    address: &'a str,
    fingerprint: Option<String>,
    reason: &'a str,
}

#[derive(Serialize)]
struct DiscoveryJson {
    /// The UDP port that all peers share.
    port: u16,
    /// This daemon's private UDP port.
    own_port: u16,
    good: u64,
    forged: u64,
    malformed: u64,
    dropped: u64,
    replayed: u64,
}

impl<'a> From<&'a PortView> for PortJson<'a> {
    fn from(port: &'a PortView) -> Self {
        Self {
            name: &port.name,
            address: &port.address,
            links: port.links,
            refused: port.refused,
            refusals: port.refusals.iter().map(RefusalJson::from).collect(),
        }
    }
}

impl<'a> From<&'a RefusedConnectionView> for RefusalJson<'a> {
    fn from(refusal: &'a RefusedConnectionView) -> Self {
        Self {
            time: refusal.time,
            address: &refusal.address,
            fingerprint: refusal.key.map(|key| key.to_string()),
            reason: &refusal.reason,
        }
    }
}

impl From<DiscoveryStats> for DiscoveryJson {
    fn from(stats: DiscoveryStats) -> Self {
        Self {
            port: stats.shared_port,
            own_port: stats.port,
            good: stats.good,
            forged: stats.forged,
            malformed: stats.malformed,
            dropped: stats.dropped,
            replayed: stats.replayed,
        }
    }
}

fn guests<'a>(overview: &DaemonOverview, peers: &'a [PeerView]) -> Vec<GuestRunJson<'a>> {
    let mut guests = Vec::new();
    for job in &overview.guests {
        let peer = peers.iter().find(|peer| peer.fingerprint == job.client);
        guests.push(GuestRunJson {
            fingerprint: job.client.to_string(),
            name: peer.and_then(|peer| peer.name.as_deref()),
            slots: job.tests.running,
            subject: subject(&job.subject),
        });
    }
    guests
}

/// Returns all of the daemon's warnings.
pub fn warnings(overview: &DaemonOverview) -> Vec<String> {
    [&overview.warnings[..], &overview.expiring_trust].concat()
}

/// The status as one line of JSON.
pub fn json(overview: &DaemonOverview, web: Option<SocketAddr>, peers: &[PeerView]) -> String {
    let status = StatusJson {
        fingerprint: overview.fingerprint.to_string(),
        name: overview.name.as_deref(),
        pid: overview.pid,
        software: &overview.software,
        commit: overview.commit.as_deref(),
        platform: &overview.platform,
        since: overview.since,
        jobs: overview.jobs,
        load: overview.load.into(),
        trusted: overview.trusted,
        statement: overview
            .statement
            .map(|(serial, expires)| StatementJson { serial, expires }),
        ports: overview.ports.iter().map(PortJson::from).collect(),
        discovery: overview.discovery.map(DiscoveryJson::from),
        web,
        confinement: overview.confinement,
        warnings: warnings(overview),
        guests: guests(overview, peers),
        peers: peers.iter().map(PeerJson::from).collect(),
    };
    // Serialization cannot fail for these types.
    serde_json::to_string(&status).unwrap_or_default() + "\n"
}

/// The status as text: the daemon, then one line per peer. `verbose` adds ports, trust and rejected
/// connections, and prints a paragraph per peer. `now` is in seconds since 1970.
pub fn text(
    overview: &DaemonOverview,
    web: Option<SocketAddr>,
    peers: &[PeerView],
    now: u64,
    verbose: bool,
) -> String {
    let up = span(now.saturating_sub(overview.since));
    let name = clause(" on ", overview.name.as_ref(), "");
    let DaemonOverview { pid, platform, .. } = overview;
    let software = describe_build(&overview.software, overview.commit.as_deref());
    let mut text = format!("peerd {software}{name}, pid {pid}, up {up}, {platform}\n");
    let mut line = |name: &str, content: &str| text.push_str(&format!("  {name:<10} {content}\n"));
    line("key", &overview.fingerprint.to_string());
    line(
        "jobs",
        &format!("{}: {}", overview.jobs, peers::describe_load(overview.load)),
    );
    for guest in guests(overview, peers) {
        let name = guest.name.unwrap_or(&guest.fingerprint);
        line(
            "guest",
            &format!(
                "{name}: {} for {}",
                counted(guest.slots, "slot"),
                guest.subject
            ),
        );
    }
    if let Some(extent) = overview.confinement {
        line("confine", &extent.to_string());
    }
    if verbose {
        for port in &overview.ports {
            let links = counted(port.links, "link");
            let refused = if port.refused > 0 {
                format!(", {} refused", port.refused)
            } else {
                String::new()
            };
            line(&port.name, &format!("{}, {links}{refused}", port.address));
        }
        line(
            "Discovery",
            &overview
                .discovery
                .map_or_else(|| "off".to_owned(), describe_discovery),
        );
        line("trust", &trust(overview));
    } else {
        line("ports", &describe_required_ports(overview));
    }
    if let Some(web) = web {
        line(
            "web",
            &format!("http://{web} (cluster page and /metrics; log in with `peerd web`)"),
        );
    }
    let installed = describe_build(env!("CARGO_PKG_VERSION"), manual::COMMIT);
    if software != installed {
        line(
            "warning",
            &format!(
                "version {installed} is installed: to use it, run `peerd restart` or restart the service"
            ),
        );
    }
    for warning in &warnings(overview) {
        line("warning", warning);
    }
    let mut listed = peers.to_vec();
    let unknown = listed.iter().filter(|peer| peers::is_unknown(peer)).count();
    if listed.is_empty() {
        text.push_str(&format!("\n{}", peers::NO_PEERS));
    } else if unknown > MAX_UNKNOWN {
        listed.retain(|peer| !peers::is_unknown(peer));
        text.push_str(&peer_list(&listed, verbose));
        text.push_str(&format!(
            "{unknown} unknown machines are not listed (see `peerd peers --all`)\n"
        ));
    } else {
        text.push_str(&peer_list(&listed, verbose));
    }
    if verbose {
        text.push_str(&refusals(overview, now));
    }
    text
}

/// Returns a version with its commit, which tells the builds of one version apart.
fn describe_build(version: &str, commit: Option<&str>) -> String {
    format!("{version}{}", clause(" (", commit, ")"))
}

/// The number of ready peers, followed by a line or a paragraph for each peer.
fn peer_list(peers: &[PeerView], verbose: bool) -> String {
    let ready = peers.iter().filter(|peer| peer.obstacle.is_none()).count();
    let list = if verbose && !peers.is_empty() {
        peers::text(peers, false)
    } else {
        peers::table(peers)
    };
    format!("\n{ready} of {} peers ready\n\n{list}", peers.len())
}

/// The ports that other machines must reach.
fn describe_required_ports(overview: &DaemonOverview) -> String {
    let number = |port: &PortView| Some(port.address.rsplit_once(':')?.1.to_owned());
    let tcp: Vec<String> = overview
        .ports
        .iter()
        .filter(|port| port.name != "Local")
        .filter_map(number)
        .collect();
    let udp = overview.discovery.map_or(String::new(), |stats| {
        format!(", UDP {}", stats.shared_port)
    });
    format!(
        "TCP {}{udp} (must be reachable from other machines)",
        tcp.join(" and ")
    )
}

fn describe_discovery(stats: DiscoveryStats) -> String {
    let mut text = format!(
        "UDP {}, {} datagrams received",
        stats.shared_port, stats.good
    );
    let others = [
        (stats.forged, "forged"),
        (stats.malformed, "malformed"),
        (stats.replayed, "replayed"),
        (stats.dropped, "dropped"),
    ];
    for (count, what) in others.into_iter().filter(|(count, _)| *count > 0) {
        text.push_str(&format!(", {count} {what}"));
    }
    text
}

fn trust(overview: &DaemonOverview) -> String {
    let keys = counted(overview.trusted, "key");
    match overview.statement {
        Some((serial, expires)) => {
            format!(
                "{keys} trusted; own statement {serial} valid until {}",
                date(expires)
            )
        }
        None => format!("{keys} trusted; no own statement yet"),
    }
}

/// The most recently rejected connections on all ports, newest first.
fn refusals(overview: &DaemonOverview, now: u64) -> String {
    let mut text = String::new();
    for (port, refusal) in latest_refusals(overview) {
        let RefusedConnectionView {
            address, reason, ..
        } = refusal;
        let key = clause(" (key ", refusal.key, ")");
        let ago = span(now.saturating_sub(refusal.time));
        text.push_str(&format!("  {ago} ago, {port}, {address}{key}: {reason}\n"));
    }
    if text.is_empty() {
        return text;
    }
    format!("\nrecently refused\n{text}")
}

/// Returns the most recently rejected connections with their port names, newest first.
pub fn latest_refusals(overview: &DaemonOverview) -> Vec<(&str, &RefusedConnectionView)> {
    let mut all = Vec::new();
    for port in &overview.ports {
        all.extend(
            port.refusals
                .iter()
                .map(|refusal| (port.name.as_str(), refusal)),
        );
    }
    all.sort_by_key(|(_, refusal)| std::cmp::Reverse(refusal.time));
    all.truncate(MAX_REFUSALS);
    all
}

/// The string printed before each `--watch` update. On a terminal, it clears the screen.
pub fn separator() -> &'static str {
    if supports_escapes() {
        "\x1b[H\x1b[2J"
    } else {
        "\n"
    }
}
