//! Single histories of the registry's core.

use flotilla_messages::Presence;
use flotilla_messages::port::status::Load;
use flotilla_messages::wire::{Hello, SUPPORTED_VERSIONS};
use flotilla_net::membership::Contact;
use proptest::prelude::*;

use super::*;
use crate::registry::TICK;
use crate::status::{KEPT_DIALLED, MAX_DIALLED};

const BOB: Fingerprint = Fingerprint([2; 32]);

fn core() -> RegistryCore {
    RegistryCore::new(
        SUPPORTED_VERSIONS,
        OwnState {
            slots: 1,
            ..OwnState::default()
        },
        0,
    )
}

fn handled(core: &mut RegistryCore, input: Input) -> Vec<Effect> {
    let mut effects = Vec::new();
    core.handle(Instant::now(), input, &mut effects);
    effects
}

fn bob(boot: u64, serial: u64) -> Peer {
    let presence = Presence {
        boot,
        sequence: 1,
        interval: 5,
        protocol: (SUPPORTED_VERSIONS.oldest, SUPPORTED_VERSIONS.newest),
        work_port: 9992,
        status_port: 9994,
        unicast_port: 7,
        jobs: 4,
        serial,
        label: Default::default(),
    };
    let addresses = vec!["10.0.0.2:0".parse().unwrap()];
    let now = Instant::now();
    Peer {
        fingerprint: BOB,
        key: [0; 32],
        presence,
        addresses,
        last_heard: now,
        contact: Contact::None,
        distant: false,
    }
}

fn updated(boot: u64, serial: u64) -> Input {
    Input::Updated {
        peer: bob(boot, serial),
        trusted: true,
    }
}

fn up(core: &mut RegistryCore) {
    let address = "10.0.0.2:4711".parse().unwrap();
    handled(
        core,
        Input::Link(LinkReport::Linked {
            key: BOB,
            address,
            hello: Hello::of_this_build(4),
        }),
    );
    let view = LinkView::Up { suspected: false };
    handled(core, Input::Link(LinkReport::Shown { key: BOB, view }));
}

fn wanted() -> Effect {
    Effect::Feedback(LinkFeedback::Wanted(BOB))
}

#[test]
fn a_peer_is_dialled_only_if_it_is_trusted_and_speaks_a_common_version() {
    let addresses = vec!["10.0.0.2:9994".parse().unwrap()];
    let dial = Effect::Dial {
        key: BOB,
        addresses,
    };
    assert_eq!(
        handled(
            &mut core(),
            Input::Dial {
                peer: bob(1, 0),
                trusted: true
            }
        ),
        [dial]
    );
    let hopeless = || {
        Effect::Feedback(LinkFeedback::DialFailed {
            fingerprint: BOB,
            hopeless: true,
        })
    };
    assert_eq!(
        handled(
            &mut core(),
            Input::Dial {
                peer: bob(1, 0),
                trusted: false
            }
        ),
        [hopeless()]
    );
    let mut newer = bob(1, 0);
    newer.presence.protocol = (SUPPORTED_VERSIONS.newest + 1, SUPPORTED_VERSIONS.newest + 2);
    assert_eq!(
        handled(
            &mut core(),
            Input::Dial {
                peer: newer,
                trusted: true
            }
        ),
        [hopeless()]
    );
}

#[test]
fn a_new_statement_of_a_peer_without_a_link_is_a_reason_to_dial_it_again() {
    let announced = |serial| Effect::Announced {
        issuer: BOB,
        serial,
    };
    let mut core = core();
    assert_eq!(handled(&mut core, updated(1, 1)), [announced(1)]);
    assert_eq!(handled(&mut core, updated(1, 1)), [announced(1)]);
    assert_eq!(handled(&mut core, updated(1, 2)), [announced(2), wanted()]);
    up(&mut core);
    assert_eq!(
        handled(&mut core, updated(1, 3)),
        [announced(3)],
        "the statement comes over the link"
    );
    let untrusted = Input::Updated {
        peer: bob(1, 4),
        trusted: false,
    };
    assert_eq!(handled(&mut core, untrusted), []);
}

#[test]
fn a_restarted_peer_keeps_nothing_it_reported_unless_its_link_is_up() {
    let mut core = core();
    handled(&mut core, updated(1, 0));
    up(&mut core);
    let load = Load {
        running: 2,
        ..Load::default()
    };
    handled(&mut core, Input::Link(LinkReport::Load { key: BOB, load }));
    handled(&mut core, updated(2, 0));
    assert!(
        core.table().get(&BOB).unwrap().hello.is_some(),
        "the link is that of the new process"
    );
    handled(
        &mut core,
        Input::Link(LinkReport::Shown {
            key: BOB,
            view: LinkView::None,
        }),
    );
    handled(&mut core, updated(3, 0));
    let seen = core.table().get(&BOB).unwrap();
    assert!(seen.hello.is_none() && seen.load.is_none());
}

/// Regression: during the next dial its old statement counted again, and `peerd pair` said "Already paired".
#[test]
fn a_refusal_holds_until_a_link_is_up() {
    let mut core = core();
    let down = |cause| LinkView::Down {
        reason: String::new(),
        cause,
    };
    for view in [
        down(LinkFailure::Distrust),
        LinkView::Dialling,
        down(LinkFailure::Other),
    ] {
        handled(&mut core, Input::Link(LinkReport::Shown { key: BOB, view }));
        assert!(core.table().get(&BOB).unwrap().has_refused);
    }
    up(&mut core);
    assert!(!core.table().get(&BOB).unwrap().has_refused);
}

#[test]
fn decisions_of_trust_reach_discovery() {
    let mut core = core();
    assert_eq!(
        handled(&mut core, Input::Decision(Decision::Trusted(BOB))),
        [wanted()]
    );
    assert_eq!(
        handled(&mut core, Input::Decision(Decision::Distrusted(BOB))),
        []
    );
    let announce = Effect::Announce(OwnState {
        slots: 1,
        serial: 9,
        pairing: false,
    });
    assert_eq!(
        handled(&mut core, Input::Decision(Decision::Issued(9))),
        [announce]
    );
    assert_eq!(core.state().serial, 9);
}

#[test]
fn a_daemon_with_enough_neighbours_dials_another_about_once_a_minute() {
    let mut core = core();
    let start = Instant::now();
    handled(&mut core, Input::TrustedCount(100));
    for number in 0..100 {
        let peer = Peer {
            fingerprint: Fingerprint([number; 32]),
            ..bob(1, 1)
        };
        core.handle(
            start,
            Input::Dial {
                peer,
                trusted: true,
            },
            &mut Vec::new(),
        );
    }
    let mut dials = 0;
    for ticks in 0..600 {
        let mut effects = Vec::new();
        core.handle(start + TICK * ticks, Input::Tick, &mut effects);
        for effect in effects {
            let Effect::Dial { key, addresses } = effect else {
                continue;
            };
            let linked = LinkReport::Linked {
                key,
                address: addresses[0],
                hello: Hello::of_this_build(4),
            };
            handled(&mut core, Input::Link(linked));
            dials += 1;
        }
    }
    assert!((6..=20).contains(&(dials - KEPT_DIALLED)), "{dials}");
}

/// Regression: among 100 new daemons, some could not use each other for five minutes.
#[test]
fn a_refusal_is_not_hopeless_once_the_threshold_is_crossed() {
    let mut core = core();
    handled(
        &mut core,
        Input::Dial {
            peer: bob(1, 0),
            trusted: true,
        },
    );
    handled(&mut core, Input::TrustedCount(FULL_MESH + 1));
    let soon = Effect::Feedback(LinkFeedback::DialFailed {
        fingerprint: BOB,
        hopeless: false,
    });
    assert_eq!(
        handled(
            &mut core,
            Input::Link(LinkReport::Failed {
                key: BOB,
                hopeless: true
            })
        ),
        [soon]
    );
}

#[test]
fn made_up_keys_that_never_speak_do_not_keep_a_nearer_issuer_from_being_dialled() {
    let mut core = core();
    let start = Instant::now();
    let mut dialled = |ticks: u32, input| {
        let mut effects = Vec::new();
        core.handle(start + TICK * ticks, input, &mut effects);
        let key = |effect| {
            if let Effect::Dial { key, .. } = effect {
                Some(key)
            } else {
                None
            }
        };
        effects.into_iter().filter_map(key).collect::<Vec<_>>()
    };
    let offer = |fingerprint| Input::Dial {
        peer: Peer {
            fingerprint,
            ..bob(1, 1)
        },
        trusted: true,
    };
    dialled(0, Input::TrustedCount(100));
    let mut keys: Vec<_> = (0..99)
        .map(|number| (3, Fingerprint([number; 32])))
        .collect();
    assert!(
        keys.iter()
            .all(|(_, key)| dialled(0, offer(*key)).is_empty())
    );
    dialled(0, Input::Unconfirmed(keys.clone()));
    let needed = keys
        .iter()
        .flat_map(|(_, key)| dialled(10, Input::Needed(*key)));
    assert_eq!(needed.count(), MAX_DIALLED);
    let issuer = Fingerprint([255; 32]);
    dialled(10, offer(issuer));
    keys.push((1, issuer));
    dialled(10, Input::Unconfirmed(keys.clone()));
    dialled(20, Input::Unconfirmed(keys));
    assert_eq!(dialled(25, Input::Tick).first(), Some(&issuer));
}

#[derive(Clone, Debug)]
enum Step {
    Announce {
        boot: u64,
        serial: u64,
        trusted: bool,
        dial: bool,
    },
    Gone,
    Census {
        listed: bool,
    },
    Link {
        up: bool,
    },
    Lost,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        (0..3_u64, 0..3_u64, any::<bool>(), any::<bool>()).prop_map(
            |(boot, serial, trusted, dial)| Step::Announce {
                boot,
                serial,
                trusted,
                dial
            }
        ),
        Just(Step::Gone),
        any::<bool>().prop_map(|listed| Step::Census { listed }),
        any::<bool>().prop_map(|up| Step::Link { up }),
        Just(Step::Lost),
    ];
    prop::collection::vec(step, 0..40)
}

proptest! {
    /// An untrusted peer is never dialled or asked for, and a peer is present if and only if it is linked or was
    /// announced since it last left.
    #[test]
    fn a_peer_is_present_as_long_as_discovery_or_a_link_shows_it(steps in steps()) {
        let mut core = core();
        let mut known = false;
        let mut announced = false;
        let mut linked = false;
        for step in steps {
            let (input, may_dial) = match step {
                Step::Announce { boot, serial, trusted, dial } => {
                    known = true;
                    announced = true;
                    let peer = bob(boot, serial);
                    (if dial { Input::Dial { peer, trusted } } else { Input::Updated { peer, trusted } }, trusted)
                }
                Step::Gone => {
                    announced = false;
                    (Input::Gone { key: BOB, why: Why::Silent }, false)
                }
                Step::Census { listed } => {
                    known = known || listed;
                    announced = listed;
                    (Input::Census(if listed { vec![bob(0, 0)] } else { Vec::new() }), false)
                }
                Step::Link { up } => {
                    linked = up;
                    let view = if up { LinkView::Up { suspected: false } } else { LinkView::None };
                    (Input::Link(LinkReport::Shown { key: BOB, view }), false)
                }
                Step::Lost => (Input::Link(LinkReport::Lost(BOB)), false),
            };
            let effects = handled(&mut core, input);
            let dials = |effect: &Effect| {
                matches!(effect, Effect::Dial { .. } | Effect::Announced { .. }) || *effect == wanted()
            };
            prop_assert!(may_dial || !effects.iter().any(dials), "{effects:?}");
            let present = core.table().get(&BOB).is_some_and(PeerRecord::is_present);
            prop_assert_eq!(present, linked || (known && announced));
        }
    }
}
