//! Cores connected by a simulated network, and a machine in the middle that breaks every rule it
//! can.

use std::assert_matches;
use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::Fingerprint;
use flotilla_messages::pairing::{Nonce, NonceCommitment, PairingCode, PairingMessage as Message};
use flotilla_messages::port::local::{PairingEvent, PairingTarget};
use flotilla_net::link::{LinkEnd, LinkId};
use proptest::prelude::*;

use super::core::{Effect, Input, MAX_FAILURES, PairingCandidate, PairingCore, RemoteMachine};

fn key(host: usize) -> Fingerprint {
    Fingerprint([host as u8 + 1; 32])
}

fn address(host: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, host as u8 + 1], 9994))
}

fn remote(host: usize) -> RemoteMachine {
    RemoteMachine {
        key: key(host).0,
        fingerprint: key(host),
        address: address(host),
        name: None,
    }
}

fn begin(host: usize, with: Option<PairingTarget>) -> Input {
    Input::Begin {
        seed: [host as u8; 32],
        with,
    }
}

/// Honest machines, and people who confirm equal codes.
struct Network {
    cores: Vec<PairingCore>,
    now: Instant,
    /// Inputs on their way: the receiver, and the input.
    wire: VecDeque<(usize, Input)>,
    /// The two ends of each link.
    links: Vec<[(usize, LinkId); 2]>,
    accepted: u64,
    /// Who trusts whom, directly.
    approved: BTreeSet<(usize, usize)>,
    /// The events that each person has seen.
    seen: Vec<usize>,
    /// The code that each machine shows, with the number of the attempt and the other machine.
    codes: Vec<Option<(PairingCode, u32, usize)>>,
    confirmations: usize,
}

impl Network {
    fn new(hosts: usize, seed: u64) -> Self {
        let now = Instant::now();
        let core =
            |host| PairingCore::new(key(host), now, fastrand::Rng::with_seed(seed + host as u64));
        let mut network = Self {
            cores: (0..hosts).map(core).collect(),
            now,
            wire: VecDeque::new(),
            links: Vec::new(),
            accepted: 0,
            approved: BTreeSet::new(),
            seen: vec![0; hosts],
            codes: vec![None; hosts],
            confirmations: 0,
        };
        for host in 0..hosts {
            network.input(host, begin(host, None));
        }
        network
    }

    /// Whether one machine trusts the other, through any chain.
    fn trusts(&self, one: usize, other: usize) -> bool {
        let mut known = BTreeSet::from([one]);
        while let Some((_, next)) = self
            .approved
            .iter()
            .find(|(by, whom)| known.contains(by) && !known.contains(whom))
        {
            known.insert(*next);
        }
        known.contains(&other)
    }

    fn other_end(&self, host: usize, link: LinkId) -> Option<(usize, LinkId)> {
        self.links.iter().find_map(|ends| match ends {
            [near, far] if *near == (host, link) => Some(*far),
            [far, near] if *near == (host, link) => Some(*far),
            _ => None,
        })
    }

    fn input(&mut self, host: usize, input: Input) {
        let mut effects = Vec::new();
        self.cores[host].handle(self.now, input, &mut effects);
        for effect in effects {
            match effect {
                Effect::Connect {
                    number,
                    address: to,
                    ..
                } => {
                    let to = usize::from(to.to_string().as_bytes()[7] - b'1');
                    self.accepted += 1;
                    let accepted = LinkId::Accepted(self.accepted);
                    self.links
                        .push([(host, LinkId::Dialed(number)), (to, accepted)]);
                    let up = |link, from| Input::Up {
                        link,
                        remote: remote(from),
                    };
                    self.wire.push_back((host, up(LinkId::Dialed(number), to)));
                    self.wire.push_back((to, up(accepted, host)));
                }
                Effect::Send { link, message } => {
                    if let Some((to, link)) = self.other_end(host, link) {
                        self.wire.push_back((to, Input::Message { link, message }));
                    }
                }
                Effect::Close { link, reason } => {
                    if let Some((to, there)) = self.other_end(host, link) {
                        let bye = LinkEnd::ByeByPeer(reason.to_owned());
                        self.wire.push_back((
                            to,
                            Input::Ended {
                                link: there,
                                end: bye,
                            },
                        ));
                        let closed = LinkEnd::Closed(reason.to_owned());
                        self.wire
                            .push_back((host, Input::Ended { link, end: closed }));
                        self.links.retain(|ends| !ends.contains(&(host, link)));
                    }
                }
                Effect::Approve(whom) => {
                    self.approved.insert((host, usize::from(whom[0]) - 1));
                    self.wire
                        .push_back((host, Input::ApprovalFinished { refusal: None }));
                }
                Effect::Allow(_) | Effect::Located(..) => {}
            }
        }
    }

    /// Lets a quarter of a second pass.
    fn pass(&mut self) {
        self.now += Duration::from_millis(250);
        while let Some((host, input)) = self.wire.pop_front() {
            self.input(host, input);
        }
        for host in 0..self.cores.len() {
            let wanted = |other: &usize| {
                *other != host && self.cores[*other].is_active() && !self.trusts(host, *other)
            };
            let candidate = |other| PairingCandidate {
                key: key(other),
                name: None,
                addresses: vec![address(other)],
            };
            let candidates = (0..self.cores.len())
                .filter(wanted)
                .map(candidate)
                .collect();
            self.input(host, Input::Candidates(candidates));
            for event in self.cores[host].events(self.seen[host]).to_vec() {
                self.seen[host] += 1;
                self.codes[host] = match event {
                    PairingEvent::Compare {
                        attempt,
                        machine,
                        code,
                    } => Some((code, attempt, usize::from(machine.key.unwrap().0[0]) - 1)),
                    PairingEvent::Waiting(_) => continue,
                    _ => None,
                };
            }
        }
        // People confirm once both screens show a code.
        let codes = self.codes.clone();
        for (host, shown) in codes.iter().enumerate() {
            let Some((code, attempt, other)) = *shown else {
                continue;
            };
            if codes[other].is_some_and(|(shown, _, back)| shown == code && back == host) {
                self.confirmations += 1;
                self.codes[host] = None;
                self.input(
                    host,
                    Input::Compared {
                        attempt,
                        same: true,
                    },
                );
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// However the dials cross, all machines trust one another in the end, after one confirmation
    /// at each end of as many pairs as are needed.
    #[test]
    fn machines_that_pair_at_the_same_time_all_trust_each_other(hosts in 2..5_usize, seed: u32) {
        let mut network = Network::new(hosts, seed.into());
        let mut quarters = 0;
        while network.cores.iter().any(PairingCore::is_active) {
            network.pass();
            quarters += 1;
            prop_assert!(quarters < 4 * 120, "not over after two minutes: {:?}", network.approved);
        }
        let all = (0..hosts).flat_map(|one| (0..hosts).map(move |other| (one, other)));
        for (one, other) in all {
            prop_assert!(network.trusts(one, other), "{one} does not trust {other}");
        }
        prop_assert!(network.approved.iter().all(|(one, other)| network.approved.contains(&(*other, *one))));
        prop_assert!(network.confirmations >= 2 * (hosts - 1));
    }

    /// Whatever a machine sends, in whatever order: the nonce is revealed once in an attempt and
    /// only to a machine that has committed to its own, a code is shown only for the nonce of that
    /// commitment, the guesses are limited, and nothing is approved before a person has agreed.
    #[test]
    fn no_message_gets_around_the_commitment(steps in prop::collection::vec((0..7_u8, 0..2_u8), 0..100)) {
        let own = key(0);
        let mallory = 1;
        let mut core = PairingCore::new(own, Instant::now(), fastrand::Rng::with_seed(1));
        let mut effects = Vec::new();
        core.handle(Instant::now(), begin(0, None), &mut effects);
        let mut link = LinkId::Accepted(0);
        let mut committed = None;
        let mut revealed = false;
        let mut reveals = 0;
        let mut agreed = false;
        let mut seen = 0;
        for (step, which) in steps {
            let nonce = Nonce([which; 32]);
            let message = |message| Input::Message { link, message };
            let input = match step {
                0 | 1 => {
                    if let LinkId::Accepted(number) = link {
                        link = LinkId::Accepted(number + 1);
                    }
                    committed = None;
                    revealed = false;
                    agreed = false;
                    // The old link is gone.
                    let end = LinkEnd::Cut("gone".to_owned());
                    let LinkId::Accepted(number) = link else { unreachable!() };
                    core.handle(Instant::now(), Input::Ended { link: LinkId::Accepted(number - 1), end }, &mut effects);
                    Input::Up { link, remote: remote(mallory) }
                }
                2 => message(Message::Commit(NonceCommitment::new(&key(mallory), &own, &nonce))),
                3 => message(Message::Reveal(nonce)),
                4 => message(Message::Answer(true)),
                5 => message(Message::Answer(false)),
                _ => {
                    let number = core.events(0).iter().rev().find_map(|event| match event {
                        PairingEvent::Compare { attempt, .. } => Some(*attempt),
                        _ => None,
                    });
                    agreed = true;
                    Input::Compared { attempt: number.unwrap_or_default(), same: true }
                }
            };
            if let (2, None) = (step, committed) {
                committed = Some(nonce);
            }
            effects.clear();
            core.handle(Instant::now(), input, &mut effects);
            for effect in &effects {
                match effect {
                    Effect::Send { message: Message::Reveal(_), .. } => {
                        prop_assert!(committed.is_some() && !std::mem::replace(&mut revealed, true));
                        reveals += 1;
                    }
                    Effect::Approve(_) => {
                        prop_assert!(agreed && revealed);
                        // A person has agreed: this is no guess any more.
                        reveals -= 1;
                    }
                    _ => {}
                }
            }
            for event in &core.events(0)[seen..] {
                if let PairingEvent::Compare { .. } = event {
                    prop_assert!(step == 3 && committed == Some(nonce), "a code for another nonce");
                }
            }
            seen = core.events(0).len();
            prop_assert!(reveals <= MAX_FAILURES);
        }
    }
}

/// One side of the machine in the middle: the victim, and what is known of the exchange with it.
struct Victim {
    core: PairingCore,
    host: usize,
    theirs: Option<Nonce>,
    code: Option<PairingCode>,
}

impl Victim {
    fn new(host: usize, round: u64) -> Self {
        let mut core = PairingCore::new(key(host), Instant::now(), fastrand::Rng::with_seed(round));
        let mut seed = [host as u8; 32];
        seed[..8].copy_from_slice(&round.to_be_bytes());
        core.handle(
            Instant::now(),
            Input::Begin { seed, with: None },
            &mut Vec::new(),
        );
        Self {
            core,
            host,
            theirs: None,
            code: None,
        }
    }

    fn give(&mut self, input: Input) {
        let mut effects = Vec::new();
        self.core.handle(Instant::now(), input, &mut effects);
        for effect in effects {
            if let Effect::Send {
                message: Message::Reveal(nonce),
                ..
            } = effect
            {
                self.theirs = Some(nonce);
            }
        }
        let code = self
            .core
            .events(0)
            .iter()
            .rev()
            .find_map(|event| match event {
                PairingEvent::Compare { code, .. } => Some(*code),
                _ => None,
            });
        self.code = code.or(self.code);
    }
}

/// The machine in the middle completes the exchange with one victim, knows the code there, and then
/// has to commit to a nonce for the other victim. After that it learns whether it has guessed
/// right, and can only break off.
#[test]
fn a_machine_in_the_middle_has_one_guess_each_time() {
    let mallory = 2;
    let link = LinkId::Accepted(1);
    let mut equal = 0;
    for round in 0..2000 {
        let mut anna = Victim::new(0, round);
        let mut bob = Victim::new(1, round);
        let nonce = Nonce::derive(&[9; 32], round);
        for victim in [&mut anna, &mut bob] {
            let commitment = NonceCommitment::new(&key(mallory), &key(victim.host), &nonce);
            victim.give(Input::Up {
                link,
                remote: remote(mallory),
            });
            assert_eq!(
                victim.theirs, None,
                "nothing is known before the commitment"
            );
            victim.give(Input::Message {
                link,
                message: Message::Commit(commitment),
            });
        }
        // Now both nonces are known, and another one would give equal codes. But it is too late.
        let theirs = anna.theirs.unwrap();
        let own = bob.theirs.unwrap();
        assert_ne!(theirs, own);
        anna.give(Input::Message {
            link,
            message: Message::Reveal(nonce),
        });
        let better = Nonce::derive(&[8; 32], round);
        let cheats = round % 2 == 0;
        bob.give(Input::Message {
            link,
            message: Message::Reveal(if cheats { better } else { nonce }),
        });
        assert_eq!(
            bob.code.is_none(),
            cheats,
            "another nonce than that of the commitment is not taken"
        );
        equal += u32::from(!cheats && anna.code == bob.code);
    }
    assert_eq!(
        equal, 0,
        "one in a million, and these are a thousand that are always the same"
    );
}

#[test]
fn only_the_requested_machine_is_paired() {
    let up = |host: usize| Input::Up {
        link: LinkId::Accepted(host as u64),
        remote: remote(host),
    };
    for with in [
        PairingTarget::Key(key(1)),
        PairingTarget::Address(address(1)),
    ] {
        let now = Instant::now();
        let mut core = PairingCore::new(key(0), now, fastrand::Rng::with_seed(1));
        let mut effects = Vec::new();
        core.handle(now, up(1), &mut effects);
        assert_matches!(
            effects[..],
            [Effect::Close { .. }],
            "peerd pair does not run: {effects:?}"
        );
        core.handle(now, begin(0, Some(with)), &mut effects);
        effects.clear();
        core.handle(now, up(2), &mut effects);
        assert_matches!(effects[..], [Effect::Close { .. }]);
        effects.clear();
        core.handle(now, up(1), &mut effects);
        assert_matches!(effects[..], [Effect::Allow(_), Effect::Send { .. }]);
        effects.clear();
        core.handle(
            now,
            Input::Up {
                link: LinkId::Accepted(9),
                remote: remote(1),
            },
            &mut effects,
        );
        assert_matches!(
            effects[..],
            [Effect::Close { .. }],
            "one attempt at a time: {effects:?}"
        );
    }
}
