//! Many consecutive runs with random faults. Checks that nothing is lost, nothing is left behind,
//! and the fleet recovers after each run.
//!
//! ```sh
//! FLOTILLA_CHAOS_RUNS=50 FLOTILLA_CHAOS_SEED=7 FLOTILLA_CHAOS_FLEETS=4 \
//!   cargo test --test machines faults::chaos -- --ignored --nocapture
//! ```
//!
//! `FLOTILLA_CHAOS_RUNS` defaults to 2. `FLOTILLA_CHAOS_FLEETS` spreads the runs over concurrent
//! fleets. `FLOTILLA_CHAOS_WITH=Sleep,Slow` skips the seeds that lack one of these faults.
//!
//! For each run, the test prints the seed, the faults and the number of verdicts, in total and per
//! machine. The same seed injects the same faults after the same number of verdicts, but the
//! machines may react differently.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::fleet::{Fleet, damage_store, freeze, kill_and_start, kill_job_processes};
use super::run::{Ended, Known, LISTEN, Run, SECRET, Worker};
use super::wire::Lossy;
use support::bridge::Host;
use support::until;

/// Number of tests in a run.
const TESTS: usize = 120;
/// Number of runs, unless `FLOTILLA_CHAOS_RUNS` sets it.
const RUNS: u64 = 2;
/// Ends the search for seeds with faults that do not exist, or never meet.
const MAX_SEEDS: u64 = 10_000_000;
/// Size of each peer's disk in MiB.
const DISK: u32 = 24;
/// Longer than a link survives.
const OUTAGE: Duration = Duration::from_secs(12);

/// A fault that may happen during a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// SIGKILL of a peer.
    Kill(usize),
    /// SIGKILL of a peer, which is started again at once.
    Reboot(usize),
    /// A peer ends in order, and is started again.
    Restart(usize),
    /// A peer is frozen until the run is over.
    Freeze(usize),
    /// A peer is frozen until it is suspected.
    Pause(usize),
    /// A peer's cable is unplugged until the run is over.
    Cut(usize),
    /// A peer's cable is unplugged until the peer is suspected.
    Flicker(usize),
    /// A peer's disk is full.
    Fill(usize),
    /// A peer drains until the run is over.
    Drain(usize),
    /// SIGKILL of a peer's job processes.
    KillJob(usize),
    /// The files in a peer's store are cut or have a flipped bit, from the beginning.
    Damage(usize),
    /// SIGKILL of all peers, which are started again at once.
    RebootAll,
    /// `restart --now` of one peer after the other.
    RestartAll,
    /// The runner's own cable is unplugged for [`OUTAGE`].
    Outage,
    /// `--local-jobs 0`.
    PeersOnly,
    /// All cables are slow and lossy, from the beginning.
    Slow,
    /// SIGKILL of the daemon on the runner's machine.
    Alone,
    /// Another runner at the same time, from the beginning.
    Rival,
    /// The runner's own cable is unplugged until the run is over.
    Island,
    /// The runner is frozen until its peers have given it up.
    Sleep,
    /// Two workers join, from the machines of the first two peers, and one of them is killed this
    /// many verdicts later.
    Workers(usize),
    /// SIGKILL of the runner.
    Runner,
}

impl Fault {
    fn thrown(dice: &mut fastrand::Rng) -> Self {
        let peer = dice.usize(..4);
        match dice.u8(..24) {
            0 => Self::Kill(peer),
            1 => Self::Reboot(peer),
            2 => Self::Restart(peer),
            3 => Self::Freeze(peer),
            4 => Self::Pause(peer),
            5 => Self::Cut(peer),
            6 => Self::Flicker(peer),
            7 => Self::Fill(peer),
            8 => Self::Slow,
            9 => Self::Alone,
            10 => Self::Rival,
            11 => Self::Island,
            12 => Self::Sleep,
            13 => Self::Drain(peer),
            14 => Self::KillJob(peer),
            15 => Self::Damage(peer),
            16 => Self::RebootAll,
            17 => Self::RestartAll,
            18 => Self::Outage,
            19 => Self::Runner,
            _ => Self::Workers(dice.usize(..30)),
        }
    }

    /// Returns the peer that the fault happens to.
    fn peer(self) -> Option<usize> {
        match self {
            Self::Kill(peer)
            | Self::Reboot(peer)
            | Self::Restart(peer)
            | Self::Freeze(peer)
            | Self::Pause(peer)
            | Self::Cut(peer)
            | Self::Flicker(peer)
            | Self::Drain(peer)
            | Self::KillJob(peer)
            | Self::Damage(peer)
            | Self::Fill(peer) => Some(peer),
            _ => None,
        }
    }

    /// Whether the fault cannot happen in one run with the other.
    fn excludes(self, other: Self) -> bool {
        match self {
            _ if self == other => true,
            Self::RebootAll | Self::RestartAll => other.peer().is_some(),
            Self::Workers(_) => matches!(other, Self::Workers(_)),
            Self::Island => matches!(other, Self::Outage | Self::PeersOnly),
            _ => self.peer().is_some() && self.peer() == other.peer(),
        }
    }
}

/// Returns up to three faults, each with the number of verdicts after which it happens; none after
/// the runner is killed. Half of the runs also have no local jobs.
fn plan(dice: &mut fastrand::Rng) -> Vec<(usize, Fault)> {
    let mut plan = Vec::from_iter(dice.bool().then_some((0, Fault::PeersOnly)));
    for _ in 0..dice.usize(1..=3) {
        let fault = Fault::thrown(dice);
        if !plan
            .iter()
            .any(|&(_, other)| fault.excludes(other) || other.excludes(fault))
        {
            plan.push((dice.usize(5..70), fault));
        }
    }
    plan.sort();
    if let Some(end) = plan.iter().position(|(_, fault)| *fault == Fault::Runner) {
        plan.truncate(end + 1);
    }
    plan
}

/// A run with its planned faults.
struct Scene<'a> {
    fleet: &'a Fleet,
    known: &'a Known,
    plan: Vec<(usize, Fault)>,
    seed: u64,
}

impl Scene<'_> {
    fn has(&self, fault: Fault) -> bool {
        self.plan.iter().any(|(_, planned)| *planned == fault)
    }

    fn peer(&self, number: usize) -> &Host {
        &self.fleet.peers[number]
    }

    /// Plays the scene. Returns the end of the run, and of its rival.
    fn play(&self, rival: &Known) -> (Option<Ended>, Option<Ended>) {
        let slow = self
            .has(Fault::Slow)
            .then(|| Lossy::new(&self.fleet.bridge, &self.fleet.all(), 100, 1.0, self.seed));
        if slow.is_some() {
            // Laying the slow cables cuts the links for a moment, and a run without any executor
            // does not start.
            self.fleet
                .peers
                .iter()
                .for_each(|peer| self.fleet.until_usable(peer));
        }
        for peer in (0..4).filter(|peer| self.has(Fault::Damage(*peer))) {
            damage_store(self.peer(peer), self.seed);
        }
        let jobs = if self.has(Fault::PeersOnly) {
            "--local-jobs=0"
        } else {
            "--local-jobs=1"
        };
        let mut args = vec![jobs];
        if self
            .plan
            .iter()
            .any(|(_, fault)| matches!(fault, Fault::Workers(_)))
        {
            args.push(LISTEN);
        }
        let mut run = Run::start(&self.fleet.own, self.known, &args);
        let mut workers = Vec::new();
        let rival = self
            .has(Fault::Rival)
            .then(|| Run::start(&self.fleet.own, rival, &["mjsunit/pass*"]));
        for (verdicts, fault) in &self.plan {
            // If the run is over before that, the fault happens to an idle fleet.
            run.reaches(|run| run.verdicts() >= *verdicts);
            self.happen(*fault, &mut run, &mut workers);
        }
        let ended = run.end();
        let ended = (!self.has(Fault::Runner)).then_some(ended);
        let rival = rival.map(Run::end);
        drop(workers);
        drop(slow);
        for (_, fault) in &self.plan {
            self.repair(*fault);
        }
        (ended, rival)
    }

    fn happen(&self, fault: Fault, run: &mut Run, workers: &mut Vec<Worker>) {
        let fleet = self.fleet;
        // Only visible while the daemon on the runner's machine runs and is connected.
        let suspected = |peer: &Host| {
            if !self.has(Fault::Alone) && !self.has(Fault::Island) {
                until("it is suspected", || fleet.own.sees(peer)["link"] != "up");
            }
        };
        match fault {
            Fault::Kill(peer) => self.peer(peer).machine.send(Signal::KILL),
            Fault::Reboot(peer) => kill_and_start(&fleet.peers[peer..=peer]),
            Fault::RebootAll => kill_and_start(&fleet.peers),
            Fault::RestartAll => fleet.restart_peers(&["--now"]),
            Fault::Drain(peer) => drop(self.peer(peer).done(&["drain", "on"])),
            Fault::KillJob(peer) => kill_job_processes(self.peer(peer)),
            Fault::Outage => {
                fleet.bridge.plug(&fleet.own.name, false);
                run.within(OUTAGE);
                fleet.bridge.plug(&fleet.own.name, true);
            }
            Fault::Restart(peer) => {
                self.peer(peer).done(&["stop"]);
                self.peer(peer).start();
            }
            Fault::Freeze(peer) => freeze(self.peer(peer), true),
            Fault::Pause(peer) => {
                freeze(self.peer(peer), true);
                suspected(self.peer(peer));
                freeze(self.peer(peer), false);
            }
            Fault::Cut(peer) => fleet.bridge.plug(&self.peer(peer).name, false),
            Fault::Flicker(peer) => {
                fleet.bridge.plug(&self.peer(peer).name, false);
                suspected(self.peer(peer));
                fleet.bridge.plug(&self.peer(peer).name, true);
            }
            Fault::Fill(peer) => fleet.disks[peer].fill(),
            Fault::Alone => fleet.own.machine.send(Signal::KILL),
            Fault::Island => fleet.bridge.plug(&fleet.own.name, false),
            Fault::Sleep => {
                run.freeze(true);
                // A frozen or dead peer does not become free before it is repaired.
                let keeps_busy = |other: Fault| {
                    other.peer().is_some() || matches!(other, Fault::Rival | Fault::RebootAll)
                };
                if !self.plan.iter().any(|(_, other)| keeps_busy(*other)) {
                    fleet.until_free();
                }
                run.freeze(false);
            }
            Fault::Workers(later) => {
                let start = |peer| Worker::start(&self.peer(peer).namespace, &fleet.own, SECRET);
                workers.extend([start(0), start(1)]);
                let verdicts = run.verdicts() + later;
                // A run that an earlier fault has frozen or cut off may get no further.
                while run.verdicts() < verdicts && run.has_news(Duration::from_secs(1)) {}
                workers.pop();
            }
            Fault::Runner => run.kill(),
            Fault::Slow | Fault::Rival | Fault::Damage(_) | Fault::PeersOnly => {}
        }
    }

    fn repair(&self, fault: Fault) {
        match fault {
            Fault::Kill(peer) => self.peer(peer).start_again(),
            Fault::Freeze(peer) => freeze(self.peer(peer), false),
            Fault::Cut(peer) => self.fleet.bridge.plug(&self.peer(peer).name, true),
            Fault::Fill(peer) => self.fleet.disks[peer].clear(),
            Fault::Island => self.fleet.bridge.plug(&self.fleet.own.name, true),
            Fault::Drain(peer) => drop(self.peer(peer).done(&["drain", "off"])),
            Fault::Alone => self.fleet.own.start_again(),
            _ => {}
        }
    }
}

fn setting(name: &str) -> Option<u64> {
    std::env::var(name)
        .ok()
        .map(|value| value.parse().expect(name))
}

/// Plays the run of this seed, checks it and the fleet, and returns the number of verdicts.
fn checked_run(fleet: &Fleet, known: &Known, rival: &Known, seed: u64) -> usize {
    let begun = Instant::now();
    let scene = Scene {
        fleet,
        known,
        plan: plan(&mut fastrand::Rng::with_seed(seed)),
        seed,
    };
    let (ended, second) = scene.play(rival);
    match &ended {
        Some(ended) if scene.has(Fault::PeersOnly) => ended.is_right_on_peers_only(known),
        Some(ended) => ended.is_right(known),
        None => {}
    }
    if let Some(second) = &second {
        assert_eq!(
            (second.status.code(), second.verdicts.len()),
            (Some(0), TESTS / 3),
            "{second:#?}"
        );
    }
    let ran = begun.elapsed();
    until("no process is left", || rival.tree.processes().is_empty());
    fleet.is_well(known);
    let ends = || ended.iter().chain(&second);
    let verdicts = ends().map(|ended| ended.verdicts.len()).sum();
    let places = Vec::from_iter(ends().map(|ended| &ended.places));
    let well = begun.elapsed();
    println!(
        "seed {seed}: {:?}: {verdicts} verdicts, {places:?}; {ran:.1?}, well after {well:.1?}",
        scene.plan
    );
    verdicts
}

/// Plays runs until no seed is left, on a new fleet after each failure. Returns each run's number
/// of verdicts, or its seed if it failed.
fn series(next_seed: impl Fn() -> Option<u64>) -> Vec<Result<usize, u64>> {
    let mut results = Vec::new();
    loop {
        let fleet = Fleet::with_disks(&[Some(DISK); 4]);
        // From now on, these peers are found by their addresses alone.
        for name in ["p3", "p4"] {
            fleet.bridge.drop_datagrams(name);
        }
        let known = Known::mixed(TESTS).with_large_file();
        let rival = Known::of(TESTS / 3, "sleep 0.1");
        loop {
            let Some(seed) = next_seed() else {
                return results;
            };
            let result = catch_unwind(AssertUnwindSafe(|| {
                checked_run(&fleet, &known, &rival, seed)
            }));
            results.push(result.as_ref().copied().map_err(|_| seed));
            if result.is_err() {
                println!(
                    "seed {seed} FAILED: {:?}",
                    plan(&mut fastrand::Rng::with_seed(seed))
                );
                break;
            }
        }
    }
}

#[test]
#[ignore = "needs root, namespaces, python3, nft"]
fn many_runs_with_random_faults_lose_nothing() {
    let first = setting("FLOTILLA_CHAOS_SEED").unwrap_or(0);
    let wanted = std::env::var("FLOTILLA_CHAOS_WITH").unwrap_or_default();
    let is_wanted = |seed: &u64| {
        let faults = format!("{:?}", plan(&mut fastrand::Rng::with_seed(*seed)));
        wanted.split(',').all(|fault| faults.contains(fault))
    };
    let runs = setting("FLOTILLA_CHAOS_RUNS").unwrap_or(RUNS) as usize;
    let seeds = Mutex::new((first..first + MAX_SEEDS).filter(is_wanted).take(runs));
    let one_fleet = || series(|| seeds.lock().unwrap().next());
    let results = std::thread::scope(|scope| {
        let others: Vec<_> = (1..setting("FLOTILLA_CHAOS_FLEETS").unwrap_or(1))
            .map(|_| scope.spawn(one_fleet))
            .collect();
        let mut results = one_fleet();
        results.extend(others.into_iter().flat_map(|other| other.join().unwrap()));
        results
    });
    println!(
        "{} runs from seed {first}, {} verdicts",
        results.len(),
        results.iter().flatten().sum::<usize>()
    );
    let failed: Vec<u64> = results.into_iter().filter_map(Result::err).collect();
    assert!(
        failed.is_empty(),
        "to repeat one of {failed:?}: FLOTILLA_CHAOS_RUNS=1 FLOTILLA_CHAOS_SEED=..."
    );
}
