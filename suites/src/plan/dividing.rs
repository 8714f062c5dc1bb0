//! Which instances of a tree's tests belong to the shard of a run.

use std::collections::HashSet;
use std::path::PathBuf;

use flotilla_messages::{CaseId, Cases};

use crate::kit::shard::{Shard, Sharding};
use crate::plan::instance::TestInstance;
use crate::plan::left::Past;
use crate::plan::shard::{by_turns, has_hash};
use crate::plan::test_files::TestFile;
use crate::plan::tree::Tree;

impl Tree {
    /// Returns a test's instances that are divided among the shards; `None` if it is left out before variants. The
    /// history has no say in this: each shard of a CI has its own, and all must divide the same list.
    pub(super) fn to_divide(&self, index: u32, test_file: &TestFile) -> Option<Vec<TestInstance>> {
        let mut test_file = *test_file;
        test_file.outcomes = test_file.outcomes.without_history();
        let test_file = &test_file;
        if self.is_left_out(test_file) {
            return None;
        }
        let mut instances = self.instances_of(index, test_file, Past::Ignored);
        instances.retain(|(instance, outcomes)| {
            self.left_out_of(test_file, *instance, *outcomes).is_none()
        });
        Some(
            instances
                .into_iter()
                .map(|(instance, _)| instance)
                .collect(),
        )
    }

    /// True if an instance that would run belongs to this run's shard.
    pub(super) fn is_in_shard(
        &self,
        index: u32,
        test_file: &TestFile,
        instance: TestInstance,
    ) -> bool {
        let Some(shard) = self.run.options.shard else {
            return true;
        };
        let by_suite = match self.run.dialect.sharding {
            Sharding::Hash => {
                return has_hash(shard, |piece| {
                    self.variant_id_pieces(index, test_file, instance, piece)
                });
            }
            Sharding::Files => {
                return self
                    .shard_members
                    .contain(instance.id(index), || self.by_files(shard));
            }
            Sharding::Tests => false,
            Sharding::Subtests => true,
        };
        let runnable = |index: u32, test: &TestFile| self.to_divide(index, test);
        self.shard_members.contain(instance.id(index), || {
            by_turns(shard, by_suite, self.test_files(), runnable)
        })
    }

    /// Returns the instances of a shard when those that would run are assigned in turn, by the paths of their files.
    fn by_files(&self, shard: Shard) -> HashSet<CaseId> {
        let ids = self.test_files().iter().flat_map(|(index, test_file)| {
            self.to_divide(index, test_file)
                .into_iter()
                .flatten()
                .map(move |instance| instance.id(index))
        });
        let mut ids: Vec<CaseId> = ids.collect();
        ids.sort_by_cached_key(|id| self.source_file(*id).map(PathBuf::into_os_string));
        (0..)
            .zip(ids)
            .filter_map(|(position, id)| shard.has_position(position).then_some(id))
            .collect()
    }
}
