//! Decides which packs are rewritten. No files, no clock.
//!
//! One blob in use keeps its whole pack in the store, and each edit of a tree adds a few tiny packs. So blobs are sorted
//! into new packs by the day of their last use. None is dropped: packs of unused blobs age like any other file.

use std::collections::BTreeMap;

use flotilla_messages::inputs::{Digest, MAX_PACK_SIZE, PART_HEADER_SIZE};

use super::ledger::{BlobLedger, Unit};

/// The number of small packs that are merged.
const MERGED: usize = 16;
/// The maximum unpacked size of a small pack in bytes.
const SMALL: u64 = (MAX_PACK_SIZE / MERGED) as u64;
/// A day in nanoseconds.
const DAY: i64 = 24 * 60 * 60 * 1_000_000_000;

/// Returns the day of a time in nanoseconds since the epoch.
pub(super) fn day(time: i64) -> i64 {
    time.div_euclid(DAY)
}

/// Returns groups of packs to be rewritten: a pack of which at least half was not needed on the day of its last use, or
/// small packs of one day. The blobs of a group fit into one pack, and none of them is pinned.
pub(super) fn plan(ledger: &BlobLedger) -> impl Iterator<Item = Vec<Digest>> {
    let mut small: BTreeMap<i64, Vec<Digest>> = BTreeMap::new();
    ledger.unpinned().filter_map(move |(used, unit)| {
        let Unit::Pack(name) = unit else { return None };
        let mut all = 0;
        let mut stale = 0;
        for (_, blob) in ledger.blobs(unit) {
            let size = blob.size + PART_HEADER_SIZE as u64;
            all += size;
            stale += if day(blob.used) < day(used) { size } else { 0 };
        }
        if 2 * stale >= all {
            return Some(vec![name]);
        }
        let group = small.entry(day(used)).or_default();
        group.extend((all <= SMALL).then_some(name));
        (group.len() == MERGED).then(|| std::mem::take(group))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(number: u8) -> Digest {
        Digest([number; 32])
    }

    #[test]
    fn a_pack_is_split_if_half_of_it_is_stale_and_nothing_is_pinned() {
        let mut ledger = BlobLedger::new(u64::MAX);
        ledger.insert(
            Unit::Pack(digest(0)),
            1,
            (1..=3).map(|number| (digest(number), 100)),
            0,
        );
        ledger.touch(&digest(1), DAY - 1);
        assert_eq!(plan(&ledger).count(), 0, "all were used on one day");
        ledger.touch(&digest(1), DAY);
        let pin = ledger.pin([digest(1)]);
        assert_eq!(plan(&ledger).count(), 0);
        ledger.unpin(pin);
        assert_eq!(plan(&ledger).collect::<Vec<_>>(), [[digest(0)]]);
        ledger.touch(&digest(2), DAY);
        assert_eq!(plan(&ledger).count(), 0, "most of it is in use");
    }

    #[test]
    fn only_small_packs_of_one_day_are_merged() {
        let mut ledger = BlobLedger::new(u64::MAX);
        let mut add = |number, size, used| {
            ledger.insert(
                Unit::Pack(digest(number)),
                1,
                [(digest(number), size)],
                used,
            );
            plan(&ledger).collect::<Vec<_>>()
        };
        assert!((0..15).all(|number| add(number, 1, 0).is_empty()));
        assert!(add(98, SMALL, 0).is_empty() && add(99, 1, DAY).is_empty());
        assert_eq!(add(15, 1, 0), [(0..16).map(digest).collect::<Vec<_>>()]);
    }
}
