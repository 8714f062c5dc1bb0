//! The scenario generated from a seed: machines, runs, tests and faults.

use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroU64};
use std::sync::LazyLock;
use std::time::Duration;

use ed25519_dalek::SigningKey;
use fastrand::Rng;
use flotilla_messages::{CaseId, Fingerprint, MutexGroup, Outcome, TestCase, TestEntry};
use flotilla_scheduler::CrossCheckPolicy;

/// True time in microseconds. The clock of each machine differs from it.
pub type Micros = u64;
pub const MILLI: Micros = 1000;
pub const SECOND: Micros = 1000 * MILLI;

const MAX_MACHINES: usize = 7;
/// The machine that all others approve, and that can run every test.
pub const ANCHOR: usize = 0;

/// The key of each machine.
pub static KEYS: LazyLock<[(SigningKey, Fingerprint); MAX_MACHINES]> = LazyLock::new(|| {
    std::array::from_fn(|machine| {
        let key = SigningKey::from_bytes(&[machine as u8; 32]);
        let fingerprint = Fingerprint::from_key(&key.verifying_key());
        (key, fingerprint)
    })
});

pub fn key(machine: usize) -> Fingerprint {
    KEYS[machine].1
}

pub fn address(machine: usize, port: u16) -> SocketAddr {
    ([10, 0, 0, machine as u8], port).into()
}

pub fn machine_at(to: SocketAddr) -> usize {
    (0..MAX_MACHINES)
        .find(|&machine| address(machine, to.port()) == to)
        .expect("an address in the room")
}

pub fn pick<T: Copy>(dice: &mut Rng, all: &[T]) -> T {
    all[dice.u32(..all.len() as u32) as usize]
}

pub fn one_in(dice: &mut Rng, times: u32) -> bool {
    dice.u32(..times) == 0
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Faults may outlast the runs. Runs that take too long are interrupted.
    Safety,
    /// All faults end. Runs must end by themselves, and the daemons must settle.
    Liveness,
    /// Each machine's owner starts a run, and some machines vanish for a while. The runs are timed.
    Office,
}

impl Mode {
    pub const ALL: [Self; 3] = [Self::Safety, Self::Liveness, Self::Office];
    pub const WITH_FAULTS: [Self; 2] = [Self::Safety, Self::Liveness];

    pub fn name(self) -> &'static str {
        match self {
            Self::Safety => "safety",
            Self::Liveness => "liveness",
            Self::Office => "office",
        }
    }
}

/// How a peer deceives its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lie {
    Reports(Outcome),
    /// The peer ignores withdrawals, answers twice, answers leases that it never had, and asks for
    /// huge credit.
    Babbles,
    /// The peer keeps its links alive, and its results to itself.
    Hoards,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    Delay,
    Loss,
    Reset,
    CableOut,
    Partition,
    OneWay,
    Restart,
    RestartNow,
    Kill,
    KillAll,
    PowerFailure,
    KillJobProcesses,
    Drain,
    FullDisk,
    DamagedBlob,
    Liar(Lie),
    FalseStatements,
    Revoke,
    ClockJump,
    Freeze,
    Interrupt,
}

impl FaultKind {
    pub const ALL: [(Self, &str); 24] = [
        (Self::Delay, "network: long delays"),
        (Self::Loss, "network: lost packets"),
        (Self::Reset, "network: connections reset"),
        (Self::CableOut, "network: a cable out"),
        (Self::Partition, "network: a partition"),
        (Self::OneWay, "network: one direction blocked"),
        (Self::Restart, "daemon: restart after draining"),
        (Self::RestartNow, "daemon: restart --now"),
        (Self::Kill, "daemon: killed"),
        (Self::KillAll, "daemon: all killed at once"),
        (Self::KillJobProcesses, "daemon: job processes killed"),
        (Self::Drain, "daemon: drain on"),
        (Self::PowerFailure, "machine: power failure"),
        (Self::FullDisk, "machine: full disk"),
        (Self::DamagedBlob, "machine: damaged blob"),
        (Self::ClockJump, "machine: the date jumps"),
        (Self::Freeze, "machine: frozen, then its clocks jump"),
        (
            Self::Liar(Lie::Reports(Outcome::Pass)),
            "liar: everything passes",
        ),
        (
            Self::Liar(Lie::Reports(Outcome::Fail)),
            "liar: everything fails",
        ),
        (Self::Liar(Lie::Babbles), "liar: results without a lease"),
        (Self::Liar(Lie::Hoards), "liar: no results"),
        (Self::FalseStatements, "liar: old and forged statements"),
        (Self::Revoke, "user: revokes a key"),
        (Self::Interrupt, "user: Ctrl-C"),
    ];
}

#[derive(Clone, Copy, Debug)]
pub struct Fault {
    pub kind: FaultKind,
    pub machine: usize,
    /// The second machine, for faults that have one.
    pub other: usize,
    pub lasts: Micros,
}

/// How a machine is connected to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Site {
    /// In the anchor's network.
    Lan,
    /// No datagram reaches it, or comes from it. It was paired with the anchor by address.
    Routed,
    /// The same, and nobody can connect to it.
    BehindNat,
}

#[derive(Debug)]
pub struct MachinePlan {
    pub site: Site,
    pub slots: u16,
    /// How many clients it serves at a time.
    pub places: NonZeroU16,
    /// The speed of its clocks, in thousandths.
    pub rate: u64,
    pub approves: Vec<usize>,
}

#[derive(Debug)]
pub struct RunPlan {
    pub machine: usize,
    pub start: Micros,
    pub tests: std::ops::Range<u64>,
    pub local_jobs: u16,
    /// Whether it names all machines by `--peer`, instead of asking its daemon.
    pub names_peers: bool,
    /// Whether those machines come as workers instead, each at its own time, and from behind any
    /// NAT.
    pub listens: bool,
    pub confirm: CrossCheckPolicy,
    pub reruns: u32,
    pub flaky_fails: bool,
    pub failure_limit: Option<NonZeroU64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nature {
    Passes,
    Fails,
    FailsAsExpected,
    Flaky,
    Hangs,
    /// The test fails on every peer.
    NeedsClient,
    KillsJobProcess,
    /// Other peers are unable to run it.
    NeedsAnchor,
}

#[derive(Clone, Copy, Debug)]
pub struct Test {
    pub id: CaseId,
    pub nature: Nature,
    pub length: Micros,
    pub heavy: bool,
    pub grouped: bool,
}

impl Test {
    pub fn entry(&self) -> TestEntry {
        let group = self.grouped.then(|| MutexGroup::named("group"));
        TestEntry {
            id: self.id,
            build: 0,
            suite: 0,
            slow: false,
            heavy: self.heavy,
            alone: false,
            serial: false,
            group,
            history_key: self.id.0,
            priority: None,
        }
    }

    pub fn expected(&self) -> Outcome {
        if self.nature == Nature::FailsAsExpected {
            Outcome::Fail
        } else {
            Outcome::Pass
        }
    }

    pub fn case(&self) -> TestCase {
        let mut case = TestCase::for_tests(&self.id.0.to_string());
        case.expectation.outcomes = vec![self.expected()];
        let group = self.grouped.then(|| "group".into());
        TestCase {
            heavy: self.heavy,
            group,
            timeout: Duration::from_secs(20),
            args: Vec::new(),
            ..case
        }
    }
}

pub struct Plan {
    pub mode: Mode,
    /// Whether runs use their daemons and peers.
    pub has_network: bool,
    /// For what is decided on the way.
    pub seed: u64,
    /// The longest usual time between two machines.
    pub latency: Micros,
    /// The longest time between two actors.
    pub jitter: Micros,
    pub machines: Vec<MachinePlan>,
    pub runs: Vec<RunPlan>,
    /// The tests of all runs, by their ids.
    pub tests: Vec<Test>,
    pub faults: Vec<(Micros, Fault)>,
}

impl Plan {
    pub fn new(seed: u64, mode: Mode) -> Self {
        let dice = &mut Rng::with_seed(seed);
        let latency = pick(dice, &[1, 5, 80]) * MILLI;
        let jitter = pick(dice, &[0, 200, 10 * MILLI]);
        let (runs, tests, faults) = Default::default();
        let mut plan = Self {
            mode,
            has_network: true,
            seed: dice.u64(..),
            latency,
            jitter,
            machines: machines(dice),
            runs,
            tests,
            faults,
        };
        if mode == Mode::Office {
            plan.add_owners(dice);
            for _ in 0..dice.u32(..3) {
                plan.add_absence(dice);
            }
            return plan;
        }
        (0..pick(dice, &[1, 1, 2, 3])).for_each(|_| plan.add_run(dice));
        // A few kinds in each history meet more often than all of them would.
        let kinds = [(); 3].map(|()| pick(dice, &FaultKind::ALL).0);
        (0..dice.u32(..10)).for_each(|_| plan.add_fault(pick(dice, &kinds), dice));
        plan
    }

    pub fn test(&self, id: CaseId) -> Test {
        self.tests[id.0 as usize]
    }

    /// Whether a run on this machine can count on the anchor: nothing happens for which a peer is
    /// given up for good.
    pub fn has_anchor(&self, client: usize) -> bool {
        let spoils = |Fault {
                          kind,
                          machine,
                          other,
                          ..
                      }| match kind {
            FaultKind::FullDisk | FaultKind::Liar(_) => machine == ANCHOR,
            FaultKind::Revoke => [(client, ANCHOR), (ANCHOR, client)].contains(&(machine, other)),
            _ => false,
        };
        self.mode == Mode::Liveness && !self.faults.iter().any(|(_, fault)| spoils(*fault))
    }

    /// Whether datagrams pass between two machines.
    pub fn share_lan(&self, one: usize, other: usize) -> bool {
        self.machines[one].site == Site::Lan && self.machines[other].site == Site::Lan
    }

    /// Whether a machine must find another in the end. Hints come through the anchor, which a
    /// revocation may prevent.
    pub fn must_find(&self, who: usize, whom: usize) -> bool {
        let revokes = self
            .faults
            .iter()
            .any(|(_, it)| it.kind == FaultKind::Revoke);
        self.share_lan(who, whom) || (self.machines[whom].site != Site::BehindNat && !revokes)
    }

    /// Connects all machines, and gives each a run that can use all of its slots.
    fn add_owners(&mut self, dice: &mut Rng) {
        let count = self.machines.len();
        for own in 0..count {
            self.add_run(dice);
            let machine = &mut self.machines[own];
            machine.site = Site::Lan;
            machine.approves = (0..count).filter(|other| *other != own).collect();
            self.runs[own] = RunPlan {
                machine: own,
                tests: self.runs[own].tests.clone(),
                local_jobs: machine.slots,
                names_peers: false,
                listens: false,
                confirm: CrossCheckPolicy::On,
                // Otherwise flaky tests would change the work from one play to the next.
                reruns: 0,
                failure_limit: None,
                ..self.runs[own]
            };
        }
        for test in &mut self.tests {
            test.nature = if one_in(dice, 20) {
                Nature::Flaky
            } else {
                Nature::Passes
            };
        }
    }

    fn add_run(&mut self, dice: &mut Rng) {
        use Nature::*;
        let (most, longest) = pick(
            dice,
            &[
                (50, 20 * MILLI),
                (36, SECOND),
                (20, 3 * SECOND),
                (8, 9 * SECOND),
            ],
        );
        let odd = [(); 2].map(|()| {
            pick(
                dice,
                &[
                    Passes,
                    Passes,
                    Fails,
                    FailsAsExpected,
                    Flaky,
                    Hangs,
                    NeedsClient,
                    KillsJobProcess,
                    NeedsAnchor,
                ],
            )
        });
        let first = self.tests.len() as u64;
        let constrained = one_in(dice, 3);
        let tests = first..first + dice.u64(..=most);
        self.tests.extend(tests.clone().map(|id| Test {
            id: CaseId(id),
            nature: if one_in(dice, 8) {
                pick(dice, &odd)
            } else {
                Passes
            },
            length: dice.u64(1..longest),
            heavy: constrained && one_in(dice, 6),
            grouped: constrained && one_in(dice, 6),
        }));
        let names_peers = one_in(dice, 3);
        self.runs.push(RunPlan {
            machine: dice.u32(1..self.machines.len() as u32) as usize,
            start: dice.u64(SECOND..4 * SECOND),
            tests,
            local_jobs: pick(dice, &[0, 0, 0, 1, 2]),
            names_peers,
            listens: names_peers && dice.bool(),
            confirm: pick(
                dice,
                &[
                    CrossCheckPolicy::On,
                    CrossCheckPolicy::Local,
                    CrossCheckPolicy::Off,
                ],
            ),
            reruns: pick(dice, &[0, 0, 1, 2]),
            flaky_fails: dice.bool(),
            failure_limit: NonZeroU64::new(pick(dice, &[0, 0, 0, 0, 1, 3])),
        });
    }

    /// Takes a machine off the network, like a laptop whose lid is closed and opened again.
    fn add_absence(&mut self, dice: &mut Rng) {
        let machine = dice.u32(..self.machines.len() as u32) as usize;
        let fault = Fault {
            kind: FaultKind::CableOut,
            machine,
            other: machine,
            lasts: dice.u64(SECOND..30 * SECOND),
        };
        self.faults.push((dice.u64(2 * SECOND..10 * SECOND), fault));
    }

    fn add_fault(&mut self, kind: FaultKind, dice: &mut Rng) {
        let count = self.machines.len() as u32;
        let machine = dice.u32(..count);
        let other = (machine + dice.u32(1..count)) % count;
        let at = match self.faults.last() {
            Some((last, _)) if one_in(dice, 3) => last + dice.u64(..4 * self.latency),
            _ => {
                let within = pick(dice, &[1, 4, 12]) * SECOND;
                self.runs[0].start + dice.u64(..within)
            }
        };
        let longest = if self.mode == Mode::Safety && one_in(dice, 5) {
            1000
        } else {
            pick(dice, &[1, 5, 18])
        };
        let lasts = dice.u64(1..longest * SECOND);
        self.faults.push((
            at,
            Fault {
                kind,
                machine: machine as usize,
                other: other as usize,
                lasts,
            },
        ));
    }
}

/// Machines that do not approve each other trust each other through the anchor. Nobody approves a
/// stranger.
fn machines(dice: &mut Rng) -> Vec<MachinePlan> {
    // Only a large room leaves peers in reserve, but it costs ten small ones.
    let count = if one_in(dice, 40) {
        MAX_MACHINES
    } else {
        pick(dice, &[2, 3, 3, 3, 4])
    };
    let known = count - usize::from(count > 3 && one_in(dice, 3));
    let sites: &[Site] = if dice.bool() {
        &[Site::Lan]
    } else {
        &[Site::Lan, Site::Routed, Site::Routed, Site::BehindNat]
    };
    let machine = |own| MachinePlan {
        site: if own == ANCHOR {
            Site::Lan
        } else {
            pick(dice, sites)
        },
        slots: dice.u16(1..=4),
        places: NonZeroU16::MIN.saturating_add(pick(dice, &[0, 1, 15, 15])),
        rate: dice.u64(950..=1050),
        approves: (0..known)
            .filter(|&other| other != own && (own == ANCHOR || other == ANCHOR || dice.bool()))
            .collect(),
    };
    (0..count).map(machine).collect()
}
