//! From tests to instances: variants, test262's strict halves, filters.

use std::collections::HashSet;
use std::hash::Hasher;
use std::path::PathBuf;
use std::sync::PoisonError;

use flotilla_messages::hash::Fnv;
use flotilla_messages::{CaseId, Cases, Entry, Skip, TestCase, TestGroup, Unrunnable};

use crate::expectations::{AppliedRule, Outcomes};
use crate::files::select::{Origin, Pattern, Selector};
use crate::kind::{SkippedByHost, Source, Strictness, TestFlags};
use crate::kit::node_options::FlakyTests;
use crate::kit::options::{Filter, Framework};
use crate::kit::shard::Shard;
use crate::plan::instance::TestInstance;
use crate::plan::left::Past;
use crate::plan::suite::Suite;
use crate::plan::test_files::TestFile;
use crate::plan::tree::Tree;
use crate::v8::tables::DEFAULT;

/// A selected test that exists, and the reason if it is skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Identifies the test. [`Cases::case`] also makes the cases of skipped tests. A test that is skipped before
    /// variants has an empty variant name, and an id without a variant.
    pub id: CaseId,
    /// True if the test is marked HEAVY.
    pub heavy: bool,
    /// The reason why the test will not run, or `None` if it will.
    pub skipped: Option<Skip>,
}

/// The variant, besides `default`, in which tests marked FAST_VARIANTS run.
const FAST: &str = "turbofan";

/// The kind of reason that leaves a test out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SkipReason {
    /// A rule says SKIP.
    Rule,
    /// The option `--slow-tests`.
    Slow,
    /// The option `--pass-fail-tests`.
    PassFail,
    /// The option `--flaky-tests`.
    Flaky,
    /// test262 by itself: the host, or `--features`.
    SkippedByHost,
    /// The build, which can run no test of the suite.
    Build,
}

impl Tree {
    /// Returns all selected tests including skipped ones, in the order they start.
    pub fn listing(&self) -> Box<dyn Iterator<Item = Listed> + Send + '_> {
        let all = self.test_files();
        for (number, suite) in (0..).zip(&self.suites) {
            if self.run.options.lists && suite.kind.sources_choose() {
                let own = all
                    .iter()
                    .filter(|(_, test_file)| test_file.suite == number);
                suite.kind.read_ahead(
                    &own.map(|(_, test_file)| all.name(test_file))
                        .collect::<Vec<_>>(),
                );
            }
        }
        Box::new(
            all.iter()
                .flat_map(|(index, test_file)| self.listed(index, test_file)),
        )
    }

    /// Returns the skipped tests that were requested by name and of which no instance runs.
    pub(crate) fn skipped_by_name(&self) -> Vec<Listed> {
        let exact = |selector: &Selector| match &selector.pattern {
            Pattern::Exact(name) if selector.origin == Origin::Named => {
                Some((selector.suite.clone(), name.clone()))
            }
            _ => None,
        };
        let named: HashSet<(String, String)> = self.selectors.iter().filter_map(exact).collect();
        if named.is_empty() {
            return Vec::new();
        }
        let is_named = |test_file: &TestFile| {
            let suite = self
                .suite(test_file)
                .map(|suite| suite.name.clone())
                .unwrap_or_default();
            named.contains(&(suite, self.test_files().name(test_file).to_owned()))
        };
        let named = self
            .test_files()
            .iter()
            .filter(|(_, test_file)| is_named(test_file));
        let skipped = named.filter_map(|(index, test_file)| {
            let listed: Vec<Listed> = self.listed(index, test_file).collect();
            let runs = listed.iter().any(|listed| listed.skipped.is_none());
            listed.into_iter().next().filter(|_| !runs)
        });
        skipped.collect()
    }

    /// Returns a test's instances, or the test itself if it is skipped before variants are applied.
    pub(crate) fn listed(
        &self,
        index: u32,
        test_file: &TestFile,
    ) -> impl Iterator<Item = Listed> + use<'_> {
        let test_file = *test_file;
        self.sorted_out(index, &test_file)
            .into_iter()
            .map(move |(instance, outcomes, why)| Listed {
                id: instance.id(index),
                heavy: outcomes.has(Outcomes::HEAVY),
                skipped: why.map(|why| self.skip(index, &test_file, instance, why)),
            })
    }

    /// Returns what [`Self::listed`] lists, with the kind of reason for each instance that is skipped.
    pub(crate) fn sorted_out(
        &self,
        index: u32,
        test_file: &TestFile,
    ) -> Vec<(TestInstance, Outcomes, Option<SkipReason>)> {
        let whole =
            |why| match self.leaves(index, test_file, TestInstance::BASE, test_file.outcomes) {
                true => vec![(TestInstance::BASE, test_file.outcomes, Some(why))],
                false => Vec::new(),
            };
        match self.left_out_before_variants(test_file) {
            Some(why) => whole(why),
            None if self.skipped_by_host(index, test_file).is_some() => {
                whole(SkipReason::SkippedByHost)
            }
            None => self
                .instances_of(index, test_file, Past::Known)
                .into_iter()
                .map(|(instance, outcomes)| {
                    (
                        instance,
                        outcomes,
                        self.left_out_of(test_file, instance, outcomes),
                    )
                })
                .filter(|(instance, _, why)| {
                    why.is_some() || self.is_in_shard(index, test_file, *instance)
                })
                .collect(),
        }
    }

    /// Returns the reason that leaves a test out before variants are applied, if any.
    fn left_out_before_variants(&self, test_file: &TestFile) -> Option<SkipReason> {
        if self.skipped_on_build(test_file).is_some() {
            return Some(SkipReason::Build);
        }
        self.left_out_of(test_file, TestInstance::BASE, test_file.outcomes)
            .filter(|_| self.run.dialect.filters_before_variants)
    }

    /// Returns the reason why the build can run no test of this test's suite, if any.
    fn skipped_on_build(&self, test_file: &TestFile) -> Option<&'static str> {
        self.suite(test_file)?.kind.skipped_on_build()
    }

    /// Returns the same as [`Self::left_out`], except in a tree newer than the known versions. There, a test stays in
    /// if rules whose conditions are unknown may give it the outcomes that an option selects.
    pub(super) fn left_out_of(
        &self,
        test_file: &TestFile,
        instance: TestInstance,
        outcomes: Outcomes,
    ) -> Option<SkipReason> {
        let why = self.left_out(outcomes)?;
        if !self.run.detected.newer || why == SkipReason::Rule {
            return Some(why);
        }
        let name = self.test_files().name(test_file);
        let may = self
            .suite(test_file)
            .map(|suite| suite.status.own().may(name, instance.variant));
        let all = outcomes | may.unwrap_or_default();
        let options = &self.run.options;
        let runs = match why {
            SkipReason::Slow => options.slow_tests == Filter::Run && self.is_slow(all),
            _ => options.pass_fail_tests == Filter::Run && all.is_pass_or_fail(),
        };
        (!runs).then_some(why)
    }

    /// Returns the reason why outcomes from status files leave a test out (V8's `StatusFileFilterProc`). Up to V8 10.4
    /// this filter applies before and after variants, later only after them.
    pub(crate) fn left_out(&self, outcomes: Outcomes) -> Option<SkipReason> {
        let options = &self.run.options;
        if outcomes.has(self.skip_words()) && !options.run_skipped {
            Some(SkipReason::Rule)
        } else if options.slow_tests.leaves_out(self.is_slow(outcomes)) {
            Some(SkipReason::Slow)
        } else if options
            .pass_fail_tests
            .leaves_out(outcomes.is_pass_or_fail())
        {
            Some(SkipReason::PassFail)
        } else if options.node.flaky_tests == FlakyTests::Skip
            && outcomes.has(Outcomes::FLAKY | Outcomes::SLOW)
        {
            Some(SkipReason::Flaky)
        } else {
            None
        }
    }

    /// Returns the reason why a test is skipped because of its source, whatever its status, if any.
    fn skipped_by_host(&self, index: u32, test_file: &TestFile) -> Option<SkippedByHost> {
        if !self.suite(test_file)?.kind.sources_choose() {
            return None;
        }
        self.prepared(index, test_file)
            .as_ref()
            .as_ref()
            .ok()?
            .skipped()
            .cloned()
    }

    /// Returns the reasons why the host or a predictable build cannot run tests, with the number of tests that the walk
    /// has met so far for each. Tests that options leave out are not counted.
    pub fn withheld_by_host(&self) -> Vec<(String, u64)> {
        let met = self
            .skipped_counts
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        met.iter()
            .map(|(reason, count)| (reason.clone(), *count))
            .collect()
    }

    fn count(&self, reason: String) {
        let mut met = self
            .skipped_counts
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *met.entry(reason).or_default() += 1;
    }

    /// Returns the outcomes that skip a test.
    fn skip_words(&self) -> Outcomes {
        if self.run.dialect.skips_slow {
            Outcomes::SKIP | Outcomes::SLOW
        } else {
            Outcomes::SKIP
        }
    }

    /// Describes why an instance is skipped.
    fn skip(
        &self,
        index: u32,
        test_file: &TestFile,
        instance: TestInstance,
        why: SkipReason,
    ) -> Skip {
        let variant = instance
            .variant
            .and_then(|i| self.variants.get(i))
            .map(|variant| variant.name.clone());
        let skip = Skip {
            variant,
            ..Skip::default()
        };
        let option = |name: &str, value: Filter| format!("{name}={}", value.as_str());
        let options = &self.run.options;
        let rule = match why {
            SkipReason::Rule => {
                let of = |suite| self.why(suite, test_file, instance, self.skip_words());
                let Some(rule) = self.suite(test_file).and_then(of) else {
                    return skip;
                };
                return Skip {
                    rule: rule.rule.into(),
                    condition: rule.condition.into(),
                    // A test's own name may skip it, which is on no line.
                    place: (rule.line > 0).then(|| (rule.file.to_owned(), rule.line)),
                    reason: rule.reason.map(String::from),
                    ..skip
                };
            }
            SkipReason::Slow => option("--slow-tests", options.slow_tests),
            SkipReason::PassFail => option("--pass-fail-tests", options.pass_fail_tests),
            SkipReason::Flaky => option("--flaky-tests", Filter::Skip),
            SkipReason::SkippedByHost => self
                .skipped_by_host(index, test_file)
                .map(|skipped| skipped.reason)
                .unwrap_or_default(),
            SkipReason::Build => self.skipped_on_build(test_file).unwrap_or_default().into(),
        };
        Skip { rule, ..skip }
    }

    /// Notes that a test is skipped in these instances. Of several shards, one notes it.
    fn note_skipped(
        &self,
        index: u32,
        test_file: &TestFile,
        instances: impl Iterator<Item = TestInstance>,
    ) {
        let shard = self.run.options.shard.map(Shard::id_and_count);
        let by_history = test_file.outcomes.has(Outcomes::FLAKY_IN_HISTORY);
        let divided = by_history
            .then(|| self.to_divide(index, test_file))
            .flatten()
            .unwrap_or_default();
        let is_own = match divided.first() {
            // Other shards have another history, and do not know that it is skipped.
            Some(first) => self.is_in_shard(index, test_file, *first),
            None => shard.is_none_or(|(id, count)| index % count == id),
        };
        if is_own {
            self.skipped_ids.add(index, instances);
        }
    }

    /// Returns the reason why an instance is skipped, if it is.
    pub(crate) fn skip_of(&self, id: CaseId) -> Option<Skip> {
        let (index, instance) = TestInstance::from_id(id)?;
        let test_file = self.test_files().get(index)?;
        let why = match instance.variant {
            None => self.skipped_as_a_whole(index, test_file),
            Some(_) => self.left_out_of(test_file, instance, self.outcomes(test_file, instance)),
        };
        why.map(|why| self.skip(index, test_file, instance, why))
    }

    /// Returns the reason why a test is skipped in all variants alike, if it is.
    fn skipped_as_a_whole(&self, index: u32, test_file: &TestFile) -> Option<SkipReason> {
        let by_host = || {
            self.skipped_by_host(index, test_file)
                .map(|_| SkipReason::SkippedByHost)
        };
        let before = self.left_out_before_variants(test_file);
        before
            .or_else(by_host)
            .or_else(|| self.left_out(test_file.outcomes))
    }

    /// Returns the status file's rule that gives an instance any of these outcomes.
    pub(crate) fn why<'a>(
        &'a self,
        suite: &'a Suite,
        test_file: &TestFile,
        instance: TestInstance,
        words: Outcomes,
    ) -> Option<AppliedRule<'a>> {
        suite.status.why(
            self.subject(suite, test_file),
            instance.variant,
            instance.strict,
            words,
        )
    }

    /// Returns the outcomes of an instance.
    pub(crate) fn outcomes(&self, test_file: &TestFile, instance: TestInstance) -> Outcomes {
        match (instance.variant, self.suite(test_file)) {
            (Some(variant), Some(suite)) => suite.status.outcomes_of(
                self.subject(suite, test_file),
                test_file.outcomes,
                variant,
                instance.strict,
            ),
            _ => test_file.outcomes,
        }
    }

    /// Returns the group of an instance, if it has one.
    fn group(&self, test_file: &TestFile, instance: TestInstance) -> Option<TestGroup> {
        let suite = self.suite(test_file)?;
        suite
            .status
            .settings(
                self.subject(suite, test_file),
                instance.variant,
                instance.strict,
            )
            .test_group()
    }

    /// Returns a test's instances with their outcomes, in the order they start.
    pub(super) fn instances_of(
        &self,
        index: u32,
        test_file: &TestFile,
        past: Past,
    ) -> Vec<(TestInstance, Outcomes)> {
        let halves: &[(bool, bool)] = match self.strictness(index, test_file) {
            None => return Vec::new(),
            Some((Strictness::Module, _)) => &[(false, false)],
            Some((Strictness::Sloppy, false)) => &[(false, false)],
            Some((Strictness::Strict, false)) => &[(true, false)],
            Some((Strictness::Both, false)) => &[(false, false), (true, false)],
            Some((Strictness::Sloppy, true)) => &[(false, false), (false, true)],
            Some((Strictness::Strict, true)) => &[(true, false), (true, true)],
            Some((Strictness::Both, true)) => {
                &[(false, false), (true, false), (false, true), (true, true)]
            }
        };
        let suite = self.suite(test_file);
        let mut found = Vec::with_capacity(halves.len() * self.variants.len());
        for phase in [false, true] {
            for variant in self.variants_of(suite, test_file) {
                let of_phase = halves.iter().filter(|(_, second)| *second == phase);
                found.extend(of_phase.map(|(strict, second)| {
                    let instance = TestInstance::of(variant, *strict, *second);
                    (instance, self.outcomes(test_file, instance))
                }));
            }
        }
        if self.run.is_predictable()
            && let Some(suite) = suite
        {
            found.retain(|(instance, outcomes)| {
                self.can_be_predictable(suite, index, test_file, *instance, *outcomes)
            });
        }
        found.retain(|one| self.leaves_by(index, test_file, *one, past));
        found
    }

    /// True if a predictable build runs an instance. Skipped instances stay in, so that a later filter reports them.
    fn can_be_predictable(
        &self,
        suite: &Suite,
        index: u32,
        test_file: &TestFile,
        instance: TestInstance,
        outcomes: Outcomes,
    ) -> bool {
        if outcomes.has(Outcomes::SKIP) && !self.run.options.run_skipped {
            return true;
        }
        suite.kind.is_predictable()
            && match &*self.prepared(index, test_file) {
                Ok(prepared) => {
                    let expects = |flags: Option<TestFlags<'_>>| {
                        self.expectation((suite, test_file, instance), outcomes, flags)
                    };
                    let strictness = prepared.strictness();
                    let context = self.context(
                        (suite, test_file, instance),
                        outcomes,
                        strictness,
                        String::new(),
                        &expects,
                    );
                    prepared.is_predictable(&context)
                }
                // A test that cannot be read reports its error when it runs.
                Err(_) => true,
            }
    }

    /// Returns the variants that a test runs in, as indices into all variants, in order.
    fn variants_of<'a>(
        &'a self,
        suite: Option<&'a Suite>,
        test_file: &TestFile,
    ) -> impl Iterator<Item = usize> + use<'a> {
        let also = suite.and_then(|suite| suite.kind.variants().also);
        let fits = self.may_run_in(suite, test_file);
        let all = self.variants.iter().enumerate();
        let fitting = all.filter(move |(i, variant)| {
            (*i < self.selected_variants || also == Some(*i)) && fits(&variant.name)
        });
        fitting.map(|(i, _)| i)
    }

    /// Returns a function that tells whether a test runs in a variant if that is selected.
    pub(crate) fn may_run_in<'a>(
        &self,
        suite: Option<&'a Suite>,
        test_file: &TestFile,
    ) -> impl Fn(&str) -> bool + use<'a> {
        let of_suite = suite.map(|suite| suite.kind.variants());
        let only = of_suite
            .map(|of_suite| of_suite.only.as_slice())
            .unwrap_or_default();
        let no_variants = test_file.outcomes.has(Outcomes::NO_VARIANTS);
        let of_test: &[&str] = match only.is_empty() && self.is_fast(suite, test_file) {
            _ if no_variants => &[DEFAULT],
            true => &[DEFAULT, FAST],
            false => &[],
        };
        let of_suite_only = if no_variants { &[] } else { only };
        move |name| match (of_test, of_suite_only) {
            ([], []) => true,
            _ => of_test.contains(&name) || of_suite_only.iter().any(|only| only == name),
        }
    }

    /// True if a test is left out before variants are applied.
    pub(crate) fn is_left_out(&self, test_file: &TestFile) -> bool {
        // A rule that skips a test in all variants alike skips it in each of them.
        let skipped = test_file.outcomes.has(self.skip_words()) && !self.run.options.run_skipped;
        skipped || self.left_out_before_variants(test_file).is_some()
    }

    /// True if a test runs only in the fast variants, with flags of their own.
    fn is_fast(&self, suite: Option<&Suite>, test_file: &TestFile) -> bool {
        suite.is_some_and(|suite| suite.kind.variants().fast)
            || test_file.outcomes.has(Outcomes::FAST_VARIANTS)
                && !test_file.outcomes.has(Outcomes::NO_VARIANTS)
    }

    /// Returns the flags of an instance's variant.
    pub(crate) fn variant_flags(
        &self,
        suite: &Suite,
        test_file: &TestFile,
        instance: TestInstance,
    ) -> Vec<String> {
        let Some(variant) = instance.variant.and_then(|i| self.variants.get(i)) else {
            return Vec::new();
        };
        let fast = || {
            self.run
                .tables
                .fast
                .iter()
                .find(|fast| fast.name == variant.name)
        };
        let variant = Some(variant)
            .filter(|_| !self.is_fast(Some(suite), test_file))
            .or_else(fast)
            .unwrap_or(variant);
        variant.flags.clone()
    }

    /// Returns the modes that a test runs in, and whether it has two phases; `None` if it has no instances at all.
    pub(crate) fn strictness(
        &self,
        index: u32,
        test_file: &TestFile,
    ) -> Option<(Strictness, bool)> {
        let by_source = self
            .suite(test_file)
            .is_some_and(|suite| suite.kind.sources_choose());
        if !by_source {
            return Some((Strictness::Sloppy, false));
        }
        match &*self.prepared(index, test_file) {
            Ok(prepared) if prepared.is_left_out() || prepared.skipped().is_some() => None,
            Ok(prepared) => Some((
                prepared.strictness(),
                test_file.outcomes.has(Outcomes::FAIL_PHASE_ONLY),
            )),
            // The test is listed once for each variant, and reports its error when it runs.
            Err(_) => Some((Strictness::Sloppy, false)),
        }
    }

    /// Returns the variant's index among the variants of this test. V8's id of an instance contains it.
    fn variant_number(&self, test_file: &TestFile, variant: usize) -> usize {
        self.variants_of(self.suite(test_file), test_file)
            .take_while(|own| *own < variant)
            .count()
    }

    /// True if the number fuzzer's expectations apply to an instance. They apply to all that run (V8 13.3
    /// `standard_runner.py`: `_create_expectation_proc`).
    pub(crate) fn is_fuzzed(&self, instance: TestInstance, outcomes: Outcomes) -> bool {
        self.run.options.framework == Framework::NumFuzzer
            && instance.variant.is_some()
            && self.left_out(outcomes).is_none()
    }

    /// Passes the pieces of an instance's stable id (V8's `procid`) to `piece`, one by one.
    pub(crate) fn id_pieces(
        &self,
        index: u32,
        test_file: &TestFile,
        instance: TestInstance,
        mut piece: impl FnMut(&str),
    ) {
        self.variant_id_pieces(index, test_file, instance, &mut piece);
        if self.is_fuzzed(instance, self.outcomes(test_file, instance)) {
            piece(".no-timeout-no_timeout");
        }
    }

    /// Passes the pieces of the id up to the variant to `piece`. V8 assigns shards by this part.
    pub(crate) fn variant_id_pieces(
        &self,
        index: u32,
        test_file: &TestFile,
        instance: TestInstance,
        mut piece: impl FnMut(&str),
    ) {
        piece(self.suite(test_file).map_or("", |suite| &suite.name));
        piece("/");
        piece(self.test_files().name(test_file));
        let Some(variant) = instance.variant else {
            return;
        };
        piece(".VariantProc-");
        piece(
            self.variants
                .get(variant)
                .map_or("", |variant| variant.name.as_str()),
        );
        if let Some(detail) = self
            .suite(test_file)
            .and_then(|suite| suite.kind.detail(test_file.key))
        {
            piece("-");
            piece(detail);
        }
        piece(if instance.strict { "-strict-" } else { "-" });
        piece(&self.variant_number(test_file, variant).to_string());
        if instance.second_phase
            && let Some((strictness, _)) = self.strictness(index, test_file)
            && instance.is_reverse(strictness)
        {
            piece("-fail-phase-reverse");
        }
    }
}

impl Cases for Tree {
    fn entries(&self) -> Box<dyn Iterator<Item = Entry> + Send + '_> {
        // Whether a test that is skipped as a whole counts as skipped: not if `--filter` leaves it out.
        let counts = |index, test_file: &TestFile| {
            self.leaves(index, test_file, TestInstance::BASE, test_file.outcomes)
        };
        let test_files = self.test_files().iter().filter(move |(index, test_file)| {
            let is_left_out = self.is_left_out(test_file);
            if is_left_out && counts(*index, test_file) {
                if let Some(reason) = self.skipped_on_build(test_file) {
                    self.count(reason.into());
                }
                self.note_skipped(*index, test_file, [TestInstance::BASE].into_iter());
            }
            !is_left_out
        });
        Box::new(test_files.flat_map(move |(index, test_file)| {
            let by_host = self.skipped_by_host(index, test_file);
            if let Some(skipped) = by_host.as_ref().filter(|_| counts(index, test_file)) {
                if skipped.by_host {
                    self.count(skipped.reason.clone());
                }
                self.note_skipped(index, test_file, [TestInstance::BASE].into_iter());
            }
            let runs = |(instance, outcomes): &(TestInstance, Outcomes)| {
                self.left_out_of(test_file, *instance, *outcomes).is_none()
            };
            let (runnable, skipped): (Vec<_>, Vec<_>) = self
                .instances_of(index, test_file, Past::Known)
                .into_iter()
                .partition(runs);
            if by_host.is_none() && !skipped.is_empty() {
                self.note_skipped(
                    index,
                    test_file,
                    skipped.into_iter().map(|(instance, _)| instance),
                );
            }
            let in_shard = move |(instance, _): &(TestInstance, Outcomes)| {
                self.is_in_shard(index, test_file, *instance)
            };
            runnable
                .into_iter()
                .filter(in_shard)
                .map(move |(instance, outcomes)| {
                    let mut hash = Fnv::default();
                    self.id_pieces(index, test_file, instance, |piece| {
                        hash.write(piece.as_bytes())
                    });
                    Entry {
                        id: instance.id(index),
                        slow: self.is_slow(outcomes),
                        heavy: outcomes.has(Outcomes::HEAVY),
                        serial: self
                            .suite(test_file)
                            .is_some_and(|suite| suite.kind.is_serial()),
                        group: self.group(test_file, instance),
                        history_key: hash.finish(),
                    }
                })
        }))
    }

    fn source_file(&self, id: CaseId) -> Option<PathBuf> {
        match self.source_of(id)? {
            Source::File(path) => Some(path),
            Source::Text(_) => None,
        }
    }

    fn case(&self, id: CaseId) -> Result<TestCase, Box<Unrunnable>> {
        self.make_case(id)
    }
}
