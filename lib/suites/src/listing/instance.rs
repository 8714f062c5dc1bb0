//! One instance of a test: whether it runs, its names and its id, and its test case.

use std::collections::BTreeMap;

use flotilla_messages::name::{SLOPPY, STRICT};
use flotilla_messages::{
    CaseId, FailureConditions, Outcome, SkipCause, TestCase, TestEntry, TestExpectation, TestName,
    UnrunnableTest, history_key,
};

use super::build_matrix::V8_LANG;
use super::build_matrix::name_with_product;
use super::filter::{EXCLUDE_SETTING, ExcludeSelector};
use super::repeats::reseed;
use super::test::Test;
use crate::common::option_groups::TestClassPolicy;
use crate::expectations::{AppliedRule, ExpectTableSettings, Outcomes};
use crate::interface::{
    CaseContext, Strictness, TestError, TestFlags, UpstreamProperty, UpstreamTest, Variant,
};
use crate::syntax::filter::TestProperty;

/// Distinguishes an instance from the other instances of its test. Packed into the low 16 bits of a
/// [`CaseId`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InstanceKey {
    /// Index of the variant in the run's list; `None` before variants are applied.
    pub variant: Option<usize>,
    /// test262: whether the instance runs with `--use-strict`.
    pub strict: bool,
    /// test262: whether this is the second phase of a FAIL_PHASE_ONLY test.
    pub second_phase: bool,
}

impl InstanceKey {
    /// The test itself, before variants are applied.
    pub const BASE: Self = Self {
        variant: None,
        strict: false,
        second_phase: false,
    };
    const BASE_BITS: u16 = u16::MAX;
    /// The maximum number of selected variants, so that a variant's index fits into an id along
    /// with the two flag bits.
    pub const MAX_VARIANTS: usize = 1 << 13;

    /// Creates the instance of a test in a variant.
    pub fn new(variant: usize, strict: bool, second_phase: bool) -> Self {
        Self {
            variant: Some(variant),
            strict,
            second_phase,
        }
    }

    /// Returns the id of this instance of the test with this number.
    pub fn id(self, test: u32) -> CaseId {
        let bits = match self.variant.map(u16::try_from) {
            Some(Ok(variant)) => {
                variant << 2 | u16::from(self.strict) << 1 | u16::from(self.second_phase)
            }
            _ => Self::BASE_BITS,
        };
        CaseId(u64::from(test) << 16 | u64::from(bits))
    }

    /// Splits an id into the test's number and the instance. Returns `None` if the number needs
    /// more than 32 bits.
    pub fn from_id(id: CaseId) -> Option<(u32, Self)> {
        let test = u32::try_from(id.0 >> 16).ok()?;
        let bits = (id.0 & 0xffff) as u16;
        let instance = match bits {
            Self::BASE_BITS => Self::BASE,
            bits => Self::new(usize::from(bits >> 2), bits & 2 != 0, bits & 1 != 0),
        };
        Some((test, instance))
    }

    /// Whether this is the run of a FAIL_PHASE_ONLY test in which the phase check is reversed. If a
    /// test runs in both sloppy and strict mode, V8's generator omits the phase from the sloppy
    /// instance's id, so that instance's second phase is the same as its first.
    pub fn is_reverse(self, strictness: Strictness) -> bool {
        self.second_phase && (self.strict || strictness != Strictness::Both)
    }
}

/// An instance of a selected test in a listing, and the reason if it is skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedInstance {
    /// Identifies the test. [`TestCaseProvider::case`](flotilla_messages::TestCaseProvider::case) also builds cases for
    /// skipped tests. A test that is skipped before variants are applied has an empty variant name
    /// and an id without a variant.
    pub id: CaseId,
    /// Whether the test is marked HEAVY.
    pub heavy: bool,
    /// The reason why the test will not run, or `None` if it will.
    pub skipped: Option<SkipCause>,
}

/// Why a test is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkipReason {
    /// A rule marks it SKIP.
    Rule,
    /// A rule skips one of its features.
    Feature,
    /// The user selected the test by name, but the `exclude` setting matches it.
    Excluded,
    /// The option `--slow-tests`.
    Slow,
    /// The option `--pass-fail-tests`.
    PassFail,
    /// The option `--flaky-tests`.
    Flaky,
    /// The host cannot run it, or an option such as `--features` or `--skip-tests` skips it.
    SourceSkip,
    /// The build or the operating system cannot run any test in the suite.
    Build,
    /// Nothing skips it, but it has no instances, for example in the selected variants.
    NoInstances,
}

/// Whether filters take the history of earlier runs into account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HistoryFilterMode {
    Used,
    Ignored,
}

/// A test in one variant, mode and phase.
#[derive(Clone, Copy)]
pub struct TestInstance<'a> {
    pub test: Test<'a>,
    pub key: InstanceKey,
    /// The keywords that the expectations assign to this instance.
    pub outcomes: Outcomes,
    /// The upstream runner's description of the instance, if it was queried.
    pub upstream: Option<&'a UpstreamTest>,
}

impl<'a> TestInstance<'a> {
    /// Returns the instance's id within the run.
    pub fn id(self) -> CaseId {
        self.key.id(self.test.index)
    }

    /// Returns the instance's variant, or `None` for a test that is skipped before variants are
    /// applied.
    pub fn variant(self) -> Option<&'a Variant> {
        self.test.tree.variants.get(self.key.variant?)
    }

    fn variant_name(self) -> Option<&'a str> {
        Some(&self.variant()?.name)
    }

    /// Returns the flags of the instance's variant.
    pub fn variant_flags(self) -> Vec<String> {
        let Some(variant) = self.variant() else {
            return Vec::new();
        };
        let mut fast = self.test.tree.run.variants.fast.iter();
        match fast.find(|fast| fast.name == variant.name) {
            Some(fast) if self.test.only_fast_variants() => fast.flags.clone(),
            _ => variant.flags.clone(),
        }
    }

    /// Returns the flags that the expectations add to the instance.
    fn status_flags(self) -> Vec<String> {
        let Self { test, key, .. } = self;
        let status = &test.suite.status;
        let mut flags = status.flags(test.subject(), key.variant, key.strict);
        if self.upstream.is_some() {
            // The upstream runner's command already includes the flags from the suite's status
            // file, which are listed first.
            flags.drain(..status.base.flags(test.name, key.variant).len());
        }
        if status.has_feature_flags() {
            let of_features =
                test.with_prepared(|prepared| status.feature_flags(prepared.features()));
            flags.extend(of_features.unwrap_or_default());
        }
        flags
    }

    fn settings(self) -> ExpectTableSettings {
        self.test
            .suite
            .status
            .settings(self.test.subject(), self.key.variant, self.key.strict)
    }

    /// Returns the rule that assigns any of these outcomes to the instance.
    pub fn rule_with(self, outcomes: Outcomes) -> Option<AppliedRule<'a>> {
        self.test.suite.status.why(
            self.test.subject(),
            self.key.variant,
            self.key.strict,
            outcomes,
        )
    }

    /// Returns the instance's names.
    pub fn name(self) -> TestName {
        self.name_for(self.test.strictness())
    }

    fn name_for(self, strictness: Strictness) -> TestName {
        let test = self.test;
        let modes = test.suite.kind.modes(test.key);
        let detail = match (self.key.strict, self.key.is_reverse(strictness)) {
            _ if strictness == Strictness::Module => Some("module"),
            (false, false) if test.suite.info.names_sloppy_mode && self.key.variant.is_some() => {
                Some(SLOPPY)
            }
            (false, false) => modes.own.or(test.suite.file(test.key).detail),
            (true, false) => Some(STRICT),
            (false, true) => Some("fail-phase-reverse"),
            (true, true) => Some("strict fail-phase-reverse"),
        };
        TestName {
            suite: test.suite.name.clone(),
            name: test.name.into(),
            variant: self.variant_name().unwrap_or_default().into(),
            detail: detail.map(String::from),
            // The name alone would select the other modes too.
            is_only_variant: test.suite.info.omits_variant
                && (modes.own.is_some() || modes.others.is_empty()),
        }
    }

    /// Returns the id that is the same in all runs.
    pub fn stable_id(self) -> String {
        name_with_product(self).id()
    }

    /// Returns the process id by which V8 assigns shards. It depends on the selected variants:
    /// `mjsunit/a.VariantProc-stress-1`.
    pub fn v8_process_id(self) -> String {
        let test = self.test;
        let mut id = test.full_name();
        let Some(variant) = self.variant_name() else {
            return id;
        };
        id.extend([".VariantProc-", variant, "-"]);
        if self.key.strict {
            id.push_str("strict-");
        }
        // V8 numbers the variants per test, not per run.
        let number = test
            .variants()
            .take_while(|&earlier| Some(earlier) < self.key.variant)
            .count();
        id.push_str(&number.to_string());
        if self.key.second_phase && self.key.is_reverse(test.strictness()) {
            id.push_str("-fail-phase-reverse");
        }
        id
    }

    /// Returns the scheduler's entry for the instance.
    pub fn entry(self) -> TestEntry {
        let settings = self.settings();
        TestEntry {
            id: self.id(),
            build: 0,
            suite: self.test.suite_number,
            slow: self.test.tree.is_slow(self.outcomes),
            heavy: self.outcomes.has(Outcomes::HEAVY),
            serial: match self.upstream {
                Some(upstream) => upstream.is_true(UpstreamProperty::Serial),
                None => self.test.suite.info.is_serial,
            },
            alone: self.outcomes.has(Outcomes::ALONE) || settings.alone == Some(true),
            group: settings.test_group(),
            history_key: history_key(&self.stable_id()),
            priority: None,
        }
    }

    /// Returns the listing's entry for the instance.
    pub fn listed(self) -> ListedInstance {
        ListedInstance {
            id: self.id(),
            heavy: self.outcomes.has(Outcomes::HEAVY),
            skipped: self.skip(),
        }
    }

    /// Returns why the instance's outcomes cause it to be skipped, if they do.
    pub fn skip_reason(self) -> Option<SkipReason> {
        let Test {
            tree, suite, name, ..
        } = self.test;
        if self.test.is_named && self.exclusions().any(|exclusion| exclusion.is_configured) {
            return Some(SkipReason::Excluded);
        }
        let reason = tree.skip_reason(self.outcomes)?;
        if !tree.run.rules.is_newer || reason == SkipReason::Rule {
            return Some(reason);
        }
        // In a tree that is newer than the known versions, some rules have conditions that cannot
        // be evaluated. If such a rule might give the test the outcomes that an option selects, the
        // test runs: too many tests are better than too few.
        let possible = self.outcomes | suite.status.base.uncertain_outcomes(name, self.key.variant);
        let options = &tree.run.options;
        let may_be_selected = match reason {
            SkipReason::Slow => {
                options.select.slow() == TestClassPolicy::Run && tree.is_slow(possible)
            }
            _ => options.select.pass_fail() == TestClassPolicy::Run && possible.is_pass_or_fail(),
        };
        if may_be_selected { None } else { Some(reason) }
    }

    /// Describes why the instance is skipped, if it is.
    pub fn skip(self) -> Option<SkipCause> {
        let test = self.test;
        let reason = match self.key.variant {
            Some(_) => self.skip_reason(),
            None => test
                .skipped_before_variants()
                .or_else(|| test.source_skip().map(|_| SkipReason::SourceSkip))
                .or_else(|| test.tree.skip_reason(self.outcomes))
                .or(Some(SkipReason::NoInstances)),
        };
        let mut skip = SkipCause {
            variant: self.variant_name().map(String::from),
            ..SkipCause::default()
        };
        let option = |name: &str, value: TestClassPolicy| format!("{name}={}", value.as_str());
        let options = &test.tree.run.options;
        match reason? {
            reason @ (SkipReason::Rule | SkipReason::Feature) => {
                let rule = match reason {
                    SkipReason::Feature => test.feature_rule(),
                    _ => self.rule_with(Outcomes::SKIP),
                };
                if let Some(rule) = rule {
                    skip.rule = rule.rule.into();
                    skip.condition = rule.condition.into();
                    // A test can be skipped because of its name, in which case the rule has no
                    // line.
                    skip.place = (rule.line > 0).then(|| (rule.file.to_owned(), rule.line));
                    skip.reason = rule.reason.map(String::from);
                }
            }
            SkipReason::Excluded => skip.rule = EXCLUDE_SETTING.into(),
            SkipReason::Slow => skip.rule = option("--slow-tests", options.select.slow()),
            SkipReason::PassFail => {
                skip.rule = option("--pass-fail-tests", options.select.pass_fail());
            }
            SkipReason::Flaky => skip.rule = option("--flaky-tests", TestClassPolicy::Skip),
            SkipReason::SourceSkip => {
                skip.rule = test
                    .source_skip()
                    .map(|skipped| skipped.reason)
                    .unwrap_or_default();
            }
            SkipReason::NoInstances if test.suite.upstream_suite.is_some() => {
                skip.rule =
                    "the upstream runner does not list it for this build and these variants".into();
            }
            SkipReason::NoInstances => {
                skip.rule = "it does not run in this build and these variants".into();
            }
            SkipReason::Build => {
                skip.rule = test.suite.info.skipped.unwrap_or_default().into();
            }
        }
        Some(skip)
    }

    /// Returns the exclusions that match both this instance's test and its variation.
    fn exclusions(self) -> impl Iterator<Item = &'a ExcludeSelector> {
        let filters = &self.test.tree.selection_filters;
        let of_test = filters
            .with_variation(self.test)
            .into_iter()
            .map(|index| &filters.exclusions[index]);
        of_test.filter(move |exclusion| self.is_excluded_by(exclusion))
    }

    /// Whether `exclusion` is limited to this instance's variation. The caller must check that it
    /// matches the test.
    pub fn is_excluded_by(self, exclusion: &ExcludeSelector) -> bool {
        let variants = self.test.tree.run.variants.names();
        exclusion
            .variation
            .as_ref()
            .is_some_and(|wanted| self.name().has_variation(wanted, &variants))
    }

    /// Whether the instance passes `--exclude` and `--filter`.
    ///
    /// A condition that cannot be evaluated does not exclude the instance. This applies to a
    /// variant condition for a test that is skipped before variants are applied, and to a history
    /// condition with [`HistoryFilterMode::Ignored`].
    pub fn passes_filters(self, history: HistoryFilterMode) -> bool {
        let test = self.test;
        let narrowing = &test.tree.selection_filters;
        if !narrowing.by_instance {
            return true;
        }
        let only_skips = |exclusion: &ExcludeSelector| exclusion.is_configured && test.is_named;
        let has = |property: &TestProperty| match property {
            TestProperty::Variant(pattern) => match self.variant_name() {
                Some(variant) => Some(pattern.matches(variant)),
                // The test has no variant yet. The result is unknown if any of the run's variants
                // matches, and false otherwise.
                None if test
                    .tree
                    .variants
                    .iter()
                    .any(|variant| pattern.matches(&variant.name)) =>
                {
                    None
                }
                None => Some(false),
            },
            TestProperty::Slow => Some(test.tree.is_slow(self.outcomes)),
            TestProperty::Feature(pattern) => test.with_prepared(|prepared| {
                prepared
                    .features()
                    .iter()
                    .any(|feature| pattern.matches(feature))
            }),
            TestProperty::Heavy => Some(self.outcomes.has(Outcomes::HEAVY)),
            TestProperty::Expected(outcome) => Some(self.expects(*outcome)),
            TestProperty::FailedLast if history == HistoryFilterMode::Ignored => None,
            TestProperty::FailedLast => Some(
                narrowing
                    .facts
                    .failed
                    .contains(&history_key(&self.stable_id())),
            ),
            _ => narrowing.has(test.suite, test.name, test.key, property),
        };
        self.exclusions().all(only_skips) && narrowing.may_select(&has)
    }

    /// Whether an outcome is expected. Reads the source only if that can change the result.
    fn expects(self, outcome: Outcome) -> bool {
        let stated = self.outcomes.expected(self.key.strict).contains(&outcome);
        // Contradictory flags replace the stated outcomes with FAIL. That cannot change the answer
        // if `outcome` is FAIL and is stated, or if it is another outcome and is not stated.
        if stated == (outcome == Outcome::Fail) {
            return stated;
        }
        self.case()
            .map_or(stated, |case| case.expectation.outcomes.contains(&outcome))
    }

    /// Whether a predictable build lists the instance. A skipped instance is kept, so that it is
    /// reported as skipped.
    pub fn suits_predictable_build(self) -> bool {
        let test = self.test;
        if self.outcomes.has(Outcomes::SKIP) && !test.tree.run.options.select.run_skipped {
            return true;
        }
        let expects = |flags: Option<TestFlags<'_>>| self.expectation(flags);
        !test.suite.info.is_unpredictable
            && test
                .with_prepared(|prepared| {
                    prepared.runs_in_predictable_build(&self.context(&expects))
                })
                .unwrap_or(true)
    }

    /// Whether the instance runs, as opposed to being only listed.
    fn runs(self) -> bool {
        self.key.variant.is_some() && self.test.tree.skip_reason(self.outcomes).is_none()
    }

    /// Builds the instance's test case.
    ///
    /// # Errors
    /// The instance cannot run.
    pub fn case(self) -> Result<TestCase, Box<UnrunnableTest>> {
        self.case_with_seed(self.seed())
    }

    /// Returns the seed of the instance's first round.
    pub fn seed(self) -> i64 {
        let restored = self.restored().and_then(|conditions| conditions.seed);
        restored.unwrap_or(self.test.tree.run.options.random_seed)
    }

    fn restored(self) -> Option<&'a FailureConditions> {
        let restored = &self.test.tree.run.options.restored;
        // Building the id is slow, and only reruns need it.
        if restored.is_empty() {
            None
        } else {
            restored.get(&self.stable_id())
        }
    }

    /// Like [`Self::case`], but with another seed.
    pub fn case_with_seed(self, seed: i64) -> Result<TestCase, Box<UnrunnableTest>> {
        let Test { tree, suite, .. } = self.test;
        let unrunnable = |reason: &TestError| {
            Box::new(UnrunnableTest {
                name: self.name_for(Strictness::Sloppy),
                id: self.stable_id(),
                reason: reason.to_string(),
            })
        };
        let expects = |flags: Option<TestFlags<'_>>| self.expectation(flags);
        let context = CaseContext {
            seed,
            ..self.context(&expects)
        };
        let case = match self.upstream {
            Some(upstream) => suite.kind.case_from_upstream(upstream, context),
            None => self
                .test
                .prepared()
                .as_deref()
                .map_err(unrunnable)?
                .case(context),
        };
        let mut case = case.map_err(|error| unrunnable(&error))?;
        reseed(&mut case, tree.run.options.random_seed, seed);
        self.settings().apply(&mut case);
        // A `TZ` that the test sets or unsets overrides the restored time zone, just as it
        // overrides the caller's.
        if let Some(zone) = self
            .restored()
            .and_then(|conditions| conditions.zone.as_ref())
            && !case.unset_env.iter().any(|name| name == "TZ")
        {
            case.env.entry("TZ".into()).or_insert_with(|| zone.clone());
        }
        *case.expectation.list_context = self.list_context(&case);
        if tree.run.options.expects_passes {
            case.expectation = TestExpectation::pass();
            case.marked_flaky = None;
            case.retries = None;
        }
        if !suite.info.keeps_lang {
            // The run's environment has it too, but a printed command only has the case's variables.
            case.env
                .entry("LANG".into())
                .or_insert_with(|| V8_LANG.into());
        } else if !tree.keeps_lang() {
            let lang = tree.run.options.variables.get("LANG").map(String::as_str);
            restore_lang(&mut case.env, &mut case.unset_env, lang);
            for setup in case.preparing_commands_mut() {
                restore_lang(&mut setup.env, &mut setup.unset_env, lang);
            }
        }
        Ok(case)
    }

    /// Returns the inputs from which the suite's kind builds the case.
    fn context(
        self,
        expects: &'a dyn Fn(Option<TestFlags<'_>>) -> TestExpectation,
    ) -> CaseContext<'a> {
        let test = self.test;
        CaseContext {
            run: &test.tree.run,
            name: self.name(),
            id: self.stable_id(),
            seed: test.tree.run.options.random_seed,
            variant_flags: self.variant_flags(),
            status_flags: self.status_flags(),
            subtest_rules: test
                .suite
                .status
                .subtest_rules(test.subject(), self.key.variant),
            outcomes: self.outcomes,
            slow: test.tree.is_slow(self.outcomes),
            strict: self.key.strict,
            reverse: self.key.is_reverse(test.strictness()),
            runs: self.runs(),
            expects,
        }
    }

    /// Returns the expectation for the instance with these flags. Without flags, contradictions
    /// between them are not checked.
    pub fn expectation(self, flags: Option<TestFlags<'_>>) -> TestExpectation {
        let Test {
            tree, suite, name, ..
        } = self.test;
        let fails = Outcomes::FAIL | Outcomes::FAIL_OK | Outcomes::FAIL_SLOPPY | Outcomes::CRASH;
        let mut outcomes = self.outcomes.expected(self.key.strict);
        let mut reason = flags.and_then(|flags| {
            tree.project
                .checkout
                .contradiction(self.variant_name(), flags)
        });
        let mut message = None;
        if reason.is_some() {
            outcomes = vec![Outcome::Fail];
        } else if self.outcomes.has(fails) {
            if let Some(rule) = self.rule_with(fails) {
                reason = Some(rule.to_string());
                message = rule.message.map(String::from);
            }
            if reason.is_none() && self.upstream.is_some() {
                reason = Some(
                    "The upstream runner expects this, for example because of contradictory flags."
                        .into(),
                );
            }
        }
        let status = &suite.status.base;
        let doubt = match status.uncertain_rule(name, self.key.variant) {
            Some((rule, unknown)) if self.upstream.is_none() => Some(format!(
                "Rule '{}' ({}) in {}:{} may apply: {unknown}.",
                rule.rule,
                rule.condition,
                status.path.display(),
                rule.line
            )),
            _ => suite.unreliable_reason.clone(),
        };
        TestExpectation {
            outcomes,
            reason,
            doubt,
            message,
            has_listed_timeout: self.outcomes.has(Outcomes::TIMEOUT)
                && self
                    .rule_with(Outcomes::TIMEOUT)
                    .is_some_and(|rule| suite.status.is_plain_list(rule.file)),
            list_context: Box::default(),
        }
    }
}

/// Restores the caller's LANG for a command, in a run that overrides it for V8's tests.
fn restore_lang(
    env: &mut BTreeMap<String, String>,
    unset_env: &mut Vec<String>,
    lang: Option<&str>,
) {
    const LANG: &str = "LANG";
    if !env.contains_key(LANG) && !unset_env.iter().any(|name| name == LANG) {
        match lang {
            Some(lang) => {
                env.insert(LANG.into(), lang.into());
            }
            None => unset_env.push(LANG.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_name_their_subtests() {
        for instance in [
            InstanceKey::BASE,
            InstanceKey::new(0, false, false),
            InstanceKey::new(InstanceKey::MAX_VARIANTS, true, true),
            InstanceKey::new(31, true, false),
        ] {
            assert_eq!(
                InstanceKey::from_id(instance.id(70_000)),
                Some((70_000, instance))
            );
        }
        assert_eq!(InstanceKey::from_id(CaseId(u64::MAX)), None);
    }
}
