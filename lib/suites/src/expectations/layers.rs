//! The expectations for one suite: its status file, overridden by a stack of additional
//! expectations files (layers).
//!
//! An outcome set by a layer replaces the outcome from lower layers, so a layer can remove an
//! expectation as well as add one (like Chromium's `--additional-expectations`). Modifiers (SLOW,
//! HEAVY, NO_VARIANTS) and flags accumulate instead. In a plain list, the most specific lines set
//! the outcome. In other files, every matching rule applies, as in V8.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::Path;

use flotilla_messages::case::ExpectationListContext;
use flotilla_messages::{Outcome, SubtestRule};

use super::entries::{ExpectationEntry, ExpectationLayer, ExpectationQuery};
use super::file::StatusFile;
use super::outcomes::Outcomes;
use super::table::ExpectTableSettings;
use crate::common::unique;

/// The expectations for one suite: its status file and the layers that override it.
#[derive(Clone, Debug, Default)]
pub struct SuiteExpectations {
    /// The suite's own status file.
    pub base: StatusFile,
    /// The layers on top of the status file; later ones override earlier ones.
    pub layers: Vec<ExpectationLayer>,
}

/// A rule or entry that applies to a test, with its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedRule<'a> {
    /// The rule or entry, as written.
    pub rule: &'a str,
    /// The condition under which it holds, as written; empty if it always holds.
    pub condition: &'a str,
    /// The file that contains the rule.
    pub file: &'a Path,
    /// The rule's 1-based line number.
    pub line: usize,
    /// The outcomes and modifiers that the rule sets.
    pub outcomes: Outcomes,
    /// The reason given in the file.
    pub reason: Option<&'a str>,
    /// The failure's message, if the file records it.
    pub message: Option<&'a str>,
}

impl SuiteExpectations {
    /// Returns the paths of the status file and of the layers, which may be relative to the root.
    pub fn files(&self) -> impl Iterator<Item = &Path> {
        let layers = self.layers.iter().map(|layer| layer.file.path.as_path());
        let all = layers.chain([self.base.path.as_path()]);
        all.filter(|path| !path.is_empty())
    }

    /// Returns the outcomes that apply to a test in every variant and mode. See
    /// [`Self::outcomes_of`] for a specific variant and mode.
    pub fn outcomes(&self, test: ExpectationQuery<'_>) -> Outcomes {
        self.outcomes_over(test, self.base.outcomes(test.name))
    }

    /// Like [`Self::outcomes`], but uses `base` instead of the status file's outcomes.
    pub fn outcomes_over(&self, test: ExpectationQuery<'_>, base: Outcomes) -> Outcomes {
        let mut outcomes = self.layered(test, base, None);
        // A layer may remove the SKIP for one variant or mode, so the test must not be skipped as a
        // whole.
        if outcomes.has(Outcomes::SKIP)
            && self
                .layers
                .iter()
                .any(|layer| layer.has_specific_entry(test))
        {
            outcomes = outcomes.difference(Outcomes::SKIP);
        }
        outcomes
    }

    /// Returns the outcomes of a test in one variant and mode. `general` is the result of
    /// [`Self::outcomes`], `variant` is an index into the run's variants, and `strict` selects the
    /// strict mode.
    pub fn outcomes_of(
        &self,
        test: ExpectationQuery<'_>,
        general: Outcomes,
        variant: usize,
        strict: bool,
    ) -> Outcomes {
        let of_variant = self.base.outcomes_added_by_variant(test.name, variant);
        if self.layers.is_empty() {
            return general | of_variant;
        }
        self.layered(
            test,
            self.base.outcomes(test.name) | of_variant,
            Some((variant, strict)),
        )
    }

    /// Applies the layers on top of the outcomes `below`, either in general or for one variant and
    /// mode.
    pub fn layered(
        &self,
        test: ExpectationQuery<'_>,
        below: Outcomes,
        variant_and_mode: Option<(usize, bool)>,
    ) -> Outcomes {
        self.layers.iter().fold(below, |below, layer| {
            layer_outcomes(layer, test, variant_and_mode).over(below)
        })
    }

    /// Returns a context with what is expected of a test apart from plain lists. `outcomes` are
    /// those of the status file.
    pub fn without_plain_lists(
        &self,
        test: ExpectationQuery<'_>,
        mut outcomes: Outcomes,
        variant: usize,
        strict: bool,
    ) -> ExpectationListContext {
        let mut context = ExpectationListContext::default();
        let mut special_variants = BTreeSet::from_iter(self.base.special_variants(test.name));
        let mut plain_count = 0;
        if outcomes.has(Outcomes::DECIDING) {
            context.inherited_from = Some(self.base.path.display().to_string());
        }
        for layer in &self.layers {
            if layer.file.plain {
                if layer
                    .matching(test, Some((variant, strict)))
                    .any(ExpectationEntry::decides)
                {
                    context.deciding_list = plain_count;
                }
                plain_count += 1;
                continue;
            }
            let entries = layer
                .entries_of(test)
                .map(|index| &layer.file.entries[index]);
            special_variants.extend(
                entries
                    .filter(|entry| entry.decides())
                    .flat_map(|entry| &entry.variant_name),
            );
            let of_layer = layer_outcomes(layer, test, Some((variant, strict)));
            if of_layer.has(Outcomes::DECIDING) {
                outcomes = of_layer;
                context.inherited_from = Some(layer.file.path.display().to_string());
                context.overridden_lists = plain_count;
                context.inherits_message = layer
                    .matching(test, Some((variant, strict)))
                    .any(|entry| entry.message.is_some());
            }
        }
        context.special_variants = special_variants.into_iter().cloned().collect();
        context.inherited = if outcomes.has(Outcomes::SKIP) {
            vec![Outcome::Skip]
        } else {
            outcomes.expected(strict)
        };
        context
    }

    /// Whether the file of a rule is a plain list.
    pub fn is_plain_list(&self, path: &Path) -> bool {
        self.layers
            .iter()
            .any(|layer| layer.file.plain && layer.file.path == path)
    }

    /// Whether any layer skips tests by their features.
    pub fn skips_features(&self) -> bool {
        self.layers
            .iter()
            .any(|layer| !layer.file.skipped_features.is_empty())
    }

    /// Returns the rule that skips a test with these features, if there is one.
    pub fn feature_rule(&self, features: &[String]) -> Option<AppliedRule<'_>> {
        self.layers.iter().find_map(|layer| {
            let file = &layer.file;
            let entry = features
                .iter()
                .find_map(|feature| file.skipped_features.entry_for(feature))?;
            Some(AppliedRule::from_entry(entry, &file.path))
        })
    }

    /// Whether any layer adds flags to tests based on their features.
    pub fn has_feature_flags(&self) -> bool {
        self.layers
            .iter()
            .any(|layer| !layer.file.feature_flags.is_empty())
    }

    /// Returns the flags that the layers add to a test with these features.
    pub fn feature_flags(&self, features: &[String]) -> Vec<String> {
        let all = self
            .layers
            .iter()
            .flat_map(|layer| &layer.file.feature_flags);
        let needed = all.filter(|(feature, _)| features.contains(feature));
        unique(needed.map(|(_, flag)| flag.clone()))
    }

    /// Returns the flags for a test in one variant, or without a variant (`None`).
    pub fn flags(
        &self,
        test: ExpectationQuery<'_>,
        variant: Option<usize>,
        strict: bool,
    ) -> Vec<String> {
        let mut flags = self.base.flags(test.name, variant);
        let variant_and_mode = variant.map(|variant| (variant, strict));
        let more = self
            .layers
            .iter()
            .flat_map(|layer| layer.matching(test, variant_and_mode));
        flags.extend(more.flat_map(|entry| entry.flags.clone()));
        unique(flags)
    }

    /// Returns the subtest rules for a test in one variant, from lowest to highest precedence.
    pub fn subtest_rules(
        &self,
        test: ExpectationQuery<'_>,
        variant: Option<usize>,
    ) -> Vec<SubtestRule> {
        let mut rules = Vec::new();
        let variant_and_mode = variant.map(|variant| (variant, false));
        for layer in self.layers.iter().filter(|layer| layer.has_subtests) {
            let mut entries: Vec<&ExpectationEntry> =
                layer.matching(test, variant_and_mode).collect();
            // A line for this exact test, or for one variant, overrides more general lines
            // regardless of their order.
            entries.sort_by_key(|entry| (entry.precedence(), entry.line));
            rules.extend(entries.iter().filter_map(|entry| entry.subtests.clone()));
        }
        rules
    }

    /// Returns the settings of a test in one variant, or without a variant (`None`). Later entries
    /// override earlier ones.
    pub fn settings(
        &self,
        test: ExpectationQuery<'_>,
        variant: Option<usize>,
        strict: bool,
    ) -> ExpectTableSettings {
        let variant_and_mode = variant.map(|variant| (variant, strict));
        let layers = self.layers.iter().filter(|layer| layer.has_settings);
        let mut settings = ExpectTableSettings::default();
        for layer in layers {
            // The index returns exact names before patterns, so restore the file order.
            let mut entries: Vec<&ExpectationEntry> =
                layer.matching(test, variant_and_mode).collect();
            entries.sort_by_key(|entry| entry.line);
            for entry in entries {
                settings = entry.settings.clone().over(settings);
            }
        }
        settings
    }

    /// Returns the topmost rule or entry that sets any of `keywords` for a test. Returns `None` if
    /// a layer overrides `keywords` without setting any of them.
    pub fn why<'a>(
        &'a self,
        test: ExpectationQuery<'a>,
        variant: Option<usize>,
        strict: bool,
        keywords: Outcomes,
    ) -> Option<AppliedRule<'a>> {
        let variant_and_mode = variant.map(|variant| (variant, strict));
        for layer in self.layers.iter().rev() {
            let in_force = layer_outcomes(layer, test, variant_and_mode);
            // Ignore outcomes that a more specific entry has overridden.
            let sought = keywords.difference(Outcomes::DECIDING.difference(in_force));
            if let Some(entry) = most_specific_first(layer, test, variant_and_mode)
                .into_iter()
                .find(|entry| entry.outcomes.has(sought))
            {
                return Some(AppliedRule::from_entry(entry, layer.file.path.as_path()));
            }
            if in_force.has(Outcomes::DECIDING)
                && keywords.difference(Outcomes::DECIDING).is_empty()
            {
                return None;
            }
        }
        let rule = self.base.why(test.name, variant, keywords)?;
        Some(AppliedRule {
            rule: &rule.rule,
            condition: &rule.condition,
            file: self.base.path_of(rule),
            line: rule.line,
            outcomes: rule.outcomes,
            reason: None,
            message: None,
        })
    }
}

/// Returns the entries that apply to a test. Those of a plain list are sorted by precedence.
fn most_specific_first<'a>(
    layer: &'a ExpectationLayer,
    test: ExpectationQuery<'a>,
    variant_and_mode: Option<(usize, bool)>,
) -> Vec<&'a ExpectationEntry> {
    let mut entries = Vec::from_iter(layer.matching(test, variant_and_mode));
    if layer.file.plain {
        entries.sort_by_key(|entry| Reverse(entry.precedence()));
    }
    entries
}

/// Returns the outcomes and modifiers that a layer sets for a test.
fn layer_outcomes(
    layer: &ExpectationLayer,
    test: ExpectationQuery<'_>,
    variant_and_mode: Option<(usize, bool)>,
) -> Outcomes {
    let entries = most_specific_first(layer, test, variant_and_mode);
    let are_equals = |one: &&ExpectationEntry, other: &&ExpectationEntry| {
        !layer.file.plain || one.precedence() == other.precedence()
    };
    let mut outcomes = Outcomes::default();
    for equals in entries.chunk_by(are_equals) {
        outcomes = outcomes.over(equals.iter().map(|entry| entry.outcomes).collect());
    }
    if layer.file.plain && is_skipped_by_pattern(&entries) {
        outcomes |= Outcomes::SKIP;
    }
    outcomes
}

/// Whether a test is skipped by a pattern or directory, given the lines of one plain list that apply
/// to it. People skip what crashes or hangs, and such tests usually have generated lines already,
/// so only an own line with PASS makes an exception.
pub(super) fn is_skipped_by_pattern(entries: &[&ExpectationEntry]) -> bool {
    let deciding = entries
        .iter()
        .filter(|entry| entry.outcomes.has(Outcomes::DECIDING));
    let is_exempt = deciding
        .max_by_key(|entry| entry.precedence())
        .is_some_and(|top| top.is_test_name() && top.outcomes.has(Outcomes::PASS));
    !is_exempt && entries.iter().any(|entry| entry.is_skip_pattern())
}

impl<'a> AppliedRule<'a> {
    fn from_entry(entry: &'a ExpectationEntry, file: &'a Path) -> Self {
        Self {
            rule: &entry.text,
            condition: &entry.condition,
            file,
            line: entry.line,
            outcomes: entry.outcomes,
            reason: entry.reason.as_deref(),
            message: entry.message.as_deref(),
        }
    }
}

/// Formats as `Rule 'a*' (ALWAYS) in test/s/s.status:3 says FAIL.`, followed by the reason.
impl std::fmt::Display for AppliedRule<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Rule '{}' ", self.rule)?;
        if !self.condition.is_empty() {
            write!(f, "({}) ", self.condition)?;
        }
        write!(
            f,
            "in {}:{} says {}.",
            self.file.display(),
            self.line,
            self.outcomes
        )?;
        if let Some(message) = self.message {
            write!(f, " Known error: {message}")?;
        }
        self.reason
            .map_or(Ok(()), |reason| write!(f, " Reason: {reason}"))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::expectations::entries::{ExpectationsFile, TestNamingStyle};
    use crate::expectations::{ConditionVariables, KeywordVocabulary, StatusFileContext};

    fn expectations(status: &str, layers: &[Vec<ExpectationEntry>]) -> SuiteExpectations {
        let mut variables = ConditionVariables::default();
        variables.define_constants(["stress", "default"]);
        let file_context = StatusFileContext {
            variables: &variables,
            all_variants: &["stress", "default"],
            selected: &["stress", "default"],
            vocabulary: KeywordVocabulary::Modern,
            keywords: None,
        };
        let own = StatusFile::read(Path::new("s.status"), status, file_context).unwrap();
        let layer = |entries: &Vec<ExpectationEntry>| {
            let mut file = ExpectationsFile::new(Path::new("list"), TestNamingStyle::Across);
            file.entries = entries.clone();
            ExpectationLayer::new(&Arc::new(file), "s")
        };
        SuiteExpectations {
            base: own,
            layers: layers.iter().map(layer).collect(),
        }
    }

    fn entry(text: &str, outcomes: Outcomes) -> ExpectationEntry {
        ExpectationEntry::new(text, 7, outcomes)
    }

    #[test]
    fn what_stands_above_decides_and_the_rest_is_added() {
        let own = "[[ALWAYS, {'a': [FAIL, SLOW], 'b': [SKIP], 'c': [FAIL]}]]";
        let lists = [
            vec![entry("s/a", Outcomes::PASS), entry("s/b", Outcomes::CRASH)],
            vec![entry("s/b", Outcomes::HEAVY), entry("s/c", Outcomes::SLOW)],
        ];
        let all = expectations(own, &lists);
        let outcomes = |test| {
            all.outcomes_of(
                ExpectationQuery::named(test),
                all.outcomes(ExpectationQuery::named(test)),
                0,
                false,
            )
            .to_string()
        };
        assert_eq!(outcomes("a"), "PASS, SLOW");
        assert_eq!(outcomes("b"), "CRASH, HEAVY");
        assert_eq!(outcomes("c"), "FAIL, SLOW");
        assert_eq!(
            all.outcomes(ExpectationQuery::named("b")).to_string(),
            "CRASH, HEAVY"
        );
    }

    #[test]
    fn the_place_that_decides_is_named() {
        let own = "[[ALWAYS, {'a': [FAIL], 'b': [FAIL], 'c': [FAIL]}]]";
        let because = ExpectationEntry {
            reason: Some("bug 1".into()),
            ..entry("s/b", Outcomes::FAIL)
        };
        let all = expectations(own, &[vec![entry("s/a", Outcomes::PASS), because]]);
        let why = |test| {
            all.why(ExpectationQuery::named(test), None, false, Outcomes::FAIL)
                .map(|layer_outcomes| layer_outcomes.to_string())
        };
        assert_eq!(why("a"), None, "it is no longer expected");
        assert_eq!(
            why("b").unwrap(),
            "Rule 's/b' in list:7 says FAIL. Reason: bug 1"
        );
        assert_eq!(
            why("c").unwrap(),
            "Rule 'c' (ALWAYS) in s.status:1 says FAIL."
        );
    }

    #[test]
    fn one_mode_may_be_expected_otherwise_than_the_other() {
        let strict = ExpectationEntry {
            mode: Some("strict".into()),
            ..entry("s/a", Outcomes::FAIL)
        };
        let all = expectations("[[ALWAYS, {'a': [SKIP]}]]", &[vec![strict]]);
        let of = |strict| {
            all.outcomes_of(
                ExpectationQuery::named("a"),
                all.outcomes(ExpectationQuery::named("a")),
                0,
                strict,
            )
        };
        assert!(
            !all.outcomes(ExpectationQuery::named("a"))
                .has(Outcomes::SKIP),
            "one half runs"
        );
        assert_eq!(
            (of(true).to_string(), of(false).to_string()),
            ("FAIL".into(), "SKIP".into())
        );
    }

    #[test]
    fn the_last_setting_counts_whatever_is_more_specific() {
        let with = |text: &str, line, retries, group: Option<&str>| ExpectationEntry {
            line,
            settings: ExpectTableSettings {
                retries,
                group: group.map(String::from),
                ..ExpectTableSettings::default()
            },
            ..entry(text, Outcomes::default())
        };
        let file = vec![
            with("s/a", 1, Some(1), Some("db")),
            with("s/*", 2, Some(2), None),
        ];
        let all = expectations("[]", &[file, vec![with("s/b", 1, Some(3), None)]]);
        let of = |test| {
            let settings = all.settings(ExpectationQuery::named(test), Some(0), false);
            (settings.retries, settings.group)
        };
        assert_eq!(of("a"), (Some(2), Some("db".into())));
        assert_eq!(of("b"), (Some(3), None));
    }

    #[test]
    fn flags_of_all_places_are_added() {
        let flags = |text: &str| ExpectationEntry {
            flags: vec![text.into()],
            ..entry("s/a", Outcomes::default())
        };
        let all = expectations(
            "[[ALWAYS, {'a': ['--x']}]]",
            &[vec![flags("--y"), flags("--x")]],
        );
        assert_eq!(
            all.flags(ExpectationQuery::named("a"), Some(0), false),
            ["--x", "--y"]
        );
        assert!(all.outcomes(ExpectationQuery::named("a")).is_empty());
    }
}
