//! How a peer is shown to users, with the reason if it is not usable.

use std::time::Instant;

use flotilla_messages::Fingerprint;
use flotilla_messages::port::local::{LinkFailure, LinkView, PeerView};
use flotilla_messages::untrusted::{NAME, untrusted_text};
use flotilla_messages::wire::Versions;
use flotilla_net::membership::Why;
use flotilla_net::trust::{DistrustReason, Revoked, Standing};
use flotilla_os::date;

use super::table::{PeerRecord, RegistryTable};

/// The facts about this machine that a view depends on.
#[derive(Clone, Copy, Debug)]
pub struct Viewpoint<'a> {
    /// The current time.
    pub now: Instant,
    /// The protocol versions that this machine speaks.
    pub versions: Versions,
    /// This machine's own key.
    pub own: Fingerprint,
    /// The other machines, for their names; `None` if no daemon runs.
    pub others: Option<&'a RegistryTable>,
}

/// Why a peer is not usable, and what the user can do about it.
struct Unusable {
    reason: String,
    remedy: Option<String>,
}

/// Creates the view of one peer from its record and its standing.
pub fn view(
    key: Fingerprint,
    seen: Option<&PeerRecord>,
    standing: Option<&Standing>,
    from: Viewpoint<'_>,
) -> PeerView {
    let nothing = PeerRecord::default();
    let seen = seen.unwrap_or(&nothing);
    let peer = seen.peer.as_ref();
    let hello = seen.hello.as_ref().map(|(_, hello)| hello);
    let chain = standing
        .and_then(|standing| standing.trust.as_deref().ok())
        .unwrap_or_default();
    let heard = peer.map(|peer| from.now.saturating_duration_since(peer.last_heard));
    let unusable = unusable(key, seen, standing, from);
    PeerView {
        fingerprint: key,
        address: seen.work_address().map(|address| address.to_string()),
        jobs: seen.jobs(),
        platform: hello.map(|hello| {
            format!(
                "{} {}",
                untrusted_text(&hello.os, NAME),
                untrusted_text(&hello.arch, NAME)
            )
        }),
        software: hello.map(|hello| untrusted_text(&hello.software, NAME)),
        load: if seen.is_linked() { seen.load } else { None },
        chain: chain.to_vec(),
        trusts_me: trusts_me(seen, standing).unwrap_or_default().to_vec(),
        barred: standing.is_some_and(|standing| standing.barred),
        revocation: standing.and_then(|standing| revocation(standing, from)),
        heard: heard.map(|heard| u64::try_from(heard.as_millis()).unwrap_or(u64::MAX)),
        present: seen.is_present(),
        link: seen.link.clone().unwrap_or(LinkView::None),
        remedy: unusable
            .as_ref()
            .and_then(|unusable| unusable.remedy.clone()),
        obstacle: unusable.map(|unusable| unusable.reason),
        refusal: seen.refusal.clone(),
        performance: seen.performance,
        name: seen.name(),
        first_name: seen.entry.first_name.clone(),
    }
}

/// Returns who has revoked a peer and when, as far as is known.
fn revocation(standing: &Standing, from: Viewpoint<'_>) -> Option<String> {
    let Some(Revoked { by, time }) = standing.revoked else {
        return standing.barred.then(|| "revoked here".to_owned());
    };
    if by == from.own {
        return Some(format!("revoked here on {}", date(time)));
    }
    // The digits are always shown, because a machine can take the name of another one.
    Some(
        match from.others.and_then(|others| others.get(&by)?.name()) {
            Some(name) => format!("revoked by {name} ({}) on {}", by.short(), date(time)),
            None => format!("revoked by {} on {}", by.short(), date(time)),
        },
    )
}

/// Returns the chain by which the peer trusts this machine, as far as is known.
fn trusts_me<'a>(seen: &PeerRecord, standing: Option<&'a Standing>) -> Option<&'a [Fingerprint]> {
    // A peer that has refused this machine may have issued a statement since that was not received.
    if seen.has_refused {
        return None;
    }
    standing?.trusts_me.as_deref()
}

/// Returns the first obstacle that a user has to remove before this peer can be used; `None` if it can be used.
fn unusable(
    key: Fingerprint,
    seen: &PeerRecord,
    standing: Option<&Standing>,
    from: Viewpoint<'_>,
) -> Option<Unusable> {
    match standing.map(|standing| &standing.trust) {
        Some(Ok(_)) => {}
        Some(Err(DistrustReason::Barred | DistrustReason::RevokedBy(_))) => {
            let known = standing.and_then(|standing| revocation(standing, from));
            return because(known.as_deref().unwrap_or("revoked"));
        }
        // The machine of this key may have a new key by now, and approving this one would not help.
        None | Some(Err(DistrustReason::NotApproved))
            if matches!(seen.gone, Some(Why::Goodbye | Why::Silent)) =>
        {
            return because("not trusted, and no longer on the network");
        }
        Some(Err(why)) => {
            let trusts_me = standing.is_some_and(|standing| standing.trusts_me.is_some());
            return Some(untrusted(key, why, trusts_me));
        }
        None => return Some(untrusted(key, &DistrustReason::NotApproved, false)),
    }
    if let Some(peer) = seen.announced() {
        let (oldest, newest) = peer.presence.protocol;
        let theirs = Versions { oldest, newest };
        if from.versions.meet(theirs).is_none() {
            let reason = format!(
                "speaks protocol version {theirs}, this machine {}",
                from.versions
            );
            return Some(Unusable {
                reason,
                remedy: Some("update the older peerd".to_owned()),
            });
        }
    }
    match (&seen.link, &seen.gone) {
        (Some(LinkView::Up { suspected: true }), _) => because("not responding"),
        (Some(LinkView::Spare), _)
            if !seen.has_accepted() && trusts_me(seen, standing).is_none() =>
        {
            because("not known to trust this machine")
        }
        (Some(LinkView::Up { .. } | LinkView::Spare), _) => unfit(seen),
        (_, Some(Why::Goodbye)) => because("left the network"),
        (
            Some(LinkView::Down {
                cause: LinkFailure::Distrust,
                ..
            }),
            _,
        ) => Some(refusing(seen, standing, from.own)),
        (_, Some(Why::Silent)) => because("no longer seen on the network"),
        (_, Some(Why::Crowded)) => because("dropped: too many unknown peers"),
        (Some(LinkView::Dialling), None) => because("connecting"),
        (
            Some(LinkView::Down {
                reason,
                cause: LinkFailure::Blocked,
            }),
            None,
        ) => {
            // Datagrams show that a peer is switched on.
            let remedy = if seen.peer.is_some() {
                FIREWALL
            } else {
                OUT_OF_REACH
            };
            Some(Unusable {
                reason: reason.clone(),
                remedy: Some(remedy.to_owned()),
            })
        }
        (Some(LinkView::Down { reason, .. }), None) => because(&format!("not connected: {reason}")),
        (Some(LinkView::None) | None, None) if seen.peer.is_none() => {
            because("not seen on the network")
        }
        (Some(LinkView::None) | None, None) => because("not connected yet"),
    }
}

/// Returns an obstacle for which there is no remedy.
fn because(reason: &str) -> Option<Unusable> {
    Some(Unusable {
        reason: reason.to_owned(),
        remedy: None,
    })
}

/// Returns why a peer that is linked or spare cannot run tests; `None` if it can.
fn unfit(seen: &PeerRecord) -> Option<Unusable> {
    // The first message about its Work port is still on its way.
    if seen.work_address().is_none() {
        return because("connecting");
    }
    if seen.jobs() == Some(0) {
        return because("offers no job slots");
    }
    if seen.load.is_some_and(|load| load.draining) {
        return because("draining");
    }
    let Some((address, Some(failure))) = &seen.checked else {
        return None;
    };
    // Only the ports of neighbours are checked again.
    if !seen.is_linked() {
        return None;
    }
    let silence = format!("TCP port {} does not answer ({failure})", address.port());
    let (reason, remedy) = if seen.has_dialled() && seen.announced().is_none() {
        (format!("reaches this machine, but its {silence}"), ONE_WAY)
    } else {
        (silence, FIREWALL)
    };
    Some(Unusable {
        reason,
        remedy: Some(remedy.to_owned()),
    })
}

/// Returns the obstacle of a peer that has refused this machine's key.
fn refusing(seen: &PeerRecord, standing: Option<&Standing>, own: Fingerprint) -> Unusable {
    // This machine may have been revoked, so an approval is not advised.
    if trusted_before(seen, standing, own) {
        return Unusable {
            reason: "no longer trusts this machine".to_owned(),
            remedy: None,
        };
    }
    Unusable {
        reason: "does not trust this machine yet".to_owned(),
        remedy: Some(format!("run `peerd approve {}` there", own.short())),
    }
}

/// Whether the peer has trusted this machine: a link was up, which needs trust on both sides, or its last known statement
/// approves this machine.
fn trusted_before(seen: &PeerRecord, standing: Option<&Standing>, own: Fingerprint) -> bool {
    seen.hello.is_some()
        || standing.is_some_and(|standing| standing.trusts_me.as_deref() == Some(&[own]))
}

/// The remedy if datagrams of a peer arrive, but its TCP port does not answer.
const FIREWALL: &str = "a firewall may be blocking it";
/// The remedy if only the peer can open connections.
const ONE_WAY: &str = "it may be behind NAT or a firewall; it can still use this machine";
/// The remedy if nothing at all comes from a peer.
const OUT_OF_REACH: &str = "it may be off, or behind NAT or a firewall";

fn untrusted(key: Fingerprint, why: &DistrustReason, trusts_me: bool) -> Unusable {
    let command = format!("run `peerd approve {}`", key.short());
    match why {
        DistrustReason::NotApproved if trusts_me => Unusable {
            reason: "not trusted, but trusts this machine".to_owned(),
            remedy: Some(command),
        },
        DistrustReason::NotApproved => Unusable {
            reason: "not trusted yet".to_owned(),
            remedy: Some(format!(
                "run `peerd pair` on both machines, or `peerd approve {}`",
                key.short()
            )),
        },
        other => Unusable {
            reason: format!("not trusted: {other}"),
            remedy: Some(command),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_messages::port::status::Load;
    use flotilla_messages::wire::Hello;
    use flotilla_messages::{Label, MachineName, Presence};
    use flotilla_net::membership::{Contact, Peer};

    use super::*;

    const KEY: Fingerprint = Fingerprint([1; 32]);
    const OWN: Fingerprint = Fingerprint([2; 32]);

    fn here() -> Viewpoint<'static> {
        Viewpoint {
            now: Instant::now(),
            versions: Versions {
                oldest: 1,
                newest: 1,
            },
            own: OWN,
            others: None,
        }
    }

    fn trusted() -> Standing {
        Standing {
            key: KEY,
            trust: Ok(vec![KEY]),
            trusts_me: None,
            barred: false,
            revoked: None,
        }
    }

    fn heard() -> Peer {
        let presence = Presence {
            boot: 1,
            sequence: 1,
            interval: 5,
            protocol: (1, 1),
            work_port: 9992,
            status_port: 9994,
            unicast_port: 7,
            jobs: 4,
            serial: 1,
            label: Label {
                name: MachineName::new("beta"),
                pairing: false,
            },
        };
        let addresses = vec!["[::ffff:10.0.0.1]:0".parse().unwrap()];
        let last_heard = Instant::now();
        Peer {
            fingerprint: KEY,
            key: [0; 32],
            presence,
            addresses,
            last_heard,
            contact: Contact::None,
            distant: false,
        }
    }

    fn seen(link: Option<LinkView>, gone: Option<Why>) -> PeerRecord {
        let mut seen = PeerRecord::default();
        seen.peer = Some(heard());
        seen.link = link;
        seen.gone = gone;
        seen
    }

    fn obstacle_of(seen: &PeerRecord, standing: Option<&Standing>) -> Option<String> {
        view(KEY, Some(seen), standing, here()).obstacle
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
            (up(false), Some(Why::Goodbye), None),
            (down(), Some(Why::Goodbye), Some("left the network")),
            (
                down(),
                Some(Why::Silent),
                Some("no longer seen on the network"),
            ),
            (
                None,
                Some(Why::Crowded),
                Some("dropped: too many unknown peers"),
            ),
            (Some(LinkView::Dialling), None, Some("connecting")),
            (down(), None, Some("not connected: cut")),
            (None, None, Some("not connected yet")),
            (
                Some(LinkView::Spare),
                None,
                Some("not known to trust this machine"),
            ),
        ];
        for (link, gone, words) in cases {
            let case = format!("{link:?} {gone:?}");
            assert_eq!(
                obstacle_of(&seen(link, gone), Some(&trusted())).as_deref(),
                words,
                "{case}"
            );
        }
        let unheard = obstacle_of(&PeerRecord::default(), Some(&trusted()));
        assert_eq!(unheard.as_deref(), Some("not seen on the network"));
    }

    /// Regression: such a peer was shown as usable but had no address, and runners ignored it silently.
    #[test]
    fn a_peer_that_dialled_before_it_was_heard_cannot_be_used_yet() {
        let mut dialled = seen(Some(LinkView::Up { suspected: false }), None);
        dialled.peer = None;
        let shown = view(KEY, Some(&dialled), Some(&trusted()), here());
        assert_eq!(shown.address, None);
        assert_eq!(shown.obstacle.as_deref(), Some("connecting"));
    }

    #[test]
    fn remedies_include_the_command() {
        let remedy = |seen: &PeerRecord, standing: Option<&Standing>| {
            view(KEY, Some(seen), standing, here()).remedy
        };
        let known = seen(None, None);
        assert_eq!(
            remedy(&known, None).as_deref(),
            Some("run `peerd pair` on both machines, or `peerd approve 0101010101010101`")
        );
        let down = |cause| {
            seen(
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
        let mut up = seen(Some(LinkView::Up { suspected: false }), None);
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

    /// Regression: after a revocation on the peer, its status here said "does not trust this machine yet", and its old
    /// statement counted as trust.
    #[test]
    fn a_peer_that_has_withdrawn_its_trust_no_longer_trusts_this_machine() {
        let refused = LinkView::Down {
            reason: "refused".to_owned(),
            cause: LinkFailure::Distrust,
        };
        let mut refusing = seen(Some(refused), None);
        refusing.has_refused = true;
        let shown =
            |seen: &PeerRecord, standing: &Standing| view(KEY, Some(seen), Some(standing), here());
        let new = shown(&refusing, &trusted());
        assert_eq!(
            new.obstacle.as_deref(),
            Some("does not trust this machine yet")
        );
        let approved = shown(
            &refusing,
            &Standing {
                trusts_me: Some(vec![OWN]),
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
        let mut busy = seen(Some(LinkView::Up { suspected: false }), None);
        if let Some(peer) = &mut busy.peer {
            peer.presence.jobs = 0;
            peer.presence.protocol = (2, 3);
        }
        let nobody = obstacle_of(&busy, None).unwrap();
        assert_eq!(nobody, "not trusted yet");
        let barred = Standing {
            trust: Err(DistrustReason::Barred),
            barred: true,
            ..trusted()
        };
        assert_eq!(obstacle_of(&busy, Some(&barred)).unwrap(), "revoked here");
        let version = obstacle_of(&busy, Some(&trusted())).unwrap();
        assert_eq!(version, "speaks protocol version 2 to 3, this machine 1");
        if let Some(peer) = &mut busy.peer {
            peer.presence.protocol = (1, 3);
        }
        assert_eq!(
            obstacle_of(&busy, Some(&trusted())).unwrap(),
            "offers no job slots"
        );
    }

    #[test]
    fn a_peer_is_shown_with_the_address_of_its_link_or_of_its_announcement() {
        let mut known = seen(None, None);
        known.load = Some(Load::default());
        let mut clock = here();
        clock.now = known.peer.as_ref().unwrap().last_heard + Duration::from_secs(1);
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
        known.peer = None;
        let shown = view(KEY, Some(&known), Some(&trusted()), clock);
        assert_eq!(
            (shown.jobs, shown.address, shown.present),
            (Some(8), None, true)
        );
    }
}
