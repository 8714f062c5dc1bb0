//! Rules that hold in this run, joined as V8 joins them, and indexed for lookup by test name.

use std::collections::HashMap;
use std::path::PathBuf;

use super::outcomes::Outcomes;

/// A rule as it stands in the file, for use in listings and warnings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceRule {
    /// The rule's text: a test's name, or a prefix and `*`.
    pub rule: String,
    /// The condition of its section, as written.
    pub condition: String,
    /// The conditions among its outcomes that hold, as written.
    pub inner_conditions: Vec<String>,
    /// Its file, if that is not the suite's own status file.
    pub file: Option<PathBuf>,
    /// Its line, from 1.
    pub line: usize,
    /// The words that it sets in this run.
    pub outcomes: Outcomes,
    /// The flags that it gives in this run.
    pub flags: Vec<String>,
    /// Why it is unknown whether the rule holds, or what all of its words mean.
    pub unknown: Option<String>,
}

impl SourceRule {
    /// Creates a rule that has only words.
    pub fn new(rule: &str, condition: &str, line: usize, outcomes: Outcomes) -> Self {
        Self {
            rule: rule.into(),
            condition: condition.into(),
            inner_conditions: Vec::new(),
            file: None,
            line,
            outcomes,
            flags: Vec::new(),
            unknown: None,
        }
    }
}

/// Rules with the same text, joined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// The joined words.
    pub outcomes: Outcomes,
    /// Flags for the test (`--...` among the outcomes), in source order.
    pub flags: Vec<String>,
    /// The rules that were joined, as indices into the file's source rules.
    pub sources: Vec<usize>,
}

impl Rule {
    fn join(&mut self, other: Self, join: fn(Outcomes, Outcomes) -> Outcomes) {
        self.outcomes = join(self.outcomes, other.outcomes);
        for flag in other.flags {
            if !self.flags.contains(&flag) {
                self.flags.push(flag);
            }
        }
        self.sources.extend(other.sources);
    }
}

/// The rules for all variants, or for one variant.
#[derive(Clone, Debug, Default)]
pub(super) struct Rules {
    /// Rules by the test's whole name.
    exact: HashMap<String, Rule>,
    /// Rules by a prefix of the name, in the order of first mention.
    prefixes: Vec<(String, Rule)>,
}

impl Rules {
    /// Adds a section's rule. Rules with equal texts of the same kind (whole name or prefix) are joined; rules with
    /// different texts are combined only at lookup. `join` combines the words of two rules with equal texts.
    pub(super) fn add(&mut self, text: &str, rule: Rule, join: fn(Outcomes, Outcomes) -> Outcomes) {
        let joined = match text.strip_suffix('*') {
            None => self.exact.entry(text.into()).or_default(),
            Some(prefix) => {
                let at = self
                    .prefixes
                    .iter()
                    .position(|(have, _)| have == prefix)
                    .unwrap_or_else(|| {
                        self.prefixes.push((prefix.into(), Rule::default()));
                        self.prefixes.len() - 1
                    });
                &mut self.prefixes[at].1
            }
        };
        if joined.sources.is_empty() {
            *joined = rule
        } else {
            joined.join(rule, join)
        }
    }

    /// Adds the words of a rule to those of the test with this very name.
    pub(super) fn add_exact(&mut self, name: &str, rule: Rule) {
        self.exact
            .entry(name.into())
            .or_default()
            .join(rule, |one, other| one | other);
    }

    /// Returns the rules that match a test's name.
    pub(super) fn matching(&self, name: &str) -> impl Iterator<Item = &Rule> {
        let prefixes = self
            .prefixes
            .iter()
            .filter(move |(prefix, _)| name.starts_with(prefix.as_str()));
        self.exact
            .get(name)
            .into_iter()
            .chain(prefixes.map(|(_, rule)| rule))
    }

    /// Returns all rules with their texts: whole names in byte order, then prefixes with their star.
    pub(super) fn all(&self) -> Vec<(String, &Rule)> {
        let mut exact: Vec<_> = self
            .exact
            .iter()
            .map(|(name, rule)| (name.clone(), rule))
            .collect();
        exact.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let prefixes = self
            .prefixes
            .iter()
            .map(|(prefix, rule)| (format!("{prefix}*"), rule));
        exact.into_iter().chain(prefixes).collect()
    }

    /// True if there are no rules.
    pub(super) fn is_empty(&self) -> bool {
        self.exact.is_empty() && self.prefixes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(word: &str, source: usize) -> Rule {
        Rule {
            outcomes: Outcomes::from_name(word).unwrap(),
            flags: Vec::new(),
            sources: vec![source],
        }
    }

    #[test]
    fn rules_match_whole_names_or_prefixes() {
        let mut rules = Rules::default();
        for (i, (text, word)) in [
            ("a/b", "FAIL"),
            ("a*", "SLOW"),
            ("*", "PASS"),
            ("a/*b", "SKIP"),
            ("a/", "SKIP"),
        ]
        .iter()
        .enumerate()
        {
            rules.add(text, rule(word, i), Outcomes::join);
        }
        let found = |name: &str| {
            rules
                .matching(name)
                .map(|rule| rule.outcomes.to_string())
                .collect::<Vec<_>>()
        };
        assert_eq!(
            found("a/b"),
            ["FAIL", "SLOW", "PASS"],
            "a star counts at the end only"
        );
        assert_eq!(found("b"), ["PASS"]);
    }

    #[test]
    fn equal_texts_are_joined_and_the_same_text_with_a_star_is_another_rule() {
        let mut rules = Rules::default();
        rules.add("a", rule("PASS", 0), Outcomes::join);
        rules.add("a", rule("FAIL", 1), Outcomes::join);
        rules.add("a*", rule("PASS", 2), Outcomes::join);
        let found: Vec<&Rule> = rules.matching("a").collect();
        assert_eq!(found[0].outcomes, Outcomes::FAIL);
        assert_eq!(found[0].sources, [0, 1]);
        assert_eq!(
            found[1].outcomes,
            Outcomes::PASS,
            "different rules meet by plain union only"
        );
    }
}
