//! Runs all pure cores together in simulated rooms with faults, and checks invariants: see
//! `tests/README.md`.
//!
//! A seed generates a [`plan`]: machines, runs, tests and faults. A [`world`] plays it step by step
//! in a [`room`] with simulated time, where daemons and runners are the real cores, wired as their
//! actors wire them. The [`audit`] checks the invariants of runs, and the [`ledger`] those of
//! trust.

mod audit;
mod daemon;
mod ledger;
mod network;
mod office;
mod plan;
mod pool;
mod room;
mod runner;
mod step;
mod work;
mod world;

use std::ops::Range;
use std::panic::catch_unwind;
use std::process::ExitCode;
use std::time::Instant;

use rayon::prelude::*;

use plan::{FaultKind, Mode, Plan};
use room::Tally;
use world::World;

const COMMAND: &str = "cargo run --release -p flotilla-simulator -- histories";
/// The seeds that `cargo test` tries.
const DEFAULT_COUNT: u64 = 500;
const MAX_SHOWN: usize = 20;

/// Which histories to simulate.
pub struct Options {
    first: u64,
    count: u64,
    /// `None`: one of those with faults, by the seed.
    mode: Option<Mode>,
    replay: Option<u64>,
}

impl Options {
    /// Returns `None` if the words are not understood.
    pub fn parse(mut words: impl Iterator<Item = String>) -> Option<Self> {
        let mut options = Self {
            first: 0,
            count: DEFAULT_COUNT,
            mode: None,
            replay: None,
        };
        while let Some(name) = words.next() {
            match (name.as_str(), words.next()?.as_str()) {
                ("--first", seed) => options.first = seed.parse().ok()?,
                ("--count", count) => options.count = count.parse().ok()?,
                ("--replay", seed) => options.replay = Some(seed.parse().ok()?),
                ("--mode", name) => {
                    options.mode = Some(Mode::ALL.into_iter().find(|mode| mode.name() == name)?);
                }
                _ => return None,
            }
        }
        Some(options)
    }
}

/// Plays one history. Panics at the first violation.
fn play(seed: u64, mode: Mode, trace: bool) -> Tally {
    let (tally, timings) = World::new(Plan::new(seed, mode), trace).run();
    if mode == Mode::Office {
        office::check_promise(seed, &timings);
    }
    tally
}

/// What some histories have shown.
#[derive(Debug, Default, PartialEq)]
struct Findings {
    tally: Tally,
    /// Each with its replay command, in the order of the seeds.
    violations: Vec<String>,
}

impl Findings {
    fn from_seed(seed: u64, mode: Option<Mode>, trace: bool) -> Self {
        let mode = mode.unwrap_or(Mode::WITH_FAULTS[(seed % 2) as usize]);
        match catch_unwind(|| play(seed, mode, trace)) {
            Ok(tally) => Self {
                tally,
                ..Self::default()
            },
            Err(panic) => {
                let text = panic.downcast_ref::<String>().map(String::as_str);
                let text = text
                    .or(panic.downcast_ref::<&str>().copied())
                    .unwrap_or("a panic");
                let violation = format!(
                    "seed {seed}: {text}\n  {COMMAND} --mode {} --replay {seed}",
                    mode.name()
                );
                Self {
                    violations: vec![violation],
                    ..Self::default()
                }
            }
        }
    }

    fn from_seeds(seeds: Range<u64>, mode: Option<Mode>) -> Self {
        seeds
            .into_par_iter()
            .map(|seed| Self::from_seed(seed, mode, false))
            .reduce(Self::default, Self::merge)
    }

    fn merge(mut self, other: Self) -> Self {
        for (what, count) in other.tally {
            *self.tally.entry(what).or_default() += count;
        }
        self.violations.extend(other.violations);
        self
    }

    fn print(&self) {
        // A fault that never struck is worth a line too.
        let mut tally: Tally = FaultKind::ALL
            .iter()
            .map(|(_, name)| ((world::FAULTS, *name), 0))
            .collect();
        tally.extend(&self.tally);
        let mut last = "";
        for ((heading, what), count) in tally {
            if std::mem::replace(&mut last, heading) != heading {
                println!("{heading}");
            }
            println!("{count:>12}  {what}");
        }
        self.violations
            .iter()
            .take(MAX_SHOWN)
            .for_each(|violation| println!("{violation}"));
    }
}

/// Simulates histories and prints what happened in them. Fails if one violates an invariant.
pub fn check(options: Options) -> ExitCode {
    let Options {
        first,
        count,
        mode,
        replay,
    } = options;
    let findings = if let Some(seed) = replay {
        Findings::from_seed(seed, mode, true)
    } else {
        // Violations are listed at the end; a replay shows where they are raised.
        std::panic::set_hook(Box::new(|_| {}));
        let begun = Instant::now();
        let findings = Findings::from_seeds(first..first.saturating_add(count), mode);
        findings.print();
        let violations = findings.violations.len();
        let seconds = begun.elapsed().as_secs_f64();
        println!(
            "{count} histories from seed {first}: {violations} with a violation, in {seconds:.1} s"
        );
        findings
    };
    ExitCode::from(u8::from(!findings.violations.is_empty()))
}

#[test]
fn histories_with_every_fault_and_every_ending_violate_no_invariant() {
    let findings = Findings::from_seeds(0..DEFAULT_COUNT, None);
    findings.print();
    assert_eq!(findings.violations.len(), 0);
    let kinds = |heading| {
        findings
            .tally
            .keys()
            .filter(|(of, _)| *of == heading)
            .count()
    };
    assert_eq!(
        (kinds(world::FAULTS), kinds(audit::ENDINGS)),
        (FaultKind::ALL.len(), 9)
    );
}

#[test]
fn other_owners_hardly_slow_a_run_down() {
    // Only about one office in a hundred loses a machine at a moment that could break the promise.
    let findings = Findings::from_seeds(0..200, Some(Mode::Office));
    findings.print();
    assert_eq!(findings.violations.len(), 0);
    assert!(findings.tally[&(audit::VERDICTS, "from a peer")] > 100);
}

#[test]
fn a_seed_gives_the_same_history_each_time() {
    assert_eq!(
        Findings::from_seeds(0..20, None),
        Findings::from_seeds(0..20, None)
    );
}
