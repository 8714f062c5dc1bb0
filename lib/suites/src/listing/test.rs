//! A selected test and its instances: one for each variant and, in test262, for each mode and
//! phase. Also contains the tree's cache of recently read sources and its record of skipped tests.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};

use flotilla_messages::{CaseId, TestEntry, TestLabels};
use flotilla_os::lock;

use super::instance::{HistoryFilterMode, InstanceKey, SkipReason, TestInstance};
use super::tree::{SelectedSuite, TestTree};
use crate::expectations::{AppliedRule, ExpectationQuery, Outcomes};
use crate::interface::{
    DEFAULT, OpaqueTestKey, PreparedTest, SkipOrigin, SourceSkipReason, SourceText, Strictness,
    TestError, TestRef,
};

/// The variant, besides `default`, in which tests marked FAST_VARIANTS run.
const FAST_VARIANT: &str = "turbofan";

/// A selected test before variants are applied, with the tree and the suite that it belongs to.
#[derive(Clone, Copy)]
pub struct Test<'a> {
    pub tree: &'a TestTree,
    pub suite: &'a SelectedSuite,
    /// The position of `suite` in the tree.
    pub suite_number: u16,
    /// The test's number in the order in which tests start.
    pub index: u32,
    /// The test's name within its suite.
    pub name: &'a str,
    /// The key by which the suite's kind identifies the test.
    pub key: OpaqueTestKey,
    /// The outcomes that apply in all variants.
    pub outcomes: Outcomes,
    /// Whether the user selected this test individually. If so, the `exclude` setting reports it as
    /// skipped instead of removing it.
    pub is_named: bool,
    /// Whether the `exclude` setting skips the test in all variants.
    pub is_excluded: bool,
    /// The result of [`Self::strictness`], so that naming the test does not need its source.
    pub known_strictness: &'a OnceLock<Strictness>,
}

impl<'a> Test<'a> {
    /// Returns `suite/name`.
    pub fn full_name(self) -> String {
        [&self.suite.name, "/", self.name].concat()
    }

    /// Returns the test in the form that expectations are matched against.
    pub fn subject(self) -> ExpectationQuery<'a> {
        self.suite.subject(self.name, self.key)
    }

    /// Returns where the test's source is.
    pub fn source(self) -> SourceText {
        self.suite.source(self.name, self.key)
    }

    /// Returns the data that the test's instances share. Reads the source unless it was read
    /// recently.
    pub fn prepared(self) -> Arc<PrepareResult> {
        let test = TestRef {
            name: self.name,
            key: self.key,
            outcomes: self.outcomes,
        };
        self.tree
            .cache
            .get(self.index, || self.suite.kind.prepare(test))
    }

    /// Calls `query` with the prepared test. Returns `None` if the source cannot be read; the test
    /// reports that error when it runs.
    pub fn with_prepared<T>(self, query: impl FnOnce(&dyn PreparedTest) -> T) -> Option<T> {
        self.prepared().as_deref().ok().map(query)
    }

    /// Like [`Self::with_prepared`], but returns `None` without reading the source if the suite's
    /// sources do not affect which instances exist.
    fn with_prepared_if_needed<T>(self, query: impl FnOnce(&dyn PreparedTest) -> T) -> Option<T> {
        if self.suite.info.instances_depend_on_source {
            self.with_prepared(query)
        } else {
            None
        }
    }

    /// Returns the test's labels; `None` in a suite without labels, and if the test cannot be read.
    pub fn labels(self) -> Option<TestLabels> {
        self.suite.info.scoring?;
        self.with_prepared(|prepared| prepared.labels(self.name))?
    }

    /// Returns the modes that the test runs in.
    pub fn strictness(self) -> Strictness {
        *self.known_strictness.get_or_init(|| {
            self.with_prepared_if_needed(|prepared| prepared.strictness())
                .unwrap_or_default()
        })
    }

    /// Returns the modes that the test runs in, or `None` if its source gives it no instances.
    pub fn running_strictness(self) -> Option<Strictness> {
        let is_withheld = self.with_prepared_if_needed(|prepared| {
            prepared.is_excluded() || prepared.skipped().is_some()
        });
        if is_withheld == Some(true) {
            None
        } else {
            Some(self.strictness())
        }
    }

    /// Returns why the test is skipped because of its source, whatever its status.
    pub fn source_skip(self) -> Option<SourceSkipReason> {
        self.with_prepared_if_needed(|prepared| prepared.skipped().cloned())?
    }

    /// Returns the rule that skips one of the test's features. Reads its source only if there are
    /// such rules.
    pub fn feature_rule(self) -> Option<AppliedRule<'a>> {
        let status = &self.suite.status;
        if self.tree.run.options.select.run_skipped || !status.skips_features() {
            return None;
        }
        self.with_prepared_if_needed(|prepared| status.feature_rule(prepared.features()))?
    }

    /// Returns why the rules, the options or the build skip the test before variants are applied.
    pub fn skipped_before_variants(self) -> Option<SkipReason> {
        if self.is_excluded {
            return Some(SkipReason::Excluded);
        }
        if self.suite.info.skipped.is_some() {
            return Some(SkipReason::Build);
        }
        if self.tree.run.rules.filters_before_variants
            && let Some(reason) = self.whole().skip_reason()
        {
            return Some(reason);
        }
        self.feature_rule().map(|_| SkipReason::Feature)
    }

    /// Whether none of the test's instances runs, regardless of what its host supports.
    pub fn is_fully_skipped(self) -> bool {
        // A rule that skips the test as a whole also skips each of its variants.
        self.tree.skip_reason(self.outcomes) == Some(SkipReason::Rule)
            || self.skipped_before_variants().is_some()
    }

    /// Whether the test runs only in the fast variants, which have different flags.
    pub fn only_fast_variants(self) -> bool {
        self.suite.info.variants.fast
            || self.outcomes.has(Outcomes::FAST_VARIANTS)
                && !self.outcomes.has(Outcomes::NO_VARIANTS)
    }

    /// Whether the test runs in a variant if that is selected.
    pub fn may_run_in(self, variant: &str) -> bool {
        let choice = &self.suite.info.variants;
        if self.outcomes.has(Outcomes::NO_VARIANTS) {
            variant == DEFAULT
        } else if self.outcomes.has(Outcomes::NO_IGNITION) && variant == "ignition" {
            false
        } else if !choice.only.is_empty() {
            choice.allows(variant)
        } else {
            !self.only_fast_variants() || [DEFAULT, FAST_VARIANT].contains(&variant)
        }
    }

    /// Returns the variants that the test runs in, as indices into those of the run.
    pub fn variants(self) -> impl Iterator<Item = usize> {
        let forced_variant = self.suite.info.variants.forced_variant;
        (0..self.tree.variants.len()).filter(move |&index| {
            let name = self.tree.variants[index].name.as_str();
            let is_wanted =
                index < self.tree.selected_variant_count || forced_variant == Some(index);
            is_wanted && self.may_run_in(name)
        })
    }

    /// Returns the pseudo-instance that represents the test when it is skipped before variants are
    /// applied.
    pub fn whole(self) -> TestInstance<'a> {
        self.instance(InstanceKey::BASE)
    }

    /// Returns one of the test's instances.
    pub fn instance(self, key: InstanceKey) -> TestInstance<'a> {
        let upstream_instances = self
            .suite
            .upstream_instances(self.name, self.key)
            .unwrap_or_default();
        let upstream = upstream_instances
            .iter()
            .find(|listed| listed.key == key)
            .map(|listed| &listed.upstream);
        let status = &self.suite.status;
        let outcomes = match (key.variant, upstream) {
            (Some(variant), Some(upstream)) => {
                let part = Some((variant, key.strict));
                status.layered(self.subject(), upstream.outcomes(), part)
            }
            (Some(variant), None) => {
                status.outcomes_of(self.subject(), self.outcomes, variant, key.strict)
            }
            (None, _) => self.outcomes,
        };
        TestInstance {
            test: self,
            key,
            outcomes,
            upstream,
        }
    }

    /// Returns the instances that pass `--exclude`, `--filter` and `--one-mode`, including skipped
    /// ones, in start order.
    pub fn instances(self, history: HistoryFilterMode) -> Vec<TestInstance<'a>> {
        let mut instances = self.unfiltered_instances();
        if self.tree.run.options.test262.one_mode && self.strictness() == Strictness::Both {
            instances.retain(|instance| !instance.key.strict);
        }
        instances.retain(|instance| instance.passes_filters(history));
        instances
    }

    /// Returns all instances in the run's variants, including skipped ones.
    pub fn unfiltered_instances(self) -> Vec<TestInstance<'a>> {
        let mut instances = self.native_instances();
        if let Some(upstream_instances) = self.suite.upstream_instances(self.name, self.key) {
            // The upstream runner does not list what its status file skips. Keep those instances,
            // so that they can be counted as skipped or run anyway.
            let status = &self.suite.status.base;
            let is_all_skipped =
                upstream_instances.is_empty() && status.outcomes(self.name).has(Outcomes::SKIP);
            let is_skipped = |variant| {
                status
                    .outcomes_added_by_variant(self.name, variant)
                    .has(Outcomes::SKIP)
            };
            instances.retain(|instance| {
                instance.upstream.is_none()
                    && (is_all_skipped || instance.key.variant.is_some_and(is_skipped))
            });
            instances.extend(
                upstream_instances
                    .iter()
                    .map(|listed| self.instance(listed.key)),
            );
        }
        instances
    }

    /// Returns the instances according to our native listing of the tree.
    fn native_instances(self) -> Vec<TestInstance<'a>> {
        let Some(strictness) = self.running_strictness() else {
            return Vec::new();
        };
        // A test whose source cannot be read has one phase. It is listed once for each variant, and
        // reports its error when it runs.
        let has_phases = self.outcomes.has(Outcomes::FAIL_PHASE_ONLY)
            && strictness != Strictness::Module
            && self.with_prepared_if_needed(|_| ()).is_some();
        let phases: &[bool] = if has_phases { &[false, true] } else { &[false] };

        // These loops are nested in the same order as V8's generator, because instance ids and
        // shards depend on it.
        let mut instances = Vec::new();
        for &second_phase in phases {
            for variant in self.variants() {
                for &strict in strictness.modes() {
                    instances.push(self.instance(InstanceKey::new(variant, strict, second_phase)));
                }
            }
        }
        if self.tree.run.build.is_predictable {
            instances.retain(|instance| instance.suits_predictable_build());
        }
        instances
    }

    /// Returns what a listing shows of the test: the instances of this shard, and those that are
    /// skipped.
    pub fn listed(self) -> Vec<TestInstance<'a>> {
        let mut listed;
        if self.skipped_before_variants().is_some() || self.source_skip().is_some() {
            listed = vec![self.whole()];
            listed.retain(|whole| whole.passes_filters(HistoryFilterMode::Used));
        } else {
            listed = self.instances(HistoryFilterMode::Used);
            listed.retain(|instance| instance.skip_reason().is_some() || instance.is_in_shard());
        }
        listed
    }

    /// Returns the instances to run, and records the skipped ones for the summary.
    pub fn entries_noting_skips(self) -> Vec<TestEntry> {
        // Check the status first, so that the source of a test that a rule skips is never read.
        let unsupported = if self.is_fully_skipped() {
            let reason = self.suite.info.skipped;
            reason.map(|reason| (SkipOrigin::MissingPrerequisite, reason.to_owned()))
        } else if let Some(skipped) = self.source_skip() {
            (skipped.origin != SkipOrigin::Option).then_some((skipped.origin, skipped.reason))
        } else {
            let (runnable, skipped): (Vec<_>, Vec<_>) = self
                .instances(HistoryFilterMode::Used)
                .into_iter()
                .partition(|instance| instance.skip_reason().is_none());
            self.note_skipped(&skipped);
            let in_shard = runnable
                .into_iter()
                .filter(|instance| instance.is_in_shard());
            return in_shard.map(TestInstance::entry).collect();
        };
        // The test is skipped as a whole. If `--filter` also excludes it, the user did not ask for
        // it, so it is not counted as skipped.
        if self.whole().passes_filters(HistoryFilterMode::Used)
            && self.note_skipped(&[self.whole()])
            && let Some((origin, reason)) = unsupported
        {
            self.tree.skipped.add_unsupported_test(origin, reason);
        }
        Vec::new()
    }

    /// Records skipped instances, unless another shard reports them or they are already recorded.
    /// Returns whether they were added.
    fn note_skipped(self, instances: &[TestInstance<'_>]) -> bool {
        let keys = instances.iter().map(|instance| instance.key);
        !instances.is_empty()
            && self.shard_reports_skips()
            && self.tree.skipped.add(self.index, keys)
    }
}

/// A test whose source was read, or the reason why it cannot run.
pub type PrepareResult = Result<Box<dyn PreparedTest>, TestError>;

/// Recently read sources. Instances of one test usually follow one another.
#[derive(Debug)]
pub struct Cache(Mutex<Vec<Option<Slot>>>);

/// A test's number, and the result of reading its source.
type Slot = (u32, Arc<PrepareResult>);

impl Default for Cache {
    fn default() -> Self {
        Self(Mutex::new(vec![None; Self::SLOTS]))
    }
}

impl Cache {
    /// The number of cache slots: enough for many threads and some look-ahead.
    const SLOTS: usize = 64;

    /// Returns the cached entry for `index`, or else calls `read` and caches the result. Two
    /// threads may read the same test concurrently; neither waits for the other.
    pub fn get(&self, index: u32, read: impl FnOnce() -> PrepareResult) -> Arc<PrepareResult> {
        let slot = index as usize % Self::SLOTS;

        if let Some((cached_index, found)) = &lock(&self.0)[slot]
            && *cached_index == index
        {
            return Arc::clone(found);
        }
        let found = Arc::new(read());
        lock(&self.0)[slot] = Some((index, Arc::clone(&found)));
        found
    }
}

/// The skipped tests encountered so far while iterating over the entries.
#[derive(Debug, Default)]
pub struct Skipped {
    ids: Mutex<Vec<CaseId>>,
    /// The number of tests that the host or the build cannot run, by reason.
    unsupported: Mutex<BTreeMap<(SkipOrigin, String), u64>>,
}

impl Skipped {
    /// Adds the skipped instances of test number `index`. Returns false without adding anything if
    /// an earlier iteration already reached this test.
    pub fn add(&self, index: u32, instances: impl Iterator<Item = InstanceKey>) -> bool {
        let mut ids = lock(&self.ids);
        let last = ids.last().and_then(|id| InstanceKey::from_id(*id));
        let is_new = last.is_none_or(|(last, _)| last < index);
        if is_new {
            ids.extend(instances.map(|instance| instance.id(index)));
        }
        is_new
    }

    /// Counts a test that the host or the build cannot run.
    pub fn add_unsupported_test(&self, origin: SkipOrigin, reason: String) {
        *lock(&self.unsupported).entry((origin, reason)).or_default() += 1;
    }

    /// Returns the number of skipped instances.
    pub fn count(&self) -> u64 {
        lock(&self.ids).len() as u64
    }

    /// Returns the skipped instances, in the order in which they would start.
    pub fn ids(&self) -> Vec<CaseId> {
        lock(&self.ids).clone()
    }

    /// Returns the number of tests that the host or the build cannot run, by reason.
    pub fn unsupported(&self) -> BTreeMap<(SkipOrigin, String), u64> {
        lock(&self.unsupported).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_walk_adds_nothing() {
        let skipped = Skipped::default();
        let instances = || {
            [
                InstanceKey::new(1, false, false),
                InstanceKey::new(0, true, false),
            ]
            .into_iter()
        };
        for _ in 0..2 {
            skipped.add(3, instances());
            skipped.add(4, [InstanceKey::BASE].into_iter());
        }
        assert_eq!((skipped.count(), skipped.ids().len()), (3, 3));
    }
}
