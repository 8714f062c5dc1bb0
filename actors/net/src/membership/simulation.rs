//! Simulates a whole group on a perfect network to measure its traffic.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use flotilla_messages::datagram::DATAGRAM_SIZE;
use flotilla_messages::{Datagram, DatagramKind, Fingerprint, Label, Presence};

use super::{DeliveryMode, Destination, Effect, Input, LinkFeedback, MembershipCore, Settings};

/// Size of the IPv4 and UDP headers, in bytes.
const HEADERS: usize = 28;
const ON_THE_WIRE: usize = DATAGRAM_SIZE + HEADERS;

struct Group {
    cores: Vec<MembershipCore>,
    sequences: Vec<u64>,
    begun: Instant,
    /// When each peer is due to wake up.
    wakes: BTreeSet<(Instant, usize)>,
    /// Bytes that each peer has sent and received since the last call of `take_most`.
    sent: Vec<usize>,
    received: Vec<usize>,
}

fn name(n: usize) -> Fingerprint {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&(n as u64).to_be_bytes());
    Fingerprint(bytes)
}

/// Returns the address of peer `n`; its last two bytes are the number.
fn address(n: usize) -> SocketAddr {
    SocketAddr::from(([10, 0, (n >> 8) as u8, n as u8], 9993))
}

fn datagram(n: usize, kind: DatagramKind, sequence: u64, interval: u16) -> Datagram {
    let presence = Presence {
        boot: 1,
        sequence,
        interval,
        protocol: (1, 1),
        work_port: 1,
        status_port: 2,
        unicast_port: 9993,
        jobs: 4,
        serial: 0,
        label: Label::default(),
    };
    Datagram {
        issuer: [0; 32],
        fingerprint: name(n),
        kind,
        presence,
    }
}

impl Group {
    fn new(size: usize) -> Self {
        let begun = Instant::now();
        let core = |n| {
            let settings = Settings {
                own: name(n),
                static_peers: Vec::new(),
                capacity: 4096,
            };
            MembershipCore::new(settings, begun, fastrand::Rng::with_seed(n as u64))
        };
        let cores: Vec<MembershipCore> = (0..size).map(core).collect();
        let wakes = cores
            .iter()
            .enumerate()
            .filter_map(|(n, core)| Some((core.deadline()?, n)))
            .collect();
        let zeros = vec![0; size];
        Self {
            cores,
            begun,
            sequences: vec![0; size],
            wakes,
            sent: zeros.clone(),
            received: zeros,
        }
    }

    fn run(&mut self, until: Duration) {
        while let Some((now, n)) = self.wakes.first().copied()
            && now <= self.begun + until
        {
            self.give(now, n, Input::Tick);
        }
    }

    fn give(&mut self, now: Instant, n: usize, input: Input) {
        let mut effects = Vec::new();
        let before = self.cores[n].deadline();
        self.cores[n].handle(now, input, &mut effects);
        let after = self.cores[n].deadline();
        if before != after {
            before.map(|wake| self.wakes.remove(&(wake, n)));
            after.map(|wake| self.wakes.insert((wake, n)));
        }
        for effect in effects {
            match effect {
                Effect::Dial(peer) => {
                    self.give(now, n, Input::Link(LinkFeedback::Linked(peer.fingerprint)));
                }
                Effect::Send {
                    to, kind, interval, ..
                } => {
                    self.sequences[n] += 1;
                    let datagram = datagram(n, kind, self.sequences[n], interval);
                    self.sent[n] += ON_THE_WIRE;
                    let (to, mode) = match to {
                        Destination::Everyone { .. } => {
                            ((0..self.cores.len()).collect(), DeliveryMode::Group)
                        }
                        Destination::One(to) => (vec![number(to)], DeliveryMode::Direct),
                    };
                    for receiver in to {
                        if receiver != n {
                            self.received[receiver] += ON_THE_WIRE;
                            self.give(
                                now,
                                receiver,
                                Input::Heard {
                                    datagram,
                                    from: address(n),
                                    mode,
                                },
                            );
                        }
                    }
                }
                Effect::Updated(_) | Effect::Gone { .. } => {}
            }
        }
    }

    /// Returns the most bytes that any one peer has received and sent since the last call.
    fn take_most(&mut self) -> (usize, usize) {
        let most = |counts: &mut Vec<usize>| {
            let most = counts.iter().copied().max().unwrap_or(0);
            counts.fill(0);
            most
        };
        (most(&mut self.received), most(&mut self.sent))
    }
}

fn number(address: SocketAddr) -> usize {
    let SocketAddr::V4(v4) = address else {
        return 0;
    };
    let [_, _, high, low] = v4.ip().octets();
    usize::from(high) << 8 | usize::from(low)
}

#[test]
fn a_few_peers_find_each_other_within_two_seconds() {
    let mut group = Group::new(5);
    group.run(Duration::from_secs(2));
    assert!(group.cores.iter().all(|core| core.peers().count() == 4));
    let (_, sent) = group.take_most();
    group.run(Duration::from_secs(62));
    let (received, sent_later) = group.take_most();
    println!(
        "5 peers: {sent} bytes sent in 2 s, then {received} received and {sent_later} sent a minute"
    );
}

/// Regression: after 6,000 made-up keys, a machine with a new key heard nothing of its peer for
/// minutes.
#[test]
fn made_up_keys_keep_a_host_neither_from_replying_nor_from_announcing() {
    let begun = Instant::now();
    let settings = Settings {
        own: name(0),
        static_peers: Vec::new(),
        capacity: 12_000,
    };
    let mut core = MembershipCore::new(settings, begun, fastrand::Rng::with_seed(7));
    let mut at = |seconds, input| {
        let mut effects = Vec::new();
        core.handle(begun + Duration::from_secs(seconds), input, &mut effects);
        effects
    };
    let heard = |n| {
        let datagram = datagram(n, DatagramKind::Announce, 1, 300);
        Input::Heard {
            datagram,
            from: address(n),
            mode: DeliveryMode::Group,
        }
    };
    for n in 2..6002 {
        at(1, heard(n));
    }
    let effects = at(10, Input::Tick);
    assert!(matches!(
        effects[..],
        [Effect::Send {
            kind: DatagramKind::Announce,
            interval: 5,
            ..
        }]
    ));
    at(11, heard(1));
    let effects = at(12, Input::Tick);
    assert!(
        matches!(effects[..], [Effect::Send { to: Destination::One(to), .. }] if to == address(1))
    );
}

/// Run with `--nocapture` to see the numbers.
#[test]
#[ignore = "slow: .ci/full long"]
fn a_thousand_peers_cost_one_of_them_little() {
    cost_one_of_them_little(1000);
}

#[test]
fn two_hundred_peers_cost_one_of_them_little() {
    cost_one_of_them_little(200);
}

fn cost_one_of_them_little(size: usize) {
    let mut group = Group::new(size);
    group.run(Duration::from_secs(10));
    assert!(
        group
            .cores
            .iter()
            .all(|core| core.peers().count() == size - 1)
    );
    let (received, sent) = group.take_most();
    println!("{size} peers that start at once, first 10 s: {received} bytes received, {sent} sent");
    let minutes = 5;
    group.run(Duration::from_secs(10 + 60 * minutes));
    let (received, sent) = group.take_most();
    let received = received / minutes as usize;
    let sent = sent / minutes as usize;
    println!("{size} peers, a minute: {received} bytes received, {sent} sent");
    assert!(
        group
            .cores
            .iter()
            .all(|core| core.peers().count() == size - 1)
    );
    assert!(received <= 60_000 && sent <= 1_000);
}
