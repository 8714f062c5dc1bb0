//! Builds the user-facing view of a peer, including the reason why it is unusable.

use std::time::Instant;

use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView, PeerView};
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::wire::ProtocolVersion;
use flotilla_net::trust::{
    DistrustReason, ExpiringStatement, KeyRevocation, TOO_MANY_ADVICE, TrustStatus,
};
use flotilla_os::date;

use super::sighting::GoneReason;
use super::table::{PeerRecord, RegistryTable};

/// The facts about this machine that a view depends on.
#[derive(Clone, Copy, Debug)]
pub struct PeerViewContext<'a> {
    /// The current time.
    pub now: Instant,
    /// The version of this machine's protocol.
    pub protocol: ProtocolVersion,
    /// This machine's own key.
    pub own: Fingerprint,
    /// The peer table, used to look up names; `None` if no daemon is running.
    pub others: Option<&'a RegistryTable>,
}

/// Why a peer is not usable, and what the user can do about it.
struct UnusableReason {
    reason: String,
    remedy: Option<String>,
}

/// Creates the view of a peer from its record and its trust status.
pub fn view(
    key: Fingerprint,
    record: Option<&PeerRecord>,
    trust_status: Option<&TrustStatus>,
    from: PeerViewContext<'_>,
) -> PeerView {
    let nothing = PeerRecord::default();
    let record = record.unwrap_or(&nothing);
    let peer = record.sighting.as_ref();
    let hello = record.hello.as_ref().map(|(_, hello)| hello);
    let chain = trust_status
        .and_then(|trust_status| trust_status.trust.as_deref().ok())
        .unwrap_or_default();
    let since_heard = peer.map(|peer| from.now.saturating_duration_since(peer.last_heard));
    let unusable = unusable(key, record, trust_status, from);
    PeerView {
        fingerprint: key,
        address: record.work_address().map(|address| address.to_string()),
        jobs: record.jobs(),
        platform: hello.map(|hello| {
            format!(
                "{} {}",
                untrusted_text(&hello.os, NAME),
                untrusted_text(&hello.arch, NAME)
            )
        }),
        software: hello.map(|hello| untrusted_text(&hello.software, NAME)),
        load: if record.is_linked() {
            record.load
        } else {
            None
        },
        chain: chain.to_vec(),
        trusts_me: trust_chain_to_me(record, trust_status)
            .unwrap_or_default()
            .to_vec(),
        barred: trust_status.is_some_and(|trust_status| trust_status.barred),
        revocation: trust_status.and_then(|trust_status| revocation(trust_status, from)),
        heard: since_heard.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
        present: record.is_present() || is_rejecting(record),
        link: record.link.clone().unwrap_or(LinkView::None),
        remedy: unusable
            .as_ref()
            .and_then(|unusable| unusable.remedy.clone()),
        obstacle: unusable.map(|unusable| unusable.reason),
        refusal: record.refusal.clone(),
        name: record.name(),
        first_name: record.entry.first_name.clone(),
    }
}

/// Whether the peer answered the last attempt to connect by rejecting this machine's key. Without
/// discovery, nothing else shows that it is running.
fn is_rejecting(record: &PeerRecord) -> bool {
    let Some(LinkView::Down { cause, .. }) = &record.link else {
        return false;
    };
    *cause == LinkFailure::Distrust && record.gone.is_none()
}

/// Returns who has revoked a peer and when, as far as is known.
fn revocation(trust_status: &TrustStatus, from: PeerViewContext<'_>) -> Option<String> {
    let Some(KeyRevocation { by, time }) = trust_status.revoked else {
        return trust_status.barred.then(|| "revoked here".to_owned());
    };
    if by == from.own {
        return Some(format!("revoked here on {}", date(time)));
    }
    Some(format!("revoked by {} on {}", label(by, from), date(time)))
}

/// Returns a machine's name and short fingerprint. The name alone could be another machine's.
fn label(key: Fingerprint, from: PeerViewContext<'_>) -> String {
    match from.others.and_then(|others| others.get(&key)?.name()) {
        Some(name) => format!("{name} ({})", key.short()),
        None => key.short(),
    }
}

/// Returns the warning that this issuer's statement is about to expire.
pub(super) fn expiry_warning(
    issuer: Fingerprint,
    statement: &ExpiringStatement,
    from: PeerViewContext<'_>,
) -> String {
    let dependents = Vec::from_iter(statement.dependents.iter().map(|key| label(*key, from)));
    format!(
        "trust through {} expires on {}: bring that machine back online, or pair with {} (run `peerd pair NAME` here, and `peerd pair` there)",
        label(issuer, from),
        date(statement.expires),
        dependents.join(", ")
    )
}

/// Returns the chain by which the peer trusts this machine, as far as is known.
fn trust_chain_to_me<'a>(
    record: &PeerRecord,
    trust_status: Option<&'a TrustStatus>,
) -> Option<&'a [Fingerprint]> {
    // A peer that rejected this machine may have issued a newer statement that has not arrived
    // here, so the known chain cannot be relied on.
    if record.has_refused {
        return None;
    }
    trust_status?.chain_to_me.as_deref()
}

/// Returns the first obstacle that a user has to remove before this peer can be used; `None` if it
/// can be used.
fn unusable(
    key: Fingerprint,
    record: &PeerRecord,
    trust_status: Option<&TrustStatus>,
    from: PeerViewContext<'_>,
) -> Option<UnusableReason> {
    match trust_status.map(|trust_status| &trust_status.trust) {
        Some(Ok(_)) => {}
        Some(Err(DistrustReason::Barred | DistrustReason::RevokedBy(_))) => {
            let known = trust_status.and_then(|trust_status| revocation(trust_status, from));
            return without_remedy(known.as_deref().unwrap_or("revoked"));
        }
        // The machine may have a new key by now, so approving this one might not help.
        None | Some(Err(DistrustReason::NotApproved)) if record.gone.is_some() => {
            return without_remedy("not trusted, and no longer on the network");
        }
        Some(Err(why)) => {
            let trusts_me =
                trust_status.is_some_and(|trust_status| trust_status.chain_to_me.is_some());
            return untrusted(key, why, trusts_me);
        }
        None => return untrusted(key, &DistrustReason::NotApproved, false),
    }
    if let Some(peer) = record.announced()
        && let Err(mismatch) = from.protocol.check(peer.presence.protocol)
    {
        return with_remedy(&mismatch.to_string(), mismatch.remedy());
    }
    match (&record.link, &record.gone) {
        (Some(LinkView::Up { suspected: true }), _) => without_remedy("not responding"),
        (Some(LinkView::Up { .. }), _) => unfit(record),
        (_, Some(GoneReason::Goodbye)) => without_remedy("left the network"),
        (
            Some(LinkView::Down {
                cause: LinkFailure::Distrust,
                ..
            }),
            _,
        ) => refusing(record, trust_status, from.own),
        (_, Some(GoneReason::Silent)) => without_remedy("no longer seen on the network"),
        (Some(LinkView::Dialing), None) => without_remedy("connecting"),
        (
            Some(LinkView::Down {
                reason,
                cause: LinkFailure::Blocked,
            }),
            None,
        ) => {
            // Receiving its datagrams proves that the peer is running.
            let remedy = if record.sighting.is_some() {
                FIREWALL
            } else {
                OUT_OF_REACH
            };
            with_remedy(reason, remedy)
        }
        (Some(LinkView::Down { reason, .. }), None) => {
            without_remedy(&format!("not connected: {reason}"))
        }
        (Some(LinkView::None) | None, None) if record.sighting.is_none() => {
            without_remedy("not seen on the network")
        }
        (Some(LinkView::None) | None, None) => without_remedy("not connected yet"),
    }
}

/// Returns an obstacle that the user can remove.
fn with_remedy(reason: &str, remedy: &str) -> Option<UnusableReason> {
    Some(UnusableReason {
        reason: reason.to_owned(),
        remedy: Some(remedy.to_owned()),
    })
}

/// Returns an obstacle for which there is no remedy.
fn without_remedy(reason: &str) -> Option<UnusableReason> {
    Some(UnusableReason {
        reason: reason.to_owned(),
        remedy: None,
    })
}

/// Returns why a linked peer cannot run tests; `None` if it can.
fn unfit(record: &PeerRecord) -> Option<UnusableReason> {
    // The hint with the peer's Work port has not arrived yet.
    if record.work_address().is_none() {
        return without_remedy("connecting");
    }
    if record.jobs() == Some(0) {
        return with_remedy("offers no job slots", "run `peerd status` there to see why");
    }
    if record.load.is_some_and(|load| load.draining) {
        return without_remedy("draining");
    }
    let Some((address, Some(failure))) = &record.checked else {
        return None;
    };
    let silence = format!("TCP port {} does not answer ({failure})", address.port());
    if record.was_dialed_by_peer() && record.announced().is_none() {
        with_remedy(&format!("reaches this machine, but its {silence}"), ONE_WAY)
    } else {
        with_remedy(&silence, FIREWALL)
    }
}

/// Returns the obstacle for a peer that has rejected this machine's key.
fn refusing(
    record: &PeerRecord,
    trust_status: Option<&TrustStatus>,
    own: Fingerprint,
) -> Option<UnusableReason> {
    // This machine may have been revoked, so do not suggest approving it.
    if trusted_before(record, trust_status, own) {
        return without_remedy("no longer trusts this machine");
    }
    let remedy = format!("run `peerd approve {}` there", own.short());
    with_remedy("does not trust this machine yet", &remedy)
}

/// Whether the peer used to trust this machine: either a link was up, which requires mutual trust,
/// or its last known statement approves this machine.
fn trusted_before(
    record: &PeerRecord,
    trust_status: Option<&TrustStatus>,
    own: Fingerprint,
) -> bool {
    record.hello.is_some()
        || trust_status
            .is_some_and(|trust_status| trust_status.chain_to_me.as_deref() == Some(&[own]))
}

/// The remedy if datagrams of a peer arrive, but its TCP port does not answer.
const FIREWALL: &str = "a firewall may be blocking it";
/// The remedy if only the peer can open connections.
const ONE_WAY: &str = "it may be behind NAT or a firewall; it can still use this machine";
/// The remedy if nothing at all is received from a peer.
const OUT_OF_REACH: &str = "it may be off, or behind NAT or a firewall";

fn untrusted(key: Fingerprint, why: &DistrustReason, trusts_me: bool) -> Option<UnusableReason> {
    let approve = format!("`peerd approve {}`", key.short());
    let command = format!("run {approve}");
    match why {
        DistrustReason::NotApproved if trusts_me => {
            with_remedy("not trusted, but trusts this machine", &command)
        }
        DistrustReason::NotApproved => {
            let remedy = format!("run `peerd pair` on both machines, or {approve}");
            with_remedy("not trusted yet", &remedy)
        }
        DistrustReason::TooMany => with_remedy(&format!("not trusted: {why}"), TOO_MANY_ADVICE),
        other => with_remedy(&format!("not trusted: {other}"), &command),
    }
}

#[cfg(test)]
mod tests {
    use flotilla_messages::wire::PROTOCOL_VERSION;
    use std::time::Duration;

    use crate::registry::PeerSighting;
    use crate::registry::core::tests::announcement;
    use flotilla_messages::MachineName;
    use flotilla_messages::port::status::MachineLoad;
    use flotilla_messages::wire::Hello;

    use super::*;

    const KEY: Fingerprint = Fingerprint([1; 32]);
    const OWN: Fingerprint = Fingerprint([2; 32]);

    fn here() -> PeerViewContext<'static> {
        PeerViewContext {
            now: Instant::now(),
            protocol: PROTOCOL_VERSION,
            own: OWN,
            others: None,
        }
    }

    fn trusted() -> TrustStatus {
        TrustStatus {
            key: KEY,
            trust: Ok(vec![KEY]),
            chain_to_me: None,
            barred: false,
            revoked: None,
        }
    }

    fn heard() -> PeerSighting {
        let mut heard = announcement(KEY, 1, 1);
        heard.from = "[::ffff:10.0.0.1]:0".parse().unwrap();
        heard.datagram.presence.label.name = MachineName::new("beta");
        PeerSighting::new(Instant::now(), &heard)
    }

    fn record(link: Option<LinkView>, gone: Option<GoneReason>) -> PeerRecord {
        let mut record = PeerRecord::default();
        record.sighting = Some(heard());
        record.link = link;
        record.gone = gone;
        record
    }

    fn obstacle_of(record: &PeerRecord, trust_status: Option<&TrustStatus>) -> Option<String> {
        view(KEY, Some(record), trust_status, here()).obstacle
    }

    #[test]
    fn each_obstacle_has_its_own_text() {
        let up = |suspected| Some(LinkView::Up { suspected });
        let down = || {
            Some(LinkView::Down {
                reason: "cut".to_owned(),
                cause: LinkFailure::Other,
            })
        };
        let cases = [
            (up(false), None, None),
            (up(true), None, Some("not responding")),
            (up(false), Some(GoneReason::Goodbye), None),
            (down(), Some(GoneReason::Goodbye), Some("left the network")),
            (
                down(),
                Some(GoneReason::Silent),
                Some("no longer seen on the network"),
            ),
            (Some(LinkView::Dialing), None, Some("connecting")),
            (down(), None, Some("not connected: cut")),
            (None, None, Some("not connected yet")),
        ];
        for (link, gone, words) in cases {
            let case = format!("{link:?} {gone:?}");
            assert_eq!(
                obstacle_of(&record(link, gone), Some(&trusted())).as_deref(),
                words,
                "{case}"
            );
        }
        let unheard = obstacle_of(&PeerRecord::default(), Some(&trusted()));
        assert_eq!(unheard.as_deref(), Some("not seen on the network"));
    }

    /// Regression: such a peer was shown as usable but had no address, and runners ignored it
    /// silently.
    #[test]
    fn a_peer_that_dialed_before_it_was_heard_cannot_be_used_yet() {
        let mut dialed = record(Some(LinkView::Up { suspected: false }), None);
        dialed.sighting = None;
        let shown = view(KEY, Some(&dialed), Some(&trusted()), here());
        assert_eq!(shown.address, None);
        assert_eq!(shown.obstacle.as_deref(), Some("connecting"));
    }

    #[test]
    fn remedies_include_the_command() {
        let remedy = |record: &PeerRecord, trust_status: Option<&TrustStatus>| {
            view(KEY, Some(record), trust_status, here()).remedy
        };
        let known = record(None, None);
        assert_eq!(
            remedy(&known, None).as_deref(),
            Some("run `peerd pair` on both machines, or `peerd approve 0101010101010101`")
        );
        let down = |cause| {
            record(
                Some(LinkView::Down {
                    reason: "no".to_owned(),
                    cause,
                }),
                None,
            )
        };
        let there = remedy(&down(LinkFailure::Distrust), Some(&trusted()));
        assert_eq!(
            there.as_deref(),
            Some("run `peerd approve 0202020202020202` there")
        );
        let blocked = remedy(&down(LinkFailure::Blocked), Some(&trusted()));
        assert_eq!(blocked.as_deref(), Some("a firewall may be blocking it"));
        let mut up = record(Some(LinkView::Up { suspected: false }), None);
        assert_eq!(remedy(&up, Some(&trusted())), None);
        up.checked = Some(("10.0.0.1:9992".parse().unwrap(), Some("refused".to_owned())));
        let work = view(KEY, Some(&up), Some(&trusted()), here());
        assert_eq!(
            work.obstacle.as_deref(),
            Some("TCP port 9992 does not answer (refused)")
        );
        assert_eq!(
            work.remedy.as_deref(),
            Some("a firewall may be blocking it")
        );
    }

    /// Regression: after a revocation on the peer, its status here said "does not trust this
    /// machine yet", and its old statement counted as trust.
    #[test]
    fn a_peer_that_has_withdrawn_its_trust_no_longer_trusts_this_machine() {
        let refused = LinkView::Down {
            reason: "refused".to_owned(),
            cause: LinkFailure::Distrust,
        };
        let mut refusing = record(Some(refused), None);
        refusing.has_refused = true;
        let shown = |record: &PeerRecord, trust_status: &TrustStatus| {
            view(KEY, Some(record), Some(trust_status), here())
        };
        let new = shown(&refusing, &trusted());
        assert_eq!(
            new.obstacle.as_deref(),
            Some("does not trust this machine yet")
        );
        let approved = shown(
            &refusing,
            &TrustStatus {
                chain_to_me: Some(vec![OWN]),
                ..trusted()
            },
        );
        assert_eq!(
            approved.obstacle.as_deref(),
            Some("no longer trusts this machine")
        );
        assert_eq!(approved.trusts_me, []);
        refusing.hello = Some(("10.0.0.1:9994".parse().unwrap(), Hello::for_this_build(8)));
        let linked = shown(&refusing, &trusted());
        assert_eq!(
            linked.obstacle.as_deref(),
            Some("no longer trusts this machine")
        );
    }

    #[test]
    fn trust_comes_first_then_the_version_then_the_link_then_its_slots() {
        let mut busy = record(Some(LinkView::Up { suspected: false }), None);
        if let Some(peer) = &mut busy.sighting {
            peer.presence.jobs = 0;
            peer.presence.protocol = ProtocolVersion(99);
        }
        let nobody = obstacle_of(&busy, None).unwrap();
        assert_eq!(nobody, "not trusted yet");
        let barred = TrustStatus {
            trust: Err(DistrustReason::Barred),
            barred: true,
            ..trusted()
        };
        assert_eq!(obstacle_of(&busy, Some(&barred)).unwrap(), "revoked here");
        let version = obstacle_of(&busy, Some(&trusted())).unwrap();
        assert_eq!(
            version,
            format!("speaks protocol version 99, this machine {PROTOCOL_VERSION}")
        );
        if let Some(peer) = &mut busy.sighting {
            peer.presence.protocol = PROTOCOL_VERSION;
        }
        assert_eq!(
            obstacle_of(&busy, Some(&trusted())).unwrap(),
            "offers no job slots"
        );
    }

    #[test]
    fn a_peer_is_shown_with_the_address_of_its_link_or_of_its_announcement() {
        let mut known = record(None, None);
        known.load = Some(MachineLoad::default());
        let mut clock = here();
        clock.now = known.sighting.as_ref().unwrap().last_heard + Duration::from_secs(1);
        let shown = view(KEY, Some(&known), Some(&trusted()), clock);
        assert_eq!(
            shown.address.as_deref(),
            Some("10.0.0.1:9992"),
            "IPv4 as IPv4"
        );
        assert_eq!(
            (shown.heard, shown.jobs, shown.load),
            (Some(1000), Some(4), None)
        );
        assert_eq!(shown.name.as_deref(), Some("beta"));
        let mut hello = Hello::for_this_build(8);
        hello.os = "a\u{1b}[31m".to_owned();
        known.hello = Some(("[fe80::1%2]:4711".parse().unwrap(), hello));
        known.link = Some(LinkView::Up { suspected: false });
        let shown = view(KEY, Some(&known), Some(&trusted()), clock);
        assert_eq!(shown.address.as_deref(), Some("[fe80::1%2]:9992"));
        assert!(shown.load.is_some() && !shown.platform.unwrap().contains('\u{1b}'));
        assert_eq!(
            shown.jobs,
            Some(4),
            "what it announces is newer than what it said first on its link"
        );
        known.sighting = None;
        let shown = view(KEY, Some(&known), Some(&trusted()), clock);
        assert_eq!(
            (shown.jobs, shown.address, shown.present),
            (Some(8), None, true)
        );
    }
}
