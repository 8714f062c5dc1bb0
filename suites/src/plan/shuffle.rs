//! A random order of tests, which a seed repeats (`--shuffle`).

use flotilla_messages::Entry;

use crate::plan::repeats::mixed;

/// Returns the entries of each round in a random order. Each round is listed completely before its first test.
///
/// A test's place depends on the seed, the round and the test's own id, not on the other tests: two tests keep their
/// order if others are left out. So a test that fails only after another one can be found by running fewer and fewer.
/// `round` returns the round of an entry; the entries of a round follow one another.
pub fn shuffled<'a>(
    entries: impl Iterator<Item = Entry> + Send + 'a,
    seed: u32,
    round: impl Fn(&Entry) -> u32 + Send + 'a,
) -> impl Iterator<Item = Entry> + Send + 'a {
    let mut entries = entries.peekable();
    let rounds = std::iter::from_fn(move || {
        let first = entries.next()?;
        let number = round(&first);
        let salt = mixed(u64::from(seed) << 32 | u64::from(number));
        let mut all = vec![first];
        while let Some(entry) = entries.next_if(|entry| round(entry) == number) {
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

    fn entries(count: u64) -> impl Iterator<Item = Entry> + Clone + Send {
        let entry = |id| Entry {
            id: CaseId(id),
            slow: false,
            heavy: false,
            serial: false,
            group: None,
            history_key: mixed(id % 100),
        };
        (0..count).map(entry)
    }

    fn order(entries: impl Iterator<Item = Entry> + Send, seed: u32) -> Vec<u64> {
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
