//! Explains why a test is skipped, is expected to fail, has a flag or lacks a variant, for
//! `runner why`. A run only asks whether each selected test was named.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use flotilla_messages::{CommandArg, SkipCause, TestCase, TestExpectation};
use serde::Serialize;

use super::instance::TestInstance;
use super::test::Test;
use super::tree::TestTree;
use crate::common::setting_source::SettingSource;
use crate::expectations::{Outcomes, RawStatusRule};
use crate::files::select::{SelectorOrigin, TestPattern};
use crate::interface::{DEFAULT, SourceText};

/// A test's configuration in a tree, and where each part of it comes from.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct TestProvenance {
    /// The test's file, relative to the root.
    pub source: Option<String>,
    /// Why the test is not even listed.
    pub excluded: Option<SettingSource>,
    /// Why the test does not run by default.
    pub not_by_default: Option<String>,
    /// The test's instances. A test that is skipped before variants are applied has a single
    /// instance without a variant.
    pub instances: Vec<InstanceProvenance>,
    /// The tree's variants in which the test has no instance.
    pub lacks: Vec<OmittedVariants>,
}

/// A test's configuration in one variant.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct InstanceProvenance {
    /// The parenthesized part of the name, such as `default, strict`.
    pub variation: String,
    /// Why the instance is skipped or cannot run.
    pub skipped: Option<SettingSource>,
    /// The expected outcomes. Empty if the instance does not run.
    pub expected: Vec<&'static str>,
    /// The reason for the expected outcomes if it is not in `rules`: contradictory flags, or
    /// something in the tree that was not understood.
    pub expected_because: Option<String>,
    /// The instance's timeout in seconds.
    pub timeout: Option<f64>,
    /// All rules that match the instance. The outcomes from a later file replace those from an
    /// earlier one.
    pub rules: Vec<MatchedRule>,
    /// The instance's flags, except the seed.
    pub flags: Vec<FlagsWithSource>,
}

/// A rule that matches a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MatchedRule {
    /// The rule's pattern and location, and the conditions of its section.
    pub rule: SettingSource,
    /// The rule's keywords, flags and settings.
    pub says: Vec<String>,
    /// The rule's stated reason, or the comment above it.
    pub comment: Option<String>,
}

/// Flags with the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FlagsWithSource {
    /// The flags.
    pub flags: Vec<String>,
    /// Where the flags come from.
    pub from: SettingSource,
}

/// Variants that a test lacks for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OmittedVariants {
    /// The variants' names.
    pub variants: Vec<String>,
    /// The reason.
    pub because: SettingSource,
}

impl OmittedVariants {
    const BY_SUITE: &str = "its suite does not run in them";

    /// Whether the suite lacks these variants, and not just this test or run.
    pub fn is_by_suite(&self) -> bool {
        self.because.what == Self::BY_SUITE
    }
}

impl TestTree {
    /// Whether each TESTS argument is the name or the file of one test, rather than a suite, a directory or
    /// a pattern.
    pub fn names_each_test(&self) -> bool {
        self.selectors.iter().all(|selector| {
            let is_one_test = match &selector.pattern {
                TestPattern::Exact(_) => true,
                TestPattern::Source(path) => path.is_file(),
                _ => false,
            };
            // A file glob is expanded into one selector per file, so check the original text for
            // `*` too.
            is_one_test && selector.origin == SelectorOrigin::Named && !selector.text.contains('*')
        })
    }

    /// Returns the full name and the file of each test that is selected by exactly that name.
    pub fn files_of_named_tests(&self) -> Vec<(String, PathBuf)> {
        let exact = self
            .selectors
            .iter()
            .filter(|selector| matches!(selector.pattern, TestPattern::Exact(_)));
        let names = HashSet::<&String>::from_iter(exact.map(|selector| &selector.text));
        let mut files = Vec::new();
        // Most runs name no test, and should not wait for the listing.
        if names.is_empty() {
            return files;
        }
        for test in self
            .tests()
            .filter(|test| names.contains(&test.full_name()))
        {
            if let SourceText::File(file) = test.source() {
                files.push((test.full_name(), file));
            }
        }
        files
    }

    /// Returns the full names (`suite/name`) of the selected tests, plus files that were requested
    /// by name but that their suite does not list.
    pub fn selected_names(&self) -> Vec<String> {
        let found = self.tests().map(Test::full_name);
        let unlisted = self.selectors.iter().filter_map(|selector| {
            let TestPattern::Exact(name) = &selector.pattern else {
                return None;
            };
            Some(format!("{}/{name}", selector.suite))
                .filter(|full_name| self.unlisted(full_name).is_some())
        });
        found.chain(unlisted).collect()
    }

    /// Explains one of [`Self::selected_names`]. Reads the files that the explanation refers to.
    pub fn provenance(&self, full_name: &str) -> Option<TestProvenance> {
        match self.tests().find(|test| test.full_name() == full_name) {
            Some(test) => Some(Explainer(test).provenance()),
            None => Some(TestProvenance {
                excluded: Some(self.unlisted(full_name)?),
                ..TestProvenance::default()
            }),
        }
    }

    fn unlisted(&self, full_name: &str) -> Option<SettingSource> {
        let (suite, name) = full_name.split_once('/')?;
        let suite = self.suite(suite)?;
        let cause = suite.kind.unlisted(name)?;
        if suite.has_test(name) {
            None
        } else {
            Some(cause)
        }
    }
}

/// The test that is being explained.
struct Explainer<'a>(Test<'a>);

impl Explainer<'_> {
    fn provenance(&self) -> TestProvenance {
        let listed = self.0.listed();
        let excluded = if listed.is_empty() {
            self.source_skip_cause()
        } else {
            None
        };
        let has_variants =
            excluded.is_none() && listed.iter().all(|instance| instance.variant().is_some());
        TestProvenance {
            source: self.source_path(),
            excluded,
            not_by_default: self.not_by_default(),
            instances: listed
                .iter()
                .map(|instance| self.instance(*instance))
                .collect(),
            lacks: if has_variants {
                self.lacks(&listed)
            } else {
                Vec::new()
            },
        }
    }

    /// Returns why the test's suite does not run by default, if it does not.
    fn not_by_default(&self) -> Option<String> {
        let tree = self.0.tree;
        let suite = &self.0.suite.name;
        let mut members = tree.default_suites.iter();
        if tree.run.group(DEFAULT).is_none()
            || members.any(|member| member.split('/').next() == Some(suite))
        {
            return None;
        }
        let v8 = tree.project.checkout.v8();
        let why = v8.and_then(|v8| v8.why_not_by_default(suite));
        let because = why.map(|why| format!(", because {why}"));
        Some(format!(
            "{suite} is not in the group 'default'{}",
            because.unwrap_or_default()
        ))
    }

    fn source_path(&self) -> Option<String> {
        match self.0.source() {
            SourceText::File(path) => {
                Some(CommandArg::below(self.0.tree.run.root(), &path).relative())
            }
            SourceText::Text(_) => None,
        }
    }

    fn source_skip_cause(&self) -> Option<SettingSource> {
        self.0.with_prepared(|prepared| prepared.skip_cause())?
    }

    fn instance(&self, instance: TestInstance<'_>) -> InstanceProvenance {
        let rules = self.rules(instance);
        let made = match instance.skip() {
            Some(skip) => Err(self.skip_cause(&skip, &rules)),
            None => instance
                .case()
                .map_err(|why| SettingSource::new(format!("it cannot run: {why}"))),
        };
        let case = made.as_ref().ok();
        let expectation = case.map(|case| &case.expectation);
        // The reason from the rules is already in `rules`.
        let by_rules = instance.expectation(None).reason;
        InstanceProvenance {
            variation: instance.name().variation(),
            expected: expectation
                .map(TestExpectation::outcome_names)
                .unwrap_or_default(),
            expected_because: expectation.and_then(|actual| match &actual.reason {
                Some(reason) if actual.reason != by_rules => Some(reason.clone()),
                _ => actual.doubt.clone(),
            }),
            timeout: case.map(|case| case.timeout.as_secs_f64()),
            flags: case
                .map(|case| self.flags(case, instance, &rules))
                .unwrap_or_default(),
            skipped: made.err(),
            rules,
        }
    }

    fn skip_cause(&self, skip: &SkipCause, rules: &[MatchedRule]) -> SettingSource {
        let cause = match &skip.place {
            Some((file, line)) => {
                let mut causes = rules.iter().map(|matched| &matched.rule);
                let is_skip_rule = |cause: &&SettingSource| {
                    (cause.file.as_deref(), cause.line) == (file.to_str(), Some(*line))
                        && cause.what.starts_with(&rule_cause(&skip.rule, &[]).what)
                };
                causes.find(is_skip_rule).cloned()
            }
            None => self
                .source_skip_cause()
                .filter(|cause| cause.what.starts_with(&skip.rule)),
        };
        cause.unwrap_or_else(|| SettingSource::new(skip.to_string()))
    }

    fn rules(&self, instance: TestInstance<'_>) -> Vec<MatchedRule> {
        let Test {
            tree, suite, name, ..
        } = self.0;
        let status_file = &suite.status.base;
        let source_indices = status_file
            .matching(name, instance.key.variant)
            .flat_map(|rule| &rule.sources);
        let of_source = |source: &RawStatusRule| {
            let conditions: Vec<&String> = [&source.condition]
                .into_iter()
                .chain(&source.inner_conditions)
                .collect();
            let text = tree
                .run
                .root()
                .read(status_file.path_of(source))
                .unwrap_or_default();
            MatchedRule {
                rule: rule_cause(&source.rule, &conditions)
                    .at(status_file.path_of(source), source.line),
                says: rule_terms(source.outcomes, &source.flags),
                comment: comment_above(&String::from_utf8_lossy(&text), source.line),
            }
        };
        let mut rules: Vec<_> = source_indices
            .filter_map(|at| status_file.sources.get(*at))
            .map(of_source)
            .collect();
        rules.sort_by_key(|matched| matched.rule.line);
        let test = self.0.subject();
        for layer in &suite.status.layers {
            let part = instance
                .key
                .variant
                .map(|variant| (variant, instance.key.strict));
            // Entries with line 0 are not in the file: they are skips implied by the test's name.
            let mut entries: Vec<_> = layer
                .matching(test, part)
                .filter(|entry| entry.line > 0)
                .collect();
            entries.sort_by_key(|entry| entry.line);
            // A file may have thousands of lines for a test's subtests, so show only the first.
            let of_subtests: Vec<_> = entries
                .extract_if(.., |entry| entry.subtests.is_some())
                .collect();
            rules.extend(of_subtests.first().map(|first| MatchedRule {
                rule: rule_cause(&first.text, &[]).at(&layer.file.path, first.line),
                says: vec![format!(
                    "lines about subtests: {}, the first",
                    of_subtests.len()
                )],
                comment: None,
            }));
            rules.extend(entries.into_iter().map(|entry| {
                MatchedRule {
                    rule: rule_cause(&entry.text, &[&entry.condition])
                        .at(&layer.file.path, entry.line),
                    says: [
                        rule_terms(entry.outcomes, &entry.flags),
                        entry.settings.described(),
                    ]
                    .concat(),
                    comment: entry.reason.clone(),
                }
            }));
        }
        rules.dedup();
        rules
    }

    fn flags(
        &self,
        case: &TestCase,
        instance: TestInstance<'_>,
        rules: &[MatchedRule],
    ) -> Vec<FlagsWithSource> {
        let tree = self.0.tree;
        let root = tree.run.root();
        let kind_flags = self
            .0
            .with_prepared(|prepared| prepared.kind_flags())
            .unwrap_or_default();
        let argv = case.relative_argv();
        let mut all: Vec<FlagsWithSource> = Vec::new();
        let mut add = |flags: &[String], cause: &dyn Fn(&str) -> SettingSource| {
            // Suites can remove flags, so report only those that are in the final command.
            for flag in flags.iter().filter(|flag| argv.contains(flag)) {
                let from = cause(flag);
                match all.iter_mut().find(|given| given.from == from) {
                    Some(given) => given.flags.push(flag.clone()),
                    None => all.push(FlagsWithSource {
                        flags: vec![flag.clone()],
                        from,
                    }),
                }
            }
        };
        let source = self.source_path().unwrap_or_default();
        add(
            &kind_flags.from_source,
            &|flag| match SettingSource::new("the test").found_in(
                root,
                Path::new(&source),
                "Flags:",
                flag,
            ) {
                SettingSource { line: None, .. } => {
                    SettingSource::new("the suite").found_in(root, &kind_flags.suite_file, "", flag)
                }
                cause => cause,
            },
        );
        for matched in rules {
            add(&matched.says, &|_| matched.rule.clone());
        }
        let variant = &case.name.variant;
        let defined = SettingSource::new("the variant").found_in(
            root,
            Path::new(tree.run.variants.file),
            &format!("\"{variant}\":"),
            variant,
        );
        add(&instance.variant_flags(), &|_| defined.clone());
        add(&kind_flags.build, &|_| {
            SettingSource::new("the build's mode")
        });
        add(&tree.run.build.extra_flags, &|flag| {
            let is_given = tree
                .run
                .options
                .extra_flags
                .iter()
                .any(|given| given.contains(flag));
            SettingSource::new(if is_given {
                "--extra-flags"
            } else {
                "an option or the build"
            })
        });
        all
    }

    fn lacks(&self, instances: &[TestInstance<'_>]) -> Vec<OmittedVariants> {
        let mut all: Vec<OmittedVariants> = Vec::new();
        for variant in &self.0.tree.run.variants.all {
            if instances
                .iter()
                .any(|instance| instance.variant() == Some(variant))
            {
                continue;
            }
            let variant = &variant.name;
            let because = self.why_not_in(variant);
            match all.iter_mut().find(|lacked| lacked.because == because) {
                Some(lacked) => lacked.variants.push(variant.clone()),
                None => all.push(OmittedVariants {
                    variants: vec![variant.clone()],
                    because,
                }),
            }
        }
        all
    }

    fn why_not_in(&self, variant: &str) -> SettingSource {
        let tree = self.0.tree;
        if !self.0.may_run_in(variant) {
            let modifiers = Outcomes::NO_VARIANTS | Outcomes::FAST_VARIANTS | Outcomes::NO_IGNITION;
            return match self.0.whole().rule_with(modifiers) {
                Some(by) => SettingSource::new(format!("rule '{}' says {}", by.rule, by.outcomes))
                    .at(by.file, by.line),
                None => SettingSource::new(OmittedVariants::BY_SUITE),
            };
        }
        let is_selected = tree
            .variants
            .iter()
            .take(tree.selected_variant_count)
            .any(|selected| selected.name == variant);
        let asked = tree
            .run
            .variants
            .select(tree.run.options.select.variants.as_deref())
            .unwrap_or_default();
        SettingSource::new(match is_selected {
            true if self.0.suite.upstream_suite.is_some() => {
                "the upstream runner lists no test with exactly this name"
            }
            true => "a predictable build cannot check it",
            false if asked.iter().any(|requested| requested.name == variant) => {
                "this build runs only the default variant"
            }
            false => "not selected by --variants",
        })
    }
}

/// Returns the cause that describes a rule, such as `rule 'a*' if arch == arm`.
fn rule_cause(text: &str, conditions: &[&String]) -> SettingSource {
    let conditions = conditions
        .iter()
        .filter(|condition| !matches!(condition.as_str(), "" | "ALWAYS"));
    let conditions: Vec<String> = conditions
        .map(|condition| format!(" if {condition}"))
        .collect();
    SettingSource::new(format!("rule '{text}'{}", conditions.join(",")))
}

fn rule_terms(outcomes: Outcomes, flags: &[String]) -> Vec<String> {
    outcomes
        .to_string()
        .split_terminator(", ")
        .map(String::from)
        .chain(flags.iter().cloned())
        .collect()
}

/// Returns the comment above a block of rules in a status file, which is where V8 references the
/// bug.
fn comment_above(text: &str, line: usize) -> Option<String> {
    let above: Vec<&str> = text
        .lines()
        .take(line.saturating_sub(1))
        .map(str::trim)
        .collect();
    let block = above
        .into_iter()
        .rev()
        .skip_while(|line| line.starts_with(['\'', '"']));
    let comment = block
        .take_while(|line| line.starts_with('#'))
        .map(|line| line.trim_matches(['#', ' ']));
    let mut lines: Vec<&str> = comment.take_while(|line| !line.is_empty()).collect();
    lines.reverse();
    (!lines.is_empty()).then(|| lines.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_belongs_to_the_rules_right_below_it() {
        let text = "####\n# BUG(1):\n# slow.\n'a': SKIP,\n'b': SKIP,\n\n'c': SKIP,";
        let bug = Some("BUG(1): slow.".to_owned());
        assert_eq!(
            [4, 5, 7].map(|line| comment_above(text, line)),
            [bug.clone(), bug, None]
        );
    }
}
