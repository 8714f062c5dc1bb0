//! Single and random histories of peers that come and go.

use std::assert_matches;
use std::collections::BTreeMap;

use flotilla_scheduler::CandidatePeers;
use proptest::prelude::*;

use super::*;

const KEY: Fingerprint = Fingerprint([7; 32]);
const WAIT: Duration = Duration::from_secs(100);

fn target(name: &str, address: u8, key: Option<Fingerprint>) -> PeerTarget {
    PeerTarget {
        name: name.into(),
        transport: PeerTransport::Port(([10, 0, 0, address], 9992).into()),
        key,
    }
}

struct World {
    core: PeersCore,
    now: Instant,
}

impl World {
    /// Creates a world with one peer, which is dialed.
    fn new(alone: bool, key: Option<Fingerprint>) -> Self {
        let mut world = Self {
            core: PeersCore::new(alone, WAIT),
            now: Instant::now(),
        };
        let bob = target("bob", 1, key);
        let effects = world.handle(Input::Begin(vec![bob.clone()]));
        let asked = Effect::Role {
            peer: "bob".into(),
            role: PeerRole::Asked,
        };
        assert_eq!(
            effects[..2],
            [
                Effect::Dial {
                    peer: 0,
                    target: bob
                },
                asked
            ]
        );
        assert_eq!(
            effects[2..],
            *alone
                .then_some(Effect::Candidates(CandidatePeers {
                    peers: 1,
                    reserve: false,
                    wait: WAIT
                }))
                .as_slice()
        );
        world
    }

    fn handle(&mut self, input: Input) -> Vec<Effect> {
        let mut effects = Vec::new();
        self.core.handle(self.now, input, &mut effects);
        effects
    }

    fn join(&mut self) -> Vec<Effect> {
        self.handle(Input::Joined {
            peer: 0,
            slots: 4,
            sent: 12_345,
            after: Duration::from_millis(250),
        })
    }

    fn over(&mut self, key: Option<Fingerprint>, joined: bool, is_retryable: bool) -> Vec<Effect> {
        self.handle(Input::Over {
            peer: 0,
            key,
            end: reset(joined, is_retryable),
        })
    }

    /// Ends the proxy of the first peer, which has presented its key, because a file has changed.
    fn outdated(&mut self) -> Vec<Effect> {
        let end = failed(false, RetryDecision::AfterRescan);
        self.handle(Input::Over {
            peer: 0,
            key: Some(KEY),
            end,
        })
    }
}

fn dismissed(joined: bool) -> ProxyEnd {
    ProxyEnd {
        joined,
        failure: None,
    }
}

fn failed(joined: bool, retry: RetryDecision) -> ProxyEnd {
    let reason = "reset".into();
    ProxyEnd {
        joined,
        failure: Some(ProxyFailure { reason, retry }),
    }
}

fn reset(joined: bool, is_retryable: bool) -> ProxyEnd {
    let retry = if is_retryable {
        RetryDecision::Later
    } else {
        RetryDecision::Never
    };
    failed(joined, retry)
}

fn pauses(effects: &[Effect]) -> Vec<u64> {
    let of = |effect: &Effect| match effect {
        Effect::Pause { pause, .. } => Some(pause.as_millis() as u64),
        _ => None,
    };
    effects.iter().filter_map(of).collect()
}

fn notices(effects: &[Effect]) -> Vec<&str> {
    let mut notices = Vec::new();
    for effect in effects {
        if let Effect::Notice(text) = effect {
            notices.push(text.as_str());
        }
    }
    notices
}

fn dials(effects: &[Effect]) -> usize {
    effects
        .iter()
        .filter(|effect| matches!(effect, Effect::Dial { .. }))
        .count()
}

#[test]
fn a_peer_that_never_answered_is_given_up_immediately() {
    let mut world = World::new(false, Some(KEY));
    let effects = world.over(None, false, true);
    assert_eq!(notices(&effects), ["bob is not used: reset"]);
    assert!(pauses(&effects).is_empty());
    assert_eq!(world.handle(Input::PauseOver(0)), []);
}

#[test]
fn a_named_peer_joins_whenever_it_comes_up_and_is_missed_once() {
    let mut world = World::new(false, None);
    let mut effects = Vec::new();
    for _ in 0..100 {
        effects.extend(world.over(None, false, true));
        assert_eq!(dials(&world.handle(Input::PauseOver(0))), 1);
    }
    assert_eq!(notices(&effects), ["bob is not used for now: reset"]);
    assert!(notices(&world.join())[0].starts_with("bob joined"));
}

/// Regression: one failed dial ended the run.
#[test]
fn without_local_jobs_a_peer_that_the_daemon_reported_is_dialed_again() {
    let mut world = World::new(true, Some(KEY));
    assert_eq!(
        notices(&world.over(None, false, true)),
        ["bob is not used for now: reset"]
    );
    let last = (2..100).find(|_| {
        assert_eq!(dials(&world.handle(Input::PauseOver(0))), 1);
        matches!(
            world.over(None, false, true)[..],
            [.., Effect::NoneLeft { .. }]
        )
    });
    assert_eq!(last, Some(MAX_REDIALS_ALONE + 1));
}

#[test]
fn a_file_that_keeps_changing_does_not_keep_a_run_waiting() {
    let mut world = World::new(true, Some(KEY));
    for _ in 0..MAX_RESCANS {
        assert!(world.outdated().contains(&Effect::Rescan(0)));
        assert_eq!(dials(&world.handle(Input::PauseOver(0))), 1);
    }
    assert_matches!(world.outdated().last(), Some(Effect::NoneLeft { .. }));
}

/// Returns a world with a hundred peers, of which the fifth has [`KEY`].
fn crowd() -> World {
    let mut world = World {
        core: PeersCore::new(true, WAIT),
        now: Instant::now(),
    };
    let peers = (0..100).map(|number| target("bob", number, (number == 4).then_some(KEY)));
    assert_eq!(dials(&world.handle(Input::Begin(peers.collect()))), 4);
    world
}

#[test]
fn only_the_peers_that_are_wanted_are_dialed() {
    let mut world = crowd();
    assert_eq!(world.handle(Input::Wanted(0)), []);
    assert_eq!(
        [10, 10].map(|peers| dials(&world.handle(Input::Wanted(peers)))),
        [6, 0]
    );
    world.handle(Input::Waits {
        peer: 0,
        reason: "busy".into(),
    });
    assert_eq!(
        dials(&world.handle(Input::Wanted(10))),
        1,
        "for the busy one"
    );
    assert_eq!(
        [500; 4].map(|peers| dials(&world.handle(Input::Wanted(peers)))),
        [24, 24, 24, 17]
    );
    assert!(!world.core.has_reserve());
}

#[test]
fn peers_that_are_off_are_replaced_by_ones_that_are_still_trusted() {
    let mut world = crowd();
    assert_eq!(dials(&crowd().over(None, false, true)), 2);
    world.handle(Input::Distrusted {
        key: KEY,
        reason: "revoked".into(),
    });
    let effects = world.over(None, false, true);
    let first = effects
        .iter()
        .find(|effect| matches!(effect, Effect::Dial { .. }));
    assert_matches!(first, Some(Effect::Dial { peer: 5, .. }), "{effects:?}");
}

#[test]
fn the_same_refusal_is_told_once() {
    let mut world = World::new(false, Some(KEY));
    assert_eq!(notices(&world.over(Some(KEY), false, false)).len(), 1);
    assert_eq!(
        dials(&world.handle(Input::Usable(target("bob", 1, Some(KEY))))),
        1
    );
    assert_eq!(world.over(Some(KEY), false, false), []);
}

#[test]
fn a_peer_that_has_drained_is_dialed_again_but_not_reported_to_the_daemon() {
    let mut world = World::new(false, Some(KEY));
    let effects = world.handle(Input::Over {
        peer: 0,
        key: Some(KEY),
        end: failed(true, RetryDecision::AfterDrain),
    });
    assert_eq!(pauses(&effects).len(), 1);
    assert!(
        !effects
            .iter()
            .any(|effect| matches!(effect, Effect::Unresponsive { .. }))
    );
}

#[test]
fn pauses_grow_until_a_peer_has_stayed() {
    let mut world = World::new(false, None);
    let mut seen = Vec::new();
    for _ in 0..7 {
        let effects = world.over(Some(KEY), false, true);
        assert!(effects.contains(&Effect::Unresponsive {
            key: KEY,
            reason: "reset".into()
        }));
        seen.extend(pauses(&effects));
        let target = target("bob", 1, Some(KEY));
        assert_eq!(
            world.handle(Input::PauseOver(0)),
            [Effect::Dial { peer: 0, target }]
        );
    }
    assert_eq!(seen, [500, 1000, 2000, 4000, 4000, 4000, 4000]);
    world.join();
    world.handle(Input::Worked(0));
    assert_eq!(pauses(&world.over(Some(KEY), true, true)), [500]);
}

#[test]
fn a_peer_that_comes_and_goes_without_results_does_not_keep_a_run_alive() {
    for (works, stays, expected) in [
        (false, WAIT / 4, Some(5)),
        (true, WAIT / 4, None),
        (false, WAIT, None),
    ] {
        let mut world = World::new(true, Some(KEY));
        let last = (1..100).find(|_| {
            world.handle(Input::PauseOver(0));
            world.join();
            if works {
                world.handle(Input::Worked(0));
            }
            world.now += stays;
            matches!(
                world.over(Some(KEY), true, true)[..],
                [.., Effect::NoneLeft { .. }]
            )
        });
        assert_eq!(last, expected);
    }
}

#[test]
fn changes_of_a_peer_are_reported() {
    let mut world = World::new(false, None);
    assert_eq!(
        notices(&world.join()),
        ["bob joined (12.3 kB sent in 0.2 s)"]
    );
    // Regression: "lost bob" of the scheduler was followed by a notice with the same news.
    let effects = world.over(Some(KEY), true, true);
    assert_eq!(notices(&effects), [""; 0]);
    world.handle(Input::PauseOver(0));
    let effects = world.over(None, false, false);
    assert_eq!(
        notices(&effects),
        ["bob is no longer used: reset; then reset"]
    );
    let role = PeerRole::Out {
        reason: "reset; then reset".into(),
    };
    assert!(effects.contains(&Effect::Role {
        peer: "bob".into(),
        role
    }));
}

#[test]
fn without_local_jobs_a_peer_is_dialed_a_few_times_before_the_run_ends() {
    let mut world = World::new(true, None);
    for _ in 0..MAX_REDIALS_ALONE {
        assert_eq!(pauses(&world.over(Some(KEY), false, true)).len(), 1);
        assert_eq!(dials(&world.handle(Input::PauseOver(0))), 1);
    }
    let effects = world.over(Some(KEY), false, true);
    let reason = "no usable peers\n  bob is not used: reset".to_owned();
    assert_eq!(effects.last(), Some(&Effect::NoneLeft { reason }));
    assert!(notices(&effects).is_empty(), "the reason is told once");
}

/// Regression: a run without local jobs ended after seven seconds without peers.
#[test]
fn a_run_waits_for_its_last_peer_to_come_back() {
    let mut world = World::new(true, Some(KEY));
    world.join();
    let left = world.now;
    let mut effects = world.over(Some(KEY), true, true);
    assert_eq!(
        notices(&effects),
        ["no peer is left: waiting up to 100 s for one to answer (--infra-wait)"]
    );
    while let [pause] = pauses(&effects)[..] {
        world.now += Duration::from_millis(pause);
        world.handle(Input::PauseOver(0));
        effects = world.over(None, false, true);
    }
    assert_matches!(effects[..], [.., Effect::NoneLeft { .. }]);
    assert_eq!(world.now - left, WAIT);
}

/// Regression: the run waited for a draining peer, but no longer dialed the one that had come
/// back.
#[test]
fn no_peer_is_given_up_while_the_run_waits_for_another() {
    let mut world = World::new(true, Some(KEY));
    world.handle(Input::Usable(target("eve", 4, Some(key(8)))));
    world.handle(Input::Notice {
        peer: 1,
        text: "is draining".into(),
    });
    world.join();
    assert_eq!(notices(&world.over(Some(KEY), true, true)), [""; 0]);
    world.now += 2 * WAIT;
    world.handle(Input::PauseOver(0));
    assert_eq!(pauses(&world.over(None, false, true)).len(), 1);
}

#[test]
fn without_peers_and_local_jobs_a_run_says_so() {
    for alone in [false, true] {
        let mut world = World {
            core: PeersCore::new(alone, WAIT),
            now: Instant::now(),
        };
        let effects = world.handle(Input::Unusable("no inputs".into()));
        let reason = "no usable peers\n  no inputs".to_owned();
        let notice = Effect::Notice("all tests run on this machine: no inputs".into());
        assert_eq!(
            effects,
            [if alone {
                Effect::NoneLeft { reason }
            } else {
                notice
            }]
        );
    }
}

#[test]
fn a_key_that_lost_its_trust_is_not_dialed_again() {
    let mut world = World::new(true, None);
    let distrusted = || Input::Distrusted {
        key: KEY,
        reason: "revoked".into(),
    };
    let distrust = Effect::Distrust {
        peer: 0,
        key: KEY,
        reason: "revoked".into(),
    };
    assert_eq!(World::new(true, None).handle(distrusted()), [distrust]);
    world.over(Some(KEY), false, true);
    assert_matches!(
        world.handle(distrusted())[..],
        [
            Effect::Role {
                role: PeerRole::Idle { .. },
                ..
            },
            Effect::NoneLeft { .. }
        ]
    );
    assert_eq!(world.handle(Input::PauseOver(0)), []);
}

/// Regression: the peer was dialed again with the key that it had shown, and its results counted.
#[test]
fn a_key_that_loses_its_trust_while_its_proxy_ends_is_not_dialed_until_it_is_usable() {
    let mut world = World::new(false, Some(KEY));
    world.join();
    world.handle(Input::Distrusted {
        key: KEY,
        reason: "revoked".into(),
    });
    assert!(pauses(&world.over(Some(KEY), true, true)).is_empty());
    assert_eq!(
        dials(&world.handle(Input::Usable(target("bob", 1, Some(KEY))))),
        1
    );
    assert_eq!(pauses(&world.over(Some(KEY), false, true)), [500]);
}

/// Regression: a peer that restarted while a run began was never used.
#[test]
fn a_peer_that_comes_back_or_later_joins_and_one_that_moves_is_found_again() {
    let mut world = World::new(false, Some(KEY));
    world.over(None, false, true);
    let bob = |address| target("bob", address, Some(KEY));
    assert_eq!(
        world.handle(Input::Usable(bob(1)))[0],
        Effect::Dial {
            peer: 0,
            target: bob(1)
        }
    );
    assert_eq!(
        world.handle(Input::Usable(bob(2))),
        [],
        "the dial is not over"
    );
    assert_eq!(
        pauses(&world.over(None, false, true)),
        [500],
        "it was made to the old address"
    );
    assert_eq!(
        world.handle(Input::PauseOver(0)),
        [Effect::Dial {
            peer: 0,
            target: bob(2)
        }]
    );
    world.join();
    assert_eq!(world.handle(Input::Usable(bob(3))), [], "its link will end");
    world.over(Some(KEY), true, true);
    assert_eq!(
        world.handle(Input::PauseOver(0)),
        [Effect::Dial {
            peer: 0,
            target: bob(3)
        }]
    );
    let eve = target("eve", 4, Some(Fingerprint([8; 32])));
    let joins = world.handle(Input::Usable(eve.clone()));
    assert_eq!(
        joins[0],
        Effect::Dial {
            peer: 1,
            target: eve
        }
    );
    // The scheduler wants nothing more from it.
    world.handle(Input::Over {
        peer: 0,
        key: Some(KEY),
        end: dismissed(true),
    });
    assert_eq!(world.handle(Input::Usable(bob(5))), []);
}

#[derive(Clone, Debug)]
enum Step {
    Join(usize),
    Usable {
        peer: usize,
        address: u8,
    },
    Over {
        peer: usize,
        key: bool,
        reason: bool,
        is_retryable: bool,
    },
    PauseOver(usize),
    Distrusted(usize),
    Wait(u64),
    End,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let over = (
        0..4_usize,
        any::<bool>(),
        prop::bool::weighted(0.9),
        prop::bool::weighted(0.8),
    );
    let step = prop_oneof![
        4 => (0..4_usize).prop_map(Step::Join),
        2 => (0..4_usize, 0..3_u8).prop_map(|(peer, address)| Step::Usable { peer, address }),
        8 => over.prop_map(|(peer, key, reason, is_retryable)| Step::Over { peer, key, reason, is_retryable }),
        8 => (0..4_usize).prop_map(Step::PauseOver),
        1 => (0..4_usize).prop_map(Step::Distrusted),
        3 => (0..20_u64).prop_map(Step::Wait),
    ];
    let end = prop::option::weighted(0.2, Just(Step::End));
    (prop::collection::vec(step, 0..120), end).prop_map(|(mut steps, end)| {
        if let Some(end) = end {
            steps.insert(steps.len() / 2, end);
        }
        steps
    })
}

/// The model's state of one peer.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Is {
    Dialed,
    Here,
    Pausing,
    Gone,
    Dismissed,
}

fn key(peer: usize) -> Fingerprint {
    Fingerprint([peer as u8; 32])
}

/// The model of a run. Only a proxy that the core has started reports facts; all other inputs are
/// noise that must not change anything.
struct Model {
    core: PeersCore,
    now: Instant,
    alone: bool,
    peers: BTreeMap<usize, Is>,
    /// Number of dials of each peer since it last joined.
    failed: BTreeMap<usize, u32>,
    /// When a peer that had joined last left.
    last_left: Option<Instant>,
    none_left: bool,
    over: bool,
    /// The daemon has news of a peer.
    news: bool,
}

impl Model {
    fn all_are_out(&self) -> bool {
        self.peers
            .values()
            .all(|is| matches!(is, Is::Gone | Is::Dismissed))
    }

    fn handle(&mut self, input: Input) {
        let mut effects = Vec::new();
        self.core.handle(self.now, input, &mut effects);
        assert!(
            !self.over || effects.is_empty(),
            "something follows the end: {effects:?}"
        );
        for effect in effects {
            match effect {
                Effect::Release { .. } => panic!("no peer is a worker"),
                Effect::Dial { peer, .. } => {
                    let was = self.peers.insert(peer, Is::Dialed);
                    let may_be_dialed = matches!(was, None | Some(Is::Pausing));
                    assert!(
                        may_be_dialed || (self.news && was == Some(Is::Gone)),
                        "dialed while {was:?}"
                    );
                    *self.failed.entry(peer).or_default() += 1;
                }
                Effect::Pause { peer, pause } => {
                    assert_eq!(
                        self.peers.insert(peer, Is::Pausing),
                        Some(Is::Gone),
                        "two pauses"
                    );
                    assert!((500..=15_000).contains(&pause.as_millis()));
                    let nobody = !self.peers.values().any(|is| *is == Is::Here);
                    let may_wait = match self.last_left {
                        Some(then) => self.now < then + WAIT,
                        None => self.failed[&peer] <= MAX_REDIALS_ALONE,
                    };
                    assert!(!(self.alone && nobody) || may_wait);
                }
                Effect::Rescan(_) => unreachable!("no input changes"),
                Effect::Distrust { peer, .. } => {
                    assert_matches!(self.peers[&peer], Is::Dialed | Is::Here);
                }
                Effect::NoneLeft { .. } => {
                    assert!(self.alone && !std::mem::replace(&mut self.none_left, true));
                    assert!(self.all_are_out(), "some are left");
                }
                Effect::Candidates(CandidatePeers { peers, .. }) => {
                    assert!(
                        self.alone
                            && peers
                                >= self
                                    .peers
                                    .values()
                                    .filter(|is| !matches!(is, Is::Gone | Is::Dismissed))
                                    .count()
                    );
                }
                Effect::Unresponsive { .. } | Effect::Role { .. } | Effect::Notice(_) => {}
            }
        }
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Join(peer) => {
                if self.peers.get(&peer) == Some(&Is::Dialed) {
                    self.peers.insert(peer, Is::Here);
                    self.failed.insert(peer, 0);
                }
                self.handle(Input::Joined {
                    peer,
                    slots: 1,
                    sent: 0,
                    after: Duration::ZERO,
                });
            }
            Step::Usable { peer, address } => {
                // The model knows a peer by its number: a new one gets the next.
                let next = self.peers.len();
                let known =
                    self.core.peers.get(peer).and_then(|peer| peer.target.key) == Some(key(peer));
                if peer != next && !known {
                    return;
                }
                let was = self.peers.get(&peer).copied();
                if matches!(was, Some(Is::Pausing | Is::Gone)) {
                    self.failed.insert(peer, 0);
                }
                self.news = true;
                self.handle(Input::Usable(target("peer", address, Some(key(peer)))));
                self.news = false;
                let stays = matches!(was, Some(Is::Dialed | Is::Here | Is::Dismissed));
                let now = self.peers.get(&peer).copied();
                let wanted = if stays || self.none_left || self.over {
                    was
                } else {
                    Some(Is::Dialed)
                };
                assert_eq!(now, wanted, "it was {was:?}");
            }
            Step::Over {
                peer,
                key: answered,
                reason,
                is_retryable,
            } => {
                let was = self.peers.get(&peer).copied();
                let has_proxy = matches!(was, Some(Is::Dialed | Is::Here));
                if has_proxy {
                    // Gone for good, unless a pause follows.
                    self.peers.insert(peer, Is::Gone);
                }
                let key = answered.then(|| key(peer));
                let joined = was == Some(Is::Here);
                self.last_left = joined.then_some(self.now).or(self.last_left);
                let is_dismissed = !reason;
                let comes_back = is_retryable && !is_dismissed;
                let end = if is_dismissed {
                    dismissed(joined)
                } else {
                    reset(joined, is_retryable)
                };
                self.handle(Input::Over { peer, key, end });
                assert!(
                    comes_back || !has_proxy || self.peers[&peer] == Is::Gone,
                    "it was to stay away"
                );
                if has_proxy && is_dismissed && !self.over {
                    self.peers.insert(peer, Is::Dismissed);
                }
            }
            Step::PauseOver(peer) => {
                let waits = self.peers.get(&peer) == Some(&Is::Pausing) && !self.over;
                self.handle(Input::PauseOver(peer));
                assert!(
                    !waits || self.peers[&peer] == Is::Dialed,
                    "it was to be dialed"
                );
            }
            Step::Distrusted(peer) => {
                // Only peers whose key is known. The others have a proxy that compares the key.
                let pausing = self.peers.get(&peer) == Some(&Is::Pausing);
                if pausing
                    && self.core.peers.get(peer).and_then(|peer| peer.target.key) == Some(key(peer))
                    && !self.over
                {
                    self.peers.insert(peer, Is::Gone);
                }
                self.handle(Input::Distrusted {
                    key: key(peer),
                    reason: "revoked".into(),
                });
            }
            Step::Wait(seconds) => self.now += Duration::from_secs(seconds),
            Step::End => {
                self.handle(Input::End);
                self.over = true;
            }
        }
        let none = self.all_are_out();
        assert!(
            self.over || !self.alone || none == self.none_left,
            "the run is not told"
        );
    }
}

proptest! {
    #[test]
    fn peers_are_dialed_one_dial_at_a_time_and_only_on_news_after_they_were_given_up(
        count in 0..4_usize, alone in any::<bool>(), known in any::<bool>(), steps in steps(),
    ) {
        let core = PeersCore::new(alone, WAIT);
        let peers = BTreeMap::new();
        let failed = BTreeMap::new();
        let now = Instant::now();
        let mut model =
            Model { core, now, alone, peers, failed, last_left: None, none_left: false, over: false, news: false };
        let peers = (0..count).map(|peer| target("peer", 0, known.then(|| key(peer)))).collect();
        model.handle(Input::Begin(peers));
        prop_assert_eq!(model.peers.len(), count, "not all are dialed");
        for step in steps {
            model.step(step);
        }
    }
}

#[test]
fn a_run_that_listens_waits_for_workers_until_it_has_had_none_for_too_long() {
    let mut world = World {
        core: PeersCore::new(true, WAIT).listening(),
        now: Instant::now(),
    };
    let ends_after = |world: &mut World, time| {
        world.handle(Input::Tick);
        world.now += time;
        let effects = world.handle(Input::Tick);
        effects
            .iter()
            .any(|it| matches!(it, Effect::NoneLeft { .. }))
    };
    let arrives = |id: &str| {
        Input::Arrived(PeerTarget {
            name: "vm".into(),
            transport: PeerTransport::Worker(WorkerLaunchMethod::Joins(id.into())),
            key: None,
        })
    };
    world.handle(Input::Begin(Vec::new()));
    assert!(!ends_after(&mut world, WAIT / 2));
    for id in ["a", "b", "a"] {
        world.handle(arrives(id));
    }
    let names = [0, 1, 2].map(|peer| world.core.name(peer));
    assert_eq!(names, [Some("vm"), Some("vm (2)"), None]);
    world.handle(Input::Connected(0));
    assert!(
        !ends_after(&mut world, 3 * WAIT),
        "its inputs are on their way"
    );
    world.join();
    assert_eq!(pauses(&world.over(None, true, true)), [500]);
    assert!(!ends_after(&mut world, WAIT / 2));
    assert!(ends_after(&mut world, WAIT / 2));
}
