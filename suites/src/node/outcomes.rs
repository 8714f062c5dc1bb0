//! Applies the rules of all status files to the tests of one suite (Node 18 `tools/test.py`: `ClassifyTests`).

use std::path::Path;

use flotilla_messages::nearest::{hint, nearest};

use super::status::ActiveRule;
use super::test_files::NodeTest;
use crate::expectations::entries::matches_nothing;
use crate::expectations::{Outcomes, SourceRule, StatusFile};

/// The words of Node's status files.
const WORDS: [&str; 8] = [
    "PASS", "FAIL", "OKAY", "CRASH", "TIMEOUT", "SKIP", "SLOW", "FLAKY",
];

/// The tests of a suite, sorted by name, with its name and the path of its own status file.
#[derive(Clone, Copy)]
pub struct RuledSuite<'a> {
    /// The suite's name.
    pub name: &'a str,
    /// Its status file, relative to the root.
    pub file: &'a Path,
    /// Its tests.
    pub tests: &'a [NodeTest],
    /// Whether rules may name a test by its file, as they must for the message suite in Node's own runner.
    pub by_file_too: bool,
}

impl RuledSuite<'_> {
    /// Returns the expectations of the suite, and warnings about unknown words. `known_flaky` are full names.
    pub fn status(
        self,
        rules: &[ActiveRule<'_>],
        known_flaky: &[String],
    ) -> (StatusFile, Vec<String>) {
        let mut status = StatusFile::resolved(self.file);
        let mut warnings = Vec::new();
        for ActiveRule {
            rule,
            file,
            condition,
            words,
        } in rules
        {
            // Every rule of every status file is matched against every suite, and rules are regular
            // expressions. To keep that quick, a binary search finds the tests whose names begin
            // with the rule's fixed start, and only those are matched.
            let is_about = rule.pattern.matches_suite(self.name);
            let start = rule.pattern.start_of_name();
            let stem = if self.by_file_too {
                start.split('.').next().unwrap_or(start)
            } else {
                start
            };
            let from = &self.tests[self.tests.partition_point(|test| test.name() < stem)..];
            let matches = |test: &&NodeTest| {
                rule.pattern.matches_name(test.name())
                    || self.by_file_too && rule.pattern.matches_name(&test.file)
            };
            let candidates = from
                .iter()
                .take_while(|test| is_about && test.name().starts_with(stem));
            let names: Vec<&str> = candidates.filter(matches).map(NodeTest::name).collect();
            if names.is_empty() {
                if is_about || *file == self.file {
                    status.warn(matches_nothing(file, rule.line, &rule.text, condition));
                }
                continue;
            }
            let mut outcomes = Outcomes::default();
            for word in words.iter().map(|word| word.to_uppercase()) {
                match Outcomes::from_name(&word) {
                    Some(Outcomes::SLOW) => outcomes |= Outcomes::SLOW | Outcomes::PASS,
                    Some(known) if WORDS.contains(&word.as_str()) => outcomes |= known,
                    _ => {
                        let near = hint(nearest(&word, WORDS));
                        warnings.push(format!(
                            "{}:{}: unknown outcome '{word}'{near}",
                            file.display(),
                            rule.line
                        ));
                    }
                }
            }
            let source = SourceRule::new(&rule.text, condition, rule.line, outcomes);
            status.add(
                SourceRule {
                    file: Some(file.into()),
                    ..source
                },
                &names,
            );
        }
        let flaky = known_flaky
            .iter()
            .filter_map(|name| name.strip_prefix(self.name)?.strip_prefix('/'));
        let flaky: Vec<&str> = flaky
            .filter(|name| !status.outcomes(name).has(Outcomes::FLAKY))
            .collect();
        let outcomes = Outcomes::FLAKY | Outcomes::FLAKY_IN_HISTORY;
        status.add(
            SourceRule::new("--flaky-from-history", "", 0, outcomes),
            &flaky,
        );
        (status, warnings)
    }
}
