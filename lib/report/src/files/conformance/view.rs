//! The data of the score view, which `assets/score.js` displays.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flotilla_messages::is_vague;
use flotilla_messages::untrusted::{LONG, untrusted_text};
use flotilla_suites::ScoringMethod;
use serde_json::{Value, json};

use super::scores::{ConformanceScore, ConformanceScores, FEATURE_RULE};
use crate::results::page::{StringTable, embedded, shown};

/// The number of levels of directories that have rows.
const DEPTH: usize = 4;
/// The byte budget for causes. It keeps the page for all of test262 below 3 MB.
const CAUSE_BUDGET_BYTES: usize = 800_000;

/// Returns the rows of the tables, and the failing files with their causes.
pub fn view_data(scores: &ConformanceScores) -> Value {
    let features = scores
        .features_with_notes()
        .into_iter()
        .map(|(name, score, note)| row(name, score, note));
    let [editions, directories, scopes] = [
        scores.editions(),
        scores.directories(DEPTH),
        scores.other_scopes(),
    ]
    .map(|rows| Value::from_iter(rows.iter().map(|(name, score)| row(name, *score, None))));
    let mut texts = StringTable::default();
    json!({
        "suite": scores.suite(),
        "rule": scores.rule(),
        "featureRule": FEATURE_RULE,
        "hasSubtests": scores.scoring == ScoringMethod::BySubtest,
        "hasModules": scores.scoring == ScoringMethod::ByModule,
        "total": row("all", scores.total(), None),
        "editions": editions,
        "directories": directories,
        "features": Value::from_iter(features),
        "scopes": scopes,
        "failures": failures(scores, &mut texts),
        "texts": texts.strings,
    })
}

fn row(name: &str, score: ConformanceScore, note: Option<&str>) -> Value {
    json!([
        shown(name),
        score.percent(),
        score.passed,
        score.failed(),
        score.skipped,
        score.passed_subtests,
        score.subtests,
        note
    ])
}

/// Returns the failing files, grouped by what they share: `[[prefix, directory, edition,
/// features...], files]`. Each file is `[name after the prefix, cause, line or 0]`, followed for WPT
/// by the numbers of its passing subtests and of all. Strings are indices into `texts`, and an
/// omitted cause is empty.
fn failures(scores: &ConformanceScores, texts: &mut StringTable) -> Value {
    let all_files = scores.files.iter().chain(&scores.other_scope_files);
    let mut file_counts: BTreeMap<&str, usize> = BTreeMap::new();
    for cause in all_files.clone().filter_map(|(_, file)| file.cause()) {
        *file_counts.entry(&cause.text).or_default() += 1;
    }
    let mut by_cause: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (name, file) in all_files {
        let mut score = ConformanceScore::default();
        score.add(file);
        if score.failed() > 0 {
            let cause = match file.cause() {
                None => "a part of the file was skipped",
                // Values are only left out to bring related files together.
                Some(cause) if file_counts[&*cause.text] == 1 || is_vague(&cause.text) => {
                    &cause.message
                }
                Some(cause) => &cause.text,
            };
            by_cause
                .entry(untrusted_text(cause, LONG))
                .or_default()
                .push((name, file, score));
        }
    }
    // The rarest causes are the first to be omitted.
    let mut by_cause = Vec::from_iter(by_cause);
    by_cause.sort_by_key(|(_, files)| Reverse(files.len()));

    let missing = scores.missing_features();
    let mut groups: BTreeMap<Vec<usize>, Vec<_>> = BTreeMap::new();
    let mut cause_bytes = 0;
    for (cause, files) in by_cause {
        cause_bytes += embedded(&cause).len();
        let cause = texts.intern(if cause_bytes > CAUSE_BUDGET_BYTES {
            ""
        } else {
            &cause
        });
        for (name, file, score) in files {
            let (prefix, rest) = name.split_at(name.rfind('/').map_or(0, |slash| slash + 1));
            let edition = file.edition.to_string();
            let shared = [prefix, &file.directory, &edition]
                .into_iter()
                .chain(file.counted_features(&missing));
            let group = groups
                .entry(shared.map(|text| texts.intern(text)).collect())
                .or_default();
            let line = file.cause().and_then(|cause| cause.line);
            let mut fields = vec![texts.intern(rest), cause, line.unwrap_or(0)];
            if score.subtests > 0 {
                fields.extend([score.passed_subtests as usize, score.subtests as usize]);
            }
            group.push(fields);
        }
    }
    json!(Vec::from_iter(groups))
}

#[cfg(test)]
mod tests {
    use flotilla_messages::{Outcome, ProcessOutput, TestReport};

    use super::*;
    use crate::ScoreAccumulator;

    #[test]
    fn a_vague_cause_or_that_of_one_file_is_shown_as_its_message() {
        let mut scorer = ScoreAccumulator::new(Box::new(|_| None), Vec::new());
        let messages = [
            "expected <1> found <2>",
            "expected <3> found <4>",
            "no 5 in /w/ada/a.js",
            "bad index 6",
            "bad index 7",
        ];
        for (number, message) in messages.into_iter().enumerate() {
            let mut report = TestReport::for_tests(&format!("d/t{number}"));
            report.outcome = Outcome::Fail;
            report.name.suite = "test262".into();
            report.output = Some(ProcessOutput::default());
            report.why = Some(message.into());
            scorer.note(&report);
        }
        let data = view_data(scorer.scores());
        for text in [messages[0], messages[1], "no 5 in FILE", "bad index N"] {
            assert!(
                data["texts"].as_array().unwrap().contains(&text.into()),
                "{text}"
            );
        }
    }

    #[test]
    fn with_too_many_causes_the_rare_ones_are_omitted_but_no_file_is() {
        let mut scorer = ScoreAccumulator::new(Box::new(|_| None), Vec::new());
        let mut report = TestReport::for_tests("a");
        report.outcome = Outcome::Fail;
        report.name.suite = "test262".into();
        report.output = Some(ProcessOutput::default());
        for number in 0..5000 {
            report.name.name = format!("d/t{number}");
            report.why = Some(match number {
                4998.. => "zzz is common".into(),
                _ => format!("e{number} {}", "<".repeat(100)).into(),
            });
            scorer.note(&report);
        }
        let data = view_data(scorer.scores());
        assert!(embedded(&data).len() < 2 * CAUSE_BUDGET_BYTES);
        assert_eq!(data["texts"][0], "zzz is common");
        assert_eq!(data["failures"][0][1].as_array().unwrap().len(), 5000);
    }
}
