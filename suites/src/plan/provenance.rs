//! Why a test is skipped, is expected to fail, has a flag or lacks a variant (`runner why`). No run asks for any of this.

use std::path::Path;

use flotilla_messages::{Arg, Expectation, Skip, TestCase};
use serde::Serialize;

use super::instance::Instance;
use super::test::Test;
use super::tree::Tree;
use crate::expectations::{Outcomes, SourceRule};
use crate::files::select::Pattern;
use crate::kind::{DEFAULT, Source};
use crate::kit::cause::Cause;

/// What a tree says about one test, and where.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Provenance {
    /// The test's file, relative to the root.
    pub source: Option<String>,
    /// Why the test is not even listed.
    pub left_out: Option<Cause>,
    /// Why it is not among the tests that run if none are named.
    pub not_by_default: Option<String>,
    /// The test's instances; only one without a variant if it is skipped before it has any.
    pub instances: Vec<InstanceProvenance>,
    /// The tree's variants that it has no instance in.
    pub lacks: Vec<LackedVariants>,
}

/// What a tree says about a test in one variant.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct InstanceProvenance {
    /// The part of its name in brackets, such as `default, strict`.
    pub variation: String,
    /// Why it is skipped, or cannot run.
    pub skipped: Option<Cause>,
    /// The outcomes that are as expected; empty if it does not run.
    pub expected: Vec<&'static str>,
    /// The reason for these, unless it is one of `rules`: flags that contradict each other, or a doubt.
    pub expected_because: Option<String>,
    /// The instance's time limit in seconds.
    pub time_limit: Option<f64>,
    /// All rules that match it. The outcomes of a later file replace those of an earlier one.
    pub rules: Vec<MatchedRule>,
    /// The instance's flags, except the seed.
    pub flags: Vec<GivenFlags>,
}

/// A rule that matches a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MatchedRule {
    /// The rule, with the conditions that hold.
    pub rule: Cause,
    /// The rule's words, flags and settings.
    pub says: Vec<String>,
    /// The reason that its author gives, or the comment above it.
    pub comment: Option<String>,
}

/// Flags with the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GivenFlags {
    /// The flags.
    pub flags: Vec<String>,
    /// What gives them.
    pub from: Cause,
}

/// Variants that a test lacks for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LackedVariants {
    /// The variants' names.
    pub variants: Vec<String>,
    /// The reason.
    pub because: Cause,
}

impl LackedVariants {
    const BY_SUITE: &str = "its suite does not run in them";

    /// Whether the suite lacks these variants, and not just this test or run.
    pub fn is_by_suite(&self) -> bool {
        self.because.what == Self::BY_SUITE
    }
}

impl Tree {
    /// Returns the full names (`suite/name`) of the selected tests, with those of files that were asked for by name but
    /// that their suite leaves out.
    pub fn selected_names(&self) -> Vec<String> {
        let found = self.tests().map(Test::full_name);
        let unlisted = self.selectors.iter().filter_map(|selector| {
            let Pattern::Exact(name) = &selector.pattern else {
                return None;
            };
            Some(format!("{}/{name}", selector.suite)).filter(|path| self.unlisted(path).is_some())
        });
        found.chain(unlisted).collect()
    }

    /// Explains one of [`Self::selected_names`]. Reads the files that it names.
    pub fn provenance(&self, path: &str) -> Option<Provenance> {
        match self.tests().find(|test| test.full_name() == path) {
            Some(test) => Some(Explained(test).provenance()),
            None => Some(Provenance {
                left_out: Some(self.unlisted(path)?),
                ..Provenance::default()
            }),
        }
    }

    fn unlisted(&self, path: &str) -> Option<Cause> {
        let (suite, name) = path.split_once('/')?;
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
struct Explained<'a>(Test<'a>);

impl Explained<'_> {
    fn provenance(&self) -> Provenance {
        let listed = self.0.listed();
        let left_out = if listed.is_empty() {
            self.withheld()
        } else {
            None
        };
        let has_variants =
            left_out.is_none() && listed.iter().all(|instance| instance.variant().is_some());
        Provenance {
            source: self.source(),
            left_out,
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

    /// Returns why the test's suite does not run unless it is named, if that is so.
    fn not_by_default(&self) -> Option<String> {
        let tree = self.0.tree;
        let suite = &self.0.suite.name;
        if tree.project.named_suites.contains(suite)
            || tree
                .run
                .group(DEFAULT)?
                .iter()
                .any(|member| member.split('/').next() == Some(suite))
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

    fn source(&self) -> Option<String> {
        match self.0.source() {
            Source::File(path) => Some(Arg::below(self.0.tree.run.root(), &path).relative()),
            Source::Text(_) => None,
        }
    }

    fn withheld(&self) -> Option<Cause> {
        self.0.ask(|source| source.withheld())?
    }

    fn instance(&self, instance: Instance<'_>) -> InstanceProvenance {
        let rules = self.rules(instance);
        let made = match instance.skip() {
            Some(skip) => Err(self.skip_cause(&skip, &rules)),
            None => instance
                .case()
                .map_err(|why| Cause::new(format!("it cannot run: {why}"))),
        };
        let case = made.as_ref().ok();
        let expectation = case.map(|case| &case.expectation);
        // The reason that the rules give is among `rules` already.
        let by_rules = instance.expectation(None).reason;
        InstanceProvenance {
            variation: instance.name().variation(),
            expected: expectation.map(Expectation::words).unwrap_or_default(),
            expected_because: expectation.and_then(|it| match &it.reason {
                Some(reason) if it.reason != by_rules => Some(reason.clone()),
                _ => it.doubt.clone(),
            }),
            time_limit: case.map(|case| case.timeout.as_secs_f64()),
            flags: case
                .map(|case| self.flags(case, instance, &rules))
                .unwrap_or_default(),
            skipped: made.err(),
            rules,
        }
    }

    fn skip_cause(&self, skip: &Skip, rules: &[MatchedRule]) -> Cause {
        let cause = match &skip.place {
            Some((file, line)) => {
                let mut causes = rules.iter().map(|matched| &matched.rule);
                let is_it = |cause: &&Cause| {
                    (cause.file.as_deref(), cause.line) == (file.to_str(), Some(*line))
                        && cause.what.starts_with(&rule(&skip.rule, &[]).what)
                };
                causes.find(is_it).cloned()
            }
            None => self
                .withheld()
                .filter(|cause| cause.what.starts_with(&skip.rule)),
        };
        cause.unwrap_or_else(|| Cause::new(skip.to_string()))
    }

    fn rules(&self, instance: Instance<'_>) -> Vec<MatchedRule> {
        let Test {
            tree, suite, name, ..
        } = self.0;
        let own = &suite.status.own;
        let sources = own
            .matching(name, instance.key.variant)
            .flat_map(|rule| &rule.sources);
        let of_source = |source: &SourceRule| {
            let conditions: Vec<&String> = [&source.condition]
                .into_iter()
                .chain(&source.inner_conditions)
                .collect();
            let text = tree
                .run
                .root()
                .read(own.path_of(source))
                .unwrap_or_default();
            MatchedRule {
                rule: rule(&source.rule, &conditions).at(own.path_of(source), source.line),
                says: says(source.outcomes, &source.flags),
                comment: comment_above(&String::from_utf8_lossy(&text), source.line),
            }
        };
        let mut rules: Vec<_> = sources
            .filter_map(|at| own.sources.get(*at))
            .map(of_source)
            .collect();
        rules.sort_by_key(|matched| matched.rule.line);
        let test = self.0.subject();
        for layer in &suite.status.layers {
            let part = instance
                .key
                .variant
                .map(|variant| (variant, instance.key.strict));
            // A test's own name may skip it, which is on no line.
            let mut entries: Vec<_> = layer
                .matching(test, part)
                .filter(|entry| entry.line > 0)
                .collect();
            entries.sort_by_key(|entry| entry.line);
            // A file may have thousands of lines about its subtests, so the first one stands for all.
            let of_subtests: Vec<_> = entries
                .extract_if(.., |entry| entry.subtests.is_some())
                .collect();
            rules.extend(of_subtests.first().map(|first| MatchedRule {
                rule: rule(&first.text, &[]).at(&layer.file.path, first.line),
                says: vec![format!(
                    "lines about subtests: {}, the first",
                    of_subtests.len()
                )],
                comment: None,
            }));
            rules.extend(entries.into_iter().map(|entry| {
                MatchedRule {
                    rule: rule(&entry.text, &[&entry.condition]).at(&layer.file.path, entry.line),
                    says: [
                        says(entry.outcomes, &entry.flags),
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
        instance: Instance<'_>,
        rules: &[MatchedRule],
    ) -> Vec<GivenFlags> {
        let tree = self.0.tree;
        let root = tree.run.root();
        let own = self.0.ask(|source| source.own_flags()).unwrap_or_default();
        let words = case.relative_argv();
        let mut all: Vec<GivenFlags> = Vec::new();
        let mut add = |flags: &[String], cause: &dyn Fn(&str) -> Cause| {
            // Suites remove flags, and a command need not have any.
            for flag in flags.iter().filter(|flag| words.contains(flag)) {
                let from = cause(flag);
                match all.iter_mut().find(|given| given.from == from) {
                    Some(given) => given.flags.push(flag.clone()),
                    None => all.push(GivenFlags {
                        flags: vec![flag.clone()],
                        from,
                    }),
                }
            }
        };
        let source = self.source().unwrap_or_default();
        add(&own.written, &|flag| match Cause::new("the test").found_in(
            root,
            Path::new(&source),
            "Flags:",
            flag,
        ) {
            Cause { line: None, .. } => {
                Cause::new("the suite").found_in(root, &own.suite_file, "", flag)
            }
            cause => cause,
        });
        for matched in rules {
            add(&matched.says, &|_| matched.rule.clone());
        }
        let variant = &case.name.variant;
        let defined = Cause::new("the variant").found_in(
            root,
            Path::new(tree.run.variants.file),
            &format!("\"{variant}\":"),
            variant,
        );
        add(&instance.variant_flags(), &|_| defined.clone());
        add(&own.build, &|_| Cause::new("the build's mode"));
        add(&tree.run.build.extra_flags, &|flag| {
            let is_given = tree
                .run
                .options
                .extra_flags
                .iter()
                .any(|given| given.contains(flag));
            Cause::new(if is_given {
                "--extra-flags"
            } else {
                "an option or the build"
            })
        });
        all
    }

    fn lacks(&self, instances: &[Instance<'_>]) -> Vec<LackedVariants> {
        let mut all: Vec<LackedVariants> = Vec::new();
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
                None => all.push(LackedVariants {
                    variants: vec![variant.clone()],
                    because,
                }),
            }
        }
        all
    }

    fn why_not_in(&self, variant: &str) -> Cause {
        let tree = self.0.tree;
        if !self.0.may_run_in(variant) {
            let words = Outcomes::NO_VARIANTS | Outcomes::FAST_VARIANTS;
            return match self.0.whole().rule_with(words) {
                Some(by) => Cause::new(format!("rule '{}' says {}", by.rule, by.outcomes))
                    .at(by.file, by.line),
                None => Cause::new(LackedVariants::BY_SUITE),
            };
        }
        let is_selected = tree
            .variants
            .iter()
            .take(tree.selected_variants)
            .any(|one| one.name == variant);
        let asked = tree
            .run
            .variants
            .select(tree.run.options.select.variants.as_deref(), &[])
            .unwrap_or_default();
        Cause::new(match is_selected {
            true if self.0.suite.answer.is_some() => {
                "the tree's own runner lists no test of exactly this name"
            }
            true => "a predictable build cannot check it",
            false if asked.iter().any(|one| one.name == variant) => {
                "this build runs only the default variant"
            }
            false => "not selected by --variants",
        })
    }
}

/// `rule 'a*' if arch == arm`.
fn rule(text: &str, conditions: &[&String]) -> Cause {
    let conditions = conditions
        .iter()
        .filter(|condition| !matches!(condition.as_str(), "" | "ALWAYS"));
    let conditions: Vec<String> = conditions
        .map(|condition| format!(" if {condition}"))
        .collect();
    Cause::new(format!("rule '{text}'{}", conditions.join(",")))
}

fn says(outcomes: Outcomes, flags: &[String]) -> Vec<String> {
    outcomes
        .to_string()
        .split_terminator(", ")
        .map(String::from)
        .chain(flags.iter().cloned())
        .collect()
}

/// Returns the comment above a block of rules in a status file, which is where V8 names the bug.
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
