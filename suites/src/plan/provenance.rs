//! Why a test is skipped, is expected to fail, has a flag or lacks a variant (`runner why`). No run asks for any of this.

use std::path::Path;

use flotilla_messages::{CaseId, Outcome, Skip, TestCase, TestName};
use serde::Serialize;

use crate::expectations::{Outcomes, SourceRule};
use crate::files::select::Pattern;
use crate::kind::Source;
use crate::kit::cause::Cause;
use crate::plan::choose::outside_default_group;
use crate::plan::instance::TestInstance;
use crate::plan::instances::Listed;
use crate::plan::suite::Suite;
use crate::plan::test_files::TestFile;
use crate::plan::tree::Tree;
use crate::v8::tables::VARIANTS_FILE;

/// What a tree says about one test, and where.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Provenance {
    /// The test's file, relative to the root.
    pub source: Option<String>,
    /// Why the test is not even listed.
    pub left_out: Option<Cause>,
    /// Why it is not among the tests that run if none are named.
    pub not_by_default: Option<String>,
    /// Its instances; only one without a variant if it is skipped before it has any.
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
    /// Its time limit in seconds.
    pub time_limit: Option<f64>,
    /// All rules that match it. The outcomes of a later file replace those of an earlier one.
    pub rules: Vec<MatchedRule>,
    /// Its flags, except the seed.
    pub flags: Vec<GivenFlags>,
}

/// A rule that matches a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MatchedRule {
    /// The rule, with the conditions that hold.
    pub rule: Cause,
    /// Its words, flags and settings.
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
    /// Their names.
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
        let found = self
            .test_files()
            .iter()
            .filter_map(|(_, file)| self.full_name(file));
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
        let is_it =
            |(_, file): &(u32, &TestFile)| self.full_name(file).is_some_and(|name| name == path);
        let Some((index, file)) = self.test_files().iter().find(is_it) else {
            return Some(Provenance {
                left_out: Some(self.unlisted(path)?),
                ..Provenance::default()
            });
        };
        Some(
            Explained {
                tree: self,
                suite: self.suite(file)?,
                index,
                file,
            }
            .provenance(),
        )
    }

    fn full_name(&self, file: &TestFile) -> Option<String> {
        Some(format!(
            "{}/{}",
            self.suite(file)?.name,
            self.test_files().name(file)
        ))
    }

    fn unlisted(&self, path: &str) -> Option<Cause> {
        let (suite, name) = path.split_once('/')?;
        let suite = self.suites.iter().find(|one| one.name == suite)?;
        suite.kind.unlisted(name).filter(|_| !suite.has_test(name))
    }
}

/// The test that is being explained.
struct Explained<'a> {
    tree: &'a Tree,
    suite: &'a Suite,
    index: u32,
    file: &'a TestFile,
}

impl Explained<'_> {
    fn provenance(&self) -> Provenance {
        let Self {
            tree,
            suite,
            index,
            file,
        } = *self;
        let listed: Vec<Listed> = tree.listed(index, file).collect();
        let names: Vec<TestName> = listed
            .iter()
            .filter_map(|one| tree.name_of(one.id))
            .collect();
        let left_out = self.withheld().filter(|_| listed.is_empty());
        let has_variants = left_out.is_none() && names.iter().all(|name| !name.variant.is_empty());
        Provenance {
            source: self.source(),
            left_out,
            not_by_default: outside_default_group(&tree.run, &suite.name),
            instances: listed
                .into_iter()
                .filter_map(|one| self.instance(one.id, one.skipped))
                .collect(),
            lacks: if has_variants {
                self.lacks(&names)
            } else {
                Vec::new()
            },
        }
    }

    fn source(&self) -> Option<String> {
        let Source::File(path) = self.suite.kind.source(self.tree.test_ref(self.file)) else {
            return None;
        };
        Some(
            path.strip_prefix(self.tree.run.root())
                .unwrap_or(&path)
                .display()
                .to_string(),
        )
    }

    fn withheld(&self) -> Option<Cause> {
        self.tree
            .prepared(self.index, self.file)
            .as_ref()
            .as_ref()
            .ok()?
            .withheld()
    }

    fn instance(&self, id: CaseId, skip: Option<Skip>) -> Option<InstanceProvenance> {
        let (_, instance) = TestInstance::from_id(id)?;
        let rules = self.rules(instance);
        let made = match skip {
            Some(skip) => Err(self.skip_cause(&skip, &rules)),
            None => self
                .tree
                .make_case(id)
                .map_err(|why| Cause::new(format!("it cannot run: {why}"))),
        };
        let case = made.as_ref().ok();
        let expectation = case.map(|case| &case.expectation);
        let outcomes = self.tree.outcomes(self.file, instance);
        let by_rules = self
            .tree
            .expectation((self.suite, self.file, instance), outcomes, None);
        Some(InstanceProvenance {
            variation: self.tree.name_of(id)?.variation(),
            expected: expectation
                .iter()
                .flat_map(|one| &one.outcomes)
                .copied()
                .map(Outcome::as_str)
                .collect(),
            expected_because: expectation.and_then(|one| {
                one.reason
                    .clone()
                    .filter(|_| one.reason != by_rules.reason)
                    .or_else(|| one.doubt.clone())
            }),
            time_limit: case.map(|case| case.timeout.as_secs_f64()),
            flags: case
                .map(|case| self.flags(case, instance, &rules))
                .unwrap_or_default(),
            skipped: made.err(),
            rules,
        })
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

    fn rules(&self, instance: TestInstance) -> Vec<MatchedRule> {
        let name = self.tree.test_files().name(self.file);
        let own = self.suite.status.own();
        let sources = own
            .matching(name, instance.variant)
            .flat_map(|rule| &rule.sources);
        let of_source = |source: &SourceRule| {
            let conditions: Vec<&String> = [&source.condition]
                .into_iter()
                .chain(&source.inner_conditions)
                .collect();
            let text = self
                .tree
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
            .filter_map(|at| own.sources().get(*at))
            .map(of_source)
            .collect();
        rules.sort_by_key(|matched| matched.rule.line);
        let test = self.tree.subject(self.suite, self.file);
        for layer in self.suite.status.layers() {
            let part = instance.variant.map(|variant| (variant, instance.strict));
            // A test's own name may skip it, which is on no line.
            let mut entries: Vec<_> = layer
                .matching(test, part)
                .filter(|entry| entry.line > 0)
                .collect();
            entries.sort_by_key(|entry| entry.line);
            rules.extend(entries.into_iter().map(|entry| {
                MatchedRule {
                    rule: rule(&entry.text, &[&entry.condition]).at(&layer.file().path, entry.line),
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
        instance: TestInstance,
        rules: &[MatchedRule],
    ) -> Vec<GivenFlags> {
        let Self {
            tree,
            suite,
            index,
            file,
        } = *self;
        let root = tree.run.root();
        let own = tree
            .prepared(index, file)
            .as_ref()
            .as_ref()
            .map(|test| test.own_flags())
            .unwrap_or_default();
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
            Path::new(VARIANTS_FILE),
            &format!("\"{variant}\":"),
            variant,
        );
        add(&tree.variant_flags(suite, file, instance), &|_| {
            defined.clone()
        });
        add(&own.build, &|_| Cause::new("the build's mode"));
        add(&tree.run.extra_flags, &|flag| {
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

    fn lacks(&self, instances: &[TestName]) -> Vec<LackedVariants> {
        let mut all: Vec<LackedVariants> = Vec::new();
        let known = self
            .tree
            .run
            .tables
            .variants
            .iter()
            .map(|variant| &variant.name);
        for variant in
            known.filter(|variant| instances.iter().all(|name| name.variant != **variant))
        {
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
        let Self {
            tree, suite, file, ..
        } = *self;
        if !tree.may_run_in(Some(suite), file)(variant) {
            let words = Outcomes::NO_VARIANTS | Outcomes::FAST_VARIANTS;
            return match tree.why(suite, file, TestInstance::BASE, words) {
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
            .tables
            .select(tree.run.options.variants.as_deref())
            .unwrap_or_default();
        Cause::new(match is_selected {
            true => "a predictable build cannot check it",
            false if asked.iter().any(|one| one.name == variant) => {
                "this build runs only the default variant"
            }
            false => "not selected (--variants)",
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
