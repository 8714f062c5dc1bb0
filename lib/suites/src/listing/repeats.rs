//! Repeats and shuffles tests: the number of rounds, and the name and seed for each round.

use std::num::NonZeroU32;

use flotilla_messages::{CommandArg, RepeatCount, TestCase, TestEntry, TestName};

/// The lowest bit of a [`CaseId`]'s product and round. The bits below it are the id within the
/// tree.
pub(crate) const TREE_BITS: u32 = 48;
/// The maximum number of products times rounds that an id has room for.
pub const MAX_RUNS: u32 = 1 << (u64::BITS - TREE_BITS);

/// The number of times that each test runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RepeatSettings {
    /// Each test runs once.
    #[default]
    Once,
    /// Each test runs this many times with the same seed (`--stress`, and
    /// `--random-seed-stress-count` with `--random-seed`).
    Same(NonZeroU32),
    /// Each test runs this many times, with a new seed each time (`--random-seed-stress-count`).
    Seeds(NonZeroU32),
    /// Tests run with new seeds until the run is stopped or two million tests have been listed
    /// (`--random-seed-stress-count=0`).
    Endless,
    /// As [`Self::Endless`], but always with the same seed (`--random-seed-stress-count=0` with
    /// `--random-seed`).
    EndlessSame,
}

impl RepeatSettings {
    /// Returns the repeats that a run's header describes.
    pub fn from_rounds(rounds: Option<RepeatCount>) -> Self {
        match rounds.map(|rounds| (rounds.count.and_then(NonZeroU32::new), rounds.seeds)) {
            None => Self::Once,
            Some((Some(count), false)) => Self::Same(count),
            Some((Some(count), true)) => Self::Seeds(count),
            Some((None, false)) => Self::EndlessSame,
            Some((None, true)) => Self::Endless,
        }
    }

    pub(crate) fn rounds(self, build_matrix: u32) -> u32 {
        match self {
            Self::Once => 1,
            Self::Same(count) | Self::Seeds(count) => count.get(),
            Self::Endless | Self::EndlessSame => MAX_RUNS / build_matrix.max(1),
        }
    }

    /// Whether rounds continue until the run is stopped.
    pub(crate) fn is_endless(self) -> bool {
        matches!(self, Self::Endless | Self::EndlessSame)
    }

    /// Whether each round has a different seed.
    pub fn varies_seed(self) -> bool {
        matches!(self, Self::Seeds(_) | Self::Endless)
    }

    /// Returns the seed of a round. `first` is the run's seed.
    pub(crate) fn seed(self, first: i64, round: u32) -> i64 {
        if self.varies_seed() {
            seed_of(first, round)
        } else {
            first
        }
    }

    /// Whether a test may run more than once.
    pub fn is_several(self) -> bool {
        !matches!(self.rounds(1), 0 | 1)
    }

    /// Returns the label that distinguishes a test's run in this round from its runs in other
    /// rounds.
    pub(crate) fn label(self, round: u32, seed: i64) -> Option<String> {
        match self {
            Self::Same(count) if count.get() > 1 => Some(format!("run {} of {count}", round + 1)),
            Self::Seeds(count) if count.get() > 1 => Some(format!("seed {seed}")),
            Self::Endless => Some(format!("seed {seed}")),
            Self::EndlessSame => Some(format!("run {}", round + 1)),
            Self::Once | Self::Same(_) | Self::Seeds(_) => None,
        }
    }

    /// Returns the name that all runs of a test share.
    #[must_use]
    pub fn shared_name(self, name: &TestName) -> TestName {
        let mut shared = name.clone();
        if self.is_several()
            && let Some(detail) = shared.detail.take()
        {
            shared.detail = detail
                .rsplit_once(", ")
                .map(|(before, _)| before.to_owned());
        }
        shared
    }
}

/// Returns the seed of a 0-based round. Round 0 uses the run's seed, so that it matches a run
/// without repeats. The seeds of later rounds are derived from it and are never 0, which engines
/// treat as no seed. V8 draws each seed at random (V8 13.8 testproc/seed.py).
pub fn seed_of(first: i64, round: u32) -> i64 {
    if round == 0 {
        return first;
    }
    // Seeds of neighboring rounds are unrelated, which matters to engines with simple generators.
    let stepped = first
        .cast_unsigned()
        .wrapping_add(u64::from(round).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    match (mixed(stepped) >> 32) as i32 {
        0 => 1,
        seed => i64::from(seed),
    }
}

/// Scrambles a number so that neighboring inputs give unrelated outputs (the last step of
/// SplitMix64).
pub(crate) fn mixed(number: u64) -> u64 {
    let mut mixed = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}

/// Replaces the random seed `from` with `to` in a case, including in its seed flags.
pub fn reseed(case: &mut TestCase, from: i64, to: i64) {
    if from == to {
        return;
    }
    for arg in &mut case.args {
        if let CommandArg::Text(text) = arg
            && let Some((option, value)) = text.split_once('=')
            && matches!(option, "--random-seed" | "--gtest_random_seed")
            && value == from.to_string()
        {
            *text = format!("{option}={to}");
        }
    }
    case.random_seed = case.random_seed.map(|_| to);
}

/// Returns the entries of each round in a random order. Each round is listed completely before its
/// first test.
///
/// A test's position depends on the seed, the round and the test's id, but not on the other tests,
/// so two tests keep their relative order if others are excluded. A test that fails only after
/// another one can therefore be found by bisection. `round_of` returns an entry's round; the
/// entries of a round must be consecutive.
pub fn shuffled<'a>(
    entries: impl Iterator<Item = TestEntry> + Send + 'a,
    seed: u32,
    round_of: impl Fn(&TestEntry) -> u32 + Send + 'a,
) -> impl Iterator<Item = TestEntry> + Send + 'a {
    let mut entries = entries.peekable();
    let rounds = std::iter::from_fn(move || {
        let first = entries.next()?;
        let number = round_of(&first);
        let salt = mixed(u64::from(seed) << 32 | u64::from(number));
        let mut all = vec![first];
        while let Some(entry) = entries.next_if(|entry| round_of(entry) == number) {
            all.push(entry);
        }
        all.sort_unstable_by_key(|entry| (mixed(entry.history_key ^ salt), entry.id));
        Some(all)
    });
    rounds.flatten()
}

#[cfg(test)]
mod tests {
    use flotilla_messages::CaseId;

    use super::*;

    fn entries(count: u64) -> impl Iterator<Item = TestEntry> + Clone + Send {
        let entry = |id| TestEntry {
            id: CaseId(id),
            build: 0,
            suite: 0,
            slow: false,
            heavy: false,
            alone: false,
            serial: false,
            group: None,
            history_key: mixed(id % 100),
            priority: None,
        };
        (0..count).map(entry)
    }

    fn order(entries: impl Iterator<Item = TestEntry> + Send, seed: u32) -> Vec<u64> {
        shuffled(entries, seed, |entry| (entry.id.0 / 100) as u32)
            .map(|entry| entry.id.0)
            .collect()
    }

    #[test]
    fn a_seed_repeats_the_order_and_another_one_does_not() {
        let first = order(entries(100), 7);
        assert_eq!(order(entries(100), 7), first);
        assert_ne!(order(entries(100), 8), first);
        let mut sorted = first.clone();
        sorted.sort_unstable();
        assert!(sorted == (0..100).collect::<Vec<_>>() && sorted != first);
    }

    #[test]
    fn tests_keep_their_order_if_others_are_left_out() {
        let is_even = |id: &u64| id.is_multiple_of(2);
        let all: Vec<u64> = order(entries(100), 7).into_iter().filter(is_even).collect();
        assert_eq!(
            order(entries(100).filter(|entry| is_even(&entry.id.0)), 7),
            all
        );
    }

    #[test]
    fn each_round_has_an_order_of_its_own_and_follows_the_one_before() {
        let all = order(entries(200), 7);
        let (one, two) = all.split_at(100);
        assert!(one.iter().all(|id| *id < 100) && two.iter().all(|id| *id >= 100));
        assert_ne!(one.iter().map(|id| id + 100).collect::<Vec<_>>(), two);
    }
}
