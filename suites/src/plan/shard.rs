//! Divides the tests among several runs (`--shard-count`, `--shard-run`).

use std::collections::HashSet;
use std::sync::OnceLock;

use flotilla_messages::CaseId;

use crate::kit::shard::Shard;
use crate::plan::instance::TestInstance;
use crate::plan::test_files::{TestFile, TestFiles};

/// The instances of a shard whose tests are assigned in turn. Computed at first use.
#[derive(Debug, Default)]
pub struct Members(OnceLock<HashSet<CaseId>>);

impl Members {
    /// True if an instance belongs to the shard. `make` computes all instances of the shard.
    pub fn contain(&self, id: CaseId, make: impl FnOnce() -> HashSet<CaseId>) -> bool {
        self.0.get_or_init(make).contains(&id)
    }
}

/// True if an id belongs to a shard by its hash. `pieces` passes the id's pieces to its argument.
pub fn has_hash(shard: Shard, pieces: impl FnOnce(&mut dyn FnMut(&str))) -> bool {
    let count = u64::from(shard.count);
    let mut hash = 0_u64;
    pieces(&mut |piece| {
        hash = piece.chars().fold(hash, |hash, c| {
            (hash * 127 + u64::from(u32::from(c))) % count
        });
    });
    hash == u64::from(shard.run - 1)
}

/// Returns the instances of a shard when tests are assigned to shards in turn. Without `by_suite`, all instances of a
/// test go to the same shard. With `by_suite`, each instance is assigned by itself, and each suite starts with the
/// first shard again. `runnable` returns the instances of a test that run, or `None` if the test is left out before
/// variants.
pub fn by_turns(
    shard: Shard,
    by_suite: bool,
    tests: &TestFiles,
    runnable: impl Fn(u32, &TestFile) -> Option<Vec<TestInstance>>,
) -> HashSet<CaseId> {
    let mut tests: Vec<(u32, &TestFile)> = tests.iter().collect();
    if by_suite {
        // The order in which tests were found. Slow tests are moved to the front only after sharding.
        tests.sort_by_key(|(_, test)| (test.suite, test.found()));
    }
    let mut shard_members = HashSet::new();
    let mut position = 0;
    let mut suite = None;
    for (index, test) in tests {
        if by_suite && suite != Some(test.suite) {
            position = 0;
            suite = Some(test.suite);
        }
        let Some(instances) = runnable(index, test) else {
            continue;
        };
        if by_suite {
            for instance in instances {
                if shard.has_position(position) {
                    shard_members.insert(instance.id(index));
                }
                position += 1;
            }
        } else {
            if shard.has_position(position) {
                shard_members.extend(instances.into_iter().map(|instance| instance.id(index)));
            }
            position += 1;
        }
    }
    shard_members
}
